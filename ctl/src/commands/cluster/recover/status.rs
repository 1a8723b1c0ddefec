//! `cluster recover --status` and `--end`: what is still closed, and which hosts and Kubernetes clusters have reported.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use api::plural::counted;
use api::scalar::Time;
use api::views::{HostReport, Recovery, RestoredTail, TenantRecovery};
use client::Filter;
use ctl_core::args::DryRun;
use ctl_core::clock;
use ctl_core::context::{Context, collect};
use ctl_core::failure::CliError;
use ctl_core::output::{self, age, printable};
use ctl_import::agents::{
    cluster_names, format_name_list, pools_of_pods, pools_of_services, reported_pools,
    unreported_hosts,
};
use ctl_import::{Inventory, is_node_block_pool};
use ipam_types::name::Name;
use serde::Serialize;

use super::decision::{describe_recent_pools, require_nothing_missing};
use crate::args::KeptServing;
use crate::confirm::confirm;

/// The state of the recovery in all tenants.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct RecoveryStatus {
    #[serde(flatten)]
    cluster: Recovery,
    #[serde(flatten)]
    tail: Option<RestoredTail>,
    tenants: Vec<TenantRecoveryStatus>,
    /// The closed pools, as `TENANT/POOL`, for which no file, client, agent or controller has reported since the restore.
    #[serde(skip)]
    unreported_pools: BTreeSet<String>,
}

impl RecoveryStatus {
    fn is_active(&self) -> bool {
        self.cluster.active || self.tenants.iter().any(|tenant| tenant.roll_call)
    }

    /// The time up to which the restored state is complete, if it came from a continuous backup: that backup's last
    /// mark.
    fn marked_time(&self) -> Option<Time> {
        self.tail.as_ref()?.complete_until
    }

    fn complete_until(&self) -> Option<Time> {
        let restore = self.cluster.restores.last()?;
        Some(self.marked_time().unwrap_or(restore.backup_at))
    }

    /// Whether the operator must say if the old cluster went on serving. That is always so after a restore from a
    /// continuous backup. A nightly backup always lacks writes, so no question remains once files or agents have
    /// reported on every pool.
    fn needs_decision(&self) -> bool {
        let is_unreported = |it: &TenantRecoveryStatus| !it.pools_without_agents.is_empty();
        self.marked_time().is_some() || self.tenants.iter().any(is_unreported)
    }
}

/// The recovery status of a tenant that has closed pools, or reports from hosts.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct TenantRecoveryStatus {
    name: Name,
    /// The names of the tenant's closed pools, except the child pools that are per-host blocks.
    closed_pools: BTreeSet<String>,
    /// The closed pools that no CNI agent or node CIDR controller recovers.
    pools_without_agents: BTreeSet<String>,
    /// Whether a roll call is running: after an installation, the tenant's hosts are asked which addresses they use.
    roll_call: bool,
    /// The Kubernetes clusters whose Nodes or Services have their addresses in this tenant. Each reports like a host.
    clusters: BTreeSet<String>,
    /// The hosts and Kubernetes clusters that have not reported yet: the hosts of the roll call, and the hosts and
    /// clusters that use the backup's closed pools.
    waiting_for: BTreeSet<String>,
    hosts: Vec<HostReport>,
}

impl TenantRecoveryStatus {
    /// Formats a reporter's name for output, as `cluster NAME` for a Kubernetes cluster and otherwise as `host NAME`.
    fn reporter(&self, name: &str) -> String {
        let kind = if self.clusters.contains(name) {
            "cluster"
        } else {
            "host"
        };
        format!("{kind} {name}")
    }
}

pub(in crate::commands::cluster) async fn show_recovery_status(
    context: &Context,
) -> Result<(), CliError> {
    let status = load_recovery_status(context).await?;
    let name = if status.is_active() {
        "active"
    } else {
        "inactive"
    };
    context
        .output
        .document(&status, name, |_| format_recovery_status(&status))
}

