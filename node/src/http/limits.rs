//! The HTTP server's resource limits and timeouts.

use std::time::Duration;

use crate::memory::{Shares, at_most};

/// How much of the process's memory limit each allowed connection requires. An open watch really takes about half as
/// much.
const MEMORY_PER_CONNECTION_BYTES: u64 = 64 << 10;

/// The HTTP server's limits, timeouts and opt-in features.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Limits {
    /// Largest body of a request, in bytes.
    pub body_bytes_max: usize,
    /// Largest head of a request (its line and its headers), in bytes.
    pub head_bytes_max: usize,
    /// Maximum memory of the large request heads on one port; further large heads wait.
    pub large_heads_bytes_max: usize,
    /// Maximum connections of one port that have begun their TLS handshake or first request, and not finished that
    /// request's head; further ones wait.
    pub opening_connections_max: usize,
    /// Maximum total size of the request bodies in progress; further requests get 429 at once. A body without a
    /// declared length counts as `body_bytes_max`.
    pub bodies_bytes_max: usize,
    /// Maximum memory of all responses that are being built or sent. If none is free, a request waits, and gets 429 if
    /// the wait times out.
    pub responses_bytes_max: usize,
    /// Maximum total size of the copies of the state that running backups may keep from being freed.
    pub backups_bytes_max: usize,
    /// Maximum concurrent requests; further ones get 429 at once. A client that retries on an HTTP/1 connection before its
    /// `Retry-After` has passed waits for a slot until then.
    pub requests_in_flight_max: usize,
    /// Maximum requests per second of one tenant; further ones get 429.
    pub tenant_rate_max: Option<u32>,
    /// Maximum requests per second of one token in one tenant; further ones get 429.
    pub token_rate_max: Option<u32>,
    /// Maximum number of open connections.
    pub connections_max: usize,
    /// Requests that one HTTP/2 connection may have open.
    pub streams_max: u32,
    /// Timeout for a request's headers, and for an idle connection.
    pub header_timeout: Duration,
    /// Timeout for receiving a request's body.
    pub body_timeout: Duration,
    /// A connection is closed if its client leaves data unread for this long.
    pub unread_timeout: Duration,
    /// Time that a request may wait for the cluster.
    pub request_deadline: Duration,
    /// Time that open requests get when the server stops.
    pub stop_timeout: Duration,
    /// Maximum open watches. They do not count as requests in flight.
    pub watches_max: usize,
    /// The interval of bookmarks on an idle watch.
    pub bookmark_interval: Duration,
    /// Whether requests may advance the replicated clock. Only for tests.
    pub test_clock: bool,
}

impl Limits {
    /// The defaults, lowered to fit a memory limit.
    pub fn within_memory(limit_bytes: u64) -> Self {
        let (most, shares) = (Self::default(), Shares::of(limit_bytes));
        let connections_max = at_most(
            most.connections_max,
            limit_bytes / MEMORY_PER_CONNECTION_BYTES,
        );
        Self {
            large_heads_bytes_max: at_most(most.large_heads_bytes_max, limit_bytes / 16),
            opening_connections_max: (connections_max / 4).max(1),
            bodies_bytes_max: at_most(most.bodies_bytes_max, shares.bodies_bytes),
            responses_bytes_max: at_most(most.responses_bytes_max, shares.responses_bytes),
            backups_bytes_max: at_most(most.backups_bytes_max, shares.state_bytes),
            connections_max,
            watches_max: most.watches_max * connections_max / most.connections_max,
            ..most
        }
    }
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            body_bytes_max: 1 << 20,
            head_bytes_max: 64 << 10,
            large_heads_bytes_max: 256 << 20,
            opening_connections_max: 4_096,
            bodies_bytes_max: 64 << 20,
            responses_bytes_max: 256 << 20,
            backups_bytes_max: usize::MAX,
            requests_in_flight_max: 1_024,
            tenant_rate_max: None,
            token_rate_max: None,
            connections_max: 16_384,
            streams_max: 256,
            header_timeout: Duration::from_mins(1),
            body_timeout: Duration::from_secs(30),
            unread_timeout: Duration::from_mins(1),
            request_deadline: Duration::from_secs(5),
            stop_timeout: Duration::from_secs(10),
            watches_max: 10_000,
            bookmark_interval: Duration::from_secs(10),
            test_clock: false,
        }
    }
}
