//! A benchmark workload that repeats the same GET request.

use std::net::SocketAddr;

use anyhow::Result;

use super::http::Http;
use super::{Client, Target};

/// A GET that is answered with 200.
#[derive(Debug, Clone)]
pub(crate) struct Fixed {
    /// Over which the connections are spread.
    pub(crate) addresses: Vec<SocketAddr>,
    pub(crate) path: String,
}

impl Target for Fixed {
    type Client = Asker;

    async fn connect(&self, number: usize) -> Result<Asker> {
        Ok(Asker {
            http: Http::open(self.addresses[number % self.addresses.len()]).await?,
            path: self.path.clone(),
        })
    }
}

/// One connection that asks.
#[derive(Debug)]
pub(crate) struct Asker {
    http: Http,
    path: String,
}

impl Client for Asker {
    type Told = ();

    async fn turn(&mut self) -> Result<()> {
        self.http.send("GET", &self.path, None).await?.expect(200)
    }
}
