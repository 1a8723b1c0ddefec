//! The one model of a tenant's pools: the existing pools by name, and the blocks of existing and pending pools by space.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use api::fields::PoolRef;
use api::requests::PoolCreate;
use api::views::Pool;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use serde_json::json;

use super::dhcp_ranges::PoolDhcpRanges;
use super::pool_block::{PoolBlock, PoolFact};
use crate::text::address::AddressSpan;

/// The pools of a tenant. An import reads only the spaces that it needs, and adds the pools that it will create as pending.
#[derive(Debug, Clone, Default)]
pub(crate) struct ImportPoolIndex {
    /// The tenant's own existing pools, by name. A plan clones the index to add pending pools, and shares this map.
    existing: Arc<BTreeMap<String, Pool>>,
    /// The innermost pool of each block, by space.
    spaces: BTreeMap<Name, BTreeMap<Prefix, PoolBlock>>,
    /// The space of each pool.
    names: BTreeMap<String, Name>,
    /// The blocks of the pool that `--pool` names. Empty if that pool cannot be read, and `None` without the flag.
    forced_pool_blocks: Option<Vec<(Prefix, PoolBlock)>>,
    /// The pools that other tenants share with this tenant. Set only in a recovery without `--pool` and `--space`,
    /// where the index has every pool that the tenant can use.
    other_tenants: Option<OtherTenants>,
}

/// Data about the pools of other tenants, which the index names `TENANT/NAME`.
#[derive(Debug, Clone, Default)]
struct OtherTenants {
    /// The stand-in names, such as `shared-1`, for the spaces of other tenants. Spaces of two tenants are unrelated,
    /// even if they have the same name.
    spaces: BTreeSet<Name>,
    /// The blocks of the child pools whose parent is another tenant's, by the name of the parent.
    carved: BTreeMap<String, BTreeSet<Prefix>>,
}

impl ImportPoolIndex {
    /// Builds an index of all spaces of a tenant, and of the pools that other tenants share with it. Each shared pool
    /// must have its `tenant` set.
    pub(crate) fn of_all_spaces(tenant: &Name, pools: Vec<Pool>) -> Self {
        let (mut index, mut others) = (Self::default(), OtherTenants::default());
        let mut by_space = BTreeMap::<_, Vec<Pool>>::new();
        for mut pool in pools {
            let owner = pool.tenant.clone().filter(|it| it != tenant);
            drop_own_tenant(pool.parent.as_mut(), owner.as_ref().unwrap_or(tenant));
            if let Some(mut parent) = pool.parent.clone().filter(|it| it.tenant.is_some()) {
                drop_own_tenant(Some(&mut parent), tenant);
                let carved = others.carved.entry(parent.to_string()).or_default();
                carved.extend(pool.allocated_cidrs());
            }
            let space = (owner, pool.status.space.clone());
            by_space.entry(space).or_default().push(pool);
        }
        let mut stand_ins = (1_u64..).filter_map(|nth| Name::new(&format!("shared-{nth}")).ok());
        // The tenant's own spaces sort first, so no stand-in name for another tenant's space can take one of their
        // names.
        for ((owner, space), pools) in by_space {
            let Some(owner) = owner else {
                index.replace_space_pools(&space, pools);
                continue;
            };
            let space = stand_ins.find(|it| !index.spaces.contains_key(it));
            let (space, mut blocks) = (
                space.expect("a name is unused"),
                innermost_blocks(pools.iter()),
            );
            for pool in blocks.values_mut() {
                pool.name = format!("{owner}/{}", pool.name);
                index.names.insert(pool.name.clone(), space.clone());
            }
            index.spaces.insert(space.clone(), blocks);
            others.spaces.insert(space);
        }
        index.other_tenants = Some(others);
        index
    }

    pub(crate) fn searches_all_spaces(&self) -> bool {
        self.other_tenants.is_some()
    }

    pub(crate) fn is_of_other_tenant(&self, space: &Name) -> bool {
        (self.other_tenants.as_ref()).is_some_and(|it| it.spaces.contains(space))
    }

