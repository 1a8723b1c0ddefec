//! `ipam-kube load-balancers`: gives each Service of type LoadBalancer its addresses from ipamd, in its status. Another
//! program, such as MetalLB, announces them.
//!
//! It follows the rules of [`crate::reconcile`], and these:
//!
//! 1. A Service's address changes only if its request has changed. Its status records the request that was last
//!    applied, so neither a restore nor an edit of a pool looks like such a change.
//! 2. A claim is in use if any Service has its address. Its owner decides only who may newly get that address.
//! 3. Replicas decide in the order of the Services' versions, and change only one member of a sharing group in a round.
//!    So two replicas decide alike, even if one has seen more changes.
//! 4. No Service newly gets an address that its namespace may not use. An address that it has already stays.
//! 5. Record-only mode reports every change that a switch-over would make, because [`switch_over`] runs the same
//!    decision.
//!
//! [`request`] and [`service`] read a Service. [`comparison`] and [`decision`] do no I/O. [`recording`] and
//! [`assignment`] write.

mod assignment;
mod comparison;
mod decision;
mod metallb;
mod metrics;
mod other_allocators;
mod policy;
mod pools;
mod reconciler;
mod recording;
mod records;
mod refusal;
mod request;
mod restrictions;
mod service;
mod status;
mod switch_over;
#[cfg(test)]
mod tests;

use std::net::IpAddr;
use std::time::Duration;

use anyhow::{Result, anyhow};
use api::host_labels::parse_dns_name;
use clap::builder::NonEmptyStringValueParser;
use ipam_types::name::Name;
use tokio::time::{sleep, timeout};

use self::comparison::Settings;
use self::policy::{Namespaces, Policy, parse_pool_namespaces};
use self::reconciler::Reconciler;
use self::status::Status;
use crate::heartbeat::HeartbeatFlags;
use crate::ipamd::{self, ReloadingClient};
use crate::kubernetes::{ApiServerFlags, KubernetesClient, Watched};
use crate::reconcile::cluster::Cluster;
use crate::reconcile::requests::ClusterClient;
use crate::reconcile::{FAILED_ROUND_PAUSE, IDLE_ROUND_INTERVAL, WATCH_RENEWAL_SECONDS};

#[derive(Debug, clap::Args)]
pub(crate) struct LoadBalancerArguments {
    #[command(flatten)]
    kubernetes: ApiServerFlags,
    #[command(flatten)]
    ipamd: ipamd::ConnectionFlags,
    /// The name under which the pools list this controller, such as east-lb. No other controller or host of the tenant may have it
    #[arg(long, value_name = "NAME", value_parser = ipamd::parse_name)]
    cluster: Name,
    /// The pools of the Services' addresses
    #[arg(long, value_name = "NAME", required = true, value_delimiter = ',', value_parser = ipamd::parse_name)]
    pools: Vec<Name>,
    /// Limit a pool to these namespaces, such as public=ingress,edge. Repeat it for each pool. POOL=* allows all
    #[arg(long, value_name = "POOL=NAMESPACES", value_parser = parse_pool_namespaces)]
    namespaces: Vec<(Name, Namespaces)>,
    /// The pools for a Service that asks for none: the first that serves its namespace and is not full [default: of each family,
    /// only the first of --pools that serves its namespace]
    #[arg(long, value_name = "NAME", value_delimiter = ',', value_parser = ipamd::parse_name)]
    auto_assign: Vec<Name>,
    /// Serve the Services of this class [default: those without a class]
    #[arg(long, value_name = "NAME", value_parser = NonEmptyStringValueParser::new())]
    load_balancer_class: Option<String>,
    /// Let Services ask for DNS names in this domain
    #[arg(long, value_name = "DOMAIN", value_parser = parse_dns_suffix)]
    dns_suffix: Option<String>,
    /// Record the addresses that Services have and report what a switch-over would change, but change no Service
    #[arg(long)]
    record_only: bool,
    /// How long an address must stay unused before it is released
    #[arg(long, value_name = "SECONDS", default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..))]
    grace_seconds: u32,
    /// Serve Prometheus metrics on this address
    #[arg(long, value_name = "IP")]
    metrics_address: Option<IpAddr>,
    /// The port of the metrics
    #[arg(
        long,
        value_name = "PORT",
        default_value_t = 7404,
        requires = "metrics_address"
    )]
    metrics_port: u16,
    #[command(flatten)]
    heartbeat: HeartbeatFlags,
}

pub(crate) async fn run_load_balancer_controller(arguments: &LoadBalancerArguments) -> Result<()> {
    let settings = Settings {
        pools: arguments.pools.clone(),
        policy: Policy::new(
            &arguments.pools,
            &arguments.namespaces,
            &arguments.auto_assign,
        )?,
        class: arguments.load_balancer_class.clone(),
        dns_suffix: arguments.dns_suffix.clone(),
        is_record_only: arguments.record_only,
        grace: Duration::from_secs(arguments.grace_seconds.into()),
    };
    let kubernetes = KubernetesClient::new(&arguments.kubernetes)?;
    let mut connection = ReloadingClient::default();
    // Build the client once at startup, so that a wrong URL or a missing file stops the process instead of failing
    // every round.
    connection.client(&arguments.ipamd)?;
    if let Some(address) = arguments.metrics_address {
        metrics::CATALOG.serve((address, arguments.metrics_port).into(), &arguments.cluster)?;
    }
    let mut services = Watched::start(&kubernetes, WATCH_RENEWAL_SECONDS)?;
    let mut status = Status::new(&kubernetes, &settings);
    loop {
        arguments.heartbeat.beat()?;
        let failure: Result<()> = async {
            let cluster = &Cluster::identify(&kubernetes, &arguments.cluster).await?;
            let mut reconciler = Reconciler::new(&settings, &kubernetes);
            loop {
                let ipamd = ClusterClient {
                    client: connection.client(&arguments.ipamd)?,
                    tenant: &arguments.ipamd.tenant,
                    cluster,
                };
                let findings = reconciler.run_round(ipamd, &services).await?;
                let has_more_work = findings.has_more_work;
                status.show_findings(findings).await;
                arguments.heartbeat.beat()?;
                if !has_more_work {
                    drop(timeout(IDLE_ROUND_INTERVAL, services.changed()).await);
                }
            }
        }
        .await;
        if let Err(error) = failure {
            status
                .show_failure(&error, &services.last_seen().unwrap_or_default())
                .await;
        }
        sleep(FAILED_ROUND_PAUSE).await;
    }
}

/// Parses the value of `--dns-suffix`, and returns the domain with a leading dot.
fn parse_dns_suffix(text: &str) -> Result<String> {
    let example = format!("x.{}", text.strip_prefix('.').unwrap_or(text));
    Ok(parse_dns_name(&example)
        .map_err(|reason| anyhow!(reason))?
        .split_off(1))
}
