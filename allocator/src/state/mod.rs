//! The replicated state (tenants, pools, allocations, history) and the code that applies log entries to it.
//!
//! An entry is applied by calling [`State::entry_begin`], [`State::command_apply`] for each command, and
//! [`State::entry_end`]. Readers may run between these calls, so they never see a partly applied command. A rejected
//! command changes nothing. Most commands have a read-only *decide* step, which can reject them, and then a *commit* step.
//! A command that can be rejected after its first write runs in `with_rollback_on_rejection`. All writes go through
//! `store`, whose journal undoes them.
//!
//! Invariants, which [`State::verify`] checks by recomputing them:
//! 1. No two allocations of a pool overlap, and each lies in one of the pool's CIDRs.
//! 2. Root pools of one (tenant, space) do not overlap.
//! 3. Each block of a child pool is one allocation of its parent. Both have the same family and space, and the child
//!    is one level deeper.
//! 4. `total = allocated + released + reserved + available` for each pool. These figures, the counts of claims and
//!    children, and the usage of each subtree equal the sums over the allocations.
//! 5. Each free-space trie matches its allocations (see [`crate::free`]).
//! 6. A tenant's usage is the sum over its pools and claims.
//! 7. Every index maps each key to exactly the records that have it.
//! 8. Generations of allocations are unique. No generation or revision exceeds its counter.
//! 9. Events are in order. A record of an ended allocation exists exactly for each event that removed an allocation.
//!    Replaced records are in order too, and each has a retained event of its revision.
//! 10. A string is interned once, and stays exactly as long as a record refers to it.
//! 11. The digest is the sum of the hashes of all records.
//! 12. Loading the pages of a snapshot yields the same state.
//! 13. A released allocation is in a grace period with a deadline, or is retained until it is reclaimed. Only claims'
//!     allocations can be in that phase, and a released claim is not found by name.
//! 14. Only a `NextFit` pool has a cursor. Only a `LeastUtilized` pool keeps its CIDRs ordered by utilization.
//! 15. Every address that a pool's policy excludes is reserved, unless it was allocated earlier; the pool reserves
//!     nothing else. Allocations that violate the current policy are counted.
//! 16. A suspect's scope and a scope's tenant exist, and neither record has a timestamp in the future.
//! 17. A pool's network configuration is within the limits in [`crate::network_config`].
//! 18. The memory counters are the sums over all records.
//! 19. A pool's specification names its current parent or space, and its current blocks.
//! 20. No alias is the name of a pool of its tenant. An alias has addresses, and only those of its pool.
//! 21. The parent of a class exists, and so does the class of a carved pool or of a claim. A range claim names exactly the
//!     block of its class's carved pool; it is exempt from invariants 1, 4, 5 and 6, since it takes no space.
//! 22. From state version 5 on, the gateways of a pool of single addresses, and all former gateways, are among the addresses that the
//!     innermost pool around them excludes (invariant 15), if they apply to that pool (see `pools::gateway_reservations`).
//!     From state version 6 on, the next hops of its effective routes are among its gateways.
//! 23. A pool's current and former DHCP ranges are disjoint, lie in the pool and in none of its children, and are among the
//!     addresses that it excludes (invariant 15).
//! 24. From state version 6 on, every exclusion has a kind, and an object that declares a manager (see [`crate::legacy`]) has it.
//! 25. A pool's field `vlan` is a number, which its label and any parameter of that name repeat.

mod access;
mod activation;
mod bulk;
mod claims;
mod classes;
mod find;
mod history;
mod layout;
mod managers;
mod memory;
mod plans;
mod pools;
mod reads;
mod recovery;
mod restore;
mod settings;
mod store;
mod tenant;
mod validation;
mod verify;
mod views;
mod wall_time;

use alloc::vec::Vec;

use crate::clock::Clock;
use crate::cow_pages::LOADED;
use crate::digest::RecordHasher;
use crate::record::Meta;
use crate::rules;
use crate::rules::VersionedRule;
use crate::types::{
    Activated, Answer, Command, Conditional, Entry, Envelope, Name, Outcome, Position, Rejection,
    Stamp, Swept,
};

use access::pool_limit::PoolLimit;
use memory::MemoryAlarm;
use store::index::StateIndexes;
use store::interner::StringInterner;
use store::memory::MemoryCounts;
use store::tables::Tables;
use store::{RequestActor, UndoEntry};
use validation::check_expected_revision;

pub use access::Held;
pub use history::effects::{ClaimBlockChange, EventRef};
pub use history::past_search::SearchedHistory;
pub use ipam_types::history::Compacted;
pub use ipam_types::view::ClaimBlock;
pub use reads::list_by_claim::ListKey;
pub use reads::search;
pub use restore::{RestoreOptions, Restored};
pub use verify::VerifyFailure;

