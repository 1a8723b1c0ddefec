//! Checks the size of an `.xls` workbook, because `calamine` loads all sheets at once, and copies a shared string into each cell
//! that refers to it. The records are those of [MS-XLS], section 2.4. `calamine` reports a damaged file afterwards.

use std::io::{self, Cursor, Read};

use cfb::CompoundFile;

use crate::grid::CellBudget;

const SHARED_STRINGS: usize = 0x00fc;
const CONTINUE: usize = 0x003c;
const SHARED_STRING_CELL: usize = 0x00fd;
/// The type of the record `MulRk`, which holds consecutive number cells of one row, in six bytes each.
const NUMBER_CELLS: usize = 0x00bd;
/// The types of the other records that hold one cell each: `Formula`, `RString`, `Number`, `Label`, `BoolErr` and `RK`.
const OTHER_CELLS: [usize; 6] = [0x0006, 0x00d6, 0x0203, 0x0204, 0x0205, 0x027e];

pub(super) fn check_xls_size(file: &[u8]) -> io::Result<()> {
    let stream = workbook_stream(file).unwrap_or_default();
    let mut rest = stream.as_slice();
    let records = std::iter::from_fn(|| {
        let (kind, length) = (take_number(&mut rest, 2)?, take_number(&mut rest, 2)?);
        Some((kind, rest.split_off(..length)?))
    });
    let (mut records, mut budget) = (records.peekable(), CellBudget::default());
    let mut lengths = Vec::new();
    while let Some((kind, body)) = records.next() {
        match kind {
            SHARED_STRINGS => {
                let mut continued = std::iter::from_fn(|| records.next_if(|it| it.0 == CONTINUE))
                    .map(|(_, body)| body);
                // Skip the two 4-byte counts that precede the strings.
                let mut body = body.get(8..).unwrap_or_default();
                lengths = std::iter::from_fn(|| take_string(&mut body, &mut continued)).collect();
            }
            SHARED_STRING_CELL => {
                let index = body.get(6..).and_then(|mut it| take_number(&mut it, 4));
                budget.add_text(index.and_then(|it| lengths.get(it)).map_or(0, |it| *it), 1)?;
                budget.add_cells(1)?;
            }
            NUMBER_CELLS => budget.add_cells(body.len().saturating_sub(6) / 6)?,
            _ => budget.add_cells(OTHER_CELLS.contains(&kind).into())?,
        }
    }
    Ok(())
}

fn workbook_stream(file: &[u8]) -> io::Result<Vec<u8>> {
    let (mut file, mut bytes) = (CompoundFile::open(Cursor::new(file))?, Vec::new());
    let stream = file.open_stream("Workbook");
    let mut stream = stream.or_else(|_| file.open_stream("Book"))?;
    stream.read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// Moves past one shared string, which may go on in the `continued` records. Returns the number of its characters.
fn take_string<'a>(
    body: &mut &'a [u8],
    continued: &mut impl Iterator<Item = &'a [u8]>,
) -> Option<usize> {
    if body.is_empty() {
        *body = continued.next()?;
    }
    let (length, flags) = (take_number(body, 2)?, take_number(body, 1)?);
    let format_runs = take_number(body, if flags & 8 == 0 { 0 } else { 2 })?;
    let phonetic_bytes = take_number(body, if flags & 4 == 0 { 0 } else { 4 })?;
    let (mut characters, mut width) = (length, 1 + (flags & 1));
    while characters * width > body.len() {
        characters -= body.len() / width;
        *body = continued.next()?;
        // When a string continues in the next record, that record's first byte states the width of the characters
        // again.
        width = 1 + (take_number(body, 1)? & 1);
    }
    let mut bytes = characters * width + 4 * format_runs + phonetic_bytes;
    while bytes > body.len() {
        bytes -= body.len();
        *body = continued.next()?;
    }
    *body = &body[bytes..];
    Some(length)
}

/// Takes a little-endian number of `width` bytes.
fn take_number(bytes: &mut &[u8], width: usize) -> Option<usize> {
    let digits = bytes.split_off(..width)?.iter().rev();
    Some(digits.fold(0, |number, byte| number << 8 | usize::from(*byte)))
}
