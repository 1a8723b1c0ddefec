//! What ipamd has recorded for this cluster: its pools and claims, and the state of a recovery.

use std::collections::BTreeSet;

use anyhow::{Context, Result, ensure};
use api::Problem;
use api::node_cidrs::node_cidr_cluster;
use api::problem::Code;
use api::scalar::Time;
use api::views::{Claim, Pool, TenantRecovery};
use client::{Client, Filter};
use ipam_types::command::Manager;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;

use super::cluster::Cluster;
use super::comparison::{Claims, NodeClaim};
use crate::ipamd::{ignore_error_code, list_claims};

/// The number of requests for Nodes that are in flight at once.
pub(super) const REQUESTS_IN_FLIGHT_MAX: usize = 16;
/// A block with fewer host bits has no address for a pod besides its gateway.
const HOST_BITS_MIN: u8 = 2;

/// A client that acts for this cluster.
#[derive(Clone, Copy)]
pub(super) struct ClusterClient<'a> {
    pub(super) client: &'a Client,
    pub(super) tenant: &'a Name,
    pub(super) cluster: &'a Cluster,
}

#[derive(Debug)]
pub(super) struct Records {
    pub(super) recovery: TenantRecovery,
    /// In the order of `--pools`, without the missing ones.
    pub(super) pools: Vec<Pool>,
    pub(super) missing_pools: Vec<Name>,
    pub(super) claims: Claims,
    /// The IDs of other clusters that have claims under this cluster's name.
    pub(super) other_cluster_ids: BTreeSet<String>,
    /// `claims` may lack one that ipamd still has.
    is_incomplete: bool,
}

/// How much has changed since the previous read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Change {
    Nothing,
    Allocations,
    /// A pool was edited, or ipamd has other data than before.
    Pools,
}

impl Records {
    /// Lists the claims only if a pool shows that they may differ from the `previous` ones.
    pub(super) async fn read(
        ipamd: ClusterClient<'_>,
        pool_names: &[Name],
        previous: Option<Self>,
    ) -> Result<(Self, Change)> {
        let ClusterClient { client, tenant, .. } = ipamd;
        let recovery = client.tenant_recovery_show(tenant).await;
        let recovery =
            recovery.with_context(|| format!("cannot read tenant {tenant} from ipamd"))?;
        ensure!(
            recovery.body.roll_call.is_some(),
            "node CIDRs need ipamd 0.5.0, after `ipamctl cluster upgrade`"
        );
        let mut records = Self {
            recovery: recovery.body,
            pools: Vec::new(),
            missing_pools: Vec::new(),
            claims: Claims::new(),
            other_cluster_ids: BTreeSet::new(),
            is_incomplete: false,
        };
        for name in pool_names {
            let pool = read_pool(ipamd, name).await;
            match pool.with_context(|| format!("cannot read pool {name} from ipamd"))? {
                Some(pool) => records.pools.push(pool),
                None => records.missing_pools.push(name.clone()),
            }
        }
        let change = previous
            .as_ref()
            .map_or(Change::Pools, |it| records.change_since(it));
        if let (Change::Nothing, Some(previous)) = (change, previous) {
            records.claims = previous.claims;
            records.other_cluster_ids = previous.other_cluster_ids;
        } else {
            let filter = Filter::new().by("ownerPrefix", ipamd.cluster.name.as_str());
            let claims = list_claims(client, tenant, filter, Some).await;
            for claim in claims.context("cannot list the claims in ipamd")? {
                records.add_listed_claim(ipamd.cluster, &claim);
            }
        }
        Ok((records, change))
    }

    pub(super) fn pool_containing(&self, block: Prefix) -> Option<&Pool> {
        let contains = |pool: &&Pool| pool.allocated_cidrs().any(|cidr| cidr.contains(block));
        self.pools.iter().find(contains)
    }

    /// Adds a claim that ipamd has just returned for a Node.
    pub(super) fn add_claim(&mut self, node: &str, claim: &Claim) -> &mut NodeClaim {
        let block = claim.status.allocated_cidr.0;
        let claim = NodeClaim {
            node: node.to_owned(),
            name: claim.name.clone(),
            generation: claim.status.generation,
            block,
            is_unconfirmed: false,
        };
        let entry = self.claims.entry((node.to_owned(), block.family()));
        entry.insert_entry(claim).into_mut()
    }

    /// Leaves a claim out until the next read, whether or not it was released.
    pub(super) fn set_aside(&mut self, claim: NodeClaim) {
        self.claims.remove(&(claim.node, claim.block.family()));
        self.is_incomplete = true;
    }

