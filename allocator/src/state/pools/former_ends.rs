//! Keeps the ends of a changed subnet (its network and broadcast addresses, or its anycast address) from new hosts.
//!
//! A host keeps the mask that it was told, so it cannot reach another host at an end of that subnet. The rule is:
//! **if an edit or a change of the plan would let a pool choose an end of a subnet that is in use, the pool reserves
//! that end as a former address.** Nothing is stored for each claim, so the pools must tell whether a subnet is in use.
//!
//! There are two exceptions. A pool with `allAddresses` reserves nothing. And an end that was not protected before, as
//! in a pool with neither a gateway nor `usableOnly`, is not protected afterwards.
//!
//! A pool with hosts, in itself or below it, also lists a former end that lies outside its CIDRs, so that it reserves
//! the address if it grows again. No other pool reserves that address: in a site, it would block the space that a
//! shrinking subnet gives back.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use crate::record::{Pool, PoolBlock, PoolId};
use crate::rules::VersionedRule;
use crate::state::layout::{
    DefaultClaimMode, default_claim_mode, is_former_end_exclusion, unusable_addresses,
};
use crate::state::store::Store;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::types::{Address, Exclusion, PoolSpec, Prefix, Range};

use super::fields::ResolvedPoolFields;
use super::former::former_address_exclusion;
use super::gateways::{has_host_in_overlap, has_hosts};
use super::skipped::exclude_widened_subnet_ends;

/// Adds to a changed pool's exclusions the ends of its former subnets (network, broadcast or anycast addresses) that it
/// must reserve. `spec`, `fields` and `parent` describe the pool `id` after the change, and `sources` are the existing
/// pools whose addresses it gets.
///
/// An end is excluded even if a claim or a child pool holds it, so that the pool reserves it when that holder goes.
pub(crate) fn keep_former_subnet_ends(
    store: &Store,
    id: PoolId,
    sources: &[PoolId],
    parent: Option<PoolId>,
    spec: &mut PoolSpec,
    fields: &ResolvedPoolFields,
) {
    if !store.is_rule_active(VersionedRule::ChangedSubnetsKeepTheirEnds) {
        return exclude_widened_subnet_ends(store, sources, spec, &fields.blocks);
    }
    if spec.all_addresses {
        return;
    }
    let changed = ChangedPool { spec, fields };
    let source_pools = || sources.iter().map(|id| store.pool(*id));
    // An end in a DHCP range gets no exclusion. An exclusion cannot overlap a DHCP range, and the range keeps the
    // address from claims anyway.
    let is_leased = |address: Address| {
        let single = Prefix::single(address);
        source_pools().any(|source| source.leased_range_overlapping(single).is_some())
    };
    let mut former: BTreeMap<Address, Exclusion> = BTreeMap::new();
    for (source_id, source) in sources.iter().zip(source_pools()) {
        let changed_blocks = source.blocks.iter().filter(|old| {
            changed.inherits_protection(source, old) && !changed.retains_subnet_of(old)
        });
        for old in changed_blocks {
            // A part of a split pool must exclude an end even if it would skip that address anyway. The subnet's hosts
            // may be in another part, so a later edit of this part would not find the subnet in use.
            let is_narrower =
                |new: &PoolBlock| new.subnet != old.subnet && old.subnet.contains(new.subnet);
            let is_part = !sources.contains(&id) && fields.blocks.iter().any(is_narrower);
            for (end, kind) in unusable_addresses(old.subnet) {
                let is_used_below = || has_descendant_using(store, *source_id, old.subnet, end);
                let is_needed = if changed.lacks(end) {
                    changed.gets_hosts_of(store, *source_id, old)
                        || (changed.gets_child_of(store, *source_id) && is_used_below())
                } else {
                    changed.has_unreserved(end)
                        && !is_leased(end)
                        && (is_part || !changed.skips(end))
                        && (is_subnet_in_use(store, *source_id, old, &fields.blocks)
                            || is_used_below())
                };
                if is_needed {
                    former.insert(end, former_address_exclusion(store, end, kind));
                }
            }
        }
    }
    // An ancestor's exclusion has no effect inside this pool, so the pool repeats it for an address that it gains.
    for listed in former_ends_at_or_above(store, parent) {
        let single = Prefix::single(listed.first);
        let is_gained = source_pools().all(|source| source.block_containing(single).is_none());
        if is_gained && changed.has_unreserved(listed.first) {
            former.insert(listed.first, listed.clone());
        }
    }
    spec.exclude.extend(former.into_values());
}

