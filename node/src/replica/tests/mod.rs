//! Tests of several replicas in one process, on loopback and with real logs in temporary directories.

mod cluster;
mod distant;
mod dry_runs;
mod formation;
mod giving_up;
mod leaving;
mod membership;
mod membership_uncommitted;
mod names;
mod proposing;
mod reading;
mod replication;
mod slow_disks;
mod wall_clocks;
