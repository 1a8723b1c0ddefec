//! Converts a row of an imported table into claim requests for exact blocks.

use std::collections::BTreeSet;

use allocator::name::Name;
use allocator::prefix::Prefix;
use allocator::view::{Phase, Purpose};
use api::plural::counted;
use api::views::Allocation;
use serde_json::{Map, Value};

use super::assignment::without;
use super::coverage::harmless_field;
use super::{Disposition, Entry, Role, Sheets, Unused, index};
use crate::import::address::{self, Span};
use crate::import::grid::Origin;
use crate::import::headings;
use crate::import::parsed_row::ParsedRow;
use crate::import::pools::Pools;
use crate::import::sanitize_names::{WRITTEN_NAME, note, sanitize_fields};
use crate::import::step::{RowRef, Step};

/// What a row asks for, before its fields are checked.
#[derive(Debug)]
pub(in crate::import) enum RowRequest {
    Pool(RowRef, Map<String, Value>),
    Row(RowRef, ParsedRow),
    Step(Step),
}

impl Sheets {
    /// The space of a row, and its ranges. The allocations in them are needed for [`Self::ask`].
    pub(in crate::import) fn ranges(&self, row: usize) -> (&Name, Vec<Span>) {
        let entries = &self.entries[self.entries_of(index(row))];
        let space = entries.first().map_or(0, |entry| entry.space as usize);
        let wanted = entries
            .iter()
            .filter(|entry| entry.disposition == Disposition::Wanted);
        let ranges = wanted.filter(|entry| entry.role.fills_gaps());
        (
            &self.spaces[space],
            ranges.map(|entry| entry.span).collect(),
        )
    }

    /// Whether a row appears in the counts. A title that only mentions an address does not.
    pub(in crate::import) fn counts(&self, row: usize) -> bool {
        let (table, row) = self.table(index(row));
        table.grid.origin != Origin::Title || headings::is_data(&table.grid.cells(row))
    }

    /// What a row asks for, besides pools.
    pub(in crate::import) fn ask(
        &self,
        row: usize,
        pools: &Pools,
        held: &[Allocation],
        tenant: &Name,
    ) -> Vec<RowRequest> {
        let (table, within) = self.table(index(row));
        let place = self.place(index(row));
        let mut asked = Vec::new();
        match (&table.native, self.unused.get(&index(row))) {
            (Some(native), _) if native.is_of_pools => {}
            (Some(native), _) => asked.push(RowRequest::Row(
                place.clone(),
                native.read(&table.grid.row(within), tenant),
            )),
            (None, Some(Unused::Free(why) | Unused::Skipped(why))) if self.counts(row) => {
                asked.push(RowRequest::Step(Step::skipped(place.clone(), why)));
            }
            (None, _) => {}
        }
        for at in self.entries_of(index(row)) {
            let entry = &self.entries[at];
            let place = RowRef {
                is_of_sheet: true,
                is_implied: entry.role.is_implied(),
                ..place.clone()
            };
            let skipped = |reason: &str| RowRequest::Step(Step::skipped(place.clone(), reason));
            match (entry.role, entry.disposition) {
                (Role::Mentioned, Disposition::Wanted) => {
                    self.ask_mentioned(at, &place, pools, held, &mut asked);
                }
                (Role::Native | Role::Free | Role::Mentioned, _)
                | (Role::Network, Disposition::Wanted) => {}
                (Role::Range | Role::Reserved, Disposition::Wanted) => {
                    self.ask_range(at, &place, pools, held, &mut asked);
                }
                (_, Disposition::Wanted) => {
                    let block = Prefix::single(entry.span.first);
                    let pool = pools.around(&self.spaces[entry.space as usize], block);
                    asked.push(
                        match pool.and_then(|(_, pool)| pool.reserves(block.first())) {
                            Some(what) => skipped(&format!("it is the {what} of its pool")),
                            None => self.claim(entry, place, block, self.name(entry, block, true)),
                        },
                    );
                }
                (Role::Network | Role::Host | Role::Range, Disposition::SameAs(first)) => {
                    asked.push(RowRequest::Step(Step::Skipped {
                        place,
                        reason: "another row has the same addresses".to_owned(),
                        detail: Some(self.compare(&self.entries[first as usize], entry)),
                    }));
                }
                (Role::Host, _) if address::is_special(entry.span.first) => {
                    asked.push(skipped("it is a loopback, link-local or multicast address"));
                }
                (Role::Extra, Disposition::SameAs(_) | Disposition::Dropped) => {
                    asked.push(skipped("another row has the same addresses"));
                }
                (_, _) => asked.push(skipped("its address is not in any pool")),
            }
        }
        asked
    }

