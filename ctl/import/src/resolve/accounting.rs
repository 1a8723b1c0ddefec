//! Accounts for every item that the scanner has found: it becomes a pool, a claim, a gateway or a reservation, or it is skipped
//! with a reason. Any other item stops the import.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use api::plural::counted;
use ipam_types::prefix::{Address, Prefix};

use super::row_addresses::{AddressRole, RowSkipReason};
use super::table::ClassifiedTable;
use super::{EntryDisposition, ImportTables};
use crate::facts::Item;
use crate::facts::intervals::AddressIntervalMap;
use crate::facts::origin::SourceLine;
use crate::facts::skip_reason::SkipReason;
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::field::ColumnMeaning;
use crate::scanner::{AddressOccurrence, ScannedAddresses, scan_address_tokens};
use crate::text::address::{self, AddressItem, AddressSpan};

/// The number of items that a message names.
const EXAMPLES_MAX: usize = 5;

/// The result for one item.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AddressOutcome {
    Pool,
    Claim,
    Gateway,
    Reservation,
    DhcpRange,
    /// Its row will be refused.
    WithoutPool,
    /// It is in a field of ipamd's own format.
    Native,
    Skipped(SkipReason),
    /// It is a network in this column of this table, and would not become a pool.
    Dropped(usize, usize),
    /// No reader has seen it.
    Unread,
}

/// For each outcome: the number of its items, and the first ones.
type OutcomeGroups = BTreeMap<AddressOutcome, (usize, Vec<(SourceLine, AddressSpan)>)>;

/// An item with its file and its line, and with its outcome if a row has received it.
type CountedItem<'a> = (
    &'a Arc<str>,
    AddressOccurrence,
    AddressItem,
    Option<AddressOutcome>,
);

/// The results for all items of an import.
#[derive(Debug, Default)]
pub(crate) struct AddressOutcomeReport {
    pub(crate) summary: Vec<String>,
    pub(crate) skipped: Vec<Item>,
    pub(crate) fatal_errors: Vec<String>,
}

/// The addresses that the rows have received, in any space.
#[derive(Debug, Default)]
struct ImportedAddresses {
    /// The holder is an index into `outcomes`.
    assigned: AddressIntervalMap,
    outcomes: Vec<AddressOutcome>,
    pools: BTreeSet<Prefix>,
    broadcasts: HashSet<Address>,
    /// The outcome of each range itself, whatever lies in it.
    ranges: HashMap<AddressSpan, AddressOutcome>,
}

impl ImportTables {
    /// Accounts for the items. `skipped` is filled only if `lists_skipped` is set.
    pub(crate) fn account_for_addresses(
        &self,
        scanned: &[ScannedAddresses],
        pools: &ImportPoolIndex,
        lists_skipped: bool,
    ) -> AddressOutcomeReport {
        let ledger = self.imported_addresses(pools);
        let items = self.distinct_items(scanned, &ledger);
        let stated: HashSet<_> = items
            .iter()
            .filter(|it| it.3 == Some(AddressOutcome::Pool))
            .map(|it| it.2.span())
            .collect();
        let unstated = ledger
            .pools
            .iter()
            .filter(|it| !stated.contains(&(**it).into()) && !self.other_networks.contains(it))
            .count();
        let open = items.iter().filter(|(.., outcome)| outcome.is_none());
        let open = open.flat_map(|(_, _, item, _)| [item.span().first, item.span().last]);
        let explained = self.explain_unimported(&open.collect(), &ledger, pools);

        let (mut account, mut networks) = (AddressOutcomeReport::default(), 0);
        let mut groups: OutcomeGroups = BTreeMap::new();
        for (file, one, item, outcome) in items {
            let span = item.span();
            // A reader may have understood only the start of a range.
            let is_seen =
                !matches!(item, AddressItem::Range(..)) || explained.contains_key(&span.last);
            let outcome = outcome.or(explained.get(&span.first).copied().filter(|_| is_seen));
            let outcome = outcome.unwrap_or(if one.is_comment {
                AddressOutcome::Skipped(SkipReason::Comment)
            } else {
                AddressOutcome::Unread
            });
            if outcome == AddressOutcome::Native {
                continue;
            }
            networks += usize::from(
                outcome == AddressOutcome::Pool || matches!(item, AddressItem::Network(_)),
            );
            let location = || SourceLine::new(file, one.line);
            let (count, examples) = groups.entry(outcome).or_default();
            *count += 1;
            if examples.len() < EXAMPLES_MAX {
                examples.push((location(), span));
            }
            if let (AddressOutcome::Skipped(reason), true) = (outcome, lists_skipped) {
                account
                    .skipped
                    .push(Item::SkippedAddress(location(), span, reason));
            }
        }
        self.summarize_outcomes(&groups, networks, &mut account);
        if let (Some(found), 1..) = (account.summary.first_mut(), unstated) {
            *found = format!(
                "{found}; and {} that no cell states",
                counted(unstated, "pool")
            );
        }
        account
    }