/// Maximum number of events dropped at the end of an entry.
const EVENTS_DROPPED_PER_ENTRY_MAX: u64 = 256;

/// The replicated state of the allocator.
#[derive(Debug)]
pub struct State {
    meta: Meta,
    tables: Tables,
    index: StateIndexes,
    interner: StringInterner,
    /// The digest, excluding the metadata record.
    digest_sum: u128,
    hasher: RecordHasher,
    memory: MemoryCounts,
    /// The memory alarm for the current command.
    alarm: Option<MemoryAlarm>,
    /// The pools to which the current command is confined; `None` between commands.
    pool_limit: Option<PoolLimit>,
    /// The epoch that is stamped on changed pages.
    epoch: u64,
    /// Whether a savepoint is open, so that writes are journaled.
    is_journaling: bool,
    /// Whether the writes undo others, and so add nothing to the history.
    is_rolling_back: bool,
    /// The undo journal.
    journal: Vec<UndoEntry>,
    /// Whether the current command has created its revision.
    has_new_revision: bool,
    /// Ordinal of the next event of that revision.
    ordinal: u32,
    /// The expirations that the current command has processed.
    swept: Swept,
    /// The number of allocations that the current command ended and then rolled back, because that did not help it.
    swept_rolled_back: usize,
    /// The number of credentials and tenants deleted since this state was loaded.
    access_lost: u64,
}

impl Default for State {
    fn default() -> Self {
        Self::new()
    }
}

impl State {
    /// The state before the first entry.
    pub fn new() -> Self {
        Self {
            meta: Meta::new(),
            tables: Tables::default(),
            index: StateIndexes::default(),
            interner: StringInterner::default(),
            digest_sum: 0,
            hasher: RecordHasher::default(),
            memory: MemoryCounts::default(),
            alarm: None,
            pool_limit: None,
            epoch: LOADED.saturating_add(1),
            is_journaling: false,
            is_rolling_back: false,
            journal: Vec::new(),
            has_new_revision: false,
            ordinal: 0,
            swept: Swept::default(),
            swept_rolled_back: 0,
            access_lost: 0,
        }
    }

    /// Begins an entry, and advances the clock.
    pub fn entry_begin(&mut self, at: Position, stamp: &Stamp) {
        self.advance_clocks(at, stamp);
    }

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

    fn command_execute(&mut self, envelope: &Envelope, alarm: Option<MemoryAlarm>) -> Answer {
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

    fn dispatch_command(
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

    /// Ends the entry. Drops some events that exceed the retention limits, so that they expire even without new events.
    pub fn entry_end(&mut self) {
        self.drop_expired_events(EVENTS_DROPPED_PER_ENTRY_MAX);
    }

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

    /// The exact result that the command would have now. Changes nothing.
    pub fn dry_run(&mut self, envelope: &Envelope) -> Answer {
        let savepoint = self.savepoint();
        let answer = self.command_execute(envelope, self.active_memory_alarm());
        self.savepoint_rollback(&savepoint);
        answer
    }

    /// The number that increases by one with each command that changes something; initially 0.
    pub fn revision(&self) -> u64 {
        self.meta.revision
    }

    /// The last generation issued; initially 0.
    pub fn generation(&self) -> u64 {
        self.meta.generation
    }

    /// Id of the cluster, once it is formed.
    pub fn cluster_id(&self) -> Option<u128> {
        self.meta.cluster_id
    }

    /// The active version of formats and rules.
    pub fn version(&self) -> u32 {
        self.meta.version
    }

    /// When the active version was activated; `None` for the first version.
    pub fn activated(&self) -> Option<Activated> {
        self.meta.activated
    }

    /// Whether a rule applies at the active version.
    fn is_rule_active(&self, rule: VersionedRule) -> bool {
        rule.is_active_in(self.meta.version)
    }

    /// The log clock.
    pub fn clock(&self) -> &Clock {
        &self.meta.clock
    }

    /// How many claims are held, over all tenants.
    pub fn claims_total(&self) -> u64 {
        self.index.claims
    }

    fn set_cluster_id_once(&mut self, cluster_id: u128) -> Result<Outcome, Rejection> {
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

    fn version_activate(&mut self, version: u32) -> Result<Outcome, Rejection> {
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

    fn revision_of_tenant(&self, tenant: &Name) -> Option<u64> {
        let id = self.tenant_find_or_reject(tenant).ok()?;
        Some(self.tables.tenant(id).revision)
    }

    fn revision_of_claim(&self, tenant: &Name, claim: &Name) -> Option<u64> {
        let id = self.claim_find(self.tenant_find_or_reject(tenant).ok()?, claim)?;
        Some(self.tables.allocation(id).revision)
    }
}
