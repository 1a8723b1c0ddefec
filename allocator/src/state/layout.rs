//! Pure address arithmetic that derives a pool's subnets, gateways and reserved addresses from its configuration.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;

use ipam_types::manager_keys;

use crate::record::{GatewayRole, GatewayRolesByAddress, Pool, PoolBlock};
use crate::types::{
    Address, Exclusion, ExclusionKind, Family, FormerUse, Gateway, PoolSpec, Prefix, Range,
    ReservedAs, address_number, address_of_number, blocks_of, is_link_local,
};

const LEADING_RESERVATION_REASON: &str = "leading reservation";
const TRAILING_RESERVATION_REASON: &str = "trailing reservation";

/// The blocks that a pool reserves. They are disjoint.
pub(crate) type ReservedBlocks = BTreeMap<Prefix, Reserved>;

/// Why a pool reserves a block.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Reserved {
    pub(crate) kind: ReservedAs,
    /// The reason as text, for display to users.
    pub(crate) reason: Arc<str>,
}

impl From<ReservedAs> for Reserved {
    fn from(kind: ReservedAs) -> Self {
        let reason = match kind {
            ReservedAs::Gateway => "gateway",
            ReservedAs::FormerGateway => FormerUse::Gateway.reason(),
            ReservedAs::NetworkAddress => "network address",
            ReservedAs::BroadcastAddress => "broadcast address",
            ReservedAs::AnycastAddress => "subnet-router anycast address",
            ReservedAs::FormerDhcpRange => FormerUse::DhcpRange.reason(),
            // Leave the reason empty for these kinds, because their text comes from the individual range or exclusion.
            ReservedAs::DhcpRange | ReservedAs::EndReservation | ReservedAs::Exclusion => "",
        };
        Self {
            kind,
            reason: Arc::from(reason),
        }
    }
}

impl From<&Exclusion> for Reserved {
    fn from(exclusion: &Exclusion) -> Self {
        let kind = if is_former_gateway_exclusion(exclusion) {
            ReservedAs::FormerGateway
        } else if exclusion.kind == ExclusionKind::CidrEnd {
            ReservedAs::EndReservation
        } else {
            ReservedAs::Exclusion
        };
        Self {
            kind,
            reason: Arc::from(&*exclusion.reason),
        }
    }
}

impl Reserved {
    /// Whether the block is reserved only because DHCP clients may lease it.
    pub(crate) fn is_for_dhcp(&self) -> bool {
        matches!(
            self.kind,
            ReservedAs::DhcpRange | ReservedAs::FormerDhcpRange
        )
    }
}

/// What a pool allocates to a claim that specifies no length.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DefaultClaimMode {
    /// The pool allocates no single addresses by default. Holders of larger blocks do not use the gateway of the pool's
    /// subnet.
    None,
    /// The pool allocates single addresses, and reserves its gateways.
    All,
    /// The pool allocates single addresses, and reserves its gateways and its network, broadcast or anycast addresses.
    UsableOnly,
}

/// The addresses of a subnet that no holder can use, and why: in IPv4 the network and broadcast
/// addresses, except in a /31 (RFC 3021) and a /32; in IPv6 the subnet-router anycast address
/// (RFC 4291 §2.6.1), except in a /127 (RFC 6164) and a /128.
pub(super) fn unusable_addresses(subnet: Prefix) -> impl Iterator<Item = (Address, ReservedAs)> {
    let family = subnet.family();
    let point_to_point = subnet.length() >= family.bits().saturating_sub(1);
    let (first, last) = match family {
        Family::IPv4 => (
            ReservedAs::NetworkAddress,
            Some(ReservedAs::BroadcastAddress),
        ),
        Family::IPv6 => (ReservedAs::AnycastAddress, None),
    };
    let both = [
        Some((subnet.first(), first)),
        last.map(|kind| (subnet.last(), kind)),
    ];
    both.into_iter().flatten().filter(move |_| !point_to_point)
}

