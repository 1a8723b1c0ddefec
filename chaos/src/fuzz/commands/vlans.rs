//! Draws VLAN fields, and checks from outside that no ID gets a second pool in its domain unless a request means that.

use std::collections::BTreeMap;

use ipam_types::command::{Command, PoolSource, PoolSpec};
use ipam_types::edit::PoolChange;
use ipam_types::name::Name;
use ipam_types::plan::PlanAction;
use ipam_types::slice::SliceWrite;
use ipam_types::view::PoolView;
use ipam_types::vlan::VlanChoice;
use serde_json::{Value, json};

use super::choices::FuzzChoices;

/// Sometimes adds VLAN fields to the body of a new pool or of a patch.
pub(super) fn add_random_vlan_fields(
    choices: &mut FuzzChoices<'_>,
    pools: &[PoolView],
    body: &mut Value,
) {
    let id = 1 + choices.below(3);
    match choices.below(16) {
        0 | 1 => body["vlan"] = json!(id),
        2 | 3 => body["vlan"] = json!("next"),
        4 => {
            body["vlan"] = json!(
                choices
                    .one_of(pools)
                    .map(|it| json!({ "sameAs": it.spec.name }))
            );
        }
        5 => body["vlan"] = json!(choices.one_in(2).then(|| json!({ "shared": id }))),
        6 => body["labels"]["vlan"] = json!(choices.random_word(&["1", "2", "Lab (3)", "trunk"])),
        7 => body["parameters"]["vlan"] = json!(id.to_string()),
        8 => body["vlanRanges"] = json!([format!("{id}-3")]),
        _ => {}
    }
    if choices.one_in(if body["cidrs"].is_array() { 2 } else { 4 }) {
        body["vlanDomain"] = json!(choices.one_of(&[Some("d0"), Some("d0"), Some("d1"), None]));
    }
}

pub(super) fn check_vlans(
    before: &[PoolView],
    command: &Command,
    after: &[PoolView],
) -> Result<(), String> {
    let (was, is) = (holder_counts(before), holder_counts(after));
    for (key @ (tenant, id, domain), count) in is.iter().filter(|(key, _)| key.2.is_some()) {
        // Pools that share an ID may come together from another domain, or from none.
        let others = was.iter().filter(|(it, _)| (it.0, it.1) == (*tenant, *id));
        let arrived =
            others.map(|(it, count)| count.saturating_sub(is.get(it).copied().unwrap_or(0)));
        let allowed = was.get(key).copied().or_else(|| arrived.max()).unwrap_or(0);
        if *count > allowed.max(1) && !may_share(command, before, *id) {
            return Err(format!(
                "VLAN {id} has {count} pools in {domain:?} after {command:?}"
            ));
        }
    }
    Ok(())
}

/// Checks that no domain newly gets an ID from two pools, of which at least one passes on an inherited ID.
pub(super) fn check_inherited_vlans(
    before: &[PoolView],
    command: &Command,
    after: &[PoolView],
) -> Result<(), String> {
    // Every other pool has the ID and the domain of its parent.
    let sets_vlan = |pool: &&PoolView| {
        pool.spec
            .own_vlan()
            .or(pool.vlan.id.filter(|_| pool.spec.vlan.domain.is_some()))
            .is_some()
    };
    // The VLANs that the pools of a domain had before, if they now have their ID from the same source as `pool`.
    let former_vlans = |pool: &PoolView| -> Vec<_> {
        let fellows = after.iter().filter(|fellow| {
            fellow.vlan.domain == pool.vlan.domain
                && std::ptr::eq(vlan_source(after, fellow), vlan_source(after, pool))
        });
        let predecessors = fellows.filter(sets_vlan).flat_map(|fellow| {
            before.iter().filter(|old| {
                old.spec.tenant == fellow.spec.tenant
                    && (old.spec.name == fellow.spec.name
                        || fellow.spec.alias(&old.spec.name).is_some())
            })
        });
        predecessors
            .filter_map(|old| Some((old.vlan.id?, &old.vlan.domain)))
            .collect()
    };
    for heir in after.iter().filter(sets_vlan) {
        let (Some(id), None) = (heir.vlan.id, heir.spec.own_vlan()) else {
            continue;
        };
        if parent_of(after, heir).is_some_and(|parent| parent.vlan.domain == heir.vlan.domain) {
            continue;
        }
        let source = vlan_source(after, heir);
        if source.spec.tenant == heir.spec.tenant && source.vlan.domain == heir.vlan.domain {
            continue;
        }
        let is_new_duplicate = |other: &&PoolView| {
            (&other.spec.tenant, other.vlan.id, &other.vlan.domain)
                == (&heir.spec.tenant, Some(id), &heir.vlan.domain)
                && !std::ptr::eq(vlan_source(after, other), source)
                && !former_vlans(other)
                    .iter()
                    .any(|vlan| former_vlans(heir).contains(vlan))
        };
        if let Some(other) = after.iter().filter(sets_vlan).find(is_new_duplicate)
            && !may_share(command, before, id)
        {
            return Err(format!(
                "pool {} inherits VLAN {id}, which pool {} of its domain has, after {command:?}",
                heir.spec.name, other.spec.name
            ));
        }
    }
    Ok(())
}

