//! Runs `ipamctl` against a cluster, in a directory of its own, and compares tenants.

use std::collections::BTreeSet;
use std::fs;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::binary;
use crate::cluster::TestCluster;
use crate::http::Connection;

/// An operator's terminal.
#[derive(Debug)]
pub struct IpamctlTerminal {
    node: SocketAddr,
    home: TempDir,
    binary: Option<PathBuf>,
}

/// The exit code and the output of a command.
#[derive(Debug)]
pub struct CommandOutput {
    /// The exit code.
    pub code: i32,
    /// What it wrote to stdout.
    pub stdout: String,
    /// What it wrote to stderr.
    pub stderr: String,
}

impl IpamctlTerminal {
    /// A terminal for node 1.
    pub fn new(cluster: &TestCluster) -> Result<Self> {
        Ok(Self {
            node: cluster.address(1),
            home: TempDir::with_prefix("ipam-terminal-")?,
            binary: None,
        })
    }

    /// Runs further commands with another `ipamctl`, or again with this build's.
    pub fn set_binary(&mut self, program: Option<PathBuf>) {
        self.binary = program;
    }

    /// Runs a command line, whose arguments have no spaces. It may end with `> FILE`. The script `editor` serves `--editor`.
    pub fn run(&self, tenant: &str, line: &str) -> Result<CommandOutput> {
        let (line, file) = line
            .split_once(" > ")
            .map_or((line, None), |(line, file)| (line, Some(file)));
        let built = binary::ipamctl_path()?;
        let output = Command::new(self.binary.as_ref().unwrap_or(&built))
            .args(line.split_whitespace())
            .env("IPAMCTL_ENDPOINTS", format!("http://{}", self.node))
            .env("IPAMCTL_TENANT", tenant)
            .env("XDG_CONFIG_HOME", self.home.path())
            .env("VISUAL", "sh editor")
            .current_dir(self.home.path())
            .stdin(Stdio::null())
            .output()?;
        let stdout = String::from_utf8(output.stdout)?;
        file.map(|file| self.write(file, &stdout)).transpose()?;
        let code = output.status.code().context("an exit code")?;
        Ok(CommandOutput {
            code,
            stdout,
            stderr: String::from_utf8(output.stderr)?,
        })
    }

    /// Runs command lines that are separated by `;` and must succeed. Returns the output of the last one.
    pub fn run_ok(&self, tenant: &str, lines: &str) -> Result<String> {
        let mut stdout = String::new();
        for line in lines.split(';') {
            let finished = self.run(tenant, line.trim())?;
            ensure!(
                finished.code == 0,
                "{tenant}: ipamctl {line}: {}{}",
                finished.stdout,
                finished.stderr
            );
            stdout = finished.stdout;
        }
        Ok(stdout)
    }

    /// Reads a file in the terminal's directory.
    pub fn read(&self, file: &str) -> Result<String> {
        Ok(fs::read_to_string(self.home.path().join(file))?)
    }

    /// Writes a file in the terminal's directory.
    pub fn write(&self, file: &str, text: &str) -> Result<()> {
        Ok(fs::write(self.home.path().join(file), text)?)
    }

    /// Exports a tenant as `csv` or `json`, and returns the names of the files of its pools and claims.
    pub fn export(&self, tenant: &str, format: &str) -> Result<String> {
        let [pools, claims] = ["pools", "claims"].map(|what| format!("{tenant}-{what}.{format}"));
        self.run_ok(tenant, &format!("export pools --format {format} > {pools}; export claims --format {format} > {claims}"))?;
        Ok(format!("{pools} {claims}"))
    }

    /// Imports the export of a tenant into a new one. Fails unless the copy equals the original.
    pub async fn check_export_round_trip(&self, from: &str, format: &str) -> Result<()> {
        let (files, to) = (self.export(from, format)?, format!("{from}-{format}"));
        self.run_ok(from, "export classes > classes.json")?;
        Connection::new(self.node)
            .post("/v1/tenants", &json!({ "name": to }))
            .await?
            .expect(201)?;
        self.run_ok(&to, &format!("import classes.json {files}"))?;
        check_same_contents(
            &self.tenant_contents(from).await?,
            &self.tenant_contents(&to).await?,
        )
    }

