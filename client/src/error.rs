//! The client's error types: why an API call failed, or why a client could not be created.

use api::Problem;
use thiserror::Error;

/// Why a call failed.
#[derive(Debug, Error)]
pub enum Error {
    /// A node returned an error. A retryable error is returned only if it was the last response before the deadline.
    #[error("{0}")]
    Refused(Box<Problem>),
    /// No endpoint could be reached before the deadline; nothing was changed.
    #[error("{} (last tried: {endpoint})", describe_connection_error(source))]
    Unreachable {
        /// The endpoint of the last attempt.
        endpoint: String,
        /// The connection error.
        source: reqwest::Error,
    },
    /// The write was sent, but its outcome is unknown: it may have been applied, or may still be.
    #[error(
        "the outcome of the write is unknown; it may still be applied (last tried: {endpoint})"
    )]
    OutcomeUnknown {
        /// The endpoint of the last attempt.
        endpoint: String,
        /// The node's error response, if there was one.
        problem: Option<Box<Problem>>,
        /// The connection error, if there was no response.
        source: Option<reqwest::Error>,
    },
    /// The response is not from ipamd, or is from a version that this client cannot parse.
    #[error(
        "{endpoint} returned status {status} with a body that is not an ipamd response: {reason}"
    )]
    Unexpected {
        /// The endpoint that sent the unexpected response.
        endpoint: String,
        /// The HTTP status.
        status: u16,
        /// The parse error.
        reason: String,
    },
    /// The request could not be encoded as JSON.
    #[error("the request could not be encoded as JSON")]
    Unwritable(#[source] serde_json::Error),
}

impl Error {
    /// The problem document that a node returned, if any.
    pub fn problem(&self) -> Option<&Problem> {
        match self {
            Self::Refused(problem) => Some(problem),
            Self::OutcomeUnknown { problem, .. } => problem.as_deref(),
            Self::Unreachable { .. } | Self::Unexpected { .. } | Self::Unwritable(_) => None,
        }
    }

    /// Whether the proxy could not be reached, or did not connect to an `https` endpoint.
    pub fn is_proxy_failure(&self) -> bool {
        matches!(self, Self::Unreachable { source, .. } if is_tunnel_error(source))
    }

    /// The error code in the problem document that a node returned, if any, such as `claim_not_found`.
    pub fn code(&self) -> Option<&str> {
        self.problem().map(|problem| problem.code.as_str())
    }
}

/// Why a client could not be created.
#[derive(Debug, Error)]
pub enum InvalidOptions {
    /// No endpoint was given.
    #[error("no endpoint was given")]
    NoEndpoint,
    /// An endpoint is not an `http://` or `https://` URL without a path.
    #[error("the endpoint {endpoint:?} is not of the form http://host:port or https://host:port")]
    Endpoint {
        /// The invalid endpoint, as the caller gave it.
        endpoint: String,
    },
    /// The token has characters that are invalid in an HTTP header.
    #[error("the token has characters other than printable ASCII")]
    Token,
    /// No CA certificate could be loaded.
    #[error(
        "the CA certificates are not in PEM format, which begins with `-----BEGIN CERTIFICATE-----`"
    )]
    Authorities,
    /// The HTTP client could not be initialized.
    #[error("the HTTP client could not be initialized")]
    Http(#[source] reqwest::Error),
}

/// Why an attempt brought no final answer.
#[derive(Debug)]
pub(crate) enum AttemptFailure {
    /// The node returned a retryable error.
    Problem(Box<Problem>),
    /// An intermediary, such as a proxy, returned an error.
    ProxyError(u16, String),
    /// The connection failed.
    Connection(reqwest::Error),
}

/// Returns the message for a failed connection. If a node's certificate was refused, the message says so, instead of
/// calling the node unreachable.
fn describe_connection_error(error: &(dyn std::error::Error + 'static)) -> String {
    let causes = std::iter::successors(Some(error), |cause| cause.source());
    let cause = causes.last().map_or_default(ToString::to_string);
    match api::pem::explain(&cause) {
        Some(explanation) => format!("the node's certificate was refused: {explanation}"),
        None if cause.contains("invalid peer certificate") => {
            "the node's certificate was refused".to_owned()
        }
        None if is_tunnel_error(error) => {
            "no endpoint could be reached through the proxy".to_owned()
        }
        None => "no endpoint could be reached before the deadline".to_owned(),
    }
}

/// Whether the error comes from opening a tunnel through a proxy. Compares the message, because the HTTP library does
/// not export the error's type.
fn is_tunnel_error(error: &(dyn std::error::Error + 'static)) -> bool {
    let mut causes = std::iter::successors(Some(error), |&cause| cause.source());
    causes.any(|cause| cause.to_string().starts_with("tunnel error"))
}

/// The error for a response that is not from this API.
pub(crate) fn unexpected_response_error(endpoint: &str, status: u16, reason: String) -> Error {
    Error::Unexpected {
        endpoint: endpoint.to_owned(),
        status,
        reason,
    }
}

/// The error for a write whose outcome is unknown.
pub(crate) fn unknown_outcome_error(endpoint: &str, cause: AttemptFailure) -> Error {
    let (problem, source) = match cause {
        AttemptFailure::Problem(problem) => (Some(problem), None),
        AttemptFailure::Connection(source) => (None, Some(source)),
        AttemptFailure::ProxyError(..) => (None, None),
    };
    Error::OutcomeUnknown {
        endpoint: endpoint.to_owned(),
        problem,
        source,
    }
}

/// The error at the deadline, for a request that was certainly not applied.
pub(crate) fn deadline_error(endpoint: &str, cause: AttemptFailure) -> Error {
    match cause {
        AttemptFailure::Problem(problem) => Error::Refused(problem),
        AttemptFailure::ProxyError(status, reason) => {
            unexpected_response_error(endpoint, status, reason)
        }
        AttemptFailure::Connection(source) => Error::Unreachable {
            endpoint: endpoint.to_owned(),
            source,
        },
    }
}
