//! The first stage of an import: opens a file, passes it to the reader of its kind, and scans its raw content.

use std::cell::RefCell;
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ctl_core::failure::CliError;
use ctl_core::input::text::{self, DecodingReader, guess_encoding, note_on_guess, unreadable};
use ctl_servers::source::{from_bytes, read_all, read_file, readable, to_bytes};
use encoding_rs::UTF_8;

use super::free_text;
use super::input::workbook::{self, Workbook};
use super::options::{FreeTextMode, ReadOptions, RowSink};
use super::parsed_row::ParsedRow;
use super::servers::{self, ServerFileKind};
use super::systems::{self, SourceSystem};
use super::tables::{FileCells, ReadSheet, is_same_sheet};
use super::text_file::{BUFFER_BYTES, peek_first_bytes, read_text_file};
use crate::facts::origin::SourceLine;
use crate::facts::servers::ServerFacts;
use crate::grid::check_row_limit;
use crate::mapping::network::{TableNetwork, is_partial_address};
use crate::mapping::sheet::Sheet;
use crate::scanner::ScannedAddresses;

/// The advice for a file with addresses that cannot be imported as a table.
pub(crate) const FROM_TEXT_HINT: &str =
    "hint: if it is not a table, --from text reads its addresses";

const ENCODING_ADVICE: &str = "save it as UTF-8, or name its encoding with --encoding";

