//! The CNI agents and Kubernetes controllers that have to report on a restored tenant.

use std::collections::BTreeSet;

use api::views::{Pool, TenantRecovery};
use ipam_types::command::Manager;
use ipam_types::name::Name;

use super::claims::Inventory;

/// Maximum number of names that a message lists.
const NAMES_SHOWN_MAX: usize = 10;

/// Returns why the pools that may have pods must stay closed: some hosts or controllers have not reported, or report
/// conflicts. Any host may have started its first pod in such a pool after the backup.
pub(crate) fn reason_to_wait_for_hosts(
    inventory: &Inventory,
    state: &TenantRecovery,
) -> Option<String> {
    let conflicts = state.hosts.iter().filter(|host| host.conflict_count > 0);
    let reasons: [(BTreeSet<String>, _); 2] = [
        (unreported_hosts(inventory, state), "have not reported"),
        (
            conflicts.map(|host| host.node.to_string()).collect(),
            "report conflicts",
        ),
    ];
    let (hosts, what) = reasons.iter().find(|(hosts, _)| !hosts.is_empty())?;
    let clusters = cluster_names(inventory);
    let (who, names) = match hosts - &clusters {
        others if others.is_empty() => ("the controllers", hosts.clone()),
        others => ("the CNI agents", others),
    };
    Some(format!("{who} of {} {what}", format_name_list(&names)))
}

/// The pools that have pods, or belong to a CNI network or to the Nodes or Services of a cluster.
pub fn pools_of_pods(inventory: &Inventory) -> BTreeSet<String> {
    let pods = inventory.claims.values().filter(|held| held.host.is_some());
    let networks = inventory
        .pools()
        .iter()
        .filter(|(_, pool)| pool.manager() == Some(Manager::Cni));
    pods.map(|held| inventory.parent_if_node_block(&held.pool))
        .chain(networks.map(|(name, _)| name.clone()))
        .chain(pools_of_clusters(inventory).map(|(pool, _)| pool.to_owned()))
        .collect()
}

/// Yields the pools of Kubernetes Nodes and Services as pairs of pool and controller. The controller is named by a
/// claim in the pool, by the pool itself or by an ancestor.
fn pools_of_clusters(inventory: &Inventory) -> impl Iterator<Item = (&str, &str)> {
    let claims = inventory.claims.values();
    let claims = claims.filter_map(|held| Some((held.pool.as_str(), held.cluster.as_deref()?)));
    claims.chain(inventory.pools().iter().flat_map(|(name, pool)| {
        let listed = inventory
            .pool_and_ancestors(name)
            .flat_map(|it| &it.controllers);
        let owner = Manager::controller(pool.manager(), pool.owner.as_ref());
        listed
            .map(String::as_str)
            .chain(owner)
            .map(|it| (name.as_str(), it))
    }))
}

/// The pools that list controllers, or whose ancestor does. Unlike the pools of pods, these pools often have other
/// clients too.
pub fn pools_of_services(inventory: &Inventory) -> BTreeSet<String> {
    let is_listed = |name: &&String| {
        inventory
            .pool_and_ancestors(name)
            .any(|it| !it.controllers.is_empty())
    };
    inventory
        .pools()
        .keys()
        .filter(is_listed)
        .cloned()
        .collect()
}

/// The Kubernetes clusters whose Nodes or Services have their addresses in the tenant.
pub fn cluster_names(inventory: &Inventory) -> BTreeSet<String> {
    pools_of_clusters(inventory)
        .map(|(_, cluster)| cluster.to_owned())
        .collect()
}

/// The hosts and clusters that use closed pools according to the backup, and have not reported.
pub fn unreported_hosts(inventory: &Inventory, state: &TenantRecovery) -> BTreeSet<String> {
    let reported: BTreeSet<&str> = state.hosts.iter().map(|host| host.node.as_str()).collect();
    let claims = inventory.claims.values();
    let hosts = claims.filter_map(|held| Some((held.pool.as_str(), held.host.as_deref()?)));
    hosts
        .filter(|_| state.active)
        .chain(pools_of_clusters(inventory))
        .filter(|(pool, _)| {
            inventory
                .pools()
                .get(*pool)
                .map_or(state.active, Pool::is_closed)
        })
        .filter(|(_, name)| !reported.contains(name))
        .map(|(_, name)| name.to_owned())
        .collect()
}

/// The pools, as `TENANT/POOL`, in which this tenant has recorded or confirmed a claim since the restore, or whose controller or
/// CNI agents have reported. They include other tenants' shared pools.
pub fn reported_pools(
    tenant: &Name,
    inventory: &Inventory,
    state: &TenantRecovery,
) -> BTreeSet<String> {
    let reporters: BTreeSet<String> = state.hosts.iter().map(|it| it.node.to_string()).collect();
    let has_agent_reported = !reporters.is_subset(&cluster_names(inventory));
    let claims = inventory.claims.values();
    let claims =
        claims.filter(|it| !it.is_from_backup || (it.host.is_some() && has_agent_reported));
    let networks = inventory.pools().iter();
    let networks =
        networks.filter(|(_, it)| has_agent_reported && it.manager() == Some(Manager::Cni));
    let of_clusters = pools_of_clusters(inventory).filter(|(_, it)| reporters.contains(*it));
    claims
        .map(|held| held.pool.as_str())
        .chain(networks.map(|(name, _)| name.as_str()))
        .chain(of_clusters.map(|(pool, _)| pool))
        .map(|pool| match inventory.parent_if_node_block(pool) {
            shared if shared.contains('/') => shared,
            own => format!("{tenant}/{own}"),
        })
        .collect()
}

/// Joins the first few names for a message, and counts the rest, as in "a, b and 3 more".
pub fn format_name_list(names: &BTreeSet<String>) -> String {
    let first: Vec<&str> = names
        .iter()
        .take(NAMES_SHOWN_MAX)
        .map(String::as_str)
        .collect();
    match names.len() - first.len() {
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}
