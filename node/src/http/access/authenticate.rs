//! Authentication: identifies the caller by an API token, a JWT or a client certificate.

use std::sync::Arc;
use std::time::Duration;

use allocator::State;
use allocator::state::Held;
use api::problem::Problem;
use hyper::HeaderMap;
use hyper::header::AUTHORIZATION;
use ipam_types::access::Bearer;

use super::first_token::{hash_token, is_well_formed_token};
use super::token_cache::CachedIdentity;
use super::{AccessControl, CallerIdentity, ProxiedUser, TokenCache};
use crate::replica::Consistency;

/// How long a request with an unknown credential waits for this node to catch up.
const CREDENTIAL_CATCH_UP_TIMEOUT: Duration = Duration::from_millis(500);
/// The maximum size of a token.
const TOKEN_BYTES_MAX: usize = 16 << 10;
/// How long a connection caches its caller's identity. A newly granted access role takes effect on an open connection
/// after at most this long.
const IDENTITY_CACHE_TTL_MS: u64 = 5_000;

impl AccessControl {
    /// The caller's identity, cached for a connection that repeats the same token.
    pub(super) async fn authenticate(
        &self,
        headers: &HeaderMap,
        shown: ConnectionCredentials<'_>,
    ) -> Result<Arc<CallerIdentity>, Problem> {
        if let Some(user) = shown.proxied {
            return Ok(Arc::new(self.identify_proxied_user(user, shown).await?));
        }
        let now_ms = self.env.wall_ms();
        let epoch = self.replica.applied().access_epoch();
        let mut tokens = headers.get_all(AUTHORIZATION).iter();
        let token = tokens.next().filter(|_| tokens.next().is_none());
        let last = shown.last_token.zip(token);
        if let Some(before) = last.and_then(|(last, token)| last.get(token)) {
            let ends_at_ms = before.identity.ends_at_ms;
            let is_fresh =
                before.epoch == epoch && before.at_ms.abs_diff(now_ms) < IDENTITY_CACHE_TTL_MS;
            if is_fresh && ends_at_ms.is_none_or(|end| end > now_ms) {
                return Ok(before.identity);
            }
        }
        let identity = Arc::new(self.identify(headers, shown).await?);
        if let Some((last, token)) = last {
            last.remember(CachedIdentity {
                token: token.clone(),
                epoch,
                at_ms: now_ms,
                identity: Arc::clone(&identity),
            });
        }
        Ok(identity)
    }

    /// Identifies the caller from its token or certificate.
    async fn identify(
        &self,
        headers: &HeaderMap,
        shown: ConnectionCredentials<'_>,
    ) -> Result<CallerIdentity, Problem> {
        let identity = match bearer_token(headers)? {
            None => self.identify_by_certificate(shown).await?,
            Some(token) if token.matches('.').count() == 2 => self.identify_by_jwt(token).await?,
            Some(token) => self.identify_by_token(token).await?,
        };
        self.uses
            .queue_last_used_updates(&identity.credentials, self.env.wall_ms());
        Ok(identity)
    }

    async fn identify_by_certificate(
        &self,
        shown: ConnectionCredentials<'_>,
    ) -> Result<CallerIdentity, Problem> {
        let name = shown.certificate_name.ok_or_else(|| {
            Problem::unauthenticated("Send a token: `Authorization: Bearer TOKEN`.")
        })?;
        // The TLS handshake checked the certificate's expiry only once. Check it for each request, because connections
        // stay open and TLS sessions are resumed.
        let ends_at_ms = shown.cert_expires_at_ms;
        if ends_at_ms.is_some_and(|end| end <= self.env.wall_ms()) {
            let detail = "The client certificate of this connection, or one of its chain, has expired. Connect again with a new one.";
            return Err(Problem::unauthenticated(detail));
        }
        let mut credentials = self
            .credentials_of(&[Bearer::Certificate(name.into())])
            .await?;
        let unknown = || Problem::unauthenticated("No role binding matches your certificate.");
        Ok(CallerIdentity {
            actor: format!("certificate:{name}").into(),
            credentials: vec![credentials.pop().ok_or_else(unknown)?],
            node: None,
            ends_at_ms,
        })
    }

