//! The fields of a pool in the HTTP API, and their conversion to and from the allocator's `PoolSpec`.
//!
//! Every conversion here is exhaustive, so a new field does not compile until each has it. See `CONTRIBUTING.md`.

pub(crate) mod lists;
mod request;
pub(crate) mod status;

use ipam_types::command::{self, ChildBlock, PRIORITY_DEFAULT, PoolSource, Strategy};
use ipam_types::legacy;
use ipam_types::lifecycle::ReclaimPolicy;
use ipam_types::name::{Name, Owner};
use ipam_types::prefix::{Address, Family, Prefix};
use ipam_types::view::{self, PoolView};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use self::status::{
    CLOSED_CONDITION, DRAINING_CONDITION, FormerAddresses, PoolStatus, ResolvedCidr, gateway_text,
};
use crate::fields::{
    Alias, Exclusion, Labels, PoolCidr, PoolRef, Reservations, format_shared_with,
};
use crate::network_config::{Dns, Route, routes_for_response};
use crate::parse;
use crate::resource::resource;
use crate::scalar::{Cidr, Time};
use crate::vlan::VlanRequest;

resource! {
    /// A request to create a pool: a root pool with `cidrs`, or a child of `parent` with `prefixLength`, `cidr` or `cidrs`.
    /// Repeating it with the same content returns 200.
    request PoolCreate {
        /// Its name, unique in its tenant.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: String,
        /// Former names, as in `status.aliases` of an exported pool. Only for a new pool.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub aliases: Vec<Alias>,
        /// `status.cidrs` of an exported pool. The new pool gets these subnets and gateways, unless the request sets others, and a
        /// parent of the same tenant accepts it even against its policy. Only for a new pool.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub resolved_cidrs: Vec<ResolvedCidr>,
        /// The program that manages it: `CNI`, `Kubernetes`, `LoadBalancers`, `NodeCIDRs` or `Terraform`. In an edit, `null` removes the manager.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub manager: Option<String>,
        /// `status.formerAddresses` of an exported pool. In an edit they replace the pool's own.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub former_addresses: Option<Vec<FormerAddresses>>,
        /// `status.takenFrom` of an exported pool.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub taken_from: Vec<String>,
        /// In an edit of `dhcpRanges`: for how many seconds the addresses that leave a range stay reserved. Use the DHCP server's
        /// longest lease. If absent, they stay until they are reclaimed.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub dhcp_grace_seconds: Option<u32>,
        /// In an edit: frees the entries of `status.formerAddresses` in these CIDRs, addresses or `first-last` ranges.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub reclaim: Vec<String>,
    }
    /// A pool. The top-level fields are its configuration; `status` has the effective values and the usage.
    view Pool {
        /// Its name, unique in its tenant.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: Name,
        /// Its tenant. Present in lists across tenants.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(value_type = Option<String>)]
        pub tenant: Option<Name>,
    } status PoolStatus;

    /// The address space (routing domain) of a root pool. Defaults to `default`. Immutable.
    #[schema(value_type = Option<String>)]
    space: Option<String> as Option<Name>,
    /// The CIDRs of a root pool: at least one, all of one family, and none overlapping another root pool in the same tenant and
    /// space. An edit must list all of them, and cannot remove one that is in use. With `parent`: the blocks of a child pool
    /// that has several, which only a resize changes.
    cidrs: Vec<PoolCidr>,
    /// The expected address family; the request is refused if the CIDRs have another. Immutable.
    #[schema(value_type = crate::inline_schemas::Family)]
    family: Option<Family>,
    /// The pool from which a child pool is carved. Immutable.
    parent: Option<PoolRef>,
    /// The prefix length of a child pool, which gets the next free block. Immutable.
    prefix_length: Option<u8>,
    /// The exact block of a child pool. Immutable.
    cidr: Option<String> as Option<Cidr>,
    /// The owner of a child pool: a `/`-separated key with the broadest part first. Immutable.
    #[schema(value_type = Option<String>)]
    owner: Option<String> as Option<Owner>,
    /// The smallest prefix length (the largest block) that a claim may ask for. Defaults to that of the pool's largest CIDR.
    min_prefix_length: Option<u8>,
    /// The largest prefix length (the smallest block) that a claim may ask for. Defaults to that of a single address.
    max_prefix_length: Option<u8>,
    /// The prefix length of a claim that specifies none. Defaults to that of a single address, if `maxPrefixLength` allows it.
    default_prefix_length: Option<u8>,
    /// How a claim's block is chosen: the lowest free block (`FirstFit`), one from the smallest free range (`BestFit`), the next
    /// after the previous choice (`NextFit`), or one from the emptiest CIDR (`LeastUtilized`).
    #[schema(value_type = crate::inline_schemas::Strategy)]
    strategy: Option<Strategy> as always Strategy,
    /// In a pool of single addresses: reserve those that no host can use. These are the network and broadcast addresses in IPv4,
    /// and the subnet-router anycast address in IPv6.
    usable_only: bool,
    /// Refuse CIDRs that are not private (RFC 1918, RFC 4193).
    private_only: bool,
    /// Accept no new claims. Existing allocations stay, and can be released.
    drain: bool,
    /// The other tenants that may allocate claims and child pools from it. `["*"]` means all, and an empty list none.
    shared_with: Vec<String>,
    /// Its rank among the pools that match a selector, lowest first. Defaults to 100.
    #[schema(maximum = 1000)]
    priority: Option<u16>,
    /// Addresses that are never allocated.
    exclude: Vec<Exclusion>,
    /// The on-link prefix that holders configure. Defaults to the CIDR itself.
    subnet: Option<String> as Option<Cidr>,
    /// The gateway that holders configure: `first`, `last`, an address of the subnet or a link-local address. `off`
    /// means no gateway, even if the parent has one.
    gateway: Option<String>,
    /// The routes that holders add, in order; at most 64. If `routes`, `dns`, `mtu` or `parameters` is absent, it is inherited from
    /// the parent.
    routes: Option<Vec<Route>>,
    /// The DNS resolver configuration for holders.
    dns: Option<Dns>,
    /// The MTU of a holder's interface, in bytes: at least 68 in an IPv4 pool, 1280 in an IPv6 pool.
    #[schema(minimum = 68, maximum = 65535)]
    mtu: Option<u32>,
    /// At most 16 key-value pairs for holders, such as `interface` or `gatewayMac`. The server interprets only `vlan`.
    parameters: Option<Labels>,
    /// The grace period in seconds: how long a released block is kept for its previous holder. Defaults to 0.
    grace_seconds: Option<u32>,
    /// What happens to a released block after the grace period: `Delete` frees it, and `Retain` keeps it for its holder until it
    /// is reclaimed. Defaults to `Delete`.
    #[schema(value_type = crate::inline_schemas::ReclaimPolicy)]
    reclaim_policy: Option<ReclaimPolicy>,
    /// The longest `graceSeconds` that a claim may set. Defaults to the pool's own `graceSeconds`.
    max_grace_seconds: Option<u32>,
    /// Whether a claim may set the reclaim policy `Retain`. By default only if that is the pool's own policy.
    allow_retain: Option<bool>,
    /// The longest lease in seconds, and the default for claims that set none. If absent, claims need no lease.
    max_ttl_seconds: Option<u32>,
    /// Its labels.
    labels: Labels as always Labels,
    /// Its annotations.
    annotations: Labels,
    /// A description of at most 1,024 bytes.
    description: String,
    /// For a child pool: once it has been empty for this many seconds, it is deleted and its block returns to the parent. If
    /// absent, it stays.
    keep_empty_seconds: Option<u32>,
    /// Spread the blocks over the pool, so that each can grow in place (RFC 3531). Needs the strategy `FirstFit`.
    sparse: bool,
    /// The classes that it offers: at most 64, of its own family and without a parent. They need not exist yet.
    classes: Vec<String>,
    /// A value for each role, such as `location`. It serves only claims of a class whose scope has all of them.
    scope: Labels,
    /// The class whose pool for `scope` this child pool is. Set when a claim carves the pool. Immutable, and so is its `scope`.
    #[schema(value_type = Option<String>)]
    carved_for: Option<String> as Option<Name>,
    /// Blocks at the ends of each CIDR that are never allocated.
    reservations: Option<Reservations>,
    /// The longest time in seconds for which a released block is kept under `Retain`. If absent, there is no limit.
    max_retention_seconds: Option<u32>,
    /// Let claims get the network, broadcast and anycast addresses of a subnet that has a gateway. By default they get one only if
    /// they ask for it.
    all_addresses: bool,
    /// The ranges that a DHCP server leases from, each `first-last` or a CIDR; at most 256. ipamd chooses no address in them.
    dhcp_ranges: Vec<String>,
    /// Return a block in its grace period only to a claim of the same name and owner. By default any claim of the owner can get it.
    return_by_name: bool,
    /// The load balancer controllers that may claim from it and from its descendants; at most 1,000. After a restore, it stays
    /// closed until each of them has reported without conflicts.
    controllers: Vec<String>,
    /// Its VLAN ID, unique in its `vlanDomain`. A request may also say `"next"` for the lowest free one, and `{"sameAs": POOL}` or
    /// `{"shared": ID}` to share one. The label `vlan` repeats it. `status.vlan` has the effective ID.
    vlan: Option<VlanRequest> as Option<u16>,
    /// The layer 2 domain of the pool and its descendants, such as the name of a site. It is independent of the space.
    #[schema(value_type = Option<String>)]
    vlan_domain: Option<String> as Option<Name>,
    /// The IDs from which `next` chooses, such as `100-199`; at most 64 ranges. Defaults to the parent's, or else to 1-4094.
    vlan_ranges: Vec<String>,
}

