//! Finds the settings of MetalLB's allocator that the controller's own configuration does not match. It does no I/O.
//!
//! The differences cause only warnings, because an installation that has never set `--namespaces` or `--auto-assign`
//! must keep assigning addresses after an upgrade.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr};

use ipam_types::command::Range;
use ipam_types::prefix::Family;

use super::metallb::{AddressPool, ServiceAllocation};
use super::policy::Namespaces;
use super::pools::{ServicePool, ServicePools};

/// Stands for the namespaces that no setting names. No real namespace has this name.
const OTHER_NAMESPACES: &str = "";

/// The differences between MetalLB's `IPAddressPools` and the controller's configuration, as warnings for the log.
#[derive(Debug, Default)]
pub(super) struct Differences {
    /// A warning for each `IPAddressPool` that MetalLB limits to some Services, while the controller gives its
    /// addresses to all.
    pub(super) missing_restrictions: BTreeSet<String>,
    /// The warnings about all differences other than missing restrictions. No alert fires for them.
    pub(super) others: BTreeSet<String>,
}

/// The position of an `IPAddressPool` in the order in which MetalLB tries its pools. Earlier variants come first, and
/// so does a lower priority number.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Priority(i64),
    AllocationWithoutPriority,
    NoAllocation,
}

impl Differences {
    pub(super) fn new(pools: &ServicePools, theirs: &[AddressPool]) -> Self {
        let mut differences = Self::default();
        for pool in &pools.all {
            for their in theirs
                .iter()
                .filter(|it| overlap(pool, it).next().is_some())
            {
                differences.others.extend(buggy_address(pool, their));
                let Some(allocation) = their.allocation.as_ref().filter(|it| is_restricted(it))
                else {
                    continue;
                };
                match &pool.namespaces {
                    Some(Namespaces::Only(names)) => differences
                        .others
                        .extend(wider_restriction(pool, names, their, allocation)),
                    None if has_addresses_without_entry(pools, pool, their) => {
                        let message = missing_restriction(pools, pool, their, allocation, theirs);
                        differences.missing_restrictions.insert(message);
                    }
                    Some(Namespaces::All) | None => {}
                }
            }
        }
        differences.others.extend(order_differences(pools, theirs));
        let is_unused = |their: &&AddressPool| {
            pools
                .all
                .iter()
                .all(|it| overlap(it, their).next().is_none())
        };
        differences
            .others
            .extend(theirs.iter().filter(is_unused).map(|their| {
                format!(
                    "the IPAddressPool {} is outside {}, so ipamd assigns no address from it",
                    their.name,
                    pools.describe()
                )
            }));
        differences
    }
}

fn is_restricted(allocation: &ServiceAllocation) -> bool {
    !allocation.namespaces.is_empty() || !selector_fields(allocation).is_empty()
}

fn selector_fields(allocation: &ServiceAllocation) -> Vec<&'static str> {
    let fields = [
        ("namespaceSelectors", &allocation.namespace_selectors),
        ("serviceSelectors", &allocation.service_selectors),
    ];
    let used = fields.into_iter().filter(|(_, it)| !it.is_empty());
    used.map(|(field, _)| field).collect()
}

fn overlap(pool: &ServicePool, their: &AddressPool) -> impl Iterator<Item = Range> {
    let cidrs = pool.cidrs.iter().map(|it| Range::from(*it));
    cidrs.flat_map(|cidr| {
        their
            .ranges
            .iter()
            .filter_map(move |it| it.intersection(cidr))
    })
}

/// Whether some address that `pool` has in common with the `IPAddressPool` lies in no pool with an entry in
/// `--namespaces`. The entry of an alias, a parent or a child also covers the address.
fn has_addresses_without_entry(
    pools: &ServicePools,
    pool: &ServicePool,
    their: &AddressPool,
) -> bool {
    let with_entry = pools.all.iter().filter(|it| it.namespaces.is_some());
    let covered = with_entry
        .flat_map(|it| &it.cidrs)
        .map(|it| Range::from(*it));
    overlap(pool, their).any(|range| !range.without(covered.clone()).is_empty())
}

