//! Runs a command: authorizes it, applies the memory alarm and the pool limit, and dispatches it to the module that decides it.

use alloc::vec::Vec;

use crate::planted_bugs::{Bug, planted};
use crate::rules;
use crate::types::{
    Activated, Answer, Command, Conditional, Envelope, EventKind, Name, Outcome, PlanChange,
    PoolEdit, Rejection, Swept,
};

use super::State;
use super::store::RequestActor;
use super::store::memory::MemoryAlarm;
use super::validation::check_expected_revision;

/// Maximum number of events dropped at the end of an entry.
pub(super) const EVENTS_DROPPED_PER_ENTRY_MAX: u64 = 256;

impl State {
    /// Applies the next command of the entry.
    pub fn command_apply(&mut self, envelope: &Envelope) -> Answer {
        let before = self.tables.events.next_sequence_number();
        let bytes_before = self.memory_use().total_bytes();
        let answer = self.command_execute(envelope, self.active_memory_alarm());
        // A command drops as many old events as it adds, plus as many again from any backlog.
        let added = self
            .tables
            .events
            .next_sequence_number()
            .saturating_sub(before);
        self.drop_expired_events(added.saturating_mul(2));
        self.drop_events_to_offset_growth(bytes_before);
        answer
    }

    /// Ends the entry. Drops some events that exceed the retention limits, so that they expire even without new events.
    pub fn entry_end(&mut self) {
        self.drop_expired_events(EVENTS_DROPPED_PER_ENTRY_MAX);
    }

    /// The exact result that the command would have now. Changes nothing.
    pub fn dry_run(&mut self, envelope: &Envelope) -> Answer {
        let savepoint = self.savepoint();
        let answer = self.command_execute(envelope, self.active_memory_alarm());
        self.savepoint_rollback(&savepoint);
        answer
    }

    /// The rejection that a command, or one of its operations, would get from an alarm at this limit. Changes nothing.
    ///
    /// Before state version 4 the log has no budgets, so a full node calls this before it proposes a command.
    pub fn memory_refusal(
        &mut self,
        envelope: &Envelope,
        used_bytes: u64,
        limit_bytes: u64,
    ) -> Option<Rejection> {
        let alarm = MemoryAlarm {
            used_bytes,
            limit_bytes,
        };
        let savepoint = self.savepoint();
        let result = self.command_execute(envelope, Some(alarm)).result;
        self.savepoint_rollback(&savepoint);
        let refusals = match result {
            Ok(Outcome::Batch(results)) => results.into_iter().filter_map(Result::err).collect(),
            Err(Rejection::BatchRefused { reasons, .. }) => reasons,
            Err(refusal) => Vec::from([refusal]),
            Ok(_) => Vec::new(),
        };
        let mut refusals = refusals.into_iter();
        refusals.find(|refusal| matches!(refusal, Rejection::MemoryFull { .. }))
    }

    pub(crate) fn command_execute(
        &mut self,
        envelope: &Envelope,
        alarm: Option<MemoryAlarm>,
    ) -> Answer {
        let actor = RequestActor {
            actor: &envelope.actor,
            source: &envelope.source,
        };
        self.has_new_revision = false;
        self.swept = Swept::default();
        self.swept_rolled_back = 0;
        self.alarm = alarm;
        match self.authorize_command(&envelope.command, envelope.credential.as_ref()) {
            Ok(limit) => self.pool_limit = limit,
            Err(refused) => return self.answer_at_current_revision(Err(refused)),
        }
        let growth = self.command_growth_class(&envelope.command);
        let result = self.with_memory_alarm_check(growth, |state| {
            state.dispatch_within_pool_limit(actor, &envelope.command)
        });
        self.pool_limit = None;
        debug_assert!(
            self.index.gateways.dirty_addresses.is_empty(),
            "a command that writes pools settles their gateways"
        );
        self.answer_at_current_revision(result)
    }