/// Returns the address that a gateway rule names, or `None` for `Off`. `First` and `Last` mean the subnet's first and
/// last usable address.
///
/// In IPv4, the network and broadcast addresses are not usable, except in a /31 (RFC 3021) and a /32. In IPv6, the
/// first address is the subnet-router anycast address (RFC 4291 §2.6.1), and is not usable except in a /127 (RFC 6164)
/// and a /128.
fn address_for_gateway_rule(subnet: Prefix, rule: Gateway) -> Option<Address> {
    let family = subnet.family();
    let (first, last) = (
        address_number(subnet.first()),
        address_number(subnet.last()),
    );
    let point_to_point = subnet.length() >= family.bits().saturating_sub(1);
    let number = match (rule, family) {
        (Gateway::Address(address), _) => return Some(address),
        (Gateway::Off, _) => return None,
        (Gateway::First, _) if point_to_point => first,
        (Gateway::First, _) => first.saturating_add(1),
        (Gateway::Last, Family::IPv4) if !point_to_point => last.saturating_sub(1),
        (Gateway::Last, _) => last,
    };
    address_of_number(family, number)
}

/// Whether the address can be the subnet's gateway.
pub(super) fn is_valid_gateway(address: Address, subnet: Prefix) -> bool {
    Family::of(address) == subnet.family()
        && (subnet.contains_address(address) || is_link_local(address))
}

/// Whether the gateway rule is `First` or `Last` rather than an address.
pub(super) fn is_positional_gateway(rule: Option<Gateway>) -> bool {
    matches!(rule, Some(Gateway::First | Gateway::Last))
}

/// Resolves a gateway rule for a subnet. An inherited address that does not fit this subnet yields `None`.
pub(super) fn resolve_gateway(subnet: Prefix, rule: Option<Gateway>) -> Option<Address> {
    let address = address_for_gateway_rule(subnet, rule?)?;
    is_valid_gateway(address, subnet).then_some(address)
}

/// The subnet and gateway for a block's holder. A single address uses those of the pool's CIDR; a wider block is its
/// own subnet.
pub(super) fn holder_subnet_and_gateway(pool: &Pool, block: Prefix) -> (Prefix, Option<Address>) {
    let around = pool
        .block_containing(block)
        .expect("an allocation lies in its pool");
    if block.is_single() {
        (around.subnet, around.gateway)
    } else {
        (block, resolve_gateway(block, around.rule))
    }
}

/// An inclusive range of excluded addresses, with the exclusion that it came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct ExcludedRange {
    pub(super) first: u128,
    pub(super) last: u128,
    pub(super) exclusion: usize,
}

/// The exclusions as disjoint ranges, by address. An overlap belongs to the exclusion that starts lower or, on a tie,
/// to the one listed first.
pub(super) fn disjoint_excluded_ranges(exclusions: &[Exclusion]) -> Vec<ExcludedRange> {
    let mut stated: Vec<ExcludedRange> = exclusions
        .iter()
        .enumerate()
        .map(|(exclusion, one)| ExcludedRange {
            first: address_number(one.first),
            last: address_number(one.last),
            exclusion,
        })
        .collect();
    stated.sort_by_key(|run| (run.first, run.exclusion));
    let mut runs: Vec<ExcludedRange> = Vec::with_capacity(stated.len());
    for run in stated {
        match runs.last() {
            Some(before) if before.last >= run.last => {}
            Some(before) => runs.push(ExcludedRange {
                first: run.first.max(before.last.saturating_add(1)),
                ..run
            }),
            None => runs.push(run),
        }
    }
    runs
}

/// Whether every address in `first..=last` lies in one of `blocks`.
pub(super) fn is_range_within_blocks(blocks: &[PoolBlock], first: u128, last: u128) -> bool {
    let mut bounds: Vec<(u128, u128)> = blocks
        .iter()
        .map(|block| {
            (
                address_number(block.cidr.first()),
                address_number(block.cidr.last()),
            )
        })
        .collect();
    bounds.sort_unstable();
    let mut next = first;
    for (low, high) in bounds {
        if low <= next && next <= high {
            match high.checked_add(1) {
                Some(after) if after <= last => next = after,
                _ => return true,
            }
        }
    }
    false
}

