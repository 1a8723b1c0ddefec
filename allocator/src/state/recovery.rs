//! Tracks the recovery after a restore from a backup: whether it is active, which CNI hosts have re-registered their
//! pods' addresses, and which revisions were lost.
//!
//! A tenant that may have been reinstalled under running pods has a *roll call* instead. Until it ends, the CNI plugin's
//! new pools start closed, and pods get no address from a pool that nobody has opened.
//!
//! Closed pools are in [`super::pools::closing`], recovery claims in [`super::claims::recover`].

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::record::{Allocation, Tenant};
use crate::rules::VersionedRule;
use crate::types::{
    CONFLICT_MESSAGES_MAX, Compacted, HOST_DETAILS_MAX, HostDetails, HostReport, Name, Outcome,
    PresentedCredential, REPORTS_MAX, RecoveryReport, RecoveryView, Rejection, Restore,
    RestoredTail, len_to_u64,
};

use super::State;
use super::store::RequestActor;
use super::validation::{count_limit_check, invalid_field_rejection};

/// An upper bound on how many revisions a member can lag behind its cluster.
const MEMBER_REVISION_LAG_MAX: u64 = 1 << 32_u32;

impl State {
    /// The recovery state. Walks through all pools while a recovery is active.
    pub fn recovery(&self) -> RecoveryView {
        let pools = self
            .tables
            .pools
            .iter()
            .take_while(|_| self.is_recovering());
        RecoveryView {
            active: self.is_recovering(),
            restores: self.meta.restores.clone(),
            closed_pools: len_to_u64(pools.filter(|(_, pool)| pool.is_closed()).count()),
        }
    }

    /// The cluster was restored, and no operator has ended the recovery yet.
    pub fn is_recovering(&self) -> bool {
        self.meta.recovering
    }

    /// The latest restores, oldest first.
    pub fn restores(&self) -> &[Restore] {
        &self.meta.restores
    }

    /// The end of the restored state; it names pools only during the recovery. A restore before state version 7 has none.
    pub fn restored_tail(&self) -> Option<&RestoredTail> {
        self.meta.restored_tail.as_deref()
    }

    /// The reports of a tenant's hosts since the last restore, by name. A tenant that the backup lacks has none. A caller
    /// with the role `node` sees only its own.
    pub fn host_reports(
        &self,
        tenant: &Name,
        caller: Option<&PresentedCredential>,
    ) -> Vec<(Name, HostReport)> {
        let id = self.tenant_find_or_reject(tenant).ok();
        let reports = id.iter().flat_map(|id| &*self.tables.tenant(*id).reports);
        reports
            .filter(|(node, _)| caller.is_none_or(|caller| self.may_see_host(caller, tenant, node)))
            .map(|(node, report)| (node.clone(), report.clone()))
            .collect()
    }

    /// The hosts that have yet to answer the tenant's roll call, as far as the caller may see them.
    pub fn awaited_hosts(&self, tenant: &Name, caller: Option<&PresentedCredential>) -> Vec<Name> {
        let Ok(id) = self.tenant_find_or_reject(tenant) else {
            return Vec::new();
        };
        let record = self.tables.tenant(id);
        let asked = record.roll_call.iter();
        asked
            .filter(|node| !record.reports.contains_key(*node))
            .filter(|node| caller.is_none_or(|caller| self.may_see_host(caller, tenant, node)))
            .cloned()
            .collect()
    }

    /// Whether the tenant's hosts are being asked for their addresses.
    pub fn has_roll_call(&self, tenant: &Name) -> bool {
        let id = self.tenant_find_or_reject(tenant);
        id.is_ok_and(|id| !self.tables.tenant(id).roll_call.is_empty())
    }

    /// How many addresses of running pods the hosts of all tenants could not recover.
    pub fn host_conflict_count(&self) -> u64 {
        let tenants = self.tables.tenants.iter();
        let reports = tenants.flat_map(|(_, tenant)| tenant.reports.values());
        reports.fold(0, |sum, report| sum.saturating_add(report.conflicts))
    }

    /// The restore that lost this revision, if only another cluster can have had it: it lies in the range that a restore
    /// skipped, or far ahead, where another restore of the same backup began.
    pub fn restore_that_lost(&self, revision: u64) -> Option<&Restore> {
        let restores = &self.meta.restores;
        if revision.saturating_sub(self.meta.revision) > MEMBER_REVISION_LAG_MAX {
            return restores.last();
        }
        // A cursor just before the first revision after a restore is valid: clients resume there.
        restores.iter().find(|restore| {
            restore.backup_revision < revision && revision.saturating_add(1) < restore.revision
        })
    }

