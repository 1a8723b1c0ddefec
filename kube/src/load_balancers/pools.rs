//! The pools of `--pools`, as far as a Service is concerned.

use std::collections::BTreeSet;
use std::net::IpAddr;

use api::views::Pool;
use ipam_types::name::Name;
use ipam_types::prefix::{Family, Prefix};

use super::refusal::{Reason, Refusal};
use crate::reconcile::pools::lifecycle_problem;

/// In the order of the flag.
#[derive(Debug, Default)]
pub(super) struct ServicePools(pub(super) Vec<ServicePool>);

#[derive(Debug)]
pub(super) struct ServicePool {
    pub(super) name: String,
    /// Empty if it does not exist.
    pub(super) cidrs: Vec<Prefix>,
    pub(super) space: Option<Name>,
    /// Why it gives no Service a new address.
    pub(super) obstacle: Option<Refusal>,
}

impl ServicePools {
    pub(super) fn new(names: &[Name], found: &[Pool]) -> Self {
        let pools = names.iter().map(|name| {
            let pool = found.iter().find(|it| it.name == *name);
            let problem = pool.map_or_else(
                || Some("does not exist".to_owned()),
                |it| pool_problem(it, found),
            );
            let unfit =
                problem.map(|it| Reason::AssignmentFailed.because(format!("pool {name} {it}")));
            let closed = pool
                .filter(|it| it.is_closed())
                .map(|_| Refusal::pool_closed(name.as_str()));
            ServicePool {
                name: name.to_string(),
                cidrs: pool.into_iter().flat_map(Pool::allocated_cidrs).collect(),
                space: pool.map(|it| it.status.space.clone()),
                obstacle: unfit.or(closed),
            }
        });
        Self(pools.collect())
    }

    /// The innermost one.
    pub(super) fn containing(&self, address: IpAddr) -> Option<&ServicePool> {
        let cidrs = self
            .0
            .iter()
            .flat_map(|pool| pool.cidrs.iter().map(move |cidr| (pool, cidr)));
        let around = cidrs.filter(|(_, cidr)| cidr.contains_address(address));
        Some(around.max_by_key(|(_, cidr)| cidr.length())?.0)
    }

    /// A missing pool may be of either family, and the next one must not take its place.
    pub(super) fn default_of(&self, family: Family) -> Option<&ServicePool> {
        self.0
            .iter()
            .find(|pool| pool.family().is_none_or(|it| it == family))
    }

    /// The pool of a family among those that a Service names. A pool of MetalLB has both families, so `NAME` also stands for `NAME-6`.
    pub(super) fn requested(
        &self,
        names: &BTreeSet<String>,
        family: Family,
    ) -> Result<Option<&ServicePool>, Refusal> {
        let find = |name: &str| self.0.iter().find(|pool| pool.name == name);
        let mut found: Option<&ServicePool> = None;
        for name in names {
            let pool = find(name).ok_or_else(|| {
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
        let twins = names.iter().filter_map(|name| find(&format!("{name}-6")));
        let mut twins =
            twins.filter(|pool| family == Family::IPv6 && pool.family() != Some(Family::IPv4));
        Ok(found.or_else(|| twins.next()))
    }

    pub(super) fn describe(&self) -> String {
        let names: Vec<&str> = self.0.iter().map(|it| it.name.as_str()).collect();
        format!("the controller's pools ({})", names.join(", "))
    }
}

impl ServicePool {
    pub(super) fn contains(&self, address: IpAddr) -> bool {
        self.cidrs.iter().any(|cidr| cidr.contains_address(address))
    }

    pub(super) fn usable(&self) -> Result<&Self, Refusal> {
        self.obstacle.clone().map_or(Ok(self), Err)
    }

    fn family(&self) -> Option<Family> {
        Some(self.cidrs.first()?.family())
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
