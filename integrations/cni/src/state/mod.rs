//! The plugin's state directory on the host (`stateDir`).
//!
//! ```text
//! machine                          the host's random ID, generated on first use
//! node                             the host's name, if `ipam-cni install` was given one
//! node.json                        the host's labels, which `ipam-kube agent` or an operator writes
//! first-install                    exists until the roll call after the first `ipam-cni install` has ended
//! networks/NETWORK/reach.json      the connection settings of the last ADD, for the agent
//! networks/NETWORK/endpoint        the endpoint that responded last, if it was not the first
//! networks/NETWORK/held/…          one record per attachment
//! networks/NETWORK/released/…      the records of DELs that are queued until ipamd is reachable
//! networks/NETWORK/recovered       the last restore after which the agent has recovered all addresses
//! ```
//!
//! 1. ipamd is the source of truth, so a lost or corrupt record costs only one more request, except after a restore.
//! 2. Files are replaced atomically.

mod host_id;
mod node_labels;
mod record;

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FlockOperation, flock};
use tokio::time::{Instant, sleep};

use crate::call::Attachment;
use crate::config::ConnectionConfig;
use crate::failure::CniError;

pub(crate) use host_id::{
    boot_id, first_install_file_path, load_or_create_host_id, node_name_file_path,
};
pub(crate) use node_labels::{NODE_LABELS_FILE_NAME, read_node_labels};
pub(crate) use record::{AttachmentRecord, ClaimRecord, namespace_dir_inode};

/// How often a waiting process tries the lock of the records.
pub(crate) const LOCK_POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The state directory of one network.
#[derive(Debug, Clone)]
pub(crate) struct NetworkStateDir {
    dir: PathBuf,
}

impl NetworkStateDir {
    pub(crate) fn new(state_dir: &Path, network: &str) -> Self {
        Self {
            dir: state_dir.join("networks").join(network),
        }
    }