    /// The pools of other tenants.
    pub(crate) fn shared_pools(&self) -> impl Iterator<Item = PoolRef> {
        let pools = self.names.keys().map(|name| pool_ref_of(name));
        pools.filter(|it| it.tenant.is_some())
    }

    /// Returns the innermost pool that contains `block` in each space. The list is empty unless the index has all
    /// spaces.
    pub(crate) fn fitting_pools(&self, block: Prefix) -> Vec<(&Name, &PoolBlock)> {
        let Some(others) = &self.other_tenants else {
            return Vec::new();
        };
        let innermost = |space| Some((space, self.innermost_pool_containing(space, block)?.1));
        let all: Vec<_> = self.spaces.keys().filter_map(innermost).collect();
        let is_in_child = |pool: &PoolBlock| {
            let carved = others.carved.get(&pool.name);
            carved.is_some_and(|all| enclosing_blocks(block).any(|it| all.contains(&it)))
        };
        // Ignore a pending pool with the name of an existing pool that fits too: a table can describe an existing pool
        // without repeating its space.
        let is_copy = |pool: &PoolBlock| {
            pool.is_pending && (all.iter()).any(|(_, it)| !it.is_pending && it.name == pool.name)
        };
        let fitting = all.iter().copied();
        fitting
            .filter(|(_, pool)| !is_in_child(pool) && !is_copy(pool))
            .collect()
    }

    /// The tenant's own existing pools, by name.
    pub(crate) fn existing(&self) -> &BTreeMap<String, Pool> {
        &self.existing
    }

    /// Replaces the tenant's own pools in all spaces. The pool of `--pool` and the pools of other tenants stay.
    pub(crate) fn with_own_pools(mut self, pools: Vec<Pool>, tenant: &Name) -> Self {
        let spaces = self
            .existing
            .values()
            .map(|it| (it.status.space.clone(), Vec::new()));
        let mut by_space: BTreeMap<Name, Vec<Pool>> = spaces.collect();
        self.existing = Arc::default();
        for mut pool in pools {
            drop_own_tenant(pool.parent.as_mut(), tenant);
            by_space
                .entry(pool.status.space.clone())
                .or_default()
                .push(pool);
        }
        for (space, pools) in by_space {
            self.replace_space_pools(&space, pools);
        }
        self
    }

    /// Replaces the pools of a space, the pending ones too.
    pub(crate) fn replace_space_pools(&mut self, space: &Name, pools: Vec<Pool>) {
        let existing = Arc::make_mut(&mut self.existing);
        if self
            .spaces
            .insert(space.clone(), innermost_blocks(pools.iter()))
            .is_some()
        {
            existing.retain(|_, pool| pool.status.space != *space);
        }
        for pool in pools {
            self.names.insert(pool.name.to_string(), space.clone());
            existing.insert(pool.name.to_string(), pool);
        }
    }

    /// Forgets these existing pools. Their names stay taken.
    pub(crate) fn remove_pools(&mut self, names: &[String]) {
        let existing = Arc::make_mut(&mut self.existing);
        let spaces: BTreeSet<Name> = names
            .iter()
            .filter_map(|it| Some(existing.remove(it)?.status.space))
            .collect();
        for space in spaces {
            let blocks = innermost_blocks(existing.values().filter(|it| it.status.space == space));
            self.spaces.insert(space, blocks);
        }
    }

    /// Adds an existing pool, or replaces the pool of that name.
    pub(crate) fn put_pool(&mut self, pool: Pool) {
        let (name, space) = (pool.name.to_string(), &pool.status.space);
        let blocks = self.spaces.entry(space.clone()).or_default();
        let parent = pool.parent.as_ref().map(ToString::to_string);
        for (block, new) in PoolBlock::blocks_of_existing_pool(&pool) {
            // Replace only this pool's own entry or its parent's. Any other pool with the same block is a child of this
            // pool, and stays the innermost.
            if blocks
                .get(&block)
                .is_none_or(|old| old.name == name || parent.as_ref() == Some(&old.name))
            {
                blocks.insert(block, new);
            }
        }
        self.names.insert(name.clone(), space.clone());
        Arc::make_mut(&mut self.existing).insert(name, pool);
    }