    /// Restores a backup file as a new cluster of one node.
    pub async fn start_restored_cluster(&self, backup: &str) -> Result<TestCluster> {
        let cluster = TestCluster::unstarted(1, &[], None)?;
        let mut restore = Command::new(binary::ipamd_path()?);
        restore
            .args(["restore", "--from"])
            .arg(self.home.path().join(backup));
        let output = restore
            .arg("--data-dir")
            .arg(cluster.data_dir(1))
            .output()?;
        ensure!(output.status.success(), "{output:?}");
        cluster.start_and_wait().await
    }

    /// Sends further commands to node 1 of another cluster.
    pub fn switch_to(&mut self, cluster: &TestCluster) {
        self.node = cluster.address(1);
    }

    /// One line for each pool, claim and allocation, with all that an export preserves. Who has a block that is no claim of the
    /// tenant's own is left out, since a copy has it as a reservation.
    pub async fn tenant_contents(&self, tenant: &str) -> Result<BTreeSet<String>> {
        let mut connection = Connection::new(self.node);
        let mut lines = BTreeSet::new();
        for (list, query) in [
            ("pools", ""),
            ("claims", ""),
            ("claims", "&phase=Released"),
            ("allocations", ""),
        ] {
            let mut token = Some(String::new());
            while let Some(page) = token {
                let path = format!("/v1/tenants/{tenant}/{list}?limit=1000{query}{page}");
                let mut body = connection.get(&path).await?.expect(200)?;
                token = body["nextPageToken"]
                    .as_str()
                    .map(|token| format!("&pageToken={token}"));
                let items = body["items"].as_array_mut().context("items")?;
                lines.extend(
                    items
                        .iter_mut()
                        .flat_map(|item| normalize_for_comparison(list, item)),
                );
            }
        }
        Ok(lines)
    }
}

/// Fails with the lines that only one of the two has.
pub fn check_same_contents(original: &BTreeSet<String>, copy: &BTreeSet<String>) -> Result<()> {
    let lost = original.difference(copy).map(|line| format!("- {line}\n"));
    let gained = copy.difference(original).map(|line| format!("+ {line}\n"));
    let lines: String = lost.chain(gained).collect();
    ensure!(lines.is_empty(), "the copy differs:\n{lines}");
    Ok(())
}

fn normalize_for_comparison(list: &str, item: &mut Value) -> Vec<String> {
    if list == "allocations" {
        // A reservation may be divided otherwise around holders, so this lists single addresses.
        let block: ipam_types::prefix::Prefix = item["cidr"]
            .as_str()
            .and_then(|it| it.parse().ok())
            .expect("a block");
        let size = block.size().as_u128().unwrap_or(u128::MAX).min(256);
        let first = ipam_types::prefix::address_number(block.first());
        return (0..size)
            .map(|offset| format!("{} has taken {:x}", item["pool"], first + offset))
            .collect();
    }
    if item["name"]
        .as_str()
        .is_some_and(|name| name.starts_with("other-tenant-"))
    {
        return Vec::new();
    }
    let mut status = item["status"].take();
    // A selector is preserved only in the tenant's own pools.
    if status["pool"].is_string() {
        status["poolSelector"] = item["poolSelector"].clone();
    }
    for former in status["formerAddresses"]
        .as_array_mut()
        .into_iter()
        .flatten()
    {
        former["reclaimAt"] = former["reclaimAt"].is_string().into();
    }
    // The rest of the request for the block is not. The limits are compared as they are resolved.
    let requested = "prefixLength cidr cidrs pool poolSelector within family minPrefixLength maxPrefixLength defaultPrefixLength";
    if let Some(fields) = item.as_object_mut() {
        fields.retain(|field, _| !requested.split(' ').any(|it| it == field));
    }
    let resolved = "allocatedCIDR cidrs space pool subnet gateway grownFrom aliases poolSelector manager moved takenIn takenFrom formerAddresses vlan vlanDomain vlanRanges invalidVlan minPrefixLength maxPrefixLength defaultPrefixLength";
    let mut kept = json!({ "free": status["capacity"]["available"], "lease": status["expiresAt"].is_string() });
    kept["deadline"] = json!(status["reclaimAt"].is_string());
    kept["phase"] = json!((list == "claims").then_some(&status["phase"]));
    for field in resolved.split(' ') {
        kept[field] = status[field].take();
    }
    if let Some(fields) = kept.as_object_mut() {
        fields.retain(|_, value| !value.is_null());
    }
    item["status"] = kept;
    vec![item.to_string()]
}
