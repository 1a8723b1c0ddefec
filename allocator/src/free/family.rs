//! Wraps the IPv4 and IPv6 free-space tries in one interface that works on [`Prefix`].

use core::net::{Ipv4Addr, Ipv6Addr};
use core::ops::ControlFlow;

use crate::types::{Address, Count, Prefix};

use super::cells::Piece;
use super::find::Wanted;
use super::nodes::Nodes;
use super::trie::{Refused, Trie};
use super::used::StepBudget;
use super::width::{Block, Width};

/// Storage for the nodes of all free-space tries, IPv4 and IPv6.
#[derive(Debug, Clone, Default)]
pub(crate) struct TrieNodeStore {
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
pub(crate) struct AddressSpan {
    pub(crate) first: u128,
    pub(crate) last: u128,
}

impl AddressSpan {
    /// Every address.
    pub(crate) const ALL: Self = Self {
        first: 0,
        last: u128::MAX,
    };
}

/// The integer type that represents the addresses of one family: `u32` for IPv4, `u128` for IPv6.
trait FamilyAddress: Width {
    fn nodes(all: &TrieNodeStore) -> &Nodes<Self>;
    fn nodes_mut(all: &mut TrieNodeStore) -> &mut Nodes<Self>;
    /// Converts a prefix to a trie block. Returns `None` if the prefix is of the other address family.
    fn block_from_prefix(prefix: Prefix) -> Option<Block<Self>>;
    fn prefix_from_block(block: Block<Self>) -> Prefix;
    /// Converts a number to an address. Returns `None` if the number is too large for this address family.
    fn try_from_u128(number: u128) -> Option<Self>;
}

macro_rules! in_family {
    ($number:ty, $nodes:ident, $family:ident, $address:ident) => {
        impl FamilyAddress for $number {
            fn nodes(all: &TrieNodeStore) -> &Nodes<Self> {
                &all.$nodes
            }

            fn nodes_mut(all: &mut TrieNodeStore) -> &mut Nodes<Self> {
                &mut all.$nodes
            }

            fn block_from_prefix(prefix: Prefix) -> Option<Block<Self>> {
                let Address::$family(first) = prefix.first() else {
                    return None;
                };
                Some(Block {
                    address: first.to_bits(),
                    length: prefix.length(),
                })
            }

            fn prefix_from_block(block: Block<Self>) -> Prefix {
                let first = Address::$family($address::from_bits(block.address));
                Prefix::new(first, block.length).expect("blocks of a trie are aligned")
            }

            fn try_from_u128(number: u128) -> Option<Self> {
                number.try_into().ok()
            }
        }
    };
}

in_family!(u32, v4, V4, Ipv4Addr);
in_family!(u128, v6, V6, Ipv6Addr);

/// Runs the same code on a trie of either family.
macro_rules! either {
    ($all:expr, $trie:ident => $body:expr) => {
        match $all {
            FamilyTrie::V4($trie) => $body,
            FamilyTrie::V6($trie) => $body,
        }
    };
}

/// The first and last address of a span, in the trie's address type.
fn span_bounds<A: FamilyAddress>(_: &Trie<A>, span: AddressSpan) -> Option<(A, A)> {
    let last = A::try_from_u128(span.last).unwrap_or(!A::ZERO);
    Some((A::try_from_u128(span.first)?, last))
}

/// Converts `from` to the address at which a visit of the trie starts. IPv4 sorts before IPv6, so an IPv6 trie starts
/// at 0 for an IPv4 address, and an IPv4 trie gives `None` for an IPv6 address.
fn trie_start_address<A: FamilyAddress>(trie: &Trie<A>, from: Option<Address>) -> Option<A> {
    let Some(from) = from.map(Prefix::single) else {
        return Some(A::ZERO);
    };
    let there = A::prefix_from_block(trie.cidr()).family();
    let before = (from.family() < there).then_some(A::ZERO);
    before.or_else(|| A::block_from_prefix(from).map(|block| block.address))
}

/// A [`Piece`] of either family.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum LayoutPiece {
    Free(Prefix),
    Allocated(Prefix, u32),
    Mixed(Prefix, Option<u8>),
}