/// The result of reading one file: its cells, the addresses that the scanner found in it, and the facts of a DNS or
/// DHCP server's file.
#[derive(Debug, Default)]
pub(crate) struct ScannedTables {
    pub(crate) cells: FileCells,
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
        return read_workbook_sheets(path, book, options, &mut each);
    }
    let (mut consumed, mut is_text) = (String::new(), options.text == FreeTextMode::Always);
    if let Some(kind) = ServerFileKind::detect(&from_bytes(&head))
        .filter(|_| options.from.is_none() && !options.maps_rows_of(path))
        && !(is_text && kind.counts_every_address())
    {
        consumed = read_all(&mut source).map_err(wrong)?;
        let mut grids = Vec::new();
        let (text, note) = recode_server_file(&consumed, options);
        match (
            kind.read(path, &text, &options.origins, &mut grids),
            options.text,
        ) {
            // `--from text` creates no pools, so discard facts with subnets, and read the file as free text below.
            (Ok(facts), FreeTextMode::Always) if !facts.subnets.is_empty() => {}
            (Ok(mut facts), _) => {
                facts
                    .remarks
                    .extend(note.map(|note| format!("{name}: {note}")));
                return Ok(ScannedTables {
                    cells: grids.into(),
                    servers: complete_server_facts(facts, kind, &name, options),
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
    let mut text = DecodingReader::new(source, options.encoding, ENCODING_ADVICE);
    let tables = if is_text {
        read_free_text(path, &mut text, &mut each)?
    } else {
        read_tables_and_scan_addresses(path, &mut text, options, &mut each)?
    };
    if let Some(note) = text.guess_note() {
        each(0, ParsedRow::Remark(note));
    }
    if !options.sheets.is_empty() {
        let remark = "it is not a workbook, so --sheet does not apply to it";
        each(0, ParsedRow::Remark(remark.to_owned()));
    }
    Ok(tables)
}

/// If several of the `files` configure dnsmasq, removes those files, and reads them together. One file may have the domain or the
/// options for the hosts and ranges of another.
pub(crate) fn take_dnsmasq_files(
    files: &mut Vec<PathBuf>,
    options: &ReadOptions,
) -> Result<ServerFacts, CliError> {
    let (mut paths, mut has_typical_file) = (Vec::new(), false);
    // Inspect only regular files, because a pipe can be read only once. Ignore an error here: the file's own reader
    // reports it later.
    for path in files
        .iter()
        .filter(|it| it.is_file() && !options.maps_rows_of(it))
    {
        let head = File::open(path).and_then(|it| read_all(it.take(BUFFER_BYTES as u64)));
        let head = head.unwrap_or_default();
        match ServerFileKind::detect(&head) {
            Some(ServerFileKind::Dnsmasq) => has_typical_file = true,
            None if servers::has_only_directives(&head) => {}
            _ => continue,
        }
        paths.push(path.clone());
    }
    let is_detected = options.from.is_none() && options.text != FreeTextMode::Always;
    if !is_detected || !has_typical_file || paths.len() < 2 {
        return Ok(ServerFacts::default());
    }
    let (mut texts, mut notes) = (Vec::new(), Vec::new());
    for path in &paths {
        let text = read_file(path).map_err(CliError::File)?;
        let (text, note) = recode_server_file(&text, options);
        texts.push(text);
        notes.extend(note.map(|note| format!("{}: {note}", path.display())));
    }
    let contents = paths
        .iter()
        .zip(&texts)
        .map(|(path, text)| (path.as_path(), text.as_str()));
    match servers::read_dnsmasq_files(&contents.collect::<Vec<_>>()) {
        Ok(mut facts) => {
            facts.remarks.extend(notes);
            files.retain(|it| !paths.contains(it));
            let name = text::named(&paths[0]);
            Ok(complete_server_facts(
                facts,
                ServerFileKind::Dnsmasq,
                &name,
                options,
            ))
        }
        // For `compare`, ignore the error. Each file is then read separately, and the faulty file as free text.
        Err(_) if options.text == FreeTextMode::Fallback => Ok(ServerFacts::default()),
        Err(reason) => Err(CliError::File(readable(&reason))),
    }
}

/// Converts a server's file to UTF-8. Both the input and the result are byte text, with one `char` per byte. Also returns
/// the note about a guessed encoding.
fn recode_server_file(text: &str, options: &ReadOptions) -> (String, Option<String>) {
    let bytes = to_bytes(text);
    let encoding = options.encoding.unwrap_or_else(|| guess_encoding(&bytes));
    let line = text::leading_utf8_lines(&bytes) + 1;
    let note =
        note_on_guess(encoding, line, ENCODING_ADVICE).filter(|_| options.encoding.is_none());
    // A server accepts a stray byte in a file in UTF-8, so that byte is decoded only where it is shown.
    if encoding == UTF_8 {
        return (text.to_owned(), note);
    }
    (from_bytes(encoding.decode(&bytes).0.as_bytes()), note)
}

/// Adds the sightings that `compare` needs, and the remarks about the file `name` as a whole.
fn complete_server_facts(
    mut facts: ServerFacts,
    kind: ServerFileKind,
    name: &str,
    options: &ReadOptions,
) -> ServerFacts {
    if options.text == FreeTextMode::Fallback && kind.counts_every_address() {
        facts.count_mentions_as_sightings();
    }
    if facts.is_empty() {
        facts
            .remarks
            .push(format!("{name}: it has no subnets or hosts"));
    }
    if !options.columns.is_empty() || !options.sheets.is_empty() {
        facts.remarks.push(format!(
            "{name}: it is not a table, so --column and --sheet do not apply to it"
        ));
    }
    facts
}

/// Reads the tables of a text file. Unless the file's rows are streamed, it also scans the raw text for addresses.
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
    let cells = read_text_file(path, &mut source, options, &mut |line, parsed| {
        if !matches!(parsed, ParsedRow::Remark(_)) {
            copy.take();
        }
        each(line, parsed)
    });
    let bytes = copy.take();
    let scanned = bytes
        .as_ref()
        .map(|bytes| ScannedAddresses::scan_text(&name, &String::from_utf8_lossy(bytes)));
    let has_addresses = options.mapping_of(path).is_empty()
        && scanned.as_ref().is_some_and(|file| !file.found.is_empty());
    match cells {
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
        cells => Ok(ScannedTables {
            cells: cells?,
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
        cells: vec![grid].into(),
        scanned: vec![ScannedAddresses::scan_text(&name, &text)],
        servers: servers::unread_relative_ranges(Path::new(&*name), &text),
    })
}

/// Reads the chosen sheets of a workbook, and scans their cells for addresses.
fn read_workbook_sheets(
    path: &Path,
    mut book: Workbook,
    options: &ReadOptions,
    each: RowSink<'_>,
) -> Result<ScannedTables, CliError> {
    let (name, is_mapped) = (text::named(path), !options.mapping_of(path).is_empty());
    let names = choose_sheets(path, book.sheet_names(), options, each)?;
    if book.has_notes {
        let remark = "its cell notes are not read: an address that only a note mentions stays free";
        each(0, ParsedRow::Remark(remark.to_owned()));
    }
    let (mut sheets, mut scanned) = (Vec::new(), Vec::new());
    for title in names {
        let file: Arc<str> = format!("{name}, sheet {title}").into();
        let wrong = |error| CliError::File(format!("{file}: {error}"));
        let rows = book.read_sheet_rows(&title).map_err(wrong)?;
        let cells = rows
            .iter()
            .flat_map(|row| row.cells.iter().map(|cell| (row.line, cell)));
        scanned.push(ScannedAddresses::scan_cells(&file, cells));
        let has_octets = TableNetwork::in_text(&title).is_some()
            && rows
                .iter()
                .flat_map(|it| &it.cells)
                .any(|it| is_partial_address(it));
        check_row_limit(rows.len().saturating_sub(1)).map_err(wrong)?;
        let mut sheet = Sheet {
            is_in_workbook: true,
            ..Sheet::new(&file, &title)
        };
        // Pad all rows to the same width. In a workbook, no stray delimiter can have shifted a cell, so a cell without
        // a heading is in a column of its own.
        let width = rows.iter().map(|row| row.cells.len()).max();
        for mut row in rows {
            row.cells.resize(width.unwrap_or_default(), String::new());
            sheet.rows.push(row.line, &row.cells);
        }
        let mut sheet = ReadSheet::new(sheet, path, options);
        if !is_mapped && !sheet.has_tables() {
            let reason = format!("{file} is named after a network, but has no column of addresses");
            sheet.stop = has_octets.then(|| options.postpone(reason)).transpose()?;
            each(
                0,
                ParsedRow::Remark(format!("sheet {title} has no column of addresses")),
            );
        }
        sheets.push(sheet);
    }
    if !is_mapped && !sheets.iter().any(ReadSheet::has_tables) {
        let reason = options.postpone(format!("{name} has no sheet with a column of addresses"))?;
        for sheet in &mut sheets {
            sheet.stop = Some(reason.clone());
        }
    }
    Ok(ScannedTables {
        cells: FileCells {
            sheets,
            lists: Vec::new(),
        },
        scanned,
        ..ScannedTables::default()
    })
}

/// Returns the names of the sheets to read: those that `--sheet` or the mapping names, or all sheets if neither is
/// given.
fn choose_sheets(
    path: &Path,
    names: Vec<String>,
    options: &ReadOptions,
    each: RowSink<'_>,
) -> Result<Vec<String>, CliError> {
    let (file, mapping) = (text::named(path), options.mapping_of(path));
    let mapped = mapping
        .iter()
        .filter(|it| !it.is_skipped && !it.columns.is_empty())
        .map(|it| (it.sheet.as_deref(), Some(it)));
    let wanted: Vec<_> = options
        .sheets
        .iter()
        .map(|it| (Some(it.as_str()), None))
        .chain(mapped)
        .collect();
    if let Some((missing, table)) = wanted
        .iter()
        .find(|(wanted, _)| !names.iter().any(|it| is_same_sheet(Some(it), *wanted)))
    {
        let what = missing.map_or(
            "is a workbook, so the table needs the key sheet".to_owned(),
            |it| format!("has no sheet {it:?}"),
        );
        let reason = format!("{file} {what}. Its sheets are {}", names.join(", "));
        return Err(table
            .map(|it| it.error(&file, 0, &reason))
            .unwrap_or(CliError::File(reason)));
    }
    if wanted.is_empty() && mapping.is_empty() {
        return Ok(names);
    }
    let (chosen, others): (Vec<_>, Vec<_>) = names.into_iter().partition(|it| {
        let is_new = !mapping.is_empty()
            && !mapping
                .iter()
                .any(|table| is_same_sheet(Some(it), table.sheet.as_deref()));
        (is_new && options.checks_all_sheets)
            || wanted
                .iter()
                .any(|(wanted, _)| is_same_sheet(Some(it), *wanted))
    });
    if !mapping.is_empty() && !others.is_empty() {
        each(
            0,
            ParsedRow::Remark(format!(
                "sheets left out by the mapping: {}",
                others.join(", ")
            )),
        );
    }
    Ok(chosen)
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
