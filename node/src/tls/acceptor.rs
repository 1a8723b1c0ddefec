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
const TLS_HANDSHAKE_BYTE: u8 = 22;

/// An accepted connection, with TLS or in plaintext.
pub type Connection = Either<TlsStream<TcpStream>, TcpStream>;

/// Accepts the connections of a port.
#[derive(Debug, Clone)]
pub struct Acceptor {
    keys: Arc<Keys>,
    allows_plaintext: bool,
}

/// Why a connection was not accepted.
#[derive(Debug)]
pub enum Refused {
    /// The client sent plaintext, which this port does not allow. The stream's data is still unread.
    Plain(TcpStream),
    /// The handshake failed, or the connection did.
    Failed(io::Error),
}

impl Acceptor {
    /// Creates an acceptor with these certificates. With `allows_plaintext`, which is for a migration to TLS, it also
    /// accepts connections without TLS.
    pub fn new(keys: Arc<Keys>, allows_plaintext: bool) -> Self {
        Self {
            keys,
            allows_plaintext,
        }
    }

    /// The certificates.
    pub(crate) fn keys(&self) -> &Arc<Keys> {
        &self.keys
    }

    pub(crate) fn allows_plaintext(&self) -> bool {
        self.allows_plaintext
    }

    /// Performs the TLS handshake on an incoming connection, or accepts plaintext if that is allowed. The caller must
    /// add a timeout.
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
        if first != [TLS_HANDSHAKE_BYTE] {
            metrics::count_plaintext_connection(port);
            return if self.allows_plaintext {
                Ok(Either::Right(stream))
            } else {
                Err(Refused::Plain(stream))
            };
        }
        let accepted = TlsAcceptor::from(self.keys.server_config())
            .accept(stream)
            .await;
        accepted.map(Either::Left).map_err(|error| {
            metrics::count_failed_handshake(port);
            Refused::Failed(match api::pem::explain(&error.to_string()) {
                Some(explanation) => io::Error::new(error.kind(), explanation),
                None => error,
            })
        })
    }
}

/// The certificate that the other side presented.
pub(crate) fn peer_certificate(connection: &Connection) -> Option<Certificate> {
    let Either::Left(stream) = connection else {
        return None;
    };
    let (_, session) = stream.get_ref();
    Certificate::from_chain(session.peer_certificates()?)
}
