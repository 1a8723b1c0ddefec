//! The fields of a pool: their declaration, defaults, edits and comparison.
//!
//! Every list of fields in this module is exhaustive, so a new field does not compile until each list includes it. See
//! `CONTRIBUTING.md`.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::field_change::{DnsChange, LabelsChange, ReservationsChange};
use super::former::FormerAddresses;
use super::lifecycle::{PoolLifecycle, ReclaimPolicy};
use super::manager::Manager;
use super::name::{Labels, Name, Owner, same_name_set};
use super::network_config::{NetworkConfig, Route};
use super::pool::{
    Alias, DhcpRange, EndReservations, Exclusion, ExportedCidr, Gateway, PRIORITY_DEFAULT,
    PoolCidr, PoolRef, PoolSource, Sharing, Strategy,
};
use super::prefix::{Address, Family, Prefix};
use super::range::Range;
use super::vlan::{VLAN_KEY, VlanChoice, VlanRange, VlanSettings, vlan_id_in_text};
use crate::versioned::FIRST;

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

/// A change to one field of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PoolChange {
    /// The pool's name cannot be edited. An edit may repeat the current value; any other value is refused.
    Name(Option<Name>),
    /// The address space cannot be edited. An edit may repeat the current value; any other value is refused.
    Space(Option<Name>),
    /// The address family cannot be edited. An edit may repeat the current value; any other value is refused.
    Family(Option<Family>),
    /// The parent cannot be edited. An edit may repeat the current value, so that a client can send back a pool that it
    /// has read; any other value is refused.
    Parent(Option<PoolRef>),
    /// A child pool's prefix length cannot be edited. An edit may repeat the current value; any other value is refused.
    PrefixLength(Option<u8>),
    /// A child pool's block cannot be edited. An edit may repeat the current value; any other value is refused.
    Cidr(Option<Prefix>),
    /// The pool's owner cannot be edited. An edit may repeat the current value; any other value is refused.
    Owner(Option<Owner>),
    /// Replaces the CIDRs of a root pool: new CIDRs are added, and omitted CIDRs are removed.
    Cidrs(Vec<PoolCidr>),
    /// The minimum prefix length.
    MinPrefixLength(Option<u8>),
    /// The maximum prefix length.
    MaxPrefixLength(Option<u8>),
    /// The default prefix length.
    DefaultPrefixLength(Option<u8>),
    /// The allocation strategy.
    Strategy(Strategy),
    /// Whether the pool reserves the addresses that hosts cannot use, such as the broadcast address.
    UsableOnly(bool),
    /// Whether every CIDR of the pool must be private (RFC 1918 or RFC 4193).
    PrivateOnly(bool),
    /// Whether the pool is draining.
    Drain(bool),
    /// Which other tenants may allocate from the pool.
    SharedWith(Sharing),
    /// The pool's rank among the pools that match a claim's selector.
    Priority(u16),
    /// Replaces the list of addresses that are excluded from allocation.
    Exclude(Vec<Exclusion>),
    /// The on-link prefix that the pool's holders configure.
    Subnet(Option<Prefix>),
    /// The gateway that the pool's holders configure.
    Gateway(Option<Gateway>),
    /// Replaces the list of routes. `None` inherits the parent's routes.
    Routes(Option<Vec<Route>>),
    /// Changes the DNS configuration. `None` inherits the parent's configuration.
    Dns(Option<Vec<DnsChange>>),
    /// The MTU of a holder's interface. `None` inherits the parent's MTU.
    Mtu(Option<u32>),
    /// Changes the opaque parameters. `None` inherits the parent's parameters.
    Parameters(Option<LabelsChange>),
    /// The grace period of blocks that are released after the edit.
    GraceSeconds(Option<u32>),
    /// The reclaim policy.
    ReclaimPolicy(Option<ReclaimPolicy>),
    /// The longest grace period that a claim may request after the edit.
    MaxGraceSeconds(Option<u32>),
    /// Whether a claim may request the reclaim policy `Retain` after the edit.
    AllowRetain(Option<bool>),
    /// The longest lease that a claim may get after the edit.
    MaxTtlSeconds(Option<u32>),
    /// Changes the pool's labels.
    Labels(LabelsChange),
    /// Changes the pool's annotations.
    Annotations(LabelsChange),
    /// Replaces the pool's description.
    Description(Box<str>),
    /// How long an empty child pool stays before it is deleted.
    KeepEmptySeconds(Option<u32>),
    /// Whether later allocations are spread over the pool, so that each block can grow in place.
    Sparse(bool),
    /// Replaces the list of classes that the pool offers.
    Classes(Vec<Name>),
    /// Changes the pool's scope, such as `location=fra`. The scope of a carved pool cannot be changed.
    Scope(LabelsChange),
    /// The class for which a pool was carved cannot be edited. An edit may only repeat the current value.
    CarvedFor(Option<Name>),
    /// Changes the blocks that the pool reserves at the ends of each CIDR.
    Reservations(Option<Vec<ReservationsChange>>),
    /// The longest time for which a block that is released after the edit is kept under the reclaim policy `Retain`.
    MaxRetentionSeconds(Option<u32>),
    /// Whether the network, broadcast and anycast addresses may be chosen for hosts.
    AllAddresses(bool),
    /// Whether a block in its grace period returns only to a claim of the same name, instead of to any claim of its
    /// owner.
    ReturnByName(bool),
    /// The program that manages the pool.
    Manager(Option<Manager>),
    /// Replaces the pool's DHCP ranges.
    DhcpRanges {
        /// The new DHCP ranges.
        ranges: Vec<DhcpRange>,
        /// How long addresses that are removed from a DHCP range stay reserved. `None` keeps them reserved until they
        /// are reclaimed.
        grace_seconds: Option<u32>,
    },
    /// Frees the former addresses in these ranges.
    Reclaim(Vec<Range>),
    /// Sets all former addresses of the pool, as an export lists them.
    FormerAddresses(Vec<FormerAddresses>),
    /// Sets the names of the pools from which this pool took over claims, as an export lists them.
    TakenFrom(BTreeSet<Name>),
    /// Replaces the list of load balancer controllers that may claim from the pool.
    Controllers(Vec<Name>),
    /// The pool's VLAN ID.
    Vlan(Option<VlanChoice>),
    /// The pool's layer 2 domain, within which VLAN IDs are unique.
    VlanDomain(Option<Name>),
    /// Replaces the pool's ranges of VLAN IDs.
    VlanRanges(Vec<VlanRange>),
}

