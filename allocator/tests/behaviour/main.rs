//! The allocator's integration tests, which use only its public API.

#[cfg(test)]
mod access;
#[cfg(test)]
mod all_tenants;
#[cfg(test)]
mod arithmetic;
#[cfg(test)]
mod cascade;
#[cfg(test)]
mod cells;
#[cfg(test)]
mod classes;
#[cfg(test)]
mod combined;
#[cfg(test)]
mod compaction;
#[cfg(test)]
mod conditional;
#[cfg(test)]
mod edits;
#[cfg(test)]
mod free_space;
#[cfg(test)]
mod fullness;
#[cfg(test)]
mod gateways;
#[cfg(test)]
mod grace;
#[cfg(test)]
mod grace_and_edits;
#[cfg(test)]
mod harness;
#[cfg(test)]
mod history;
#[cfg(test)]
mod holders;
#[cfg(test)]
mod idempotency;
#[cfg(test)]
mod leases;
#[cfg(test)]
mod lifecycle;
#[cfg(test)]
mod lists;
#[cfg(test)]
mod map;
#[cfg(test)]
mod memory;
#[cfg(test)]
mod model;
#[cfg(test)]
mod network_config;
#[cfg(test)]
mod node_blocks;
#[cfg(test)]
mod owners;
#[cfg(test)]
mod persistence;
#[cfg(test)]
mod plans;
#[cfg(test)]
mod policy;
#[cfg(test)]
mod prelude;
#[cfg(test)]
mod reads;
#[cfg(test)]
mod reconcile;
#[cfg(test)]
mod recovery;
#[cfg(test)]
mod recovery_of_guests;
#[cfg(test)]
mod refusals;
#[cfg(test)]
mod refused_batches;
#[cfg(test)]
mod reservations;
#[cfg(test)]
mod search;
#[cfg(test)]
mod selectors;
#[cfg(test)]
mod settings;
#[cfg(test)]
mod sharing;
#[cfg(test)]
mod sizes;
#[cfg(test)]
mod strategies;
#[cfg(test)]
mod tables;
#[cfg(test)]
mod through_api;
#[cfg(test)]
mod time;
#[cfg(test)]
mod wall_time;
#[cfg(test)]
mod watch;
