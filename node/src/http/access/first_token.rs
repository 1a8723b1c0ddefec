//! The first administrator's token, with which access control begins.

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
/// This file is in the data directory once access control was seen to be on. A node that starts has an older state at first, and must not
/// take the cluster for an open one.
const CLOSED_FILE: &str = "access-control";
/// What the log, `/readyz` and refusals say while the state is too old for access control.
pub(super) const AWAITS_UPGRADE: &str = "access control needs a newer state version, and until then this node accepts only the bootstrap token; run `ipamctl cluster upgrade` with it";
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
pub(super) fn first_token(path: &Path) -> Result<TokenHash, FirstTokenError> {
    let text = text_file::read(path).map_err(|error| FirstTokenError::Unreadable {
        path: path.to_owned(),
        error,
    })?;
    let token = text.trim();
    // Three parts are a token of an issuer.
    if is_well_formed(token) && token.matches('.').count() != 2 {
        Ok(hash(token))
    } else {
        Err(FirstTokenError::Weak(path.to_owned()))
    }
}

/// It could be a token of ours: one that a node has drawn, or one that an operator has chosen.
pub(super) fn is_well_formed(token: &str) -> bool {
    token.len() >= CHARACTERS_MIN && token.bytes().all(is_of_tokens)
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
    was_closed: bool,
}

impl FirstToken {
    pub(super) fn new(hash: Option<TokenHash>, data_dir: Option<PathBuf>) -> Self {
        Self {
            was_closed: data_dir.as_deref().is_some_and(was_closed),
            hash,
            data_dir,
        }
    }

    /// A file has one.
    pub(super) fn is_given(&self) -> bool {
        self.hash.is_some()
    }

    /// It is this token.
    pub(super) fn is(&self, token: &str) -> bool {
        self.hash == Some(hash(token))
    }

    /// This node must not serve anonymous requests, even if its state has no access control yet.
    pub(super) fn is_awaited(&self) -> bool {
        self.was_closed || self.is_given()
    }

    /// Access control is wanted, and cannot begin before `ipamctl cluster upgrade`.
    pub(super) fn awaits_upgrade(&self, replica: &Replica) -> bool {
        let applied = replica.applied();
        self.is_given()
            && !self.was_closed
            && applied.version() < VERSION
            && applied.read(|state| state.cluster_id().is_some())
    }

    /// Creates the first token and records that access control is on, for as long as it is polled.
    pub(super) async fn make(&self, replica: &Replica) {
        let begin = async {
            if let Some(hash) = self.hash {
                self.begin(replica, hash).await;
            }
        };
        let Some(dir) = &self.data_dir else {
            return begin.await;
        };
        let mark = async {
            loop {
                sleep(EVERY).await;
                if replica.applied().is_closed()
                    && !was_closed(dir)
                    && let Err(error) = fs::write(dir.join(CLOSED_FILE), "on\n")
                {
                    tracing::warn!(%error, "the data directory cannot record that access control is on");
                }
            }
        };
        tokio::join!(begin, mark);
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
                    Err(error) => {
                        tracing::debug!(%error, "access control could not be enabled yet")
                    }
                }
            } else if !is_told && self.awaits_upgrade(replica) {
                is_told = true;
                tracing::warn!("{AWAITS_UPGRADE}");
            }
            sleep(EVERY).await;
        }
    }
}
