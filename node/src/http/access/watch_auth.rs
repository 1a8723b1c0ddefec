//! Rechecks a watch's authorization for as long as it is open, so that a revoked or expired credential ends it.

use std::future::pending;
use std::time::Duration;

use raft_store::AppliedState;
use tokio::time::{Instant, sleep_until};

use super::RequestAuthorization;

/// The authorization of an open watch.
#[derive(Debug)]
pub(crate) struct WatchAuth {
    admitted: RequestAuthorization,
    ends: Option<Instant>,
    /// The state's access epoch at the last check of the credential. `None` at first, which forces a check: the
    /// credential may have been revoked while the request waited.
    checked_epoch: Option<(u64, u64)>,
}

impl WatchAuth {
    pub(crate) fn new(admitted: &RequestAuthorization, wall_ms: u64) -> Self {
        let identity = admitted.identity.as_ref();
        // Ignore the credential's expiry while access control is off, because the watch then needs no credential.
        let ends_at_ms = identity
            .filter(|_| admitted.credential.is_some())
            .and_then(|identity| identity.ends_at_ms);
        let left = |end: u64| Duration::from_millis(end.saturating_sub(wall_ms));
        Self {
            admitted: admitted.clone(),
            ends: ends_at_ms.and_then(|end| Instant::now().checked_add(left(end))),
            checked_epoch: None,
        }
    }

    /// Whether the watch is still authorized.
    pub(crate) fn is_valid(&mut self, applied: &AppliedState) -> bool {
        if self.admitted.credential.is_none() {
            return !applied.has_access_control();
        }
        let epoch = Some(applied.access_epoch());
        if self.checked_epoch != epoch {
            if self.admitted.revalidate(applied).is_err() {
                return false;
            }
            self.checked_epoch = epoch;
        }
        self.ends.is_none_or(|end| end > Instant::now())
    }

    /// Resolves when the credential expires, which may be never.
    pub(crate) async fn wait_for_expiry(&self) {
        match self.ends {
            Some(end) => sleep_until(end).await,
            None => pending().await,
        }
    }
}
