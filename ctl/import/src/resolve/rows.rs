//! The last phase of resolving tables: turns each row into facts.

use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::assignment::Assignment;
use super::authority::entry_origin;
use super::entries::{AddressEntry, Entries, EntryDisposition};
use super::host_labels::{entry_macs, set_host_labels};
use super::names::block_names;
use super::network_facts::MergedFacts;
use super::networks::network_fact;
use super::row_addresses::{AddressRole, RowSkipReason};
use super::shared_labels::{SharedLabels, adds_labels, find_shared_labels};
use super::table::to_u32_index;
use super::tables::ImportTables;
use crate::args::Task;
use crate::facts::details::Details;
use crate::facts::intervals::AddressIntervalMap;
use crate::facts::origin::SourceLine;
use crate::facts::skip_reason::SkipReason;
use crate::facts::{Addresses, Fact, Host, Item, Matching, ReservedFor, Skip, Subject};
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::read::parsed_row::ParsedRow;
use crate::text::address::has_address_cell;

/// Produces the facts of the tables' rows, except for networks. The facts are built on demand, so that they are never
/// all in memory.
#[derive(Debug, Default)]
pub(crate) struct TableFacts {
    assignment: Assignment,
    shared_labels: SharedLabels,
    /// The DHCP ranges that this import has given to their pools.
    added_dhcp_ranges: AddressIntervalMap,
}

impl TableFacts {
    pub(crate) fn new(assignment: Assignment) -> Self {
        Self {
            shared_labels: find_shared_labels(&assignment.entries),
            added_dhcp_ranges: AddressIntervalMap::default(),
            assignment,
        }
    }

    pub(crate) fn assignment(&self) -> &Assignment {
        &self.assignment
    }

    pub(crate) fn tables(&self) -> &ImportTables {
        self.assignment.tables()
    }

    pub(crate) fn row_count(&self) -> usize {
        self.tables().row_count()
    }

    /// The space of a row. [`Self::row_items`] needs the pools of this space.
    pub(crate) fn row_space(&self, row: usize) -> &Name {
        let entries = &self.assignment.entries;
        let entry = entries.of_row(to_u32_index(row)).first();
        entry.map_or(&self.tables().spaces[0], |entry| entries.space_of(entry))
    }

    /// The facts of a row, other than its networks, or the reason why it has none.
    pub(crate) fn row_items(
        &self,
        row: usize,
        pools: &ImportPoolIndex,
        tenant: &Name,
    ) -> Vec<Item> {
        let entries = &self.assignment.entries;
        let number = to_u32_index(row);
        let ((table, within), source) = (
            self.tables().locate_row(number),
            self.tables().location(number),
        );
        let skipped =
            |cause: &RowSkipReason| Item::Skipped(source.clone(), cause.text().to_owned());
        let first = match (&table.native, entries.skipped_rows.get(&number)) {
            // A comparison builds no claims from ipamd's own format, and reports only the rows that have no address.
            (_, cause) if self.tables().task == Task::Compare => cause
                .filter(|it| **it == RowSkipReason::Skipped(SkipReason::NoAddress))
                .map(skipped),
            (Some(native), _) if !native.is_pool_table => {
                let mut parsed = native.parse_row(&table.grid.row(within), tenant);
                if let ParsedRow::Claim(record) = &mut parsed {
                    table.add_native_host_labels(within, &mut record.fields);
                }
                Some(parsed.into_item(source, tenant))
            }
            (Some(_), _) | (None, Some(RowSkipReason::Invalid(_))) => None,
            (None, _) if entries.of_row(number).first().is_some_and(|it| it.is_dhcp) => None,
            (None, cause) => cause
                .filter(|_| is_row_counted(self.tables(), row))
                .map(skipped),
        };
        let facts = entries
            .indexes_of_row(number)
            .filter_map(|at| self.entry_fact(at, pools));
        first.into_iter().chain(facts.map(Item::Fact)).collect()
    }

    /// Returns the DHCP ranges that the import tries to add to their pools. Other ranges and reservations are cut out
    /// of each DHCP range, but hosts are not: they become fixed hosts.
    pub(crate) fn dhcp_ranges(&self, pools: &ImportPoolIndex) -> Vec<(SourceLine, Addresses)> {
        let entries = &self.assignment.entries;
        let ranges = entries.all.iter().enumerate().filter(|(_, it)| {
            it.is_dhcp && !it.role.is_host() && it.disposition == EntryDisposition::Import
        });
        let ranges = ranges.map(|(at, entry)| {
            let others = self
                .assignment
                .holders
                .overlapping(entry.space, entry.span)
                .filter(|(_, holder)| {
                    let other = &entries.all[*holder as usize];
                    let is_pools_own = other.span.first == other.span.last
                        && entries.reservation_reason(other, pools).is_some();
                    *holder as usize != at
                        && !is_pools_own
                        && !matches!(other.role, AddressRole::Host | AddressRole::Extra)
                });
            let parts = entry.span.without(others.map(|(span, _)| span));
            (
                self.tables().location(entry.row),
                Addresses {
                    parts,
                    ..self.entry_addresses(at)
                },
            )
        });
        ranges.filter(|(_, it)| !it.parts.is_empty()).collect()
    }

