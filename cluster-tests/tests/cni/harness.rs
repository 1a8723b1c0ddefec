//! Test helpers that call CNI plugins and read the resulting claims from ipamd.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};
use cluster_tests::http::Connection;
use cluster_tests::{TestCluster, binary};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The plugin directory of Debian's package containernetworking-plugins.
pub(crate) const CNI_PLUGIN_DIR: &str = "/usr/lib/cni";

/// A simulated host: its files, its name and the ipamd endpoints.
#[derive(Debug)]
pub(crate) struct SimulatedHost {
    pub(crate) folder: TempDir,
    endpoints: Vec<String>,
    node: String,
}

/// A container's interface, by its id and the path of its namespace.
#[derive(Debug, Clone)]
pub(crate) struct ContainerInterface {
    pub(crate) id: String,
    pub(crate) namespace: PathBuf,
    pub(crate) args: String,
}

/// The output of a call.
#[derive(Debug)]
pub(crate) struct PluginOutput {
    pub(crate) ok: bool,
    pub(crate) document: Value,
    pub(crate) stderr: String,
}

impl PluginOutput {
    /// The result of a call that must have succeeded.
    pub(crate) fn success(self) -> Result<Value> {
        ensure!(self.ok, "refused: {} {}", self.document, self.stderr);
        Ok(self.document)
    }

    /// The code, message and details of a call that must have failed.
    pub(crate) fn expect_error(self) -> Result<(u64, String)> {
        ensure!(!self.ok, "answered: {}", self.document);
        let text = |key: &str| self.document[key].as_str().unwrap_or_default().to_owned();
        let code = self.document["code"].as_u64().context("a code")?;
        Ok((code, format!("{} | {}", text("msg"), text("details"))))
    }
}

impl SimulatedHost {
    pub(crate) fn new(cluster: &TestCluster, node: &str) -> Result<Self> {
        let addresses = cluster.addresses();
        Ok(Self {
            folder: TempDir::with_prefix("ipam-cni-")?,
            endpoints: addresses
                .iter()
                .map(|address| format!("http://{address}"))
                .collect(),
            node: node.to_owned(),
        })
    }

    pub(crate) fn state_dir(&self) -> PathBuf {
        self.folder.path().join("state")
    }

    /// The configuration of a network whose plugin has this `ipam` section.
    pub(crate) fn config(&self, network: &str, ipam: &Value) -> Value {
        let mut ipam = ipam.clone();
        ipam["type"] = json!("ipam-cni");
        ipam["endpoints"] = json!(self.endpoints);
        ipam["stateDir"] = json!(self.state_dir());
        ipam["nodeName"] = json!(self.node);
        json!({ "cniVersion": "1.1.0", "name": network, "type": "none", "ipam": ipam })
    }
}

impl ContainerInterface {
    pub(crate) fn new(id: &str) -> Self {
        Self {
            id: id.to_owned(),
            namespace: format!("/run/netns/{id}").into(),
            args: String::new(),
        }
    }
}

/// Calls a plugin as a runtime does.
pub(crate) fn call_cni_plugin(
    program: &Path,
    command: &str,
    container: &ContainerInterface,
    config: &Value,
) -> Result<PluginOutput> {
    let own = binary::ipam_cni_path()?;
    let beside = own.parent().context("the folder of ipam-cni")?;
    let mut child = Command::new(program)
        .env("CNI_COMMAND", command)
        .env("CNI_CONTAINERID", &container.id)
        .env("CNI_NETNS", &container.namespace)
        .env("CNI_IFNAME", "eth0")
        .env("CNI_ARGS", &container.args)
        .env("CNI_PATH", format!("{}:{CNI_PLUGIN_DIR}", beside.display()))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .with_context(|| program.display().to_string())?;
    let mut stdin = child.stdin.take().context("its input")?;
    stdin.write_all(config.to_string().as_bytes())?;
    drop(stdin);
    let output = child.wait_with_output()?;
    let document = if output.stdout.is_empty() {
        Value::Null
    } else {
        serde_json::from_slice(&output.stdout)
            .with_context(|| String::from_utf8_lossy(&output.stdout).into_owned())?
    };
    Ok(PluginOutput {
        ok: output.status.success(),
        document,
        stderr: String::from_utf8(output.stderr)?,
    })
}

