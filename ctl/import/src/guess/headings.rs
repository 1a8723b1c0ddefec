//! Finds the header row of a table.

use crate::grid::InputRow;
use crate::mapping::field::ColumnMeaning;
use crate::mapping::vocabulary::{LAST_OCTET_HEADINGS, known_heading_meaning};
use crate::text::address::{self, has_address_cell};
use crate::text::words::{is_same_heading, normalize_heading, word_list_contains};

/// The field that `--column` gives a heading.
pub(crate) fn column_flag_override<'a>(
    heading: &str,
    stated: &'a [(String, String)],
) -> Option<&'a str> {
    let found = stated.iter().find(|(it, _)| is_same_heading(it, heading));
    found.map(|(_, field)| field.as_str())
}

/// Where a table begins, as an index into its first rows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum TableStart {
    Headings(usize),
    /// The table has no headings, and begins with this row of data.
    Data(usize),
}

/// Finds where the first table begins: at known headings, else at the fullest row above the first row with an address.
pub(crate) fn find_table_start(
    head: &[InputRow],
    stated: &[(String, String)],
) -> Option<TableStart> {
    let filled = |at: usize| count_non_empty_cells(&head[at].cells);
    let data: Vec<usize> = (0..head.len())
        .filter(|at| has_address_cell(&head[*at].cells))
        .collect();
    let counts: Vec<usize> = head
        .iter()
        .map(|row| count_known_headings(&row.cells, stated))
        .collect();
    let best = (0..head.len()).rev().max_by_key(|at| counts[*at]);
    let known = best.filter(|at| counts[*at] > 0).map(|best| {
        // Prefer earlier headings that have data rows of their own to the row with the most known headings.
        let above = data.iter().take_while(|at| **at < best);
        let mut earlier = above.filter_map(|at| (0..*at).rfind(|at| counts[*at] > 0));
        earlier.next().unwrap_or(best)
    });
    // Prefer the first address row with several cells, because a network alone in its row may be a title.
    let first = data.iter().find(|at| filled(**at) > 1).or(data.first());
    let guessed = first.and_then(|first| {
        let texts = (0..*first).filter(|at| !data.contains(at));
        let fullest = texts.max_by_key(|at| filled(*at));
        fullest.filter(|at| filled(*at) > 1 || filled(*first) == 1)
    });
    let is_mistyped = |cell: &String| {
        cell.split('.').filter(|it| !it.is_empty()).count() > 3
            && cell.chars().all(|it| it == '.' || it.is_ascii_digit())
    };
    match (known, guessed) {
        (None, Some(at)) if head[at].cells.iter().any(is_mistyped) => Some(TableStart::Data(at)),
        // Prefer the guessed headings if the row with known words is only a title, or lies inside or below a table
        // whose headings are unknown.
        (Some(known), Some(guessed)) if filled(guessed) > 1 + usize::from(counts[known] > 1) => {
            let above = data.iter().filter(|at| **at < known).count();
            let is_inside = above > 2 || (above > 0 && guessed < known && filled(guessed) > 2);
            let is_title = filled(known) == 1 && known < guessed;
            let at = if is_inside || is_title {
                guessed
            } else {
                known
            };
            Some(TableStart::Headings(at))
        }
        (Some(at), _) | (None, Some(at)) => Some(TableStart::Headings(at)),
        (None, None) => data.first().copied().map(TableStart::Data),
    }
}

/// Whether the rows are prose and not a table: they have no known headings, and most rows with addresses only mention
/// them in a longer text.
pub(crate) fn is_prose(head: &[InputRow], stated: &[(String, String)]) -> bool {
    let mentions = |row: &&InputRow| {
        row.cells
            .iter()
            .any(|cell| !address::scan_for_addresses(cell).items.is_empty())
    };
    let (data, prose): (Vec<&InputRow>, Vec<&InputRow>) = head
        .iter()
        .filter(mentions)
        .partition(|row| has_address_cell(&row.cells));
    prose.len() > data.len() && score_column_split(head, stated).0 == 0
}

/// Scores how well the rows were split into columns: first by the number of known headings, and without any, by the
/// rows' address cells. Higher is better.
pub(crate) fn score_column_split(head: &[InputRow], stated: &[(String, String)]) -> (usize, usize) {
    let known = head
        .iter()
        .map(|row| count_known_headings(&row.cells, stated))
        .max();
    let data = head.iter().filter(|row| has_address_cell(&row.cells));
    let cells = head.iter().flat_map(|row| &row.cells);
    let octets =
        cells.filter(|cell| word_list_contains(LAST_OCTET_HEADINGS, &normalize_heading(cell)));
    match known {
        Some(known @ 1..) => (known, 0),
        _ => (
            0,
            data.map(|row| row.cells.len().min(2)).sum::<usize>() + octets.count(),
        ),
    }
}

/// Whether a row without addresses has the known headings of another table.
pub(crate) fn is_header_row(cells: &[String], stated: &[(String, String)]) -> bool {
    let known = match count_known_headings(cells, stated) {
        // If the row has no known heading for addresses, require at least three other known headings.
        0 => Some(
            cells
                .iter()
                .filter_map(|cell| known_heading_meaning(cell))
                .count(),
        )
        .filter(|count| *count > 2),
        known => Some(known),
    };
    known.is_some_and(|known| known > 1 && known * 2 > count_non_empty_cells(cells))
}

/// Whether a row without addresses could be a row of unknown headings: it has only words, at least three, or two if one
/// is a known heading for addresses.
pub(crate) fn may_be_unknown_header_row(cells: &[String]) -> bool {
    let is_word = |it: &String| it.is_empty() || it.starts_with(char::is_alphabetic) || it == "#";
    cells.iter().all(is_word)
        && count_non_empty_cells(cells) + count_known_headings(cells, &[]).min(1) > 2
}

pub(crate) fn count_non_empty_cells(cells: &[String]) -> usize {
    cells.iter().filter(|cell| !cell.is_empty()).count()
}

/// Counts the cells of a row that are known headings. Returns 0 if no heading is for addresses, or if a cell is itself
/// an address.
pub(crate) fn count_known_headings(cells: &[String], extra: &[(String, String)]) -> usize {
    let is_for_addresses = |cell: &String| {
        matches!(column_flag_override(cell, extra), Some("cidr" | "network"))
            || normalize_heading(cell) == "cidrs"
            || matches!(
                known_heading_meaning(cell),
                Some(ColumnMeaning::Address | ColumnMeaning::First | ColumnMeaning::Network)
            )
    };
    if has_address_cell(cells) || !cells.iter().any(is_for_addresses) {
        return 0;
    }
    let known = cells.iter().filter(|cell| {
        normalize_heading(cell).starts_with("cidr")
            || known_heading_meaning(cell).is_some()
            || column_flag_override(cell, extra).is_some()
    });
    known.count()
}
