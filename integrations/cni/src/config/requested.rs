//! Parses requests for specific addresses: `runtimeConfig.ips`, `args.cni.ips`, and `IP=` in `CNI_ARGS`.

use std::collections::BTreeMap;

use ipam_types::prefix::Address;
use serde::Deserialize;

use super::fields::JsonFieldReader;
use super::host_local::parse_address;
use crate::failure::{CniError, CniErrorCode};

/// Parses the addresses that the pod requests. `IP=` in `CNI_ARGS` is used only if `runtimeConfig.ips` and
/// `args.cni.ips` are both empty.
pub(super) fn parse_requested_addresses(
    runtime: &mut JsonFieldReader,
    whole: &mut JsonFieldReader,
    args: &BTreeMap<&str, &str>,
) -> Result<Vec<Address>, CniError> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct NetworkConfigArgs {
        cni: CniArgs,
    }
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct CniArgs {
        ips: Vec<String>,
    }
    let stated: NetworkConfigArgs = whole.take("args")?.unwrap_or_default();
    let mut texts = stated.cni.ips;
    texts.extend(runtime.take::<Vec<String>>("ips")?.unwrap_or_default());
    texts.retain(|text| !text.is_empty());
    if texts.is_empty() {
        let by_args = args.get("IP").copied().unwrap_or_default();
        let by_args = by_args.split(',').filter(|text| !text.is_empty());
        texts = by_args.map(str::to_owned).collect();
    }
    let mut requested = Vec::new();
    for text in texts {
        // A prefix length is allowed, and ignored.
        let alone = text
            .split_once('/')
            .map_or(text.as_str(), |(alone, _)| alone);
        let address = parse_address("requested address", alone)
            .map_err(|problem| CniError::new(CniErrorCode::Config, problem))?;
        if !requested.contains(&address) {
            requested.push(address);
        }
    }
    Ok(requested)
}