/// Copies into a changed pool's exclusions the former subnet ends of the pool `source` that lie outside the changed
/// pool. Does so only if the changed pool gets hosts or child pools of `source`.
pub(crate) fn carry_over_outside_former_ends(
    store: &Store,
    source: PoolId,
    spec: &mut PoolSpec,
    fields: &ResolvedPoolFields,
) {
    if !store.is_rule_active(VersionedRule::ChangedSubnetsKeepTheirEnds) {
        return;
    }
    let (changed, before) = (ChangedPool { spec, fields }, store.pool(source));
    let outside: BTreeMap<Address, Exclusion> = (before.spec.exclude.iter())
        .filter(|listed| is_former_end_exclusion(listed) && changed.lacks(listed.first))
        .map(|listed| (listed.first, listed.clone()))
        .collect();
    let gets_hosts = |old| changed.gets_hosts_of(store, source, old);
    if !outside.is_empty()
        && (before.blocks.iter().any(gets_hosts) || changed.gets_child_of(store, source))
    {
        spec.exclude.extend(outside.into_values());
    }
}

/// Whether an exclusion is a former subnet end (such as a broadcast address) that the hosts of the pool's children may
/// need. The pool keeps such an exclusion even if it lies outside the pool's CIDRs, and the pool itself has no hosts.
pub(super) fn is_former_end_of_children(store: &Store, id: PoolId, exclusion: &Exclusion) -> bool {
    store.is_rule_active(VersionedRule::ChangedSubnetsKeepTheirEnds)
        && is_former_end_exclusion(exclusion)
        && !store.pool_index(id).usage.children.is_empty()
}

/// A pool as it will be after a change.
struct ChangedPool<'a> {
    spec: &'a PoolSpec,
    fields: &'a ResolvedPoolFields,
}

impl ChangedPool<'_> {
    /// Whether the address lies in the pool, and nothing reserves it there.
    fn has_unreserved(&self, address: Address) -> bool {
        let is_unreserved_in = |block: &PoolBlock| {
            block.cidr.contains_address(address)
                && block.gateway != Some(address)
                && !(self.is_usable_only() && is_end_of(block.subnet, address))
        };
        self.fields.blocks.iter().any(is_unreserved_in) && !self.excludes(address)
    }

    /// Whether the address lies outside the pool's CIDRs, and is not yet in the pool's exclusions.
    fn lacks(&self, address: Address) -> bool {
        let mut blocks = self.fields.blocks.iter();
        !blocks.any(|block| block.cidr.contains_address(address)) && !self.excludes(address)
    }

    fn excludes(&self, address: Address) -> bool {
        let mut exclusions = self.spec.exclude.iter();
        exclusions.any(|exclusion| exclusion.range().overlaps(Range::single(address)))
    }

    /// Whether a child pool of `source` lies in the pool.
    fn gets_child_of(&self, store: &Store, source: PoolId) -> bool {
        let children = &store.pool_index(source).usage.children;
        self.fields.blocks.iter().any(|new| {
            let first = children.range((new.cidr, 0)..).next();
            first.is_some_and(|(block, _)| new.cidr.contains(*block))
        })
    }

    /// Whether the pool gets a host that lies in the block `old` of the pool `source`.
    fn gets_hosts_of(&self, store: &Store, source: PoolId, old: &PoolBlock) -> bool {
        let mut blocks = self.fields.blocks.iter();
        has_hosts(store, source)
            && blocks.any(|new| has_host_in_overlap(store, source, old.cidr, new.cidr))
    }

    /// Whether the pool never chooses the address for a host, because the address is an end (such as the broadcast
    /// address) of a subnet with a gateway.
    fn skips(&self, address: Address) -> bool {
        self.fields.blocks.iter().any(|block| {
            block.cidr.contains_address(address)
                && block.gateway.is_some()
                && is_end_of(block.subnet, address)
        })
    }

    /// Whether the pool `source` kept the subnet ends of its block `old` from hosts, in a way that this pool must
    /// continue. If only `usableOnly` protected the ends, turning it off is meant to free them.
    fn inherits_protection(&self, source: &Pool, old: &PoolBlock) -> bool {
        let was_usable_only = source.spec.usable_only && source.defaults_to_single_address();
        (old.gateway.is_some() && !source.spec.all_addresses)
            || (was_usable_only && self.is_usable_only())
    }

    /// Whether the pool still has the subnet of the block `old`, and still protects that subnet's ends. Such a subnet
    /// has not changed, so a later edit does not reserve an end again that an operator has reclaimed.
    fn retains_subnet_of(&self, old: &PoolBlock) -> bool {
        let protects_ends = |new: &PoolBlock| new.gateway.is_some() || self.is_usable_only();
        let mut successors = (self.fields.blocks.iter())
            .filter(|new| new.cidr.overlaps(old.cidr))
            .peekable();
        successors.peek().is_some()
            && successors.all(|new| new.subnet == old.subnet && protects_ends(new))
    }

    fn is_usable_only(&self) -> bool {
        let (default, family) = (self.fields.bounds.default, self.fields.family);
        default_claim_mode(self.spec.usable_only, default, family) == DefaultClaimMode::UsableOnly
    }
}

