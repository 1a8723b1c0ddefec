//! Converts the fields of a pool's request or merge patch to the allocator's types.

use ipam_types::command::{self, PRIORITY_DEFAULT, PRIORITY_MAX, PoolSource, PoolSpec};
use ipam_types::edit::{DnsChange, PoolChange};
use ipam_types::lifecycle::PoolLifecycle;
use ipam_types::name::{self, Name};
use ipam_types::network_config::NetworkConfig;
use ipam_types::vlan::{VlanRange, VlanSettings};

use super::lists::{
    parse_aliases, parse_exclusion, parse_former_addresses, parse_pool_cidrs, parse_sharing,
};
use crate::network_config::{self};
use crate::parse;
use crate::patch::PatchKeys;
use crate::validation::{RequestValidator, ValidationResult, validate_each};
use crate::vlan;

use super::PoolCreate;

impl PoolCreate {
    /// Parses the fields that a new pool and an edit have in common into a `PoolSpec`.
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
        let controllers = check.parse_list_field("controllers", &self.controllers, parse::name);
        let vlan = self.parse_vlan(check);
        let former_addresses = self
            .former_addresses
            .as_deref()
            .map(|all| parse_former_addresses(check, all));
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
                // The limits of the parameters are not checked here. They apply to the result of a merge patch, so the
                // state machine checks them.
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
            controllers: controllers?,
            vlan: vlan?,
        })
    }

    fn parse_vlan(&self, check: &mut RequestValidator) -> ValidationResult<VlanSettings> {
        let id = self.vlan.as_ref().map(|it| it.to_choice(check));
        let domain =
            check.parse_optional_field("vlanDomain", self.vlan_domain.as_deref(), parse::name);
        check.validate_list_length(
            "vlanRanges",
            self.vlan_ranges.len(),
            VlanRange::PER_POOL_MAX,
        )?;
        Ok(VlanSettings {
            ranges: check.parse_list_field("vlanRanges", &self.vlan_ranges, vlan::parse_range)?,
            id: id.transpose()?,
            domain: domain?,
        })
    }

    /// Converts a pool's merge patch to a list of changes, one for each field in `stated`.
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
        // Give `parse_spec` a placeholder source. The patch's `space`, `parent`, `cidr` and `cidrs` were already parsed
        // above.
        let source = PoolSource::Root {
            space: None,
            cidrs: Vec::new(),
        };
        let spec = self.parse_spec(check, tenant, Ok(pool.clone()), Ok(source))?;
        let mut changes = PoolChange::plain_changes(&spec);
        let NetworkConfig {
            routes,
            dns,
            parameters,
            ..
        } = spec.network_config;
        let parameters = parameters.map(|set| name::Labels::clone(&set));
        let parameters = parameters.map(|set| stated.labels_change("parameters", set));
        let dns = dns.map(|dns| {
            let dns = ipam_types::network_config::Dns::clone(&dns);
            let parts = [
                ("nameservers", DnsChange::Nameservers(dns.nameservers)),
                ("domain", DnsChange::Domain(dns.domain)),
                ("search", DnsChange::Search(dns.search)),
                ("options", DnsChange::Options(dns.options)),
            ];
            stated.filter_subfield_changes("dns", parts)
        });
        changes.extend([
            PoolChange::Name(name?),
            PoolChange::Space(space?),
            PoolChange::Family(spec.family),
            PoolChange::Parent(parent.transpose()?),
            PoolChange::PrefixLength(self.prefix_length),
            PoolChange::Cidr(cidr?),
            PoolChange::Owner(spec.owner),
            PoolChange::Cidrs(cidrs?),
            PoolChange::Routes(routes.map(|routes| routes.to_vec())),
            PoolChange::Dns(dns),
            PoolChange::Parameters(parameters),
            PoolChange::Labels(stated.labels_change("labels", spec.labels)),
            PoolChange::Annotations(stated.labels_change("annotations", spec.annotations)),
            PoolChange::Scope(stated.labels_change("scope", spec.scope)),
            PoolChange::CarvedFor(spec.carved_for),
            PoolChange::Reservations(stated.reservations_changes(spec.reservations)),
            PoolChange::Manager(spec.manager),
            PoolChange::DhcpRanges {
                ranges: spec.dhcp_ranges,
                grace_seconds: self.dhcp_grace_seconds,
            },
            PoolChange::Reclaim(reclaim?),
            PoolChange::FormerAddresses(spec.former_addresses.unwrap_or_default()),
        ]);
        changes.retain(|change| stated.has(change.field()));
        // The state machine applies the changes in order, and reports the first that it refuses.
        changes.sort_by_key(|change| {
            PoolChange::FIELDS
                .iter()
                .position(|it| *it == change.field())
        });
        Ok(changes)
    }
}
