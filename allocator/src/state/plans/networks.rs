//! Checks that the networks which hosts have configured still work after a change of the plan, and writes the result's
//! notes about the network settings that change.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{AllocationId, GatewayRole, Pool, PoolId};
use crate::rules::VersionedRule;
use crate::state::layout::current_gateways;
use crate::state::pools::gateway_holders::{
    allocation_view_for, holder_in_way_of_gateway, holder_under_new_gateway,
};
use crate::state::pools::gateway_reservations::{
    check_gateway_reservation_access, must_respect_gateway,
};
use crate::state::store::Store;
use crate::state::validation::plan_blocked_rejection;
use crate::state::views::effective_network_config;
use crate::types::{Address, Name, NetworkConfig, Obstacle, Prefix, Rejection};

use super::complete::{pool_and_ancestors_after_plan, routes_after_plan};
use super::draft::format_truncated_list;
use super::legacy_guards::{check_new_gateways_unallocatable, check_plan_keeps_gateways};
use super::validated::{ValidatedPlan, pool_after_plan};
use super::vlans::vlan_change_note;

pub(super) fn plan_host_networks_check(
    store: &Store,
    plan: &ValidatedPlan,
) -> Result<(), Rejection> {
    for (id, draft) in &plan.draft.pools {
        let after = pool_after_plan(store, plan, *id);
        for source in draft.sources.iter().map(|id| store.pool(*id)) {
            if source.space != after.space {
                check_pool_may_leave_space(source)?;
            }
            if draft.is_reshaped {
                next_hops_check(store, plan, *id, source)?;
            }
        }
        check_new_gateways_unallocatable(store, plan, *id, draft)?;
        check_gateway_reservation_access(store, &draft.sources, after)?;
    }
    if store.is_rule_active(VersionedRule::GatewaysAvoidHolders) {
        check_gateways_avoid_holders(store, plan)?;
    }
    let drafts = plan.draft.pools.values();
    let sources: BTreeSet<PoolId> = drafts.flat_map(|draft| &draft.sources).copied().collect();
    (sources.into_iter()).try_for_each(|id| check_plan_keeps_gateways(store, plan, id))
}

/// Checks that the change puts no gateway on an address that a claim holds or that lies in a DHCP range. Only a gateway
/// that a request names may have a holder, and a change of the plan names no gateway.
fn check_gateways_avoid_holders(store: &Store, plan: &ValidatedPlan) -> Result<(), Rejection> {
    let changes_space = |(id, after): &(&PoolId, &Pool)| {
        store
            .tables()
            .pools
            .get(**id)
            .is_some_and(|before| before.space != after.space)
    };
    let arriving: Vec<(&PoolId, &Pool)> = plan.pools.iter().filter(changes_space).collect();
    let mut new_gateways = BTreeMap::new();
    for (id, draft) in &plan.draft.pools {
        let after = pool_after_plan(store, plan, *id);
        let sources = draft.sources.iter().map(|id| store.pool(*id));
        let known: BTreeSet<Address> = sources
            .filter(|source| source.space == after.space)
            .flat_map(current_gateways)
            .collect();
        for gateway in current_gateways(after).filter(|gateway| !known.contains(gateway)) {
            check_not_in_way(
                store,
                plan,
                gateway,
                holder_under_new_gateway(store, after, gateway),
            )?;
            new_gateways.insert(gateway, after);
        }
    }
    // Check the holders of each pool that changes its space against the gateways of the new space.
    // `holder_under_new_gateway` misses these holders, because the index still has their pool in its old space.
    for (id, after) in arriving {
        for cidr in after.cidrs() {
            let tenants = pool_and_ancestors_after_plan(store, &plan.draft, *id)
                .map(|ancestor| pool_after_plan(store, plan, ancestor).tenant);
            let there = tenants.flat_map(|tenant| {
                store
                    .index()
                    .gateways
                    .gateways_in_block(tenant, &after.space, cidr)
            });
            let there = there
                .filter(|(.., role)| *role == GatewayRole::Current)
                .map(|(gateway, user, _)| (gateway, store.pool(user)));
            let new = new_gateways
                .range(cidr.first()..=cidr.last())
                .map(|(gateway, user)| (*gateway, *user));
            for (gateway, _) in there
                .chain(new)
                .filter(|(gateway, user)| must_respect_gateway(store, user, *gateway, after))
            {
                check_not_in_way(
                    store,
                    plan,
                    gateway,
                    holder_in_way_of_gateway(store, *id, gateway),
                )?;
            }
        }
    }
    Ok(())
}

fn check_not_in_way(
    store: &Store,
    plan: &ValidatedPlan,
    gateway: Address,
    held: Option<AllocationId>,
) -> Result<(), Rejection> {
    let Some(held) = held else {
        return Ok(());
    };
    let view = allocation_view_for(store, plan.draft.tenant, held);
    let pool = store.pool(store.allocation(held).pool);
    let range = pool
        .leased_range_overlapping(Prefix::single(gateway))
        .filter(|_| view.is_some());
    Err(Rejection::PlanBlocked(Box::new(Obstacle {
        reason: match range {
            Some(range) => {
                format!(
                    "{gateway} would be a gateway, but lies in the DHCP range {range}. Change the range first."
                )
            }
            None => format!("{gateway} would be a gateway, but a claim holds it."),
        },
        holders: Vec::from_iter(view),
        alternatives: Vec::new(),
    })))
}

