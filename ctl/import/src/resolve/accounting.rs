//! Accounts for every item (address, range or network) that the scanner has found in the files. Each item becomes a
//! pool, a claim, a gateway or a reservation, or is skipped with a reason. Any other item stops the import.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use api::plural::counted;
use ipam_types::prefix::{Address, Prefix};

use super::assignment::Assignment;
use super::entries::{Entries, EntryDisposition};
use super::row_addresses::{AddressRole, RowSkipReason};
use super::table::ClassifiedTable;
use super::tables::ImportTables;
use crate::facts::Item;
use crate::facts::intervals::AddressIntervalMap;
use crate::facts::origin::SourceLine;
use crate::facts::skip_reason::SkipReason;
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::mapping::field::{ColumnMeaning, Usage};
use crate::scanner::{AddressOccurrence, ScannedAddresses, scan_address_tokens};
use crate::text::address::{self, AddressItem, AddressSpan};

/// The maximum number of addresses or networks that a message lists as examples.
const EXAMPLES_MAX: usize = 5;

/// What the import does with an address, range or network that the scanner has found.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum AddressOutcome {
    Pool,
    Claim,
    Gateway,
    Reservation,
    DhcpRange,
    /// The address is in no pool, so its row will be refused.
    WithoutPool,
    /// The address is in a field of ipamd's own format, whose reader checks it.
    Native,
    Skipped(SkipReason),
    /// The item is a network that would not become a pool. The fields are the indexes of its table and its column.
    Dropped(usize, usize),
    /// The scanner has found the address in the file, but no reader has seen it. This stops the import.
    Unread,
}

/// For each outcome, the number of scanned addresses, ranges and networks that have it, and the first few as examples.
type OutcomeGroups = BTreeMap<AddressOutcome, (usize, Vec<(SourceLine, AddressSpan)>)>;

/// A scanned address, range or network: its file, its place in the file, its value, and its outcome if a row imports
/// it.
type CountedItem<'a> = (
    &'a Arc<str>,
    AddressOccurrence,
    AddressItem,
    Option<AddressOutcome>,
);

/// The result of accounting for all scanned addresses: summary lines, the skipped addresses, and the errors that stop
/// the import.
#[derive(Debug, Default)]
pub(crate) struct AddressOutcomeReport {
    pub(crate) summary: Vec<String>,
    pub(crate) skipped: Vec<Item>,
    pub(crate) fatal_errors: Vec<String>,
}

/// The addresses and pools that the rows import, in all spaces together.
#[derive(Debug, Default)]
struct ImportedAddresses {
    /// For each address, an index into `outcomes`.
    assigned: AddressIntervalMap,
    outcomes: Vec<AddressOutcome>,
    pools: BTreeSet<Prefix>,
    broadcasts: HashSet<Address>,
    /// The outcome of each range as a whole. The hosts inside a range have outcomes of their own.
    ranges: HashMap<AddressSpan, AddressOutcome>,
}

