//! A minimal HTTP client for outgoing requests, such as fetching a JWT issuer's keys. Each request has its own connection, a size
//! limit and a timeout.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use api::proxy::Proxy;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, HOST, LOCATION, USER_AGENT};
use hyper::{Method, Request, Response, StatusCode, Uri};
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::client::legacy::connect::proxy::Tunnel;
use hyper_util::client::proxy::matcher::Matcher;
use hyper_util::rt::TokioIo;
use rustls::pki_types::ServerName;
use serde_json::Value;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_util::either::Either;
use tower::ServiceExt;

use crate::text_file;
use crate::tls::{TlsError, client_config_with_ca};

const FETCH_RESPONSE_BYTES_MAX: usize = 1 << 20;
const FETCH_TIMEOUT: Duration = Duration::from_secs(10);
const REDIRECTS_MAX: usize = 5;

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum FetchError {
    /// The URL is not valid.
    #[error("{0} is not an http or https URL")]
    Address(String),
    /// The token file cannot be read.
    #[error("{}", text_file::describe_read_error(.0, .1))]
    Token(PathBuf, io::Error),
    /// The token file does not contain a token.
    #[error("{} does not contain a token: it must have one line without spaces", .0.display())]
    NoToken(PathBuf),
    /// The CA file cannot be used.
    #[error(transparent)]
    Authorities(TlsError),
    /// The connection or the TLS handshake failed.
    #[error("the connection failed")]
    Connection(#[source] io::Error),
    /// The proxy cannot be reached, or refuses the connection. The string is the proxy's URL, without credentials.
    #[error("the connection through the proxy {0} failed")]
    Proxy(String, #[source] Box<dyn std::error::Error + Send + Sync>),
    /// The request was interrupted.
    #[error("the request was interrupted")]
    Http(#[source] hyper::Error),
    /// The response was not 200.
    #[error("the response was {status}")]
    Status {
        /// The response's HTTP status.
        status: StatusCode,
        /// The URL that responded, if the client has a token but did not send it to that untrusted origin.
        token_not_sent_to: Option<String>,
    },
    /// The response redirects to a URL that does not use https.
    #[error("it redirects to {0:?}, which is not an https URL")]
    InsecureRedirect(String),
    /// There are too many redirects.
    #[error("it redirects more than {REDIRECTS_MAX} times")]
    TooManyRedirects,
    /// The body is incomplete or too long.
    #[error("the response was interrupted or is larger than 1 MiB")]
    Body(#[source] Box<dyn std::error::Error + Send + Sync>),
    /// No complete response arrived within `FETCH_TIMEOUT`.
    #[error("no response within {FETCH_TIMEOUT:?}")]
    Slow,
}

/// Scheme, host and port of an http or https URL (RFC 6454).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct UrlOrigin {
    is_https: bool,
    /// The host in lower case. An IPv6 address is in brackets.
    host: String,
    port: u16,
}

impl UrlOrigin {
    pub(crate) fn from_url(url: &str) -> Option<Self> {
        let uri: Uri = url.parse().ok()?;
        let (is_https, default_port) = match uri.scheme_str()? {
            "https" => (true, 443),
            "http" => (false, 80),
            _ => return None,
        };
        Some(Self {
            is_https,
            host: uri.host()?.to_ascii_lowercase(),
            port: uri.port_u16().unwrap_or(default_port),
        })
    }

    /// Whether this origin uses https or is on loopback, so that its responses are safe from tampering in transit.
    pub(crate) fn is_https_or_loopback(&self) -> bool {
        self.is_https || matches!(&*self.host, "127.0.0.1" | "[::1]" | "localhost")
    }

    fn scheme(&self) -> &'static str {
        if self.is_https { "https" } else { "http" }
    }
}

impl fmt::Display for UrlOrigin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}://{}:{}", self.scheme(), self.host, self.port)
    }
}

/// Resolves the `Location` header of a response from `url` to an absolute URL. Returns `None` if the target is invalid
/// or would not be safe from tampering.
fn redirect_target(url: &str, location: &str) -> Option<String> {
    let from = UrlOrigin::from_url(url)?;
    let location = location.split('#').next()?;
    let target = if location.starts_with("//") {
        format!("{}:{location}", from.scheme())
    } else if location.starts_with('/') {
        format!("{from}{location}")
    } else if location.split(['/', '?']).next()?.contains(':') {
        location.to_owned()
    } else {
        let uri: Uri = url.parse().ok()?;
        let (directory, _) = uri.path().rsplit_once('/')?;
        format!("{from}{directory}/{location}")
    };
    let to = UrlOrigin::from_url(&target)?;
    (to.is_https || (!from.is_https && to.is_https_or_loopback())).then_some(target)
}

