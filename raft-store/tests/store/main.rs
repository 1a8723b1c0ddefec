//! The store's integration tests: openraft's conformance suite, corruption, crashes and startup errors.

mod applied;
mod checkpoints;
mod codec;
mod conformance;
mod crash_matrix;
mod crashes;
mod damage;
mod failures;
mod large_pages;
mod log;
mod network_config;
mod pace;
mod receiving;
mod recovery;
mod refusals;
mod snapshots;
mod world;
