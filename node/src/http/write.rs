//! The write path of the HTTP handlers: proposes a command through the replica, and turns the result into a response.

use allocator::answer::{Answer, Outcome, Rejection};
use allocator::command::{ClaimFrom, ClaimRelease, Command, Envelope, Operation, PoolSelector};
use allocator::name::Name;
use allocator::view::ComingFree;
use api::problem::{Problem, Viewer};
use api::reply::{self, Body, Reply};
use axum::response::Response;
use hyper::StatusCode;
use hyper::header::{HeaderValue, LOCATION};

use super::answer::{self, Answered, Failure, Stamp};
use super::call::Call;
use super::server::Server;
use crate::metrics::lifecycle;
use crate::replica::{ProposeError, Proposed};

/// The state machine's result, and the leader that proposed the command.
#[derive(Debug)]
pub(crate) struct Written {
    pub(super) answer: Answer,
    leader: u64,
    room: Option<NoRoom>,
}

impl Written {
    /// The state after the command.
    pub(super) fn stamp(&self) -> Stamp {
        Stamp {
            revision: self.answer.revision,
            leader: Some(self.leader),
            staleness_ms: None,
        }
    }

    /// The answer as a document for `viewer`, or the refusal as a problem.
    pub(super) fn reply(&self, viewer: Viewer<'_>) -> Answered {
        self.document(viewer).map(|reply| self.encode(&reply))
    }

    /// As [`Self::reply`], before it is encoded.
    pub(super) fn document<'a>(&'a self, viewer: Viewer<'a>) -> Result<Reply<'a>, Failure> {
        Reply::of(&self.answer, viewer)
            .map_err(|problem| Failure::at(self.explained(problem), self.stamp()))
    }

    /// The outcome with its revision, or the refusal as a problem.
    pub(crate) fn into_outcome(self, viewer: Viewer<'_>) -> Result<(Outcome, u64), Problem> {
        let revision = self.answer.revision;
        match self.answer.result {
            Ok(outcome) => Ok((outcome, revision)),
            Err(ref refused) => {
                Err(self.explained(Problem::from_rejection(refused, revision, viewer)))
            }
        }
    }

    /// Adds what is known of full pools.
    fn explained(&self, problem: Problem) -> Problem {
        match &self.room {
            Some(room) => problem
                .with_pools_tried(&room.tried)
                .with_coming_free(room.coming),
            None => problem,
        }
    }

    /// The last step of [`Self::reply`].
    pub(super) fn encode(&self, reply: &Reply<'_>) -> Response {
        let objects = match &reply.body {
            Body::Batch { results } => results.len(),
            _ => 0,
        };
        let mut response = answer::json_of_many(
            StatusCode::from_u16(reply.status).unwrap_or(StatusCode::OK),
            &reply.body,
            objects,
            self.stamp(),
        );
        // RFC 9110 §15.3.2: where what was made stands.
        let location = self.answer.result.as_ref().ok().and_then(reply::location);
        if let Some(location) = location.and_then(|path| HeaderValue::try_from(path).ok()) {
            response.headers_mut().insert(LOCATION, location);
        }
        response
    }
}

/// Maximum pools that are asked when they will have room.
const LOOKED_AT_MAX: usize = 16;

/// What is known of pools that had no room.
#[derive(Debug)]
struct NoRoom {
    /// All that were tried, where they were found by a selector.
    tried: Vec<(Name, Name)>,
    coming: ComingFree,
}

impl NoRoom {
    /// As this node sees it a moment later.
    fn of(
        server: &Server,
        refused: &Rejection,
        selector: Option<(Name, PoolSelector)>,
    ) -> Option<Self> {
        let Rejection::PoolExhausted {
            tenant,
            pool,
            prefix_length,
            ..
        } = refused
        else {
            return None;
        };
        server.replica().applied().read(|state| {
            let tried = selector.map_or_else(Vec::new, |(caller, selector)| {
                state.pools_selected(&caller, &selector)
            });
            let alone = [(tenant.clone(), pool.clone())];
            let full = if tried.is_empty() { &alone } else { &*tried };
            let coming = full.iter().take(LOOKED_AT_MAX);
            let coming = coming
                .filter_map(|(tenant, pool)| state.coming_free(tenant, pool, *prefix_length).ok())
                .reduce(ComingFree::or)?;
            Some(Self { tried, coming })
        })
    }
}

/// Proposes a command, or runs it as a dry run.
///
/// # Errors
/// The command was not decided, or its outcome is not known.
pub(crate) async fn write(
    server: &Server,
    call: &Call,
    command: Command,
    dry_run: bool,
) -> Result<Written, Problem> {
    let selector = match &command {
        Command::ClaimCreate(spec) => match &spec.from {
            ClaimFrom::Selector(selector) => {
                Some((spec.tenant.clone(), PoolSelector::clone(selector)))
            }
            ClaimFrom::Pool(_) | ClaimFrom::Class(_) => None,
        },
        _ => None,
    };
    let once = may_undo_something_newer(&command);
    let envelope = Envelope {
        credential: call.admitted.credential.clone(),
        actor: call.actor().into(),
        source: call.source().into(),
        command,
    };
    let deadline = server.limits().request_deadline;
    let proposed = if dry_run {
        server.replica().dry_run(envelope, deadline).await
    } else {
        server.replica().propose(envelope, deadline).await
    };
    let Proposed {
        mut answer, leader, ..
    } = proposed.map_err(|error| match error {
        ProposeError::OutcomeUnknown if once => Problem::outcome_unknown_once(),
        other => undecided(&other),
    })?;
    if !dry_run {
        lifecycle::swept(&answer.swept);
    }
    call.admitted.conceal(&mut answer.result);
    let room = answer.result.as_ref().err();
    let room = room.and_then(|refused| NoRoom::of(server, refused, selector));
    Ok(Written {
        answer,
        leader,
        room,
    })
}

/// Whether a retry of the command could undo another client's later change.
fn may_undo_something_newer(command: &Command) -> bool {
    let any = |release: &ClaimRelease| release.generation.is_none();
    match command {
        Command::ClaimRelease(release) => any(release),
        Command::PoolDelete { if_revision, .. } | Command::ClassDelete { if_revision, .. } => {
            if_revision.is_none()
        }
        Command::ClassEdit(edit) => edit.if_revision.is_none(),
        Command::PoolEdit(edit) => edit.if_revision.is_none(),
        Command::PlanChange(change) => change.at_revision.is_none(),
        Command::AliasDelete { .. }
        | Command::ClaimEdit(_)
        | Command::TenantEdit(_)
        | Command::TenantDelete { .. } => true,
        Command::Batch { operations, .. } => operations.iter().any(|operation| match operation {
            Operation::ReleaseClaim(release) => any(release),
            Operation::CreateClaim(_) => false,
        }),
        _ => false,
    }
}

fn undecided(error: &ProposeError) -> Problem {
    match error {
        ProposeError::TooBusy => Problem::too_busy(),
        ProposeError::NoLeader => Problem::no_leader(),
        ProposeError::OutcomeUnknown => Problem::outcome_unknown(),
        ProposeError::TooLarge { limit, .. } => Problem::too_large(*limit),
        ProposeError::Stopping => Problem::stopping(),
        ProposeError::NotActive { needed, active } => Problem::version_refused(format!(
            "This needs state version {needed}, but version {active} is active. Run `ipamctl cluster upgrade`."
        )),
    }
}
