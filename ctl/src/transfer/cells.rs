//! What a row of a sheet says, by the meaning of its columns.
//!
//! If two columns have the same meaning, the first that says something counts. The other one becomes a label with its heading as the
//! key, and a further address a claim of its own.

use std::collections::BTreeSet;

use allocator::name::{LABEL_KEY_BYTES_MAX, LABEL_VALUE_BYTES_MAX};
use allocator::prefix::{Address, Prefix};
use serde_json::{Map, Value};

use super::address::{self, Written, gateway};
use super::columns::whole;
use super::guard::unguarded;
use super::headings::{Meaning, OF_NETWORKS, begins_a_table, has, meaning, plain};
use super::named::name_of;
use super::said::Said;
use crate::clock;
use crate::input::table::Row;
use crate::output::joined;

/// Words that say of an address that nobody has it, without case and spaces.
const FREE: &str = "free available unused unassigned unallocated vacant notused notinuse notassigned notallocated frei unbenutzt ungenutzt unbelegt nichtbelegt nichtbenutzt nichtvergeben expired declined offered inactive released abandoned decommissioned";

/// A network, or one block that a row says is held.
#[derive(Debug, Clone)]
pub(super) struct Entry {
    pub(super) line: u64,
    pub(super) block: Prefix,
    pub(super) is_network: bool,
    /// The row has said another block before.
    pub(super) is_further: bool,
    /// As it was written.
    pub(super) name: String,
    pub(super) space: String,
    pub(super) gateway: Option<Address>,
    /// Owner, description and labels.
    pub(super) fields: Map<String, Value>,
}

/// What the columns of a table mean.
#[derive(Debug)]
pub(super) struct Columns {
    /// Each with its heading as the key of a label.
    meanings: Vec<(Meaning, String)>,
    /// Some column tells who has an address, or for what.
    tells_who: bool,
    /// Some column tells more of an address.
    describes: bool,
    pub(super) is_log: bool,
}

impl Columns {
    pub(super) fn of(
        headings: &Row,
        stated: &[(String, String)],
        left_out: &mut BTreeSet<String>,
    ) -> Self {
        let is_kind = begins_a_table(&headings.cells);
        let meanings = headings.cells.iter().enumerate().map(|(index, heading)| {
            let mut stated = stated.iter();
            if let Some((_, field)) = stated.find(|(there, _)| plain(there) == plain(heading)) {
                return (meaning_of_field(field), key_of(heading));
            }
            let meaning = match meaning(heading) {
                Some(meaning) => meaning,
                None if is_kind && index == 0 => Meaning::Nothing,
                None => Meaning::Unknown,
            };
            if meaning == Meaning::Unknown && !heading.is_empty() {
                left_out.insert(heading.clone());
            }
            (meaning, key_of(heading))
        });
        let mut meanings: Vec<(Meaning, String)> = meanings.collect();
        // Where nothing else names what has an address, its device does, unless it was said to be a label.
        if !meanings.iter().any(|(one, _)| *one == Meaning::Name) {
            let is_stated = |heading: &str| {
                let mut stated = stated.iter();
                stated.any(|(there, _)| plain(there) == plain(heading))
            };
            let device = Meaning::Label("device".to_owned());
            let mut columns = meanings.iter_mut().zip(&headings.cells);
            let device = columns.find(|((one, _), heading)| *one == device && !is_stated(heading));
            if let Some(((meaning, _), _)) = device {
                *meaning = Meaning::Name;
            }
        }
        let tells = |(meaning, _): &(Meaning, String)| {
            is_about_holders(meaning) || matches!(meaning, Meaning::Label(_))
        };
        Self {
            tells_who: meanings
                .iter()
                .any(|(meaning, _)| is_about_holders(meaning)),
            describes: meanings.iter().any(tells),
            is_log: meanings.iter().any(|(one, _)| *one == Meaning::Expires),
            meanings,
        }
    }

