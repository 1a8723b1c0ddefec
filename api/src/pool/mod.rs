//! The fields of a pool in the HTTP API, and their conversion to and from the allocator's `PoolSpec`.
//!
//! Every conversion here is exhaustive, so a new field does not compile until every conversion handles it. See
//! `CONTRIBUTING.md`.

pub(crate) mod lists;
mod request;
pub(crate) mod status;

use ipam_types::command::{self, ChildBlock, PRIORITY_DEFAULT, PoolSource, Strategy};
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
    /// A request to create a pool. A root pool needs `cidrs`. A child pool needs `parent`, and one of `prefixLength`,
    /// `cidr` and `cidrs`. Repeating the request with the same content returns 200.
    request PoolCreate {
        /// The pool's name, unique in its tenant.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: String,
        /// The pool's former names, for recreating an exported pool: copy them from its `status.aliases`. Not allowed
        /// in an edit.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub aliases: Vec<Alias>,
        /// The subnets and gateways of an exported pool, copied from its `status.cidrs`. The new pool gets them unless
        /// the request sets others. With this field, a parent of the same tenant accepts the pool even if the parent's
        /// policy would refuse it. Not allowed in an edit.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub resolved_cidrs: Vec<ResolvedCidr>,
        /// The program that manages the pool: `CNI`, `Kubernetes`, `LoadBalancers`, `NodeCIDRs` or `Terraform`. In an
        /// edit, `null` removes the manager.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub manager: Option<String>,
        /// The former addresses of an exported pool, copied from its `status.formerAddresses`. In an edit, the list
        /// replaces the pool's former addresses.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub former_addresses: Option<Vec<FormerAddresses>>,
        /// The names of the pools from which an exported pool has taken over claims, copied from its
        /// `status.takenFrom`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub taken_from: Vec<String>,
        /// How long addresses that an edit removes from `dhcpRanges` stay reserved, in seconds. Use the DHCP server's
        /// longest lease time. If absent, they stay reserved until you free them with `reclaim`. Allowed only in an
        /// edit that sets `dhcpRanges`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub dhcp_grace_seconds: Option<u32>,
        /// The CIDRs, addresses or `first-last` ranges in which to free the pool's former addresses
        /// (`status.formerAddresses`). Allowed only in an edit.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub reclaim: Vec<String>,
    }
    /// A pool. The top-level fields are its configuration; `status` has the effective values and the usage.
    view Pool {
        /// The pool's name, unique in its tenant.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: Name,
        /// The tenant that owns the pool. Present only in lists across tenants.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(value_type = Option<String>)]
        pub tenant: Option<Name>,
    } status PoolStatus;

    /// The address space (routing domain) of a root pool. Defaults to `default`. Immutable.
    #[schema(value_type = Option<String>)]
    space: Option<String> as Option<Name>,
    /// The pool's CIDRs. A root pool needs at least one. They must be of one family, and must not overlap another root
    /// pool in the same tenant and space. An edit must list all CIDRs, and cannot remove a CIDR that is in use. A child
    /// pool uses this field if it has several blocks, and only a resize can change those.
    cidrs: Vec<PoolCidr>,
    /// The expected address family. If set, the request is refused if the pool's CIDRs are of the other family.
    /// Immutable.
    #[schema(value_type = crate::inline_schemas::Family)]
    family: Option<Family>,
    /// The pool from which this child pool takes its addresses. Absent for a root pool. Immutable.
    parent: Option<PoolRef>,
    /// For a child pool: the prefix length of its block. The pool gets the parent's next free block of that length.
    /// Immutable.
    prefix_length: Option<u8>,
    /// For a child pool: the exact block to take from the parent, instead of `prefixLength`. Immutable.
    cidr: Option<String> as Option<Cidr>,
    /// The optional owner of a child pool: a `/`-separated key with the broadest part first, such as `node-1/eth0`.
    /// Immutable.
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
    /// Whether a pool of single addresses reserves the addresses that no host can use: the network and broadcast
    /// addresses in IPv4, and the subnet-router anycast address in IPv6.
    usable_only: bool,
    /// Whether the pool refuses CIDRs that are not private (RFC 1918, RFC 4193).
    private_only: bool,
    /// Whether the pool refuses new claims. Existing allocations stay, and can be released.
    drain: bool,
    /// The other tenants that may create claims and child pools in this pool. `["*"]` means all tenants. By default the
    /// pool is not shared.
    shared_with: Vec<String>,
    /// The pool's rank among the pools that match a claim's selector. The pool with the lowest value is tried first.
    /// Defaults to 100.
    #[schema(maximum = 1000)]
    priority: Option<u16>,
    /// Addresses that are never allocated.
    exclude: Vec<Exclusion>,
    /// The subnet (on-link prefix) that holders configure on their interfaces. By default each CIDR of the pool is its
    /// own subnet, but a new child pool gets its parent's subnet if the parent's was set or inherited.
    subnet: Option<String> as Option<Cidr>,
    /// The gateway that holders configure: `first` or `last` for the subnet's first or last usable address, an address
    /// in the subnet, or a link-local address. `off` means no gateway, even if the parent has one.
    gateway: Option<String>,
    /// The routes that holders configure, in order; at most 64. If absent, the pool inherits its parent's routes.
    routes: Option<Vec<Route>>,
    /// The DNS resolver configuration for holders. If absent, the pool inherits its parent's.
    dns: Option<Dns>,
    /// The MTU of a holder's interface, in bytes: at least 68 in an IPv4 pool, 1280 in an IPv6 pool. If absent, the
    /// pool inherits its parent's.
    #[schema(minimum = 68, maximum = 65535)]
    mtu: Option<u32>,
    /// At most 16 key-value pairs for holders, such as `interface` or `gatewayMac`. The server interprets only the key
    /// `vlan`. If absent, the pool inherits its parent's.
    parameters: Option<Labels>,
    /// The grace period in seconds: how long a released block is kept for its previous holder. Defaults to 0.
    grace_seconds: Option<u32>,
    /// What happens to a released block. `Delete` frees the block after the grace period. `Retain` ignores
    /// `graceSeconds`, and keeps the block for its last holder until an operator reclaims it or a retention limit, such
    /// as `maxRetentionSeconds`, has passed. Defaults to `Delete`.
    #[schema(value_type = crate::inline_schemas::ReclaimPolicy)]
    reclaim_policy: Option<ReclaimPolicy>,
    /// The longest `graceSeconds` that a claim may set. Defaults to the pool's own `graceSeconds`.
    max_grace_seconds: Option<u32>,
    /// Whether a claim may set the reclaim policy `Retain`. By default this is allowed only if the pool's own
    /// `reclaimPolicy` is `Retain`.
    allow_retain: Option<bool>,
    /// The longest lease that a claim may have, in seconds. A claim that sets no `ttlSeconds` gets a lease of this
    /// length. If absent, claims need no lease.
    max_ttl_seconds: Option<u32>,
    /// The pool's labels, by which a claim's `poolSelector` and list filters can select it.
    labels: Labels as always Labels,
    /// The pool's annotations: key-value pairs that selectors do not test.
    annotations: Labels,
    /// A description of at most 1,024 bytes.
    description: String,
    /// How long a child pool may be empty, in seconds, before it is deleted and its block returns to the parent. If
    /// absent, an empty pool is kept.
    keep_empty_seconds: Option<u32>,
    /// Whether the pool spreads its blocks over its addresses, so that each block has room to grow in place (RFC 3531).
    /// Needs the strategy `FirstFit`.
    sparse: bool,
    /// The classes whose claims the pool serves; at most 64. Each class must have the pool's address family and no
    /// parent class. The classes need not exist yet.
    classes: Vec<String>,
    /// The pool's scope: a value for each scope role, such as `{"location": "fra"}`. The pool serves a claim of a class
    /// only if the claim's scope has all these values.
    scope: Labels,
    /// The class for which this child pool was created, to serve the claims with the pool's `scope`. ipamd sets it when
    /// a claim first needs the pool. Absent for other pools. Immutable, and so is the `scope` of such a pool.
    #[schema(value_type = Option<String>)]
    carved_for: Option<String> as Option<Name>,
    /// Blocks at the ends of each CIDR that are never allocated.
    reservations: Option<Reservations>,
    /// The longest time in seconds for which a released block is kept under `Retain`. If absent, there is no limit.
    max_retention_seconds: Option<u32>,
    /// Whether the pool may choose the network, broadcast and anycast addresses of a subnet that has a gateway. By
    /// default a claim gets such an address only if it requests it as its `cidr`.
    all_addresses: bool,
    /// The ranges from which a DHCP server leases addresses, each as `first-last` or a CIDR; at most 256. ipamd never
    /// chooses an address in these ranges.
    dhcp_ranges: Vec<String>,
    /// Whether a block in its grace period returns only to a claim with the same name and owner. By default any claim
    /// of the same owner can get the block.
    return_by_name: bool,
    /// The load balancer controllers that may claim from the pool and its descendants; at most 1,000. After a restore,
    /// the pool stays closed until each listed controller has reported without conflicts.
    controllers: Vec<String>,
    /// The pool's own VLAN ID, unique in its VLAN domain. Instead of an ID, a request may have `"next"` for the lowest
    /// free ID, or `{"sameAs": POOL}` or `{"shared": ID}` to share an ID with another pool. The label `vlan` gets the
    /// same ID. `status.vlan` has the effective ID, which may be inherited.
    vlan: Option<VlanRequest> as Option<u16>,
    /// The layer 2 domain in which the VLAN IDs of the pool and its descendants are unique, such as the name of a site.
    /// The domain is independent of the address space.
    #[schema(value_type = Option<String>)]
    vlan_domain: Option<String> as Option<Name>,
    /// The ranges of VLAN IDs from which `"vlan": "next"` chooses, such as `100-199`; at most 64 ranges. Defaults to
    /// the parent's ranges, or else to 1-4094.
    vlan_ranges: Vec<String>,
}

impl Pool {
    /// The CIDRs that the pool has, whether they were given or carved from a parent.
    pub fn allocated_cidrs(&self) -> impl Iterator<Item = Prefix> {
        self.status.allocated_cidrs.iter().map(|cidr| cidr.0)
    }

    /// Whether the pool is closed after a restore.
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

    /// Returns the program that manages the pool, if any.
    pub fn manager(&self) -> Option<command::Manager> {
        parse::manager(self.status.manager.as_ref()?).ok()
    }

    /// Converts a pool's view to a response that includes its `tenant`, for a list across tenants.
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

/// Whether a response shows the gateway as an address instead of as a rule such as `last`. This is needed after an edit
/// that left the gateway in place, because the rule would give a copy of the pool a different gateway. It applies only
/// to pools of single addresses, since other pools pass the rule on to their children.
fn shows_gateway_as_address(view: &PoolView, cidr: &view::PoolCidrView) -> bool {
    cidr.gateway_stays && view.default_prefix_length == Some(view.family.bits())
}

/// Converts an entry of a pool's `cidrs` for a response. If the pool has several CIDRs, and an edit left this CIDR's
/// gateway in place, the entry shows the gateway as an address.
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
