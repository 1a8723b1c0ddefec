//! The fields of a pool: their declaration, defaults and comparison.
//!
//! Every list of fields in this module is exhaustive, so a new field does not compile until each list includes it. See
//! `CONTRIBUTING.md`.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::former::FormerAddresses;
use super::lifecycle::PoolLifecycle;
use super::manager::Manager;
use super::name::{Labels, Name, Owner, same_name_set};
use super::network_config::NetworkConfig;
use super::pool::{
    Alias, DhcpRange, EndReservations, Exclusion, ExportedCidr, Gateway, PRIORITY_DEFAULT,
    PoolCidr, PoolSource, Sharing, Strategy,
};
use super::prefix::{Address, Family, Prefix};
use super::vlan::{VLAN_KEY, VlanSettings, vlan_id_in_text};

/// The specification of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct PoolSpec {
    /// The tenant that will own the pool.
    pub tenant: Name,
    /// The pool's name.
    pub name: Name,
    /// Where the pool's addresses come from: its own CIDRs (a root pool) or a parent pool (a child pool).
    pub source: PoolSource,
    /// If set, the pool's CIDRs must have this family.
    pub family: Option<Family>,
    /// The owner key of a child pool.
    pub owner: Option<Owner>,
    /// The minimum prefix length (largest block) that a claim may request.
    pub min_prefix_length: Option<u8>,
    /// The maximum prefix length (smallest block) that a claim may request.
    pub max_prefix_length: Option<u8>,
    /// The prefix length of a claim that requests none.
    pub default_prefix_length: Option<u8>,
    /// How the next free block is chosen.
    pub strategy: Strategy,
    /// Whether a pool of single addresses reserves the addresses that hosts cannot use: the network and broadcast
    /// addresses in IPv4, and the subnet-router anycast address in IPv6.
    pub usable_only: bool,
    /// Whether every CIDR of the pool must be private (RFC 1918 or RFC 4193).
    pub private_only: bool,
    /// Whether the pool is draining, and accepts no new allocations.
    pub drain: bool,
    /// Which other tenants may allocate from the pool.
    pub shared_with: Sharing,
    /// The pool's rank among the pools that match a claim's selector, from 0 to
    /// [`PRIORITY_MAX`](super::pool::PRIORITY_MAX). The lowest is tried first.
    pub priority: u16,
    /// The addresses that are excluded from allocation.
    pub exclude: Vec<Exclusion>,
    /// The on-link prefix that a holder configures, if it differs from the CIDR.
    pub subnet: Option<Prefix>,
    /// The gateway that a holder configures.
    pub gateway: Option<Gateway>,
    /// The network configuration that is returned with the pool's claims.
    pub network_config: NetworkConfig,
    /// The pool's settings for claim leases and grace periods.
    pub lifecycle: PoolLifecycle,
    /// The pool's labels.
    pub labels: Labels,
    /// The pool's annotations.
    pub annotations: Labels,
    /// The pool's description.
    pub description: Box<str>,
    /// If set, a child pool that stays empty for this long is deleted, and its block returns to the parent.
    #[serde(with = "crate::versioned::v3")]
    pub keep_empty_seconds: Option<u32>,
    /// Whether allocations are spread over the pool, so that each block can grow in place (RFC 3531).
    #[serde(with = "crate::versioned::v4")]
    pub sparse: bool,
    /// All blocks of a child pool, if its request lists CIDRs as a root pool's does. `source` then names the first
    /// block.
    #[serde(with = "crate::versioned::v4")]
    pub child_cidrs: Vec<PoolCidr>,
    /// The pool's former names, sorted by name. Only a change of the address plan adds an alias to an existing pool.
    #[serde(with = "crate::versioned::v4")]
    pub aliases: Vec<Alias>,
    /// The classes that the pool offers: claims of these classes may be served from it.
    #[serde(with = "crate::versioned::v4")]
    pub classes: Vec<Name>,
    /// The scope roles and values, such as `location=fra`, that a claim of a class must have to be served from the
    /// pool.
    #[serde(with = "crate::versioned::v4")]
    pub scope: Labels,
    /// For a carved pool: the class for which the pool was carved. `scope` says for which of the class's scopes.
    #[serde(with = "crate::versioned::v4")]
    pub carved_for: Option<Name>,
    /// The blocks that the pool reserves at the ends of each CIDR.
    #[serde(with = "crate::versioned::v4")]
    pub reservations: Option<EndReservations>,
    /// The longest time for which a released block is kept under the reclaim policy `Retain`.
    #[serde(with = "crate::versioned::v4")]
    pub max_retention_seconds: Option<u32>,
    /// Whether the pool may choose the network, broadcast and anycast addresses for hosts, even if it has a gateway.
    #[serde(with = "crate::versioned::v5")]
    pub all_addresses: bool,
    /// For an import: the pool's CIDRs as they were exported. A parent of the same tenant then accepts the pool even
    /// against the parent's policy. This field is not stored.
    #[serde(with = "crate::versioned::v5")]
    pub exported: Vec<ExportedCidr>,
    /// The program that manages the pool. If a request names no manager, the pool's [legacy keys](crate::manager_keys) may
    /// name one.
    #[serde(with = "crate::versioned::v6")]
    pub manager: Option<Manager>,
    /// The ranges that a DHCP server leases from.
    #[serde(with = "crate::versioned::v6")]
    pub dhcp_ranges: Vec<DhcpRange>,
    /// For an inserted pool: the names of the pools from which it took over claims. The holders of those claims still
    /// use these names in their requests.
    #[serde(with = "crate::versioned::v6")]
    pub taken_from: BTreeSet<Name>,
    /// For an import: the pool's former addresses. `None` for an export of 0.4.0 or earlier. This field is not stored.
    #[serde(with = "crate::versioned::v6")]
    pub former_addresses: Option<Vec<FormerAddresses>>,
    /// The load balancer controllers that may claim from the pool and from its descendants.
    #[serde(with = "crate::versioned::v7")]
    pub controllers: Vec<Name>,
    /// The pool's VLAN ID, layer 2 domain and VLAN ranges.
    #[serde(with = "crate::versioned::v7")]
    pub vlan: VlanSettings,
}

