//! Formats tables as kubectl does: upper-case headings, three spaces between columns, no borders.

use std::borrow::Cow;

use crate::sanitize::printable;

/// The spaces between two columns.
const COLUMN_SEPARATOR: &str = "   ";
/// The text of a cell that has no value.
const EMPTY_CELL: &str = "-";

/// A column of a table.
#[derive(Debug, Clone, Copy)]
pub struct Column {
    /// The column's heading.
    pub title: &'static str,
    /// Whether the column is always shown with `-o wide`. Without that format, it is shown only as `filled` allows.
    pub wide: bool,
    /// Whether the column is shown in every format as soon as a row has a value in it. Unless `wide` is set too, the
    /// column is hidden while it is empty.
    pub filled: bool,
}

/// A column that is always shown.
pub const fn column(title: &'static str) -> Column {
    Column {
        title,
        wide: false,
        filled: false,
    }
}

/// A column that is shown only with `-o wide`.
pub const fn wide_column(title: &'static str) -> Column {
    Column {
        title,
        wide: true,
        filled: false,
    }
}

/// A column that is shown only if a row has a value in it, even with `-o wide`.
pub const fn optional_column(title: &'static str) -> Column {
    Column {
        title,
        wide: false,
        filled: true,
    }
}

/// A column that is always shown with `-o wide`, and otherwise only if a row has a value in it.
pub const fn filled_column(title: &'static str) -> Column {
    Column {
        title,
        wide: true,
        filled: true,
    }
}

/// Builds the columns of a table from their titles. The regular columns come first, then the groups `wide`, `optional`
/// and `filled`, which use `wide_column`, `optional_column` and `filled_column`.
#[macro_export]
macro_rules! columns {
    ($($title:literal)* $(; wide $($wide:literal)*)? $(; optional $($optional:literal)*)? $(; filled $($filled:literal)*)?) => {
        &[
            $($crate::output::column($title),)*
            $($($crate::output::wide_column($wide),)*)?
            $($($crate::output::optional_column($optional),)*)?
            $($($crate::output::filled_column($filled),)*)?
        ]
    };
}
pub use columns;

/// Renders the table with its headings. Wide columns are included only if `wide` is set.
pub fn render(columns: &[Column], rows: &[Vec<String>], wide: bool, colour: bool) -> String {
    let shown: Vec<usize> = (0..columns.len())
        .filter(|index| {
            let column = columns[*index];
            let has_value = || {
                rows.iter()
                    .any(|row| row.get(*index).is_some_and(|cell| !cell.is_empty()))
            };
            let is_always = if column.wide { wide } else { !column.filled };
            is_always || (column.filled && has_value())
        })
        .collect();
    let titles: Vec<&str> = shown.iter().map(|index| columns[*index].title).collect();
    let body: Vec<Vec<Cow<'_, str>>> = rows
        .iter()
        .map(|row| {
            shown
                .iter()
                .map(|index| printable_cell(row, *index))
                .collect()
        })
        .collect();
    let body: Vec<Vec<&str>> = body
        .iter()
        .map(|row| row.iter().map(AsRef::as_ref).collect())
        .collect();
    let widths: Vec<usize> = (0..titles.len())
        .map(|position| {
            let cells = body.iter().map(|row| row[position]);
            cells
                .chain([titles[position]])
                .map(|text| text.chars().count())
                .max()
                .unwrap_or_default()
        })
        .collect();
    let mut table = format_table_line(&titles, &widths, false);
    for row in &body {
        table.push_str(&format_table_line(row, &widths, colour));
    }
    table
}

fn printable_cell(row: &[String], index: usize) -> Cow<'_, str> {
    match row.get(index) {
        Some(text) if !text.is_empty() => printable(text),
        _ => Cow::Borrowed(EMPTY_CELL),
    }
}

/// Formats one line of a table, padding each cell to its column's width. The last cell is not padded, so that no line
/// ends in spaces.
fn format_table_line(cells: &[&str], widths: &[usize], colour: bool) -> String {
    let mut line = String::new();
    for (position, text) in cells.iter().enumerate() {
        line.push_str(&if colour {
            colorize_phase(text)
        } else {
            (*text).to_owned()
        });
        if position + 1 < cells.len() {
            line.extend(std::iter::repeat_n(
                ' ',
                widths[position].saturating_sub(text.chars().count()),
            ));
            line.push_str(COLUMN_SEPARATOR);
        }
    }
    line.push('\n');
    line
}

/// Colors phases: green if healthy, red if they need attention.
fn colorize_phase(text: &str) -> String {
    let code = match text {
        "Ready" | "Allocated" | "InUse" | "voter" | "leader" => "32",
        "Exhausted" => "31",
        "Released" | "learner" => "33",
        _ => return text.to_owned(),
    };
    format!("\x1b[{code}m{text}\x1b[0m")
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    const SAMPLE_COLUMNS: &[Column] = &[
        column("NAME"),
        wide_column("OWNER"),
        column("PHASE"),
        column("AGE"),
    ];

    fn sample_rows() -> Vec<Vec<String>> {
        let row = |cells: [&str; 4]| cells.map(str::to_owned).to_vec();
        vec![
            row(["p", "node-7", "Ready", "5s"]),
            row(["a-longer-name", "", "Exhausted", "3d4h"]),
        ]
    }

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        expect![[r#"
            NAME            PHASE       AGE
            p               Ready       5s
            a-longer-name   Exhausted   3d4h
        "#]]
        .assert_eq(&render(SAMPLE_COLUMNS, &sample_rows(), false, false));
        expect![[r#"
            NAME            OWNER    PHASE       AGE
            p               node-7   Ready       5s
            a-longer-name   -        Exhausted   3d4h
        "#]]
        .assert_eq(&render(SAMPLE_COLUMNS, &sample_rows(), true, false));
    }

    #[test]
    fn control_characters_in_cells_are_escaped() {
        let hostile = "a=1\nb=\u{1b}[31m\u{9b}2J\t\u{202e}é";
        let row = ["p", hostile, "Ready", "5s"].map(str::to_owned).to_vec();
        expect![[r#"
            NAME   OWNER                                  PHASE   AGE
            p      a=1\nb=\u{1b}[31m\u{9b}2J\t\u{202e}é   Ready   5s
        "#]]
        .assert_eq(&render(SAMPLE_COLUMNS, &[row], true, false));
    }

    #[test]
    fn color_does_not_change_column_alignment() {
        let plain = render(SAMPLE_COLUMNS, &sample_rows(), true, false);
        let coloured = render(SAMPLE_COLUMNS, &sample_rows(), true, true);
        assert!(coloured.contains("\x1b[31mExhausted\x1b[0m"));
        let bare = coloured
            .replace("\x1b[31m", "")
            .replace("\x1b[32m", "")
            .replace("\x1b[0m", "");
        assert_eq!(bare, plain);
    }
}
