//! Creates and edits pools.

use allocator::command::{
    ChildBlock, Command, Exclusion, PRIORITY_DEFAULT, PRIORITY_MAX, PoolCidr, PoolSource, PoolSpec,
    Range, SPACE_DEFAULT, Sharing,
};
use allocator::edit::{DnsChange, PoolChange, PoolEdit};
use allocator::lifecycle::PoolLifecycle;
use allocator::name::{Labels, Name};
use allocator::network_config::{Dns, NetworkConfig};

use crate::fields::{self, PoolRef};
use crate::patch::{self, Stated};
use crate::problem::Problem;
use crate::validation::{Check, Checked, each};
pub use crate::views::pool::PoolCreate;
use crate::{json, network_config, parse};

impl PoolCreate {
    /// The command that a body asks for in `tenant`.
    pub fn parse(body: &[u8], tenant: &Name) -> Result<Command, Problem> {
        let document: Self = json::decode(body)?;
        let mut check = Check::default();
        let name = check.text("name", &document.name, parse::name);
        let source = document.source(&mut check);
        let spec = document.spec(&mut check, tenant, name, source);
        check
            .finish(spec)
            .map(|spec| Command::PoolCreate(Box::new(spec)))
    }

    /// The fields that a new pool and an edit have in common.
    fn spec(
        &self,
        check: &mut Check,
        tenant: &Name,
        name: Checked<Name>,
        source: Checked<PoolSource>,
    ) -> Checked<PoolSpec> {
        let owner = check.optional("owner", self.owner.as_deref(), parse::owner);
        let shared_with = sharing(check, &self.shared_with);
        let priority = check.number("priority", self.priority, 0..=PRIORITY_MAX);
        let exclude = each(&self.exclude, |index, item| {
            exclusion(check, &format!("exclude[{index}]"), item)
        });
        let subnet = check.optional("subnet", self.subnet.as_deref(), parse::cidr);
        let gateway = check.optional("gateway", self.gateway.as_deref(), parse::gateway);
        let routes = self.routes.as_deref();
        let routes = routes.map(|routes| network_config::read_routes(check, routes));
        let dns = self
            .dns
            .as_ref()
            .map(|dns| network_config::read_dns(check, dns));
        let labels = check.labels("labels", &self.labels);
        let annotations = check.labels("annotations", &self.annotations);
        let description = check.description("description", &self.description);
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
                // Their bounds are the state machine's to judge: after a merge they hold for what comes of it.
                parameters: self.parameters.as_ref().map(|set| Labels::from(set).into()),
            },
            lifecycle: PoolLifecycle {
                grace_seconds: self.grace_seconds,
                reclaim_policy: self.reclaim_policy,
                max_grace_seconds: self.max_grace_seconds,
                allow_retain: self.allow_retain,
                max_ttl_seconds: self.max_ttl_seconds,
            },
            labels: labels?,
            annotations: annotations?,
            description: description?,
            keep_empty_seconds: self.keep_empty_seconds,
        })
    }

    fn source(&self, check: &mut Check) -> Checked<PoolSource> {
        match (&self.parent, self.cidrs.is_empty()) {
            (None, false) => self.root(check),
            (Some(parent), true) => self.child(check, parent),
            (None, true) => check.refuse(
                "cidrs",
                "is missing",
                "the cidrs of a root pool, or the parent of a child pool",
            ),
            (Some(_), false) => {
                check.refuse("parent", "is stated beside cidrs", "either cidrs or parent")
            }
        }
    }

    fn root(&self, check: &mut Check) -> Checked<PoolSource> {
        let of_children = [
            ("prefixLength", self.prefix_length.is_some()),
            ("cidr", self.cidr.is_some()),
            ("owner", self.owner.is_some()),
            ("keepEmptySeconds", self.keep_empty_seconds.is_some()),
        ];
        for (field, _) in of_children.iter().filter(|(_, stated)| *stated) {
            check.note(field, "is stated for a root pool", "only beside parent");
        }
        let space = self.space.as_deref().unwrap_or(SPACE_DEFAULT);
        let space = check.text("space", space, parse::name);
        let cidrs = pool_cidrs(check, &self.cidrs);
        Ok(PoolSource::Root {
            space: Some(space?),
            cidrs: cidrs?,
        })
    }

    fn child(&self, check: &mut Check, parent: &PoolRef) -> Checked<PoolSource> {
        if self.space.is_some() {
            let allowed = "only for a root pool; a child has its parent's";
            check.note("space", "is stated for a child pool", allowed);
        }
        let parent = check.pool_ref("parent", parent);
        let cidr = check.optional("cidr", self.cidr.as_deref(), parse::cidr);
        let block = match (self.prefix_length, cidr?) {
            (Some(length), None) => Ok(ChildBlock::Length(length)),
            (None, Some(cidr)) => Ok(ChildBlock::Cidr(cidr)),
            (None, None) => {
                let allowed = "beside parent: prefixLength or cidr";
                check.refuse("prefixLength", "is missing", allowed)
            }
            (Some(_), Some(_)) => {
                let allowed = "either prefixLength or cidr";
                check.refuse("cidr", "is stated beside prefixLength", allowed)
            }
        };
        Ok(PoolSource::Child {
            parent: parent?,
            block: block?,
        })
    }

    fn changes(
        &self,
        check: &mut Check,
        stated: &Stated,
        tenant: &Name,
        pool: &Name,
    ) -> Checked<Vec<PoolChange>> {
        let name = stated.text("name", &self.name);
        let name = check.optional("name", name, parse::name);
        let space = check.optional("space", self.space.as_deref(), parse::name);
        let parent = self.parent.as_ref();
        let parent = parent.map(|parent| check.pool_ref("parent", parent));
        let cidr = check.optional("cidr", self.cidr.as_deref(), parse::cidr);
        let cidrs = pool_cidrs(check, &self.cidrs);
        // Where its blocks are from is judged by the fields above.
        let source = PoolSource::Root {
            space: None,
            cidrs: Vec::new(),
        };
        let spec = self.spec(check, tenant, Ok(pool.clone()), Ok(source))?;
        let (network_config, lifecycle) = (spec.network_config, spec.lifecycle);
        let parameters = network_config.parameters.map(|set| Labels::clone(&set));
        let parameters = parameters.map(|set| stated.labels("parameters", set));
        let dns = network_config.dns.map(|dns| {
            let dns = Dns::clone(&dns);
            let parts = [
                ("nameservers", DnsChange::Nameservers(dns.nameservers)),
                ("domain", DnsChange::Domain(dns.domain)),
                ("search", DnsChange::Search(dns.search)),
                ("options", DnsChange::Options(dns.options)),
            ];
            stated.parts_of("dns", parts)
        });
        let labels = stated.labels("labels", spec.labels);
        let annotations = stated.labels("annotations", spec.annotations);
        Ok(stated.of([
            ("name", PoolChange::Name(name?)),
            ("space", PoolChange::Space(space?)),
            ("family", PoolChange::Family(spec.family)),
            ("parent", PoolChange::Parent(parent.transpose()?)),
            ("prefixLength", PoolChange::PrefixLength(self.prefix_length)),
            ("cidr", PoolChange::Cidr(cidr?)),
            ("owner", PoolChange::Owner(spec.owner)),
            ("cidrs", PoolChange::Cidrs(cidrs?)),
            (
                "minPrefixLength",
                PoolChange::MinPrefixLength(spec.min_prefix_length),
            ),
            (
                "maxPrefixLength",
                PoolChange::MaxPrefixLength(spec.max_prefix_length),
            ),
            (
                "defaultPrefixLength",
                PoolChange::DefaultPrefixLength(spec.default_prefix_length),
            ),
            ("strategy", PoolChange::Strategy(spec.strategy)),
            ("usableOnly", PoolChange::UsableOnly(spec.usable_only)),
            ("privateOnly", PoolChange::PrivateOnly(spec.private_only)),
            ("drain", PoolChange::Drain(spec.drain)),
            ("sharedWith", PoolChange::SharedWith(spec.shared_with)),
            ("priority", PoolChange::Priority(spec.priority)),
            ("exclude", PoolChange::Exclude(spec.exclude)),
            ("subnet", PoolChange::Subnet(spec.subnet)),
            ("gateway", PoolChange::Gateway(spec.gateway)),
            (
                "routes",
                PoolChange::Routes(network_config.routes.map(|routes| routes.to_vec())),
            ),
            ("dns", PoolChange::Dns(dns)),
            ("mtu", PoolChange::Mtu(network_config.mtu)),
            ("parameters", PoolChange::Parameters(parameters)),
            (
                "graceSeconds",
                PoolChange::GraceSeconds(lifecycle.grace_seconds),
            ),
            (
                "maxGraceSeconds",
                PoolChange::MaxGraceSeconds(lifecycle.max_grace_seconds),
            ),
            (
                "maxTtlSeconds",
                PoolChange::MaxTtlSeconds(lifecycle.max_ttl_seconds),
            ),
            (
                "reclaimPolicy",
                PoolChange::ReclaimPolicy(lifecycle.reclaim_policy),
            ),
            (
                "allowRetain",
                PoolChange::AllowRetain(lifecycle.allow_retain),
            ),
            ("labels", PoolChange::Labels(labels)),
            ("annotations", PoolChange::Annotations(annotations)),
            ("description", PoolChange::Description(spec.description)),
            (
                "keepEmptySeconds",
                PoolChange::KeepEmptySeconds(spec.keep_empty_seconds),
            ),
        ]))
    }
}

