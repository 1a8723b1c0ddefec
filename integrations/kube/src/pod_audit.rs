//! Compares the Pod IPs in the API server with ipamd's claims. This covers the pods that no CNI agent reports: the pods
//! of a former CNI, and those on a host whose agent is silent.
//!
//! 1. It acts only on a difference that has lasted longer than an agent needs to remove it.
//! 2. It claims an unknown address for its pod, and releases only such claims, once the pod has lost the address.
//! 3. It opens a closed pool when every pod's address has a claim for that pod. A host that does not answer the roll
//!    call delays the opening, and prevents it if the host has pods and no other host knows their gateway.
//! 4. It does nothing during the recovery after a restore, which an operator ends.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Context, Result};
use api::fields::{Labels, NodeBlock};
use api::requests::ClaimCreate;
use api::views::{Claim, Pool, TenantRecovery};
use client::{Client, Filter};
use ipam_types::manager_keys::POD_IP_LABEL;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use tokio::time::Instant;

use crate::differences::DifferenceTracker;
use crate::ipamd::{self, POD_NETWORK_NAME};
use crate::kubernetes::{
    KubernetesClient, Node, Objects, Pod, PodAddress, Watched, record_warning,
};
use crate::log::{self, LoggedProblems};
use crate::pod_pool;

/// How long a difference between the Pod IPs and the claims must last before the audit acts on it. This lets the host's
/// agent act first, which compares its pods with ipamd once a minute.
const DIFFERENCE_GRACE_PERIOD: Duration = Duration::from_secs(75);
/// The minimum time for which the audit leaves a pool closed. The agents, which retry every ten seconds, need it to
/// claim addresses that the API server does not show yet.
const POOL_REOPEN_DELAY_MIN: Duration = Duration::from_secs(20);
const OPEN_POOL_AUDIT_INTERVAL: Duration = Duration::from_mins(1);

/// A pool of the pod network, and the prefix length of its hosts' blocks.
#[derive(Debug, Clone)]
pub(crate) struct AuditedPool {
    name: Name,
    block_length: u8,
}

/// What the audit reads from Kubernetes.
#[derive(Clone, Copy)]
pub(crate) struct AuditedCluster<'a> {
    pub(crate) kubernetes: &'a KubernetesClient,
    /// The Nodes that exist. A pod on any other Node counts as ended.
    pub(crate) nodes: &'a Objects<Node>,
    pub(crate) pods: &'a Watched<Pod>,
}

/// The audit of one pool.
#[derive(Debug)]
pub(crate) struct PodAudit {
    pool: AuditedPool,
    next_run_at: Instant,
    /// The pool's revision when its blocks last got the pool's subnet, which may have grown. 0 if that has yet to
    /// succeed.
    widened_revision: u64,
    closed_since: Option<Instant>,
    logged_wait_reasons: LoggedProblems,
    unclaimed: DifferenceTracker<PodAddress>,
    obsolete: DifferenceTracker<(Name, u64)>,
    /// The Pod IPs that could not be claimed, each as the name of the pod's Node and a message.
    pub(crate) conflicts: Vec<(String, String)>,
}

/// The fields of a claim that the audit compares with the Pod IPs.
#[derive(Debug)]
struct PodClaim {
    name: Name,
    generation: u64,
    /// The claim's address, and its pod's namespace and name. The pod's UID is not compared, because a static pod's UID
    /// differs between the kubelet and the API server.
    key: (IpAddr, String, String),
    is_adopted: bool,
}

impl AuditedPool {
    pub(crate) fn parse(text: &str) -> Result<Self> {
        let (name, length) = text.split_once('=').context("expected NAME=LENGTH")?;
        let (name, block_length) = (ipamd::parse_name(name)?, length.parse()?);
        Ok(Self { name, block_length })
    }
}

impl PodAudit {
    pub(crate) fn new(pool: AuditedPool) -> Self {
        Self {
            pool,
            next_run_at: Instant::now(),
            widened_revision: 0,
            closed_since: None,
            logged_wait_reasons: LoggedProblems::default(),
            unclaimed: DifferenceTracker::new(DIFFERENCE_GRACE_PERIOD),
            obsolete: DifferenceTracker::new(DIFFERENCE_GRACE_PERIOD),
            conflicts: Vec::new(),
        }
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.closed_since.is_some()
    }