impl PoolSpec {
    /// Creates the specification of a pool, with defaults for all optional fields.
    pub fn new(tenant: Name, name: Name, source: PoolSource) -> Self {
        Self {
            tenant,
            name,
            source,
            family: None,
            owner: None,
            min_prefix_length: None,
            max_prefix_length: None,
            default_prefix_length: None,
            strategy: Strategy::default(),
            usable_only: false,
            private_only: false,
            drain: false,
            shared_with: Sharing::default(),
            priority: PRIORITY_DEFAULT,
            exclude: Vec::new(),
            subnet: None,
            gateway: None,
            network_config: NetworkConfig::default(),
            lifecycle: PoolLifecycle::default(),
            labels: Labels::new(),
            annotations: Labels::new(),
            description: Box::from(""),
            keep_empty_seconds: None,
            sparse: false,
            child_cidrs: Vec::new(),
            aliases: Vec::new(),
            classes: Vec::new(),
            scope: Labels::new(),
            carved_for: None,
            reservations: None,
            max_retention_seconds: None,
            all_addresses: false,
            exported: Vec::new(),
            manager: None,
            dhcp_ranges: Vec::new(),
            taken_from: BTreeSet::new(),
            former_addresses: None,
            controllers: Vec::new(),
            vlan: VlanSettings::default(),
        }
    }

    /// The VLAN ID that a stored pool has itself; `None` if it has none or only inherits one.
    pub fn own_vlan(&self) -> Option<u16> {
        vlan_id_in_text(self.vlan_text()?)
    }

    /// The pool's own parameter `vlan`, or else its label `vlan`. If the pool has a typed VLAN ID, both texts agree
    /// with it.
    pub fn vlan_text(&self) -> Option<&str> {
        self.vlan_parameter().or_else(|| self.vlan_label())
    }

    /// The value of the pool's label `vlan`.
    pub fn vlan_label(&self) -> Option<&str> {
        self.labels.get(VLAN_KEY).map(|it| &**it)
    }

    /// The value of the pool's own parameter `vlan`, ignoring inherited parameters.
    pub fn vlan_parameter(&self) -> Option<&str> {
        let parameters = self.network_config.parameters.as_ref()?;
        parameters.get(VLAN_KEY).map(|it| &**it)
    }

    /// The pool's alias with this name, if it has one.
    pub fn alias(&self, name: &Name) -> Option<&Alias> {
        self.aliases.iter().find(|alias| alias.name == *name)
    }

    /// Whether `name` is the pool's own name, or an alias of the pool that covers at least a part of `block`.
    pub fn matches_name_or_alias(&self, name: &Name, block: Prefix) -> bool {
        let overlaps = |alias: &Alias| alias.cidrs.iter().any(|cidr| cidr.overlaps(block));
        self.name == *name || self.alias(name).is_some_and(overlaps)
    }

