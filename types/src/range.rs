//! An inclusive range of addresses, and its arithmetic.

use alloc::vec::Vec;
use core::fmt;

use serde::{Deserialize, Serialize};

use super::prefix::{Address, Family, Prefix, address_number, address_of_number};

/// An inclusive range of addresses of one family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Range {
    /// The first address.
    pub first: Address,
    /// The last address, not below the first.
    pub last: Address,
}

impl Range {
    /// The range of one address.
    pub fn single(address: Address) -> Self {
        Self {
            first: address,
            last: address,
        }
    }

    /// Returns the addresses that both ranges have; `None` if there are none, as for ranges of different families.
    pub fn intersection(self, other: Self) -> Option<Self> {
        let (first, last) = (self.first.max(other.first), self.last.min(other.last));
        (first <= last).then_some(Self { first, last })
    }

    /// Whether the ranges have an address in common.
    pub fn overlaps(self, other: Self) -> bool {
        self.intersection(other).is_some()
    }

    /// Returns the parts of this range that lie in none of the `holes`, sorted by address.
    pub fn without(self, holes: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut holes: Vec<Self> = holes
            .into_iter()
            .filter_map(|it| it.intersection(self))
            .collect();
        holes.sort_unstable();
        let (mut parts, mut first) = (Vec::new(), self.first);
        for hole in holes {
            let before = offset_address(hole.first, -1).filter(|last| first <= *last);
            parts.extend(before.map(|last| Self { first, last }));
            match offset_address(hole.last, 1).filter(|next| *next <= self.last) {
                Some(next) => first = first.max(next),
                None => return parts,
            }
        }
        parts.push(Self { first, ..self });
        parts
    }

    /// Merges `ranges` into the fewest ranges that cover the same addresses, sorted by address.
    pub fn coalesce(ranges: impl IntoIterator<Item = Self>) -> Vec<Self> {
        let mut ranges: Vec<Self> = ranges.into_iter().collect();
        ranges.sort_unstable();
        ranges.dedup_by(|next, before| {
            let touches = next.first <= before.last || before.is_followed_by(*next);
            if touches {
                before.last = before.last.max(next.last);
            }
            touches
        });
        ranges
    }

    /// Whether `next` begins at the address after this range.
    pub fn is_followed_by(self, next: Self) -> bool {
        offset_address(self.last, 1) == Some(next.first)
    }

    /// Whether the range's two ends have the same address family, and `first` is not above `last`.
    pub fn is_well_formed(self) -> bool {
        Family::of(self.first) == Family::of(self.last) && self.first <= self.last
    }
}

impl From<Prefix> for Range {
    fn from(prefix: Prefix) -> Self {
        Self {
            first: prefix.first(),
            last: prefix.last(),
        }
    }
}

/// Formats the range as a single address or a CIDR if possible, and otherwise as `first-last`.
impl fmt::Display for Range {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.first == self.last {
            return self.first.fmt(f);
        }
        let cidr = (0..Family::of(self.first).bits())
            .filter_map(|length| Prefix::new(self.first, length).ok())
            .find(|cidr| cidr.last() == self.last);
        match cidr {
            Some(cidr) => cidr.fmt(f),
            None => write!(f, "{}-{}", self.first, self.last),
        }
    }
}

fn offset_address(address: Address, by: i128) -> Option<Address> {
    address_of_number(
        Family::of(address),
        address_number(address).checked_add_signed(by)?,
    )
}
