//! Reconciliation: garbage-collects claims whose holders no longer exist.
//!
//! A client declares the *live set*: the holders that still exist in a scope. Any other holder with a claim in that
//! scope becomes a *suspect*. Its claims are released once it has been a suspect in enough calls and for long enough.
//!
//! 1. A live holder's claims are never released. Neither is a claim that was allocated, or changed by its holder, after
//!    the holder became a suspect: such activity restarts the suspicion.
//! 2. A holder's claims in the scope are released all together or not at all.
//! 3. Retries do not count twice: a call counts only if its epoch is higher than that of the previous call.
//!
//! The cost is proportional to the number of claims in the scope or, for a label scope, in the tenant.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::ordered_index::IndexKey;
use crate::record::{
    AllocationId, Claim, ReconcileScopeId, ReconcileScopeRecord, SuspectId, SuspectedOrphan,
    TenantId, seconds_to_ms,
};
use crate::state::find::{
    allocations_of_owners, claim_find, tenant_and_pool_name, tenant_find_or_reject,
};
use crate::state::store::Store;
use crate::state::store::index::suspects::canonical_scope_string;
use crate::state::store::txn::Txn;
use crate::state::validation::{count_limit_check, invalid_field_rejection};
use crate::types::{
    EPOCH_END, LIVE_MAX, Labels, Live, Outcome, Owner, OwnerMatch, Prefix, RELEASE_BLOCKS_MAX,
    Reconcile, Reconciled, Rejection, ReleasedHolding, SCOPE_BYTES_MAX, SCOPE_IDLE_MS, SCOPES_MAX,
    SUSPECTS_MAX, SUSPECTS_SHOWN, Scope, SuspectHolder, SuspectView, TENANT_SCOPES_MAX,
    TENANT_SUSPECTS_MAX, len_to_u64,
};

use super::owner_release::{allocations_release, check_revision_not_future};

/// Maximum number of idle scopes that one call removes.
const IDLE_SCOPES_REMOVED_MAX: usize = 16;

/// The allocations that one holder has in a reconcile's scope.
#[derive(Default)]
struct HolderAllocations {
    allocations: Vec<AllocationId>,
    /// The last revision at which any of these allocations changed.
    changed_revision: u64,
}

/// The changes that one reconcile will make: the scopes and suspects to update, and the allocations to release.
struct ReconcileDecision {
    scope: Option<ReconcileScopeId>,
    scopes_to_remove: Vec<ReconcileScopeId>,
    /// Former suspects whose records are to be removed.
    cleared_suspects: Vec<SuspectId>,
    updated_suspects: Vec<(SuspectId, SuspectedOrphan)>,
    new: Vec<SuspectedOrphan>,
    suspect_views: Vec<SuspectView>,
    suspects: u64,
    /// The allocations to release, by address.
    release: BTreeSet<(Prefix, AllocationId)>,
}

pub(crate) fn owners_reconcile(
    txn: &mut Txn<'_>,
    request: &Reconcile,
) -> Result<Outcome, Rejection> {
    validate_reconcile_request(request)?;
    let store = txn.store();
    let tenant = tenant_find_or_reject(store, &request.tenant)?;
    if let Some(revision) = request.as_of_revision {
        check_revision_not_future(store, revision)?;
    }
    let scope = store
        .index()
        .suspects
        .find_scope(store.tables(), tenant, &request.scope);
    // A scope that has been idle for `SCOPE_IDLE_MS` counts as new, so its epochs start again.
    let (scope, stale) = match scope {
        Some(id) if is_scope_idle(store, store.tables().scope(id).seen_ms) => (None, Some(id)),
        scope => (scope, None),
    };
    let last = scope.map(|id| store.tables().scope(id).epoch);
    if let Some(current) = last.filter(|last| *last > request.epoch) {
        return Err(Rejection::EpochStale {
            given: request.epoch,
            current,
        });
    }
    let missing = live_holders_without_allocation(store, tenant, &request.live);
    if let (Some(id), true) = (scope, last == Some(request.epoch)) {
        return Ok(reconcile_retry_outcome(store, tenant, request, id, missing));
    }
    let decision = reconcile_decide(store, tenant, request, scope, stale)?;
    Ok(reconcile_commit(txn, tenant, request, decision, missing))
}

