//! Compares the chart's values with the installation, before anything is rolled out.
//!
//! A chart that is only rendered cannot look at the cluster. Helm and Argo CD stop when this check fails. `kubectl apply`
//! does not, so the chart's admission policy refuses changed values until [`Preflight::approve`] has recorded them.

use std::net::IpAddr;

use anyhow::{Context, Result, ensure};
use client::Client;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use k8s_openapi::api::apps::v1::{DaemonSet, StatefulSet};
use k8s_openapi::api::core::v1::{ConfigMap, Service};
use kube::ResourceExt;

use crate::ipamd;
use crate::kubernetes::{KubernetesClient, config_value, secret_value};
use crate::setup::{TENANT_CREATED_CONFIG_MAP, plan_pools, recorded_tenant};

#[derive(Debug, clap::Args)]
pub(crate) struct PreflightFlags {
    /// Check the other flags against the installation, then let the admission policy accept objects with these values
    #[arg(long, value_name = "VALUES", requires = "endpoints")]
    approve: Option<String>,
    /// URLs of ipamd, separated by commas. They are used only if ipamd nodes are removed or a range changes
    #[arg(long, value_name = "URL", value_delimiter = ',', requires = "approve")]
    endpoints: Vec<String>,
    /// The number of pods that ipamd's stateful set will have
    #[arg(long, value_name = "COUNT", requires = "approve")]
    replicas: Option<u64>,
    /// The data directory on --hosts
    #[arg(long, value_name = "DIR", requires = "approve")]
    data_dir: Option<String>,
    /// The tenant of the CNI plugin
    #[arg(long, value_name = "NAME", requires = "approve", value_parser = ipamd::parse_name)]
    tenant: Option<Name>,
}

pub(crate) struct Preflight<'a> {
    pub(crate) flags: &'a PreflightFlags,
    pub(crate) kubernetes: &'a KubernetesClient,
}