    /// Says where two rows with the same addresses are, and how they differ.
    fn compare(&self, first: &Entry, second: &Entry) -> String {
        let [(table, one), (other_table, other)] =
            [first.row, second.row].map(|row| self.table(row));
        let [kept, skipped] = [first.row, second.row].map(|row| self.place(row));
        let span = second.span;
        if table.first_row != other_table.first_row {
            return format!("{span} is also in {}, which is imported", kept.at());
        }
        let (one, other) = (table.cells(one), table.cells(other));
        let columns = table.columns.all.iter().enumerate();
        let differing = columns.filter(|(at, _)| one.at(*at) != other.at(*at));
        let differing: Vec<&str> = differing
            .map(|(_, column)| column.heading.as_str())
            .collect();
        let (unit, line) = (kept.unit, kept.line);
        let both = format!("{span} is in {unit}s {line} and {}", skipped.line);
        if differing.is_empty() {
            format!("{both}, which are the same")
        } else {
            let hint = if second.role == Role::Network {
                ". If a column names routing domains, add --column 'HEADING=space'"
            } else {
                ""
            };
            format!(
                "{both}, which differ in {}; {unit} {line} is imported{hint}",
                differing.join(", ")
            )
        }
    }

    /// Reserves an address that a comment mentions, unless it is allocated already.
    fn ask_mentioned(
        &self,
        at: usize,
        place: &RowRef,
        pools: &Pools,
        held: &[Allocation],
        asked: &mut Vec<RowRequest>,
    ) {
        let entry = &self.entries[at];
        let (address, block) = (entry.span.first, entry.span.enclosing());
        let pool = pools.around(&self.spaces[entry.space as usize], block);
        let is_allocated = held.iter().any(|one| {
            one.cidr.0.contains(block)
                && one.purpose != Purpose::Child
                && one.phase != Phase::Released
        });
        if is_allocated || pool.is_some_and(|(_, pool)| pool.reserves(address).is_some()) {
            return;
        }
        let (table, column) = (self.table(entry.row).0, entry.column as usize);
        let (heading, field) = (table.grid.heading(column), harmless_field(table, column));
        asked.push(RowRequest::Step(Step::Note(format!(
            "{}: {address} is reserved because column {heading:?} mentions it; --column '{heading}={field}' leaves such addresses free",
            place.at()
        ))));
        asked.push(self.claim(entry, place.clone(), block, self.name(entry, block, true)));
    }

