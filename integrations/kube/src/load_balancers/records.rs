//! The claims that ipamd has under this controller's name.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use anyhow::Result;
use api::fields::{Labels, PoolRef};
use api::requests::{ClaimCreate, ClaimRelease};
use api::views::Claim;
use ipam_types::command::Manager;
use ipam_types::name::Name;
use ipam_types::prefix::{Family, Prefix};

use super::refusal::Refusal;
use super::service::{Holder, Service};
use crate::reconcile::cluster::{Cluster, fit_name, name_other_cluster};
use crate::reconcile::requests::ClusterClient;

/// The label that lists the Services of several namespaces to which another allocator gave the claim's address. Deleted
/// Services stay listed, so that they can get the address back.
pub(super) const SHARED_BY_LABEL: &str = "shared-by";

#[derive(Debug, Clone)]
pub(super) struct ServiceClaim {
    pub(super) name: Name,
    pub(super) holder: Holder,
    pub(super) address: IpAddr,
    pub(super) pool: PoolRef,
    pub(super) generation: u64,
    pub(super) revision: u64,
    /// Whether the claim names this controller as its manager. A claim that was recovered from a table has no manager.
    pub(super) has_manager: bool,
    pub(super) labels: Labels,
    pub(super) annotations: Labels,
    pub(super) description: String,
}

#[derive(Debug, Default)]
pub(super) struct Claims {
    pub(super) by_address: BTreeMap<IpAddr, ServiceClaim>,
    /// The holders for which another Kubernetes cluster with the same `--cluster` name has claims, each with that
    /// cluster's ID.
    pub(super) of_other_clusters: BTreeMap<Holder, String>,
    /// Whether a node CIDR controller or a CNI host also uses this controller's name. Their reports to ipamd would then
    /// replace each other.
    pub(super) is_name_shared: bool,
    /// The names of all claims under this controller's name, including the claims that are not in `by_address`.
    names: BTreeSet<String>,
}

impl Claims {
    pub(super) async fn list(ipamd: ClusterClient<'_>) -> Result<Self> {
        let mut claims = Self::default();
        for claim in ipamd.list_claims(Some).await? {
            claims.add(ipamd.cluster, claim);
        }
        Ok(claims)
    }

    pub(super) fn add(&mut self, cluster: &Cluster, claim: Claim) {
        let (manager, block) = (claim.manager(), claim.status.allocated_cidr.0);
        self.names.insert(claim.name.to_string());
        self.is_name_shared |= matches!(manager, Some(Manager::NodeCidrs | Manager::Cni));
        let owner = claim.owner.as_ref().map_or("", |it| it.as_str());
        let [_, namespace, name, id] = owner.split('/').collect::<Vec<_>>()[..] else {
            return;
        };
        let (holder, has_manager) = (
            Holder(format!("{namespace}/{name}")),
            manager == Some(Manager::LoadBalancers),
        );
        if id != cluster.id {
            self.of_other_clusters
                .extend(has_manager.then(|| (holder, id.to_owned())));
        } else if block.is_single() {
            self.insert(ServiceClaim {
                name: claim.name,
                holder,
                address: block.first(),
                pool: claim.status.pool,
                generation: claim.status.generation,
                revision: claim.status.revision,
                has_manager,
                labels: claim.labels,
                annotations: claim.annotations,
                description: claim.description,
            });
        }
    }

    pub(super) fn insert(&mut self, claim: ServiceClaim) {
        self.remove(claim.address);
        self.names.insert(claim.name.to_string());
        self.by_address.insert(claim.address, claim);
    }

    pub(super) fn remove(&mut self, address: IpAddr) {
        if let Some(claim) = self.by_address.remove(&address) {
            self.names.remove(claim.name.as_str());
        }
    }

    pub(super) fn has_name(&self, name: &str) -> bool {
        self.names.contains(name)
    }

    /// Returns the unused names for a new claim, in order: `CLUSTER.NAMESPACE.SERVICE.ipv4`, then the same with `.2`,
    /// `.3` and so on.
    pub(super) fn free_names(
        &self,
        cluster: &Cluster,
        holder: &Holder,
        family: Family,
    ) -> impl Iterator<Item = String> {
        let first = cluster.claim_name(&holder.0.replace('/', "."), family);
        let names = (1..u32::MAX).map(move |number| match number {
            1 => first.clone(),
            _ => fit_name(format!("{first}.{number}")),
        });
        names.filter(|name| !self.has_name(name))
    }
}

impl ServiceClaim {
    /// Whether the claim's label `shared-by` lists the Service, and the sharing keys match. The Service may then get
    /// the address back, even if the claim's holder is in another namespace.
    pub(super) fn was_shared_with(&self, service: &Service) -> bool {
        let (id, listed) = (service.id.to_string(), self.labels.0.get(SHARED_BY_LABEL));
        service.requested_holder.sharing_key() == self.holder.sharing_key()
            && listed.is_some_and(|it| it.split(',').any(|name| name == id))
    }

    /// Builds the request that repeats this claim. It returns the existing claim, or creates the claim again if another
    /// replica has just released it.
    pub(super) fn repetition(&self, cluster: &Cluster) -> ClaimCreate {
        let request = claim_request(cluster, &self.holder, self.pool.clone(), Some(self.address));
        ClaimCreate {
            name: Some(self.name.to_string()),
            manager: request.manager.filter(|_| self.has_manager),
            labels: self.labels.clone(),
            annotations: self.annotations.clone(),
            description: self.description.clone(),
            ..request
        }
    }
}

/// Builds a claim request for a holder, without a name or labels. If `address` is `None`, ipamd chooses the address.
pub(super) fn claim_request(
    cluster: &Cluster,
    holder: &Holder,
    pool: PoolRef,
    address: Option<IpAddr>,
) -> ClaimCreate {
    ClaimCreate {
        pool: Some(pool),
        cidr: address.map(|it| Prefix::single(it).to_string()),
        owner: Some(cluster.owner(&holder.0)),
        manager: Some(Manager::LoadBalancers.as_str().to_owned()),
        ..ClaimCreate::default()
    }
}

/// Releases `replaced` and creates the claims, in one atomic batch. If a requested address lies in a child pool, claims
/// it from that pool instead.
pub(super) async fn send_claims(
    ipamd: ClusterClient<'_>,
    replaced: Option<ClaimRelease>,
    mut requests: Vec<ClaimCreate>,
) -> Result<Result<Vec<Claim>, Refusal>> {
    // Each retry moves a request one level down the tree of pools, so the loop ends.
    loop {
        let refusal = match ipamd.claim_atomically(replaced.clone(), &requests).await? {
            Ok(claims) => return Ok(Ok(claims)),
            Err(refusal) => refusal,
        };
        let request = refusal.index.and_then(|index| requests.get_mut(index));
        match request.zip(refusal.problem.held().and_then(|held| held.child)) {
            Some((request, child)) => request.pool = Some(child.as_str().into()),
            None => return Ok(Err(Refusal::of_problem(&refusal.problem))),
        }
    }
}

pub(super) fn describe_other_cluster(cluster: &Cluster, other_id: &str) -> String {
    let Cluster { name, id } = cluster;
    format!(
        "{} has claims under the name {name}. If both are running, rename one. If it is gone, run \
         `ipamctl owner handover {name} --from-id {other_id} --to-id {id}`",
        name_other_cluster(other_id)
    )
}
