//! Recovery of admin access: the file `new-admin-token` in a node's data directory becomes an admin token, once.
//!
//! Any node accepts the file, because an operator without a token cannot find out which node is the leader. The state
//! remembers the token, so a copy of the file on another node cannot make a revoked token valid again.

use std::fs;
use std::path::Path;
use std::time::Duration;

use allocator::rules;
use ipam_types::access::{Bearer, TokenHash};
use ipam_types::command::{Command, Envelope};
use tokio::time::sleep;

use super::first_token::read_bootstrap_token_hash;
use crate::replica::{Consistency, Replica};

const RECOVERY_TOKEN_FILE: &str = "new-admin-token";
const TOKEN_FILE_POLL_INTERVAL: Duration = Duration::from_secs(1);
const RAFT_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Polls the data directory for the file `new-admin-token`, and turns its content into an admin token. Never returns.
pub(super) async fn watch_recovery_token_file(replica: &Replica, data_dir: &Path) {
    let path = data_dir.join(RECOVERY_TOKEN_FILE);
    // Ignore an empty file, because it is still being written.
    let is_there = || fs::metadata(&path).is_ok_and(|file| file.len() > 0);
    let mut is_stuck = false;
    loop {
        sleep(TOKEN_FILE_POLL_INTERVAL).await;
        if !is_there() {
            is_stuck = false;
            continue;
        }
        if is_stuck {
            continue;
        }
        let current = replica
            .read_ready(Consistency::Linearizable, RAFT_REQUEST_TIMEOUT)
            .await;
        let applied = replica.applied();
        if current.is_err()
            || !applied.has_access_control()
            || applied.version() < rules::OLDEST_SERVED
        {
            continue;
        }
        let token = read_bootstrap_token_hash(&path);
        if let Ok(hash) = token
            && !propose_recovery_token(replica, hash).await
        {
            // The proposal failed. Keep the file for another attempt, since proposing the same token again is harmless.
            continue;
        }
        if let Err(error) = fs::remove_file(&path) {
            tracing::error!(%error, path = %path.display(), "the file cannot be removed, and is ignored from now on");
            is_stuck = true;
            continue;
        }
        if let Err(error) = token {
            tracing::error!(%error, "no admin token was created; write another file");
        }
    }
}

/// Proposes the recovery token, and returns whether the cluster has applied the command. The token may still be
/// invalid, if it was revoked before.
async fn propose_recovery_token(replica: &Replica, hash: TokenHash) -> bool {
    let command = Envelope::of_node(Command::AccessRecover { hash });
    if let Err(error) = replica.propose(command, RAFT_REQUEST_TIMEOUT).await {
        tracing::warn!(%error, "the token in {RECOVERY_TOKEN_FILE} was not accepted yet");
        return false;
    }
    let bearer = Bearer::Token(hash);
    if let Some(credential) = replica.applied().read(|state| state.credential_of(&bearer)) {
        tracing::warn!(
            name = %credential.spec.name,
            "the token in {RECOVERY_TOKEN_FILE} is valid now; a lost token stays valid until you revoke it: see `ipamctl token list`"
        );
    } else {
        tracing::warn!(
            "the token in {RECOVERY_TOKEN_FILE} was used and revoked before, and stays revoked; write a new one"
        );
    }
    true
}
