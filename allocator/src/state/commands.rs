//! Begins and ends log entries, and runs their commands: authorizes each command, applies the memory alarm, the size limit
//! of records and the pool limit, and dispatches the command to the module that decides it.

use alloc::boxed::Box;

use alloc::vec::Vec;

use crate::planted_bugs::{Bug, planted};
use crate::rules::{self, VersionedRule};
use crate::state::store::State;
use crate::types::{
    Activated, Answer, Command, Conditional, Entry, Envelope, EventKind, Name, Outcome, PlanChange,
    PoolEdit, Position, Rejection, Stamp,
};

use super::access::pool_limit::{check_command_targets, with_writes_checked};
use super::access::{
    access_control_enable, admin_access_recover, authorize_command, credential_create,
    credential_delete, record_credential_uses,
};
use super::activation::convert_records;
use super::bulk::batch::{batch_apply_atomic, batch_apply_non_atomic};
use super::bulk::cascade::pool_cascade_delete;
use super::bulk::owner_release::release_owned_or_listed;
use super::bulk::reconcile::owners_reconcile;
use super::bulk::slice::slice_write;
use super::claim_sources::claim_create;
use super::claims::edit::claim_edit;
use super::claims::expiry::{
    allocation_reclaim, clock_advance_for_test, process_overdue_deadlines, with_expiry_sweep,
};
use super::claims::lifecycle::{claim_confirm, claim_renew};
use super::claims::recover::pool_recover;
use super::claims::release::{claim_release, release_commit};
use super::claims::relocation::{claim_move, claim_rename};
use super::claims::succession::{claim_grow, claim_handover};
use super::classes::commands::{class_create, class_delete, class_edit};
use super::find::{claim_find, pool_find_or_reject, tenant_find_or_reject};
use super::host_reports::store_host_recovery_report;
use super::memory::{
    active_memory_alarm, command_growth_class, drop_events_to_offset_growth,
    with_memory_alarm_check,
};
use super::plans::address_plan_change;
use super::pools::aliases::alias_delete;
use super::pools::closing::{pool_open, recovery_end};
use super::pools::create::pool_create;
use super::pools::delete::pool_delete;
use super::pools::edit::pool_edit;
use super::settings::settings_edit;
use super::size_limits::with_record_size_check;
use super::store::Store;
use super::store::memory::MemoryAlarm;
use super::store::txn::{RequestActor, Txn};
use super::tenant::{tenant_create, tenant_delete, tenant_edit};
use super::validation::check_expected_revision;
use super::views::claims::claim_view;
use super::wall_time::{advance_clocks, force_wall_time_correction};

/// Maximum number of events dropped at the end of an entry.
pub(super) const EVENTS_DROPPED_PER_ENTRY_MAX: u64 = 256;

/// Runs a command, and then trims the history. Implements [`State::command_apply`](crate::State::command_apply).
pub(super) fn command_apply(store: &mut Store, envelope: &Envelope) -> Answer {
    let before = store.tables().events.next_sequence_number();
    let bytes_before = store.memory_use().total_bytes();
    let alarm = active_memory_alarm(store);
    let mut txn = Txn::begin(store, RequestActor::of(envelope), alarm);
    let answer = command_execute(&mut txn, envelope);
    txn.finish();
    // A command drops up to twice as many expired events as it adds, so that a backlog shrinks.
    let added = store
        .tables()
        .events
        .next_sequence_number()
        .saturating_sub(before);
    store.drop_expired_events(added.saturating_mul(2));
    drop_events_to_offset_growth(store, bytes_before);
    answer
}

impl State {
    /// Applies an entry, and returns one result for each of its commands.
    pub fn apply(&mut self, at: Position, entry: &Entry) -> Vec<Answer> {
        self.entry_begin(at, &entry.stamp);
        let answers = entry
            .commands
            .iter()
            .map(|envelope| self.command_apply(envelope))
            .collect();
        self.entry_end();
        answers
    }

    /// Begins an entry, and advances the clock.
    pub fn entry_begin(&mut self, at: Position, stamp: &Stamp) {
        let mut txn = Txn::begin(&mut self.store, RequestActor::NOBODY, None);
        advance_clocks(&mut txn, at, stamp);
        txn.finish();
    }

    /// Applies the next command of the entry.
    pub fn command_apply(&mut self, envelope: &Envelope) -> Answer {
        command_apply(&mut self.store, envelope)
    }

    /// Ends the entry. Drops some events that exceed the retention limits, so that they expire even without new events.
    pub fn entry_end(&mut self) {
        self.store.drop_expired_events(EVENTS_DROPPED_PER_ENTRY_MAX);
    }

    /// The exact result that the command would have now. Changes nothing.
    pub fn dry_run(&mut self, envelope: &Envelope) -> Answer {
        let store = &mut self.store;
        let alarm = active_memory_alarm(store);
        execute_and_roll_back(store, envelope, alarm)
    }
}