impl CidrTrie {
    /// An empty trie for a CIDR.
    pub(crate) fn new(cidr: Prefix) -> Self {
        let v4 =
            FamilyAddress::block_from_prefix(cidr).map(|block| FamilyTrie::V4(Trie::new(block)));
        let v6 =
            || FamilyAddress::block_from_prefix(cidr).map(|block| FamilyTrie::V6(Trie::new(block)));
        let trie = v4.or_else(v6).expect("a block is of one of two families");
        Self { cidr, trie }
    }

    pub(crate) fn cidr(&self) -> Prefix {
        self.cidr
    }

    /// Allocates a free block. The error is the conflicting allocation, or `None` if the block is outside the CIDR.
    pub(crate) fn allocate(
        &mut self,
        nodes: &mut TrieNodeStore,
        prefix: Prefix,
        allocation: u32,
    ) -> Result<(), Option<u32>> {
        either!(&mut self.trie, trie => {
            let block = FamilyAddress::block_from_prefix(prefix).ok_or(None)?;
            let taken = trie.take(FamilyAddress::nodes_mut(nodes), block, allocation);
            taken.map_err(|refused| match refused {
                Refused::Outside => None,
                Refused::Taken { allocation, .. } => Some(allocation),
            })
        })
    }

    /// Frees an allocated block; `None` unless exactly that block is allocated.
    pub(crate) fn release(&mut self, nodes: &mut TrieNodeStore, prefix: Prefix) -> Option<u32> {
        either!(&mut self.trie, trie => {
            trie.give(FamilyAddress::nodes_mut(nodes), FamilyAddress::block_from_prefix(prefix)?)
        })
    }

    /// Finds the lowest free block of prefix length `length` within `span`. It splits only the maximal free blocks that
    /// `wanted` allows.
    pub(crate) fn find_free_block(
        &self,
        nodes: &TrieNodeStore,
        length: u8,
        wanted: Wanted,
        span: AddressSpan,
    ) -> Option<Prefix> {
        either!(&self.trie, trie => {
            let (first, last) = span_bounds(trie, span)?;
            let found = trie.find_within(FamilyAddress::nodes(nodes), length, wanted, first, last);
            found.map(FamilyAddress::prefix_from_block)
        })
    }

    /// Returns the prefix length of the smallest maximal free block from which a block of `length` can be taken within
    /// `span`.
    pub(crate) fn best_fit_length(
        &self,
        nodes: &TrieNodeStore,
        length: u8,
        span: AddressSpan,
    ) -> Option<u8> {
        either!(&self.trie, trie => {
            let (first, last) = span_bounds(trie, span)?;
            trie.tightest_within(FamilyAddress::nodes(nodes), length, first, last)
        })
    }

    /// The allocation that contains or equals a block.
    pub(crate) fn covering_allocation(&self, nodes: &TrieNodeStore, prefix: Prefix) -> Option<u32> {
        either!(&self.trie, trie => {
            let covering = trie.covering(FamilyAddress::nodes(nodes), FamilyAddress::block_from_prefix(prefix)?);
            covering.map(|(_, allocation)| allocation)
        })
    }

    /// The first allocation, by address, that overlaps a block.
    pub(crate) fn overlapping_allocation(
        &self,
        nodes: &TrieNodeStore,
        prefix: Prefix,
    ) -> Option<u32> {
        either!(&self.trie, trie => {
            let overlapping = trie.overlapping(FamilyAddress::nodes(nodes), FamilyAddress::block_from_prefix(prefix)?);
            overlapping.map(|(_, allocation)| allocation)
        })
    }

