//! Default connection settings, which `ipam-cni install` saves on the host.
//!
//! They apply to networks without `endpoints`, such as a `NetworkAttachmentDefinition` that was written for
//! whereabouts.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use super::STATE_DIR;
use super::fields::Fields;
use crate::failure::Failure;

/// The keys of `ipam` that `ipam-cni install` records.
pub(crate) const KEYS: &[&str] = &["endpoints", "tenant", "tokenFile", "caFile"];

pub(crate) fn file(state_dir: &Path) -> PathBuf {
    state_dir.join("defaults.json")
}

/// A network with its own endpoints gets no defaults: the token must not be sent to another server.
pub(super) fn merge(ipam: &mut Fields) -> Result<(), Failure> {
    if ipam.has("endpoints") {
        return Ok(());
    }
    let state_dir: Option<PathBuf> = ipam.clone().take("stateDir")?;
    let path = file(&state_dir.unwrap_or_else(|| STATE_DIR.into()));
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        read => read.map_err(|error| Failure::file(&path, &error))?,
    };
    let defaults: Map<String, Value> = serde_json::from_slice(&bytes).map_err(|error| {
        Failure::config(format!("{} is not a JSON object: {error}", path.display()))
    })?;
    for (key, value) in defaults {
        ipam.default_to(key, value);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::config::{Config, ServerConfig};
    use crate::failure::{Code, Failure};

    const INSTALLED: &str = r#"{"endpoints": ["https://installed"], "tenant": "acme", "tokenFile": "/token", "caFile": "/ca"}"#;

    /// The server settings of a network, if the defaults file has this content.
    fn server(file: Option<&str>, mut ipam: serde_json::Value) -> Result<ServerConfig, Failure> {
        let state_dir = tempfile::tempdir().unwrap();
        if let Some(text) = file {
            std::fs::write(super::file(state_dir.path()), text).unwrap();
        }
        ipam["stateDir"] = json!(state_dir.path());
        let config = json!({ "name": "net", "ipam": ipam }).to_string();
        Config::parse(config.as_bytes())?.server()
    }

    #[test]
    fn a_network_without_endpoints_gets_the_keys_that_it_lacks() {
        for endpoints in [json!(null), json!([]), json!("")] {
            let ipam = json!({ "endpoints": endpoints, "tenant": "own", "caFile": "" });
            let server = server(Some(INSTALLED), ipam).unwrap();
            assert_eq!(server.endpoints, ["https://installed"]);
            assert_eq!(server.tenant, "own");
            assert_eq!(server.token_file, Some("/token".into()));
            assert_eq!(server.ca_file, Some("/ca".into()));
        }
    }

    #[test]
    fn the_installed_token_is_not_sent_to_other_endpoints() {
        let server = server(Some(INSTALLED), json!({ "endpoints": ["https://other"] })).unwrap();
        assert_eq!(server.endpoints, ["https://other"]);
        assert_eq!(server.tenant, "default");
        assert_eq!((server.token_file, server.ca_file), (None, None));
    }

    #[test]
    fn a_missing_or_corrupt_file_is_reported() {
        for (file, expected) in [
            (None, "ipam.endpoints is missing"),
            (Some("[1]"), "defaults.json is not a JSON object"),
        ] {
            let failure = server(file, json!({})).unwrap_err();
            assert_eq!(failure.code, Code::Config);
            assert!(failure.message.contains(expected), "{failure}");
        }
    }
}
