//! Imports an exported claim, which records a holder that already uses its block.
//!
//! 1. The pool's policy (its prefix lengths, exclusions, gateways, draining and limits on leases) does not apply. A
//!    holder that violates the policy counts as out of policy.
//! 2. Only an operator of the pool's tenant may import (`Command::permission`).
//! 3. An import never overlaps or replaces another holder, except that an import with `recovery` replaces the backup's
//!    claims, as any recovery claim does.
//! 4. Outside a recovery, an import does not take the gateway of another tenant (see `pools::gateway_holders`).

use alloc::boxed::Box;
use alloc::string::String;
use alloc::sync::Arc;

use ipam_types::manager_keys;

use crate::planted_bugs::{Bug, planted};
use crate::record::{
    Allocation, AllocationId, Claim, GracePeriod, Holder, Lease, Lifecycle, PackedLabels, PoolId,
    RequestedClaimFields, TenantId, seconds_to_ms,
};
use crate::rules::VersionedRule;
use crate::state::claims::checks::validate_claim_fields;
use crate::state::claims::idempotency::first_differing_claim_field;
use crate::state::claims::lifecycle::{
    claim_lifecycle_check, mark_allocation_in_use, range_claim_field_rejection,
};
use crate::state::claims::pool_selection::claim_candidate_pools;
use crate::state::claims::record::build_claim_record;
use crate::state::claims::recover::{
    claim_pool_containing, end_replaced_claim, evict_backup_allocations,
    is_unrecovered_backup_claim,
};
use crate::state::classes::claim::{CreateClaim, claim_create_from_class, imported_class_check};
use crate::state::find::{claim_find, tenant_find_or_reject};
use crate::state::managers::manager_to_store;
use crate::state::pools::closing::check_pool_open;
use crate::state::pools::constraints::{check_block_in_pool, check_family_matches_pool};
use crate::state::pools::gateway_holders::has_foreign_gateway;
use crate::state::pools::reserved::{check_exact_block_obtainable, unreserve_block};
use crate::state::quota::claim_quota_check;
use crate::state::recovery::is_recovering;
use crate::state::store::Store;
use crate::state::store::pool_limit::PoolLimit;
use crate::state::store::txn::Txn;
use crate::state::validation::invalid_field_rejection;
use crate::state::views::claims::claim_view_by_id;
use crate::types::{
    ClaimFrom, ClaimSpec, ClassChoice, EventKind, ExportedMarks, ExportedStatus, Outcome, Phase,
    PoolLifecycle, Prefix, Rejection,
};

/// Imports an exported claim. A rejection can follow a write, so the caller must roll back.
pub(super) fn claim_import(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    status: ExportedStatus,
    create: CreateClaim,
) -> Result<Outcome, Rejection> {
    let tenant = tenant_find_or_reject(txn.store(), &spec.tenant)?;
    if let Some(choice) = spec.class().filter(|_| spec.is_range()) {
        return range_claim_import(txn, spec, choice, status, tenant, create);
    }
    let (pool, cidr) = validate_claim_import(txn.store(), txn.pool_limit(), spec, status, tenant)?;
    if let Some(id) = import_find_existing_claim(txn.store(), spec, status, tenant, (pool, cidr)) {
        let store = txn.store();
        if !(spec.recovery && is_unrecovered_backup_claim(store, id)) {
            return match first_differing_claim_field(store, id, spec) {
                None => Ok(Outcome::ClaimRepeated(Box::new(claim_view_by_id(
                    store, id,
                )))),
                Some(field) => Err(Rejection::ClaimMismatch {
                    claim: spec.name.clone(),
                    field: String::from(field),
                }),
            };
        }
        let there = store.allocation(id);
        let is_same = |claim: &Claim| {
            claim.owner() == spec.owner.as_ref() && claim.asked.reservation == spec.reservation
        };
        if (there.pool, there.block) == (pool, cidr)
            && there.grace_period().is_none()
            && there.claim().is_some_and(is_same)
        {
            import_update_restored_claim(txn, spec, status, id);
            return Ok(Outcome::ClaimRepeated(Box::new(claim_view_by_id(
                txn.store(),
                id,
            ))));
        }
        end_replaced_claim(txn, id);
    }
    if spec.recovery {
        evict_backup_allocations(txn, &spec.tenant, pool, cidr)?;
    }
    let store = txn.store();
    // Only a recovery may take another tenant's gateway, because the holder may have had the address before it became a
    // gateway.
    let is_foreign =
        !(spec.recovery && is_recovering(store)) && has_foreign_gateway(store, pool, cidr);
    check_exact_block_obtainable(store, pool, cidr, |id| {
        store.allocation(id).is_pool_reservation() && !is_foreign
    })?;
    claim_quota_check(store, tenant, cidr)?;
    let id = import_commit(txn, spec, status, tenant, (pool, cidr));
    Ok(Outcome::ClaimCreated(Box::new(claim_view_by_id(
        txn.store(),
        id,
    ))))
}

