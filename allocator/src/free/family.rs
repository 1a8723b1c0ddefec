//! Wraps the IPv4 and IPv6 free-space tries in one interface that works on [`Prefix`].

use core::net::{Ipv4Addr, Ipv6Addr};
use core::ops::ControlFlow;

use crate::types::{Address, Count, Prefix};

use super::cells::Piece;
use super::find::Wanted;
use super::nodes::Nodes;
use super::trie::{Refused, Trie};
use super::used::Budget;
use super::width::{Block, Width};

/// The nodes of all tries of both families.
#[derive(Debug, Clone, Default)]
pub(crate) struct FreeNodes {
    v4: Nodes<u32>,
    v6: Nodes<u128>,
}

/// The trie of one CIDR.
#[derive(Debug, Clone)]
pub(crate) struct CidrTrie {
    cidr: Prefix,
    trie: FamilyTrie,
}

#[derive(Debug, Clone)]
enum FamilyTrie {
    V4(Trie<u32>),
    V6(Trie<u128>),
}

/// An inclusive range of address numbers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Span {
    pub(crate) first: u128,
    pub(crate) last: u128,
}

impl Span {
    /// Every address.
    pub(crate) const ALL: Self = Self {
        first: 0,
        last: u128::MAX,
    };
}

/// The addresses of one family.
trait InFamily: Width {
    fn nodes(all: &FreeNodes) -> &Nodes<Self>;
    fn nodes_mut(all: &mut FreeNodes) -> &mut Nodes<Self>;
    /// `None` for a block of the other family.
    fn block(prefix: Prefix) -> Option<Block<Self>>;
    fn prefix(block: Block<Self>) -> Prefix;
    /// `None` for a number that no address of the family has.
    fn of_number(number: u128) -> Option<Self>;
}

macro_rules! in_family {
    ($number:ty, $nodes:ident, $family:ident, $address:ident) => {
        impl InFamily for $number {
            fn nodes(all: &FreeNodes) -> &Nodes<Self> {
                &all.$nodes
            }

            fn nodes_mut(all: &mut FreeNodes) -> &mut Nodes<Self> {
                &mut all.$nodes
            }

            fn block(prefix: Prefix) -> Option<Block<Self>> {
                let Address::$family(first) = prefix.first() else {
                    return None;
                };
                Some(Block {
                    address: first.to_bits(),
                    length: prefix.length(),
                })
            }

            fn prefix(block: Block<Self>) -> Prefix {
                let first = Address::$family($address::from_bits(block.address));
                Prefix::new(first, block.length).expect("blocks of a trie are aligned")
            }

            fn of_number(number: u128) -> Option<Self> {
                number.try_into().ok()
            }
        }
    };
}

in_family!(u32, v4, V4, Ipv4Addr);
in_family!(u128, v6, V6, Ipv6Addr);

/// Runs the same code on a trie of either family.
macro_rules! either {
    ($all:expr, $trie:ident => $does:expr) => {
        match $all {
            FamilyTrie::V4($trie) => $does,
            FamilyTrie::V6($trie) => $does,
        }
    };
}

/// The first and last address of a span, in the trie's address type.
fn ends<A: InFamily>(_: &Trie<A>, span: Span) -> Option<(A, A)> {
    let last = A::of_number(span.last).unwrap_or(!A::ZERO);
    Some((A::of_number(span.first)?, last))
}

/// Where to start in a trie for an address, with families in order; `None` if the address is after all of it.
fn start<A: InFamily>(trie: &Trie<A>, from: Option<Address>) -> Option<A> {
    let Some(from) = from.map(Prefix::single) else {
        return Some(A::ZERO);
    };
    let there = A::prefix(trie.cidr()).family();
    let before = (from.family() < there).then_some(A::ZERO);
    before.or_else(|| A::block(from).map(|block| block.address))
}

/// A [`Piece`] of either family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Layout {
    Free(Prefix),
    Held(Prefix, u32),
    Mixed(Prefix, Option<u8>),
}

impl CidrTrie {
    /// An empty trie for a CIDR.
    pub(crate) fn new(cidr: Prefix) -> Self {
        let v4 = InFamily::block(cidr).map(|block| FamilyTrie::V4(Trie::new(block)));
        let v6 = || InFamily::block(cidr).map(|block| FamilyTrie::V6(Trie::new(block)));
        let trie = v4.or_else(v6).expect("a block is of one of two families");
        Self { cidr, trie }
    }

    pub(crate) fn cidr(&self) -> Prefix {
        self.cidr
    }

    /// Allocates a free block. The error is the conflicting allocation, or `None` if the block is outside the CIDR.
    pub(crate) fn take(
        &mut self,
        nodes: &mut FreeNodes,
        prefix: Prefix,
        allocation: u32,
    ) -> Result<(), Option<u32>> {
        either!(&mut self.trie, trie => {
            let block = InFamily::block(prefix).ok_or(None)?;
            let taken = trie.take(InFamily::nodes_mut(nodes), block, allocation);
            taken.map_err(|refused| match refused {
                Refused::Outside => None,
                Refused::Taken { allocation, .. } => Some(allocation),
            })
        })
    }

