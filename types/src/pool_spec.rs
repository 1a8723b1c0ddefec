//! The fields of a pool: their declaration, defaults, edits and comparison.
//!
//! Every list here is exhaustive, so a new field does not compile until each has it. See `CONTRIBUTING.md`.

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
    /// The tenant that will own it.
    pub tenant: Name,
    /// Its name.
    pub name: Name,
    /// Root or child.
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
    /// In a pool of single addresses, reserves those that hosts cannot use: the network and broadcast addresses in
    /// IPv4, and the subnet-router anycast address in IPv6.
    pub usable_only: bool,
    /// Every CIDR is RFC 1918 or RFC 4193.
    pub private_only: bool,
    /// Whether the pool is draining, and accepts no new allocations.
    pub drain: bool,
    /// Which other tenants may allocate from it.
    pub shared_with: Sharing,
    /// Its rank among the pools that match a selector, the lowest first: 0 to
    /// [`PRIORITY_MAX`](super::pool::PRIORITY_MAX).
    pub priority: u16,
    /// The addresses that are excluded from allocation.
    pub exclude: Vec<Exclusion>,
    /// The on-link prefix that a holder configures, if it differs from the CIDR.
    pub subnet: Option<Prefix>,
    /// The gateway that a holder configures.
    pub gateway: Option<Gateway>,
    /// The network configuration that is returned with its claims.
    pub network_config: NetworkConfig,
    /// Its settings for leases and grace periods.
    pub lifecycle: PoolLifecycle,
    /// Its labels.
    pub labels: Labels,
    /// Its annotations.
    pub annotations: Labels,
    /// Its description.
    pub description: Box<str>,
    /// If set, a child pool that stays empty for this long is deleted, and its block returns to the parent.
    #[serde(with = "crate::versioned::v3")]
    pub keep_empty_seconds: Option<u32>,
    /// Spreads the blocks over the pool, so that each can grow in place (RFC 3531).
    #[serde(with = "crate::versioned::v4")]
    pub sparse: bool,
    /// All blocks of a child pool, if it lists them as a root does. `source` then names the first.
    #[serde(with = "crate::versioned::v4")]
    pub child_cidrs: Vec<PoolCidr>,
    /// Its former names, by name. Only a change of the plan adds one to an existing pool.
    #[serde(with = "crate::versioned::v4")]
    pub aliases: Vec<Alias>,
    /// The classes that it offers.
    #[serde(with = "crate::versioned::v4")]
    pub classes: Vec<Name>,
    /// The roles and values that a claim of a class must have to be served from it.
    #[serde(with = "crate::versioned::v4")]
    pub scope: Labels,
    /// The class whose carved pool for `scope` it is.
    #[serde(with = "crate::versioned::v4")]
    pub carved_for: Option<Name>,
    /// The blocks that it reserves at the ends of each CIDR.
    #[serde(with = "crate::versioned::v4")]
    pub reservations: Option<EndReservations>,
    /// The longest time for which a block is kept under `Retain`.
    #[serde(with = "crate::versioned::v4")]
    pub max_retention_seconds: Option<u32>,
    /// Whether it may choose the network, broadcast and anycast addresses for hosts, although it has a gateway.
    #[serde(with = "crate::versioned::v5")]
    pub all_addresses: bool,
    /// For an import: its CIDRs as they were exported. A parent of the same tenant then accepts the pool even against its
    /// policy. They are not stored here.
    #[serde(with = "crate::versioned::v5")]
    pub exported: Vec<ExportedCidr>,
    /// The program that manages it. If a request names none, the pool's [legacy keys](crate::legacy) may.
    #[serde(with = "crate::versioned::v6")]
    pub manager: Option<Manager>,
    /// The ranges that a DHCP server leases from.
    #[serde(with = "crate::versioned::v6")]
    pub dhcp_ranges: Vec<DhcpRange>,
    /// The names by which the hosts that it has taken in know their pool.
    #[serde(with = "crate::versioned::v6")]
    pub taken_from: BTreeSet<Name>,
    /// For an import: its former addresses. `None` for an export of 0.4.0 or earlier. They are not stored here.
    #[serde(with = "crate::versioned::v6")]
    pub former_addresses: Option<Vec<FormerAddresses>>,
    /// The load balancer controllers that may claim from it and from its descendants.
    #[serde(with = "crate::versioned::v7")]
    pub controllers: Vec<Name>,
    /// Its VLAN ID, domain and ranges.
    #[serde(with = "crate::versioned::v7")]
    pub vlan: VlanSettings,
}