/// An edit of a pool: a merge patch of [`PoolCreate`].
#[derive(Debug)]
pub struct PoolPatch;

impl PoolPatch {
    /// The command that a body asks for.
    pub fn parse(
        body: &[u8],
        tenant: &Name,
        pool: &Name,
        if_revision: Option<u64>,
    ) -> Result<Command, Problem> {
        let (document, stated) = patch::decode::<PoolCreate>(body, &["name"])?;
        let mut check = Check::default();
        let changes = document.changes(&mut check, &stated, tenant, pool);
        Ok(Command::PoolEdit(Box::new(PoolEdit {
            tenant: tenant.clone(),
            pool: pool.clone(),
            if_revision,
            changes: check.finish(changes)?,
        })))
    }
}

/// The blocks of a root pool.
fn pool_cidrs(check: &mut Check, cidrs: &[fields::PoolCidr]) -> Checked<Vec<PoolCidr>> {
    each(cidrs, |index, item| {
        let place = format!("cidrs[{index}]");
        let below = |field: &str| format!("{place}.{field}");
        let cidr = match (&item.subnet, &item.gateway) {
            (None, None) => check.text(&place, &item.cidr, parse::cidr),
            _ => check.text(&below("cidr"), &item.cidr, parse::cidr),
        };
        let subnet = check.optional(&below("subnet"), item.subnet.as_deref(), parse::cidr);
        let gateway = check.optional(&below("gateway"), item.gateway.as_deref(), parse::gateway);
        Ok(PoolCidr {
            cidr: cidr?,
            subnet: subnet?,
            gateway: gateway?,
        })
    })
}

