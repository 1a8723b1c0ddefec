//! //! The archiver's checkpoint: its position in the event stream. It can be rebuilt from the records, and is saved so that a
//! restart need not read them all.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{self, Write};
use std::path::Path;

use allocator::view::EventId;
use api::scalar::{Hex128, Time};
use serde::{Deserialize, Serialize};

use super::files::{failed, plain_name};
use super::record::{Corrected, Marker, Record};
use crate::failure::Failure;
use crate::output;

const FILE: &str = "checkpoint.json";

/// The archiver's position in the event stream and in its files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Checkpoint {
    /// The number of the last record, and the file that it is in.
    pub(super) seq: u64,
    pub(super) last_file: String,
    /// The clusters that the archive has followed; the current one is last.
    pub(super) cluster_ids: Vec<Hex128>,
    /// The last event that was archived or reported as missing.
    pub(super) revision: u64,
    pub(super) ordinal: u32,
    /// The archive has every event up to this time.
    pub(super) until: Option<Time>,
    pub(super) corrections: Vec<Corrected>,
    /// The files written since the last start or snapshot began. A gap clears the list.
    pub(super) baseline_files: Option<BTreeSet<String>>,
    /// Whether that snapshot is complete.
    pub(super) has_baseline: bool,
    /// The sizes of the files that this checkpoint covers.
    pub(super) sizes: BTreeMap<String, u64>,
}

impl Checkpoint {
    /// `None` if there is none, or if it is damaged.
    pub(super) fn load(directory: &Path) -> Result<Option<Self>, Failure> {
        let path = directory.join(FILE);
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(failed("read", &path, source)),
        };
        let damaged = |error: &_| {
            output::note(&format!(
                "warning: {} is damaged and is ignored: {error}",
                path.display()
            ));
        };
        Ok(serde_json::from_slice(&bytes).inspect_err(damaged).ok())
    }

    /// Replaces the file atomically.
    pub(super) fn save(&self, directory: &Path) -> Result<(), Failure> {
        let (path, next) = (directory.join(FILE), directory.join(".checkpoint.part"));
        let write = || {
            let mut file = File::create(&next)?;
            file.write_all(&serde_json::to_vec(self)?)?;
            file.sync_data()?;
            std::fs::rename(&next, &path)
        };
        write().map_err(|source| failed("write", &path, source))
    }

    pub(super) fn cursor(&self) -> EventId {
        EventId {
            revision: self.revision,
            ordinal: self.ordinal,
        }
    }

    /// Advances the checkpoint past a record.
    pub(super) fn apply(&mut self, seq: u64, record: &Record, file: &str) {
        self.seq = seq;
        file.clone_into(&mut self.last_file);
        match record {
            Record::Event(event) => {
                (self.revision, self.ordinal, self.until) =
                    (event.revision, event.ordinal, Some(event.at));
            }
            Record::Marker(marker) => self.apply_marker(marker),
        }
        if let Some(files) = &mut self.baseline_files
            && !files.contains(plain_name(file))
        {
            files.insert(plain_name(file).to_owned());
        }
    }

    fn apply_marker(&mut self, marker: &Marker) {
        match marker {
            Marker::Start { cluster_id } | Marker::SnapshotBegin { cluster_id } => {
                self.follow(*cluster_id);
                self.baseline_files = Some(BTreeSet::new());
                self.has_baseline = matches!(marker, Marker::Start { .. });
            }
            Marker::Gap(gap) => {
                self.follow(gap.cluster_id);
                (self.revision, self.ordinal, self.until) =
                    (gap.revision, gap.ordinal, Some(gap.at));
                (self.baseline_files, self.has_baseline) = (None, false);
            }
            Marker::SnapshotEnd { .. } => self.has_baseline = self.baseline_files.is_some(),
            Marker::TimeCorrected(corrected) => {
                // A timestamp from a wrong clock does not show the archive's progress.
                self.until = self.until.filter(|until| *until <= corrected.correction.at);
                self.corrections.push(corrected.clone());
            }
            Marker::Held { .. } => {}
        }
    }

    fn follow(&mut self, cluster_id: Hex128) {
        if self.cluster_ids.last() != Some(&cluster_id) {
            self.cluster_ids.push(cluster_id);
        }
    }
}
