//! The file `.NAME.baseline`: what the static entries of an output did when nothing was wrong with them, and what its clients
//! have lost.
//!
//! The published files cannot tell that. They name no claims, and after one run they have the faulty state.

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
    /// By `StaticEffect::key`.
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
    /// The path for an output with these files. It stays when zones are added or reordered.
    pub(crate) fn path(files: &[&Path]) -> PathBuf {
        let path = |file: &&Path| companion_path(file, "baseline");
        let existing = files.iter().map(path).find(|it| it.exists());
        existing.unwrap_or_else(|| path(&files[0]))
    }

    /// `None` before the first run.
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

    /// A new file is as private as `published`, whose names it has.
    pub(crate) fn write(&self, path: &Path, published: &Path) -> Result<(), FileError> {
        let bytes = serde_json::to_vec(self).expect("all keys are strings");
        CandidateFile::write(path, &from_bytes(&bytes), Some(published))?.replace_file()
    }

    /// Whether a warning of the `check` is not accepted. Its cause is in the server's configuration, so only a new check shows
    /// that it was corrected.
    pub(crate) fn has_open_check_warning(&self) -> bool {
        self.check_warnings
            .iter()
            .any(|it| !self.accepted.contains(it))
    }

    /// Adds what only an earlier baseline has. The entries of a held subnet may be missing from a run, but are not gone.
    pub(crate) fn keep(&mut self, earlier: &Self) {
        for (key, effect) in &earlier.effects {
            self.effects
                .entry(key.clone())
                .or_insert_with(|| effect.clone());
        }
        self.accepted.extend(earlier.accepted.iter().cloned());
    }
}
