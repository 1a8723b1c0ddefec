//! A tenant's pools and claims, indexed by address, with which `compare` and `cluster recover` compare files.

use std::collections::BTreeMap;

use api::fields::{ClaimPurpose, ClaimTarget, Labels, PoolRef};
use api::host_labels::{DNS_NAME_LABEL, MAC_LABEL, macs_in_label, parse_dns_name};
use api::views::{Claim, Pool};
use ctl_servers::DHCP_RANGE_LABEL;
use ipam_types::command::{Manager, Placement, Range};
use ipam_types::manager_keys::TERRAFORM_MARKER_ANNOTATION;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::Phase;

use super::pools::ImportPoolIndex;

/// The parts of a claim that are compared.
#[derive(Debug, Clone)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "they are independent of each other"
)]
pub(crate) struct ClaimSummary {
    pub(crate) name: String,
    /// `NAME`, or `TENANT/NAME` for another tenant's pool.
    pub(crate) pool: String,
    pub(crate) pool_ref: PoolRef,
    pub(crate) block: Prefix,
    pub(crate) owner: Option<String>,
    pub(crate) generation: u64,
    pub(crate) phase: Phase,
    /// The marker annotation by which a Terraform resource recognizes the claim, if it has one.
    pub(crate) marker: Option<String>,
    pub(crate) has_lease: bool,
    pub(crate) is_reservation: bool,
    /// Whether the claim has the label that marks a DHCP range, which is how ranges were recorded before state version
    /// 6.
    pub(crate) is_labelled_range: bool,
    pub(crate) placement: Placement,
    /// Whether the claim is as the backup had it: nobody has confirmed or changed it since the restore.
    pub(crate) is_from_backup: bool,
    /// The host whose CNI plugin made the claim, if the claim is a pod's.
    pub(crate) host: Option<String>,
    /// The Kubernetes cluster, if the claim is the pod CIDR of a Node or the address of a Service.
    pub(crate) cluster: Option<String>,
    /// The normalized MAC addresses in the claim's label `mac`.
    pub(crate) macs: Vec<String>,
    pub(crate) dns_name: Option<String>,
}

/// The pools and claims of a tenant.
#[derive(Debug)]
pub struct Inventory {
    pub(crate) index: ImportPoolIndex,
    pub(crate) claims: BTreeMap<String, ClaimSummary>,
    /// The block of each range claim (target `ScopeRange`), by the claim's name. These claims are not in `claims`.
    pub(crate) ranges: BTreeMap<String, Prefix>,
    /// The claims' names, by pool and first address.
    by_address: BTreeMap<(String, Address), String>,
}

impl Inventory {
    /// An inventory with these pools, and without claims.
    pub(crate) fn new(index: ImportPoolIndex) -> Self {
        Self {
            index,
            claims: BTreeMap::new(),
            ranges: BTreeMap::new(),
            by_address: BTreeMap::new(),
        }
    }

    /// The tenant's own pools, by name.
    pub fn pools(&self) -> &BTreeMap<String, Pool> {
        self.index.existing()
    }

    /// Whether a pool is closed, or may be: another tenant's pool is not in the inventory.
    pub(crate) fn is_pool_closed_or_unknown(&self, pool: &str) -> bool {
        self.pools().get(pool).is_none_or(Pool::is_closed)
    }

    /// Adds a claim. `restore_revision` is the first revision after the restore.
    pub(crate) fn add_claim(&mut self, claim: &Claim, restore_revision: u64) {
        let held = ClaimSummary::from_claim(claim, restore_revision);
        if claim.target == Some(ClaimTarget::ScopeRange) {
            self.ranges.insert(held.name, held.block);
            return;
        }
        let key = (held.pool.clone(), held.block.first());
        self.by_address.insert(key, held.name.clone());
        self.claims.insert(held.name.clone(), held);
    }

    /// The claims of a pool that overlap a block.
    pub(crate) fn overlapping(&self, pool: &str, block: impl Into<Range>) -> Vec<&ClaimSummary> {
        let range: Range = block.into();
        let up_to = self.by_address.range(..=(pool.to_owned(), range.last));
        up_to
            .rev()
            .map(|(_, name)| &self.claims[name])
            .take_while(|held| held.pool == pool && range.overlaps(held.block.into()))
            .collect()
    }

    /// If `named` is an alias of a pool and that alias covers `block`, returns the pool's current name.
    pub(crate) fn resolve_alias(&self, named: &PoolRef, block: Prefix) -> Option<String> {
        if named.tenant.is_some() || self.pools().contains_key(&named.name) {
            return None;
        }
        let has_block = |cidr: &String| cidr.parse().is_ok_and(|cidr: Prefix| cidr.contains(block));
        let (name, _) = self.pools().iter().find(|(_, pool)| {
            let mut aliases = pool.status.aliases.iter();
            aliases.any(|alias| alias.name == named.name && alias.cidrs.iter().any(has_block))
        })?;
        Some(name.clone())
    }

