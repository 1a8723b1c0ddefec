//! Audits every cell of an import for addresses that lie in a pool and would stay free.

use std::collections::BTreeMap;

use allocator::name::Name;
use api::plural::counted;

use super::assignment::Assignment;
use super::classify::Basis;
use super::status_words::only_refers;
use super::table::Table;
use super::{Sheets, Unused, index};
use crate::import::address::{self, Item, Span};
use crate::import::grid::Origin;
use crate::import::headings::Meaning;
use crate::import::pools::Pools;

/// Addresses of a column that are kept, to be looked up in the cluster.
const EXAMPLES_MAX: usize = 50;

/// Addresses of one column that would stay free.
#[derive(Debug)]
pub(in crate::import) struct Finding {
    /// The import must not go on.
    pub(in crate::import) stops: bool,
    /// Where the first ones are, each with its space.
    pub(in crate::import) examples: Vec<(String, Name, Span)>,
    /// How many more there are.
    more: usize,
    heading: String,
    advice: String,
}

impl Finding {
    /// The message for the user; `None` if no address is left.
    pub(in crate::import) fn message(&self) -> Option<String> {
        let Self {
            heading, advice, ..
        } = self;
        let more = self.examples.len().saturating_sub(1) + self.more;
        let more = if more == 0 {
            String::new()
        } else {
            format!(" and {more} more")
        };
        let (at, _, span) = self.examples.first()?;
        let verb = if self.stops { "would stay" } else { "stays" };
        Some(format!(
            "{at}: column {heading:?} has {span}{more}, which {verb} free. {advice}"
        ))
    }

    /// Whether the examples are all there is.
    pub(in crate::import) fn is_complete(&self) -> bool {
        self.more == 0
    }
}

impl Sheets {
    /// One message for each of the first rows that cannot be read. Such a row may hold any address, so it stops the import.
    pub(in crate::import) fn unreadable(&self) -> Vec<String> {
        let mut rows = self.unused.iter().filter_map(|(row, unused)| match unused {
            Unused::Wrong(why) if self.table(*row).0.native.is_none() => Some((*row, why)),
            _ => None,
        });
        let first = rows.by_ref().take(EXAMPLES_MAX);
        let mut messages: Vec<String> = first
            .map(|(row, why)| format!("{}: {why}. Correct or delete the row", self.place(row).at()))
            .collect();
        if let more @ 1.. = rows.count() {
            messages.push(format!("{} cannot be read", counted(more, "more row")));
        }
        messages
    }

    /// The addresses that would stay free, by column.
    pub(in crate::import) fn audit(&self, pools: &Pools) -> Vec<Finding> {
        let mut findings = BTreeMap::new();
        for (number, table) in self.tables.iter().enumerate() {
            for row in 0..table.grid.len() {
                let unused = self.unused.get(&index(table.first_row + row));
                if table.native.is_none()
                    && matches!(unused, Some(Unused::Free(_) | Unused::Wrong(_)))
                {
                    continue;
                }
                let cells = table.grid.cells(row).into_iter().enumerate();
                for (column, cell) in cells.filter(|(column, _)| is_audited(table, *column)) {
                    for (span, stops) in self.audit_cell(table, row, column, cell, pools) {
                        let finding = findings
                            .entry((number, table.grid.heading(column), stops))
                            .or_insert_with(|| finding(table, column, stops));
                        if finding.examples.len() < EXAMPLES_MAX {
                            let space = self.spaces[self.space_of(table, row) as usize].clone();
                            finding
                                .examples
                                .push((table.grid.place(row).at(), space, span));
                        } else {
                            finding.more += 1;
                        }
                    }
                }
            }
        }
        findings.into_values().collect()
    }

