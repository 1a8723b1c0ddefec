//! The first stage of an import: opens a file, passes it to the reader of its kind, and scans its raw content.

use std::cell::RefCell;
use std::io::{self, Cursor, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ctl_core::failure::CliError;
use ctl_core::input::text::{self, DecodingReader, ENCODING_GUESSED, unreadable};
use ctl_servers::source::{from_bytes, read_all, readable, to_bytes};

use super::free_text;
use super::input::workbook::{self, Workbook};
use super::parsed_row::ParsedRow;
use super::servers::ServerFileKind;
use super::systems::{self, SourceSystem};
use super::text_file::{
    BUFFER_BYTES, FreeTextMode, ReadOptions, RowSink, detect_last_octets, peek_first_bytes,
    read_text_file,
};
use crate::facts::origin::SourceLine;
use crate::facts::servers::ServerFacts;
use crate::grid::{HEADING_SEARCH_ROWS, ImportTable, TableSource};
use crate::guess::headings::find_table_start;
use crate::guess::side_by_side::separate_tables;
use crate::guess::tables::split_into_tables;
use crate::scanner::ScannedAddresses;

/// The advice for a file with addresses that cannot be imported as a table.
pub(crate) const FROM_TEXT_HINT: &str =
    "hint: if it is not a table, --from text reads its addresses";

/// The tables of some files, and what the scanner has found in the same files.
#[derive(Debug, Default)]
pub(crate) struct ScannedTables {
    pub(crate) grids: Vec<ImportTable>,
    pub(crate) scanned: Vec<ScannedAddresses>,
    pub(crate) servers: ServerFacts,
}

/// Reads a file. Rows that are streamed go to `each`; the tables are returned.
pub(crate) fn read_import_file(
    path: &Path,
    options: &ReadOptions,
    mut each: impl FnMut(SourceLine, ParsedRow) -> bool,
) -> Result<ScannedTables, CliError> {
    if let Some(SourceSystem::HostLocal { node }) = &options.from {
        systems::host_local::read_host_local_directory(path, node, |file, parsed| {
            each(SourceLine::new(&file, 0), parsed)
        })?;
        return Ok(ScannedTables::default());
    }
    let name: Arc<str> = text::named(path).into();
    if path != Path::new("-") && path.is_dir() {
        let reason = format!("{name} is a directory; name the files in it instead");
        return Err(CliError::File(reason));
    }
    let wrong = |error| unreadable(path, error);
    let mut each = |line, parsed| each(SourceLine::new(&name, line), parsed);
    let counted = CountingReader {
        source: text::open(path)?,
        read: Arc::clone(&options.bytes),
    };
    let (head, mut source) = peek_first_bytes(counted, BUFFER_BYTES).map_err(wrong)?;
    if workbook::has_workbook_signature(&head)
        && options.from.is_none()
        && options.text != FreeTextMode::Always
    {
        let book = Workbook::open(source).map_err(wrong)?;
        return read_workbook_sheets(&name, book, options, &mut each);
    }
    let (mut consumed, mut is_text) = (String::new(), options.text == FreeTextMode::Always);
    if let Some(kind) =
        ServerFileKind::detect(&from_bytes(&head)).filter(|_| options.from.is_none())
        && !(is_text && kind.counts_every_address())
    {
        consumed = read_all(&mut source).map_err(wrong)?;
        let mut grids = Vec::new();
        let decoded = options
            .encoding
            .map(|it| from_bytes(it.decode(&to_bytes(&consumed)).0.as_bytes()));
        match (
            kind.read(
                path,
                decoded.as_ref().unwrap_or(&consumed),
                &options.origins,
                &mut grids,
            ),
            options.text,
        ) {
            // `--from text` creates no pools.
            (Ok(facts), FreeTextMode::Always) if !facts.subnets.is_empty() => {}
            (Ok(mut servers), mode) => {
                if mode == FreeTextMode::Fallback && kind.counts_every_address() {
                    servers.count_mentions_as_sightings();
                }
                if servers.is_empty() {
                    servers
                        .remarks
                        .push(format!("{name}: it has no subnets or hosts"));
                }
                if !options.columns.is_empty() || !options.sheets.is_empty() {
                    servers.remarks.push(format!(
                        "{name}: it is not a table, so --column and --sheet do not apply to it"
                    ));
                }
                return Ok(ScannedTables {
                    grids,
                    servers,
                    ..ScannedTables::default()
                });
            }
            (Err(reason), FreeTextMode::Never) => return Err(CliError::File(readable(&reason))),
            (Err(reason), _) => {
                is_text = true;
                each(
                    0,
                    ParsedRow::Remark(format!("it is read as any text, because {reason}")),
                );
            }
        }
    }
    let source = Cursor::new(to_bytes(&consumed)).chain(source);
    let text = DecodingReader::with(source, options.encoding).map_err(wrong)?;
    let guessed = text.guessed();
    let tables = if is_text {
        read_free_text(path, text, &mut each)?
    } else {
        read_tables_and_scan_addresses(path, text, options, &mut each)?
    };
    if guessed.load(Ordering::Relaxed) {
        each(0, ParsedRow::Remark(ENCODING_GUESSED.to_owned()));
    }
    if !options.sheets.is_empty() {
        let remark = "it is not a workbook, so --sheet does not apply to it";
        each(0, ParsedRow::Remark(remark.to_owned()));
    }
    Ok(tables)
}

/// Reads a text, and scans it unless its rows are streamed.
fn read_tables_and_scan_addresses(
    path: &Path,
    source: impl Read,
    options: &ReadOptions,
    each: RowSink<'_>,
) -> Result<ScannedTables, CliError> {
    let name: Arc<str> = text::named(path).into();
    let copy = RefCell::new(Some(Vec::new()));
    let mut source = CopyingReader {
        source,
        copy: &copy,
    };
    let grids = read_text_file(path, &mut source, options, &mut |line, parsed| {
        if !matches!(parsed, ParsedRow::Remark(_)) {
            copy.take();
        }
        each(line, parsed)
    });
    let bytes = copy.take();
    let scanned = bytes
        .as_ref()
        .map(|bytes| ScannedAddresses::scan_text(&name, &String::from_utf8_lossy(bytes)));
    let has_addresses = scanned.as_ref().is_some_and(|file| !file.found.is_empty());
    match grids {
        Err(CliError::File(_)) if has_addresses && options.text == FreeTextMode::Fallback => {
            read_free_text(
                path,
                Cursor::new(bytes.unwrap_or_default()).chain(source),
                each,
            )
        }
        Err(CliError::File(reason)) if has_addresses && options.from.is_none() => {
            Err(CliError::File(format!("{reason}\n{FROM_TEXT_HINT}")))
        }
        grids => Ok(ScannedTables {
            grids: grids?,
            scanned: scanned.into_iter().collect(),
            ..ScannedTables::default()
        }),
    }
}

/// Reads a file with `--from text`.
fn read_free_text(
    path: &Path,
    source: impl Read,
    each: RowSink<'_>,
) -> Result<ScannedTables, CliError> {
    let (name, mut text): (Arc<str>, _) = (text::named(path).into(), String::new());
    let read = source
        .take(free_text::INPUT_BYTES_MAX as u64 + 4)
        .read_to_string(&mut text);
    let grid = read
        .and_then(|_| free_text::read_free_text(&name, &text))
        .map_err(|error| unreadable(path, error))?;
    if grid.len() == 0 {
        each(0, ParsedRow::Remark("it has no addresses".to_owned()));
    }
    for (number, line) in free_text::include_lines(&text) {
        each(
            0,
            ParsedRow::Remark(format!(
                "line {number} includes a file that is not read: {line}"
            )),
        );
    }
    Ok(ScannedTables {
        grids: vec![grid],
        scanned: vec![ScannedAddresses::scan_text(&name, &text)],
        ..ScannedTables::default()
    })
}

/// Reads the sheets of a workbook that have addresses.
fn read_workbook_sheets(
    name: &str,
    mut book: Workbook,
    options: &ReadOptions,
    each: RowSink<'_>,
) -> Result<ScannedTables, CliError> {
    let mut names = book.sheet_names();
    let is_same = |one: &str, other: &str| one.trim().to_lowercase() == other.trim().to_lowercase();
    let mut wanted = options.sheets.iter();
    if let Some(missing) = wanted.find(|wanted| !names.iter().any(|one| is_same(one, wanted))) {
        let names = names.join(", ");
        let reason = format!("{name} has no sheet {missing:?}. Its sheets are {names}");
        return Err(CliError::File(reason));
    }
    if !options.sheets.is_empty() {
        names.retain(|one| options.sheets.iter().any(|wanted| is_same(one, wanted)));
    }
    if book.has_notes {
        let remark = "its cell notes are not read: an address that only a note mentions stays free";
        each(0, ParsedRow::Remark(remark.to_owned()));
    }
    let (mut grids, mut scanned) = (Vec::new(), Vec::new());
    for sheet in names {
        let file: Arc<str> = format!("{name}, sheet {sheet}").into();
        let wrong = |error| CliError::File(format!("{file}: {error}"));
        let mut rows = book.read_sheet_rows(&sheet).map_err(wrong)?;
        let cells = rows
            .iter()
            .flat_map(|row| row.cells.iter().map(|cell| (row.line, cell)));
        scanned.push(ScannedAddresses::scan_cells(&file, cells));
        let head = &rows[..rows.len().min(HEADING_SEARCH_ROWS)];
        if let Some(mut octets) =
            detect_last_octets(&sheet, head, &options.columns).map_err(wrong)?
        {
            for row in &mut rows {
                octets.complete_addresses(row);
            }
        }
        // No delimiter can have moved a cell here, so a cell without a heading is in a column of its own.
        let width = rows.iter().map(|row| row.cells.len()).max();
        let start = find_table_start(
            &rows[..rows.len().min(HEADING_SEARCH_ROWS)],
            &options.columns,
        );
        let rows = rows.into_iter().map(|mut row| {
            row.cells.resize(width.unwrap_or_default(), String::new());
            Ok(row)
        });
        let found = split_into_tables(&file, start, rows, &options.columns).map_err(wrong)?;
        if start.is_none() {
            let remark = format!("sheet {sheet} has no column of addresses");
            each(0, ParsedRow::Remark(remark));
        }
        grids.extend(separate_tables(found, &options.columns).map_err(wrong)?);
    }
    if grids.iter().all(|grid| grid.origin == TableSource::Title) {
        let reason = format!("{name} has no sheet with a column of addresses");
        return Err(CliError::File(reason));
    }
    Ok(ScannedTables {
        grids,
        scanned,
        ..ScannedTables::default()
    })
}

/// Keeps a copy of all that is read, until the copy is taken.
struct CopyingReader<'a, R> {
    source: R,
    copy: &'a RefCell<Option<Vec<u8>>>,
}

impl<R: Read> Read for CopyingReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        if let Some(copy) = &mut *self.copy.borrow_mut() {
            copy.extend_from_slice(&buffer[..count]);
        }
        Ok(count)
    }
}

/// Counts the bytes read, for the progress bar.
struct CountingReader<R> {
    source: R,
    read: Arc<AtomicU64>,
}

impl<R: Read> Read for CountingReader<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.source.read(buffer)?;
        let more = u64::try_from(count).unwrap_or_default();
        self.read.fetch_add(more, Ordering::Relaxed);
        Ok(count)
    }
}
