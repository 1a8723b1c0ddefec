//! Checks a requested block against a pool's constraints: address family, prefix length, ranges and draining.

use alloc::borrow::Cow;
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::free::{CidrTrie, Span};
use crate::record::{Pool, PoolId};
use crate::state::State;
use crate::state::layout::widest;
use crate::state::validation::{blocks_text, invalid};
use crate::types::{ClaimSpec, Family, Name, Prefix, Range, Rejection, address_number};

/// Maximum number of ranges per claim.
const WITHIN_MAX: usize = 16;

/// Validates the fields that need no state.
pub(crate) fn check_alone(spec: &ClaimSpec) -> Result<(), Rejection> {
    if spec.within.len() > WITHIN_MAX {
        return Err(invalid(
            "within",
            "has too many entries",
            format!("at most {WITHIN_MAX}"),
        ));
    }
    for (place, range) in spec.within.iter().enumerate() {
        if Family::of(range.first) != Family::of(range.last) || range.last < range.first {
            return Err(invalid(
                &format!("within[{place}]"),
                "its last address is before its first",
                String::from("first-last of one family"),
            ));
        }
    }
    let Some(cidr) = spec.cidr.filter(|_| !spec.within.is_empty()) else {
        return Ok(());
    };
    if covers(&spec.within, cidr) {
        return Ok(());
    }
    Err(invalid(
        "cidr",
        "it does not lie in within",
        String::from("a block inside the ranges of within"),
    ))
}

/// Whether the union of the ranges contains the block.
pub(crate) fn covers(within: &[Range], block: Prefix) -> bool {
    let (first, last) = (address_number(block.first()), address_number(block.last()));
    let is_of_family = |range: &&Range| Family::of(range.first) == block.family();
    let of_family: Vec<Range> = within.iter().filter(is_of_family).copied().collect();
    merged(&of_family)
        .iter()
        .any(|span| span.first <= first && last <= span.last)
}

/// The ranges as disjoint spans, by address. Without ranges, the whole pool.
pub(crate) fn spans(within: &[Range], pool: &Pool) -> Result<Cow<'static, [Span]>, Rejection> {
    if within.is_empty() {
        return Ok(Cow::Borrowed(&[Span::ALL]));
    }
    for (place, range) in within.iter().enumerate() {
        let field = format!("within[{place}]");
        family_check(&field, Some(Family::of(range.first)), pool.family)?;
    }
    let spans = merged(within);
    let meets = |span: &Span| {
        pool.blocks.iter().any(|block| {
            span.first <= address_number(block.cidr.last())
                && address_number(block.cidr.first()) <= span.last
        })
    };
    if spans.iter().any(meets) {
        return Ok(Cow::Owned(spans));
    }
    Err(invalid(
        "within",
        "none of it lies in the pool",
        format!("addresses of {}", blocks_text(&pool.blocks)),
    ))
}

/// Narrows the spans of a request to the addresses of the alias that it names, if it names one.
pub(crate) fn spans_through(
    spans: Cow<'static, [Span]>,
    pool: &Pool,
    name: &Name,
) -> Cow<'static, [Span]> {
    let Some(alias) = pool.spec.alias(name).filter(|_| !pool.is_named(name)) else {
        return spans;
    };
    let common = alias.cidrs.iter().flat_map(|cidr| {
        spans.iter().map(move |span| Span {
            first: span.first.max(address_number(cidr.first())),
            last: span.last.min(address_number(cidr.last())),
        })
    });
    Cow::Owned(common.filter(|span| span.first <= span.last).collect())
}

/// Checks that a block lies in the addresses of the alias that a request names, if it names one.
pub(crate) fn through_check(cidr: Prefix, pool: &Pool, name: &Name) -> Result<(), Rejection> {
    if pool.spec.alias(name).is_none_or(|alias| alias.covers(cidr)) {
        return Ok(());
    }
    let allowed = format!("a block inside the addresses that the pool {name} had");
    Err(invalid("cidr", "it does not lie in the pool", allowed))
}

/// Whether two lists of ranges cover the same addresses.
pub(crate) fn same(one: &[Range], other: &[Range]) -> bool {
    let family = |ranges: &[Range]| ranges.first().map(|range| Family::of(range.first));
    family(one) == family(other) && merged(one) == merged(other)
}

/// Sorts ranges of one family by address, and merges those that touch.
fn merged(ranges: &[Range]) -> Vec<Span> {
    let mut stated: Vec<Span> = ranges
        .iter()
        .map(|range| Span {
            first: address_number(range.first),
            last: address_number(range.last),
        })
        .collect();
    stated.sort_by_key(|span| span.first);
    let mut spans: Vec<Span> = Vec::with_capacity(stated.len());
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
pub(crate) fn family_check(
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
pub(crate) fn length_check(field: &str, asked: Option<u8>, pool: &Pool) -> Result<u8, Rejection> {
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
pub(crate) fn reservation_length(
    field: &str,
    asked: Option<u8>,
    pool: &Pool,
) -> Result<u8, Rejection> {
    let widest = widest(pool.blocks.iter().map(|block| block.cidr));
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
pub(crate) fn drain_check(pool: &Pool) -> Result<(), Rejection> {
    if !pool.spec.drain {
        return Ok(());
    }
    Err(Rejection::PoolDraining {
        tenant: pool.spec.tenant.clone(),
        pool: pool.spec.name.clone(),
    })
}

impl State {
    /// Checks that the block lies in the pool, and returns the trie of its CIDR.
    pub(crate) fn inside_check(
        &self,
        field: &str,
        pool: PoolId,
        cidr: Prefix,
    ) -> Result<&CidrTrie, Rejection> {
        let blocks = &self.tables.pool(pool).blocks;
        self.pool_index(pool).trie(cidr).ok_or_else(|| {
            invalid(
                field,
                "it does not lie in the pool",
                format!("a block inside {}", blocks_text(blocks)),
            )
        })
    }

    /// Checks that an exact block can be allocated.
    pub(crate) fn exact_check(
        &self,
        field: &str,
        pool: PoolId,
        cidr: Prefix,
    ) -> Result<(), Rejection> {
        let trie = self.inside_check(field, pool, cidr)?;
        match trie.overlapping(&self.index.nodes, cidr) {
            None => Ok(()),
            Some(id) => Err(Rejection::AddressTaken {
                cidr,
                held: Box::new(self.allocation_view(id)),
            }),
        }
    }
}
