//! The command line.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, Parser, Subcommand};

use crate::config::STATE_DIR;

/// The CNI plugin of ipamd: a container runtime calls it for each pod, as `ipam.type` of a network configuration says.
#[derive(Debug, Parser)]
#[command(name = "ipam-cni", version)]
pub(crate) struct Arguments {
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
}

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Frees what pods left behind when this machine lost power, and delivers what could not be given back while no node
    /// answered. After a restore it recovers the addresses of running pods. It runs until it is stopped.
    Agent(Agent),
    /// Copies this program, a network configuration, the token and the authority to where the runtime finds them.
    Install(Install),
    /// Applies `network_name` and `node_slice_size` to a network that has pools already. Running pods keep their addresses.
    /// Run it once for each network, after all hosts have this version.
    Migrate(Migrate),
}

/// Where things are, for both.
#[derive(Debug, Args)]
pub(crate) struct Paths {
    /// Where the plugin keeps its files, on the machine.
    #[arg(long, value_name = "DIR", default_value = STATE_DIR)]
    pub(crate) state_dir: PathBuf,
    /// A token, to be copied to DIR/token, where the plugin reads it; the agent looks for a newer one each time.
    #[arg(long, value_name = "FILE")]
    pub(crate) token: Option<PathBuf>,
    /// Certificates of the authority that signed the nodes' certificates, to be copied to DIR/ca.crt.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct Agent {
    #[command(flatten)]
    pub(crate) paths: Paths,
    /// How often it looks, such as 60s.
    #[arg(long, value_name = "TIME", default_value = "60s", value_parser = seconds)]
    pub(crate) every: Duration,
    /// How long a pod has to be gone before its address is freed.
    #[arg(long, value_name = "TIME", default_value = "120s", value_parser = seconds)]
    pub(crate) grace: Duration,
    /// Where the runtime remembers its pods' networks.
    #[arg(long, value_name = "DIR", default_value = "/var/lib/cni/results")]
    pub(crate) results_dir: PathBuf,
}

#[derive(Debug, Args)]
pub(crate) struct Install {
    #[command(flatten)]
    pub(crate) paths: Paths,
    /// Where the runtime looks for plugins.
    #[arg(long, value_name = "DIR", default_value = "/opt/cni/bin")]
    pub(crate) bin_dir: PathBuf,
    /// Where the runtime looks for network configurations.
    #[arg(long, value_name = "DIR", default_value = "/etc/cni/net.d")]
    pub(crate) conf_dir: PathBuf,
    /// A network configuration to install, which becomes the file of that name in --conf-dir.
    #[arg(long, value_name = "FILE", conflicts_with = "into")]
    pub(crate) conflist: Option<PathBuf>,
    /// The name of a configuration that is in --conf-dir already: its `ipam` sections come to use this plugin. What they say
    /// of ranges, routes and gateways stays. The file as it was is kept beside it.
    #[arg(long, value_name = "NAME")]
    pub(crate) into: Option<String>,
    /// Where ipamd listens: several, divided by commas, or the switch repeated.
    #[arg(
        long = "endpoint",
        value_name = "URL",
        env = "IPAM_CNI_ENDPOINTS",
        value_delimiter = ','
    )]
    pub(crate) endpoints: Vec<String>,
    /// The tenant whose pools give the addresses.
    #[arg(long, value_name = "NAME", env = "IPAM_CNI_TENANT")]
    pub(crate) tenant: Option<String>,
    /// This machine's name in the cluster, if it is neither its host name nor in the token.
    #[arg(long, value_name = "NAME", env = "IPAM_CNI_NODE_NAME")]
    pub(crate) node_name: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct Migrate {
    /// The network's configuration or configuration list.
    pub(crate) file: PathBuf,
    /// A file with a token that has the role operator; the configuration's tokenFile if absent.
    #[arg(long, value_name = "FILE")]
    pub(crate) token: Option<PathBuf>,
    /// The CA certificates of the nodes; the configuration's caFile if absent.
    #[arg(long, value_name = "FILE")]
    pub(crate) ca: Option<PathBuf>,
    /// Where ipamd listens; the configuration's endpoints if absent.
    #[arg(long = "endpoint", value_name = "URL", value_delimiter = ',')]
    pub(crate) endpoints: Vec<String>,
}

/// `90s`, `2m` or a number of seconds.
fn seconds(text: &str) -> Result<Duration, String> {
    let (number, unit) = match text.strip_suffix('m') {
        Some(minutes) => (minutes, 60),
        None => (text.strip_suffix('s').unwrap_or(text), 1),
    };
    let number: u64 = number
        .parse()
        .map_err(|_| "a time is written like 60s or 2m".to_owned())?;
    Ok(Duration::from_secs(number.saturating_mul(unit)))
}
