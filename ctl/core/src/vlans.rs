//! Reads VLANs from the status of pools, and reports the duplicates and invalid values in a domain.

use std::collections::BTreeMap;
use std::iter::successors;

use api::diff::Document;
use api::views::Pool;
use api::vlan::{KEY, id_in_text};
use client::{Client, Consistency, Filter};
use ipam_types::name::Name;
use serde_json::Value;

use crate::context::collect;
use crate::output::note;

/// The fields in which the server copies a pool's VLAN to the key `vlan`.
pub const MIRROR_FIELDS: [&str; 2] = ["labels", "parameters"];

/// Returns the pool's VLAN ID, unless the pool inherits it.
pub fn own_vlan(pool: &Pool) -> Option<u16> {
    pool.status.vlan.filter(|_| !pool.status.vlan_inherited)
}

/// Returns the name of the pool that sets `pool`'s VLAN ID: the pool itself, or the nearest ancestor among `pools` that
/// has its own ID.
pub fn vlan_source<'a>(pool: &'a Pool, pools: &BTreeMap<&str, &'a Pool>) -> &'a str {
    let inherits_from = |pool: &&'a Pool| {
        let parent = pool
            .parent
            .as_ref()
            .filter(|_| pool.status.vlan_inherited)?;
        pools
            .get(parent.name.as_str())
            .copied()
            .filter(|_| parent.tenant.is_none())
    };
    // `take` ends the walk at a cycle of parents, which the list can contain if pools were renamed while it was read.
    let lineage = successors(Some(pool), inherits_from).take(pools.len() + 1);
    lineage.last().unwrap_or(pool).name.as_str()
}

/// Changes a patch so that it does not remove the label `vlan`, which would remove the VLAN.
pub fn keep_vlan_label(patch: &mut Document) {
    if let Some(Value::Object(changes)) = patch.get_mut("labels") {
        changes.retain(|key, value| key != KEY || !value.is_null());
        if changes.is_empty() {
            patch.remove("labels");
        }
    }
}

/// Adds the label `vlan` and the parameter `vlan` of `wanted` to a patch. Without them, a patch of the field `vlan`
/// would overwrite or remove both.
pub fn restate_vlan_keys(patch: &mut Document, wanted: &Document) {
    for field in MIRROR_FIELDS {
        if let Some(text) = wanted.get(field).and_then(|it| it[KEY].as_str()) {
            patch.entry(field).or_insert(Value::Null)[KEY] = text.into();
        }
    }
}

/// Warns of shared VLAN IDs and invalid VLAN values in the VLAN domain of the pool `edited`, which may be the result of
/// a dry run.
pub async fn warn_of_domain(client: &Client, tenant: &Name, edited: &Pool) {
    let Some(domain) = &edited.status.vlan_domain else {
        return;
    };
    let pools = list_pools_or_warn(client, tenant).await;
    let mut by_name = pools_by_name(&pools);
    by_name.insert(edited.name.as_str(), edited);
    let members = pools_in_domain_of(edited, &by_name, tenant);
    for pool in &members {
        let name = pool.name.as_str();
        if let Some(text) = &pool.status.invalid_vlan {
            note(&format!(
                "warning: pool {name} has the VLAN {text:?}, which is not an ID; 'ipamctl pool edit {name} --vlan ID' corrects it"
            ));
        }
        if let Some(id) = pool.labels.0.get(KEY).and_then(|it| id_in_text(it))
            && pool.status.vlan != Some(id)
        {
            note(&format!(
                "warning: the parameter vlan of pool {name} overrides its label, so VLAN {id} counts as free; 'ipamctl pool edit {name} --vlan ID' sets both"
            ));
        }
    }
    for (id, names) in shared_ids(&members, &by_name) {
        warn_of_sharing(&names, id, domain);
    }
}

