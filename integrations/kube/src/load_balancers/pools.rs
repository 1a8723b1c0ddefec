//! The pools of `--pools`, as far as a Service is concerned: which contain an address, and which a namespace may use.
//!
//! An `IPAddressPool` of MetalLB has both families, so the pools `NAME` and `NAME-6` are twins: the name `NAME` stands for both.

use std::collections::BTreeSet;
use std::net::IpAddr;

use api::views::Pool;
use ipam_types::command::Range;
use ipam_types::name::Name;
use ipam_types::prefix::{Family, Prefix};

use super::policy::{Namespaces, Policy};
use super::refusal::{Reason, Refusal};
use crate::reconcile::pools::lifecycle_problem;

#[derive(Debug, Clone, Default)]
pub(super) struct ServicePools {
    /// All pools of `--pools`, in the order of that flag, including those that do not exist.
    pub(super) all: Vec<ServicePool>,
    /// The indexes in `all` of the pools of `--auto-assign`, in the order of that flag. A pool `NAME` also brings in
    /// its IPv6 twin `NAME-6`.
    auto_assign: Vec<usize>,
    /// Whether the two addresses of a dual-stack Service must come from twin pools, `NAME` and `NAME-6`. False without
    /// `--namespaces` and `--auto-assign`: each family then has its own default pool, as in 0.6.0.
    keeps_twins_together: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ServicePool {
    pub(super) name: String,
    /// The pool's CIDRs. Empty if the pool does not exist.
    pub(super) cidrs: Vec<Prefix>,
    /// The addresses that ipamd can choose from: the pool's CIDRs without its exclusions, unusable network and
    /// broadcast addresses, and child pools that are also in `--pools`.
    pub(super) assignable: Vec<Range>,
    pub(super) space: Option<Name>,
    /// The pools that serve a claim under this name: the pool itself, or the targets of an alias.
    pub(super) targets: Vec<Name>,
    /// The namespaces that may use this pool, from `--namespaces`. A pool `NAME-6` without an entry has that of `NAME`.
    /// `None` if there is no entry, which allows all namespaces.
    pub(super) namespaces: Option<Namespaces>,
    /// Why no Service can get a new address from the pool, for example because it is closed. `None` if the pool is
    /// usable.
    pub(super) obstacle: Option<Refusal>,
}

impl ServicePools {
    pub(super) fn new(names: &[Name], found: &[Pool], policy: &Policy) -> Self {
        let pools = names.iter().map(|name| ServicePool::new(name, found));
        Self::with_policy(pools.collect(), policy)
    }

    pub(super) fn with_policy(mut all: Vec<ServicePool>, policy: &Policy) -> Self {
        for pool in &mut all {
            let entry = |name: &str| policy.namespaces.get(name).cloned();
            pool.namespaces = entry(&pool.name).or_else(|| entry(pool.twin_name()?));
        }
        for index in 0..all.len() {
            let children = all.iter().filter(|it| !all[index].may_assign_from(it));
            let holes: Vec<Range> = children
                .flat_map(|it| &it.cidrs)
                .map(|it| Range::from(*it))
                .collect();
            let ranges = all[index].assignable.iter();
            all[index].assignable = ranges
                .flat_map(|it| it.without(holes.iter().copied()))
                .collect();
        }
        let mut auto_assign = Vec::new();
        for name in &policy.auto_assign {
            for (index, pool) in all.iter().enumerate() {
                let is_named = pool.name == *name || pool.twin_name() == Some(name);
                if is_named && !auto_assign.contains(&index) {
                    auto_assign.push(index);
                }
            }
        }
        Self {
            all,
            auto_assign,
            keeps_twins_together: !policy.namespaces.is_empty() || !policy.auto_assign.is_empty(),
        }
    }

    /// Returns the pools with the closed ones treated as open. That is how they will be after the switch-over, whose
    /// last step opens them.
    pub(super) fn opened(mut self) -> Self {
        for pool in &mut self.all {
            pool.obstacle.take_if(|it| it.reason == Reason::PoolClosed);
        }
        self
    }

    pub(super) fn named(&self, name: &str) -> Option<&ServicePool> {
        self.all.iter().find(|pool| pool.name == name)
    }

    /// The innermost pool that contains the address.
    pub(super) fn containing(&self, address: IpAddr) -> Option<&ServicePool> {
        let cidrs = self
            .all
            .iter()
            .flat_map(|pool| pool.cidrs.iter().map(move |cidr| (pool, cidr)));
        let around = cidrs.filter(|(_, cidr)| cidr.contains_address(address));
        Some(around.max_by_key(|(_, cidr)| cidr.length())?.0)
    }

