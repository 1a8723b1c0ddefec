//! Computes the statistics of a fault test from its history: operations, faults, leader changes and outages.

use std::collections::{BTreeMap, BTreeSet};

use super::faults::{FaultInterval, extract_faults};
use super::outages::{WriteOutage, find_write_outages};
use super::units::percentile;
use crate::history::{ClientOp, Consistency, HistoryEvent, HistoryLine, Reply};

/// Kinds of operations, in the order in which they are reported.
const OPERATION_KINDS: [&str; 9] = [
    "claim",
    "claim, exact",
    "release",
    "renew",
    "batch",
    "get",
    "get, local",
    "lookup",
    "lookup, local",
];

#[derive(Debug, Default)]
pub(super) struct HistoryStats {
    pub(super) seed: u64,
    pub(super) nodes: Vec<u64>,
    /// The last moment of the history.
    pub(super) end_us: u64,
    pub(super) kinds: Vec<OperationKindStats>,
    pub(super) clients: usize,
    /// Operations on names and exact blocks that more than one client asked for.
    pub(super) contended: u64,
    pub(super) completed: Vec<OperationTimelinePoint>,
    /// The faults that had an effect.
    pub(super) faults: Vec<FaultInterval>,
    pub(super) faults_without_effect: usize,
    pub(super) leaderships: Vec<LeadershipInterval>,
    pub(super) outages: Vec<WriteOutage>,
}

/// One kind of operation.
#[derive(Debug, Clone, Default)]
pub(super) struct OperationKindStats {
    pub(super) kind: &'static str,
    /// By [`OperationOutcome`].
    pub(super) outcomes: [u64; 4],
    /// The sorted latencies of answered operations.
    pub(super) latencies_us: Vec<u64>,
}

/// The outcome of an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum OperationOutcome {
    Done,
    Refused,
    Failed,
    Unknown,
}

/// One operation, for the timeline.
#[derive(Debug, Clone, Copy)]
pub(super) struct OperationTimelinePoint {
    /// When its outcome became known or, if it never did, the end of the run.
    pub(super) at_us: u64,
    pub(super) outcome: OperationOutcome,
    /// The time from the request until the response, the failure or the client's timeout.
    pub(super) latency_us: u64,
    /// It was a write, and the state machine answered it.
    pub(super) is_write: bool,
}

/// A leader, until the next one is seen.
#[derive(Debug, Clone, Copy)]
pub(super) struct LeadershipInterval {
    pub(super) node: u64,
    pub(super) term: u64,
    pub(super) from_us: u64,
    pub(super) to_us: u64,
}

impl OperationTimelinePoint {
    pub(super) fn sent_us(&self) -> u64 {
        self.at_us - self.latency_us
    }
}

impl OperationOutcome {
    pub(super) const ALL: [Self; 4] = [Self::Done, Self::Refused, Self::Failed, Self::Unknown];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::Refused => "refused",
            Self::Failed => "failed",
            Self::Unknown => "unknown",
        }
    }

    /// The outcome that a line records, with the ID of its operation.
    pub(super) fn of_event(event: &HistoryEvent) -> Option<(u64, Self)> {
        match event {
            HistoryEvent::Ok {
                id,
                reply: Reply::Refused { .. },
            } => Some((*id, Self::Refused)),
            HistoryEvent::Ok { id, .. } => Some((*id, Self::Done)),
            HistoryEvent::Fail { id, .. } => Some((*id, Self::Failed)),
            HistoryEvent::Unknown { id, .. } => Some((*id, Self::Unknown)),
            _ => None,
        }
    }

    pub(super) fn index(self) -> usize {
        match self {
            Self::Done => 0,
            Self::Refused => 1,
            Self::Failed => 2,
            Self::Unknown => 3,
        }
    }
}

impl HistoryStats {
    pub(super) fn from_history(lines: &[HistoryLine]) -> Self {
        let mut stats = Self {
            end_us: lines.iter().map(|line| line.at_us).max().unwrap_or(0),
            ..Self::default()
        };
        if let Some(HistoryEvent::Run { seed, nodes, .. }) = lines.first().map(|line| &line.what) {
            stats.seed = *seed;
            nodes.clone_into(&mut stats.nodes);
        }
        stats.tally_operations(lines);
        stats.leaderships = extract_leaderships(lines, stats.end_us);
        stats.faults = extract_faults(lines, stats.end_us);
        stats.faults_without_effect = stats
            .faults
            .extract_if(.., |fault| !fault.had_effect)
            .count();
        let mut writes: Vec<u64> = stats
            .completed
            .iter()
            .filter(|done| done.is_write)
            .map(|done| done.at_us)
            .collect();
        writes.sort_unstable();
        let last_us = stats
            .completed
            .iter()
            .map(OperationTimelinePoint::sent_us)
            .max();
        stats.outages = find_write_outages(&stats.faults, &writes, last_us.unwrap_or(0));
        stats
    }