pub(in crate::commands::cluster) async fn end_recovery(
    context: &Context,
    kept_serving: Option<KeptServing>,
    yes: bool,
    dry_run: DryRun,
) -> Result<(), CliError> {
    let status = load_recovery_status(context).await?;
    if !status.is_active() {
        output::note("no recovery is active");
        return Ok(());
    }
    let open_blockers: Vec<String> = status
        .tenants
        .iter()
        .flat_map(reasons_to_stay_closed)
        .collect();
    for doubt in &open_blockers {
        output::note(&format!("warning: {doubt}"));
    }
    if status.cluster.active {
        // Try the end as a dry run before prompting: if a pool still waits for its controllers, the end fails whatever
        // the operator answers.
        context.client.with_dry_run().recovery_end().await?;
    }
    if let Some(complete_until) = status.complete_until().filter(|_| status.cluster.active) {
        output::note(&format!(
            "The restored state is complete up to {complete_until} ({} ago).",
            age::since(complete_until.0, clock::now_ms())
        ));
        if let Some(tail) = &status.tail {
            output::note(&printable(&describe_recent_pools(tail)));
        }
        print_unreported_pools(&status.unreported_pools, kept_serving);
        if yes && kept_serving.is_none() && status.needs_decision() {
            output::note(
                "warning: --yes assumes that the old cluster allocated nothing after that time; --kept-serving states whether it did",
            );
        }
        let is_unasked = yes || dry_run.dry_run || !status.needs_decision();
        let answer = kept_serving.or(is_unasked.then_some(KeptServing::No));
        require_nothing_missing(complete_until, status.tail.as_ref(), answer).await?;
    } else if kept_serving.is_some() {
        let reason = "--kept-serving applies only after a restore, and this is a roll call";
        return Err(CliError::Usage(reason.to_owned()));
    }
    let what = "addresses that are in use may be allocated again";
    confirm(
        what,
        "end",
        open_blockers.is_empty() || yes || dry_run.dry_run,
    )
    .await?;
    let writer = context.writer(dry_run);
    for tenant in status.tenants.iter().filter(|tenant| tenant.roll_call) {
        let state = context.client.tenant_recovery_show(&tenant.name).await?;
        let end = state.body.roll_call_report([]);
        writer.recovery_report(&tenant.name, &end).await?;
    }
    if status.cluster.active {
        writer.recovery_end().await?;
    }
    let pools = counted(status.cluster.closed_pools, "pool");
    output::note(&if dry_run.dry_run {
        format!("the recovery would end, and {pools} would be opened (dry run)")
    } else {
        format!("the recovery has ended; {pools} opened")
    });
    Ok(())
}

fn print_unreported_pools(pools: &BTreeSet<String>, kept_serving: Option<KeptServing>) {
    if pools.is_empty() {
        return;
    }
    let pools = format_name_list(pools);
    output::note(&if kept_serving == Some(KeptServing::Recorded) {
        format!(
            "warning: --kept-serving recorded also opens the pools for which nothing has reported since the restore: {pools}. If the old cluster allocated addresses in them after that time, ipamd can allocate those addresses again"
        )
    } else {
        format!("Closed pools for which nothing has reported since the restore: {pools}")
    });
}

async fn load_recovery_status(context: &Context) -> Result<RecoveryStatus, CliError> {
    let client = &context.client;
    let mut cluster = client.recovery_show().await?.body;
    let (mut tenants, mut reported) = (Vec::new(), BTreeSet::new());
    let restore_revision = cluster.restores.last().map(|restore| restore.revision);
    let page = |filter| async move { client.tenant_list(&filter).await };
    for tenant in collect(Filter::new(), None, page).await?.0 {
        let state = client.tenant_recovery_show(&tenant.name).await?.body;
        if !cluster.active {
            let name = &tenant.name;
            let page = |filter| async move { client.pool_list(name, &filter).await };
            let pools = collect(Filter::new(), None, page).await?.0;
            let closed: u64 = pools.iter().map(|pool| u64::from(pool.is_closed())).sum();
            // Count the closed pools here, because the server counts them only during the recovery after a restore.
            cluster.closed_pools += closed;
            if closed == 0 && state.hosts.is_empty() && !state.has_roll_call() {
                continue;
            }
        }
        let since = restore_revision.unwrap_or(0);
        let inventory = Inventory::load(client, &tenant.name, since).await?;
        reported.extend(reported_pools(&tenant.name, &inventory, &state));
        let tenant = tenant_recovery_status(&tenant.name, &inventory, state);
        let is_done = tenant.closed_pools.is_empty() && tenant.waiting_for.is_empty();
        tenants.extend((!is_done || !tenant.hosts.is_empty()).then_some(tenant));
    }
    let closed = tenants.iter().flat_map(|tenant: &TenantRecoveryStatus| {
        let pools = tenant.closed_pools.iter();
        pools.map(|pool| format!("{}/{pool}", tenant.name))
    });
    Ok(RecoveryStatus {
        unreported_pools: closed.filter(|it| !reported.contains(it)).collect(),
        tail: cluster.tail.take(),
        cluster,
        tenants,
    })
}

