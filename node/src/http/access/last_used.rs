//! Records when each token or binding was last used, to the hour, so that requests do not each cost a write.

use std::collections::BTreeMap;
use std::time::Duration;

use allocator::state::Held;
use ipam_types::command::{Command, Envelope};
use parking_lot::Mutex;
use tokio::time::sleep;

use crate::replica::Replica;

/// A credential's use is recorded only if its last recorded use is at least this old.
const LAST_USED_RESOLUTION_MS: u64 = 3_600_000;
/// How often the credentials' last-used times are written to the Raft log.
const CREDENTIAL_USE_FLUSH_INTERVAL: Duration = Duration::from_mins(1);
const CREDENTIAL_USES_PER_FLUSH_MAX: usize = 1_000;

/// The last-used times that are not yet recorded in the state, in wall-clock milliseconds by credential id.
#[derive(Debug, Default)]
pub(super) struct PendingCredentialUses(Mutex<BTreeMap<u64, u64>>);

impl PendingCredentialUses {
    pub(super) fn queue_last_used_updates(&self, credentials: &[Held], now_ms: u64) {
        for credential in credentials {
            if credential
                .used_at_ms
                .is_none_or(|used| used + LAST_USED_RESOLUTION_MS <= now_ms)
            {
                let mut uses = self.0.lock();
                if uses.len() < CREDENTIAL_USES_PER_FLUSH_MAX {
                    uses.entry(credential.id).or_insert(now_ms);
                }
            }
        }
    }

    /// Periodically writes the pending last-used times to the Raft log. Never returns.
    pub(super) async fn flush_loop(&self, replica: &Replica) {
        loop {
            sleep(CREDENTIAL_USE_FLUSH_INTERVAL).await;
            let uses: Vec<(u64, u64)> = std::mem::take(&mut *self.0.lock()).into_iter().collect();
            if uses.is_empty() {
                continue;
            }
            let envelope = Envelope::of_node(Command::CredentialsUsed { uses });
            if let Err(error) = replica
                .propose(envelope, CREDENTIAL_USE_FLUSH_INTERVAL)
                .await
            {
                tracing::debug!(%error, "the last-used times of tokens could not be recorded");
            }
        }
    }
}