/// Finds out what the import does with each address, range and network that the scanner has found. The report lists the
/// skipped ones individually only if `lists_skipped` is set.
pub(crate) fn account_for_addresses(
    assignment: &Assignment,
    scanned: &[ScannedAddresses],
    pools: &ImportPoolIndex,
    lists_skipped: bool,
) -> AddressOutcomeReport {
    let entries = &assignment.entries;
    let ledger = imported_addresses(entries, pools);
    let items = distinct_items(entries, scanned, &ledger);
    let stated: HashSet<_> = items
        .iter()
        .filter(|it| it.3 == Some(AddressOutcome::Pool))
        .map(|it| it.2.span())
        .collect();
    let unstated = ledger
        .pools
        .iter()
        .filter(|it| !stated.contains(&(**it).into()) && !entries.other_networks.contains(it))
        .count();
    let open = items.iter().filter(|(.., outcome)| outcome.is_none());
    let open = open.flat_map(|(_, _, item, _)| [item.span().first, item.span().last]);
    let explained = explain_unimported(entries, &open.collect(), &ledger, pools);

    let (mut account, mut networks) = (AddressOutcomeReport::default(), 0);
    let mut groups: OutcomeGroups = BTreeMap::new();
    for (file, one, item, outcome) in items {
        let span = item.span();
        // Count a range as explained only if its last address is explained too, because a reader may have understood
        // only its start.
        let is_seen = !matches!(item, AddressItem::Range(..)) || explained.contains_key(&span.last);
        let outcome = outcome.or(explained.get(&span.first).copied().filter(|_| is_seen));
        let outcome = outcome.unwrap_or(if one.is_comment {
            AddressOutcome::Skipped(SkipReason::Comment)
        } else {
            AddressOutcome::Unread
        });
        if outcome == AddressOutcome::Native {
            continue;
        }
        networks +=
            usize::from(outcome == AddressOutcome::Pool || matches!(item, AddressItem::Network(_)));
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
    summarize_outcomes(&entries.tables, &groups, networks, &mut account);
    if let (Some(found), 1..) = (account.summary.first_mut(), unstated) {
        *found = format!(
            "{found}; and {} that no cell states",
            counted(unstated, "pool")
        );
    }
    account
}

/// Returns each scanned address, range and network once. It adds what the rows import but the scanner cannot see:
/// completed last octets, ranges whose ends are in two cells, and repetitions of an address in other spaces.
fn distinct_items<'a>(
    entries: &'a Entries,
    scanned: &'a [ScannedAddresses],
    ledger: &ImportedAddresses,
) -> Vec<CountedItem<'a>> {
    // `seen` maps each range of addresses that was found so far to whether a row imports it.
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
    for entry in entries.all.iter().filter(|it| {
        it.disposition == EntryDisposition::Import
            && it.role != AddressRole::Native
            && !(it.is_dhcp && it.role.is_host())
    }) {
        let (span, (table, row)) = (entry.span, entries.tables.locate_row(entry.row));
        let is_counted = if entry.role == AddressRole::Free {
            seen.contains_key(&span) || span.first != span.last
        } else {
            seen.insert(span, true)
                .is_some_and(|has_row| !has_row || entries.tables.spaces.len() == 1)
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
            Some(AddressOutcome::Claim | AddressOutcome::Reservation | AddressOutcome::DhcpRange)
        ) && seen.get(&item.span()) == Some(&false)
        {
            *outcome = Some(AddressOutcome::Skipped(SkipReason::Covered));
        }
    }
    items
}

fn imported_addresses(entries: &Entries, pools: &ImportPoolIndex) -> ImportedAddresses {
    let mut ledger = ImportedAddresses::default();
    ledger.pools.extend(&entries.other_networks);
    ledger.pools.extend(
        entries
            .rowless_networks
            .keys()
            .filter(|(space, it)| {
                pools
                    .find_exact(&entries.tables.spaces[*space as usize], *it)
                    .is_some()
            })
            .map(|(_, it)| it),
    );
    let mut assigned = Vec::new();
    for entry in &entries.all {
        let space = entries.space_of(entry);
        let own = (entry.role == AddressRole::Network).then(|| entry.block());
        ledger.pools.extend(
            own.or(entry.stated_subnet())
                .filter(|block| pools.find_exact(space, *block).is_some()),
        );
        let pool = entries.pool_of(entry, pools);
        let reserved = entries
            .reservation_reason(entry, pools)
            .filter(|_| entry.span.first == entry.span.last);
        let outcome = match (entry.role, entry.disposition) {
            (AddressRole::Native, _) => AddressOutcome::Native,
            (AddressRole::Free, _) if entries.tables.table_of(entry.row).native.is_none() => {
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

/// Explains why each address in `open`, which no row imports, is left out. The explanation comes from the cells that
/// contain the address.
fn explain_unimported(
    entries: &Entries,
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

    let tables = entries.tables.all.iter().enumerate();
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
                    let space = &entries.tables.spaces
                        [entries.tables.space_index_of_row(table, row) as usize];
                    let is_pool = matches!(item, AddressItem::Network(block) if pools.find_exact(space, block).is_some());
                    let outcome = outcome_by_column(entries, table, row, column)
                        .or(is_pool.then_some(AddressOutcome::Pool));
                    Some(outcome.unwrap_or_else(|| {
                        match skip_reason(entries, table, row, item, ledger, pools) {
                            Some(reason) => AddressOutcome::Skipped(reason),
                            None if is_alone => AddressOutcome::Dropped(number, column),
                            None => AddressOutcome::Skipped(SkipReason::Mentioned),
                        }
                    }))
                });
            }
        }
    }
    // Explain the addresses in text that a reader or the mapping leaves out. Skip the text outside the tables: it was
    // kept as text without addresses, so it explains no address.
    for grid in entries
        .tables
        .ignored
        .iter()
        .filter(|it| it.origin != TableSource::Title)
    {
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
    for row in entries
        .tables
        .all
        .iter()
        .flat_map(|table| &table.grid.text_rows)
    {
        let outcome = AddressOutcome::Skipped(row.skip_reason.unwrap_or(SkipReason::NoPool));
        for end in [row.span.first, row.span.last] {
            let known = explained.entry(end).or_insert(outcome);
            *known = outcome.max(*known);
        }
    }
    explained
}