/// Checks that the hosts of a merged pool keep their VLAN. A child pool loses its labels, and so an ID that is only a label.
pub(super) fn check_merge_keeps_vlans(
    before: &[PoolView],
    command: &Command,
    after: &[PoolView],
) -> Result<(), String> {
    let Command::PlanChange(change) = command else {
        return Ok(());
    };
    let PlanAction::Merge(others) = &change.action else {
        return Ok(());
    };
    let is_of_tenant = |pool: &&PoolView| pool.spec.tenant == change.tenant;
    let kept = after
        .iter()
        .filter(is_of_tenant)
        .find(|pool| pool.spec.name == change.pool);
    let merged = before
        .iter()
        .filter(is_of_tenant)
        .filter(|pool| others.contains(&pool.spec.name));
    for (pool, kept) in merged
        .filter(|_| !change.preview)
        .zip(kept.into_iter().cycle())
    {
        let is_label_of_child = matches!(&pool.spec.source, PoolSource::Child { parent, .. } if parent.name == change.pool)
            && pool.spec.vlan.id.is_none()
            && pool.vlan.domain.is_none()
            && pool.spec.vlan_parameter().is_none();
        if pool.vlan.id.is_some() && pool.vlan.id != kept.vlan.id && !is_label_of_child {
            return Err(format!(
                "the hosts of pool {} lose their VLAN in {command:?}",
                pool.spec.name
            ));
        }
    }
    Ok(())
}

/// The pool that sets a pool's ID: the pool itself or an ancestor.
fn vlan_source<'p>(pools: &'p [PoolView], pool: &'p PoolView) -> &'p PoolView {
    match parent_of(pools, pool) {
        Some(parent) if pool.spec.own_vlan().is_none() => vlan_source(pools, parent),
        _ => pool,
    }
}

fn parent_of<'p>(pools: &'p [PoolView], pool: &PoolView) -> Option<&'p PoolView> {
    let PoolSource::Child { parent, .. } = &pool.spec.source else {
        return None;
    };
    let key = (
        parent.tenant.as_ref().unwrap_or(&pool.spec.tenant),
        &parent.name,
    );
    pools
        .iter()
        .find(|other| (&other.spec.tenant, &other.spec.name) == key)
}

fn holder_counts(pools: &[PoolView]) -> BTreeMap<(&Name, u16, Option<&Name>), usize> {
    let mut counts = BTreeMap::new();
    for pool in pools {
        if let Some(id) = pool.spec.own_vlan() {
            *counts
                .entry((&pool.spec.tenant, id, pool.vlan.domain.as_ref()))
                .or_default() += 1;
        }
    }
    counts
}

fn may_share(command: &Command, before: &[PoolView], id: u16) -> bool {
    let find = |tenant: &Name, name: &Name| {
        let is_it = |it: &&PoolView| {
            it.spec.tenant == *tenant && (it.spec.name == *name || it.spec.alias(name).is_some())
        };
        before.iter().filter(is_it).collect::<Vec<_>>()
    };
    // A label may repeat the parent's ID.
    let shares = |spec: &PoolSpec, choice: Option<&VlanChoice>| match (choice, &spec.source) {
        (Some(choice), _) => matches!(choice, VlanChoice::SameAs(_) | VlanChoice::Shared(_)),
        (None, PoolSource::Child { parent, .. }) => find(&spec.tenant, &parent.name)
            .iter()
            .any(|it| it.vlan.id == Some(id)),
        (None, PoolSource::Root { .. }) => false,
    };
    match command {
        Command::PoolRecover(_) => true,
        Command::PlanChange(change) => matches!(change.action, PlanAction::Split { .. }),
        Command::PoolCreate(spec) => {
            !spec.exported.is_empty() || shares(spec, spec.vlan.id.as_ref())
        }
        Command::SliceWrite(write) => {
            matches!(&**write, SliceWrite::Create(spec, _) if may_share(&Command::PoolCreate(spec.clone()), before, id))
        }
        Command::PoolEdit(edit) => find(&edit.tenant, &edit.pool).iter().any(|pool| {
            let choice = edit.changes.iter().find_map(|it| match it {
                PoolChange::Vlan(choice) => choice.as_ref(),
                _ => None,
            });
            let is_recovery = pool.closed_since_ms.is_some() && choice.is_none();
            pool.vlan.domain.is_none() || is_recovery || shares(&pool.spec, choice)
        }),
        _ => false,
    }
}