/// Checks that each route's next hop stays in the subnet of a block with a gateway, if it lies in that block's subnet
/// before the change.
fn next_hops_check(
    store: &Store,
    plan: &ValidatedPlan,
    id: PoolId,
    source: &Pool,
) -> Result<(), Rejection> {
    let after = pool_after_plan(store, plan, id);
    let routes = routes_after_plan(store, &plan.draft, id);
    let routes = routes.as_deref().unwrap_or_default();
    for hop in routes.iter().filter_map(|route| route.gw) {
        for block in after.blocks.iter().filter(|block| block.gateway.is_some()) {
            let before = source.block_containing(block.cidr);
            if before.is_some_and(|before| before.subnet.contains_address(hop))
                && !block.subnet.contains_address(hop)
            {
                return Err(plan_blocked_rejection(format!(
                    "A route goes via {hop}, which would lie outside the subnet {} of the pool {}. Edit the routes first.",
                    block.subnet, after.spec.name
                )));
            }
        }
    }
    Ok(())
}

/// Returns the names of the tenant's child pools that share their parent's subnet before the change, but not after it.
fn children_keeping_old_subnet<'s>(store: &'s Store, plan: &ValidatedPlan) -> BTreeSet<&'s Name> {
    let mut names = BTreeSet::new();
    for (id, draft) in plan
        .draft
        .pools
        .iter()
        .filter(|(_, draft)| draft.is_reshaped)
    {
        for source in &draft.sources {
            for (cidr, child_id) in &store.pool_index(*source).usage.children {
                let child = store.pool(*child_id);
                let [own, before, after] = [
                    child,
                    store.pool(*source),
                    pool_after_plan(store, plan, *id),
                ]
                .map(|pool| pool.block_containing(*cidr).map(|block| block.subnet));
                let stays = child.tenant == plan.draft.tenant
                    && !plan.draft.removed_pools.contains_key(child_id);
                if stays && own == before && own != Some(*cidr) && after.is_some() && after != own {
                    names.insert(&child.spec.name);
                }
            }
        }
    }
    names
}

/// Returns notes for the user about the pools whose VLAN, DNS settings, MTU or parameters change, the child pools that
/// keep their parent's former subnet, and the pools whose pods get their mask and gateway from a CNI configuration.
pub(super) fn network_change_notes(store: &Store, plan: &ValidatedPlan) -> Vec<String> {
    let (mut inheriting, mut of_cni) = (Vec::new(), Vec::new());
    for (id, draft) in &plan.draft.pools {
        let Some(before) = store.tables().pools.get(*id).filter(|_| draft.is_reshaped) else {
            continue;
        };
        let mut after = NetworkConfig::default();
        for above in pool_and_ancestors_after_plan(store, &plan.draft, *id) {
            after.inherit_unset_fields(&pool_after_plan(store, plan, above).spec.network_config);
        }
        let now = effective_network_config(store, before);
        if (now.dns, now.mtu, now.parameters) != (after.dns, after.mtu, after.parameters) {
            inheriting.push(&draft.spec.name);
        }
    }
    for (id, draft) in &plan.draft.pools {
        if draft.is_reshaped && pool_after_plan(store, plan, *id).is_of_cni_network() {
            of_cni.push(&draft.spec.name);
        }
    }
    let mut notes = Vec::from_iter(vlan_change_note(store, plan));
    if !inheriting.is_empty() {
        notes.push(format!(
            "The holders in and below {} inherit other DNS settings, another MTU or other parameters.",
            format_truncated_list(inheriting)
        ));
    }
    let left_behind = children_keeping_old_subnet(store, plan);
    if !left_behind.is_empty() {
        notes.push(format!(
            "The child pools {} keep their parent's former subnet. If they are on the same link, edit their subnet too: a DHCP server cannot serve nested subnets.",
            format_truncated_list(left_behind)
        ));
    }
    if !of_cni.is_empty() {
        notes.push(format!(
            "Pods in {} get their mask and gateway from their CNI network configuration. Change it too.",
            format_truncated_list(of_cni)
        ));
    }
    notes
}

/// Checks that a pool that leaves its space does not belong to a CNI network. The move frees the pool's addresses in
/// that space, so the plugin could create the pool again and allocate them twice.
fn check_pool_may_leave_space(pool: &Pool) -> Result<(), Rejection> {
    if !pool.is_of_cni_network() {
        return Ok(());
    }
    Err(plan_blocked_rejection(format!(
        "The pool {} belongs to a CNI network, whose plugin could create it again in its space and allocate its addresses twice.",
        pool.spec.name
    )))
}