    /// The addresses of a cell that would stay free, each with whether it stops the import.
    fn audit_cell(
        &self,
        table: &Table,
        row: usize,
        column: usize,
        cell: &str,
        pools: &Pools,
    ) -> Vec<(Span, bool)> {
        let mut found = Vec::new();
        if !cell.contains(['.', ':', '-']) {
            return found;
        }
        let meaning = table
            .columns
            .all
            .get(column)
            .map_or(&Meaning::Unknown, |it| &it.meaning);
        let space = self.space_of(table, row);
        let row = index(table.first_row + row);
        let own = self.entries[self.entries_of(row)]
            .first()
            .map(|own| own.span);
        let near = self.nearest(row).map(|near| near.span.first);
        let scanned = address::scan(&address::expanded(cell, near));
        let is_prose = !scanned.is_addresses();
        for item in scanned.items {
            let span = item.span();
            // A title names the network that the rows are in.
            let has_rows = |one: &Assignment| one.within(space, span).next().is_some();
            let is_title = table.grid.origin == Origin::Title
                && matches!(item, Item::Network(_))
                && (has_rows(&self.taken) || has_rows(&self.listed_free));
            // The row's own network, written as a range or with its mask in another column.
            let is_own = matches!(meaning, Meaning::Address | Meaning::Network)
                && own.is_some_and(|own| {
                    own.first == span.first && [own.first, own.last].contains(&span.last)
                });
            // A row that calls the address unused outweighs a sentence.
            let is_listed_free = (is_prose || meaning.is_text() || *meaning == Meaning::Address)
                && self.listed_free.gaps(space, span).is_empty();
            if is_title || is_own || is_listed_free {
                continue;
            }
            let Some(is_declared) = self.left_free(item, space, row, pools) else {
                continue;
            };
            // A comment may name another network. A block smaller than a /24 is rather a part of this one.
            let is_whole_network = matches!(item, Item::Network(block) if block.length() <= 24 || !block.first().is_ipv4());
            let is_imported = is_declared
                || (table.native.is_none()
                    && !is_whole_network
                    && self.is_imported(row, space, span.enclosing(), pools));
            let refers = *meaning == Meaning::Reference
                || (is_prose && only_refers(cell))
                || (meaning.is_text() && !is_imported);
            found.push((span, !refers));
        }
        found
    }

    /// If an item is in a pool and could be claimed after the import: whether the files name that pool.
    fn left_free(&self, item: Item, space: u32, row: u32, pools: &Pools) -> Option<bool> {
        let (span, name) = (item.span(), &self.spaces[space as usize]);
        let gaps = self.taken.gaps(space, span).into_iter();
        let (_, pool) = gaps.flat_map(Span::blocks).find_map(|block| {
            let pool = pools.around(name, block);
            pool.filter(|(_, pool)| !block.is_single() || pool.reserves(block.first()).is_none())
        })?;
        if let Item::Network(block) = item {
            // It names a pool, or a network around pools or around the row.
            let mut own = self.entries[self.entries_of(row)]
                .iter()
                .filter(|entry| !entry.is_further);
            if pools.inside(name, block).next().is_some()
                || own.any(|entry| block.contains(entry.span.enclosing()))
            {
                return None;
            }
        }
        Some(pool.is_declared)
    }
}

/// Whether a column may have addresses that nothing has accounted for.
fn is_audited(table: &Table, index: usize) -> bool {
    let Some(column) = table.columns.all.get(index) else {
        return true;
    };
    if table
        .native
        .as_ref()
        .is_some_and(|native| native.fields[index].is_some())
    {
        return false;
    }
    match column.meaning {
        Meaning::First | Meaning::Last | Meaning::Reserved | Meaning::Gateway => false,
        Meaning::Address => true,
        // Beside a host it may be the network's address without a length.
        Meaning::Network => !column.heading.eq_ignore_ascii_case("ScopeId"),
        _ => column.basis != Basis::Flag,
    }
}

fn finding(table: &Table, column: usize, stops: bool) -> Finding {
    let heading = table.grid.heading(column);
    let meaning = table.columns.all.get(column).map(|it| &it.meaning);
    let advice = if meaning == Some(&Meaning::Address) {
        "Write it in full, or give it a row of its own".to_owned()
    } else if stops {
        format!(
            "Add --column '{heading}=reserved' if such addresses are in use, or --column '{heading}={}' if they only refer to something else. Other possible fields are gateway, and first or last for the ends of a range",
            harmless_field(table, column)
        )
    } else {
        format!("--column '{heading}=reserved' reserves such addresses")
    };
    Finding {
        stops,
        examples: Vec::new(),
        more: 0,
        heading,
        advice,
    }
}

/// The field of `--column` that keeps a column as it is read, without its addresses.
pub(super) fn harmless_field(table: &Table, column: usize) -> String {
    match table.columns.all.get(column).map(|column| &column.meaning) {
        Some(Meaning::Name) => "name".to_owned(),
        Some(Meaning::Description) => "description".to_owned(),
        Some(Meaning::Owner) => "owner".to_owned(),
        Some(Meaning::State) => "state".to_owned(),
        Some(Meaning::Space) => "space".to_owned(),
        Some(Meaning::Label(key)) => format!("label:{key}"),
        _ => "ignore".to_owned(),
    }
}