    pub(crate) fn set_forced_pool(&mut self, pool: Option<&Pool>) {
        self.forced_pool_blocks = Some(
            pool.into_iter()
                .flat_map(PoolBlock::blocks_of_existing_pool)
                .collect(),
        );
    }

    pub(crate) fn forced_blocks(&self) -> impl Iterator<Item = Prefix> {
        self.forced_pool_blocks.iter().flatten().map(|(it, _)| *it)
    }

    pub(crate) fn has_forced_pool(&self) -> bool {
        self.forced_pool_blocks.is_some()
    }

    /// Adds a pending pool, which the import will create, unless another pool has exactly this block.
    pub(crate) fn add_pending_pool(&mut self, space: &Name, block: Prefix, mut pool: PoolBlock) {
        pool.subnet = pool
            .subnet
            .or_else(|| self.innermost_pool_containing(space, block)?.1.subnet);
        self.names
            .entry(pool.name.clone())
            .or_insert_with(|| space.clone());
        self.spaces
            .entry(space.clone())
            .or_default()
            .entry(block)
            .or_insert(pool);
    }

    /// Adds a row's DHCP ranges to the existing or pending pool that has the block. A pending pool also gets the row's
    /// description, labels and other `PoolFact`s.
    pub(crate) fn add_pool_row(&mut self, space: &Name, block: Prefix, row: &PoolCreate) {
        if let Some(pool) = self.spaces.get_mut(space).and_then(|it| it.get_mut(&block)) {
            pool.dhcp_ranges.add_row(row);
            if pool.is_pending && pool.name == row.name {
                pool.facts = PoolFact::all_in(&json!(row));
            }
        }
    }

    /// Forgets a pending pool.
    pub(crate) fn remove_pending_pool(&mut self, name: &str) {
        for pools in self.spaces.values_mut() {
            pools.retain(|_, pool| !pool.is_pending || pool.name != name);
        }
    }

    /// Marks the pool with exactly this block as a network that the files name.
    pub(crate) fn mark_pool_declared(&mut self, space: &Name, block: Prefix) {
        if let Some(pool) = self.spaces.get_mut(space).and_then(|it| it.get_mut(&block)) {
            pool.is_declared = true;
        }
    }

    /// The pool that has exactly this block.
    pub(crate) fn find_exact(&self, space: &Name, block: Prefix) -> Option<&PoolBlock> {
        self.spaces.get(space)?.get(&block)
    }

    pub(crate) fn space_of_pool(&self, name: &str) -> Option<&Name> {
        self.names.get(name)
    }

    /// The space of a new pool: the space that its request states, else that of its parent, else `default`.
    pub(crate) fn space_of_new_pool(&self, pool: &PoolCreate, default: &Name) -> Name {
        let stated = pool.space.as_deref().and_then(|it| Name::new(it).ok());
        let of_parent = pool
            .parent
            .as_ref()
            .and_then(|it| self.space_of_pool(&it.name));
        stated.unwrap_or_else(|| of_parent.unwrap_or(default).clone())
    }

    /// The pools of a space.
    pub(crate) fn pools_in_space(&self, space: &Name) -> impl Iterator<Item = &PoolBlock> {
        self.spaces
            .get(space)
            .into_iter()
            .flat_map(BTreeMap::values)
    }

    /// The smallest pool that contains or equals `block`.
    pub(crate) fn innermost_pool_containing(
        &self,
        space: &Name,
        block: Prefix,
    ) -> Option<(Prefix, &PoolBlock)> {
        let pools = self.spaces.get(space)?;
        // Try the preceding entry first, which is usually the containing pool.
        let before = pools.range(..=block).next_back()?;
        if before.0.contains(block) {
            return Some((*before.0, before.1));
        }
        enclosing_blocks(block).find_map(|block| Some((block, pools.get(&block)?)))
    }

