//! Reads the tables of a Markdown text. Unlike in CSV, a quote is an ordinary character, and a rule marks the headings.
//!
//! A Markdown library would drop the rows that follow an empty line or a comment, and the cells beyond the last heading.

use std::io;

use crate::grid::check_row_limit;
use crate::mapping::sheet::Sheet;
use crate::scanner::{numbered_lines, scan_address_tokens};
use crate::text::address::has_address_cell;

/// Whether the text has a Markdown table: a line with pipes, followed by a rule such as `|---|---|`.
pub(crate) fn has_markdown_table(text: &str) -> bool {
    let lines = || numbered_lines(text).map(|(_, it)| it);
    let rule = lines()
        .zip(lines().skip(1))
        .position(|(above, line)| above.contains('|') && is_rule(line));
    rule.is_some_and(|at| {
        // Ignore a table that is inside a quoted CSV cell, as in the comments of a `NetBox` export.
        let above = lines()
            .take(at + 1)
            .collect::<Vec<_>>()
            .join("\n")
            .replace("\"\"", "");
        above.matches('"').count() % 2 == 0
            || !above
                .rsplit_once('"')
                .is_some_and(|(it, _)| it.ends_with([',', ';', '\t', '\n']))
    })
}

/// Appends the rows of all Markdown tables in `text` to `sheet`. A line outside the tables becomes a row with one cell.
pub(crate) fn read_markdown(text: &str, sheet: &mut Sheet) -> io::Result<()> {
    let mut lines = numbered_lines(text)
        .map(|(line, it)| (line, it.trim()))
        .peekable();
    // The number of cells in the latest heading row, and whether that row begins with a pipe.
    let (mut width, mut has_border) = (0, false);
    let (mut is_in_table, mut begins_table) = (false, false);
    while let Some((line, text)) = lines.next() {
        let mut cells = split_cells(text);
        let is_underlined = cells.len() > 1 && lines.peek().is_some_and(|(_, it)| is_rule(it));
        // A row above a rule starts a new table, unless it has the width of the current table: some people draw a rule
        // between all rows.
        if is_underlined && !is_rule(text) && (!is_in_table || cells.len() != width) {
            (width, has_border, is_in_table, begins_table) =
                (cells.len(), text.starts_with('|'), true, true);
        } else if !is_rule(text) {
            is_in_table = cells.len() > 1
                && (is_in_table || (cells.len() == width && text.starts_with('|') == has_border));
        }
        if !is_in_table {
            cells = vec![text.to_owned()];
        } else if has_border && !text.starts_with('|') {
            cells.insert(0, String::new());
        }
        if !is_rule(text) && cells.iter().any(|it| !it.is_empty()) {
            check_row_limit(sheet.rows.len())?;
            sheet
                .underlined
                .extend((is_in_table && std::mem::take(&mut begins_table)).then_some(line));
            sheet.rows.push(line, &cells);
        }
    }
    Ok(())
}

/// Whether a line is the rule under a table's headings, such as `|---|:-:|`. `| - | - |` is not a rule, because it may
/// be a row of empty cells.
fn is_rule(line: &str) -> bool {
    line.contains('|')
        && ["--", ":-", "-:", "|-|"].iter().any(|it| line.contains(it))
        && line.chars().all(|it| "|-:+ \t".contains(it))
}

fn split_cells(line: &str) -> Vec<String> {
    let line = line.replace("\\|", "\0");
    line.split('|')
        .map(|cell| without_markup(cell.trim()).replace('\0', "|"))
        // Remove the backticks from a cell with addresses, because each end of a range may be formatted as code
        // separately.
        .map(|cell| {
            Some(cell.replace('`', ""))
                .filter(|it| *it != cell && has_address_cell(&[it]))
                .unwrap_or(cell)
        })
        .collect()
}

/// Strips the markup from a cell that is entirely bold, code or a link.
fn without_markup(mut cell: &str) -> &str {
    for mark in ["**", "[", "`", "**"] {
        let inner = cell.strip_prefix(mark).and_then(|rest| match mark {
            // Keep the whole link if its target has a further address, because the import must account for that address
            // too.
            "[" => rest
                .strip_suffix(')')?
                .split_once("](")
                .filter(|(text, target)| {
                    !target.contains([')', '['])
                        && (target.contains(text) || scan_address_tokens(target).is_empty())
                })
                .map(|(text, _)| text),
            _ => rest.strip_suffix(mark),
        });
        cell = inner.filter(|it| !it.contains(mark)).unwrap_or(cell);
    }
    cell
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_mark_headings_and_other_lines_stay_whole() {
        let text = "# Hosts\n| IP | Note |\n|---|:-:|\n| `.2` | \"a\" \\| b |\n|---|---|\n\n| **.3** | [c](c.md) |\n\nls | wc\n\nA | B\n--|--\n1 | 2\n";
        let mut sheet = Sheet::new(&"f".into(), "f");
        read_markdown(text, &mut sheet).unwrap();
        let rows: Vec<_> = (0..sheet.rows.len())
            .map(|row| sheet.rows.cells(row).join(";"))
            .collect();
        assert_eq!(
            rows,
            [
                "# Hosts",
                ";IP;Note;",
                ";.2;\"a\" | b;",
                ";.3;c;",
                "ls | wc",
                "A;B",
                "1;2"
            ]
        );
        assert_eq!(Vec::from_iter(sheet.underlined), [2, 11]);
    }
}