/// Computes the blocks that a pool reserves, each with its reason: the pool's exclusions and, in a pool of single
/// addresses, its gateways and unusable addresses. `others` adds other pools' gateways, and removes those that a child
/// pool reserves. The result is incomplete if the exclusions take more than [`RESERVATIONS_MAX`] blocks.
pub(super) fn compute_reserved_blocks(
    blocks: &[PoolBlock],
    family: Family,
    singles: DefaultClaimMode,
    exclusions: &[Exclusion],
    others: &GatewayRolesByAddress,
) -> ReservedBlocks {
    let mut excluded_blocks = BTreeMap::new();
    let reasons: Vec<Reserved> = exclusions.iter().map(Reserved::from).collect();
    let runs = disjoint_excluded_ranges(exclusions);
    for run in &runs {
        if let Some(reason) = reasons.get(run.exclusion) {
            for part in split_range_at_cidrs(blocks, run.first, run.last) {
                excluded_blocks.extend(
                    blocks_of(family, part.0, part.1)
                        .into_iter()
                        .map(|block| (block, reason.clone())),
                );
                // Stop early, because the caller rejects a pool with more than `RESERVATIONS_MAX` reserved blocks
                // anyway.
                if excluded_blocks.len() > RESERVATIONS_MAX {
                    return excluded_blocks;
                }
            }
        }
    }
    let gateways = blocks
        .iter()
        .filter_map(|block| Some((block.gateway?, ReservedAs::Gateway)))
        .filter(|(gateway, _)| {
            singles != DefaultClaimMode::None && others.get(gateway) != Some(&GatewayRole::InChild)
        });
    let others = others.iter().filter_map(|(address, role)| match role {
        GatewayRole::Current => Some((*address, ReservedAs::Gateway)),
        GatewayRole::Former => Some((*address, ReservedAs::FormerGateway)),
        GatewayRole::InChild => None,
    });
    let unusable = blocks
        .iter()
        .flat_map(|block| unusable_addresses(block.subnet))
        .filter(|_| singles == DefaultClaimMode::UsableOnly);
    for (address, kind) in gateways.chain(unusable).chain(others) {
        let number = address_number(address);
        let in_pool = blocks
            .iter()
            .any(|block| block.cidr.contains_address(address));
        let index = runs.partition_point(|run| run.last < number);
        let excluded = runs.get(index).is_some_and(|run| run.first <= number);
        if in_pool && !excluded {
            excluded_blocks
                .entry(Prefix::single(address))
                .or_insert_with(|| kind.into());
        }
    }
    excluded_blocks
}

/// Splits a range at the pool's CIDRs, since a reservation must lie within one of them.
fn split_range_at_cidrs(
    blocks: &[PoolBlock],
    first: u128,
    last: u128,
) -> impl Iterator<Item = (u128, u128)> {
    blocks.iter().filter_map(move |block| {
        let low = address_number(block.cidr.first()).max(first);
        let high = address_number(block.cidr.last()).min(last);
        (low <= high).then_some((low, high))
    })
}

/// The reserved blocks of an existing pool, whose fields were validated when it was created or edited.
pub(super) fn pool_reserved_blocks(pool: &Pool) -> ReservedBlocks {
    let singles = default_claim_mode(
        pool.spec.usable_only,
        pool.default_prefix_length,
        pool.family,
    );
    let exclusions = effective_exclusions(&pool.spec, &pool.blocks);
    let mut reserved = compute_reserved_blocks(
        &pool.blocks,
        pool.family,
        singles,
        &exclusions,
        &pool.gateways,
    );
    add_dhcp_blocks(&mut reserved, pool);
    reserved
}

