//! Accepts an incoming connection: performs the TLS handshake, or allows plaintext if `--allow-plain` is set.

use std::io;
use std::sync::Arc;

use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

use super::certificate::Certificate;
use super::keys::Keys;
use crate::metrics::tls as metrics;

/// The first byte of a TLS connection: a handshake (RFC 8446 §5.1). Neither HTTP nor a peer's frame begins with it.
const HANDSHAKE: u8 = 22;

/// A connection that is open.
pub type Connection = Either<TlsStream<TcpStream>, TcpStream>;

/// Where connections of a port come in.
#[derive(Debug, Clone)]
pub struct Acceptor {
    keys: Arc<Keys>,
    lets_plain_in: bool,
}

/// Why a connection was not accepted.
#[derive(Debug)]
pub enum Refused {
    /// The client sent plaintext, which has not been read yet.
    Plain(TcpStream),
    /// The handshake failed, or the connection did.
    Failed(io::Error),
}

impl Acceptor {
    /// An acceptor with these certificates. During a migration to TLS it also accepts plaintext.
    pub fn new(keys: Arc<Keys>, lets_plain_in: bool) -> Self {
        Self {
            keys,
            lets_plain_in,
        }
    }

    /// The certificates.
    pub(crate) fn keys(&self) -> &Arc<Keys> {
        &self.keys
    }

    pub(crate) fn lets_plain_in(&self) -> bool {
        self.lets_plain_in
    }

    /// Opens a connection that has arrived; the caller bounds the time.
    ///
    /// # Errors
    /// [`Refused`].
    pub async fn open(&self, stream: TcpStream) -> Result<Connection, Refused> {
        let port = self.keys.port().name();
        let mut first = [0];
        let read = stream.peek(&mut first).await.map_err(Refused::Failed)?;
        if read == 0 {
            return Err(Refused::Failed(io::ErrorKind::UnexpectedEof.into()));
        }
        if first != [HANDSHAKE] {
            metrics::plain_connection(port);
            return if self.lets_plain_in {
                Ok(Either::Right(stream))
            } else {
                Err(Refused::Plain(stream))
            };
        }
        let accepted = TlsAcceptor::from(self.keys.server()).accept(stream).await;
        accepted.map(Either::Left).map_err(|error| {
            metrics::handshake_failed(port);
            Refused::Failed(match api::pem::explain(&error.to_string()) {
                Some(explanation) => io::Error::new(error.kind(), explanation),
                None => error,
            })
        })
    }
}

/// The certificate that the other side presented.
pub(crate) fn certificate_of(connection: &Connection) -> Option<Certificate> {
    let Either::Left(stream) = connection else {
        return None;
    };
    let (_, session) = stream.get_ref();
    Certificate::of(session.peer_certificates()?)
}
