//! Carries VLAN settings through moves and merges, and checks that a change of the plan neither joins two VLANs nor
//! gives a domain the same ID twice.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;

use crate::record::{Pool, PoolId};
use crate::rules::VersionedRule;
use crate::state::pools::network_config::check_network_config;
use crate::state::pools::vlan_duplicates::{
    check_no_duplicates, inherited_vlan_duplicates, new_vlan_duplicates,
};
use crate::state::pools::vlan_heirs::{PoolsAfterChange, WrittenPool};
use crate::state::pools::vlan_label::write_vlan_id;
use crate::state::pools::vlans::{vlan_domain_of, vlan_of};
use crate::state::store::Store;
use crate::state::store::index::gateways::pool_and_ancestors;
use crate::state::store::index::vlans::{
    effective_vlan, effective_vlan_domain, effective_vlan_ranges,
};
use crate::state::store::pool_limit::{PoolLimit, refuse_limited_role};
use crate::state::validation::plan_blocked_rejection;
use crate::state::views::effective_network_config;
use crate::types::{
    Name, PoolLimitCause, PoolSpec, Rejection, VLAN_KEY, VlanChoice, VlanSettings, vlan_id_in_text,
};

use super::complete::pool_and_ancestors_after_plan;
use super::draft::{PoolDraft, format_truncated_list};
use super::validated::{ValidatedPlan, pool_after_plan};

/// Writes a moved pool's current VLAN domain and ranges into its draft, unless a new ancestor has a domain or belongs
/// to another tenant. Otherwise the pool would leave its domain, where a request for the `next` VLAN ID could then get
/// the pool's ID again.
pub(super) fn keep_vlan_domain(store: &Store, pool: &Pool, draft: &mut PoolDraft) {
    let above = || {
        draft
            .parent
            .into_iter()
            .flat_map(|parent| pool_and_ancestors(store.tables(), store.pool(parent)))
    };
    let stays = above()
        .all(|ancestor| ancestor.tenant == pool.tenant && ancestor.spec.vlan.domain.is_none());
    if let Some(domain) = vlan_domain_of(store, pool).filter(|_| stays) {
        let ranges = effective_vlan_ranges(pool_and_ancestors(store.tables(), pool));
        draft.spec.vlan.domain = Some(domain.clone());
        draft.spec.vlan.ranges = ranges.unwrap_or_default().to_vec();
    }
}

/// Returns a note that lists the pools whose effective VLAN ID or domain changes, or `None` if there are none.
pub(super) fn vlan_change_note(store: &Store, plan: &ValidatedPlan) -> Option<String> {
    let text = |id: Option<u16>, domain: Option<&Name>| {
        let id = id.map_or_else(|| "none".into(), |number| number.to_string());
        domain.map_or_else(|| id.clone(), |name| format!("{id} in the domain {name}"))
    };
    let mut changes = BTreeSet::new();
    for (id, draft) in &plan.draft.pools {
        let lineage = || lineage_after_plan(store, plan, *id);
        let is = text(effective_vlan(lineage()), effective_vlan_domain(lineage()));
        for source in draft.sources.iter().map(|source_id| store.pool(*source_id)) {
            let was = text(vlan_of(store, source), vlan_domain_of(store, source));
            if was != is && source.tenant == plan.draft.tenant {
                changes.insert(format!("{} (from {was} to {is})", source.spec.name));
            }
        }
    }
    (store.is_rule_active(VersionedRule::PoolsHaveVlans) && !changes.is_empty())
        .then(|| format!("The VLAN changes for {}.", format_truncated_list(changes)))
}

/// Checks that the VLANs of two merging pools do not conflict. `spec` is the draft of `kept`, the pool that stays. If
/// that pool has no VLAN, it adopts the ID that a sibling sets itself.
pub(super) fn merge_vlans(
    store: &Store,
    spec: &mut PoolSpec,
    kept: &Pool,
    other: &Pool,
) -> Result<(), Rejection> {
    let is_active = store.is_rule_active(VersionedRule::PoolsHaveVlans);
    let Some(theirs) = vlan_of(store, other).filter(|_| is_active) else {
        return Ok(());
    };
    let is_typed = other.spec.vlan.id.is_some() || vlan_domain_of(store, other).is_some();
    let is_sibling = other.parent_id() == kept.parent_id();
    let adopts_untyped = store.is_rule_active(VersionedRule::MergeAdoptsEveryVlan);
    // A child that is merged into its parent loses its labels, so an ID that is only a label may be lost too.
    let may_be_lost =
        !is_typed && (!adopts_untyped || (!is_sibling && other.spec.vlan_parameter().is_none()));
    let ours = match spec.own_vlan().or_else(|| vlan_of(store, kept)) {
        Some(ours) if ours == theirs => return Ok(()),
        Some(ours) => format!("VLAN {ours}"),
        None if may_be_lost => return Ok(()),
        None if is_sibling && other.spec.own_vlan().is_some() => {
            if is_typed {
                spec.vlan.id = Some(VlanChoice::Id(theirs));
            }
            if adopts_untyped {
                adopt_vlan_parameter(store, spec, kept, other)?;
            }
            write_vlan_id(spec, theirs);
            return Ok(());
        }
        None => "none".into(),
    };
    Err(plan_blocked_rejection(format!(
        "The pool {} has VLAN {theirs}, and the pool {} has {ours}. Change or remove a VLAN first.",
        other.spec.name, spec.name
    )))
}

