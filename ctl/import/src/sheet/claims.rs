//! Converts a row of an imported table into claim requests for exact blocks.

use std::collections::BTreeSet;

use api::plural::counted;
use api::views::Allocation;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::Purpose;
use serde_json::{Map, Value};

use super::coverage::column_flag_field_name;
use super::table::cut_to_limits;
use super::{
    AddressEntry, AddressRole, EntryDisposition, ImportTables, RowSkipReason, to_u32_index,
};
use crate::address::{self, AddressSpan};
use crate::grid::TableSource;
use crate::headings;
use crate::parsed_row::ParsedRow;
use crate::pools::ImportPoolIndex;
use crate::sanitize_names::{
    ORIGINAL_NAME_ANNOTATION, add_annotation, default_claim_name, sanitize_fields,
};
use crate::skip_reason::SkipReason;
use crate::step::{ImportStep, RowRef};

/// A request of a row, before validation.
#[derive(Debug)]
pub(crate) enum UnvalidatedRequest {
    Pool(RowRef, Map<String, Value>),
    Row(RowRef, ParsedRow),
    Step(ImportStep),
}

impl UnvalidatedRequest {
    fn skipped(row: &RowRef, reason: &str) -> Self {
        Self::Step(ImportStep::skipped(row.clone(), reason))
    }
}

impl ImportTables {
    /// The space of a row, and its ranges. The allocations in them are needed for [`Self::row_requests`].
    pub(crate) fn row_space_and_ranges(&self, row: usize) -> (&Name, Vec<AddressSpan>) {
        let entries = self.row_entries(to_u32_index(row));
        let space = entries.first().map_or(0, |entry| entry.space as usize);
        let wanted = entries
            .iter()
            .filter(|entry| entry.disposition == EntryDisposition::Import);
        let ranges = wanted.filter(|entry| entry.role.skips_existing_allocations());
        (
            &self.spaces[space],
            ranges.map(|entry| entry.span).collect(),
        )
    }

    /// Whether a row appears in the counts. A title that only mentions an address does not.
    pub(crate) fn is_row_counted(&self, row: usize) -> bool {
        let (table, row) = self.locate_row(to_u32_index(row));
        table.grid.origin != TableSource::Title
            || headings::has_address_cell(&table.grid.cells(row))
    }

    /// The requests of a row, other than pools.
    pub(crate) fn row_requests(
        &self,
        row: usize,
        pools: &ImportPoolIndex,
        held: &[Allocation],
        tenant: &Name,
    ) -> Vec<UnvalidatedRequest> {
        let number = to_u32_index(row);
        let ((table, within), location) = (self.locate_row(number), self.location(number));
        let mut queued = Vec::new();
        match (&table.native, self.skipped_rows.get(&number)) {
            (Some(native), _) if native.is_pool_table => {}
            (Some(native), _) => {
                let mut parsed = native.parse_row(&table.grid.row(within), tenant);
                if let ParsedRow::Claim(fields) = &mut parsed {
                    table.add_native_host_labels(within, fields);
                }
                queued.push(UnvalidatedRequest::Row(location.clone(), parsed));
            }
            (None, Some(RowSkipReason::Invalid(_))) => {}
            (None, Some(cause)) if self.is_row_counted(row) => {
                queued.push(UnvalidatedRequest::skipped(&location, cause.text()));
            }
            (None, _) => {}
        }
        for at in self.entry_indexes_of_row(number) {
            let entry = &self.entries[at];
            let location = RowRef {
                is_from_sheet: true,
                unknown_labels: table.unknown_labels,
                kind: self.entry_kind(entry, pools),
                is_from_text: table.grid.origin == TableSource::FreeText,
                is_implied: entry.role.is_implied_reservation(),
                ..location.clone()
            };
            let skipped = |reason: &str| UnvalidatedRequest::skipped(&location, reason);
            match (entry.role, entry.disposition) {
                (AddressRole::Mentioned, EntryDisposition::Import) => {
                    self.queue_mention_reservation(at, &location, pools, held, &mut queued);
                }
                (AddressRole::Native | AddressRole::Free | AddressRole::Mentioned, _)
                | (AddressRole::Network, EntryDisposition::Import) => {}
                (AddressRole::Range | AddressRole::Reserved, EntryDisposition::Import) => {
                    self.queue_range_claims(at, &location, pools, held, &mut queued);
                }
                (_, EntryDisposition::Import) => {
                    queued.push(match self.reservation_reason(entry, pools) {
                        Some(what) => skipped(what.text()),
                        None => self.host_request(entry, location),
                    });
                }
                (
                    AddressRole::Network
                    | AddressRole::Host
                    | AddressRole::Extra
                    | AddressRole::Range,
                    EntryDisposition::SameAs(first),
                ) => {
                    queued.push(UnvalidatedRequest::Step(ImportStep::Skipped {
                        location,
                        reason: "another row has the same addresses".to_owned(),
                        // A text often repeats an address.
                        detail: (table.grid.origin != TableSource::FreeText).then(|| {
                            self.describe_duplicate_rows(&self.entries[first as usize], entry)
                        }),
                    }));
                }
                (AddressRole::Host, _) if address::is_special_use_address(entry.span.first) => {
                    queued.push(skipped("it is a loopback, link-local or multicast address"));
                }
                (AddressRole::Extra, EntryDisposition::Dropped) => {
                    queued.push(skipped("another row has the same addresses"));
                }
                (_, _) => queued.push(skipped("its address is not in any pool")),
            }
        }
        queued
    }

