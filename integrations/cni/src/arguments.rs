//! Command-line arguments of `ipam-cni`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use crate::config::DEFAULT_STATE_DIR;

/// CNI IPAM plugin for ipamd. The container runtime calls it for networks that set `ipam.type` to `ipam-cni`.
#[derive(Debug, Parser)]
#[command(name = "ipam-cni", version)]
pub(crate) struct CliArgs {
    #[command(subcommand)]
    pub(crate) command: Option<CliCommand>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum CliCommand {
    /// Run the host agent.
    ///
    /// It frees orphaned addresses, completes DELs that could not reach ipamd, recovers the addresses of running pods
    /// after a restore, and copies renewed credentials. It runs until it is stopped.
    Agent(AgentArgs),
    /// Install this binary, a network configuration and credentials on the host.
    Install(InstallArgs),
    /// Apply `network_name` and `node_slice_size` to a network that already has pools.
    ///
    /// Running pods keep their addresses. Run it once per network, after you have upgraded ipam-cni on all hosts.
    Migrate(MigrateArgs),
}

/// Flags of both `agent` and `install`.
#[derive(Debug, Args)]
pub(crate) struct HostPathArgs {
    /// The plugin's state directory on the host.
    #[arg(long, value_name = "DIR", default_value = DEFAULT_STATE_DIR)]
    pub(crate) state_dir: PathBuf,
    /// Token file to copy to `token` in the state directory. The agent copies it again when it changes.
    #[arg(long, value_name = "FILE")]
    pub(crate) token: Option<PathBuf>,
    /// CA certificates that verify the ipamd nodes, to copy to `ca.crt` in the state directory.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct AgentArgs {
    #[command(flatten)]
    pub(crate) paths: HostPathArgs,
    /// Interval between checks, such as 60s or 2m.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = parse_duration)]
    pub(crate) every: Duration,
    /// How long a pod must be gone before its address is freed.
    #[arg(long, value_name = "TIME", default_value = "120s", value_parser = parse_duration)]
    pub(crate) grace: Duration,
    /// A cache of CNI results; may be repeated. The defaults are those of the container runtime and of Multus.
    #[arg(long, value_name = "DIR", default_values = ["/var/lib/cni/results", "/var/lib/cni/multus/results"])]
    pub(crate) results_dir: Vec<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct InstallArgs {
    #[command(flatten)]
    pub(crate) paths: HostPathArgs,
    /// The container runtime's directory of CNI plugins.
    #[arg(long, value_name = "DIR", default_value = "/opt/cni/bin")]
    pub(crate) bin_dir: PathBuf,
    /// The container runtime's directory of network configurations.
    #[arg(long, value_name = "DIR", default_value = "/etc/cni/net.d")]
    pub(crate) conf_dir: PathBuf,
    /// Network configuration to install in --conf-dir, under the same file name.
    #[arg(long, value_name = "FILE", conflicts_with = "into")]
    pub(crate) conflist: Option<PathBuf>,
    /// Switch an existing configuration in --conf-dir to ipam-cni. Its ranges, routes and gateways are kept, and the
    /// original is saved as NAME.before-ipam-cni.
    #[arg(long, value_name = "NAME")]
    pub(crate) into: Option<String>,
    /// URL of an ipamd node. Repeat the flag or separate URLs with commas.
    #[arg(
        long = "endpoint",
        value_name = "URL",
        env = "IPAM_CNI_ENDPOINTS",
        value_delimiter = ','
    )]
    pub(crate) endpoints: Vec<String>,
    /// The tenant to allocate addresses in.
    #[arg(long, value_name = "NAME", env = "IPAM_CNI_TENANT")]
    pub(crate) tenant: Option<String>,
    /// Name of this host. Default: the Kubernetes node in the token, or else the hostname.
    #[arg(long, value_name = "NAME", env = "IPAM_CNI_NODE_NAME")]
    pub(crate) node_name: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct MigrateArgs {
    /// The network's configuration file (.conf or .conflist).
    pub(crate) file: PathBuf,
    /// File with a token that has the role operator. Default: the configuration's tokenFile.
    #[arg(long, value_name = "FILE")]
    pub(crate) token: Option<PathBuf>,
    /// CA certificates that verify the ipamd nodes. Default: the configuration's caFile.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// URL of an ipamd node. Default: the configuration's endpoints.
    #[arg(long = "endpoint", value_name = "URL", value_delimiter = ',')]
    pub(crate) endpoints: Vec<String>,
}

/// Parses `90s`, `2m` or a number of seconds.
fn parse_duration(text: &str) -> Result<Duration, String> {
    let (number, unit) = match text.strip_suffix('m') {
        Some(minutes) => (minutes, 60),
        None => (text.strip_suffix('s').unwrap_or(text), 1),
    };
    let number: u64 = number
        .parse()
        .map_err(|_| "expected a duration such as 60s or 2m".to_owned())?;
    Ok(Duration::from_secs(number.saturating_mul(unit)))
}
