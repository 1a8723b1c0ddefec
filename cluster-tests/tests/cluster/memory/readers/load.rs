//! Slow and fast readers, and the clients that must be served meanwhile.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::http::Connection;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::client::conn::{http1, http2};
use hyper::{Method, Request, Response};
use hyper_util::rt::{TokioExecutor, TokioIo};
use serde_json::json;
use tokio::net::TcpSocket;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::routes::RouteRequest;
use crate::memory::WAIT_TIMEOUT;

/// The bytes per second of a slow reader.
const SLOW_READ_BYTES_PER_SECOND: u16 = 16 << 10;
const SECOND: Duration = Duration::from_secs(1);

/// The number of slow and fast readers on each route.
pub(super) struct ReaderLoad<'a> {
    routes: &'a [RouteRequest],
    slow: usize,
    fast: usize,
}

/// The clients' counters.
#[derive(Debug, Default)]
pub(super) struct ReaderStats {
    /// Readers that have had a response.
    answered: AtomicUsize,
    served: AtomicU64,
    refused: AtomicU64,
    /// Rounds of claims, probes and reads of another tenant.
    rounds: AtomicU64,
    slowest_ms: AtomicU64,
}

/// How a reader connects.
#[derive(Debug, Clone, Copy)]
enum ReaderHttpMode {
    Plain,
    Gzip,
    Http2,
}

impl<'a> ReaderLoad<'a> {
    pub(super) fn new(routes: &'a [RouteRequest], slow: usize, fast: usize) -> Self {
        Self { routes, slow, fast }
    }

    /// Runs for at least `duration`, and until every reader has had a response and the other clients were served after that.
    /// Each request has its own timeout, so the whole needs none.
    pub(super) async fn run(
        self,
        address: SocketAddr,
        duration: Duration,
    ) -> Result<Arc<ReaderStats>> {
        let counters = Arc::new(ReaderStats::default());
        let mut clients = JoinSet::new();
        for number in 0..self.slow + self.fast {
            let protocol = [
                ReaderHttpMode::Plain,
                ReaderHttpMode::Gzip,
                ReaderHttpMode::Plain,
                ReaderHttpMode::Http2,
            ][number % 4];
            for route in self.routes {
                let reader = RouteReader {
                    address,
                    route: route.clone(),
                    protocol,
                    is_slow: number < self.slow,
                };
                clients.spawn(reader.run(Arc::clone(&counters)));
            }
        }
        let (readers, began) = (clients.len(), Instant::now());
        let serving = async {
            let mut connection = Connection::new(address).with_deadline(WAIT_TIMEOUT);
            // Readers that hold much memory are refused, or are watches. They get more time to add up.
            let is_heavy = || {
                counters.refused.load(Ordering::Relaxed) > 0
                    || self.routes.iter().any(|route| route.is_watch)
            };
            let mut rounds = 0;
            while rounds < if is_heavy() { 3 } else { 1 } {
                let is_loaded = counters.answered.load(Ordering::Relaxed) == readers;
                rounds += u32::from(is_loaded && began.elapsed() >= duration);
                check_other_clients_served(&mut connection, &counters).await?;
                sleep(Duration::from_millis(20)).await;
            }
            anyhow::Ok(())
        };
        tokio::select! {
            served = serving => served?,
            Some(failed) = clients.join_next() => failed??,
        }
        clients.shutdown().await;
        Ok(counters)
    }
}

/// Checks that each route is served while nothing else runs. The readers of an earlier load may take a moment to go.
pub(super) async fn check_each_route_served_alone(
    address: SocketAddr,
    routes: &[RouteRequest],
) -> Result<()> {
    for route in routes {
        let mut connection = JoinSet::new();
        let response = send_on_new_connection(
            address,
            route,
            ReaderHttpMode::Plain,
            false,
            &mut connection,
        )
        .await?;
        let (status, mut body) = (response.status().as_u16(), response.into_body());
        let mut first = None;
        while !route.is_watch
            && let Some(frame) = body.frame().await
        {
            first = first.or(frame.with_context(|| route.name.clone())?.into_data().ok());
        }
        let is_refusal = !route.must_succeed && (400..500).contains(&status) && status != 429;
        // A full node trims its history as claims go on.
        let is_compacted = route.is_watch && status == 410;
        ensure!(
            status < 300 || is_refusal || is_compacted,
            "{} alone got {status}: {first:?}",
            route.name
        );
    }
    Ok(())
}