/// Returns the live holders that have no allocation in the tenant, whether inside or outside the scope.
fn live_holders_without_allocation(store: &Store, tenant: TenantId, live: &Live) -> Vec<Box<str>> {
    match live {
        Live::Owners(owners) => {
            let is_unused = |owner: &&Owner| {
                let index = &store.index().owners;
                let mut allocations = index.claims.ids_of_owner(store.tables(), tenant, owner);
                allocations.next().is_none()
            };
            let missing = owners.iter().filter(is_unused);
            missing.map(|owner| Box::from(owner.as_str())).collect()
        }
        Live::Claims(claims) => {
            let missing = claims
                .iter()
                .filter(|name| claim_find(store, tenant, name).is_none());
            missing.map(|name| Box::from(name.as_str())).collect()
        }
    }
}

fn reconcile_decide(
    store: &Store,
    tenant: TenantId,
    request: &Reconcile,
    scope: Option<ReconcileScopeId>,
    stale: Option<ReconcileScopeId>,
) -> Result<ReconcileDecision, Rejection> {
    let mut decision = ReconcileDecision {
        scope,
        scopes_to_remove: idle_scopes(store, stale),
        cleared_suspects: Vec::new(),
        updated_suspects: Vec::new(),
        new: Vec::new(),
        suspect_views: Vec::new(),
        suspects: 0,
        release: BTreeSet::new(),
    };
    for (holder, group) in absent_holder_allocations(store, tenant, request) {
        let later = |revision| group.changed_revision > revision;
        if request.as_of_revision.is_some_and(later) {
            continue;
        }
        absent_holder_decide(store, &mut decision, request, holder, &group);
    }
    if let Some(id) = scope {
        let kept: BTreeSet<SuspectId> = decision
            .updated_suspects
            .iter()
            .map(|(id, _)| *id)
            .collect();
        let existing = store.index().suspects.suspects_of_scope(store.tables(), id);
        decision.cleared_suspects = existing.filter(|id| !kept.contains(id)).collect();
    }
    let blocks = decision.release.len();
    if let Some(limit) = request
        .release_at_most
        .filter(|most| *most < len_to_u64(blocks))
    {
        return Err(Rejection::TooManySuspects {
            count: len_to_u64(blocks),
            limit,
        });
    }
    count_limit_check("blocks", len_to_u64(blocks), RELEASE_BLOCKS_MAX.into())?;
    check_scope_and_suspect_limits(store, tenant, &decision)?;
    Ok(decision)
}

/// The allocations in the scope whose holders are not live, grouped by holder.
fn absent_holder_allocations(
    store: &Store,
    tenant: TenantId,
    request: &Reconcile,
) -> BTreeMap<SuspectHolder, HolderAllocations> {
    let mut groups: BTreeMap<(bool, &str), HolderAllocations> = BTreeMap::new();
    let live = reported_live_holder_keys(store, tenant, &request.live);
    let unowned = matches!(request.live, Live::Claims(_));
    for id in allocations_in_reconcile_scope(store, tenant, &request.scope) {
        let allocation = store.allocation(id);
        let Some(claim) = allocation.claim() else {
            continue;
        };
        // Skip reservations and claims that hold a whole carved pool, because they have no holder that could be absent.
        if claim.asked.reservation || claim.holds_carved_pool() {
            continue;
        }
        let holder = holder_group_key(claim);
        if live.contains(&holder) || !(holder.0 || unowned) {
            continue;
        }
        let group = groups.entry(holder).or_default();
        group.allocations.push(id);
        group.changed_revision = group.changed_revision.max(allocation.revision);
    }
    let named = |group: HolderAllocations| {
        let first = group.allocations.first()?;
        let claim = store.allocation(*first).claim()?;
        let holder = claim.owner().map_or_else(
            || SuspectHolder::Claim(claim.name.clone()),
            |owner| SuspectHolder::Owner(owner.clone()),
        );
        Some((holder, group))
    };
    groups.into_values().filter_map(named).collect()
}

