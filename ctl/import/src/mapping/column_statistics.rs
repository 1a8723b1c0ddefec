//! Counts what the cells of each column look like, for its classification.

use std::collections::{BTreeSet, HashSet};

use ipam_types::prefix::address_number;

use crate::grid::ImportTable;
use crate::text::address::{self, AddressItem};
use crate::text::formula_escape::unescape_formula;
use crate::text::status_words::{
    is_empty_or_placeholder, is_free_status, is_no, is_status_word, is_yes,
};

/// The number of cells per column that are sampled.
const COLUMN_SAMPLE_CELLS: usize = 2_000;

/// Counts of a column's cells.
#[derive(Debug, Clone, Default)]
pub(crate) struct ColumnStatistics {
    /// The number of sampled cells. Empty cells are not sampled.
    pub(crate) cells: usize,
    pub(crate) has_gaps: bool,
    pub(crate) distinct: usize,
    /// Cells with an address anywhere in them, or with a mistyped one.
    pub(crate) mentions: usize,
    /// Cells that consist of addresses.
    pub(crate) addresses: usize,
    pub(crate) private: usize,
    pub(crate) bare_hosts: usize,
    /// The bitwise OR of all addresses that are written without a prefix length.
    bare_host_bits: u128,
    /// The prefix lengths written after host addresses. Leaves out `10.0.0.20/21` and the like, which may mean the pair
    /// .20 and .21.
    pub(crate) host_lengths: BTreeSet<u8>,
    /// Cells with a host and a prefix length that is shorter than a single address, such as `10.0.0.5/24`.
    pub(crate) masked_hosts: usize,
    /// Cells with a network of more than two addresses.
    pub(crate) networks: usize,
    pub(crate) ranges: usize,
    /// Cells that have only last octets, such as `10-20` or `.5`.
    pub(crate) octet_ranges: usize,
    /// Cells with last octets that begin with a dot, such as `.5`.
    pub(crate) dotted_octets: usize,
    pub(crate) masks: usize,
    pub(crate) lengths: usize,
    pub(crate) numbers: usize,
    /// Cells with a whole number up to 65535, which may be a count of hosts.
    pub(crate) small_numbers: usize,
    /// Cells with letters.
    words: usize,
    pub(crate) macs: usize,
    /// Cells with exactly twelve hexadecimal digits: a MAC address without separators, or an ID.
    bare_macs: usize,
    pub(crate) domain_names: usize,
    pub(crate) states: usize,
    /// The number of distinct cells, without status words such as `free`.
    pub(crate) distinct_not_free: usize,
    /// Cells that say yes or no.
    pub(crate) answers: usize,
}

impl ColumnStatistics {
    /// Returns the statistics of each column, over several tables that must have the same headings.
    pub(crate) fn sample_columns(grids: &[&ImportTable]) -> Vec<Self> {
        let width = grids[0].headings.len();
        let mut all: Vec<Self> = (0..width).map(|_| Self::default()).collect();
        let mut seen = vec![HashSet::new(); width];
        for cells in grids
            .iter()
            .flat_map(|grid| (0..grid.len()).map(|row| grid.cells(row)))
        {
            let mut filled = cells.iter().filter(|cell| !cell.is_empty());
            if let (Some(only), None) = (filled.next(), filled.next())
                && width > 1
                && !only.contains(|one: char| one.is_ascii_digit())
            {
                // Skip a section title, which says nothing about the column that it is in.
                continue;
            }
            for (index, content) in all.iter_mut().enumerate() {
                let cell = cells
                    .get(index)
                    .map_or("", |cell| unescape_formula(cell).trim());
                if is_empty_or_placeholder(cell) {
                    content.has_gaps = true;
                } else if content.cells < COLUMN_SAMPLE_CELLS {
                    let is_new = seen[index].insert(cell);
                    content.distinct += usize::from(is_new);
                    content.distinct_not_free += usize::from(is_new && !is_free_status(cell));
                    content.tally_cell(cell);
                }
            }
        }
        all
    }

