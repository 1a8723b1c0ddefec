//! Tests of several replicas in one process, on loopback and with real logs in temporary directories.

mod cancellation;
mod clock_skew;
mod cluster;
mod dns_names;
mod dry_runs;
mod formation;
mod membership;
mod membership_uncommitted;
mod proposing;
mod reading;
mod replication;
mod shutdown;
mod slow_disks;
mod slow_network;
