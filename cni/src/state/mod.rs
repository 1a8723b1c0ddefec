//! What the plugin keeps on the machine, in `stateDir`.
//!
//! ```text
//! machine                          the machine's id, drawn at first use
//! node                             its name in the cluster, if the installer wrote one
//! networks/NETWORK/reach.json      where ipamd was at the last ADD, for the agent
//! networks/NETWORK/endpoint        the endpoint that answered last, if it was not the first
//! networks/NETWORK/held/…          a file for each attachment: what it holds
//! networks/NETWORK/released/…      the same for those that are gone while no node could be told
//! networks/NETWORK/recovered       the last restore after which the agent has recovered all addresses
//! ```
//!
//! 1. ipamd knows who holds what, so a lost or torn file costs one more request. Only after a restore are the records needed.
//! 2. Files appear and change as a whole.

mod host_id;
mod record;

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use rustix::fs::{FlockOperation, flock};
use tokio::time::{Instant, sleep};

use crate::call::Attachment;
use crate::config::ServerConfig;
use crate::failure::Failure;

pub(crate) use host_id::{boot_id, host_id, node_file};
pub(crate) use record::{ClaimRecord, Record, dir_id};

/// How often a waiting process tries the lock of the records.
pub(crate) const LOCK_POLL: Duration = Duration::from_millis(5);

/// What is kept of one network.
#[derive(Debug, Clone)]
pub(crate) struct NetworkState {
    dir: PathBuf,
}

impl NetworkState {
    pub(crate) fn new(state_dir: &Path, network: &str) -> Self {
        Self {
            dir: state_dir.join("networks").join(network),
        }
    }

    /// All networks that were ever used here.
    pub(crate) fn all(state_dir: &Path) -> io::Result<Vec<(String, Self)>> {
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

    /// What an attachment holds, as far as is known here.
    pub(crate) fn held(&self, attachment: &Attachment) -> Option<Record> {
        Record::read(&self.held_file(attachment))
    }

    /// All attachments that hold something.
    pub(crate) fn all_held(&self) -> Vec<Record> {
        records(&self.dir.join("held"))
    }

    /// Remembers what an attachment holds.
    pub(crate) fn hold(&self, record: &Record) -> io::Result<()> {
        let text = serde_json::to_vec(record)?;
        write(&self.held_file(&record.attachment()), &text)
    }

    /// The attachment holds nothing any more.
    pub(crate) fn forget(&self, attachment: &Attachment) {
        // What is not there, or cannot go, does no harm: its generation has ended.
        drop(fs::remove_file(self.held_file(attachment)));
    }

    /// Notes that an attachment has ended, until a node can be told.
    pub(crate) fn delete_queue(&self, record: &Record) -> Result<(), Failure> {
        let attachment = record.attachment();
        let path = self.pending_delete_file(&attachment);
        let text = serde_json::to_vec(record).unwrap_or_default();
        write(&path, &text).map_err(|error| Failure::file(&path, &error))?;
        self.forget(&attachment);
        Ok(())
    }

    /// What waits to be given back.
    pub(crate) fn pending_deletes(&self) -> Vec<Record> {
        records(&self.dir.join("released"))
    }

    /// The attachment has ended, and no node knows yet.
    pub(crate) fn is_delete_pending(&self, attachment: &Attachment) -> bool {
        self.pending_delete_file(attachment).exists()
    }

    /// It was given back.
    pub(crate) fn delete_dequeue(&self, attachment: &Attachment) {
        // Told once more, it is known to have ended.
        drop(fs::remove_file(self.pending_delete_file(attachment)));
    }

    /// Only one process at a time gives back what waits, so that none frees what another has claimed anew meanwhile.
    pub(crate) fn lock(&self, wait: bool) -> io::Result<Option<File>> {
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

    /// Keeps the agent from recovering or rewriting a record during a call. After `patience` the call goes on without the
    /// lock: a stuck agent must not stop pods.
    pub(crate) async fn lock_for_call(&self, wait_max: Duration) -> Option<File> {
        self.lock_records(FlockOperation::NonBlockingLockShared, wait_max)
            .await
    }

    /// Waits until no call is running in this network, and keeps new ones waiting.
    pub(crate) async fn lock_for_agent(&self, wait_max: Duration) -> Option<File> {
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
                    sleep(LOCK_POLL).await;
                }
                Err(_) => return None,
            }
        }
    }

    /// Where ipamd was at the last ADD.
    pub(crate) fn server(&self) -> Option<ServerConfig> {
        let text = fs::read(self.dir.join("reach.json")).ok()?;
        serde_json::from_slice(&text).ok()
    }

    /// Remembers where ipamd is, if that has changed.
    pub(crate) fn server_save(&self, server: &ServerConfig) -> io::Result<()> {
        let path = self.dir.join("reach.json");
        let text = serde_json::to_vec(server)?;
        if fs::read(&path).is_ok_and(|there| there == text) {
            return Ok(());
        }
        write(&path, &text)
    }

    /// The revision of the last restore after which all addresses were recovered.
    pub(crate) fn recovered(&self) -> Option<u64> {
        let text = fs::read_to_string(self.dir.join("recovered")).ok()?;
        text.parse().ok()
    }

    pub(crate) fn recovered_save(&self, revision: u64) -> Result<(), Failure> {
        let path = self.dir.join("recovered");
        write(&path, revision.to_string().as_bytes()).map_err(|error| Failure::file(&path, &error))
    }

    /// The endpoint that answered last.
    pub(crate) fn endpoint(&self) -> Option<String> {
        fs::read_to_string(self.dir.join("endpoint")).ok()
    }

    pub(crate) fn endpoint_save(&self, endpoint: &str) -> io::Result<()> {
        write(&self.dir.join("endpoint"), endpoint.as_bytes())
    }

    fn held_file(&self, attachment: &Attachment) -> PathBuf {
        self.dir.join("held").join(file_name(attachment))
    }

    fn pending_delete_file(&self, attachment: &Attachment) -> PathBuf {
        self.dir.join("released").join(file_name(attachment))
    }
}

