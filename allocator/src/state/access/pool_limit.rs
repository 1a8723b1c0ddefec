//! Confines the commands of a role that is limited to pools.
//!
//! 1. Everything that such a command changes lies in a listed pool or its descendants, both before and after the
//!    command. The command runs, its undo journal is checked, and it is rolled back if it wrote elsewhere. The rule
//!    therefore covers every side effect, such as a gateway that another pool must reserve.
//! 2. A listed pool keeps its place and its CIDRs, and no pool's sharing changes.
//! 3. The objects that a command names are checked before it runs, so that a retry or an edit without effect is refused
//!    like a change.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use crate::record::{AllocationId, Credential, Pool, PoolId};
use crate::state::claims::idempotency::first_differing_claim_field;
use crate::state::find::{
    claim_find, pools_by_name_or_alias, resolve_pool_or_alias, tenant_find_or_reject,
};
use crate::state::grants::granted_pools;
use crate::state::store::Store;
use crate::state::store::journal::UndoEntry;
use crate::state::store::pool_limit::{PoolLimit, is_within_pool_limit, lineage};
use crate::state::store::txn::Txn;
use crate::types::{
    ClaimFrom, ClaimSpec, Command, Conditional, Name, Operation, Outcome, Permission, PlanAction,
    PoolLimitCause, PoolPlace, PoolRef, PoolSource, PoolSpec, Rejection, Sharing, SliceWrite,
};

/// The pools of `tenant` in which these credentials have the permission; `None` if there is no such pool.
pub(super) fn pool_limit_of<'s>(
    store: &'s Store,
    credentials: impl Iterator<Item = &'s Credential>,
    permission: Permission,
    tenant: &Name,
) -> Option<PoolLimit> {
    let mut all = BTreeSet::new();
    for credential in credentials {
        for (index, grant) in credential.spec.grants.iter().enumerate() {
            if grant.covers_in_pools(permission, Some(tenant)) {
                all.extend(granted_pools(store, credential, index));
            }
        }
    }
    let is_outermost = |id: &&PoolId| {
        let mut above = lineage(**id, |id| store.tables().pools.get(id)).skip(1);
        !above.any(|id| all.contains(&id))
    };
    let named = |id: &PoolId| (*id, store.pool(*id).spec.name.clone());
    (!all.is_empty()).then(|| PoolLimit {
        permission,
        tenant: tenant.clone(),
        listed: all.iter().filter(is_outermost).map(named).collect(),
    })
}