    pub(super) fn operation_count(&self) -> u64 {
        self.count_with_outcomes(&OperationOutcome::ALL)
    }

    /// How many operations had one of these outcomes.
    pub(super) fn count_with_outcomes(&self, outcomes: &[OperationOutcome]) -> u64 {
        let kinds = self.kinds.iter();
        kinds.map(|kind| kind.count_with_outcomes(outcomes)).sum()
    }

    /// How many faults there were of each kind.
    pub(super) fn fault_counts(&self) -> BTreeMap<&str, usize> {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for fault in &self.faults {
            *counts.entry(&fault.kind).or_default() += 1;
        }
        counts
    }

    fn tally_operations(&mut self, lines: &[HistoryLine]) {
        let mut kinds: Vec<OperationKindStats> = OPERATION_KINDS
            .iter()
            .map(|kind| OperationKindStats {
                kind,
                ..OperationKindStats::default()
            })
            .collect();
        let mut open: BTreeMap<u64, (u64, &ClientOp)> = BTreeMap::new();
        let mut clients_of: BTreeMap<&str, BTreeSet<u64>> = BTreeMap::new();
        let mut clients = BTreeSet::new();
        for line in lines {
            let at_us = line.at_us;
            if let HistoryEvent::Invoke { id, client, op, .. } = &line.what {
                open.insert(*id, (at_us, op));
                clients.insert(*client);
                for what in targeted_names_and_blocks(op) {
                    clients_of.entry(what).or_default().insert(*client);
                }
            } else if let Some((id, outcome)) = OperationOutcome::of_event(&line.what)
                && let Some((asked_us, op)) = open.remove(&id)
            {
                let kind = &mut kinds[operation_kind_index(op)];
                self.completed
                    .push(kind.record_completion(op, (asked_us, at_us), outcome));
            }
        }
        for (asked_us, op) in open.into_values() {
            let kind = &mut kinds[operation_kind_index(op)];
            self.completed.push(kind.record_completion(
                op,
                (asked_us, self.end_us),
                OperationOutcome::Unknown,
            ));
        }
        for kind in &mut kinds {
            kind.latencies_us.sort_unstable();
        }
        kinds.retain(|kind| kind.count_with_outcomes(&OperationOutcome::ALL) > 0);
        self.kinds = kinds;
        self.clients = clients.len();
        let is_contended = |op: &ClientOp| {
            targeted_names_and_blocks(op)
                .iter()
                .any(|what| clients_of[what].len() > 1)
        };
        let contended = lines.iter().filter(|line| match &line.what {
            HistoryEvent::Invoke { op, .. } => is_contended(op),
            _ => false,
        });
        self.contended = u64::try_from(contended.count()).unwrap_or(u64::MAX);
    }
}

impl OperationKindStats {
    pub(super) fn count_with_outcomes(&self, outcomes: &[OperationOutcome]) -> u64 {
        let counts = outcomes
            .iter()
            .map(|outcome| self.outcomes[outcome.index()]);
        counts.sum()
    }

    /// The p50 and p99 latency.
    pub(super) fn latency_p50_p99(&self) -> Option<(u64, u64)> {
        let half = percentile(&self.latencies_us, 50)?;
        Some((half, percentile(&self.latencies_us, 99)?))
    }

    fn record_completion(
        &mut self,
        op: &ClientOp,
        (asked_us, at_us): (u64, u64),
        outcome: OperationOutcome,
    ) -> OperationTimelinePoint {
        self.outcomes[outcome.index()] += 1;
        let is_answered = matches!(outcome, OperationOutcome::Done | OperationOutcome::Refused);
        let latency_us = at_us.saturating_sub(asked_us);
        self.latencies_us.extend(is_answered.then_some(latency_us));
        OperationTimelinePoint {
            at_us,
            outcome,
            latency_us,
            is_write: is_answered && !matches!(op, ClientOp::Get { .. } | ClientOp::Lookup { .. }),
        }
    }
}