/// A container's id has no `:`.
fn file_name(attachment: &Attachment) -> String {
    format!("{}:{}", attachment.container, attachment.interface)
}

fn records(dir: &Path) -> Vec<Record> {
    let listed = fs::read_dir(dir).into_iter().flatten().flatten();
    // What is being written begins with a dot.
    let files = listed.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.'));
    let mut records: Vec<Record> = files
        .filter_map(|entry| Record::read(&entry.path()))
        .collect();
    records.sort_by_key(Record::attachment);
    records
}

/// Writes a file beside its place, and moves it there.
pub(crate) fn write(path: &Path, bytes: &[u8]) -> io::Result<()> {
    write_with(path, bytes, 0o600, false)
}

/// The same, with these rights; `synced` outlasts a loss of power at once.
pub(crate) fn write_with(path: &Path, bytes: &[u8], mode: u32, synced: bool) -> io::Result<()> {
    use std::os::unix::fs::OpenOptionsExt;

    let (Some(dir), Some(name)) = (path.parent(), path.file_name()) else {
        return Err(io::ErrorKind::InvalidInput.into());
    };
    let temporary = dir.join(format!(
        ".{}.{}",
        name.to_string_lossy(),
        std::process::id()
    ));
    let open = || {
        let mut options = File::options();
        options.write(true).create(true).truncate(true).mode(mode);
        options.open(&temporary)
    };
    let mut file = match open() {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            fs::create_dir_all(dir)?;
            open()?
        }
        opened => opened?,
    };
    let written = file.write_all(bytes);
    let written = written.and_then(|()| if synced { file.sync_all() } else { Ok(()) });
    let moved = written.and_then(|()| fs::rename(&temporary, path));
    if moved.is_err() {
        drop(fs::remove_file(&temporary));
    }
    moved
}