fn missing_restriction(
    pools: &ServicePools,
    pool: &ServicePool,
    their: &AddressPool,
    allocation: &ServiceAllocation,
    theirs: &[AddressPool],
) -> String {
    // For a pool `NAME-6`, name its IPv4 twin `NAME`, whose entry in `--namespaces` covers both pools. The two then get
    // the same message.
    let base = pools
        .ipv4_twin(pool)
        .filter(|it| overlap(it, their).next().is_some());
    let name = &base.unwrap_or(pool).name;
    let key = format!("loadBalancers.namespaces.{}", name.replace('.', "\\."));
    let selectors = selector_fields(allocation).join(" and ");
    let mut listed = allocation
        .namespaces
        .iter()
        .map(String::as_str)
        .collect::<Vec<_>>();
    if listed.is_empty() || !allocation.namespace_selectors.is_empty() {
        listed.push("NAMESPACE,...");
    }
    let mut sentences = vec![
        format!(
            "the IPAddressPool {} is limited by serviceAllocation, but this controller lets every namespace use pool {name}",
            their.name
        ),
        format!(
            "Keep the limit with the Helm value --set '{key}={{{}}}', or drop it with --set '{key}={{*}}'",
            listed.join(",")
        ),
    ];
    if !selectors.is_empty() {
        sentences.push(format!("Its {selectors} cannot be carried over"));
    }
    let is_other = |it: &&AddressPool| it.name != their.name && overlap(pool, it).next().is_some();
    sentences.extend(theirs.iter().find(is_other).map(|other| {
        format!(
            "The limit would also apply to the addresses of the IPAddressPool {}, unless those get a pool of their own",
            other.name
        )
    }));
    sentences.join(". ")
}

/// Returns a warning if a pool's entry in `--namespaces` allows a namespace that MetalLB does not, or if MetalLB uses
/// label selectors, which the entry may not match.
fn wider_restriction(
    pool: &ServicePool,
    names: &BTreeSet<String>,
    their: &AddressPool,
    allocation: &ServiceAllocation,
) -> Option<String> {
    let selectors = selector_fields(allocation).join(" and ");
    let (name, their_name) = (&pool.name, &their.name);
    if selectors.is_empty() {
        let added = names.difference(&allocation.namespaces).next()?;
        Some(format!(
            "pool {name} serves the namespace {added}, which the IPAddressPool {their_name} does not allow"
        ))
    } else {
        Some(format!(
            "the {selectors} of the IPAddressPool {their_name} are not carried over: pool {name} serves all Services of the \
             namespaces in loadBalancers.namespaces, and no others"
        ))
    }
}

fn buggy_address(pool: &ServicePool, their: &AddressPool) -> Option<String> {
    let ranges = their.ranges.iter().filter(|_| their.avoids_buggy_addresses);
    let mut common = ranges.flat_map(|range| {
        pool.assignable
            .iter()
            .filter_map(|it| it.intersection(*range))
    });
    let address = common.find_map(|range| {
        let IpAddr::V4(first) = range.first else {
            return None;
        };
        let [.., last_octet] = first.octets();
        let next = Ipv4Addr::from_bits(first.to_bits() | 0xff);
        Some(IpAddr::V4(if last_octet == 0 { first } else { next })).filter(|it| *it <= range.last)
    })?;
    Some(format!(
        "avoidBuggyIPs of the IPAddressPool {} is not carried over: pool {} can assign {address}. Exclude the addresses that end in .0 or .255",
        their.name, pool.name
    ))
}

