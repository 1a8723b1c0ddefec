//! The signing keys of a JWT issuer: refreshed periodically, and kept while the issuer is unreachable.

use std::path::Path;
use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine};
use jsonwebtoken::DecodingKey;
use jsonwebtoken::jwk::{Jwk, PublicKeyUse};
use raft_store::format_error_chain;
use serde::Deserialize;
use serde_json::Value;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::{Instant, sleep, timeout};

use super::issuer::{Issuer, JwksSource};
use super::key_cache::JwksFileCache;
use super::key_source::{self, JwksLoadError};
use crate::metrics::issuers as metrics;

/// How often a local key set file is read again, and how soon a failed fetch of a key set is retried.
const JWKS_RETRY_INTERVAL: Duration = Duration::from_secs(5);
const JWKS_FETCH_INTERVAL: Duration = Duration::from_mins(5);
/// The minimum time between two loads of an issuer's keys, however many tokens with unknown keys arrive.
const JWKS_RELOAD_INTERVAL_MIN: Duration = Duration::from_secs(1);
/// How long a request waits for a key that is not known yet.
const JWKS_RELOAD_WAIT_TIMEOUT: Duration = Duration::from_secs(3);
/// How many requests may wait for a reload of an issuer's keys. Waiting requests do not count as requests in flight.
const JWKS_RELOAD_WAITERS_MAX: usize = 256;

/// Why this node cannot tell whether a token is valid. Another node may be able to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum SigningKeysUnavailable {
    /// This node has no key of the issuer.
    NoKeys,
    /// This node lacks the token's key, and cannot fetch the issuer's current keys.
    Outdated,
}

#[derive(Debug, Clone)]
struct JwtSigningKey {
    id: Option<String>,
    key: DecodingKey,
}

#[derive(Debug, Default)]
struct SigningKeysState {
    keys: Vec<JwtSigningKey>,
    /// When the last finished attempt to load the keys began.
    attempted: Option<Instant>,
    /// Why the last attempt to load the keys failed. `None` if it succeeded.
    problem: Option<String>,
}

/// The current signing keys of one issuer.
#[derive(Debug)]
pub(super) struct IssuerSigningKeys {
    issuer: Issuer,
    cache: Option<JwksFileCache>,
    known: watch::Sender<SigningKeysState>,
    wanted: Notify,
    waiting: Semaphore,
}

impl IssuerSigningKeys {
    /// Starts with the keys that were saved in the data directory.
    pub(super) fn for_issuer(issuer: Issuer, data_dir: Option<&Path>) -> Self {
        let cache = data_dir.and_then(|data_dir| JwksFileCache::for_issuer(&issuer, data_dir));
        let saved = cache.as_ref().and_then(JwksFileCache::read);
        let keys = saved.and_then(|set| parse_signing_keys(&set).ok());
        Self {
            issuer,
            cache,
            known: watch::Sender::new(SigningKeysState {
                keys: keys.unwrap_or_default(),
                ..SigningKeysState::default()
            }),
            wanted: Notify::new(),
            waiting: Semaphore::new(JWKS_RELOAD_WAITERS_MAX),
        }
    }

    /// Reloads the issuer's keys, so that even the first token signed with a new key is accepted, and returns the keys
    /// that match `id`. The list is empty if the issuer has no such key.
    pub(super) async fn reload_and_find(
        &self,
        id: Option<&str>,
    ) -> Result<Vec<DecodingKey>, SigningKeysUnavailable> {
        let asked = Some(Instant::now());
        if let Ok(_waiting) = self.waiting.try_acquire() {
            let mut changes = self.known.subscribe();
            self.request_reload();
            drop(
                timeout(
                    JWKS_RELOAD_WAIT_TIMEOUT,
                    changes.wait_for(|known| known.attempted >= asked),
                )
                .await,
            );
        }
        let known = self.known.borrow();
        let is_current = known.attempted >= asked && known.problem.is_none();
        let has_none = known.keys.is_empty();
        drop(known);
        match self.find(id) {
            found if !found.is_empty() => Ok(found),
            _ if has_none => Err(SigningKeysUnavailable::NoKeys),
            none if is_current => Ok(none),
            _ => Err(SigningKeysUnavailable::Outdated),
        }
    }

    /// Returns the keys that may have signed a token with the key id `id`: keys with that id or without an id, or all
    /// keys if `id` is `None`.
    pub(super) fn find(&self, id: Option<&str>) -> Vec<DecodingKey> {
        let known = self.known.borrow();
        let is_meant =
            |key: &&JwtSigningKey| id.is_none() || key.id.is_none() || key.id.as_deref() == id;
        let keys = known.keys.iter().filter(is_meant);
        keys.map(|key| key.key.clone()).collect()
    }

    /// Triggers a reload of the keys, without waiting for the next periodic refresh.
    pub(super) fn request_reload(&self) {
        self.wanted.notify_one();
    }

    /// A warning for `/readyz`, while the keys cannot be loaded.
    pub(super) fn warning(&self) -> Option<String> {
        let known = self.known.borrow();
        let (name, problem) = (&self.issuer.name, known.problem.as_ref()?);
        let effect = if known.keys.is_empty() {
            "its tokens are answered with 503"
        } else {
            "the previous keys stay in use"
        };
        Some(format!(
            "the keys of the JWT issuer {name} cannot be loaded, and {effect}: {problem}"
        ))
    }

