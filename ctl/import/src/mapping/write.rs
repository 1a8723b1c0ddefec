//! Writes a guessed mapping, with comments. A guess has no masks, spaces, skipped rows or replacements.

use serde::Serialize;
use serde_json::json;

use super::field::{ColumnMeaning, Usage};
use super::{ColumnMapping, InUse, OPEN_END, RowAnchor, TableFormat, TableMapping};
use crate::facts::origin::SourceLine;
use crate::grid::{HEADING_SEARCH_ROWS, ImportTable};

/// The number of characters of a cell that a comment shows.
const SAMPLE_CHARS_MAX: usize = 24;

/// Returns the text of a mapping file, and records in each table and column the line on which it was written.
pub(crate) fn write_mapping<'a>(
    file: &str,
    tables: impl Iterator<Item = (&'a mut TableMapping, &'a ImportTable)>,
) -> String {
    let mut lines: Vec<String> = include_str!("header.txt")
        .lines()
        .map(str::to_owned)
        .collect();
    for (table, grid) in tables.filter(|(table, _)| !table.file.is_empty()) {
        let caption = table
            .caption
            .as_deref()
            .unwrap_or_default()
            .trim_start_matches(['#', ' ']);
        lines.extend([String::new(), with_comment("[[table]]".to_owned(), caption)]);
        table.at = Some(SourceLine::new(&file.into(), lines.len() as u64));
        lines.extend(
            place_lines(table)
                .into_iter()
                .chain(setting_lines(table))
                .flatten(),
        );
        let rows: Vec<_> = (0..grid.len().min(HEADING_SEARCH_ROWS))
            .map(|row| grid.cells(row))
            .collect();
        for column in &mut table.columns {
            let cells = rows
                .iter()
                .filter_map(|row| row.get(column.index - grid.first_column).copied());
            lines.push(column_line(column, cells));
            column.line = lines.len() as u64;
        }
    }
    lines.join("\n") + "\n"
}

fn place_lines(table: &TableMapping) -> Vec<Option<String>> {
    let anchor = table.anchor.as_ref().map(
        |RowAnchor {
             row,
             text,
             occurrence,
         }| {
            let nth = occurrence.map(|(nth, of)| format!(", occurrence = [{nth}, {of}]"));
            format!(
                "anchor = {{ row = {row}, text = {}{} }}",
                quoted(text),
                nth.unwrap_or_default()
            )
        },
    );
    let remark = match table.format {
        TableFormat::Text => "  # titles and paragraphs, which are checked for addresses",
        TableFormat::Ipamd => {
            "  # a cidr is a claim; for networks, delete this line and check the fields"
        }
        _ => "",
    };
    vec![
        Some(format!("file = {}", quoted(&table.file))),
        table
            .sheet
            .as_ref()
            .map(|it| format!("sheet = {}", quoted(it))),
        (table.format != TableFormat::Table)
            .then(|| format!("format = {}{remark}", quoted(&table.format))),
        table.merges_tabs.then(|| "merge-tabs = true".to_owned()),
        anchor,
        table.heading_row.map(|it| format!("heading-row = {it}")),
        table
            .rows
            .as_ref()
            .map(|rows| match (rows.start(), *rows.end()) {
                (first, OPEN_END) => format!("rows = \"{first}-\""),
                (first, last) => format!("rows = \"{first}-{last}\""),
            }),
        table
            .ends_before
            .as_ref()
            .map(|it| format!("ends-before = {}", quoted(it))),
        (!table.subheadings.is_empty()).then(|| {
            format!(
                "subheadings = {}  # they begin no further table",
                quoted(&table.subheadings)
            )
        }),
        Some(format!(
            "{}skip = true",
            if table.is_skipped { "" } else { "# " }
        )),
    ]
}

fn setting_lines(table: &TableMapping) -> Vec<Option<String>> {
    let is_ordinary = matches!(table.format, TableFormat::Table | TableFormat::Infoblox);
    let has_hosts = is_ordinary
        && table.columns.iter().any(|it| {
            matches!(
                it.field.meaning,
                ColumnMeaning::Address | ColumnMeaning::First
            )
        });
    let usual = InUse::of_meanings(table.columns.iter().map(|it| &it.field.meaning));
    let pool: Vec<String> = table
        .pool
        .iter()
        .map(|(field, text)| format!("{field} = {}", quoted(text)))
        .collect();
    let network = table.network.map(|it| format!("network = \"{it}\""));
    vec![
        network.or(has_hosts.then(|| "# network = \"CIDR\"".to_owned())),
        (!pool.is_empty()).then(|| format!("pool = {{ {} }}", pool.join(", "))),
        has_hosts.then(|| "# mask = 24".to_owned()),
        table
            .in_use
            .filter(|it| is_ordinary && *it != usual)
            .map(|it| format!("in-use = {}", quoted(&it))),
    ]
}

fn column_line<'a>(column: &ColumnMapping, cells: impl Iterator<Item = &'a str>) -> String {
    let field = column
        .api_field
        .clone()
        .unwrap_or_else(|| column.field.to_string());
    let keys = [
        column
            .heading
            .as_ref()
            .map(|it| format!("heading = {}", quoted(it))),
        Some(format!("field = {}", quoted(&field))),
        (column.is_literal && column.field.usage != Usage::Unchecked)
            .then(|| "literal = true".to_owned()),
        column.is_fallback.then(|| "fallback = true".to_owned()),
    ];
    let keys = keys.into_iter().flatten().collect::<Vec<_>>().join(", ");
    let samples = cells.filter(|it| !it.is_empty()).take(2).map(|cell| {
        match cell.char_indices().nth(SAMPLE_CHARS_MAX) {
            Some((end, _)) => format!("{}...", &cell[..end]),
            None => cell.to_owned(),
        }
    });
    with_comment(
        format!("column.{} = {{ {keys} }}", column.index + 1),
        &samples.collect::<Vec<_>>().join("; "),
    )
}

/// Appends a comment to a line. Control characters become spaces, because a line break from a cell would end the
/// comment.
fn with_comment(line: String, comment: &str) -> String {
    if comment.is_empty() {
        line
    } else {
        format!("{line}  # {}", comment.replace(char::is_control, " "))
    }
}

/// Formats a value for TOML. A JSON string is also a valid TOML string, except that TOML requires an escape for DEL.
fn quoted(value: &impl Serialize) -> String {
    json!(value).to_string().replace('\u{7f}', "\\u007f")
}