    async fn identify_by_token(&self, token: &str) -> Result<CallerIdentity, Problem> {
        // Unknown and expired tokens get the same message.
        let refused = || Problem::unauthenticated("The token is unknown, revoked or expired.");
        let bearer = [Bearer::Token(hash_token(token))];
        // Look up a malformed token only in the local state, so that it is rejected without asking the leader.
        let mut credentials = if is_well_formed_token(token) {
            self.credentials_of(&bearer).await?
        } else {
            self.local_credentials(&bearer)
        };
        let credential = credentials.pop().ok_or_else(refused)?;
        let ends_at_ms = credential.spec.ends_at_ms;
        if ends_at_ms.is_some_and(|end| end <= self.env.wall_ms()) {
            return Err(refused());
        }
        Ok(CallerIdentity {
            actor: format!("token:{}", credential.spec.name).into(),
            credentials: vec![credential],
            node: None,
            ends_at_ms,
        })
    }

    async fn identify_by_jwt(&self, token: &str) -> Result<CallerIdentity, Problem> {
        let claims = self.issuers.verify_token(token).await?;
        let bearers = self.issuers.bearers_of(&claims);
        let credentials = self.credentials_of(&bearers).await?;
        if credentials.is_empty() {
            return Err(claims.no_binding_problem());
        }
        Ok(CallerIdentity {
            actor: format!("subject:{}", claims.subject).into(),
            credentials,
            node: claims.node,
            ends_at_ms: Some(claims.ends_at_ms),
        })
    }

    /// Returns the credentials that match `bearers`. If the local state has none, this node catches up and looks again,
    /// since a credential may have just been created. If catching up fails, the client should try another node.
    pub(super) async fn credentials_of(&self, bearers: &[Bearer]) -> Result<Vec<Held>, Problem> {
        let here = self.local_credentials(bearers);
        if !here.is_empty() || self.allows_anonymous() {
            return Ok(here);
        }
        self.catch_up().await?;
        Ok(self.local_credentials(bearers))
    }

    /// Waits until this node has applied every entry that was committed before the call.
    pub(super) async fn catch_up(&self) -> Result<(), Problem> {
        let waiting = self.catching_up.try_acquire();
        let _waiting = waiting.map_err(|_| Problem::too_busy())?;
        let ready = self
            .replica
            .read_ready(Consistency::Linearizable, CREDENTIAL_CATCH_UP_TIMEOUT);
        ready.await?;
        Ok(())
    }

    fn local_credentials(&self, bearers: &[Bearer]) -> Vec<Held> {
        let applied = self.replica.applied();
        let credentials = |state: &State| {
            let credentials = bearers
                .iter()
                .filter_map(|bearer| state.credential_of(bearer));
            credentials.collect()
        };
        applied.read(credentials)
    }
}

/// Returns the bearer token in the `Authorization` header, or `None` if the request has no such header.
pub(super) fn bearer_token(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
    let mut values = headers.get_all(AUTHORIZATION).iter();
    let Some(value) = values.next() else {
        return Ok(None);
    };
    let text = value.to_str().unwrap_or_default();
    let (scheme, token) = text.split_once(' ').unwrap_or((text, ""));
    let token = token.trim();
    let detail = if values.next().is_some() {
        "The request has two Authorization headers.".to_owned()
    } else if !scheme.eq_ignore_ascii_case("bearer") || token.is_empty() {
        "The header Authorization is not `Bearer TOKEN`.".to_owned()
    } else if token.len() > TOKEN_BYTES_MAX {
        format!(
            "The token is too long: the limit is {TOKEN_BYTES_MAX} bytes. If it lists many groups, have its issuer include fewer."
        )
    } else {
        return Ok(Some(token));
    };
    Err(Problem::unauthenticated(detail))
}

/// What a request's connection contributes to authentication: its client certificate, its cached token and a front
/// proxy's user.
#[derive(Debug, Clone, Copy, Default)]
pub(in crate::http) struct ConnectionCredentials<'a> {
    /// The common name of the client certificate.
    pub(in crate::http) certificate_name: Option<&'a str>,
    /// When the client certificate expires, in wall time.
    pub(in crate::http) cert_expires_at_ms: Option<u64>,
    pub(in crate::http) last_token: Option<&'a TokenCache>,
    /// The user for whom a verified front proxy acts. The connection's own certificate and token are then ignored.
    pub(in crate::http) proxied: Option<&'a ProxiedUser>,
}
