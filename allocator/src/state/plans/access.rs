//! Checks that no tenant or token gains access through a change of the plan, and describes how their access changes.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::record::{Pool, PoolId};
use crate::state::claims::pool_selection::CANDIDATE_POOLS_MAX;
use crate::state::find::tenant_name;
use crate::state::grants::{effective_grants, granted_pools};
use crate::state::store::Store;
use crate::state::store::pool_limit::lineage;
use crate::state::validation::plan_blocked_rejection;
use crate::types::{EventKind, Grant, Name, Rejection, Sharing, len_to_u64};

use super::draft::format_truncated_list;
use super::networks::network_change_notes;
use super::validated::{ValidatedPlan, added_pool_count, pool_after_plan};

/// A reshaped or renamed pool as it is after the change, with the existing pools whose addresses it gets.
struct PoolWithSources<'a> {
    pool: &'a Pool,
    sources: Vec<&'a Pool>,
}

/// Checks that no tenant or token gains access. Returns sentences for the user that describe what changes for hosts'
/// networks, other tenants, tokens and the quota.
pub(super) fn check_and_describe_plan_access(
    store: &Store,
    plan: &ValidatedPlan,
) -> Result<Vec<String>, Rejection> {
    let mut successors: BTreeMap<&Name, PoolWithSources<'_>> = BTreeMap::new();
    let mut before: BTreeMap<&Name, &Pool> = BTreeMap::new();
    for (id, draft) in &plan.draft.pools {
        let pool = pool_after_plan(store, plan, *id);
        let sources: Vec<&Pool> = draft.sources.iter().map(|id| store.pool(*id)).collect();
        let is_renamed = sources
            .iter()
            .any(|source| source.spec.name != pool.spec.name);
        if !draft.is_reshaped && !is_renamed {
            continue;
        }
        let (name, shared) = (&pool.spec.name, &pool.spec.shared_with);
        if let Some(source) = sources
            .iter()
            .find(|source| !shared.is_subset_of(&source.spec.shared_with))
        {
            return Err(plan_blocked_rejection(format!(
                "The pool {name} is shared with {}, and the pool {} is not shared with all of them. Edit sharedWith first.",
                describe_sharing(shared),
                source.spec.name
            )));
        }
        // Leave out the parent of an inserted pool: it is a source, but keeps its name and its CIDRs.
        let changed = draft
            .sources
            .iter()
            .filter(|source_id| draft.parent != Some(**source_id));
        let changed = changed.map(|id| store.pool(*id));
        before.extend(changed.map(|source| (&source.spec.name, source)));
        successors.insert(name, PoolWithSources { pool, sources });
    }
    let bound = plan_token_grants_check(store, plan, &successors, &before)?;
    let mut notes = network_change_notes(store, plan);
    for (name, source) in before {
        let effect = match successors.get(name).map(|successor| successor.pool) {
            None => format!(
                "keep their access to {} through the alias {name}",
                format_truncated_list(source.cidrs())
            ),
            Some(pool) if pool.cidrs() != source.cidrs() || pool.space != source.space => {
                format!(
                    "may use {} in the space {}",
                    format_truncated_list(pool.cidrs()),
                    pool.space
                )
            }
            Some(_) => continue,
        };
        if source.spec.shared_with != Sharing::Private {
            let tenants = describe_sharing(&source.spec.shared_with);
            notes.push(format!(
                "The tenants that share {name} ({tenants}) {effect}."
            ));
        }
        if let Some(tokens) = bound.get(name) {
            notes.push(format!(
                "The tokens and bindings for {name} ({tokens}) {effect}."
            ));
        }
    }
    notes.extend(plan_pool_grants_check(store, plan)?);
    let (tenant, added) = (plan.draft.tenant, added_pool_count(store, plan));
    if let (Some(limit), 1..) = (store.tenant(tenant).spec.quota.pools, added) {
        let used = store
            .index()
            .tenant_usage(tenant)
            .map_or(0, |usage| usage.pools);
        let after = used.saturating_add(added);
        notes.push(format!(
            "The tenant uses {after} of its {limit} pools, up from {used}."
        ));
    }
    if added >= len_to_u64(CANDIDATE_POOLS_MAX) {
        notes.push(format!(
            "A claim by selector tries only {CANDIDATE_POOLS_MAX} pools, so it cannot use all parts. A claim that names the old pool can."
        ));
    }
    Ok(notes)
}