    /// Records that a pool has accepted a DHCP range, so that the range gets no claims.
    pub(crate) fn mark_dhcp_range_added(&mut self, range: &Addresses) {
        let space = self.tables().space_indexes[range.space.as_str()];
        for part in &range.parts {
            self.added_dhcp_ranges.assign_gaps(space, *part, 0);
        }
    }

    fn is_in_added_dhcp_range(&self, entry: &AddressEntry) -> bool {
        self.added_dhcp_ranges
            .overlapping(entry.space, entry.span)
            .next()
            .is_some()
    }

    fn entry_fact(&self, at: usize, pools: &ImportPoolIndex) -> Option<Fact> {
        let entries = &self.assignment.entries;
        let entry = &entries.all[at];
        let reservation = |reason| Subject::Reservation(Box::new(self.entry_addresses(at)), reason);
        let is_leasable = self.is_in_added_dhcp_range(entry);
        let subject = match entry.role {
            AddressRole::Free => return None,
            AddressRole::Range | AddressRole::Reserved
                if is_leasable
                    && entry.is_dhcp
                    && entry.disposition == EntryDisposition::Import =>
            {
                return None;
            }
            AddressRole::Native if self.tables().task != Task::Compare => return None,
            AddressRole::Network if entry.disposition == EntryDisposition::Import => return None,
            AddressRole::Network => {
                network_fact(
                    entries,
                    (entry.space, entry.block()),
                    entry.row,
                    Some(at),
                    MergedFacts::new(),
                )
                .subject
            }
            AddressRole::Gateway => reservation(ReservedFor::Gateway),
            AddressRole::Reserved => reservation(ReservedFor::Other),
            AddressRole::Mentioned => reservation(ReservedFor::Mention {
                note: mention_note(self.tables(), entry),
            }),
            role if role.is_host() && entry.span.first == entry.span.last => {
                let mut host = self.entry_host(entry);
                // Also check that the pool has the DHCP range, because a dry run does not really add it.
                host.claim.in_dhcp_range =
                    is_leasable && pools.overlaps_dhcp_range(entries.space_of(entry), entry.span);
                Subject::Host(Box::new(host))
            }
            _ => Subject::Range(Box::new(self.entry_addresses(at))),
        };
        let origin = entry_origin(entries, entry, pools);
        let skip = match entry.disposition {
            EntryDisposition::Import => (is_leasable && (entry.is_dhcp || origin.is_dynamic))
                .then(|| Skip::because("it is left to the DHCP server")),
            EntryDisposition::SameAs(first) => {
                skip_repeated(entries, &entries.all[first as usize], entry, pools)
            }
            EntryDisposition::Dropped => Some(Skip::repeated(None)),
            EntryDisposition::Outside => Some(Skip::outside_pools(entry.span.first)),
        };
        Some(Fact {
            origin,
            subject,
            skip: skip.map(Box::new),
        })
    }

    fn entry_host(&self, entry: &AddressEntry) -> Host {
        let entries = &self.assignment.entries;
        let (names, block) = (
            block_names(entries, entry),
            Prefix::single(entry.span.first),
        );
        let claim =
            self.entry_details(entry)
                .into_claim(&names, names.of_claim(block, true), block);
        Host {
            written_name: if entry.role == AddressRole::Extra {
                String::new()
            } else {
                names.written
            },
            matching: entry_matching(self.tables(), entry),
            ..Host::new(claim, entries.space_of(entry))
        }
    }

    fn entry_addresses(&self, at: usize) -> Addresses {
        let entries = &self.assignment.entries;
        let entry = &entries.all[at];
        let others = self
            .assignment
            .holders
            .overlapping(entry.space, entry.span)
            .filter(|(_, holder)| *holder != to_u32_index(at));
        Addresses {
            space: entries.space_of(entry).clone(),
            span: entry.span,
            parts: entry.span.without(others.map(|(span, _)| span)),
            names: block_names(entries, entry),
            details: self.entry_details(entry),
            matching: entry_matching(self.tables(), entry),
        }
    }

