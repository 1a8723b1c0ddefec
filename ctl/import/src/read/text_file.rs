//! Detects the format of a text file and reads it.
//!
//! ipamd's own formats and those of `--from` are passed on row by row. All others become tables.

use std::io::{self, BufRead, BufReader, Cursor, Read};
use std::path::Path;
use std::sync::Arc;

use ctl_core::failure::CliError;
use ctl_core::input::documents;
use ctl_core::input::text::{self, unreadable};
use ctl_core::manifest::foreign_kind_hint;
use ctl_core::marks;
use ipam_types::name::Name;
use serde_json::{Map, Value};

use super::csv_file::{read_csv_file, sheet_of_file};
use super::formats::objects::JsonTableBuilder;
use super::input::comments::CommentStrippingReader;
use super::input::json;
use super::input::markdown::{has_markdown_table, read_markdown};
use super::options::{ReadOptions, RowSink, has_extension};
use super::parsed_row::{ALLOCATIONS_LACK_METADATA_NOTE, ParsedRow, parse_claim_row};
use super::systems;
use super::tables::FileCells;
use super::terraform_state::parse_terraform_state;
use super::{formats, native_format};
use crate::mapping::sheet::Sheet;
use crate::text::columns::{EXPORT_STAMP, EXPORTED_FROM};

/// The size of the read buffer, and the number of leading bytes from which a file's format is recognized.
pub(crate) const BUFFER_BYTES: usize = 1 << 16;

/// Reads the first `count` bytes of a source. Returns those bytes, and a reader of the whole source from its start.
pub(crate) fn peek_first_bytes(
    mut source: impl Read,
    count: usize,
) -> io::Result<(Vec<u8>, impl Read)> {
    let mut head = Vec::new();
    source.by_ref().take(count as u64).read_to_end(&mut head)?;
    Ok((head.clone(), Cursor::new(head).chain(source)))
}

/// Reads a text file in the format that its beginning shows. A file without rows gets a remark, because that is seldom
/// intended.
pub(crate) fn read_text_file(
    path: &Path,
    source: impl Read,
    options: &ReadOptions,
    each: RowSink<'_>,
) -> Result<FileCells, CliError> {
    let (head, source) =
        peek_first_bytes(source, BUFFER_BYTES).map_err(|error| unreadable(path, error))?;
    let source = BufReader::with_capacity(BUFFER_BYTES, source);
    let (mut has_rows, mut is_wanted) = (false, false);
    let text = String::from_utf8_lossy(&head);
    let mut cells = read_by_format(path, &text, source, options, &mut |line, parsed| {
        let is_row = !matches!(parsed, ParsedRow::Remark(_));
        has_rows |= is_row;
        is_wanted |= is_row && !matches!(parsed, ParsedRow::OfOtherKind(_));
        each(line, parsed)
    })?;
    cells.lists.retain(|grid| grid.len() > 0);
    if let (Some(from), true, false) = (&options.from, has_rows, is_wanted) {
        let reason = format!(
            "it has no objects to import: create the file with '{}'",
            from.dump_command()
        );
        each(0, ParsedRow::Invalid(reason));
    }
    if !has_rows
        && cells.lists.is_empty()
        && cells
            .sheets
            .iter()
            .all(|it| it.has_tables() && it.found.iter().all(|it| it.grid.len() == 0))
    {
        let what = if head.is_empty() {
            "it is empty"
        } else {
            "it has no rows"
        };
        each(0, ParsedRow::Remark(what.to_owned()));
    }
    Ok(cells)
}