/// Copies the parameter `vlan` of `other`, if it has one, into `spec`, the draft of `kept`. A pool inherits parameters
/// only as a whole, so the draft also gets the parameters that it inherited until now.
fn adopt_vlan_parameter(
    store: &Store,
    spec: &mut PoolSpec,
    kept: &Pool,
    other: &Pool,
) -> Result<(), Rejection> {
    let Some(text) = other.spec.vlan_parameter() else {
        return Ok(());
    };
    let parameters = (spec.network_config.parameters).get_or_insert_with(|| {
        let inherited = effective_network_config(store, kept).parameters;
        inherited.unwrap_or_default()
    });
    Arc::make_mut(parameters).insert(VLAN_KEY.into(), text.into());
    check_network_config(&spec.network_config, kept.family)
}

/// Whether a pool's parameter `vlan` overrides its label `vlan`. A merge must not copy that label, which
/// could otherwise become the merged pool's VLAN ID.
pub(super) fn has_overridden_vlan_label(store: &Store, spec: &PoolSpec) -> bool {
    store.is_rule_active(VersionedRule::PoolsHaveVlans)
        && spec.vlan_label().and_then(vlan_id_in_text) != spec.own_vlan()
}

/// Checks that a change of the plan puts no VLAN ID into a domain twice, and that the caller's access role may change
/// VLAN domains.
pub(super) fn plan_vlans_check(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    plan: &ValidatedPlan,
) -> Result<(), Rejection> {
    let lineage = |id| lineage_after_plan(store, plan, id);
    let (mut has_new_domain, mut has_new_id) = (false, false);
    for (id, draft) in &plan.draft.pools {
        if draft.spec.vlan != VlanSettings::default()
            && lineage(*id).any(|ancestor| ancestor.spec.tenant != draft.spec.tenant)
        {
            return Err(plan_blocked_rejection(format!(
                "The pool {} would lie in a pool of another tenant, and inherit its VLAN. Remove vlan, vlanDomain and vlanRanges first.",
                draft.spec.name
            )));
        }
        let domain = effective_vlan_domain(lineage(*id));
        for source in draft.sources.iter().map(|source_id| store.pool(*source_id)) {
            has_new_domain |= vlan_domain_of(store, source) != domain;
            has_new_id |= vlan_of(store, source) != effective_vlan(lineage(*id));
        }
    }
    if has_new_domain {
        refuse_limited_role(pool_limit, PoolLimitCause::Vlans)?;
        check_own_ids_after_plan(store, plan)?;
    }
    if has_new_domain || has_new_id {
        let after = pools_after_plan(store, plan);
        check_no_duplicates(&inherited_vlan_duplicates(&after, |_| false))?;
    }
    Ok(())
}

/// Checks that, after the change, no two pools in one VLAN domain set the same VLAN ID themselves.
fn check_own_ids_after_plan(store: &Store, plan: &ValidatedPlan) -> Result<(), Rejection> {
    let lineage = |id| lineage_after_plan(store, plan, id);
    let duplicates = new_vlan_duplicates(&pools_after_plan(store, plan), |vlan, id| {
        let Some(successors) = plan.draft.removed_pools.get(&id) else {
            return effective_vlan_domain(lineage(id));
        };
        let kept = *successors.first()?;
        let has_it = |pool: &Pool| pool.spec.own_vlan() == Some(vlan);
        let gains_it = has_it(pool_after_plan(store, plan, kept))
            && !store.tables().pools.get(kept).is_some_and(has_it);
        effective_vlan_domain(lineage(kept)).filter(|_| gains_it)
    });
    check_no_duplicates(&duplicates)
}

fn pools_after_plan<'s>(store: &'s Store, plan: &'s ValidatedPlan) -> PoolsAfterChange<'s> {
    let written = plan.draft.pools.iter().map(|(id, draft)| {
        let vlan = effective_vlan(lineage_after_plan(store, plan, *id));
        // As the pool's state before the change, prefer the source pool that had the same VLAN ID, because a merged
        // pool continues that pool's VLAN.
        let sources = draft.sources.iter().map(|source_id| store.pool(*source_id));
        let before = sources.min_by_key(|source| vlan_of(store, source) != vlan);
        let after = pool_after_plan(store, plan, *id);
        (*id, WrittenPool { after, before })
    });
    PoolsAfterChange {
        store,
        tenant: plan.draft.tenant,
        written: written.collect(),
        removed: plan.draft.removed_pools.keys().copied().collect(),
        is_first_domain: false,
    }
}

fn lineage_after_plan<'a>(
    store: &'a Store,
    plan: &'a ValidatedPlan,
    id: PoolId,
) -> impl Iterator<Item = &'a Pool> {
    let ids = pool_and_ancestors_after_plan(store, &plan.draft, id);
    ids.map(|id| pool_after_plan(store, plan, id))
}
