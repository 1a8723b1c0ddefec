//! Shows a part of a pool as a grid of equal cells, with the usage of each cell, for the web console's map.
//!
//! Unlike `map`, this looks inside child pools. It reads at most one allocation per cell and pool
//! level; everything smaller than a cell is counted from the tries and from the pools' counters.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::vec::Vec;

use ipam_types::cells::{CellContent, CellUsage, CellView, GRID_BITS_MAX, GridView};
use ipam_types::prefix_set::subnets;

use crate::free::{CidrTrie, StepBudget};
use crate::record::{Holder, PoolId};
use crate::state::find::pool_by_name_or_full_alias;
use crate::state::store::index::usage::SubtreeUsage;
use crate::state::store::{State, Store};
use crate::state::validation::invalid_field_rejection;
use crate::state::views::reservation_kind;
use crate::types::{Count, Name, Prefix, Rejection, add_counts, subtract_counts};

/// Maximum number of trie nodes, child pools and exclusions that are visited for one cell. A /16 in which every other
/// address is allocated takes about 1,040.
const TRIE_STEPS_PER_CELL_MAX: u32 = 2_048;
/// Maximum number of trie nodes, child pools and exclusions that are visited for all cells of one request. It is enough
/// for 256 cells that are each a /16 with every other address allocated, and takes a few milliseconds.
const TRIE_STEPS_PER_GRID_MAX: u32 = 270_000;

impl State {
    /// Divides `within` into at most 256 cells of prefix length `length`. By default, `within` is
    /// the pool's lowest CIDR and `length` is the next octet boundary.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`]; [`Rejection::InvalidField`] if
    /// `within` is not inside a CIDR of the pool or `length` does not give 1 to 256 cells.
    pub fn cells(
        &self,
        tenant: &Name,
        pool: &Name,
        within: Option<Prefix>,
        length: Option<u8>,
    ) -> Result<GridView, Rejection> {
        let store = &self.store;
        let id = pool_by_name_or_full_alias(store, tenant, pool)?;
        let index = store.pool_index(id);
        let cidr = within
            .or_else(|| index.tries.first().map(CidrTrie::cidr))
            .filter(|cidr| index.trie_containing(*cidr).is_some())
            .ok_or_else(|| {
                let allowed = format!("a CIDR inside one of the CIDRs of pool {pool}");
                invalid_field_rejection("within", "is outside the pool", allowed)
            })?;
        let shortest = cidr.length();
        let longest = shortest
            .saturating_add(GRID_BITS_MAX)
            .min(cidr.family().bits());
        let length = length.unwrap_or(longest & !7);
        if !(shortest..=longest).contains(&length) {
            let allowed = format!("{shortest} to {longest}");
            return Err(invalid_field_rejection(
                "prefixLength",
                "must give 1 to 256 cells",
                allowed,
            ));
        }
        let (mut pools, mut budget) = (BTreeMap::new(), StepBudget::new(TRIE_STEPS_PER_GRID_MAX));
        let cells = subnets(cidr, length)
            .map(|cell| map_cell_view(store, id, cell, &mut pools, &mut budget));
        let cells: Vec<CellView> = cells.collect();
        let pools = pools.into_iter().map(|((block, _), name)| (block, name));
        Ok(GridView {
            cidr,
            prefix_length: length,
            cells,
            pools: pools.collect(),
        })
    }
}

/// Builds the view of one cell. Descends through the tenant's child pools that cover the cell, and adds them to `pools`
/// by block and depth.
fn map_cell_view(
    store: &Store,
    mut pool: PoolId,
    cidr: Prefix,
    pools: &mut BTreeMap<(Prefix, u8), Name>,
    budget: &mut StepBudget,
) -> CellView {
    let tenant = store.pool(pool).tenant;
    let nodes = &store.index().nodes;
    let mut depth = 0_u8;
    let content = loop {
        let trie = store.pool_index(pool).trie_containing(cidr);
        let trie = trie.expect("a pool contains the cells of its blocks");
        let Some(id) = trie.covering_allocation(nodes, cidr) else {
            break match trie.overlapping_allocation(nodes, cidr) {
                Some(_) => {
                    CellContent::Mixed(budget.with_at_most(TRIE_STEPS_PER_CELL_MAX, |budget| {
                        cell_usage(store, pool, cidr, budget)
                    }))
                }
                None => CellContent::Free,
            };
        };
        let allocation = store.allocation(id);
        let block = allocation.block;
        match &allocation.holder {
            Holder::Child { pool: child } if store.pool(*child).tenant == tenant => {
                (pool, depth) = (*child, depth.saturating_add(1));
                pools.insert((block, depth), store.pool(pool).spec.name.clone());
            }
            Holder::Child { .. } => break CellContent::ForeignPool(block),
            Holder::Reservation { reason } => {
                let reason = reason.clone();
                let reserved_as = reservation_kind(store, allocation);
                break CellContent::Excluded {
                    block,
                    reason,
                    reserved_as,
                };
            }
            Holder::Claim(claim) => {
                break CellContent::Claim {
                    block,
                    name: (claim.tenant == tenant).then(|| claim.name.clone()),
                    phase: allocation.phase,
                    reservation: claim.asked.reservation,
                };
            }
        }
    };
    CellView {
        cidr,
        pool: store.pool(pool).spec.name.clone(),
        content,
    }
}

fn cell_usage(store: &Store, pool: PoolId, cell: Prefix, budget: &mut StepBudget) -> CellUsage {
    let (used, excluded) = used_and_excluded_counts(store, pool, cell, budget);
    CellUsage {
        used,
        excluded: excluded.min(used),
        approximate: budget.is_exceeded(),
    }
}

/// Counts the used and the excluded addresses of a block, which must not lie inside a larger allocation of the pool.
/// The recursion is as deep as the pool tree, at most 16 levels.
fn used_and_excluded_counts(
    store: &Store,
    pool: PoolId,
    block: Prefix,
    budget: &mut StepBudget,
) -> (Count, Count) {
    let index = store.pool_index(pool);
    let mut used = index.trie_containing(block).map_or(Count::ZERO, |trie| {
        trie.used_address_count(&store.index().nodes, block, budget)
    });
    let mut excluded = Count::ZERO;
    for (part, _) in index.excluded_blocks.range(block..) {
        if !block.contains(*part) || !budget.try_take_step() {
            break;
        }
        excluded = add_counts(excluded, part.size());
    }
    let tenant = store.pool(pool).tenant;
    for (part, child) in index.usage.children.range((block, PoolId::MIN)..) {
        // If the budget has a step left, `used` was counted completely, and so includes the child's whole block.
        if !block.contains(*part) || !budget.try_take_step() {
            break;
        }
        let below = store.pool_index(*child);
        // Use the child's counters only if they describe just this block. They cover all of the child's CIDRs, and
        // include the private contents of other tenants' pools.
        let has_counters =
            below.tries.len() == 1 && !store.index().cross_tenant.has_guest_pool_inside(*part);
        let (used_below, excluded_below) = if has_counters {
            let SubtreeUsage { claimed, excluded } = below.subtree;
            (add_counts(claimed, excluded), excluded)
        } else if store.pool(*child).tenant == tenant {
            used_and_excluded_counts(store, *child, *part, budget)
        } else {
            continue;
        };
        used = add_counts(subtract_counts(used, part.size()), used_below);
        excluded = add_counts(excluded, excluded_below);
    }
    (used, excluded)
}