fn read_by_format(
    path: &Path,
    head: &str,
    mut source: impl BufRead,
    options: &ReadOptions,
    each: RowSink<'_>,
) -> Result<FileCells, CliError> {
    let name: Arc<str> = text::named(path).into();
    let wrong = |error| unreadable(path, error);
    let begin = head.trim_start();
    if begin.is_empty() && head.len() < BUFFER_BYTES {
        return Ok(FileCells::default());
    }
    if options.from.is_none() && !has_extension(path, &["yaml", "yml"]) && has_markdown_table(head)
    {
        let (mut sheet, mut text) = (
            Sheet::new(
                &name,
                &path.file_name().unwrap_or_default().to_string_lossy(),
            ),
            String::new(),
        );
        source
            .read_to_string(&mut text)
            .and_then(|_| read_markdown(&text, &mut sheet))
            .map_err(wrong)?;
        return sheet_of_file(path, sheet, options);
    }
    if options.maps_rows_of(path) {
        return read_csv_file(path, source, options, each);
    }
    let is_yaml = is_yaml(path, begin.as_bytes());
    let first = BufReader::new(CommentStrippingReader::new(begin.as_bytes()))
        .bytes()
        .flatten()
        .find(|byte| !byte.is_ascii_whitespace());
    let is_json = matches!(first, Some(b'{' | b'[')) && !is_yaml;
    if is_json || is_yaml || options.from.is_some() {
        let mut objects = JsonTableBuilder::new(&name);
        let (mut is_own, mut has_warned) = (None, options.from.is_some());
        let mut take = |line, item: Value| {
            if let Some(rows) = parse_terraform_state(&item, &options.tenant) {
                return rows.into_iter().all(|parsed| each(0, parsed));
            }
            let is_native = || {
                options.from.is_some()
                    || item.as_object().is_none_or(native_format::is_native_object)
            };
            if let (false, Value::Object(object)) = (*is_own.get_or_insert_with(is_native), &item) {
                objects.add(object);
                return objects.check_size_limits().is_ok();
            }
            if !has_warned && (item["kind"] == "Allocation" || !item["claim"].is_null()) {
                has_warned = true;
                each(
                    0,
                    ParsedRow::Remark(ALLOCATIONS_LACK_METADATA_NOTE.to_owned()),
                );
            }
            emit_object_rows(item, options, |parsed| each(line, parsed))
        };
        if is_json {
            json::for_each_json_row(CommentStrippingReader::new(source), take)
                .map_err(|error| CliError::File(format!("{name} is not JSON: {error}")))?;
        } else {
            let mut text = String::new();
            source.read_to_string(&mut text).map_err(wrong)?;
            let found = documents::of_text(&text)
                .map_err(|error| CliError::File(format!("{name} {error}")))?;
            // Pass 0 as the line number, because the YAML reader does not report where a document begins.
            found.into_iter().all(|found| take(0, found.value));
        }
        objects.check_size_limits().map_err(wrong)?;
        return Ok(objects.into_tables().into());
    }
    match formats::detect_file_format(head).filter(|_| !options.numbers_columns()) {
        None if has_extension(path, &["json", "jsonl"]) && begin.starts_with('`') => {
            Err(CliError::File(format!(
                "{name} is not JSON: remove the code fence at its beginning"
            )))
        }
        Some(adapter) => adapter(&name, &mut source)
            .map(FileCells::from)
            .map_err(wrong),
        None => read_csv_file(path, source, options, each),
    }
}

/// The keys that identify a file as YAML if they begin its first line. A colon alone is not enough, because a title
/// above a table may have a colon too.
const YAML_FIRST_KEYS: &[&str] = &[
    "apiVersion",
    "kind",
    "items",
    "metadata",
    "name",
    "cidr",
    "cidrs",
    "pool",
];

/// Whether a file is YAML, judged by its extension or else by its first line.
fn is_yaml(path: &Path, head: &[u8]) -> bool {
    if has_extension(path, &["yaml", "yml"]) {
        return true;
    }
    if has_extension(path, &["csv", "tsv", "json", "jsonl"]) {
        return false;
    }
    let line = head.split(|byte| *byte == b'\n').next().unwrap_or_default();
    let line = String::from_utf8_lossy(line);
    let key = line.split_once(':').map(|(key, _)| key);
    line.starts_with("---")
        || line.starts_with("- ")
        || (key.is_some_and(|key| YAML_FIRST_KEYS.contains(&key))
            && !line.contains([',', ';', '\t']))
}

/// Converts an object to rows, passes them on, and returns whether more are wanted.
fn emit_object_rows(
    item: Value,
    options: &ReadOptions,
    mut each: impl FnMut(ParsedRow) -> bool,
) -> bool {
    match &options.from {
        None => each(parse_object_as_row(item, &options.tenant)),
        Some(from) => systems::parse_source_claims(from, &item)
            .into_iter()
            .all(each),
    }
}

