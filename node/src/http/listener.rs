//! The HTTP listener: accepts HTTP/1.1 and HTTP/2 connections on one port, with connection limits and timeouts.
//!
//! 1. The caller owns the socket and the shutdown signal. [`run`] returns when the listener is closed and every connection has
//!    finished or been aborted.
//! 2. A connection that does not send complete request headers within [`Limits::header_timeout`] is closed.
//! 3. A connection whose client reads nothing for [`Limits::unread_timeout`] is closed, so that it does not hold its slot forever.
//! 4. At most [`Limits::connections_max`] connections are open; more wait in the kernel's backlog.
//! 5. Connections that fail before their first request are logged once a minute, because a rejected client may reconnect at once.

use std::convert::Infallible;
use std::fmt::Display;
use std::future::{Future, pending};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use api::problem::{Code, MEDIA_TYPE, Problem};
use axum::Router;
use axum::body::Body;
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper::{Request, StatusCode};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use rustls::pki_types::UnixTime;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_util::either::Either;
use tower::ServiceExt;

use super::caller::Caller;
use super::{Limits, drain_body};
use crate::tls::{Acceptor, Connection, LogThrottle, Refused, certificate_of};

/// Rest after an accept that failed for want of descriptors or memory: trying again at once would
/// only burn the processor.
const ACCEPT_RETRY: Duration = Duration::from_millis(50);
/// Time for the refusal to reach a client whose certificate has expired, before its connection is closed.
const EXPIRED_LINGER: Duration = Duration::from_secs(1);

/// When each kind of refused connection was last logged. A frequent kind hides no other.
#[derive(Default)]
struct Refusals {
    handshake: LogThrottle,
    protocol: LogThrottle,
}

fn refused(kind: &LogThrottle, from: SocketAddr, reason: impl Display) {
    if kind.now() {
        tracing::warn!(%from, reason = reason.to_string(), "a client's connection was refused");
    }
}

/// The response to plaintext HTTP on an HTTPS port.
fn speaks_https() -> String {
    let detail = "This port requires HTTPS: use an https:// URL.";
    let problem = serde_json::to_string(&Problem::new(Code::InvalidParameter, detail));
    let body = problem.unwrap_or_default();
    format!(
        "HTTP/1.1 400 Bad Request\r\ncontent-type: {MEDIA_TYPE}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
        body.len()
    )
}

/// Serves until `shutdown` ends, then lets open requests finish, at most `limits.stop_timeout`.
pub(crate) async fn run(
    listener: TcpListener,
    acceptor: Option<Acceptor>,
    router: Router,
    limits: &Limits,
    shutdown: impl Future<Output = ()>,
) {
    let mut shutdown = pin!(shutdown);
    let graceful = GracefulShutdown::new();
    let connections = Arc::new(Semaphore::new(limits.connections_max));
    let builder = builder(limits);
    let refusals = Arc::new(Refusals::default());
    let mut tasks = JoinSet::new();
    loop {
        let slot = tokio::select! {
            () = &mut shutdown => break,
            Some(ended) = tasks.join_next() => { report(ended); continue }
            slot = Arc::clone(&connections).acquire_owned() => slot.expect("the semaphore is never closed"),
        };
        let accepted = tokio::select! {
            () = &mut shutdown => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, from)) => {
                set_options(&stream, from, limits);
                let (builder, router) = (builder.clone(), router.clone());
                let (acceptor, watcher) = (acceptor.clone(), graceful.watcher());
                let (limits, refusals) = (limits.clone(), Arc::clone(&refusals));
                tasks.spawn(async move {
                    let opened = match acceptor {
                        None => Some(Either::Right(stream)),
                        Some(acceptor) => {
                            let opening = opened(&acceptor, stream, from, &refusals);
                            timeout(limits.header_timeout, opening).await.ok().flatten()
                        }
                    };
                    if let Some(stream) = opened {
                        serve(builder, stream, from, router, &limits, watcher, &refusals).await;
                    }
                    drop(slot);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "a connection could not be accepted");
                sleep(ACCEPT_RETRY).await;
            }
        }
    }
    drop(listener);
    if timeout(limits.stop_timeout, graceful.shutdown())
        .await
        .is_err()
    {
        tracing::warn!(
            connections = tasks.len(),
            "closing connections that did not finish in time"
        );
    }
    tasks.shutdown().await;
}

fn report(ended: Result<(), JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "the task of a connection failed");
    }
}

fn builder(limits: &Limits) -> Builder<TokioExecutor> {
    // Above the limit a head is answered with a problem, above this by hyper with a bare 431.
    let head_bytes = limits.head_bytes_max.saturating_mul(4).max(16 << 10);
    let mut builder = Builder::new(TokioExecutor::new());
    builder
        .http1()
        .timer(TokioTimer::new())
        .header_read_timeout(limits.header_timeout)
        .max_buf_size(head_bytes)
        .keep_alive(true);
    builder
        .http2()
        .timer(TokioTimer::new())
        .keep_alive_interval(Some(limits.header_timeout))
        .keep_alive_timeout(limits.header_timeout)
        .max_concurrent_streams(limits.streams_max)
        .max_header_list_size(u32::try_from(head_bytes).unwrap_or(u32::MAX));
    builder
}

