//! Predicts what a pool refuses. A dry run needs this for the pools that the recovery would first create or edit, about which no
//! node can be asked. `cluster-tests/tests/cluster/marks/dry_run.rs` compares it with the real run.

use api::fields::ClaimPurpose;
use api::requests::ClaimCreate;
use api::views::Pool;
use api::{Problem, address_range};
use ipam_types::command::{FormerUse, Range};
use ipam_types::prefix::{Address, Prefix, address_number, address_of_number};

use crate::facts::skip_reason::SkipReason;
use crate::inventory::pool_block::PoolBlock;
use crate::inventory::pools::routers_of;

/// The reason why a pool or a claim is not created.
#[derive(Debug, Clone)]
pub(crate) struct Refusal {
    pub(crate) detail: String,
    /// The taken or reserved addresses that caused the refusal, if any.
    pub(crate) taken: Option<Range>,
    /// The `reservedAs` of the addresses in `taken`, such as `Gateway`, if the pool reserves them.
    pub(crate) reserved_as: Option<String>,
}

/// The ranges that a pool reserves, each with the `reservedAs` of its allocation.
pub(crate) type Reserved = Vec<(Range, &'static str)>;

impl Refusal {
    pub(crate) fn new(detail: String) -> Self {
        Self {
            detail,
            taken: None,
            reserved_as: None,
        }
    }

    pub(crate) fn of(problem: &Problem) -> Self {
        let held = problem.held();
        Self {
            detail: problem.detail.clone(),
            taken: held.as_ref().map(|it| it.cidr.0.into()),
            reserved_as: held.and_then(|it| it.reserved_as),
        }
    }
}

/// The addresses that a pool reserves, the strongest reason first. `routers` are the gateways and next hops of the
/// pool's ancestors.
pub(crate) fn reserved_ranges(pool: &Pool, routers: impl Iterator<Item = Address>) -> Reserved {
    let mut all = Reserved::new();
    all.extend(
        pool.exclude
            .iter()
            .filter_map(|it| Some((address_range(&it.addresses)?, "Exclusion"))),
    );
    for (block, rules) in PoolBlock::blocks_of_existing_pool(pool) {
        let ends = rules
            .reserved_addresses()
            .filter(|(_, reason)| *reason != SkipReason::PoolGateway);
        all.extend(ends.map(|(it, _)| (Range::single(it), "Unusable")));
        all.extend(end_reservations(pool, block).map(|it| (it, "EndReservation")));
    }
    all.extend(
        reserved_routers(pool)
            .chain(routers)
            .map(|it| (Range::single(it), "Gateway")),
    );
    let current = pool.dhcp_ranges.iter().map(|it| (it, "DhcpRange"));
    let former = pool
        .status
        .former_addresses
        .iter()
        .flatten()
        .filter(|it| it.was == FormerUse::DhcpRange.as_str());
    let ranges = current.chain(former.map(|it| (&it.addresses, "FormerDhcpRange")));
    all.extend(ranges.filter_map(|(text, kind)| Some((address_range(text)?, kind))));
    all
}

/// The gateways and next hops that a pool reserves. Only a pool that allocates single addresses reserves them.
pub(crate) fn reserved_routers(pool: &Pool) -> impl Iterator<Item = Address> {
    routers_of(pool)
        .filter(|_| pool.status.default_prefix_length == Some(pool.status.family.bits()))
}

fn end_reservations(pool: &Pool, block: Prefix) -> impl Iterator<Item = Range> {
    let ends = pool.reservations.map(|it| {
        let length = it
            .unit_prefix_length
            .or(pool.status.default_prefix_length)
            .unwrap_or(block.family().bits());
        let unit = 1_u128.checked_shl(block.family().bits().saturating_sub(length).into());
        let extent = |count: Option<u16>| unit?.checked_mul(count?.into())?.checked_sub(1);
        let [first, last] = [block.first(), block.last()].map(address_number);
        [
            extent(it.leading).map(|it| (first, first.saturating_add(it))),
            extent(it.trailing).map(|it| (last.saturating_sub(it), last)),
        ]
    });
    let address = move |number| address_of_number(block.family(), number);
    ends.into_iter()
        .flatten()
        .flatten()
        .filter_map(move |(first, last)| {
            Some(Range {
                first: address(first)?,
                last: address(last)?,
            })
        })
}

/// Predicts why the pool would refuse a claim of this block. `None` if the pool's rules allow the claim.
pub(crate) fn refusal_by_policy(
    pool: &Pool,
    reserved: &Reserved,
    claim: &ClaimCreate,
    block: Prefix,
) -> Option<Refusal> {
    let (name, min, max) = (
        &pool.name,
        pool.status.min_prefix_length,
        pool.status.max_prefix_length,
    );
    let invalid = |detail| Some(Refusal::new(detail));
    if !pool.allocated_cidrs().any(|it| it.contains(block)) {
        return invalid(format!("{block} is not in pool {name}."));
    }
    if claim.exported.is_some() {
        return None;
    }
    if !claim.router
        && claim.purpose != Some(ClaimPurpose::Reservation)
        && !(min..=max).contains(&block.length())
    {
        return invalid(format!(
            "Pool {name} allows the prefix lengths {min} to {max}, not {}.",
            block.length()
        ));
    }
    if let Some(max) = pool
        .max_ttl_seconds
        .filter(|max| claim.ttl_seconds > Some(*max))
    {
        return invalid(format!("Pool {name} allows leases of up to {max} seconds."));
    }
    match reserved.iter().find(|(it, _)| it.overlaps(block.into())) {
        Some((_, "Gateway")) if claim.router => None,
        Some((_, "DhcpRange" | "FormerDhcpRange")) if claim.in_dhcp_range => None,
        Some((range, kind)) => Some(Refusal {
            detail: format!("Pool {name} reserves {range} ({kind})."),
            taken: Some(*range),
            reserved_as: Some((*kind).to_owned()),
        }),
        None if claim.router => invalid(format!("{block} is no gateway or next hop.")),
        None if claim.in_dhcp_range => {
            invalid(format!("{block} lies in no DHCP range of the pool."))
        }
        None => None,
    }
}
