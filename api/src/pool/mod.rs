//! The fields of a pool in the HTTP API, and their conversion to and from the allocator's `PoolSpec`.
//!
//! Every conversion here is exhaustive, so a new field does not compile until each has it. See `CONTRIBUTING.md`.

pub(crate) mod lists;
pub(crate) mod status;

use allocator::command::{
    self, ChildBlock, PRIORITY_DEFAULT, PRIORITY_MAX, PoolSource, PoolSpec, Strategy,
};
use allocator::edit::{DnsChange, PoolChange};
use allocator::legacy;
use allocator::lifecycle::{PoolLifecycle, ReclaimPolicy};
use allocator::name::{self, Name, Owner};
use allocator::network_config::NetworkConfig;
use allocator::prefix::{Address, Family};
use allocator::view::{self, PoolView};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use self::lists::{parse_aliases, parse_exclusion, parse_pool_cidrs, parse_sharing};
use self::status::{CLOSED_CONDITION, FormerAddresses, PoolStatus, ResolvedCidr, gateway_text};
use crate::fields::{
    Alias, Exclusion, Labels, PoolCidr, PoolRef, Reservations, format_shared_with,
};
use crate::network_config::{self, Dns, Route, routes_for_response};
use crate::parse;
use crate::patch::PatchKeys;
use crate::resource::resource;
use crate::scalar::Cidr;
use crate::validation::{RequestValidator, ValidationResult, validate_each};

