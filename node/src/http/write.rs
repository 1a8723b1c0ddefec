//! The write path of the HTTP handlers: proposes a command through the replica, and turns the result into a response.

use api::problem::{Problem, Viewer};
use api::reply::{self, Body, Reply};
use api::views::{EventRestore, Pool};
use axum::response::Response;
use hyper::StatusCode;
use hyper::header::{HeaderValue, LOCATION};
use ipam_types::answer::{Answer, Outcome, Rejection};
use ipam_types::command::{ClaimFrom, ClaimRelease, Command, Envelope, Operation, PoolSelector};
use ipam_types::name::Name;
use ipam_types::view::ComingFree;

use super::answer::{self, HandlerError, HandlerResult, RevisionHeaders};
use super::budget::estimate_result_bytes;
use super::call::ApiRequest;
use super::server::Server;
use crate::metrics::lifecycle;
use crate::replica::{ProposeError, Proposed};

/// The state machine's result, and the leader that proposed the command.
#[derive(Debug)]
pub(crate) struct WriteResult {
    pub(super) answer: Answer,
    leader: u64,
    full_pools: Option<ExhaustedPoolDetails>,
    /// The tenant and the name of the closed pool that refused the command, unless that pool is from a restored state.
    new_closed_pool: Option<(Name, Name)>,
}

impl WriteResult {
    /// The revision headers for the state after the command.
    pub(super) fn revision_headers(&self) -> RevisionHeaders {
        RevisionHeaders {
            revision: self.answer.revision,
            leader: Some(self.leader),
            staleness_ms: None,
        }
    }

    /// Builds the response that shows the command's result to `viewer`, or returns the refusal as a problem.
    pub(super) fn to_response(&self, viewer: Viewer<'_>) -> HandlerResult {
        self.to_reply(viewer)
            .map(|reply| self.reply_to_response(&reply))
    }

    /// Builds the reply that shows the command's result to `viewer`, or returns the refusal as a problem. Unlike
    /// [`Self::to_response`], it does not encode the reply.
    pub(super) fn to_reply<'a>(&'a self, viewer: Viewer<'a>) -> Result<Reply<'a>, HandlerError> {
        Reply::of(&self.answer, viewer).map_err(|problem| {
            HandlerError::with_revision_headers(
                self.add_pool_details(problem),
                self.revision_headers(),
            )
        })
    }

    /// The outcome with its revision, or the refusal as a problem.
    pub(crate) fn into_outcome(self, viewer: Viewer<'_>) -> Result<(Outcome, u64), Problem> {
        let revision = self.answer.revision;
        match self.answer.result {
            Ok(outcome) => Ok((outcome, revision)),
            Err(ref refused) => {
                Err(self.add_pool_details(Problem::from_rejection(refused, revision, viewer)))
            }
        }
    }

    /// Adds details to a refusal that was caused by a full or closed pool.
    fn add_pool_details(&self, problem: Problem) -> Problem {
        if let Some((tenant, pool)) = &self.new_closed_pool {
            return problem.with_advice_for_new_pool(tenant, pool);
        }
        match &self.full_pools {
            Some(full_pools) => problem
                .with_pools_tried(&full_pools.tried_pools)
                .with_coming_free(full_pools.becoming_free),
            None => problem,
        }
    }

    /// Encodes a reply as the HTTP response, which is the last step of [`Self::to_response`].
    pub(super) fn reply_to_response(&self, reply: &Reply<'_>) -> Response {
        let objects = match &reply.body {
            Body::Batch { results } => results.len(),
            _ => 0,
        };
        let mut response = answer::json_response_with_capacity(
            StatusCode::from_u16(reply.status).unwrap_or(StatusCode::OK),
            &reply.body,
            objects,
            self.revision_headers(),
        );
        // If the command created an object, name its path in `Location` (RFC 9110 §15.3.2).
        let location = self.answer.result.as_ref().ok().and_then(reply::location);
        if let Some(location) = location.and_then(|path| HeaderValue::try_from(path).ok()) {
            response.headers_mut().insert(LOCATION, location);
        }
        response
    }
}

/// How many full pools are checked at most, to tell a refused client when a block becomes free.
const EXHAUSTED_POOLS_CHECKED_MAX: usize = 16;

