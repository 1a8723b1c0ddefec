//! The HTTP handler for batches of claims and releases.

use allocator::answer::Outcome;
use allocator::command::{Command, Operation};
use allocator::name::Name;
use api::problem::{Problem, Viewer};
use api::reply::{Body, OperationReply, Reply};
use api::requests::query::Mutation;
use api::requests::{Batch, RefusedOperations};
use api::views::BatchResult;

use crate::http::answer::{Answered, Failure};
use crate::http::call::Call;
use crate::http::observe::{count_refused, observe, pool_of};
use crate::http::server::Server;
use crate::http::write::{Written, write};

/// The answer to an operation takes about this much memory, however short the request was.
const ANSWER_BYTES: usize = 512;

pub(super) async fn batch_apply(server: &Server, mut call: Call) -> Answered {
    let tenant = call.path_name("tenant")?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body_room = call.body_room_bytes(server.limits());
    let body = call.body(server.limits()).await?;
    let read = Batch::parse(&body, &tenant, server.random())?;
    let (command, refused) = read.split(server.stamp().revision)?;
    drop(body);
    let room = server.answer_room(body_room, answer_bytes(server, &command));
    let _room = room.ok_or_else(Problem::too_busy)?;
    if dry_run {
        let written = write(server, &call, command, dry_run).await?;
        return answered(&written, written.document(Viewer::Tenant(&tenant)), refused);
    }
    let pools = pools_of(&command);
    let written = match write(server, &call, command, dry_run).await {
        Ok(written) => written,
        Err(problem) => {
            for pool in pools.iter().flatten() {
                count_refused(server, &call, Some(pool), &problem);
            }
            return Err(problem.into());
        }
    };
    tell_each(server, &call, &written);
    let replied = written.document(Viewer::Tenant(&tenant));
    match &replied {
        Ok(reply) => {
            if let Body::Batch { results } = &reply.body {
                count_each(server, &call, &pools, results);
            }
        }
        Err(failure) => count_refused(
            server,
            &call,
            culprit(&pools, &failure.problem),
            &failure.problem,
        ),
    }
    answered(&written, replied, refused)
}

/// The size of a batch's answer. A short request can release or repeat a thousand large claims.
fn answer_bytes(server: &Server, command: &Command) -> usize {
    let Command::Batch { operations, .. } = command else {
        return 0;
    };
    let applied = server.replica().applied();
    let existing = applied.read(|state| state.batch_answer_bytes(operations));
    let existing = usize::try_from(existing).unwrap_or(usize::MAX);
    existing.max(operations.len() * ANSWER_BYTES)
}

/// The answer, with the operations that were not proposed where they were asked for.
fn answered(
    written: &Written,
    replied: Result<Reply<'_>, Failure>,
    refused: RefusedOperations,
) -> Answered {
    let mut reply = replied?;
    if let Body::Batch { results } = &mut reply.body {
        *results = refused.merge(std::mem::take(results));
    }
    Ok(written.encode(&reply))
}

/// The pool of each operation that claims; a release names none.
fn pools_of(command: &Command) -> Vec<Option<(Name, Name)>> {
    let Command::Batch { operations, .. } = command else {
        return Vec::new();
    };
    operations
        .iter()
        .map(|operation| match operation {
            Operation::CreateClaim(spec) => pool_of(spec),
            Operation::ReleaseClaim(_) => None,
        })
        .collect()
}

fn tell_each(server: &Server, call: &Call, written: &Written) {
    if let Ok(Outcome::Batch(results)) = &written.answer.result {
        for outcome in results.iter().flatten() {
            // Of a batch that is not atomic each operation has a revision of its own.
            let revision = match outcome {
                Outcome::ClaimCreated(claim) | Outcome::ClaimReleased(claim) => claim.revision,
                _ => written.answer.revision,
            };
            observe(server, call, outcome, revision);
        }
    }
}

/// Counts the operations that were refused; the answer as a whole is 200.
fn count_each(
    server: &Server,
    call: &Call,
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
            server.allocations().conflict();
        }
        if pool.is_some() {
            count_refused(server, call, pool.as_ref(), problem);
        }
    }
}

/// The pool of the operation for which an atomic batch was refused.
fn culprit<'a>(pools: &'a [Option<(Name, Name)>], problem: &Problem) -> Option<&'a (Name, Name)> {
    let index = problem.facts.get("failedIndex")?.as_u64()?;
    pools.get(usize::try_from(index).ok()?)?.as_ref()
}
