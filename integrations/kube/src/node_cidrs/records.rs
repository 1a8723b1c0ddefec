//! What ipamd has recorded for this cluster: its pools and claims, and the state of a recovery.

use std::collections::BTreeSet;

use anyhow::Result;
use api::node_cidrs::node_cidr_cluster;
use api::views::{Claim, Pool};
use ipam_types::command::Manager;
use ipam_types::name::Name;

use super::comparison::{Claims, NodeClaim};
use super::names::node_of;
use crate::reconcile::cluster::Cluster;
use crate::reconcile::pools::{Change, PoolRecords, lifecycle_problem};
use crate::reconcile::requests::ClusterClient;

/// The minimum number of host bits in a Node's pod CIDR. A smaller block has no address for a pod besides its gateway.
const HOST_BITS_MIN: u8 = 2;

#[derive(Debug)]
pub(super) struct Records {
    pub(super) pools: PoolRecords,
    pub(super) claims: Claims,
    /// The IDs of other clusters that have claims under this cluster's name.
    pub(super) other_cluster_ids: BTreeSet<String>,
    /// Whether `claims` may lack a claim that ipamd still has, so that the next round must list them again.
    is_incomplete: bool,
}

impl Records {
    /// Reads the pools and claims, and returns how much has changed since `previous`. Lists the claims only if they may
    /// differ from those in `previous`.
    pub(super) async fn read(
        ipamd: ClusterClient<'_>,
        pool_names: &[Name],
        previous: Option<Self>,
    ) -> Result<(Self, Change)> {
        let pools = PoolRecords::read(ipamd, pool_names).await?;
        let change = previous
            .as_ref()
            .map_or(Change::Pools, |it| pools.change_since(&it.pools));
        if let Some(previous) = previous.filter(|it| change == Change::Nothing && !it.is_incomplete)
        {
            return Ok((Self { pools, ..previous }, change));
        }
        let mut records = Self {
            pools,
            claims: Claims::new(),
            other_cluster_ids: BTreeSet::new(),
            is_incomplete: false,
        };
        for claim in ipamd.list_claims(Some).await? {
            records.add_listed_claim(ipamd.cluster, &claim);
        }
        Ok((records, change.max(Change::Allocations)))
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

    /// Removes a claim from these records, whether or not it was released, and makes the next round list the claims
    /// again.
    pub(super) fn set_aside(&mut self, claim: NodeClaim) {
        self.claims.remove(&(claim.node, claim.block.family()));
        self.is_incomplete = true;
    }

    /// Returns a message for each pool that is missing, or that cannot serve Nodes until an operator changes it.
    pub(super) fn pool_problems(&self, cluster: &Name, label_keys: &[String]) -> Vec<String> {
        let unfit = self
            .pools
            .found
            .iter()
            .enumerate()
            .filter_map(|(index, pool)| {
                let earlier = &self.pools.found[..index];
                let problem = pool_problem(pool, cluster)
                    .or_else(|| ambiguity_problem(pool, earlier, label_keys))?;
                Some(format!("pool {} {problem}", pool.name))
            });
        self.pools.describe_missing().chain(unfit).collect()
    }

    /// Adds a listed claim if it belongs to a Node of this cluster, or notes the ID of the other cluster that it
    /// belongs to. A Node's claim is recognized by its name and owner, because a claim that was recovered from a table
    /// has no manager.
    fn add_listed_claim(&mut self, cluster: &Cluster, claim: &Claim) {
        let (block, owner) = (claim.status.allocated_cidr.0, claim.owner.as_ref());
        match node_of(cluster, owner) {
            Some(node) if claim.name.as_str() == cluster.claim_name(node, block.family()) => {
                let is_old = Some(claim.status.revision) < self.pools.recovery.restore_revision;
                let is_closed = self.pools.containing(block).is_some_and(Pool::is_closed);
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

fn pool_problem(pool: &Pool, cluster: &Name) -> Option<String> {
    let (name, status) = (&pool.name, &pool.status);
    let length = status.default_prefix_length;
    let user = node_cidr_cluster(pool.manager(), pool.owner.as_ref());
    if let Some(other) = user.filter(|it| *it != cluster.as_str()) {
        Some(format!("belongs to cluster {other}"))
    } else if length.is_none_or(|length| length > status.family.bits() - HOST_BITS_MIN) {
        Some(format!(
            "has no default prefix length that leaves room for pods: run `ipamctl pool edit {name} --default-length LENGTH`"
        ))
    } else {
        lifecycle_problem(pool)
    }
}

/// Returns a problem if it is unclear which Nodes a pool is for, as when two pools overlap. `earlier` are the pools
/// before it in `--pools`.
fn ambiguity_problem(pool: &Pool, earlier: &[Pool], label_keys: &[String]) -> Option<String> {
    if label_keys.is_empty() {
        // Refuse a second pool of the same family without `--node-labels`. If the flag was merely forgotten, Nodes
        // would otherwise get the CIDRs of another rack.
        let other = earlier
            .iter()
            .find(|it| it.status.family == pool.status.family)?;
        return Some(format!(
            "has the same address family as pool {}, which needs nodeCidrs.nodeLabels (--node-labels)",
            other.name
        ));
    }
    if let parts @ [_, _, ..] = &pool.status.alias_of[..] {
        let parts: Vec<&str> = parts.iter().map(Name::as_str).collect();
        return Some(format!(
            "was split, and each part has its own labels: list {} in its place",
            parts.join(", ")
        ));
    }
    let overlaps = |other: &&Pool| {
        let mut cidrs = other.allocated_cidrs();
        cidrs.any(|cidr| pool.allocated_cidrs().any(|own| own.overlaps(cidr)))
    };
    let other = earlier.iter().find(overlaps)?;
    Some(format!(
        "overlaps pool {}: list only one of them",
        other.name
    ))
}