/// Parses a claim, allocation or pool from an API object or a flat record.
fn parse_object_as_row(item: Value, tenant: &Name) -> ParsedRow {
    let Value::Object(mut fields) = item else {
        return ParsedRow::Invalid("it is not an object".to_owned());
    };
    fields.retain(|_, value| !value.is_null());
    let kind = fields.remove("kind");
    let is_class = fields
        .get("status")
        .is_some_and(|status| status["requiredRoles"].is_array());
    let is_pool = fields.contains_key("cidrs") || fields.contains_key("parent");
    match kind.as_ref().and_then(Value::as_str) {
        Some("Pool") => return parse_pool_document(fields),
        Some("Class") => return ParsedRow::Class(fields),
        None if is_class => return ParsedRow::Class(fields),
        None if is_pool => return parse_pool_document(fields),
        None | Some("Claim" | "Allocation") => {}
        Some(other) => {
            let api_version = fields.get("apiVersion").and_then(Value::as_str);
            return ParsedRow::Invalid(match foreign_kind_hint(api_version, other) {
                Some(messages) => format!("its kind {messages}"),
                None if other == "Tenant" => {
                    "it is a tenant, which 'ipamctl apply' reads".to_owned()
                }
                None => format!("its kind is {other:?}; import reads claims, pools and classes"),
            });
        }
    }
    if let Some(Value::Object(mut status)) = fields.remove("status") {
        // The allocated block takes precedence over the original request.
        for asked in ["prefixLength", "within"] {
            fields.remove(asked);
        }
        if let Some(manager) = status.remove("manager") {
            fields.entry("manager").or_insert(manager);
        }
        let existing = [
            ("allocatedCIDR", "cidr"),
            ("pool", "pool"),
            ("phase", "phase"),
            ("grownFrom", "grownFrom"),
            ("generation", "generation"),
            ("expiresAt", "expiresAt"),
            ("reclaimAt", "reclaimAt"),
            ("allocatedAt", "allocatedAt"),
            ("moved", "moved"),
            ("takenIn", "takenIn"),
            (EXPORTED_FROM, EXPORTED_FROM),
            (EXPORT_STAMP, EXPORT_STAMP),
        ];
        for (existing, here) in existing {
            if let Some(value) = status.remove(existing) {
                fields.insert(here.to_owned(), value);
            }
        }
    }
    parse_claim_row(fields, tenant)
}

