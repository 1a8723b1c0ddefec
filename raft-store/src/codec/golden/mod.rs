//! Golden-file tests of the binary encoding of every record, with every enum variant and versioned field.
//!
//! `tests/golden/RECORD.txt` has one line per case: its name, its bytes, and the decoded value as JSON without null
//! fields. The cases are derived from the record's `Deserialize` implementation, so a new variant or field fails the
//! test until it has a line. `UPDATE_GOLDEN=1 cargo test --workspace --lib golden` adds missing lines and refreshes the
//! JSON after a rename. It never changes existing bytes. Delete a line only if no release has written it.
//!
//! The `node` crate includes this module for its peer messages, so it uses only what its parent imports.

mod samples;

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use super::{Record, STATE_VERSION, decode, encode};

const UPDATE_GOLDEN_ENV_VAR: &str = "UPDATE_GOLDEN";

/// Checks a record against its golden file.
pub(crate) fn check_golden_file<T: Record>() {
    let type_name = samples::short_type_name(std::any::type_name::<T>());
    let path = golden_file_path(&type_name);
    let recorded = std::fs::read_to_string(&path).unwrap_or_default();
    let mut cases: BTreeMap<String, Vec<u8>> = recorded.lines().map(parse_golden_line).collect();
    assert!(
        cases.len() == recorded.lines().count(),
        "{type_name} has a case twice"
    );
    let mut missing = Vec::new();
    for (case, sample) in samples::generate_samples::<T>() {
        if cases.contains_key(&case) || is_unwritten_default(&case, &sample) {
            continue;
        }
        let bytes = encode(&sample).expect("a sample is small");
        // An entry's version decides whether it may be proposed while older nodes are members.
        assert!(
            type_name != "Entry" || recorded.is_empty() || bytes[1] == STATE_VERSION,
            "{case} is new but is written as version {}; return {STATE_VERSION} for it in `Command::since`",
            bytes[1]
        );
        missing.push(case.clone());
        cases.insert(case, bytes);
    }
    let lines: Vec<String> = cases
        .iter()
        .map(|(case, bytes)| round_trip_golden_line::<T>(case, bytes))
        .collect();
    if std::env::var_os(UPDATE_GOLDEN_ENV_VAR).is_some() {
        std::fs::write(&path, lines.join("\n") + "\n").expect("the golden file is writable");
        return;
    }
    assert!(
        missing.is_empty(),
        "{type_name} has no golden bytes for {missing:?}; add them with {UPDATE_GOLDEN_ENV_VAR}=1"
    );
    for (now, recorded) in lines.iter().zip(recorded.lines()) {
        assert_eq!(now, recorded, "the same bytes decode to another value");
    }
}

/// Whether a case is the default variant of a versioned field, which has no bytes. Declare that variant last, so that the case of
/// the field has another.
fn is_unwritten_default<T: Record>(case: &str, sample: &T) -> bool {
    let json = serde_json::to_string(sample).expect("records have a JSON form");
    let variant = case
        .split_once("::")
        .map(|(_, it)| it.trim_end_matches('\''));
    variant.is_some_and(|it| !it.contains('.') && !json.contains(&format!("\"{it}\"")))
}

fn golden_file_path(type_name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("tests/golden/{type_name}.txt"))
}

fn parse_golden_line(line: &str) -> (String, Vec<u8>) {
    let mut columns = line.split('\t');
    let case = columns.next().expect("a name");
    let hex = columns.next().expect("bytes");
    let bytes = (0..hex.len()).step_by(2);
    let bytes = bytes.map(|at| u8::from_str_radix(&hex[at..at + 2], 16).expect("hexadecimal"));
    (case.to_owned(), bytes.collect())
}

/// Checks that the bytes decode and encode again unchanged, and returns their line.
fn round_trip_golden_line<T: Record>(case: &str, bytes: &[u8]) -> String {
    let value: T =
        decode(bytes).unwrap_or_else(|error| panic!("{case} no longer decodes: {error:?}"));
    let again = encode(&value).expect("it was just decoded");
    assert_eq!(again, bytes, "the encoding of {case} has changed");
    let mut line = format!("{case}\t");
    for byte in bytes {
        write!(line, "{byte:02x}").expect("writing to a string does not fail");
    }
    let json = serde_json::to_string(&value).expect("records have a JSON form");
    format!("{line}\t{}", strip_null_fields(json))
}

/// A versioned field with its default value is null, so adding one changes no existing line.
fn strip_null_fields(mut json: String) -> String {
    while let Some(key_end) = json.find("\":null") {
        let start = json[..key_end].rfind('"').expect("the start of the key");
        let end = key_end + "\":null".len();
        let field = if json[end..].starts_with(',') {
            start..end + 1
        } else {
            start - usize::from(json[..start].ends_with(','))..end
        };
        json.replace_range(field, "");
    }
    json
}

#[test]
fn every_record_type_of_this_crate_has_a_golden_file() {
    let mut paths = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src")];
    let mut found = 0;
    while let Some(path) = paths.pop() {
        if let Ok(entries) = std::fs::read_dir(&path) {
            paths.extend(entries.map(|entry| entry.expect("a directory entry").path()));
            continue;
        }
        let source = std::fs::read_to_string(&path).unwrap_or_default();
        let lines = source.lines();
        for rest in lines.filter_map(|line| line.strip_prefix("impl Record for ")) {
            let name = samples::short_type_name(rest.trim_end_matches(" {"));
            // During an update, another test may be about to create the file.
            assert!(
                golden_file_path(&name).is_file()
                    || std::env::var_os(UPDATE_GOLDEN_ENV_VAR).is_some(),
                "{name} needs a test that calls `golden::check_golden_file`"
            );
            found += 1;
        }
    }
    assert!(found > 0, "the sources were found");
}
