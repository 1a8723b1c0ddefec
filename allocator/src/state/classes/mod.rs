//! Classes: the commands on them, and the claims that request one instead of a pool.
//!
//! A class without a parent allocates from the pools that offer it. A class with `poolPer` has one *carved pool* per
//! scope, from which its child classes allocate. The rules that pools and claims look up are in `class_rules`.
//!
//! Invariants:
//! 1. A carved pool is identified by its class and scope, never by its name or its place in the tree.
//! 2. A claim carves all its missing pools in its own write, so concurrent claims share them and a rejected claim leaves
//!    none.
//! 3. Classes only choose pools. Blocks are allocated as for any other claim.

mod chain;
pub(super) mod claim;
pub(super) mod commands;
mod fields;
mod range;
pub(super) mod reads;
