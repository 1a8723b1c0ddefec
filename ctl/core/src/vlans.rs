//! Reads VLANs from the status of pools, and reports the duplicates and invalid values in a domain.

use std::collections::BTreeMap;
use std::iter::successors;

use api::diff::Document;
use api::views::Pool;
use api::vlan::KEY;
use client::{Client, Consistency, Filter};
use ipam_types::name::Name;
use serde_json::Value;

use crate::context::collect;
use crate::output::note;

/// The fields in which the server copies a pool's VLAN to the key `vlan`.
pub const MIRROR_FIELDS: [&str; 2] = ["labels", "parameters"];

/// The ID that a pool has itself, and does not inherit.
pub fn own_vlan(pool: &Pool) -> Option<u16> {
    pool.status.vlan.filter(|_| !pool.status.vlan_inherited)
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

/// Adds the label and parameter `vlan` of `wanted` to a patch. Otherwise a patch of the field would overwrite or remove them.
pub fn restate_vlan_keys(patch: &mut Document, wanted: &Document) {
    for field in MIRROR_FIELDS {
        if let Some(text) = wanted.get(field).and_then(|it| it[KEY].as_str()) {
            patch.entry(field).or_insert(Value::Null)[KEY] = text.into();
        }
    }
}

/// Lists the shared IDs and invalid values in the domain of a pool. `edited` may be the result of a dry run.
pub async fn warn_of_domain(client: &Client, tenant: &Name, edited: &Pool) {
    let Some(domain) = &edited.status.vlan_domain else {
        return;
    };
    let reader = &client.with_consistency(Consistency::Linearizable);
    let page = |filter| async move { reader.pool_list(tenant, &filter).await };
    let pools = match collect(Filter::new(), None, page).await {
        Ok((pools, _)) => pools,
        // The change itself has succeeded.
        Err(failure) => return note(&format!("warning: VLANs were not checked: {failure}")),
    };
    let mut by_id = BTreeMap::<u16, Vec<&str>>::new();
    for pool in pools_in_domain_of(edited, &pools, tenant) {
        let name = pool.name.as_str();
        if let Some(id) = own_vlan(pool) {
            by_id.entry(id).or_default().push(name);
        }
        if let Some(text) = &pool.status.invalid_vlan {
            note(&format!(
                "warning: pool {name} has the VLAN {text:?}, which is not an ID; 'ipamctl pool edit {name} --vlan ID' corrects it"
            ));
        }
    }
    for (id, names) in by_id.iter().filter(|(_, names)| names.len() > 1) {
        let names = names.join(", ");
        note(&format!(
            "warning: pools {names} share VLAN {id} in domain {domain}"
        ));
    }
}

/// After a dry run, the list still shows the former domain for the pool and for those that inherit from it.
fn pools_in_domain_of<'a>(edited: &'a Pool, listed: &'a [Pool], tenant: &Name) -> Vec<&'a Pool> {
    let mut by_name: BTreeMap<&str, &Pool> =
        listed.iter().map(|it| (it.name.as_str(), it)).collect();
    by_name.insert(edited.name.as_str(), edited);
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
    // The bound ends a cycle, which a list that was read during renames can contain.
    let members = by_name.values().copied().filter(|pool| {
        pool.status.vlan_domain == edited.status.vlan_domain
            || successors(Some(*pool), inherits_from)
                .take(by_name.len())
                .any(|it| it.name == edited.name)
    });
    members.collect()
}
