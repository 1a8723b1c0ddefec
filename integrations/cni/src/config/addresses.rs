//! Parses the address settings of a network: pools, selectors or ranges, requested addresses, routes and DNS.

use std::collections::BTreeMap;
use std::path::PathBuf;

use api::fields::PoolRef;
use api::network_config::{Dns, Route};
use api::pool_selector::PoolSelector;
use ipam_types::prefix::{Address, Family};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::fields::JsonFieldReader;
use super::limits::TopLevelRangeLimits;
use super::range::{SubnetRange, describe_range_set};
use super::subnet::{SubnetPoolSpec, WhereaboutsPoolSettings};
use super::{CniConfig, flat_file, host_local, node_labels, requested, resolver, whereabouts};
use crate::failure::CniError;
use crate::version::CniVersion;

/// Keys of `ipam` that are ignored: the plugin's type and name, and host-local's data directory.
const IGNORED_IPAM_KEYS: &[&str] = &["type", "name", "dataDir"];

/// Keys that other parsing stages read.
const KEYS_PARSED_ELSEWHERE: &[&str] = &[
    "endpoints",
    "tenant",
    "tokenFile",
    "caFile",
    "nodeName",
    "sticky",
    "stateDir",
    "statusFails",
];

/// The sources of an attachment's addresses. Each entry yields one address.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum AddressSources {
    /// Pools by name.
    Pools(Vec<PoolRef>),
    /// This host's blocks in parent pools.
    Blocks(Vec<(PoolRef, NodeBlock)>),
    /// Pools by their labels.
    Selectors(Vec<PoolSelector>),
    /// Range sets, whose pools are created on first use.
    Ranges(Vec<Vec<SubnetRange>>),
}

/// The size and limits of a host's blocks (`nodeBlock`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct NodeBlock {
    pub(crate) prefix_length: u8,
    #[serde(default = "default_blocks_max")]
    pub(crate) blocks_max: u16,
    #[serde(default = "default_keep_empty_block_seconds")]
    pub(crate) keep_empty_seconds: u32,
}

impl NodeBlock {
    /// Returns the settings for blocks of this prefix length, with the default limits.
    pub(crate) fn new(prefix_length: u8) -> Self {
        Self {
            prefix_length,
            blocks_max: default_blocks_max(),
            keep_empty_seconds: default_keep_empty_block_seconds(),
        }
    }

    /// Returns the block settings for whereabouts' `node_slice_size`. As in whereabouts, a host gets one block and
    /// keeps it forever.
    pub(crate) fn whereabouts_slice(prefix_length: u8) -> Self {
        Self {
            prefix_length,
            blocks_max: 1,
            keep_empty_seconds: u32::MAX,
        }
    }
}

/// Where an address came from. After a restore the agent claims it there again.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum AddressOrigin {
    Pool(PoolRef),
    /// This host's blocks of a pool.
    Block(PoolRef, NodeBlock),
    Range(SubnetPoolSpec),
}

fn default_blocks_max() -> u16 {
    20
}

fn default_keep_empty_block_seconds() -> u32 {
    300
}

/// The address settings of a network.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct AddressConfig {
    pub(crate) sources: AddressSources,
    /// The keys of `nodeLabels`. ADD extends each selector by the host's values for them.
    pub(crate) node_label_keys: Vec<String>,
    /// Specific addresses that the pod requested.
    pub(crate) requested: Vec<Address>,
    /// Overrides the routes of the pools.
    pub(crate) routes: Option<Vec<Route>>,
    /// Overrides the DNS settings of the pools.
    pub(crate) dns: Option<Dns>,
    pub(crate) layout: WhereaboutsPoolSettings,
    /// The bounds, exclusions and gateway from the top level of `ipam`. They are applied to named pools; the parsed
    /// ranges already include them.
    pub(crate) limits: TopLevelRangeLimits,
}

impl AddressConfig {
    /// The range sets; none if the configuration names or selects its pools.
    pub(crate) fn range_sets(&self) -> &[Vec<SubnetRange>] {
        match &self.sources {
            AddressSources::Ranges(sets) => sets,
            AddressSources::Pools(_) | AddressSources::Blocks(_) | AddressSources::Selectors(_) => {
                &[]
            }
        }
    }

    /// Makes every selector require these labels too.
    pub(crate) fn extend_selectors(&mut self, labels: &BTreeMap<String, String>) {
        if let AddressSources::Selectors(selectors) = &mut self.sources {
            for selector in selectors {
                selector.match_labels.0.extend(labels.clone());
            }
        }
    }

    /// How many addresses an attachment gets.
    pub(crate) fn addresses_per_attachment(&self) -> usize {
        match &self.sources {
            AddressSources::Pools(pools) => pools.len(),
            AddressSources::Blocks(blocks) => blocks.len(),
            AddressSources::Selectors(selectors) => selectors.len(),
            AddressSources::Ranges(sets) => sets.len(),
        }
    }

