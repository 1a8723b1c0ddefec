//! The HTTP server: serves the API that the `api` crate defines, from this node's replica.
//!
//! 1. A handler has three steps: decode (`api::requests`), call the replica, encode (`api::views`). It makes no policy
//!    decisions.
//! 2. Every operation of `api::routes` is served, and nothing else but the routes that the caller of [`run`] adds.
//! 3. Every failure is a problem from the error catalogue, even if no handler ran: an unknown path, a wrong method, a
//!    panic.
//! 4. Every wait has a timeout, and no lock is held across one. A request beyond the concurrency limit is rejected at
//!    once.
//! 5. Cancelling a handler at any point is harmless: a proposed write is either applied or not, and a retry with the
//!    same name shows which.
//! 6. Every response takes its memory from the node's one `budget`.

pub(crate) mod access;
pub(crate) mod answer;
mod api_docs;
pub(crate) mod budget;
pub(crate) mod call;
pub(crate) mod caller;
mod console;
mod drain_body;
pub(crate) mod fairness;
mod large_heads;
mod limits;
pub(crate) mod listener;
pub(crate) mod middleware;
pub(crate) mod observe;
mod operations;
mod page_size;
pub(crate) mod read;
pub(crate) mod request_id;
mod router;
mod scrapes;
mod search_lanes;
mod server;
mod waiting_room;
pub(crate) mod watch;
pub(crate) mod write;

use std::future::Future;

use axum::Router;
use tokio::net::TcpListener;

pub use self::access::{
    AccessOptions, BootstrapTokenError, InvalidIssuer, Issuer, bootstrap_token_if_needed,
};
pub use self::limits::Limits;
pub use self::server::Server;
pub use crate::metrics::MetricsError;
use crate::tls::Acceptor;

/// Serves on a listener until `shutdown` resolves, then closes the watches and lets open requests finish.
///
/// The caller owns the socket and the signal, so a test can bind port 0 and stop the server as production does. With an `acceptor`,
/// the port serves HTTPS.
pub async fn run(
    listener: TcpListener,
    acceptor: Option<Acceptor>,
    server: Server,
    more_routes: Router,
    shutdown: impl Future<Output = ()>,
) {
    let router = router::build_api_router(&server).merge(more_routes);
    let shutdown = async {
        shutdown.await;
        server.event_feed().shutdown();
    };
    tokio::select! {
        () = listener::run_http_listener(listener, acceptor, router, &server, shutdown) => {}
        () = server.run_background_tasks() => {}
    }
}