fn operation_kind_index(op: &ClientOp) -> usize {
    let is_local = |consistency: &Consistency| matches!(consistency, Consistency::Local { .. });
    match op {
        ClientOp::Claim { cidr, .. } => usize::from(cidr.is_some()),
        ClientOp::Release { .. } => 2,
        ClientOp::Renew { .. } => 3,
        ClientOp::Batch { .. } => 4,
        ClientOp::Get { consistency, .. } => 5 + usize::from(is_local(consistency)),
        ClientOp::Lookup { consistency, .. } => 7 + usize::from(is_local(consistency)),
    }
}

/// Names and exact blocks that an operation is about.
fn targeted_names_and_blocks(op: &ClientOp) -> Vec<&str> {
    match op {
        ClientOp::Claim { name, cidr, .. } => [Some(name.as_str()), cidr.as_deref()]
            .into_iter()
            .flatten()
            .collect(),
        ClientOp::Release { name, .. }
        | ClientOp::Renew { name, .. }
        | ClientOp::Get { name, .. } => vec![name],
        ClientOp::Lookup { block, .. } => vec![block],
        ClientOp::Batch { operations } => operations
            .iter()
            .flat_map(targeted_names_and_blocks)
            .collect(),
    }
}

/// A leader that is seen again in the same term goes on.
fn extract_leaderships(lines: &[HistoryLine], end_us: u64) -> Vec<LeadershipInterval> {
    let mut leaderships: Vec<LeadershipInterval> = Vec::new();
    for line in lines {
        let HistoryEvent::Leader { node, term } = line.what else {
            continue;
        };
        if leaderships
            .last()
            .is_some_and(|last| (last.node, last.term) == (node, term))
        {
            continue;
        }
        if let Some(last) = leaderships.last_mut() {
            last.to_us = line.at_us;
        }
        leaderships.push(LeadershipInterval {
            node,
            term,
            from_us: line.at_us,
            to_us: end_us,
        });
    }
    leaderships
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse_history(text: &str) -> Vec<HistoryLine> {
        crate::history::read_history(text.as_bytes()).expect("the constant is a history")
    }

    #[test]
    fn operations_are_counted_by_kind_and_outcome() {
        let stats = HistoryStats::from_history(&parse_history(
            r#"{"at_us":0,"event":"run","format":1,"seed":5,"nodes":[1],"pools":[]}
{"at_us":1000,"event":"invoke","id":0,"client":1,"node":1,"op":{"do":"claim","name":"a","pool":"p"}}
{"at_us":1000,"event":"invoke","id":1,"client":2,"node":1,"op":{"do":"get","name":"a","consistency":{"read":"local","min_revision":0}}}
{"at_us":2000,"event":"invoke","id":2,"client":3,"node":1,"op":{"do":"claim","name":"b","pool":"p","cidr":"10.0.0.1/32"}}
{"at_us":4000,"event":"ok","id":0,"reply":{"was":"holds","block":"10.0.0.1/32","generation":1,"new":true,"revision":1}}
{"at_us":5000,"event":"ok","id":2,"reply":{"was":"refused","code":"address_taken","revision":1}}
{"at_us":6000,"event":"fail","id":1,"code":"stale"}
{"at_us":7000,"event":"invoke","id":3,"client":3,"node":1,"op":{"do":"release","name":"b","generation":1}}
"#,
        ));
        let kinds: Vec<(&str, [u64; 4])> = stats
            .kinds
            .iter()
            .map(|kind| (kind.kind, kind.outcomes))
            .collect();
        assert_eq!(
            kinds,
            [
                ("claim", [1, 0, 0, 0]),
                ("claim, exact", [0, 1, 0, 0]),
                ("release", [0, 0, 0, 1]),
                ("get, local", [0, 0, 1, 0]),
            ]
        );
        assert_eq!(stats.kinds[0].latency_p50_p99(), Some((3_000, 3_000)));
        assert_eq!(stats.kinds[2].latency_p50_p99(), None);
        assert_eq!((stats.clients, stats.contended), (3, 2), "two ask for a");
        assert_eq!((stats.seed, stats.end_us), (5, 7_000));
    }

    #[test]
    fn leadership_lasts_until_next_leader_is_seen() {
        let stats = HistoryStats::from_history(&parse_history(
            r#"{"at_us":1,"event":"leader","node":1,"term":1}
{"at_us":5,"event":"leader","node":1,"term":1}
{"at_us":9,"event":"leader","node":2,"term":3}
{"at_us":20,"event":"digest","node":2,"revision":3,"index":1,"digest":""}
"#,
        ));
        let leaderships: Vec<(u64, u64, u64)> = stats
            .leaderships
            .iter()
            .map(|leadership| (leadership.node, leadership.from_us, leadership.to_us))
            .collect();
        assert_eq!(leaderships, [(1, 1, 9), (2, 9, 20)]);
    }
}
