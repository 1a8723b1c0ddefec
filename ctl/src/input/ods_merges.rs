//! Finds the merged cells of an OpenDocument spreadsheet, which `calamine` does not report.

use std::collections::HashMap;
use std::io::{self, BufReader, Cursor};

use calamine::Dimensions;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};
use zip::ZipArchive;

/// The cells that span several rows, by sheet name.
pub(super) fn read(file: &[u8]) -> io::Result<HashMap<String, Vec<Dimensions>>> {
    let mut archive = ZipArchive::new(Cursor::new(file))?;
    let mut xml = Reader::from_reader(BufReader::new(archive.by_name("content.xml")?));
    xml.config_mut().expand_empty_elements = true;
    let mut merges: HashMap<String, Vec<Dimensions>> = HashMap::new();
    let (mut buffer, mut sheet) = (Vec::new(), String::new());
    let (mut row, mut next_row, mut column) = (0_u32, 0_u32, 0_u32);
    loop {
        buffer.clear();
        let element = match xml.read_event_into(&mut buffer).map_err(io::Error::other)? {
            Event::Start(element) => element,
            Event::Eof => return Ok(merges),
            _ => continue,
        };
        match element.name().0 {
            "table:table" => (sheet, next_row) = (attribute(&element, "table:name")?, 0),
            "table:table-row" => {
                (row, column) = (next_row, 0);
                next_row = row.saturating_add(count(&element, "table:number-rows-repeated")?);
            }
            "table:table-cell" | "table:covered-table-cell" => {
                let rows = count(&element, "table:number-rows-spanned")?;
                let after =
                    column.saturating_add(count(&element, "table:number-columns-repeated")?);
                if rows > 1 {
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
fn attribute(element: &BytesStart<'_>, name: &str) -> io::Result<String> {
    let Some(found) = element.try_get_attribute(name).map_err(io::Error::other)? else {
        return Ok(String::new());
    };
    let value = found.normalized_value(XmlVersion::Implicit1_0);
    Ok(value.map_err(io::Error::other)?.into_owned())
}

/// A count of rows or columns, which defaults to 1.
fn count(element: &BytesStart<'_>, name: &str) -> io::Result<u32> {
    match attribute(element, name)?.as_str() {
        "" => Ok(1),
        number => number.parse().map_err(io::Error::other),
    }
}
