//! The HTTP listener: accepts HTTP/1.1 and HTTP/2 connections on one port, with connection limits and timeouts.
//!
//! 1. The caller owns the socket and the shutdown signal. [`run_http_listener`] returns when the listener is closed and every connection has
//!    finished or been aborted.
//! 2. A connection that does not send complete request headers within [`Limits::header_timeout`] is closed.
//! 3. A connection whose client reads nothing for [`Limits::unread_timeout`] is closed, so that it does not hold its slot forever.
//! 4. At most [`Limits::connections_max`] connections are open; more wait in the kernel's backlog.
//! 5. Connections that fail before their first request are logged once a minute, because a rejected client may reconnect at once.
//! 6. Every response passes through the response budget, and the kernel and TLS buffer little of it for a slow client.
//! 7. Only a bounded number of connections buffer a TLS handshake, a first request's head, or a large head (`large_heads`).

use std::fmt::Display;
use std::future::{Future, pending};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use api::problem::{Code, MEDIA_TYPE, Problem};
use axum::Router;
use axum::body::Body;
use hyper::body::{Body as _, Incoming};
use hyper::header::HeaderValue;
use hyper::service::service_fn;
use hyper::{Request, StatusCode, Version};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use hyper_util::server::conn::auto::Builder;
use hyper_util::server::graceful::{GracefulShutdown, Watcher};
use parking_lot::Mutex;
use rustls::pki_types::UnixTime;
use tokio::io::AsyncWriteExt;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tower::ServiceExt;

use super::budget::RequestMemoryMeter;
use super::caller::ClientConnection;
use super::large_heads::{HeadMeter, MeteredStream, room_for_large_heads};
use super::waiting_room::WaitingRoom;
use super::{Limits, Server, drain_body};
use crate::tls::{Acceptor, Connection, LogThrottle, Refused, peer_certificate};

/// The pause after an accept fails for lack of descriptors or memory, which avoids a busy loop.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(50);
/// How long a connection stays open after a 401 for an expired client certificate, so that the response can reach the
/// client.
const EXPIRED_CERTIFICATE_LINGER: Duration = Duration::from_secs(1);
/// How many connections may wait to be accepted. With the default of 128, a burst of readers would delay or reset the
/// connections of claims and probes.
const LISTEN_BACKLOG: i32 = 4_096;
/// How many unsent bytes the kernel and the TLS layer each buffer for a connection. By default the kernel would buffer
/// megabytes, which count against the cgroup's memory limit.
const SOCKET_UNSENT_BYTES_MAX: u16 = 16 << 10;

/// How long a connection may take for its TLS handshake and its first request's head while other connections wait.
const OPENING_TURN: Duration = Duration::from_secs(1);

/// What all connections of a port share.
struct Port {
    builder: Builder<TokioExecutor>,
    acceptor: Option<Acceptor>,
    router: Router,
    server: Server,
    refusals: RefusalLogThrottles,
    opening: Arc<WaitingRoom>,
    large_heads: Arc<WaitingRoom>,
    /// Cancelled when the port accepts no more connections.
    closed: CancellationToken,
}

/// When each kind of refused connection was last logged. The kinds are throttled separately, so that a frequent kind
/// cannot hide another.
#[derive(Default)]
struct RefusalLogThrottles {
    handshake: LogThrottle,
    protocol: LogThrottle,
}

fn log_refused_connection(kind: &LogThrottle, from: SocketAddr, reason: impl Display) {
    if kind.should_log() {
        tracing::warn!(%from, reason = reason.to_string(), "a client's connection was refused");
    }
}

/// The response to plaintext HTTP on an HTTPS port.
fn https_required_response() -> String {
    let detail = "This port requires HTTPS: use an https:// URL.";
    let problem = serde_json::to_string(&Problem::new(Code::InvalidParameter, detail));
    let body = problem.unwrap_or_default();
    format!(
        "HTTP/1.1 400 Bad Request\r\ncontent-type: {MEDIA_TYPE}\r\ncontent-length: {}\r\nconnection: close\r\n\r\n{body}",
        body.len()
    )
}

