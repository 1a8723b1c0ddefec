//! Reads the lists of an export so that no row is lost or repeated, although the tenant changes meanwhile.

use std::collections::{BTreeMap, HashSet};
use std::hash::{BuildHasher, Hash, RandomState};
use std::iter;

use api::views::{Allocation, Claim, List, Pool};
use client::{Answer, Client, Error, Filter};
use ctl_core::context::collect;
use ctl_core::failure::CliError;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::prefix_set::subtract_blocks;

/// How often an export reads again what has changed under it, before it fails.
pub(super) const ATTEMPTS_MAX: usize = 50;

/// The rows that an export has written, as hashes, so that a row takes a few words of memory. A *pass* is one listing,
/// which has no row twice.
#[derive(Debug, Default)]
pub(super) struct SentRows {
    earlier_passes: HashSet<u64>,
    this_pass: Vec<u64>,
    hasher: RandomState,
}

impl SentRows {
    pub(super) fn begin_pass_if(&mut self, begins: bool) {
        if begins {
            self.earlier_passes.extend(self.this_pass.drain(..));
        }
    }

    /// Records an allocation, and returns whether it is new.
    pub(super) fn add_allocation(&mut self, it: &Allocation) -> bool {
        // A child pool can have the same block as one of its own allocations.
        let child = it.child.as_ref().map(|_| it.generation);
        self.add((it.cidr.0, &it.pool.tenant, &it.space, child))
    }

    /// Records a claim's block, and returns whether it is new. A rename or return changes the generation, and a change
    /// of the plan changes the pool, so any of several keys may identify the block.
    pub(super) fn add_block(&mut self, claim: &Claim) -> bool {
        let (status, block) = (&claim.status, claim.status.allocated_cidr.0);
        let by_generation = self.add((block, status.generation));
        let by_claim = self.add((block, &claim.name, status.first_allocated_at.0));
        self.add((block, status.pool.to_string())) && by_generation && by_claim
    }

    /// Whether an earlier pass had an allocation's block. `pools` are the names that its pool may have had.
    pub(super) fn has_block(
        &self,
        it: &Allocation,
        mut pools: impl Iterator<Item = String>,
    ) -> bool {
        self.has((it.cidr.0, it.generation)) || pools.any(|pool| self.has((it.cidr.0, pool)))
    }

    /// Records a key, and returns whether no earlier pass had it.
    pub(super) fn add(&mut self, key: impl Hash) -> bool {
        let hash = self.hasher.hash_one(key);
        self.this_pass.push(hash);
        !self.earlier_passes.contains(&hash)
    }

    fn has(&self, key: impl Hash) -> bool {
        self.earlier_passes.contains(&self.hasher.hash_one(key))
    }
}

/// Reads all pages of a list as one.
pub(super) async fn list_all<T, F: Future<Output = Result<Answer<List<T>>, Error>>>(
    filter: Filter,
    list: impl FnMut(Filter) -> F,
) -> Result<List<T>, CliError> {
    let (items, revision) = collect(filter, None, list).await?;
    Ok(List {
        items,
        next_page_token: None,
        revision: revision.unwrap_or(0),
    })
}

/// Lists the pools. A split or merge during a listing can hide both the old pools and the new ones, so a listing counts
/// only if the next one shows no addresses that it has lost.
pub(super) async fn list_whole_plan(
    client: &Client,
    tenant: &Name,
    filter: Filter,
) -> Result<List<Pool>, CliError> {
    let list = |filter| async move { client.pool_list(tenant, &filter).await };
    let mut pools = list_all(filter.clone(), list).await?;
    for _ in 0..ATTEMPTS_MAX {
        let later = list_all(filter.clone(), list).await?;
        if !has_lost_addresses(&pools.items, &later.items) {
            return Ok(pools);
        }
        pools = later;
    }
    Err(CliError::Partial(
        "the address plan keeps changing; nothing was exported".to_owned(),
    ))
}

/// Whether a pool in `later` has an alias, and addresses that `pools` has under none of the pool's names.
fn has_lost_addresses(pools: &[Pool], later: &[Pool]) -> bool {
    let mut cidrs: BTreeMap<String, Vec<Prefix>> = BTreeMap::new();
    for pool in pools {
        for name in names_of_pool(pool) {
            cidrs
                .entry(name)
                .or_default()
                .extend(pool.allocated_cidrs());
        }
    }
    let mut changed = later.iter().filter(|pool| !pool.status.aliases.is_empty());
    changed.any(|pool| {
        let known = names_of_pool(pool).filter_map(|name| cidrs.get(&name));
        let known: Vec<Prefix> = known.flatten().copied().collect();
        (pool.allocated_cidrs()).any(|cidr| !subtract_blocks(cidr, &known).is_empty())
    })
}

/// A pool's name and aliases.
pub(super) fn names_of_pool(pool: &Pool) -> impl Iterator<Item = String> {
    let aliases = pool.status.aliases.iter().map(|alias| alias.name.clone());
    iter::once(pool.name.to_string()).chain(aliases)
}