    /// The scanner's items, and those that the rows have besides: completed octets, ranges from two cells, and the same addresses in
    /// other spaces.
    fn distinct_items<'a>(
        &'a self,
        scanned: &'a [ScannedAddresses],
        ledger: &ImportedAddresses,
    ) -> Vec<CountedItem<'a>> {
        // Each span, with whether a row has it.
        let (mut items, mut seen) = (Vec::new(), HashMap::new());
        for (file, one) in scanned
            .iter()
            .flat_map(|file| file.found.iter().map(move |one| (&file.file, *one)))
        {
            for item in ledger.expand_to_networks(one.item) {
                if seen.insert(item.span(), false).is_none() {
                    items.push((file, one, item, ledger.item_outcome(item)));
                }
            }
        }
        let mut ends = HashSet::new();
        for entry in self.entries.iter().filter(|it| {
            it.disposition == EntryDisposition::Import
                && it.role != AddressRole::Native
                && !(it.is_dhcp && it.role.is_host())
        }) {
            let (span, (table, row)) = (entry.span, self.locate_row(entry.row));
            let is_counted = if entry.role == AddressRole::Free {
                seen.contains_key(&span) || span.first != span.last
            } else {
                seen.insert(span, true)
                    .is_some_and(|has_row| !has_row || self.spaces.len() == 1)
            };
            if is_counted || table.native.is_some() {
                continue;
            }
            let item = match entry.role {
                AddressRole::Network => AddressItem::Network(entry.block()),
                _ if span.first == span.last => AddressItem::Host(span.first, None),
                _ => AddressItem::Range(span, None),
            };
            ends.extend(
                [span.first, span.last]
                    .map(AddressSpan::single)
                    .into_iter()
                    .filter(|it| *it != span),
            );
            let one = AddressOccurrence {
                item,
                line: table.grid.line(row),
                is_comment: false,
            };

            items.push((
                &table.grid.file,
                one,
                item,
                ledger
                    .item_outcome(item)
                    .or(Some(AddressOutcome::WithoutPool)),
            ));
        }
        items.retain(|(_, _, item, _)| {
            !ends.contains(&item.span()) || seen.get(&item.span()) != Some(&false)
        });
        for (_, _, item, outcome) in &mut items {
            if matches!(
                outcome,
                Some(
                    AddressOutcome::Claim | AddressOutcome::Reservation | AddressOutcome::DhcpRange
                )
            ) && seen.get(&item.span()) == Some(&false)
            {
                *outcome = Some(AddressOutcome::Skipped(SkipReason::Covered));
            }
        }
        items
    }

    fn imported_addresses(&self, pools: &ImportPoolIndex) -> ImportedAddresses {
        let mut ledger = ImportedAddresses::default();
        ledger.pools.extend(&self.other_networks);
        ledger.pools.extend(
            self.rowless_networks
                .keys()
                .filter(|(space, it)| {
                    pools
                        .find_exact(&self.spaces[*space as usize], *it)
                        .is_some()
                })
                .map(|(_, it)| it),
        );
        let mut assigned = Vec::new();
        for entry in &self.entries {
            let space = self.space_of(entry);
            let own = (entry.role == AddressRole::Network).then(|| entry.block());
            ledger.pools.extend(
                own.or(entry.stated_subnet())
                    .filter(|block| pools.find_exact(space, *block).is_some()),
            );
            let pool = self.pool_of(entry, pools);
            let reserved = self
                .reservation_reason(entry, pools)
                .filter(|_| entry.span.first == entry.span.last);
            let outcome = match (entry.role, entry.disposition) {
                (AddressRole::Native, _) => AddressOutcome::Native,
                (AddressRole::Free, _) if self.table_of(entry.row).native.is_none() => {
                    AddressOutcome::Skipped(SkipReason::Unused)
                }
                (AddressRole::Network | AddressRole::Free, _)
                | (_, EntryDisposition::Outside | EntryDisposition::Dropped) => continue,
                _ if pool.is_none() && !pools.has_forced_pool() => AddressOutcome::WithoutPool,
                _ if reserved == Some(SkipReason::PoolGateway) => AddressOutcome::Gateway,
                _ if reserved.is_some() => AddressOutcome::Skipped(SkipReason::NetworkBounds),
                _ if entry.is_dhcp && !entry.role.is_host() => AddressOutcome::DhcpRange,
                (role, _) if role.is_implied_reservation() => AddressOutcome::Reservation,
                _ => AddressOutcome::Claim,
            };
            if entry.span.first != entry.span.last
                && entry.disposition == EntryDisposition::Import
                && entry.role != AddressRole::Free
            {
                ledger.ranges.insert(entry.span, outcome);
            }
            assigned.push((entry, outcome));
        }
        let unused = AddressOutcome::Skipped(SkipReason::Unused);
        assigned.sort_by_key(|(entry, outcome)| {
            (
                *outcome == unused,
                entry.is_dhcp,
                entry.is_dhcp && entry.role.is_host(),
                entry.role,
            )
        });
        for (holder, (entry, outcome)) in (0..).zip(assigned) {
            ledger.assigned.assign_gaps(0, entry.span, holder);
            ledger.outcomes.push(outcome);
        }
        ledger.broadcasts = ledger.pools.iter().map(|block| block.last()).collect();
        ledger
    }

    /// Finds the cells that have the `open` addresses, and why they are not imported.
    fn explain_unimported(
        &self,
        open: &HashSet<Address>,
        ledger: &ImportedAddresses,
        pools: &ImportPoolIndex,
    ) -> HashMap<Address, AddressOutcome> {
        let mut explained = HashMap::new();
        if open.is_empty() {
            return explained;
        }
        let mut note =
            |cell: &str, outcome_of: &dyn Fn(AddressItem, bool) -> Option<AddressOutcome>| {
                let scan = address::scan_for_addresses(cell);
                for item in &scan.items {
                    for end in [item.span().first, item.span().last]
                        .into_iter()
                        .filter(|end| open.contains(end))
                    {
                        if let Some(outcome) = outcome_of(*item, scan.has_only_addresses()) {
                            let known = explained.entry(end).or_insert(outcome);
                            *known = outcome.max(*known);
                        }
                    }
                }
            };

        let tables = self.tables.iter().enumerate();
        for (number, table) in tables.filter(|it| it.1.grid.text_rows.is_empty()) {
            for heading in &table.grid.headings {
                note(heading, &|item, is_alone| {
                    (matches!(item, AddressItem::Network(_)) && !is_alone)
                        .then_some(AddressOutcome::Skipped(SkipReason::Mentioned))
                });
            }
            for row in 0..table.grid.len() {
                for (column, cell) in table.grid.cells(row).into_iter().enumerate() {
                    note(cell, &|item, is_alone| {
                        let space = &self.spaces[self.space_index_of_row(table, row) as usize];
                        let is_pool = matches!(item, AddressItem::Network(block) if pools.find_exact(space, block).is_some());
                        let outcome = self
                            .outcome_by_column(table, row, column)
                            .or(is_pool.then_some(AddressOutcome::Pool));
                        Some(outcome.unwrap_or_else(|| {
                            match self.skip_reason(table, row, item, ledger, pools) {
                                Some(reason) => AddressOutcome::Skipped(reason),
                                None if is_alone => AddressOutcome::Dropped(number, column),
                                None => AddressOutcome::Skipped(SkipReason::Mentioned),
                            }
                        }))
                    });
                }
            }
        }
        for grid in &self.ignored {
            let reason = if grid.origin == TableSource::Unmapped {
                SkipReason::Unmapped
            } else {
                SkipReason::LeftOut
            };
            for cell in (0..grid.len()).flat_map(|row| grid.cells(row)) {
                let items = scan_address_tokens(cell)
                    .into_iter()
                    .map(|it| it.item)
                    .chain(address::scan_for_addresses(cell).items);
                for end in items.flat_map(|it| [it.span().first, it.span().last]) {
                    explained
                        .entry(end)
                        .or_insert(AddressOutcome::Skipped(reason));
                }
            }
        }
        for row in self.tables.iter().flat_map(|table| &table.grid.text_rows) {
            let outcome = AddressOutcome::Skipped(row.skip_reason.unwrap_or(SkipReason::NoPool));
            for end in [row.span.first, row.span.last] {
                let known = explained.entry(end).or_insert(outcome);
                *known = outcome.max(*known);
            }
        }
        explained
    }

    /// The outcome of all items of a cell, if its row or column decides it.
    fn outcome_by_column(
        &self,
        table: &ClassifiedTable,
        row: usize,
        at: usize,
    ) -> Option<AddressOutcome> {
        let unused = self.skipped_rows.get(&table.row_number(row));
        let column = table.columns.columns.get(at);
        if table.is_native_column(at) {
            return Some(AddressOutcome::Native);
        }
        Some(AddressOutcome::Skipped(
            match (unused, column.map(|one| (&one.meaning, one.is_literal))) {
                // An invalid row stops the import by itself.
                (Some(RowSkipReason::Free(_) | RowSkipReason::Invalid(_)), _)
                    if table.native.is_none() =>
                {
                    SkipReason::Unused
                }
                (_, Some((ColumnMeaning::Reference, _))) => SkipReason::Reference,
                (_, Some((ColumnMeaning::First | ColumnMeaning::Last, _)))
                    if self.is_network_row(table, row) =>
                {
                    SkipReason::NetworkBounds
                }
                (_, Some((meaning, true)))
                    if meaning.is_free_text() || *meaning == ColumnMeaning::Ignored =>
                {
                    if table.mapping.at.is_some() {
                        SkipReason::Unmapped
                    } else {
                        SkipReason::IgnoredByFlag
                    }
                }
                _ => return None,
            },
        ))
    }

    fn is_network_row(&self, table: &ClassifiedTable, row: usize) -> bool {
        let entries = self.row_entries(table.row_number(row));
        entries
            .first()
            .is_some_and(|it| it.role == AddressRole::Network)
    }

    /// Why an item is skipped; `None` for a network that has nothing to do with any pool or row. Whether an item may stay free
    /// inside a pool is decided by the coverage check, which knows the spaces.
    fn skip_reason(
        &self,
        table: &ClassifiedTable,
        row: usize,
        item: AddressItem,
        ledger: &ImportedAddresses,
        pools: &ImportPoolIndex,
    ) -> Option<SkipReason> {
        let space = &self.spaces[self.space_index_of_row(table, row) as usize];
        let (span, own) = (item.span(), self.row_entries(table.row_number(row)).first());
        let block = span.smallest_enclosing_block();
        let is_around = pools.pools_within(space, block).next().is_some()
            || ledger.assigned.overlapping(0, span).next().is_some()
            || own.is_some_and(|own| block.contains(own.block()));
        // A network may have its length in another column, or nowhere.
        let is_bare_network = matches!(span.first, Address::V4(first) if first.is_private() && first.octets()[3] == 0)
            && block.is_single()
            && own.is_none_or(|own| own.span.first < span.first);
        match item {
            AddressItem::Network(_) | AddressItem::Range(..) if is_around => {
                Some(SkipReason::NetworkBounds)
            }
            _ if pools.pool_for_block(space, block).is_some() => Some(SkipReason::Mentioned),
            AddressItem::Network(_) => None,
            _ if is_bare_network && table.grid.origin != TableSource::HostsOrLeases => None,
            _ => Some(SkipReason::NoPool),
        }
    }

    fn summarize_outcomes(
        &self,
        groups: &OutcomeGroups,
        networks: usize,
        account: &mut AddressOutcomeReport,
    ) {
        let (mut results, mut total) = (Vec::new(), 0);
        for (outcome, (count, examples)) in groups {
            total += count;
            let names: Vec<String> = examples.iter().map(|(_, span)| span.to_string()).collect();
            let (mut names, at) = (names.join(", "), examples[0].0.at());
            if *count > examples.len() {
                names = format!("{names} and {} more", count - examples.len());
            }
            match *outcome {
                AddressOutcome::Pool => results.push(counted(*count, "pool")),
                AddressOutcome::Claim | AddressOutcome::Native => results.push(counted(*count, "claim")),
                AddressOutcome::DhcpRange => results.push(counted(*count, "DHCP range")),
AddressOutcome::WithoutPool => results.push(format!("{count} without a pool")),
AddressOutcome::Gateway => results.push(counted(*count, "gateway")),
                AddressOutcome::Reservation => results.push(counted(*count, "reservation")),
                AddressOutcome::Skipped(reason) => {
                    results.push(format!("{count} skipped ({})", reason.text()));
                    // The others are counted as rows.
                    if !reason.describes_network() && !matches!(reason, SkipReason::Unused | SkipReason::NoResponse) {
                        account.summary.push(format!("{at}: skipped ({}): {names}", reason.text()));
                    }
                }
                AddressOutcome::Dropped(table, column) => {
                    let table = &self.tables[table];
let (heading, ignore) = (table.grid.flag_name(column), table.column_setting(column, "ignore"));
let keep = if table.grid.origin == TableSource::Title { "network = \"CIDR\" for a table in a mapping".to_owned() } else { table.column_setting(column, "network") };
account.fatal_errors.push(format!("{at}: column {heading:?} has {names}, which would not become a pool. Use {keep}, or {ignore}"));
                }
                AddressOutcome::Unread => account.fatal_errors.push(format!(
                    "{at}: {names} would be lost: the import found no row for it. Give it a row of its own, or choose other rows or another heading-row in a mapping")),
            }
        }
        if total > 0 {
            let addresses = total - networks;
            let noun = if addresses == 1 {
                "address or range"
            } else {
                "addresses or ranges"
            };
            let found = format!(
                "found {} and {addresses} {noun}: {}",
                counted(networks, "network"),
                results.join(", ")
            );
            account.summary.insert(0, found);
        }
    }
}