    /// Yields a pool and then its ancestors, as far as they belong to the tenant.
    pub(crate) fn pool_and_ancestors(&self, pool: &str) -> impl Iterator<Item = &Pool> {
        std::iter::successors(self.pools().get(pool), |pool| {
            self.pools().get(&pool.parent.as_ref()?.to_string())
        })
    }

    /// Forgets a pool with everything in it.
    pub(crate) fn remove_pool_subtree(&mut self, top: &Name) {
        let names = self
            .pools()
            .keys()
            .filter(|name| self.pool_and_ancestors(name).any(|it| it.name == *top));
        let gone: Vec<String> = names.cloned().collect();
        let blocks: Vec<Prefix> = gone
            .iter()
            .flat_map(|name| &self.pools()[name].status.allocated_cidrs)
            .map(|it| it.0)
            .collect();
        self.index.remove_pools(&gone);
        self.claims.retain(|_, claim| !gone.contains(&claim.pool));
        self.by_address.retain(|(pool, _), _| !gone.contains(pool));
        self.ranges.retain(|_, block| !blocks.contains(block));
    }

    /// Returns the parent's name if `pool` is a host's block (`nodeBlock`), and otherwise the pool's own name. That is
    /// the pool that an operator opens for a claim in `pool`.
    pub(crate) fn parent_if_node_block(&self, pool: &str) -> String {
        let block = self
            .pools()
            .get(pool)
            .filter(|pool| is_node_block_pool(pool));
        let parent = block.and_then(|block| block.parent.as_ref());
        parent.map_or_else(|| pool.to_owned(), PoolRef::to_string)
    }
}

impl ClaimSummary {
    fn from_claim(claim: &Claim, restore_revision: u64) -> Self {
        let is_of_plugin = claim.manager() == Some(Manager::Cni);
        Self {
            name: claim.name.to_string(),
            pool: claim.status.pool.to_string(),
            pool_ref: claim.status.pool.clone(),
            block: claim.status.allocated_cidr.0,
            owner: claim.owner.as_ref().map(ToString::to_string),
            generation: claim.status.generation,
            phase: claim.status.phase,
            marker: terraform_marker(&claim.annotations).cloned(),
            has_lease: claim.status.expires_at.is_some(),
            is_reservation: claim.purpose == Some(ClaimPurpose::Reservation),
            is_labelled_range: claim.labels.0.contains_key(DHCP_RANGE_LABEL),
            placement: match (claim.router, claim.in_dhcp_range) {
                (true, _) => Placement::Router,
                (_, true) => Placement::InDhcpRange,
                _ => Placement::Ordinary,
            },
            is_from_backup: claim.status.revision < restore_revision,
            macs: labelled_macs(&claim.labels),
            dns_name: labelled_dns_name(&claim.labels),
            host: claim.labels.0.get("node").filter(|_| is_of_plugin).cloned(),
            cluster: Manager::controller(claim.manager(), claim.owner.as_ref()).map(str::to_owned),
        }
    }

    /// Describes the claim for a message, as in "web of team-a at 10.0.0.5/32".
    pub(crate) fn short_description(&self) -> String {
        let Self { name, block, .. } = self;
        match &self.owner {
            Some(owner) => format!("{name} of {owner} at {block}"),
            None => format!("{name} at {block}"),
        }
    }
}

/// The normalized MAC addresses of the label `mac`.
pub(crate) fn labelled_macs(labels: &Labels) -> Vec<String> {
    let label = labels.0.get(MAC_LABEL);
    label.map_or_default(|it| macs_in_label(it))
}

/// The normalized label `dns-name`.
pub(crate) fn labelled_dns_name(labels: &Labels) -> Option<String> {
    parse_dns_name(labels.0.get(DNS_NAME_LABEL)?).ok()
}

/// The marker by which a Terraform resource recognizes the object with these annotations.
pub(crate) fn terraform_marker(annotations: &Labels) -> Option<&String> {
    annotations.0.get(TERRAFORM_MARKER_ANNOTATION)
}

/// Whether the pool is a block that was carved from its parent for one host (`nodeBlock`).
pub fn is_node_block_pool(pool: &Pool) -> bool {
    pool.owner.is_some() && pool.keep_empty_seconds.is_some()
}

/// Whether both lists have MAC addresses, and none in common.
pub(crate) fn macs_differ(one: &[String], other: &[String]) -> bool {
    !one.is_empty() && !other.is_empty() && one.iter().all(|mac| !other.contains(mac))
}
