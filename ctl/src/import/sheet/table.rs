//! An imported table with classified columns, which yields the name, description and labels of each row.
//!
//! If two columns have the same meaning, the first that says something counts. The other one becomes a label with its heading as
//! the key. Descriptions are joined.

use allocator::name::{DESCRIPTION_BYTES_MAX, LABEL_VALUE_BYTES_MAX};
use allocator::prefix::Prefix;
use serde_json::{Map, Value};

use super::classify::{Basis, Columns, meaning_of_field};
use super::status_words::is_nothing;
use crate::failure::Failure;
use crate::import::address::{self, Item};
use crate::import::columns::whole;
use crate::import::formula_escape::unescape_formula;
use crate::import::grid::{Grid, Origin};
use crate::import::headings::{self, Meaning, plain};
use crate::import::native_format;
use crate::import::sanitize_names::name_of;

/// The DHCP server goes on renewing them: a claim that ended with its lease would free an address in use.
const LEASES_STAY: &str =
    "lease expiry times are not imported: each claim lasts until it is released";

#[derive(Debug)]
pub(super) struct Table {
    pub(super) grid: Grid,
    pub(super) columns: Columns,
    /// How its rows are read if it has ipamd's own headings.
    pub(super) native: Option<native_format::Columns>,
    /// The number of its first row among those of all tables.
    pub(super) first_row: usize,
    pub(super) is_kea: bool,
    /// Every row has the state `available`, which then cannot mean that a network is unused.
    pub(super) is_all_available: bool,
    /// Networks that are named above the headings.
    pub(super) titles: Vec<Prefix>,
    /// The columns that `--column` calls `first`.
    firsts: Vec<usize>,
}

/// The cells of a row; those that say nothing are empty.
#[derive(Debug)]
pub(super) struct Cells<'a> {
    columns: &'a Columns,
    texts: Vec<&'a str>,
    pub(super) is_too_wide: bool,
}

impl<'a> Cells<'a> {
    pub(super) fn at(&self, column: usize) -> &'a str {
        self.texts.get(column).copied().unwrap_or_default()
    }

    /// The cells that are not empty, each with its column.
    pub(super) fn all(&self) -> impl Iterator<Item = (usize, &'a str)> {
        let cells = self.texts.iter().copied().enumerate();
        cells.filter(|(_, cell)| !cell.is_empty())
    }

    pub(super) fn with(&self, meaning: &Meaning) -> impl Iterator<Item = (usize, &'a str)> {
        let all = self.all();
        all.filter(move |(column, _)| self.columns.all[*column].meaning == *meaning)
    }

    pub(super) fn first(&self, meaning: &Meaning) -> &'a str {
        self.with(meaning).next().map_or("", |(_, cell)| cell)
    }
}

impl Table {
    pub(super) fn new(
        grid: Grid,
        first_row: usize,
        stated: &[(String, String)],
    ) -> Result<Self, Failure> {
        let columns = Columns::of(&grid, stated);
        let field_of = |column: usize| headings::stated(&columns.all[column].heading, stated);
        let indexes = 0..columns.all.len();
        // Infoblox and others call the length `cidr`.
        let has_blocks = columns
            .all
            .iter()
            .any(|column| match plain(&column.heading).as_str() {
                "cidr" => !matches!(column.meaning, Meaning::Mask | Meaning::Network),
                other => other == "cidrs",
            });
        let may_be_own = matches!(grid.origin, Origin::Sheet | Origin::Objects);
        let native = (may_be_own && has_blocks && native_format::is_own(&grid.headings))
            .then(|| native_format::Columns::of(&grid.headings, stated))
            .transpose()
            .map_err(|why| Failure::File(format!("{}: {why}", grid.file)))?;
        let mut table = Self {
            firsts: indexes
                .filter(|at| field_of(*at) == Some("first"))
                .collect(),
            is_kea: grid
                .headings
                .iter()
                .any(|heading| plain(heading) == "validlifetime"),
            is_all_available: false,
            titles: Vec::new(),
            grid,
            columns,
            native,
            first_row,
        };
        table.is_all_available = (0..table.grid.len()).all(|row| {
            let state = table.cells(row).first(&Meaning::State);
            state.eq_ignore_ascii_case("available")
        });
        Ok(table)
    }

