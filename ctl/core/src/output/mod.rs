//! Prints command results as a table, as JSON or YAML, or as names.

mod access;
pub mod age;
pub mod plan;
mod rows;
pub mod table;
mod tree;

use std::env;
use std::ffi::OsStr;
use std::io::{self, IsTerminal, Write};

use ipam_types::name::Name;
use serde::Serialize;

use crate::args::Format;
use crate::clock;
use crate::failure::CliError;

pub use crate::sanitize::printable;
pub use access::roles;
pub use rows::placement;
pub use table::{Column, column, columns, filled_column, optional_column, wide_column};
pub use tree::TreeRows;

/// An API object that can be printed as a row of a table.
pub trait Row: Serialize {
    /// The columns of the table for this type.
    const COLUMNS: &'static [Column];

    /// What `-o name` prints.
    fn name(&self) -> String;

    /// Returns one cell for each column. `now_ms` is the current time, from which ages are computed.
    fn cells(&self, now_ms: u64) -> Vec<String>;

    /// The object's tenant, which a list across all tenants shows in its first column.
    fn tenant(&self) -> Option<&Name> {
        None
    }
}

/// Formats an optional value as a table cell, which is empty for `None`.
pub fn shown(value: Option<impl ToString>) -> String {
    value.map_or_default(|value| value.to_string())
}

/// Joins values with commas, for one table cell.
pub fn joined<T: ToString>(values: &[T]) -> String {
    let values: Vec<String> = values.iter().map(T::to_string).collect();
    values.join(",")
}

/// The shape in which a list is printed as JSON or YAML.
#[derive(Debug, Serialize)]
struct ListDocument<'a, T> {
    items: &'a [T],
    #[serde(skip_serializing_if = "Option::is_none")]
    revision: Option<u64>,
}

/// The output stream and format.
#[derive(Debug, Clone, Copy)]
pub struct Output {
    format: Format,
    colour: bool,
}

impl Output {
    /// The output format.
    pub fn format(self) -> Format {
        self.format
    }

    /// Creates an output that prints to stdout. It uses color only on a terminal, and only if `NO_COLOR` is not set.
    pub fn new(format: Format) -> Self {
        let no_color = env::var_os("NO_COLOR");
        Self {
            format,
            colour: io::stdout().is_terminal() && !disables_color(no_color.as_deref()),
        }
    }

    /// Prints one object in the selected format.
    pub fn one<T: Row>(self, item: &T) -> Result<(), CliError> {
        let text = match self.format {
            Format::Json => to_pretty_json(item)?,
            Format::Yaml => yaml(item)?,
            Format::Table | Format::Wide | Format::Name => {
                self.render_rows(std::slice::from_ref(item))
            }
        };
        write(&text)
    }