/// Converts an exported pool to a request. A child pool keeps its block.
fn parse_pool_document(mut fields: Map<String, Value>) -> ParsedRow {
    let status = fields.remove("status").unwrap_or_default();
    fields.remove("tenant");
    fields.extend(marks::from_status(&fields, &status));
    for (existing, here) in [
        ("aliases", "aliases"),
        ("cidrs", "resolvedCidrs"),
        (EXPORTED_FROM, EXPORTED_FROM),
        (EXPORT_STAMP, EXPORT_STAMP),
    ] {
        fields.extend(
            status
                .get(existing)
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
    ParsedRow::Pool(fields.into())
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::*;

    fn describe_parsed_rows(text: &str) -> String {
        let mut messages = Vec::new();
        let options = ReadOptions::new(Name::new("acme").unwrap());
        let outcome = read_text_file(
            Path::new("f"),
            text.as_bytes(),
            &options,
            &mut |line, parsed| {
                messages.push(match parsed {
                    ParsedRow::Claim(it) => {
                        let fault = it
                            .unreadable
                            .map_or_default(|it| format!(" unreadable: {it}"));
                        format!("{line} {}{fault}", Value::from(it.fields))
                    }
                    ParsedRow::Class(fields) => format!("{line} class {}", Value::from(fields)),
                    ParsedRow::Tenant(it) => format!("{line} tenant {}", Value::from(it.fields)),
                    ParsedRow::Pool(it) => format!("{line} pool {}", Value::from(it.fields)),
                    ParsedRow::Slice(slice) => format!("{line} {slice:?}"),
                    ParsedRow::Remark(text) => format!("{line} remark: {text}"),
                    ParsedRow::Skipped(reason) | ParsedRow::OfOtherKind(reason) => {
                        format!("{line} skipped: {reason}")
                    }
                    ParsedRow::Invalid(reason) => format!("{line} wrong: {reason}"),
                });
                true
            },
        );
        messages.extend(outcome.err().map(|failure| format!("error: {failure}")));
        messages.join("\n")
    }

    #[test]
    fn native_csv_rows_become_claims_for_exact_blocks() {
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
            6 {"cidr":"10.0.0.1/32","name":"short"} unreadable: it has 2 cells, and there are 7 columns
            7 skipped: it was released
            8 wrong: cidr is missing"#]].assert_eq(&describe_parsed_rows(text));
        expect![[r#"
            0 remark: a list of allocations has no labels, annotations and descriptions; an export of claims has them
            2 {"cidr":"10.0.0.1/32","name":"web","purpose":"Claim"}
            3 skipped: its purpose is Reservation
            4 skipped: its purpose is Child
            5 {"cidr":"10.0.0.2/32","name":"router","purpose":"Reservation"}"#]].assert_eq(&describe_parsed_rows("claim,cidr,purpose\nweb,10.0.0.1/32,Claim\n,10.0.0.0/32,Reservation\n,10.0.1.0/24,Child\nrouter,10.0.0.2/32,Reservation\n"));
        expect![[r#"
            0 remark: a list of allocations has no labels, annotations and descriptions; an export of claims has them
            2 wrong: expiresAt is "26.12.2099 3:22"; allowed: an RFC 3339 time such as 2026-03-01T12:00:00.000Z
            3 skipped: it was released"#]].assert_eq(&describe_parsed_rows("claim,cidr,phase,expiresAt\nweb,10.0.0.1/32,Allocated,26.12.2099 3:22\ndb,10.0.0.2/32,released,\n"));
        expect![[r#"
            error: f has no column of addresses. It begins with name, cdir
            hint: 'ipamctl import --write-mapping FILE' saves the guessed layout; edit that file, and pass it with --mapping
            error: f has no column of addresses. It begins with name, pool
            hint: 'ipamctl import --write-mapping FILE' saves the guessed layout; edit that file, and pass it with --mapping"#]]
        .assert_eq(&format!(
            "{}\n{}",
            describe_parsed_rows("name,cdir\n"),
            describe_parsed_rows("name,pool\n")
        ));
        assert_eq!(
            describe_parsed_rows("\u{feff}\n\nname,cidr,pool\na,10.0.0.1,p\n"),
            r#"4 {"cidr":"10.0.0.1/32","name":"a","pool":"p"}"#
        );
        assert_eq!(
            describe_parsed_rows("\n{\"cidr\":\"10.0.0.1\"}\n"),
            r#"2 {"cidr":"10.0.0.1/32"}"#
        );
        assert_eq!(describe_parsed_rows(""), "0 remark: it is empty");
        for nothing in [" \n \n", "name,cidr\n", "[]", "---\n# nobody\n"] {
            assert_eq!(
                describe_parsed_rows(nothing),
                "0 remark: it has no rows",
                "{nothing:?}"
            );
        }
        expect![[r#"
            2 {"cidr":"10.0.0.1/32","name":"a"} unreadable: labels has "web tier=front": separate several with ;, or write a JSON object
            3 {"cidr":"10.0.0.2/32","name":"b"} unreadable: labels has "web\ntier=front": separate several with ;, or write a JSON object
            5 {"cidr":"10.0.0.3/32","labels":{"app":"two words"},"name":"c"}"#]].assert_eq(&describe_parsed_rows(
            "name,cidr,labels\na,10.0.0.1,app=web tier=front\nb,10.0.0.2,\"app=web\ntier=front\"\nc,10.0.0.3,\"{\"\"app\"\":\"\"two words\"\"}\"\n",
        ));
        expect![[r#"
            2 {"cidr":"10.0.0.80/28","name":"pool"}
            3 wrong: 10.0.0.7-10.0.0.9 is not a single block: write a row for each of 10.0.0.7/32, 10.0.0.8/31"#]].assert_eq(&describe_parsed_rows(
            "name,cidr,pool\npool,10.0.0.80-95,\nodd,10.0.0.7-10.0.0.9,\n",
        ));
    }

    #[test]
    fn generation_may_be_written_as_a_float() {
        let rows = describe_parsed_rows("name,cidr,generation\na,10.0.0.1,1265.0\n");
        assert_eq!(
            rows,
            r#"2 {"cidr":"10.0.0.1/32","generation":1265,"name":"a"}"#
        );
    }

    #[test]
    fn api_objects_become_claims_for_their_allocated_blocks() {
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
        .assert_eq(&describe_parsed_rows(text));
    }
}