    /// Returns the origin of the attachment's address at `index`. Returns `None` if the configuration does not
    /// determine the origin, as with a pool selector.
    pub(crate) fn origin(&self, index: usize, address: Address) -> Option<AddressOrigin> {
        Some(match &self.sources {
            AddressSources::Pools(pools) => AddressOrigin::Pool(pools.get(index)?.clone()),
            AddressSources::Blocks(blocks) => {
                let (pool, block) = blocks.get(index)?;
                AddressOrigin::Block(pool.clone(), *block)
            }
            AddressSources::Selectors(_) => return None,
            AddressSources::Ranges(sets) => {
                let mut subnets = self.layout.subnet_pool_specs(sets.get(index)?).into_iter();
                AddressOrigin::Range(
                    subnets.find(|subnet| subnet.cidr.0.contains_address(address))?,
                )
            }
        })
    }
}

impl CniConfig {
    /// Parses the address settings for an ADD.
    pub(crate) fn parse_addresses_for_add(
        self,
        args: &BTreeMap<&str, &str>,
    ) -> Result<AddressConfig, CniError> {
        let addresses = self.parse_address_config(args)?;
        if addresses.addresses_per_attachment() == 0 {
            return Err(no_ranges_error());
        }
        Ok(addresses)
    }

    /// Parses the address settings for commands other than ADD. Runtimes send no `runtimeConfig` with those commands,
    /// so a network with the capability `ipRanges` may have no range.
    pub(crate) fn parse_addresses_for_non_add(mut self) -> Result<AddressConfig, CniError> {
        let capabilities: Value = self.top_level.take("capabilities")?.unwrap_or_default();
        let addresses = self.parse_address_config(&BTreeMap::new())?;
        if addresses.addresses_per_attachment() == 0 && capabilities["ipRanges"] != true {
            return Err(no_ranges_error());
        }
        Ok(addresses)
    }

    fn parse_address_config(
        mut self,
        args: &BTreeMap<&str, &str>,
    ) -> Result<AddressConfig, CniError> {
        flat_file::merge_flat_file_defaults(&mut self.ipam)?;
        let mut runtime = self.top_level.take_object("runtimeConfig")?;
        let requested =
            requested::parse_requested_addresses(&mut runtime, &mut self.top_level, args)?;
        let mut routes: Option<Vec<Route>> = self.ipam.take("routes")?;
        for route in routes.iter_mut().flatten() {
            route.gw.take_if(|gw| gw.is_empty());
            validate_route(route)?;
        }
        let resolver: Option<PathBuf> = self.ipam.take("resolvConf")?;
        let mut dns: Option<Dns> = self.ipam.take("dns")?;
        if let Some(path) = resolver {
            let stated = dns.take();
            resolver::merge_dns_settings(
                dns.insert(resolver::read_resolv_conf(&path)?),
                stated.as_ref(),
            );
        }
        let layout = WhereaboutsPoolSettings::from_ipam_section(&mut self.ipam)?;
        let (sets, limits) = self.parse_range_sets(&mut runtime)?;
        let selectors: Vec<PoolSelector> = take_one_or_many(&mut self.ipam, "poolSelector")?;
        let node_label_keys =
            node_labels::parse_node_label_keys(&self.top_level, &mut self.ipam, &selectors)?;
        let sources = self.parse_address_sources(selectors, sets)?;
        self.reject_unknown_keys()?;
        let addresses = AddressConfig {
            sources,
            node_label_keys,
            requested,
            routes,
            dns,
            layout,
            limits,
        };
        warn_of_unused_whereabouts_keys(&addresses);
        Ok(addresses)
    }

    /// Rejects the keys that remain after all known ones were read.
    fn reject_unknown_keys(&self) -> Result<(), CniError> {
        let ignored = [
            IGNORED_IPAM_KEYS,
            whereabouts::IGNORED_WHEREABOUTS_KEYS,
            KEYS_PARSED_ELSEWHERE,
        ]
        .concat();
        self.ipam.clone().reject_unread_keys(&ignored)
    }