/// Serves until `shutdown` ends, then lets open requests finish, at most `limits.stop_timeout`.
pub(crate) async fn run_http_listener(
    listener: TcpListener,
    acceptor: Option<Acceptor>,
    router: Router,
    server: &Server,
    shutdown: impl Future<Output = ()>,
) {
    let limits = server.limits();
    if let Err(error) = socket2::SockRef::from(&listener).listen(LISTEN_BACKLOG) {
        tracing::debug!(%error, "a longer backlog was refused");
    }
    let mut shutdown = pin!(shutdown);
    let graceful = GracefulShutdown::new();
    let connections = Arc::new(Semaphore::new(limits.connections_max));
    let port = Arc::new(Port {
        builder: http_connection_builder(limits),
        acceptor,
        router,
        server: server.clone(),
        refusals: RefusalLogThrottles::default(),
        opening: WaitingRoom::new(limits.opening_connections_max, OPENING_TURN),
        large_heads: room_for_large_heads(limits),
        closed: CancellationToken::new(),
    });
    let mut tasks = JoinSet::new();
    loop {
        let slot = tokio::select! {
            () = &mut shutdown => break,
            Some(ended) = tasks.join_next() => { log_connection_task_error(ended); continue }
            slot = Arc::clone(&connections).acquire_owned() => slot.expect("the semaphore is never closed"),
        };
        let accepted = tokio::select! {
            () = &mut shutdown => break,
            accepted = listener.accept() => accepted,
        };
        match accepted {
            Ok((stream, from)) => {
                set_socket_options(&stream, from, limits);
                let (port, watcher) = (Arc::clone(&port), graceful.watcher());
                tasks.spawn(async move {
                    open_and_serve(&port, stream, from, watcher).await;
                    drop(slot);
                });
            }
            Err(error) => {
                tracing::warn!(%error, "a connection could not be accepted");
                sleep(ACCEPT_RETRY_DELAY).await;
            }
        }
    }
    drop(listener);
    port.closed.cancel();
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

fn log_connection_task_error(ended: Result<(), JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "the task of a connection failed");
    }
}

fn http_connection_builder(limits: &Limits) -> Builder<TokioExecutor> {
    // Set hyper's limit above ours. A request head between the two limits gets a problem document; a larger head gets
    // hyper's bare 431.
    let head_bytes = limits.head_bytes_max.saturating_mul(2).max(16 << 10);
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

fn set_socket_options(stream: &TcpStream, from: SocketAddr, limits: &Limits) {
    if let Err(error) = stream.set_nodelay(true) {
        tracing::debug!(%error, %from, "TCP_NODELAY was refused");
    }
    if let Err(error) = set_tcp_user_timeout(stream, limits.unread_timeout) {
        tracing::debug!(%error, %from, "TCP_USER_TIMEOUT was refused");
    }
    #[cfg(target_os = "linux")]
    if let Err(error) =
        socket2::SockRef::from(stream).set_tcp_notsent_lowat(SOCKET_UNSENT_BYTES_MAX.into())
    {
        tracing::debug!(%error, %from, "TCP_NOTSENT_LOWAT was refused");
    }
}

/// Makes the kernel close a connection whose peer acknowledges nothing, or has a full receive window, for this long.
#[cfg(target_os = "linux")]
fn set_tcp_user_timeout(stream: &TcpStream, timeout: Duration) -> std::io::Result<()> {
    let milliseconds = u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX);
    rustix::net::sockopt::set_tcp_user_timeout(stream, milliseconds)?;
    Ok(())
}

/// Does nothing, because only Linux has `TCP_USER_TIMEOUT`. Clients that stop reading are then bounded only by the
/// limits on watches and connections.
#[cfg(not(target_os = "linux"))]
fn set_tcp_user_timeout(_stream: &TcpStream, _timeout: Duration) -> std::io::Result<()> {
    Ok(())
}

/// Serves a connection once its client has sent something and it is the connection's turn. Closes the connection if it
/// has no request in time.
async fn open_and_serve(port: &Port, stream: TcpStream, from: SocketAddr, watcher: Watcher) {
    let header_timeout = port.server.limits().header_timeout;
    let entering = async {
        timeout(header_timeout, stream.readable())
            .await
            .ok()?
            .ok()?;
        Some(Arc::clone(&port.opening).enter(1).await)
    };
    let Some(Some(place)) = port.closed.run_until_cancelled(entering).await else {
        return;
    };
    let place = Mutex::new(Some(place));
    // Box the future, so that a connection takes little memory while it waits.
    let serving = Box::pin(async {
        let opened = match &port.acceptor {
            None => Some(Either::Right(stream)),
            Some(acceptor) => {
                negotiate_tls_or_plaintext(acceptor, stream, from, &port.refusals).await
            }
        };
        if let Some(stream) = opened {
            serve_connection(port, stream, from, watcher, &place).await;
        }
    });
    // hyper's own timeout starts only after the first bytes show the HTTP version.
    let is_stalled = async {
        let displaced = Arc::clone(&port.opening).displaced();
        timeout(header_timeout, displaced).await.ok();
        if place.lock().is_none() {
            pending::<()>().await;
        }
    };
    tokio::select! {
        biased;
        () = serving => {}
        () = is_stalled => tracing::debug!(%from, "a connection sent no request in time"),
    }
}