/// Warns of each VLAN ID that several pools share, if one of these pools did not have the ID in `before`.
pub async fn warn_of_new_sharing(client: &Client, tenant: &Name, before: &BTreeMap<String, Pool>) {
    let pools = list_pools_or_warn(client, tenant).await;
    let by_name = pools_by_name(&pools);
    let mut by_domain = BTreeMap::<&Name, Vec<&Pool>>::new();
    for pool in &pools {
        if let Some(domain) = &pool.status.vlan_domain {
            by_domain.entry(domain).or_default().push(pool);
        }
    }
    for (domain, members) in by_domain {
        for (id, names) in shared_ids(&members, &by_name) {
            let had_id = |name: &&str| {
                let status = before.get(*name).map(|pool| &pool.status);
                status.is_some_and(|status| {
                    (status.vlan, status.vlan_domain.as_ref()) == (Some(id), Some(domain))
                })
            };
            if !names.iter().all(had_id) {
                warn_of_sharing(&names, id, domain);
            }
        }
    }
}

/// Returns each VLAN ID that more than one pool gives to the `members` of a VLAN domain, with the names of these pools.
/// If the ID is inherited from a pool outside the domain, the name is that of a member that sets the domain.
fn shared_ids<'a>(
    members: &[&'a Pool],
    by_name: &BTreeMap<&str, &'a Pool>,
) -> Vec<(u16, Vec<&'a str>)> {
    let mut by_id = BTreeMap::<u16, BTreeMap<&str, &str>>::new();
    for pool in members {
        let Some(id) = pool.status.vlan else { continue };
        let (sources, name) = (by_id.entry(id).or_default(), pool.name.as_str());
        if own_vlan(pool).is_some() {
            sources.insert(name, name);
        } else if pool.vlan_domain.is_some() {
            sources.entry(vlan_source(pool, by_name)).or_insert(name);
        }
    }
    let shared = by_id.into_iter().filter(|(_, sources)| sources.len() > 1);
    shared
        .map(|(id, sources)| (id, sources.into_values().collect()))
        .collect()
}

fn pools_by_name(pools: &[Pool]) -> BTreeMap<&str, &Pool> {
    pools
        .iter()
        .map(|pool| (pool.name.as_str(), pool))
        .collect()
}

fn warn_of_sharing(names: &[&str], id: u16, domain: &Name) {
    let names = names.join(", ");
    note(&format!(
        "warning: pools {names} share VLAN {id} in domain {domain}"
    ));
}

/// Lists the tenant's pools. A failure gives only a warning and an empty list, because the change that is being checked
/// has already succeeded.
async fn list_pools_or_warn(client: &Client, tenant: &Name) -> Vec<Pool> {
    let reader = &client.with_consistency(Consistency::Linearizable);
    let page = |filter| async move { reader.pool_list(tenant, &filter).await };
    match collect(Filter::new(), None, page).await {
        Ok((pools, _)) => pools,
        Err(failure) => {
            note(&format!("warning: VLANs were not checked: {failure}"));
            Vec::new()
        }
    }
}

/// Returns the pools in the VLAN domain of `edited`. It includes the pools that inherit their domain from `edited`,
/// because after a dry run `by_name` still shows their former domain.
fn pools_in_domain_of<'a>(
    edited: &'a Pool,
    by_name: &BTreeMap<&str, &'a Pool>,
    tenant: &Name,
) -> Vec<&'a Pool> {
    let inherits_from = |pool: &&Pool| {
        let parent = pool
            .parent
            .as_ref()
            .filter(|_| pool.vlan_domain.is_none())?;
        let is_own = parent
            .tenant
            .as_ref()
            .is_none_or(|it| it == tenant.as_str());
        by_name
            .get(parent.name.as_str())
            .copied()
            .filter(|_| is_own)
    };
    // `take` ends the walk at a cycle of parents, which the list can contain if pools were renamed while it was read.
    let members = by_name.values().copied().filter(|pool| {
        pool.status.vlan_domain == edited.status.vlan_domain
            || successors(Some(*pool), inherits_from)
                .take(by_name.len())
                .any(|it| it.name == edited.name)
    });
    members.collect()
}
