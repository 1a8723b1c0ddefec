//! The new content of a file, and how it compares with the content on disk. All content is byte text (`ctl_servers::source`).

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
    /// Whether the server may lose what ipamd still has.
    pub(crate) is_forced: bool,
    /// The subnets whose changes the check refuses.
    pub(crate) refused: Holds,
}

/// The files of an output.
#[derive(Debug)]
pub(crate) struct OutputDraft<'a> {
    pub(crate) files: Vec<FileDraft<'a>>,
    /// The subnets for which the files have what is on disk.
    pub(crate) holds: Holds,
    pub(crate) effects: Vec<StaticEffect>,
    pub(crate) withdrawals: Withdrawals,
    /// The files that its static files include.
    pub(crate) includes: Vec<PathBuf>,
}

#[derive(Debug)]
pub(crate) struct FileDraft<'a> {
    pub(crate) file: &'a Path,
    /// The content on disk; empty if there is none.
    pub(crate) previous: String,
    /// The file whose owner and mode a new file gets, because it has the same credentials.
    pub(crate) access_from: Option<&'a Path>,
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

impl<'a> DraftRequest<'a> {
    /// For a migration, which starts from the original files and not from published ones.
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
    /// Whether each of its files is on disk from an earlier run.
    pub(crate) fn was_published(&self) -> bool {
        self.files
            .iter()
            .all(|it| generated_text(&it.previous).is_some())
    }
}

impl<'a> FileDraft<'a> {
    /// A file without records.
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

    /// Removes its records.
    pub(crate) fn clear(&mut self) {
        let records = generated_text(&self.body).map_or(0, str::len);
        self.body.truncate(self.body.len() - records);
    }

    /// Replaces the comment sign before the marker.
    pub(crate) fn start_comment_with(&mut self, text: &str) {
        self.body.replace_range(..1, text);
    }

    pub(crate) fn body(&self) -> &str {
        &self.body
    }

    /// Empty if the file is no zone.
    pub(crate) fn zone_name(&self) -> &'a str {
        self.zone.as_ref().map_or("", |zone| zone.name)
    }

    /// The whole file.
    pub(crate) fn text_with_serial(&self, serial: u32) -> String {
        match &self.zone {
            Some(zone) => format!(
                "{}{serial}{}{}",
                zone.before_serial, zone.after_serial, self.body
            ),
            None => self.body.clone(),
        }
    }

    /// The whole file, or `None` if the file on disk can stay. `served` is the server's serial, if it is known.
    pub(crate) fn text_if_changed(
        &self,
        served: Option<u32>,
        warnings: &mut Warnings,
    ) -> Option<String> {
        let Some(zone) = &self.zone else {
            return (self.body != self.previous).then(|| self.body.clone());
        };
        // The static file's serial is a floor, for a zone whose secondaries already have a higher one than the time.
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

/// The lines after the marker; `None` if something else wrote the file.
pub(crate) fn generated_text(text: &str) -> Option<&str> {
    Some(text.split_once(GENERATED_MARKER)?.1)
}

/// The keys of a file's records; `None` if something else wrote the file.
pub(crate) fn generated_record_keys(text: &str) -> Option<impl Iterator<Item = &str>> {
    let keys = generated_text(text)?
        .lines()
        .filter_map(|line| line.split([',', '\t']).next());
    // Kea's brackets have lines of their own, and dnsmasq's placeholders are no hosts.
    Some(keys.filter(|key| !key.starts_with(['[', ']', '#']) && !key.starts_with("id:")))
}
