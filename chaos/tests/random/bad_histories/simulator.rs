//! Generates random histories that are correct by construction, with concurrent, lost and delayed requests to a model
//! allocator.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

use chaos::history::{
    ClaimedBlock, ClientOp, Consistency, FaultStage, HistoryEvent, HistoryLine, Reply,
};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};

use super::world::{
    AllocatorModel, model_pool_configs, reply_for_get_op, reply_for_lookup_op, with_revision,
};

/// The parameters of a history.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HistoryGeneratorConfig {
    pub(crate) seed: u64,
    pub(crate) operations: u64,
    pub(crate) clients: u64,
    /// The percentage of operations with an unknown outcome.
    pub(crate) unknown_percent: u32,
    /// The number of names that all clients use; half of them request a specific block.
    pub(crate) contended: u64,
}

pub(crate) fn generate_history(setup: HistoryGeneratorConfig) -> Vec<HistoryLine> {
    let mut run = HistoryGenerator {
        setup,
        random: StdRng::seed_from_u64(setup.seed),
        model: AllocatorModel::default(),
        scheduled: BinaryHeap::new(),
        requests: Vec::new(),
        lines: Vec::new(),
        now_us: 0,
        invoked: 0,
        seen_allocations: BTreeMap::new(),
        min_revisions: BTreeMap::new(),
        watchers: [WatchCursor::default(); 2],
    };
    run.start_run();
    while let Some(Reverse((us, _, step))) = run.scheduled.pop() {
        run.now_us = us;
        run.step(step);
    }
    run.record_final_state();
    run.lines
}

struct HistoryGenerator {
    setup: HistoryGeneratorConfig,
    random: StdRng,
    model: AllocatorModel,
    scheduled: BinaryHeap<Reverse<(u64, u64, ScheduledStep)>>,
    requests: Vec<GeneratedRequest>,
    lines: Vec<HistoryLine>,
    now_us: u64,
    invoked: u64,
    /// The allocations that the clients have seen.
    seen_allocations: BTreeMap<String, ClaimedBlock>,
    /// The minimum revision of each client's local reads.
    min_revisions: BTreeMap<u64, u64>,
    watchers: [WatchCursor; 2],
}

