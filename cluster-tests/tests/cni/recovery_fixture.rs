//! Hosts with pods and agents, and a ledger of the addresses in use that is independent of ipamd.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use base64::Engine;
use cluster_tests::access::{ADMIN_TOKEN, create_token, start_secured_cluster};
use cluster_tests::http::Connection;
use cluster_tests::process::Process;
use cluster_tests::{TestCluster, binary, wait};
use serde_json::{Value, json};

use crate::harness::{
    ContainerInterface, PluginOutput, SimulatedHost, by_rack, call_cni_plugin,
    list_container_addresses,
};

pub(crate) const WAIT_MAX: Duration = Duration::from_secs(90);

/// One node with access control, some hosts, and the ledger. The name of a pod is `NETWORK-SUFFIX`.
pub(crate) struct RecoveryFixture {
    pub(crate) cluster: TestCluster,
    folder: tempfile::TempDir,
    pub(crate) hosts: Vec<SimulatedHost>,
    /// The plugin that the runtime calls.
    pub(crate) plugin: PathBuf,
    /// The address of each running pod.
    pub(crate) ledger: BTreeMap<String, String>,
}

impl RecoveryFixture {
    pub(crate) async fn new(hosts: usize, role: &str) -> Result<Self> {
        let (cluster, folder) = start_secured_cluster(1, &[]).await?;
        let mut admin = cluster.connection(1).with_token(ADMIN_TOKEN);
        admin
            .post("/v1/tenants", &json!({ "name": "default" }))
            .await?
            .expect(201)?;
        for (name, cidr) in [
            ("named", "10.1.0.0/24"),
            ("blocks", "10.2.0.0/24"),
            ("sticky", "10.3.0.0/24"),
        ] {
            let grace = if name == "sticky" { 600 } else { 0 };
            let pool = json!({ "name": name, "cidrs": [cidr], "graceSeconds": grace });
            admin
                .post("/v1/tenants/default/pools", &pool)
                .await?
                .expect(201)?;
        }
        let mut fixture = Self {
            cluster,
            folder,
            hosts: Vec::new(),
            plugin: binary::ipam_cni_path()?,
            ledger: BTreeMap::new(),
        };
        for number in 0..hosts {
            let node = format!("worker-{number}");
            let host = SimulatedHost::new(&fixture.cluster, &node)?;
            let roles = match role {
                "node" => {
                    json!([{ "role": "node", "tenant": "default", "node": node, "makePools": true }])
                }
                "node and viewer" => json!([
                    { "role": "node", "tenant": "default", "node": node, "makePools": true },
                    { "role": "viewer", "tenant": "default" },
                ]),
                role => json!([{ "role": role }]),
            };
            fs::write(
                host.folder.path().join("token"),
                create_token(&mut admin, &node, roles).await?,
            )?;
            fs::create_dir(host.folder.path().join("netns"))?;
            fs::create_dir(host.folder.path().join("results"))?;
            fixture.hosts.push(host);
        }
        Ok(fixture)
    }

    pub(crate) fn admin_connection(&self) -> Connection {
        self.cluster.connection(1).with_token(ADMIN_TOKEN)
    }

    pub(crate) fn path(&self, host: usize, name: &str) -> PathBuf {
        self.hosts[host].folder.path().join(name)
    }

    pub(crate) fn config(&self, host: usize, pod: &str) -> Value {
        let network = pod.split('-').next().unwrap_or_default();
        let mut section = match network {
            "blocks" => {
                json!({ "pools": "blocks", "nodeBlock": { "prefixLength": 30, "keepEmptySeconds": 600 } })
            }
            "sticky" => json!({ "pools": "sticky", "sticky": "pod" }),
            "racks" => by_rack(),
            "range" => json!({ "subnet": "10.4.0.0/24" }),
            "grown" => json!({ "range": if host == 0 { "10.7.0.0/29" } else { "10.7.0.0/28" } }),
            "shared" => {
                json!({ "range": "10.5.0.0/24", "network_name": "storage", "node_slice_size": "/28" })
            }
            "link" => {
                json!({ "ipRanges": [{ "range": "10.8.0.0/24" }, { "range": "fd00:8::/64" }], "network_name": "link" })
            }
            "tenant" => json!({ "subnet": "10.6.0.0/24", "tenant": "late" }),
            pool => json!({ "pools": pool }),
        };
        section["tokenFile"] = json!(self.path(host, "token"));
        self.hosts[host].config(network, &section)
    }

    pub(crate) fn call(
        &self,
        command: &str,
        host: usize,
        pod: &str,
        config: &Value,
    ) -> Result<PluginOutput> {
        let container = ContainerInterface {
            id: pod.to_owned(),
            namespace: self.path(host, "netns").join(pod),
            // `sticky-db-1` and `sticky-db-2` are containers of one pod.
            args: format!(
                "K8S_POD_NAMESPACE=ns;K8S_POD_NAME={}",
                pod.split('-').nth(1).unwrap_or(pod)
            ),
        };
        call_cni_plugin(&self.plugin, command, &container, config)
    }

    /// Starts a pod. Fails if a running pod has the address that it gets.
    pub(crate) fn add_pod(&mut self, host: usize, pod: &str) -> Result<Value> {
        symlink("/proc/self/ns/net", self.path(host, "netns").join(pod))?;
        let answer = self
            .call("ADD", host, pod, &self.config(host, pod))?
            .success()?;
        let address = answer["ips"][0]["address"].as_str().context("an address")?;
        let other = self.ledger.iter().find(|(_, used)| *used == address);
        ensure!(other.is_none(), "{pod} got the address of {other:?}");
        self.ledger.insert(pod.to_owned(), address.to_owned());
        Ok(answer)
    }