impl ImportedAddresses {
    /// The networks that an address stands for if their lengths are in another column; otherwise the item itself.
    fn expand_to_networks(&self, item: AddressItem) -> Vec<AddressItem> {
        let single = Prefix::single(item.span().first);
        let starting = self
            .pools
            .range(..=single)
            .rev()
            .take_while(|block| block.first() == single.first());
        let networks: Vec<AddressItem> = starting
            .filter(|it| matches!(item, AddressItem::Host(_, None)) && !it.is_single())
            .map(|block| AddressItem::Network(*block))
            .collect();
        if networks.is_empty() {
            vec![item]
        } else {
            networks
        }
    }

    fn item_outcome(&self, item: AddressItem) -> Option<AddressOutcome> {
        let (span, block) = (item.span(), item.span().smallest_enclosing_block());
        if !matches!(item, AddressItem::Host(..))
            && self.pools.contains(&block)
            && AddressSpan::from(block) == span
        {
            return Some(AddressOutcome::Pool);
        }
        if let Some(outcome) = self.ranges.get(&span) {
            return Some(*outcome);
        }
        if self.assigned.gaps(0, span).is_empty() {
            let outcomes = self
                .assigned
                .overlapping(0, span)
                .map(|(_, holder)| self.outcomes[holder as usize]);
            return outcomes.max();
        }
        if address::is_special_use_address(span.first) {
            return Some(AddressOutcome::Skipped(SkipReason::MaskOrSpecial));
        }
        (block.is_single() && self.broadcasts.contains(&span.first))
            .then_some(AddressOutcome::Skipped(SkipReason::NetworkBounds))
    }
}
