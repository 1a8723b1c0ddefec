//! Streams a backup of a running node, encoding it from memory on demand. It needs no disk space on the node.

use std::io;
use std::path::PathBuf;
use std::vec;

use allocator::snapshot::{Page, PageKey};
use tokio::sync::oneshot;

use crate::applied::AppliedState;
use crate::snapshot::format::SnapshotEncoder;
use crate::store::StoreControl;
use crate::types::SnapshotMeta;

/// A chunk ends with the first page that exceeds this size.
const CHUNK_BYTES: usize = 256 << 10;

/// The bytes of a backup, in chunks. Encoding is CPU work: keep it off threads that serve requests.
#[derive(Debug, Clone)]
pub struct BackupStream {
    /// `None` after the last chunk.
    encoder: Option<SnapshotEncoder>,
    /// Shared with the live state until it changes them; each is freed once it is encoded.
    pages: vec::IntoIter<(PageKey, Page)>,
}

impl BackupStream {
    /// A backup of the state at the end of the current entry.
    ///
    /// # Errors
    /// The header cannot be encoded, or the store has stopped.
    pub async fn of(applied: &AppliedState) -> io::Result<Self> {
        let (sender, cut) = oneshot::channel();
        applied.cut_at_boundary(move |cut| drop(sender.send(cut)));
        let cut = cut.await.map_err(io::Error::other)?;
        let meta = SnapshotMeta {
            last_log_id: cut.last,
            last_membership: cut.membership,
            snapshot_id: "backup".to_owned(),
        };
        Ok(Self {
            encoder: Some(SnapshotEncoder::begin(&meta, cut.mark, cut.cut.digest())?),
            pages: cut.cut.pages().collect::<Vec<_>>().into_iter(),
        })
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
        while encoder.waiting() < CHUNK_BYTES {
            let Some((key, page)) = self.pages.next() else {
                return Some(Ok(encoder.finish()));
            };
            if let Err(error) = encoder.page(key, page) {
                return Some(Err(error));
            }
        }
        let chunk = encoder.take();
        self.encoder = Some(encoder);
        Some(Ok(chunk))
    }
}

impl StoreControl {
    /// Writes a backup durably into the data directory, and returns its path. Blocks meanwhile.
    ///
    /// # Errors
    /// Those of the operating system. No partial file stays.
    pub fn backup_keep(&self, backup: BackupStream, name: &str) -> io::Result<PathBuf> {
        let file = self.snapshots.create()?;
        let mut offset = 0;
        for chunk in backup {
            let chunk = chunk?;
            file.write_at(offset, &chunk)?;
            offset += chunk.len() as u64;
        }
        self.snapshots.move_out(&file, name)
    }
}