/// Returns warnings about the cases in which MetalLB and the controller would choose different pools for a Service that
/// asks for no pool.
fn order_differences(pools: &ServicePools, theirs: &[AddressPool]) -> Vec<String> {
    let allocations = theirs.iter().filter_map(|it| it.allocation.as_ref());
    let entries = pools.all.iter().filter_map(|it| match &it.namespaces {
        Some(Namespaces::Only(names)) => Some(names),
        Some(Namespaces::All) | None => None,
    });
    let named = allocations
        .map(|it| &it.namespaces)
        .chain(entries)
        .flatten();
    let namespaces: BTreeSet<&str> = named
        .map(String::as_str)
        .chain([OTHER_NAMESPACES])
        .collect();
    let remedy = describe_equivalent_order(pools, theirs);
    let mut messages = Vec::new();
    for family in [Family::IPv4, Family::IPv6] {
        let mut is_order_reported = false;
        for namespace in &namespaces {
            let ours = pools.automatic(namespace, family, None);
            messages.extend(ours.iter().filter_map(|pool| {
                let their = counterparts(pool, theirs).find(|it| !it.is_auto_assigned)?;
                let remedy = if counterparts(pool, theirs).any(|it| it.is_auto_assigned) {
                    ". Give its addresses a pool of their own, or exclude them"
                } else {
                    &remedy
                };
                Some(format!(
                    "the IPAddressPool {} has autoAssign: false, but a Service that asks for no pool can get an address from pool {}{remedy}",
                    their.name, pool.name
                ))
            }));
            if !is_order_reported
                && let Some((early, late)) = inversion(pools, theirs, namespace, family, &ours)
            {
                is_order_reported = true;
                let services = match *namespace {
                    OTHER_NAMESPACES => "a Service".to_owned(),
                    _ => format!("a Service of the namespace {namespace}"),
                };
                messages.push(format!(
                    "for {services} that asks for no pool, MetalLB prefers the addresses of pool {}, but this controller prefers pool {}{remedy}",
                    late.name, early.name
                ));
            }
        }
    }
    messages
}

/// Finds a pair of pools of which the controller prefers the first, but MetalLB the second. The controller may never
/// try the second pool at all.
fn inversion<'a>(
    pools: &'a ServicePools,
    theirs: &[AddressPool],
    namespace: &str,
    family: Family,
    ours: &[&'a ServicePool],
) -> Option<(&'a ServicePool, &'a ServicePool)> {
    let rank = |pool: &ServicePool| {
        let allows = |their: &&AddressPool| {
            their.allocation.as_ref().is_none_or(|it| {
                it.namespaces.is_empty()
                    || it.namespaces.contains(namespace)
                    || !it.namespace_selectors.is_empty()
            })
        };
        counterparts(pool, theirs)
            .filter(allows)
            .filter_map(rank_of)
            .min()
    };
    let allowed = pools
        .all
        .iter()
        .filter(|pool| pool.family() == Some(family) && pools.check_pool(namespace, pool).is_ok());
    ours.iter().enumerate().find_map(|(index, early)| {
        let (tried, early_rank) = (&ours[..=index], rank(early)?);
        let late = allowed.clone().find(|late| {
            tried.iter().all(|it| it.name != late.name)
                && rank(late).is_some_and(|it| it < early_rank)
        })?;
        Some((*early, late))
    })
}

/// Returns a sentence that suggests the value of `loadBalancers.autoAssign` that matches MetalLB's order. Returns an
/// empty string if MetalLB assigns from none of the pools automatically.
fn describe_equivalent_order(pools: &ServicePools, theirs: &[AddressPool]) -> String {
    let ranked = pools.all.iter().filter_map(|pool| {
        let rank = counterparts(pool, theirs).filter_map(rank_of).min()?;
        pools
            .ipv4_twin(pool)
            .is_none()
            .then_some((rank, pool.name.as_str()))
    });
    let mut ranked: Vec<_> = ranked.collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    let names: Vec<&str> = ranked.into_iter().map(|(_, name)| name).collect();
    if names.is_empty() {
        return String::new();
    }
    format!(
        ". MetalLB's order is the Helm value --set 'loadBalancers.autoAssign={{{}}}'",
        names.join(",")
    )
}

/// The `IPAddressPools` with addresses that ipamd can choose for a claim from the pool.
fn counterparts<'a>(
    pool: &ServicePool,
    theirs: &'a [AddressPool],
) -> impl Iterator<Item = &'a AddressPool> {
    let is_assignable = |range: &Range| pool.assignable.iter().any(|it| it.overlaps(*range));
    theirs
        .iter()
        .filter(move |it| it.ranges.iter().any(is_assignable))
}

/// Returns the pool's position in the order in which MetalLB tries its pools, or `None` if MetalLB uses the pool only
/// on request.
fn rank_of(their: &AddressPool) -> Option<Rank> {
    their.is_auto_assigned.then_some(match &their.allocation {
        Some(allocation) if allocation.priority > 0 => Rank::Priority(allocation.priority),
        Some(_) => Rank::AllocationWithoutPriority,
        None => Rank::NoAllocation,
    })
}
