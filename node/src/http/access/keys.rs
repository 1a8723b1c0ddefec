//! The keys of an issuer: read again and again, and kept while it is away.

use std::mem;
use std::time::Duration;

use jsonwebtoken::DecodingKey;
use jsonwebtoken::jwk::{JwkSet, PublicKeyUse};
use serde::Deserialize;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};

use super::issuer::{Issuer, is_safe};
use crate::fetch::{FetchError, Fetcher};

/// How often a file is read, and an address asked.
const FILE_EVERY: Duration = Duration::from_secs(5);
const ADDRESS_EVERY: Duration = Duration::from_mins(5);
/// Least time between two looks, whatever tokens name.
const REST: Duration = Duration::from_secs(1);
/// How long a request waits for a key that is not known yet.
const WAIT: Duration = Duration::from_secs(3);
/// How many do. They have no place among the requests in flight.
const WAITING_MAX: usize = 256;

/// Why there are no new keys.
#[derive(Debug, thiserror::Error)]
enum KeysError {
    #[error("the file with its keys cannot be read")]
    File(#[source] std::io::Error),
    #[error("its address does not answer")]
    Address(#[source] FetchError),
    #[error("its keys are at {0}, where anybody on the way could change them")]
    Exposed(String),
    #[error("what it answers is no set of keys")]
    Nonsense(#[source] serde_json::Error),
}

#[derive(Debug, Clone)]
struct Key {
    id: Option<String>,
    key: DecodingKey,
}

#[derive(Debug, Default)]
struct Known {
    keys: Vec<Key>,
    /// When the last look that has ended began, whatever came of it.
    looked: Option<Instant>,
}

/// Where an issuer has its keys (`OpenID` Connect Discovery §4).
#[derive(Deserialize)]
struct Discovery {
    jwks_uri: String,
}

/// See the module.
#[derive(Debug)]
pub(super) struct Keys {
    issuer: Issuer,
    known: watch::Sender<Known>,
    wanted: Notify,
    waiting: Semaphore,
}

impl Keys {
    pub(super) fn of(issuer: Issuer) -> Self {
        Self {
            issuer,
            known: watch::Sender::default(),
            wanted: Notify::new(),
            waiting: Semaphore::new(WAITING_MAX),
        }
    }

    /// The keys of that id; all, where a token names none. For an unknown id the issuer is asked first, so that
    /// the first token of a new key counts.
    pub(super) async fn named(&self, id: Option<&str>) -> Vec<DecodingKey> {
        let found = self.find(id);
        if !found.is_empty() {
            return found;
        }
        let Ok(_waiting) = self.waiting.try_acquire() else {
            return found;
        };
        let asked = Some(Instant::now());
        let mut changes = self.known.subscribe();
        self.wanted.notify_one();
        let looked = changes.wait_for(|known| known.looked >= asked);
        drop(timeout(WAIT, looked).await);
        self.find(id)
    }

    fn find(&self, id: Option<&str>) -> Vec<DecodingKey> {
        let known = self.known.borrow();
        let is_meant = |key: &&Key| id.is_none() || key.id.is_none() || key.id.as_deref() == id;
        known
            .keys
            .iter()
            .filter(is_meant)
            .map(|key| key.key.clone())
            .collect()
    }

    /// Reads them again and again, for as long as it is polled.
    pub(super) async fn keep_up(&self) {
        let every = if self.issuer.keys.is_some() {
            FILE_EVERY
        } else {
            ADDRESS_EVERY
        };
        let mut is_away = false;
        loop {
            let looked = Some(Instant::now());
            let read = self.read().await;
            let was_away = mem::replace(&mut is_away, read.is_err());
            match read {
                Ok(keys) => drop(self.known.send_replace(Known { keys, looked })),
                Err(error) => {
                    if !was_away {
                        let error = anyhow::Error::new(error);
                        tracing::warn!(
                            issuer = self.issuer.name,
                            error = format!("{error:#}"),
                            "an issuer has no new keys; those from before still count"
                        );
                    }
                    self.known.send_modify(|known| known.looked = looked);
                }
            }
            sleep(REST).await;
            tokio::select! {
                () = sleep(every.saturating_sub(REST)) => {}
                () = self.wanted.notified() => {}
            }
        }
    }

    async fn read(&self) -> Result<Vec<Key>, KeysError> {
        let bytes = match &self.issuer.keys {
            Some(path) => {
                let path = path.clone();
                let read = spawn_blocking(|| std::fs::read(path)).await;
                read.map_err(std::io::Error::other)
                    .flatten()
                    .map_err(KeysError::File)?
            }
            None => self.fetch().await?,
        };
        let set: JwkSet = serde_json::from_slice(&bytes).map_err(KeysError::Nonsense)?;
        // Keycloak lists its keys for encryption, too. They sign nothing (RFC 7517 §4.2).
        let signing = set.keys.iter().filter(|key| {
            matches!(
                key.common.public_key_use,
                None | Some(PublicKeyUse::Signature)
            )
        });
        let keys = signing.filter_map(|key| {
            Some(Key {
                id: key.common.key_id.clone(),
                key: DecodingKey::from_jwk(key).ok()?,
            })
        });
        Ok(keys.collect())
    }

    async fn fetch(&self) -> Result<Vec<u8>, KeysError> {
        let Issuer {
            name,
            authority,
            token,
            ..
        } = &self.issuer;
        let fetcher = Fetcher::new(authority.as_deref(), token.as_deref());
        let fetcher = fetcher.map_err(KeysError::Address)?;
        let address = format!(
            "{}/.well-known/openid-configuration",
            name.trim_end_matches('/')
        );
        let found = fetcher.get(&address).await.map_err(KeysError::Address)?;
        let found: Discovery = serde_json::from_slice(&found).map_err(KeysError::Nonsense)?;
        if !is_safe(&found.jwks_uri) {
            return Err(KeysError::Exposed(found.jwks_uri));
        }
        let keys = fetcher.get(&found.jwks_uri).await;
        keys.map_err(KeysError::Address)
    }
}
