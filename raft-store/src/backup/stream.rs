//! Streams a backup of a running node, encoding it from memory on demand. It needs no disk space on the node.

use std::io;
use std::path::PathBuf;
use std::vec;

use allocator::snapshot::{Page, PageKey};
use tokio::sync::oneshot;

use crate::applied::AppliedState;
use crate::control::StoreControl;
use crate::snapshot::format::SnapshotEncoder;
use crate::types::SnapshotMeta;

/// The target size of a chunk of the backup. A chunk ends with the page that brings it to this size.
const CHUNK_BYTES: usize = 64 << 10;

/// The bytes of a backup, in chunks. Encoding is CPU work: keep it off threads that serve requests.
#[derive(Debug, Clone)]
pub struct BackupStream {
    /// The encoder of the remaining chunks; `None` after the last chunk.
    encoder: Option<SnapshotEncoder>,
    /// The pages that are still to be encoded. Each is shared with the live state until the state changes it, and is
    /// dropped once it is encoded.
    pages: vec::IntoIter<(PageKey, Page)>,
    last_index: u64,
}

impl BackupStream {
    /// Starts a backup of the state as it is after the log entry that is being applied.
    ///
    /// # Errors
    /// The header cannot be encoded, or the store has stopped.
    pub async fn of(applied: &AppliedState) -> io::Result<Self> {
        let (sender, capture) = oneshot::channel();
        applied.snapshot_at_entry_end(move |capture| drop(sender.send(capture)));
        let capture = capture.await.map_err(io::Error::other)?;
        let meta = SnapshotMeta {
            last_log_id: capture.last,
            last_membership: capture.membership,
        };
        Ok(Self {
            last_index: capture.last.map_or(0, |id| id.index),
            encoder: Some(SnapshotEncoder::begin(
                &meta,
                capture.digest_mark,
                capture.state.digest(),
                None,
            )?),
            pages: capture.state.pages().collect::<Vec<_>>().into_iter(),
        })
    }

    /// The index of the last log entry in the backup.
    pub fn last_index(&self) -> u64 {
        self.last_index
    }

    /// Whether the last chunk was taken.
    pub fn is_finished(&self) -> bool {
        self.encoder.is_none()
    }

    /// The size of all remaining chunks, found by encoding them once.
    ///
    /// # Errors
    /// A page cannot be encoded.
    pub fn size(&self) -> io::Result<u64> {
        let sizes = self.clone().map(|chunk| Ok(chunk?.len() as u64));
        sizes.sum()
    }
}

impl Iterator for BackupStream {
    type Item = io::Result<Vec<u8>>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut encoder = self.encoder.take()?;
        while encoder.buffered_bytes() < CHUNK_BYTES {
            let Some((key, page)) = self.pages.next() else {
                return Some(Ok(encoder.finish()));
            };
            if let Err(error) = encoder.encode_page(key, page) {
                return Some(Err(error));
            }
        }
        let chunk = encoder.take_encoded_bytes();
        self.encoder = Some(encoder);
        Some(Ok(chunk))
    }
}

impl StoreControl {
    /// Writes a backup durably into the data directory, and returns its path. Blocks until the file is synced.
    ///
    /// # Errors
    /// An I/O error. No partial file stays.
    pub fn backup_save(&self, backup: BackupStream, name: &str) -> io::Result<PathBuf> {
        let file = self.snapshots.create_temp_file()?;
        let mut offset = 0;
        for chunk in backup {
            let chunk = chunk?;
            file.write_at(offset, &chunk)?;
            offset += chunk.len() as u64;
        }
        self.snapshots.move_to_data_dir(&file, name)
    }
}