    fn parse_address_sources(
        &mut self,
        selectors: Vec<PoolSelector>,
        sets: Vec<Vec<SubnetRange>>,
    ) -> Result<AddressSources, CniError> {
        let pools: Vec<PoolRef> = take_one_or_many(&mut self.ipam, "pools")?;
        let blocks: Vec<NodeBlock> = take_one_or_many(&mut self.ipam, "nodeBlock")?;
        let stated = [
            ("pools", !pools.is_empty()),
            ("poolSelector", !selectors.is_empty()),
            ("ranges", !sets.is_empty()),
        ];
        let stated = stated.iter().filter(|(_, stated)| *stated);
        let stated: Vec<&str> = stated.map(|(key, _)| *key).collect();
        match stated.as_slice() {
            [] | [_] => {}
            several => {
                let message = format!("ipam sets {}: use only one of them", several.join(" and "));
                return Err(CniError::invalid_config(message));
            }
        }
        if blocks.is_empty() {
            return Ok(match (pools.is_empty(), selectors.is_empty()) {
                (false, _) => AddressSources::Pools(pools),
                (true, false) => AddressSources::Selectors(selectors),
                (true, true) => AddressSources::Ranges(sets),
            });
        }
        if pools.is_empty() {
            return Err(CniError::invalid_config(
                "ipam.nodeBlock needs ipam.pools, from which the blocks are allocated",
            ));
        }
        if blocks.len() != pools.len() {
            let message = format!(
                "ipam.nodeBlock has {} entries for {} pools: list one per pool, in the same order",
                blocks.len(),
                pools.len()
            );
            return Err(CniError::invalid_config(message));
        }
        Ok(AddressSources::Blocks(
            pools.into_iter().zip(blocks).collect(),
        ))
    }

    /// Parses the range sets, in this order: the sets in `runtimeConfig`, the `subnet` at the top level of `ipam`,
    /// `ipam.ranges`, and whereabouts' ranges.
    fn parse_range_sets(
        &mut self,
        runtime: &mut JsonFieldReader,
    ) -> Result<(Vec<Vec<SubnetRange>>, TopLevelRangeLimits), CniError> {
        let top = host_local::RawRange {
            subnet: self.ipam.take("subnet")?,
            range_start: self.ipam.take("rangeStart")?,
            range_end: self.ipam.take("rangeEnd")?,
            gateway: self.ipam.take("gateway")?,
        };
        let whereabouts_top = whereabouts::RawRange::take(&mut self.ipam)?;
        let limits =
            parse_range_limits(&top, &whereabouts_top).map_err(CniError::invalid_config)?;
        let gateway = top.gateway.clone();
        let mut written: Vec<Vec<host_local::RawRange>> =
            runtime.take("ipRanges")?.unwrap_or_default();
        if top.subnet.is_some() {
            written.push(vec![top]);
        }
        written.extend(self.ipam.take::<Vec<_>>("ranges")?.unwrap_or_default());
        let mut sets = Vec::new();
        for (index, set) in written.iter().enumerate() {
            let ranges = set
                .iter()
                .map(|written| written.to_range_with_gateway(limits.gateway));
            let ranges: Result<Vec<SubnetRange>, String> = ranges.collect();
            let ranges = ranges.and_then(|ranges| check_range_set(&ranges).map(|()| ranges));
            let named =
                |problem| CniError::invalid_config(format!("invalid range set {index}: {problem}"));
            sets.push(ranges.map_err(named)?);
        }
        sets.extend(self.parse_whereabouts_ranges(whereabouts_top, gateway.as_deref())?);
        self.check_range_sets_compatible(&sets)?;
        if !sets.is_empty() {
            limits.warn_unused(&sets.iter().flatten().collect::<Vec<_>>());
        }
        for range in sets.iter_mut().flatten() {
            limits.narrow_range(range);
        }
        Ok((sets, limits))
    }

    fn parse_whereabouts_ranges(
        &mut self,
        top: whereabouts::RawRange,
        gateway: Option<&str>,
    ) -> Result<Vec<Vec<SubnetRange>>, CniError> {
        let entries: Vec<Map<String, Value>> = self.ipam.take("ipRanges")?.unwrap_or_default();
        let mut written = Vec::from_iter((!top.range.is_empty()).then_some(top));
        for entry in entries {
            let entry = JsonFieldReader::new("ipam.ipRanges", entry);
            written.push(whereabouts::RawRange::from_ip_ranges_entry(entry)?);
        }
        let gateway = gateway.filter(|_| !written.is_empty());
        let gateway = gateway.map(|text| host_local::parse_address("gateway", text));
        let gateway = gateway.transpose().map_err(CniError::invalid_config)?;
        let ranges = written.iter().map(|written| {
            let range = written
                .to_subnet_range(gateway)
                .map_err(CniError::invalid_config)?;
            Ok(vec![range])
        });
        ranges.collect()
    }

