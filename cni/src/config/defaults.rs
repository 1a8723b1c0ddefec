//! Where ipamd is, for networks that do not say so, such as a `NetworkAttachmentDefinition` written for whereabouts.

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