    /// Visits the allocations that start at or after `first`, in address order. `first` may be of the other family:
    /// IPv4 sorts before IPv6.
    pub(crate) fn visit_allocations_from(
        &self,
        nodes: &TrieNodeStore,
        first: Option<Address>,
        visit: &mut impl FnMut(u32) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        either!(&self.trie, trie => match trie_start_address(trie, first) {
            None => ControlFlow::Continue(()),
            Some(first) => {
                let last = trie.cidr().last();
                trie.holds(FamilyAddress::nodes(nodes), first, last, &mut |_, allocation| visit(allocation))
            }
        })
    }

    /// Visits the allocations that start inside a block and at or after `first`, by address.
    pub(crate) fn visit_allocations_inside(
        &self,
        nodes: &TrieNodeStore,
        prefix: Prefix,
        first: Option<Address>,
        visit: &mut impl FnMut(u32) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        either!(&self.trie, trie => match trie_start_address(trie, first).zip(FamilyAddress::block_from_prefix(prefix)) {
            None => ControlFlow::Continue(()),
            Some((first, block)) => {
                let first = first.max(block.address);
                trie.holds(FamilyAddress::nodes(nodes), first, block.last(), &mut |_, allocation| visit(allocation))
            }
        })
    }

    /// Visits the maximal free blocks whose prefix length `wanted` allows, in address order.
    pub(crate) fn visit_free_blocks(
        &self,
        nodes: &TrieNodeStore,
        wanted: Wanted,
        visit: &mut impl FnMut(Prefix) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        either!(&self.trie, trie => {
            trie.free(FamilyAddress::nodes(nodes), wanted, &mut |block| visit(FamilyAddress::prefix_from_block(block)))
        })
    }

    /// Visits the CIDR's layout in cells of prefix length `length`, in address order, starting with the piece that
    /// contains `from`.
    pub(crate) fn visit_cells(
        &self,
        nodes: &TrieNodeStore,
        length: u8,
        from: Option<Address>,
        visit: &mut impl FnMut(LayoutPiece) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        either!(&self.trie, trie => match trie_start_address(trie, from) {
            None => ControlFlow::Continue(()),
            Some(from) => trie.cells(FamilyAddress::nodes(nodes), length, from, &mut |piece| {
                visit(match piece {
                    Piece::Free(block) => LayoutPiece::Free(FamilyAddress::prefix_from_block(block)),
                    Piece::Held(block, allocation) => LayoutPiece::Allocated(FamilyAddress::prefix_from_block(block), allocation),
                    Piece::Mixed(block, largest) => LayoutPiece::Mixed(FamilyAddress::prefix_from_block(block), largest),
                })
            }),
        })
    }

    /// Counts the allocated addresses in `prefix`; see [`Trie::used_address_count`].
    pub(crate) fn used_address_count(
        &self,
        nodes: &TrieNodeStore,
        prefix: Prefix,
        budget: &mut StepBudget,
    ) -> Count {
        either!(&self.trie, trie => FamilyAddress::block_from_prefix(prefix).map_or(Count::ZERO, |block| {
            trie.used_address_count(FamilyAddress::nodes(nodes), block, budget)
        }))
    }

    /// The number of maximal free blocks of a length.
    pub(crate) fn maximal_free_block_count(&self, length: u8) -> u32 {
        either!(&self.trie, trie => trie.count(length))
    }

    /// How many more blocks of a length could be allocated.
    pub(crate) fn available_block_count(&self, length: u8) -> Count {
        either!(&self.trie, trie => trie.available(length))
    }

    /// Length of the largest free block.
    pub(crate) fn largest_free_length(&self) -> Option<u8> {
        either!(&self.trie, trie => trie.largest())
    }

    /// Checks the trie's invariants; see [`Trie::verify`].
    pub(crate) fn verify(&self, nodes: &TrieNodeStore) -> Result<(), u8> {
        either!(&self.trie, trie => trie.verify(FamilyAddress::nodes(nodes)))
    }
}