    fn check_range_sets_compatible(&self, sets: &[Vec<SubnetRange>]) -> Result<(), CniError> {
        for (index, set) in sets.iter().enumerate() {
            for (other_index, other) in sets.iter().enumerate().skip(index + 1) {
                let overlap = set
                    .iter()
                    .any(|range| other.iter().any(|other| range.overlaps(other)));
                if overlap {
                    let message = format!("range set {index} overlaps with {other_index}");
                    return Err(CniError::invalid_config(message));
                }
            }
        }
        let count = |family| {
            let of = |set: &&Vec<SubnetRange>| {
                set.first()
                    .is_some_and(|first| first.subnet.family() == family)
            };
            sets.iter().filter(of).count()
        };
        if self.version < CniVersion::V0_3_0 && count(Family::IPv4).max(count(Family::IPv6)) > 1 {
            let message = format!(
                "CNI version {} does not support more than 1 address per family",
                self.version
            );
            return Err(CniError::invalid_config(message));
        }
        Ok(())
    }
}

fn no_ranges_error() -> CniError {
    CniError::invalid_config("no IP ranges specified")
        .with_details("Set ipam.pools, ipam.poolSelector, ipam.ranges or ipam.range")
}

/// Parses the top-level exclusions, and the top-level bounds and gateway that belong to no `subnet` or `range`.
fn parse_range_limits(
    top: &host_local::RawRange,
    other: &whereabouts::RawRange,
) -> Result<TopLevelRangeLimits, String> {
    let read = |key: &str, text: Option<&str>| {
        let address = text.map(|text| host_local::parse_address(key, text));
        address.transpose()
    };
    let mut limits = TopLevelRangeLimits::default();
    if top.subnet.is_none() {
        limits
            .starts
            .extend(read("rangeStart", top.range_start.as_deref())?);
        limits
            .ends
            .extend(read("rangeEnd", top.range_end.as_deref())?);
        limits.gateway = read("gateway", top.gateway.as_deref())?;
    }
    if other.range.is_empty() {
        limits
            .starts
            .extend(read("range_start", other.range_start.as_deref())?);
        limits
            .ends
            .extend(read("range_end", other.range_end.as_deref())?);
    }
    limits.exclude = other.parse_exclusions()?;
    Ok(limits)
}

fn warn_of_unused_whereabouts_keys(addresses: &AddressConfig) {
    let layout = &addresses.layout;
    if layout.shared_space.is_some()
        && addresses.addresses_per_attachment() > addresses.range_sets().len()
    {
        crate::log_to_stderr(
            "warning: network_name and enable_overlapping_ranges apply only to ranges. This network shares addresses with the \
             networks that use the same pools",
        );
    }
    let mut ranges = addresses.range_sets().iter().flatten();
    if layout.slice.is_some()
        && addresses.addresses_per_attachment() > 0
        && !ranges.any(|range| layout.slice_prefix_length(range.subnet).is_some())
    {
        crate::log_to_stderr(
            "warning: node_slice_size does not apply to any range of this network; for ipam.pools use nodeBlock",
        );
    }
}

/// Checks that a set's ranges have one family and do not overlap.
fn check_range_set(set: &[SubnetRange]) -> Result<(), String> {
    let first = set.first().ok_or("empty range set")?;
    for (index, range) in set.iter().enumerate() {
        if range.subnet.family() != first.subnet.family() {
            return Err("mixed address families".to_owned());
        }
        if let Some(other) = set
            .iter()
            .skip(index + 1)
            .find(|other| range.overlaps(other))
        {
            let (one, other) = (
                describe_range_set(std::slice::from_ref(range)),
                describe_range_set(std::slice::from_ref(other)),
            );
            return Err(format!("subnets {one} and {other} overlap"));
        }
    }
    Ok(())
}

fn validate_route(route: &Route) -> Result<(), CniError> {
    let (address, length) = route.dst.split_once('/').unwrap_or((&route.dst, ""));
    let is_cidr = address.parse::<Address>().is_ok() && length.parse::<u8>().is_ok();
    let gw = route
        .gw
        .as_deref()
        .filter(|gw| gw.parse::<Address>().is_err());
    match (is_cidr, gw) {
        (false, _) => Err(CniError::invalid_config(format!(
            "ipam.routes: dst {:?} is not a CIDR",
            route.dst
        ))),
        (true, Some(gw)) => Err(CniError::invalid_config(format!(
            "ipam.routes: gw {gw:?} is not an IP address"
        ))),
        (true, None) => Ok(()),
    }
}

/// Parses a key that is either a list or a single value.
fn take_one_or_many<T: DeserializeOwned>(
    ipam: &mut JsonFieldReader,
    key: &str,
) -> Result<Vec<T>, CniError> {
    let values = match ipam.take::<Value>(key)? {
        None => Vec::new(),
        Some(Value::Array(values)) => values,
        Some(one) => vec![one],
    };
    let read = values.into_iter().map(serde_json::from_value);
    let read: Result<Vec<T>, serde_json::Error> = read.collect();
    read.map_err(|error| {
        CniError::invalid_config(format!("the configuration's ipam.{key}: {error}"))
    })
}