fn reported_live_holder_keys<'a>(
    store: &'a Store,
    tenant: TenantId,
    live: &'a Live,
) -> BTreeSet<(bool, &'a str)> {
    match live {
        Live::Owners(owners) => owners.iter().map(|owner| (true, owner.as_str())).collect(),
        Live::Claims(claims) => claims
            .iter()
            .filter_map(|name| claim_find(store, tenant, name))
            .filter_map(|id| store.allocation(id).claim().map(holder_group_key))
            .collect(),
    }
}

/// Returns the allocations of the tenant's claims that the scope covers.
fn allocations_in_reconcile_scope<'s>(
    store: &'s Store,
    tenant: TenantId,
    scope: &'s Scope,
) -> Box<dyn Iterator<Item = AllocationId> + 's> {
    match scope {
        Scope::OwnerPrefix(prefix) => {
            allocations_of_owners(store, tenant, &OwnerMatch::Prefix(prefix.clone()))
        }
        Scope::Labels(labels) => {
            let first = IndexKey::from_text(u64::from(tenant), "");
            let claims = store
                .index()
                .claim_names
                .iter_after(first, store.tables().claim_keys());
            let claim = |id: &AllocationId| store.allocation(*id).claim();
            Box::new(
                claims
                    .take_while(move |id| claim(id).is_some_and(|record| record.tenant == tenant))
                    .filter(move |id| {
                        claim(id).is_some_and(|record| claim_has_all_labels(record, labels))
                    }),
            )
        }
    }
}

/// Decides whether an absent holder's claims are released in this call, or the holder is recorded as a suspect.
fn absent_holder_decide(
    store: &Store,
    decision: &mut ReconcileDecision,
    request: &Reconcile,
    holder: SuspectHolder,
    group: &HolderAllocations,
) {
    let now_ms = store.clock().now_ms();
    let existing = decision.scope.and_then(|scope| {
        let index = &store.index().suspects;
        let id = index.find_suspect(store.tables(), scope, &holder)?;
        Some((id, store.tables().suspect(id)))
    });
    // If the holder's claims changed after it became a suspect, the holder was live then, and its suspicion restarts.
    let still_suspect =
        existing.filter(|(_, suspect)| group.changed_revision <= suspect.first_revision);
    let suspect = match still_suspect {
        Some((_, suspect)) => SuspectedOrphan {
            sightings: suspect.sightings.saturating_add(1),
            ..suspect.clone()
        },
        None => SuspectedOrphan {
            // A new scope has no ID yet. `reconcile_commit` fills the ID in.
            scope: decision.scope.unwrap_or_default(),
            holder,
            first_ms: now_ms,
            first_revision: store.meta().revision,
            sightings: 1,
        },
    };
    let age_ms = now_ms.saturating_sub(suspect.first_ms);
    if suspect.sightings >= u32::from(request.sightings)
        && age_ms >= seconds_to_ms(request.grace_seconds)
    {
        let blocks = group.allocations.iter();
        decision
            .release
            .extend(blocks.map(|id| (store.allocation(*id).block, *id)));
        return;
    }
    decision.suspects = decision.suspects.saturating_add(1);
    if decision.suspect_views.len() < SUSPECTS_SHOWN {
        decision.suspect_views.push(SuspectView {
            holder: suspect.holder.clone(),
            blocks: len_to_u64(group.allocations.len()),
            sightings: suspect.sightings,
            age_ms,
        });
    }
    match existing {
        Some((id, _)) => decision.updated_suspects.push((id, suspect)),
        None => decision.new.push(suspect),
    }
}

fn is_scope_idle(store: &Store, seen_ms: u64) -> bool {
    seen_ms.saturating_add(SCOPE_IDLE_MS) <= store.clock().now_ms()
}