    /// Checks that every pool with this address serves the namespace, so that neither an alias nor a parent bypasses a limit.
    pub(super) fn check_address(&self, namespace: &str, address: IpAddr) -> Result<(), Refusal> {
        let mut around = self.all.iter().filter(|it| it.contains(address));
        match around.find(|it| !it.serves(namespace)) {
            None => Ok(()),
            Some(pool) => Err(Reason::InvalidRequest.because(format!(
                "{address} is in pool {}, which does not serve the namespace {namespace} (loadBalancers.namespaces)",
                pool.name
            ))),
        }
    }

    /// Checks that the namespace may use whichever address ipamd chooses for a claim from the pool.
    pub(super) fn check_pool(&self, namespace: &str, pool: &ServicePool) -> Result<(), Refusal> {
        let mut limited = self.all.iter().filter(|it| !it.serves(namespace));
        let subject = if pool.serves(namespace) {
            let Some(other) = limited.find(|it| pool.may_assign_from(it)) else {
                return Ok(());
            };
            format!(
                "pool {} has addresses of pool {}, which",
                pool.name, other.name
            )
        } else {
            format!("pool {}", pool.name)
        };
        Err(Reason::InvalidRequest.because(format!(
            "{subject} does not serve the namespace {namespace} (loadBalancers.namespaces)"
        )))
    }

    /// Returns the pools to try, in order, for a Service that asks for no pool. `beside` is the pool of the Service's
    /// other address family.
    ///
    /// A pool that does not exist counts for both families, because the next pool must not take its place.
    pub(super) fn automatic(
        &self,
        namespace: &str,
        family: Family,
        beside: Option<&ServicePool>,
    ) -> Vec<&ServicePool> {
        let fits = |pool: &&ServicePool| {
            pool.family().is_none_or(|it| it == family)
                && self.check_pool(namespace, pool).is_ok()
                && beside.is_none_or(|it| self.go_together(it, pool))
        };
        if let Some(twin) = beside.and_then(|it| self.required_twin(it)) {
            Vec::from_iter(Some(twin).filter(fits))
        } else if self.auto_assign.is_empty() {
            Vec::from_iter(self.all.iter().find(fits))
        } else {
            self.auto_assigned().filter(fits).collect()
        }
    }

    /// Whether a Service with an address of `first` may get its other family from `second` without asking for that.
    /// MetalLB announces neither address if they lie in different `IPAddressPools`.
    pub(super) fn go_together(&self, first: &ServicePool, second: &ServicePool) -> bool {
        match self.required_twin(first) {
            Some(twin) => twin.name == second.name,
            None => !self.auto_assigned().any(|it| it.is_twin_of(second)),
        }
    }

    /// Returns the pool `NAME` if `pool` is its IPv6 twin `NAME-6`.
    pub(super) fn ipv4_twin(&self, pool: &ServicePool) -> Option<&ServicePool> {
        self.named(pool.twin_name()?)
    }

    /// Builds the refusal that explains why [`Self::automatic`] has found no pool for a Service.
    pub(super) fn no_automatic_pool(
        &self,
        namespace: &str,
        family: Family,
        beside: Option<&ServicePool>,
    ) -> Refusal {
        let message = if self.all.iter().all(|it| it.family() != Some(family)) {
            format!("none of {} is {family:?}", self.describe())
        } else {
            let beside = beside.map(|it| format!(" that goes with pool {}", it.name));
            format!(
                "the namespace {namespace} has no default {family:?} pool{}. Name one in ipamd/pool, or change \
                 loadBalancers.autoAssign or loadBalancers.namespaces",
                beside.unwrap_or_default()
            )
        };
        Reason::InvalidRequest.because(message)
    }

    /// Returns the pool of this address family among the pools that a Service names. For IPv6, a name `NAME` also
    /// stands for the pool `NAME-6`. Returns `None` if no named pool has the family.
    pub(super) fn requested(
        &self,
        names: &BTreeSet<String>,
        family: Family,
    ) -> Result<Option<&ServicePool>, Refusal> {
        let mut found: Option<&ServicePool> = None;
        for name in names {
            let pool = self.named(name).ok_or_else(|| {
                Reason::InvalidRequest.because(format!(
                    "the pool {name:?} is not among {}",
                    self.describe()
                ))
            })?;
            if pool.cidrs.is_empty() {
                pool.usable()?;
            }
            if pool.family() == Some(family)
                && let Some(other) = found.replace(pool)
            {
                let message = format!("the pools {} and {name} are both {family:?}", other.name);
                return Err(Reason::InvalidRequest.because(message));
            }
        }
        let twins = names
            .iter()
            .filter_map(|name| self.named(&format!("{name}-6")));
        let mut twins =
            twins.filter(|pool| family == Family::IPv6 && pool.family() != Some(Family::IPv4));
        Ok(found.or_else(|| twins.next()))
    }

    pub(super) fn describe(&self) -> String {
        let names: Vec<&str> = self.all.iter().map(|it| it.name.as_str()).collect();
        format!("the controller's pools ({})", names.join(", "))
    }

    fn auto_assigned(&self) -> impl Iterator<Item = &ServicePool> {
        self.auto_assign.iter().map(|index| &self.all[*index])
    }

