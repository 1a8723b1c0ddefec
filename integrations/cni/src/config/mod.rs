//! Parses the network configuration that the container runtime passes on stdin.
//!
//! Parsing has three stages, so that DEL works even if the address settings are invalid: the network's name and CNI
//! version, the connection to ipamd ([`ConnectionConfig`]), and the address settings ([`addresses`]).

pub(crate) mod addresses;
pub(crate) mod defaults;
mod fields;
mod flat_file;
mod host_local;
pub(crate) mod limits;
mod node_labels;
pub(crate) mod range;
mod requested;
pub(crate) mod resolver;
pub(crate) mod subnet;
mod whereabouts;

use std::path::PathBuf;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::call::is_valid_cni_identifier;
use crate::failure::{CniError, CniErrorCode};
use crate::prev_result::PrevResult;
use crate::version::CniVersion;

use self::fields::JsonFieldReader;

/// The default state directory.
pub(crate) const DEFAULT_STATE_DIR: &str = "/var/lib/cni/ipam-cni";
/// The default tenant.
pub(crate) const DEFAULT_TENANT: &str = "default";

/// A network configuration of which only the name and version are parsed so far.
#[derive(Debug, Clone)]
pub(crate) struct CniConfig {
    pub(crate) network: String,
    pub(crate) version: CniVersion,
    top_level: JsonFieldReader,
    ipam: JsonFieldReader,
    installed_keys: Vec<String>,
}

/// How to connect to ipamd, and as which host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ConnectionConfig {
    pub(crate) endpoints: Vec<String>,
    pub(crate) tenant: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) token_file: Option<PathBuf>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) ca_file: Option<PathBuf>,
    /// `nodeName`, if it is configured.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) node_name: Option<String>,
    /// Whether claims are owned by the pod instead of the host, so that a pod keeps its addresses (`ipam.sticky`).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) sticky: bool,
    /// The keys whose values come from the defaults that `ipam-cni install` saves, and so change with those defaults.
    /// `None` in settings saved by 0.4.0, which did not record the keys.
    #[serde(default)]
    pub(crate) installed_keys: Option<Vec<String>>,
}

/// A condition that makes STATUS fail.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum StatusFailureCondition {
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

impl CniConfig {
    /// Parses the network's name and CNI version, and adds the installed defaults to `ipam`. The other keys are parsed
    /// later.
    pub(crate) fn parse(bytes: &[u8]) -> Result<Self, CniError> {
        let top_level: Map<String, Value> = serde_json::from_slice(bytes).map_err(|error| {
            let message =
                format!("the network configuration on stdin is not a JSON object: {error}");
            CniError::new(CniErrorCode::Decoding, message)
        })?;
        let mut top_level = JsonFieldReader::new("", top_level);
        let version: String = top_level.take("cniVersion")?.unwrap_or_default();
        let network: String = top_level.take("name")?.unwrap_or_default();
        if network.is_empty() {
            return Err(CniError::invalid_config("missing network name"));
        }
        if !is_valid_cni_identifier(&network) {
            let message = format!("invalid characters found in network name {network:?}");
            return Err(CniError::invalid_config(message));
        }
        let version = CniVersion::parse(&version)?;
        let mut ipam = top_level.take_object("ipam")?;
        let installed_keys = defaults::merge_installed_defaults(&mut ipam)?;
        Ok(Self {
            network,
            version,
            top_level,
            ipam,
            installed_keys,
        })
    }

    /// Parses a configuration or a configuration list, and returns the configuration of the plugin that uses ipam-cni.
    /// `runtime_config` has the runtime's capability arguments.
    pub(crate) fn from_conf_or_conflist(
        bytes: &[u8],
        runtime_config: Value,
    ) -> Result<Self, CniError> {
        let list: Value = serde_json::from_slice(without_bom(bytes)).map_err(|error| {
            let message = format!("the network configuration is not JSON: {error}");
            CniError::new(CniErrorCode::Decoding, message)
        })?;
        let plugins = list["plugins"].as_array().into_iter().flatten();
        let mut plugins = std::iter::once(&list).chain(plugins);
        let plugin = plugins.find(|plugin| plugin["ipam"]["type"] == "ipam-cni");
        let mut plugin = plugin
            .ok_or_else(|| {
                CniError::invalid_config("the configuration has no ipam.type \"ipam-cni\"")
            })?
            .clone();
        for key in ["name", "cniVersion"] {
            plugin[key] = list[key].clone();
        }
        if plugin["capabilities"]["ipRanges"] == true && runtime_config.is_object() {
            plugin["runtimeConfig"] = runtime_config;
        }
        // Drop `resolvConf`, so that the file is not read. Callers need only the pools, and may not see the host's
        // files.
        plugin["ipam"]["resolvConf"] = Value::Null;
        Self::parse(plugin.to_string().as_bytes())
    }

