//! Notes on stderr about a pool's unreachable next hops and former addresses.

use std::collections::BTreeMap;
use std::iter::successors;

use api::views::{FormerAddresses, Pool, UNREACHABLE_NEXT_HOP_CONDITION};
use client::{Answer, Client, Consistency, Filter};
use ipam_types::command::FormerUse;
use ipam_types::name::Name;

use crate::context::collect;
use crate::output::note;

/// The maximum number of pools that get their own warning after one change. The rest are only counted.
const WARNINGS_SHOWN_MAX: usize = 10;

/// The warning for a pool whose hosts cannot add one of their routes.
pub fn next_hop_warning(pool: &Pool) -> Option<String> {
    let mut conditions = pool.status.conditions.iter();
    let condition = conditions.find(|it| it.kind == UNREACHABLE_NEXT_HOP_CONDITION)?;
    Some(format!(
        "warning: pool {}: {}",
        pool.name, condition.message
    ))
}

/// Warns if the pool's hosts cannot add one of their routes.
pub fn warn_of_next_hop(pool: &Pool) {
    if let Some(warning) = next_hop_warning(pool) {
        note(&warning);
    }
}

/// Warns if a pool that was just created accepts no claims yet.
pub fn warn_if_created_closed(answer: &Answer<Pool>) {
    let (pool, name) = (&answer.body, &answer.body.name);
    if pool.is_closed() && !answer.is_new() {
        // Do not advise opening an existing closed pool, because it may come from a restore and still need its
        // recovery.
        note(&format!(
            "warning: pool {name} exists already, and is closed; see 'ipamctl cluster recover --status'"
        ));
    } else if pool.is_closed() && !pool.controllers.is_empty() {
        note(&format!(
            "pool {name} is closed; once its controllers have reported, 'ipamctl pool drain {name} --end' opens it"
        ));
    } else if pool.is_closed() {
        note(&format!(
            "warning: pool {name} is closed until 'ipamctl cluster recover' records its addresses in use; if it is really new, 'ipamctl pool drain {name} --end' opens it"
        ));
    }
}

/// Warns of unreachable next hops in the `changed` pools and in their descendants, which inherit routes.
pub async fn warn_of_next_hops_in_trees(client: &Client, tenant: &Name, changed: &[&Name]) {
    let reader = &client.with_consistency(Consistency::Linearizable);
    let page = |filter| async move { reader.pool_list(tenant, &filter).await };
    let pools = match collect(Filter::new(), None, page).await {
        Ok((pools, _)) => pools,
        // Only warn if the pools cannot be listed, because the change itself has succeeded.
        Err(failure) => return note(&format!("warning: next hops were not checked: {failure}")),
    };
    let by_name: BTreeMap<String, &Pool> =
        pools.iter().map(|it| (it.name.to_string(), it)).collect();
    let parent = |pool: &&Pool| by_name.get(&pool.parent.as_ref()?.to_string()).copied();
    // `take` ends the walk at a cycle of parents, which the list can contain if pools were renamed while it was read.
    let affected = pools.iter().filter(|pool| {
        successors(Some(*pool), parent)
            .take(pools.len())
            .any(|it| changed.contains(&&it.name))
    });
    let mut warnings = affected.filter_map(next_hop_warning);
    for warning in warnings.by_ref().take(WARNINGS_SHOWN_MAX) {
        note(&warning);
    }
    if let more @ 1.. = warnings.count() {
        note(&format!("warning: and {more} more"));
    }
}

/// Warns of unreachable next hops in an edited pool, and in the descendants that inherit its routes.
pub async fn warn_of_next_hops_after_edit(client: &Client, tenant: &Name, pool: &Pool) {
    let mut routes = pool.status.routes.iter().flatten();
    if pool.status.children > 0 && routes.any(|it| it.gw.is_some()) {
        warn_of_next_hops_in_trees(client, tenant, &[&pool.name]).await;
    } else {
        warn_of_next_hop(pool);
    }
}

/// Lists all former addresses, and how to free them.
pub fn print_former_addresses(pool: &Pool) {
    for former in pool.status.former_addresses.iter().flatten() {
        print_former(pool, former);
    }
}

/// Lists the addresses that have left the DHCP ranges, and how to free them.
pub fn print_former_dhcp_ranges(pool: &Pool) {
    let all = pool.status.former_addresses.iter().flatten();
    for former in all.filter(|it| it.was == FormerUse::DhcpRange.as_str()) {
        print_former(pool, former);
    }
}

fn print_former(pool: &Pool, former: &FormerAddresses) {
    let was = FormerUse::ALL
        .into_iter()
        .find(|it| it.as_str() == former.was);
    let reason = was.map_or("former address", FormerUse::reason);
    let until = former
        .reclaim_at
        .map_or_default(|time| format!(" until {time}"));
    let (name, addresses) = (&pool.name, &former.addresses);
    note(&format!(
        "{addresses} stays reserved as a {reason}{until}; once no host uses it, 'ipamctl pool edit {name} --reclaim {addresses}' frees it"
    ));
}
