//! `ipam-kube node-cidrs`: gives each Kubernetes Node its `spec.podCIDRs` from ipamd, in place of kube-controller-manager.
//!
//! It follows the rules of [`crate::reconcile`].

mod assignment;
mod comparison;
mod metrics;
mod names;
mod pool_choice;
mod reconciler;
mod recording;
mod records;
mod review;
mod status;

use std::net::IpAddr;
use std::slice;
use std::time::Duration;

use anyhow::{Result, ensure};
use ipam_types::name::Name;
use tokio::time::{sleep, timeout};

use self::reconciler::{Reconciler, Settings};
use self::status::Status;
use crate::heartbeat::HeartbeatFlags;
use crate::ipamd::{self, ReloadingClient};
use crate::kubernetes::{ApiServerFlags, KubernetesClient, Watched};
use crate::reconcile::cluster::Cluster;
use crate::reconcile::requests::ClusterClient;
use crate::reconcile::{FAILED_ROUND_PAUSE, IDLE_ROUND_INTERVAL, WATCH_RENEWAL_SECONDS};

#[derive(Debug, clap::Args)]
pub(crate) struct NodeCidrArguments {
    #[command(flatten)]
    kubernetes: ApiServerFlags,
    #[command(flatten)]
    ipamd: ipamd::ConnectionFlags,
    /// The name of this Kubernetes cluster, which no other cluster of the tenant has
    #[arg(long, value_name = "NAME", value_parser = ipamd::parse_name)]
    cluster: Name,
    /// The cluster's pool of each address family, the primary one first. A Node gets a block of each pool's default length [default: the cluster's name]
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = ipamd::parse_name)]
    pools: Vec<Name>,
    /// Label keys, such as rack. A Node gets its CIDRs from the first of --pools that has the Node's values for them and is not full. --pools may then list several pools of a family
    #[arg(long, value_name = "KEY", value_delimiter = ',', value_parser = pool_choice::parse_label_key)]
    node_labels: Vec<String>,
    /// Record the CIDRs that Nodes have and report conflicts, but assign none
    #[arg(long)]
    record_only: bool,
    /// How long a Node must stay deleted before its CIDRs are released
    #[arg(long, value_name = "SECONDS", default_value_t = 600, value_parser = clap::value_parser!(u32).range(1..))]
    grace_seconds: u32,
    /// Serve Prometheus metrics on this address
    #[arg(long, value_name = "IP")]
    metrics_address: Option<IpAddr>,
    /// The port of the metrics
    #[arg(
        long,
        value_name = "PORT",
        default_value_t = 7403,
        requires = "metrics_address"
    )]
    metrics_port: u16,
    #[command(flatten)]
    heartbeat: HeartbeatFlags,
}

pub(crate) async fn run_node_cidr_controller(arguments: &NodeCidrArguments) -> Result<()> {
    let settings = Settings {
        pools: match &arguments.pools[..] {
            [] => slice::from_ref(&arguments.cluster),
            pools => pools,
        },
        label_keys: &arguments.node_labels,
        is_record_only: arguments.record_only,
        grace: Duration::from_secs(arguments.grace_seconds.into()),
    };
    ensure!(
        settings.pools.len() <= 2 || !settings.label_keys.is_empty(),
        "--pools takes one pool for each address family, unless --node-labels chooses among them"
    );
    let (kubernetes, mut connection) = (
        KubernetesClient::new(&arguments.kubernetes)?,
        ReloadingClient::default(),
    );
    // Build the client once at startup, so that a wrong URL or a missing file stops the process instead of failing
    // every round.
    connection.client(&arguments.ipamd)?;
    if let Some(address) = arguments.metrics_address {
        metrics::CATALOG.serve((address, arguments.metrics_port).into(), &arguments.cluster)?;
    }
    let mut nodes = Watched::start(&kubernetes, WATCH_RENEWAL_SECONDS)?;
    let mut status = Status::new(&kubernetes, arguments.record_only);
    loop {
        arguments.heartbeat.beat()?;
        let failure: Result<()> = async {
            let cluster = &Cluster::identify(&kubernetes, &arguments.cluster).await?;
            let mut reconciler = Reconciler::new(&settings, &kubernetes);
            loop {
                let (client, tenant) = (
                    connection.client(&arguments.ipamd)?,
                    &arguments.ipamd.tenant,
                );
                let findings = reconciler
                    .run_round(
                        ClusterClient {
                            client,
                            tenant,
                            cluster,
                        },
                        &nodes,
                    )
                    .await?;
                status.show_findings(findings).await;
                arguments.heartbeat.beat()?;
                drop(timeout(IDLE_ROUND_INTERVAL, nodes.changed()).await);
            }
        }
        .await;
        if let Err(error) = failure {
            status
                .show_failure(&error, &nodes.last_seen().unwrap_or_default())
                .await;
        }
        sleep(FAILED_ROUND_PAUSE).await;
    }
}