/// Adds a pool's current and former DHCP ranges, except for the blocks in them that it reserves for another reason.
pub(super) fn add_dhcp_blocks(reserved: &mut ReservedBlocks, pool: &Pool) {
    let current = pool.spec.dhcp_ranges.iter().map(|it| {
        let reason = format!("DHCP range {}", it.range).into();
        (
            it.range,
            Reserved {
                kind: ReservedAs::DhcpRange,
                reason,
            },
        )
    });
    let former = pool
        .former_dhcp_ranges
        .iter()
        .map(|it| (it.range, ReservedAs::FormerDhcpRange.into()));
    for (range, why) in current.chain(former) {
        let downwards = reserved.range(..=Prefix::single(range.last)).rev();
        let holes = downwards
            .map(|(block, _)| Range::from(*block))
            .take_while(|it| it.overlaps(range));
        for part in range.without(holes) {
            let parts = split_range_at_cidrs(
                &pool.blocks,
                address_number(part.first),
                address_number(part.last),
            );
            let blocks = parts.flat_map(|(first, last)| blocks_of(pool.family, first, last));
            reserved.extend(blocks.map(|block| (block, why.clone())));
        }
    }
}

/// Whether an exclusion records a former gateway.
pub(super) fn is_former_gateway_exclusion(exclusion: &Exclusion) -> bool {
    exclusion.first == exclusion.last
        && manager_keys::former_use(exclusion) == Some(FormerUse::Gateway)
}

/// Whether an exclusion records the network, broadcast or anycast address of a former subnet.
pub(super) fn is_former_end_exclusion(exclusion: &Exclusion) -> bool {
    matches!(
        exclusion.kind,
        ExclusionKind::Former(
            FormerUse::NetworkAddress | FormerUse::BroadcastAddress | FormerUse::AnycastAddress
        )
    )
}

/// Returns the entries of `Pool::gateways` whose addresses lie in `blocks`.
pub(super) fn gateway_roles_within_blocks(
    pool: &Pool,
    blocks: &[PoolBlock],
) -> GatewayRolesByAddress {
    let mut gateways = pool.gateways.clone();
    gateways.retain(|address, _| blocks.iter().any(|it| it.cidr.contains_address(*address)));
    gateways
}

/// Returns a pool's gateways and next hops. Empty unless the pool allocates single addresses by default.
pub(super) fn current_gateways(pool: &Pool) -> impl Iterator<Item = Address> {
    let own = pool.blocks.iter().filter_map(|block| block.gateway);
    own.filter(|_| pool.defaults_to_single_address())
        .chain(pool.next_hops.iter().copied())
}

/// The addresses that no host may get because of this pool: its current gateways, then its former ones.
pub(super) fn current_and_former_gateways(
    pool: &Pool,
) -> impl Iterator<Item = (Address, GatewayRole)> {
    let current = current_gateways(pool);
    let former = pool
        .spec
        .exclude
        .iter()
        .filter(|one| is_former_gateway_exclusion(one));
    (current.map(|address| (address, GatewayRole::Current)))
        .chain(former.map(|one| (one.first, GatewayRole::Former)))
}

/// A pool's exclusions, followed by its reservations at the ends of each CIDR.
pub(super) fn effective_exclusions<'a>(
    spec: &'a PoolSpec,
    blocks: &[PoolBlock],
) -> Cow<'a, [Exclusion]> {
    if spec.reservations.is_none() {
        return Cow::Borrowed(&spec.exclude);
    }
    let own = spec.exclude.iter().cloned();
    own.chain(cidr_end_exclusions(spec, blocks)).collect()
}

/// A pool's reservations at the ends of each CIDR.
pub(super) fn cidr_end_exclusions(spec: &PoolSpec, blocks: &[PoolBlock]) -> Vec<Exclusion> {
    let mut exclusions = Vec::new();
    let Some(ends) = spec.reservations else {
        return exclusions;
    };
    for block in blocks {
        let (cidr, family) = (block.cidr, block.cidr.family());
        let (first, last) = (address_number(cidr.first()), address_number(cidr.last()));
        let unit_length = ends.unit_prefix_length.unwrap_or(family.bits());
        let host_bits = family.bits().saturating_sub(unit_length);
        let unit = 1_u128.checked_shl(host_bits.into()).unwrap_or(u128::MAX);
        let extent = |units: u16| unit.saturating_mul(units.into()).checked_sub(1);
        let leading = extent(ends.leading).map(|it| (first, first.saturating_add(it).min(last)));
        let trailing = extent(ends.trailing).map(|it| (last.saturating_sub(it).max(first), last));
        for (run, reason) in [
            (leading, LEADING_RESERVATION_REASON),
            (trailing, TRAILING_RESERVATION_REASON),
        ] {
            exclusions.extend(run.and_then(|(first, last)| {
                let first = address_of_number(family, first)?;
                let last = address_of_number(family, last)?;
                Some(Exclusion {
                    first,
                    last,
                    reason: Box::from(reason),
                    text: Range { first, last }.to_string().into(),
                    kind: ExclusionKind::CidrEnd,
                })
            }));
        }
    }
    exclusions
}

