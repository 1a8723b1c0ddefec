//! Creates claims of a class: resolves the class, the prefix length and the reclaim policy, and carves missing pools.

use alloc::boxed::Box;
use alloc::string::String;

use crate::record::{Allocation, TenantId};
use crate::state::claims::checks::validate_claim_fields;
use crate::state::claims::idempotency::first_differing_claim_field;
use crate::state::claims::lifecycle::{
    check_range_claim_lifecycle, claim_lifecycle_check, range_claim_field_rejection,
};
use crate::state::claims::recover::{is_unrecovered_backup_claim, missing_cidr_rejection};
use crate::state::claims::release::allocation_free_commit;
use crate::state::class_rules::claims::{
    class_candidate_pools, resolve_claim_class, resolve_class_prefix_length,
};
use crate::state::class_rules::lookup::{
    carved_pool_scope_roles, class_find_or_reject, required_claim_scope_roles,
};
use crate::state::class_rules::names::check_scope_roles;
use crate::state::find::{
    claim_find, is_old_block_of_moved_claim, pool_find_or_reject, tenant_find_or_reject,
};
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::state::validation::{FieldProblems, first_differing_field, invalid_field_rejection};
use crate::types::{
    ClaimFrom, ClaimSpec, ClassChoice, ClassRefusal, ClassSpec, EventKind, Outcome, Prefix,
    ReclaimPolicy, Rejection,
};

use super::chain::{CarvedPoolRequest, find_or_carve_pool_chain};
use super::range::range_claim_create;

/// Creates a claim of a class once the class's pools exist.
pub(crate) type CreateClaim = fn(&mut Txn<'_>, &ClaimSpec) -> Result<Outcome, Rejection>;

pub(crate) fn claim_create_from_class(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    choice: &ClassChoice,
    create: CreateClaim,
) -> Result<Outcome, Rejection> {
    validate_class_choice(spec, choice)?;
    let store = txn.store();
    let tenant = tenant_find_or_reject(store, &spec.tenant)?;
    let existing = claim_find(store, tenant, &spec.name);
    let is_replaced = |id| {
        spec.recovery
            && is_unrecovered_backup_claim(store, id)
            && first_differing_claim_field(store, id, spec).is_some()
    };
    if existing.is_some_and(|id| !is_replaced(id)) {
        return create(txn, spec);
    }
    txn.with_rollback_on_rejection(|txn| {
        if let Some(id) = existing {
            allocation_free_commit(txn, id, EventKind::Released);
        }
        let store = txn.store();
        let class = resolve_claim_class(store, tenant, spec, choice)?;
        let resolved = claim_with_class_defaults(store, tenant, spec, choice, class)?;
        let (name, parent) = (class.name.clone(), class.parent.clone());
        if let (Some(pool), false) = (&choice.pool, spec.recovery || choice.range) {
            // A class can allow `Retain` only in a pool that serves the class. In any other pool that the claim names,
            // the pool's own limits apply.
            let pool = &store
                .pool(pool_find_or_reject(store, &spec.tenant, pool)?)
                .spec;
            if !pool.classes.contains(&name) && (parent.is_none() || pool.carved_for != parent) {
                claim_lifecycle_check(spec.reservation, &resolved.lifecycle, &pool.lifecycle)?;
            }
        }
        let request = CarvedPoolRequest {
            tenant,
            scope: &choice.scope,
            cidr: spec.cidr,
            recovery: spec.recovery,
        };
        if choice.range {
            let pool = find_or_carve_pool_chain(txn, &name, request)?;
            return range_claim_create(txn, &resolved, pool);
        }
        if let (Some(parent), None) = (parent, &choice.pool) {
            find_or_carve_pool_chain(txn, &parent, request)?;
        }
        create(txn, &resolved)
    })
}

/// Checks that the class of an imported claim exists, if the claim has one. The claim is not checked against the
/// class's rules, because the class may have changed since the claim was made.
pub(crate) fn imported_class_check(
    store: &Store,
    tenant: TenantId,
    spec: &ClaimSpec,
) -> Result<(), Rejection> {
    let Some(choice) = spec.class() else {
        return Ok(());
    };
    validate_class_choice(spec, choice)?;
    let missing =
        || invalid_field_rejection("class", "is missing", String::from("the name of a class"));
    class_find_or_reject(store, tenant, choice.name.as_ref().ok_or_else(missing)?).map(drop)
}

/// Checks the claim against its class, and fills in the class's name, prefix length and reclaim policy. The claim keeps
/// these values if the class is edited later.
fn claim_with_class_defaults(
    store: &Store,
    tenant: TenantId,
    spec: &ClaimSpec,
    choice: &ClassChoice,
    class: &ClassSpec,
) -> Result<ClaimSpec, Rejection> {
    let families = [spec.family, spec.cidr.map(Prefix::family)].into_iter();
    if let Some(asked) = families.flatten().find(|asked| *asked != class.family) {
        return Err(Rejection::from(ClassRefusal::Family {
            class: class.name.clone(),
            asked,
            family: class.family,
        }));
    }
    let mut roles = match (choice.range, class.pool_per.is_empty()) {
        (false, _) => required_claim_scope_roles(store, tenant, class),
        (true, false) => carved_pool_scope_roles(store, tenant, class),
        (true, true) => {
            let allowed = String::from("Block, or a class with poolPer");
            return Err(invalid_field_rejection(
                "target",
                "is ScopeRange, but the class carves no pools",
                allowed,
            ));
        }
    };
    roles.retain(|role| !choice.scope.contains_key(role.as_str()));
    if !roles.is_empty() {
        let class = class.name.clone();
        return Err(Rejection::from(ClassRefusal::RolesMissing { class, roles }));
    }
    let mut resolved = ClaimSpec {
        from: ClaimFrom::Class(Box::new(ClassChoice {
            name: Some(class.name.clone()),
            ..choice.clone()
        })),
        ..spec.clone()
    };
    let retained = find_class_retained_allocation(store, tenant, &resolved)?;
    if let (Some(kept), ClaimFrom::Class(chosen)) = (retained, &mut resolved.from) {
        // The claim is directed to the retained block's pool by name, because that pool may no longer serve the scope.
        chosen.pool = Some(store.pool(kept.pool).spec.name.clone());
    }
    if !choice.range {
        let preferred = spec.preferred.filter(|wanted| !wanted.is_single());
        let block = spec.cidr.or(retained.map(|kept| kept.block)).or(preferred);
        let length =
            resolve_class_prefix_length(class, spec.prefix_length.or(block.map(Prefix::length)))?;
        resolved.prefix_length = length.filter(|_| spec.cidr.is_none());
        resolved.lifecycle.reclaim_policy = spec.lifecycle.reclaim_policy.or(class.reclaim_policy);
    }
    Ok(resolved)
}

/// Finds the block that a class retains under the claim's name, or returns `None` if there is none. A request that
/// contradicts the released claim is rejected. If such a request got a second block, the first block would stay
/// retained under a name that means something else.
fn find_class_retained_allocation<'s>(
    store: &'s Store,
    tenant: TenantId,
    spec: &ClaimSpec,
) -> Result<Option<&'s Allocation>, Rejection> {
    let kept =
        store
            .index()
            .lifecycle
            .grace_block_by_claim_name(store.tables(), tenant, &spec.name);
    let kept = kept.map(|id| store.allocation(id));
    let kept = kept.filter(|kept| !is_old_block_of_moved_claim(store, kept));
    // A recovery claim ignores the blocks that the backup retains, because it reports which block its holder really
    // uses.
    let Some(kept) = kept.filter(|kept| !spec.recovery && is_retained_by_class(store, kept)) else {
        return Ok(None);
    };
    let Some((claim, (existing, asked))) = kept
        .claim()
        .and_then(|claim| Some((claim, claim.class_choice().zip(spec.class())?)))
    else {
        return Ok(None);
    };
    let is_in_reach =
        || class_candidate_pools(store, spec, asked).is_ok_and(|pools| pools.contains(&kept.pool));
    let field = first_differing_field([
        ("class", existing.name == asked.name),
        ("target", !asked.range),
        ("owner", claim.owner() == spec.owner.as_ref()),
        (
            "cidr",
            spec.cidr.is_none_or(|cidr| kept.has_had_block(cidr)),
        ),
        (
            "prefixLength",
            spec.prefix_length
                .is_none_or(|length| kept.has_had_length(length)),
        ),
        ("scope", existing.scope == asked.scope || is_in_reach()),
    ]);
    match field {
        None => Ok(Some(kept)),
        Some(field) => Err(Rejection::from(ClassRefusal::Retained {
            claim: spec.name.clone(),
            cidr: kept.block,
            field: Box::from(field),
        })),
    }
}

