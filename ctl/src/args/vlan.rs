//! The VLAN flags of `pool create` and `pool edit`.

use api::vlan::VlanRequest;
use clap::Args;
use serde_json::{Map, Value, json};

use super::edit::{insert_if_some, parse_text_or_none};

/// The VLAN flags of `pool create`.
#[derive(Debug, Args)]
pub(crate) struct VlanFlags {
    /// VLAN: an ID from 1 to 4094, next for the domain's lowest free ID, or same-as:POOL to share one
    #[arg(long, value_name = "VLAN")]
    pub(crate) vlan: Option<VlanRequest>,
    /// Layer 2 domain in which VLAN IDs are unique [default: the parent's]
    #[arg(long = "vlan-domain", id = "vlan_domain", value_name = "NAME")]
    pub(crate) domain: Option<String>,
    /// IDs from which --vlan next chooses, such as 100-199; may be repeated [default: the parent's, else all]
    #[arg(long = "vlan-range", value_delimiter = ',', value_name = "IDS")]
    pub(crate) ranges: Vec<String>,
}

/// The VLAN flags of `pool edit`.
#[derive(Debug, Args)]
pub(crate) struct VlanEditFlags {
    /// VLAN: an ID from 1 to 4094, next (unless it has one) or same-as:POOL; none also removes the label and parameter vlan
    #[arg(long, value_parser = parse_optional_vlan, value_name = "VLAN|none")]
    vlan: Option<OptionalVlan>,
    /// Layer 2 domain in which VLAN IDs are unique; none: the parent's. Lists the domain's duplicate and invalid VLANs
    #[arg(long = "vlan-domain", id = "vlan_domain", value_name = "NAME|none")]
    domain: Option<String>,
    /// IDs from which --vlan next chooses, such as 100-199; may be repeated; replaces the current list
    #[arg(long = "vlan-range", value_delimiter = ',', value_name = "IDS")]
    ranges: Vec<String>,
    /// Remove the pool's own VLAN ranges, so that it inherits the parent's
    #[arg(long, conflicts_with = "ranges")]
    no_vlan_ranges: bool,
}

#[derive(Debug, Clone)]
struct OptionalVlan(Option<VlanRequest>);

impl VlanEditFlags {
    pub(super) fn add_to_patch(&self, patch: &mut Map<String, Value>) {
        insert_if_some(patch, "vlan", self.vlan.as_ref().map(|it| &it.0));
        let domain = self.domain.as_deref().map(parse_text_or_none);
        insert_if_some(patch, "vlanDomain", domain);
        if self.no_vlan_ranges || !self.ranges.is_empty() {
            patch.insert("vlanRanges".to_owned(), json!(self.ranges));
        }
    }
}

fn parse_optional_vlan(text: &str) -> Result<OptionalVlan, String> {
    let request = parse_text_or_none(text)
        .map(str::parse::<VlanRequest>)
        .transpose();
    request
        .map(OptionalVlan)
        .map_err(|reason| format!("{reason}; none is also allowed"))
}
