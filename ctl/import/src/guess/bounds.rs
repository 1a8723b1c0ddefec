//! Recognizes columns that only show where a network begins and ends. They are not addresses in use.

use std::collections::{BTreeMap, BTreeSet};

use ipam_types::prefix::Prefix;

use super::classify::{ClassificationBasis, ClassifiedColumns};
use crate::grid::{HEADING_SEARCH_ROWS, ImportTable};
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::{DEVICE_WORDS, RESERVED_RANGE_KEYWORDS};
use crate::text::address::{self, AddressItem, AddressSpan};
use crate::text::bounds::{covers_whole_network, is_first_or_last_host};
use crate::text::words::heading_has_any_word;

/// Maximum number of network columns that `find_parent_columns` compares with each other.
const NETWORK_COLUMNS_MAX: usize = 8;

impl ClassifiedColumns {
    /// Finds the columns of network addresses, and of first and last usable addresses, by their values.
    pub(crate) fn classify_network_bounds(&mut self, grid: &ImportTable) {
        use ColumnMeaning::{Address, First, Last, Mask, Network, Other, Reference};
        let rows: Vec<_> = (0..grid.len().min(HEADING_SEARCH_ROWS))
            .map(|row| grid.cells(row))
            .collect();
        self.find_column_of_lengths(&rows);
        let mask = self.indexes_with(&[Mask]).next();
        let item = |row: &[&str], at: usize| {
            let mask = mask.and_then(|mask| row.get(mask)).unwrap_or(&"");
            address::parse_address_cell(row.get(at)?, mask)
                .ok()?
                .first()
                .copied()
        };
        let network = |row: &[&str], at: usize| match item(row, at)? {
            AddressItem::Network(block) => Some(block),
            _ => None,
        };
        let is_of_networks = |at: &usize| {
            let filled = rows.iter().filter_map(|row| item(row, *at)).count();
            rows.iter().filter_map(|row| network(row, *at)).count() * 2 > filled
        };
        let meanings = [[Network], [Address], [Other]];
        let candidates: Vec<usize> = meanings
            .iter()
            .flat_map(|it| self.indexes_with(it))
            .collect();
        let Some(networks) = candidates.into_iter().find(is_of_networks) else {
            return;
        };
        let listed = self.indexes_with(&[Address]).find(is_of_networks);
        self.networks = listed;
        if self.columns[networks].meaning == Other
            && mask.is_some()
            && !self.has_column_meaning(&Network)
        {
            self.columns[networks].set_guessed_meaning(Network);
        }
        let are_bounds = |&(first, last): &(usize, usize)| {
            let mut verdicts = rows.iter().filter_map(|row| {
                let address = |at| Some(item(row, at)?.span().first);
                let (first, last) = (address(first)?, address(last)?);
                let (span, block) = (AddressSpan { first, last }, network(row, networks)?);
                let is_in_row = |it| (0..row.len()).any(|at| address(at) == Some(it));
                let is_inside = block.contains(span.smallest_enclosing_block());
                Some(is_inside && covers_whole_network(span, block, is_in_row))
            });
            // Headings that differ only in a number, such as `Core 1` and `Core 2`, name two routers and not the ends
            // of a range.
            let stem = |at: usize| grid.headings[at].trim_end_matches(char::is_numeric);
            let are_peers =
                stem(first) == stem(last) && grid.headings[first] != grid.headings[last];
            !are_peers && verdicts.next() == Some(true) && verdicts.all(|it| it)
        };
        // Stop if all networks are point-to-point links, such as /30s. The two hosts of a link are its first and last
        // usable addresses, and must not be taken for mere bounds.
        let mut blocks = rows.iter().filter_map(|row| network(row, networks));
        if blocks.all(|it| it.length() + 2 >= it.family().bits()) {
            return;
        }
        let is_end = |at: &usize| {
            let column = &self.columns[*at];
            let is_usable = column.meaning == Reference
                && heading_has_any_word(&column.heading, "usable useable assignable");
            let is_device =
                column.meaning == Other && heading_has_any_word(&column.heading, DEVICE_WORDS);
            *at != networks
                && !is_device
                && !column.content.has_only_networks()
                && column.basis != ClassificationBasis::Flag
                && (is_usable || matches!(column.meaning, Other | First | Last))
        };
        let ends: Vec<usize> = (0..self.columns.len()).filter(is_end).collect();
        let pairs = ends
            .iter()
            .flat_map(|first| ends.iter().map(|last| (*first, *last)));
        if let Some((first, last)) = pairs
            .filter(are_bounds)
            .min_by_key(|(first, last)| first.abs_diff(*last))
        {
            self.columns[first].set_guessed_meaning(First);
            self.columns[last].set_guessed_meaning(Last);
            self.pairs.push((first, last));
        }
        let has_lone_end = self.indexes_with(&[First, Last]).count() == 1;
        for (at, column) in self.columns.iter_mut().enumerate() {
            let cells = rows
                .iter()
                .map(|row| (network(row, networks), *row.get(at).unwrap_or(&"")));
            // An unpaired end of a range that always has its network's first or last host is only a reference, as with
            // `First host` next to `Last host / Gateway`.
            let is_bound = |row: &Vec<&str>| {
                network(row, networks)
                    .zip(item(row, at))
                    .is_none_or(|(block, item)| is_first_or_last_host(item.span().first, block))
            };
            let is_lone_end = has_lone_end
                && matches!(column.meaning, First | Last)
                && column.basis == ClassificationBasis::Content
                && !heading_has_any_word(&column.heading, RESERVED_RANGE_KEYWORDS);
            if (column.meaning == Other && has_both_bounds(cells))
                || (is_lone_end && rows.iter().all(is_bound))
            {
                column.set_guessed_meaning(Reference);
            }
        }
    }
}