    fn tally_cell(&mut self, cell: &str) {
        let add = |count: &mut usize, is: bool| *count += usize::from(is);
        let scan = address::scan_for_addresses(cell);
        let length = address::parse_length_or_netmask(cell).filter(|length| *length <= 128);
        let is_mask = length.is_some() && (cell.starts_with("255.") || cell.starts_with('/'));
        let is_mac = address::is_mac(cell);
        self.cells += 1;
        add(&mut self.masks, is_mask);
        add(
            &mut self.lengths,
            length.is_some() && scan.items.is_empty() && !cell.contains(' '),
        );
        add(&mut self.numbers, cell.parse::<f64>().is_ok());
        add(&mut self.small_numbers, cell.parse::<u16>().is_ok());
        add(&mut self.words, cell.contains(char::is_alphabetic));
        add(&mut self.macs, is_mac);
        let is_hex = cell.bytes().all(|it| it.is_ascii_hexdigit());
        add(&mut self.bare_macs, is_hex && cell.len() == 12);
        add(
            &mut self.octet_ranges,
            address::is_last_octet_shorthand(cell),
        );
        add(
            &mut self.dotted_octets,
            cell.starts_with('.') && address::is_last_octet_shorthand(cell),
        );
        add(&mut self.states, is_status_word(cell));
        add(&mut self.answers, is_yes(cell) || is_no(cell));
        add(&mut self.domain_names, is_domain_name(cell));
        let is_mistyped = address::is_malformed_address(cell) && !is_mac && !cell.contains("//");
        add(&mut self.mentions, !scan.items.is_empty() || is_mistyped);
        let Some(item) = scan
            .items
            .first()
            .filter(|_| scan.has_only_addresses() && !is_mask)
        else {
            return;
        };
        self.addresses += 1;
        add(
            &mut self.private,
            address::is_private_address(item.span().first),
        );
        match *item {
            AddressItem::Host(host, None) => {
                self.bare_hosts += 1;
                self.bare_host_bits |= address_number(host);
            }
            AddressItem::Host(host, Some(subnet)) => {
                add(&mut self.masked_hosts, !subnet.is_single());
                if !address::has_pair_shorthand(cell, host) {
                    self.host_lengths.insert(subnet.length());
                }
            }
            AddressItem::Network(block) => add(
                &mut self.networks,
                block.length() + 1 < block.family().bits(),
            ),
            AddressItem::Range(..) => self.ranges += 1,
        }
    }

    pub(crate) fn is_majority(&self, count: usize) -> bool {
        count * 2 > self.cells
    }

    /// Whether `count` is the majority of the cells. One of only two cells is enough if the column has no addresses.
    pub(crate) fn is_mostly(&self, count: usize) -> bool {
        self.is_majority(count) || (count, self.cells, self.addresses) == (1, 2, 0)
    }

    pub(crate) fn has_only_networks(&self) -> bool {
        self.networks > 0 && self.bare_hosts + self.masked_hosts + self.ranges == 0
    }

    /// Whether the column's addresses without a length are probably networks too: the column has other networks, and
    /// each such address could start a /24, or a /29 if such addresses are rare.
    pub(crate) fn has_networks_without_length(&self) -> bool {
        let zeros = if self.networks > self.bare_hosts * 2 {
            3
        } else {
            8
        };
        self.networks > 0 && self.masked_hosts == 0 && self.bare_host_bits.trailing_zeros() >= zeros
    }

    /// Whether nearly all cells are MAC addresses, if those without separators count.
    pub(crate) fn has_bare_macs(&self) -> bool {
        self.words > 0 && (self.macs + self.bare_macs) * 10 >= self.cells * 9
    }

    /// Whether the column has words, and is not mainly a column of addresses or status words.
    pub(crate) fn is_text(&self) -> bool {
        self.words > 0 && self.addresses * 2 < self.cells && self.states < self.cells
    }

    /// Whether the column has only words: no cell could be an address, a number or last octet, or a yes or no.
    pub(crate) fn has_only_words(&self) -> bool {
        self.is_text() && self.mentions + self.numbers + self.octet_ranges + self.answers == 0
    }

    pub(crate) fn is_varied(&self) -> bool {
        self.is_majority(self.distinct)
    }

    /// Whether every row has a number, or every row the same text, in this column. A cell then says nothing about its
    /// own row.
    pub(crate) fn is_uninformative(&self) -> bool {
        let is_uniform = self.numbers == self.cells || self.distinct == 1;
        !self.has_gaps && self.cells > 1 && is_uniform
    }
}

pub(crate) fn is_domain_name(cell: &str) -> bool {
    let is_allowed = |one: char| one.is_ascii_alphanumeric() || "-_.".contains(one);
    let last = cell.rsplit_once('.').map_or("", |(_, last)| last);
    cell.chars().all(is_allowed) && last.len() > 1 && last.chars().all(char::is_alphabetic)
}