/// The details of pools that were full.
#[derive(Debug)]
struct ExhaustedPoolDetails {
    /// All pools that were tried, if a selector chose them.
    tried_pools: Vec<(Name, Name)>,
    becoming_free: ComingFree,
}

impl ExhaustedPoolDetails {
    /// Reads the details of the full pools from the local state, shortly after the refusal. Returns `None` for any
    /// refusal other than `PoolExhausted`.
    fn from_rejection(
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
            let tried_pools = selector.map_or_else(Vec::new, |(caller, selector)| {
                state.pools_selected(&caller, &selector)
            });
            let alone = [(tenant.clone(), pool.clone())];
            let full = if tried_pools.is_empty() {
                &alone
            } else {
                &*tried_pools
            };
            let becoming_free = full.iter().take(EXHAUSTED_POOLS_CHECKED_MAX);
            let becoming_free = becoming_free
                .filter_map(|(tenant, pool)| state.coming_free(tenant, pool, *prefix_length).ok())
                .reduce(ComingFree::or)?;
            Some(Self {
                tried_pools,
                becoming_free,
            })
        })
    }
}

/// Proposes a command, or runs it as a dry run.
///
/// # Errors
/// The response budget is full, the command was not decided, or its outcome is unknown.
pub(crate) async fn propose_command(
    server: &Server,
    call: &ApiRequest,
    command: Command,
    dry_run: bool,
) -> Result<WriteResult, Problem> {
    // Reserve the response's memory before proposing, because a command cannot be refused for lack of memory once it is
    // applied.
    let bytes = estimate_result_bytes(server.replica().applied(), &command);
    call.meter.reserve(bytes).await?;
    let selector = match &command {
        Command::ClaimCreate(spec) => match &spec.from {
            ClaimFrom::Selector(selector) => {
                Some((spec.tenant.clone(), PoolSelector::clone(selector)))
            }
            ClaimFrom::Pool(_) | ClaimFrom::Class(_) => None,
        },
        _ => None,
    };
    let once = is_unsafe_to_retry(&command);
    let envelope = Envelope {
        credential: call.authorization.credential.clone(),
        actor: call.actor().into(),
        source: call.source_ip().into(),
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
        other => propose_error_problem(&other),
    })?;
    if !dry_run {
        lifecycle::count_sweep_results(&answer.swept);
    }
    call.authorization.redact_other_tenants(&mut answer.result);
    let full_pools = answer.result.as_ref().err();
    let full_pools = full_pools
        .and_then(|refused| ExhaustedPoolDetails::from_rejection(server, refused, selector));
    let refused = answer.result.as_ref().err();
    let new_closed_pool = refused.and_then(|refused| find_new_closed_pool(server, refused));
    Ok(WriteResult {
        answer,
        leader,
        full_pools,
        new_closed_pool,
    })
}

/// Returns the tenant and name of the closed pool that a rejection names, or `None` if a restore closed that pool. A
/// restored pool may lack addresses that are in use, so a refusal must not advise opening it.
fn find_new_closed_pool(server: &Server, refused: &Rejection) -> Option<(Name, Name)> {
    let Rejection::PoolClosed { tenant, pool } = refused else {
        return None;
    };
    let is_new = server.replica().applied().read(|state| {
        let restore = state.restores().last().filter(|_| state.is_recovering());
        restore.is_none_or(|restore| {
            let view = state.pool(tenant, pool).map(|view| Pool::from(&view));
            view.is_ok_and(|it| it.is_closed() && !EventRestore::from(restore).has_closed(&it))
        })
    });
    is_new.then(|| (tenant.clone(), pool.clone()))
}

