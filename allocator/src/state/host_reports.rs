//! Stores and lists the reports in which CNI hosts say that they have re-registered their pods during a recovery.

use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::record::Tenant;
use crate::rules::VersionedRule;
use crate::state::store::State;
use crate::types::{
    CONFLICT_MESSAGES_MAX, HOST_DETAILS_MAX, HostDetails, HostReport, Name, Outcome,
    PresentedCredential, REPORTS_MAX, RecoveryReport, Rejection, len_to_u64,
};

use super::access::may_see_host;
use super::find::tenant_find_or_reject;
use super::pools::closing::pools_open;
use super::pools::controllers::is_controller_of_closed_pool;
use super::pools::reported_subnets::reserve_ends_of_reported_subnets;
use super::store::txn::Txn;
use super::validation::{count_limit_check, invalid_field_rejection};

impl State {
    /// The reports of a tenant's hosts since the last restore, by host name. The list is empty if the tenant does not
    /// exist, as when the backup lacks it. A caller with the role `node` sees only its own report.
    pub fn host_reports(
        &self,
        tenant: &Name,
        caller: Option<&PresentedCredential>,
    ) -> Vec<(Name, HostReport)> {
        let store = &self.store;
        let id = tenant_find_or_reject(store, tenant).ok();
        let reports = id.iter().flat_map(|id| &*store.tenant(*id).reports);
        reports
            .filter(|(node, _)| {
                caller.is_none_or(|caller| may_see_host(store, caller, tenant, node))
            })
            .map(|(node, report)| (node.clone(), report.clone()))
            .collect()
    }

    /// The hosts that have yet to answer the tenant's roll call, as far as the caller may see them.
    pub fn awaited_hosts(&self, tenant: &Name, caller: Option<&PresentedCredential>) -> Vec<Name> {
        let store = &self.store;
        let Ok(id) = tenant_find_or_reject(store, tenant) else {
            return Vec::new();
        };
        let record = store.tenant(id);
        let asked = record.roll_call.iter();
        asked
            .filter(|node| !record.reports.contains_key(*node))
            .filter(|node| caller.is_none_or(|caller| may_see_host(store, caller, tenant, node)))
            .cloned()
            .collect()
    }

    /// How many addresses of running pods the hosts of all tenants could not recover.
    pub fn host_conflict_count(&self) -> u64 {
        let tenants = self.store.tables().tenants.iter();
        let reports = tenants.flat_map(|(_, tenant)| tenant.reports.values());
        reports.fold(0, |sum, report| sum.saturating_add(report.conflicts))
    }
}

pub(super) fn store_host_recovery_report(
    txn: &mut Txn<'_>,
    report: &RecoveryReport,
) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let id = tenant_find_or_reject(store, &report.tenant)?;
    let last = store.meta().restores.last().map(|restore| restore.revision);
    let reports_any_time = store.is_rule_active(VersionedRule::PodsRecoverWithoutRestore);
    if last.or(reports_any_time.then_some(0)) != Some(report.restore_revision) {
        let allowed = last.map_or_else(
            || String::from("none: the cluster was never restored"),
            |revision| format!("{revision}"),
        );
        let problem = "it is not the revision of the last restore";
        return Err(invalid_field_rejection("restoreRevision", problem, allowed));
    }
    let mut tenant: Tenant = store.tenant(id).clone();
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
    // A roll call that starts outside a recovery discards the earlier reports, because they do not answer it.
    if has_roll_call && !was_asking && !store.meta().recovering {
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
        at_ms: store.clock().wall_ms(),
        recovered: report.recovered,
        conflicts: len_to_u64(report.conflicts.len()),
        messages: report.conflicts.iter().take(room).cloned().collect(),
        details: details.clone(),
    };
    // An empty report only withdraws the host's earlier conflicts. Hosts come and go, so an empty report is stored only
    // if a recovery, a roll call or a closed pool waits for it, or before state version 5.
    let is_empty = host.recovered == 0 && host.conflicts == 0 && *details == HostDetails::default();
    let is_answer = (store.meta().recovering || has_roll_call) && report.roll_call.is_none();
    if is_answer
        || !is_empty
        || !reports_any_time
        || is_controller_of_closed_pool(store, id, &report.node)
    {
        reports.insert(report.node.clone(), host.clone());
    }
    if is_answer
        && txn
            .store()
            .is_rule_active(VersionedRule::ReportedSubnetsKeepTheirEnds)
    {
        txn.with_rollback_on_rejection(|txn| reserve_ends_of_reported_subnets(txn, id, details))?;
    }
    txn.ensure_command_revision();
    txn.tenant_replace(id, tenant);
    if was_asking && !has_roll_call && !txn.store().meta().recovering {
        let pools = txn
            .store()
            .tables()
            .pools
            .iter()
            .filter(|(_, pool)| pool.tenant == id);
        let pools = pools.map(|(pool, _)| pool).collect();
        pools_open(txn, pools);
    }
    Ok(Outcome::HostReported(report.node.clone(), Box::new(host)))
}
