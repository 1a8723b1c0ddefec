//! The Kubernetes API: serves the kinds of `api::kube` to kubectl and to controllers.
//!
//! Clients connect directly to the HTTP port, with ipamd's own credentials, or through a kube-apiserver, which uses a
//! separate port.
//!
//! 1. A request becomes the same commands and reads as a request to `/v1`; the write of a slice combines several
//!    commands in one. The state machine makes every allocation decision.
//! 2. Every failure is a Kubernetes `Status`.
//! 3. The headers of a front proxy are trusted only on its own port, and only with its certificate. That port serves
//!    nothing else, and trusts no other CA, so a front proxy and a client can never pass for each other.
//! 4. A request stays inside the namespace in its path, which is what Kubernetes' RBAC has authorized.

mod changes;
mod client_cache;
mod commands;
mod front_proxy;
mod list;
mod request;
mod resource;
mod serve;
mod slices;
mod watch;
mod worker_changes;
mod write;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::routing::any_service;
use futures::FutureExt;
use tokio::net::TcpListener;

pub use self::front_proxy::FrontProxy;
use self::serve::KubeApi;
use crate::http::{Server, listener};
use crate::tls::{Acceptor, Files};

/// The path prefixes for clients that connect directly: ipamd's own prefix, and the prefix that Milo's clients use for
/// a project.
const KUBE_PATH_PREFIXES: [&str; 2] = [
    "/kube/{tenant}",
    "/apis/resourcemanager.miloapis.com/v1alpha1/projects/{tenant}/control-plane",
];

/// The configuration of the port to which a kube-apiserver forwards requests (API aggregation).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Aggregated {
    /// The address on which the port listens.
    pub listen: SocketAddr,
    /// The port's certificate, and the CA that verifies the front proxy's client certificate.
    pub files: Files,
    /// The kube-apiserver that the port accepts, and the default tenant for its requests.
    pub proxy: FrontProxy,
}

/// The routes for direct access, for the HTTP port.
pub fn routes(server: &Server) -> Router {
    build_kube_router(&KUBE_PATH_PREFIXES, KubeApi::new(server.clone(), None))
}

/// Serves a kube-apiserver until the HTTP server of `server` shuts down.
pub async fn run_aggregated(
    listener: TcpListener,
    acceptor: Option<Acceptor>,
    server: &Server,
    proxy: FrontProxy,
) {
    let router = build_kube_router(&[""], KubeApi::new(server.clone(), Some(proxy)));
    let shutdown = server.event_feed().shutdown_token().cancelled();
    listener::run_http_listener(listener, acceptor, router, server, shutdown).await;
}

fn build_kube_router(prefixes: &[&str], front: KubeApi) -> Router {
    let front = Arc::new(front);
    let service = tower::service_fn(move |request: Request| {
        Arc::clone(&front).serve(request).map(Ok::<_, !>)
    });
    prefixes.iter().fold(Router::new(), |router, prefix| {
        router.route(&format!("{prefix}/{{*path}}"), any_service(service.clone()))
    })
}
