//! Turns a row of a table into facts.

use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::network_facts::MergedFacts;
use super::row_addresses::{AddressRole, RowSkipReason};
use super::{AddressEntry, EntryDisposition, ImportTables, to_u32_index};
use crate::args::Task;
use crate::facts::details::Details;
use crate::facts::skip_reason::SkipReason;
use crate::facts::{Addresses, Fact, Host, Item, Matching, ReservedFor, Skip, Subject};
use crate::grid::TableSource;
use crate::inventory::pools::ImportPoolIndex;
use crate::read::parsed_row::ParsedRow;
use crate::text::address::has_address_cell;

impl ImportTables {
    /// The space whose pools [`Self::row_items`] needs.
    pub(crate) fn row_space(&self, row: usize) -> &Name {
        let entry = self.row_entries(to_u32_index(row)).first();
        entry.map_or(&self.spaces[0], |entry| self.space_of(entry))
    }

    /// The facts of a row, other than its networks, or the reason why it has none.
    pub(crate) fn row_items(
        &self,
        row: usize,
        pools: &ImportPoolIndex,
        tenant: &Name,
    ) -> Vec<Item> {
        let number = to_u32_index(row);
        let ((table, within), source) = (self.locate_row(number), self.location(number));
        let skipped =
            |cause: &RowSkipReason| Item::Skipped(source.clone(), cause.text().to_owned());
        let first = match (&table.native, self.skipped_rows.get(&number)) {
            // A comparison needs no valid claims, and no word of unused addresses.
            (_, cause) if self.task == Task::Compare => cause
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
            (None, _)
                if self
                    .row_entries(number)
                    .first()
                    .is_some_and(|it| it.is_dhcp) =>
            {
                None
            }
            (None, cause) => cause.filter(|_| self.is_row_counted(row)).map(skipped),
        };
        let facts = self
            .entry_indexes_of_row(number)
            .filter_map(|at| self.entry_fact(at, pools));
        first.into_iter().chain(facts.map(Item::Fact)).collect()
    }

    /// Whether a row appears in the counts. A title that only mentions an address does not.
    fn is_row_counted(&self, row: usize) -> bool {
        let (table, row) = self.locate_row(to_u32_index(row));
        table.grid.origin != TableSource::Title || has_address_cell(&table.grid.cells(row))
    }