/// Imports a range claim. Such a claim holds a whole pool and has no deadlines, so it is created like any range claim.
/// Of its exported status, only the phase `InUse` is imported. A recovery also replaces the manager, labels,
/// annotations and description of the backup's claim.
fn range_claim_import(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    choice: &ClassChoice,
    status: ExportedStatus,
    tenant: TenantId,
    create: CreateClaim,
) -> Result<Outcome, Rejection> {
    if status.phase == Phase::Released || status.ends_at_ms.is_some() {
        return Err(range_claim_field_rejection("exported"));
    }
    let plain = ClaimSpec {
        exported: None,
        exported_marks: ExportedMarks::default(),
        ..spec.clone()
    };
    let store = txn.store();
    let restored = (claim_find(store, tenant, &spec.name))
        .filter(|id| spec.recovery && is_unrecovered_backup_claim(store, *id));
    let mut outcome = claim_create_from_class(txn, &plain, choice, create)?;
    if let Some(id) = restored
        && let Outcome::ClaimRepeated(view) = &mut outcome
    {
        import_update_range_claim(txn, spec, id);
        **view = claim_view_by_id(txn.store(), id);
    }
    let is_taken_over = spec.recovery || matches!(outcome, Outcome::ClaimCreated(_));
    if let Some(id) = claim_find(txn.store(), tenant, &spec.name)
        && let Outcome::ClaimCreated(view) | Outcome::ClaimRepeated(view) = &mut outcome
        && is_taken_over
        && status.phase == Phase::InUse
    {
        mark_allocation_in_use(txn, id);
        **view = claim_view_by_id(txn.store(), id);
    }
    Ok(outcome)
}

fn import_update_range_claim(txn: &mut Txn<'_>, spec: &ClaimSpec, id: AllocationId) {
    let store = txn.store();
    let mut after = store.allocation(id).clone();
    let Holder::Claim(Claim {
        extras: Some(extras),
        asked,
        ..
    }) = &mut after.holder
    else {
        return;
    };
    asked.marks.manager = manager_to_store(store, spec);
    let extras = Arc::make_mut(extras);
    extras.labels = PackedLabels::new(&spec.labels);
    extras.annotations = PackedLabels::new(&spec.annotations);
    extras.description.clone_from(&spec.description);
    after.revision = txn.ensure_command_revision();
    txn.allocation_replace(id, after);
    txn.event_push(
        txn.store()
            .build_claim_event(EventKind::ClaimChanged, id, false),
    );
}