/// Claims in the readers' tenant and in another, a list of the other tenant, and the probes. None may be refused.
async fn check_other_clients_served(
    connection: &mut Connection,
    counters: &ReaderStats,
) -> Result<()> {
    let claim = || Some(json!({"name": "during", "pool": "busy"}).to_string().into());
    for (method, path, body) in [
        (Method::POST, "/v1/tenants/t/claims", claim()),
        (Method::DELETE, "/v1/tenants/t/claims/during", None),
        (Method::POST, "/v1/tenants/other/claims", claim()),
        (Method::GET, "/v1/tenants/other/claims", None),
        (Method::DELETE, "/v1/tenants/other/claims/during", None),
        (Method::GET, "/readyz", None),
        (Method::GET, "/metrics", None),
    ] {
        let began = Instant::now();
        let reply = connection.send(method.clone(), path, body).await?;
        ensure!(
            reply.status < 300,
            "{method} {path} got {} {}",
            reply.status,
            reply.code()
        );
        counters
            .slowest_ms
            .fetch_max(began.elapsed().as_millis().try_into()?, Ordering::Relaxed);
    }
    counters.rounds.fetch_add(1, Ordering::Relaxed);
    Ok(())
}

struct RouteReader {
    address: SocketAddr,
    route: RouteRequest,
    protocol: ReaderHttpMode,
    is_slow: bool,
}

impl RouteReader {
    /// Repeats its request until it is aborted.
    async fn run(self, counters: Arc<ReaderStats>) -> Result<()> {
        let mut is_first = true;
        loop {
            let mut connection = JoinSet::new();
            let response = send_on_new_connection(
                self.address,
                &self.route,
                self.protocol,
                self.is_slow,
                &mut connection,
            )
            .await;
            let response = response.with_context(|| self.route.name.clone())?;
            counters.answered.fetch_add(
                usize::from(std::mem::take(&mut is_first)),
                Ordering::Relaxed,
            );
            let status = response.status().as_u16();
            match status {
                429 => {
                    ensure!(response.headers().contains_key("retry-after"));
                    counters.refused.fetch_add(1, Ordering::Relaxed)
                }
                500.. => bail!("{} got {status}", self.route.name),
                _ => counters.served.fetch_add(1, Ordering::Relaxed),
            };
            let mut body = response.into_body();
            while let Some(frame) = body.frame().await {
                let frame = frame.with_context(|| format!("{} broke off", self.route.name))?;
                if self.is_slow
                    && let Some(data) = frame.data_ref()
                {
                    sleep(
                        SECOND * u32::try_from(data.len())? / u32::from(SLOW_READ_BYTES_PER_SECOND),
                    )
                    .await;
                }
            }
            sleep(if self.is_slow || status == 429 {
                SECOND
            } else {
                SECOND / 20
            })
            .await;
        }
    }
}

/// Sends a request on a new connection, which `driver` keeps open.
async fn send_on_new_connection(
    address: SocketAddr,
    route: &RouteRequest,
    protocol: ReaderHttpMode,
    is_slow: bool,
    driver: &mut JoinSet<hyper::Result<()>>,
) -> Result<Response<Incoming>> {
    let socket = TcpSocket::new_v4()?;
    if is_slow {
        socket.set_recv_buffer_size(2 * u32::from(SLOW_READ_BYTES_PER_SECOND))?;
    }
    // A reset leaves no socket waiting, and frees the server's at once.
    socket.set_zero_linger()?;
    let stream = TokioIo::new(socket.connect(address).await?);
    let media_type = if route.method == Method::PATCH {
        "application/merge-patch+json"
    } else {
        "application/json"
    };
    let request = Request::builder()
        .method(&route.method)
        .header("content-type", media_type);
    let request = match protocol {
        ReaderHttpMode::Plain => request.uri(&route.path).header("host", "node"),
        ReaderHttpMode::Gzip => request
            .uri(&route.path)
            .header("host", "node")
            .header("accept-encoding", "gzip"),
        ReaderHttpMode::Http2 => request.uri(format!("http://node{}", route.path)),
    };
    let request = request.body(Full::new(route.body.clone()))?;
    let sending = async {
        if let ReaderHttpMode::Http2 = protocol {
            let mut builder = http2::Builder::new(TokioExecutor::new());
            builder.initial_stream_window_size(is_slow.then_some(65_535));
            let (mut sender, connection) = builder.handshake(stream).await?;
            driver.spawn(connection);
            sender.send_request(request).await
        } else {
            let mut builder = http1::Builder::new();
            builder.read_buf_exact_size(is_slow.then_some(SLOW_READ_BYTES_PER_SECOND.into()));
            let (mut sender, connection) = builder.handshake(stream).await?;
            driver.spawn(connection);
            sender.send_request(request).await
        }
    };
    Ok(timeout(WAIT_TIMEOUT, sending).await??)
}

impl fmt::Display for ReaderStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [served, refused, rounds, slowest] =
            [&self.served, &self.refused, &self.rounds, &self.slowest_ms]
                .map(|count| count.load(Ordering::Relaxed));
        write!(
            f,
            "{served} served, {refused} refused; {} claims, slowest other request {slowest} ms",
            2 * rounds
        )
    }
}