impl Pool {
    /// The CIDRs that the pool has, whether they were given or carved from a parent.
    pub fn allocated_cidrs(&self) -> impl Iterator<Item = Prefix> {
        self.status.allocated_cidrs.iter().map(|cidr| cidr.0)
    }

    /// The pool is closed after a restore.
    pub fn is_closed(&self) -> bool {
        self.closed_since().is_some()
    }

    /// When the pool was closed, or `None` if the pool is open.
    pub(crate) fn closed_since(&self) -> Option<Time> {
        self.condition_since(CLOSED_CONDITION)
    }

    /// When the pool's field `drain` was set, or `None` if the field is not set.
    pub fn draining_since(&self) -> Option<Time> {
        self.condition_since(DRAINING_CONDITION)
            .filter(|_| self.drain)
    }

    fn condition_since(&self, kind: &str) -> Option<Time> {
        let mut conditions = self.status.conditions.iter();
        Some(conditions.find(|it| it.kind == kind)?.last_transition_time)
    }

    /// Whether the pool belongs to this tenant, or is shared with this tenant. A pool that names no tenant counts as this tenant's.
    pub fn is_usable_by(&self, tenant: &Name) -> bool {
        self.tenant.as_ref().is_none_or(|owner| owner == tenant)
            || (self.shared_with.iter()).any(|with| with == "*" || with == tenant.as_str())
    }

