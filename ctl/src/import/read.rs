//! The first stage of an import: detects the format of a file and reads it.
//!
//! ipamd's own formats and those of `--from` are passed on row by row. All others become tables.

use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use allocator::name::Name;
use encoding_rs::Encoding;
use serde_json::{Map, Value};

use super::formats::{self, objects::Objects};
use super::grid::{self, Grid, Origin};
use super::headings::{self, Start};
use super::native_format;
use super::octets::Octets;
use super::parsed_row::{ALLOCATIONS_SAY_LESS, ParsedRow, held};
use super::step::RowRef;
use super::systems::{self, SourceSystem};
use crate::failure::Failure;
use crate::input::table::{HEAD_ROWS, Row, Table};
use crate::input::text::{self, GUESSED, Text, unreadable};
use crate::input::workbook::{self, Workbook};
use crate::input::{documents, json};
use crate::manifest::of_another;

/// Bytes that are read at once, and from which the format is recognized.
const BUFFER_BYTES: usize = 1 << 16;

/// The options for reading files.
#[derive(Debug)]
pub(super) struct ReadOptions {
    pub(super) from: Option<SourceSystem>,
    /// The tenant of the imported claims.
    pub(super) tenant: Name,
    /// The headings of `--column`, with their fields.
    pub(super) columns: Vec<(String, String)>,
    pub(super) encoding: Option<&'static Encoding>,
    /// The sheets of `--sheet`; all if there are none.
    pub(super) sheets: Vec<String>,
    /// Counts the bytes that were read.
    pub(super) bytes: Arc<AtomicU64>,
}

/// Takes a row, and returns whether more are wanted.
type Each<'a> = &'a mut dyn FnMut(u64, ParsedRow) -> bool;

/// Reads a file. Rows that are streamed go to `each`; the tables are returned.
pub(super) fn read(
    path: &Path,
    reading: &ReadOptions,
    mut each: impl FnMut(RowRef, ParsedRow) -> bool,
) -> Result<Vec<Grid>, Failure> {
    if let Some(SourceSystem::HostLocal { node }) = &reading.from {
        systems::host_local::read(path, node, |file, parsed| {
            each(RowRef::new(&file, 0), parsed)
        })?;
        return Ok(Vec::new());
    }
    let name: Arc<str> = text::named(path).into();
    if path != Path::new("-") && path.is_dir() {
        let reason = format!("{name} is a directory; name the files in it instead");
        return Err(Failure::File(reason));
    }
    let wrong = |error| unreadable(path, error);
    let mut each = |line, parsed| each(RowRef::new(&name, line), parsed);
    let counted = CountingReader {
        source: text::open(path)?,
        read: Arc::clone(&reading.bytes),
    };
    let (head, source) = peek(counted, 4).map_err(wrong)?;
    if workbook::begins(&head) && reading.from.is_none() {
        let book = Workbook::open(source).map_err(wrong)?;
        return sheets(&name, book, reading, &mut each);
    }
    let text = Text::with(source, reading.encoding).map_err(wrong)?;
    let guessed = text.guessed();
    let grids = one(path, text, reading, &mut each)?;
    if guessed.load(Ordering::Relaxed) {
        each(0, ParsedRow::Remark(GUESSED.to_owned()));
    }
    if !reading.sheets.is_empty() {
        let remark = "it is not a workbook, so --sheet does not apply to it";
        each(0, ParsedRow::Remark(remark.to_owned()));
    }
    Ok(grids)
}

/// The first bytes of a source, and the whole source again.
fn peek(mut source: impl Read, count: usize) -> io::Result<(Vec<u8>, impl Read)> {
    let mut head = Vec::new();
    source.by_ref().take(count as u64).read_to_end(&mut head)?;
    Ok((head.clone(), Cursor::new(head).chain(source)))
}

