//! How the nodes of a benchmarked cluster are connected and secured.

use std::path::Path;
use std::time::Duration;

/// The network and the security of a three-node cluster. The default is loopback without TLS.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Topology<'a> {
    /// The round-trip time that is added between the nodes.
    pub(crate) round_trip: Option<Duration>,
    /// A directory with `tls.crt`, `tls.key` and `ca.crt`. With it, clients use TLS and a token, and nodes use mutual TLS.
    pub(crate) certificate: Option<&'a Path>,
}