/// Returns the idle scopes to remove: first `own`, which is this call's scope if that is idle, and then the scopes that
/// have been unused for longest.
fn idle_scopes(store: &Store, own: Option<ReconcileScopeId>) -> Vec<ReconcileScopeId> {
    let seen = store.index().suspects.scopes_by_last_use.iter();
    let others = seen
        .take_while(|(seen_ms, _)| is_scope_idle(store, *seen_ms))
        .map(|(_, id)| *id)
        .filter(|id| Some(*id) != own);
    own.into_iter()
        .chain(others)
        .take(IDLE_SCOPES_REMOVED_MAX)
        .collect()
}

/// Checks the limits on stored scopes and suspects.
fn check_scope_and_suspect_limits(
    store: &Store,
    tenant: TenantId,
    decision: &ReconcileDecision,
) -> Result<(), Rejection> {
    let index = &store.index().suspects;
    let forgotten = |id: &ReconcileScopeId| index.suspects_of_scope(store.tables(), *id).count();
    // A removed scope may belong to another tenant, and then does not lower this tenant's counts.
    let is_own = |id: &&ReconcileScopeId| store.tables().scope(**id).tenant == tenant;
    let (scopes, suspects) = index.scope_and_suspect_counts(tenant);
    let suspects = suspects
        .saturating_sub(
            decision
                .scopes_to_remove
                .iter()
                .filter(is_own)
                .map(forgotten)
                .sum(),
        )
        .saturating_sub(decision.cleared_suspects.len())
        .saturating_add(decision.new.len());
    count_limit_check(
        "suspects",
        len_to_u64(suspects),
        len_to_u64(TENANT_SUSPECTS_MAX),
    )?;
    let scopes = scopes
        .saturating_sub(decision.scopes_to_remove.iter().filter(is_own).count())
        .saturating_add(usize::from(decision.scope.is_none()));
    count_limit_check("scopes", len_to_u64(scopes), len_to_u64(TENANT_SCOPES_MAX))?;
    let gone: usize = decision.scopes_to_remove.iter().map(forgotten).sum();
    let suspects = index
        .count
        .saturating_sub(gone)
        .saturating_sub(decision.cleared_suspects.len())
        .saturating_add(decision.new.len());
    count_limit_check("suspects", len_to_u64(suspects), len_to_u64(SUSPECTS_MAX))?;
    let scopes = index
        .scopes_by_last_use
        .len()
        .saturating_sub(decision.scopes_to_remove.len())
        .saturating_add(usize::from(decision.scope.is_none()));
    count_limit_check("scopes", len_to_u64(scopes), len_to_u64(SCOPES_MAX))
}

fn reconcile_commit(
    txn: &mut Txn<'_>,
    tenant: TenantId,
    request: &Reconcile,
    decision: ReconcileDecision,
    missing: Vec<Box<str>>,
) -> Outcome {
    txn.ensure_command_revision();
    for id in decision.cleared_suspects {
        txn.suspect_remove(id);
    }
    for id in decision.scopes_to_remove {
        txn.remove_scope_with_suspects(id);
    }
    let scope = match decision.scope {
        Some(id) => {
            txn.mark_scope_reconciled(id, request.epoch);
            id
        }
        None => txn.scope_insert(ReconcileScopeRecord {
            tenant,
            key: canonical_scope_string(&request.scope).into_boxed_str(),
            epoch: request.epoch,
            seen_ms: txn.store().clock().now_ms(),
        }),
    };
    for (id, suspect) in decision.updated_suspects {
        txn.suspect_replace(id, suspect);
    }
    for suspect in decision.new {
        txn.suspect_insert(SuspectedOrphan { scope, ..suspect });
    }
    let allocations: Vec<AllocationId> = decision.release.into_iter().map(|(_, id)| id).collect();
    let released = allocations
        .iter()
        .map(|id| released_allocation_view(txn.store(), *id))
        .collect();
    let pools = allocations_release(txn, &allocations);
    Outcome::Reconciled(Box::new(Reconciled {
        repeated: false,
        suspects: decision.suspect_views,
        suspects_total: decision.suspects,
        released,
        missing,
        pools,
    }))
}

