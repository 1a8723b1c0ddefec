//! Recovery of admin access: the file `new-admin-token` in a node's data directory becomes an admin token, once.
//!
//! Any node accepts the file, because an operator without a token cannot find out which node is the leader. From state
//! version 4 on, the state remembers the token, so a copy of the file on another node cannot make a revoked token valid
//! again. With earlier state versions, a node of a multi-node cluster ignores a file that was written before it started
//! or while it had no leader.

use std::fs;
use std::path::Path;
use std::time::Duration;

use allocator::access::{Bearer, TokenHash};
use allocator::command::{Command, Envelope};
use tokio::time::sleep;

use super::first_token::read_bootstrap_token_hash;
use crate::replica::{Consistency, Replica};

const RECOVERY_TOKEN_FILE: &str = "new-admin-token";
/// The first state version that remembers used recovery tokens.
const RECOVERY_TOKEN_STATE_VERSION: u32 = 4;
const TOKEN_FILE_POLL_INTERVAL: Duration = Duration::from_secs(1);
const RAFT_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Polls the data directory for the file `new-admin-token`, and turns its content into an admin token. Never returns.
pub(super) async fn watch_recovery_token_file(replica: &Replica, data_dir: &Path) {
    let path = data_dir.join(RECOVERY_TOKEN_FILE);
    // Ignore an empty file, because it is still being written.
    let is_there = || fs::metadata(&path).is_ok_and(|file| file.len() > 0);
    let mut has_waited = is_there();
    let mut is_stuck = false;
    loop {
        sleep(TOKEN_FILE_POLL_INTERVAL).await;
        if !is_there() {
            (has_waited, is_stuck) = (false, false);
            continue;
        }
        if is_stuck {
            continue;
        }
        let current = replica
            .read_ready(Consistency::Linearizable, RAFT_REQUEST_TIMEOUT)
            .await;
        if current.is_err() || !replica.applied().has_access_control() {
            has_waited = true;
            continue;
        }
        let token = read_bootstrap_token_hash(&path);
        let is_remembered = replica.applied().version() >= RECOVERY_TOKEN_STATE_VERSION;
        if let Ok(hash) = token
            && is_remembered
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
        match token {
            Err(error) => tracing::error!(%error, "no admin token was created; write another file"),
            Ok(_) if is_remembered => {}
            Ok(_) if has_waited && replica.status().members.len() > 1 => tracing::error!(
                "{RECOVERY_TOKEN_FILE} was removed unused: before state version {RECOVERY_TOKEN_STATE_VERSION} it must be written while the node runs and has a leader; write it again"
            ),
            Ok(hash) => {
                if !propose_recovery_token(replica, hash).await {
                    tracing::error!(
                        "the admin token may not have been created; write {RECOVERY_TOKEN_FILE} again"
                    );
                }
            }
        }
        has_waited = false;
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