/// Refuses a merge that gives more addresses to a role that is limited to pools. Returns notes that say how many tokens
/// and bindings with such a role gain or lose a pool through a merge or move.
fn plan_pool_grants_check(store: &Store, plan: &ValidatedPlan) -> Result<Vec<String>, Rejection> {
    let mut kinds = plan.draft.events.iter().map(|(kind, _)| *kind);
    if !kinds.any(|kind| matches!(kind, EventKind::PoolMerged | EventKind::PoolMoved)) {
        return Ok(Vec::new());
    }
    let before = |id| store.tables().pools.get(id);
    let after = |id| Some(pool_after_plan(store, plan, id));
    let wall_ms = store.clock().wall_ms();
    let mut notes = Vec::new();
    for (id, draft) in plan
        .draft
        .pools
        .iter()
        .filter(|(_, draft)| draft.is_reshaped)
    {
        for source in &draft.sources {
            let was: Vec<PoolId> = lineage(*source, before).collect();
            let is: Vec<PoolId> = lineage(*id, after).collect();
            let (mut gain, mut lose) = (BTreeSet::new(), BTreeSet::new());
            for (_, credential) in store.tables().credentials.iter() {
                let is_valid = credential.spec.ends_at_ms.is_none_or(|end| end > wall_ms);
                for grant in (0..credential.pools.len()).filter(|_| is_valid) {
                    let has = |pools: &[PoolId]| {
                        let mut granted = granted_pools(store, credential, grant);
                        granted.any(|id| pools.contains(&id))
                    };
                    match (has(&was), has(&is)) {
                        (false, true) => gain.extend([&credential.spec.name]),
                        (true, false) => lose.extend([&credential.spec.name]),
                        _ => {}
                    }
                }
            }
            let name = &store.pool(*source).spec.name;
            if let Some(credential) = gain.first().filter(|_| source != id) {
                return Err(plan_blocked_rejection(format!(
                    "The token or binding {credential} is limited to the pool {}, and would gain the addresses of the pool {name}. Replace it first.",
                    draft.spec.name
                )));
            }
            for (names, verb) in [(gain, "gain"), (lose, "lose")] {
                if !names.is_empty() {
                    notes.push(format!(
                        "Tokens and bindings that are limited to pools ({}) {verb} the pool {name}.",
                        names.len()
                    ));
                }
            }
        }
    }
    Ok(notes)
}

/// Checks that no `node` grant that lists pools gains the addresses of a pool that its token or binding does not list.
/// Returns how often such grants list each pool in `before`.
fn plan_token_grants_check<'a>(
    store: &Store,
    plan: &ValidatedPlan,
    successors: &BTreeMap<&Name, PoolWithSources<'_>>,
    before: &BTreeMap<&'a Name, &Pool>,
) -> Result<BTreeMap<&'a Name, u64>, Rejection> {
    let tenant = tenant_name(store, plan.draft.tenant);
    let lists = |grant: &Grant| matches!(grant, Grant::Node(node) if node.tenant == *tenant && !node.pools.is_empty());
    let mut bound: BTreeMap<&'a Name, u64> = BTreeMap::new();
    for (_, credential) in store.tables().credentials.iter() {
        if !credential.spec.grants.iter().any(lists) {
            continue;
        }
        let grants = effective_grants(store, credential).filter(|grant| lists(grant));
        let names = grants.flat_map(|grant| match grant {
            Grant::Node(node) => &*node.pools,
            Grant::Role { .. } | Grant::Pools(_) => &[],
        });
        let names: Vec<&Name> = names.collect();
        for name in &names {
            let sources = successors
                .get(*name)
                .into_iter()
                .flat_map(|successor| &successor.sources);
            let mut others = sources
                .filter(|source| !names.iter().any(|name| source.has_name_or_full_alias(name)));
            if let Some(other) = others.next() {
                return Err(plan_blocked_rejection(format!(
                    "The token or binding {} is for the pool {name}, and would gain the addresses of the pool {}. Replace it, or use another name: a token keeps only the old addresses of a renamed pool.",
                    credential.spec.name, other.spec.name
                )));
            }
            if let Some((name, _)) = before.get_key_value(*name) {
                let tokens = bound.entry(*name).or_default();
                *tokens = tokens.saturating_add(1);
            }
        }
    }
    Ok(bound)
}

fn describe_sharing(sharing: &Sharing) -> String {
    match sharing {
        Sharing::Private => String::from("no tenant"),
        Sharing::With(tenants) => format_truncated_list(tenants),
        Sharing::Everyone => String::from("all tenants"),
    }
}