/// Answers a retry of the last call from the current state, without changing anything.
fn reconcile_retry_outcome(
    store: &Store,
    tenant: TenantId,
    request: &Reconcile,
    scope: ReconcileScopeId,
    missing: Vec<Box<str>>,
) -> Outcome {
    let now_ms = store.clock().now_ms();
    let absent = absent_holder_allocations(store, tenant, request);
    let index = &store.index().suspects;
    let mut suspects: Vec<SuspectView> = index
        .suspects_of_scope(store.tables(), scope)
        .filter_map(|id| {
            let suspect = store.tables().suspect(id);
            let group = absent.get(&suspect.holder)?;
            Some(SuspectView {
                holder: suspect.holder.clone(),
                blocks: len_to_u64(group.allocations.len()),
                sightings: suspect.sightings,
                age_ms: now_ms.saturating_sub(suspect.first_ms),
            })
        })
        .collect();
    let suspects_total = len_to_u64(suspects.len());
    suspects.truncate(SUSPECTS_SHOWN);
    Outcome::Reconciled(Box::new(Reconciled {
        repeated: true,
        suspects,
        suspects_total,
        released: Vec::new(),
        missing,
        pools: Box::default(),
    }))
}

fn released_allocation_view(store: &Store, id: AllocationId) -> ReleasedHolding {
    let allocation = store.allocation(id);
    let claim = allocation
        .claim()
        .expect("a suspect's allocations are claims");
    let (pool_tenant, pool) = tenant_and_pool_name(store, allocation.pool);
    ReleasedHolding {
        claim: claim.name.clone(),
        owner: claim.owner().cloned(),
        pool_tenant,
        pool,
        space: store.pool(allocation.pool).space.clone(),
        cidr: allocation.block,
        generation: allocation.generation,
    }
}

/// Validates the parts of the request that need no state.
fn validate_reconcile_request(request: &Reconcile) -> Result<(), Rejection> {
    if !(1..=2).contains(&request.sightings) {
        let allowed = String::from("1 or 2");
        return Err(invalid_field_rejection(
            "sightings",
            "it is outside of its bounds",
            allowed,
        ));
    }
    if matches!(&request.scope, Scope::Labels(labels) if labels.is_empty()) {
        let allowed = String::from("at least one label");
        return Err(invalid_field_rejection(
            "scope.labels",
            "it is empty",
            allowed,
        ));
    }
    if let Scope::Labels(labels) = &request.scope {
        let bytes = labels.iter().fold(0_usize, |sum, (key, value)| {
            sum.saturating_add(key.len()).saturating_add(value.len())
        });
        if bytes > SCOPE_BYTES_MAX {
            let allowed = format!("at most {SCOPE_BYTES_MAX} bytes of keys and values");
            return Err(invalid_field_rejection(
                "scope.labels",
                "they are too long",
                allowed,
            ));
        }
    }
    if request.epoch >= EPOCH_END {
        let allowed = format!("0 to {}", EPOCH_END.saturating_sub(1));
        return Err(invalid_field_rejection(
            "epoch",
            "it is outside of its bounds",
            allowed,
        ));
    }
    let (what, live) = match &request.live {
        Live::Owners(owners) => ("live", owners.len()),
        Live::Claims(claims) => ("liveClaims", claims.len()),
    };
    count_limit_check(what, len_to_u64(live), len_to_u64(LIVE_MAX))
}

/// Returns the key that groups one holder's blocks: `(true, owner)` if the claim has an owner, and otherwise
/// `(false, claim name)`.
fn holder_group_key(claim: &Claim) -> (bool, &str) {
    claim.owner().map_or_else(
        || (false, claim.name.as_str()),
        |owner| (true, owner.as_str()),
    )
}

fn claim_has_all_labels(claim: &Claim, labels: &Labels) -> bool {
    labels
        .iter()
        .all(|(key, value)| claim.label(key) == Some(&**value))
}
