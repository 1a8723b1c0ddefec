//! Reads the CNI result caches of the container runtime and of Multus, in which libcni keeps one file per attachment.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use ipam_types::prefix::Address;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::call::Attachment;
use crate::config::CniConfig;
use crate::config::addresses::AddressOrigin;

/// An attachment that the runtime has added and not deleted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct CachedAttachment {
    pub(super) network: String,
    pub(super) attachment: Attachment,
    /// The path of the attachment's network namespace.
    pub(super) namespace: String,
    pub(super) file: PathBuf,
    /// The whole cache file, parsed as JSON.
    document: Value,
}

impl CachedAttachment {
    /// Returns the key-value pairs of the `CNI_ARGS` with which the attachment was added.
    pub(super) fn args(&self) -> BTreeMap<&str, &str> {
        let pairs = self.document["cniArgs"].as_array().into_iter().flatten();
        pairs
            .filter_map(|pair| pair[0].as_str().zip(pair[1].as_str()))
            .collect()
    }

    /// Returns the addresses in the cached CNI result, in the order in which their claims are numbered. If another
    /// plugin assigned the addresses, they are sorted by family and value, because an import numbers the claims that
    /// way.
    pub(super) fn addresses(&self) -> Vec<String> {
        let result = &self.document["result"];
        let ips = result["ips"].as_array().into_iter().flatten();
        let ips = ips
            .map(|ip| &ip["address"])
            .chain([&result["ip4"]["ip"], &result["ip6"]["ip"]]);
        let mut addresses: Vec<String> = ips.filter_map(|ip| ip.as_str().map(Into::into)).collect();
        if self.config().is_none() {
            addresses.sort_by_key(|text| text.split('/').next()?.parse::<Address>().ok());
        }
        addresses
    }

    /// The gateway that the result has for an address.
    pub(super) fn gateway(&self, address: Address) -> Option<Address> {
        let parse = |value: &Value| value.as_str()?.split('/').next()?.parse().ok();
        let mut ips = self.document["result"]["ips"].as_array()?.iter();
        parse(&ips.find(|ip| parse(&ip["address"]) == Some(address))?["gateway"])
    }

    /// Returns the pool or range from which the attachment's address at `index` came, according to the configuration
    /// with which the attachment was added.
    pub(super) fn origin(&self, index: usize, address: Address) -> Option<AddressOrigin> {
        let addresses = self
            .config()?
            .parse_addresses_for_add(&BTreeMap::new())
            .ok()?;
        addresses.origin(index, address)
    }

    /// Whether the attachment was added with this `ipam.type`.
    pub(super) fn has_ipam_type(&self, name: &str) -> bool {
        let list = self.config_text().unwrap_or_default();
        let list: Value = serde_json::from_slice(&list).unwrap_or_default();
        let plugins = list["plugins"].as_array().into_iter().flatten();
        plugins
            .chain([&list])
            .any(|one| one["ipam"]["type"] == name)
    }

    fn config_text(&self) -> Option<Vec<u8>> {
        STANDARD.decode(self.document["config"].as_str()?).ok()
    }

    fn config(&self) -> Option<CniConfig> {
        let list = self.config_text()?;
        let runtime = json!({ "ipRanges": self.document["capabilityArgs"]["ipRanges"] });
        CniConfig::from_conf_or_conflist(&list, runtime).ok()
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct CniCacheFile {
    container_id: String,
    if_name: String,
    network_name: String,
    /// The path of the network namespace. Empty for older runtimes, which omit the field.
    #[serde(default)]
    netns: String,
    #[serde(default)]
    result: CachedResult,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct CachedResult {
    interfaces: Vec<CachedInterface>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct CachedInterface {
    sandbox: String,
}

/// Reads all cache files in `dirs`, and skips the files that cannot be parsed.
pub(super) fn read_cached_attachments(dirs: &[PathBuf]) -> Vec<CachedAttachment> {
    let listed = dirs.iter().flat_map(fs::read_dir).flatten().flatten();
    listed
        .filter_map(|entry| parse_cached_attachment(entry.path(), &fs::read(entry.path()).ok()?))
        .collect()
}

fn parse_cached_attachment(file: PathBuf, text: &[u8]) -> Option<CachedAttachment> {
    let document: CniCacheFile = serde_json::from_slice(text).ok()?;
    let mut namespaces = document.result.interfaces.into_iter();
    let namespace = if document.netns.is_empty() {
        namespaces
            .find(|interface| !interface.sandbox.is_empty())?
            .sandbox
    } else {
        document.netns
    };
    Some(CachedAttachment {
        network: document.network_name,
        attachment: Attachment {
            container: document.container_id,
            interface: document.if_name,
        },
        namespace,
        file,
        document: serde_json::from_slice(text).ok()?,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cached_namespace_is_read_from_netns_field_or_cni_result() {
        let namespace_of = |rest: &str| {
            let text = format!(
                r#"{{"kind":"cniCacheV1","containerId":"c","ifName":"eth0","networkName":"n","config":"e30=",{rest}}}"#
            );
            parse_cached_attachment(PathBuf::new(), text.as_bytes()).map(|cached| cached.namespace)
        };
        let result =
            r#""result":{"interfaces":[{"name":"cni0"},{"name":"eth0","sandbox":"/run/netns/b"}]}"#;
        assert_eq!(namespace_of(result).as_deref(), Some("/run/netns/b"));
        assert_eq!(
            namespace_of(&format!(r#""netns":"/run/netns/a",{result}"#)).as_deref(),
            Some("/run/netns/a")
        );
        assert_eq!(namespace_of(r#""result":{}"#), None);
        assert_eq!(parse_cached_attachment(PathBuf::new(), b"{"), None);
    }
}
