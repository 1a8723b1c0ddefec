//! Sends a simulated client's operations to its node, and records the requests and responses in the history.

use std::time::Duration;

use allocator::State;
use anyhow::{Result, bail};
use api::problem::{Problem, Viewer};
use ipam_types::answer::{Answer, Outcome, Rejection};
use ipam_types::command::{ClaimRelease, ClaimRenew, Command, Operation};
use ipam_types::prefix::Prefix;
use ipam_types::view::ClaimView;
use node::replica::{Consistency, ProposeError, ReadError};
use rand::RngExt;

use super::{RESPONSE_TIMEOUT, SimClient, pools};
use crate::history::{self, ClientOp, HistoryEvent, Reply};
use crate::invariants::AcknowledgedWrite;
use crate::sim::common::simulated_time;

/// The outcome of a request.
enum CallResult {
    Ok(Reply),
    Fail(String),
    Unknown(String),
}

impl SimClient {
    /// Sends the next operation.
    pub(super) async fn send_next_operation(&mut self) -> Result<()> {
        let Some(op) = self.random_op() else {
            return self.edit_pool_description().await;
        };
        self.send_operation(op).await.map(drop)
    }

    /// Sends and records an operation. Returns the state machine's reply if there is one.
    pub(super) async fn send_operation(&mut self, op: ClientOp) -> Result<Option<Reply>> {
        let id = {
            let mut oracle = self.oracle.lock();
            for generation in generations_to_release(&op) {
                oracle.invariants.record_release_request(generation);
            }
            let at = duration_to_micros(simulated_time());
            oracle
                .history
                .record_invocation(at, self.config.number, self.config.node, op.clone())
        };
        let ended = match &op {
            ClientOp::Get { name, consistency } => {
                let name = pools::parse_name(name)?;
                let query = |state: &State| state.claim(&pools::workload_tenant(), &name).ok();
                let seen = self.read_and_check_freshness(*consistency, query).await?;
                call_result_from_read(seen, |claim, revision| Reply::Found {
                    block: claim.block.to_string(),
                    generation: claim.generation,
                    revision,
                })
            }
            ClientOp::Lookup { block, consistency } => {
                let block = pools::parse_prefix(block)?;
                let seen = self
                    .read_and_check_freshness(*consistency, |state| {
                        lookup_block_holder(state, block)
                    })
                    .await?;
                call_result_from_read(seen, |claim, revision| Reply::HeldBy {
                    name: claim.spec.name.to_string(),
                    generation: claim.generation,
                    revision,
                })
            }
            _ => self.send_write_op(&op).await?,
        };
        let reply = match &ended {
            CallResult::Ok(reply) => Some(reply.clone()),
            CallResult::Fail(_) | CallResult::Unknown(_) => None,
        };
        self.record_outcome(id, &op, ended);
        Ok(reply)
    }

    /// Edits a pool's description. This must not affect any claim, and is not recorded in the history.
    async fn edit_pool_description(&mut self) -> Result<()> {
        let names: Vec<&str> = pools::pool_names().collect();
        let pool = names[self.random.random_range(..names.len())];
        let description = format!("edited by {}.{}", self.config.number, self.commands);
        let command = pools::edit_description_command(pool, &description)?;
        match self
            .send_as_admin(command)
            .await?
            .map(|answer| answer.result)
        {
            Some(Err(rejection)) => bail!("an edit of {pool} was refused: {rejection:?}"),
            Some(Ok(_)) | None => Ok(()),
        }
    }

    async fn send_write_op(&mut self, op: &ClientOp) -> Result<CallResult> {
        let command = match op {
            ClientOp::Batch { operations } => Command::Batch {
                tenant: pools::workload_tenant(),
                atomic: true,
                operations: operations
                    .iter()
                    .map(to_batch_operation)
                    .collect::<Result<_>>()?,
            },
            ClientOp::Renew {
                name, generation, ..
            } => Command::ClaimRenew(ClaimRenew {
                tenant: pools::workload_tenant(),
                name: pools::parse_name(name)?,
                owner: None,
                generation: Some(*generation),
                ttl_seconds: pools::claim_ttl_seconds(name),
            }),
            single => match to_batch_operation(single)? {
                Operation::CreateClaim(claim) => Command::ClaimCreate(claim),
                Operation::ReleaseClaim(release) => Command::ClaimRelease(release),
            },
        };
        let envelope = self.next_envelope(command);
        Ok(match self.propose(envelope).await {
            Ok(proposed) => CallResult::Ok(to_history_reply(op, proposed.answer)?),
            Err(error @ ProposeError::OutcomeUnknown) => CallResult::Unknown(error.to_string()),
            Err(error @ (ProposeError::TooLarge { .. } | ProposeError::NotActive { .. })) => {
                bail!("{op:?}: {error}")
            }
            Err(
                error @ (ProposeError::TooBusy | ProposeError::NoLeader | ProposeError::Stopping),
            ) => CallResult::Fail(error.to_string()),
        })
    }

