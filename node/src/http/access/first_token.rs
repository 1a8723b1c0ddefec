//! The first administrator's token, and one for a cluster in which all are lost.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use allocator::State;
use allocator::access::TokenHash;
use allocator::command::{Command, Envelope};
use tokio::time::sleep;

use super::hash;
use crate::replica::Replica;
use crate::text_file;

/// The state version that has access control.
const VERSION: u32 = 3;
/// A file of that name in the leader's data directory becomes an administrator's token.
const RECOVERY_FILE: &str = "new-admin-token";
/// This file is in the data directory once access control was seen to be on. A node that starts has an older state at first, and must not
/// take the cluster for an open one.
const CLOSED_FILE: &str = "access-control";
const EVERY: Duration = Duration::from_secs(1);
const DEADLINE: Duration = Duration::from_secs(5);
/// Fewest characters of a token that somebody has chosen.
const CHARACTERS_MIN: usize = 32;

/// Why a file has no token.
#[derive(Debug, thiserror::Error)]
pub enum FirstTokenError {
    /// It cannot be read.
    #[error("{}", text_file::unreadable(path, error))]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// What the system said.
        error: io::Error,
    },
    /// It could be guessed, or cannot be sent.
    #[error("the token in {} must have at least {CHARACTERS_MIN} letters and digits, no spaces and no quotes; `openssl rand -hex 32` makes one", .0.display())]
    Weak(PathBuf),
}

/// What is kept of the token in a file.
///
/// # Errors
/// [`FirstTokenError`].
fn first_token(path: &Path) -> Result<TokenHash, FirstTokenError> {
    let text = text_file::read(path).map_err(|error| FirstTokenError::Unreadable {
        path: path.to_owned(),
        error,
    })?;
    let token = text.trim();
    // Three parts are a token of an issuer.
    let is_one = token.len() >= CHARACTERS_MIN
        && token.bytes().all(is_of_tokens)
        && token.matches('.').count() != 2;
    if is_one {
        Ok(hash(token))
    } else {
        Err(FirstTokenError::Weak(path.to_owned()))
    }
}

/// As RFC 6750 has them: quotes around a token are none of it.
fn is_of_tokens(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || b"-._~+/=".contains(&byte)
}

/// Access control was on when the node of this directory ran last.
fn was_closed(data_dir: &Path) -> bool {
    data_dir.join(CLOSED_FILE).exists()
}

/// What is kept of the token in a file, as far as it is still needed: it may be gone once access control is on.
///
/// # Errors
/// [`FirstTokenError`].
pub fn first_token_if_needed(
    path: Option<&Path>,
    data_dir: &Path,
) -> Result<Option<TokenHash>, FirstTokenError> {
    match path.map(first_token).transpose() {
        Err(_) if was_closed(data_dir) => Ok(None),
        read => read,
    }
}

/// See the module.
#[derive(Debug)]
pub(super) struct FirstToken {
    hash: Option<TokenHash>,
    data_dir: Option<PathBuf>,
    /// Nobody is served before access control is on. A cluster that was open goes on until its state can have it.
    is_awaited: bool,
}

impl FirstToken {
    pub(super) fn new(
        replica: &Replica,
        hash: Option<TokenHash>,
        data_dir: Option<PathBuf>,
    ) -> Self {
        let applied = replica.applied();
        let was_open =
            applied.read(|state| state.cluster_id().is_some() && state.version() < VERSION);
        let was_closed = data_dir.as_deref().is_some_and(was_closed);
        Self {
            is_awaited: was_closed || (hash.is_some() && !was_open),
            hash,
            data_dir,
        }
    }

    /// A file has one.
    pub(super) fn is_given(&self) -> bool {
        self.hash.is_some()
    }

    /// Access control is about to begin.
    pub(super) fn is_awaited(&self) -> bool {
        self.is_awaited
    }

    /// Makes them, for as long as it is polled.
    pub(super) async fn make(&self, replica: &Replica) {
        if let Some(hash) = self.hash {
            self.begin(replica, hash).await;
        }
        let Some(dir) = &self.data_dir else { return };
        loop {
            sleep(EVERY).await;
            if !replica.applied().is_closed() {
                continue;
            }
            if !was_closed(dir)
                && let Err(error) = fs::write(dir.join(CLOSED_FILE), "on\n")
            {
                tracing::warn!(%error, "the data directory does not tell that access control is on");
            }
            let status = replica.status();
            if status.leader != Some(status.node_id) {
                continue;
            }
            let path = dir.join(RECOVERY_FILE);
            if path.exists() {
                recover(replica, &path).await;
            }
        }
    }

    async fn begin(&self, replica: &Replica, hash: TokenHash) {
        let applied = replica.applied();
        // Closed by a backup that has come without its tokens, it waits for this one.
        let has_begun = || applied.is_closed() && !applied.read(State::awaits_first_token);
        if has_begun() {
            tracing::info!("access control is on already; the bootstrap token is ignored");
            return;
        }
        let mut is_told = false;
        while !has_begun() {
            if applied.version() >= VERSION {
                let begin = Envelope::of_node(Command::AccessBegin { hash });
                match replica.propose(begin, DEADLINE).await {
                    Ok(_) => tracing::info!("access control is on"),
                    Err(error) => tracing::debug!(%error, "access control could not begin yet"),
                }
            } else if !is_told && !self.is_awaited {
                is_told = true;
                tracing::warn!(
                    "access control begins once `ipamctl cluster upgrade` was run; until then everyone may do everything"
                );
            }
            sleep(EVERY).await;
        }
    }
}

/// Makes the token in a file an administrator's. The file goes first, so that it counts once.
async fn recover(replica: &Replica, path: &Path) {
    let token = first_token(path);
    if let Err(error) = fs::remove_file(path) {
        tracing::error!(%error, path = %path.display(), "the file cannot be removed, so that its token would count again and again: it does not count");
        return;
    }
    match token {
        Ok(hash) => {
            let made = Envelope::of_node(Command::AccessRecover { hash });
            match replica.propose(made, DEADLINE).await {
                Ok(_) => tracing::warn!(
                    "an administrator's token was made of a file in the data directory"
                ),
                Err(error) => {
                    tracing::error!(%error, "the token may not count; write the file again");
                }
            }
        }
        Err(error) => {
            tracing::error!(%error, "no administrator's token was made; write another file");
        }
    }
}
