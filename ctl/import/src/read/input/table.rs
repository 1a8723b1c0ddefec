//! A CSV reader that detects the delimiter and tracks line numbers.
//!
//! The rows are split here, because error messages need the line of a row and the place of an unclosed quote. CSV libraries give
//! neither after CRLF and blank lines.

use std::io::{self, BufRead, BufReader, Chain, Cursor, Read};

use crate::grid::{HEADING_SEARCH_ROWS, InputRow, invalid_file_error, invalid_line_error};

/// The supported delimiters.
const DELIMITERS: [u8; 4] = *b",;\t|";
/// The number of bytes at the start of a file from which the delimiter is chosen.
const DELIMITER_SAMPLE_BYTES: usize = 1 << 16;

/// The maximum length of a row. Without a limit, an unclosed quote would read the rest of the file into one row.
const ROW_BYTES_MAX: usize = 1 << 20;

/// Splits text into rows.
#[derive(Debug)]
struct CsvRowParser<R> {
    source: R,
    delimiter: u8,
    line: u64,
    is_after_cr: bool,
}

/// The parser's state within a cell.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CsvCellState {
    /// In an unquoted cell, or at the start of a cell.
    Plain,
    Quoted,
    /// After a quote that either closes the cell or starts an escaped quote.
    Closing,
}

impl<R: BufRead> CsvRowParser<R> {
    fn new(source: R, delimiter: u8) -> Self {
        Self {
            source,
            delimiter,
            line: 1,
            is_after_cr: false,
        }
    }

    fn next_byte(&mut self) -> io::Result<Option<u8>> {
        loop {
            let Some(byte) = self.source.fill_buf()?.first().copied() else {
                return Ok(None);
            };
            self.source.consume(1);
            // Skip the LF of a CRLF pair, because the CR has already ended the line.
            if !(std::mem::take(&mut self.is_after_cr) && byte == b'\n') {
                return Ok(Some(byte));
            }
        }
    }

    /// Parses the next row, even if it is blank. Returns `None` at the end of the input.
    fn next(&mut self) -> io::Result<Option<InputRow>> {
        let (line, mut cells) = (self.line, Vec::new());
        let (mut cell, mut at, mut was_quoted) = (Vec::new(), CsvCellState::Plain, false);
        let (mut opened, mut bytes) = (line, 0);
        loop {
            let byte = self.next_byte()?;
            bytes += 1;
            if bytes > ROW_BYTES_MAX {
                return Err(invalid_line_error(
                    line,
                    "has more than a megabyte; is a quote never closed?",
                ));
            }
            match (at, byte) {
                (CsvCellState::Quoted, None) => {
                    return Err(invalid_line_error(
                        opened,
                        "opens a quote that is never closed",
                    ));
                }
                (_, None) if cells.is_empty() && cell.is_empty() && !was_quoted => return Ok(None),
                (CsvCellState::Quoted, Some(b'"')) => at = CsvCellState::Closing,
                (CsvCellState::Quoted, Some(byte)) => {
                    self.line += u64::from(byte == b'\n');
                    cell.push(byte);
                }
                (CsvCellState::Closing, Some(b'"')) => {
                    cell.push(b'"');
                    at = CsvCellState::Quoted;
                }
                (CsvCellState::Plain, Some(b'"'))
                    if cell.iter().all(u8::is_ascii_whitespace) && !was_quoted =>
                {
                    cell.clear();
                    (at, was_quoted, opened) = (CsvCellState::Quoted, true, self.line);
                }
                (CsvCellState::Plain | CsvCellState::Closing, Some(byte))
                    if byte == self.delimiter =>
                {
                    cells.push(cell_bytes_to_string(std::mem::take(&mut cell), was_quoted)?);
                    (at, was_quoted) = (CsvCellState::Plain, false);
                }
                (CsvCellState::Plain | CsvCellState::Closing, None | Some(b'\n' | b'\r')) => {
                    cells.push(cell_bytes_to_string(cell, was_quoted)?);
                    self.is_after_cr = byte == Some(b'\r');
                    self.line += u64::from(byte.is_some());
                    return Ok(Some(InputRow { line, cells }));
                }
                (CsvCellState::Closing, Some(b' ' | b'\t')) => {}
                (CsvCellState::Closing, Some(_)) => {
                    return Err(invalid_line_error(
                        opened,
                        "has text after a closing quote; write a quote inside a cell as two quotes",
                    ));
                }
                (CsvCellState::Plain, Some(byte)) => cell.push(byte),
            }
        }
    }
}

fn cell_bytes_to_string(cell: Vec<u8>, was_quoted: bool) -> io::Result<String> {
    let text = String::from_utf8(cell).map_err(|_| invalid_file_error("it is not a text file"))?;
    Ok(if was_quoted {
        text
    } else {
        text.trim().to_owned()
    })
}

/// An iterator over the non-blank rows of a CSV text.
#[derive(Debug)]
pub(crate) struct CsvReader<R> {
    rows: CsvRowParser<Chain<Cursor<Vec<u8>>, BufReader<R>>>,
    /// If the file uses runs of tabs to align its columns, the number of filled cells per row. The empty cells of such
    /// a row are dropped. `None` if every delimiter separates two cells.
    pub(crate) aligned_cell_count: Option<usize>,
}

