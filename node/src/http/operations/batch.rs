//! The HTTP handler for batches of claims and releases.

use api::problem::{Problem, Viewer};
use api::reply::{Body, OperationReply, Reply};
use api::requests::query::Mutation;
use api::requests::{Batch, RefusedOperations};
use api::views::BatchResult;
use ipam_types::answer::Outcome;
use ipam_types::command::{Command, Operation};
use ipam_types::name::Name;

use crate::http::answer::{HandlerError, HandlerResult};
use crate::http::call::ApiRequest;
use crate::http::observe::{count_and_log_claim_outcome, count_refused_claim, requested_pool};
use crate::http::server::Server;
use crate::http::write::{WriteResult, propose_command};

pub(super) async fn batch_apply(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let tenant = call.parse_path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let read = Batch::parse(&body, &tenant, server.random_u128())?;
    let (command, refused) = read.split(server.revision_headers().revision)?;
    drop(body);
    if dry_run {
        let written = propose_command(server, &call, command, dry_run).await?;
        return batch_response(&written, written.to_reply(Viewer::Tenant(&tenant)), refused);
    }
    let pools = batch_operation_pools(&command);
    let written = match propose_command(server, &call, command, dry_run).await {
        Ok(written) => written,
        Err(problem) => {
            for pool in pools.iter().flatten() {
                count_refused_claim(server, &call, Some(pool), &problem);
            }
            return Err(problem.into());
        }
    };
    record_batch_outcomes(server, &call, &written);
    let replied = written.to_reply(Viewer::Tenant(&tenant));
    match &replied {
        Ok(reply) => {
            if let Body::Batch { results } = &reply.body {
                count_refused_operations(server, &call, &pools, results);
            }
        }
        Err(failure) => count_refused_claim(
            server,
            &call,
            pool_of_refused_operation(&pools, &failure.problem),
            &failure.problem,
        ),
    }
    batch_response(&written, replied, refused)
}

/// Builds a batch's response. The operations that were refused before the proposal are merged back in at their original
/// positions.
fn batch_response(
    written: &WriteResult,
    replied: Result<Reply<'_>, HandlerError>,
    refused: RefusedOperations,
) -> HandlerResult {
    let mut reply = replied?;
    if let Body::Batch { results } = &mut reply.body {
        *results = refused.merge(std::mem::take(results));
    }
    Ok(written.reply_to_response(&reply))
}

/// Returns the tenant and name of the pool for each operation of a batch. The item is `None` for a release, and for a
/// claim that names no pool.
fn batch_operation_pools(command: &Command) -> Vec<Option<(Name, Name)>> {
    let Command::Batch { operations, .. } = command else {
        return Vec::new();
    };
    operations
        .iter()
        .map(|operation| match operation {
            Operation::CreateClaim(spec) => requested_pool(spec),
            Operation::ReleaseClaim(_) => None,
        })
        .collect()
}

fn record_batch_outcomes(server: &Server, call: &ApiRequest, written: &WriteResult) {
    if let Ok(Outcome::Batch(results)) = &written.answer.result {
        for outcome in results.iter().flatten() {
            // In a batch that is not atomic, each operation has its own revision.
            let revision = match outcome {
                Outcome::ClaimCreated(claim) | Outcome::ClaimReleased(claim) => claim.revision,
                _ => written.answer.revision,
            };
            count_and_log_claim_outcome(server, call, outcome, revision);
        }
    }
}

/// Counts a batch's refused operations in the metrics. The response as a whole has the status 200.
fn count_refused_operations(
    server: &Server,
    call: &ApiRequest,
    pools: &[Option<(Name, Name)>],
    results: &[OperationReply<'_>],
) {
    for (pool, result) in pools.iter().zip(results) {
        let OperationReply::Refused(BatchResult {
            problem: Some(problem),
            ..
        }) = result
        else {
            continue;
        };
        if matches!(problem.status, 409 | 412) {
            server.allocation_metrics().count_conflict();
        }
        if pool.is_some() {
            count_refused_claim(server, call, pool.as_ref(), problem);
        }
    }
}

/// The pool of the operation for which an atomic batch was refused.
fn pool_of_refused_operation<'a>(
    pools: &'a [Option<(Name, Name)>],
    problem: &Problem,
) -> Option<&'a (Name, Name)> {
    let index = problem.facts.get("failedIndex")?.as_u64()?;
    pools.get(usize::try_from(index).ok()?)?.as_ref()
}
