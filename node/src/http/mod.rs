//! The HTTP API: what the `api` crate describes, served from one replica.
//!
//! 1. A handler has three beats: decode (`api::requests`), ask the replica, encode (`api::views`).
//!    It decides nothing itself.
//! 2. Every operation of `api::routes` is served, and nothing else.
//! 3. Whatever fails is a problem of the catalogue, also where no handler was reached: an unknown
//!    path, a wrong method, a panic.
//! 4. Every wait has a bound, and no lock is held across one. A request beyond the bound on those
//!    in flight is answered at once.
//! 5. Dropping a handler at any point is harmless: what was proposed happens or does not, and its
//!    name tells which.

mod access;
mod answer;
mod call;
mod caller;
mod drain_body;
mod fairness;
mod limits;
mod listener;
mod middleware;
mod observe;
mod operations;
mod read;
mod request_id;
mod router;
mod server;
mod watch;
mod write;

use std::future::Future;

use tokio::net::TcpListener;

pub use self::access::{
    AccessOptions, FirstTokenError, InvalidIssuer, Issuer, first_token_if_needed,
};
pub use self::limits::Limits;
pub use self::server::Server;
pub use crate::metrics::MetricsError;
use crate::tls::Acceptor;

/// Serves on a listener until `shutdown` ends, then ends the watches and lets open requests finish.
///
/// The caller owns the socket and the signal, so a test binds port 0 and stops the server in the
/// way production does. With a `acceptor` the port speaks HTTPS.
pub async fn run(
    listener: TcpListener,
    acceptor: Option<Acceptor>,
    server: Server,
    shutdown: impl Future<Output = ()>,
) {
    let router = router::router(&server);
    let shutdown = async {
        shutdown.await;
        server.feed().end();
    };
    tokio::select! {
        () = listener::run(listener, acceptor, router, server.limits(), shutdown) => {}
        () = server.housekeeping() => {}
    }
}