    /// Compares two pools field by field. Returns each field's name in the API, and whether `other` has the same value.
    /// Leaves out the fields that cannot be compared without the pool's blocks. A rejection names the first difference,
    /// so a new field goes last.
    pub fn equality_by_field(&self, other: &Self) -> impl Iterator<Item = (&'static str, bool)> {
        let Self {
            tenant: _,
            name: _,
            // `state::pools::difference` compares the next six fields, because their defaults follow from the pool's
            // blocks.
            source: _,
            family: _,
            owner: _,
            min_prefix_length: _,
            max_prefix_length: _,
            default_prefix_length: _,
            strategy,
            usable_only,
            private_only,
            drain,
            shared_with,
            priority,
            exclude,
            subnet,
            gateway,
            network_config:
                NetworkConfig {
                    routes,
                    dns,
                    mtu,
                    parameters,
                },
            lifecycle:
                lifecycle @ PoolLifecycle {
                    grace_seconds: _,
                    reclaim_policy: _,
                    max_grace_seconds: _,
                    allow_retain: _,
                    max_ttl_seconds,
                    return_by_name,
                },
            labels,
            annotations,
            description,
            keep_empty_seconds,
            sparse,
            child_cidrs: _,
            // Ignore the aliases: a retry of a request that was first sent before a change of the address plan cannot
            // know them.
            aliases: _,
            classes,
            scope,
            carved_for,
            reservations,
            max_retention_seconds,
            all_addresses,
            exported: _,
            manager,
            dhcp_ranges,
            taken_from: _,
            former_addresses: _,
            controllers,
            vlan: VlanSettings { id, domain, ranges },
        } = self;
        let (config, theirs) = (&other.network_config, &other.lifecycle);
        [
            ("strategy", *strategy == other.strategy),
            ("usableOnly", *usable_only == other.usable_only),
            ("privateOnly", *private_only == other.private_only),
            ("drain", *drain == other.drain),
            ("sharedWith", *shared_with == other.shared_with),
            ("priority", *priority == other.priority),
            ("exclude", same_exclusions(exclude, &other.exclude)),
            ("subnet", *subnet == other.subnet),
            ("gateway", *gateway == other.gateway),
            ("routes", *routes == config.routes),
            ("dns", *dns == config.dns),
            ("mtu", *mtu == config.mtu),
            ("parameters", *parameters == config.parameters),
            ("graceSeconds", lifecycle.grace() == theirs.grace()),
            ("reclaimPolicy", lifecycle.policy() == theirs.policy()),
            (
                "maxGraceSeconds",
                lifecycle.grace_max() == theirs.grace_max(),
            ),
            (
                "allowRetain",
                lifecycle.retain_allowed() == theirs.retain_allowed(),
            ),
            ("maxTtlSeconds", *max_ttl_seconds == theirs.max_ttl_seconds),
            // Compare the VLAN ID before the labels, which repeat it, so that a rejection names `vlan`. In earlier
            // state versions the IDs never differ, so their rejections stay the same.
            ("vlan", *id == other.vlan.id),
            ("labels", *labels == other.labels),
            ("annotations", *annotations == other.annotations),
            ("description", *description == other.description),
            (
                "keepEmptySeconds",
                *keep_empty_seconds == other.keep_empty_seconds,
            ),
            ("sparse", *sparse == other.sparse),
            ("classes", same_name_set(classes, &other.classes)),
            ("scope", *scope == other.scope),
            ("carvedFor", *carved_for == other.carved_for),
            ("reservations", *reservations == other.reservations),
            (
                "maxRetentionSeconds",
                *max_retention_seconds == other.max_retention_seconds,
            ),
            ("allAddresses", *all_addresses == other.all_addresses),
            ("returnByName", *return_by_name == theirs.return_by_name),
            (
                "dhcpRanges",
                same_dhcp_ranges(dhcp_ranges, &other.dhcp_ranges),
            ),
            (
                "manager",
                other.manager.is_none() || *manager == other.manager,
            ),
            (
                "controllers",
                same_name_set(controllers, &other.controllers),
            ),
            ("vlanDomain", *domain == other.vlan.domain),
            ("vlanRanges", *ranges == other.vlan.ranges),
        ]
        .into_iter()
    }
}

/// Whether two lists exclude the same ranges for the same reasons, regardless of order and notation.
fn same_exclusions(one: &[Exclusion], other: &[Exclusion]) -> bool {
    fn exclusions_as_set(exclusions: &[Exclusion]) -> BTreeSet<(Address, Address, &str)> {
        exclusions
            .iter()
            .map(|one| (one.first, one.last, &*one.reason))
            .collect()
    }
    exclusions_as_set(one) == exclusions_as_set(other)
}

/// Whether two lists have the same DHCP ranges, regardless of order and notation.
fn same_dhcp_ranges(one: &[DhcpRange], other: &[DhcpRange]) -> bool {
    let as_set = |ranges: &[DhcpRange]| ranges.iter().map(|it| it.range).collect::<BTreeSet<_>>();
    as_set(one) == as_set(other)
}
