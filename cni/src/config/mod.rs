//! Parses the network configuration that the container runtime passes on stdin.
//!
//! Parsing has three stages, so that DEL works even if the address settings are invalid: the network's name and CNI
//! version, the connection to ipamd ([`ServerConfig`]), and the address settings ([`addresses`]).

pub(crate) mod addresses;
pub(crate) mod defaults;
mod fields;
mod flat_file;
mod host_local;
pub(crate) mod limits;
pub(crate) mod range;
mod requested;
pub(crate) mod resolver;
pub(crate) mod subnet;
mod whereabouts;

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::call::is_identifier;
use crate::failure::{Code, Failure};
use crate::version::Version;

use self::fields::Fields;

/// The default state directory.
pub(crate) const STATE_DIR: &str = "/var/lib/cni/ipam-cni";
/// The default tenant.
pub(crate) const TENANT: &str = "default";

/// A network configuration of which only the name and version are parsed so far.
#[derive(Debug, Clone)]
pub(crate) struct Config {
    pub(crate) network: String,
    pub(crate) version: Version,
    whole: Fields,
    ipam: Fields,
}

/// How to connect to ipamd, and as which host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ServerConfig {
    pub(crate) endpoints: Vec<String>,
    pub(crate) tenant: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) token_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ca_file: Option<PathBuf>,
    /// `nodeName`, if it is configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) node_name: Option<String>,
    /// Claims are owned by the pod instead of the host, so that pods keep their addresses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) sticky: bool,
}

/// A condition that makes STATUS fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum StatusFails {
    /// No ipamd node responds.
    Unreachable,
    /// A pool is full.
    Exhausted,
}

/// An entry of `cni.dev/valid-attachments`.
#[derive(Debug, Deserialize)]
pub(crate) struct ValidAttachment {
    #[serde(rename = "containerID")]
    pub(crate) container: String,
    #[serde(rename = "ifname")]
    pub(crate) interface: String,
}

impl Config {
    /// Reads the name and the version.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, Failure> {
        let whole: Map<String, Value> = serde_json::from_slice(bytes).map_err(|error| {
            let message =
                format!("the network configuration on stdin is not a JSON object: {error}");
            Failure::new(Code::Decoding, message)
        })?;
        let mut whole = Fields::new("", whole);
        let version: String = whole.take("cniVersion")?.unwrap_or_default();
        let network: String = whole.take("name")?.unwrap_or_default();
        if network.is_empty() {
            return Err(Failure::config("missing network name"));
        }
        if !is_identifier(&network) {
            let message = format!("invalid characters found in network name {network:?}");
            return Err(Failure::config(message));
        }
        let version = Version::parse(&version)?;
        let mut ipam = whole.object("ipam")?;
        defaults::merge(&mut ipam)?;
        Ok(Self {
            network,
            version,
            whole,
            ipam,
        })
    }

    /// The configuration of the plugin that uses ipam-cni, from a configuration or a configuration list. `runtime_config`
    /// has the runtime's capability arguments.
    pub(crate) fn from_list(bytes: &[u8], runtime_config: Value) -> Result<Self, Failure> {
        let list: Value = serde_json::from_slice(without_bom(bytes)).map_err(|error| {
            let message = format!("the network configuration is not JSON: {error}");
            Failure::new(Code::Decoding, message)
        })?;
        let plugins = list["plugins"].as_array().into_iter().flatten();
        let mut plugins = std::iter::once(&list).chain(plugins);
        let plugin = plugins.find(|plugin| plugin["ipam"]["type"] == "ipam-cni");
        let mut plugin = plugin
            .ok_or_else(|| Failure::config("the configuration has no ipam.type \"ipam-cni\""))?
            .clone();
        for key in ["name", "cniVersion"] {
            plugin[key] = list[key].clone();
        }
        if plugin["capabilities"]["ipRanges"] == true && runtime_config.is_object() {
            plugin["runtimeConfig"] = runtime_config;
        }
        // Callers need the pools only, and may not see the host's files.
        plugin["ipam"]["resolvConf"] = Value::Null;
        Self::parse(plugin.to_string().as_bytes())
    }

    /// The state directory.
    pub(crate) fn state_dir(&mut self) -> Result<PathBuf, Failure> {
        let stated: Option<PathBuf> = self.ipam.take("stateDir")?;
        let dir = stated.unwrap_or_else(|| STATE_DIR.into());
        if dir.is_absolute() {
            return Ok(dir);
        }
        let message = format!("ipam.stateDir is {}, not an absolute path", dir.display());
        Err(Failure::config(message))
    }

    /// Parses the connection settings.
    pub(crate) fn server(&mut self) -> Result<ServerConfig, Failure> {
        let ipam = &mut self.ipam;
        let endpoints: Vec<String> = ipam.take("endpoints")?.unwrap_or_default();
        if endpoints.is_empty() {
            return Err(Failure::config("ipam.endpoints is missing").with(
                "Set it to the URLs of the ipamd nodes, such as [\"http://10.0.0.1:7400\", \"http://10.0.0.2:7400\"]",
            ));
        }
        let sticky: Option<String> = ipam.take("sticky")?;
        if let Some(other) = sticky.as_deref().filter(|sticky| *sticky != "pod") {
            let message = format!("ipam.sticky is {other:?}; the only valid value is \"pod\"");
            return Err(Failure::config(message));
        }
        Ok(ServerConfig {
            endpoints,
            tenant: ipam.take("tenant")?.unwrap_or_else(|| TENANT.to_owned()),
            token_file: ipam.take("tokenFile")?,
            ca_file: ipam.take("caFile")?,
            node_name: ipam.take("nodeName")?,
            sticky: sticky.is_some(),
        })
    }

    /// The conditions that make STATUS fail; all by default.
    pub(crate) fn status_fails(&mut self) -> Result<Vec<StatusFails>, Failure> {
        let stated = self.ipam.take("statusFails")?;
        Ok(stated.unwrap_or_else(|| vec![StatusFails::Unreachable, StatusFails::Exhausted]))
    }

    /// The attachments that GC must keep. A missing list is an error, because an empty one frees everything.
    pub(crate) fn valid_attachments(&mut self) -> Result<Vec<ValidAttachment>, Failure> {
        const KEY: &str = "cni.dev/valid-attachments";
        // Go serializes a nil slice as `null`.
        if self.whole.is_null(KEY) {
            return Ok(Vec::new());
        }
        let named = self.whole.take(KEY)?;
        // libcni's own earlier spelling.
        let named = named.or(self.whole.take("cni.dev/attachments")?);
        named.ok_or_else(|| Failure::config(format!("{KEY} is missing: GC requires it")))
    }

    /// The addresses in `prevResult`, for CHECK.
    pub(crate) fn previous_addresses(&mut self) -> Result<Vec<String>, Failure> {
        #[derive(Deserialize)]
        struct Previous {
            #[serde(default)]
            ips: Vec<Ip>,
        }
        #[derive(Deserialize)]
        struct Ip {
            address: String,
        }
        let previous: Option<Previous> = self.whole.take("prevResult")?;
        let previous = previous.ok_or_else(|| {
            Failure::config("prevResult is missing: CHECK requires the result of ADD")
        })?;
        Ok(previous.ips.into_iter().map(|ip| ip.address).collect())
    }
}

fn without_bom(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes)
}
