//! Reads the sheets of Excel and OpenDocument workbooks as rows of text.

use std::collections::HashMap;
use std::io::{self, Cursor, Read};
use std::sync::Arc;

use calamine::{
    Data, DataRef, Dimensions, Reader, Sheets, Xls, XlsError, XlsOptions,
    open_workbook_auto_from_rs,
};
use zip::ZipArchive;

use super::ods_merges::read_merged_cells;
use super::xls_size::check_xls_size;
use crate::grid::{CELLS_MAX, CellBudget, InputRow, invalid_file_error, too_many_cells_error};

/// The maximum size of a workbook, both as a file and unpacked.
const WORKBOOK_BYTES_MAX: u64 = 256 << 20;
/// The first bytes of a compound file, which is the container of the `.xls` format.
const COMPOUND_FILE_SIGNATURE: &[u8] = b"\xd0\xcf\x11\xe0";
/// The maximum number of columns in a sheet, which is also the limit of spreadsheet programs. It bounds the work,
/// because every column up to the last cell is classified.
const COLUMNS_MAX: usize = 16_384;

/// Whether these first bytes are those of a ZIP archive or a compound file, as in all workbooks.
pub(crate) fn has_workbook_signature(head: &[u8]) -> bool {
    head.starts_with(b"PK\x03\x04") || head.starts_with(COMPOUND_FILE_SIGNATURE)
}

/// An open workbook.
pub(crate) struct Workbook {
    sheets: Sheets<Cursor<Arc<[u8]>>>,
    /// The merged cells of an OpenDocument file, by sheet name.
    ods_merges: HashMap<String, Vec<Dimensions>>,
    /// Counts the cells and text of all sheets read so far against the size limits.
    budget: CellBudget,
    /// Whether the file is an `.xlsx` or `.xlsb` file with cell notes, which are not read.
    pub(crate) has_notes: bool,
}

/// Collects the cells of one sheet into rows.
#[derive(Debug)]
struct SheetRowsBuilder<'a> {
    rows: Vec<InputRow>,
    /// The number of cells in the longest row. All rows are padded to that width later.
    width: usize,
    budget: &'a mut CellBudget,
}

impl Workbook {
    pub(crate) fn open(source: impl Read) -> io::Result<Self> {
        let mut bytes = Vec::new();
        source
            .take(WORKBOOK_BYTES_MAX + 1)
            .read_to_end(&mut bytes)?;
        check_workbook_size(bytes.len() as u64)?;
        let bytes: Arc<[u8]> = bytes.into();
        let (file, mut ods_merges) = (Cursor::new(Arc::clone(&bytes)), HashMap::new());
        let sheets = if bytes.starts_with(COMPOUND_FILE_SIGNATURE) {
            check_xls_size(&bytes)?;
            let mut options = XlsOptions::default();
            options.max_cells = CELLS_MAX;
            match Xls::new_with_options(file, options) {
                Err(XlsError::CellLimitExceeded { .. }) => return Err(too_many_cells_error()),
                book => Sheets::Xls(book.map_err(unreadable_error)?),
            }
        } else {
            let mut archive = ZipArchive::new(file.clone()).map_err(unreadable_error)?;
            // Limit the sum of the declared unpacked sizes. A false size cannot evade the limit, because `zip` refuses
            // to read a member beyond its declared size.
            let members = (0..archive.len()).flat_map(|index| archive.by_index_data(index));
            check_workbook_size(members.map(|it| it.size()).fold(0, u64::saturating_add))?;
            if let Ok(content) = archive.by_name("content.xml") {
                ods_merges = read_merged_cells(content)?;
            }
            open_workbook_auto_from_rs(file).map_err(unreadable_error)?
        };
        // Detect cell notes by searching the raw bytes for their file name, which a ZIP archive stores uncompressed.
        let has_notes = memchr::memmem::find(&bytes, b"xl/comments").is_some();
        Ok(Self {
            sheets,
            ods_merges,
            budget: CellBudget::default(),
            has_notes,
        })
    }

    /// The names of the sheets that have cells, hidden ones included.
    pub(crate) fn sheet_names(&self) -> Vec<String> {
        let sheets = self.sheets.sheets_metadata().iter();
        let sheets = sheets.filter(|sheet| sheet.typ == calamine::SheetType::WorkSheet);
        sheets.map(|sheet| sheet.name.clone()).collect()
    }

