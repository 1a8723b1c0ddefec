//! The new content of a file, and how it compares with the content on disk. All content is *byte text*, in which each
//! character stands for one byte of the file (`ctl_servers::source`).

use std::fmt::{Arguments, Write};
use std::path::{Path, PathBuf};

use ctl_core::clock;
use ctl_servers::source::{GENERATED_MARKER, read_file};
use ctl_servers::zone::parse_soa_serial;

use crate::drift::{Baseline, StaticEffect};
use crate::error::FileError;
use crate::hold::Holds;
use crate::inventory::InventorySelection;
use crate::loss::Withdrawals;
use crate::warning::Warnings;

/// What an output is drafted from, besides its static files.
#[derive(Debug)]
pub(crate) struct DraftRequest<'a> {
    pub(crate) selection: &'a InventorySelection<'a>,
    pub(crate) baseline: Option<&'a Baseline>,
    /// Whether `--force` was given, so that the files may lose hosts, ranges and subnets that ipamd still has.
    pub(crate) is_forced: bool,
    /// The subnets whose changes fail the `check` command, and which must therefore keep their old data.
    pub(crate) refused: Holds,
}

/// The new content of an output's files, and what was found while drafting them.
#[derive(Debug)]
pub(crate) struct OutputDraft<'a> {
    pub(crate) files: Vec<FileDraft<'a>>,
    /// The subnets that keep the data which they have in the files on disk.
    pub(crate) holds: Holds,
    pub(crate) effects: Vec<StaticEffect>,
    pub(crate) withdrawals: Withdrawals,
    /// The files that the output's static files include.
    pub(crate) includes: Vec<PathBuf>,
}

#[derive(Debug)]
pub(crate) struct FileDraft<'a> {
    pub(crate) file: &'a Path,
    /// The content on disk; empty if there is none.
    pub(crate) previous: String,
    /// The static file whose owner and mode this file gets when it is first created, because both contain the same
    /// credentials.
    pub(crate) access_from: Option<&'a Path>,
    pub(crate) zone: Option<ZoneTextAroundSerial<'a>>,
    /// Whether the limit on mass removals (`max_removed_percent`) applies to this file.
    pub(crate) has_removal_limit: bool,
    /// The generated part of the file: a comment with `GENERATED_MARKER`, and then one record in each line. A record's
    /// key ends at its first comma or tab.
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

impl<'a> DraftRequest<'a> {
    /// Creates the request for a migration, which starts from the original files and not from published ones.
    pub(crate) fn for_migration(selection: &'a InventorySelection<'a>) -> Self {
        Self {
            selection,
            baseline: None,
            is_forced: true,
            refused: Holds::default(),
        }
    }
}

impl OutputDraft<'_> {
    /// Whether an earlier run has written each of the output's files.
    pub(crate) fn was_published(&self) -> bool {
        self.files
            .iter()
            .all(|it| generated_text(&it.previous).is_some())
    }
}

impl<'a> FileDraft<'a> {
    /// Starts a draft without records, and reads the file's present content from disk.
    pub(crate) fn new(
        file: &'a Path,
        zone: Option<ZoneTextAroundSerial<'a>>,
    ) -> Result<Self, FileError> {
        let comment = if zone.is_some() { ';' } else { '#' };
        Ok(Self {
            file,
            previous: read_file_or_empty(file)?,
            access_from: None,
            zone,
            has_removal_limit: true,
            body: format!("{comment}{GENERATED_MARKER}"),
        })
    }

    pub(crate) fn push(&mut self, text: Arguments<'_>) {
        self.body.write_fmt(text).expect("writing to memory");
    }

    /// Removes the drafted records, and keeps the marker line.
    pub(crate) fn clear(&mut self) {
        let records = generated_text(&self.body).map_or(0, str::len);
        self.body.truncate(self.body.len() - records);
    }

    /// Replaces the first character of the marker line, its `#` or `;`, with `text`.
    pub(crate) fn start_comment_with(&mut self, text: &str) {
        self.body.replace_range(..1, text);
    }

    pub(crate) fn body(&self) -> &str {
        &self.body
    }

    /// The name of the DNS zone in the file. Empty for a DHCP server's file.
    pub(crate) fn zone_name(&self) -> &'a str {
        self.zone.as_ref().map_or("", |zone| zone.name)
    }

    /// Returns the whole text of the file. If the file is a zone, its SOA record gets `serial`.
    pub(crate) fn text_with_serial(&self, serial: u32) -> String {
        match &self.zone {
            Some(zone) => format!(
                "{}{serial}{}{}",
                zone.before_serial, zone.after_serial, self.body
            ),
            None => self.body.clone(),
        }
    }

    /// Returns the whole new text of the file, or `None` if the file on disk can stay. `served` is the zone serial that
    /// the DNS server reports, if it is known.
    pub(crate) fn text_if_changed(
        &self,
        served: Option<u32>,
        warnings: &mut Warnings,
    ) -> Option<String> {
        let Some(zone) = &self.zone else {
            return (self.body != self.previous).then(|| self.body.clone());
        };
        // The written serial must be above the static file's. That lets the operator raise the serial of a zone whose
        // secondary servers already have one above the Unix time.
        let written = parse_soa_serial(&self.previous);
        if written >= served
            && written.is_some_and(|it| {
                it > zone.static_serial && self.text_with_serial(it) == self.previous
            })
        {
            return None;
        }
        let (known, now) = (
            written.max(served),
            u32::try_from(clock::now_ms() / 1_000).unwrap_or(0),
        );
        let next = known.unwrap_or(0).max(zone.static_serial).wrapping_add(1);
        if known.is_none() && next > now {
            warnings.push(format!(
                "zone {}: the serial starts at {next}, and goes back if a higher one was served; with `server` set, publish asks for it",
                zone.name
            ));
        }
        Some(self.text_with_serial(next.max(now)))
    }
}

/// The file's content; empty if it does not exist.
pub(crate) fn read_file_or_empty(path: &Path) -> Result<String, FileError> {
    match path.try_exists() {
        Ok(false) => Ok(String::new()),
        _ => read_file(path).map_err(FileError::Unreadable),
    }
}

/// The content of a static or original file.
pub(crate) fn read_operator_file(path: &Path) -> Result<String, FileError> {
    let text = read_file(path).map_err(FileError::Unreadable)?;
    match generated_text(&text) {
        Some(_) => Err(FileError::Published(path.to_owned())),
        None => Ok(text),
    }
}

/// Returns the lines after `GENERATED_MARKER`, or `None` if `ipamctl publish` did not write the file.
pub(crate) fn generated_text(text: &str) -> Option<&str> {
    Some(text.split_once(GENERATED_MARKER)?.1)
}

/// Returns the keys of a file's records, or `None` if `ipamctl publish` did not write the file.
pub(crate) fn generated_record_keys(text: &str) -> Option<impl Iterator<Item = &str>> {
    let keys = generated_text(text)?
        .lines()
        .filter_map(|line| line.split([',', '\t']).next());
    // Skip the lines that are not records: Kea's brackets, comments, and dnsmasq's placeholders, which only block an
    // address.
    Some(keys.filter(|key| !key.starts_with(['[', ']', '#']) && !key.starts_with("id:")))
}