    /// The pool from which a block is claimed: the pool of `--pool` if it contains the block, else the innermost pool.
    pub(crate) fn pool_for_block(
        &self,
        space: &Name,
        block: Prefix,
    ) -> Option<(Prefix, &PoolBlock)> {
        let forced = self
            .forced_pool_blocks
            .iter()
            .flatten()
            .find(|(existing, _)| existing.contains(block));
        let forced = forced.map(|(existing, pool)| (*existing, pool));
        forced.or_else(|| self.innermost_pool_containing(space, block))
    }

    /// The pools inside a block or equal to it.
    pub(crate) fn pools_within(
        &self,
        space: &Name,
        block: Prefix,
    ) -> impl Iterator<Item = (&Prefix, &PoolBlock)> {
        let pools = self.spaces.get(space).into_iter();
        pools.flat_map(move |pools| pools.range(block..=Prefix::single(block.last())))
    }

    /// The addresses that are reserved by the pools inside `block` and by the pool around it.
    pub(crate) fn reserved_addresses(
        &self,
        space: &Name,
        block: Prefix,
    ) -> impl Iterator<Item = Address> {
        self.pools_of_block(space, block)
            .flat_map(PoolBlock::reserved_addresses)
            .map(|(address, _)| address)
    }

    /// The DHCP ranges of the pools inside and around a span.
    pub(crate) fn dhcp_ranges(
        &self,
        space: &Name,
        span: AddressSpan,
    ) -> impl Iterator<Item = &PoolDhcpRanges> {
        self.pools_of_block(space, span.smallest_enclosing_block())
            .map(|pool| &pool.dhcp_ranges)
    }

    /// Whether a span overlaps a current or former DHCP range.
    pub(crate) fn overlaps_dhcp_range(&self, space: &Name, span: AddressSpan) -> bool {
        let mut ranges = self.dhcp_ranges(space, span).flat_map(|it| &it.whole);
        ranges.any(|range| range.overlaps(span))
    }

    /// Whether a span is exactly a current or former DHCP range. A single address never counts, because it is more
    /// likely a host.
    pub(crate) fn is_dhcp_range(&self, space: &Name, span: AddressSpan) -> bool {
        span.first != span.last
            && self
                .dhcp_ranges(space, span)
                .any(|it| it.whole.contains(&span))
    }

    /// The pools inside a block, and the one around it.
    pub(crate) fn pools_of_block(
        &self,
        space: &Name,
        block: Prefix,
    ) -> impl Iterator<Item = &PoolBlock> {
        let inside = self.pools_within(space, block).map(|(_, pool)| pool);
        inside.chain(self.pool_for_block(space, block).map(|(_, pool)| pool))
    }

    /// The network to suggest as a new pool for a block that no pool contains: the block's /24 or /64, or a smaller
    /// network if that would contain other pools.
    pub(crate) fn suggested_network(&self, space: &Name, block: Prefix) -> Prefix {
        let length = if block.first().is_ipv4() { 24 } else { 64 };
        let is_free =
            |it: &Prefix| it.length() >= length && self.pools_within(space, *it).next().is_none();
        enclosing_blocks(block)
            .take_while(is_free)
            .last()
            .unwrap_or(block)
    }

    /// Halves a block until no part has a smaller pool in it.
    pub(crate) fn split_around_pools(&self, space: &Name, block: Prefix) -> Vec<Prefix> {
        if self
            .pools_within(space, block)
            .all(|(inner, _)| *inner == block)
        {
            return vec![block];
        }
        halves(block)
            .flat_map(|half| self.split_around_pools(space, half))
            .collect()
    }
}

