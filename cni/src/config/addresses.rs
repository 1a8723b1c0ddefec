//! Parses the address settings of a network: pools, selectors or ranges, requested addresses, routes and DNS.

use std::collections::BTreeMap;
use std::path::PathBuf;

use allocator::prefix::{Address, Family};
use api::fields::PoolRef;
use api::network_config::{Dns, Route};
use api::pool_selector::PoolSelector;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::fields::Fields;
use super::limits::Limits;
use super::range::{Range, shown};
use super::subnet::{Layout, Subnet};
use super::{Config, flat_file, host_local, requested, resolver, whereabouts};
use crate::failure::Failure;
use crate::version::Version;

/// Keys of `ipam` that are ignored: the plugin's type and name, and host-local's data directory.
const IGNORED: &[&str] = &["type", "name", "dataDir"];

/// Keys that other parsing stages read.
const READ_ELSEWHERE: &[&str] = &[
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
pub(crate) enum Sources {
    /// Pools by name.
    Pools(Vec<PoolRef>),
    /// This host's blocks in parent pools.
    Blocks(Vec<(PoolRef, NodeBlock)>),
    /// Pools by their labels.
    Selectors(Vec<PoolSelector>),
    /// Range sets, whose pools are created on first use.
    Ranges(Vec<Vec<Range>>),
}

/// The size and limits of a host's blocks (`nodeBlock`).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct NodeBlock {
    pub(crate) prefix_length: u8,
    #[serde(default = "blocks_max")]
    pub(crate) blocks_max: u16,
    #[serde(default = "keep_empty_seconds")]
    pub(crate) keep_empty_seconds: u32,
}

impl NodeBlock {
    /// With the default limits.
    pub(crate) fn new(prefix_length: u8) -> Self {
        Self {
            prefix_length,
            blocks_max: blocks_max(),
            keep_empty_seconds: keep_empty_seconds(),
        }
    }

    /// A slice of `node_slice_size`. As in whereabouts, a host has one and keeps it.
    pub(crate) fn slice(prefix_length: u8) -> Self {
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
pub(crate) enum Origin {
    Pool(PoolRef),
    /// This host's blocks of a pool.
    Block(PoolRef, NodeBlock),
    Range(Subnet),
}

fn blocks_max() -> u16 {
    20
}

fn keep_empty_seconds() -> u32 {
    300
}

/// The address settings of a network.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Addresses {
    pub(crate) sources: Sources,
    /// Specific addresses that the pod requested.
    pub(crate) requested: Vec<Address>,
    /// Overrides the routes of the pools.
    pub(crate) routes: Option<Vec<Route>>,
    /// Overrides the DNS settings of the pools.
    pub(crate) dns: Option<Dns>,
    pub(crate) layout: Layout,
    /// They apply to named pools; ranges include them already.
    pub(crate) limits: Limits,
}

impl Addresses {
    /// The range sets; none if the configuration names or selects its pools.
    pub(crate) fn sets(&self) -> &[Vec<Range>] {
        match &self.sources {
            Sources::Ranges(sets) => sets,
            Sources::Pools(_) | Sources::Blocks(_) | Sources::Selectors(_) => &[],
        }
    }

    /// How many addresses an attachment gets.
    pub(crate) fn count(&self) -> usize {
        match &self.sources {
            Sources::Pools(pools) => pools.len(),
            Sources::Blocks(blocks) => blocks.len(),
            Sources::Selectors(selectors) => selectors.len(),
            Sources::Ranges(sets) => sets.len(),
        }
    }

    /// The origin of an attachment's address with that index. A selector does not determine it.
    pub(crate) fn origin(&self, index: usize, address: Address) -> Option<Origin> {
        Some(match &self.sources {
            Sources::Pools(pools) => Origin::Pool(pools.get(index)?.clone()),
            Sources::Blocks(blocks) => {
                let (pool, block) = blocks.get(index)?;
                Origin::Block(pool.clone(), *block)
            }
            Sources::Selectors(_) => return None,
            Sources::Ranges(sets) => {
                let mut subnets = self.layout.subnets(sets.get(index)?).into_iter();
                Origin::Range(subnets.find(|subnet| subnet.cidr.0.contains_address(address))?)
            }
        })
    }
}

impl Config {
    /// Parses the address settings for an ADD.
    pub(crate) fn addresses(self, args: &BTreeMap<&str, &str>) -> Result<Addresses, Failure> {
        let addresses = self.read(args)?;
        if addresses.count() == 0 {
            return Err(no_ranges());
        }
        Ok(addresses)
    }

    /// Parses the address settings for other commands. Runtimes send no `runtimeConfig` with those, so a network with
    /// the capability `ipRanges` may have no range.
    pub(crate) fn static_addresses(mut self) -> Result<Addresses, Failure> {
        let capabilities: Value = self.whole.take("capabilities")?.unwrap_or_default();
        let addresses = self.read(&BTreeMap::new())?;
        if addresses.count() == 0 && capabilities["ipRanges"] != true {
            return Err(no_ranges());
        }
        Ok(addresses)
    }