#[deny(clippy::wildcard_enum_match_arm)]
impl PoolChange {
    /// Applies this change to `spec`, except for the changes that `state::pools::edit` handles.
    pub fn apply_to(&self, spec: &mut PoolSpec) {
        match self {
            // Nothing to set here: `state::pools::edit` checks or merges these changes.
            Self::Name(_)
            | Self::Space(_)
            | Self::Family(_)
            | Self::Parent(_)
            | Self::PrefixLength(_)
            | Self::Cidr(_)
            | Self::Owner(_)
            | Self::Cidrs(_)
            | Self::Dns(_)
            | Self::CarvedFor(_)
            | Self::Labels(_)
            | Self::Annotations(_)
            | Self::Manager(_)
            | Self::Reclaim(_)
            | Self::Parameters(_) => {}
            Self::ReturnByName(by_name) => spec.lifecycle.return_by_name = *by_name,
            Self::DhcpRanges { ranges, .. } => spec.dhcp_ranges.clone_from(ranges),
            Self::FormerAddresses(former) => spec.former_addresses = Some(former.clone()),
            Self::TakenFrom(names) => spec.taken_from.clone_from(names),
            Self::Controllers(names) => spec.controllers.clone_from(names),
            Self::Vlan(choice) => spec.vlan.id.clone_from(choice),
            Self::VlanDomain(domain) => spec.vlan.domain.clone_from(domain),
            Self::VlanRanges(ranges) => spec.vlan.ranges.clone_from(ranges),
            Self::MinPrefixLength(length) => spec.min_prefix_length = *length,
            Self::MaxPrefixLength(length) => spec.max_prefix_length = *length,
            Self::DefaultPrefixLength(length) => spec.default_prefix_length = *length,
            Self::Strategy(strategy) => spec.strategy = *strategy,
            Self::UsableOnly(usable_only) => spec.usable_only = *usable_only,
            Self::PrivateOnly(private_only) => spec.private_only = *private_only,
            Self::Drain(drain) => spec.drain = *drain,
            Self::Priority(priority) => spec.priority = *priority,
            Self::SharedWith(sharing) => spec.shared_with.clone_from(sharing),
            Self::Exclude(exclude) => spec.exclude.clone_from(exclude),
            Self::Subnet(subnet) => spec.subnet = *subnet,
            Self::Gateway(gateway) => spec.gateway = *gateway,
            Self::Routes(routes) => {
                spec.network_config.routes = routes.as_deref().map(Arc::from);
            }
            Self::Mtu(mtu) => spec.network_config.mtu = *mtu,
            Self::GraceSeconds(grace) => spec.lifecycle.grace_seconds = *grace,
            Self::ReclaimPolicy(policy) => spec.lifecycle.reclaim_policy = *policy,
            Self::MaxGraceSeconds(longest) => spec.lifecycle.max_grace_seconds = *longest,
            Self::AllowRetain(allowed) => spec.lifecycle.allow_retain = *allowed,
            Self::MaxTtlSeconds(longest) => spec.lifecycle.max_ttl_seconds = *longest,
            Self::Description(description) => spec.description.clone_from(description),
            Self::KeepEmptySeconds(keep) => spec.keep_empty_seconds = *keep,
            Self::Sparse(sparse) => spec.sparse = *sparse,
            Self::AllAddresses(all) => spec.all_addresses = *all,
            Self::Classes(classes) => spec.classes.clone_from(classes),
            Self::MaxRetentionSeconds(longest) => spec.max_retention_seconds = *longest,
            Self::Scope(scope) => scope.apply(&mut spec.scope),
            Self::Reservations(changes) => {
                ReservationsChange::apply(changes.as_deref(), &mut spec.reservations);
            }
        }
    }