/// Reads the sheets of a workbook that have addresses.
fn sheets(
    name: &str,
    mut book: Workbook,
    reading: &ReadOptions,
    each: Each<'_>,
) -> Result<Vec<Grid>, Failure> {
    let mut names = book.names();
    let is_same = |one: &str, other: &str| one.trim().to_lowercase() == other.trim().to_lowercase();
    let mut wanted = reading.sheets.iter();
    if let Some(missing) = wanted.find(|wanted| !names.iter().any(|one| is_same(one, wanted))) {
        let names = names.join(", ");
        let reason = format!("{name} has no sheet {missing:?}. Its sheets are {names}");
        return Err(Failure::File(reason));
    }
    if !reading.sheets.is_empty() {
        names.retain(|one| reading.sheets.iter().any(|wanted| is_same(one, wanted)));
    }
    if book.has_notes {
        let remark = "its cell notes are not read: an address that only a note mentions stays free";
        each(0, ParsedRow::Remark(remark.to_owned()));
    }
    let mut grids = Vec::new();
    for sheet in names {
        let file: Arc<str> = format!("{name}, sheet {sheet}").into();
        let wrong = |error| Failure::File(format!("{file}: {error}"));
        let mut rows = book.rows(&sheet).map_err(wrong)?;
        let head = &rows[..rows.len().min(HEAD_ROWS)];
        if let Some(mut octets) = Octets::find(&sheet, head, &reading.columns).map_err(wrong)? {
            for row in &mut rows {
                octets.complete(row);
            }
        }
        // No delimiter can have moved a cell here, so a cell without a heading is in a column of its own.
        let width = rows.iter().map(|row| row.cells.len()).max();
        let start = headings::find(&rows[..rows.len().min(HEAD_ROWS)], &reading.columns);
        let rows = rows.into_iter().map(|mut row| {
            row.cells.resize(width.unwrap_or_default(), String::new());
            Ok(row)
        });
        let found = grid::divide(&file, start, rows, &reading.columns).map_err(wrong)?;
        if start.is_none() {
            let remark = format!("sheet {sheet} has no column of addresses");
            each(0, ParsedRow::Remark(remark));
        }
        grids.extend(found);
    }
    if grids.iter().all(|grid| grid.origin == Origin::Title) {
        let reason = format!("{name} has no sheet with a column of addresses");
        return Err(Failure::File(reason));
    }
    Ok(grids)
}

/// Reads a text file. One without rows gets a remark, since that is seldom intended.
pub(super) fn one(
    path: &Path,
    source: impl Read,
    reading: &ReadOptions,
    each: Each<'_>,
) -> Result<Vec<Grid>, Failure> {
    let (head, source) = peek(source, BUFFER_BYTES).map_err(|error| unreadable(path, error))?;
    let source = BufReader::with_capacity(BUFFER_BYTES, source);
    let (mut has_rows, mut is_wanted) = (false, false);
    let text = String::from_utf8_lossy(&head);
    let mut grids = contents(path, &text, source, reading, &mut |line, parsed| {
        let is_row = !matches!(parsed, ParsedRow::Remark(_));
        has_rows |= is_row;
        is_wanted |= is_row && !matches!(parsed, ParsedRow::OfOtherKind(_));
        each(line, parsed)
    })?;
    grids.retain(|grid| grid.len() > 0);
    if let (Some(from), true, false) = (&reading.from, has_rows, is_wanted) {
        let why = format!(
            "it has no objects to import: create the file with '{}'",
            from.dump()
        );
        each(0, ParsedRow::Wrong(why));
    }
    if !has_rows && grids.is_empty() {
        let what = if head.is_empty() {
            "it is empty"
        } else {
            "it has no rows"
        };
        each(0, ParsedRow::Remark(what.to_owned()));
    }
    Ok(grids)
}

