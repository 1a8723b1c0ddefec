//! The replicated state (tenants, pools, allocations, history) and the code that applies log entries to it.
//!
//! An entry is applied by calling [`State::entry_begin`], [`State::command_apply`] for each command, and
//! [`State::entry_end`]. Readers may run between these calls, so they never see a partly applied command.
//!
//! A function's first parameter says what it may touch:
//! - `&Store`: a query or a decision, which can only read. The store owns the records and their indexes.
//! - `&mut Txn`: a command or a commit. The transaction exists for one command, and has the store's write methods.
//! - `&mut Store`: the code in `commands` and `restore` that begins and finishes transactions.
//!
//! Other crates see only the methods of [`State`] and [`Lists`], which no module calls.
//!
//! A module may call only the modules below it, in the order that
//! `cluster-tests/tests/repository/layering.rs` declares.
//!
//! A rejected command changes nothing. Most commands have a read-only *decide* step, which can reject them, and then a
//! *commit* step. A command that can be rejected after its first write runs in `Txn::with_rollback_on_rejection`.
//!
//! Invariants, which [`State::verify`] checks by recomputing them:
//! 1. No two allocations of a pool overlap, and each lies in one of the pool's CIDRs.
//! 2. Root pools of one (tenant, space) do not overlap.
//! 3. Each block of a child pool is one allocation of its parent. Both have the same family and space, and the child
//!    is one level deeper.
//! 4. `total = allocated + released + reserved + available` for each pool. These figures, the counts of claims and
//!    children, and the usage of each subtree equal the sums over the allocations.
//! 5. Each free-space trie matches its allocations (see [`crate::free`]).
//! 6. A tenant's usage is the sum over its pools and claims.
//! 7. Every index maps each key to exactly the records that have it.
//! 8. Generations of allocations are unique. No generation or revision exceeds its counter.
//! 9. Events are in order. A record of an ended allocation exists exactly for each event that removed an allocation.
//!    Replaced records are in order too, and each has a retained event of its revision.
//! 10. A string is interned once, and stays exactly as long as a record refers to it.
//! 11. The digest is the sum of the hashes of all records.
//! 12. Loading the pages of a snapshot yields the same state.
//! 13. A released allocation is in a grace period with a deadline, or is retained until it is reclaimed. Only claims'
//!     allocations can be in that phase, and a released claim is not found by name.
//! 14. Only a `NextFit` pool has a cursor. Only a `LeastUtilized` pool keeps its CIDRs ordered by utilization.
//! 15. Every address that a pool's policy excludes is reserved, unless it was allocated earlier; the pool reserves
//!     nothing else. Allocations that violate the current policy are counted.
//! 16. A suspect's scope and a scope's tenant exist, and neither record has a timestamp in the future.
//! 17. A pool's network configuration is within the limits in [`ipam_types::network_config`].
//! 18. The memory counters are the sums over all records.
//! 19. A pool's specification names its current parent or space, and its current blocks.
//! 20. No alias is the name of a pool of its tenant. An alias has addresses, and only those of its pool.
//! 21. The parent of a class exists, and so does the class of a carved pool or of a claim. A range claim names exactly the
//!     block of its class's carved pool; it is exempt from invariants 1, 4, 5 and 6, since it takes no space.
//! 22. From state version 5 on, the gateways of a pool of single addresses, and all former gateways, are among the addresses that the
//!     innermost pool around them excludes (invariant 15), if they apply to that pool (see `pools::gateway_reservations`).
//!     From state version 6 on, the next hops of its effective routes are among its gateways.
//! 23. A pool's current and former DHCP ranges are disjoint, lie in the pool and in none of its children, and are among the
//!     addresses that it excludes (invariant 15).
//! 24. From state version 6 on, every exclusion has a kind, and an object that declares a manager (see [`ipam_types::manager_keys`]) has it.
//! 25. A pool's field `vlan` is a number, which its label and any parameter of that name repeat.
//! 26. A pool's status says whether the pool is exhausted, and whether it has allocations that violate its policy.
//!     Only [`State::verify_with_pool_statuses`] checks this.

mod access;
mod activation;
mod bulk;
mod claim_sources;
mod claims;
mod class_rules;
mod classes;
mod commands;
mod facade;
mod find;
mod grants;
mod history;
mod host_reports;
mod layout;
mod managers;
mod memory;
mod past_claims;
mod past_pools;
mod plans;
mod pools;
mod quota;
mod reads;
mod recovery;
mod restore;
mod settings;
mod size_limits;
mod space_moves;
mod store;
mod tenant;
mod validation;
mod verify;
mod views;
mod wall_time;

pub use access::Held;
pub use history::effects::{ClaimBlockChange, EventRef};
pub use history::past_search::SearchedHistory;
pub use ipam_types::history::Compacted;
pub use ipam_types::view::ClaimBlock;
pub use reads::list_by_claim::ListKey;
pub use reads::listing::Lists;
pub use reads::outline::{ClaimOutline, PoolOutline};
pub use reads::pool_loads::PoolLoad;
pub use reads::search;
pub use restore::{RestoreOptions, Restored};
pub use store::State;
pub use store::oversize::RECORD_BYTES_MAX;
pub use verify::VerifyFailure;