    /// Reloads the keys periodically and on request. Never returns.
    pub(super) async fn refresh_loop(&self) {
        loop {
            let succeeded = self.try_reload().await;
            let is_file = matches!(self.issuer.keys, JwksSource::File(_));
            let every = if succeeded && !is_file {
                JWKS_FETCH_INTERVAL
            } else {
                JWKS_RETRY_INTERVAL
            };
            sleep(JWKS_RELOAD_INTERVAL_MIN).await;
            tokio::select! {
                () = sleep(every.saturating_sub(JWKS_RELOAD_INTERVAL_MIN)) => {}
                () = self.wanted.notified() => {}
            }
        }
    }

    /// Loads the keys once, and returns whether that succeeded.
    async fn try_reload(&self) -> bool {
        let attempted = Some(Instant::now());
        let (keys, problem) = match self.load().await {
            // An empty key set is reported as a problem, but still replaces the old keys, because the issuer has
            // withdrawn them.
            Ok(keys) if keys.is_empty() => {
                let problem = "its key set has no supported signing key";
                (Some(keys), Some(problem.to_owned()))
            }
            Ok(keys) => (Some(keys), None),
            Err(error) => (None, Some(format_error_chain(&error))),
        };
        let succeeded = problem.is_none();
        let is_noteworthy = self.known.borrow().problem != problem;
        self.known.send_modify(|known| {
            (known.attempted, known.problem) = (attempted, problem);
            if let Some(keys) = keys {
                known.keys = keys;
            }
            metrics::record_jwks_load_metrics(&self.issuer.name, succeeded, known.keys.len());
        });
        match self.warning() {
            _ if !is_noteworthy => {}
            Some(warning) => tracing::warn!("{warning}"),
            None => tracing::info!(issuer = self.issuer.name, "the issuer's keys were loaded"),
        }
        succeeded
    }

    async fn load(&self) -> Result<Vec<JwtSigningKey>, JwksLoadError> {
        let set = key_source::load_jwks(&self.issuer).await?;
        let keys = parse_signing_keys(&set).map_err(JwksLoadError::Malformed)?;
        if let Some(cache) = &self.cache {
            cache.write(set).await;
        }
        Ok(keys)
    }
}

/// Parses a JSON Web Key Set, and returns its keys that verify signatures. Keys of unknown types are skipped (RFC 7517
/// §5).
fn parse_signing_keys(set: &[u8]) -> serde_json::Result<Vec<JwtSigningKey>> {
    #[derive(Deserialize)]
    struct JwksDocument {
        keys: Vec<Value>,
    }
    let set: JwksDocument = serde_json::from_slice(set)?;
    let keys = set.keys.into_iter().filter_map(|mut key| {
        normalize_key_integers(&mut key)?;
        let key: Jwk = serde_json::from_value(key).ok()?;
        // Skip keys that are not for signatures (RFC 7517 §4.2). Keycloak lists its encryption keys in the same set.
        let signs = matches!(
            key.common.public_key_use,
            None | Some(PublicKeyUse::Signature)
        );
        Some(JwtSigningKey {
            key: DecodingKey::from_jwk(&key).ok().filter(|_| signs)?,
            id: key.common.key_id,
        })
    });
    Ok(keys.collect())
}

/// Rewrites a key's integers as RFC 7518 §6 requires. Some issuers add a zero byte for the sign, drop the leading zeros
/// of a coordinate, or use plain base64. Returns `None` if an integer is missing or is not base64.
fn normalize_key_integers(key: &mut Value) -> Option<()> {
    let (names, size_min) = match (key["kty"].as_str(), key["crv"].as_str()) {
        (Some("RSA"), _) => (["n", "e"], 0),
        (Some("EC"), Some("P-256")) => (["x", "y"], 32),
        (Some("EC"), Some("P-384")) => (["x", "y"], 48),
        _ => return Some(()),
    };
    for name in names {
        let text = key[name].as_str()?.trim_end_matches('=');
        let bytes = BASE64_URL_SAFE_NO_PAD.decode(text.replace('+', "-").replace('/', "_"));
        let digits: Vec<u8> = bytes.ok()?.into_iter().skip_while(|it| *it == 0).collect();
        let padding = vec![0; usize::saturating_sub(size_min, digits.len())];
        let integer = [padding, digits].concat();
        key[name] = BASE64_URL_SAFE_NO_PAD.encode(integer).into();
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use base64::prelude::BASE64_STANDARD;
    use jsonwebtoken::DecodingKeyKind;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use serde_json::json;

    use super::*;

    proptest! {
        #[test]
        fn a_key_is_the_same_however_its_integers_are_written(
            first in 1..=u8::MAX,
            rest in vec(any::<u8>(), 29..32),
            zeros in 0..3_usize,
            is_plain_base64 in any::<bool>(),
        ) {
            let digits = [vec![first], rest].concat();
            let bytes = [vec![0; zeros], digits.clone()].concat();
            let text = if is_plain_base64 {
                BASE64_STANDARD.encode(bytes)
            } else {
                BASE64_URL_SAFE_NO_PAD.encode(bytes)
            };
            let set = json!({ "keys": [
                { "kty": "RSA", "n": text, "e": text },
                { "kty": "EC", "crv": "P-256", "x": text, "y": text },
                7,
            ] });
            let keys = parse_signing_keys(set.to_string().as_bytes()).unwrap();
            let is_minimal = matches!(
                keys[0].key.kind(),
                DecodingKeyKind::RsaModulusExponent { n, e } if *n == digits && *e == digits
            );
            prop_assert!(is_minimal);
            let coordinate = [vec![0; 32 - digits.len()], digits].concat();
            let point = [vec![4], coordinate.clone(), coordinate].concat();
            prop_assert_eq!(keys[1].key.try_get_as_bytes().unwrap(), &point[..]);
        }
    }
}
