//! A typed client for ipamd's HTTP API.
//!
// Include docs/guides/rust.md. Cargo supplies the path, which differs in the published package.
#![doc = include_str!(concat!("../", env!("CARGO_PKG_README")))]

mod backup;
mod call;
mod endpoints;
mod error;
mod innermost;
mod operations;
mod options;
mod pager;
mod proxy;
mod request;
mod retry;
mod stream;
mod timeout_error;
mod tls;
mod watch;

use std::sync::Arc;
use std::time::Duration;

use call::SharedClientState;

pub use api::proxy::{InvalidProxy, Proxy};
pub use backup::Backup;
pub use error::{Error, InvalidOptions};
pub use innermost::innermost_pools;
pub use operations::FreeBlocks;
pub use options::{Consistency, Options};
pub use pager::{Filter, Pager};
pub use tls::Trust;
pub use watch::Watch;

/// A client of ipamd's HTTP API. Cloning it is cheap; clones share their connections and the highest revision seen.
#[derive(Debug, Clone)]
pub struct Client {
    shared: Arc<SharedClientState>,
    deadline: Duration,
    consistency: Consistency,
    dry_run: bool,
}

/// A successful response.
#[derive(Debug, Clone, PartialEq)]
pub struct Answer<T> {
    /// The HTTP status: 201 if an object was created, otherwise 200.
    pub status: u16,
    /// The revision of the state that the response shows, if the server reported one.
    pub revision: Option<u64>,
    /// The response body.
    pub body: T,
}

impl<T> Answer<T> {
    /// Whether the request created a new object.
    pub fn is_new(&self) -> bool {
        self.status == 201
    }
}

impl Client {
    /// Creates a client for the endpoints in `options`, without connecting yet.
    ///
    /// # Errors
    /// [`InvalidOptions`]: no endpoint, one that is not an `http://` or `https://` URL, a token that is invalid in an HTTP header,
    /// or a failure to initialize the HTTP client.
    pub fn new(options: &Options) -> Result<Self, InvalidOptions> {
        Self::trusting(options, &Trust::of_the_machine())
    }

    /// Like [`Client::new`], with the given TLS settings.
    ///
    /// # Errors
    /// As for [`Client::new`], and if no CA certificate could be loaded.
    pub fn trusting(options: &Options, trust: &Trust) -> Result<Self, InvalidOptions> {
        Self::through_proxy(options, trust, &Proxy::default())
    }

    /// Like [`Client::trusting`], through a proxy. The connect timeout then counts twice, once for each hop.
    ///
    /// # Errors
    /// As for [`Client::trusting`].
    pub fn through_proxy(
        options: &Options,
        trust: &Trust,
        proxy: &Proxy,
    ) -> Result<Self, InvalidOptions> {
        let (deadline, consistency) = (options.deadline, options.consistency);
        let shared = Arc::new(SharedClientState::new(options, trust, proxy)?);
        Ok(Self {
            shared,
            deadline,
            consistency,
            dry_run: false,
        })
    }

    /// The same client with another deadline for each call.
    #[must_use]
    pub fn with_deadline(&self, deadline: Duration) -> Self {
        Self {
            deadline,
            ..self.clone()
        }
    }

    /// The same client with another consistency level for reads.
    #[must_use]
    pub fn with_consistency(&self, consistency: Consistency) -> Self {
        Self {
            consistency,
            ..self.clone()
        }
    }

    /// The same client in dry-run mode: writes return their result but change nothing.
    #[must_use]
    pub fn with_dry_run(&self) -> Self {
        Self {
            dry_run: true,
            ..self.clone()
        }
    }

    /// The endpoint that last responded, or the first endpoint if none has. A short-lived program can save the endpoint
    /// and start there next time.
    pub fn endpoint_answering(&self) -> &str {
        self.shared.endpoint(self.shared.preferred_endpoint())
    }

    /// The highest revision in any response so far; 0 before the first.
    pub fn revision_seen(&self) -> u64 {
        self.shared.revision_seen()
    }
}
