//! The peer protocol: RPC between nodes over framed connections, with a handshake that decides who may connect.
//!
//! Invariants:
//! 1. No openraft type is encoded here; messages are our own versioned structs.
//! 2. Between two nodes, each kind of traffic has its own connection in each direction, so a snapshot or a flood of forwarded
//!    commands cannot delay a heartbeat.
//! 3. Every call has a deadline, and its caller learns whether the peer may have acted on it.

mod connection;
pub mod decode;
mod directory;
mod frame;
pub(crate) mod handshake;
mod link;
mod net;
mod oversized;
mod secure;
mod server;
mod service;
pub(crate) mod snapshot;
mod tap;
pub(crate) mod wire;

pub use net::{BoxStream, Listener, Net, NetFuture, Origin, Stream, TokioListener, TokioNet};
pub use secure::SecureNet;
pub use tap::Seen;

pub(crate) use connection::{
    DialError, LocalIdentity, NOT_PEER_PORT, PeerTarget, is_http_port, probe_member,
    probe_node_identity,
};
pub(crate) use directory::PeerLinkRegistry;
pub(crate) use link::{CallError, PING_INTERVAL, PeerLink};
pub(crate) use server::PeerServer;
pub(crate) use service::{PeerHandlerFuture, PeerRequestHandler, SnapshotSink};

#[cfg(test)]
mod golden;
#[cfg(test)]
mod tests;