/// Validates the import of an exported claim, and returns the claim's pool and block.
fn validate_claim_import(
    store: &Store,
    pool_limit: Option<&PoolLimit>,
    spec: &ClaimSpec,
    status: ExportedStatus,
    tenant: TenantId,
) -> Result<(PoolId, Prefix), Rejection> {
    validate_claim_fields(spec)?;
    let refused = |problem| {
        invalid_field_rejection(
            "exported",
            problem,
            String::from("only with cidr and a pool of the tenant"),
        )
    };
    let names_pool = match &spec.from {
        ClaimFrom::Pool(pool) => pool
            .tenant
            .as_ref()
            .is_none_or(|pool_tenant| *pool_tenant == spec.tenant),
        ClaimFrom::Class(choice) => choice.pool.is_some(),
        ClaimFrom::Selector(_) => false,
    };
    let Some(cidr) = spec
        .cidr
        .filter(|_| names_pool && spec.node_block.is_none())
    else {
        return Err(refused("the claim does not name its block and its pool"));
    };
    if spec.reservation && status.phase == Phase::Released {
        let allowed = String::from("Allocated or InUse");
        return Err(invalid_field_rejection(
            "exported.phase",
            "a reservation has no grace period",
            allowed,
        ));
    }
    if spec.exported_marks.moved == Some(true) && status.phase != Phase::Released {
        return Err(invalid_field_rejection(
            "moved",
            "the claim still holds the block",
            String::from("only with the phase Released"),
        ));
    }
    imported_class_check(store, tenant, spec)?;
    let unlimited = PoolLifecycle {
        max_grace_seconds: Some(u32::MAX),
        allow_retain: Some(true),
        ..PoolLifecycle::default()
    };
    claim_lifecycle_check(spec.reservation, &spec.lifecycle, &unlimited)?;
    let named = claim_candidate_pools(store, pool_limit, spec)?
        .first()
        .copied();
    let pool = claim_pool_containing(store, pool_limit, spec, cidr)?.or(named);
    let pool = pool.expect("a reference that resolves has a pool");
    check_family_matches_pool("family", spec.family, cidr.family())?;
    check_block_in_pool(store, "cidr", pool, cidr)?;
    if !spec.recovery {
        check_pool_open(store.pool(pool))?;
    }
    Ok((pool, cidr))
}

/// Finds the existing claim that the import refers to. A live claim is found by its name. A released claim is found by
/// its block, because several blocks in a grace period may have the same name.
fn import_find_existing_claim(
    store: &Store,
    spec: &ClaimSpec,
    status: ExportedStatus,
    tenant: TenantId,
    (pool, cidr): (PoolId, Prefix),
) -> Option<AllocationId> {
    if status.phase != Phase::Released {
        return claim_find(store, tenant, &spec.name);
    }
    let id = store
        .pool_index(pool)
        .trie_containing(cidr)?
        .covering_allocation(&store.index().nodes, cidr)?;
    let there = store.allocation(id);
    let is_same = |claim: &Claim| claim.tenant == tenant && claim.name == spec.name;
    (there.block == cidr && there.grace_period().is_some() && there.claim().is_some_and(is_same))
        .then_some(id)
}

/// Updates a claim from the backup with the exported fields. The claim keeps its generation.
fn import_update_restored_claim(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    status: ExportedStatus,
    id: AllocationId,
) {
    let before = txn.store().allocation(id).clone();
    let old = before.claim().expect("a name leads to a claim");
    let mut claim = build_imported_claim_record(txn, spec, status, old.tenant, before.pool);
    claim.asked = RequestedClaimFields {
        marks: claim.asked.marks,
        ..old.asked
    };
    if let Some(lifecycle) = claim.lifecycle.as_mut().map(Arc::make_mut) {
        lifecycle.given_revision = Some(before.allocated_revision());
        lifecycle.origin = before.lifecycle_copy_for_update().origin;
    }
    let after = Allocation {
        phase: status.phase,
        revision: txn.ensure_command_revision(),
        holder: Holder::Claim(claim),
        ..before
    };
    txn.allocation_replace(id, after);
    txn.mark_allocations_changed(before.pool);
    txn.event_push(
        txn.store()
            .build_claim_event(EventKind::ClaimChanged, id, false),
    );
}

