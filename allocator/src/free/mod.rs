//! Free space: which blocks of a CIDR are held, and where there is room.
//!
//! A [`Trie`] is the sparse trie of one CIDR. Each node stands for an aligned block, its *slot*, in up to 64
//! *places* of one length: a place is free, belongs to a held block, or leads to a node of its own. Nothing
//! stands for what is free, and no node has a single place that leads on: a way skips such steps. Places are as
//! long as what is claimed there first, since most of what a pool hands out is of one length and side by side;
//! so a million held addresses are four nodes deep. The nodes of all tries of a family live in one [`Nodes`];
//! a trie is the number of its top node and a few counters.
//!
//! What is promised: taking, giving, finding the lowest (or the best fitting) free block, telling
//! who holds or covers a block, and counting free blocks of every length cost O(address bits),
//! however many blocks are held and however large the CIDR is. Nothing is built or scanned for it.
//! What is never done: a block is never taken twice, and nothing here knows of pools or claims.
//!
//! A *maximal* free block is an aligned block that is free while the block of one bit less that
//! contains it is not.
//!
//! Invariants, checked by [`Trie::verify`]:
//! 1. The slot of a node lies in the place that leads to it, and a node has a held block or two nodes below it.
//! 2. A node knows, for each place that leads on, the set of the lengths of the maximal free blocks there.
//! 3. `counts` of a trie has the number of its maximal free blocks of each length.
//!
//! A set of lengths is a mask of the address's own width in which the bit of length *n* is the
//! *n*-th from the top: the bit of the address that a block of that length decides. So the free
//! siblings along the way to a slot are a mask too: those to the left of the way are where the
//! address has a one. Length 0 needs no bit: it is free only when nothing at all is held.

mod arena;
mod cells;
mod family;
mod find;
mod iterate;
mod node;
mod nodes;
mod runs;
mod slots;
mod trie;
mod width;

pub(crate) use arena::Arena;
pub use cells::Piece;
pub(crate) use family::{CidrTrie, FreeNodes, Layout, Span};
pub use find::Wanted;
pub use nodes::Nodes;
pub use trie::{Refused, Trie};
pub use width::{Block, Width};
