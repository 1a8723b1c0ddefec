//! Dispatches the parsed command line to the subcommands, each of which has its own module.

mod access;
mod allocation;
mod apply;
mod apply_slices;
mod apply_steps;
mod archive_query;
mod cascade;
mod change_log;
mod claim;
mod class;
mod cluster;
mod config;
mod edit;
mod editor;
mod history;
mod kubeconfig;
mod owner;
mod plan;
mod pool;
mod pool_of_block;
mod prune;
mod reconcile;
mod release;
mod restore;
mod restore_time;
mod search;
mod selection;
mod settings;
mod tenant;
mod watch;

use clap::CommandFactory;
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output::{self, Output};
use ctl_core::settings::Settings;

use crate::args::{Cli, Command, HistoryArguments};

/// Runs the subcommand.
pub(crate) async fn run_subcommand(cli: Cli) -> Result<(), CliError> {
    if let Command::Completion { shell } = cli.command {
        let mut script = Vec::new();
        clap_complete::generate(shell, &mut Cli::command(), "ipamctl", &mut script);
        return output::write(&String::from_utf8_lossy(&script));
    }
    if let Command::Runbook { alert } = &cli.command {
        let missing = || CliError::NotFound(format!("alert {alert} has no runbook"));
        return output::write(&crate::runbook::runbook_markdown(alert).ok_or_else(missing)?);
    }
    if let Command::Config(command) = cli.command {
        return config::run_config_command(&cli.global, command);
    }
    let settings = Settings::load(&cli.global)?;
    // Run queries of an archive before creating a client: they need no cluster, and the client's certificates and token
    // may be long gone.
    let output = Output::new(cli.global.output);
    match &cli.command {
        Command::Lookup {
            cidr,
            space,
            at: Some(at),
            archive: Some(directory),
        } => {
            let at = at.resolve("--at", output::note);
            let lookup_request =
                archive_query::lookup_request(settings.tenant()?, *cidr, space.as_ref(), &at)?;
            return archive_query::lookup_in_archive(output, directory.clone(), lookup_request)
                .await;
        }
        Command::History(
            asked @ HistoryArguments {
                archive: Some(directory),
                ..
            },
        ) => {
            return archive_query::history_from_archive(
                output,
                &settings,
                directory.clone(),
                asked,
            )
            .await;
        }
        _ => {}
    }
    let context = Context {
        client: settings.client()?,
        output,
        settings,
    };
    match cli.command {
        Command::Tenant(command) => tenant::run_tenant_command(&context, command).await,
        Command::Pool(command) => pool::run_pool_command(&context, command).await,
        Command::Class(command) => class::run_class_command(&context, command).await,
        Command::Claim(command) => claim::run_claim_command(&context, command).await,
        Command::Allocation(command) => allocation::run_allocation_command(&context, command).await,
        Command::Owner(command) => owner::run_owner_command(&context, command).await,
        Command::Reconcile(asked) => reconcile::run_reconcile_command(&context, asked).await,
        Command::Lookup {
            cidr, space, at, ..
        } => {
            let at = at.map(|at| at.resolve("--at", output::note));
            allocation::run_lookup_command(&context, cidr, space.as_ref(), at.as_deref()).await
        }
        Command::Search {
            words,
            history,
            all_tenants,
            paging,
        } => search::run_search_command(&context, (&words, history), all_tenants, &paging).await,
        Command::History(command) => history::run_history_command(&context, command).await,
        Command::Archive(asked) => ctl_archive::run(&context, &asked.directory, asked.follow).await,
        Command::Watch(command) => watch::run_watch_command(&context, command).await,
        Command::Apply(apply) => apply::run_apply_command(&context, &apply).await,
        Command::Plan(manifests) => apply::run_plan_command(&context, &manifests).await,
        Command::Export(export) => ctl_import::export(&context, &export).await,
        Command::Import(import) => Box::pin(ctl_import::import(&context, import)).await,
        Command::Compare(asked) => ctl_import::compare(&context, &asked).await,
        Command::Publish(asked) => ctl_publish::run(&context, &asked.config, asked.mode()).await,
        Command::Cluster(command) => {
            cluster::run_cluster_command(&context, &cli.global, command).await
        }
        Command::Token(command) => access::run_token_command(&context, command).await,
        Command::Binding(command) => access::run_binding_command(&context, command).await,
        Command::Kubeconfig => kubeconfig::run_kubeconfig_command(&context).await,
        Command::Whoami => access::whoami(&context).await,
        Command::Audit(command) => access::run_audit_command(&context, command).await,
        Command::Completion { .. } | Command::Runbook { .. } | Command::Config(_) => {
            unreachable!("handled above")
        }
    }
}
