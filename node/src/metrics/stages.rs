//! Latency histograms for each stage of a write: queueing, forwarding, replication and applying.
//!
//! Queue time is recorded per command; the other stages per log entry or message. Commit latency and log syncs are recorded where
//! they complete.

use metrics::{Histogram, Unit, histogram};
use tokio::time::Instant;

const QUEUE: &str = "ipam_raft_queue_seconds";
const FORWARD: &str = "ipam_raft_forward_seconds";
const FORWARDED: &str = "ipam_raft_forwarded_seconds";
const CATCH_UP: &str = "ipam_raft_catch_up_seconds";
const REPLICATE: &str = "ipam_raft_replicate_seconds";
const APPEND: &str = "ipam_raft_append_seconds";

/// Waits in the queue of a leader, each until its command went into an entry.
pub(crate) fn waits_for_the_log() -> Histogram {
    histogram!(QUEUE, "for" => "entry")
}

/// Waits in the queue of another node, each until its command went to the leader.
pub(crate) fn waits_for_the_leader() -> Histogram {
    histogram!(QUEUE, "for" => "leader")
}

/// The leader has answered a message with commands, or has not; when.
pub(crate) fn leader_answered(begun: Instant) -> Instant {
    let answered = Instant::now();
    histogram!(FORWARD).record(answered - begun);
    answered
}

/// This node has applied what the leader answered, or waits no longer.
pub(crate) fn applied_after_the_leader(answered: Instant) {
    histogram!(CATCH_UP).record(answered.elapsed());
}

/// All commands of a message that another node sent have ended here.
pub(crate) fn forwarded_ended(begun: Instant) {
    histogram!(FORWARDED).record(begun.elapsed());
}

/// A follower has answered a message with entries, or has not.
pub(crate) fn replicated(peer: u64, begun: Instant) {
    histogram!(REPLICATE, "peer" => peer.to_string()).record(begun.elapsed());
}

/// Entries of a leader are in the log of this node.
pub(crate) fn appended(begun: Instant) {
    histogram!(APPEND).record(begun.elapsed());
}

pub(super) fn describe() {
    let describe = |name, help| metrics::describe_histogram!(name, Unit::Seconds, help);
    describe(
        QUEUE,
        "Time that a command waits in this node's queue before it is proposed or forwarded to the leader.",
    );
    describe(
        FORWARD,
        "Round-trip time of forwarding commands to the leader.",
    );
    describe(
        FORWARDED,
        "Time that this leader takes to complete all commands in a forwarded message.",
    );
    describe(
        CATCH_UP,
        "Time from the leader's reply to a forwarded command until this node has applied that command.",
    );
    describe(
        REPLICATE,
        "Round-trip time of sending log entries to a follower.",
    );
    describe(
        APPEND,
        "Time from receiving the leader's entries until they are in this node's log.",
    );
}