/// Calls `ipam-cni` itself.
pub(crate) fn call_ipam_cni(
    command: &str,
    container: &str,
    config: &Value,
) -> Result<PluginOutput> {
    call_cni_plugin(
        &binary::ipam_cni_path()?,
        command,
        &ContainerInterface::new(container),
        config,
    )
}

/// The addresses of a result, without their lengths.
pub(crate) fn result_addresses(answer: &Value) -> Vec<String> {
    let ips = answer["ips"].as_array().into_iter().flatten();
    let addresses = ips.filter_map(|ip| ip["address"].as_str()?.split('/').next());
    addresses.map(str::to_owned).collect()
}

/// Container and address of each claim of a tenant, in order.
pub(crate) async fn list_container_addresses(
    connection: &mut Connection,
    tenant: &str,
) -> Result<Vec<(String, String)>> {
    let path = format!("/v1/tenants/{tenant}/claims?limit=1000&consistency=linearizable");
    let list = connection.get(&path).await?.expect(200)?;
    ensure!(list["nextPageToken"].is_null(), "one page is enough");
    let claims = list["items"].as_array().context("a list")?;
    let mut held: Vec<(String, String)> = claims
        .iter()
        .map(|claim| {
            let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
            let address = text(&claim["status"]["address"]);
            (text(&claim["labels"]["container"]), address)
        })
        .collect();
    held.sort();
    Ok(held)
}

/// The container of each claim in the tenant `default`, in order.
pub(crate) async fn list_claim_containers(connection: &mut Connection) -> Result<Vec<String>> {
    let held = list_container_addresses(connection, "default").await?;
    Ok(held.into_iter().map(|(container, _)| container).collect())
}

/// Creates the tenant `default` with these pools.
pub(crate) async fn tenant_with_pools(connection: &mut Connection, pools: &[Value]) -> Result<()> {
    let tenant = json!({ "name": "default" });
    connection.post("/v1/tenants", &tenant).await?.expect(201)?;
    for pool in pools {
        connection
            .post("/v1/tenants/default/pools", pool)
            .await?
            .expect(201)?;
    }
    Ok(())
}

/// The first address of an ADD, with its prefix length.
pub(crate) fn cni_add(container: &str, config: &Value) -> Result<String> {
    Ok(first_result_address(
        &call_ipam_cni("ADD", container, config)?.success()?,
    ))
}

pub(crate) fn first_result_address(answer: &Value) -> String {
    answer["ips"][0]["address"]
        .as_str()
        .unwrap_or_default()
        .to_owned()
}

/// Runs `ipam-cni migrate`: whether it succeeded, and its messages.
pub(crate) fn run_migrate_command(host: &SimulatedHost, config: &Value) -> Result<(bool, String)> {
    let file = host.folder.path().join("net.conflist");
    let list = json!({ "cniVersion": "1.0.0", "name": config["name"], "plugins": [config] });
    std::fs::write(&file, list.to_string())?;
    let output = Command::new(binary::ipam_cni_path()?)
        .arg("migrate")
        .arg(file)
        .output()?;
    Ok((output.status.success(), String::from_utf8(output.stderr)?))
}

/// A pool of the network `sriov` in a rack.
pub(crate) fn rack_pool(name: &str, rack: &str, cidr: &str) -> Value {
    json!({ "name": name, "cidrs": [cidr], "labels": { "net": "sriov", "rack": rack } })
}

/// The `ipam` section that gives each host the pools of its rack.
pub(crate) fn by_rack() -> Value {
    json!({ "poolSelector": { "matchLabels": { "net": "sriov" } }, "nodeLabels": ["rack"] })
}

/// Writes the host's `node.json` as an operator would, without a boot ID.
pub(crate) fn put_in_rack(host: &SimulatedHost, rack: &str) -> Result<()> {
    write_node_file(host, &json!({ "labels": { "rack": rack, "os": "linux" } }))
}

pub(crate) fn write_node_file(host: &SimulatedHost, content: &Value) -> Result<()> {
    std::fs::create_dir_all(host.state_dir())?;
    let file = host.state_dir().join("node.json");
    Ok(std::fs::write(file, content.to_string())?)
}