    /// The cells that say something, each with its meaning and key.
    fn cells<'a>(&'a self, row: &'a Row) -> impl Iterator<Item = (&'a Meaning, &'a str, &'a str)> {
        let cells = self.meanings.iter().zip(&row.cells);
        let cells =
            cells.map(|((meaning, key), cell)| (meaning, key.as_str(), unguarded(cell).trim()));
        cells.filter(|(_, _, cell)| !is_nothing(cell))
    }

    /// The first cell of that meaning that says something.
    fn cell<'a>(&'a self, row: &'a Row, wanted: &Meaning) -> &'a str {
        let mut cells = self.cells(row);
        cells
            .find(|(meaning, ..)| *meaning == wanted)
            .map_or("", |(_, _, cell)| cell)
    }

    /// The one address of a row.
    pub(super) fn block(&self, row: &Row) -> Option<Prefix> {
        let (address, mask) = (
            self.cell(row, &Meaning::Address),
            self.cell(row, &Meaning::Mask),
        );
        match address::read(address, mask).ok()? {
            Written::Network(network) => Some(network),
            Written::Held(blocks) => blocks.first().copied(),
        }
    }

    /// A row is a lease that ends.
    pub(super) fn is_lease(&self, row: &Row) -> bool {
        let ends = [Meaning::Expires, Meaning::ExpiresText];
        ends.iter().any(|end| !self.cell(row, end).is_empty())
    }

    /// What a row says: a network, or the blocks that are held.
    pub(super) fn entries(&self, row: &Row) -> Result<Vec<Entry>, Said> {
        if let Some(why) = row.too_wide(self.meanings.len()) {
            return Err(Said::Wrong(why));
        }
        let state = self.cell(row, &Meaning::State);
        let word = plain(state);
        // Kea's states are numbers (`lease.h`), of which 0 is that of a lease.
        let is_free = has(FREE, &word) || (self.is_log && !matches!(word.as_str(), "" | "0"));
        if is_free {
            let state = match (self.is_log, state) {
                (true, "1") => "declined",
                (true, "2") => "expired",
                (true, "3") => "released",
                _ => state,
            };
            return Err(Said::Skipped(format!("its state is {state}")));
        }
        let expires = whole(self.cell(row, &Meaning::Expires));
        if expires.is_some_and(|expires| expires.saturating_mul(1_000) <= clock::now_ms()) {
            return Err(Said::Skipped("its lease is over".to_owned()));
        }
        let (mut blocks, is_network) = match self.written(row)? {
            // A delegated prefix has a holder, as an address has.
            Written::Network(network) => (vec![network], !self.is_log),
            Written::Held(blocks) => (blocks, false),
        };
        let labels = self.labels(row, is_network, &mut blocks);
        let name = self.cell(row, &Meaning::Name);
        let (description, owner) = (self.descriptions(row), self.cell(row, &Meaning::Owner));
        if !is_network {
            let word = if name.is_empty() { &description } else { name };
            if has(FREE, &plain(word)) && owner.is_empty() {
                return Err(Said::Skipped(format!("it is {word}")));
            }
            // A state that does not say free says that somebody has it.
            let is_in_use = !state.is_empty() && !self.is_log;
            // Where no heading that is known tells who has an address, one that is not known may.
            let says_unknown = !self.tells_who && !self.cell(row, &Meaning::Unknown).is_empty();
            let is_label_of_holder = |key: &String| !self.tells_who || !has(OF_NETWORKS, key);
            let says_nothing = name.is_empty()
                && description.is_empty()
                && owner.is_empty()
                && !says_unknown
                && !labels.keys().any(is_label_of_holder);
            if self.describes && says_nothing && !is_in_use {
                return Err(Said::Skipped("nothing says who has it".to_owned()));
            }
        }
        let mut fields = Map::new();
        for (field, text) in [("description", &*description), ("owner", owner)] {
            if !text.is_empty() {
                fields.insert(field.to_owned(), text.into());
            }
        }
        if !labels.is_empty() {
            fields.insert("labels".to_owned(), labels.into());
        }
        let space = self.cell(row, &Meaning::Space);
        let is_global = matches!(plain(space).as_str(), "" | "global" | "default");
        let gateway = if is_network {
            gateway(self.cell(row, &Meaning::Gateway)).map_err(Said::Wrong)?
        } else {
            None
        };
        let entries = blocks.into_iter().enumerate().map(|(index, block)| Entry {
            line: row.line,
            block,
            is_network,
            is_further: index > 0,
            name: name.to_owned(),
            space: if is_global {
                String::new()
            } else {
                name_of(space).unwrap_or_default()
            },
            gateway,
            fields: fields.clone(),
        });
        Ok(entries.collect())
    }

    /// The first address of a row; without one, its network.
    fn written(&self, row: &Row) -> Result<Written, Said> {
        let (address, network) = (
            self.cell(row, &Meaning::Address),
            self.cell(row, &Meaning::Network),
        );
        let (mask, last) = (
            self.cell(row, &Meaning::Mask),
            self.cell(row, &Meaning::Last),
        );
        let stated = if address.is_empty() { network } else { address };
        if stated.is_empty() {
            return Err(Said::Skipped("it has no address".to_owned()));
        }
        if stated.to_lowercase().ends_with("available") {
            return Err(Said::Skipped("it tells how many are free".to_owned()));
        }
        let range = format!("{stated}-{last}");
        let stated = if address.is_empty() || last.is_empty() {
            stated
        } else {
            &range
        };
        let written = address::read(stated, mask).map_err(Said::Wrong)?;
        let Written::Held(blocks) = &written else {
            return Ok(written);
        };
        if !address.is_empty() || stated.contains('/') || !mask.is_empty() {
            return Ok(written);
        }
        // In a column of networks an address without a length is one whose length is missing, and a range is a network.
        match blocks.as_slice() {
            [one] if !one.is_single() => Ok(Written::Network(*one)),
            [_] => Err(Said::Wrong(format!(
                "{stated} is a network without a length or mask; if its column has hosts, add --column 'HEADING=cidr'"
            ))),
            several => Err(Said::Wrong(format!(
                "{stated} is no single network: write a row for each of {}",
                joined(several).replace(',', ", ")
            ))),
        }
    }

    /// The labels of a row, and what further columns of one meaning say. Further addresses are added to the blocks.
    fn labels(&self, row: &Row, is_network: bool, blocks: &mut Vec<Prefix>) -> Map<String, Value> {
        let (mut labels, mut further) = (Map::new(), Vec::new());
        let mut first: Vec<(&Meaning, &str)> = Vec::new();
        for (meaning, key, cell) in self.cells(row) {
            let before = first.iter().find(|(before, _)| *before == meaning);
            let Some((_, before)) = before else {
                first.push((meaning, cell));
                if let Meaning::Label(key) = meaning {
                    labels.insert(key.clone(), label(key, cell).into());
                }
                continue;
            };
            let is_kept = match meaning {
                Meaning::Name | Meaning::Owner | Meaning::Space | Meaning::Label(_) => true,
                Meaning::Address => match address::read(cell, "") {
                    Ok(Written::Held(more)) if !is_network => {
                        let is_new =
                            |block: &Prefix| !blocks.iter().any(|one| one.overlaps(*block));
                        let more: Vec<Prefix> = more.into_iter().filter(is_new).collect();
                        blocks.extend(more);
                        false
                    }
                    _ => true,
                },
                // Beside an address both say in which network it is.
                Meaning::Network | Meaning::Gateway => is_network,
                // Notes are joined; of the others nothing is kept that is not counted.
                Meaning::Description
                | Meaning::Mask
                | Meaning::Last
                | Meaning::State
                | Meaning::Expires
                | Meaning::ExpiresText
                | Meaning::Nothing
                | Meaning::Unknown => false,
            };
            if is_kept && !cell.eq_ignore_ascii_case(before) {
                further.push((key, cell));
            }
        }
        for (key, cell) in further {
            let mut text = match labels.get(key).and_then(Value::as_str) {
                Some(there) if there == cell => continue,
                Some(there) => format!("{there}, {cell}"),
                None => cell.to_owned(),
            };
            text.truncate(text.floor_char_boundary(LABEL_VALUE_BYTES_MAX));
            labels.insert(key.to_owned(), text.into());
        }
        labels
    }

    /// Notes may stand in several columns.
    fn descriptions(&self, row: &Row) -> String {
        let notes = self
            .cells(row)
            .filter(|(meaning, ..)| **meaning == Meaning::Description);
        let notes: Vec<&str> = notes.map(|(_, _, cell)| cell).collect();
        notes.join("\n")
    }
}

