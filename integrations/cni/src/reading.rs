//! Exposes the parser of network configurations without a cluster, for fuzzing.

use std::collections::BTreeMap;

use ipam_types::prefix::{Address, Prefix};
use serde_json::Value;

use crate::config::CniConfig;
use crate::config::range::within_field_for_ranges;

/// A range of a configuration.
#[derive(Debug)]
pub struct ConfiguredRange {
    /// The subnet that contains the range.
    pub subnet: Prefix,
    /// The range's exclusions and gateway, each as an inclusive (first, last) pair.
    pub excluded: Vec<(Address, Address)>,
    /// The `within` field of the claims from this range.
    pub within: Vec<String>,
}

/// Runs the parsers of all CNI commands on a configuration or a configuration list. Returns the ranges that an ADD
/// would use, or `None` if an ADD would refuse the configuration. Reads the files that the configuration names.
pub fn ranges(bytes: &[u8]) -> Option<Vec<ConfiguredRange>> {
    let is_list = serde_json::from_slice::<Value>(bytes).is_ok_and(|it| it["plugins"].is_array());
    let mut config = if is_list {
        CniConfig::from_conf_or_conflist(bytes, Value::Null).ok()?
    } else {
        CniConfig::parse(bytes).ok()?
    };
    drop(config.parse_connection_config());
    drop(config.parse_status_failure_conditions());
    drop(config.parse_valid_attachments());
    drop(config.parse_prev_result());
    let addresses = config.parse_addresses_for_add(&BTreeMap::new()).ok()?;
    let mut ranges = Vec::new();
    for set in addresses.range_sets() {
        drop(addresses.layout.subnet_pool_specs(set));
        ranges.extend(set.iter().map(|range| {
            let gateway = range.gateway.map(|it| (it, it));
            ConfiguredRange {
                subnet: range.subnet,
                excluded: range.exclude.iter().copied().chain(gateway).collect(),
                within: within_field_for_ranges(std::slice::from_ref(range)).unwrap_or_default(),
            }
        }));
    }
    Some(ranges)
}
