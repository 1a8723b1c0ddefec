//! Outgoing requests, such as fetching a JWT issuer's keys. Each request has a size limit and a timeout.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};

use api::proxy::Proxy;
use http_body_util::{BodyExt, Limited};
use hyper::body::Bytes;
use hyper::header::{AUTHORIZATION, CONTENT_TYPE, LOCATION};
use hyper::{Method, Response, StatusCode};
use reqwest::redirect::Policy;
use reqwest::{NoProxy, Url};
use serde_json::Value;

use crate::text_file;
use crate::tls::{TlsError, client_config_with_ca, select_crypto_provider};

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
    /// The connection, the proxy or the TLS handshake failed.
    #[error("the connection failed")]
    Connection(#[source] reqwest::Error),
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
    /// No response arrived within `FETCH_TIMEOUT`.
    #[error("no response within {FETCH_TIMEOUT:?}")]
    Slow,
}

impl From<reqwest::Error> for FetchError {
    fn from(error: reqwest::Error) -> Self {
        if error.is_timeout() {
            Self::Slow
        } else {
            Self::Connection(error.without_url())
        }
    }
}

/// The scheme, host and port of an http or https URL, as in `https://example.org:8443`.
pub(crate) fn origin_of(url: &str) -> Option<String> {
    Some(parse_url(url).ok()?.origin().ascii_serialization())
}

/// Whether `url` uses https or is on loopback, so that its responses are safe from tampering in transit.
pub(crate) fn is_https_or_loopback(url: &str) -> bool {
    parse_url(url).is_ok_and(|url| {
        url.scheme() == "https"
            || matches!(url.host_str(), Some("127.0.0.1" | "[::1]" | "localhost"))
    })
}

fn parse_url(text: &str) -> Result<Url, FetchError> {
    let url = Url::parse(text).ok();
    url.filter(|url| matches!(url.scheme(), "http" | "https"))
        .ok_or_else(|| FetchError::Address(text.to_owned()))
}

/// Resolves the `Location` header of a response from `url` to an absolute URL. Returns `None` if the target is invalid
/// or would not be safe from tampering.
fn redirect_target(url: &str, location: &str) -> Option<String> {
    let from = parse_url(url).ok()?;
    let to = from.join(location).ok()?;
    (to.scheme() == "https" || (from.scheme() == "http" && is_https_or_loopback(to.as_str())))
        .then(|| to.into())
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
    /// `None` if the server's certificate is not verified.
    tls: Option<Arc<rustls::ClientConfig>>,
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
            tls: Some(client_config_with_ca(authority).map_err(FetchError::Authorities)?),
            token: token.map(read_secret_file).transpose()?,
            proxy: Proxy::default(),
        })
    }

    /// A client that verifies no certificate and has no token. It is only for the health check of the local node, like a
    /// kubelet's probe.
    pub(crate) fn without_verification() -> Self {
        // reqwest builds this configuration itself, with the process's default provider.
        select_crypto_provider().install_default().ok();
        Self {
            tls: None,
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

    /// Fetches the document at `url`, following redirects to https. The token is sent only to the origin of the URL
    /// `trusted`.
    pub(crate) async fn get(&self, url: &str, trusted: &str) -> Result<Vec<u8>, FetchError> {
        let mut url = url.to_owned();
        // reqwest could follow the redirects, but could not add the token when one leads to the trusted origin.
        for _ in 0..=REDIRECTS_MAX {
            let is_trusted = origin_of(&url) == origin_of(trusted);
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
        let url = parse_url(address)?;
        let mut request = self.client_for(&url)?.request(method, url);
        if let Some(authorization) = authorization {
            request = request.header(AUTHORIZATION, authorization);
        }
        if let Some((media_type, text)) = body {
            request = request.header(CONTENT_TYPE, media_type).body(text);
        }
        let (head, body) = Response::from(request.send().await?).into_parts();
        let body = Limited::new(body, FETCH_RESPONSE_BYTES_MAX).collect().await;
        let body = body.map_err(FetchError::Body)?.to_bytes();
        Ok(Response::from_parts(head, body))
    }

    /// Each request has its own client, because the proxy's exceptions depend on the URL's port.
    fn client_for(&self, url: &Url) -> reqwest::Result<reqwest::Client> {
        let mut client = reqwest::Client::builder()
            .no_proxy()
            .redirect(Policy::none())
            .timeout(FETCH_TIMEOUT)
            .user_agent("ipamd");
        client = match &self.tls {
            Some(tls) => client.tls_backend_preconfigured(rustls::ClientConfig::clone(tls)),
            None => client.tls_danger_accept_invalid_certs(true),
        };
        if let Some(proxy) = &self.proxy.https {
            let uri = url.as_str().parse().unwrap_or_default();
            let exceptions = NoProxy::from_string(&self.proxy.exceptions_for(&uri));
            client = client.proxy(reqwest::Proxy::https(proxy)?.no_proxy(exceptions));
        }
        client.build()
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
            ("https://b.example/k#f", Some("https://b.example/k#f")),
            ("//b.example/k", Some("https://b.example/k")),
            ("/k?a=b:c", Some("https://a.example/k?a=b:c")),
            ("k", Some("https://a.example/x/k")),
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
