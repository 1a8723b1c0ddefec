//! `ipam-kube secrets`: the chart's hook before an installation or upgrade.
//!
//! The first token is created once and never replaced. [`crate::certificate`] issues the certificate.

use std::net::IpAddr;

use anyhow::{Context, Result, bail, ensure};
use ipam_types::prefix::Prefix;
use k8s_openapi::api::core::v1::{ConfigMap, Secret, Service};
use serde_json::json;

use crate::certificate::{CertificateLifetime, ensure_certificate};
use crate::kubernetes::{self, KubernetesClient, config_value, https_origin, new_object};
use crate::other_cni::OtherCniFlags;
use crate::preflight::{Preflight, PreflightFlags, installed_ranges};
use crate::{ipamd, log};

const HTTP_PORT: u16 = 7400;

#[derive(Debug, clap::Args)]
pub(crate) struct SecretsArguments {
    #[command(flatten)]
    kubernetes: kubernetes::ApiServerFlags,
    /// Host names and addresses for the certificate, separated by commas. Without any, no CA or certificate is created
    #[arg(long, value_name = "HOST", value_delimiter = ',')]
    certificate_names: Vec<String>,
    #[command(flatten)]
    lifetime: CertificateLifetime,
    /// On the first installation, fail unless each of these addresses is that of a Node
    #[arg(long, value_name = "IP", value_delimiter = ',', value_parser = parse_canonical_address)]
    hosts: Vec<IpAddr>,
    /// Fail if this range of the pod network contains a Node or the API server
    #[arg(long, value_name = "CIDR", value_parser = ipamd::parse_prefix)]
    pod_cidr: Vec<Prefix>,
    #[command(flatten)]
    other_cni: OtherCniFlags,
    /// Fail unless this is the issuer of the cluster's service account tokens
    #[arg(long, value_name = "URL")]
    issuer: Option<String>,
    /// Create the Service ipamd-hosts, put its address into the certificate, and its URL into the config map ipamd-hosts
    #[arg(long)]
    service: bool,
    /// The address of the Service ipamd-hosts [default: Kubernetes chooses one]
    #[arg(long, value_name = "IP", requires = "service")]
    service_address: Option<IpAddr>,
    /// Copy the CA and the names of the API server's front proxy to the config map ipamd-front-proxy
    #[arg(long)]
    front_proxy: bool,
    #[command(flatten)]
    preflight: PreflightFlags,
}

pub(crate) async fn run_secrets_hook(arguments: &SecretsArguments) -> Result<()> {
    let kubernetes = KubernetesClient::new(&arguments.kubernetes)?;
    if let Some(expected) = &arguments.issuer {
        let issuer = kubernetes.issuer()?;
        ensure!(
            issuer == *expected,
            "this cluster's service account tokens are issued by {issuer}, not {expected}: set serviceAccountIssuer={issuer}"
        );
    }
    if arguments.front_proxy {
        copy_front_proxy_config(&kubernetes).await?;
    }
    let token_name = "ipamd-first-token";
    let has_token = kubernetes.get::<Secret>(token_name).await?.is_some();
    // Check the hosts only on the first installation, when no token exists yet. Later a host may be absent, and an
    // upgrade must still be possible.
    if !has_token && !arguments.hosts.is_empty() {
        require_hosts_are_nodes(&kubernetes, &arguments.hosts).await?;
    }
    for cidr in &arguments.pod_cidr {
        let nodes = kubernetes.nodes().await?;
        let api_server = arguments.kubernetes.api_host.parse().ok();
        let mut addresses = nodes
            .into_iter()
            .flat_map(|node| node.internal_addresses)
            .chain(api_server);
        if let Some(address) = addresses.find(|one| cidr.contains_address(*one)) {
            bail!("the pod network's range {cidr} contains {address}, a Node or a Service");
        }
    }
    let preflight = Preflight {
        flags: &arguments.preflight,
        kubernetes: &kubernetes,
    };
    preflight
        .check(&arguments.hosts, &arguments.pod_cidr)
        .await?;
    // Check for another CNI last, so that nobody removes a CNI for a change that another check refuses anyway.
    if !arguments.pod_cidr.is_empty() {
        // Ignore the config map on a first installation, when no token exists yet. `kubectl apply` creates it before
        // this hook has run, so its ranges are not really installed.
        let members = kubernetes.get("ipamd-members").await?.filter(|_| has_token);
        let installed = members.as_ref().map_or_default(installed_ranges);
        arguments
            .other_cni
            .check(&arguments.pod_cidr, &installed)
            .await?;
    }
    let mut names = arguments.certificate_names.clone();
    if arguments.service {
        names.push(ensure_hosts_service(&kubernetes, arguments).await?);
    }
    if !arguments.certificate_names.is_empty() {
        ensure_certificate(&kubernetes, &names, arguments.lifetime).await?;
    }
    if !has_token {
        let (high, low): (u128, u128) = rand::random();
        let mut secret = new_object::<Secret>(token_name);
        secret.string_data = Some([("token".to_owned(), format!("{high:032x}{low:032x}"))].into());
        kubernetes.save(&secret).await?;
        log::log_to_stderr(&format!("created Secret {token_name}"));
    }
    preflight.approve().await
}