    fn entry_details(&self, entry: &AddressEntry) -> Details {
        let entries = &self.assignment.entries;
        if entry.role.is_implied_reservation() {
            let own = &entries.of_row(entry.row)[0];
            let is_provider = own.role == AddressRole::Network && own.column == entry.column;
            let heading = if is_provider {
                "Reserved by the cloud provider"
            } else {
                &entries.column_of(entry).heading
            };
            return Details {
                description: heading.chars().take(200).collect(),
                ..Details::default()
            };
        }
        let (table, row) = self.tables().locate_row(entry.row);
        let mut details = table.row_details(row, false);
        details.cut_to_limits();
        set_host_labels(entries, entry, &mut details);
        self.shared_labels.apply(entry, &mut details);
        details
    }
}

/// Whether a row is counted in the import's summary. Text outside the tables that only mentions an address is not.
fn is_row_counted(tables: &ImportTables, row: usize) -> bool {
    let (table, row) = tables.locate_row(to_u32_index(row));
    table.grid.origin != TableSource::Title || has_address_cell(&table.grid.cells(row))
}

/// Returns the reason to skip an entry that repeats the addresses of the entry `first`. Returns `None` if a recovery
/// merges the two hosts instead, which it does unless both name a holder in the same file.
fn skip_repeated(
    entries: &Entries,
    first: &AddressEntry,
    entry: &AddressEntry,
    pools: &ImportPoolIndex,
) -> Option<Skip> {
    let grid = &entries.tables.table_of(entry.row).grid;
    if entries.tables.task == Task::Recover && entry.role.is_host() {
        let is_of_other_file = entry.role == AddressRole::Host
            && grid.input != entries.tables.table_of(first.row).grid.input;
        if is_of_other_file
            || [first, entry]
                .iter()
                .any(|it| !entry_origin(entries, it, pools).names_holder())
        {
            return None;
        }
    }
    // A repetition in free text is not reported, because a text often repeats an address.
    let is_described = entries.tables.task == Task::Import
        && grid.origin != TableSource::FreeText
        && !entry.role.is_implied_reservation();
    Some(Skip::repeated(
        is_described.then(|| describe_duplicate_rows(entries, first, entry)),
    ))
}

fn entry_matching(tables: &ImportTables, entry: &AddressEntry) -> Matching {
    Matching {
        unknown_labels: tables.table_of(entry.row).unknown_labels,
        ..Matching::default()
    }
}

fn mention_note(tables: &ImportTables, entry: &AddressEntry) -> String {
    let (table, column) = (tables.table_of(entry.row), entry.column as usize);
    let (heading, setting) = (
        table.grid.heading(column),
        table.setting_without_addresses(column),
    );
    format!(
        "{} is reserved because column {heading:?} mentions it; {setting} leaves such addresses free",
        entry.span
    )
}

/// Says where two rows with the same addresses are, and how they differ.
fn describe_duplicate_rows(
    entries: &Entries,
    first: &AddressEntry,
    second: &AddressEntry,
) -> String {
    let [(table, one), (other_table, other)] =
        [first.row, second.row].map(|row| entries.tables.locate_row(row));
    let [kept, skipped] = [first.row, second.row].map(|row| entries.tables.location(row));
    let (span, is_network) = (second.span, second.role == AddressRole::Network);
    if table.first_row != other_table.first_row && !table.grid.has_layout_of(&other_table.grid) {
        let result = if is_network
            || (table.grid.file == other_table.grid.file
                && adds_labels(&entries.tables, first, second))
        {
            "; the rows are merged"
        } else {
            ", which is imported"
        };
        let labels =
            [(table, one, first), (other_table, other, second)].map(|(table, row, entry)| {
                [
                    table.row_dns_name(&table.cells(row)),
                    entry_macs(entries, entry).map(|it| it.join(", ")),
                ]
            });
        let mut text = format!("{span} is also in {}{result}", kept.at());
        for pair in labels[0].iter().zip(&labels[1]) {
            if let (Some(kept), Some(other)) = pair
                && kept != other
            {
                text = format!("{text}; it has {kept}, not {other}");
            }
        }
        return text;
    }
    let (one, other) = (table.cells(one), table.cells(other));
    let columns = table.columns.columns.iter().enumerate();
    let differing = columns.filter(|(at, _)| one.at(*at) != other.at(*at));
    let differing: Vec<&str> = differing
        .map(|(_, column)| column.heading.as_str())
        .collect();
    let (unit, line) = (kept.unit, kept.line);
    let both = format!("{span} is in {unit}s {line} and {}", skipped.line);
    if differing.is_empty() {
        format!("{both}, which are the same")
    } else {
        let result = if is_network {
            "they are merged. If a column names routing domains, give it the field space".to_owned()
        } else {
            format!("{unit} {line} is imported")
        };
        format!("{both}, which differ in {}; {result}", differing.join(", "))
    }
}