/// People also write a dash or "n/a" where there is nothing, and spreadsheets `#N/A`.
fn is_nothing(cell: &str) -> bool {
    let word = cell.trim_matches(['-', '–', '—', '#']);
    word.is_empty() || word.eq_ignore_ascii_case("n/a")
}

fn is_about_holders(meaning: &Meaning) -> bool {
    matches!(
        meaning,
        Meaning::Name | Meaning::Description | Meaning::Owner
    )
}

/// A heading as the key of a label: `DNS Name` is `dns-name`.
fn key_of(heading: &str) -> String {
    let mut key = name_of(heading).unwrap_or_else(|| plain(heading));
    key.truncate(key.floor_char_boundary(LABEL_KEY_BYTES_MAX));
    key.to_lowercase()
}

/// What `--column` says of a heading.
fn meaning_of_field(field: &str) -> Meaning {
    match field {
        "cidr" => Meaning::Address,
        "last" => Meaning::Last,
        "name" => Meaning::Name,
        "description" => Meaning::Description,
        "owner" => Meaning::Owner,
        "space" => Meaning::Space,
        "gateway" => Meaning::Gateway,
        "state" => Meaning::State,
        other => match other.strip_prefix("label:") {
            Some(key) => Meaning::Label(key.to_owned()),
            None => Meaning::Nothing,
        },
    }
}

/// What a cell says as a label. Programs that count write a VLAN as `30.0`.
fn label(key: &str, cell: &str) -> String {
    match whole(cell).filter(|_| key == "vlan") {
        Some(number) => number.to_string(),
        None => cell.to_owned(),
    }
}
