//! A tenant's pools and claims as the restored cluster has them.

use std::collections::BTreeMap;

use allocator::name::Name;
use allocator::prefix::{Address, Prefix};
use api::fields::{ClaimPurpose, ClaimTarget, PoolRef};
use api::requests::query::LIMIT_MAX;
use api::views::{Claim, Pool};
use client::{Client, Filter};

use crate::context::collect;
use crate::failure::Failure;

/// The prefix of the names of the CNI plugin's claims.
const CNI_PREFIX: &str = "cni.";

/// The parts of a claim that a recovery compares.
#[derive(Debug, Clone)]
pub(super) struct Held {
    pub(super) name: String,
    /// `NAME`, or `TENANT/NAME` for another tenant's pool.
    pub(super) pool: String,
    pub(super) pool_ref: PoolRef,
    pub(super) block: Prefix,
    pub(super) owner: Option<String>,
    pub(super) generation: u64,
    pub(super) has_lease: bool,
    pub(super) is_reservation: bool,
    /// Nobody has confirmed or changed it since the restore.
    pub(super) is_from_backup: bool,
    /// The host whose CNI plugin made it.
    pub(super) host: Option<String>,
}

/// See the module.
#[derive(Debug)]
pub(super) struct Inventory {
    pub(super) pools: BTreeMap<String, Pool>,
    pub(super) claims: BTreeMap<String, Held>,
    /// The blocks of the range claims, which are not among `claims`.
    pub(super) ranges: BTreeMap<String, Prefix>,
    /// The claims' names, by pool and first address.
    by_address: BTreeMap<(String, Address), String>,
}

impl Inventory {
    /// Lists everything. `restore_revision` is the first revision after the restore.
    pub(super) async fn load(
        client: &Client,
        tenant: &Name,
        restore_revision: u64,
    ) -> Result<Self, Failure> {
        let page = |filter| async move { client.pool_list(tenant, &filter).await };
        let (pools, _) = collect(Filter::new(), None, page).await?;
        let pools = pools.into_iter().map(|pool| (pool.name.to_string(), pool));
        let mut inventory = Self {
            pools: pools.collect(),
            claims: BTreeMap::new(),
            ranges: BTreeMap::new(),
            by_address: BTreeMap::new(),
        };
        let mut filter = Filter::new().limit(LIMIT_MAX);
        loop {
            let page = client.claim_list(tenant, &filter).await?.body;
            for claim in &page.items {
                let held = Held::of(claim, restore_revision);
                if claim.target == Some(ClaimTarget::ScopeRange) {
                    inventory.ranges.insert(held.name, held.block);
                    continue;
                }
                let key = (held.pool.clone(), held.block.first());
                inventory.by_address.insert(key, held.name.clone());
                inventory.claims.insert(held.name.clone(), held);
            }
            match page.next_page_token {
                Some(token) => filter = filter.page_token(token),
                None => return Ok(inventory),
            }
        }
    }

    /// The claims of a pool that overlap a block.
    pub(super) fn overlapping(&self, pool: &str, block: Prefix) -> Vec<&Held> {
        let up_to = self.by_address.range(..=(pool.to_owned(), block.last()));
        up_to
            .rev()
            .map(|(_, name)| &self.claims[name])
            .take_while(|held| held.pool == pool && held.block.overlaps(block))
            .collect()
    }

    /// The pool that an operator opens for a claim's sake: for a host's block, that is the parent.
    pub(super) fn opened_with(&self, pool: &str) -> String {
        let block = self.pools.get(pool).filter(|pool| is_host_block(pool));
        let parent = block.and_then(|block| block.parent.as_ref());
        parent.map_or_else(|| pool.to_owned(), PoolRef::to_string)
    }
}

impl Held {
    fn of(claim: &Claim, restore_revision: u64) -> Self {
        let is_of_plugin = claim.name.as_str().starts_with(CNI_PREFIX);
        Self {
            name: claim.name.to_string(),
            pool: claim.status.pool.to_string(),
            pool_ref: claim.status.pool.clone(),
            block: claim.status.allocated_cidr.0,
            owner: claim.owner.as_ref().map(ToString::to_string),
            generation: claim.status.generation,
            has_lease: claim.status.expires_at.is_some(),
            is_reservation: claim.purpose == Some(ClaimPurpose::Reservation),
            is_from_backup: claim.status.revision < restore_revision,
            host: claim.labels.0.get("node").filter(|_| is_of_plugin).cloned(),
        }
    }

    /// The claim in a few words.
    pub(super) fn described(&self) -> String {
        let Self { name, block, .. } = self;
        match &self.owner {
            Some(owner) => format!("{name} of {owner} at {block}"),
            None => format!("{name} at {block}"),
        }
    }
}

/// It is a block that a host has of its parent (`nodeBlock`).
pub(super) fn is_host_block(pool: &Pool) -> bool {
    pool.owner.is_some() && pool.keep_empty_seconds.is_some()
}
