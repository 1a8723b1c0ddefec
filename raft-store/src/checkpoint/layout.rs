//! The key and value layout of checkpoints in the key-value store. `cut` is the sequence number of a checkpoint.
//!
//! ```text
//! c                                       checksum 4 | CurrentRecord
//! m | cut 8 | part 4                      one part of that checkpoint's manifest
//! p | table 1 | index 8 | cut 8 | part 4  one part of a page, as written by that checkpoint
//! ```
//! Sizes are in bytes. Integers in keys are big-endian, so that rows sort numerically.

use allocator::snapshot::PageKey;
use serde::{Deserialize, Serialize};

use crate::applied::DigestMark;
use crate::codec::{LogIdRecord, Record, StoredMembershipRecord};

/// Maximum size of a row's value. The limit keeps the nodes of sled's tree small.
pub(super) const ROW_VALUE_BYTES_MAX: u32 = 32 << 10;

/// The key of the row that names the current checkpoint.
pub(super) const CURRENT_CHECKPOINT_KEY: &[u8] = b"c";

/// The description of the current checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct CurrentRecord {
    /// The instance id of the data directory that the checkpoint belongs to.
    pub(super) instance: u128,
    /// The checkpoint's sequence number.
    pub(super) cut: u64,
    /// Size of the encoded manifest.
    pub(super) manifest_size: u64,
    /// The checksum of the encoded manifest.
    pub(super) manifest_checksum: u32,
    /// The last entry in the checkpoint.
    pub(super) last: Option<LogIdRecord>,
    /// The membership as of the checkpoint's last entry.
    pub(super) membership: StoredMembershipRecord,
    /// The index and digest of the log entry that first reached the state's revision; `None` if that entry is unknown.
    pub(super) mark: Option<DigestMark>,
    /// Digest of the state.
    pub(super) digest: u128,
}

impl Record for CurrentRecord {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = 2 << 20;
}

/// The list of all pages in a checkpoint.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ManifestRecord {
    /// Each page's key and stored version, sorted by key.
    pub(super) pages: Vec<(PageKey, PageVersion)>,
}

impl Record for ManifestRecord {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = 256 << 20;
}

/// The manifest's description of a stored page: which checkpoint last wrote it, and its size and checksum.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct PageVersion {
    /// The sequence number of the checkpoint that wrote the page.
    pub(super) cut: u64,
    /// The size of the encoded page.
    pub(super) size: u32,
    /// The checksum of the encoded page.
    pub(super) checksum: u32,
}

impl PageVersion {
    pub(super) fn part_count(self) -> u32 {
        self.size.div_ceil(ROW_VALUE_BYTES_MAX)
    }
}

/// The parsed key of a row in the checkpoint store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum CheckpointRowKey {
    Current,
    Manifest {
        checkpoint: u64,
        part: u32,
    },
    Page {
        key: PageKey,
        checkpoint: u64,
        part: u32,
    },
}

impl CheckpointRowKey {
    pub(super) fn encode(self) -> Vec<u8> {
        match self {
            Self::Current => CURRENT_CHECKPOINT_KEY.to_vec(),
            Self::Manifest { checkpoint, part } => {
                [b"m", &checkpoint.to_be_bytes()[..], &part.to_be_bytes()[..]].concat()
            }
            Self::Page {
                key,
                checkpoint,
                part,
            } => {
                let PageKey { table, index } = key;
                [
                    b"p",
                    &[table][..],
                    &index.to_be_bytes()[..],
                    &checkpoint.to_be_bytes()[..],
                    &part.to_be_bytes()[..],
                ]
                .concat()
            }
        }
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<Self> {
        match bytes.split_first()? {
            (b'c', []) => Some(Self::Current),
            (b'm', rest) if rest.len() == 12 => Some(Self::Manifest {
                checkpoint: u64_at(rest, 0)?,
                part: u32_at(rest, 8)?,
            }),
            (b'p', [table, rest @ ..]) if rest.len() == 20 => Some(Self::Page {
                key: PageKey {
                    table: *table,
                    index: u64_at(rest, 0)?,
                },
                checkpoint: u64_at(rest, 8)?,
                part: u32_at(rest, 16)?,
            }),
            _ => None,
        }
    }
}

/// Splits `bytes` into parts that each fit into a row, numbered from 0.
pub(super) fn split_into_row_values(bytes: &[u8]) -> impl Iterator<Item = (u32, &[u8])> {
    (0..).zip(bytes.chunks(ROW_VALUE_BYTES_MAX as usize))
}

fn u64_at(bytes: &[u8], at: usize) -> Option<u64> {
    Some(u64::from_be_bytes(bytes.get(at..at + 8)?.try_into().ok()?))
}

fn u32_at(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_be_bytes(bytes.get(at..at + 4)?.try_into().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_round_trip_and_sort_in_order() {
        let page = |table, index, checkpoint, part| CheckpointRowKey::Page {
            key: PageKey { table, index },
            checkpoint,
            part,
        };
        let keys = [
            CheckpointRowKey::Current,
            CheckpointRowKey::Manifest {
                checkpoint: 1,
                part: 256,
            },
            CheckpointRowKey::Manifest {
                checkpoint: 256,
                part: 0,
            },
            page(0, 1, 2, 3),
            page(0, 256, 1, 0),
            page(1, 0, 0, 0),
        ];
        for pair in keys.windows(2) {
            assert!(
                pair[0].encode() < pair[1].encode(),
                "{:?} sorts before {:?}",
                pair[0],
                pair[1]
            );
        }
        for key in keys {
            assert_eq!(CheckpointRowKey::decode(&key.encode()), Some(key));
        }
        assert_eq!(CheckpointRowKey::decode(b"m123"), None);
        assert_eq!(CheckpointRowKey::decode(b""), None);
    }

    #[test]
    fn records_match_their_golden_bytes() {
        crate::codec::golden::check_golden_file::<CurrentRecord>();
        crate::codec::golden::check_golden_file::<ManifestRecord>();
    }
}
