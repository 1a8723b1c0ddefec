//! Loads the state from the current checkpoint in the key-value store, and verifies its checksums and digest.

use std::collections::BTreeMap;

use allocator::snapshot::PageKey;

use super::layout::{CheckpointRowKey, CurrentRecord, ManifestRecord, PageVersion};
use super::{AppliedStore, CheckpointError};
use crate::applied::LoadedState;
use crate::codec::{self, Record};
use crate::state_loader::{DecodedPages, PageDecoder, PageError, decode_pages};
use crate::types::LogId;

/// The contents of a checkpoint store.
#[derive(Debug)]
pub(crate) struct LoadedCheckpoint {
    /// The checkpoint's state; `None` if no checkpoint was ever completed, or if a snapshot is newer.
    pub(crate) loaded: Option<LoadedState>,
    /// The last entry in the checkpoint.
    pub(crate) last: Option<LogId>,
    /// The pages of the current checkpoint.
    pub(super) manifest: BTreeMap<PageKey, PageVersion>,
    /// The keys of the manifest's rows.
    pub(super) manifest_rows: Vec<Vec<u8>>,
    /// The highest checkpoint number in any row.
    pub(super) highest_number: u64,
    /// The keys of the rows that belong to incomplete or obsolete checkpoints, and can be deleted.
    pub(super) orphans: Vec<Vec<u8>>,
}

/// Reads and verifies all rows of the checkpoint store, and builds the state. `snapshot_index` is the last index in the
/// newest snapshot. If the checkpoint ends before it, the node will start from the snapshot, so the pages are only
/// compared with their checksums and no state is built.
pub(crate) fn read_checkpoint(
    store: &mut dyn AppliedStore,
    instance: u128,
    snapshot_index: Option<u64>,
) -> Result<LoadedCheckpoint, CheckpointError> {
    let mut reading = CheckpointRowScan {
        snapshot_index,
        ..CheckpointRowScan::default()
    };
    let mut failed = None;
    let (scanned, pages) = decode_pages(|decoder| {
        store.scan(&mut |key, value| {
            if failed.is_none()
                && let Err(error) = reading.visit_row(key, value, instance, decoder)
            {
                failed = Some(error);
            }
        })
    });
    scanned.map_err(CheckpointError::Store)?;
    if let Some(error) = failed {
        return Err(error);
    }
    let pages = pages.map_err(|error| match error {
        PageError::Record(source) => CheckpointError::Record(source),
        PageError::WrongKey(PageKey { table, index }) => {
            corruption_error(format!("page {table}/{index} is stored under another key"))
        }
    })?;
    reading.finish(pages, store.has_completed_checkpoint())
}

/// The progress of a scan over the rows of the checkpoint store.
#[derive(Default)]
struct CheckpointRowScan {
    /// The index of the last entry in the newest snapshot.
    snapshot_index: Option<u64>,
    current: Option<CurrentRecord>,
    manifest_bytes: Vec<u8>,
    manifest_rows: Vec<Vec<u8>>,
    manifest: Option<BTreeMap<PageKey, PageVersion>>,
    /// The number of pages that are complete and match their checksums.
    page_count: usize,
    /// The parts read so far of the current page.
    partial_page: Vec<u8>,
    highest_number: u64,
    orphans: Vec<Vec<u8>>,
}

impl CheckpointRowScan {
    /// Processes the next row. Rows arrive in key order: the row that names the current checkpoint, then the manifests,
    /// then the pages.
    fn visit_row(
        &mut self,
        key: &[u8],
        value: &[u8],
        instance: u128,
        decoder: &mut PageDecoder<'_, '_>,
    ) -> Result<(), CheckpointError> {
        match CheckpointRowKey::decode(key) {
            Some(CheckpointRowKey::Current) => {
                self.current = Some(decode_current_checkpoint(value, instance)?);
            }
            Some(CheckpointRowKey::Manifest { checkpoint, .. }) => {
                self.highest_number = self.highest_number.max(checkpoint);
                if self
                    .current
                    .as_ref()
                    .is_some_and(|current| current.cut == checkpoint)
                {
                    self.manifest_bytes.extend_from_slice(value);
                    self.manifest_rows.push(key.to_vec());
                } else {
                    self.orphans.push(key.to_vec());
                }
            }
            Some(CheckpointRowKey::Page {
                key: page,
                checkpoint,
                part,
            }) => {
                self.highest_number = self.highest_number.max(checkpoint);
                self.ensure_manifest_decoded()?;
                let version = self
                    .manifest
                    .as_ref()
                    .and_then(|manifest| manifest.get(&page))
                    .copied();
                match version {
                    Some(version) if version.cut == checkpoint => {
                        self.add_page_part(page, version, part, value, decoder)?;
                    }
                    _ => self.orphans.push(key.to_vec()),
                }
            }
            None => {
                return Err(corruption_error(format!(
                    "a row has the unknown key {key:02x?}"
                )));
            }
        }
        Ok(())
    }