fn contents(
    path: &Path,
    head: &str,
    mut source: impl BufRead,
    reading: &ReadOptions,
    each: Each<'_>,
) -> Result<Vec<Grid>, Failure> {
    let name: Arc<str> = text::named(path).into();
    let wrong = |error| unreadable(path, error);
    let begin = head.trim_start();
    if begin.is_empty() && head.len() < BUFFER_BYTES {
        return Ok(Vec::new());
    }
    let is_yaml = is_yaml(path, begin.as_bytes());
    let is_json = begin.starts_with(['{', '[']) && !is_yaml;
    if is_json || is_yaml || reading.from.is_some() {
        let mut objects = Objects::new(&name);
        let (mut is_own, mut is_told) = (None, reading.from.is_some());
        let mut take = |line, item: Value| {
            let is_ours = || {
                reading.from.is_some() || item.as_object().is_none_or(native_format::is_own_object)
            };
            if let (false, Value::Object(object)) = (*is_own.get_or_insert_with(is_ours), &item) {
                objects.add(object);
                return grid::within_limit(objects.len()).is_ok();
            }
            if !is_told && (item["kind"] == "Allocation" || !item["claim"].is_null()) {
                is_told = true;
                each(0, ParsedRow::Remark(ALLOCATIONS_SAY_LESS.to_owned()));
            }
            parsed(item, reading, |parsed| each(line, parsed))
        };
        if is_json {
            json::rows(source, take)
                .map_err(|error| Failure::File(format!("{name} is not JSON: {error}")))?;
        } else {
            let mut text = String::new();
            source.read_to_string(&mut text).map_err(wrong)?;
            let found = documents::of_text(&text)
                .map_err(|error| Failure::File(format!("{name} {error}")))?;
            // The YAML reader does not report where a document begins.
            found.into_iter().all(|found| take(0, found.value));
        }
        grid::within_limit(objects.len()).map_err(wrong)?;
        return Ok(objects.into_grids());
    }
    match formats::recognize(head) {
        None if has_ending(path, &["json", "jsonl"]) && begin.starts_with(['`', '/', '#']) => {
            Err(Failure::File(format!(
                "{name} is not JSON: remove the comment or code fence at its beginning"
            )))
        }
        Some(adapter) => adapter(&name, &mut source).map_err(wrong),
        None => table(path, source, reading, each),
    }
}

fn table(
    path: &Path,
    source: impl Read,
    reading: &ReadOptions,
    each: Each<'_>,
) -> Result<Vec<Grid>, Failure> {
    let (name, stated): (Arc<str>, _) = (text::named(path).into(), &reading.columns);
    let wrong = |error| unreadable(path, error);
    let mut rows = Table::new(source, |head| headings::score(head, stated)).map_err(wrong)?;
    let head: io::Result<Vec<Row>> = rows.by_ref().take(HEAD_ROWS).collect();
    let mut head = head.map_err(wrong)?;
    let file_name = path.file_name().unwrap_or_default().to_string_lossy();
    let mut octets = Octets::find(&file_name, &head, stated).map_err(wrong)?;
    let mut complete = |row: &mut Row| {
        if let Some(octets) = &mut octets {
            octets.complete(row);
        }
    };
    head.iter_mut().for_each(&mut complete);
    let rows = rows.map(|mut row| {
        row.iter_mut().for_each(&mut complete);
        row
    });
    let start = headings::find(&head, stated);
    let first = head.first().map(|row| row.cells.join(", "));
    let first = first.unwrap_or_else(|| "nothing".to_owned());
    match start {
        Some(Start::Headings(at)) if native_format::is_streamed(&head[at].cells) => {
            let columns = native_format::Columns::of(&head[at].cells, stated);
            let columns = columns.map_err(|why| Failure::File(format!("{name}: {why}")))?;
            for row in head[..at]
                .iter()
                .filter(|row| headings::is_data(&row.cells))
            {
                each(
                    row.line,
                    ParsedRow::Skipped(super::sheet::OUTSIDE.to_owned()),
                );
            }
            if let Some(remark) = columns.remark() {
                each(0, ParsedRow::Remark(remark.to_owned()));
            }
            for row in head[at + 1..].iter().cloned().map(Ok).chain(rows) {
                let row = row.map_err(wrong)?;
                // Files that were joined repeat their headings.
                if row.cells != head[at].cells
                    && !each(row.line, columns.read(&row, &reading.tenant))
                {
                    break;
                }
            }
            Ok(Vec::new())
        }
        Some(_) => {
            let rows = head.into_iter().map(Ok).chain(rows);
            grid::divide(&name, start, rows, stated).map_err(wrong)
        }
        None if has_ending(path, &["json", "jsonl"]) => Err(Failure::File(format!(
            "{name} is not JSON: it begins with {first}"
        ))),
        None => Err(Failure::File(format!(
            "{name} has no column of addresses. It begins with {first}. --column 'HEADING=cidr' names one"
        ))),
    }
}