struct GeneratedRequest {
    client: u64,
    op: ClientOp,
    outcome: RequestOutcome,
    reply: Option<Reply>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum RequestOutcome {
    Answered,
    Unknown,
    Failed,
    /// No outcome is recorded.
    Unrecorded,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ScheduledStep {
    Send(u64),
    Apply(usize),
    Answer(usize),
    Due,
    Deliver(usize),
}

#[derive(Debug, Clone, Copy, Default)]
struct WatchCursor {
    /// The number of changes delivered.
    delivered: usize,
}

impl HistoryGenerator {
    fn start_run(&mut self) {
        self.record(HistoryEvent::Run {
            format: 1,
            seed: self.setup.seed,
            nodes: vec![1, 2, 3],
            pools: model_pool_configs(),
        });
        self.record(HistoryEvent::Leader { node: 1, term: 1 });
        for client in 0..self.setup.clients {
            let wait_us = self.random.random_range(1..20_000);
            self.schedule(wait_us, ScheduledStep::Send(client));
        }
        for watcher in 0..self.watchers.len() {
            self.record_watch_start(watcher);
            self.schedule(5_000, ScheduledStep::Deliver(watcher));
        }
        self.schedule(50_000, ScheduledStep::Due);
    }

    fn step(&mut self, step: ScheduledStep) {
        match step {
            ScheduledStep::Send(client) => self.start_client_request(client),
            ScheduledStep::Apply(slot) => {
                let op = self.requests[slot].op.clone();
                self.requests[slot].reply = Some(self.apply(slot, &op));
            }
            ScheduledStep::Answer(slot) => self.complete_request(slot),
            ScheduledStep::Due => {
                self.model.expire_one_due(self.now_us);
                if self.has_operations_left() {
                    let wait_us = self.random.random_range(1_000..120_000);
                    self.schedule(wait_us, ScheduledStep::Due);
                }
            }
            ScheduledStep::Deliver(watcher) => {
                self.deliver_watch_events(watcher);
                if self.has_operations_left() {
                    let wait_us = self.random.random_range(1_000..60_000);
                    self.schedule(wait_us, ScheduledStep::Deliver(watcher));
                }
            }
        }
    }

    fn has_operations_left(&self) -> bool {
        self.invoked < self.setup.operations
    }

    fn start_client_request(&mut self, client: u64) {
        if !self.has_operations_left() {
            return;
        }
        self.invoked += 1;
        let op = self.random_op(client);
        let is_read = matches!(op, ClientOp::Get { .. } | ClientOp::Lookup { .. });
        let drawn = self.random.random_range(0..200);
        let outcome = match drawn {
            _ if drawn < 2 * self.setup.unknown_percent => match drawn % 8 {
                0 => RequestOutcome::Unrecorded,
                _ => RequestOutcome::Unknown,
            },
            198.. => RequestOutcome::Failed,
            _ => RequestOutcome::Answered,
        };
        let slot = self.requests.len();
        let node = self.random.random_range(1..=3);
        self.record(HistoryEvent::Invoke {
            id: index_to_u64(slot),
            client,
            node,
            op: op.clone(),
        });
        self.requests.push(GeneratedRequest {
            client,
            op,
            outcome,
            reply: None,
        });
        let is_slow = self.random.random_range(0..40) == 0;
        let most_us = if is_slow { 400_000 } else { 8_000 };
        let apply_us = self.random.random_range(100..most_us);
        let answer_us = apply_us + self.random.random_range(100..most_us);
        match outcome {
            RequestOutcome::Answered => self.schedule(apply_us, ScheduledStep::Apply(slot)),
            RequestOutcome::Failed => {}
            RequestOutcome::Unknown | RequestOutcome::Unrecorded if is_read => {}
            RequestOutcome::Unknown | RequestOutcome::Unrecorded => {
                match self.random.random_range(0..3) {
                    0 => {}
                    1 => self.schedule(apply_us, ScheduledStep::Apply(slot)),
                    _ => {
                        let late_us = self.random.random_range(0..3_000_000);
                        self.schedule(answer_us + late_us, ScheduledStep::Apply(slot));
                    }
                }
            }
        }
        self.schedule(answer_us, ScheduledStep::Answer(slot));
    }

    fn apply(&mut self, slot: usize, op: &ClientOp) -> Reply {
        let consistency = match op {
            ClientOp::Get { consistency, .. } | ClientOp::Lookup { consistency, .. } => {
                *consistency
            }
            _ => Consistency::Linearizable,
        };
        let Consistency::Local { min_revision } = consistency else {
            return self.model.apply(op, self.now_us);
        };
        // Simulate a lagging follower that still satisfies `min_revision`.
        let behind = self.random.random_range(0..20);
        let now = self.model.revision;
        let revision = now.saturating_sub(behind).max(min_revision).min(now);
        assert!(
            revision >= min_revision,
            "operation {slot} is not served early"
        );
        let reply = match op {
            ClientOp::Get { name, .. } => {
                reply_for_get_op(self.model.allocation_at_revision(name, revision))
            }
            ClientOp::Lookup { block, .. } => {
                reply_for_lookup_op(self.model.holder_at_revision(block, revision))
            }
            _ => Reply::Nothing { revision },
        };
        with_revision(reply, revision)
    }

    fn complete_request(&mut self, slot: usize) {
        let GeneratedRequest {
            client,
            outcome,
            reply,
            ..
        } = &self.requests[slot];
        let (id, client, outcome) = (index_to_u64(slot), *client, *outcome);
        match (outcome, reply.clone()) {
            (RequestOutcome::Answered, Some(reply)) => {
                self.remember_seen_allocations(slot, &reply);
                let least = self.min_revisions.entry(client).or_default();
                *least = (*least).max(reply.revision());
                self.record(HistoryEvent::Ok { id, reply });
            }
            (RequestOutcome::Failed, _) => self.record(HistoryEvent::Fail {
                id,
                code: "no_leader".to_owned(),
            }),
            (RequestOutcome::Unknown, _) => self.record(HistoryEvent::Unknown {
                id,
                code: "outcome_unknown".to_owned(),
            }),
            (RequestOutcome::Unrecorded | RequestOutcome::Answered, _) => {}
        }
        let wait_us = self.random.random_range(1..12_000);
        self.schedule(wait_us, ScheduledStep::Send(client));
    }

    fn remember_seen_allocations(&mut self, slot: usize, reply: &Reply) {
        let op = self.requests[slot].op.clone();
        match (&op, reply) {
            (ClientOp::Batch { operations }, Reply::Batch { replies, .. }) => {
                for (op, reply) in operations.iter().zip(replies) {
                    self.remember_seen_allocation(op, reply);
                }
            }
            (op, reply) => self.remember_seen_allocation(op, reply),
        }
    }

    fn remember_seen_allocation(&mut self, op: &ClientOp, reply: &Reply) {
        match (op, reply) {
            (
                ClientOp::Claim { name, .. } | ClientOp::Get { name, .. },
                Reply::Holds {
                    block, generation, ..
                }
                | Reply::Found {
                    block, generation, ..
                },
            ) => {
                let held = ClaimedBlock {
                    name: name.clone(),
                    block: block.clone(),
                    generation: *generation,
                };
                self.seen_allocations.insert(name.clone(), held);
            }
            // Some clients repeat a release.
            (ClientOp::Release { name, .. }, _) if self.random.random_bool(0.8) => {
                self.seen_allocations.remove(name);
            }
            _ => {}
        }
    }

    fn random_op(&mut self, client: u64) -> ClientOp {
        let name = self.random_claim_name(client);
        let known = self.seen_allocations.get(&name).cloned();
        match (self.random.random_range(0..100), known) {
            (0..20, Some(held)) => release_op(&held),
            (20..27, Some(held)) => ClientOp::Renew {
                name,
                generation: held.generation,
                ttl_ms: self.random.random_range(1..4) * 500,
            },
            (27..33, Some(held)) => {
                let (first, second) = (
                    self.random_claim_name(client),
                    self.random_claim_name(client),
                );
                ClientOp::Batch {
                    operations: vec![claim_op(&first), release_op(&held), claim_op(&second)],
                }
            }
            (33..45, _) => ClientOp::Get {
                name,
                consistency: Consistency::Linearizable,
            },
            (45..55, _) => ClientOp::Get {
                name,
                consistency: self.random_local_consistency(client),
            },
            (55..65, Some(held)) => {
                let is_local = self.random.random_bool(0.5);
                ClientOp::Lookup {
                    block: held.block,
                    consistency: if is_local {
                        self.random_local_consistency(client)
                    } else {
                        Consistency::Linearizable
                    },
                }
            }
            _ => claim_op(&name),
        }
    }

    fn random_claim_name(&mut self, client: u64) -> String {
        if self.random.random_bool(0.5) {
            format!("n{}", self.random.random_range(0..self.setup.contended))
        } else {
            format!("c{client}-{}", self.random.random_range(0..6))
        }
    }

    fn random_local_consistency(&mut self, client: u64) -> Consistency {
        let least = self.min_revisions.get(&client).copied().unwrap_or(0);
        Consistency::Local {
            min_revision: if self.random.random_bool(0.7) {
                least
            } else {
                0
            },
        }
    }

    fn record_watch_start(&mut self, watcher: usize) {
        let delivered = self.watchers[watcher].delivered;
        let last = delivered
            .checked_sub(1)
            .map(|last| &self.model.changes[last]);
        self.record(HistoryEvent::Watching {
            watch: index_to_u64(watcher),
            node: 1,
            from_revision: last.map_or(0, |(revision, ..)| *revision),
        });
    }

    fn deliver_watch_events(&mut self, watcher: usize) {
        let delivered = self.watchers[watcher].delivered;
        let new_changes: Vec<_> = self.model.changes[delivered..].to_vec();
        self.watchers[watcher].delivered += new_changes.len();
        let is_idle = new_changes.is_empty();
        for (revision, ordinal, change) in new_changes {
            self.record(HistoryEvent::Watched {
                watch: index_to_u64(watcher),
                revision,
                ordinal,
                change: Some(change),
            });
        }
        if is_idle || self.random.random_range(0..30) == 0 {
            self.record(HistoryEvent::Watched {
                watch: index_to_u64(watcher),
                revision: self.model.revision,
                ordinal: 0,
                change: None,
            });
        }
        if self.random.random_range(0..60) == 0 {
            self.record_random_fault();
            self.record_watch_start(watcher);
        }
    }

    fn record_random_fault(&mut self) {
        let node = self.random.random_range(1..=3);
        let kind = ["kill", "partition", "slow disk"][self.random.random_range(0..3)];
        self.record(HistoryEvent::Fault {
            kind: kind.to_owned(),
            nodes: vec![node],
            stage: FaultStage::Happens,
            no_effect: false,
        });
        let next = node % 3 + 1;
        let term = index_to_u64(self.lines.len());
        self.record(HistoryEvent::Leader { node: next, term });
    }

    fn record_final_state(&mut self) {
        self.now_us += 1;
        for watcher in 0..self.watchers.len() {
            self.deliver_watch_events(watcher);
        }
        let claims: Vec<ClaimedBlock> = self
            .model
            .allocations()
            .map(|allocation| allocation.claimed.clone())
            .collect();
        for node in 1..=3 {
            self.record(HistoryEvent::Digest {
                node,
                revision: self.model.revision,
                index: 7,
                digest: format!("{:032x}", self.setup.seed),
            });
            self.record(HistoryEvent::Claims {
                node,
                revision: self.model.revision,
                claims: claims.clone(),
            });
        }
    }

    fn schedule(&mut self, wait_us: u64, step: ScheduledStep) {
        // Simultaneous events run in the order in which they were scheduled.
        let number = index_to_u64(self.scheduled.len() + self.lines.len());
        self.scheduled
            .push(Reverse((self.now_us + wait_us, number, step)));
    }

    fn record(&mut self, what: HistoryEvent) {
        self.lines.push(HistoryLine {
            at_us: self.now_us,
            what,
        });
    }
}

/// All claims of one name have the same parameters.
fn claim_op(name: &str) -> ClientOp {
    let number: u64 = name
        .bytes()
        .filter(u8::is_ascii_digit)
        .fold(0, |sum, digit| sum * 10 + u64::from(digit - b'0'));
    let is_contended = name.starts_with('n');
    let exact = |block: String| (2, Some(block));
    let (pool, cidr) = match (is_contended, number % 4) {
        // Two names for each block, and blocks that overlap.
        (true, 0) => exact(format!("10.2.100.{}/32", number / 8 * 2)),
        (true, 1) => exact(format!("10.2.100.{}/31", number / 8 * 2)),
        (true, 2) => (0, None),
        (false, 0 | 1) => (2, None),
        _ => (1, None),
    };
    let has_lease = number.is_multiple_of(3);
    ClientOp::Claim {
        name: name.to_owned(),
        pool: model_pool_configs()[pool].name.clone(),
        cidr,
        ttl_ms: has_lease.then_some(700),
    }
}

fn release_op(held: &ClaimedBlock) -> ClientOp {
    ClientOp::Release {
        name: held.name.clone(),
        generation: held.generation,
    }
}

fn index_to_u64(slot: usize) -> u64 {
    u64::try_from(slot).expect("small")
}