/// Runs an operation of a batch within the current pool limit, if there is one.
pub(crate) fn operation_within_pool_limit(
    txn: &mut Txn<'_>,
    operation: &Operation,
    apply: impl FnOnce(&mut Txn<'_>) -> Result<Outcome, Rejection>,
) -> Result<Outcome, Rejection> {
    let Some(limit) = txn.pool_limit() else {
        return apply(txn);
    };
    let store = txn.store();
    match operation {
        Operation::CreateClaim(spec) => check_claim_source(store, limit, spec)?,
        Operation::ReleaseClaim(release) => {
            check_named_claim(store, limit, &release.name)?;
        }
    }
    with_writes_checked(txn, apply)
}

pub(crate) fn with_writes_checked(
    txn: &mut Txn<'_>,
    change: impl FnOnce(&mut Txn<'_>) -> Result<Outcome, Rejection>,
) -> Result<Outcome, Rejection> {
    let first = txn.journal().len();
    txn.with_rollback_on_rejection(|txn| {
        let outcome = change(txn)?;
        let limit = txn.pool_limit().expect("a limit is in force");
        check_writes(
            txn.store(),
            limit,
            txn.journal().get(first..).unwrap_or_default(),
        )?;
        Ok(outcome)
    })
}

/// Checks that the writes lie in the listed pools or their descendants, and that they change neither a listed pool's
/// extent nor any pool's sharing (rules 1 and 2 of this module).
fn check_writes(store: &Store, limit: &PoolLimit, writes: &[UndoEntry]) -> Result<(), Rejection> {
    let Some(WrittenPools { replaced, touched }) = written_pools(store, writes) else {
        return Err(limit.refuse(PoolLimitCause::TenantWide));
    };
    let after = |id| store.tables().pools.get(id);
    let before = |id| replaced.get(&id).copied().unwrap_or_else(|| after(id));
    let removed = replaced.iter().filter(|(id, _)| after(**id).is_none());
    let removed: Vec<&Pool> = removed.filter_map(|(_, was)| *was).collect();
    for (id, was) in &replaced {
        if let Some(name) = limit.listed.get(id)
            && !was.zip(after(*id)).is_some_and(has_same_extent)
        {
            return Err(limit.refuse(PoolLimitCause::ListedPool(name.clone())));
        }
        let Some(pool) = after(*id) else { continue };
        let shared = &pool.spec.shared_with;
        let is_shared_as_before = match was {
            Some(was) => was.spec.shared_with == *shared,
            // A new pool must be private, or shared like a pool that the command removed, as the parts of a split pool
            // are.
            None => {
                *shared == Sharing::Private
                    || removed
                        .iter()
                        .any(|whole| whole.spec.shared_with == *shared)
            }
        };
        if !is_shared_as_before {
            return Err(limit.refuse(PoolLimitCause::Sharing));
        }
    }
    for id in touched {
        let is_inside = (before(id).is_none() || limit.contains(id, before))
            && (after(id).is_none() || limit.contains(id, after));
        let pool = before(id).or(after(id));
        if !is_inside || pool.is_none() {
            return Err(limit.refuse_outside(pool));
        }
    }
    Ok(())
}

/// The pools that these writes concern; `None` if a write is tenant-wide, such as that of a tenant or a class.
fn written_pools<'s>(store: &'s Store, writes: &'s [UndoEntry]) -> Option<WrittenPools<'s>> {
    let (mut replaced, mut touched) = (BTreeMap::new(), BTreeSet::new());
    let current = |id| {
        store
            .tables()
            .allocations
            .get(id)
            .map(|allocation| allocation.pool)
    };
    // The loop runs backwards, so that each pool ends up with the record from before its earliest write.
    for write in writes.iter().rev() {
        match write {
            UndoEntry::PoolInserted(id) => replaced.extend([(*id, None)]),
            UndoEntry::PoolRemoved(id, was) | UndoEntry::PoolReplaced(id, was) => {
                replaced.extend([(*id, Some(was))]);
            }
            UndoEntry::PoolContentSet(id, _) => touched.extend([*id]),
            UndoEntry::AllocationInserted(id) => touched.extend(current(*id)),
            UndoEntry::AllocationRemoved(_, was) | UndoEntry::AllocationReplaced(_, was) => {
                touched.insert(was.pool);
            }
            UndoEntry::RecordsSwapped(swap) => {
                replaced.extend(swap.pools.iter().map(|(id, was)| (*id, was.as_ref())));
                for (id, was) in &swap.allocations {
                    touched.extend(
                        was.iter()
                            .map(|allocation| allocation.pool)
                            .chain(current(*id)),
                    );
                }
            }
            // Ignore the writes that only accompany other writes: those that update the history, the suspect record of
            // a released claim, and the roles that list a split pool.
            UndoEntry::TextRemoved(..)
            | UndoEntry::EventPushed
            | UndoEntry::EndedPushed
            | UndoEntry::ReplacedPushed
            | UndoEntry::Suspects(_)
            | UndoEntry::CredentialReplaced(..) => {}
            UndoEntry::TenantInserted(_)
            | UndoEntry::TenantRemoved(..)
            | UndoEntry::TenantReplaced(..)
            | UndoEntry::CredentialInserted(_)
            | UndoEntry::CredentialRemoved(..)
            | UndoEntry::ClassInserted(_)
            | UndoEntry::ClassRemoved(..) => return None,
        }
    }
    touched.extend(replaced.keys());
    Some(WrittenPools { replaced, touched })
}

/// Checks that the objects which a command names are within the pool limit (rule 3 of this module). An object that does
/// not exist passes, so that the command itself reports it as missing.
#[deny(clippy::wildcard_enum_match_arm)]
pub(crate) fn check_command_targets(
    store: &Store,
    limit: &PoolLimit,
    command: &Command,
) -> Result<(), Rejection> {
    let claim = |name| check_named_claim(store, limit, name);
    let pool = |name: &Name| check_named_pool(store, limit, &own_pool(name));
    let descendant = |name| match limit.listed.values().find(|listed| *listed == name) {
        Some(name) => Err(limit.refuse(PoolLimitCause::ListedPool(name.clone()))),
        None => pool(name),
    };
    let tenant_wide = || Err(limit.refuse(PoolLimitCause::TenantWide));
    let place = |place: &PoolPlace| match place {
        PoolPlace::Below(parent) => pool(parent),
        PoolPlace::Top(_) => tenant_wide(),
    };
    match command {
        Command::ClaimCreate(spec) => check_claim_source(store, limit, spec),
        Command::ClaimEdit(edit)
        | Command::IfRevision {
            change: Conditional::ClaimEdit(edit),
            ..
        } => claim(&edit.name),
        Command::ClaimRelease(release)
        | Command::IfRevision {
            change: Conditional::ClaimRelease(release),
            ..
        } => claim(&release.name),
        Command::ClaimConfirm(confirm) => claim(&confirm.name),
        Command::ClaimRenew(renew) => claim(&renew.name),
        Command::ClaimGrow(grow) => claim(&grow.name),
        Command::ClaimHandover(handover) => claim(&handover.name),
        Command::ClaimRename(rename) => claim(&rename.name),
        Command::ClaimMove(request) => claim(&request.name).and_then(|()| {
            let mut target = request.pool.iter();
            target.try_for_each(|reference| check_named_pool(store, limit, reference))
        }),
        Command::PoolCreate(spec) | Command::PoolRecover(spec) => {
            check_pool_source(store, limit, spec)
        }
        Command::PoolEdit(edit) => pool(&edit.pool),
        Command::PoolOpen { pool: name, .. } | Command::AliasDelete { alias: name, .. } => {
            pool(name)
        }
        Command::PoolDelete { pool, .. } => descendant(pool),
        Command::PoolCascade(cascade) => descendant(&cascade.pool),
        Command::SliceWrite(write) => match &**write {
            SliceWrite::Create(spec, _) => check_pool_source(store, limit, spec),
            SliceWrite::Update(version, ..) => pool(&version.pool),
            SliceWrite::Delete(version) => descendant(&version.pool),
        },
        Command::PlanChange(change) => match &change.action {
            PlanAction::Insert { at, .. } => place(at),
            PlanAction::Move { to, .. } => descendant(&change.pool).and_then(|()| place(to)),
            PlanAction::Merge(_) | PlanAction::Rename(_) => pool(&change.pool),
            PlanAction::Resize(_) | PlanAction::ResizeTo(_) | PlanAction::Split { .. } => {
                descendant(&change.pool)
            }
        },
        // Nothing to check in advance: a batch's operations are checked as they run, and a reclaim always writes, so
        // `check_writes` covers it.
        Command::Batch { .. } | Command::AllocationReclaim(_) => Ok(()),
        Command::OwnerRelease(_)
        | Command::OwnersReconcile(_)
        | Command::RecoveryReport(_)
        | Command::ClassCreate(_)
        | Command::ClassEdit(_)
        | Command::ClassDelete { .. }
        | Command::IfRevision { .. }
        | Command::Tick
        | Command::Form { .. }
        | Command::ActivateVersion { .. }
        | Command::TenantCreate(_)
        | Command::TenantDelete { .. }
        | Command::TenantEdit(_)
        | Command::Expire { .. }
        | Command::ClockAdvance { .. }
        | Command::SettingsEdit(_)
        | Command::CredentialCreate(_)
        | Command::CredentialDelete { .. }
        | Command::AccessBegin { .. }
        | Command::AccessRecover { .. }
        | Command::CredentialsUsed { .. }
        | Command::RecoveryEnd
        | Command::TimeCorrect
        | Command::MemoryBudget { .. } => tenant_wide(),
    }
}

/// Checks that a new claim's pool is within the pool limit. For a retry, it checks the pool that the existing claim is
/// in. A different request under the same name is checked like a new claim, and then gets the usual conflict.
fn check_claim_source(store: &Store, limit: &PoolLimit, spec: &ClaimSpec) -> Result<(), Rejection> {
    let may_repeat = |id: &AllocationId| {
        spec.recovery
            || spec.exported.is_some()
            || first_differing_claim_field(store, *id, spec).is_none()
    };
    match (
        &spec.from,
        find_claim(store, limit, &spec.name).filter(may_repeat),
    ) {
        (ClaimFrom::Class(_), _) => Err(limit.refuse(PoolLimitCause::TenantWide)),
        (_, Some(id)) => check_any_inside(store, limit, &[store.allocation(id).pool]),
        (ClaimFrom::Pool(pool), None) => check_named_pool(store, limit, pool),
        // A selector needs no check here, because it skips the pools outside the pool limit.
        (ClaimFrom::Selector(_), None) => Ok(()),
    }
}

/// Checks that a new pool's parent is within the pool limit. If the name already exists, as in a retry, it checks the
/// existing pool instead.
fn check_pool_source(store: &Store, limit: &PoolLimit, spec: &PoolSpec) -> Result<(), Rejection> {
    let existing = pools_by_name_or_alias(store, &spec.tenant, &spec.name);
    match (existing, &spec.source) {
        (Ok(existing), _) => check_any_inside(store, limit, &existing),
        (Err(_), PoolSource::Child { parent, .. }) => check_named_pool(store, limit, parent),
        (Err(_), PoolSource::Root { .. }) => Err(limit.refuse(PoolLimitCause::TenantWide)),
    }
}

fn check_named_claim(store: &Store, limit: &PoolLimit, name: &Name) -> Result<(), Rejection> {
    let pool = find_claim(store, limit, name).map(|id| store.allocation(id).pool);
    check_any_inside(store, limit, pool.as_slice())
}

fn check_named_pool(store: &Store, limit: &PoolLimit, pool: &PoolRef) -> Result<(), Rejection> {
    let tenant = tenant_find_or_reject(store, &limit.tenant)?;
    let pools = resolve_pool_or_alias(store, (tenant, &limit.tenant), pool);
    check_any_inside(store, limit, &pools.unwrap_or_default())
}

fn check_any_inside(store: &Store, limit: &PoolLimit, pools: &[PoolId]) -> Result<(), Rejection> {
    match pools.first() {
        Some(first)
            if !pools
                .iter()
                .any(|id| is_within_pool_limit(store, Some(limit), *id)) =>
        {
            Err(limit.refuse_outside(Some(store.pool(*first))))
        }
        _ => Ok(()),
    }
}

fn find_claim(store: &Store, limit: &PoolLimit, name: &Name) -> Option<AllocationId> {
    claim_find(
        store,
        tenant_find_or_reject(store, &limit.tenant).ok()?,
        name,
    )
}

/// The pools that a command has written.
struct WrittenPools<'s> {
    /// Each written pool's record from before the command; `None` for a new pool.
    replaced: BTreeMap<PoolId, Option<&'s Pool>>,
    /// The pools in `replaced`, and the pools whose allocations or status changed.
    touched: BTreeSet<PoolId>,
}

/// Whether a pool is still the same pool, with the same place and CIDRs (rule 2 of this module). `keepEmptySeconds`
/// must not change either, because setting it would delete the pool once it is empty.
fn has_same_extent((was, is): (&Pool, &Pool)) -> bool {
    (was.parent_id(), &was.space, was.cidrs()) == (is.parent_id(), &is.space, is.cidrs())
        && was.created_revision == is.created_revision
        && was.spec.keep_empty_seconds == is.spec.keep_empty_seconds
}

fn own_pool(name: &Name) -> PoolRef {
    PoolRef {
        tenant: None,
        name: name.clone(),
    }
}