/// Opens a connection on an HTTPS port. Returns `None` if the TLS handshake fails, or if plaintext is refused; a
/// plaintext client then gets an explanation.
async fn negotiate_tls_or_plaintext(
    acceptor: &Acceptor,
    stream: TcpStream,
    from: SocketAddr,
    refusals: &RefusalLogThrottles,
) -> Option<Connection> {
    match acceptor.open(stream).await {
        Ok(mut connection) => {
            if let Either::Left(stream) = &mut connection {
                stream
                    .get_mut()
                    .1
                    .set_buffer_limit(Some(SOCKET_UNSENT_BYTES_MAX.into()));
            }
            Some(connection)
        }
        Err(Refused::Failed(error)) => {
            // Log only TLS errors, which rustls returns as `InvalidData`. Other errors, such as from a load balancer's
            // connection check, are not worth logging.
            if error.kind() == ErrorKind::InvalidData {
                log_refused_connection(&refusals.handshake, from, error);
            }
            None
        }
        Err(Refused::Plain(mut stream)) => {
            log_refused_connection(&refusals.protocol, from, "it does not use TLS");
            let written = stream.write_all(https_required_response().as_bytes()).await;
            if written.is_ok() && stream.shutdown().await.is_ok() {
                // Read the rest of the request. Closing the socket with unread data would reset the connection and
                // discard the response.
                tokio::io::copy(&mut stream, &mut tokio::io::sink())
                    .await
                    .ok();
            }
            None
        }
    }
}

/// Serves a connection until it closes or times out. Its first request gives up `opening_place`.
async fn serve_connection(
    port: &Port,
    stream: Connection,
    from: SocketAddr,
    watcher: Watcher,
    opening_place: &Mutex<Option<OwnedSemaphorePermit>>,
) {
    let Port {
        server,
        router,
        refusals,
        ..
    } = port;
    let limits = server.limits();
    let caller = ClientConnection::new(from, peer_certificate(&stream).as_ref());
    let is_plain = matches!(stream, Either::Right(_));
    let heads = HeadMeter::default();
    // `expired` closes the connection after a 401 for an expired client certificate. The client may have a new
    // certificate, which it can present only on a new connection.
    let expired = Arc::new(Notify::new());
    let answering = service_fn(|request: Request<Incoming>| {
        opening_place.lock().take();
        let heads = (request.version() <= Version::HTTP_11).then(|| heads.clone());
        if let Some(heads) = &heads {
            heads.begin_request();
        }
        let (request, unread) = drain_body::make_body_drainable(request, limits);
        let mut request = request.map(Body::new);
        request.extensions_mut().insert(caller.clone());
        let (meter, version) = (
            RequestMemoryMeter::new(server.response_budget()),
            request.version(),
        );
        request.extensions_mut().insert(meter.clone());
        let answering = router.clone().oneshot(request);
        let expiry = caller
            .cert_expires_at_ms()
            .map(|end| (end, Arc::clone(&expired)));
        async move {
            let Ok(response) = answering.await;
            let mut response = meter.charge_response(response, version).await;
            if response.body().size_hint().exact().is_none() {
                // Ask a proxy such as nginx not to buffer a stream, which would hold back a watch's events.
                let headers = response.headers_mut();
                headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
            }
            if response.status() == StatusCode::UNAUTHORIZED
                && let Some((end, expired)) = expiry
                && end / 1_000 <= UnixTime::now().as_secs()
            {
                expired.notify_one();
            }
            // A body that timed out is not drained.
            if response.status() != StatusCode::REQUEST_TIMEOUT {
                unread.read_and_discard().await;
            }
            if let Some(heads) = heads {
                heads.end_request(&mut response);
            }
            Ok::<_, !>(response)
        }
    });
    let stream = MeteredStream::new(stream, heads.clone(), Arc::clone(&port.large_heads));
    let serving = port
        .builder
        .serve_connection(TokioIo::new(stream), answering);
    tokio::select! {
        ended = watcher.watch(serving) => {
            if let Err(error) = ended {
                tracing::debug!(%error, %from, "a connection ended with an error");
                let error = error.downcast_ref::<hyper::Error>();
                let is_not_http = error.is_some_and(|error| error.is_parse() && !error.is_parse_too_large());
                if is_not_http && is_plain && opening_place.lock().is_some() {
                    log_refused_connection(&refusals.protocol, from, "it did not send HTTP; to serve HTTPS, start the node with --tls-cert");
                }
            }
        }
        () = async { expired.notified().await; sleep(EXPIRED_CERTIFICATE_LINGER).await; } => {
            tracing::debug!(%from, "a connection was closed, since its certificate has expired");
        }
    }
}