    /// Runs a command within the current pool limit, if there is one.
    pub(crate) fn dispatch_within_pool_limit(
        &mut self,
        actor: RequestActor<'_>,
        command: &Command,
    ) -> Result<Outcome, Rejection> {
        let Some(limit) = &self.pool_limit else {
            return self.dispatch_command(actor, command);
        };
        self.check_command_targets(limit, command)?;
        match command {
            // Each operation is checked by itself.
            Command::Batch { .. } => self.dispatch_command(actor, command),
            // A preview writes nothing, so only the change itself shows whether it is allowed.
            Command::PlanChange(change) if change.preview => {
                let change = PlanChange {
                    preview: false,
                    ..PlanChange::clone(change)
                };
                let savepoint = self.savepoint();
                let tried = self.with_writes_checked(|it| it.address_plan_change(actor, &change));
                self.savepoint_rollback(&savepoint);
                tried.and_then(|_| self.dispatch_command(actor, command))
            }
            _ => self.with_writes_checked(|it| it.dispatch_command(actor, command)),
        }
    }

    pub(crate) fn dispatch_command(
        &mut self,
        actor: RequestActor<'_>,
        command: &Command,
    ) -> Result<Outcome, Rejection> {
        match command {
            Command::Tick => Ok(Outcome::Done),
            Command::Form { cluster_id } => self.set_cluster_id_once(*cluster_id),
            Command::ActivateVersion { version } => self.version_activate(*version),
            Command::TenantCreate(spec) => self.tenant_create(actor, spec),
            Command::TenantDelete { tenant } => self.tenant_delete(actor, tenant),
            Command::TenantEdit(edit) => self.tenant_edit(actor, edit),
            Command::PoolCreate(spec) => {
                self.with_expiry_sweep(|state| state.pool_create(actor, spec))
            }
            Command::PoolDelete {
                tenant,
                pool,
                if_revision,
            } => self.pool_delete(actor, tenant, pool, *if_revision),
            Command::PoolCascade(cascade) => self.pool_cascade_delete(actor, cascade),
            Command::PoolEdit(edit) if planted(Bug::RenumberedOnEdit) => {
                self.planted_bug_renumber_claim(actor, edit)
            }
            Command::PoolEdit(edit) => self.pool_edit(actor, edit),
            Command::ClaimEdit(edit) => self.claim_edit(actor, edit),
            Command::ClaimCreate(spec) => self.claim_create(actor, spec),
            Command::ClaimRelease(release) => self.claim_release(actor, release),
            Command::ClaimConfirm(confirm) => self.claim_confirm(actor, confirm),
            Command::ClaimRenew(renew) => self.claim_renew(actor, renew),
            Command::AllocationReclaim(reclaim) => self.allocation_reclaim(actor, reclaim),
            Command::OwnerRelease(release) => self.release_owned_or_listed(actor, release),
            Command::OwnersReconcile(reconcile) => self.owners_reconcile(actor, reconcile),
            Command::Expire { holds_max } => Ok(self.process_overdue_deadlines(*holds_max)),
            Command::SettingsEdit(edit) => self.settings_edit(edit),
            Command::ClockAdvance { ms } => Ok(self.clock_advance_for_test(*ms)),
            Command::Batch {
                tenant,
                atomic: true,
                operations,
            } => self.batch_apply_atomic(actor, tenant, operations),
            Command::Batch {
                tenant, operations, ..
            } => self.batch_apply_non_atomic(actor, tenant, operations),
            Command::IfRevision { revision, change } => {
                self.apply_command_if_revision(actor, *revision, change)
            }
            Command::CredentialCreate(spec) => self.credential_create(actor, spec),
            Command::CredentialDelete { kind, name } => self.credential_delete(actor, *kind, name),
            Command::AccessBegin { hash } => Ok(self.access_control_enable(actor, *hash)),
            Command::AccessRecover { hash } => Ok(self.admin_access_recover(actor, *hash)),
            Command::CredentialsUsed { uses } => Ok(self.record_credential_uses(uses)),
            Command::PoolRecover(spec) => self.pool_recover(actor, spec),
            Command::PoolOpen { tenant, pool } => self.pool_open(actor, tenant, pool),
            Command::RecoveryReport(report) => self.store_host_recovery_report(actor, report),
            Command::TimeCorrect => Ok(self.force_wall_time_correction()),
            Command::RecoveryEnd => self.recovery_end(actor),
            Command::MemoryBudget { node, bytes } => {
                Ok(self.voter_memory_budget_set(*node, *bytes))
            }
            Command::PlanChange(change) => self.address_plan_change(actor, change),
            Command::AliasDelete { tenant, alias } => self.alias_delete(actor, tenant, alias),
            Command::ClaimGrow(grow) => self.claim_grow(actor, grow),
            Command::ClaimHandover(handover) => self.claim_handover(actor, handover),
            Command::ClaimRename(rename) => self.claim_rename(actor, rename),
            Command::ClaimMove(request) => self.claim_move(actor, request),
            Command::SliceWrite(write) => self.slice_write(actor, write),
            Command::ClassCreate(spec) => self.class_create(actor, spec),
            Command::ClassEdit(edit) => self.class_edit(actor, edit),
            Command::ClassDelete {
                tenant,
                class,
                if_revision,
            } => self.class_delete(actor, tenant, class, *if_revision),
        }
    }