impl PoolSpec {
    /// A pool with defaults for everything but its address space.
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

    /// The VLAN ID that a stored pool does not merely inherit.
    pub fn own_vlan(&self) -> Option<u16> {
        vlan_id_in_text(self.vlan_text()?)
    }

    /// Its own parameter `vlan`, or else that label. Both agree with the field, if that is set.
    pub fn vlan_text(&self) -> Option<&str> {
        self.vlan_parameter().or_else(|| self.vlan_label())
    }

    /// Its label `vlan`.
    pub fn vlan_label(&self) -> Option<&str> {
        self.labels.get(VLAN_KEY).map(|it| &**it)
    }

    /// Its own parameter `vlan`.
    pub fn vlan_parameter(&self) -> Option<&str> {
        let parameters = self.network_config.parameters.as_ref()?;
        parameters.get(VLAN_KEY).map(|it| &**it)
    }

    /// The alias of that name.
    pub fn alias(&self, name: &Name) -> Option<&Alias> {
        self.aliases.iter().find(|alias| alias.name == *name)
    }

    /// Whether the name is the pool's own, or its alias for at least a part of the block.
    pub fn matches_name_or_alias(&self, name: &Name, block: Prefix) -> bool {
        let overlaps = |alias: &Alias| alias.cidrs.iter().any(|cidr| cidr.overlaps(block));
        self.name == *name || self.alias(name).is_some_and(overlaps)
    }

