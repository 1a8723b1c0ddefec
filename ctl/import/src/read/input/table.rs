//! A CSV reader that detects the delimiter and tracks line numbers.

use std::io::{self, BufRead, BufReader, Chain, Cursor, Read};

use csv_core::{ReadFieldResult, ReaderBuilder};

use crate::grid::{HEADING_SEARCH_ROWS, InputRow, invalid_line_error};

/// The supported delimiters.
const DELIMITERS: [u8; 4] = *b",;\t|";
/// The number of bytes at the start of a file from which the delimiter is chosen.
const DELIMITER_SAMPLE_BYTES: usize = 1 << 16;

/// The maximum length of a row. Without a limit, an unclosed quote would read the rest of the file into one row.
const ROW_BYTES_MAX: usize = 1 << 20;

/// Splits text into rows. It reads cell by cell, because whole records would not show which cells were quoted.
#[derive(Debug)]
struct CsvRowParser<R> {
    source: R,
    parser: csv_core::Reader,
    delimiter: u8,
    /// The text of the current row as it is in the file, with the blank lines after it.
    raw: Vec<u8>,
    /// The line on which `raw` begins.
    line: u64,
}

impl<R: BufRead> CsvRowParser<R> {
    fn new(source: R, delimiter: u8) -> Self {
        Self {
            source,
            parser: ReaderBuilder::new().delimiter(delimiter).build(),
            delimiter,
            raw: Vec::new(),
            line: 1,
        }
    }

    /// Parses the next row. Returns `None` at the end of the input.
    fn next(&mut self) -> io::Result<Option<InputRow>> {
        if self.skip(b" \t\r\n")?.is_none() {
            return Ok(None);
        }
        self.line = self.line_at(self.raw.len());
        self.raw.clear();
        let (line, mut cells) = (self.line, Vec::new());
        loop {
            let (cell, is_last) = self.next_cell()?;
            cells.push(cell);
            if is_last {
                return Ok(Some(InputRow { line, cells }));
            }
        }
    }

    /// Parses a cell, and tells whether it ends the row. Spaces around a cell count only inside its quotes.
    fn next_cell(&mut self) -> io::Result<(String, bool)> {
        let is_quoted = self.skip(b" \t")? == Some(b'"');
        let (start, mut cell, mut buffer) = (self.raw.len(), Vec::new(), [0; 256]);
        let (is_last, is_at_end) = loop {
            let input = self.source.fill_buf()?;
            let (result, read, written) = self.parser.read_field(input, &mut buffer);
            cell.extend(&buffer[..written]);
            self.consume(read)?;
            match result {
                ReadFieldResult::Field { record_end } => break (record_end, read == 0),
                ReadFieldResult::End => break (true, true),
                ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
            }
        };
        let cell = String::from_utf8_lossy(&cell);
        if !is_quoted {
            return Ok((cell.trim().to_owned(), is_last));
        }
        // The parser accepts any use of quotes, so compare the cell with its text in the file.
        let text = &self.raw[start..self.raw.len() - usize::from(!is_at_end)];
        let spaces_after = text.len() - text.trim_ascii_end().len();
        let cell = &cell[..cell.len() - spaces_after];
        if text.trim_ascii_end() == format!("\"{}\"", cell.replace('"', "\"\"")).as_bytes() {
            return Ok((cell.to_owned(), is_last));
        }
        let reason = if is_at_end && text.split(|byte| *byte == b'"').count() % 2 == 0 {
            "opens a quote that is never closed"
        } else {
            "has text after a closing quote; write a quote inside a cell as two quotes"
        };
        Err(invalid_line_error(self.line_at(start), reason))
    }

    /// Skips the `bytes` other than the delimiter, and returns the next byte.
    fn skip(&mut self, bytes: &[u8]) -> io::Result<Option<u8>> {
        loop {
            match self.source.fill_buf()?.first().copied() {
                Some(byte) if byte != self.delimiter && bytes.contains(&byte) => self.consume(1)?,
                next => return Ok(next),
            }
        }
    }

    fn consume(&mut self, count: usize) -> io::Result<()> {
        self.raw.extend(&self.source.fill_buf()?[..count]);
        self.source.consume(count);
        if self.raw.len() > ROW_BYTES_MAX {
            let reason = "has more than a megabyte; is a quote never closed?";
            return Err(invalid_line_error(self.line, reason));
        }
        Ok(())
    }

    /// The line of the byte at `offset` in `raw`. A line ends with LF, CR or both.
    fn line_at(&self, offset: usize) -> u64 {
        let before = &self.raw[..offset];
        let breaks = before.iter().filter(|byte| b"\r\n".contains(byte)).count();
        let pairs = before.array_windows().filter(|it| *it == b"\r\n").count();
        self.line + (breaks - pairs) as u64
    }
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

    proptest::proptest! {
        #[test]
        fn quoted_cells_keep_their_text_and_rows_their_lines(
            rows in proptest::collection::vec(("[a ,;\"\né]{0,300}", " {0,2}", "(\n|\r\n){1,3}"), 1..9),
        ) {
            let (mut text, mut expected) = (String::new(), Vec::new());
            for (cell, spaces, end) in rows {
                expected.push(format!("{} x|{cell}|", text.matches('\n').count() + 1));
                let cell = cell.replace('"', "\"\"");
                text = format!("{text}{spaces}x,{spaces}\"{cell}\"{spaces},{spaces}{end}");
            }
            let mut parser = CsvRowParser::new(BufReader::with_capacity(3, text.as_bytes()), b',');
            let rows = std::iter::from_fn(|| parser.next().unwrap());
            let rows: Vec<_> = rows.map(|row| format!("{} {}", row.line, row.cells.join("|"))).collect();
            proptest::prop_assert_eq!(rows, expected);
        }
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