/// Returns the prefix length of the largest of `cidrs`, or 0 if there are none.
pub(super) fn shortest_prefix_length(cidrs: impl Iterator<Item = Prefix>) -> u8 {
    cidrs.map(Prefix::length).min().unwrap_or(0)
}

/// Returns the mode that decides which addresses a pool reserves automatically. A pool does so only if its default
/// block is a single address.
pub(super) fn default_claim_mode(
    usable_only: bool,
    default: Option<u8>,
    family: Family,
) -> DefaultClaimMode {
    match (default == Some(family.bits()), usable_only) {
        (true, true) => DefaultClaimMode::UsableOnly,
        (true, false) => DefaultClaimMode::All,
        (false, _) => DefaultClaimMode::None,
    }
}
/// Maximum number of blocks that a pool's exclusions and gateways may reserve.
pub(crate) const RESERVATIONS_MAX: usize = 10_000;

#[cfg(test)]
mod tests {
    use super::*;

    fn prefix(text: &str) -> Prefix {
        text.parse().unwrap()
    }

    fn address(text: &str) -> Address {
        text.parse().unwrap()
    }

    fn exclusion(first: &str, last: &str, reason: &str) -> Exclusion {
        Exclusion {
            first: address(first),
            last: address(last),
            reason: Box::from(reason),
            text: Box::from(""),
            kind: ExclusionKind::Untyped,
        }
    }

    #[test]
    fn first_and_last_usable_addresses() {
        let table = [
            ("10.0.0.0/24", "10.0.0.1", "10.0.0.254"),
            ("10.0.0.0/30", "10.0.0.1", "10.0.0.2"),
            ("10.0.0.0/31", "10.0.0.0", "10.0.0.1"),
            ("10.0.0.7/32", "10.0.0.7", "10.0.0.7"),
            (
                "2001:db8::/64",
                "2001:db8::1",
                "2001:db8::ffff:ffff:ffff:ffff",
            ),
            ("2001:db8::/126", "2001:db8::1", "2001:db8::3"),
            ("2001:db8::/127", "2001:db8::", "2001:db8::1"),
            ("2001:db8::9/128", "2001:db8::9", "2001:db8::9"),
            ("::/0", "::1", "ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff"),
        ];
        for (subnet, first, last) in table {
            assert_eq!(
                resolve_gateway(prefix(subnet), Some(Gateway::First)),
                Some(address(first)),
                "{subnet}"
            );
            assert_eq!(
                resolve_gateway(prefix(subnet), Some(Gateway::Last)),
                Some(address(last)),
                "{subnet}"
            );
        }
    }

    #[test]
    fn overlap_of_exclusions_belongs_to_lower_one() {
        let stated = [
            exclusion("10.0.0.8", "10.0.0.20", "high"),
            exclusion("10.0.0.0", "10.0.0.9", "low"),
            exclusion("10.0.0.4", "10.0.0.5", "inside"),
            exclusion("10.0.0.0", "10.0.0.3", "same start"),
            exclusion("10.0.0.12", "10.0.0.20", "same end"),
        ];
        let low = address_number(address("10.0.0.0"));
        assert_eq!(
            disjoint_excluded_ranges(&stated),
            [
                ExcludedRange {
                    first: low,
                    last: low + 9,
                    exclusion: 1
                },
                ExcludedRange {
                    first: low + 10,
                    last: low + 20,
                    exclusion: 0
                }
            ]
        );
    }
}