    async fn read_and_check_freshness(
        &mut self,
        consistency: history::Consistency,
        query: impl FnOnce(&State) -> Option<ClaimView>,
    ) -> Result<Result<(u64, Option<ClaimView>), ReadError>> {
        let (wanted, asked) = match consistency {
            history::Consistency::Linearizable => {
                let newest = self.oracle.lock().invariants.newest_acknowledged_revision();
                (newest, Consistency::Linearizable)
            }
            history::Consistency::Local { min_revision } => (
                min_revision,
                Consistency::Local {
                    min_revision: Some(min_revision),
                    max_staleness_ms: None,
                },
            ),
        };
        if let Err(error) = self.replica.read_ready(asked, RESPONSE_TIMEOUT).await {
            return Ok(Err(error));
        }
        let (revision, seen) = self
            .replica
            .applied()
            .read(|state| (state.revision(), query(state)));
        self.oracle
            .lock()
            .invariants
            .check_read_freshness(wanted, revision)?;
        Ok(Ok((revision, seen)))
    }

    fn record_outcome(&mut self, id: u64, op: &ClientOp, ended: CallResult) {
        let mut oracle = self.oracle.lock();
        let at = simulated_time();
        let summary = match &ended {
            CallResult::Ok(reply) => format!("{reply:?}"),
            CallResult::Fail(code) | CallResult::Unknown(code) => code.clone(),
        };
        oracle.trace.record_event(
            at,
            &format!(
                "client {} of node {}: {op:?}: {summary}",
                self.config.number, self.config.node
            ),
        );
        let what = match ended {
            CallResult::Ok(reply) => {
                oracle.acknowledged += 1;
                self.seen_revision = self.seen_revision.max(reply.revision());
                oracle.invariants.record_response(reply.revision());
                let is_claim = matches!(op, ClientOp::Claim { .. } | ClientOp::Batch { .. });
                for acknowledged in acknowledged_writes(op, &reply) {
                    let AcknowledgedWrite {
                        name,
                        block,
                        generation,
                        ..
                    } = acknowledged.clone();
                    match block {
                        Some(block) => {
                            oracle.claims += u64::from(is_claim);
                            oracle.last_known.insert(name, (block, generation));
                        }
                        None => drop(oracle.last_known.remove(&name)),
                    }
                    oracle.invariants.record_acknowledged_write(acknowledged);
                }
                HistoryEvent::Ok { id, reply }
            }
            CallResult::Fail(code) => {
                oracle.not_proposed += 1;
                HistoryEvent::Fail { id, code }
            }
            CallResult::Unknown(code) => {
                oracle.unknown += 1;
                HistoryEvent::Unknown { id, code }
            }
        };
        oracle.history.record(duration_to_micros(at), what);
    }
}

/// Converts a read's result for the history.
fn call_result_from_read(
    seen: Result<(u64, Option<ClaimView>), ReadError>,
    found: impl FnOnce(&ClaimView, u64) -> Reply,
) -> CallResult {
    match seen {
        Ok((revision, Some(claim))) => CallResult::Ok(found(&claim, revision)),
        Ok((revision, None)) => CallResult::Ok(Reply::Nothing { revision }),
        Err(error) => CallResult::Fail(error.to_string()),
    }
}

/// The allocations and releases that a response acknowledges.
fn acknowledged_writes(op: &ClientOp, reply: &Reply) -> Vec<AcknowledgedWrite> {
    let one = |name: &String, block: Option<&String>, generation: u64| AcknowledgedWrite {
        revision: reply.revision(),
        name: name.clone(),
        block: block.cloned(),
        generation,
    };
    match (op, reply) {
        (
            ClientOp::Claim { name, .. },
            Reply::Holds {
                block, generation, ..
            },
        )
        | (
            ClientOp::Get { name, .. },
            Reply::Found {
                block, generation, ..
            },
        ) => {
            vec![one(name, Some(block), *generation)]
        }
        (ClientOp::Release { name, .. }, Reply::Released { generation, .. }) => {
            vec![one(name, None, *generation)]
        }
        (ClientOp::Batch { operations }, Reply::Batch { replies, revision }) => operations
            .iter()
            .zip(replies)
            .flat_map(|(op, reply)| acknowledged_writes(op, reply))
            .map(|summary| AcknowledgedWrite {
                revision: *revision,
                ..summary
            })
            .collect(),
        _ => Vec::new(),
    }
}

