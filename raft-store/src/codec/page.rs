//! The record of one page of the state.

use allocator::snapshot::{Page, PageKey};
use serde::{Deserialize, Serialize};

use super::{Record, STATE_VERSION};

/// One page with its key, as stored in snapshots and checkpoints.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct PageRecord {
    pub(crate) key: PageKey,
    pub(crate) page: Page,
}

impl Record for PageRecord {
    const VERSION: u8 = STATE_VERSION;
    const SIZE_MAX: usize = 16 << 20;

    fn oldest_version(&self) -> u8 {
        u8::try_from(self.page.since()).unwrap_or(u8::MAX)
    }
}