    /// Says where two rows with the same addresses are, and how they differ.
    fn describe_duplicate_rows(&self, first: &AddressEntry, second: &AddressEntry) -> String {
        let [(table, one), (other_table, other)] =
            [first.row, second.row].map(|row| self.locate_row(row));
        let [kept, skipped] = [first.row, second.row].map(|row| self.location(row));
        let (span, is_network) = (second.span, second.role == AddressRole::Network);
        if table.first_row != other_table.first_row {
            let result = if is_network {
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
                "they are merged. If a column names routing domains, add --column 'HEADING=space'"
                    .to_owned()
            } else {
                format!("{unit} {line} is imported")
            };
            format!("{both}, which differ in {}; {result}", differing.join(", "))
        }
    }

    /// Reserves an address that a comment mentions, unless it is allocated already.
    fn queue_mention_reservation(
        &self,
        at: usize,
        location: &RowRef,
        pools: &ImportPoolIndex,
        held: &[Allocation],
        queued: &mut Vec<UnvalidatedRequest>,
    ) {
        let entry = &self.entries[at];
        let (address, block) = (entry.span.first, entry.block());
        let is_allocated = held.iter().any(|one| {
            one.cidr.0.contains(block) && one.purpose != Purpose::Child && !one.awaits_reclaim()
        });
        if is_allocated || self.reservation_reason(entry, pools).is_some() {
            return;
        }
        let (table, column) = (self.table_of(entry.row), entry.column as usize);
        let (heading, field) = (
            table.grid.heading(column),
            column_flag_field_name(table, column),
        );
        queued.push(UnvalidatedRequest::Step(ImportStep::Note(format!(
            "{}: {address} is reserved because column {heading:?} mentions it; --column '{heading}={field}' leaves such addresses free",
            location.at()
        ))));
        queued.push(self.host_request(entry, location.clone()));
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

    /// The claim of an entry's first address.
    fn host_request(&self, entry: &AddressEntry, location: RowRef) -> UnvalidatedRequest {
        let block = Prefix::single(entry.span.first);
        let name = self.block_claim_name(entry, block, true);
        self.claim_request(entry, location, block, name)
    }

    /// Claims a range around the addresses that other rows, its pools and earlier claims have.
    fn queue_range_claims(
        &self,
        at: usize,
        location: &RowRef,
        pools: &ImportPoolIndex,
        held: &[Allocation],
        queued: &mut Vec<UnvalidatedRequest>,
    ) {
        let entry = &self.entries[at];
        let space = self.space_of(entry);
        let others = self
            .assigned
            .overlapping(entry.space, entry.span)
            .filter(|(_, holder)| *holder != to_u32_index(at));
        let reserved = pools.reserved_addresses(space, entry.block());
        let wanted = entry.span.without(
            others
                .map(|(span, _)| span)
                .chain(reserved.map(AddressSpan::single)),
        );
        let is_wanted =
            |one: &&Allocation| wanted.iter().any(|span| span.overlaps(one.cidr.0.into()));
        let held = held
            .iter()
            .filter(|one| one.purpose != Purpose::Child)
            .filter(is_wanted);
        let held: Vec<&Allocation> = held.collect();
        // A block in its grace period or in a former DHCP range will be free. It is asked for by itself, so that only it is refused.
        let (released, held): (Vec<&Allocation>, Vec<&Allocation>) =
            held.into_iter().partition(|one| one.awaits_reclaim());
        // A block from before the row had a name. A single address is more likely a host.
        let was_unnamed = |one: &Allocation| {
            let block = one.cidr.0;
            entry.role == AddressRole::Range
                && !block.is_single()
                && one
                    .claim
                    .as_ref()
                    .is_some_and(|it| it.as_str() == default_claim_name(&block.to_string()))
                && wanted
                    .iter()
                    .flat_map(|it| it.blocks())
                    .any(|it| it == block)
        };
        let is_own = |one: &&Allocation| {
            let names =
                [true, false].map(|is_first| self.block_claim_name(entry, one.cidr.0, is_first));
            was_unnamed(one)
                || one
                    .claim
                    .as_ref()
                    .is_some_and(|claim| names.iter().any(|name| name == claim.as_str()))
        };
        let (own, foreign): (Vec<&Allocation>, Vec<&Allocation>) =
            held.into_iter().partition(is_own);
        let blocks_around = |holes: &[&[&Allocation]]| -> BTreeSet<Prefix> {
            let holes = holes.iter().copied().flatten().map(|one| one.cidr.0.into());
            let spans = wanted.iter().flat_map(|span| span.without(holes.clone()));
            spans
                .flat_map(AddressSpan::blocks)
                .flat_map(|block| pools.split_around_pools(space, block))
                .collect()
        };
        // The blocks of an earlier import are asked for again, so that they are compared with the row.
        let expected = blocks_around(&[&foreign, &released]);
        let again = own.iter().filter(|one| expected.contains(&one.cidr.0));
        let mut blocks: Vec<(Prefix, String)> = again
            .filter_map(|one| {
                let block = one.cidr.0;
                let name = was_unnamed(one)
                    .then(|| self.block_claim_name(entry, block, expected.first() == Some(&block)));
                Some((block, name.or(one.claim.as_ref().map(Name::to_string))?))
            })
            .collect();
        let new = blocks_around(&[&own, &foreign, &released])
            .into_iter()
            .chain(released.iter().map(|one| one.cidr.0));
        for (nth, block) in new.enumerate() {
            blocks.push((
                block,
                self.block_claim_name(entry, block, nth == 0 && own.is_empty()),
            ));
        }
        let claims: Vec<&Name> = foreign
            .iter()
            .filter_map(|one| one.claim.as_ref())
            .collect();
        if let Some(example) = claims.first() {
            let (at, span, count) = (
                location.at(),
                entry.span,
                counted(claims.len(), "other claim"),
            );
            queued.push(UnvalidatedRequest::Step(ImportStep::Note(format!(
                "{at}: {span} is claimed around {count} in it, such as {example}"
            ))));
        }
        if wanted.is_empty() {
            let reason = "other rows have all its addresses";
            queued.push(UnvalidatedRequest::skipped(location, reason));
        } else if blocks.is_empty() {
            queued.push(UnvalidatedRequest::Step(ImportStep::Exists(
                location.clone(),
            )));
        }
        queued.extend(
            blocks
                .into_iter()
                .map(|(block, name)| self.claim_request(entry, location.clone(), block, name)),
        );
    }

    fn claim_request(
        &self,
        entry: &AddressEntry,
        location: RowRef,
        block: Prefix,
        name: String,
    ) -> UnvalidatedRequest {
        let (table, row) = self.locate_row(entry.row);
        let mut fields = Map::new();
        if location.is_implied {
            let heading = &self.column_of(entry).heading;
            let own = &self.row_entries(entry.row)[0];
            let is_provider = own.role == AddressRole::Network && own.column == entry.column;
            let heading = if is_provider {
                "Reserved by the cloud provider"
            } else {
                heading
            };
            let heading: String = heading.chars().take(200).collect();
            fields.insert("purpose".to_owned(), "Reservation".into());
            fields.insert("description".to_owned(), heading.into());
        } else {
            fields = table.row_metadata_fields(row, false);
            cut_to_limits(&mut fields);
            self.set_host_labels(entry, &mut fields);
            self.shared_labels.apply(entry, &mut fields);
            annotate_original_name(&mut fields, table.row_name(row), &name);
        }
        fields.insert("name".to_owned(), name.into());
        fields.insert("cidr".to_owned(), block.to_string().into());
        if entry.space != 0 {
            fields.insert("space".to_owned(), self.space_of(entry).as_str().into());
        }
        sanitize_fields(&mut fields);
        UnvalidatedRequest::Row(location, ParsedRow::Claim(fields))
    }
}

pub(super) fn annotate_original_name(fields: &mut Map<String, Value>, written: &str, name: &str) {
    if !written.is_empty() && written != name {
        add_annotation(fields, ORIGINAL_NAME_ANNOTATION, written);
    }
}