    /// Frees an allocated block; `None` unless exactly that block is allocated.
    pub(crate) fn give(&mut self, nodes: &mut FreeNodes, prefix: Prefix) -> Option<u32> {
        either!(&mut self.trie, trie => {
            trie.give(InFamily::nodes_mut(nodes), InFamily::block(prefix)?)
        })
    }

    /// The lowest free block of a length in a span, within a maximal free block of a wanted size.
    pub(crate) fn find(
        &self,
        nodes: &FreeNodes,
        length: u8,
        wanted: Wanted,
        span: Span,
    ) -> Option<Prefix> {
        either!(&self.trie, trie => {
            let (first, last) = ends(trie, span)?;
            let found = trie.find_within(InFamily::nodes(nodes), length, wanted, first, last);
            found.map(InFamily::prefix)
        })
    }

    /// The length of the smallest maximal free block that has a block of this length in the span.
    pub(crate) fn tightest(&self, nodes: &FreeNodes, length: u8, span: Span) -> Option<u8> {
        either!(&self.trie, trie => {
            let (first, last) = ends(trie, span)?;
            trie.tightest_within(InFamily::nodes(nodes), length, first, last)
        })
    }

    /// The allocation that contains or equals a block.
    pub(crate) fn covering(&self, nodes: &FreeNodes, prefix: Prefix) -> Option<u32> {
        either!(&self.trie, trie => {
            let covering = trie.covering(InFamily::nodes(nodes), InFamily::block(prefix)?);
            covering.map(|(_, allocation)| allocation)
        })
    }

    /// The first allocation, by address, that overlaps a block.
    pub(crate) fn overlapping(&self, nodes: &FreeNodes, prefix: Prefix) -> Option<u32> {
        either!(&self.trie, trie => {
            let overlapping = trie.overlapping(InFamily::nodes(nodes), InFamily::block(prefix)?);
            overlapping.map(|(_, allocation)| allocation)
        })
    }

    /// Visits the allocations that start at or after `first`, by address. An address of the other family sorts before
    /// or after all of them.
    pub(crate) fn allocations_from(
        &self,
        nodes: &FreeNodes,
        first: Option<Address>,
        visit: &mut impl FnMut(u32) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        either!(&self.trie, trie => match start(trie, first) {
            None => ControlFlow::Continue(()),
            Some(first) => {
                let last = trie.cidr().last();
                trie.holds(InFamily::nodes(nodes), first, last, &mut |_, allocation| visit(allocation))
            }
        })
    }

    /// Visits the maximal free blocks that are wanted, by address.
    pub(crate) fn free(
        &self,
        nodes: &FreeNodes,
        wanted: Wanted,
        visit: &mut impl FnMut(Prefix) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        either!(&self.trie, trie => {
            trie.free(InFamily::nodes(nodes), wanted, &mut |block| visit(InFamily::prefix(block)))
        })
    }

    /// Visits the layout in cells of a length, by address, from the piece on that contains `from`.
    pub(crate) fn cells(
        &self,
        nodes: &FreeNodes,
        length: u8,
        from: Option<Address>,
        visit: &mut impl FnMut(Layout) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        either!(&self.trie, trie => match start(trie, from) {
            None => ControlFlow::Continue(()),
            Some(from) => trie.cells(InFamily::nodes(nodes), length, from, &mut |piece| {
                visit(match piece {
                    Piece::Free(block) => Layout::Free(InFamily::prefix(block)),
                    Piece::Held(block, allocation) => Layout::Held(InFamily::prefix(block), allocation),
                    Piece::Mixed(block, largest) => Layout::Mixed(InFamily::prefix(block), largest),
                })
            }),
        })
    }

    /// See [`Trie::used`].
    pub(crate) fn used(&self, nodes: &FreeNodes, prefix: Prefix, budget: &mut Budget) -> Count {
        either!(&self.trie, trie => InFamily::block(prefix).map_or(Count::ZERO, |block| {
            trie.used(InFamily::nodes(nodes), block, budget)
        }))
    }

    /// The number of maximal free blocks of a length.
    pub(crate) fn count(&self, length: u8) -> u32 {
        either!(&self.trie, trie => trie.count(length))
    }

    /// How many more blocks of a length could be allocated.
    pub(crate) fn available(&self, length: u8) -> Count {
        either!(&self.trie, trie => trie.available(length))
    }

    /// Length of the largest free block.
    pub(crate) fn largest(&self) -> Option<u8> {
        either!(&self.trie, trie => trie.largest())
    }

    /// See [`Trie::verify`].
    pub(crate) fn verify(&self, nodes: &FreeNodes) -> Result<(), u8> {
        either!(&self.trie, trie => trie.verify(InFamily::nodes(nodes)))
    }
}
