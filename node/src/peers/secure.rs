//! Mutual TLS for connections between nodes.
//!
//! Handshakes run concurrently, so that a slow peer does not block the others.

use std::future::pending;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::ServerName;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::connection::{PeerWithoutTls, read_single_frame_message, write_handshake_message};
use super::frame::{FrameKind, framed_connection};
use super::handshake::Refusal;
use super::net::{BoxStream, Listener, Net, NetFuture, Origin, TokioNet, tcp_connect};
use super::wire::HELLO_BYTES_MAX;
use crate::tls::{Acceptor, Connection, LogThrottle, Refused, host_of, peer_certificate};

/// How long a handshake may take.
const TLS_HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a plaintext peer may take to send its hello and get the refusal.
const PLAINTEXT_REFUSAL_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum handshakes at a time; more connections wait in the kernel's backlog.
const CONCURRENT_HANDSHAKES_MAX: usize = 64;

/// A `Net` that uses TCP with mutual TLS: both sides present a certificate.
#[derive(Debug, Clone)]
pub struct SecureNet(Acceptor);

impl SecureNet {
    /// A network whose connections use the acceptor's TLS configuration.
    pub fn new(acceptor: Acceptor) -> Self {
        Self(acceptor)
    }
}

impl Net for SecureNet {
    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, BoxStream> {
        Box::pin(async move {
            match connect_tls(&self.0, address).await {
                // A peer without certificates closes the connection, or answers with something other than TLS. Fall
                // back to plaintext if that is allowed.
                Err(error) if self.0.allows_plaintext() && is_plaintext_peer(&error) => {
                    TokioNet.connect(address).await
                }
                Err(error) if is_plaintext_peer(&error) => Err(io::Error::other(PeerWithoutTls)),
                connected => connected,
            }
        })
    }

    fn connect_in_plaintext<'a>(&'a self, address: &'a str) -> NetFuture<'a, BoxStream> {
        TokioNet.connect(address)
    }

    fn listen<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>> {
        Box::pin(async move {
            let listener = TlsPeerListener {
                tcp: TcpListener::bind(address).await?,
                acceptor: self.0.clone(),
                handshakes: JoinSet::new(),
                refused: Arc::default(),
            };
            Ok(Box::new(listener) as Box<dyn Listener>)
        })
    }
}

async fn connect_tls(acceptor: &Acceptor, address: &str) -> io::Result<BoxStream> {
    let host = ServerName::try_from(host_of(address).to_owned());
    let host = host.map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
    let keys = acceptor
        .keys()
        .client_config()
        .ok_or(io::ErrorKind::Unsupported)?;
    let stream = tcp_connect(address).await?;
    let stream = TlsConnector::from(keys).connect(host, stream).await?;
    Ok(Box::new(stream))
}

fn is_plaintext_peer(error: &io::Error) -> bool {
    let is_refusal = error
        .get_ref()
        .and_then(|error| error.downcast_ref::<rustls::Error>())
        .is_some_and(|error| !matches!(error, rustls::Error::InvalidMessage(_)));
    let ended = [
        io::ErrorKind::UnexpectedEof,
        io::ErrorKind::ConnectionReset,
        io::ErrorKind::BrokenPipe,
        io::ErrorKind::InvalidData,
    ];
    !is_refusal && ended.contains(&error.kind())
}

struct TlsPeerListener {
    tcp: TcpListener,
    acceptor: Acceptor,
    handshakes: JoinSet<Option<(Connection, String)>>,
    refused: Arc<LogThrottle>,
}

impl std::fmt::Debug for TlsPeerListener {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TlsPeerListener")
            .field("tcp", &self.tcp)
            .finish_non_exhaustive()
    }
}

impl Listener for TlsPeerListener {
    fn accept(&mut self) -> NetFuture<'_, (BoxStream, Origin)> {
        Box::pin(async move {
            loop {
                let has_room = self.handshakes.len() < CONCURRENT_HANDSHAKES_MAX;
                let arriving = async {
                    if has_room {
                        self.tcp.accept().await
                    } else {
                        pending().await
                    }
                };
                tokio::select! {
                    Some(ended) = self.handshakes.join_next() => if let Ok(Some((connection, address))) = ended {
                        let certificate = peer_certificate(&connection);
                        return Ok((Box::new(connection) as BoxStream, Origin { address, certificate }));
                    },
                    arrived = arriving => {
                        let (stream, from) = arrived?;
                        stream.set_nodelay(true)?;
                        let opening = accept_tls_or_plaintext(self.acceptor.clone(), stream, from.to_string(), Arc::clone(&self.refused));
                        self.handshakes.spawn(opening);
                    }
                }
            }
        })
    }

    fn local_address(&self) -> io::Result<String> {
        Ok(self.tcp.local_addr()?.to_string())
    }
}

/// Performs the TLS handshake on an incoming connection, or accepts plaintext if that is allowed. Returns the
/// connection and the peer's address, or `None` if the peer was refused.
async fn accept_tls_or_plaintext(
    acceptor: Acceptor,
    stream: TcpStream,
    from: String,
    refused: Arc<LogThrottle>,
) -> Option<(Connection, String)> {
    let reason = match timeout(TLS_HANDSHAKE_TIMEOUT, acceptor.open(stream)).await {
        Ok(Ok(connection)) => return Some((connection, from)),
        Ok(Err(Refused::Plain(stream))) => {
            // Ignore a failure to send the refusal, because the connection is closed in any case.
            drop(timeout(PLAINTEXT_REFUSAL_TIMEOUT, refuse_plaintext(stream)).await);
            "it does not use TLS".to_owned()
        }
        Ok(Err(Refused::Failed(error))) => error.to_string(),
        Err(_) => "the TLS handshake timed out".to_owned(),
    };
    if refused.should_log() {
        tracing::warn!(%from, reason, "a peer was refused");
    }
    None
}

/// Answers a plaintext hello with the reason for its refusal, which the peer shows to its operator.
async fn refuse_plaintext(stream: TcpStream) -> io::Result<()> {
    let mut frames = framed_connection(Box::new(stream));
    // Accept only a small frame, because the peer is not authenticated, and a hello needs no more.
    frames.codec_mut().set_max_frame_length(HELLO_BYTES_MAX);
    // Read the hello before replying. Closing a socket with unread data would reset the connection and discard the
    // reply.
    read_single_frame_message(&mut frames).await?;
    write_handshake_message(&mut frames, FrameKind::Refused, &Refusal::TlsRequired).await
}
