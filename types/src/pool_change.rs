//! The editable fields of a pool, in one table.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::field_change::{DnsChange, LabelsChange, ReservationsChange};
use super::former::FormerAddresses;
use super::lifecycle::ReclaimPolicy;
use super::manager::Manager;
use super::name::{Name, Owner};
use super::network_config::Route;
use super::pool::{DhcpRange, Exclusion, Gateway, PoolCidr, PoolRef, Sharing, Strategy};
use super::pool_spec::PoolSpec;
use super::prefix::{Family, Prefix};
use super::range::Range;
use super::vlan::{VlanChoice, VlanRange};

/// Each row has a variant, the field's name in the API, and the first state version in which it can be edited. A *plain*
/// change only replaces a field of [`PoolSpec`], which its row names after `in`.
macro_rules! pool_changes {
    ($($(#[$attribute:meta])* $variant:ident $value:tt = $name:literal since $version:literal $(in $($field:ident).+)?;)+) => {
        /// A change to one field of a pool.
        #[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
        pub enum PoolChange {
            $($(#[$attribute])* $variant $value,)+
        }

        impl PoolChange {
            /// The names of the editable fields in the API, in the order of the variants.
            pub const FIELDS: &[&str] = &[$($name),+];

            /// The name of the changed field in the API.
            pub fn field(&self) -> &'static str {
                match self {
                    $(Self::$variant { .. } => $name,)+
                }
            }

            /// The changes that would give a pool the values of `spec`, for all fields that an edit simply replaces.
            pub fn plain_changes(spec: &PoolSpec) -> Vec<Self> {
                Vec::from([$($(Self::$variant(spec.$($field).+.clone()),)?)+])
            }

            fn apply_if_plain(&self, spec: &mut PoolSpec) {
                match self {
                    $($(Self::$variant(value) => spec.$($field).+.clone_from(value),)?)+
                    _ => {}
                }
            }

            fn field_version(&self) -> u32 {
                match self {
                    $(Self::$variant { .. } => $version,)+
                }
            }
        }
    };
}

// The position of a row is stored, so a new row goes last.
pool_changes! {
    /// The pool's name cannot be edited. An edit may repeat the current value; any other value is refused.
    Name(Option<Name>) = "name" since 1;
    /// The address space cannot be edited. An edit may repeat the current value; any other value is refused.
    Space(Option<Name>) = "space" since 1;
    /// The address family cannot be edited. An edit may repeat the current value; any other value is refused.
    Family(Option<Family>) = "family" since 1;
    /// The parent cannot be edited. An edit may repeat the current value, so that a client can send back a pool that it
    /// has read; any other value is refused.
    Parent(Option<PoolRef>) = "parent" since 1;
    /// A child pool's prefix length cannot be edited. An edit may repeat the current value; any other value is refused.
    PrefixLength(Option<u8>) = "prefixLength" since 1;
    /// A child pool's block cannot be edited. An edit may repeat the current value; any other value is refused.
    Cidr(Option<Prefix>) = "cidr" since 1;
    /// The pool's owner cannot be edited. An edit may repeat the current value; any other value is refused.
    Owner(Option<Owner>) = "owner" since 1;
    /// Replaces the CIDRs of a root pool: new CIDRs are added, and omitted CIDRs are removed.
    Cidrs(Vec<PoolCidr>) = "cidrs" since 1;
    /// The minimum prefix length.
    MinPrefixLength(Option<u8>) = "minPrefixLength" since 1 in min_prefix_length;
    /// The maximum prefix length.
    MaxPrefixLength(Option<u8>) = "maxPrefixLength" since 1 in max_prefix_length;
    /// The default prefix length.
    DefaultPrefixLength(Option<u8>) = "defaultPrefixLength" since 1 in default_prefix_length;
    /// The allocation strategy.
    Strategy(Strategy) = "strategy" since 1 in strategy;
    /// Whether the pool reserves the addresses that hosts cannot use, such as the broadcast address.
    UsableOnly(bool) = "usableOnly" since 1 in usable_only;
    /// Whether every CIDR of the pool must be private (RFC 1918 or RFC 4193).
    PrivateOnly(bool) = "privateOnly" since 1 in private_only;
    /// Whether the pool is draining.
    Drain(bool) = "drain" since 1 in drain;
    /// Which other tenants may allocate from the pool.
    SharedWith(Sharing) = "sharedWith" since 1 in shared_with;
    /// The pool's rank among the pools that match a claim's selector.
    Priority(u16) = "priority" since 1 in priority;
    /// Replaces the list of addresses that are excluded from allocation.
    Exclude(Vec<Exclusion>) = "exclude" since 1 in exclude;
    /// The on-link prefix that the pool's holders configure.
    Subnet(Option<Prefix>) = "subnet" since 1 in subnet;
    /// The gateway that the pool's holders configure.
    Gateway(Option<Gateway>) = "gateway" since 1 in gateway;
    /// Replaces the list of routes. `None` inherits the parent's routes.
    Routes(Option<Vec<Route>>) = "routes" since 1;
    /// Changes the DNS configuration. `None` inherits the parent's configuration.
    Dns(Option<Vec<DnsChange>>) = "dns" since 1;
    /// The MTU of a holder's interface. `None` inherits the parent's MTU.
    Mtu(Option<u32>) = "mtu" since 1 in network_config.mtu;
    /// Changes the opaque parameters. `None` inherits the parent's parameters.
    Parameters(Option<LabelsChange>) = "parameters" since 1;
    /// The grace period of blocks that are released after the edit.
    GraceSeconds(Option<u32>) = "graceSeconds" since 1 in lifecycle.grace_seconds;
    /// The reclaim policy.
    ReclaimPolicy(Option<ReclaimPolicy>) = "reclaimPolicy" since 1 in lifecycle.reclaim_policy;
    /// The longest grace period that a claim may request after the edit.
    MaxGraceSeconds(Option<u32>) = "maxGraceSeconds" since 1 in lifecycle.max_grace_seconds;
    /// Whether a claim may request the reclaim policy `Retain` after the edit.
    AllowRetain(Option<bool>) = "allowRetain" since 1 in lifecycle.allow_retain;
    /// The longest lease that a claim may get after the edit.
    MaxTtlSeconds(Option<u32>) = "maxTtlSeconds" since 1 in lifecycle.max_ttl_seconds;
    /// Changes the pool's labels.
    Labels(LabelsChange) = "labels" since 1;
    /// Changes the pool's annotations.
    Annotations(LabelsChange) = "annotations" since 1;
    /// Replaces the pool's description.
    Description(Box<str>) = "description" since 1 in description;
    /// How long an empty child pool stays before it is deleted.
    KeepEmptySeconds(Option<u32>) = "keepEmptySeconds" since 3 in keep_empty_seconds;
    /// Whether later allocations are spread over the pool, so that each block can grow in place.
    Sparse(bool) = "sparse" since 4 in sparse;
    /// Replaces the list of classes that the pool offers.
    Classes(Vec<Name>) = "classes" since 4 in classes;
    /// Changes the pool's scope, such as `location=fra`. The scope of a carved pool cannot be changed.
    Scope(LabelsChange) = "scope" since 4;
    /// The class for which a pool was carved cannot be edited. An edit may only repeat the current value.
    CarvedFor(Option<Name>) = "carvedFor" since 4;
    /// Changes the blocks that the pool reserves at the ends of each CIDR.
    Reservations(Option<Vec<ReservationsChange>>) = "reservations" since 4;
    /// The longest time for which a block that is released after the edit is kept under the reclaim policy `Retain`.
    MaxRetentionSeconds(Option<u32>) = "maxRetentionSeconds" since 4 in max_retention_seconds;
    /// Whether the network, broadcast and anycast addresses may be chosen for hosts.
    AllAddresses(bool) = "allAddresses" since 5 in all_addresses;
    /// Whether a block in its grace period returns only to a claim of the same name, instead of to any claim of its
    /// owner.
    ReturnByName(bool) = "returnByName" since 6 in lifecycle.return_by_name;
    /// The program that manages the pool.
    Manager(Option<Manager>) = "manager" since 6;
    /// Replaces the pool's DHCP ranges.
    DhcpRanges {
        /// The new DHCP ranges.
        ranges: Vec<DhcpRange>,
        /// How long addresses that are removed from a DHCP range stay reserved. `None` keeps them reserved until they
        /// are reclaimed.
        grace_seconds: Option<u32>,
    } = "dhcpRanges" since 6;
    /// Frees the former addresses in these ranges.
    Reclaim(Vec<Range>) = "reclaim" since 6;
    /// Sets all former addresses of the pool, as an export lists them.
    FormerAddresses(Vec<FormerAddresses>) = "formerAddresses" since 6;
    /// Sets the names of the pools from which this pool took over claims, as an export lists them.
    TakenFrom(BTreeSet<Name>) = "takenFrom" since 6 in taken_from;
    /// Replaces the list of load balancer controllers that may claim from the pool.
    Controllers(Vec<Name>) = "controllers" since 7 in controllers;
    /// The pool's VLAN ID.
    Vlan(Option<VlanChoice>) = "vlan" since 7 in vlan.id;
    /// The pool's layer 2 domain, within which VLAN IDs are unique.
    VlanDomain(Option<Name>) = "vlanDomain" since 7 in vlan.domain;
    /// Replaces the pool's ranges of VLAN IDs.
    VlanRanges(Vec<VlanRange>) = "vlanRanges" since 7 in vlan.ranges;
}

impl PoolChange {
    /// Sets the field in `spec`, unless `state::pools::edit` has to check or merge the change.
    pub fn apply_to(&self, spec: &mut PoolSpec) {
        match self {
            Self::DhcpRanges { ranges, .. } => spec.dhcp_ranges.clone_from(ranges),
            Self::FormerAddresses(former) => spec.former_addresses = Some(former.clone()),
            Self::Routes(routes) => spec.network_config.routes = routes.as_deref().map(Arc::from),
            Self::Scope(scope) => scope.apply(&mut spec.scope),
            Self::Reservations(changes) => {
                ReservationsChange::apply(changes.as_deref(), &mut spec.reservations);
            }
            _ => self.apply_if_plain(spec),
        }
    }

    /// The first state version that supports the field and its new value.
    pub(crate) fn min_state_version(&self) -> u32 {
        match self {
            Self::Cidrs(cidrs) if cidrs.iter().any(|one| one.gateway == Some(Gateway::Off)) => 4,
            Self::Gateway(Some(Gateway::Off)) => 4,
            Self::Manager(Some(Manager::LoadBalancers)) => 7,
            _ => self.field_version(),
        }
    }
}
