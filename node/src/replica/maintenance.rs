//! The replica's periodic background work: status reports between nodes, wall clock sampling, closing links to removed members,
//! completing membership changes, snapshots, log purges and gauges.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, sleep};

use super::ReplicaInner;
use super::active_tenants::NO_REQUESTER_ACTIVE;
use super::gauges::RaftGauges;
use crate::members;
use crate::peers::PeerTarget;
use crate::peers::handshake::LinkKind;
use crate::peers::wire::{BackupTimes, Reply, Request};

/// The pause between two rounds of maintenance.
const MAINTENANCE_ROUND_INTERVAL: Duration = Duration::from_secs(1);
/// The shorter pause between maintenance rounds until the majority's wall time is known. Anything written before then
/// has no usable timestamp.
const STARTUP_MAINTENANCE_INTERVAL: Duration = Duration::from_millis(20);
/// The timeout for exchanging status reports with a peer.
const PEER_REPORT_TIMEOUT: Duration = Duration::from_millis(900);
/// The node logs a warning if its wall clock differs from the majority's by more than this.
const CLOCK_SKEW_WARN_SECONDS: f64 = 10.0;
/// How recently a member must have responded for the log purge to keep the entries that the member still needs.
const RESPONSIVE_MEMBER_WINDOW: Duration = Duration::from_secs(3);

/// Runs rounds of maintenance until the replica is dropped.
pub(super) async fn run_maintenance(replica: Weak<ReplicaInner>) {
    let mut apart = false;
    let mut silent = BTreeSet::new();
    let mut gauges = RaftGauges::default();
    let mut pause = Duration::ZERO;
    loop {
        sleep(pause).await;
        let Some(inner) = replica.upgrade() else {
            return;
        };
        inner.exchange_reports().await;
        inner.update_majority_wall_time(&mut apart);
        inner.log_reachability_changes(&mut silent);
        inner.forget_former_members();
        inner.local.persist_state_version();
        members::finish_pending_voter_change(inner.membership_changer()).await;
        inner.update_moved_member_addresses().await;
        inner.compact_log().await;
        let applied_index = inner.applied.at().index.unwrap_or(0);
        let skew_seconds = inner.clock.skew_seconds();
        gauges.set(
            &inner.consensus.status(),
            applied_index,
            skew_seconds,
            &silent,
        );
        let reach = inner.applied.read(allocator::State::history_reach);
        crate::metrics::history::set_history_gauges(&reach, inner.state_time_ahead_ms());
        inner.backups.save();
        let backups = inner.backups.times();
        crate::metrics::backup::set_backup_gauges(backups.full_ms, backups.mark_ms);
        pause = if inner.clock.skew_seconds().is_some() {
            MAINTENANCE_ROUND_INTERVAL
        } else {
            STARTUP_MAINTENANCE_INTERVAL
        };
    }
}

impl ReplicaInner {
    /// Exchanges status reports with every other member.
    async fn exchange_reports(&self) {
        if self.resign_requested.is_cancelled() {
            // A stopping node sends no reports, because its peers take its next report as a sign that it has restarted.
            return;
        }
        let status = self.consensus.status();
        let me = self.local.node_id();
        let others = status.members.all.iter().filter(|(id, _)| **id != me);
        let tenants = self.active_tenants.tenants.local_activity(Instant::now());
        let tokens = self.active_tenants.tokens.local_activity(Instant::now());
        let exchanges = others.map(|(id, member)| {
            let target = PeerTarget {
                node: *id,
                instance: Some(member.instance),
                address: member.peer_address.clone(),
            };
            let link = self.peers.get_or_create_link(&target, LinkKind::Calls);
            let request = Request::Report(self.own_report());
            async move {
                let sent = Instant::now();
                let reply = link.call(&request, sent + PEER_REPORT_TIMEOUT).await;
                let Ok(Reply::Report(report)) = reply else {
                    return;
                };
                // Assume that the clock was read halfway through the round trip.
                self.record_report(*id, report, sent.elapsed() / 2);
                // Ignore the failures below, because the next round sends everything again.
                let deadline = Instant::now() + PEER_REPORT_TIMEOUT;
                let introduction = Request::Introduce(self.local.version_and_address());
                drop(link.send_oneway(&introduction, deadline));
                let backups = self.backups.times();
                if backups != BackupTimes::default() {
                    drop(link.send_oneway(&Request::BackedUp(backups), deadline));
                }
                if tenants != NO_REQUESTER_ACTIVE {
                    let activity = Request::ActiveTenants { tenants, tokens };
                    drop(link.call(&activity, deadline).await);
                }
            }
        });
        join_all(exchanges).await;
        self.active_tenants.tenants.merge_peer_reports();
        self.active_tenants.tokens.merge_peer_reports();
    }