    /// Verifies and decodes the manifest, unless that is already done. Call this only after all of the manifest's rows
    /// have been visited.
    fn ensure_manifest_decoded(&mut self) -> Result<(), CheckpointError> {
        if self.manifest.is_some() {
            return Ok(());
        }
        let Some(current) = &self.current else {
            return Ok(());
        };
        let bytes = std::mem::take(&mut self.manifest_bytes);
        if bytes.len() as u64 != current.manifest_size
            || crc32c::crc32c(&bytes) != current.manifest_checksum
        {
            return Err(corruption_error("its manifest is corrupt".to_owned()));
        }
        let record: ManifestRecord = codec::decode(&bytes).map_err(CheckpointError::Record)?;
        self.manifest = Some(record.pages.into_iter().collect());
        Ok(())
    }

    fn add_page_part(
        &mut self,
        key: PageKey,
        version: PageVersion,
        part: u32,
        value: &[u8],
        decoder: &mut PageDecoder<'_, '_>,
    ) -> Result<(), CheckpointError> {
        if part == 0 {
            self.partial_page.clear();
        }
        self.partial_page.extend_from_slice(value);
        if part + 1 < version.part_count() {
            return Ok(());
        }
        let (bytes, PageKey { table, index }) = (&self.partial_page, key);
        if bytes.len() != version.size as usize || crc32c::crc32c(bytes) != version.checksum {
            return Err(corruption_error(format!("page {table}/{index} is corrupt")));
        }
        if !self.is_superseded() {
            decoder.push(bytes, Some(key));
        }
        self.partial_page.clear();
        self.page_count += 1;
        Ok(())
    }

    /// The last entry in the current checkpoint.
    fn last(&self) -> Option<LogId> {
        self.current.as_ref()?.last.map(Into::into)
    }

    fn is_superseded(&self) -> bool {
        self.current.is_some() && self.snapshot_index > self.last().map(|id| id.index)
    }

    /// Ends the scan after the last row: checks that no page is missing, and builds and verifies the state unless a
    /// snapshot is newer. `completed` says whether the store ever completed a checkpoint.
    fn finish(
        mut self,
        pages: DecodedPages,
        completed: bool,
    ) -> Result<LoadedCheckpoint, CheckpointError> {
        let (last, is_superseded) = (self.last(), self.is_superseded());
        self.ensure_manifest_decoded()?;
        let manifest = self.manifest.unwrap_or_default();
        let missing = manifest.len() - self.page_count;
        if missing > 0 {
            return Err(corruption_error(format!(
                "{missing} of {} pages are missing",
                manifest.len()
            )));
        }
        let current_number = self.current.as_ref().map_or(0, |current| current.cut);
        let loaded = match self.current {
            None if completed => {
                return Err(corruption_error(
                    "the row that names the current checkpoint is missing".to_owned(),
                ));
            }
            None => None,
            Some(_) if is_superseded => None,
            Some(current) => {
                let state = pages.into_state().map_err(CheckpointError::State)?;
                if state.digest() != current.digest {
                    return Err(corruption_error(
                        "its state does not match the stored digest".to_owned(),
                    ));
                }
                Some(LoadedState {
                    state,
                    last,
                    membership: current.membership.into(),
                    digest_mark: current.mark,
                })
            }
        };
        Ok(LoadedCheckpoint {
            loaded,
            last,
            manifest,
            manifest_rows: self.manifest_rows,
            highest_number: self.highest_number.max(current_number),
            orphans: self.orphans,
        })
    }
}

fn decode_current_checkpoint(
    value: &[u8],
    instance: u128,
) -> Result<CurrentRecord, CheckpointError> {
    let record = value
        .split_at_checked(4)
        .filter(|(sum, record)| crc32c::crc32c(record).to_le_bytes() == **sum);
    let (_, record) = record.ok_or_else(|| {
        corruption_error("the row that names the current checkpoint is damaged".to_owned())
    })?;
    assert!(
        record.len() <= CurrentRecord::SIZE_MAX,
        "the row was written by us"
    );
    let current: CurrentRecord = codec::decode(record).map_err(CheckpointError::Record)?;
    if current.instance == instance {
        Ok(current)
    } else {
        Err(CheckpointError::Foreign {
            found: current.instance,
        })
    }
}

fn corruption_error(problem: String) -> CheckpointError {
    CheckpointError::Damaged { problem }
}