    fn read(mut self, args: &BTreeMap<&str, &str>) -> Result<Addresses, Failure> {
        flat_file::merge(&mut self.ipam)?;
        let mut runtime = self.whole.object("runtimeConfig")?;
        let requested = requested::requested(&mut runtime, &mut self.whole, args)?;
        let mut routes: Option<Vec<Route>> = self.ipam.take("routes")?;
        for route in routes.iter_mut().flatten() {
            route.gw.take_if(|gw| gw.is_empty());
            route_check(route)?;
        }
        let resolver: Option<PathBuf> = self.ipam.take("resolvConf")?;
        let mut dns: Option<Dns> = self.ipam.take("dns")?;
        if let Some(path) = resolver {
            let stated = dns.take();
            resolver::merge(dns.insert(resolver::read(&path)?), stated.as_ref());
        }
        let layout = Layout::read(&mut self.ipam)?;
        let (sets, limits) = self.ranges(&mut runtime)?;
        let sources = self.sources(sets)?;
        self.reject_unknown_keys()?;
        let addresses = Addresses {
            sources,
            requested,
            routes,
            dns,
            layout,
            limits,
        };
        warn_of_unused_layout(&addresses);
        Ok(addresses)
    }

    /// Rejects the keys that remain after all known ones were read.
    fn reject_unknown_keys(&self) -> Result<(), Failure> {
        let ignored = [IGNORED, whereabouts::IGNORED, READ_ELSEWHERE].concat();
        self.ipam.clone().end(&ignored)
    }

    fn sources(&mut self, sets: Vec<Vec<Range>>) -> Result<Sources, Failure> {
        let pools: Vec<PoolRef> = one_or_many(&mut self.ipam, "pools")?;
        let selectors: Vec<PoolSelector> = one_or_many(&mut self.ipam, "poolSelector")?;
        let blocks: Vec<NodeBlock> = one_or_many(&mut self.ipam, "nodeBlock")?;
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
                return Err(Failure::config(message));
            }
        }
        if blocks.is_empty() {
            return Ok(match (pools.is_empty(), selectors.is_empty()) {
                (false, _) => Sources::Pools(pools),
                (true, false) => Sources::Selectors(selectors),
                (true, true) => Sources::Ranges(sets),
            });
        }
        if pools.is_empty() {
            return Err(Failure::config(
                "ipam.nodeBlock needs ipam.pools, from which the blocks are allocated",
            ));
        }
        if blocks.len() != pools.len() {
            let message = format!(
                "ipam.nodeBlock has {} entries for {} pools: list one per pool, in the same order",
                blocks.len(),
                pools.len()
            );
            return Err(Failure::config(message));
        }
        Ok(Sources::Blocks(pools.into_iter().zip(blocks).collect()))
    }

    /// The range sets in order: those in `runtimeConfig`, the one at the top level of `ipam`, then the others.
    fn ranges(&mut self, runtime: &mut Fields) -> Result<(Vec<Vec<Range>>, Limits), Failure> {
        let top = host_local::RawRange {
            subnet: self.ipam.take("subnet")?,
            range_start: self.ipam.take("rangeStart")?,
            range_end: self.ipam.take("rangeEnd")?,
            gateway: self.ipam.take("gateway")?,
        };
        let whereabouts_top = whereabouts::RawRange::take(&mut self.ipam)?;
        let limits = limits(&top, &whereabouts_top).map_err(Failure::config)?;
        let gateway = top.gateway.clone();
        let mut written: Vec<Vec<host_local::RawRange>> =
            runtime.take("ipRanges")?.unwrap_or_default();
        if top.subnet.is_some() {
            written.push(vec![top]);
        }
        written.extend(self.ipam.take::<Vec<_>>("ranges")?.unwrap_or_default());
        let mut sets = Vec::new();
        for (index, set) in written.iter().enumerate() {
            let ranges = set.iter().map(|written| written.range_with(limits.gateway));
            let ranges: Result<Vec<Range>, String> = ranges.collect();
            let ranges = ranges.and_then(|ranges| set_check(&ranges).map(|()| ranges));
            let named = |problem| Failure::config(format!("invalid range set {index}: {problem}"));
            sets.push(ranges.map_err(named)?);
        }
        sets.extend(self.whereabouts(whereabouts_top, gateway.as_deref())?);
        self.sets_check(&sets)?;
        if !sets.is_empty() {
            limits.warn_unused(&sets.iter().flatten().collect::<Vec<_>>());
        }
        for range in sets.iter_mut().flatten() {
            limits.apply(range);
        }
        Ok((sets, limits))
    }

    fn whereabouts(
        &mut self,
        top: whereabouts::RawRange,
        gateway: Option<&str>,
    ) -> Result<Vec<Vec<Range>>, Failure> {
        let entries: Vec<Map<String, Value>> = self.ipam.take("ipRanges")?.unwrap_or_default();
        let mut written = Vec::from_iter((!top.range.is_empty()).then_some(top));
        for entry in entries {
            let entry = Fields::new("ipam.ipRanges", entry);
            written.push(whereabouts::RawRange::entry(entry)?);
        }
        let gateway = gateway.filter(|_| !written.is_empty());
        let gateway = gateway.map(|text| host_local::address("gateway", text));
        let gateway = gateway.transpose().map_err(Failure::config)?;
        let ranges = written.iter().map(|written| {
            let range = written.range(gateway).map_err(Failure::config)?;
            Ok(vec![range])
        });
        ranges.collect()
    }

    fn sets_check(&self, sets: &[Vec<Range>]) -> Result<(), Failure> {
        for (index, set) in sets.iter().enumerate() {
            for (other_place, other) in sets.iter().enumerate().skip(index + 1) {
                let overlap = set
                    .iter()
                    .any(|range| other.iter().any(|other| range.overlaps(other)));
                if overlap {
                    let message = format!("range set {index} overlaps with {other_place}");
                    return Err(Failure::config(message));
                }
            }
        }
        let count = |family| {
            let of = |set: &&Vec<Range>| {
                set.first()
                    .is_some_and(|first| first.subnet.family() == family)
            };
            sets.iter().filter(of).count()
        };
        if self.version < Version::V0_3_0 && count(Family::IPv4).max(count(Family::IPv6)) > 1 {
            let message = format!(
                "CNI version {} does not support more than 1 address per family",
                self.version
            );
            return Err(Failure::config(message));
        }
        Ok(())
    }
}