/// The outcome of all addresses in a cell, if the row is skipped or the column's field decides the outcome. Otherwise
/// `None`.
fn outcome_by_column(
    entries: &Entries,
    table: &ClassifiedTable,
    row: usize,
    at: usize,
) -> Option<AddressOutcome> {
    let unused = entries.skipped_rows.get(&table.row_number(row));
    let column = table.columns.columns.get(at);
    if table.is_native_column(at) {
        return Some(AddressOutcome::Native);
    }
    Some(AddressOutcome::Skipped(
        match (unused, column.map(|one| (&one.meaning, one.is_literal))) {
            // Count the addresses of an invalid row as unused too, because that row already stops the import with its
            // own message.
            (Some(RowSkipReason::Free(_) | RowSkipReason::Invalid(_)), _)
                if table.native.is_none() =>
            {
                SkipReason::Unused
            }
            (_, Some((ColumnMeaning::Reference, _))) => SkipReason::Reference,
            (_, Some((ColumnMeaning::First | ColumnMeaning::Last, _)))
                if is_network_row(entries, table, row)
                    && column.is_some_and(|it| it.usage != Usage::Reserved) =>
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

fn is_network_row(entries: &Entries, table: &ClassifiedTable, row: usize) -> bool {
    let entries = entries.of_row(table.row_number(row));
    entries
        .first()
        .is_some_and(|it| it.role == AddressRole::Network)
}

/// Returns why an address, range or network in a cell is skipped, or `None` if it is a network that belongs to no pool
/// or row and would be lost. The coverage check decides whether a skipped address inside a pool may stay free.
fn skip_reason(
    entries: &Entries,
    table: &ClassifiedTable,
    row: usize,
    item: AddressItem,
    ledger: &ImportedAddresses,
    pools: &ImportPoolIndex,
) -> Option<SkipReason> {
    let space = &entries.tables.spaces[entries.tables.space_index_of_row(table, row) as usize];
    let (span, own) = (item.span(), entries.of_row(table.row_number(row)).first());
    let block = span.smallest_enclosing_block();
    let is_around = pools.pools_within(space, block).next().is_some()
        || ledger.assigned.overlapping(0, span).next().is_some()
        || own.is_some_and(|own| block.contains(own.block()));
    // A private address that ends in .0 is probably a network whose length is in another column, or is missing.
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
    tables: &ImportTables,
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
                // Networks and unused addresses need no line here, because the summary of the rows counts them.
                if !reason.describes_network() && !matches!(reason, SkipReason::Unused | SkipReason::NoResponse) {
                    account.summary.push(format!("{at}: skipped ({}): {names}", reason.text()));
                }
            }
            AddressOutcome::Dropped(table, column) => {
                let table = &tables.all[table];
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

impl ImportedAddresses {
    /// Replaces a bare address with the imported networks that begin at it, whose lengths must then be in another column. Returns
    /// any other item unchanged.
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
