//! Who a connection was by its last token, which most send with each request.

use std::fmt;
use std::sync::Arc;

use hyper::header::HeaderValue;
use parking_lot::Mutex;

use super::Identity;

/// See the module.
#[derive(Default)]
pub(in crate::http) struct TokenCache(Mutex<Option<Identified>>);

/// Somebody, and by what he was known.
#[derive(Clone)]
pub(super) struct Identified {
    pub(super) token: HeaderValue,
    /// Nobody has lost anything since.
    pub(super) epoch: (u64, u64),
    /// Wall time.
    pub(super) at_ms: u64,
    pub(super) identity: Arc<Identity>,
}

impl fmt::Debug for TokenCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LastToken").finish_non_exhaustive()
    }
}

impl TokenCache {
    /// Who it was, if it is the same one.
    pub(super) fn identified(&self, token: &HeaderValue) -> Option<Identified> {
        let identified = self.0.lock();
        identified
            .as_ref()
            .filter(|known| known.token == token)
            .cloned()
    }

    pub(super) fn remember(&self, identified: Identified) {
        *self.0.lock() = Some(identified);
    }
}
