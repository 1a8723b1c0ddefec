//! Caches the identity behind a connection's last bearer token, since most clients send the same token with every request.

use std::fmt;
use std::sync::Arc;

use hyper::header::HeaderValue;
use parking_lot::Mutex;

use super::CallerIdentity;

/// The identity behind a connection's last token.
#[derive(Default)]
pub(in crate::http) struct TokenCache(Mutex<Option<CachedIdentity>>);

/// An identity, and the token that proved it.
#[derive(Clone)]
pub(super) struct CachedIdentity {
    pub(super) token: HeaderValue,
    /// The state's access epoch when the entry was cached. The epoch changes when any caller loses access, which
    /// invalidates the entry.
    pub(super) epoch: (u64, u64),
    /// When the entry was cached, in wall time.
    pub(super) at_ms: u64,
    pub(super) identity: Arc<CallerIdentity>,
}

impl fmt::Debug for TokenCache {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("TokenCache").finish_non_exhaustive()
    }
}

impl TokenCache {
    /// Returns the cached identity if `token` is the token that proved it.
    pub(super) fn get(&self, token: &HeaderValue) -> Option<CachedIdentity> {
        let identified = self.0.lock();
        identified
            .as_ref()
            .filter(|known| known.token == token)
            .cloned()
    }

    pub(super) fn remember(&self, identified: CachedIdentity) {
        *self.0.lock() = Some(identified);
    }
}
