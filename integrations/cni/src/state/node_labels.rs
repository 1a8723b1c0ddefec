//! Reads the host's labels from `node.json`, which `ipam-kube agent` or an operator writes. Only ADD reads the file.

use std::collections::BTreeMap;
use std::fs;
use std::io::ErrorKind;
use std::path::Path;

use api::fields::Labels;
use serde::Deserialize;

use super::host_id::boot_id;
use crate::config::without_bom;
use crate::failure::{CniError, CniErrorCode};

/// The name of the file in the state directory.
pub(crate) const NODE_LABELS_FILE_NAME: &str = "node.json";

/// The hint for a missing or outdated file.
const WRITER_HINT: &str = "On Kubernetes, `ipam-kube agent` writes the file while the host's Node exists (Helm value \
                           secondaryNetworks.nodeLabels). On other hosts, write it yourself, in UTF-8: {\"labels\": {\"KEY\": \"VALUE\"}}";

/// The content of `node.json`.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct NodeLabelsFile {
    /// The ID of the boot during which the labels were read. They are valid only for that boot, because a host that was
    /// switched off may have moved to another rack. `None` in a file that an operator wrote, which stays valid.
    boot_id: Option<String>,
    labels: Labels,
}

/// The host's value for each of the `keys`. Fails with [`CniErrorCode::TryAgain`] while any value is unknown.
pub(crate) fn read_node_labels(
    state_dir: &Path,
    keys: &[String],
) -> Result<BTreeMap<String, String>, CniError> {
    let path = state_dir.join(NODE_LABELS_FILE_NAME);
    let unknown = |cause: &str| {
        let message = format!(
            "ipam.nodeLabels needs this host's labels, but {} {cause}",
            path.display()
        );
        CniError::new(CniErrorCode::TryAgain, message).with_details(WRITER_HINT)
    };
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Err(unknown("does not exist")),
        read => read.map_err(|error| CniError::from_file_error(&path, &error))?,
    };
    let file: NodeLabelsFile = serde_json::from_slice(without_bom(&bytes)).map_err(|error| {
        CniError::invalid_config(format!("{} is invalid: {error}", path.display()))
            .with_details(WRITER_HINT)
    })?;
    if file.boot_id.is_some_and(|written| written != boot_id()) {
        return Err(unknown("is from an earlier boot"));
    }
    let labels = keys.iter().map(|key| match file.labels.0.get(key) {
        Some(value) => Ok((key.clone(), value.clone())),
        None => Err(CniError::new(
            CniErrorCode::TryAgain,
            format!("this host has no label {key}, which ipam.nodeLabels lists"),
        )
        .with_details(format!(
            "Run `kubectl label node NODE {key}=VALUE`. Without Kubernetes, add the label to {}",
            path.display()
        ))),
    });
    labels.collect()
}