    /// Claims a range around the addresses that other rows, its pools and earlier claims have.
    fn ask_range(
        &self,
        at: usize,
        place: &RowRef,
        pools: &Pools,
        held: &[Allocation],
        asked: &mut Vec<RowRequest>,
    ) {
        let entry = &self.entries[at];
        let space = &self.spaces[entry.space as usize];
        let others = self
            .taken
            .within(entry.space, entry.span)
            .filter(|(_, holder)| *holder != index(at));
        let mut holes: Vec<Span> = others.map(|(span, _)| span).collect();
        holes.extend(
            pools
                .reserved(space, entry.span.enclosing())
                .map(Span::single),
        );
        holes.sort_by_key(|hole| hole.first);
        let wanted = without(entry.span, holes);
        let is_wanted =
            |one: &&Allocation| wanted.iter().any(|span| span.overlaps(one.cidr.0.into()));
        let held = held
            .iter()
            .filter(|one| one.purpose != Purpose::Child)
            .filter(is_wanted);
        let held: Vec<&Allocation> = held.collect();
        // A block in its grace period will be free. It is asked for by itself, so that only it is refused.
        let (released, held): (Vec<&Allocation>, Vec<&Allocation>) = held
            .into_iter()
            .partition(|one| one.phase == Phase::Released);
        let is_own = |one: &&Allocation| {
            let names = [true, false].map(|is_first| self.name(entry, one.cidr.0, is_first));
            one.claim
                .as_ref()
                .is_some_and(|claim| names.iter().any(|name| name == claim.as_str()))
        };
        let (own, foreign): (Vec<&Allocation>, Vec<&Allocation>) =
            held.into_iter().partition(is_own);
        let blocks_around = |holes: &[&[&Allocation]]| -> BTreeSet<Prefix> {
            let mut holes: Vec<Span> = holes.concat().iter().map(|one| one.cidr.0.into()).collect();
            holes.sort_by_key(|hole| hole.first);
            let spans = wanted
                .iter()
                .flat_map(|span| without(*span, holes.iter().copied()));
            spans
                .flat_map(Span::blocks)
                .flat_map(|block| pools.divide(space, block))
                .collect()
        };
        // The blocks of an earlier import are asked for again, so that they are compared with the row.
        let expected = blocks_around(&[&foreign, &released]);
        let again = own.iter().filter(|one| expected.contains(&one.cidr.0));
        let mut blocks: Vec<(Prefix, String)> = again
            .filter_map(|one| Some((one.cidr.0, one.claim.as_ref()?.to_string())))
            .collect();
        let new = blocks_around(&[&own, &foreign, &released])
            .into_iter()
            .chain(released.iter().map(|one| one.cidr.0));
        for (nth, block) in new.enumerate() {
            blocks.push((block, self.name(entry, block, nth == 0 && own.is_empty())));
        }
        let claims: Vec<&Name> = foreign
            .iter()
            .filter_map(|one| one.claim.as_ref())
            .collect();
        if let Some(example) = claims.first() {
            let (at, span, count) = (place.at(), entry.span, counted(claims.len(), "other claim"));
            asked.push(RowRequest::Step(Step::Note(format!(
                "{at}: {span} is claimed around {count} in it, such as {example}"
            ))));
        }
        if wanted.is_empty() {
            asked.push(RowRequest::Step(Step::skipped(
                place.clone(),
                "other rows have all its addresses",
            )));
        } else if blocks.is_empty() {
            asked.push(RowRequest::Step(Step::Exists(place.clone())));
        }
        asked.extend(
            blocks
                .into_iter()
                .map(|(block, name)| self.claim(entry, place.clone(), block, name)),
        );
    }

    fn claim(&self, entry: &Entry, place: RowRef, block: Prefix, name: String) -> RowRequest {
        let (table, row) = self.table(entry.row);
        let mut fields = Map::new();
        if place.is_implied {
            let heading = &table.columns.all[entry.column as usize].heading;
            let heading: String = heading.chars().take(200).collect();
            fields.insert("purpose".to_owned(), "Reservation".into());
            fields.insert("description".to_owned(), heading.into());
        } else {
            fields = table.fields(row, false);
            keep_written(&mut fields, table.name(row), &name);
        }
        fields.insert("name".to_owned(), name.into());
        fields.insert("cidr".to_owned(), block.to_string().into());
        if entry.space != 0 {
            fields.insert(
                "space".to_owned(),
                self.spaces[entry.space as usize].as_str().into(),
            );
        }
        sanitize_fields(&mut fields);
        RowRequest::Row(place, ParsedRow::Claim(fields))
    }
}

pub(super) fn keep_written(fields: &mut Map<String, Value>, written: &str, name: &str) {
    if !written.is_empty() && written != name {
        note(fields, WRITTEN_NAME, written);
    }
}
