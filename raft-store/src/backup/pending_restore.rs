//! A restored backup that is staged in a data directory until a new cluster is bootstrapped from it.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::Backup;
use crate::control::StoreControl;
use crate::env::{Env, Fs};
use crate::identity::{self, Directory, IdentityError, LockedDirectory, STAGED_BACKUP_FILE_NAME};
use crate::snapshot::{SnapshotError, SnapshotFile};
use crate::types::{Member, SnapshotMeta};

const RESTORE_TEMP_FILE_NAME: &str = "restored.tmp";

/// A backup that is staged in a data directory.
#[derive(Clone, Debug)]
pub struct PendingRestore {
    fs: Arc<dyn Fs>,
    path: PathBuf,
}

impl PendingRestore {
    /// Finds the staged backup in a directory, if any.
    pub(crate) fn find(fs: &Arc<dyn Fs>, dir: &Path) -> io::Result<Option<Self>> {
        let path = dir.join(STAGED_BACKUP_FILE_NAME);
        let found = fs.exists(&path)?;
        Ok(found.then(|| Self {
            fs: Arc::clone(fs),
            path,
        }))
    }

    /// Converts the staged backup into a durable snapshot for a cluster of `members`, ready to be installed.
    ///
    /// # Errors
    /// The backup cannot be read, or the snapshot cannot be written.
    pub async fn snapshot(
        &self,
        control: &StoreControl,
        members: BTreeMap<u64, Member>,
    ) -> Result<(SnapshotMeta, SnapshotFile), SnapshotError> {
        let mut backup = Backup::read(self.fs.as_ref(), &self.path)?.with_voters(members);
        let mut written = || -> io::Result<_> {
            let file = control.snapshot_create()?;
            let meta = backup.write(&file.shared_handle())?;
            Ok((meta, file))
        };
        let (meta, file) = written().map_err(|source| SnapshotError::Io {
            action: "writing a snapshot of",
            path: self.path.clone(),
            source,
        })?;
        let file = control.snapshot_receive(meta.clone(), file).await?;
        Ok((meta, file))
    }

    /// Removes the staged backup once the cluster has been bootstrapped from it.
    pub fn done(&self) {
        if let Err(error) = self.fs.remove(&self.path) {
            tracing::warn!(%error, path = %self.path.display(), "the staged backup could not be removed; it is no longer needed");
        }
    }
}

impl Backup {
    /// Stages the backup in a directory that belongs to no cluster yet.
    ///
    /// # Errors
    /// The directory is in use, or has data.
    pub fn restore_into(&mut self, env: &dyn Env, dir: &Path) -> Result<(), IdentityError> {
        let fs = env.fs();
        let unusable = |action| {
            move |source| IdentityError::Unusable {
                dir: dir.to_owned(),
                action,
                source,
            }
        };
        // Reuse the node id of an existing identity file. A node may have started in this directory and found no others
        // to form a cluster with.
        let node =
            identity::read_identity(fs.as_ref(), dir).map(|found| found.map(|found| found.node))?;
        let claimed = Directory::lock_and_read_identity(env, dir, node.unwrap_or(1))?;
        let (LockedDirectory::New(directory) | LockedDirectory::Existing(directory)) = claimed;
        if directory.get().cluster.is_some() {
            return Err(IdentityError::HasCluster {
                dir: dir.to_owned(),
            });
        }
        let temporary = dir.join(RESTORE_TEMP_FILE_NAME);
        if fs.exists(&temporary).map_err(unusable("reading it"))? {
            fs.remove(&temporary).map_err(unusable("writing to it"))?;
        }
        let mut write = || {
            let file = fs.create(&temporary)?;
            self.write(&file)?;
            fs.rename(&temporary, &dir.join(STAGED_BACKUP_FILE_NAME))?;
            fs.sync_dir(dir)
        };
        write().map_err(unusable("writing to it"))
    }
}
