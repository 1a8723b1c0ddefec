//! The steps that all writes share: read the latest object, check the client's preconditions, and propose a command.

use std::time::Duration;

use api::kube::{Status, options};
use api::problem::{Code, Problem, Viewer};
use api::requests::query::Consistency;
use ipam_types::answer::Outcome;
use ipam_types::command::Command;
use serde_json::Value;

use super::message::kube_object_name;
use crate::http::observe::{count_and_log_claim_outcome, count_refused_claim, requested_pool};
use crate::kube::list;
use crate::kube::request::KubeRequest;
use crate::kube::resource::KubeObjectRecord;
use crate::logging::events;

/// The maximum number of attempts of a write that conflicts with other writes to the same object. In each round, one of
/// the competing writes succeeds.
pub(super) const WRITE_ATTEMPTS_MAX: u32 = 32;
/// How much the longest random pause before a retry grows with each attempt. Without pauses, the writes that the leader
/// receives would win every round.
const RETRY_PAUSE_STEP: Duration = Duration::from_millis(20);

pub(super) fn is_revision_conflict(problem: &Problem) -> bool {
    matches!(
        problem.known_code(),
        Some(Code::RevisionMismatch | Code::GenerationStale)
    )
}

/// Checks the `uid` and the `resourceVersion` that a client sent against the current object. Any `resourceVersion`
/// since the record's last edit is accepted.
pub(super) fn require_preconditions(
    request: &KubeRequest<'_>,
    record: &KubeObjectRecord,
    current: &Value,
    stated: &Value,
) -> Result<(), Status> {
    let subject = request.error_subject(kube_object_name(current));
    let text = |field: &str| stated[field].as_str().filter(|text| !text.is_empty());
    if text("uid").is_some_and(|uid| current["metadata"]["uid"] != uid) {
        return Err(subject.conflict("the UID in the precondition is not that of the object, which was deleted and created again; get it again"));
    }
    let Some(version) = text("resourceVersion") else {
        return Ok(());
    };
    let current = record.revision()
        ..=request
            .server
            .replica()
            .applied()
            .read(allocator::State::revision);
    let is_current =
        options::position(version).is_some_and(|position| current.contains(&position.revision));
    if is_current {
        Ok(())
    } else {
        Err(subject.modified())
    }
}

/// Reads the object that the request's path names, with all previously acknowledged writes. `attempt` counts from 0,
/// and a retry first pauses for a random time.
pub(super) async fn read_latest_object(
    request: &KubeRequest<'_>,
    attempt: u32,
) -> Result<Option<(KubeObjectRecord, Value)>, Status> {
    if attempt > 0 {
        let [share, ..] = request.server.random_u128().to_le_bytes();
        tokio::time::sleep(RETRY_PAUSE_STEP * attempt * u32::from(share) / 256).await;
    }
    list::wait_until_fresh(request, Consistency::Linearizable).await?;
    Ok(list::find_object(request, &request.target.name).await)
}

/// Proposes a command, and counts and logs its result as `/v1` does.
pub(super) async fn propose_and_log_outcome(
    request: &KubeRequest<'_>,
    command: Command,
    is_dry_run: bool,
) -> Result<Outcome, Problem> {
    let KubeRequest {
        server,
        call,
        tenant,
        ..
    } = request;
    let claimed_pool = match &command {
        Command::ClaimCreate(spec) if !is_dry_run => Some(requested_pool(spec)),
        Command::SliceWrite(write) if !is_dry_run => {
            let first = write.clusters().and_then(|it| it.joining.first());
            first.map(requested_pool)
        }
        _ => None,
    };
    let written = crate::http::write::propose_command(server, call, command, is_dry_run).await;
    let result = written.and_then(|written| written.into_outcome(Viewer::Tenant(tenant)));
    match (&result, claimed_pool) {
        (Ok(_), _) if is_dry_run => {}
        (
            Ok((
                outcome @ (Outcome::ClaimCreated(_)
                | Outcome::ClaimReleased(_)
                | Outcome::AllocationReclaimed(_)),
                revision,
            )),
            _,
        ) => {
            count_and_log_claim_outcome(server, call, outcome, *revision);
        }
        (
            Ok((
                Outcome::ClaimRepeated(_)
                | Outcome::PoolRepeated(_)
                | Outcome::ClassRepeated(_)
                | Outcome::ClaimAlreadyReleased(_),
                _,
            )),
            _,
        )
        | (Err(_), None) => {}
        // Do not count a revision conflict as a refusal, because the write is retried.
        (Err(problem), _) if is_revision_conflict(problem) => {}
        (Ok((outcome, revision)), _) => {
            // Count and log the claims and releases inside a slice's write.
            count_and_log_claim_outcome(server, call, outcome, *revision);
            let operation = format!("kube_{}", call.parts.method.as_str().to_lowercase());
            events::log_generic_change(
                &operation,
                call.parts.uri.path(),
                call.actor(),
                call.source_ip(),
                call.request_id.as_str(),
            );
        }
        (Err(problem), Some(pool)) => count_refused_claim(server, call, pool.as_ref(), problem),
    }
    result.map(|(outcome, _)| outcome)
}
