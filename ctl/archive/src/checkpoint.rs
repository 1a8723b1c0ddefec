//! The archiver's checkpoint: its position in the event stream. It can be rebuilt from the records, and is saved so that a
//! restart need not read them all.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Permissions;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use api::scalar::{Hex128, Time};
use ctl_core::failure::CliError;
use ctl_core::output;
use ipam_types::view::EventId;
use serde::{Deserialize, Serialize};
use tempfile::Builder;

use crate::files::{io_failure, strip_compression_suffix};
use crate::record::{ArchiveMarker, ArchiveRecord, TimeCorrectionRecord};

const CHECKPOINT_FILE_NAME: &str = "checkpoint.json";

/// The archiver's position in the event stream and in its files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Checkpoint {
    /// The sequence number of the last record. `last_file` is the file that contains the record.
    pub(crate) seq: u64,
    pub(crate) last_file: String,
    /// The clusters that the archive has followed; the current one is last.
    pub(crate) cluster_ids: Vec<Hex128>,
    /// The revision of the last event that was archived or reported as missing. With `ordinal`, it identifies that
    /// event.
    pub(crate) revision: u64,
    pub(crate) ordinal: u32,
    /// The archive has every event up to this time.
    pub(crate) until: Option<Time>,
    pub(crate) corrections: Vec<TimeCorrectionRecord>,
    /// The files written since the last `Start` or `SnapshotBegin` record. `None` after a gap, until the next snapshot
    /// begins.
    pub(crate) baseline_files: Option<BTreeSet<String>>,
    /// Whether the records in `baseline_files` include every allocation, because they begin with the cluster's first
    /// event or contain a complete snapshot.
    pub(crate) has_baseline: bool,
    /// The size in bytes of each file that this checkpoint covers, by file name.
    pub(crate) sizes: BTreeMap<String, u64>,
}

impl Checkpoint {
    /// Reads the checkpoint of the archive in `directory`. Returns `None` if the file is missing or damaged.
    pub(crate) fn load(directory: &Path) -> Result<Option<Self>, CliError> {
        let path = directory.join(CHECKPOINT_FILE_NAME);
        let bytes = match std::fs::read(&path) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(source) => return Err(io_failure("read", &path, source)),
        };
        let damaged = |error: &_| {
            output::note(&format!(
                "warning: {} is damaged and is ignored: {error}",
                path.display()
            ));
        };
        Ok(serde_json::from_slice(&bytes).inspect_err(damaged).ok())
    }

    /// Writes the checkpoint to `directory`, replacing the previous file atomically.
    pub(crate) fn save(&self, directory: &Path) -> Result<(), CliError> {
        let path = directory.join(CHECKPOINT_FILE_NAME);
        let write = || {
            let mode = Permissions::from_mode(0o640);
            let mut file = Builder::new().permissions(mode).tempfile_in(directory)?;
            file.write_all(&serde_json::to_vec(self)?)?;
            file.as_file().sync_data()?;
            Ok(file.into_temp_path().persist(&path)?)
        };
        write().map_err(|source| io_failure("write", &path, source))
    }

    pub(crate) fn last_event_id(&self) -> EventId {
        EventId {
            revision: self.revision,
            ordinal: self.ordinal,
        }
    }

    /// Advances the checkpoint past a record.
    pub(crate) fn apply(&mut self, seq: u64, record: &ArchiveRecord, file: &str) {
        self.seq = seq;
        file.clone_into(&mut self.last_file);
        match record {
            ArchiveRecord::Event(event) => {
                (self.revision, self.ordinal, self.until) =
                    (event.revision, event.ordinal, Some(event.at));
            }
            ArchiveRecord::Marker(marker) => self.apply_marker(marker),
        }
        if let Some(files) = &mut self.baseline_files
            && !files.contains(strip_compression_suffix(file))
        {
            files.insert(strip_compression_suffix(file).to_owned());
        }
    }

    fn apply_marker(&mut self, marker: &ArchiveMarker) {
        match marker {
            ArchiveMarker::Start { cluster_id } | ArchiveMarker::SnapshotBegin { cluster_id } => {
                self.record_cluster_id(*cluster_id);
                self.baseline_files = Some(BTreeSet::new());
                self.has_baseline = matches!(marker, ArchiveMarker::Start { .. });
            }
            ArchiveMarker::Gap(gap) => {
                self.record_cluster_id(gap.cluster_id);
                (self.revision, self.ordinal, self.until) =
                    (gap.revision, gap.ordinal, Some(gap.at));
                (self.baseline_files, self.has_baseline) = (None, false);
            }
            ArchiveMarker::SnapshotEnd { .. } => self.has_baseline = self.baseline_files.is_some(),
            ArchiveMarker::TimeCorrected(corrected) => {
                // Forget `until` if it is later than the correction: it came from a wrong clock, and does not show the
                // archive's progress.
                self.until = self.until.filter(|until| *until <= corrected.correction.at);
                self.corrections.push(corrected.clone());
            }
            ArchiveMarker::Held { .. } => {}
        }
    }

    fn record_cluster_id(&mut self, cluster_id: Hex128) {
        if self.cluster_ids.last() != Some(&cluster_id) {
            self.cluster_ids.push(cluster_id);
        }
    }
}
