//! Fuzz target for zone files, as `ipamctl import` and `ipamctl publish` read them.

use ctl_servers::source::read_file;
use ctl_servers::zone::{ZoneFile, ZoneRecord, looks_like_zone, parse_soa_serial};

use super::files::InputFiles;
use super::sheets::checked_plan;

const ORIGIN: Option<&str> = Some("example.org");
/// One `$GENERATE` can yield two million records. To check them all would only slow the fuzzer.
const CHECKED_RECORDS_MAX: usize = 500;

/// A zone that is written without some of its hosts must keep all other records.
pub(super) fn fuzz_zone(input: &[u8]) -> bool {
    let Some(files) = InputFiles::write(input) else {
        return false;
    };
    let path = files.path("main");
    let text = read_file(&path).expect("reading a temporary file");
    parse_soa_serial(&text);
    let Ok(zone) = ZoneFile::parse(&path, &text, ORIGIN) else {
        return false;
    };
    if let Some((serial, span)) = zone.serial.clone() {
        assert_eq!(
            zone.text[span].parse(),
            Ok(serial),
            "the serial is at its position"
        );
    }
    if zone.records.len() > CHECKED_RECORDS_MAX {
        return true;
    }
    let is_removed = |it: &ZoneRecord| {
        (it.is_address() || it.kind == "PTR") && !it.is_generated && it.at.line.is_multiple_of(2)
    };
    let written = zone.text_without(is_removed);
    let again = ZoneFile::parse(&path, &written, ORIGIN);
    let again = again.unwrap_or_else(|error| panic!("{written:?} is refused: {error}"));
    let kept: Vec<_> = zone.records.iter().filter(|it| !is_removed(it)).collect();
    assert_eq!(kept.len(), again.records.len(), "in {written:?}");
    for (old, new) in kept.iter().zip(&again.records) {
        assert_eq!(
            (&old.owner, old.ttl, &old.kind, &old.data),
            (&new.owner, new.ttl, &new.kind, &new.data),
            "in {written:?}"
        );
    }
    if looks_like_zone(&text) {
        checked_plan(&files);
    }
    !zone.records.is_empty()
}
