//! The file `.NAME.baseline`, which stores between runs what each static entry of an output did when nothing was wrong
//! with it, and what the output's clients have lost.
//!
//! The published files cannot serve that purpose: they name no claims, and after one run they already have the faulty
//! state.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use ctl_servers::source::from_bytes;
use serde::{Deserialize, Serialize};

use super::effect::Effect;
use crate::candidate::{CandidateFile, companion_path};
use crate::error::FileError;
use crate::loss::OpenLosses;

#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Baseline {
    /// The last correct or accepted effect of each static entry, by `StaticEffect::key`.
    pub(crate) effects: BTreeMap<String, Effect>,
    /// The texts of accepted warnings and printed notes whose causes still exist.
    pub(super) accepted: BTreeSet<String>,
    #[serde(default)]
    pub(crate) losses: OpenLosses,
    /// What the `check` printed as warnings when it last ran.
    #[serde(default)]
    pub(crate) check_warnings: Vec<String>,
}

impl Baseline {
    /// Returns the baseline's path for an output that generates `files`. An existing baseline next to any of the files
    /// is preferred, so the path stays the same when zones are added or reordered.
    pub(crate) fn path(files: &[&Path]) -> PathBuf {
        let path = |file: &&Path| companion_path(file, "baseline");
        let existing = files.iter().map(path).find(|it| it.exists());
        existing.unwrap_or_else(|| path(&files[0]))
    }

    /// Reads the baseline. Returns `None` if the file does not exist, as before the first run.
    pub(crate) fn read(path: &Path) -> Result<Option<Self>, FileError> {
        match fs::read(path) {
            Ok(bytes) => serde_json::from_slice(&bytes).map(Some).map_err(|cause| {
                FileError::DamagedBaseline {
                    path: path.to_owned(),
                    cause,
                }
            }),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(FileError::io("read", path)(error)),
        }
    }

    /// Writes the baseline atomically. A new baseline file is as private as the generated file `published`, because it
    /// contains host names from that file.
    pub(crate) fn write(&self, path: &Path, published: &Path) -> Result<(), FileError> {
        let bytes = serde_json::to_vec(self).expect("all keys are strings");
        CandidateFile::write(path, &from_bytes(&bytes), Some(published))?.replace_file()
    }

    /// Whether the `check` command has printed a warning that is not accepted. The cause of such a warning is in the
    /// server's configuration, so only a new check shows that it was corrected.
    pub(crate) fn has_open_check_warning(&self) -> bool {
        self.check_warnings
            .iter()
            .any(|it| !self.accepted.contains(it))
    }

    /// Adds the effects and accepted warnings that only the `earlier` baseline has. While a subnet keeps its old data,
    /// a run may miss its static entries, although they still exist.
    pub(crate) fn keep(&mut self, earlier: &Self) {
        for (key, effect) in &earlier.effects {
            self.effects
                .entry(key.clone())
                .or_insert_with(|| effect.clone());
        }
        self.accepted.extend(earlier.accepted.iter().cloned());
    }
}