    /// The rows of a sheet that are not blank. A formula gives the result that was saved with it.
    pub(crate) fn read_sheet_rows(&mut self, name: &str) -> io::Result<Vec<InputRow>> {
        let mut collected = SheetRowsBuilder {
            rows: Vec::new(),
            width: 0,
            budget: &mut self.budget,
        };
        // Read `.xlsx` and `.xlsb` sheets cell by cell. A `calamine::Range` would allocate every cell up to the last,
        // which may be far from all others.
        if let Sheets::Xlsx(book) = &mut self.sheets {
            let mut cells = book
                .worksheet_cells_reader(name)
                .map_err(invalid_file_error)?;
            let (mut uncomputed, mut has_results) = (Vec::new(), false);
            while let Some(cell) = cells.next_cell_with_formula().map_err(invalid_file_error)? {
                let (row, column) = cell.pos;
                if let Some(formula) = &cell.formula {
                    // Detect formulas that were never computed. Libraries that cannot compute a formula save no result,
                    // or save 0 even if the result is text.
                    let is_zero =
                        cell.value == DataRef::Float(0.0) || cell.value == DataRef::Int(0);
                    let is_text = formula.contains('&') || formula.contains("CONCAT");
                    has_results |= !is_zero && cell.value != DataRef::Empty;
                    if uncomputed.len() < 5
                        && (cell.value == DataRef::Empty || (is_zero && is_text))
                    {
                        uncomputed.push(a1_cell_reference(row, column));
                    }
                }
                collected.add_cell(row.into(), column as usize, &cell.value.into())?;
            }
            if !uncomputed.is_empty() && !has_results {
                return Err(invalid_file_error(format!(
                    "its formulas were saved without results, as in {}: open it in a spreadsheet program and save it",
                    uncomputed.join(", ")
                )));
            }
        } else if let Sheets::Xlsb(book) = &mut self.sheets {
            let mut cells = book
                .worksheet_cells_reader(name)
                .map_err(invalid_file_error)?;
            while let Some(cell) = cells.next_cell().map_err(invalid_file_error)? {
                let (row, column) = cell.get_position();
                collected.add_cell(
                    row.into(),
                    column as usize,
                    &cell.get_value().clone().into(),
                )?;
            }
        } else {
            let range = self
                .sheets
                .worksheet_range(name)
                .map_err(invalid_file_error)?;
            let (top, left) = range.start().unwrap_or_default();
            for (row, column, value) in range.used_cells() {
                collected.add_cell(u64::from(top) + row as u64, left as usize + column, value)?;
            }
        }
        let merged = match &mut self.sheets {
            Sheets::Xlsx(book) => book
                .merge_cells_by_sheet_name(name)
                .map_err(invalid_file_error)?,
            Sheets::Xls(book) => book
                .merge_cells_by_sheet_name(name)
                .map_err(invalid_file_error)?,
            Sheets::Xlsb(book) => book
                .merge_cells_by_sheet_name(name)
                .map_err(invalid_file_error)?,
            Sheets::Ods(_) => self.ods_merges.remove(name).unwrap_or_default(),
        };
        for cells in merged {
            collected.fill_merged_cell_down(cells)?;
        }
        Ok(collected.rows)
    }
}

impl SheetRowsBuilder<'_> {
    /// Stores a value as the text of the cell at `row` and `column`, which count from 0. An empty value is ignored.
    fn add_cell(&mut self, row: u64, column: usize, value: &Data) -> io::Result<()> {
        let text = match value {
            Data::DateTime(time) if !time.is_duration() => {
                let (year, month, day, ..) = time.to_ymd_hms_milli();
                format!("{year}-{month:02}-{day:02}")
            }
            other => other.to_string().trim().to_owned(),
        };
        if text.is_empty() {
            return Ok(());
        }
        let line = row + 1;
        if column >= COLUMNS_MAX {
            return Err(invalid_file_error(format!(
                "it is damaged: row {line} has more than {COLUMNS_MAX} columns"
            )));
        }
        let cells_before = self.rows.len() * self.width;
        if self.rows.last().is_none_or(|last| last.line != line) {
            let cells = Vec::new();
            self.rows.push(InputRow { line, cells });
        }
        self.width = self.width.max(column + 1);
        self.budget
            .add_cells(self.rows.len() * self.width - cells_before)?;
        self.set_cell(self.rows.len() - 1, column, text)
    }

    /// Copies the text of a merged cell into each further row that the cell spans.
    fn fill_merged_cell_down(&mut self, merged: Dimensions) -> io::Result<()> {
        let after = |row: u32| {
            self.rows
                .partition_point(|one| one.line <= u64::from(row) + 1)
        };
        let (below, column) = (
            after(merged.start.0)..after(merged.end.0),
            merged.start.1 as usize,
        );
        let top = self.rows[..below.start]
            .last()
            .filter(|top| top.line == u64::from(merged.start.0) + 1);
        let Some(text) = top.and_then(|top| top.cells.get(column)).cloned() else {
            return Ok(());
        };
        for row in below {
            self.set_cell(row, column, text.clone())?;
        }
        Ok(())
    }

    fn set_cell(&mut self, row: usize, column: usize, text: String) -> io::Result<()> {
        // Count at least one byte even for an empty text, so that overlapping merged cells cannot take unlimited time.
        self.budget.add_text(text.len().max(1), 1)?;
        let cells = &mut self.rows[row].cells;
        cells.resize(cells.len().max(column + 1), String::new());
        cells[column] = text;
        Ok(())
    }
}

/// Formats a zero-based position as a spreadsheet reference, such as `D3` for row 2 and column 3.
fn a1_cell_reference(row: u32, column: u32) -> String {
    let columns = std::iter::successors(Some(column), |column| (column / 26).checked_sub(1));
    let letters: Vec<char> = columns
        .filter_map(|column| char::from_u32(u32::from('A') + column % 26))
        .collect();
    format!("{}{}", letters.iter().rev().collect::<String>(), row + 1)
}

fn check_workbook_size(bytes: u64) -> io::Result<()> {
    let reason = "unpacked, the workbook exceeds the limit of 256 MiB: save its sheets as CSV";
    (bytes <= WORKBOOK_BYTES_MAX)
        .then_some(())
        .ok_or_else(|| invalid_file_error(reason))
}

/// Returns a general "not a readable workbook" error. The library's own error is dropped, because it describes only the
/// last format that the library tried.
fn unreadable_error<E>(_: E) -> io::Error {
    invalid_file_error(
        "it is not a readable workbook: it is damaged, has a password, or is another kind of archive",
    )
}