    /// The first state version that has this change.
    pub(crate) fn min_state_version(&self) -> u32 {
        match self {
            Self::KeepEmptySeconds(_) => 3,
            Self::Cidrs(cidrs) if cidrs.iter().any(|one| one.gateway == Some(Gateway::Off)) => 4,
            Self::Gateway(Some(Gateway::Off))
            | Self::Sparse(_)
            | Self::Classes(_)
            | Self::Scope(_)
            | Self::CarvedFor(_)
            | Self::Reservations(_)
            | Self::MaxRetentionSeconds(_) => 4,
            Self::AllAddresses(_) => 5,
            Self::Controllers(_)
            | Self::Vlan(_)
            | Self::VlanDomain(_)
            | Self::VlanRanges(_)
            | Self::Manager(Some(Manager::LoadBalancers)) => 7,
            Self::ReturnByName(_)
            | Self::Manager(_)
            | Self::DhcpRanges { .. }
            | Self::Reclaim(_)
            | Self::FormerAddresses(_)
            | Self::TakenFrom(_) => 6,
            Self::Name(_)
            | Self::Space(_)
            | Self::Family(_)
            | Self::Parent(_)
            | Self::PrefixLength(_)
            | Self::Cidr(_)
            | Self::Owner(_)
            | Self::Cidrs(_)
            | Self::MinPrefixLength(_)
            | Self::MaxPrefixLength(_)
            | Self::DefaultPrefixLength(_)
            | Self::Strategy(_)
            | Self::UsableOnly(_)
            | Self::PrivateOnly(_)
            | Self::Drain(_)
            | Self::SharedWith(_)
            | Self::Priority(_)
            | Self::Exclude(_)
            | Self::Subnet(_)
            | Self::Gateway(_)
            | Self::Routes(_)
            | Self::Dns(_)
            | Self::Mtu(_)
            | Self::Parameters(_)
            | Self::GraceSeconds(_)
            | Self::ReclaimPolicy(_)
            | Self::MaxGraceSeconds(_)
            | Self::AllowRetain(_)
            | Self::MaxTtlSeconds(_)
            | Self::Labels(_)
            | Self::Annotations(_)
            | Self::Description(_) => FIRST,
        }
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
