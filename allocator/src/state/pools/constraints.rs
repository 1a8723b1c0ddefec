//! Checks a requested block against a pool's constraints: address family, prefix length, ranges and draining.

use alloc::borrow::Cow;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::free::{AddressSpan, CidrTrie};
use crate::record::{Pool, PoolId};
use crate::state::layout::shortest_prefix_length;
use crate::state::store::Store;
use crate::state::validation::{format_block_list, invalid_field_rejection};
use crate::types::{
    ClaimSpec, Family, Name, Prefix, RANGES_PER_CLAIM_MAX, Range, Rejection, address_number,
};

/// Validates a claim's `within` ranges, and checks that its `cidr` lies in them. These checks need no state.
pub(crate) fn validate_claim_constraints(spec: &ClaimSpec) -> Result<(), Rejection> {
    if spec.within.len() > RANGES_PER_CLAIM_MAX {
        return Err(invalid_field_rejection(
            "within",
            "has too many entries",
            format!("at most {RANGES_PER_CLAIM_MAX}"),
        ));
    }
    for (index, range) in spec.within.iter().enumerate() {
        if Family::of(range.first) != Family::of(range.last) || range.last < range.first {
            return Err(invalid_field_rejection(
                &format!("within[{index}]"),
                "its last address is before its first",
                String::from("first-last of one family"),
            ));
        }
    }
    let Some(cidr) = spec.cidr.filter(|_| !spec.within.is_empty()) else {
        return Ok(());
    };
    if ranges_cover_block(&spec.within, cidr) {
        return Ok(());
    }
    Err(invalid_field_rejection(
        "cidr",
        "it does not lie in within",
        String::from("a block inside the ranges of within"),
    ))
}

/// Whether the union of the ranges contains the block.
pub(crate) fn ranges_cover_block(within: &[Range], block: Prefix) -> bool {
    let (first, last) = (address_number(block.first()), address_number(block.last()));
    let is_of_family = |range: &&Range| Family::of(range.first) == block.family();
    let of_family: Vec<Range> = within.iter().filter(is_of_family).copied().collect();
    merge_ranges(&of_family)
        .iter()
        .any(|span| span.first <= first && last <= span.last)
}

/// Converts a claim's `within` ranges to disjoint spans, sorted by address. Without ranges, returns one span of all
/// addresses. Fails if a range has another family than the pool, or if no range overlaps the pool.
pub(crate) fn ranges_to_spans(
    within: &[Range],
    pool: &Pool,
) -> Result<Cow<'static, [AddressSpan]>, Rejection> {
    if within.is_empty() {
        return Ok(Cow::Borrowed(&[AddressSpan::ALL]));
    }
    for (index, range) in within.iter().enumerate() {
        let field = format!("within[{index}]");
        check_family_matches_pool(&field, Some(Family::of(range.first)), pool.family)?;
    }
    let spans = merge_ranges(within);
    let meets = |span: &AddressSpan| {
        pool.blocks.iter().any(|block| {
            span.first <= address_number(block.cidr.last())
                && address_number(block.cidr.first()) <= span.last
        })
    };
    if spans.iter().any(meets) {
        return Ok(Cow::Owned(spans));
    }
    Err(invalid_field_rejection(
        "within",
        "none of it lies in the pool",
        format!("addresses of {}", format_block_list(&pool.blocks)),
    ))
}

/// If `name` is an alias of the pool, narrows the spans of a request to the alias's addresses.
pub(crate) fn narrow_spans_to_alias(
    spans: Cow<'static, [AddressSpan]>,
    pool: &Pool,
    name: &Name,
) -> Cow<'static, [AddressSpan]> {
    let Some(alias) = pool
        .spec
        .alias(name)
        .filter(|_| !pool.has_name_or_full_alias(name))
    else {
        return spans;
    };
    let common = alias.cidrs.iter().flat_map(|cidr| {
        spans.iter().map(move |span| AddressSpan {
            first: span.first.max(address_number(cidr.first())),
            last: span.last.min(address_number(cidr.last())),
        })
    });
    Cow::Owned(common.filter(|span| span.first <= span.last).collect())
}

