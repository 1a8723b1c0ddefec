//! The new content of a file, and how it compares with the content on disk.

use std::fmt::{Arguments, Write};
use std::path::Path;

use ctl_core::clock;

use crate::zone_file;

/// The end of the comment that precedes the records in every file.
const GENERATED_MARKER: &str = " ipamctl publish wrote the following lines. Do not edit them.\n";

#[derive(Debug)]
pub(crate) struct FileDraft<'a> {
    pub(crate) file: &'a Path,
    pub(crate) zone: Option<ZoneTextAroundSerial<'a>>,
    /// Whether its records count for the guard against removals.
    pub(crate) has_removal_limit: bool,
    /// The marker, and then one record in each line. A record's key ends at its first comma or tab.
    body: String,
}

/// The operator's part of a zone, split at the serial.
#[derive(Debug)]
pub(crate) struct ZoneTextAroundSerial<'a> {
    pub(crate) name: &'a str,
    pub(crate) before_serial: String,
    pub(crate) static_serial: u32,
    pub(crate) after_serial: String,
}

impl<'a> FileDraft<'a> {
    /// A file without records.
    pub(crate) fn new(file: &'a Path, zone: Option<ZoneTextAroundSerial<'a>>) -> Self {
        let comment = if zone.is_some() { ';' } else { '#' };
        Self {
            file,
            zone,
            has_removal_limit: true,
            body: format!("{comment}{GENERATED_MARKER}"),
        }
    }

    pub(crate) fn push(&mut self, text: Arguments<'_>) {
        self.body.write_fmt(text).expect("writing to memory");
    }

    /// The whole file, or `None` if `previous` has the same content and so keeps its serial.
    pub(crate) fn text_if_changed(&self, previous: &str) -> Option<String> {
        let Some(zone) = &self.zone else {
            return (self.body != previous).then(|| self.body.clone());
        };
        let with_serial = |serial: u32| {
            let (before, after) = (&zone.before_serial, &zone.after_serial);
            format!("{before}{serial}{after}{}", self.body)
        };
        // The static file's serial is a floor, for a zone whose secondaries already have a higher one than the time.
        let serial = zone_file::parse_soa_serial(previous).unwrap_or(0);
        if serial > zone.static_serial && with_serial(serial) == previous {
            return None;
        }
        let now = u32::try_from(clock::now_ms() / 1_000).unwrap_or(0);
        let next = serial.max(zone.static_serial).wrapping_add(1);
        Some(with_serial(next.max(now)))
    }
}

/// The keys of a file's records; `None` if something else wrote the file.
pub(crate) fn generated_record_keys(text: &str) -> Option<impl Iterator<Item = &str>> {
    let (_, records) = text.split_once(GENERATED_MARKER)?;
    let keys = records
        .lines()
        .filter_map(|line| line.split([',', '\t']).next());
    // Kea's brackets have lines of their own.
    Some(keys.filter(|key| !key.starts_with(['[', ']'])))
}
