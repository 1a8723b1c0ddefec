//! Finds the merged cells of an OpenDocument spreadsheet, which `calamine` does not report, and checks its size
//! before `calamine` expands the repeated cells.

use std::collections::HashMap;
use std::io::{self, BufReader, Read};

use calamine::Dimensions;
use quick_xml::events::{BytesStart, Event};
use quick_xml::{Reader, XmlVersion};

use crate::grid::CellBudget;

/// Reads `content.xml`, and returns the cells that span several rows, by sheet name.
pub(super) fn read_merged_cells(
    content: impl Read,
) -> io::Result<HashMap<String, Vec<Dimensions>>> {
    let mut xml = Reader::from_reader(BufReader::new(content));
    xml.config_mut().expand_empty_elements = true;
    let mut merges: HashMap<String, Vec<Dimensions>> = HashMap::new();
    let (mut buffer, mut sheet, mut budget) = (Vec::new(), String::new(), CellBudget::default());
    let (mut row, mut next_row, mut column) = (0_u32, 0_u32, 0_u32);
    // Track what `calamine` will store: the `width` and `area` of the sheet's rectangle up to its last value, and the
    // number of `copies` of the current cell.
    let (mut width, mut area, mut copies) = (0, 0, 0);
    loop {
        buffer.clear();
        let element = match xml.read_event_into(&mut buffer).map_err(io::Error::other)? {
            Event::Start(element) => element,
            Event::Eof => return Ok(merges),
            Event::End(element) if element.name().0.ends_with("table-cell") => {
                copies = 0;
                continue;
            }
            Event::Text(text) if copies > 0 => {
                budget.add_text(text.len(), copies)?;
                continue;
            }
            // Count any other event as one character of text: an entity, or the end of a paragraph, tab or line break.
            _ => {
                budget.add_text(1, copies)?;
                continue;
            }
        };
        let count = |name| xml_count_attribute(&element, name);
        match element.name().0 {
            "table:table" => {
                sheet = xml_attribute_value(&element, "table:name")?;
                (next_row, width, area) = (0, 0, 0);
            }
            "text:s" => budget.add_text(count("text:c")? as usize, copies)?,
            "table:table-row" => {
                (row, column) = (next_row, 0);
                next_row = row.saturating_add(count("table:number-rows-repeated")?);
            }
            "table:table-cell" | "table:covered-table-cell" => {
                let columns = count("table:number-columns-repeated")?;
                let after = column.saturating_add(columns);
                if let Some(bytes) = value_bytes(&element) {
                    width = width.max(after as usize);
                    let grown = width.saturating_mul(next_row as usize);
                    budget.add_cells(grown - area)?;
                    (area, copies) = (grown, columns as usize * (next_row - row) as usize);
                    budget.add_text(bytes, copies)?;
                }
                if let rows @ 2.. = count("table:number-rows-spanned")? {
                    budget.add_cells(columns as usize)?;
                    let cells = (column..after).map(|column| Dimensions {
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

/// The length of the value and formula in a cell's attributes. `None` if the cell is empty.
fn value_bytes(cell: &BytesStart<'_>) -> Option<usize> {
    let lengths = cell.attributes().flatten().filter_map(|it| match it.key.0 {
        "office:value-type" => Some(0),
        name => (name.ends_with("value") || name == "table:formula").then_some(it.value.len()),
    });
    lengths.reduce(usize::saturating_add)
}

/// The value of an attribute; empty if it is absent.
fn xml_attribute_value(element: &BytesStart<'_>, name: &str) -> io::Result<String> {
    let Some(found) = element.try_get_attribute(name).map_err(io::Error::other)? else {
        return Ok(String::new());
    };
    let value = found.normalized_value(XmlVersion::Implicit1_0);
    Ok(value.map_err(io::Error::other)?.into_owned())
}

/// Reads an attribute that counts rows, columns or spaces. The result is 1 if the attribute is absent or 0.
fn xml_count_attribute(element: &BytesStart<'_>, name: &str) -> io::Result<u32> {
    match xml_attribute_value(element, name)?.as_str() {
        "" => Ok(1),
        number => Ok(number.parse::<u32>().map_err(io::Error::other)?.max(1)),
    }
}
