//! A benchmark workload of single-address claims, spread over the nodes and pools of an ipamd cluster.

use std::io::Write;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::atomic::{AtomicU32, Ordering};

use anyhow::{Context, Result};
use cluster_tests::TestCluster;
use cluster_tests::tenant::Tenant;

use super::http::{Answer, Http, Shown};
use super::{Client, Target};

/// Where claims go.
#[derive(Debug)]
pub(crate) struct Claims {
    /// The nodes, over which the connections are spread.
    addresses: Vec<SocketAddr>,
    path: String,
    /// The pools, over which the connections are spread.
    pools: Vec<String>,
    shown: Shown,
    api: Api,
}

/// The API through which claims are created.
#[derive(Debug, Clone, Copy)]
enum Api {
    Own,
    Kubernetes,
}

/// Loads so far: the names of each begin with another number, so that none repeats a claim of an earlier one.
static LOADS: AtomicU32 = AtomicU32::new(0);

/// What the answer to a claim told.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claimed {
    pub(crate) address: Ipv4Addr,
    /// The revision that it made.
    pub(crate) revision: u64,
}

impl Claims {
    pub(crate) fn new(cluster: &TestCluster, tenant: &Tenant, pools: &[&str]) -> Self {
        Self {
            addresses: cluster.addresses(),
            path: tenant.path("claims"),
            pools: pools.iter().map(|pool| (*pool).to_owned()).collect(),
            shown: Shown::default(),
            api: Api::Own,
        }
    }

    /// The same as `IPClaim` objects of that tenant.
    pub(crate) fn through_kubernetes(self, tenant: &str) -> Self {
        Self {
            path: format!(
                "/kube/{tenant}/apis/ipam.miloapis.com/v1alpha1/namespaces/bench/ipclaims"
            ),
            api: Api::Kubernetes,
            ..self
        }
    }

    /// The same by somebody.
    pub(crate) fn showing(self, shown: Shown) -> Self {
        Self { shown, ..self }
    }

    /// The same, over connections to these nodes alone.
    pub(crate) fn at(self, addresses: Vec<SocketAddr>) -> Self {
        Self { addresses, ..self }
    }
}

impl From<Claimed> for Ipv4Addr {
    fn from(claimed: Claimed) -> Self {
        claimed.address
    }
}

impl Target for Claims {
    type Client = Claimant;

    async fn connect(&self, number: usize) -> Result<Claimant> {
        let is_new = u32::from(number == 0);
        let load = LOADS.fetch_add(is_new, Ordering::Relaxed) + is_new;
        Ok(Claimant {
            http: Http::open_as(self.addresses[number % self.addresses.len()], &self.shown).await?,
            path: self.path.clone(),
            pool: self.pools[number % self.pools.len()].clone(),
            prefix: format!("l{load:03}-{number:04}"),
            api: self.api,
            claims: 0,
            body: Vec::with_capacity(128),
        })
    }
}

/// One connection that claims.
#[derive(Debug)]
pub(crate) struct Claimant {
    http: Http,
    path: String,
    pool: String,
    prefix: String,
    api: Api,
    claims: u64,
    body: Vec<u8>,
}

impl Claimant {
    /// Asks for an address, for another name than the last.
    pub(super) async fn claim(&mut self) -> Result<Answer<'_>> {
        self.claims += 1;
        self.body.clear();
        // A name of 24 bytes.
        let (prefix, number, pool) = (&self.prefix, self.claims, &self.pool);
        match self.api {
            Api::Own => write!(
                self.body,
                r#"{{"name":"{prefix}-{number:014}","pool":"{pool}"}}"#
            )?,
            Api::Kubernetes => write!(
                self.body,
                r#"{{"apiVersion":"ipam.miloapis.com/v1alpha1","kind":"IPClaim","metadata":{{"name":"{prefix}-{number:014}"}},"spec":{{"ipFamily":"IPv4","prefixLength":32,"poolRef":{{"name":"{pool}"}}}}}}"#
            )?,
        }
        self.http.send("POST", &self.path, Some(&self.body)).await
    }

    /// Asks for the release of what was claimed last.
    pub(super) async fn release(&mut self) -> Result<Answer<'_>> {
        let path = format!("{}/{}-{:014}", self.path, self.prefix, self.claims);
        self.http.send("DELETE", &path, None).await
    }
}

impl Client for Claimant {
    type Told = Claimed;

    async fn turn(&mut self) -> Result<Claimed> {
        let answer = self.claim().await?;
        answer.expect(201)?;
        Claimed::read(answer.body)
            .with_context(|| String::from_utf8_lossy(answer.body).into_owned())
    }
}

impl Claimed {
    /// From the view of a claim. Looked for in the text: a tree of it would cost more than all else in the generator.
    fn read(view: &[u8]) -> Option<Self> {
        let view = std::str::from_utf8(view).ok()?;
        let after = |mark: &str| view.split_once(mark).map(|(_, rest)| rest);
        let (address, _) = after(r#""allocatedCIDR":""#)?.split_once('/')?;
        let revision = after(r#""revision":"#).or_else(|| after(r#""resourceVersion":""#))?;
        let digits = revision.bytes().take_while(u8::is_ascii_digit).count();
        Some(Self {
            address: address.parse().ok()?,
            revision: revision[..digits].parse().ok()?,
        })
    }
}
