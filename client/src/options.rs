//! The client's configuration options, such as timeouts and credentials.

use std::time::Duration;

/// The consistency level of reads.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Consistency {
    /// The read sees the responding node's own state, but never a revision older than the highest that this client has
    /// seen.
    #[default]
    Local,
    /// The read sees every write that was acknowledged before it began.
    Linearizable,
}

/// The client's configuration.
#[derive(Debug, Clone)]
pub struct Options {
    /// Base URLs, `http://host:port` or `https://host:port`; at least one. The client keeps using the first that responds.
    pub endpoints: Vec<String>,
    /// A bearer token.
    pub token: Option<String>,
    /// Timeout for a whole call, including retries.
    pub deadline: Duration,
    /// Timeout for one attempt, after which the next endpoint is tried. A write that is unsafe to retry gets the whole deadline.
    pub attempt_timeout: Duration,
    /// Timeout for establishing a connection.
    pub connect_timeout: Duration,
    /// The consistency level of reads.
    pub consistency: Consistency,
}

impl Options {
    /// The default options for these endpoints.
    pub fn new<T: Into<String>>(endpoints: impl IntoIterator<Item = T>) -> Self {
        Self {
            endpoints: endpoints.into_iter().map(Into::into).collect(),
            token: None,
            deadline: Duration::from_secs(15),
            attempt_timeout: Duration::from_secs(6),
            connect_timeout: Duration::from_secs(1),
            consistency: Consistency::Local,
        }
    }
}