fn tenant_recovery_status(
    name: &Name,
    inventory: &Inventory,
    state: TenantRecovery,
) -> TenantRecoveryStatus {
    let closed = || {
        let pools = inventory.pools().iter();
        pools.filter(|(_, pool)| pool.is_closed() && !is_node_block_pool(pool))
    };
    let with_pods = &pools_of_pods(inventory) - &pools_of_services(inventory);
    let without_agents = closed().filter(|(name, _)| !with_pods.contains(*name));
    TenantRecoveryStatus {
        name: name.clone(),
        roll_call: state.has_roll_call(),
        clusters: cluster_names(inventory),
        closed_pools: closed().map(|(name, _)| name.clone()).collect(),
        pools_without_agents: without_agents.map(|(name, _)| name.clone()).collect(),
        waiting_for: unreported_hosts(inventory, &state)
            .into_iter()
            .chain(state.waiting_for)
            .collect(),
        hosts: state.hosts,
    }
}

/// Reasons not to open a tenant's pools yet.
fn reasons_to_stay_closed(tenant: &TenantRecoveryStatus) -> Vec<String> {
    let conflicts = tenant.hosts.iter().filter(|host| host.conflict_count > 0);
    let conflicts: BTreeSet<String> = conflicts.map(|host| host.node.to_string()).collect();
    let (silent, clusters) = (&tenant.waiting_for, &tenant.clusters);
    [
        (&(silent - clusters), "hosts that have not reported"),
        (&(silent & clusters), "clusters that have not reported"),
        (&(&conflicts - clusters), "hosts with conflicts"),
        (&(&conflicts & clusters), "clusters with conflicts"),
    ]
    .into_iter()
    .filter(|(names, _)| !names.is_empty())
    .map(|(names, what)| {
        format!(
            "tenant {} has {what}: {}",
            tenant.name,
            format_name_list(names)
        )
    })
    .collect()
}

fn format_recovery_status(status: &RecoveryStatus) -> String {
    let mut text = String::new();
    let mut line = |line: String| {
        writeln!(text, "{}", printable(&line)).expect("writing to a string does not fail");
    };
    if let Some(restore) = status.cluster.restores.last() {
        let (at, backup_at) = (restore.restored_at, restore.backup_at);
        line(format!("Restored:  {at}, from a backup of {backup_at}"));
        let is_active = status.cluster.active;
        let state = if is_active { "active" } else { "ended" };
        line(format!("Recovery:  {state}"));
        let complete_until = status.complete_until().unwrap_or(backup_at);
        line(format!("Complete:  up to {complete_until}"));
        if let Some(tail) = status.tail.as_ref().filter(|_| is_active) {
            line(describe_recent_pools(tail));
        }
    } else {
        line("This cluster was not restored from a backup.".to_owned());
    }
    for tenant in &status.tenants {
        line(format!("Tenant {}", tenant.name));
        if tenant.roll_call {
            line(
                "  roll call: new pods wait until every host has reported without conflicts"
                    .to_owned(),
            );
        }
        for pool in &tenant.closed_pools {
            line(format!("  pool {pool}: closed"));
        }
        for host in &tenant.waiting_for {
            line(format!("  {}: has not reported", tenant.reporter(host)));
        }
        for host in &tenant.hosts {
            let (at, recovered) = (host.reported_at, host.recovered);
            let reporter = tenant.reporter(host.node.as_str());
            let conflicts = counted(host.conflict_count, "conflict");
            line(format!(
                "  {reporter}: reported at {at}, {recovered} recovered, {conflicts}"
            ));
            for id in &host.details.other_host_ids {
                line(format!(
                    "    another installation of this host has claims, with the label machine={id}"
                ));
            }
            for conflict in &host.conflicts {
                line(format!("    {conflict}"));
            }
        }
    }
    text
}