fn execute_and_roll_back(
    store: &mut Store,
    envelope: &Envelope,
    alarm: Option<MemoryAlarm>,
) -> Answer {
    let mut txn = Txn::begin(store, RequestActor::of(envelope), alarm);
    let savepoint = txn.savepoint();
    let answer = command_execute(&mut txn, envelope);
    txn.savepoint_rollback(&savepoint);
    txn.finish();
    answer
}

fn command_execute<'a>(txn: &mut Txn<'a>, envelope: &'a Envelope) -> Answer {
    match authorize_command(txn.store(), &envelope.command, envelope.credential.as_ref()) {
        Ok(limit) => txn.set_caller(envelope.credential.as_ref(), limit),
        Err(refused) => return txn.answer(Err(refused)),
    }
    let growth = command_growth_class(txn.store(), &envelope.command);
    let result = with_memory_alarm_check(txn, growth, |txn| {
        dispatch_with_writes_checked(txn, &envelope.command)
    });
    txn.answer(result)
}

/// Runs a command, and rejects it if its writes exceed the size limit of records or the caller's pool limit.
fn dispatch_with_writes_checked(
    txn: &mut Txn<'_>,
    command: &Command,
) -> Result<Outcome, Rejection> {
    // A preview writes nothing that could be checked, so first try the real change and roll it back.
    if let Command::PlanChange(change) = command
        && change.preview
        && (txn.pool_limit().is_some()
            || txn.store().is_rule_active(VersionedRule::SizesAreLimited))
    {
        let real = Command::PlanChange(Box::new(PlanChange {
            preview: false,
            ..PlanChange::clone(change)
        }));
        let savepoint = txn.savepoint();
        let tried = dispatch_with_writes_checked(txn, &real);
        txn.savepoint_rollback(&savepoint);
        return tried.and_then(|_| dispatch_command(txn, command));
    }
    with_record_size_check(txn, command, |txn| dispatch_within_pool_limit(txn, command))
}

/// Runs a command. If the caller's access role is limited to certain pools, rejects a command that targets or writes to
/// another pool.
fn dispatch_within_pool_limit(txn: &mut Txn<'_>, command: &Command) -> Result<Outcome, Rejection> {
    let Some(limit) = txn.pool_limit() else {
        return dispatch_command(txn, command);
    };
    check_command_targets(txn.store(), limit, command)?;
    match command {
        // A batch needs no check here, because `operation_within_pool_limit` checks each of its operations.
        Command::Batch { .. } => dispatch_command(txn, command),
        _ => with_writes_checked(txn, |txn| dispatch_command(txn, command)),
    }
}

fn dispatch_command(txn: &mut Txn<'_>, command: &Command) -> Result<Outcome, Rejection> {
    match command {
        Command::Tick => Ok(Outcome::Done),
        Command::Form { cluster_id } => set_cluster_id_once(txn, *cluster_id),
        Command::ActivateVersion { version } => version_activate(txn, *version),
        Command::TenantCreate(spec) => tenant_create(txn, spec),
        Command::TenantDelete { tenant } => tenant_delete(txn, tenant),
        Command::TenantEdit(edit) => tenant_edit(txn, edit),
        Command::PoolCreate(spec) => with_expiry_sweep(txn, |txn| pool_create(txn, spec)),
        Command::PoolDelete {
            tenant,
            pool,
            if_revision,
        } => pool_delete(txn, tenant, pool, *if_revision),
        Command::PoolCascade(cascade) => pool_cascade_delete(txn, cascade),
        Command::PoolEdit(edit) if planted(Bug::RenumberedOnEdit) => {
            planted_bug_renumber_claim(txn, edit)
        }
        Command::PoolEdit(edit) => pool_edit(txn, edit),
        Command::ClaimEdit(edit) => claim_edit(txn, edit),
        Command::ClaimCreate(spec) => claim_create(txn, spec),
        Command::ClaimRelease(release) => claim_release(txn, release),
        Command::ClaimConfirm(confirm) => claim_confirm(txn, confirm),
        Command::ClaimRenew(renew) => claim_renew(txn, renew),
        Command::AllocationReclaim(reclaim) => allocation_reclaim(txn, reclaim),
        Command::OwnerRelease(release) => release_owned_or_listed(txn, release),
        Command::OwnersReconcile(reconcile) => owners_reconcile(txn, reconcile),
        Command::Expire { holds_max } => Ok(process_overdue_deadlines(txn, *holds_max)),
        Command::SettingsEdit(edit) => settings_edit(txn, edit),
        Command::ClockAdvance { ms } => Ok(clock_advance_for_test(txn, *ms)),
        Command::Batch {
            tenant,
            atomic: true,
            operations,
        } => batch_apply_atomic(txn, tenant, operations),
        Command::Batch {
            tenant, operations, ..
        } => batch_apply_non_atomic(txn, tenant, operations),
        Command::IfRevision { revision, change } => {
            apply_command_if_revision(txn, *revision, change)
        }
        Command::CredentialCreate(spec) => credential_create(txn, spec),
        Command::CredentialDelete { kind, name } => credential_delete(txn, *kind, name),
        Command::AccessBegin { hash } => Ok(access_control_enable(txn, *hash)),
        Command::AccessRecover { hash } => Ok(admin_access_recover(txn, *hash)),
        Command::CredentialsUsed { uses } => Ok(record_credential_uses(txn, uses)),
        Command::PoolRecover(spec) => pool_recover(txn, spec),
        Command::PoolOpen { tenant, pool } => pool_open(txn, tenant, pool),
        Command::RecoveryReport(report) => store_host_recovery_report(txn, report),
        Command::TimeCorrect => Ok(force_wall_time_correction(txn)),
        Command::RecoveryEnd => recovery_end(txn),
        Command::MemoryBudget { node, bytes } => {
            txn.set_memory_budget(*node, *bytes);
            Ok(Outcome::Done)
        }
        Command::PlanChange(change) => address_plan_change(txn, change),
        Command::AliasDelete { tenant, alias } => alias_delete(txn, tenant, alias),
        Command::ClaimGrow(grow) => claim_grow(txn, grow),
        Command::ClaimHandover(handover) => claim_handover(txn, handover),
        Command::ClaimRename(rename) => claim_rename(txn, rename),
        Command::ClaimMove(request) => claim_move(txn, request),
        Command::SliceWrite(write) => slice_write(txn, write),
        Command::ClassCreate(spec) => class_create(txn, spec),
        Command::ClassEdit(edit) => class_edit(txn, edit),
        Command::ClassDelete {
            tenant,
            class,
            if_revision,
        } => class_delete(txn, tenant, class, *if_revision),
    }
}