    /// The program that manages it. A server of 0.4.0 or earlier shows only the legacy keys.
    pub fn manager(&self) -> Option<command::Manager> {
        match &self.status.manager {
            Some(shown) => parse::manager(shown).ok(),
            None => legacy::POOL_KEYS.declared_manager(
                |key| self.labels.0.contains_key(key),
                |key| self.annotations.0.contains_key(key),
            ),
        }
    }

    /// Adds the tenant, for a list across tenants.
    pub fn with_tenant(view: &PoolView) -> Self {
        Self {
            tenant: Some(view.spec.tenant.clone()),
            ..Self::from(view)
        }
    }
}

impl From<&PoolView> for Pool {
    fn from(view: &PoolView) -> Self {
        let spec = &view.spec;
        let (space, cidrs, parent, block) = match &spec.source {
            PoolSource::Root { cidrs, .. } => (
                Some(view.space.clone()),
                cidrs
                    .iter()
                    .map(|cidr| cidr_for_response(view, cidr))
                    .collect(),
                None,
                None,
            ),
            PoolSource::Child { parent, block } => {
                let cidrs = spec
                    .child_cidrs
                    .iter()
                    .map(|cidr| cidr_for_response(view, cidr));
                let block = spec.child_cidrs.is_empty().then_some(*block);
                (None, cidrs.collect(), Some(PoolRef::from(parent)), block)
            }
        };
        let (prefix_length, cidr) = match block {
            None => (None, None),
            Some(ChildBlock::Length(length)) => (Some(length), None),
            Some(ChildBlock::Cidr(cidr)) => (None, Some(Cidr(cidr))),
        };
        Self {
            name: spec.name.clone(),
            tenant: None,
            space,
            cidrs,
            family: spec.family,
            parent,
            prefix_length,
            cidr,
            owner: spec.owner.clone(),
            min_prefix_length: spec.min_prefix_length,
            max_prefix_length: spec.max_prefix_length,
            default_prefix_length: spec.default_prefix_length,
            strategy: spec.strategy,
            usable_only: spec.usable_only,
            private_only: spec.private_only,
            drain: spec.drain,
            shared_with: format_shared_with(&spec.shared_with),
            priority: (spec.priority != PRIORITY_DEFAULT).then_some(spec.priority),
            exclude: spec.exclude.iter().map(Exclusion::from).collect(),
            subnet: spec.subnet.map(Cidr),
            gateway: match &*view.cidrs {
                [only] if shows_gateway_as_address(view, only) => {
                    only.gateway.as_ref().map(Address::to_string)
                }
                _ => spec.gateway.map(gateway_text),
            },
            routes: routes_for_response(&spec.network_config),
            dns: spec.network_config.dns.as_deref().map(Dns::from),
            mtu: spec.network_config.mtu,
            parameters: spec.network_config.parameters.as_deref().map(Labels::from),
            grace_seconds: spec.lifecycle.grace_seconds,
            reclaim_policy: spec.lifecycle.reclaim_policy,
            max_grace_seconds: spec.lifecycle.max_grace_seconds,
            allow_retain: spec.lifecycle.allow_retain,
            max_ttl_seconds: spec.lifecycle.max_ttl_seconds,
            labels: Labels::from(&spec.labels),
            annotations: Labels::from(&spec.annotations),
            description: spec.description.to_string(),
            keep_empty_seconds: spec.keep_empty_seconds,
            sparse: spec.sparse,
            classes: spec.classes.iter().map(Name::to_string).collect(),
            scope: Labels::from(&spec.scope),
            carved_for: spec.carved_for.clone(),
            reservations: spec.reservations.map(Into::into),
            max_retention_seconds: spec.max_retention_seconds,
            all_addresses: spec.all_addresses,
            dhcp_ranges: spec
                .dhcp_ranges
                .iter()
                .map(|it| it.text.to_string())
                .collect(),
            return_by_name: spec.lifecycle.return_by_name,
            controllers: spec.controllers.iter().map(Name::to_string).collect(),
            vlan: spec.vlan.number(),
            vlan_domain: spec.vlan.domain.clone(),
            vlan_ranges: spec.vlan.ranges.iter().map(ToString::to_string).collect(),
            status: PoolStatus::from(view),
        }
    }
}

/// Whether to show the gateway as an address instead of its rule. After an edit that left the gateway in place, the rule would give
/// a copy of the pool a different one. Only for pools of single addresses, since other pools pass the rule on to their children.
fn shows_gateway_as_address(view: &PoolView, cidr: &view::PoolCidrView) -> bool {
    cidr.gateway_stays && view.default_prefix_length == Some(view.family.bits())
}

/// A listed CIDR as configured. If there are several, it includes a gateway that stayed in place after an edit.
fn cidr_for_response(view: &PoolView, stated: &command::PoolCidr) -> PoolCidr {
    let mut cidr = PoolCidr::from(stated);
    if let [_, _, ..] = &*view.cidrs {
        let mut there = view.cidrs.iter();
        let stays =
            there.find(|one| one.cidr == stated.cidr && shows_gateway_as_address(view, one));
        if let Some(gateway) = stays.and_then(|one| one.gateway) {
            cidr.gateway = Some(gateway.to_string());
        }
    }
    cidr
}
