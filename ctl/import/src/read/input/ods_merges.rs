//! Finds the merged cells of an OpenDocument spreadsheet, which `calamine` does not report, and checks its size
//! before `calamine` expands the repeated cells.

use std::collections::HashMap;
use std::io::{self, BufReader, Cursor, Read};

use calamine::Dimensions;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};
use zip::ZipArchive;

/// The memory of a cell, without its text.
const CELL_OVERHEAD_BYTES: u64 = 32;

/// The memory that the cells so far need.
#[derive(Debug, Default)]
struct CellMemoryBudget {
    bytes: u64,
    bytes_max: u64,
    /// How often the current cell is repeated.
    copies: u64,
    /// The columns of the current sheet, up to the last with a value.
    width: u64,
}

impl CellMemoryBudget {
    fn charge_repeated_cell(&mut self, bytes: u64) -> io::Result<()> {
        self.bytes = self.bytes.saturating_add(bytes.saturating_mul(self.copies));
        self.check_within_limit(self.bytes)
    }

    fn check_within_limit(&self, bytes: u64) -> io::Result<()> {
        if bytes > self.bytes_max {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                TOO_LARGE_MESSAGE,
            ));
        }
        Ok(())
    }
}

pub(super) const TOO_LARGE_MESSAGE: &str = "it has more than 1 GiB of cells: split it";

/// The cells that span several rows, by sheet name. Fails if the cells would need more than `bytes_max`.
pub(super) fn read_merged_cells(
    file: &[u8],
    bytes_max: u64,
) -> io::Result<HashMap<String, Vec<Dimensions>>> {
    let mut archive = ZipArchive::new(Cursor::new(file)).ok();
    let Some(content) = archive
        .as_mut()
        .and_then(|archive| archive.by_name("content.xml").ok())
    else {
        return Ok(HashMap::new());
    };
    let mut size = CellMemoryBudget {
        bytes_max,
        ..CellMemoryBudget::default()
    };
    size.check_within_limit(content.size())?;
    let mut xml = Reader::from_reader(BufReader::new(content.take(bytes_max)));
    xml.config_mut().expand_empty_elements = true;
    let mut merges: HashMap<String, Vec<Dimensions>> = HashMap::new();
    let (mut buffer, mut sheet) = (Vec::new(), String::new());
    let (mut row, mut next_row, mut column) = (0_u32, 0_u32, 0_u32);
    loop {
        buffer.clear();
        let element = match xml.read_event_into(&mut buffer).map_err(io::Error::other)? {
            Event::Start(element) => element,
            Event::Text(text) => {
                size.charge_repeated_cell(text.len() as u64)?;
                continue;
            }
            Event::End(element) if element.name().0.ends_with("table-cell") => {
                size.copies = 0;
                continue;
            }
            Event::Eof => return Ok(merges),
            _ => continue,
        };
        match element.name().0 {
            "table:table" => {
                (sheet, next_row, size.width) =
                    (xml_attribute_value(&element, "table:name")?, 0, 0);
            }
            "text:s" => {
                size.charge_repeated_cell(xml_count_attribute(&element, "text:c")?.into())?;
            }
            "table:table-row" => {
                (row, column) = (next_row, 0);
                next_row = row
                    .saturating_add(xml_count_attribute(&element, "table:number-rows-repeated")?);
            }
            "table:table-cell" | "table:covered-table-cell" => {
                let rows = xml_count_attribute(&element, "table:number-rows-spanned")?;
                let after = column.saturating_add(xml_count_attribute(
                    &element,
                    "table:number-columns-repeated",
                )?);
                size.copies = u64::from(after - column) * u64::from(next_row - row);
                let value = xml_attribute_value(&element, "office:string-value")?;
                if !xml_attribute_value(&element, "office:value-type")?.is_empty() {
                    size.width = size.width.max(after.into());
                    size.charge_repeated_cell(CELL_OVERHEAD_BYTES + value.len() as u64)?;
                    size.check_within_limit(
                        (size.width * u64::from(next_row)).saturating_mul(CELL_OVERHEAD_BYTES),
                    )?;
                }
                if rows > 1 {
                    size.charge_repeated_cell(CELL_OVERHEAD_BYTES)?;
                    // Repeated cells are equal, and a sheet has at most 16,384 columns.
                    let cells = (column..after.min(1 << 14)).map(|column| Dimensions {
                        start: (row, column),
                        end: (row.saturating_add(rows - 1), column),
                    });
                    merges.entry(sheet.clone()).or_default().extend(cells);
                }
                column = after;
            }
            _ => {}
        }
    }
}

/// The value of an attribute; empty if it is absent.
fn xml_attribute_value(element: &BytesStart<'_>, name: &str) -> io::Result<String> {
    let Some(found) = element.try_get_attribute(name).map_err(io::Error::other)? else {
        return Ok(String::new());
    };
    let value = found.normalized_value(XmlVersion::Implicit1_0);
    Ok(value.map_err(io::Error::other)?.into_owned())
}

/// A count of rows or columns, which defaults to 1.
fn xml_count_attribute(element: &BytesStart<'_>, name: &str) -> io::Result<u32> {
    match xml_attribute_value(element, name)?.as_str() {
        "" => Ok(1),
        number => number.parse().map_err(io::Error::other),
    }
}