    /// For each field that can be compared without the pool's blocks: its name in the API, and whether `other` has the same
    /// value. A rejection names the first difference, so a new field goes last.
    pub fn equality_by_field(&self, other: &Self) -> impl Iterator<Item = (&'static str, bool)> {
        let Self {
            tenant: _,
            name: _,
            // `state::pools::difference` compares these with the defaults that follow from the pool's blocks.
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
            // A request that was sent before a change of the plan does not know them.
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
            // Before the labels, which repeat it. No earlier state version can differ here.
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

/// One field of a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum PoolChange {
    /// Immutable.
    Name(Option<Name>),
    /// Immutable.
    Space(Option<Name>),
    /// Immutable.
    Family(Option<Family>),
    /// Immutable.
    Parent(Option<PoolRef>),
    /// Immutable.
    PrefixLength(Option<u8>),
    /// Immutable: the block of a child.
    Cidr(Option<Prefix>),
    /// Immutable.
    Owner(Option<Owner>),
    /// The CIDRs of a root pool. New ones are added, and omitted ones are removed.
    Cidrs(Vec<PoolCidr>),
    /// The minimum prefix length.
    MinPrefixLength(Option<u8>),
    /// The maximum prefix length.
    MaxPrefixLength(Option<u8>),
    /// The default prefix length.
    DefaultPrefixLength(Option<u8>),
    /// The allocation strategy.
    Strategy(Strategy),
    /// Whether unusable addresses are reserved.
    UsableOnly(bool),
    /// Every CIDR is private.
    PrivateOnly(bool),
    /// Whether the pool is draining.
    Drain(bool),
    /// Which other tenants may allocate from it.
    SharedWith(Sharing),
    /// Its rank among the pools that match a selector.
    Priority(u16),
    /// The excluded addresses.
    Exclude(Vec<Exclusion>),
    /// The on-link prefix.
    Subnet(Option<Prefix>),
    /// The gateway.
    Gateway(Option<Gateway>),
    /// The complete list of routes. Here and in the next three variants, `None` inherits the parent's value.
    Routes(Option<Vec<Route>>),
    /// Changes to the DNS configuration.
    Dns(Option<Vec<DnsChange>>),
    /// The MTU of a holder's interface.
    Mtu(Option<u32>),
    /// Changes to the opaque parameters.
    Parameters(Option<LabelsChange>),
    /// The grace period of blocks that are released from now on.
    GraceSeconds(Option<u32>),
    /// The reclaim policy.
    ReclaimPolicy(Option<ReclaimPolicy>),
    /// The longest grace period that a claim may request from now on.
    MaxGraceSeconds(Option<u32>),
    /// Whether a claim may request `Retain` from now on.
    AllowRetain(Option<bool>),
    /// The longest lease from now on.
    MaxTtlSeconds(Option<u32>),
    /// Its labels.
    Labels(LabelsChange),
    /// Its annotations.
    Annotations(LabelsChange),
    /// Its description.
    Description(Box<str>),
    /// How long an empty child pool stays before it is deleted.
    KeepEmptySeconds(Option<u32>),
    /// Whether blocks are spread over the pool from now on.
    Sparse(bool),
    /// The classes that it offers.
    Classes(Vec<Name>),
    /// The roles of its scope. Immutable in a carved pool.
    Scope(LabelsChange),
    /// Immutable.
    CarvedFor(Option<Name>),
    /// The blocks that it reserves at its ends.
    Reservations(Option<Vec<ReservationsChange>>),
    /// The longest retention of blocks that are released from now on.
    MaxRetentionSeconds(Option<u32>),
    /// Whether the network, broadcast and anycast addresses may be chosen for hosts.
    AllAddresses(bool),
    /// Whether blocks return only to claims of the same name.
    ReturnByName(bool),
    /// Its manager.
    Manager(Option<Manager>),
    /// All its DHCP ranges.
    DhcpRanges {
        /// The ranges.
        ranges: Vec<DhcpRange>,
        /// How long the addresses that leave a range stay reserved; `None` until they are reclaimed.
        grace_seconds: Option<u32>,
    },
    /// Frees the former addresses in these ranges.
    Reclaim(Vec<Range>),
    /// All its former addresses, as an export has them.
    FormerAddresses(Vec<FormerAddresses>),
    /// The names that it has taken hosts from, as an export has them.
    TakenFrom(BTreeSet<Name>),
    /// All its load balancer controllers.
    Controllers(Vec<Name>),
    /// Its VLAN ID.
    Vlan(Option<VlanChoice>),
    /// Its layer 2 domain.
    VlanDomain(Option<Name>),
    /// All its VLAN ranges.
    VlanRanges(Vec<VlanRange>),
}

#[deny(clippy::wildcard_enum_match_arm)]
impl PoolChange {
    /// Sets the field in `spec`.
    pub fn apply_to(&self, spec: &mut PoolSpec) {
        match self {
            // `state::pools::edit` checks or merges these.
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

/// Whether both exclude the same ranges for the same reasons, regardless of order and notation.
fn same_exclusions(one: &[Exclusion], other: &[Exclusion]) -> bool {
    fn exclusions_as_set(exclusions: &[Exclusion]) -> BTreeSet<(Address, Address, &str)> {
        exclusions
            .iter()
            .map(|one| (one.first, one.last, &*one.reason))
            .collect()
    }
    exclusions_as_set(one) == exclusions_as_set(other)
}

/// Whether both have the same ranges, regardless of order and notation.
fn same_dhcp_ranges(one: &[DhcpRange], other: &[DhcpRange]) -> bool {
    let as_set = |ranges: &[DhcpRange]| ranges.iter().map(|it| it.range).collect::<BTreeSet<_>>();
    as_set(one) == as_set(other)
}
