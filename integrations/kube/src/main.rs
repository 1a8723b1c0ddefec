//! `ipam-kube`: the parts of ipamd's deployment that use the Kubernetes API.
//!
//! It is a binary of its own, so that neither `ipamd` nor the CNI plugin, which starts for every pod, carries this code.

mod agent;
mod certificate;
mod controller;
mod deleted_nodes;
mod differences;
mod files;
mod gateways;
mod heartbeat;
mod host_claims;
mod ipamd;
mod kubernetes;
mod load_balancers;
mod log;
mod netlink;
mod node_cidrs;
mod node_labels_file;
mod other_cni;
mod pod_audit;
mod pod_pool;
mod preflight;
mod reconcile;
mod reinstalled_hosts;
mod roll_call;
mod routing;
mod secrets;
mod setup;
mod volume;

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::Parser;
use tokio::signal::unix::{SignalKind, signal};

/// Hooks, route agent and controllers for the Helm chart and manifests of ipamd.
#[derive(Debug, Parser)]
#[command(name = "ipam-kube", version)]
enum CliCommand {
    /// Check the chart's values, and create the Secrets with the CA, the certificate and the first token, if they are missing
    Secrets(secrets::SecretsArguments),
    /// Renew the certificate whenever half of its lifetime has passed
    Renew(certificate::RenewArguments),
    /// Create the tenant, the pool, the bindings and the tokens that the chart needs, if they are missing
    Setup(setup::SetupArguments),
    /// Copy the labels of this host's Node for ipam-cni and, with --pool, keep a route to the blocks of every other Kubernetes node
    Agent(agent::AgentArguments),
    /// Release the addresses and blocks of deleted Kubernetes nodes, and make sure that the addresses of running pods
    /// have claims
    Controller(controller::ControllerArguments),
    /// Give each Node its spec.podCIDRs from ipamd, in place of kube-controller-manager
    NodeCidrs(node_cidrs::NodeCidrArguments),
    /// Give each Service of type LoadBalancer its addresses from ipamd; another program announces them
    LoadBalancers(load_balancers::LoadBalancerArguments),
    /// Fail unless a controller has begun a round in the last five minutes
    Probe {
        /// The controller's --heartbeat-file
        file: PathBuf,
    },
    /// File operations for a restore or a reinstallation, since the image has no shell
    #[command(subcommand)]
    Volume(volume::VolumeCommand),
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    match Box::pin(run_until_signal(CliCommand::parse())).await {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            log::log_to_stderr(&format!("error: {error:#}"));
            ExitCode::FAILURE
        }
    }
}

/// Runs the subcommand until it ends or SIGTERM arrives. The signal needs an explicit handler, because the first
/// process of a container has no default handlers.
async fn run_until_signal(command: CliCommand) -> Result<()> {
    let is_job = matches!(command, CliCommand::Secrets(_) | CliCommand::Setup(_));
    let mut terminate = signal(SignalKind::terminate())?;
    tokio::select! {
        result = run_subcommand(command) => result,
        _ = terminate.recv() => {
            anyhow::ensure!(!is_job, "terminated before it was done");
            Ok(())
        }
    }
}

async fn run_subcommand(command: CliCommand) -> Result<()> {
    match command {
        CliCommand::Secrets(arguments) => secrets::run_secrets_hook(&arguments).await,
        CliCommand::Renew(arguments) => certificate::renew_forever(&arguments).await,
        CliCommand::Setup(arguments) => setup::run_setup_hook(&arguments).await,
        CliCommand::Agent(arguments) => Box::pin(agent::run_agent(&arguments)).await,
        CliCommand::Controller(arguments) => Box::pin(controller::run_controller(&arguments)).await,
        CliCommand::NodeCidrs(arguments) => node_cidrs::run_node_cidr_controller(&arguments).await,
        CliCommand::LoadBalancers(arguments) => {
            load_balancers::run_load_balancer_controller(&arguments).await
        }
        CliCommand::Probe { file } => heartbeat::run_probe(&file),
        CliCommand::Volume(command) => volume::run_volume_command(&command).await,
    }
}