/// Whether a retry of the command could undo another client's later change, or take effect twice.
fn is_unsafe_to_retry(command: &Command) -> bool {
    let any = |release: &ClaimRelease| release.generation.is_none();
    #[expect(clippy::match_same_arms, reason = "each group has its own reason")]
    match command {
        Command::ClaimRelease(release) => any(release),
        Command::PoolDelete { if_revision, .. } | Command::ClassDelete { if_revision, .. } => {
            if_revision.is_none()
        }
        Command::ClassEdit(edit) => edit.if_revision.is_none(),
        Command::PoolEdit(edit) => edit.if_revision.is_none(),
        Command::PlanChange(change) => change.at_revision.is_none(),
        Command::Batch { operations, .. } => operations.iter().any(|operation| match operation {
            Operation::ReleaseClaim(release) => any(release),
            Operation::CreateClaim(_) => false,
        }),
        // A retry would overwrite a later edit, or delete a later object of the same name.
        Command::AliasDelete { .. }
        | Command::ClaimEdit(_)
        | Command::CredentialDelete { .. }
        | Command::SettingsEdit(_)
        | Command::TenantEdit(_)
        | Command::TenantDelete { .. } => true,
        // A retry would bring back access that was revoked in between.
        Command::CredentialCreate(_) | Command::AccessRecover { .. } => true,
        // A retry would open pools that were created closed in between.
        Command::PoolOpen { .. } | Command::RecoveryEnd => true,
        // A retry would advance the clock again.
        Command::ClockAdvance { .. } => true,
        // The name identifies the request, so a retry finds the object that the first attempt created.
        Command::TenantCreate(_)
        | Command::PoolCreate(_)
        | Command::PoolRecover(_)
        | Command::ClassCreate(_)
        | Command::ClaimCreate(_) => false,
        // A generation, revision or epoch keeps a retry from affecting anything newer.
        Command::AllocationReclaim(_)
        | Command::ClaimGrow(_)
        | Command::ClaimHandover(_)
        | Command::ClaimMove(_)
        | Command::ClaimRename(_)
        | Command::IfRevision { .. }
        | Command::OwnerRelease(_)
        | Command::OwnersReconcile(_)
        | Command::PoolCascade(_)
        | Command::SliceWrite(_) => false,
        // A holder or a host repeats a statement about itself.
        Command::ClaimConfirm(_) | Command::ClaimRenew(_) | Command::RecoveryReport(_) => false,
        // A repeat changes nothing, or only does what is due anyway.
        Command::AccessBegin { .. }
        | Command::ActivateVersion { .. }
        | Command::CredentialsUsed { .. }
        | Command::Expire { .. }
        | Command::Form { .. }
        | Command::MemoryBudget { .. }
        | Command::Tick
        | Command::TimeCorrect => false,
    }
}

fn propose_error_problem(error: &ProposeError) -> Problem {
    match error {
        ProposeError::TooBusy => Problem::too_busy(),
        ProposeError::NoLeader => Problem::no_leader(),
        ProposeError::OutcomeUnknown => Problem::outcome_unknown(),
        ProposeError::TooLarge { limit, .. } => Problem::too_large(*limit),
        ProposeError::Stopping => Problem::stopping(),
        ProposeError::NotActive { needed, active }
            if *needed <= allocator::rules::OLDEST_SERVED =>
        {
            Problem::version_refused(format!(
                "This needs state version {needed}, but version {active} is active. The leader activates that version once every member is running and upgraded."
            ))
        }
        ProposeError::NotActive { needed, active } => Problem::version_refused(format!(
            "This needs state version {needed}, but version {active} is active. Run `ipamctl cluster upgrade`."
        )),
    }
}

#[cfg(test)]
mod tests {
    use api::requests::SettingsPatch;
    use ipam_types::access::CredentialKind;

    use super::*;

    #[test]
    fn write_is_retryable_only_if_a_repeat_cannot_undo_a_later_change() {
        let name = || Name::new("a").unwrap();
        let (tenant, pool, kind) = (name(), name(), CredentialKind::Token);
        let release = |generation| {
            Command::ClaimRelease(ClaimRelease {
                tenant: name(),
                name: name(),
                generation,
            })
        };
        let settings = SettingsPatch::parse(br#"{"eventsMaxCount":5000}"#).unwrap();
        for (command, is_unsafe) in [
            (settings, true),
            (Command::CredentialDelete { kind, name: name() }, true),
            (Command::PoolOpen { tenant, pool }, true),
            (Command::RecoveryEnd, true),
            (Command::ClockAdvance { ms: 1 }, true),
            (release(None), true),
            (release(Some(7)), false),
            (release(None).if_revision(Some(7)), false),
            (Command::TimeCorrect, false),
        ] {
            assert_eq!(is_unsafe_to_retry(&command), is_unsafe, "{command:?}");
        }
    }
}