/// Maps each block of one space's pools to the innermost pool that has it.
fn innermost_blocks<'p>(
    pools: impl Iterator<Item = &'p Pool> + Clone,
) -> BTreeMap<Prefix, PoolBlock> {
    // A child pool may take a whole CIDR of its parent. Collect those blocks, so that they map to the child.
    let mut carved = BTreeSet::new();
    for pool in pools.clone() {
        let parent = pool.parent.iter().filter(|it| it.tenant.is_none());
        let cidrs = &pool.status.allocated_cidrs;
        carved.extend(parent.flat_map(|it| cidrs.iter().map(|cidr| (it.name.as_str(), cidr.0))));
    }
    let blocks = pools.flat_map(PoolBlock::blocks_of_existing_pool);
    let innermost = blocks.filter(|(block, pool)| !carved.contains(&(&*pool.name, *block)));
    innermost.collect()
}

/// Removes the tenant's own name from a reference to a pool. The API returns a reference as the user wrote it.
pub(crate) fn drop_own_tenant(pool: Option<&mut PoolRef>, tenant: &Name) {
    if let Some(pool) = pool {
        pool.tenant.take_if(|it| it == tenant.as_str());
    }
}

/// Parses a pool's name in the index, `NAME` or `TENANT/NAME`, into a reference.
pub(crate) fn pool_ref_of(name: &str) -> PoolRef {
    let (tenant, pool) = name.split_once('/').unzip();
    PoolRef {
        tenant: tenant.map(str::to_owned),
        name: pool.unwrap_or(name).to_owned(),
    }
}

/// The two halves of a block; none for a single address.
pub(crate) fn halves(block: Prefix) -> impl Iterator<Item = Prefix> {
    let ends = [block.first(), block.last()].into_iter();
    ends.filter_map(move |end| Prefix::around(end, block.length() + 1))
}

/// A block and all that contain it, the narrowest first.
pub(crate) fn enclosing_blocks(block: Prefix) -> impl Iterator<Item = Prefix> {
    std::iter::successors(Some(block), |block| block.parent())
}

/// Whether a host of the network can have the address.
pub(crate) fn is_host_address(address: Address, block: Prefix) -> bool {
    let pool = PoolBlock::pending("", Some(block), None);
    !block.is_single()
        && block.contains_address(address)
        && pool.reservation_reason(address).is_none()
}

/// Returns one or two blocks that cover a range without being much larger than the range.
pub(crate) fn covering_blocks(range: AddressSpan) -> Vec<Prefix> {
    let whole = range.smallest_enclosing_block();
    if whole.family().bits() - whole.length() <= 8 {
        return vec![whole];
    }
    let parts = halves(whole).flat_map(|half| range.without([half.into()]));
    parts.map(AddressSpan::smallest_enclosing_block).collect()
}

/// The gateways and next hops of a pool.
pub(crate) fn routers_of(pool: &Pool) -> impl Iterator<Item = Address> {
    let hops = pool
        .status
        .routes
        .iter()
        .flatten()
        .filter_map(|it| it.gw.as_ref()?.parse().ok());
    pool.status
        .cidrs
        .iter()
        .filter_map(|it| it.gateway)
        .chain(hops)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn innermost_pool_containing_block_is_found() {
        let pools = [
            ("10.0.0.0/8", "root"),
            ("10.1.0.0/16", "child"),
            ("::/0", "six"),
        ];
        let (space, mut known) = (Name::new("default").unwrap(), ImportPoolIndex::default());
        for (block, name) in pools {
            known.add_pending_pool(
                &space,
                block.parse().unwrap(),
                PoolBlock::pending(name, None, None),
            );
        }
        for (block, expected) in [
            ("10.1.2.3/32", Some("child")),
            ("10.1.0.0/16", Some("child")),
            ("10.0.0.0/15", Some("root")),
            ("10.2.0.0/24", Some("root")),
            ("0.0.0.0/0", None),
            ("11.0.0.0/24", None),
            ("2001:db8::/64", Some("six")),
        ] {
            let found = known.innermost_pool_containing(&space, block.parse().unwrap());
            assert_eq!(
                found.map(|(_, pool)| pool.name.as_str()),
                expected,
                "{block}"
            );
        }
    }
}