    /// Compares the Pod IPs with the pool's claims, and corrects lasting differences. Does so on every call while the
    /// pool is closed, and otherwise at most once a minute.
    pub(crate) async fn run_if_due(
        &mut self,
        cluster: AuditedCluster<'_>,
        client: &Client,
        tenant: &Name,
        reports: &TenantRecovery,
        awaited: &BTreeSet<String>,
    ) -> Result<()> {
        let pool = client.pool_show(tenant, &self.pool.name).await?.body;
        if !pool.is_closed() && self.widened_revision != pool.status.revision {
            self.widened_revision = pool.status.revision;
            let widened = pod_pool::widen_node_block_subnets(client, tenant, &pool).await;
            if let Err(error) = widened {
                log::log_to_stderr(&format!(
                    "warning: cannot widen a block's subnet: {error:#}"
                ));
                self.widened_revision = 0;
            }
        }
        let now = Instant::now();
        self.closed_since = pool.is_closed().then(|| self.closed_since.unwrap_or(now));
        if !pool.is_closed() && now < self.next_run_at {
            return Ok(());
        }
        // For a closed pool, list the Pods with a consistent read, because the pool must not be opened on the basis of
        // a watch that lags.
        let pods = if pool.is_closed() {
            cluster.pods.listed().await?
        } else {
            cluster.pods.current().await?
        };
        let mut pods: Vec<PodAddress> = pods.values().flat_map(Pod::addresses).collect();
        pods.retain(|pod| is_in_pool(&pool, pod.address) && cluster.nodes.contains_key(&pod.node));
        let mut gateways = reports.hosts.iter().flat_map(|host| &host.details.gateways);
        let is_gateway_known = gateways.any(|one| one.pool == pool.name)
            || pods.iter().all(|pod| !awaited.contains(&pod.node));
        let delay = if awaited.is_empty() {
            POOL_REOPEN_DELAY_MIN
        } else {
            DIFFERENCE_GRACE_PERIOD
        };
        let claims = ipamd::list_claims(client, tenant, Filter::new(), |claim| {
            PodClaim::from_claim_if_in_pool(claim, &pool)
        });
        let (unheld, obsolete) = diff_pods_and_claims(pods, &claims.await?);
        // Schedule the next audit at least 20 times as far ahead as this one took, because listing the Pods and claims
        // of a large cluster is expensive.
        self.next_run_at = now + OPEN_POOL_AUDIT_INTERVAL.max(now.elapsed() * 20);

        for (name, generation) in self.obsolete.persistent_differences(obsolete, now) {
            client.claim_release(tenant, &name, generation).await?;
            log::log_to_stderr(&format!(
                "released {name}: its pod no longer has the address"
            ));
        }
        let is_complete = unheld.is_empty() && is_gateway_known;
        let hosts: BTreeSet<&str> = unheld.iter().map(|pod| pod.node.as_str()).collect();
        let waiting = hosts.iter().filter(|_| pool.is_closed()).map(|host| {
            format!(
                "pool {} is closed until the addresses of the pods on {host} are held",
                pool.name
            )
        });
        self.logged_wait_reasons.replace_and_return_new(waiting);
        let unheld = self.unclaimed.persistent_differences(unheld, now);
        self.claim_pod_addresses(cluster.kubernetes, client, tenant, &unheld)
            .await?;
        if is_complete && self.closed_since.is_some_and(|at| now - at >= delay) {
            client.pool_open(tenant, &pool.name).await?;
            self.closed_since = None;
            let name = &pool.name;
            log::log_to_stderr(&format!("opened pool {name}: all pods' addresses are held"));
        }
        Ok(())
    }

    async fn claim_pod_addresses(
        &mut self,
        kubernetes: &KubernetesClient,
        client: &Client,
        tenant: &Name,
        pods: &[PodAddress],
    ) -> Result<()> {
        let (mut conflicts, mut counts) = (Vec::new(), BTreeMap::<&str, usize>::new());
        for pod in pods {
            match self.claim_pod_address(client, tenant, pod).await {
                Ok(()) => *counts.entry(&pod.node).or_default() += 1,
                Err(client::Error::Refused(problem)) if !problem.retryable => {
                    let (address, namespace, name) = (pod.address, &pod.namespace, &pod.pod);
                    let message = format!("{address} of pod {namespace}/{name}: {problem}");
                    conflicts.push((pod.node.clone(), message));
                }
                Err(error) => return Err(error.into()),
            }
        }
        self.conflicts = conflicts;
        for (node, count) in counts {
            let message = format!(
                "the agent on {node} is silent about {count} of its pods' addresses, so they were claimed from the API server's Pod IPs"
            );
            log::log_to_stderr(&format!("warning: {message}"));
            record_warning(kubernetes, &node.to_owned(), "AgentSilent", &message).await;
        }
        Ok(())
    }