    fn update_majority_wall_time(&self, apart: &mut bool) {
        let voters: Vec<u64> = self
            .consensus
            .status()
            .members
            .voter_ids()
            .into_iter()
            .collect();
        self.clock.update_majority_time(&voters);
        let Some(seconds) = self.clock.skew_seconds() else {
            return;
        };
        let is_skewed = seconds.abs() > CLOCK_SKEW_WARN_SECONDS;
        if is_skewed && !*apart {
            tracing::warn!(
                seconds,
                "this node's wall clock differs from the majority's"
            );
        }
        *apart = is_skewed;
    }

    /// Logs once when a member stops responding, and once when it responds again.
    fn log_reachability_changes(&self, silent: &mut BTreeSet<u64>) {
        let me = self.local.node_id();
        let members = Arc::clone(&self.consensus.status().members);
        silent.retain(|id| members.all.contains_key(id));
        for id in members.all.keys().filter(|id| **id != me) {
            let heard = self.peers.last_contact(*id);
            if heard.unwrap_or(self.started).elapsed() < RESPONSIVE_MEMBER_WINDOW {
                if silent.remove(id) {
                    tracing::info!(node = id, "a member answers again");
                }
            } else if silent.insert(*id) {
                tracing::warn!(node = id, "a member does not answer");
            }
        }
    }

    /// Closes the links to former members.
    fn forget_former_members(&self) {
        let members = &self.consensus.status().members;
        if members.membership_version() > 0 {
            self.peers
                .close_links_to_non_members(|id| members.all.contains_key(&id));
            self.reports.retain(|id| members.all.contains_key(&id));
        }
    }

    /// The last matched log index of the responsive member that is furthest behind. Unresponsive members are ignored,
    /// so that they do not hold back the log purge.
    fn lowest_responsive_match_index(&self) -> Option<u64> {
        let is_there = |id: u64| {
            let heard = self.peers.last_contact(id);
            heard.is_some_and(|heard| heard.elapsed() < RESPONSIVE_MEMBER_WINDOW)
        };
        let status = self.consensus.status();
        let matched = status.matched.iter().filter(|(id, _)| is_there(**id));
        matched.filter_map(|(_, matched)| *matched).min()
    }

    /// Triggers a snapshot and a log purge when they are due.
    async fn compact_log(&self) {
        let Some(control) = self.store.lock().as_ref().map(|hold| hold.control.clone()) else {
            return;
        };
        if control.snapshot_due() && self.consensus.trigger_snapshot_build().await.is_err() {
            return;
        }
        let Some(due) = control.purge_due() else {
            return;
        };
        let oldest = self.consensus.oldest_snapshot_in_flight();
        let needed = [oldest, self.lowest_responsive_match_index()]
            .into_iter()
            .flatten();
        let upto = safe_purge_index(due.index, needed.min(), control.log_too_long());
        if let Err(error) = self.consensus.trigger_log_purge(upto).await {
            tracing::debug!(%error, "the log was not purged");
        }
    }
}

/// The index up to which the log may be purged: `due`, but not beyond `needed_after`, where the slowest follower's log
/// ends or will end after its snapshot. If the log is `too_long`, it is purged up to `due` anyway, and that follower
/// gets a snapshot.
fn safe_purge_index(due: u64, needed_after: Option<u64>, too_long: bool) -> u64 {
    needed_after
        .filter(|_| !too_long)
        .map_or(due, |needed| needed.min(due))
}

#[cfg(test)]
mod tests {
    use super::safe_purge_index;

    #[test]
    fn snapshot_in_flight_delays_log_purge_up_to_a_limit() {
        let cases = [
            (100, None, false, 100),
            (100, Some(80), false, 80),
            (100, Some(120), false, 100),
            (100, Some(80), true, 100),
        ];
        for (due, oldest, too_long, expected) in cases {
            assert_eq!(
                safe_purge_index(due, oldest, too_long),
                expected,
                "{due}, {oldest:?}, {too_long}"
            );
        }
    }
}