impl<R: Read> CsvReader<R> {
    /// Creates a reader with the delimiter that gives the first rows the highest `score`. In a tie, the more common
    /// delimiter wins.
    pub(crate) fn new<S: Ord>(mut source: R, score: impl Fn(&[InputRow]) -> S) -> io::Result<Self> {
        let mut head = Vec::new();
        let most = u64::try_from(DELIMITER_SAMPLE_BYTES).unwrap_or(u64::MAX);
        source.by_ref().take(most).read_to_end(&mut head)?;
        let first_rows = |delimiter: u8| -> Vec<InputRow> {
            let mut rows = CsvRowParser::new(Cursor::new(&head), delimiter);
            // Ignore a parse error while trying out a delimiter. It is reported later, when the rows are read for the
            // import.
            let rows = std::iter::from_fn(|| rows.next().ok().flatten());
            rows.filter(|row| !is_blank_row(row))
                .take(HEADING_SEARCH_ROWS)
                .collect()
        };
        let best = DELIMITERS
            .into_iter()
            .rev()
            .max_by_key(|delimiter| score(&first_rows(*delimiter)))
            .unwrap_or(b',');
        let aligned_cell_count = (best == b'\t')
            .then(|| tab_aligned_cell_count(&first_rows(best)))
            .flatten();
        let whole = Cursor::new(head).chain(BufReader::new(source));
        Ok(Self {
            rows: CsvRowParser::new(whole, best),
            aligned_cell_count,
        })
    }
}

impl<R: Read> Iterator for CsvReader<R> {
    type Item = io::Result<InputRow>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut rows = std::iter::from_fn(|| self.rows.next().transpose());
        let mut row = rows.find(|row| !row.as_ref().is_ok_and(is_blank_row))?;
        if let Ok(row) = &mut row
            && self.aligned_cell_count == Some(count_filled_cells(row))
        {
            row.cells.retain(|cell| !cell.is_empty());
        }
        Some(row)
    }
}

/// Whether all cells of a row are empty. A rule of dashes under the headings, as in Markdown, also counts as blank.
fn is_blank_row(row: &InputRow) -> bool {
    let is_rule =
        |cell: &String| cell.contains("---") && cell.trim_matches(['-', ':', '+']).is_empty();
    row.cells
        .iter()
        .all(|cell| cell.is_empty() || is_rule(cell))
}

fn count_filled_cells(row: &InputRow) -> usize {
    row.cells.iter().filter(|cell| !cell.is_empty()).count()
}

/// Detects a table that is aligned with runs of tabs, and returns its number of columns. In such a table, all rows
/// except titles have the same number of filled cells, but do not all end in the same column.
fn tab_aligned_cell_count(rows: &[InputRow]) -> Option<usize> {
    let end = |row: &InputRow| row.cells.iter().rposition(|cell| !cell.is_empty());
    let mut rows = rows.iter().filter(|row| count_filled_cells(row) > 1);
    let first = rows.next()?;
    let is_aligned = rows
        .clone()
        .all(|row| count_filled_cells(row) == count_filled_cells(first))
        && rows.any(|row| end(row) != end(first));
    is_aligned.then(|| count_filled_cells(first))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_csv_rows(text: &str) -> Result<Vec<String>, String> {
        let widest = |rows: &[InputRow]| rows.iter().map(|row| row.cells.len()).max();
        let rows = CsvReader::new(text.as_bytes(), widest).unwrap();
        let rows = rows.map(|row| row.map(|row| format!("{} {}", row.line, row.cells.join("|"))));
        let rows: io::Result<_> = rows.collect();
        rows.map_err(|error| error.to_string())
    }

    #[test]
    fn all_delimiters_and_line_endings_give_same_rows() {
        let text = "name,cidr,description\nweb,10.0.0.1,\"a, \"\"b\"\"\"\ndb,10.0.0.2,19\" rack\n";
        let expected = vec![
            "1 name|cidr|description",
            "2 web|10.0.0.1|a, \"b\"",
            "3 db|10.0.0.2|19\" rack",
        ];
        for delimiter in [",", ";", "\t", "|"] {
            for end in ["\n", "\r\n", "\r"] {
                // The comma inside of the quotes stays one.
                let other = text
                    .replace(',', delimiter)
                    .replace(&format!("a{delimiter}"), "a,");
                let other = other.replace('\n', end);
                assert_eq!(read_csv_rows(&other).unwrap(), expected, "{other:?}");
                assert_eq!(
                    read_csv_rows(other.trim_end()).unwrap(),
                    expected,
                    "{other:?}"
                );
            }
        }
    }

    #[test]
    fn blank_rows_are_skipped_but_counted_in_line_numbers() {
        let text = "Floor 2,,\r\n\r\n Name, CIDR ,Description\r\n,,\r\n\r\nweb , 10.0.0.1 ,\" x \" \r\n\"two\nlines\",10.0.0.2,\r\nlast,10.0.0.3,\r\n";
        assert_eq!(
            read_csv_rows(text).unwrap(),
            [
                "1 Floor 2||",
                "3 Name|CIDR|Description",
                "6 web|10.0.0.1| x ",
                "7 two\nlines|10.0.0.2|",
                "9 last|10.0.0.3|"
            ]
        );
    }

    #[test]
    fn unclosed_quote_is_an_error_with_line_number() {
        for (text, messages) in [
            (
                "name,cidr\nweb,10.0.0.1\n\"19 inch,10.0.0.2\nx,10.0.0.3\n",
                "line 3 opens a quote that is never closed",
            ),
            (
                "name,cidr\n\"19 inch,10.0.0.2\n\"x\",10.0.0.3\n",
                "line 2 has text after a closing quote",
            ),
        ] {
            let error = read_csv_rows(text).unwrap_err();
            assert!(error.contains(messages), "{error}");
        }
    }
}
