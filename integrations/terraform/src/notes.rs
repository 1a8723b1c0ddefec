//! Passes a fact from a plan to its apply as a *note*: an empty file in Terraform's data directory.
//!
//! An apply starts a new provider and plans each resource again, without the planned values or their private data. The
//! protocol thus gives the provider no way to tell the create of a replacement from any other create.
//!
//! A note is removed when it is read. A create that is not a replacement is also planned twice, so its first plan
//! removes any note that an abandoned plan has left, and that note cannot permit a takeover. If the first plan does not
//! know the name yet, it removes all such notes instead.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::PathBuf;
use std::sync::{Mutex, MutexGuard};
use std::{env, fs};

use serde_json::Value;

use crate::attributes::ResourceKind;

/// The paths of the note files that this process has written.
static WRITTEN_NOTE_PATHS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

/// A fact about one object that a plan passes to its apply, as an empty file.
#[derive(Debug, Clone, Copy)]
pub(crate) enum PlanToApplyNote {
    /// This Terraform state holds the object, and the plan replaces it under the same name.
    Replacing,
    /// A resource keeps the object with this ID, perhaps under another name, so no create may take it over.
    Kept,
    /// The change was planned as an update, but whether an update is enough depends on values that only the apply
    /// knows.
    Undecided,
}

impl PlanToApplyNote {
    pub(crate) fn write(self, kind: ResourceKind, resource: &Value) {
        let path = self.path(kind, resource);
        // Ignore errors, because a plan must work in a read-only directory.
        path.parent().map(fs::create_dir_all);
        written_note_paths().insert(path.clone());
        fs::write(path, "").ok();
    }

    /// Removes the notes of this kind that other processes have written.
    pub(crate) fn remove_notes_of_other_processes(self) {
        for file in fs::read_dir(self.directory())
            .into_iter()
            .flatten()
            .flatten()
        {
            if !written_note_paths().contains(&file.path()) {
                fs::remove_file(file.path()).ok();
            }
        }
    }

    /// Removes the note, and returns whether it was there.
    pub(crate) fn take(self, kind: ResourceKind, resource: &Value) -> bool {
        let path = self.path(kind, resource);
        written_note_paths().remove(&path);
        fs::remove_file(path).is_ok()
    }

    /// Like [`Self::take`], but if this process wrote the note, leaves it for the apply and returns false.
    pub(crate) fn take_from_other_process(self, kind: ResourceKind, resource: &Value) -> bool {
        !self.is_from_this_process(kind, resource) && self.take(kind, resource)
    }

    pub(crate) fn is_from_this_process(self, kind: ResourceKind, resource: &Value) -> bool {
        written_note_paths().contains(&self.path(kind, resource))
    }

    fn path(self, kind: ResourceKind, resource: &Value) -> PathBuf {
        let mut hasher = DefaultHasher::new();
        let identity =
            ["id", "marker", "generation", "created_at"].map(|name| resource[name].to_string());
        (kind.noun(), identity).hash(&mut hasher);
        self.directory().join(format!("{:016x}", hasher.finish()))
    }

    fn directory(self) -> PathBuf {
        let directory = env::var_os("TF_DATA_DIR").filter(|path| !path.is_empty());
        let directory = directory.map_or_else(|| ".terraform".into(), PathBuf::from);
        directory.join(format!("ipamd/{self:?}"))
    }
}

fn written_note_paths() -> MutexGuard<'static, BTreeSet<PathBuf>> {
    WRITTEN_NOTE_PATHS
        .lock()
        .expect("no holder of the lock panics")
}
