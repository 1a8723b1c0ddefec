//! A benchmark workload that repeats the same GET request.

use std::net::SocketAddr;

use anyhow::Result;

use super::http::HttpConnection;
use super::{Endpoint, LoadClient, LoadTarget};

/// A GET that is answered with 200.
#[derive(Debug, Clone)]
pub(crate) struct RepeatedGetTarget {
    /// The connections are spread evenly over these.
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) path: String,
}

impl LoadTarget for RepeatedGetTarget {
    type TargetConnection = GetClient;

    async fn connect(&self, number: usize) -> Result<GetClient> {
        let endpoint = Endpoint::plain(self.addresses[number % self.addresses.len()]);
        Ok(GetClient {
            http: HttpConnection::open(&endpoint).await?,
            path: self.path.clone(),
        })
    }
}

/// A connection that repeats the GET.
#[derive(Debug)]
pub(crate) struct GetClient {
    http: HttpConnection,
    path: String,
}

impl LoadClient for GetClient {
    type Response = ();

    async fn request(&mut self) -> Result<()> {
        self.http
            .send("GET", &self.path, None)
            .await?
            .expect_status(200)
    }
}
