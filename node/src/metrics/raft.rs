//! What the metrics of the log and of the state say of themselves; they are set where the work is done.

/// How long the lock of the state is held and waited for.
pub(super) const LOCK: &str = "ipam_state_lock_seconds";

/// Tells the recorder of them.
pub(super) fn describe() {
    for (name, help) in [
        (
            "ipam_build_info",
            "Always 1; the label `version` is the version of this node's binary.",
        ),
        (
            "ipam_raft_applied_index",
            "The last entry that this node has applied.",
        ),
        (
            "ipam_raft_checkpoints_wait_for_room",
            "1 while the disk has no room for a checkpoint or a snapshot of the state.",
        ),
        (
            "ipam_raft_clock_apart_seconds",
            "How far the clock of this machine is from that of the log.",
        ),
        (
            "ipam_raft_is_leader",
            "1 while this node leads and has heard from a majority within 3 s.",
        ),
        (
            "ipam_raft_last_log_index",
            "The last entry in this node's log.",
        ),
        (
            "ipam_raft_peer_lag",
            "How many entries each member is behind the leader.",
        ),
        ("ipam_raft_term", "The term of leadership."),
        (
            "ipam_state_damaged",
            "1 while this node's state is damaged and serves nobody.",
        ),
    ] {
        metrics::describe_gauge!(name, help);
    }
    for (name, help) in [
        ("ipam_raft_batch_commands", "Commands in an entry."),
        (
            "ipam_raft_checkpoint_seconds",
            "How long a checkpoint of the state took.",
        ),
        (
            "ipam_raft_commit_latency_seconds",
            "From the proposal of an entry until it was committed.",
        ),
        (
            "ipam_raft_fsync_seconds",
            "How long a sync of the log took.",
        ),
        (
            LOCK,
            "For how long the state's lock was held by a reader or to apply, or applying waited for it.",
        ),
        (
            "ipam_raft_snapshot_seconds",
            "How long a snapshot of the state took.",
        ),
    ] {
        metrics::describe_histogram!(name, help);
    }
}
