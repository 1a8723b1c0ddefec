//! The HTTP client with which `ipamd dev` sets up its cluster.

use std::io;
use std::net::SocketAddr;

use hyper::body::Bytes;
use hyper::{Method, StatusCode};
use serde_json::Value;

use super::secrets::DevSecretsDirectory;
use crate::fetch::{FetchError, HttpFetcher};

/// Why an example tenant could not be created.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// A request got no response.
    #[error("POST {path} got no response")]
    Call {
        /// The request path.
        path: String,
        /// The cause.
        source: FetchError,
    },
    /// A request was refused.
    #[error("POST {path} was refused ({status}): {detail}")]
    Refused {
        /// The request path.
        path: String,
        /// The response status.
        status: StatusCode,
        /// The problem's `detail`.
        detail: String,
    },
    /// A token could not be saved.
    #[error("cannot write a token file")]
    Token(#[from] io::Error),
}

/// An HTTP client for the development cluster. With `--secure`, it uses the cluster's CA and admin token.
pub(super) struct DevClient {
    pub(super) fetcher: HttpFetcher,
    pub(super) secrets: Option<DevSecretsDirectory>,
}

impl DevClient {
    pub(super) fn new(secrets: Option<DevSecretsDirectory>) -> Result<Self, FetchError> {
        let authority = secrets
            .as_ref()
            .map(DevSecretsDirectory::ca_certificate_path);
        let token = secrets.as_ref().map(|secrets| secrets.token_path("admin"));
        Ok(Self {
            fetcher: HttpFetcher::new(authority.as_deref(), token.as_deref())?,
            secrets,
        })
    }

    /// The URL of an API path on a node.
    pub(super) fn url(&self, address: SocketAddr, path: &str) -> String {
        let scheme = if self.secrets.is_some() {
            "https"
        } else {
            "http"
        };
        format!("{scheme}://{address}{path}")
    }
}

/// Sends a POST request and returns the body of a successful response.
pub(super) async fn post_json(
    client: &DevClient,
    address: SocketAddr,
    path: String,
    body: Value,
) -> Result<Value, DemoError> {
    let url = client.url(address, &path);
    let answered = client
        .fetcher
        .send_with_token(Method::POST, &url, Some(&body))
        .await;
    let read = |body: Bytes| serde_json::from_slice(&body).unwrap_or(Value::Null);
    match answered.map(|(status, body)| (status, read(body))) {
        Ok((status, answer)) if status.is_success() => Ok(answer),
        Ok((status, answer)) => Err(DemoError::Refused {
            path,
            status,
            detail: json_to_text(&answer["detail"]),
        }),
        Err(source) => Err(DemoError::Call { path, source }),
    }
}

/// A JSON value as text; a string loses its quotes.
pub(super) fn json_to_text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}