    /// The state directory.
    pub(crate) fn parse_state_dir(&mut self) -> Result<PathBuf, CniError> {
        let stated: Option<PathBuf> = self.ipam.take("stateDir")?;
        let dir = stated.unwrap_or_else(|| DEFAULT_STATE_DIR.into());
        if dir.is_absolute() {
            return Ok(dir);
        }
        let message = format!("ipam.stateDir is {}, not an absolute path", dir.display());
        Err(CniError::invalid_config(message))
    }

    /// Parses the connection settings.
    pub(crate) fn parse_connection_config(&mut self) -> Result<ConnectionConfig, CniError> {
        let ipam = &mut self.ipam;
        let endpoints: Vec<String> = ipam.take("endpoints")?.unwrap_or_default();
        if endpoints.is_empty() {
            return Err(CniError::invalid_config("ipam.endpoints is missing").with_details(
                "Set it to the URLs of the ipamd nodes, such as [\"http://10.0.0.1:7400\", \"http://10.0.0.2:7400\"]",
            ));
        }
        let sticky: Option<String> = ipam.take("sticky")?;
        if let Some(other) = sticky.as_deref().filter(|sticky| *sticky != "pod") {
            let message = format!("ipam.sticky is {other:?}; the only valid value is \"pod\"");
            return Err(CniError::invalid_config(message));
        }
        Ok(ConnectionConfig {
            endpoints,
            tenant: ipam
                .take("tenant")?
                .unwrap_or_else(|| DEFAULT_TENANT.to_owned()),
            token_file: ipam.take("tokenFile")?,
            ca_file: ipam.take("caFile")?,
            node_name: ipam.take("nodeName")?,
            sticky: sticky.is_some(),
            installed_keys: Some(self.installed_keys.clone()),
        })
    }

    /// The `mtu` of the plugin that creates the interface. That plugin validates the key, so an invalid value counts as absent.
    pub(crate) fn parse_interface_mtu(&mut self) -> Option<u32> {
        self.top_level.take("mtu").ok().flatten()
    }

    /// The conditions that make STATUS fail; all by default.
    pub(crate) fn parse_status_failure_conditions(
        &mut self,
    ) -> Result<Vec<StatusFailureCondition>, CniError> {
        let stated = self.ipam.take("statusFails")?;
        Ok(stated.unwrap_or_else(|| {
            vec![
                StatusFailureCondition::Unreachable,
                StatusFailureCondition::Exhausted,
            ]
        }))
    }

    /// Parses the list of attachments that GC must keep. A missing list is an error, because treating it as empty would
    /// free every address.
    pub(crate) fn parse_valid_attachments(&mut self) -> Result<Vec<ValidAttachment>, CniError> {
        const VALID_ATTACHMENTS_KEY: &str = "cni.dev/valid-attachments";
        // Treat `null` as an empty list, because Go serializes a nil slice as `null`.
        if self.top_level.is_null(VALID_ATTACHMENTS_KEY) {
            return Ok(Vec::new());
        }
        let named = self.top_level.take(VALID_ATTACHMENTS_KEY)?;
        // Also accept `cni.dev/attachments`, the name that earlier versions of libcni used.
        let named = named.or(self.top_level.take("cni.dev/attachments")?);
        named.ok_or_else(|| {
            CniError::invalid_config(format!(
                "{VALID_ATTACHMENTS_KEY} is missing: GC requires it"
            ))
        })
    }

    /// Parses `prevResult`, the result of ADD that the runtime passes to CHECK.
    pub(crate) fn parse_prev_result(&mut self) -> Result<PrevResult, CniError> {
        self.top_level.take("prevResult")?.ok_or_else(|| {
            CniError::invalid_config("prevResult is missing: CHECK requires the result of ADD")
        })
    }
}

/// Removes the byte order mark that some editors put at the start of a file, and that JSON does not allow.
pub(crate) fn without_bom(bytes: &[u8]) -> &[u8] {
    bytes.strip_prefix(b"\xef\xbb\xbf").unwrap_or(bytes)
}
