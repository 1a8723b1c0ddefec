//! A mapping says where the tables of a file are, and what their columns mean.
//!
//! 1. `guess` proposes one, or [`parse`] reads the user's. Later stages see only the mapping and the cells, so an import with a
//!    written mapping equals one without.
//! 2. A mapping that does not fit its file is refused. Cells that it leaves out are reported.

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

/// The end of rows that go on until the next table.
pub(crate) const OPEN_END: u64 = u64::MAX;

/// The lines of a table, both included.
pub(crate) type RowRange = RangeInclusive<u64>;

/// The statements about one table. `docs/reference/mapping.md` describes them.
#[derive(Debug, Clone, Default)]
pub(crate) struct TableMapping {
    /// Its place in a mapping file, if it was read from one or written to one.
    pub(crate) at: Option<SourceLine>,
    /// Empty for a table that no mapping file lists, such as that of a lease file.
    pub(crate) file: String,
    pub(crate) sheet: Option<String>,
    /// The title above it, for a comment.
    pub(crate) caption: Option<String>,
    pub(crate) format: TableFormat,
    pub(crate) merges_tabs: bool,
    pub(crate) is_skipped: bool,
    pub(crate) anchor: Option<RowAnchor>,
    pub(crate) heading_row: Option<u64>,
    /// `None` for all below the headings.
    pub(crate) rows: Option<RowRange>,
    pub(crate) ends_before: Option<String>,
    /// The texts of rows that begin no further table.
    pub(crate) subheadings: BTreeSet<String>,
    pub(crate) skipped_rows: Vec<RowRange>,
    pub(crate) network: Option<TableNetwork>,
    /// The cells that a row of `network` would have.
    pub(crate) pool: Vec<(Field, String)>,
    pub(crate) ipv4_mask: Option<u8>,
    pub(crate) ipv6_mask: Option<u8>,
    pub(crate) space: Option<Name>,
    /// `None` if it follows from the fields.
    pub(crate) in_use: Option<InUse>,
    /// From left to right.
    pub(crate) columns: Vec<ColumnMapping>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct ColumnMapping {
    /// Its line in the mapping file; 0 if it has none.
    pub(crate) line: u64,
    /// The number of columns to its left.
    pub(crate) index: usize,
    /// `None` if any heading will do.
    pub(crate) heading: Option<String>,
    pub(crate) field: Field,
    /// The field of the API, in ipamd's own format.
    pub(crate) api_field: Option<String>,
    /// Its cells are taken without precautions, as with `--column`.
    pub(crate) is_literal: bool,
    /// It counts only if the other column with its field is empty.
    pub(crate) is_fallback: bool,
    /// The longest texts first.
    pub(crate) replacements: Vec<(String, String)>,
    /// Its field was guessed from its cells. Only messages depend on that.
    pub(crate) is_guessed: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum TableFormat {
    #[default]
    Table,
    /// Titles and paragraphs.
    Text,
    /// The rows of one kind of object.
    Infoblox,
    /// Its columns are fields of the API.
    Ipamd,
    /// The same, unless the cluster shows that its blocks are new networks. A mapping file has the result instead.
    #[serde(skip_deserializing, rename = "ipamd")]
    IpamdOrNetworks,
}

/// A row by which a table is found after it has moved.
#[derive(Debug, Clone, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct RowAnchor {
    pub(crate) row: u64,
    pub(crate) text: String,
    /// Which one it is, from 1, of how many rows with that text.
    pub(crate) occurrence: Option<(usize, usize)>,
}

/// The rows whose address is in use, unless they call it free.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum InUse {
    All,
    /// Those with any other text.
    AnyText,
    /// Those whose text suggests a holder.
    Holder,
}

impl TableMapping {
    /// The error for a statement in a `line` of the mapping, or for the whole table if that is 0.
    pub(crate) fn error(&self, file: &str, line: u64, reason: &str) -> CliError {
        CliError::File(match self.place(line) {
            Some(at) => format!("{at}: {reason}"),
            None => format!("{file}: {reason}"),
        })
    }

    /// The mapping file and a `line` of it, or the table's first line if that is 0.
    pub(crate) fn place(&self, line: u64) -> Option<String> {
        let at = self.at.as_ref()?;
        Some(SourceLine::new(&at.file, at.line.max(line)).at())
    }

    pub(crate) fn has_open_end(&self) -> bool {
        self.rows.as_ref().is_none_or(|it| *it.end() == OPEN_END)
    }

    /// Whether it maps a list of records, which has no rows to choose.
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
