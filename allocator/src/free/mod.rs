//! The free-space index: a trie that tracks which blocks of a CIDR are allocated and which are free.
//!
//! A [`Trie`] is the sparse, path-compressed trie of one CIDR. Each node covers an aligned block (its *slot*), divided
//! into up to 64 equal sub-blocks. A sub-block is free, is part of an allocated block, or points to a child node. Free
//! space needs no nodes, and a node whose only content is one child is skipped. Sub-blocks take the prefix length of
//! the first block allocated in the node, because a pool mostly allocates adjacent blocks of one length; a million
//! allocated addresses are thus four nodes deep. All tries of an address family share one [`Nodes`] arena; a trie
//! itself is the index of its root node and a few counters.
//!
//! These operations cost O(address bits), regardless of the number of allocations and the size of the CIDR: allocating,
//! releasing, finding the lowest or best-fitting free block, finding the allocation that covers a block, and counting
//! the free blocks of each length. A block is never allocated twice. This module knows nothing about pools or claims.
//!
//! A free block is *maximal* if the enclosing block, whose prefix is one bit shorter, is not entirely free.
//!
//! Invariants, checked by [`Trie::verify`]:
//! 1. A node's slot lies within the sub-block that points to it, and a node has an allocated block or at least two
//!    children.
//! 2. For each child, a node stores the set of prefix lengths of the maximal free blocks in that sub-block.
//! 3. A trie's `free_counts` has the number of its maximal free blocks of each length.
//!
//! A set of lengths is a bit mask as wide as an address. Length *n* is the *n*-th bit from the top, which is the last
//! prefix bit of a block of that length. The free siblings on the path to a slot therefore form a mask too: a sibling
//! lies to the left of the path if the address has a one in that bit. Length 0 needs no bit, since it is free only if
//! nothing is allocated.

mod arena;
mod arrays;
mod cells;
mod family;
mod find;
mod iterate;
mod node;
mod nodes;
mod slots;
mod trie;
mod used;
mod width;

pub(crate) use arena::Arena;
pub use cells::Piece;
pub(crate) use family::{AddressSpan, CidrTrie, LayoutPiece, TrieNodeStore};
pub use find::Wanted;
pub use nodes::Nodes;
pub use trie::{Refused, Trie};
pub(crate) use used::StepBudget;
pub use width::{Block, Width};
