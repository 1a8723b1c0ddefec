//! whereabouts' `configuration_path`: a JSON file with defaults for the keys that the `ipam` section leaves out.

use std::fs;
use std::io::ErrorKind;
use std::path::PathBuf;

use serde_json::{Map, Value};

use super::fields::JsonFieldReader;
use super::whereabouts::IGNORED_WHEREABOUTS_KEYS;
use crate::failure::{CniError, CniErrorCode};

/// Keys that select addresses. The defaults file's values for these keys do not apply to a network that names its
/// pools.
const ADDRESS_SELECTION_KEYS: &[&str] = &[
    "range",
    "ipRanges",
    "network_name",
    "node_slice_size",
    "range_start",
    "range_end",
    "exclude",
    "gateway",
];
const ROUTE_AND_DNS_KEYS: &[&str] = &["routes", "dns"];
/// Keys that are never taken from the `configuration_path` file, as in whereabouts.
const UNMERGED_CONFIG_KEYS: &[&str] = &[
    "type",
    "name",
    "configuration_path",
    "enable_overlapping_ranges",
];

/// Adds the defaults from the `configuration_path` file to `ipam`. As in whereabouts, a missing file is not an error.
pub(super) fn merge_flat_file_defaults(ipam: &mut JsonFieldReader) -> Result<(), CniError> {
    let Some(path) = ipam.take::<PathBuf>("configuration_path")? else {
        return Ok(());
    };
    let shown = format!("ipam.configuration_path {}", path.display());
    let bytes = match fs::read(&path) {
        Err(error) if error.kind() == ErrorKind::NotFound => {
            crate::log_to_stderr(&format!("warning: {shown} does not exist"));
            return Ok(());
        }
        read => read.map_err(|error| CniError::from_file_error(&path, &error))?,
    };
    let defaults: Map<String, Value> =
        serde_json::from_slice(super::without_bom(&bytes)).map_err(|error| {
            CniError::invalid_config(format!("{shown} is not a JSON object: {error}"))
        })?;
    let names_pools = ipam.has_nonempty_value("pools") || ipam.has_nonempty_value("poolSelector");
    for (key, value) in defaults {
        let is_in = |keys: &[&str]| keys.contains(&key.as_str());
        if is_in(ROUTE_AND_DNS_KEYS) || (is_in(ADDRESS_SELECTION_KEYS) && !names_pools) {
            ipam.merge_default(key, value);
        } else if key == "addresses" {
            let message = format!("unsupported field in {shown}: {key}: {value}");
            return Err(CniError::new(CniErrorCode::Field, message));
        } else if !is_in(IGNORED_WHEREABOUTS_KEYS) && !is_in(UNMERGED_CONFIG_KEYS) {
            crate::log_to_stderr(&format!("warning: {key} in {shown} does not apply"));
        }
    }
    Ok(())
}
