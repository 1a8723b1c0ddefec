//! The network between nodes as a trait, so that the simulation can replace TCP.

use std::fmt;
use std::future::Future;
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::time::Duration;

use api::views::Member;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::tls::Certificate;

/// The boxed future of a network operation, which may borrow for `'a`.
pub type NetFuture<'a, T> = Pin<Box<dyn Future<Output = io::Result<T>> + Send + 'a>>;

/// A connection that carries bytes in both directions.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A boxed connection, such as TCP, TLS or a simulated stream.
pub type BoxStream = Box<dyn Stream>;

/// A way to reach other nodes and to be reached.
pub trait Net: fmt::Debug + Send + Sync {
    /// Connects to `HOST:PORT`. The caller must add a timeout.
    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, BoxStream>;

    /// Binds `HOST:PORT`.
    fn listen<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>>;

    /// Connects like [`Net::connect`], but never with TLS.
    fn connect_in_plaintext<'a>(&'a self, address: &'a str) -> NetFuture<'a, BoxStream> {
        self.connect(address)
    }
}

/// A bound address at which connections arrive.
pub trait Listener: fmt::Debug + Send + Sync {
    /// Accepts the next connection, and returns it with its origin. Dropping the future loses no connection.
    fn accept(&mut self) -> NetFuture<'_, (BoxStream, Origin)>;

    /// The address that was bound.
    fn local_address(&self) -> io::Result<String>;
}

/// Where a connection comes from.
#[derive(Debug, Clone)]
pub struct Origin {
    /// The address of the connecting peer.
    pub address: String,
    /// The peer's certificate, if TLS is enabled.
    pub certificate: Option<Certificate>,
}

impl Origin {
    /// An origin without a certificate.
    pub fn at(address: impl Into<String>) -> Self {
        Self {
            address: address.into(),
            certificate: None,
        }
    }
}

/// The timeout for resolving a peer's host name. It is shorter than the timeout for the whole connection, so that a
/// hanging resolver is reported as the cause.
const DNS_LOOKUP_TIMEOUT: Duration = Duration::from_millis(900);

/// Connects to `HOST:PORT`, with an error that distinguishes an unknown name from an unreachable host.
pub(super) async fn tcp_connect(address: &str) -> io::Result<TcpStream> {
    let found = timeout(DNS_LOOKUP_TIMEOUT, tokio::net::lookup_host(address)).await;
    let found = found.unwrap_or_else(|_| Err(io::Error::other("the lookup timed out")));
    let found = found
        .map_err(|error| io::Error::other(format!("{} ({error})", Member::NAME_UNRESOLVED)))?;
    let stream = TcpStream::connect(found.collect::<Vec<_>>().as_slice()).await?;
    stream.set_nodelay(true)?;
    Ok(stream)
}

/// The real network: Tokio's TCP, with Nagle's algorithm turned off.
#[derive(Debug, Clone, Copy, Default)]
pub struct TokioNet;

impl Net for TokioNet {
    fn connect<'a>(&'a self, address: &'a str) -> NetFuture<'a, BoxStream> {
        Box::pin(async move { Ok(Box::new(tcp_connect(address).await?) as BoxStream) })
    }

    fn listen<'a>(&'a self, address: &'a str) -> NetFuture<'a, Box<dyn Listener>> {
        Box::pin(async move {
            let listener = tokio::net::TcpListener::bind(address).await?;
            Ok(Box::new(TokioListener(listener)) as Box<dyn Listener>)
        })
    }
}

/// A `Listener` on a Tokio TCP socket.
#[derive(Debug)]
pub struct TokioListener(tokio::net::TcpListener);

impl TokioListener {
    /// Wraps a listener that the standard library bound, and registers it with the current Tokio runtime.
    pub fn from_std(listener: std::net::TcpListener) -> io::Result<TokioListener> {
        listener.set_nonblocking(true)?;
        Ok(TokioListener(tokio::net::TcpListener::from_std(listener)?))
    }

    /// The address that was bound.
    pub fn local_addr(&self) -> io::Result<SocketAddr> {
        self.0.local_addr()
    }
}

impl Listener for TokioListener {
    fn accept(&mut self) -> NetFuture<'_, (BoxStream, Origin)> {
        Box::pin(async move {
            let (stream, from) = self.0.accept().await?;
            stream.set_nodelay(true)?;
            Ok((Box::new(stream) as BoxStream, Origin::at(from.to_string())))
        })
    }

    fn local_address(&self) -> io::Result<String> {
        Ok(self.0.local_addr()?.to_string())
    }
}
