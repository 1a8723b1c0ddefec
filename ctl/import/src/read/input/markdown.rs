//! Reads the tables of a Markdown text. Unlike in CSV, a quote is an ordinary character, and a rule marks the headings.
//!
//! A Markdown library would drop the rows that follow an empty line or a comment, and the cells beyond the last heading.

use std::io;

use crate::grid::check_row_limit;
use crate::mapping::sheet::Sheet;
use crate::scanner::{numbered_lines, scan_address_tokens};
use crate::text::address::has_address_cell;

/// Whether a row with pipes has a rule below it.
pub(crate) fn has_markdown_table(text: &str) -> bool {
    let lines = || numbered_lines(text).map(|(_, it)| it);
    let rule = lines()
        .zip(lines().skip(1))
        .position(|(above, line)| above.contains('|') && is_rule(line));
    rule.is_some_and(|at| {
        // A quoted cell of a CSV file may have such a table, as `NetBox`'s comments do.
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

/// A line outside the tables becomes a row of one cell.
pub(crate) fn read_markdown(text: &str, sheet: &mut Sheet) -> io::Result<()> {
    let mut lines = numbered_lines(text)
        .map(|(line, it)| (line, it.trim()))
        .peekable();
    // The number of cells in the last headings, and whether they begin with a pipe.
    let (mut width, mut has_border) = (0, false);
    let (mut is_in_table, mut begins_table) = (false, false);
    while let Some((line, text)) = lines.next() {
        let mut cells = split_cells(text);
        let is_underlined = cells.len() > 1 && lines.peek().is_some_and(|(_, it)| is_rule(it));
        // Some people draw a rule between the rows.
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

/// `| - | - |` may also be a row of empty cells, so it takes two dashes or a colon.
fn is_rule(line: &str) -> bool {
    line.contains('|')
        && ["--", ":-", "-:", "|-|"].iter().any(|it| line.contains(it))
        && line.chars().all(|it| "|-:+ \t".contains(it))
}

fn split_cells(line: &str) -> Vec<String> {
    let line = line.replace("\\|", "\0");
    line.split('|')
        .map(|cell| without_markup(cell.trim()).replace('\0', "|"))
        // Each end of a range may be code of its own.
        .map(|cell| {
            Some(cell.replace('`', ""))
                .filter(|it| *it != cell && has_address_cell(&[it]))
                .unwrap_or(cell)
        })
        .collect()
}

/// The text of a cell that is bold, code or a link as a whole.
fn without_markup(mut cell: &str) -> &str {
    for mark in ["**", "[", "`", "**"] {
        let inner = cell.strip_prefix(mark).and_then(|rest| match mark {
            // The target may have an address, which must be accounted for.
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