/// The planted bug `RenumberedOnEdit`: an edit that changes the pool gives one of its claims a new allocation.
fn planted_bug_renumber_claim(txn: &mut Txn<'_>, edit: &PoolEdit) -> Result<Outcome, Rejection> {
    let outcome = pool_edit(txn, edit)?;
    let store = txn.store();
    let pool = pool_find_or_reject(store, &edit.tenant, &edit.pool)?;
    let held = store
        .tables()
        .allocations
        .iter()
        .find_map(|(id, allocation)| {
            let claim = allocation
                .claim()
                .filter(|_| allocation.grace_period().is_none())?;
            (allocation.pool == pool).then(|| (id, claim_view(store, allocation, claim).spec))
        });
    if let Some((id, spec)) = held.filter(|_| txn.has_new_revision()) {
        release_commit(txn, id, EventKind::Released);
        claim_create(txn, &spec)?;
    }
    Ok(outcome)
}

fn set_cluster_id_once(txn: &mut Txn<'_>, cluster_id: u128) -> Result<Outcome, Rejection> {
    match txn.store().meta().cluster_id {
        None => {
            txn.ensure_command_revision();
            txn.set_cluster_id(cluster_id);
            Ok(Outcome::Done)
        }
        Some(formed) if formed == cluster_id => Ok(Outcome::Done),
        Some(formed) => Err(Rejection::AlreadyFormed { cluster_id: formed }),
    }
}

fn version_activate(txn: &mut Txn<'_>, version: u32) -> Result<Outcome, Rejection> {
    let active = txn.store().meta().version;
    if active.checked_add(1) != Some(version) || version > rules::NEWEST {
        return Err(Rejection::VersionRefused {
            active,
            asked: version,
        });
    }
    let revision = txn.ensure_command_revision();
    let at_ms = txn.store().clock().wall_ms();
    txn.set_version(version, Activated { revision, at_ms });
    convert_records(txn, active);
    Ok(Outcome::Done)
}

fn apply_command_if_revision(
    txn: &mut Txn<'_>,
    revision: u64,
    change: &Conditional,
) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let current = match change {
        Conditional::TenantEdit(edit) => revision_of_tenant(store, &edit.tenant),
        Conditional::TenantDelete(tenant) => revision_of_tenant(store, tenant),
        Conditional::ClaimEdit(edit) => revision_of_claim(store, &edit.tenant, &edit.name),
        Conditional::ClaimRelease(release) => {
            revision_of_claim(store, &release.tenant, &release.name)
        }
    };
    // Skip the revision check if the object does not exist. The command below then reports the missing object.
    if let Some(current) = current {
        check_expected_revision(Some(revision), current)?;
    }
    match change {
        Conditional::TenantEdit(edit) => tenant_edit(txn, edit),
        Conditional::TenantDelete(tenant) => tenant_delete(txn, tenant),
        Conditional::ClaimEdit(edit) => claim_edit(txn, edit),
        Conditional::ClaimRelease(release) => claim_release(txn, release),
    }
}

fn revision_of_tenant(store: &Store, tenant: &Name) -> Option<u64> {
    let id = tenant_find_or_reject(store, tenant).ok()?;
    Some(store.tenant(id).revision)
}

fn revision_of_claim(store: &Store, tenant: &Name, claim: &Name) -> Option<u64> {
    let id = claim_find(store, tenant_find_or_reject(store, tenant).ok()?, claim)?;
    Some(store.allocation(id).revision)
}