fn no_ranges() -> Failure {
    Failure::config("no IP ranges specified")
        .with("Set ipam.pools, ipam.poolSelector, ipam.ranges or ipam.range")
}

/// Parses the top-level exclusions, and the top-level bounds and gateway that belong to no `subnet` or `range`.
fn limits(top: &host_local::RawRange, other: &whereabouts::RawRange) -> Result<Limits, String> {
    let read = |key: &str, text: Option<&str>| {
        let address = text.map(|text| host_local::address(key, text));
        address.transpose()
    };
    let mut limits = Limits::default();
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
    limits.exclude = other.exclusions()?;
    Ok(limits)
}

fn warn_of_unused_layout(addresses: &Addresses) {
    let layout = &addresses.layout;
    if layout.shared_space.is_some() && addresses.count() > addresses.sets().len() {
        crate::log(
            "warning: network_name and enable_overlapping_ranges apply only to ranges. This network shares addresses with the \
             networks that use the same pools",
        );
    }
    let mut ranges = addresses.sets().iter().flatten();
    if layout.slice.is_some()
        && addresses.count() > 0
        && !ranges.any(|range| layout.slice_of(range.subnet).is_some())
    {
        crate::log(
            "warning: node_slice_size does not apply to any range of this network; for ipam.pools use nodeBlock",
        );
    }
}

/// Checks that a set's ranges have one family and do not overlap.
fn set_check(set: &[Range]) -> Result<(), String> {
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
                shown(std::slice::from_ref(range)),
                shown(std::slice::from_ref(other)),
            );
            return Err(format!("subnets {one} and {other} overlap"));
        }
    }
    Ok(())
}

fn route_check(route: &Route) -> Result<(), Failure> {
    let (address, length) = route.dst.split_once('/').unwrap_or((&route.dst, ""));
    let is_cidr = address.parse::<Address>().is_ok() && length.parse::<u8>().is_ok();
    let gw = route
        .gw
        .as_deref()
        .filter(|gw| gw.parse::<Address>().is_err());
    match (is_cidr, gw) {
        (false, _) => Err(Failure::config(format!(
            "ipam.routes: dst {:?} is not a CIDR",
            route.dst
        ))),
        (true, Some(gw)) => Err(Failure::config(format!(
            "ipam.routes: gw {gw:?} is not an IP address"
        ))),
        (true, None) => Ok(()),
    }
}

/// Parses a key that is either a list or a single value.
fn one_or_many<T: DeserializeOwned>(ipam: &mut Fields, key: &str) -> Result<Vec<T>, Failure> {
    let values = match ipam.take::<Value>(key)? {
        None => Vec::new(),
        Some(Value::Array(values)) => values,
        Some(one) => vec![one],
    };
    let read = values.into_iter().map(serde_json::from_value);
    let read: Result<Vec<T>, serde_json::Error> = read.collect();
    read.map_err(|error| Failure::config(format!("the configuration's ipam.{key}: {error}")))
}