    fn entry_fact(&self, at: usize, pools: &ImportPoolIndex) -> Option<Fact> {
        let entry = &self.entries[at];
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
            AddressRole::Native if self.task != Task::Compare => return None,
            AddressRole::Network if entry.disposition == EntryDisposition::Import => return None,
            AddressRole::Network => {
                self.network_fact(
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
                note: self.mention_note(entry),
            }),
            role if role.is_host() && entry.span.first == entry.span.last => {
                let mut host = self.entry_host(entry);
                // In a dry run, the pool has not changed.
                host.claim.in_dhcp_range =
                    is_leasable && pools.overlaps_dhcp_range(self.space_of(entry), entry.span);
                Subject::Host(Box::new(host))
            }
            _ => Subject::Range(Box::new(self.entry_addresses(at))),
        };
        let origin = self.entry_origin(entry, pools);
        let skip = match entry.disposition {
            EntryDisposition::Import => (is_leasable && (entry.is_dhcp || origin.is_dynamic))
                .then(|| Skip::because("it is left to the DHCP server")),
            EntryDisposition::SameAs(first) => {
                self.skip_repeated(&self.entries[first as usize], entry, pools)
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

    /// The first row with an address counts. A recovery merges them instead, except for two holders in one file.
    fn skip_repeated(
        &self,
        first: &AddressEntry,
        entry: &AddressEntry,
        pools: &ImportPoolIndex,
    ) -> Option<Skip> {
        let grid = &self.table_of(entry.row).grid;
        if self.task == Task::Recover && entry.role.is_host() {
            let is_of_other_file = entry.role == AddressRole::Host
                && grid.input != self.table_of(first.row).grid.input;
            if is_of_other_file
                || [first, entry]
                    .iter()
                    .any(|it| !self.entry_origin(it, pools).names_holder())
            {
                return None;
            }
        }
        // A text often repeats an address.
        let is_described = self.task == Task::Import
            && grid.origin != TableSource::FreeText
            && !entry.role.is_implied_reservation();
        Some(Skip::repeated(
            is_described.then(|| self.describe_duplicate_rows(first, entry)),
        ))
    }

    fn entry_host(&self, entry: &AddressEntry) -> Host {
        let (names, block) = (self.block_names(entry), Prefix::single(entry.span.first));
        let claim =
            self.entry_details(entry)
                .into_claim(&names, names.of_claim(block, true), block);
        Host {
            written_name: if entry.role == AddressRole::Extra {
                String::new()
            } else {
                names.written
            },
            matching: self.entry_matching(entry),
            ..Host::new(claim, self.space_of(entry))
        }
    }

    pub(super) fn entry_addresses(&self, at: usize) -> Addresses {
        let entry = &self.entries[at];
        let others = self
            .assigned
            .overlapping(entry.space, entry.span)
            .filter(|(_, holder)| *holder != to_u32_index(at));
        Addresses {
            space: self.space_of(entry).clone(),
            span: entry.span,
            parts: entry.span.without(others.map(|(span, _)| span)),
            names: self.block_names(entry),
            details: self.entry_details(entry),
            matching: self.entry_matching(entry),
        }
    }

    fn entry_matching(&self, entry: &AddressEntry) -> Matching {
        Matching {
            unknown_labels: self.table_of(entry.row).unknown_labels,
            ..Matching::default()
        }
    }

    fn entry_details(&self, entry: &AddressEntry) -> Details {
        if entry.role.is_implied_reservation() {
            let own = &self.row_entries(entry.row)[0];
            let is_provider = own.role == AddressRole::Network && own.column == entry.column;
            let heading = if is_provider {
                "Reserved by the cloud provider"
            } else {
                &self.column_of(entry).heading
            };
            return Details {
                description: heading.chars().take(200).collect(),
                ..Details::default()
            };
        }
        let (table, row) = self.locate_row(entry.row);
        let mut details = table.row_details(row, false);
        details.cut_to_limits();
        self.set_host_labels(entry, &mut details);
        self.shared_labels.apply(entry, &mut details);
        details
    }

    fn mention_note(&self, entry: &AddressEntry) -> String {
        let (table, column) = (self.table_of(entry.row), entry.column as usize);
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
    fn describe_duplicate_rows(&self, first: &AddressEntry, second: &AddressEntry) -> String {
        let [(table, one), (other_table, other)] =
            [first.row, second.row].map(|row| self.locate_row(row));
        let [kept, skipped] = [first.row, second.row].map(|row| self.location(row));
        let (span, is_network) = (second.span, second.role == AddressRole::Network);
        if table.first_row != other_table.first_row && !table.grid.has_layout_of(&other_table.grid)
        {
            let result = if is_network
                || (table.grid.file == other_table.grid.file && self.adds_labels(first, second))
            {
                "; the rows are merged"
            } else {
                ", which is imported"
            };
            let labels =
                [(table, one, first), (other_table, other, second)].map(|(table, row, entry)| {
                    [
                        table.row_dns_name(&table.cells(row)),
                        self.entry_macs(entry).map(|it| it.join(", ")),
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
                "they are merged. If a column names routing domains, give it the field space"
                    .to_owned()
            } else {
                format!("{unit} {line} is imported")
            };
            format!("{both}, which differ in {}; {result}", differing.join(", "))
        }
    }

    /// Why the pool of an entry reserves its first address, if it does.
    pub(super) fn reservation_reason(
        &self,
        entry: &AddressEntry,
        pools: &ImportPoolIndex,
    ) -> Option<SkipReason> {
        let (_, pool) = self.pool_of(entry, pools)?;
        pool.reservation_reason(entry.span.first)
    }
}