fn is_retained_by_class(store: &Store, kept: &Allocation) -> bool {
    let asked = kept
        .claim()
        .and_then(|claim| claim.requested_lifecycle().reclaim_policy);
    let of_pool = store.pool(kept.pool).spec.lifecycle.policy();
    asked.unwrap_or(of_pool) == ReclaimPolicy::Retain
}

/// Runs the checks of a claim of a class that do not depend on the state.
fn validate_class_choice(spec: &ClaimSpec, choice: &ClassChoice) -> Result<(), Rejection> {
    validate_claim_fields(spec)?;
    if spec.recovery && spec.cidr.is_none() {
        return Err(missing_cidr_rejection());
    }
    let mut problems = FieldProblems::default();
    check_scope_roles(&choice.scope, &mut problems);
    for (field, is_stated) in [
        ("nodeBlock", spec.node_block.is_some()),
        ("purpose", spec.reservation),
    ] {
        if is_stated {
            problems.add(&field, "is set for a claim of a class", &"only with a pool");
        }
    }
    if choice.pool.is_some() && spec.cidr.is_none() {
        let allowed = "either pool or class; both only with cidr";
        problems.add(&"class", "is set together with pool", &allowed);
    }
    problems.into_result()?;
    if !choice.range {
        return Ok(());
    }
    check_range_claim_lifecycle(&spec.lifecycle)?;
    let stated = first_differing_field([
        ("prefixLength", spec.prefix_length.is_none()),
        ("preferred", spec.preferred.is_none()),
        ("grownFrom", spec.grown_from.is_none()),
        ("within", spec.within.is_empty()),
        ("owner", spec.owner.is_none()),
    ]);
    stated.map_or(Ok(()), |field| Err(range_claim_field_rejection(field)))
}
