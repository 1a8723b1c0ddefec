//! Default connection settings, which `ipam-cni install` saves on the host.
//!
//! They apply to networks without `endpoints`, such as a `NetworkAttachmentDefinition` that was written for
//! whereabouts.

use std::fs;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};

use super::fields::JsonFieldReader;
use super::{CniConfig, ConnectionConfig, DEFAULT_STATE_DIR};
use crate::failure::CniError;

/// The keys of `ipam` that `ipam-cni install` records.
pub(crate) const INSTALLED_DEFAULT_KEYS: &[&str] = &["endpoints", "tenant", "tokenFile", "caFile"];

pub(crate) fn defaults_file_path(state_dir: &Path) -> PathBuf {
    state_dir.join("defaults.json")
}

/// The settings that a network without endpoints gets, if any are installed.
pub(crate) fn installed_connection(state_dir: &Path) -> Option<ConnectionConfig> {
    let config = json!({"name": "installed", "ipam": {"stateDir": state_dir.to_str()?}});
    let mut config = CniConfig::parse(config.to_string().as_bytes()).ok()?;
    config.parse_connection_config().ok()
}

impl ConnectionConfig {
    /// Returns a network's saved connection settings, in which the values that came from the installed defaults are
    /// replaced by the current defaults.
    pub(crate) fn updated(mut self, installed: Option<&Self>) -> Self {
        let Some(installed) = installed.cloned() else {
            return self;
        };
        // If the saved settings do not say which keys came from the defaults, go by the credentials: a network with the
        // installed credentials also uses the installed endpoints.
        let has_installed_credentials = self.token_file.is_some()
            && (&self.token_file, &self.ca_file) == (&installed.token_file, &installed.ca_file);
        let follows = |key: &str| match &self.installed_keys {
            Some(keys) => keys.iter().any(|one| one == key),
            None => has_installed_credentials && key == "endpoints",
        };
        if follows("endpoints") {
            self.endpoints = installed.endpoints;
        }
        if follows("tenant") {
            self.tenant = installed.tenant;
        }
        if follows("tokenFile") {
            self.token_file = installed.token_file;
        }
        if follows("caFile") {
            self.ca_file = installed.ca_file;
        }
        self
    }
}

/// Adds the installed defaults to the `ipam` section, and returns the keys that the network leaves to the defaults.
///
/// A network with its own endpoints gets no defaults: the token must not be sent to another server.
pub(super) fn merge_installed_defaults(
    ipam: &mut JsonFieldReader,
) -> Result<Vec<String>, CniError> {
    if ipam.has_nonempty_value("endpoints") {
        return Ok(Vec::new());
    }
    let state_dir: Option<PathBuf> = ipam.clone().take("stateDir")?;
    let path = defaults_file_path(&state_dir.unwrap_or_else(|| DEFAULT_STATE_DIR.into()));
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        read => read.map_err(|error| CniError::from_file_error(&path, &error))?,
    };
    let defaults: Map<String, Value> = serde_json::from_slice(&bytes).map_err(|error| {
        CniError::invalid_config(format!("{} is not a JSON object: {error}", path.display()))
    })?;
    let keys = INSTALLED_DEFAULT_KEYS.iter().map(ToString::to_string);
    let keys = keys.filter(|key| !ipam.has_nonempty_value(key)).collect();
    for (key, value) in defaults {
        ipam.merge_default(key, value);
    }
    Ok(keys)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::config::{CniConfig, ConnectionConfig};
    use crate::failure::{CniError, CniErrorCode};

    const SAMPLE_DEFAULTS_JSON: &str = r#"{"endpoints": ["https://installed"], "tenant": "acme", "tokenFile": "/token", "caFile": "/ca"}"#;

    /// The server settings of a network, if the defaults file has this content.
    fn parse_connection_with_defaults(
        file: Option<&str>,
        mut ipam: serde_json::Value,
    ) -> Result<ConnectionConfig, CniError> {
        let state_dir = tempfile::tempdir().unwrap();
        if let Some(text) = file {
            std::fs::write(super::defaults_file_path(state_dir.path()), text).unwrap();
        }
        ipam["stateDir"] = json!(state_dir.path());
        let config = json!({ "name": "net", "ipam": ipam }).to_string();
        CniConfig::parse(config.as_bytes())?.parse_connection_config()
    }

    #[test]
    fn network_without_endpoints_gets_installed_defaults() {
        for endpoints in [json!(null), json!([]), json!("")] {
            let ipam = json!({ "endpoints": endpoints, "tenant": "own", "caFile": "" });
            let server = parse_connection_with_defaults(Some(SAMPLE_DEFAULTS_JSON), ipam).unwrap();
            assert_eq!(server.endpoints, ["https://installed"]);
            assert_eq!(server.tenant, "own");
            assert_eq!(server.token_file, Some("/token".into()));
            assert_eq!(server.ca_file, Some("/ca".into()));
        }
    }

    #[test]
    fn the_installed_token_is_not_sent_to_other_endpoints() {
        let server = parse_connection_with_defaults(
            Some(SAMPLE_DEFAULTS_JSON),
            json!({ "endpoints": ["https://other"] }),
        )
        .unwrap();
        assert_eq!(server.endpoints, ["https://other"]);
        assert_eq!(server.tenant, "default");
        assert_eq!((server.token_file, server.ca_file), (None, None));
    }

    #[test]
    fn saved_settings_follow_a_new_installation_except_in_their_own_keys() {
        let parse =
            |ipam| parse_connection_with_defaults(Some(SAMPLE_DEFAULTS_JSON), ipam).unwrap();
        let installed = parse(
            json!({"endpoints": ["new"], "tenant": "new", "tokenFile": "/token", "caFile": "/ca"}),
        );
        let own =
            json!({"endpoints": ["own"], "tenant": "own", "tokenFile": "/token", "caFile": "/ca"});
        let of_0_4_0 = |saved| serde_json::from_value::<ConnectionConfig>(saved).unwrap();
        for (saved, expected) in [
            (parse(json!({})), ("new", "new")),
            (parse(json!({"tenant": "own"})), ("new", "own")),
            (parse(own.clone()), ("own", "own")),
            (of_0_4_0(own), ("new", "own")),
            (
                of_0_4_0(json!({"endpoints": ["own"], "tenant": "own"})),
                ("own", "own"),
            ),
        ] {
            let now = saved.updated(Some(&installed));
            assert_eq!((&*now.endpoints[0], &*now.tenant), expected);
        }
    }

    #[test]
    fn a_missing_or_corrupt_file_is_reported() {
        for (file, expected) in [
            (None, "ipam.endpoints is missing"),
            (Some("[1]"), "defaults.json is not a JSON object"),
        ] {
            let failure = parse_connection_with_defaults(file, json!({})).unwrap_err();
            assert_eq!(failure.code, CniErrorCode::Config);
            assert!(failure.message.contains(expected), "{failure}");
        }
    }
}
