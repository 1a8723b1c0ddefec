//! The `ipamctl` and the CNI plugin of a release, which hold claims while their cluster is upgraded.

use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::TestCluster;
use cluster_tests::released::ReleasedBinaries;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::plans::call_cni_plugin;

const TENANT: &str = "clients";

/// Clients of node 1, with one host and one pod.
pub(super) struct ReleasedClients {
    binaries: ReleasedBinaries,
    home: TempDir,
    endpoint: String,
    network: Value,
    /// The number in the names of the host and the pod.
    round: u32,
    /// The addresses of the host and the pod.
    addresses: [String; 2],
}

impl ReleasedClients {
    pub(super) fn begin(
        binaries: &ReleasedBinaries,
        cluster: &TestCluster,
        token: Option<&str>,
    ) -> Result<Self> {
        let home = TempDir::with_prefix("ipam-clients-")?;
        let endpoint = format!("http://{}", cluster.address(1));
        let mut ipam = json!({
            "type": "ipam-cni", "endpoints": [endpoint], "tenant": TENANT, "stateDir": home.path().join("cni"),
            "subnet": "10.2.0.0/24", "routes": [{ "dst": "0.0.0.0/0" }],
        });
        if let Some(token) = token {
            let file = home.path().join("token");
            std::fs::write(&file, token)?;
            ipam["tokenFile"] = json!(file);
        }
        let mut clients = Self {
            binaries: binaries.clone(),
            home,
            endpoint,
            network: json!({ "cniVersion": "1.0.0", "name": "net", "ipam": ipam }),
            round: 0,
            addresses: Default::default(),
        };
        clients.ipamctl(&format!("tenant create {TENANT}"))?;
        clients.ipamctl("pool create lan --cidr 10.1.0.0/24 --gateway first")?;
        clients.addresses = clients.claim(0)?;
        Ok(clients)
    }

    /// Checks that the host and the pod have kept their addresses, claims for new ones, and releases the old ones.
    pub(super) fn check_and_replace_claims(&mut self) -> Result<()> {
        let old = self.round;
        ensure!(self.claim(old)? == self.addresses);
        self.round += 1;
        let new = self.claim(self.round)?;
        ensure!(new.iter().all(|it| !self.addresses.contains(it)), "{new:?}");
        self.addresses = new;
        self.ipamctl(&format!("claim release host-{old} --yes"))?;
        self.plugin("DEL", old)?;
        let listed = self.ipamctl("claim list -o name")?;
        ensure!(listed.lines().count() == 2, "{listed}");
        self.ipamctl(&format!("pool edit lan --description round-{old}"))?;
        for line in [
            "cluster status",
            "pool list",
            "pool show lan",
            "history",
            "export pools",
            "export claims",
        ] {
            self.ipamctl(line)?;
        }
        Ok(())
    }

    fn claim(&self, round: u32) -> Result<[String; 2]> {
        let host = self.ipamctl(&format!("claim create host-{round} --pool lan -o json"))?;
        let host: Value = serde_json::from_str(&host)?;
        let block = host["status"]["allocatedCIDR"].as_str();
        Ok([
            block.context("a block")?.to_owned(),
            self.plugin("ADD", round)?,
        ])
    }

    fn plugin(&self, command: &str, round: u32) -> Result<String> {
        let pod = format!("pod-{round}");
        call_cni_plugin(&self.binaries.ipam_cni(), command, &pod, &self.network)
    }

    fn ipamctl(&self, line: &str) -> Result<String> {
        let token_file = self.network["ipam"]["tokenFile"].as_str();
        let output = Command::new(self.binaries.ipamctl())
            .args(line.split(' '))
            .env("IPAMCTL_ENDPOINTS", &self.endpoint)
            .env("IPAMCTL_TENANT", TENANT)
            .env("XDG_CONFIG_HOME", self.home.path())
            .envs(token_file.map(|file| ("IPAMCTL_TOKEN_FILE", file)))
            .stdin(Stdio::null())
            .output()?;
        ensure!(output.status.success(), "ipamctl {line}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }
}
