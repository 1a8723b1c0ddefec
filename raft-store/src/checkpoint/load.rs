//! Loads the state from the current checkpoint in the key-value store, and verifies its checksums and digest.

use std::collections::BTreeMap;

use allocator::State;
use allocator::snapshot::{Page, PageKey};

use super::layout::{CheckpointRowKey, CurrentRecord, ManifestRecord, PageVersion};
use super::{AppliedStore, CheckpointError};
use crate::applied::LoadedState;
use crate::codec::{self, Record};
use crate::snapshot::format::PageRecord;

/// The contents of a checkpoint store.
#[derive(Debug)]
pub(crate) struct LoadedCheckpoint {
    /// The state, if a checkpoint was ever completed.
    pub(crate) loaded: Option<LoadedState>,
    /// The pages of the current checkpoint.
    pub(super) manifest: BTreeMap<PageKey, PageVersion>,
    /// The keys of the manifest's rows.
    pub(super) manifest_rows: Vec<Vec<u8>>,
    /// The highest checkpoint number in any row.
    pub(super) highest_number: u64,
    /// The rows of incomplete or obsolete checkpoints.
    pub(super) orphans: Vec<Vec<u8>>,
}

/// Reads and verifies all rows, and builds the state.
pub(crate) fn read_checkpoint(
    store: &mut dyn AppliedStore,
    instance: u128,
) -> Result<LoadedCheckpoint, CheckpointError> {
    let mut reading = CheckpointRowScan::default();
    let mut failed = None;
    let scanned = store.scan(&mut |key, value| {
        if failed.is_none()
            && let Err(error) = reading.visit_row(key, value, instance)
        {
            failed = Some(error);
        }
    });
    scanned.map_err(CheckpointError::Store)?;
    match failed {
        Some(error) => Err(error),
        None => reading.finish(store.has_completed_checkpoint()),
    }
}

/// Checks and decodes a page.
fn decode_page(
    key: PageKey,
    version: PageVersion,
    bytes: &[u8],
) -> Result<(PageKey, Page), CheckpointError> {
    let PageKey { table, index } = key;
    if bytes.len() != version.size as usize || crc32c::crc32c(bytes) != version.checksum {
        return Err(corruption_error(format!("page {table}/{index} is corrupt")));
    }
    let record: PageRecord = codec::decode(bytes).map_err(CheckpointError::Record)?;
    if record.key != key {
        return Err(corruption_error(format!(
            "page {table}/{index} is stored under another key"
        )));
    }
    Ok((key, record.page))
}

/// The state of a scan over the rows.
#[derive(Default)]
struct CheckpointRowScan {
    current: Option<CurrentRecord>,
    manifest_bytes: Vec<u8>,
    manifest_rows: Vec<Vec<u8>>,
    manifest: Option<BTreeMap<PageKey, PageVersion>>,
    pages: Vec<(PageKey, Page)>,
    /// The parts read so far of the current page.
    partial_page: Vec<u8>,
    highest_number: u64,
    orphans: Vec<Vec<u8>>,
}

impl CheckpointRowScan {
    /// Rows come in order of their keys: the current one, manifests, pages.
    fn visit_row(
        &mut self,
        key: &[u8],
        value: &[u8],
        instance: u128,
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
                        self.add_page_part(page, version, part, value)?;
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

    /// All parts of the manifest have been seen.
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
    ) -> Result<(), CheckpointError> {
        if part == 0 {
            self.partial_page = Vec::with_capacity(value.len());
        }
        self.partial_page.extend_from_slice(value);
        if part + 1 < version.part_count() {
            return Ok(());
        }
        let bytes = std::mem::take(&mut self.partial_page);
        self.pages.push(decode_page(key, version, &bytes)?);
        Ok(())
    }

    /// All rows have been seen.
    fn finish(mut self, completed: bool) -> Result<LoadedCheckpoint, CheckpointError> {
        self.ensure_manifest_decoded()?;
        let manifest = self.manifest.unwrap_or_default();
        let missing = manifest.len() - self.pages.len();
        if missing > 0 {
            return Err(corruption_error(format!(
                "{missing} of {} pages are missing",
                manifest.len()
            )));
        }
        let loaded = match self.current {
            None if completed => {
                return Err(corruption_error(
                    "the row that names the current checkpoint is missing".to_owned(),
                ));
            }
            None => None,
            Some(current) => {
                let state = State::from_pages(self.pages).map_err(CheckpointError::State)?;
                if state.digest() != current.digest {
                    return Err(corruption_error(
                        "its state does not match the stored digest".to_owned(),
                    ));
                }
                self.highest_number = self.highest_number.max(current.cut);
                Some(LoadedState {
                    state,
                    last: current.last.map(Into::into),
                    membership: current.membership.into(),
                    digest_mark: current.mark,
                })
            }
        };
        Ok(LoadedCheckpoint {
            loaded,
            manifest,
            manifest_rows: self.manifest_rows,
            highest_number: self.highest_number,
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
    debug_assert!(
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
