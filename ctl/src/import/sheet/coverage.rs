//! Looks at every cell again, for addresses in a pool that the import would leave free.

use std::collections::BTreeMap;

use allocator::name::Name;

use super::assignment::Assignment;
use super::classify::Basis;
use super::table::Table;
use super::{Role, Sheets, Unused, index};
use crate::import::address::{self, Item, Span};
use crate::import::grid::Origin;
use crate::import::headings::Meaning;
use crate::import::pools::Pools;

/// Addresses of a column that are kept, to be looked up in the cluster.
const EXAMPLES_MAX: usize = 50;

/// Addresses of one column, or of rows that cannot be read, that would stay free.
#[derive(Debug)]
pub(in crate::import) struct Finding {
    /// The import must not go on.
    pub(in crate::import) stops: bool,
    /// Where the first ones are, each with its space.
    pub(in crate::import) examples: Vec<(String, Name, Span)>,
    /// How many more there are.
    more: usize,
    subject: String,
    advice: String,
}

impl Finding {
    /// What to tell the user; nothing if no address is left.
    pub(in crate::import) fn message(&self) -> Option<String> {
        let Self {
            subject, advice, ..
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
            "{at}: {subject} has {span}{more}, which {verb} free. {advice}"
        ))
    }

    /// Whether the examples are all there is.
    pub(in crate::import) fn is_complete(&self) -> bool {
        self.more == 0
    }
}

impl Sheets {
    pub(in crate::import) fn audit(&self, pools: &Pools) -> Vec<Finding> {
        let mut listed = Assignment::default();
        for entry in self.entries.iter().filter(|entry| entry.role == Role::Free) {
            listed.fill(entry.space, entry.span, 0);
        }
        let mut findings = BTreeMap::new();
        for (number, table) in self.tables.iter().enumerate() {
            for row in 0..table.grid.len() {
                let unused = self.unused.get(&index(table.first_row + row));
                let wrong = match (unused, &table.native) {
                    (Some(Unused::Free(_)), None) => continue,
                    (Some(Unused::Wrong(why)), None) => Some(why),
                    _ => None,
                };
                let own = self.entries_of(index(table.first_row + row)).next();
                let near = own.map(|own| self.entries[own].span.first);
                for (column, cell) in table.grid.cells(row).into_iter().enumerate() {
                    let meaning = table.columns.all.get(column).map(|column| &column.meaning);
                    if !is_audited(table, column, wrong.is_some()) {
                        continue;
                    }
                    let scan = address::scan(&address::expanded(cell, near));
                    // A sentence, or an address that another row calls unused, is a weaker sign.
                    let is_prose = !scan.is_addresses() && wrong.is_none();
                    let is_own = meaning == Some(&Meaning::Address) && wrong.is_none();
                    for item in scan.items {
                        let space = self.space_of(table, row);
                        // A title names the network that the rows are in.
                        let has_rows =
                            |one: &Assignment| one.within(space, item.span()).next().is_some();
                        let is_title =
                            table.grid.origin == Origin::Title && matches!(item, Item::Network(_));
                        if is_title && (has_rows(&self.taken) || has_rows(&listed)) {
                            continue;
                        }
                        // The row's own network, written as a range or with its mask in another column.
                        let is_row = own.map(|own| self.entries[own].span).is_some_and(|own| {
                            let cell = item.span();
                            own.first == cell.first
                                && (cell.last == own.last || cell.last == own.first)
                        });
                        if is_row && matches!(meaning, Some(Meaning::Address | Meaning::Network)) {
                            continue;
                        }
                        if (is_prose || is_own) && listed.gaps(space, item.span()).is_empty() {
                            continue;
                        }
                        let Some(is_declared) =
                            self.left_free(item, space, table.first_row + row, pools)
                        else {
                            continue;
                        };
                        let is_text = matches!(
                            meaning,
                            Some(
                                Meaning::Name
                                    | Meaning::Description
                                    | Meaning::Owner
                                    | Meaning::Label(_)
                            )
                        );
                        let refers = meaning == Some(&Meaning::Reference)
                            || (is_prose && is_text && !is_declared);
                        let key = (
                            number,
                            wrong.is_none().then(|| table.grid.heading(column)),
                            !refers,
                        );
                        let finding = findings
                            .entry(key)
                            .or_insert_with(|| finding(table, column, wrong, !refers));
                        if finding.examples.len() < EXAMPLES_MAX {
                            let space = self.spaces[space as usize].clone();
                            finding
                                .examples
                                .push((table.grid.place(row).at(), space, item.span()));
                        } else {
                            finding.more += 1;
                        }
                    }
                }
            }
        }
        findings.into_values().collect()
    }

    /// If an item is in a pool and could be claimed after the import: whether the files name that pool.
    fn left_free(&self, item: Item, space: u32, row: usize, pools: &Pools) -> Option<bool> {
        let (span, name) = (item.span(), &self.spaces[space as usize]);
        let gaps = self.taken.gaps(space, span).into_iter();
        let (_, pool) = gaps.flat_map(Span::blocks).find_map(|block| {
            let pool = pools.around(name, block);
            pool.filter(|(_, pool)| !block.is_single() || pool.withholds(block.first()).is_none())
        })?;
        if let Item::Network(block) = item {
            // It names a pool, or a network around pools or around the row.
            let mut own = self.entries[self.entries_of(index(row))]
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
fn is_audited(table: &Table, index: usize, is_wrong: bool) -> bool {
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
        Meaning::First | Meaning::Last | Meaning::Reserved | Meaning::Gateway => is_wrong,
        Meaning::Address => true,
        // Beside a host it may be the network's address without a length.
        Meaning::Network => is_wrong || !column.heading.eq_ignore_ascii_case("ScopeId"),
        _ => column.basis != Basis::Flag,
    }
}

fn finding(table: &Table, column: usize, wrong: Option<&String>, stops: bool) -> Finding {
    let heading = table.grid.heading(column);
    let (subject, advice) = match wrong {
        Some(why) => (
            "a row that cannot be read".to_owned(),
            format!("Correct it: {why}"),
        ),
        None if table
            .columns
            .all
            .get(column)
            .is_some_and(|it| it.meaning == Meaning::Address) =>
        {
            (
                format!("column {heading:?}"),
                "Write it in full, or give it a row of its own".to_owned(),
            )
        }
        None if stops => (
            format!("column {heading:?}"),
            format!(
                "Add --column '{heading}=reserved' if such addresses are in use, or --column '{heading}={}' if they only refer to something else. Instead of reserved, it may be gateway, or first or last of a range",
                harmless_field(table, column)
            ),
        ),
        None => (
            format!("column {heading:?}"),
            format!("--column '{heading}=reserved' reserves such addresses"),
        ),
    };
    Finding {
        stops,
        examples: Vec::new(),
        more: 0,
        subject,
        advice,
    }
}

/// The field of `--column` that keeps a column as it is read, without its addresses.
fn harmless_field(table: &Table, column: usize) -> String {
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
