//! A single block of an existing or pending pool, with the settings that an import compares.

use std::collections::BTreeMap;

use api::views::Pool;
use ipam_types::prefix::{Address, Family, Prefix};
use serde_json::{Value, json};

use super::dhcp_ranges::PoolDhcpRanges;
use crate::facts::skip_reason::SkipReason;

/// A field of a pool that a sheet can state.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PoolFact {
    Gateway,
    Name,
    Description,
    Owner,
    VlanDomain,
    Label(String),
}

impl PoolFact {
    pub(crate) fn vlan() -> Self {
        Self::Label(api::vlan::KEY.to_owned())
    }

    pub(crate) fn is_of_vlan(&self) -> bool {
        *self == Self::VlanDomain || *self == Self::vlan()
    }

    /// Extracts every `PoolFact` except the gateway from the JSON of a pool or of a pool request.
    pub(super) fn all_in(fields: &Value) -> BTreeMap<Self, String> {
        let labels = fields["labels"].as_object().into_iter().flatten();
        let labels = labels.map(|(key, value)| (Self::Label(key.clone()), value));
        // Read the effective VLAN from `status`, or from the request itself for a pending pool, which has no status.
        let effective = fields.get("status").unwrap_or(fields);
        let id = effective["vlan"]
            .as_u64()
            .map(|it| (Self::vlan(), it.to_string()));
        let others = [
            (Self::Name, &fields["name"]),
            (Self::Description, &fields["description"]),
            (Self::Owner, &fields["owner"]),
            (Self::Owner, &fields["annotations"]["owner"]),
            (Self::VlanDomain, &effective["vlanDomain"]),
        ];
        let texts = labels
            .chain(others)
            .filter_map(|(fact, it)| Some((fact, it.as_str()?.to_owned())));
        texts
            .filter(|(_, text)| !text.is_empty())
            .chain(id)
            .collect()
    }
}

impl std::fmt::Display for PoolFact {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Gateway => "gateway",
            Self::Name => "name",
            Self::Description => "description",
            Self::Owner => "owner",
            Self::VlanDomain => "VLAN domain",
            Self::Label(key) => key,
        })
    }
}

/// A block of an existing or pending pool, with the pool's settings for that block.
#[derive(Debug, Clone)]
pub(crate) struct PoolBlock {
    pub(crate) name: String,
    /// The gateway, if the pool reserves it.
    pub(crate) gateway: Option<Address>,
    /// The subnet that the pool's hosts and new child pools get. `None` if the subnet is simply their own block.
    pub(crate) subnet: Option<Prefix>,
    /// The subnet whose network and broadcast addresses the pool reserves.
    usable_only_subnet: Option<Prefix>,
    pub(super) dhcp_ranges: PoolDhcpRanges,
    pub(super) facts: BTreeMap<PoolFact, String>,
    /// Whether the pool does not exist yet.
    pub(crate) is_pending: bool,
    /// Whether the files name the pool's network.
    pub(crate) is_declared: bool,
}

impl PoolBlock {
    pub(crate) fn pending(
        name: &str,
        usable_only_subnet: Option<Prefix>,
        gateway: Option<Address>,
    ) -> Self {
        Self {
            name: name.to_owned(),
            gateway,
            subnet: None,
            usable_only_subnet,
            dhcp_ranges: PoolDhcpRanges::default(),
            facts: BTreeMap::new(),
            is_pending: true,
            is_declared: false,
        }
    }

    /// The blocks of a pool that exists.
    pub(crate) fn blocks_of_existing_pool(pool: &Pool) -> impl Iterator<Item = (Prefix, Self)> {
        let status = &pool.status;
        // Only a pool that allocates single addresses reserves its gateway, network and broadcast addresses.
        let is_of_hosts = status.default_prefix_length == Some(status.family.bits());
        let facts = PoolFact::all_in(&json!(pool));
        status.allocated_cidrs.iter().map(move |block| {
            let resolved = status.cidrs.iter().find(|one| one.cidr == *block);
            let subnet = resolved
                .map(|one| one.subnet.0)
                .filter(|it| *it != block.0 || pool.subnet.is_some());
            let resolved = resolved.filter(|_| is_of_hosts);
            let known = Self {
                name: pool.name.to_string(),
                subnet,
                gateway: resolved.and_then(|one| one.gateway),
                usable_only_subnet: resolved
                    .filter(|_| pool.usable_only)
                    .map(|one| one.subnet.0),
                dhcp_ranges: PoolDhcpRanges::of(pool),
                facts: facts.clone(),
                is_pending: false,
                is_declared: false,
            };
            (block.0, known)
        })
    }

    pub(crate) fn fact(&self, fact: &PoolFact) -> Option<String> {
        match fact {
            PoolFact::Gateway => self.gateway.map(|it| it.to_string()),
            _ => self.facts.get(fact).cloned(),
        }
    }

    /// Why the pool reserves an address. `None` if the address is not its gateway, network or broadcast address.
    pub(crate) fn reservation_reason(&self, address: Address) -> Option<SkipReason> {
        let found = self
            .reserved_addresses()
            .find(|(reserved, _)| *reserved == address);
        found.map(|(_, what)| what)
    }

    pub(crate) fn reserved_addresses(&self) -> impl Iterator<Item = (Address, SkipReason)> {
        let subnet = self
            .usable_only_subnet
            .filter(|subnet| subnet.length() + 1 < subnet.family().bits());
        let broadcasts = subnet.filter(|subnet| subnet.family() == Family::IPv4);
        let all = [
            self.gateway
                .map(|gateway| (gateway, SkipReason::PoolGateway)),
            subnet.map(|subnet| (subnet.first(), SkipReason::PoolNetwork)),
            broadcasts.map(|subnet| (subnet.last(), SkipReason::PoolBroadcast)),
        ];
        all.into_iter().flatten()
    }
}
