//! Maps configured ranges to the pools that they need: the subnet, the address space (`network_name`) and the per-host
//! slices (`node_slice_size`).

use api::scalar::Cidr;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix, address_number, blocks_of};
use serde::{Deserialize, Serialize};

use super::fields::JsonFieldReader;
use super::range::SubnetRange;
use crate::failure::CniError;

/// The space of networks that have `enable_overlapping_ranges: true` and no `network_name`.
const DEFAULT_SHARED_SPACE: &str = "cni";
/// The longest `network_name` that is used as it is in a space's name; a longer one is hashed. The limit leaves room
/// for the subnet in a pool's name.
const NETWORK_NAME_BYTES_MAX: usize = 200;

/// whereabouts' keys that decide which pools the ranges use.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct WhereaboutsPoolSettings {
    /// The space that the network shares with others.
    pub(crate) shared_space: Option<String>,
    /// The prefix length of each host's slice.
    pub(crate) slice: Option<u8>,
}

/// The settings needed to find or create a subnet's pool. Attachment records store them for recovery.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SubnetPoolSpec {
    pub(crate) cidr: Cidr,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) gateway: Option<Address>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) shared_space: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) slice: Option<u8>,
    /// The parts of the subnet, each of one or more whole slices, in which the configured ranges allow no address. The
    /// pool excludes them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) unused: Vec<Cidr>,
    /// The subnet's position in its range set, which sets the pool's priority.
    #[serde(default)]
    pub(crate) position: u16,
}

impl SubnetPoolSpec {
    /// Returns the settings for a pool in the network's own space, without per-host slices.
    pub(crate) fn in_own_space(cidr: Prefix, gateway: Option<Address>) -> Self {
        Self {
            cidr: Cidr(cidr),
            gateway: gateway.filter(|gateway| cidr.contains_address(*gateway)),
            shared_space: None,
            slice: None,
            unused: Vec::new(),
            position: 0,
        }
    }
}

impl WhereaboutsPoolSettings {
    pub(super) fn from_ipam_section(ipam: &mut JsonFieldReader) -> Result<Self, CniError> {
        let name: Option<String> = ipam.take("network_name")?;
        let checks_overlaps = ipam.take("enable_overlapping_ranges")? == Some(true);
        let shared_space = match name {
            Some(name) if name.len() > NETWORK_NAME_BYTES_MAX || Name::new(&name).is_err() => {
                Some(format!(
                    "{DEFAULT_SHARED_SPACE}.{}",
                    crate::identity::truncated_sha256_hex(&name)
                ))
            }
            Some(name) => Some(format!("{DEFAULT_SHARED_SPACE}.{name}")),
            None => checks_overlaps.then(|| DEFAULT_SHARED_SPACE.to_owned()),
        };
        let size: Option<serde_json::Value> = ipam.take("node_slice_size")?;
        let slice = size.map(|size| {
            let text = size.as_str().map_or_else(|| size.to_string(), Into::into);
            let length = text.trim_start_matches('/').parse::<u8>().ok();
            length.filter(|length| *length <= 128).ok_or_else(|| {
                CniError::invalid_config(format!(
                    "ipam.node_slice_size is {size}, not a prefix length such as \"/26\""
                ))
            })
        });
        Ok(Self {
            shared_space,
            slice: slice.transpose()?,
        })
    }

    /// The subnets of a range set, in its order.
    pub(crate) fn subnet_pool_specs(&self, set: &[SubnetRange]) -> Vec<SubnetPoolSpec> {
        let mut subnets: Vec<SubnetPoolSpec> = Vec::new();
        for range in set {
            let cidr = range.subnet;
            if subnets.iter().any(|known| known.cidr.0 == cidr) {
                continue;
            }
            let slice = self.slice_prefix_length(cidr);
            subnets.push(SubnetPoolSpec {
                shared_space: self.shared_space.clone(),
                slice,
                unused: slice
                    .map_or_else(Vec::new, |slice| slices_outside_ranges(set, cidr, slice)),
                position: u16::try_from(subnets.len()).unwrap_or(u16::MAX),
                ..SubnetPoolSpec::in_own_space(cidr, range.gateway)
            });
        }
        subnets
    }

    /// Returns the prefix length of `node_slice_size`, or `None` if it is unset or the subnet cannot be divided into
    /// slices of that length.
    pub(crate) fn slice_prefix_length(&self, subnet: Prefix) -> Option<u8> {
        let lengths = subnet.length()..=subnet.family().bits();
        self.slice.filter(|slice| lengths.contains(slice))
    }
}

/// Whether the plugin uses a space of this name for ranges.
pub(crate) fn is_range_pool_space(space: &str) -> bool {
    let rest = space.strip_prefix(DEFAULT_SHARED_SPACE);
    rest.is_some_and(|rest| rest.is_empty() || rest.starts_with(['.', '-']))
}

fn slices_outside_ranges(set: &[SubnetRange], subnet: Prefix, slice: u8) -> Vec<Cidr> {
    let ranges = set.iter().filter(|range| range.subnet == subnet);
    let mut parts: Vec<(u128, u128)> = ranges
        .flat_map(SubnetRange::allocatable_intervals)
        .collect();
    parts.sort_unstable();
    let mut next = Some(address_number(subnet.first()));
    let mut gaps = Vec::new();
    for (first, last) in parts {
        gaps.extend(next.zip(first.checked_sub(1)));
        next = last.checked_add(1);
    }
    gaps.extend(next.map(|next| (next, address_number(subnet.last()))));
    gaps.into_iter()
        .flat_map(|(first, last)| blocks_of(subnet.family(), first, last))
        .filter(|block| block.length() <= slice)
        .map(Cidr)
        .collect()
}
