//! An HTTP request before it is sent, including whether it is safe to retry.

use bytes::Bytes;
use reqwest::Method;
use serde::Serialize;

use crate::Error;

/// Whether a request is safe to retry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum RetrySafety {
    /// The request changes nothing.
    Read,
    /// The request is a write that carries its own name or generation, so a retry has the same outcome.
    Repeatable,
    /// The request is a write that could do harm if it were applied twice.
    NotRepeatable,
}

/// A request without its endpoint.
#[derive(Debug, Clone)]
pub(crate) struct Request {
    pub(crate) method: Method,
    pub(crate) path: String,
    pub(crate) query: Vec<(&'static str, String)>,
    pub(crate) headers: Vec<(&'static str, u64)>,
    pub(crate) body: Option<Bytes>,
    pub(crate) safety: RetrySafety,
}

impl Request {
    pub(crate) fn get(path: String) -> Self {
        Self::new(Method::GET, path, RetrySafety::Read)
    }

    pub(crate) fn delete(path: String, safety: RetrySafety) -> Self {
        Self::new(Method::DELETE, path, safety)
    }

    pub(crate) fn post(path: String, safety: RetrySafety) -> Self {
        Self::new(Method::POST, path, safety)
    }

    /// Creates a `PATCH` request for a merge patch. The request is not safe to retry, because a retry could undo a
    /// concurrent edit.
    pub(crate) fn patch(path: String) -> Self {
        Self::new(Method::PATCH, path, RetrySafety::NotRepeatable)
    }

    fn new(method: Method, path: String, safety: RetrySafety) -> Self {
        Self {
            method,
            path,
            query: Vec::new(),
            headers: Vec::new(),
            body: None,
            safety,
        }
    }

    pub(crate) fn json<T: Serialize>(mut self, document: &T) -> Result<Self, Error> {
        self.body = Some(
            serde_json::to_vec(document)
                .map_err(Error::Unwritable)?
                .into(),
        );
        Ok(self)
    }

    /// Adds a query parameter if it has a value.
    pub(crate) fn query(mut self, name: &'static str, value: Option<impl ToString>) -> Self {
        if let Some(value) = value {
            self.query.push((name, value.to_string()));
        }
        self
    }

    /// Adds a header if it has a value.
    pub(crate) fn header(mut self, name: &'static str, value: Option<u64>) -> Self {
        if let Some(value) = value {
            self.headers.push((name, value));
        }
        self
    }

    /// Returns the URL's path and query string. Only the query is percent-encoded, since names and blocks need no
    /// encoding in a path.
    pub(crate) fn path_and_query(&self) -> String {
        if self.query.is_empty() {
            return self.path.clone();
        }
        let query = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(&self.query)
            .finish();
        format!("{}?{query}", self.path)
    }
}