impl Preflight<'_> {
    /// Fails if the new values would harm the existing installation. Changes nothing. `hosts` and `cidrs` are empty if
    /// ipamd does not provide the pod network.
    pub(crate) async fn check(&self, hosts: &[IpAddr], cidrs: &[Prefix]) -> Result<()> {
        let Self { flags, kubernetes } = self;
        if flags.approve.is_none() {
            return Ok(());
        }
        let stateful_set = kubernetes.get::<StatefulSet>("ipamd").await?;
        let daemon_set = kubernetes.get::<DaemonSet>("ipamd").await?;
        let has_other = if hosts.is_empty() {
            daemon_set.is_some()
        } else {
            stateful_set.is_some()
        };
        ensure!(
            !has_other,
            "podNetwork.enabled cannot be changed in an existing installation: ipamd would start again without its data"
        );
        if let Some(tenant) = &flags.tenant {
            self.check_agents(tenant).await?;
        }
        if let (Some(set), Some(replicas)) = (stateful_set, flags.replicas) {
            let installed = u64::try_from(set.spec.replicas.unwrap_or_default())?;
            let checked = self.check_members(installed, replicas).await;
            checked
                .with_context(|| format!("replicas cannot go from {installed} to {replicas}"))?;
        } else if let Some(members) = kubernetes.get("ipamd-members").await? {
            self.check_hosts(&members, hosts).await?;
            self.check_ranges(&members, cidrs).await?;
        }
        Ok(())
    }

    /// Records the checked values in an annotation of the Service `ipamd`, so that the admission policy accepts them. A
    /// first installation has no Service yet, and needs no approval.
    pub(crate) async fn approve(&self) -> Result<()> {
        if let Some(values) = &self.flags.approve
            && let Some(mut service) = self.kubernetes.get::<Service>("ipamd").await?
        {
            service
                .annotations_mut()
                .insert("ipamd/approved-values".to_owned(), values.clone());
            self.kubernetes.save(&service).await?;
        }
        Ok(())
    }

    async fn check_agents(&self, tenant: &Name) -> Result<()> {
        if let Some(recorded) = recorded_tenant(self.kubernetes).await? {
            ensure!(
                recorded == tenant.as_str(),
                "cni.tenant is {tenant}, but this cluster uses the tenant {recorded}. If no pod uses its addresses, delete ConfigMap {TENANT_CREATED_CONFIG_MAP}"
            );
        }
        let (name, label) = (
            &self.kubernetes.namespace,
            "pod-security.kubernetes.io/enforce",
        );
        let namespace = self.kubernetes.get_namespace(name).await?;
        if let Some(level) = namespace.labels().get(label) {
            ensure!(
                level == "privileged",
                "the agent needs the host's network and directories, which the Pod Security level {level} forbids: kubectl label namespace {name} --overwrite {label}=privileged"
            );
        }
        Ok(())
    }

    async fn check_hosts(&self, members: &ConfigMap, hosts: &[IpAddr]) -> Result<()> {
        if let Some(installed) = members.annotations().get("ipamd/data-dir") {
            ensure!(
                self.flags.data_dir.as_ref() == Some(installed),
                "podNetwork.dataDir cannot be changed from {installed}: ipamd would start again without its data"
            );
        }
        let id_of =
            |host: &IpAddr| config_value(members, &format!("{host}.toml").replace(':', "-"));
        let mut kept = 0;
        for (id, host) in (1..).zip(hosts) {
            let Some(before) = id_of(host) else { continue };
            ensure!(
                before == format!("node-id = {id}"),
                "podNetwork.hosts cannot be reordered: the position of a host is its node ID, and {host} has {before}"
            );
            kept += 1;
        }
        let installed = members.data.iter().flatten().count();
        let checked = self.check_members(installed as u64, hosts.len() as u64);
        checked
            .await
            .context("podNetwork.hosts cannot be shortened")?;
        // Refuse to replace a majority of the hosts while any replaced host still has a Node. Replacing a majority is
        // right only before a restore, when those hosts are lost.
        let nodes = self.kubernetes.nodes().await?;
        let mut addresses = nodes.into_iter().flat_map(|node| node.internal_addresses);
        if let Some(host) = addresses.find(|one| id_of(one).is_some() && !hosts.contains(one)) {
            ensure!(
                2 * kept > installed.min(hosts.len()),
                "podNetwork.hosts replaces a majority of the hosts, so ipamd would lose its quorum. Replace one at a time. If {host} is lost, delete its Node first"
            );
        }
        Ok(())
    }

    /// Fails if going from `installed` to `wanted` ipamd nodes would stop a node that is still a member. Node IDs count
    /// from 1, and the nodes with the highest IDs are stopped.
    async fn check_members(&self, installed: u64, wanted: u64) -> Result<()> {
        if wanted >= installed {
            return Ok(());
        }
        let cluster = self.client().await?.cluster_show().await.context(
            "ipamd cannot list its members. Repair it first, or see \"More nodes\" in docs/guides/kubernetes.md",
        )?;
        for id in cluster.body.members.iter().map(|member| member.id) {
            ensure!(
                id <= wanted || id > installed,
                "node {id} is still a member. First run `ipamctl cluster remove ID` for each node above {wanted}"
            );
        }
        Ok(())
    }

    async fn check_ranges(&self, members: &ConfigMap, cidrs: &[Prefix]) -> Result<()> {
        let installed = installed_ranges(members);
        let Some(tenant) = self.flags.tenant.as_ref().filter(|_| installed != cidrs) else {
            return Ok(());
        };
        // Check the new ranges with a dry run only if the tenant was recorded. Without that record no pool exists yet,
        // and ipamd may never have started.
        if recorded_tenant(self.kubernetes).await?.is_some() {
            let (client, pool) = (self.client().await?, ipamd::parse_name("pods")?);
            plan_pools(self.kubernetes, &client, tenant, &pool, cidrs, &[]).await?;
        }
        Ok(())
    }

    /// Builds an ipamd client from the token and the CA in their Secrets. It reads them through the API, because the
    /// hook cannot mount Secrets that it creates itself.
    async fn client(&self) -> Result<Client> {
        let read = async |name: &str, key: &str| {
            let secret = self.kubernetes.get(name).await?;
            let value = secret.and_then(|secret| secret_value(&secret, key));
            value.with_context(|| format!("cannot ask ipamd without {key} in Secret {name}"))
        };
        let token = read("ipamd-first-token", "token").await?.trim().to_owned();
        let ca = read("ipamd-tls", "ca.crt").await?;
        ipamd::connect(&self.flags.endpoints, (Some(token), Some(ca)))
    }
}

/// The ranges of the pod network, from the config map `ipamd-members`.
pub(crate) fn installed_ranges(members: &ConfigMap) -> Vec<Prefix> {
    let text = members.annotations().get("ipamd/pod-cidr");
    text.map_or("", String::as_str)
        .split(',')
        .flat_map(str::parse)
        .collect()
}
