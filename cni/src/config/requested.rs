//! Parses requests for specific addresses: `runtimeConfig.ips`, `args.cni.ips`, and `IP=` in `CNI_ARGS`.

use std::collections::BTreeMap;

use allocator::prefix::Address;
use serde::Deserialize;

use super::fields::Fields;
use super::host_local::address;
use crate::failure::{Code, Failure};

/// The requested addresses. `IP=` counts only if the other two are empty.
pub(super) fn requested(
    runtime: &mut Fields,
    whole: &mut Fields,
    args: &BTreeMap<&str, &str>,
) -> Result<Vec<Address>, Failure> {
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct Args {
        cni: CniArgs,
    }
    #[derive(Default, Deserialize)]
    #[serde(default)]
    struct CniArgs {
        ips: Vec<String>,
    }
    let stated: Args = whole.take("args")?.unwrap_or_default();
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
        let address = address("requested address", alone)
            .map_err(|problem| Failure::new(Code::Config, problem))?;
        if !requested.contains(&address) {
            requested.push(address);
        }
    }
    Ok(requested)
}
