//! Every block that is taken in a tenant's pools. Unlike the tenant's claims, these include reserved and released blocks, and those
//! of other tenants.

use std::collections::BTreeMap;

use api::scalar::Time;
use api::views::{Allocation, Pool};
use ctl_core::output::shown;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::{Phase, Purpose};

use super::claims::Inventory;

/// Why a block is not free.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum BlockUse {
    /// A claim or a child pool of this tenant holds the block.
    Own,
    /// Another tenant holds the block.
    Foreign,
    /// This tenant has released the block, which is in its grace period or retained.
    Released,
    /// Another tenant has released the block, which is in its grace period or retained.
    ForeignReleased,
    /// The block is part of a current or former DHCP range.
    Dhcp,
    /// The pool reserves the block for a reason other than DHCP, for example as its gateway.
    Reserved,
}

/// The parts of an allocation that a recovery needs. The rest is dropped, because there may be millions of allocations.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TakenBlock {
    pub(crate) block: Prefix,
    pub(crate) used_as: BlockUse,
    pub(crate) is_child: bool,
    pub(crate) awaits_reclaim: bool,
    pub(crate) generation: u64,
    pub(crate) revision: u64,
    pub(crate) allocated_at: Time,
}

/// A block that is taken inside a range of the files, but not by a child pool.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct HeldBlock {
    pub(crate) block: Prefix,
    pub(crate) claim: Option<String>,
    /// Whether the block is in its grace period or in a former DHCP range, and so will become free.
    pub(crate) awaits_reclaim: bool,
}

/// The taken blocks, by pool and first address. Another tenant's pool has the key `TENANT/NAME`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Allocations(BTreeMap<String, BTreeMap<Address, TakenBlock>>);

impl Allocations {
    /// Returns a pool's blocks, and first adds an empty entry if the pool is unknown. The entry marks the pool as read,
    /// even if it has no blocks.
    pub(crate) fn add_pool(&mut self, pool: String) -> &mut BTreeMap<Address, TakenBlock> {
        self.0.entry(pool).or_default()
    }

    /// Forgets the blocks of the tenant's pools that are not in `remaining`, and the blocks that `top` held in its
    /// parent.
    pub(crate) fn remove_pool_subtree(&mut self, top: &Pool, remaining: &Inventory) {
        self.0
            .retain(|pool, _| pool.contains('/') || remaining.pools().contains_key(pool));
        if let Some(blocks) = self.0.get_mut(&shown(top.parent.as_ref())) {
            for block in top.allocated_cidrs() {
                blocks.remove(&block.first());
            }
        }
    }

    /// Returns an error message if `pool` is another tenant's and its holders could not be read. A row that must not
    /// replace another tenant's claim cannot be applied in such a pool.
    pub(crate) fn unreadable_reason(&self, pool: &str) -> Option<String> {
        let (owner, _) = pool.split_once('/')?;
        (!self.0.contains_key(pool)).then(|| {
            format!("the holders in pool {pool} cannot be read; recover tenant {owner} first, and use a token that may view it")
        })
    }

    pub(crate) fn in_pool(&self, pool: &str) -> impl Iterator<Item = &TakenBlock> {
        self.0.get(pool).into_iter().flat_map(BTreeMap::values)
    }

    pub(crate) fn overlapping(
        &self,
        pool: &str,
        block: Prefix,
    ) -> impl Iterator<Item = &TakenBlock> {
        let pool = self.0.get(pool).into_iter();
        let up_to = pool.flat_map(move |blocks| blocks.range(..=block.last()).rev());
        up_to
            .map(|(_, taken)| taken)
            .take_while(move |taken| taken.block.overlaps(block))
    }
}

impl TakenBlock {
    /// Converts an allocation in a pool of the tenant `owner`. The block counts as own if `tenant` holds it.
    pub(crate) fn new(allocation: &Allocation, owner: &Name, tenant: &Name) -> Self {
        let is_own = allocation.tenant.as_ref().unwrap_or(owner) == tenant;
        let used_as = match (allocation.phase, is_own) {
            _ if allocation.is_dhcp_range() || allocation.is_former_dhcp_range() => BlockUse::Dhcp,
            _ if allocation.reserved_as.is_some() => BlockUse::Reserved,
            (Phase::Released, true) => BlockUse::Released,
            (Phase::Released, false) => BlockUse::ForeignReleased,
            (_, true) => BlockUse::Own,
            (_, false) => BlockUse::Foreign,
        };
        Self {
            block: allocation.cidr.0,
            used_as,
            is_child: allocation.purpose == Purpose::Child,
            awaits_reclaim: allocation.awaits_reclaim(),
            generation: allocation.generation,
            revision: allocation.revision,
            allocated_at: allocation.allocated_at,
        }
    }

    pub(crate) fn is_released(&self) -> bool {
        matches!(self.used_as, BlockUse::Released | BlockUse::ForeignReleased)
    }
}
