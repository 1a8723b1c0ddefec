//! Operations on sets of addresses, given as lists of blocks.

use alloc::vec::Vec;
use core::iter;

use super::prefix::{Prefix, address_number, address_of_number, blocks_of};

/// The addresses that are in both lists, as the fewest blocks.
pub fn intersect_blocks(one: &[Prefix], other: &[Prefix]) -> Vec<Prefix> {
    let common = one.iter().flat_map(|one| {
        let overlapping = other.iter().filter(|other| other.overlaps(*one));
        overlapping.map(|other| if one.contains(*other) { *other } else { *one })
    });
    coalesce_blocks(common)
}

/// Merges `blocks` into the fewest blocks that cover the same addresses, sorted by address.
pub fn coalesce_blocks(blocks: impl IntoIterator<Item = Prefix>) -> Vec<Prefix> {
    let mut sorted: Vec<Prefix> = blocks.into_iter().collect();
    sorted.sort_unstable();
    let mut joined: Vec<Prefix> = Vec::new();
    for mut block in sorted {
        if joined.last().is_some_and(|last| last.contains(block)) {
            continue;
        }
        while let Some(parent) = block.parent()
            && joined.last().and_then(|last| last.parent()) == Some(parent)
        {
            joined.pop();
            block = parent;
        }
        joined.push(block);
    }
    joined
}

/// The addresses of a block that lie in none of the holes, as the fewest blocks.
pub fn subtract_blocks(block: Prefix, holes: &[Prefix]) -> Vec<Prefix> {
    let (family, last) = (block.family(), address_number(block.last()));
    let mut next = Some(address_number(block.first()));
    let mut left = Vec::new();
    for hole in intersect_blocks(&[block], holes) {
        let start = address_number(hole.first());
        if let Some(next) = next.filter(|next| *next < start) {
            left.extend(blocks_of(family, next, start.saturating_sub(1)));
        }
        next = address_number(hole.last()).checked_add(1);
    }
    if let Some(next) = next.filter(|next| *next <= last) {
        left.extend(blocks_of(family, next, last));
    }
    left
}

/// The subnets of `cidr` with prefix length `length`, by address.
pub fn subnets(cidr: Prefix, length: u8) -> impl Iterator<Item = Prefix> {
    iter::successors(Prefix::around(cidr.first(), length), move |previous| {
        let number = address_number(previous.last()).checked_add(1)?;
        let next = Prefix::around(address_of_number(cidr.family(), number)?, length)?;
        cidr.contains(next).then_some(next)
    })
}
