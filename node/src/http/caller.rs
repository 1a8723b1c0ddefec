//! Per-connection client state, shared by its requests: source address, client certificate, cached token and retry time.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::access::TokenCache;
use crate::tls::Certificate;

/// A client's connection, shared by its requests. Clones share the data.
#[derive(Debug, Clone)]
pub(crate) struct ClientConnection(Arc<ConnectionState>);

#[derive(Debug)]
struct ConnectionState {
    /// The client's IP address. It is stored as text, since every command carries it in that form.
    source: String,
    /// The common name of the client certificate.
    certificate_name: Option<String>,
    /// When the client certificate expires, in wall time.
    cert_expires_at_ms: Option<u64>,
    /// When the connection's last `Retry-After` ends, in milliseconds of the process's monotonic time.
    retry_at_ms: AtomicU64,
    /// The cached identity for the connection's last bearer token.
    last_token: TokenCache,
}

impl ClientConnection {
    pub(super) fn new(from: SocketAddr, certificate: Option<&Certificate>) -> Self {
        Self(Arc::new(ConnectionState {
            source: from.ip().to_string(),
            certificate_name: certificate.and_then(Certificate::common_name),
            cert_expires_at_ms: certificate.and_then(Certificate::expires_at_ms),
            retry_at_ms: AtomicU64::default(),
            last_token: TokenCache::default(),
        }))
    }

    /// The peer's address, without the port.
    pub(super) fn source_ip(&self) -> &str {
        &self.0.source
    }

    /// The common name of the verified client certificate.
    pub(crate) fn certificate_name(&self) -> Option<&str> {
        self.0.certificate_name.as_deref()
    }

    /// When the client certificate expires, in wall time.
    pub(crate) fn cert_expires_at_ms(&self) -> Option<u64> {
        self.0.cert_expires_at_ms
    }

    /// The cached identity for the connection's last bearer token.
    pub(super) fn token_cache(&self) -> &TokenCache {
        &self.0.last_token
    }

    /// Records that a request got 429, with a `Retry-After` that ends at this monotonic time.
    pub(super) fn set_retry_at(&self, at: Duration) {
        let at = u64::try_from(at.as_millis()).unwrap_or(u64::MAX);
        self.0.retry_at_ms.store(at, Ordering::Relaxed);
    }

    /// The end of the last `Retry-After`; zero if no request was refused.
    pub(super) fn retry_at(&self) -> Duration {
        Duration::from_millis(self.0.retry_at_ms.load(Ordering::Relaxed))
    }
}
