//! Runs a command: authorizes it, applies the memory alarm and the pool limit, and dispatches it to the module that decides it.

use alloc::vec::Vec;

use crate::planted_bugs::{Bug, planted};
use crate::rules;
use crate::types::{
    Activated, Answer, Command, Conditional, Envelope, EventKind, Name, Outcome, PlanChange,
    PoolEdit, Position, Rejection, Stamp,
};

use super::access::pool_limit::{check_command_targets, with_writes_checked};
use super::access::{
    access_control_enable, admin_access_recover, authorize_command, credential_create,
    credential_delete, record_credential_uses,
};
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
use super::host_reports::store_host_recovery_report;
use super::plans::address_plan_change;
use super::pools::aliases::alias_delete;
use super::pools::closing::{pool_open, recovery_end};
use super::pools::create::pool_create;
use super::pools::delete::pool_delete;
use super::pools::edit::pool_edit;
use super::store::Store;
use super::store::memory::MemoryAlarm;
use super::store::txn::{RequestActor, Txn};
use super::tenant::{tenant_create, tenant_delete, tenant_edit};
use super::validation::check_expected_revision;

/// Maximum number of events dropped at the end of an entry.
pub(super) const EVENTS_DROPPED_PER_ENTRY_MAX: u64 = 256;

impl Store {
    /// Implements [`State::entry_begin`](crate::State::entry_begin).
    pub(crate) fn entry_begin(&mut self, at: Position, stamp: &Stamp) {
        let mut txn = Txn::begin(self, RequestActor::NOBODY, None);
        txn.advance_clocks(at, stamp);
        txn.finish();
    }

    /// Implements [`State::command_apply`](crate::State::command_apply).
    pub(crate) fn command_apply(&mut self, envelope: &Envelope) -> Answer {
        let before = self.tables().events.next_sequence_number();
        let bytes_before = self.memory_use().total_bytes();
        let alarm = self.active_memory_alarm();
        let mut txn = Txn::begin(self, RequestActor::of(envelope), alarm);
        let answer = txn.command_execute(envelope);
        txn.finish();
        // A command drops as many old events as it adds, plus as many again from any backlog.
        let added = self
            .tables()
            .events
            .next_sequence_number()
            .saturating_sub(before);
        self.drop_expired_events(added.saturating_mul(2));
        self.drop_events_to_offset_growth(bytes_before);
        answer
    }

    /// Implements [`State::entry_end`](crate::State::entry_end).
    pub(crate) fn entry_end(&mut self) {
        self.drop_expired_events(EVENTS_DROPPED_PER_ENTRY_MAX);
    }

    /// Implements [`State::dry_run`](crate::State::dry_run).
    pub(crate) fn dry_run(&mut self, envelope: &Envelope) -> Answer {
        let alarm = self.active_memory_alarm();
        self.execute_and_roll_back(envelope, alarm)
    }

    /// Implements [`State::memory_refusal`](crate::State::memory_refusal).
    pub(crate) fn memory_refusal(
        &mut self,
        envelope: &Envelope,
        used_bytes: u64,
        limit_bytes: u64,
    ) -> Option<Rejection> {
        let alarm = MemoryAlarm {
            used_bytes,
            limit_bytes,
        };
        let result = self.execute_and_roll_back(envelope, Some(alarm)).result;
        let refusals = match result {
            Ok(Outcome::Batch(results)) => results.into_iter().filter_map(Result::err).collect(),
            Err(Rejection::BatchRefused { reasons, .. }) => reasons,
            Err(refusal) => Vec::from([refusal]),
            Ok(_) => Vec::new(),
        };
        let mut refusals = refusals.into_iter();
        refusals.find(|refusal| matches!(refusal, Rejection::MemoryFull { .. }))
    }

    fn execute_and_roll_back(&mut self, envelope: &Envelope, alarm: Option<MemoryAlarm>) -> Answer {
        let mut txn = Txn::begin(self, RequestActor::of(envelope), alarm);
        let savepoint = txn.savepoint();
        let answer = txn.command_execute(envelope);
        txn.savepoint_rollback(&savepoint);
        txn.finish();
        answer
    }
}

