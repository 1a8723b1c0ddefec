//! Per-connection client state, shared by its requests: source address, client certificate, cached token and retry time.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::access::TokenCache;
use crate::tls::Certificate;

/// A client's connection, shared by its requests. Clones share the data.
#[derive(Debug, Clone)]
pub(crate) struct Caller(Arc<Known>);

#[derive(Debug)]
struct Known {
    /// As text, since every command carries it.
    source: String,
    /// The common name of the client certificate.
    certificate_name: Option<String>,
    /// When that certificate expires, in wall time.
    certificate_ends_at_ms: Option<u64>,
    /// Milliseconds of the process's monotonic time.
    return_at: AtomicU64,
    /// The identity behind its last token.
    last_token: TokenCache,
}

impl Caller {
    pub(super) fn new(from: SocketAddr, certificate: Option<&Certificate>) -> Self {
        Self(Arc::new(Known {
            source: from.ip().to_string(),
            certificate_name: certificate.and_then(Certificate::common_name),
            certificate_ends_at_ms: certificate.and_then(Certificate::ends_at_ms),
            return_at: AtomicU64::default(),
            last_token: TokenCache::default(),
        }))
    }

    /// The peer's address, without the port.
    pub(super) fn source(&self) -> &str {
        &self.0.source
    }

    /// The common name of the verified client certificate.
    pub(crate) fn certificate_name(&self) -> Option<&str> {
        self.0.certificate_name.as_deref()
    }

    /// When that certificate expires, in wall time.
    pub(crate) fn certificate_ends_at_ms(&self) -> Option<u64> {
        self.0.certificate_ends_at_ms
    }

    /// The identity behind its last token.
    pub(super) fn last_token(&self) -> &TokenCache {
        &self.0.last_token
    }

    /// Records that a request got 429, with a `Retry-After` that ends at this monotonic time.
    pub(super) fn told_to_return_at(&self, at: Duration) {
        let at = u64::try_from(at.as_millis()).unwrap_or(u64::MAX);
        self.0.return_at.store(at, Ordering::Relaxed);
    }

    /// When that is; zero if none was refused.
    pub(super) fn returns_at(&self) -> Duration {
        Duration::from_millis(self.0.return_at.load(Ordering::Relaxed))
    }
}
