//! Help texts of the Raft and storage metrics. Their values are recorded by the code that does the work.

/// How long the lock of the state is held and waited for.
pub(super) const STATE_LOCK_TIME_METRIC: &str = "ipam_state_lock_seconds";

/// Registers the help texts.
pub(super) fn describe_metrics() {
    for (name, help) in [
        (
            "ipam_build_info",
            "Always 1; the label `version` is the version of this node's binary.",
        ),
        (
            "ipam_raft_applied_index",
            "Index of the last log entry that this node has applied.",
        ),
        (
            "ipam_raft_checkpoints_wait_for_room",
            "1 while the disk has too little free space for a checkpoint or a snapshot.",
        ),
        (
            "ipam_raft_clock_apart_seconds",
            "How far this host's clock is ahead of the clocks of the majority of the nodes. Negative if it is behind, and NaN without recent contact with a majority.",
        ),
        (
            "ipam_raft_is_leader",
            "1 while this node is the leader and has heard from a majority within 3 s.",
        ),
        (
            "ipam_raft_last_log_index",
            "Index of the last entry in this node's log.",
        ),
        (
            "ipam_raft_peer_lag",
            "Number of Raft log entries by which the member in the label `peer` is behind the leader. Reported by the leader.",
        ),
        (
            "ipam_raft_peer_unreachable",
            "1 while the member in the label `peer` has not answered the leader for 3 s, and otherwise 0. Reported by a leader that has a majority.",
        ),
        ("ipam_raft_term", "The current Raft term."),
        (
            "ipam_state_damaged",
            "1 while this node's state is damaged and it serves no requests.",
        ),
    ] {
        metrics::describe_gauge!(name, help);
    }
    for (name, help) in [
        (
            "ipam_raft_batch_commands",
            "Number of commands, such as claims and releases, that the leader combines into one Raft log entry.",
        ),
        (
            "ipam_raft_checkpoint_seconds",
            "Time to write a checkpoint of the state.",
        ),
        (
            "ipam_raft_commit_latency_seconds",
            "Time from proposing a log entry to its commit.",
        ),
        (
            "ipam_raft_fsync_seconds",
            "Time to sync the Raft log to disk.",
        ),
        (
            STATE_LOCK_TIME_METRIC,
            "Time spent on the lock that protects this node's state. The label `use` is `read_held` (a read holds the lock), `apply_held` (a write holds it) or `apply_waited` (a write waits for it).",
        ),
        (
            "ipam_raft_snapshot_seconds",
            "Time to write a snapshot of the state.",
        ),
    ] {
        metrics::describe_histogram!(name, help);
    }
}
