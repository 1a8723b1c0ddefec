//! A mapping says where the tables of a file are, and what their columns mean.
//!
//! 1. `guess` proposes a mapping, or [`parse`] reads the user's. Later stages see only the mapping and the cells, so an
//!    import with a saved guess has the same result as an import that guesses.
//! 2. A mapping that does not fit its file is refused. Cells that the mapping leaves out are reported.

pub(crate) mod column_statistics;
pub(crate) mod cut;
pub(crate) mod field;
mod locate;
pub(crate) mod native_headings;
pub(crate) mod network;
mod new_tables;
pub(crate) mod parse;
pub(crate) mod sheet;
pub(crate) mod vocabulary;
pub(crate) mod write;

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use ctl_core::failure::CliError;
use ipam_types::name::Name;
use serde::{Deserialize, Serialize};

use self::field::{ColumnMeaning, Field};
use self::network::TableNetwork;
use crate::facts::origin::SourceLine;

/// The end of a `RowRange` that goes on until the next table.
pub(crate) const OPEN_END: u64 = u64::MAX;

/// An inclusive range of lines in a sheet.
pub(crate) type RowRange = RangeInclusive<u64>;

/// The mapping of one table. `docs/reference/mapping.md` describes the fields.
#[derive(Debug, Clone, Default)]
pub(crate) struct TableMapping {
    /// The table's line in a mapping file. `None` if this mapping was neither read from a file nor written to one.
    pub(crate) at: Option<SourceLine>,
    /// The file that contains the table. Empty for a table that no mapping file lists, such as that of a lease file.
    pub(crate) file: String,
    pub(crate) sheet: Option<String>,
    /// The title above the table, which a written mapping shows in a comment.
    pub(crate) caption: Option<String>,
    pub(crate) format: TableFormat,
    pub(crate) merges_tabs: bool,
    pub(crate) is_skipped: bool,
    pub(crate) anchor: Option<RowAnchor>,
    pub(crate) heading_row: Option<u64>,
    /// The table's data rows. `None` means all rows below the headings.
    pub(crate) rows: Option<RowRange>,
    pub(crate) ends_before: Option<String>,
    /// The texts of rows that belong to this table, although they look like the title or headings of a new table.
    pub(crate) subheadings: BTreeSet<String>,
    pub(crate) skipped_rows: Vec<RowRange>,
    pub(crate) network: Option<TableNetwork>,
    /// The fields and values for the pool that `network` creates.
    pub(crate) pool: Vec<(Field, String)>,
    pub(crate) ipv4_mask: Option<u8>,
    pub(crate) ipv6_mask: Option<u8>,
    pub(crate) space: Option<Name>,
    /// Which rows' addresses are in use. `None` if that follows from the fields of the columns.
    pub(crate) in_use: Option<InUse>,
    /// The mapped columns, from left to right.
    pub(crate) columns: Vec<ColumnMapping>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct ColumnMapping {
    /// The column's line in the mapping file, or 0 if it is not in a file.
    pub(crate) line: u64,
    /// The column's index in the sheet, from 0.
    pub(crate) index: usize,
    /// The heading that the column must have. `None` accepts any heading.
    pub(crate) heading: Option<String>,
    pub(crate) field: Field,
    /// The API field that the column sets, if the table is in ipamd's own format.
    pub(crate) api_field: Option<String>,
    /// Whether the import trusts the column's field, and skips the checks that guard against a wrong guess, as with
    /// `--column`.
    pub(crate) is_literal: bool,
    /// Whether the column is used only if the other column with the same field has an empty cell.
    pub(crate) is_fallback: bool,
    /// Pairs of a search text and its replacement for the column's cells, the longest search text first.
    pub(crate) replacements: Vec<(String, String)>,
    /// Whether the column's field was guessed from its cells. This affects only messages.
    pub(crate) is_guessed: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum TableFormat {
    #[default]
    Table,
    /// Titles and paragraphs.
    Text,
    /// The rows of one kind of object in an Infoblox export.
    Infoblox,
    /// ipamd's own format, whose columns are fields of the API.
    Ipamd,
    /// Like `Ipamd`, unless the cluster shows that the table's blocks are new networks. A mapping file never has this
    /// variant, only the format that it resolves to.
    #[serde(skip_deserializing, rename = "ipamd")]
    IpamdOrNetworks,
}

/// A row by which a table is found after it has moved.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RowAnchor {
    pub(crate) row: u64,
    pub(crate) text: String,
    /// If several rows have the text: which of them is the anchor (from 1), and how many there are.
    pub(crate) occurrence: Option<(usize, usize)>,
}

/// Which rows of a table show that their address is in use. A row that calls its address free never does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum InUse {
    All,
    /// The rows that have any text besides the address.
    AnyText,
    /// The rows whose text suggests a holder, as a name does.
    Holder,
}

impl TableMapping {
    /// Builds an error that points to `line` of the mapping file, or to the whole table if `line` is 0. For a guessed
    /// mapping, it names `file` instead.
    pub(crate) fn error(&self, file: &str, line: u64, reason: &str) -> CliError {
        CliError::File(match self.place(line) {
            Some(at) => format!("{at}: {reason}"),
            None => format!("{file}: {reason}"),
        })
    }

    /// Formats the location of `line` in the mapping file, or of the table's first line if `line` is 0. `None` if the
    /// mapping is in no file.
    pub(crate) fn place(&self, line: u64) -> Option<String> {
        let at = self.at.as_ref()?;
        Some(SourceLine::new(&at.file, at.line.max(line)).at())
    }

    pub(crate) fn has_open_end(&self) -> bool {
        self.rows.as_ref().is_none_or(|it| *it.end() == OPEN_END)
    }

    /// Whether the mapping is for a list of records, which has neither a heading row nor row numbers.
    pub(crate) fn is_of_list(&self) -> bool {
        self.heading_row.is_none() && self.rows.is_none()
    }
}

impl InUse {
    pub(crate) fn of_meanings<'a>(
        mut all: impl Iterator<Item = &'a ColumnMeaning> + Clone,
    ) -> Self {
        if all
            .clone()
            .any(|it| it.is_free_text() && !matches!(it, ColumnMeaning::Label(_)))
        {
            Self::Holder
        } else if all.any(ColumnMeaning::is_free_text) {
            Self::AnyText
        } else {
            Self::All
        }
    }
}