    /// The planted bug `RenumberedOnEdit`: an edit that changes the pool gives one of its claims a new allocation.
    pub(crate) fn planted_bug_renumber_claim(
        &mut self,
        actor: RequestActor<'_>,
        edit: &PoolEdit,
    ) -> Result<Outcome, Rejection> {
        let outcome = self.pool_edit(actor, edit)?;
        let pool = self.pool_find_or_reject(&edit.tenant, &edit.pool)?;
        let held = self.tables.allocations.iter().find_map(|(id, allocation)| {
            let claim = allocation
                .claim()
                .filter(|_| allocation.grace_period().is_none())?;
            (allocation.pool == pool).then(|| (id, self.claim_view(allocation, claim).spec))
        });
        if let Some((id, spec)) = held.filter(|_| self.has_new_revision) {
            self.release_commit(actor, id, EventKind::Released);
            self.claim_create(actor, &spec)?;
        }
        Ok(outcome)
    }

    pub(crate) fn set_cluster_id_once(&mut self, cluster_id: u128) -> Result<Outcome, Rejection> {
        match self.meta.cluster_id {
            None => {
                self.ensure_command_revision();
                self.meta.cluster_id = Some(cluster_id);
                Ok(Outcome::Done)
            }
            Some(formed) if formed == cluster_id => Ok(Outcome::Done),
            Some(formed) => Err(Rejection::AlreadyFormed { cluster_id: formed }),
        }
    }

    pub(crate) fn version_activate(&mut self, version: u32) -> Result<Outcome, Rejection> {
        let active = self.meta.version;
        if active.checked_add(1) != Some(version) || version > rules::NEWEST {
            return Err(Rejection::VersionRefused {
                active,
                asked: version,
            });
        }
        let revision = self.ensure_command_revision();
        self.meta.version = version;
        self.meta.activated = Some(Activated {
            revision,
            at_ms: self.meta.clock.wall_ms(),
        });
        self.convert_records(active);
        Ok(Outcome::Done)
    }

    pub(crate) fn apply_command_if_revision(
        &mut self,
        actor: RequestActor<'_>,
        revision: u64,
        change: &Conditional,
    ) -> Result<Outcome, Rejection> {
        let current = match change {
            Conditional::TenantEdit(edit) => self.revision_of_tenant(&edit.tenant),
            Conditional::TenantDelete(tenant) => self.revision_of_tenant(tenant),
            Conditional::ClaimEdit(edit) => self.revision_of_claim(&edit.tenant, &edit.name),
            Conditional::ClaimRelease(release) => {
                self.revision_of_claim(&release.tenant, &release.name)
            }
        };
        // The change itself reports a missing object.
        if let Some(current) = current {
            check_expected_revision(Some(revision), current)?;
        }
        match change {
            Conditional::TenantEdit(edit) => self.tenant_edit(actor, edit),
            Conditional::TenantDelete(tenant) => self.tenant_delete(actor, tenant),
            Conditional::ClaimEdit(edit) => self.claim_edit(actor, edit),
            Conditional::ClaimRelease(release) => self.claim_release(actor, release),
        }
    }

    pub(crate) fn revision_of_tenant(&self, tenant: &Name) -> Option<u64> {
        let id = self.tenant_find_or_reject(tenant).ok()?;
        Some(self.tables.tenant(id).revision)
    }

    pub(crate) fn revision_of_claim(&self, tenant: &Name, claim: &Name) -> Option<u64> {
        let id = self.claim_find(self.tenant_find_or_reject(tenant).ok()?, claim)?;
        Some(self.tables.allocation(id).revision)
    }
}