/// Tenants that may use a pool, or `*` alone.
fn sharing(check: &mut Check, tenants: &[String]) -> Checked<Sharing> {
    const FIELD: &str = "sharedWith";
    if tenants == ["*"] {
        return Ok(Sharing::Everyone);
    }
    if tenants.len() > Sharing::TENANTS_MAX {
        let problem = format_args!("has {} entries", tenants.len());
        let allowed = format_args!("at most {}, or \"*\" alone", Sharing::TENANTS_MAX);
        return check.refuse(FIELD, problem, allowed);
    }
    let names = check.texts(FIELD, tenants, parse::name)?;
    Ok(Sharing::with(names.into_iter().collect()))
}

/// Addresses to withhold, and why.
fn exclusion(check: &mut Check, field: &str, stated: &fields::Exclusion) -> Checked<Exclusion> {
    let below = |name: &str| format!("{field}.{name}");
    let (range, reason) = match &stated.reason {
        None => (
            check.text(field, &stated.addresses, parse::range),
            Ok("".into()),
        ),
        Some(reason) => (
            check.text(&below("addresses"), &stated.addresses, parse::range),
            check.description(&below("reason"), reason),
        ),
    };
    let Range { first, last } = range?;
    Ok(Exclusion {
        first,
        last,
        reason: reason?,
        text: stated.addresses.as_str().into(),
    })
}