/// Whether hosts outside the pool's descendants may have been told the subnet of the pool's block `old`. This is false
/// for a site, which has a gateway rule only so that its child pools inherit the rule. Reserving a site's ends would
/// block its first or last subnet.
fn is_subnet_in_use(store: &Store, id: PoolId, old: &PoolBlock, new_blocks: &[PoolBlock]) -> bool {
    let pool = store.pool(id);
    // A subnet that extends beyond the block counts as in use, because its hosts may be in any pool.
    let is_part_of_subnet = old.subnet != old.cidr;
    // An empty subnet that is widened counts as in use, because it may have hosts that are not recorded yet.
    let is_empty_and_widened = pool.defaults_to_single_address()
        && store.pool_index(id).usage.children.is_empty()
        && (new_blocks.iter())
            .any(|new| new.subnet != old.subnet && new.subnet.contains(old.subnet));
    let has_former_end_of_ancestor = || {
        former_ends_at_or_above(store, pool.parent_id())
            .any(|listed| is_end_of(old.subnet, listed.first))
    };
    has_hosts(store, id)
        || is_part_of_subnet
        || is_empty_and_widened
        || has_former_end_of_ancestor()
}

/// Whether a descendant of the pool has hosts for which `end` may be an end of their subnet. The descendant then has
/// that subnet or a wider one, or lists the address as a former end.
fn has_descendant_using(store: &Store, id: PoolId, subnet: Prefix, end: Address) -> bool {
    let children = |id: PoolId| store.pool_index(id).usage.child_pools.keys().copied();
    let mut open: Vec<PoolId> = children(id).collect();
    while let Some(descendant) = open.pop() {
        let pool = store.pool(descendant);
        let is_listed = |listed: &Exclusion| is_former_end_exclusion(listed) && listed.first == end;
        let has_end = pool
            .blocks
            .iter()
            .any(|block| block.subnet.contains(subnet))
            || pool.spec.exclude.iter().any(is_listed);
        if has_end && has_hosts(store, descendant) {
            return true;
        }
        open.extend(children(descendant));
    }
    false
}

/// Returns the former subnet ends in the exclusions of a pool and its ancestors. There are none for a pool that a
/// change has yet to create.
fn former_ends_at_or_above(store: &Store, id: Option<PoolId>) -> impl Iterator<Item = &Exclusion> {
    let pool = id.and_then(|id| store.tables().pools.get(id));
    let lineage = (pool.into_iter()).flat_map(|pool| pool_and_ancestors(store.tables(), pool));
    lineage
        .flat_map(|pool| &pool.spec.exclude)
        .filter(|exclusion| is_former_end_exclusion(exclusion))
}

fn is_end_of(subnet: Prefix, address: Address) -> bool {
    unusable_addresses(subnet).any(|(end, _)| end == address)
}