fn set_options(stream: &TcpStream, from: SocketAddr, limits: &Limits) {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, %from, "TCP_NODELAY was refused");
    }
    if let Err(error) = unread_timeout(stream, limits.unread_timeout) {
        tracing::debug!(%error, %from, "TCP_USER_TIMEOUT was refused");
    }
}

/// Makes the kernel close a connection whose peer acknowledges nothing, or has a full receive window, for this long.
#[cfg(target_os = "linux")]
fn unread_timeout(stream: &TcpStream, timeout: Duration) -> std::io::Result<()> {
    let milliseconds = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
    rustix::net::sockopt::set_tcp_user_timeout(stream, milliseconds)?;
    Ok(())
}

/// Elsewhere there is no such option: the bounds on watches and connections are what is left.
#[cfg(not(target_os = "linux"))]
fn unread_timeout(_stream: &TcpStream, _timeout: Duration) -> std::io::Result<()> {
    Ok(())
}

/// The connection, if it uses the port's protocol. A plaintext request to an HTTPS port gets an explanation.
async fn opened(
    acceptor: &Acceptor,
    stream: TcpStream,
    from: SocketAddr,
    refusals: &Refusals,
) -> Option<Connection> {
    match acceptor.open(stream).await {
        Ok(connection) => Some(connection),
        Err(Refused::Failed(error)) => {
            // Only rustls says `InvalidData`. A load balancer that connects and leaves is no news.
            if error.kind() == ErrorKind::InvalidData {
                refused(&refusals.handshake, from, error);
            }
            None
        }
        Err(Refused::Plain(mut stream)) => {
            refused(&refusals.protocol, from, "it does not use TLS");
            let told = stream.write_all(speaks_https().as_bytes()).await;
            if told.is_ok() && stream.shutdown().await.is_ok() {
                // Closed with something unread, the connection would be reset, and the answer lost.
                tokio::io::copy(&mut stream, &mut tokio::io::sink())
                    .await
                    .ok();
            }
            None
        }
    }
}

/// Serves a connection until it ends, or has brought no request in time.
async fn serve(
    builder: Builder<TokioExecutor>,
    stream: Connection,
    from: SocketAddr,
    router: Router,
    limits: &Limits,
    watcher: Watcher,
    refusals: &Refusals,
) {
    let caller = Caller::new(from, certificate_of(&stream).as_ref());
    let is_plain = matches!(stream, Either::Right(_));
    let has_asked = AtomicBool::new(false);
    let has_asked = &has_asked;
    // A client whose certificate has expired may have a new one, which takes a new connection.
    let expired = Arc::new(Notify::new());
    let answering = service_fn(|request: Request<Incoming>| {
        has_asked.store(true, Ordering::Relaxed);
        let (request, unread) = drain_body::lend(request, limits);
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(caller.clone());
        let answering = router.clone().oneshot(request);
        let expiry = caller
            .certificate_ends_at_ms()
            .map(|end| (end, Arc::clone(&expired)));
        async move {
            let Ok(response) = answering.await;
            if response.status() == StatusCode::UNAUTHORIZED
                && let Some((end, expired)) = expiry
                && end / 1_000 <= UnixTime::now().as_secs()
            {
                expired.notify_one();
            }
            // A body that was too slow has had its time.
            if response.status() != StatusCode::REQUEST_TIMEOUT {
                unread.discard().await;
            }
            Ok::<_, Infallible>(response)
        }
    });
    let serving = builder.serve_connection(TokioIo::new(stream), answering);
    // hyper's own time-out begins once it knows the version of HTTP, which takes the first bytes.
    let is_silent = async {
        sleep(limits.header_timeout).await;
        if has_asked.load(Ordering::Relaxed) {
            pending::<()>().await;
        }
    };
    tokio::select! {
        ended = watcher.watch(serving) => {
            if let Err(error) = ended {
                tracing::debug!(%error, %from, "a connection ended with an error");
                let error = error.downcast_ref::<hyper::Error>();
                let is_no_http = error.is_some_and(|error| error.is_parse() && !error.is_parse_too_large());
                if is_no_http && is_plain && !has_asked.load(Ordering::Relaxed) {
                    refused(&refusals.protocol, from, "it did not send HTTP; to serve HTTPS, start the node with --tls-cert");
                }
            }
        }
        () = async { expired.notified().await; sleep(EXPIRED_LINGER).await; } => {
            tracing::debug!(%from, "a connection was closed, since its certificate has expired");
        }
        () = is_silent => tracing::debug!(%from, "a connection sent no request in time"),
    }
}