    fn required_twin(&self, pool: &ServicePool) -> Option<&ServicePool> {
        let twin = self.all.iter().find(|it| it.is_twin_of(pool));
        twin.filter(|_| self.keeps_twins_together)
    }
}

impl ServicePool {
    fn new(name: &Name, found: &[Pool]) -> Self {
        let unfit = |problem| Reason::AssignmentFailed.because(format!("pool {name} {problem}"));
        let Some(pool) = found.iter().find(|it| it.name == *name) else {
            return Self {
                name: name.to_string(),
                obstacle: Some(unfit("does not exist".to_owned())),
                ..Self::default()
            };
        };
        let closed = pool
            .is_closed()
            .then(|| Refusal::pool_closed(name.as_str()));
        Self {
            name: name.to_string(),
            cidrs: pool.allocated_cidrs().collect(),
            assignable: assignable_ranges(pool),
            space: Some(pool.status.space.clone()),
            targets: match &pool.status.alias_of[..] {
                [] => vec![name.clone()],
                targets => targets.to_vec(),
            },
            namespaces: None,
            obstacle: pool_problem(pool, found).map(unfit).or(closed),
        }
    }

    pub(super) fn contains(&self, address: IpAddr) -> bool {
        self.cidrs.iter().any(|cidr| cidr.contains_address(address))
    }

    pub(super) fn usable(&self) -> Result<&Self, Refusal> {
        self.obstacle.clone().map_or(Ok(self), Err)
    }

    pub(super) fn family(&self) -> Option<Family> {
        Some(self.cidrs.first()?.family())
    }

    fn serves(&self, namespace: &str) -> bool {
        self.namespaces
            .as_ref()
            .is_none_or(|it| it.contains(namespace))
    }

    /// Whether a claim from this pool can get an address of the other pool. A parent never assigns its child's addresses.
    fn may_assign_from(&self, other: &Self) -> bool {
        let is_same_pool = self.targets.iter().any(|it| other.targets.contains(it));
        self.cidrs.iter().any(|own| {
            let mut common = other.cidrs.iter().filter(|it| it.overlaps(*own));
            common.any(|theirs| is_same_pool || theirs.contains(*own))
        })
    }

    /// Returns `NAME` if this is an IPv6 pool called `NAME-6`.
    fn twin_name(&self) -> Option<&str> {
        let name = self.name.strip_suffix("-6");
        name.filter(|_| self.family() != Some(Family::IPv4))
    }

    fn is_twin_of(&self, other: &Self) -> bool {
        let is_pair = |four: &Self, six: &Self| {
            six.twin_name() == Some(&four.name) && four.family() != Some(Family::IPv6)
        };
        is_pair(self, other) || is_pair(other, self)
    }
}

/// A warning if a Service can get an address that hosts on a link cannot use.
pub(super) fn unusable_address_warning(pool: &Pool) -> Option<String> {
    let has_end = pool.status.cidrs.iter().any(|it| {
        let (cidr, subnet) = (it.cidr.0, it.subnet.0);
        it.gateway.is_none() && (cidr.first() == subnet.first() || cidr.last() == subnet.last())
    });
    let name = &pool.name;
    (has_end && !pool.usable_only && !pool.all_addresses).then(|| format!(
        "pool {name} has neither a gateway nor usableOnly, so a Service can get its network or broadcast address. \
         Run `ipamctl pool edit {name} --usable-only true`, or `--all-addresses true` if they are usable"
    ))
}

fn assignable_ranges(pool: &Pool) -> Vec<Range> {
    let excluded = pool
        .exclude
        .iter()
        .filter_map(|it| api::address_range(&it.addresses));
    let ranges = pool.status.cidrs.iter().flat_map(|it| {
        let has_ends = pool.all_addresses || (!pool.usable_only && it.gateway.is_none());
        let ends = [it.subnet.0.first(), it.subnet.0.last()].map(Range::single);
        let ends = ends.into_iter().filter(|_| !has_ends);
        Range::from(it.cidr.0).without(excluded.clone().chain(ends))
    });
    ranges.collect()
}

fn pool_problem(pool: &Pool, all: &[Pool]) -> Option<String> {
    let (name, bits) = (&pool.name, pool.status.family.bits());
    let is_ambiguous = |other: &&Pool| {
        other.status.space != pool.status.space
            && other
                .allocated_cidrs()
                .any(|theirs| pool.allocated_cidrs().any(|it| it.overlaps(theirs)))
    };
    if let Some(other) = all.iter().find(is_ambiguous) {
        Some(format!(
            "has the same addresses as pool {} of another space",
            other.name
        ))
    } else if pool.status.default_prefix_length == Some(bits) {
        lifecycle_problem(pool)
    } else {
        Some(format!(
            "does not allocate single addresses: run `ipamctl pool edit {name} --default-length {bits}`"
        ))
    }
}