fn import_commit(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    status: ExportedStatus,
    tenant: TenantId,
    (pool, block): (PoolId, Prefix),
) -> AllocationId {
    let revision = txn.ensure_command_revision();
    unreserve_block(txn, pool, block);
    let mut claim = build_imported_claim_record(txn, spec, status, tenant, pool);
    claim
        .lifecycle
        .take_if(|lifecycle| **lifecycle == Lifecycle::default());
    let generation = txn.issue_generation();
    let id = txn.allocation_insert(Allocation {
        block,
        phase: status.phase,
        returned: false,
        pool,
        generation,
        revision,
        allocated_at_ms: txn.store().clock().wall_ms(),
        holder: Holder::Claim(claim),
    });
    txn.mark_allocations_changed(pool);
    txn.event_push(
        txn.store()
            .build_claim_event(EventKind::Allocated, id, false),
    );
    if status.phase == Phase::Released {
        txn.event_push(
            txn.store()
                .build_claim_event(EventKind::Released, id, false),
        );
        // Watch clients know claims by name, so the imported `Released` event looks like the release of a live claim
        // with the same name. If there is such a live claim, record another event to show that it still exists.
        if let Some(namesake) = claim_find(txn.store(), tenant, &spec.name) {
            txn.event_push(
                txn.store()
                    .build_claim_event(EventKind::ClaimChanged, namesake, false),
            );
        }
    }
    id
}

/// Builds the record of an imported claim. Its `lifecycle` is always `Some`, even if it has only default values.
fn build_imported_claim_record(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    status: ExportedStatus,
    tenant: TenantId,
    pool: PoolId,
) -> Claim {
    let revision = txn.ensure_command_revision();
    let store = txn.store();
    let (now_ms, wall_ms) = (store.clock().now_ms(), store.clock().wall_ms());
    let left_ms = status
        .ends_at_ms
        .map(|end| end.saturating_sub(wall_ms).min(seconds_to_ms(u32::MAX)));
    let end_ms = left_ms.map(|left| now_ms.saturating_add(left));
    let mut lifecycle = Lifecycle {
        asked: spec.lifecycle,
        grown_from: spec.grown_from,
        ..Lifecycle::default()
    };
    if status.phase == Phase::InUse {
        (lifecycle.in_use_at_ms, lifecycle.in_use_revision) = (Some(wall_ms), Some(revision));
    }
    if status.phase == Phase::Released {
        let (key, value) = manager_keys::MOVED_ANNOTATION;
        let is_annotated = spec
            .annotations
            .get(key)
            .is_some_and(|annotation| &**annotation == value);
        lifecycle.kept = Some(GracePeriod {
            released_at_ms: wall_ms,
            expired: false,
            reclaim_ms: end_ms.filter(|_| !planted(Bug::ImportedGraceEndless)),
            serial: store.tables().events.next_sequence_number(),
            moved: spec.exported_marks.moved.unwrap_or(is_annotated)
                && store.is_rule_active(VersionedRule::MarksAreTyped),
        });
    } else {
        // The holder may have renewed its lease since the export, so it gets at least a full lease.
        let left = left_ms.map(|left| {
            u32::try_from(left.div_ceil(1_000))
                .unwrap_or(u32::MAX)
                .max(1)
        });
        let of_pool = store
            .pool(pool)
            .spec
            .lifecycle
            .max_ttl_seconds
            .filter(|_| left.is_some());
        lifecycle.lease = spec.lifecycle.ttl_seconds.or(of_pool).or(left).map(|ttl| {
            let lease = Lease::new(ttl, now_ms);
            Lease {
                expires_ms: lease.expires_ms.max(end_ms.unwrap_or(0)),
                ..lease
            }
        });
    }
    let mut claim = build_claim_record(store, tenant, pool, spec, None);
    claim.lifecycle = Some(Arc::new(lifecycle));
    claim.asked.marks.taken_in =
        spec.exported_marks.taken_in != Some(false) && !store.pool(pool).spec.taken_from.is_empty();
    claim
}