/// Parses a host's address, and requires the canonical form. ipamd finds its node ID in a file that is named after the
/// address as Kubernetes writes it.
fn parse_canonical_address(text: &str) -> Result<IpAddr> {
    let address: IpAddr = text.parse()?;
    ensure!(address.to_string() == text, "write it as {address}");
    Ok(address)
}

/// Copies the CA and the allowed names of the API server's front proxy to the config map `ipamd-front-proxy`. The
/// original is in `kube-system`, and a pod can mount only the config maps of its own namespace.
async fn copy_front_proxy_config(kubernetes: &KubernetesClient) -> Result<()> {
    let config = kubernetes.front_proxy_config().await?.unwrap_or_default();
    let ca = config_value(&config, "requestheader-client-ca-file").context(
        "aggregatedApi needs the aggregation layer, but this API server has no --requestheader-client-ca-file",
    )?;
    let names = config_value(&config, "requestheader-allowed-names").unwrap_or("null");
    let names: Option<Vec<String>> =
        serde_json::from_str(names).context("reading requestheader-allowed-names")?;
    // Write `*` for an empty list, because Kubernetes then accepts any name.
    let names = names
        .filter(|names| !names.is_empty())
        .map_or_else(|| "*".to_owned(), |names| names.join(","));
    let mut map: ConfigMap = kubernetes.get_or_new("ipamd-front-proxy").await?;
    map.data = Some([("ca.crt".into(), ca.into()), ("names".into(), names)].into());
    kubernetes.save(&map).await.map(drop)
}

async fn require_hosts_are_nodes(kubernetes: &KubernetesClient, hosts: &[IpAddr]) -> Result<()> {
    let nodes = kubernetes.nodes().await?;
    // Compare only each Node's first address, because a pod learns only that address of its host.
    let addresses: Vec<IpAddr> = nodes
        .iter()
        .filter_map(|node| node.internal_addresses.first().copied())
        .collect();
    if let Some(host) = hosts.iter().find(|host| !addresses.contains(host)) {
        bail!(
            "podNetwork.hosts has {host}, which is the address of no Node: see INTERNAL-IP in `kubectl get nodes -o wide`"
        );
    }
    Ok(())
}

/// Creates the Service `ipamd-hosts` if it is missing, saves its URL in a config map, and returns its cluster IP. Hosts
/// cannot resolve the names of Services, so the certificate must include that address.
async fn ensure_hosts_service(
    kubernetes: &KubernetesClient,
    arguments: &SecretsArguments,
) -> Result<String> {
    let name = "ipamd-hosts";
    let wanted = arguments.service_address.map(|one| one.to_string());
    let service = if let Some(service) = kubernetes.get(name).await? {
        service
    } else {
        let mut service = new_object::<Service>(name);
        service.spec = serde_json::from_value(json!({
            "clusterIP": wanted,
            "selector": {"app.kubernetes.io/name": "ipamd"},
            "ports": [{"name": "http", "port": HTTP_PORT, "targetPort": "http"}],
        }))?;
        kubernetes.save(&service).await?
    };
    let address = service
        .spec
        .and_then(|spec| spec.cluster_ip)
        .unwrap_or_default();
    ensure!(
        wanted.is_none_or(|wanted| wanted == address),
        "Service {name} has the address {address}; delete it to give it another one"
    );
    let mut map: ConfigMap = kubernetes.get_or_new(name).await?;
    let url = https_origin(&address, HTTP_PORT);
    map.data = Some([("IPAM_CNI_ENDPOINTS".to_owned(), url)].into());
    kubernetes.save(&map).await?;
    Ok(address)
}
