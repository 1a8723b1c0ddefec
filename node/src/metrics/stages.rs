//! Latency histograms for each stage of a write: queueing, forwarding, replication and applying.
//!
//! Queue time is recorded per command; the other stages per log entry or message. Commit latency and log syncs are recorded where
//! they complete.

use metrics::{Histogram, Unit, histogram};
use tokio::time::Instant;

const QUEUE_WAIT_METRIC: &str = "ipam_raft_queue_seconds";
const FORWARD_ROUND_TRIP_METRIC: &str = "ipam_raft_forward_seconds";
const FORWARDED_HANDLING_METRIC: &str = "ipam_raft_forwarded_seconds";
const FORWARD_APPLY_WAIT_METRIC: &str = "ipam_raft_catch_up_seconds";
const REPLICATION_DURATION_METRIC: &str = "ipam_raft_replicate_seconds";
const APPEND_DURATION_METRIC: &str = "ipam_raft_append_seconds";

/// The histogram of how long commands waited in the leader's queue for an entry.
pub(crate) fn leader_queue_wait_histogram() -> Histogram {
    histogram!(QUEUE_WAIT_METRIC, "for" => "entry")
}

/// The histogram of how long commands waited in a follower's queue to be forwarded.
pub(crate) fn follower_queue_wait_histogram() -> Histogram {
    histogram!(QUEUE_WAIT_METRIC, "for" => "leader")
}

/// Records the round trip of forwarded commands, and returns the current time.
pub(crate) fn record_forward_round_trip(started: Instant) -> Instant {
    let answered = Instant::now();
    histogram!(FORWARD_ROUND_TRIP_METRIC).record(answered - started);
    answered
}

/// Records the wait for this node to apply forwarded commands.
pub(crate) fn record_forward_apply_wait(answered: Instant) {
    histogram!(FORWARD_APPLY_WAIT_METRIC).record(answered.elapsed());
}

/// Records the time to complete all commands of a forwarded message.
pub(crate) fn record_forward_handling_time(started: Instant) {
    histogram!(FORWARDED_HANDLING_METRIC).record(started.elapsed());
}

/// Records the round trip of an append to a follower.
pub(crate) fn record_replication_duration(peer: u64, started: Instant) {
    histogram!(REPLICATION_DURATION_METRIC, "peer" => peer.to_string()).record(started.elapsed());
}

/// Records the time to append the leader's entries.
pub(crate) fn record_append_duration(started: Instant) {
    histogram!(APPEND_DURATION_METRIC).record(started.elapsed());
}

pub(super) fn describe_metrics() {
    let describe = |name, help| metrics::describe_histogram!(name, Unit::Seconds, help);
    describe(
        QUEUE_WAIT_METRIC,
        "Time that a write waits in this node's queue, before the node proposes it to Raft (as the leader) or forwards it to the leader.",
    );
    describe(
        FORWARD_ROUND_TRIP_METRIC,
        "Time from when this node forwards writes to the leader until the leader replies.",
    );
    describe(
        FORWARDED_HANDLING_METRIC,
        "Time that this node, as the leader, takes to complete a group of writes that another node has forwarded to it.",
    );
    describe(
        FORWARD_APPLY_WAIT_METRIC,
        "For a write that this node forwarded to the leader, the time from the leader's reply until this node has applied the write to its own state.",
    );
    describe(
        REPLICATION_DURATION_METRIC,
        "Time from when the leader sends log entries to the Raft follower in the label `peer` until that follower replies.",
    );
    describe(
        APPEND_DURATION_METRIC,
        "Time that this node, as a Raft follower, takes to append entries from the leader to its log.",
    );
}
