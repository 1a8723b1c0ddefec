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

/// Something that can be shown as a row.
pub trait Row: Serialize {
    /// Its columns.
    const COLUMNS: &'static [Column];

    /// What `-o name` prints.
    fn name(&self) -> String;

    /// One cell for each column; `now_ms` is for ages.
    fn cells(&self, now_ms: u64) -> Vec<String>;

    /// Its tenant, in a list over all tenants.
    fn tenant(&self) -> Option<&Name> {
        None
    }
}

/// A cell for an optional value.
pub fn shown(value: Option<impl ToString>) -> String {
    value.map_or_default(|value| value.to_string())
}

/// Values in one cell.
pub fn joined<T: ToString>(values: &[T]) -> String {
    let values: Vec<String> = values.iter().map(T::to_string).collect();
    values.join(",")
}

/// A list as a document.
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

    /// Prints to stdout, with color only on a terminal and without `NO_COLOR`.
    pub fn new(format: Format) -> Self {
        let no_color = env::var_os("NO_COLOR");
        Self {
            format,
            colour: io::stdout().is_terminal() && !disables_color(no_color.as_deref()),
        }
    }

    /// One object.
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

    /// One object, with further columns for those of the `details` that have a value.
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

    /// Prints a list. An empty list is noted on stderr, since it prints nothing.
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

    /// Prints a document that has its own human-readable text.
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

    /// As [`Self::render_rows`], each name after its tenant's, as `TENANT/NAME`.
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
    // A closed pipe is not an error: `ipamctl claim list | head`.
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
    // A failure to write to stderr cannot be reported.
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

/// A document as YAML.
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