/// Reads a file that has one token or secret.
pub(crate) fn read_secret_file(path: &Path) -> Result<String, FetchError> {
    let text = text_file::read_text(path);
    let text = text.map_err(|error| FetchError::Token(path.to_owned(), error))?;
    let token = text.trim();
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(FetchError::NoToken(path.to_owned()));
    }
    Ok(token.to_owned())
}

/// The HTTP client.
pub(crate) struct HttpFetcher {
    tls: Arc<rustls::ClientConfig>,
    token: Option<String>,
    proxy: Proxy,
}

impl fmt::Debug for HttpFetcher {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpFetcher").finish_non_exhaustive()
    }
}

impl HttpFetcher {
    /// A client that trusts a given CA, or else the system's roots, and sends the token from a file.
    pub(crate) fn new(authority: Option<&Path>, token: Option<&Path>) -> Result<Self, FetchError> {
        Ok(Self {
            tls: client_config_with_ca(authority).map_err(FetchError::Authorities)?,
            token: token.map(read_secret_file).transpose()?,
            proxy: Proxy::default(),
        })
    }

    /// Creates a client with the given TLS configuration and no token.
    pub(crate) fn with_tls_config(tls: Arc<rustls::ClientConfig>) -> Self {
        Self {
            tls,
            token: None,
            proxy: Proxy::default(),
        }
    }

    /// Makes this client use `proxy` for https URLs. http URLs never use the proxy, because they are trusted only for
    /// being on this host.
    pub(crate) fn with_proxy(self, proxy: &Proxy) -> Self {
        Self {
            proxy: proxy.clone(),
            ..self
        }
    }

    pub(crate) fn has_proxy(&self) -> bool {
        self.proxy.https.is_some()
    }

    /// Fetches the document at `url`, following redirects to https. The token is sent only to the origin `trusted`.
    pub(crate) async fn get(
        &self,
        url: &str,
        trusted: Option<&UrlOrigin>,
    ) -> Result<Vec<u8>, FetchError> {
        let mut url = url.to_owned();
        for _ in 0..=REDIRECTS_MAX {
            let is_trusted = UrlOrigin::from_url(&url).as_ref() == trusted;
            let token = self.token.as_deref().filter(|_| is_trusted);
            let response = self
                .send(Method::GET, &url, bearer_header_value(token), None)
                .await?;
            let location = response.headers().get(LOCATION);
            match (response.status(), location) {
                (StatusCode::OK, _) => return Ok(response.body().to_vec()),
                (status, Some(location)) if status.is_redirection() => {
                    let location = String::from_utf8_lossy(location.as_bytes());
                    url = redirect_target(&url, &location)
                        .ok_or_else(|| FetchError::InsecureRedirect(location.into_owned()))?;
                }
                (status, _) => {
                    return Err(FetchError::Status {
                        status,
                        token_not_sent_to: (self.token.is_some() && !is_trusted).then_some(url),
                    });
                }
            }
        }
        Err(FetchError::TooManyRedirects)
    }

    /// Sends one request with the token, and returns the response whatever its status.
    pub(crate) async fn send_with_token(
        &self,
        method: Method,
        address: &str,
        body: Option<&Value>,
    ) -> Result<(StatusCode, Bytes), FetchError> {
        let body = body.map(|body| ("application/json", body.to_string()));
        let authorization = bearer_header_value(self.token.as_deref());
        let response = self.send(method, address, authorization, body).await?;
        Ok((response.status(), response.into_body()))
    }