/// The generations that an operation may release.
fn generations_to_release(op: &ClientOp) -> Vec<u64> {
    match op {
        ClientOp::Release { generation, .. } => vec![*generation],
        ClientOp::Batch { operations } => {
            operations.iter().flat_map(generations_to_release).collect()
        }
        _ => Vec::new(),
    }
}

fn to_batch_operation(op: &ClientOp) -> Result<Operation> {
    match op {
        ClientOp::Claim { name, ttl_ms, .. } => {
            let ttl = ttl_ms.map(Duration::from_millis);
            Ok(Operation::CreateClaim(Box::new(pools::claim_spec(
                name, ttl,
            )?)))
        }
        ClientOp::Release { name, generation } => Ok(Operation::ReleaseClaim(ClaimRelease {
            tenant: pools::workload_tenant(),
            name: pools::parse_name(name)?,
            generation: Some(*generation),
        })),
        other => bail!("{other:?} is no part of a batch"),
    }
}

/// The answer, as a history has it.
fn to_history_reply(op: &ClientOp, answer: Answer) -> Result<Reply> {
    let Answer {
        revision, result, ..
    } = answer;
    match result {
        Ok(outcome) => success_reply(op, outcome, revision),
        Err(rejection) => expected_rejection_reply(op, &rejection, revision),
    }
}

fn success_reply(op: &ClientOp, outcome: Outcome, revision: u64) -> Result<Reply> {
    Ok(match (op, outcome) {
        (ClientOp::Claim { .. }, Outcome::ClaimCreated(claim)) => {
            allocated_reply(&claim, true, revision)
        }
        (ClientOp::Claim { .. }, Outcome::ClaimRepeated(claim)) => {
            allocated_reply(&claim, false, revision)
        }
        (
            ClientOp::Release { generation, .. },
            Outcome::ClaimReleased(claim) | Outcome::ClaimAlreadyReleased(claim),
        ) if claim.generation == *generation => Reply::Released {
            generation: claim.generation,
            revision,
        },
        (ClientOp::Renew { generation, .. }, Outcome::ClaimRenewed(claim))
            if claim.generation == *generation =>
        {
            Reply::Renewed {
                generation: claim.generation,
                revision,
            }
        }
        (ClientOp::Batch { operations }, Outcome::Batch(parts))
            if parts.len() == operations.len() =>
        {
            let replies = operations.iter().zip(parts).map(|(op, part)| match part {
                Ok(outcome) => success_reply(op, outcome, revision),
                Err(rejection) => bail!("a part of an atomic batch was refused: {rejection:?}"),
            });
            Reply::Batch {
                replies: replies.collect::<Result<_>>()?,
                revision,
            }
        }
        (op, outcome) => bail!("{op:?} was answered {outcome:?}"),
    })
}

fn allocated_reply(claim: &ClaimView, new: bool, revision: u64) -> Reply {
    Reply::Holds {
        block: claim.block.to_string(),
        generation: claim.generation,
        new,
        revision,
    }
}

/// Accepts only the expected rejections: full pools, taken blocks and ended allocations.
fn expected_rejection_reply(op: &ClientOp, rejection: &Rejection, revision: u64) -> Result<Reply> {
    let problem = Problem::from_rejection(rejection, revision, Viewer::Admin);
    let may_be = [
        "pool_exhausted",
        "address_taken",
        "generation_stale",
        "claim_not_found",
    ];
    if !may_be.contains(&problem.code.as_str()) {
        bail!("{op:?} was refused: {rejection:?}");
    }
    Ok(Reply::Refused {
        code: problem.code,
        revision,
    })
}

fn lookup_block_holder(state: &State, block: Prefix) -> Option<ClaimView> {
    let space = pools::parse_name(ipam_types::command::SPACE_DEFAULT).ok()?;
    let found = state
        .lookup(&pools::workload_tenant(), &space, block)
        .ok()?;
    found.claim.map(|claim| *claim)
}

fn duration_to_micros(time: Duration) -> u64 {
    u64::try_from(time.as_micros()).unwrap_or(u64::MAX)
}