impl Txn<'_> {
    fn command_execute(&mut self, envelope: &Envelope) -> Answer {
        match authorize_command(
            self.store(),
            &envelope.command,
            envelope.credential.as_ref(),
        ) {
            Ok(limit) => self.set_pool_limit(limit),
            Err(refused) => return self.answer(Err(refused)),
        }
        let growth = self.store().command_growth_class(&envelope.command);
        let result = self.with_memory_alarm_check(growth, |txn| {
            txn.dispatch_within_pool_limit(&envelope.command)
        });
        self.answer(result)
    }

    /// Runs a command within the current pool limit, if there is one.
    pub(crate) fn dispatch_within_pool_limit(
        &mut self,
        command: &Command,
    ) -> Result<Outcome, Rejection> {
        let Some(limit) = self.pool_limit() else {
            return self.dispatch_command(command);
        };
        check_command_targets(self.store(), limit, command)?;
        match command {
            // Each operation is checked by itself.
            Command::Batch { .. } => self.dispatch_command(command),
            // A preview writes nothing, so only the change itself shows whether it is allowed.
            Command::PlanChange(change) if change.preview => {
                let change = PlanChange {
                    preview: false,
                    ..PlanChange::clone(change)
                };
                let savepoint = self.savepoint();
                let tried = with_writes_checked(self, |txn| address_plan_change(txn, &change));
                self.savepoint_rollback(&savepoint);
                tried.and_then(|_| self.dispatch_command(command))
            }
            _ => with_writes_checked(self, |txn| txn.dispatch_command(command)),
        }
    }

    pub(crate) fn dispatch_command(&mut self, command: &Command) -> Result<Outcome, Rejection> {
        match command {
            Command::Tick => Ok(Outcome::Done),
            Command::Form { cluster_id } => self.set_cluster_id_once(*cluster_id),
            Command::ActivateVersion { version } => self.version_activate(*version),
            Command::TenantCreate(spec) => tenant_create(self, spec),
            Command::TenantDelete { tenant } => tenant_delete(self, tenant),
            Command::TenantEdit(edit) => tenant_edit(self, edit),
            Command::PoolCreate(spec) => with_expiry_sweep(self, |txn| pool_create(txn, spec)),
            Command::PoolDelete {
                tenant,
                pool,
                if_revision,
            } => pool_delete(self, tenant, pool, *if_revision),
            Command::PoolCascade(cascade) => pool_cascade_delete(self, cascade),
            Command::PoolEdit(edit) if planted(Bug::RenumberedOnEdit) => {
                self.planted_bug_renumber_claim(edit)
            }
            Command::PoolEdit(edit) => pool_edit(self, edit),
            Command::ClaimEdit(edit) => claim_edit(self, edit),
            Command::ClaimCreate(spec) => claim_create(self, spec),
            Command::ClaimRelease(release) => claim_release(self, release),
            Command::ClaimConfirm(confirm) => claim_confirm(self, confirm),
            Command::ClaimRenew(renew) => claim_renew(self, renew),
            Command::AllocationReclaim(reclaim) => allocation_reclaim(self, reclaim),
            Command::OwnerRelease(release) => release_owned_or_listed(self, release),
            Command::OwnersReconcile(reconcile) => owners_reconcile(self, reconcile),
            Command::Expire { holds_max } => Ok(process_overdue_deadlines(self, *holds_max)),
            Command::SettingsEdit(edit) => self.settings_edit(edit),
            Command::ClockAdvance { ms } => Ok(clock_advance_for_test(self, *ms)),
            Command::Batch {
                tenant,
                atomic: true,
                operations,
            } => batch_apply_atomic(self, tenant, operations),
            Command::Batch {
                tenant, operations, ..
            } => batch_apply_non_atomic(self, tenant, operations),
            Command::IfRevision { revision, change } => {
                self.apply_command_if_revision(*revision, change)
            }
            Command::CredentialCreate(spec) => credential_create(self, spec),
            Command::CredentialDelete { kind, name } => credential_delete(self, *kind, name),
            Command::AccessBegin { hash } => Ok(access_control_enable(self, *hash)),
            Command::AccessRecover { hash } => Ok(admin_access_recover(self, *hash)),
            Command::CredentialsUsed { uses } => Ok(record_credential_uses(self, uses)),
            Command::PoolRecover(spec) => pool_recover(self, spec),
            Command::PoolOpen { tenant, pool } => pool_open(self, tenant, pool),
            Command::RecoveryReport(report) => store_host_recovery_report(self, report),
            Command::TimeCorrect => Ok(self.force_wall_time_correction()),
            Command::RecoveryEnd => recovery_end(self),
            Command::MemoryBudget { node, bytes } => {
                self.set_memory_budget(*node, *bytes);
                Ok(Outcome::Done)
            }
            Command::PlanChange(change) => address_plan_change(self, change),
            Command::AliasDelete { tenant, alias } => alias_delete(self, tenant, alias),
            Command::ClaimGrow(grow) => claim_grow(self, grow),
            Command::ClaimHandover(handover) => claim_handover(self, handover),
            Command::ClaimRename(rename) => claim_rename(self, rename),
            Command::ClaimMove(request) => claim_move(self, request),
            Command::SliceWrite(write) => slice_write(self, write),
            Command::ClassCreate(spec) => class_create(self, spec),
            Command::ClassEdit(edit) => class_edit(self, edit),
            Command::ClassDelete {
                tenant,
                class,
                if_revision,
            } => class_delete(self, tenant, class, *if_revision),
        }
    }

    /// The planted bug `RenumberedOnEdit`: an edit that changes the pool gives one of its claims a new allocation.
    pub(crate) fn planted_bug_renumber_claim(
        &mut self,
        edit: &PoolEdit,
    ) -> Result<Outcome, Rejection> {
        let outcome = pool_edit(self, edit)?;
        let pool = self.store().pool_find_or_reject(&edit.tenant, &edit.pool)?;
        let held = self
            .store()
            .tables()
            .allocations
            .iter()
            .find_map(|(id, allocation)| {
                let claim = allocation
                    .claim()
                    .filter(|_| allocation.grace_period().is_none())?;
                (allocation.pool == pool)
                    .then(|| (id, self.store().claim_view(allocation, claim).spec))
            });
        if let Some((id, spec)) = held.filter(|_| self.has_new_revision()) {
            release_commit(self, id, EventKind::Released);
            claim_create(self, &spec)?;
        }
        Ok(outcome)
    }

    pub(crate) fn set_cluster_id_once(&mut self, cluster_id: u128) -> Result<Outcome, Rejection> {
        match self.store().meta().cluster_id {
            None => {
                self.ensure_command_revision();
                self.set_cluster_id(cluster_id);
                Ok(Outcome::Done)
            }
            Some(formed) if formed == cluster_id => Ok(Outcome::Done),
            Some(formed) => Err(Rejection::AlreadyFormed { cluster_id: formed }),
        }
    }

    pub(crate) fn version_activate(&mut self, version: u32) -> Result<Outcome, Rejection> {
        let active = self.store().meta().version;
        if active.checked_add(1) != Some(version) || version > rules::NEWEST {
            return Err(Rejection::VersionRefused {
                active,
                asked: version,
            });
        }
        let revision = self.ensure_command_revision();
        let at_ms = self.store().clock().wall_ms();
        self.set_version(version, Activated { revision, at_ms });
        self.convert_records(active);
        Ok(Outcome::Done)
    }

    pub(crate) fn apply_command_if_revision(
        &mut self,
        revision: u64,
        change: &Conditional,
    ) -> Result<Outcome, Rejection> {
        let current = match change {
            Conditional::TenantEdit(edit) => self.store().revision_of_tenant(&edit.tenant),
            Conditional::TenantDelete(tenant) => self.store().revision_of_tenant(tenant),
            Conditional::ClaimEdit(edit) => {
                self.store().revision_of_claim(&edit.tenant, &edit.name)
            }
            Conditional::ClaimRelease(release) => self
                .store()
                .revision_of_claim(&release.tenant, &release.name),
        };
        // The change itself reports a missing object.
        if let Some(current) = current {
            check_expected_revision(Some(revision), current)?;
        }
        match change {
            Conditional::TenantEdit(edit) => tenant_edit(self, edit),
            Conditional::TenantDelete(tenant) => tenant_delete(self, tenant),
            Conditional::ClaimEdit(edit) => claim_edit(self, edit),
            Conditional::ClaimRelease(release) => claim_release(self, release),
        }
    }
}

impl Store {
    pub(crate) fn revision_of_tenant(&self, tenant: &Name) -> Option<u64> {
        let id = self.tenant_find_or_reject(tenant).ok()?;
        Some(self.tenant(id).revision)
    }

    pub(crate) fn revision_of_claim(&self, tenant: &Name, claim: &Name) -> Option<u64> {
        let id = self.claim_find(self.tenant_find_or_reject(tenant).ok()?, claim)?;
        Some(self.allocation(id).revision)
    }
}