    /// Sends one request, and returns the response whatever its status. `body` is a pair of media type and text.
    pub(crate) async fn send(
        &self,
        method: Method,
        address: &str,
        authorization: Option<String>,
        body: Option<(&'static str, String)>,
    ) -> Result<Response<Bytes>, FetchError> {
        let sending = self.send_without_timeout(method, address, authorization, body);
        let sent = timeout(FETCH_TIMEOUT, sending).await;
        sent.unwrap_or(Err(FetchError::Slow))
    }

    async fn send_without_timeout(
        &self,
        method: Method,
        address: &str,
        authorization: Option<String>,
        body: Option<(&'static str, String)>,
    ) -> Result<Response<Bytes>, FetchError> {
        let invalid = || FetchError::Address(address.to_owned());
        let uri: Uri = address.parse().map_err(|_| invalid())?;
        let origin = UrlOrigin::from_url(address).ok_or_else(invalid)?;
        let authority = uri.authority().ok_or_else(invalid)?;
        let host = origin.host.trim_matches(['[', ']']);
        let stream = self.connect(&uri, (host, origin.port)).await?;
        let stream = if origin.is_https {
            let name = ServerName::try_from(host.to_owned()).map_err(|_| invalid())?;
            let connecting = TlsConnector::from(Arc::clone(&self.tls)).connect(name, stream);
            Either::Left(connecting.await.map_err(FetchError::Connection)?)
        } else {
            Either::Right(stream)
        };
        let (mut sender, connection) = hyper::client::conn::http1::handshake(TokioIo::new(stream))
            .await
            .map_err(FetchError::Http)?;
        let mut request = Request::builder()
            .method(method)
            .uri(uri.path_and_query().map_or("/", |path| path.as_str()))
            .header(HOST, authority.as_str())
            .header(USER_AGENT, "ipamd");
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        if let Some((media_type, _)) = body {
            request = request.header(CONTENT_TYPE, media_type);
        }
        let body = body.map_or_default(|(_, text)| text);
        let request = request
            .body(Full::new(Bytes::from(body)))
            .map_err(|_| invalid())?;
        let exchange = async {
            let response = sender
                .send_request(request)
                .await
                .map_err(FetchError::Http)?;
            let (head, body) = response.into_parts();
            let body = Limited::new(body, FETCH_RESPONSE_BYTES_MAX).collect().await;
            let body = body.map_err(FetchError::Body)?.to_bytes();
            Ok(Response::from_parts(head, body))
        };
        // Poll the connection, which makes no progress otherwise, but ignore its result: a server or proxy may close
        // the connection abruptly after a complete response.
        let driving = async {
            connection.await.ok();
            std::future::pending().await
        };
        tokio::select! {
            answered = exchange => answered,
            never = driving => never,
        }
    }

    /// Connects to the host and port of `uri`. With a proxy, the connection is a tunnel, so TLS still ends at that
    /// host.
    async fn connect(&self, uri: &Uri, address: (&str, u16)) -> Result<TcpStream, FetchError> {
        let proxy = self.proxy.https.as_ref().and_then(|url| {
            let matcher = Matcher::builder()
                .https(url)
                .no(self.proxy.exceptions_for(uri));
            // `build_lossy` ignores an invalid proxy URL, but `Proxy` has already validated the URL.
            matcher.build_lossy().intercept(uri)
        });
        let Some(proxy) = proxy else {
            let stream = TcpStream::connect(address).await;
            return stream.map_err(FetchError::Connection);
        };
        let mut tunnel = Tunnel::new(proxy.uri().clone(), HttpConnector::new());
        if let Some(credentials) = proxy.basic_auth() {
            tunnel = tunnel.with_auth(credentials.clone());
        }
        match tunnel.oneshot(uri.clone()).await {
            Ok(stream) => Ok(stream.into_inner()),
            Err(error) => Err(FetchError::Proxy(proxy.uri().to_string(), error.into())),
        }
    }
}

fn bearer_header_value(token: Option<&str>) -> Option<String> {
    token.map(|token| format!("Bearer {token}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redirect_is_followed_unless_it_leaves_https() {
        let from = "https://a.example/x/y?z";
        for (location, expected) in [
            ("https://b.example/k#f", Some("https://b.example/k")),
            ("//b.example/k", Some("https://b.example/k")),
            ("/k?a=b:c", Some("https://a.example:443/k?a=b:c")),
            ("k", Some("https://a.example:443/x/k")),
            ("http://a.example/k", None),
            ("http://127.0.0.1/k", None),
            ("file:///k", None),
        ] {
            assert_eq!(redirect_target(from, location).as_deref(), expected);
        }
        assert!(redirect_target("http://localhost:1/", "/k").is_some());
        assert!(redirect_target("http://localhost:1/", "http://a.example/").is_none());
    }
}