    /// Prints one object. A table gets an extra column for each entry of `details` (title, value) whose value is not
    /// empty.
    pub fn one_with_details<T: Row>(
        self,
        item: &T,
        details: &[(&'static str, String)],
    ) -> Result<(), CliError> {
        let (mut columns, mut cells) = (T::COLUMNS.to_vec(), item.cells(clock::now_ms()));
        columns.extend(details.iter().map(|(title, _)| optional_column(title)));
        cells.extend(details.iter().map(|(_, value)| value.clone()));
        self.document(item, &item.name(), |wide| {
            table::render(&columns, &[cells], wide, self.colour)
        })
    }

    /// Prints a list. An empty table prints nothing on stdout, so "nothing found" goes to stderr.
    pub fn list<T: Row>(self, items: &[T], revision: Option<u64>) -> Result<(), CliError> {
        self.print_items(items, revision, |shown| shown.render_rows(items))
    }

    /// Prints a list across all tenants, with the tenant as the first column.
    pub fn list_all<T: Row>(self, items: &[T], revision: Option<u64>) -> Result<(), CliError> {
        self.print_items(items, revision, |shown| {
            shown.render_rows_with_tenants(items)
        })
    }

    fn print_items<T: Row>(
        self,
        items: &[T],
        revision: Option<u64>,
        rows: impl FnOnce(Self) -> String,
    ) -> Result<(), CliError> {
        let text = match self.format {
            Format::Json => to_pretty_json(&ListDocument { items, revision })?,
            Format::Yaml => yaml(&ListDocument { items, revision })?,
            Format::Table | Format::Wide if items.is_empty() => {
                note("nothing found");
                return Ok(());
            }
            Format::Table | Format::Wide | Format::Name => rows(self),
        };
        write(&text)
    }

    /// Prints an object that has its own human-readable text. `text` renders the table formats, and receives true for
    /// `-o wide`.
    pub fn document<T: Serialize>(
        self,
        item: &T,
        name: &str,
        text: impl FnOnce(bool) -> String,
    ) -> Result<(), CliError> {
        let text = match self.format {
            Format::Json => to_pretty_json(item)?,
            Format::Yaml => yaml(item)?,
            Format::Name => format!("{name}\n"),
            Format::Table => text(false),
            Format::Wide => text(true),
        };
        write(&text)
    }

    /// Like [`Self::render_rows`], but with the tenant as the first column. With `-o name`, each line is `TENANT/NAME`.
    fn render_rows_with_tenants<T: Row>(self, items: &[T]) -> String {
        let tenant = |item: &T| item.tenant().map_or_else(String::new, Name::to_string);
        if self.format == Format::Name {
            let line = |item: &T| format!("{}/{}\n", tenant(item), item.name());
            return items.iter().map(line).collect();
        }
        let now_ms = clock::now_ms();
        let row = |item: &T| {
            let mut row = item.cells(now_ms);
            row.insert(0, tenant(item));
            row
        };
        let rows: Vec<Vec<String>> = items.iter().map(row).collect();
        let columns: Vec<Column> = [column("TENANT")]
            .iter()
            .chain(T::COLUMNS)
            .copied()
            .collect();
        table::render(&columns, &rows, self.format == Format::Wide, self.colour)
    }

    fn render_rows<T: Row>(self, items: &[T]) -> String {
        match self.format {
            Format::Name => items.iter().map(|item| item.name() + "\n").collect(),
            Format::Table | Format::Wide | Format::Json | Format::Yaml => {
                let now_ms = clock::now_ms();
                let rows: Vec<Vec<String>> = items.iter().map(|item| item.cells(now_ms)).collect();
                table::render(T::COLUMNS, &rows, self.format == Format::Wide, self.colour)
            }
        }
    }
}

/// Prints raw text, such as a completion script.
pub fn write(text: &str) -> Result<(), CliError> {
    // Ignore a closed pipe, as in `ipamctl claim list | head`.
    write_next(text).map(|_| ())
}

/// Prints one item of a stream, and returns whether stdout is still open.
pub fn write_next(text: &str) -> Result<bool, CliError> {
    let mut stdout = io::stdout().lock();
    match stdout
        .write_all(text.as_bytes())
        .and_then(|()| stdout.flush())
    {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(source) => Err(CliError::Local {
            what: "cannot write to stdout".to_owned(),
            source,
        }),
    }
}

/// Prints a note on stderr, with control characters escaped.
pub fn note(text: &str) {
    // Ignore a failure to write to stderr, because there is nowhere to report it.
    writeln!(io::stderr().lock(), "{}", printable(text)).ok();
}

/// Whether `NO_COLOR` is set to a non-empty value (no-color.org).
fn disables_color(no_color: Option<&OsStr>) -> bool {
    no_color.is_some_and(|value| !value.is_empty())
}

fn to_pretty_json<T: Serialize>(item: &T) -> Result<String, CliError> {
    let text = serde_json::to_string_pretty(item)
        .map_err(|error| CliError::File(format!("cannot write JSON: {error}")))?;
    Ok(text + "\n")
}

/// Serializes an object as a YAML document.
pub fn yaml<T: Serialize>(item: &T) -> Result<String, CliError> {
    crate::yaml::write(item).map_err(|error| CliError::File(format!("cannot write YAML: {error}")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_empty_no_color_disables_color() {
        for (value, expected) in [
            (None, false),
            (Some(""), false),
            (Some("1"), true),
            (Some("0"), true),
        ] {
            assert_eq!(disables_color(value.map(OsStr::new)), expected, "{value:?}");
        }
    }
}