    /// The restore that lost this wall time: it lies between a backup and its restore.
    pub(super) fn restore_that_lost_time(&self, at_ms: u64) -> Option<&Restore> {
        let mut restores = self.meta.restores.iter();
        restores.find(|restore| restore.backup_at_ms < at_ms && at_ms < restore.at_ms)
    }

    /// The history that a restore lost, as an error that names the revision to resume from.
    pub(super) fn lost_history_error(&self, restore: &Restore) -> Compacted {
        let kept = self.meta.dropped.map(|id| id.revision.saturating_add(1));
        Compacted {
            oldest: restore.revision.max(kept.unwrap_or(0)),
        }
    }

    /// Whether the holder has confirmed the allocation since the last restore. In a closed pool nothing else changes a
    /// live allocation.
    pub(super) fn is_confirmed_since_restore(&self, allocation: &Allocation) -> bool {
        let restore = self.meta.restores.last();
        allocation.grace_period().is_none()
            && restore.is_none_or(|restore| allocation.revision >= restore.revision)
    }

    pub(super) fn store_host_recovery_report(
        &mut self,
        actor: RequestActor<'_>,
        report: &RecoveryReport,
    ) -> Result<Outcome, Rejection> {
        let id = self.tenant_find_or_reject(&report.tenant)?;
        let last = self.meta.restores.last().map(|restore| restore.revision);
        let reports_any_time = self.is_rule_active(VersionedRule::PodsRecoverWithoutRestore);
        if last.or(reports_any_time.then_some(0)) != Some(report.restore_revision) {
            let allowed = last.map_or_else(
                || String::from("none: the cluster was never restored"),
                |revision| format!("{revision}"),
            );
            let problem = "it is not the revision of the last restore";
            return Err(invalid_field_rejection("restoreRevision", problem, allowed));
        }
        let mut tenant: Tenant = self.tables.tenant(id).clone();
        let details = &report.details;
        let longest = details.gateways.len().max(details.other_host_ids.len());
        count_limit_check("details", len_to_u64(longest), len_to_u64(HOST_DETAILS_MAX))?;
        let was_asking = !tenant.roll_call.is_empty();
        if let Some(hosts) = &report.roll_call {
            count_limit_check("hosts", len_to_u64(hosts.len()), REPORTS_MAX)?;
            tenant.roll_call = Arc::new(hosts.clone());
        }
        let has_roll_call = !tenant.roll_call.is_empty();
        let reports = Arc::make_mut(&mut tenant.reports);
        // An earlier report is no answer.
        if has_roll_call && !was_asking && !self.meta.recovering {
            reports.clear();
        }
        reports.remove(&report.node);
        count_limit_check(
            "hosts",
            len_to_u64(reports.len()).saturating_add(1),
            REPORTS_MAX,
        )?;
        let stored: usize = reports.values().map(|other| other.messages.len()).sum();
        let room = CONFLICT_MESSAGES_MAX.saturating_sub(stored);
        let host = HostReport {
            at_ms: self.meta.clock.wall_ms(),
            recovered: report.recovered,
            conflicts: len_to_u64(report.conflicts.len()),
            messages: report.conflicts.iter().take(room).cloned().collect(),
            details: details.clone(),
        };
        // An empty report only withdraws conflicts. Hosts come and go, so it is not stored.
        let is_empty =
            host.recovered == 0 && host.conflicts == 0 && *details == HostDetails::default();
        let is_answer = (self.meta.recovering || has_roll_call) && report.roll_call.is_none();
        if is_answer
            || !is_empty
            || !reports_any_time
            || self.is_controller_of_closed_pool(id, &report.node)
        {
            reports.insert(report.node.clone(), host.clone());
        }
        if is_answer && self.is_rule_active(VersionedRule::ReportedSubnetsKeepTheirEnds) {
            self.with_rollback_on_rejection(|state| {
                state.reserve_ends_of_reported_subnets(actor, id, details)
            })?;
        }
        self.ensure_command_revision();
        self.tenant_replace(id, tenant);
        if was_asking && !has_roll_call && !self.meta.recovering {
            let pools = self
                .tables
                .pools
                .iter()
                .filter(|(_, pool)| pool.tenant == id);
            let pools = pools.map(|(pool, _)| pool).collect();
            self.pools_open(actor, pools);
        }
        Ok(Outcome::HostReported(report.node.clone(), Box::new(host)))
    }
}