/// Keys that identify a YAML document. A title above a table may have a colon, too.
const FIRST_KEYS: &[&str] = &[
    "apiVersion",
    "kind",
    "items",
    "metadata",
    "name",
    "cidr",
    "cidrs",
    "pool",
];

fn has_ending(path: &Path, endings: &[&str]) -> bool {
    let ending = path.extension().and_then(|ending| ending.to_str());
    ending.is_some_and(|ending| endings.iter().any(|one| ending.eq_ignore_ascii_case(one)))
}

/// A file of YAML, by its name or by how it begins.
fn is_yaml(path: &Path, head: &[u8]) -> bool {
    if has_ending(path, &["yaml", "yml"]) {
        return true;
    }
    if has_ending(path, &["csv", "tsv", "json", "jsonl"]) {
        return false;
    }
    let line = head.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let line = String::from_utf8_lossy(line);
    let key = line.split_once(':').map(|(key, _)| key);
    line.starts_with("---")
        || line.starts_with("- ")
        || (key.is_some_and(|key| FIRST_KEYS.contains(&key)) && !line.contains([',', ';', '\t']))
}

/// Converts an object to rows, passes them on, and returns whether more are wanted.
fn parsed(item: Value, reading: &ReadOptions, mut each: impl FnMut(ParsedRow) -> bool) -> bool {
    match &reading.from {
        None => each(document(item, &reading.tenant)),
        Some(from) => systems::claims(from, &item).into_iter().all(each),
    }
}

/// Parses a claim, allocation or pool from an API object or a flat record.
fn document(item: Value, tenant: &Name) -> ParsedRow {
    let Value::Object(mut fields) = item else {
        return ParsedRow::Wrong("it is not an object".to_owned());
    };
    fields.retain(|_, value| !value.is_null());
    let kind = fields.remove("kind");
    let is_class = fields
        .get("status")
        .is_some_and(|status| status["requiredRoles"].is_array());
    let is_pool = fields.contains_key("cidrs") || fields.contains_key("parent");
    match kind.as_ref().and_then(Value::as_str) {
        Some("Pool") => return pool(fields),
        Some("Class") => return ParsedRow::Class(fields),
        None if is_class => return ParsedRow::Class(fields),
        None if is_pool => return pool(fields),
        None | Some("Claim" | "Allocation") => {}
        Some(other) => {
            let api_version = fields.get("apiVersion").and_then(Value::as_str);
            return ParsedRow::Wrong(match of_another(api_version, other) {
                Some(told) => format!("its kind {told}"),
                None if other == "Tenant" => {
                    "it is a tenant, which 'ipamctl apply' reads".to_owned()
                }
                None => format!("its kind is {other:?}; import reads claims, pools and classes"),
            });
        }
    }
    if let Some(Value::Object(mut status)) = fields.remove("status") {
        // The allocated block takes precedence over the original request.
        for asked in ["prefixLength", "within", "poolSelector"] {
            fields.remove(asked);
        }
        let there = [
            ("allocatedCIDR", "cidr"),
            ("pool", "pool"),
            ("phase", "phase"),
            ("grownFrom", "grownFrom"),
        ];
        for (there, here) in there {
            if let Some(value) = status.remove(there) {
                fields.insert(here.to_owned(), value);
            }
        }
    }
    held(fields, tenant)
}

