//! The record of one page of the state.

use std::io;

use allocator::planted_bugs::{Bug, planted};
use allocator::snapshot::{Page, PageKey};
use serde::{Deserialize, Serialize};

use super::{Record, STATE_VERSION, encode_within};

/// One page with its key, as stored in snapshots and checkpoints.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PageRecord {
    pub(crate) key: PageKey,
    pub(crate) page: Page,
}

impl PageRecord {
    pub(crate) fn encode(&self) -> io::Result<Vec<u8>> {
        let size_max = if planted(Bug::LargePagesAreRefused) {
            16 << 20
        } else {
            Self::SIZE_MAX
        };
        encode_within(self, size_max).map_err(io::Error::other)
    }
}

impl Record for PageRecord {
    const VERSION: u8 = STATE_VERSION;
    /// The largest size that snapshots and checkpoints can state. Storage sets no limit of its own, because a page that
    /// it refused would stop every node, again after each restart. Only the state machine can refuse a large record.
    const SIZE_MAX: usize = u32::MAX as usize - 1;

    fn oldest_version(&self) -> u8 {
        u8::try_from(self.page.since()).unwrap_or(u8::MAX)
    }
}