impl ClassifiedColumns {
    /// Finds the columns whose networks always contain another network of their row.
    pub(super) fn find_parent_columns(&mut self, grid: &ImportTable) {
        use ColumnMeaning::{Address, Network, Other, Parent};
        let all = self
            .indexes_with(&[Address, Network, Other])
            .filter(|at| self.columns[*at].content.networks > 0);
        let all: Vec<usize> = all.take(NETWORK_COLUMNS_MAX).collect();
        let network =
            |row: usize, at: usize| match address::scan_for_addresses(grid.cells(row).get(at)?)
                .items[..]
            {
                [AddressItem::Network(block)] => Some(block),
                _ => None,
            };
        for &wide in &all {
            let is_inside = |narrow: &&usize| {
                let mut pairs = (0..grid.len().min(HEADING_SEARCH_ROWS))
                    .filter_map(|row| network(row, wide).zip(network(row, **narrow)));
                pairs.clone().any(|(wide, narrow)| wide != narrow)
                    && pairs.all(|(wide, narrow)| wide.length() >= 8 && wide.contains(narrow))
            };
            let column = &self.columns[wide];
            if column.stated.is_none()
                && column.meaning != Address
                && column.content.has_only_networks()
                && let Some(&narrow) = all.iter().find(is_inside)
            {
                if column.meaning == Network
                    && self.columns[narrow].meaning == Other
                    && self.columns[narrow].stated.is_none()
                {
                    self.columns[narrow].set_guessed_meaning(Network);
                }
                self.columns[wide].set_guessed_meaning(Parent);
            }
        }
    }

    /// Finds a column of prefix lengths under an unknown heading: its numbers make networks of their rows' addresses. A few odd
    /// cells do not disqualify the column, because every network would then be imported as a host. They stop the import later.
    fn find_column_of_lengths(&mut self, rows: &[Vec<&str>]) {
        use ColumnMeaning::{Address, Mask, Network, Other, Unknown};
        let addresses: Vec<usize> = self.indexes_with(&[Address, Network, Other]).collect();
        let are_lengths = |lengths: &usize| {
            addresses.iter().any(|&at| {
                let items = rows.iter().map(|row| {
                    let [address, length] = [at, *lengths].map(|at| *row.get(at).unwrap_or(&""));
                    address::parse_address_cell(address, length)
                        .ok()
                        .filter(|_| !address.contains('/'))
                });
                let (mut sizes, mut has_host) = (Vec::new(), false);
                for items in items.flatten() {
                    match items[..] {
                        [AddressItem::Network(it)] if it.length() >= 8 => {
                            sizes.push(it.family().bits() - it.length());
                        }
                        [AddressItem::Host(_, Some(_))] => has_host = true,
                        _ => {}
                    }
                }
                // Small networks among hosts may be chance: in a list of hosts with a column for VLAN 30, every fourth
                // address looks like a /30.
                let may_be_chance = has_host && sizes.iter().all(|bits| *bits < 4);
                rows.len() > 2
                    && rows.len() - sizes.len() <= (rows.len() / 4).max(1)
                    && !may_be_chance
            })
        };
        let found = self.indexes_with(&[Unknown]).find(are_lengths);
        if let Some(at) = found.filter(|_| !self.has_column_meaning(&Mask)) {
            self.columns[at].set_guessed_meaning(Mask);
        }
    }
}

/// Whether a column has exactly the two ends of each network, in one row or in two. `cells` yields each cell with the
/// network of its row.
fn has_both_bounds<'a>(cells: impl Iterator<Item = (Option<Prefix>, &'a str)>) -> bool {
    let (mut ends, mut block) = (BTreeMap::<_, BTreeSet<_>>::new(), None);
    for (network, cell) in cells {
        block = network.or(block);
        for item in address::scan_for_addresses(cell).items {
            ends.entry(block).or_default().insert(item.span().first);
        }
    }
    !ends.is_empty()
        && ends.iter().all(|(block, ends)| {
            matches!((*block, ends.len(), ends.first(), ends.last()), (Some(block), 2, Some(&first), Some(&last))
                if block.contains_address(first)
                    && block.contains_address(last)
                    && covers_whole_network(AddressSpan { first, last }, block, |_| false))
        })
}