    pub(super) fn cells(&self, row: usize) -> Cells<'_> {
        let mut cells = self.grid.cells(row);
        let width = self.columns.all.len();
        let is_too_wide = cells.iter().skip(width).any(|cell| !cell.is_empty());
        cells.truncate(width);
        for cell in &mut cells {
            let text = unescape_formula(cell).trim();
            *cell = if is_nothing(text) { "" } else { text };
        }
        Cells {
            columns: &self.columns,
            texts: cells,
            is_too_wide,
        }
    }

    /// A file of leases is a log: the last line about an address counts.
    pub(super) fn is_log(&self) -> bool {
        self.columns.has(&Meaning::Expires)
    }

    /// Whether a block in this column has a holder, as an address has: a delegated prefix, the prefix of a cloud's network
    /// interface, or an `address` with a length.
    pub(super) fn has_holders_of_blocks(&self, column: usize) -> bool {
        let column = &self.columns.all[column];
        let list = self
            .grid
            .file
            .rsplit_once(", ")
            .map_or("", |(_, list)| list);
        let is_address = column.basis == Basis::Heading && plain(&column.heading) == "address";
        self.is_log()
            || (self.grid.origin == Origin::Objects
                && (is_address || headings::has_word(list, "interface")))
    }

    pub(super) fn is_kept_by_people(&self) -> bool {
        self.grid.origin == Origin::Sheet && !self.is_kea
    }

    pub(super) fn is_flagged_first(&self, column: usize) -> bool {
        self.firsts.contains(&column)
    }

    /// The space that a row names; empty for the default.
    pub(super) fn space(&self, row: usize) -> String {
        if !self.columns.has(&Meaning::Space) {
            return String::new();
        }
        let space = self.cells(row).first(&Meaning::Space);
        match plain(space).as_str() {
            "global" | "default" => String::new(),
            _ => name_of(space).unwrap_or_default(),
        }
    }

    /// The name of a row, as it was written.
    pub(super) fn name(&self, row: usize) -> &str {
        self.cells(row).first(&Meaning::Name)
    }

    /// All networks that its cells name.
    pub(super) fn networks(&self) -> Vec<Prefix> {
        let cells = (0..self.grid.len()).flat_map(|row| self.grid.cells(row));
        let items = cells.flat_map(|cell| address::scan(cell).items);
        let networks = items.filter_map(|item| match item {
            Item::Network(block) => Some(block),
            Item::Host(..) | Item::Range(..) => None,
        });
        networks.collect()
    }

    /// The owner, description and labels of a row, cut to what a node accepts.
    pub(super) fn fields(&self, row: usize, is_network: bool) -> Map<String, Value> {
        let cells = self.cells(row);
        let notes: Vec<&str> = cells
            .with(&Meaning::Description)
            .map(|(_, cell)| cell)
            .collect();
        let mut fields = Map::new();
        let texts = [
            ("description", cut(notes.join("\n"), DESCRIPTION_BYTES_MAX)),
            ("owner", cells.first(&Meaning::Owner).to_owned()),
        ];
        for (field, text) in texts.into_iter().filter(|(_, text)| !text.is_empty()) {
            fields.insert(field.to_owned(), text.into());
        }
        let labels = self.labels(&cells, is_network);
        if !labels.is_empty() {
            fields.insert("labels".to_owned(), labels.into());
        }
        fields
    }

    fn labels(&self, cells: &Cells<'_>, is_network: bool) -> Map<String, Value> {
        let (mut labels, mut further) = (Map::new(), Vec::new());
        let mut first: Vec<(&Meaning, &str)> = Vec::new();
        for (column, cell) in cells.all() {
            let column = &self.columns.all[column];
            let meaning = &column.meaning;
            let Some((_, before)) = first.iter().find(|(before, _)| *before == meaning) else {
                first.push((meaning, cell));
                if let Meaning::Label(key) = meaning {
                    // Programs that count write a VLAN as `30.0`.
                    let number = whole(cell).filter(|_| key == "vlan");
                    let text = number.map_or_else(|| cell.to_owned(), |number| number.to_string());
                    labels.insert(key.clone(), cut(text, LABEL_VALUE_BYTES_MAX).into());
                }
                continue;
            };
            let is_kept = match meaning {
                Meaning::Name | Meaning::Owner | Meaning::Space | Meaning::Label(_) => true,
                Meaning::Address => is_network || !address::scan(cell).is_addresses(),
                Meaning::Network | Meaning::Gateway => is_network && column.basis != Basis::Content,
                _ => false,
            };
            if is_kept && !column.key.is_empty() && !cell.eq_ignore_ascii_case(before) {
                further.push((&column.key, cell));
            }
        }
        for (key, cell) in further {
            let text = match labels.get(key).and_then(Value::as_str) {
                Some(there) if there == cell => continue,
                Some(there) => format!("{there}, {cell}"),
                None => cell.to_owned(),
            };
            labels.insert(key.clone(), cut(text, LABEL_VALUE_BYTES_MAX).into());
        }
        labels
    }

    /// Messages about the whole table.
    pub(super) fn remarks(&self, stated: &[(String, String)]) -> Vec<String> {
        let mut remarks = Vec::new();
        if self.grid.origin == Origin::Title {
            return remarks;
        }
        let (mut ignored, mut guessed) = (Vec::new(), Vec::new());
        for (index, column) in self.columns.all.iter().enumerate() {
            let heading = column.heading.as_str();
            let field = headings::stated(heading, stated);
            let read_as = match (&self.native, &column.meaning) {
                (Some(native), _) if native.fields[index].is_some() => continue,
                (_, Meaning::Gateway) => "gateways",
                (_, Meaning::Reserved | Meaning::First | Meaning::Last) => "reserved addresses",
                (None, Meaning::Address) => "addresses",
                (None, Meaning::Network) => "networks",
                (None, Meaning::Mask) => "masks",
                (Some(_), _) | (None, Meaning::Unknown | Meaning::Reference) => {
                    if field != Some("ignore") && !self.grid.headings[index].is_empty() {
                        ignored.push(heading);
                    }
                    ""
                }
                (None, _) => "",
            };
            if column.basis == Basis::Content && !read_as.is_empty() {
                guessed.push(format!("{heading} as {read_as}"));
            }
            if let Some(field) = field.filter(|field| meaning_of_field(field).is_none()) {
                remarks.push(format!(
                    "--column '{heading}={field}' has no effect: a sheet has no such field"
                ));
            }
        }
        if !guessed.is_empty() {
            remarks.push(format!(
                "columns recognized by their content: {}",
                guessed.join(", ")
            ));
        }
        if !ignored.is_empty() {
            let ignored = ignored.join(", ");
            remarks.push(format!(
                "ignored columns: {ignored}; --column 'HEADING=label:KEY' imports one"
            ));
        }
        let ends = [Meaning::Expires, Meaning::ExpiresText];
        if self.native.is_none() && ends.iter().any(|end| self.columns.has(end)) {
            remarks.push(LEASES_STAY.to_owned());
        }
        let native = self
            .native
            .as_ref()
            .and_then(native_format::Columns::remark);
        remarks.extend(native.map(str::to_owned));
        remarks
    }
}

fn cut(mut text: String, bytes: usize) -> String {
    text.truncate(text.floor_char_boundary(bytes));
    text
}