    /// Why the pools cannot serve Nodes until an operator changes them.
    pub(super) fn pool_problems(&self, cluster: &Name) -> Vec<String> {
        let missing = self
            .missing_pools
            .iter()
            .map(|name| format!("pool {name} does not exist"));
        let unfit = self.pools.iter().enumerate().filter_map(|(index, pool)| {
            let problem = pool_problem(pool, &self.pools[..index], cluster)?;
            Some(format!("pool {} {problem}", pool.name))
        });
        missing.chain(unfit).collect()
    }

    fn change_since(&self, previous: &Self) -> Change {
        let settings = |records: &Self| -> (Option<u64>, Vec<(Time, u64)>) {
            let pools = records
                .pools
                .iter()
                .map(|it| (it.status.created_at, it.status.revision));
            (records.recovery.restore_revision, pools.collect())
        };
        let mut pairs = self.pools.iter().zip(&previous.pools);
        if settings(self) != settings(previous) {
            Change::Pools
        } else if previous.is_incomplete
            || pairs.any(|(new, old)| new.status.content_revision != old.status.content_revision)
        {
            Change::Allocations
        } else {
            Change::Nothing
        }
    }

    /// The name and the owner identify a Node's claim, because a recovery from a table restores no manager.
    fn add_listed_claim(&mut self, cluster: &Cluster, claim: &Claim) {
        let (block, owner) = (claim.status.allocated_cidr.0, claim.owner.as_ref());
        match cluster.node_of(owner) {
            Some(node) if claim.name.as_str() == cluster.claim_name(node, block.family()) => {
                let is_old = Some(claim.status.revision) < self.recovery.restore_revision;
                let is_closed = self.pool_containing(block).is_some_and(Pool::is_closed);
                self.add_claim(node, claim).is_unconfirmed = is_old && is_closed;
            }
            None if claim.manager() == Some(Manager::NodeCidrs) => {
                let id = owner.and_then(|owner| owner.as_str().rsplit('/').next());
                self.other_cluster_ids.extend(id.map(str::to_owned));
            }
            Some(_) | None => {}
        }
    }
}

/// An alias has only the addresses that its pool had, so one that stands for a single pool of this cluster is resolved.
async fn read_pool(ipamd: ClusterClient<'_>, name: &Name) -> Result<Option<Pool>> {
    let shown = ipamd.client.pool_show(ipamd.tenant, name).await;
    let Some(pool) = ignore_error_code(shown, Code::PoolNotFound)?.map(|it| it.body) else {
        return Ok(None);
    };
    if let [target] = &pool.status.alias_of[..] {
        let target = ipamd.client.pool_show(ipamd.tenant, target).await?.body;
        let user = node_cidr_cluster(target.manager(), target.owner.as_ref());
        if user == Some(ipamd.cluster.name.as_str()) {
            return Ok(Some(target));
        }
    }
    let name = name.clone();
    Ok(Some(Pool { name, ..pool }))
}

/// Separates a refusal that concerns one request from a failure that would also hit the next one.
pub(super) fn split_refusal<T>(
    result: Result<T, client::Error>,
) -> Result<Result<T, Box<Problem>>> {
    match result {
        Err(client::Error::Refused(problem))
            if !problem.retryable && problem.known_code() != Some(Code::Unauthenticated) =>
        {
            Ok(Err(problem))
        }
        result => Ok(Ok(result.context("cannot write to ipamd")?)),
    }
}

fn pool_problem(pool: &Pool, earlier: &[Pool], cluster: &Name) -> Option<String> {
    let (name, status) = (&pool.name, &pool.status);
    let remedy = |flags: &str| format!("run `ipamctl pool edit {name} {flags}`");
    let length = status.default_prefix_length;
    let user = node_cidr_cluster(pool.manager(), pool.owner.as_ref());
    if let Some(other) = user.filter(|it| *it != cluster.as_str()) {
        Some(format!("belongs to cluster {other}"))
    } else if let Some(other) = earlier.iter().find(|it| it.status.family == status.family) {
        Some(format!(
            "has the same address family as pool {}",
            other.name
        ))
    } else if length.is_none_or(|length| length > status.family.bits() - HOST_BITS_MIN) {
        let remedy = remedy("--default-length LENGTH");
        Some(format!(
            "has no default prefix length that leaves room for pods: {remedy}"
        ))
    } else if pool.grace_seconds.unwrap_or(0) == 0 {
        // It covers a release that races with the return of its Node.
        Some(format!("has no grace period: {}", remedy("--grace 1h")))
    } else if pool.max_ttl_seconds.is_some() {
        let remedy = remedy("--max-ttl none");
        Some(format!(
            "has leases, which would expire under running Nodes: {remedy}"
        ))
    } else {
        None
    }
}
