//! A benchmark workload of single-address claims, spread over the nodes and pools of an ipamd cluster.

use std::fmt::Write as _;
use std::io::Write as _;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result};
use cluster_tests::TestCluster;
use cluster_tests::tenant::Tenant;

use super::http::HttpConnection;
use super::{Endpoint, LoadClient, LoadTarget};

/// The size of every claim's name, in bytes.
pub(crate) const CLAIM_NAME_SIZE: usize = 24;

/// The target of the claims.
#[derive(Debug)]
pub(crate) struct IpamdClaimTarget {
    /// The nodes, over which the connections are spread.
    endpoints: Vec<Endpoint>,
    path: String,
    /// The pools, over which the connections are spread.
    pools: Vec<String>,
}

/// The number of loads so far. It prefixes claim names, so that no load repeats an earlier claim.
static LOAD_RUN_COUNTER: AtomicU32 = AtomicU32::new(0);

impl IpamdClaimTarget {
    pub(crate) fn new(cluster: &TestCluster, tenant: &Tenant, pools: &[&str]) -> Self {
        let endpoints = cluster.addresses().into_iter().map(Endpoint::plain);
        Self::at(endpoints.collect(), tenant.path("claims"), pools)
    }

    /// Claims that are sent to `path` at these nodes.
    pub(crate) fn at(endpoints: Vec<Endpoint>, path: String, pools: &[&str]) -> Self {
        Self {
            endpoints,
            path,
            pools: pools.iter().map(|pool| (*pool).to_owned()).collect(),
        }
    }
}

impl LoadTarget for IpamdClaimTarget {
    type TargetConnection = ClaimClient;

    async fn connect(&self, number: usize) -> Result<ClaimClient> {
        let is_new = u32::from(number == 0);
        let load = LOAD_RUN_COUNTER.fetch_add(is_new, Ordering::Relaxed) + is_new;
        Ok(ClaimClient {
            http: HttpConnection::open(&self.endpoints[number % self.endpoints.len()]).await?,
            path: self.path.clone(),
            pool: self.pools[number % self.pools.len()].clone(),
            prefix: format!("l{load:03}-{number:04}"),
            claims: 0,
            name: String::with_capacity(CLAIM_NAME_SIZE),
            body: Vec::with_capacity(128),
        })
    }
}

/// One connection that claims.
#[derive(Debug)]
pub(crate) struct ClaimClient {
    http: HttpConnection,
    path: String,
    pool: String,
    prefix: String,
    claims: u64,
    /// The name of the latest claim.
    pub(crate) name: String,
    body: Vec<u8>,
}

impl LoadClient for ClaimClient {
    type Response = Ipv4Addr;

    async fn request(&mut self) -> Result<Ipv4Addr> {
        self.claims += 1;
        self.name.clear();
        write!(self.name, "{}-{:014}", self.prefix, self.claims)?;
        self.body.clear();
        let (name, pool) = (&self.name, &self.pool);
        write!(self.body, r#"{{"name":"{name}","pool":"{pool}"}}"#)?;
        let answer = self.http.send("POST", &self.path, Some(&self.body)).await?;
        answer.expect_status(201)?;
        extract_claim_address(answer.body)
            .with_context(|| String::from_utf8_lossy(answer.body).into_owned())
    }
}

/// Searches the text of a claim for its address. Parsing the JSON would be the generator's largest cost.
fn extract_claim_address(claim: &[u8]) -> Option<Ipv4Addr> {
    let claim = std::str::from_utf8(claim).ok()?;
    let (_, rest) = claim.split_once(r#""allocatedCIDR":""#)?;
    rest.split_once('/')?.0.parse().ok()
}