resource! {
    /// A request to create a pool: a root pool with `cidrs`, or a child of `parent` with `prefixLength`, `cidr` or `cidrs`.
    /// Repeating it with the same content returns 200.
    request PoolCreate {
        /// Its name, unique in its tenant.
        #[schema(schema_with = crate::scalar::name_schema)]
        pub name: String,
        /// Former names, as in `status.aliases` of an exported pool. Only for a new pool.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub aliases: Vec<Alias>,
        /// `status.cidrs` of an exported pool. The new pool gets these subnets and gateways, unless the request sets others, and a
        /// parent of the same tenant accepts it even against its policy. Only for a new pool.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        pub resolved_cidrs: Vec<ResolvedCidr>,
        /// The program that manages it: `CNI`, `Kubernetes` or `Terraform`. In an edit, `null` removes the manager.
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
        #[schema(schema_with = crate::scalar::name_schema)]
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
    #[schema(schema_with = crate::scalar::family_schema)]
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
    /// The smallest prefix length (the largest block) that a claim may ask for.
    min_prefix_length: Option<u8>,
    /// The largest prefix length (the smallest block) that a claim may ask for.
    max_prefix_length: Option<u8>,
    /// The prefix length of a claim that specifies none.
    default_prefix_length: Option<u8>,
    /// The strategy that chooses a free block for a claim.
    #[schema(schema_with = crate::scalar::strategy_schema)]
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
    /// At most 16 key-value pairs for holders, such as `interface`, `gatewayMac` or `vlan`. The server does not interpret them.
    parameters: Option<Labels>,
    /// The grace period in seconds: how long a released block is kept for its previous holder. Defaults to 0.
    grace_seconds: Option<u32>,
    /// What happens to a released block after the grace period. Defaults to `Delete`.
    #[schema(schema_with = crate::scalar::reclaim_policy_schema)]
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
}

impl PoolCreate {
    /// The fields that a new pool and an edit have in common.
    pub(crate) fn parse_spec(
        &self,
        check: &mut RequestValidator,
        tenant: &Name,
        name: ValidationResult<Name>,
        source: ValidationResult<PoolSource>,
    ) -> ValidationResult<PoolSpec> {
        let owner = check.parse_optional_field("owner", self.owner.as_deref(), parse::owner);
        let shared_with = parse_sharing(check, "sharedWith", &self.shared_with);
        let aliases = parse_aliases(check, &self.aliases);
        let priority = check.validate_range("priority", self.priority, 0..=PRIORITY_MAX);
        let exclude = validate_each(&self.exclude, |index, item| {
            parse_exclusion(check, &format!("exclude[{index}]"), item)
        });
        let subnet = check.parse_optional_field("subnet", self.subnet.as_deref(), parse::cidr);
        let gateway =
            check.parse_optional_field("gateway", self.gateway.as_deref(), parse::gateway);
        let routes = self.routes.as_deref();
        let routes = routes.map(|routes| network_config::parse_routes(check, routes));
        let dns = self
            .dns
            .as_ref()
            .map(|dns| network_config::parse_dns(check, dns));
        let labels = check.validate_labels("labels", &self.labels);
        let annotations = check.validate_labels("annotations", &self.annotations);
        let description = check.validate_description("description", &self.description);
        let classes = check.parse_list_field("classes", &self.classes, parse::name);
        let carved_for =
            check.parse_optional_field("carvedFor", self.carved_for.as_deref(), parse::name);
        let manager =
            check.parse_optional_field("manager", self.manager.as_deref(), parse::manager);
        let dhcp_ranges = check
            .validate_list_length(
                "dhcpRanges",
                self.dhcp_ranges.len(),
                command::DhcpRange::PER_POOL_MAX,
            )
            .and_then(|()| {
                check.parse_list_field("dhcpRanges", &self.dhcp_ranges, parse::dhcp_range)
            });
        let taken_from = check.parse_list_field("takenFrom", &self.taken_from, parse::name);
        let former_addresses = self
            .former_addresses
            .as_deref()
            .map(|all| lists::parse_former_addresses(check, all));
        Ok(PoolSpec {
            tenant: tenant.clone(),
            name: name?,
            source: source?,
            family: self.family,
            owner: owner?,
            min_prefix_length: self.min_prefix_length,
            max_prefix_length: self.max_prefix_length,
            default_prefix_length: self.default_prefix_length,
            strategy: self.strategy.unwrap_or_default(),
            usable_only: self.usable_only,
            private_only: self.private_only,
            drain: self.drain,
            shared_with: shared_with?,
            priority: priority?.unwrap_or(PRIORITY_DEFAULT),
            exclude: exclude?,
            subnet: subnet?,
            gateway: gateway?,
            network_config: NetworkConfig {
                routes: routes.transpose()?.map(Into::into),
                dns: dns.transpose()?.map(Into::into),
                mtu: self.mtu,
                // The state machine checks their bounds, which apply to the merged result.
                parameters: self
                    .parameters
                    .as_ref()
                    .map(|set| name::Labels::from(set).into()),
            },
            lifecycle: PoolLifecycle {
                grace_seconds: self.grace_seconds,
                reclaim_policy: self.reclaim_policy,
                max_grace_seconds: self.max_grace_seconds,
                allow_retain: self.allow_retain,
                max_ttl_seconds: self.max_ttl_seconds,
                return_by_name: self.return_by_name,
            },
            labels: labels?,
            annotations: annotations?,
            description: description?,
            keep_empty_seconds: self.keep_empty_seconds,
            sparse: self.sparse,
            child_cidrs: Vec::new(),
            aliases: aliases?,
            classes: classes?,
            scope: name::Labels::from(&self.scope),
            carved_for: carved_for?,
            reservations: self.reservations.map(Into::into),
            max_retention_seconds: self.max_retention_seconds,
            all_addresses: self.all_addresses,
            exported: self.resolved_cidrs.iter().map(Into::into).collect(),
            manager: manager?,
            dhcp_ranges: dhcp_ranges?,
            taken_from: taken_from?.into_iter().collect(),
            former_addresses: former_addresses.transpose()?,
        })
    }

    /// The changes in a merge patch.
    pub(crate) fn parse_changes(
        &self,
        check: &mut RequestValidator,
        stated: &PatchKeys,
        tenant: &Name,
        pool: &Name,
    ) -> ValidationResult<Vec<PoolChange>> {
        let name = stated.text_if_set("name", &self.name);
        let name = check.parse_optional_field("name", name, parse::name);
        let space = check.parse_optional_field("space", self.space.as_deref(), parse::name);
        let parent = self.parent.as_ref();
        let parent = parent.map(|parent| check.parse_pool_ref("parent", parent));
        let cidr = check.parse_optional_field("cidr", self.cidr.as_deref(), parse::cidr);
        let cidrs = parse_pool_cidrs(check, &self.cidrs);
        for field in ["aliases", "resolvedCidrs"]
            .into_iter()
            .filter(|it| stated.has(it))
        {
            check.record_problem(field, "is set in an edit", "only for a new pool");
        }
        if self.dhcp_grace_seconds.is_some() && !stated.has("dhcpRanges") {
            check.record_problem(
                "dhcpGraceSeconds",
                "is set without dhcpRanges",
                "only in an edit of dhcpRanges",
            );
        }
        let reclaim = check
            .validate_list_length(
                "reclaim",
                self.reclaim.len(),
                command::DhcpRange::PER_POOL_MAX,
            )
            .and_then(|()| check.parse_list_field("reclaim", &self.reclaim, parse::range));
        // The fields above validate the source of its blocks.
        let source = PoolSource::Root {
            space: None,
            cidrs: Vec::new(),
        };
        let PoolSpec {
            tenant: _,
            name: _,
            source: _,
            family,
            owner,
            min_prefix_length,
            max_prefix_length,
            default_prefix_length,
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
                PoolLifecycle {
                    grace_seconds,
                    reclaim_policy,
                    max_grace_seconds,
                    allow_retain,
                    max_ttl_seconds,
                    return_by_name,
                },
            labels,
            annotations,
            description,
            keep_empty_seconds,
            sparse,
            child_cidrs: _,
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
            taken_from,
            former_addresses,
        } = self.parse_spec(check, tenant, Ok(pool.clone()), Ok(source))?;
        let parameters = parameters.map(|set| name::Labels::clone(&set));
        let parameters = parameters.map(|set| stated.labels_change("parameters", set));
        let dns = dns.map(|dns| {
            let dns = allocator::network_config::Dns::clone(&dns);
            let parts = [
                ("nameservers", DnsChange::Nameservers(dns.nameservers)),
                ("domain", DnsChange::Domain(dns.domain)),
                ("search", DnsChange::Search(dns.search)),
                ("options", DnsChange::Options(dns.options)),
            ];
            stated.filter_subfield_changes("dns", parts)
        });
        let labels = stated.labels_change("labels", labels);
        let annotations = stated.labels_change("annotations", annotations);
        Ok(stated.filter_present_changes([
            ("name", PoolChange::Name(name?)),
            ("space", PoolChange::Space(space?)),
            ("family", PoolChange::Family(family)),
            ("parent", PoolChange::Parent(parent.transpose()?)),
            ("prefixLength", PoolChange::PrefixLength(self.prefix_length)),
            ("cidr", PoolChange::Cidr(cidr?)),
            ("owner", PoolChange::Owner(owner)),
            ("cidrs", PoolChange::Cidrs(cidrs?)),
            (
                "minPrefixLength",
                PoolChange::MinPrefixLength(min_prefix_length),
            ),
            (
                "maxPrefixLength",
                PoolChange::MaxPrefixLength(max_prefix_length),
            ),
            (
                "defaultPrefixLength",
                PoolChange::DefaultPrefixLength(default_prefix_length),
            ),
            ("strategy", PoolChange::Strategy(strategy)),
            ("usableOnly", PoolChange::UsableOnly(usable_only)),
            ("privateOnly", PoolChange::PrivateOnly(private_only)),
            ("drain", PoolChange::Drain(drain)),
            ("sharedWith", PoolChange::SharedWith(shared_with)),
            ("priority", PoolChange::Priority(priority)),
            ("exclude", PoolChange::Exclude(exclude)),
            ("subnet", PoolChange::Subnet(subnet)),
            ("gateway", PoolChange::Gateway(gateway)),
            (
                "routes",
                PoolChange::Routes(routes.map(|routes| routes.to_vec())),
            ),
            ("dns", PoolChange::Dns(dns)),
            ("mtu", PoolChange::Mtu(mtu)),
            ("parameters", PoolChange::Parameters(parameters)),
            ("graceSeconds", PoolChange::GraceSeconds(grace_seconds)),
            (
                "maxGraceSeconds",
                PoolChange::MaxGraceSeconds(max_grace_seconds),
            ),
            ("maxTtlSeconds", PoolChange::MaxTtlSeconds(max_ttl_seconds)),
            ("reclaimPolicy", PoolChange::ReclaimPolicy(reclaim_policy)),
            ("allowRetain", PoolChange::AllowRetain(allow_retain)),
            ("labels", PoolChange::Labels(labels)),
            ("annotations", PoolChange::Annotations(annotations)),
            ("description", PoolChange::Description(description)),
            (
                "keepEmptySeconds",
                PoolChange::KeepEmptySeconds(keep_empty_seconds),
            ),
            ("sparse", PoolChange::Sparse(sparse)),
            ("allAddresses", PoolChange::AllAddresses(all_addresses)),
            ("returnByName", PoolChange::ReturnByName(return_by_name)),
            ("manager", PoolChange::Manager(manager)),
            (
                "dhcpRanges",
                PoolChange::DhcpRanges {
                    ranges: dhcp_ranges,
                    grace_seconds: self.dhcp_grace_seconds,
                },
            ),
            ("reclaim", PoolChange::Reclaim(reclaim?)),
            (
                "formerAddresses",
                PoolChange::FormerAddresses(former_addresses.unwrap_or_default()),
            ),
            ("takenFrom", PoolChange::TakenFrom(taken_from)),
            (
                "maxRetentionSeconds",
                PoolChange::MaxRetentionSeconds(max_retention_seconds),
            ),
            ("classes", PoolChange::Classes(classes)),
            (
                "scope",
                PoolChange::Scope(stated.labels_change("scope", scope)),
            ),
            ("carvedFor", PoolChange::CarvedFor(carved_for)),
            (
                "reservations",
                PoolChange::Reservations(stated.reservations_changes(reservations)),
            ),
        ]))
    }
}

impl Pool {
    /// The pool is closed after a restore.
    pub fn is_closed(&self) -> bool {
        let mut conditions = self.status.conditions.iter();
        conditions.any(|condition| condition.kind == CLOSED_CONDITION)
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
                let block = Some(*block).filter(|_| spec.child_cidrs.is_empty());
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