/// If `name` is an alias of the pool, checks that the block lies in the alias's addresses.
pub(crate) fn check_block_in_alias(
    cidr: Prefix,
    pool: &Pool,
    name: &Name,
) -> Result<(), Rejection> {
    if pool.spec.alias(name).is_none_or(|alias| alias.covers(cidr)) {
        return Ok(());
    }
    let allowed = format!("a block inside the addresses that the pool {name} had");
    Err(invalid_field_rejection(
        "cidr",
        "it does not lie in the pool",
        allowed,
    ))
}

/// Whether two lists of ranges cover the same addresses.
pub(crate) fn ranges_equivalent(one: &[Range], other: &[Range]) -> bool {
    let family = |ranges: &[Range]| ranges.first().map(|range| Family::of(range.first));
    family(one) == family(other) && merge_ranges(one) == merge_ranges(other)
}

/// Sorts ranges of one family by address, and merges those that touch.
fn merge_ranges(ranges: &[Range]) -> Vec<AddressSpan> {
    let mut stated: Vec<AddressSpan> = ranges
        .iter()
        .map(|range| AddressSpan {
            first: address_number(range.first),
            last: address_number(range.last),
        })
        .collect();
    stated.sort_by_key(|span| span.first);
    let mut spans: Vec<AddressSpan> = Vec::with_capacity(stated.len());
    for span in stated {
        match spans.last_mut() {
            Some(before) if span.first <= before.last.saturating_add(1) => {
                before.last = before.last.max(span.last);
            }
            Some(_) | None => spans.push(span),
        }
    }
    spans
}

/// Checks that the requested family, if any, is the pool's.
pub(crate) fn check_family_matches_pool(
    field: &str,
    asked: Option<Family>,
    pool: Family,
) -> Result<(), Rejection> {
    match asked {
        Some(asked) if asked != pool => Err(Rejection::FamilyMismatch {
            field: String::from(field),
            asked,
            pool,
        }),
        Some(_) | None => Ok(()),
    }
}

/// The requested prefix length or the pool's default, checked against the pool's limits.
pub(crate) fn resolve_pool_prefix_length(
    field: &str,
    asked: Option<u8>,
    pool: &Pool,
) -> Result<u8, Rejection> {
    let (min, max) = (pool.min_prefix_length, pool.max_prefix_length);
    let length = asked
        .or(pool.default_prefix_length)
        .filter(|length| (min..=max).contains(length));
    length.ok_or_else(|| Rejection::PrefixLengthOutOfBounds {
        field: String::from(field),
        asked,
        min,
        max,
    })
}

/// The prefix length of a reservation, which is exempt from the pool's limits. It defaults to the pool's default, or
/// else to a single address.
pub(crate) fn reservation_prefix_length(
    field: &str,
    asked: Option<u8>,
    pool: &Pool,
) -> Result<u8, Rejection> {
    let widest = shortest_prefix_length(pool.blocks.iter().map(|block| block.cidr));
    let bits = pool.family.bits();
    let length = asked.or(pool.default_prefix_length).unwrap_or(bits);
    if (widest..=bits).contains(&length) {
        return Ok(length);
    }
    Err(Rejection::PrefixLengthOutOfBounds {
        field: String::from(field),
        asked,
        min: widest,
        max: bits,
    })
}

/// Fails if the pool is draining.
pub(crate) fn check_pool_not_draining(pool: &Pool) -> Result<(), Rejection> {
    if !pool.spec.drain {
        return Ok(());
    }
    Err(Rejection::PoolDraining {
        tenant: pool.spec.tenant.clone(),
        pool: pool.spec.name.clone(),
    })
}

/// Checks that the block lies in the pool, and returns the trie of its CIDR.
pub(crate) fn check_block_in_pool<'s>(
    store: &'s Store,
    field: &str,
    pool: PoolId,
    cidr: Prefix,
) -> Result<&'s CidrTrie, Rejection> {
    let blocks = &store.pool(pool).blocks;
    store.pool_index(pool).trie_containing(cidr).ok_or_else(|| {
        invalid_field_rejection(
            field,
            "it does not lie in the pool",
            format!("a block inside {}", format_block_list(blocks)),
        )
    })
}