    /// All networks that have state on this host.
    pub(crate) fn list_networks(state_dir: &Path) -> io::Result<Vec<(String, Self)>> {
        let listed = match fs::read_dir(state_dir.join("networks")) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            listed => listed?,
        };
        let mut networks = Vec::new();
        for entry in listed {
            let name = entry?.file_name().to_string_lossy().into_owned();
            let state = Self::new(state_dir, &name);
            networks.push((name, state));
        }
        networks.sort_by(|(one, _), (other, _)| one.cmp(other));
        Ok(networks)
    }

    /// The record of an attachment.
    pub(crate) fn read_record(&self, attachment: &Attachment) -> Option<AttachmentRecord> {
        AttachmentRecord::read(&self.record_file(attachment))
    }

    /// The records of all attachments.
    pub(crate) fn all_records(&self) -> Vec<AttachmentRecord> {
        read_records_in_dir(&self.dir.join("held"))
    }

    /// Saves an attachment's record.
    pub(crate) fn save_record(&self, record: &AttachmentRecord) -> io::Result<()> {
        let text = serde_json::to_vec(record)?;
        write_atomically(&self.record_file(&record.attachment()), &text)
    }

    /// Removes an attachment's record.
    pub(crate) fn remove_record(&self, attachment: &Attachment) {
        // Ignore a failure. A leftover record is harmless, because its claims' generations are no longer valid.
        drop(fs::remove_file(self.record_file(attachment)));
    }

    /// Queues an attachment's DEL until ipamd is reachable.
    pub(crate) fn enqueue_delete(&self, record: &AttachmentRecord) -> Result<(), CniError> {
        let attachment = record.attachment();
        let path = self.pending_delete_file(&attachment);
        let text = serde_json::to_vec(record).unwrap_or_default();
        write_atomically(&path, &text).map_err(|error| CniError::from_file_error(&path, &error))?;
        self.remove_record(&attachment);
        Ok(())
    }

    /// The records of the queued DELs.
    pub(crate) fn pending_deletes(&self) -> Vec<AttachmentRecord> {
        read_records_in_dir(&self.dir.join("released"))
    }

    /// Whether the attachment's DEL is queued.
    pub(crate) fn is_delete_pending(&self, attachment: &Attachment) -> bool {
        self.pending_delete_file(attachment).exists()
    }

    /// Removes a completed DEL from the queue.
    pub(crate) fn dequeue_delete(&self, attachment: &Attachment) {
        // If this fails, the DEL is repeated, which is harmless.
        drop(fs::remove_file(self.pending_delete_file(attachment)));
    }

    /// Locks the queue of DELs, so that no process releases a claim that another process has just created again.
    /// Returns `None` if `wait` is false and another process has the lock.
    pub(crate) fn lock_delete_queue(&self, wait: bool) -> io::Result<Option<File>> {
        fs::create_dir_all(&self.dir)?;
        let file = File::create(self.dir.join("lock"))?;
        let how = if wait {
            FlockOperation::LockExclusive
        } else {
            FlockOperation::NonBlockingLockExclusive
        };
        match flock(&file, how) {
            Ok(()) => Ok(Some(file)),
            Err(rustix::io::Errno::WOULDBLOCK) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Takes the shared lock of the records, which keeps the agent from recovering or rewriting a record during a CNI
    /// call. Returns `None` after `wait_max`, and the call then continues without the lock: a stuck agent must not
    /// block pods.
    pub(crate) async fn lock_shared_for_call(&self, wait_max: Duration) -> Option<File> {
        self.lock_records(FlockOperation::NonBlockingLockShared, wait_max)
            .await
    }

    /// Takes the exclusive lock of the records: waits until no CNI call is running in this network, and keeps new calls
    /// waiting. Returns `None` if it has no lock after `wait_max`.
    pub(crate) async fn lock_out_plugin_calls(&self, wait_max: Duration) -> Option<File> {
        self.lock_records(FlockOperation::NonBlockingLockExclusive, wait_max)
            .await
    }

    async fn lock_records(&self, how: FlockOperation, wait_max: Duration) -> Option<File> {
        fs::create_dir_all(&self.dir).ok()?;
        let file = File::create(self.dir.join("records.lock")).ok()?;
        let end = Instant::now() + wait_max;
        loop {
            match flock(&file, how) {
                Ok(()) => return Some(file),
                Err(rustix::io::Errno::WOULDBLOCK) if Instant::now() < end => {
                    sleep(LOCK_POLL_INTERVAL).await;
                }
                Err(_) => return None,
            }
        }
    }

    /// The connection settings of the last ADD.
    pub(crate) fn load_connection_config(&self) -> Option<ConnectionConfig> {
        let text = fs::read(self.dir.join("reach.json")).ok()?;
        serde_json::from_slice(&text).ok()
    }

    /// Saves the connection settings, if they have changed.
    pub(crate) fn save_connection_config(&self, server: &ConnectionConfig) -> io::Result<()> {
        let path = self.dir.join("reach.json");
        let text = serde_json::to_vec(server)?;
        if fs::read(&path).is_ok_and(|there| there == text) {
            return Ok(());
        }
        write_atomically(&path, &text)
    }

    /// The revision of the last restore after which all addresses were recovered.
    pub(crate) fn load_recovered_revision(&self) -> Option<u64> {
        let text = fs::read_to_string(self.dir.join("recovered")).ok()?;
        text.parse().ok()
    }

    pub(crate) fn save_recovered_revision(&self, revision: u64) -> Result<(), CniError> {
        let path = self.dir.join("recovered");
        write_atomically(&path, revision.to_string().as_bytes())
            .map_err(|error| CniError::from_file_error(&path, &error))
    }

    /// The endpoint that responded last.
    pub(crate) fn load_last_endpoint(&self) -> Option<String> {
        fs::read_to_string(self.dir.join("endpoint")).ok()
    }

    pub(crate) fn save_last_endpoint(&self, endpoint: &str) -> io::Result<()> {
        write_atomically(&self.dir.join("endpoint"), endpoint.as_bytes())
    }

    fn record_file(&self, attachment: &Attachment) -> PathBuf {
        self.dir.join("held").join(attachment_file_name(attachment))
    }

    fn pending_delete_file(&self, attachment: &Attachment) -> PathBuf {
        self.dir
            .join("released")
            .join(attachment_file_name(attachment))
    }
}

/// Returns the name of an attachment's record file, `CONTAINER:INTERFACE`. The name is unambiguous, because a container
/// ID cannot contain `:`.
fn attachment_file_name(attachment: &Attachment) -> String {
    format!("{}:{}", attachment.container, attachment.interface)
}

fn read_records_in_dir(dir: &Path) -> Vec<AttachmentRecord> {
    let listed = fs::read_dir(dir).into_iter().flatten().flatten();
    // Skip temporary files, whose names start with a dot.
    let files = listed.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    let mut records: Vec<AttachmentRecord> = files
        .filter_map(|entry| AttachmentRecord::read(&entry.path()))
        .collect();
    records.sort_by_key(AttachmentRecord::attachment);
    records
}

/// Replaces a file atomically, through a temporary file.
pub(crate) fn write_atomically(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write_atomically_with_mode(path, bytes, 0o600, false)
}

/// Like [`write_atomically()`], with a file mode. With `synced`, the data is flushed to disk before the rename.
pub(crate) fn write_atomically_with_mode(
    path: &Path,
    bytes: &[u8],
    mode: u32,
    synced: bool,
) -> io::Result<()> {
    let dir = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    fs::create_dir_all(dir)?;
    // The temporary name begins with a dot, so a listing of records skips it.
    let mut file = tempfile::Builder::new()
        .permissions(fs::Permissions::from_mode(mode))
        .tempfile_in(dir)?;
    file.write_all(bytes)?;
    if synced {
        file.as_file().sync_all()?;
    }
    file.persist(path)?;
    Ok(())
}