    async fn claim_pod_address(
        &self,
        client: &Client,
        tenant: &Name,
        pod: &PodAddress,
    ) -> Result<(), client::Error> {
        let family = if pod.address.is_ipv4() { 4 } else { 6 };
        let mut claim = ClaimCreate {
            name: Some(format!("pod.{}.{family}", pod.uid)),
            // Start the owner with `HOST/NETWORK`. The host's agent lists the claims with this prefix, and so finds
            // this claim if the agent comes back.
            owner: Some(format!("{}/{POD_NETWORK_NAME}/{}", pod.node, pod.uid)),
            labels: Labels::from([
                (POD_IP_LABEL, "true"),
                ("node", &pod.node),
                ("namespace", &pod.namespace),
                ("pod", &pod.pod),
            ]),
            cidr: Some(Prefix::single(pod.address).to_string()),
            recovery: true,
            node_block: Some(NodeBlock {
                parent: self.pool.name.as_str().into(),
                prefix_length: self.pool.block_length,
                blocks_max: 64,
                keep_empty_seconds: 300,
                owner: pod.node.clone(),
            }),
            ..ClaimCreate::default()
        };
        let problem = match client.claim_create(tenant, &claim).await {
            Err(client::Error::Refused(problem)) => problem,
            result => return result.map(drop),
        };
        // If the address lies in another host's block, claim it from that block. A former CNI may have divided the
        // range among the hosts differently.
        let held = problem.held();
        let block = held.filter(|held| held.cidr.0.contains_address(pod.address));
        let Some(block) = block.and_then(|held| held.child) else {
            return Err(client::Error::Refused(problem));
        };
        (claim.pool, claim.node_block) = (Some(block.as_str().into()), None);
        client.claim_create(tenant, &claim).await.map(drop)
    }
}

impl PodClaim {
    fn from_claim_if_in_pool(claim: Claim, pool: &Pool) -> Option<Self> {
        let (status, mut labels) = (claim.status, claim.labels.0);
        let address = status.allocated_cidr.0.first();
        if !is_in_pool(pool, address) {
            return None;
        }
        Some(Self {
            name: claim.name,
            generation: status.generation,
            key: (address, labels.remove("namespace")?, labels.remove("pod")?),
            is_adopted: labels.contains_key(POD_IP_LABEL),
        })
    }
}

fn is_in_pool(pool: &Pool, address: IpAddr) -> bool {
    let mut cidrs = pool.status.allocated_cidrs.iter();
    cidrs.any(|cidr| cidr.0.contains_address(address))
}

/// Returns the Pod IPs that have no claim for their pod, and the name and generation of each claim that the audit
/// created and whose pod no longer has the address.
fn diff_pods_and_claims(
    mut pods: Vec<PodAddress>,
    claims: &[PodClaim],
) -> (Vec<PodAddress>, Vec<(Name, u64)>) {
    let key = |pod: &PodAddress| (pod.address, pod.namespace.clone(), pod.pod.clone());
    let in_use: BTreeSet<_> = pods.iter().map(key).collect();
    let held: BTreeSet<_> = claims.iter().map(|claim| &claim.key).collect();
    pods.retain(|pod| !held.contains(&key(pod)));
    let is_obsolete = |claim: &&PodClaim| claim.is_adopted && !in_use.contains(&claim.key);
    let obsolete = claims.iter().filter(is_obsolete);
    let obsolete = obsolete.map(|claim| (claim.name.clone(), claim.generation));
    (pods, obsolete.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn audit_finds_unclaimed_pod_addresses_and_obsolete_adopted_claims() {
        let pod = |host, name: &str| PodAddress {
            address: IpAddr::from([10, 0, 0, host]),
            namespace: "ns".to_owned(),
            pod: name.to_owned(),
            uid: String::new(),
            node: String::new(),
        };
        let claim = |host, name: &str, is_adopted| PodClaim {
            name: Name::new(name).unwrap(),
            generation: 7,
            key: (pod(host, name).address, "ns".to_owned(), name.to_owned()),
            is_adopted,
        };
        let pods = vec![pod(1, "held"), pod(1, "twin"), pod(2, "moved")];
        let claims = [
            claim(1, "held", true),
            claim(3, "moved", true),
            claim(4, "starting", false),
        ];
        let (unheld, obsolete) = diff_pods_and_claims(pods, &claims);
        assert_eq!(unheld, [pod(1, "twin"), pod(2, "moved")]);
        assert_eq!(obsolete, [(Name::new("moved").unwrap(), 7)]);
    }
}
