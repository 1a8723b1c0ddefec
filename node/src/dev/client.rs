//! How `ipamd dev` asks its nodes.

use std::io;
use std::net::SocketAddr;

use hyper::body::Bytes;
use hyper::{Method, StatusCode};
use serde_json::Value;

use super::secrets::Secrets;
use crate::fetch::{FetchError, Fetcher};

/// Why a tenant could not be filled.
#[derive(Debug, thiserror::Error)]
pub enum DemoError {
    /// A request had no answer.
    #[error("POST {path} had no answer")]
    Call {
        /// Of the request.
        path: String,
        /// What went wrong.
        source: FetchError,
    },
    /// A request was refused.
    #[error("POST {path} was refused ({status}): {detail}")]
    Refused {
        /// Of the request.
        path: String,
        /// Of the answer.
        status: StatusCode,
        /// The problem's.
        detail: String,
    },
    /// A token could not be kept.
    #[error("a token cannot be written")]
    Token(#[from] io::Error),
}

/// How the nodes are asked.
pub(super) struct DevClient {
    pub(super) fetcher: Fetcher,
    pub(super) secrets: Option<Secrets>,
}

impl DevClient {
    pub(super) fn of(secrets: Option<Secrets>) -> Result<Self, FetchError> {
        let authority = secrets.as_ref().map(Secrets::authority);
        let token = secrets.as_ref().map(|secrets| secrets.token("admin"));
        Ok(Self {
            fetcher: Fetcher::new(authority.as_deref(), token.as_deref())?,
            secrets,
        })
    }

    /// A path of a node's API.
    pub(super) fn url(&self, address: SocketAddr, path: &str) -> String {
        let scheme = if self.secrets.is_some() {
            "https"
        } else {
            "http"
        };
        format!("{scheme}://{address}{path}")
    }
}

/// Has something made; what is there already is answered as it is.
pub(super) async fn post(
    asking: &DevClient,
    address: SocketAddr,
    path: String,
    body: Value,
) -> Result<Value, DemoError> {
    let url = asking.url(address, &path);
    let answered = asking.fetcher.ask(Method::POST, &url, Some(&body)).await;
    let read = |body: Bytes| serde_json::from_slice(&body).unwrap_or(Value::Null);
    match answered.map(|(status, body)| (status, read(body))) {
        Ok((status, answer)) if status.is_success() => Ok(answer),
        Ok((status, answer)) => Err(DemoError::Refused {
            path,
            status,
            detail: text(&answer["detail"]),
        }),
        Err(source) => Err(DemoError::Call { path, source }),
    }
}

/// A value without its quotes.
pub(super) fn text(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}
