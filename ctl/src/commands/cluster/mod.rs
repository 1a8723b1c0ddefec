//! `ipamctl cluster`: dispatches the subcommands, and implements member removal, version upgrades and state rebuilds.

mod backup;
mod correct_time;
mod digest;
mod follow;
mod members;
mod readiness;
mod recover;
mod status;

use std::io::{self, IsTerminal};
use std::time::Duration;

use api::views::Cluster;
use ctl_core::args::{ConfirmFlags, DryRun, Global};
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;

use crate::args::ClusterCommand;
use crate::confirm::confirm;

use self::digest::compare_node_digests;
pub(super) use self::recover::open_pool::require_pool_may_open;
use self::status::print_cluster_status;

pub(super) async fn run_cluster_command(
    context: &Context,
    global: &Global,
    command: ClusterCommand,
) -> Result<(), CliError> {
    match command {
        ClusterCommand::Status => {
            let cluster = context.client.cluster_show().await?.body;
            let readiness_lines = readiness::fetch_readiness_lines(context, &cluster).await;
            status::print_status_with_readiness(context, &cluster, &readiness_lines)
        }
        ClusterCommand::Add(add) => members::member_add(context, add).await,
        ClusterCommand::Replace(replace) => members::member_replace(context, replace).await,
        ClusterCommand::Transfer { id, dry_run } => {
            members::transfer_leadership(context, id, dry_run).await
        }
        ClusterCommand::Backup {
            file,
            follow: true,
            keep_for,
            ..
        } => follow::follow_cluster(context, global, &file, keep_for).await,
        ClusterCommand::Backup { file, keep, .. } => {
            backup::run_backup_command(context, &file, keep).await
        }
        ClusterCommand::Recover { status: true, .. } => {
            recover::status::show_recovery_status(context).await
        }
        ClusterCommand::Recover {
            end: true,
            yes,
            kept_serving,
            import,
            ..
        } => recover::status::end_recovery(context, kept_serving, yes, import.dry_run).await,
        ClusterCommand::Recover {
            import,
            release_unlisted,
            keep_closed,
            ..
        } => {
            let flags = ctl_import::RecoverFlags {
                release_unlisted,
                keep_closed,
            };
            ctl_import::recover(context, &import, flags).await
        }
        ClusterCommand::Promote { id, dry_run } => {
            let cluster = context.writer(dry_run).member_promote(id).await?.body;
            print_membership_change(id, "promoted", "", dry_run);
            print_cluster_status(context, &cluster)
        }
        ClusterCommand::Remove { id, destroy } => {
            let what = format!("member {id} will be removed from the cluster");
            confirm(&what, &id.to_string(), destroy.is_confirmed()).await?;
            let writer = context.writer(destroy.dry_run);
            let cluster = writer.member_remove(id).await?.body;
            print_membership_change(id, "removed", "", destroy.dry_run);
            print_cluster_status(context, &cluster)
        }
        ClusterCommand::Upgrade { destroy } => upgrade_state_version(context, destroy).await,
        ClusterCommand::CorrectTime { destroy } => {
            correct_time::correct_cluster_time(context, destroy).await
        }
        ClusterCommand::Rebuild { id, dry_run } => rebuild_member_state(context, id, dry_run).await,
        ClusterCommand::Settings(command) => {
            super::settings::run_settings_command(context, command).await
        }
        ClusterCommand::Digest { revision } => compare_node_digests(context, revision).await,
    }
}

/// Reports a membership change, or what a dry run would change.
fn print_membership_change(id: u64, done: &str, hint: &str, dry_run: DryRun) {
    output::note(&if dry_run.dry_run {
        format!("member {id} would be {done} (dry run)")
    } else {
        format!("member {id} {done}{hint}")
    });
}

async fn upgrade_state_version(context: &Context, destroy: ConfirmFlags) -> Result<(), CliError> {
    let dry_run = destroy.dry_run;
    let before = context.client.cluster_show().await?.body.state_version;
    // Prompt only on a terminal, because the manual runs this command through `kubectl exec`, which has none.
    if !destroy.is_confirmed() && io::stdin().is_terminal() {
        // Before prompting, check with a dry run that the cluster would accept the upgrade.
        let trial = context.writer(DryRun { dry_run: true });
        let newest = upgrade_target_version(&trial.cluster_upgrade().await?.body)?;
        let what = format!(
            "state version {newest} will be activated; afterwards no node can go back to an older release"
        );
        confirm(&what, &newest.to_string(), before == Some(newest)).await?;
    }
    let cluster = context.writer(dry_run).cluster_upgrade().await?.body;
    let newest = upgrade_target_version(&cluster)?;
    output::note(&if before == Some(newest) {
        format!("state version {newest} is already active")
    } else if dry_run.dry_run {
        format!("state version {newest} would be activated (dry run)")
    } else {
        format!("state version {newest} is active")
    });
    print_cluster_status(context, &cluster)
}

/// Returns the newest state version that any member supports. Fails if the responding node does not support that
/// version, because the node would report success as soon as its own newest version is active.
fn upgrade_target_version(cluster: &Cluster) -> Result<u32, CliError> {
    let members = || cluster.members.iter();
    let known = members().filter_map(|member| member.knows_state_version);
    let newest = known.max().or(cluster.state_version).unwrap_or_default();
    let responder = members().find(|member| member.id == cluster.node);
    match responder.and_then(|member| member.knows_state_version) {
        Some(version) if version < newest => Err(CliError::Partial(format!(
            "state version {newest} cannot be activated: node {} supports only version {version}; upgrade its binary first",
            cluster.node
        ))),
        _ => Ok(newest),
    }
}

/// The polling interval while a state is being rebuilt.
const REBUILD_POLL_INTERVAL: Duration = Duration::from_millis(500);

async fn rebuild_member_state(context: &Context, id: u64, dry_run: DryRun) -> Result<(), CliError> {
    let writer = context.writer(dry_run);
    let mut rebuild = writer.member_rebuild(id).await?.body;
    if dry_run.dry_run {
        output::note(&format!(
            "the state of member {id} would be rebuilt (dry run), unless it has claims that the leader lacks"
        ));
        return Ok(());
    }
    output::note(&format!("rebuilding the state of member {id}"));
    while !rebuild.done {
        tokio::time::sleep(REBUILD_POLL_INTERVAL).await;
        rebuild = writer.member_rebuild(id).await?.body;
    }
    output::note(&format!(
        "the state of member {id} was rebuilt; its previous state is in its data directory as before-rebuild-*.backup"
    ));
    Ok(())
}