/// Converts an exported pool to a request. A child pool keeps its block.
fn pool(mut fields: Map<String, Value>) -> ParsedRow {
    let status = fields.remove("status").unwrap_or_default();
    fields.remove("tenant");
    for (there, here) in [("aliases", "aliases"), ("cidrs", "resolvedCidrs")] {
        fields.extend(
            status
                .get(there)
                .map(|value| (here.to_owned(), value.clone())),
        );
    }
    if let (true, Some(block)) = (
        fields.contains_key("parent") && !fields.contains_key("cidrs"),
        status["allocatedCIDRs"].get(0),
    ) {
        fields.remove("prefixLength");
        fields.insert("cidr".to_owned(), block.clone());
    }
    if let (false, Value::String(space)) = (fields.contains_key("parent"), &status["space"]) {
        fields.insert("space".to_owned(), space.clone().into());
    }
    ParsedRow::Pool(fields)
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

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn read(text: &str) -> String {
        let mut told = Vec::new();
        let reading = ReadOptions {
            from: None,
            tenant: Name::new("acme").unwrap(),
            columns: Vec::new(),
            encoding: None,
            sheets: Vec::new(),
            bytes: Arc::default(),
        };
        let outcome = one(
            Path::new("f"),
            text.as_bytes(),
            &reading,
            &mut |line, parsed| {
                told.push(match parsed {
                    ParsedRow::Claim(fields) => format!("{line} {}", Value::from(fields)),
                    ParsedRow::Class(fields) => format!("{line} class {}", Value::from(fields)),
                    ParsedRow::Pool(fields) => format!("{line} pool {}", Value::from(fields)),
                    ParsedRow::Remark(text) => format!("{line} remark: {text}"),
                    ParsedRow::Skipped(why) | ParsedRow::OfOtherKind(why) => {
                        format!("{line} skipped: {why}")
                    }
                    ParsedRow::Wrong(why) => format!("{line} wrong: {why}"),
                });
                true
            },
        );
        told.extend(outcome.err().map(|failure| format!("error: {failure}")));
        told.join("\n")
    }

    #[test]
    fn rows_of_a_table_are_claims_of_their_exact_block() {
        let text = "name,cidr,pool,owner,ttlSeconds,labels,phase\n\
            web,10.0.0.4/30,p,node-1/eth0,60,app=web;tier=a,Allocated\n\
            ,10.0.0.9,shared/p,,soon,,\n\
            \"a\nb\",2001:db8::1,,,,,\n\
            short,10.0.0.1\n\
            gone,10.0.0.2,p,,,,Released\n\
            none,,,,,,\n";
        expect![[r#"
            2 {"cidr":"10.0.0.4/30","labels":{"app":"web","tier":"a"},"name":"web","owner":"node-1/eth0","pool":"p","ttlSeconds":60}
            3 {"cidr":"10.0.0.9/32","pool":{"name":"p","tenant":"shared"},"ttlSeconds":"soon"}
            4 {"annotations":{"writtenName":"a\nb"},"cidr":"2001:db8::1/128","name":"a-b"}
            6 wrong: it has 2 cells, and there are 7 columns
            7 skipped: it was released
            8 wrong: cidr is missing"#]].assert_eq(&read(text));
        expect![[r#"
            0 remark: a list of allocations has no labels, annotations and descriptions; an export of claims has them
            2 {"cidr":"10.0.0.1/32","name":"web","purpose":"Claim"}
            3 skipped: its purpose is Reservation
            4 skipped: its purpose is Child
            5 {"cidr":"10.0.0.2/32","name":"router","purpose":"Reservation"}"#]].assert_eq(&read("claim,cidr,purpose\nweb,10.0.0.1/32,Claim\n,10.0.0.0/32,Reservation\n,10.0.1.0/24,Child\nrouter,10.0.0.2/32,Reservation\n"));
        expect![[r#"
            0 remark: a list of allocations has no labels, annotations and descriptions; an export of claims has them
            2 wrong: expiresAt is "26.12.2099 3:22"; allowed: an RFC 3339 time such as 2026-03-01T12:00:00.000Z
            3 skipped: it was released"#]].assert_eq(&read("claim,cidr,phase,expiresAt\nweb,10.0.0.1/32,Allocated,26.12.2099 3:22\ndb,10.0.0.2/32,released,\n"));
        expect![[r#"
            error: f has no column of addresses. It begins with name, cdir. --column 'HEADING=cidr' names one
            error: f has no column of addresses. It begins with name, pool. --column 'HEADING=cidr' names one"#]].assert_eq(&format!("{}\n{}", read("name,cdir\n"), read("name,pool\n")));
        assert_eq!(
            read("\u{feff}\n\nname,cidr,pool\na,10.0.0.1,p\n"),
            r#"4 {"cidr":"10.0.0.1/32","name":"a","pool":"p"}"#
        );
        assert_eq!(
            read("\n{\"cidr\":\"10.0.0.1\"}\n"),
            r#"2 {"cidr":"10.0.0.1/32"}"#
        );
        assert_eq!(read(""), "0 remark: it is empty");
        for nothing in [" \n \n", "name,cidr\n", "[]", "---\n# nobody\n"] {
            assert_eq!(read(nothing), "0 remark: it has no rows", "{nothing:?}");
        }
        expect![[r#"
            2 wrong: labels has "web tier=front": separate several with ;, or write a JSON object
            3 wrong: labels has "web\ntier=front": separate several with ;, or write a JSON object
            5 {"cidr":"10.0.0.3/32","labels":{"app":"two words"},"name":"c"}"#]].assert_eq(&read(
            "name,cidr,labels\na,10.0.0.1,app=web tier=front\nb,10.0.0.2,\"app=web\ntier=front\"\nc,10.0.0.3,\"{\"\"app\"\":\"\"two words\"\"}\"\n",
        ));
        expect![[r#"
            2 {"cidr":"10.0.0.80/28","name":"pool"}
            3 wrong: 10.0.0.7-10.0.0.9 is not a single block: write a row for each of 10.0.0.7/32, 10.0.0.8/31"#]].assert_eq(&read(
            "name,cidr,pool\npool,10.0.0.80-95,\nodd,10.0.0.7-10.0.0.9,\n",
        ));
    }

    #[test]
    fn documents_of_the_api_are_claims_of_what_they_have() {
        let text = r#"{"kind":"Claim","name":"web","pool":"any","prefixLength":30,"labels":{"app":"web"},"status":{"allocatedCIDR":"10.0.0.4/30","pool":"p","phase":"InUse"}}
            {"cidr":"10.0.0.1/32","claim":"db","pool":{"tenant":"a","name":"p"},"purpose":"Claim","phase":"Allocated","revision":7,"family":"IPv4"}
            {"kind":"Claim","name":"edge","pool":"p","purpose":"Reservation","cidr":"10.0.0.8/30","status":{"allocatedCIDR":"10.0.0.8/30","pool":"p","phase":"Allocated"}}
            {"cidr":"10.0.0.0/32","pool":"p","purpose":"Reservation","reason":"network","phase":"Allocated"}
            {"kind":"Pool","name":"p"}
            {"name":"x","colour":"red","cidr":"10.0.0.1/32"}"#;
        expect![[r#"
            1 {"cidr":"10.0.0.4/30","labels":{"app":"web"},"name":"web","pool":"p"}
            0 remark: a list of allocations has no labels, annotations and descriptions; an export of claims has them
            2 {"cidr":"10.0.0.1/32","name":"db","pool":{"name":"p","tenant":"a"},"purpose":"Claim"}
            3 {"cidr":"10.0.0.8/30","name":"edge","pool":"p","purpose":"Reservation"}
            4 skipped: its purpose is Reservation
            5 pool {"name":"p"}
            6 {"cidr":"10.0.0.1/32","colour":"red","name":"x"}"#]]
        .assert_eq(&read(text));
    }
}