    pub(crate) fn delete_pod(&mut self, host: usize, pod: &str) -> Result<()> {
        self.call("DEL", host, pod, &self.config(host, pod))?
            .success()?;
        self.orphan_pod(host, pod)
    }

    /// The pod ends without a DEL.
    pub(crate) fn orphan_pod(&mut self, host: usize, pod: &str) -> Result<()> {
        self.ledger.remove(pod);
        Ok(fs::remove_file(self.path(host, "netns").join(pod))?)
    }

    /// Writes the entry that libcni keeps for a pod.
    pub(crate) fn write_cni_cache_entry(
        &self,
        host: usize,
        pod: &str,
        config: &Value,
        result: &Value,
    ) -> Result<()> {
        let entry = json!({
            "kind": "cniCacheV1", "containerId": pod, "ifName": "eth0", "networkName": config["name"],
            "config": base64::engine::general_purpose::STANDARD.encode(config.to_string()),
            "netns": self.path(host, "netns").join(pod), "result": result,
        });
        Ok(fs::write(
            self.path(host, "results").join(pod),
            entry.to_string(),
        )?)
    }

    pub(crate) fn start_agent(&self, host: usize, grace: &str) -> Result<Process> {
        let mut agent = Command::new(binary::ipam_cni_path()?);
        agent.args(["agent", "--every", "1s", "--grace", grace, "--state-dir"]);
        agent
            .arg(self.hosts[host].state_dir())
            .arg("--results-dir")
            .arg(self.path(host, "results"));
        Process::start(&mut agent, &self.path(host, "agent.log"))
    }

    /// Runs `ipamctl` as the administrator.
    pub(crate) fn ipamctl(&self, host: usize, line: &str) -> Result<()> {
        fs::write(self.path(host, "admin"), ADMIN_TOKEN)?;
        let output = Command::new(binary::ipamctl_path()?)
            .current_dir(self.path(host, ""))
            .env("IPAMCTL_TOKEN_FILE", "admin")
            .arg(format!("--endpoint=http://{}", self.cluster.address(1)))
            .arg("--tenant=default")
            .args(line.split(' '))
            .output()?;
        ensure!(output.status.success(), "{output:?}");
        Ok(())
    }

    pub(crate) async fn backup(&self) -> Result<()> {
        let backup = self
            .admin_connection()
            .get("/v1/cluster/backup?consistency=linearizable")
            .await?;
        ensure!(backup.status == 200, "{backup:?}");
        Ok(fs::write(self.folder.path().join("backup"), &backup.body)?)
    }

    /// Restores the backup; the node must be down.
    pub(crate) async fn restore(&mut self) -> Result<()> {
        self.cluster.wipe(1)?;
        let mut restore = Command::new(binary::ipamd_path()?);
        restore
            .args(["restore", "--keep-tokens", "--from"])
            .arg(self.folder.path().join("backup"));
        let output = restore
            .arg("--data-dir")
            .arg(self.cluster.data_dir(1))
            .output()?;
        ensure!(output.status.success(), "{output:?}");
        self.cluster.start(1)?;
        self.cluster.wait_ready(1).await
    }

    pub(crate) async fn end_recovery(&self) -> Result<()> {
        let path = "/v1/cluster/recovery/end";
        self.admin_connection()
            .send(hyper::Method::POST, path, None)
            .await?
            .expect(200)?;
        Ok(())
    }

    /// Waits until the hosts have reported these numbers of recovered addresses and conflicts.
    pub(crate) async fn wait_for_host_reports(
        &self,
        tenant: &str,
        expected: &[(u64, u64)],
    ) -> Result<Value> {
        let path = format!("/v1/tenants/{tenant}/recovery");
        let reports = wait::until("the hosts have reported", WAIT_MAX, || async {
            let status = self.admin_connection().get(&path).await.ok()?.json();
            let counts = |host: &Value| {
                host["recovered"]
                    .as_u64()
                    .zip(host["conflictCount"].as_u64())
            };
            let got: Vec<(u64, u64)> = status["hosts"]
                .as_array()?
                .iter()
                .filter_map(counts)
                .collect();
            (got == expected).then_some(status)
        });
        reports.await.with_context(|| self.logs())
    }

    /// Waits until ipamd has exactly the ledger's pods and addresses.
    pub(crate) async fn wait_until_ledger_matches(&self) -> Result<()> {
        let ledger = self.ledger.clone().into_iter();
        let ledger: Vec<_> = ledger
            .filter(|(pod, _)| !pod.starts_with("tenant"))
            .collect();
        let matches_ledger = wait::until("ipamd agrees with the ledger", WAIT_MAX, || async {
            (list_container_addresses(&mut self.admin_connection(), "default")
                .await
                .ok()?
                == ledger)
                .then_some(())
        });
        let matches_ledger = matches_ledger.await;
        let claims = list_container_addresses(&mut self.admin_connection(), "default").await?;
        matches_ledger.with_context(|| format!("{claims:?}\n{ledger:?}\n{}", self.logs()))
    }

    pub(crate) fn logs(&self) -> String {
        let log = |host| fs::read_to_string(self.path(host, "agent.log")).unwrap_or_default();
        (0..self.hosts.len())
            .map(log)
            .collect::<Vec<_>>()
            .join("\n")
    }
}
