//! HTTP handlers for cluster administration: status, membership changes, upgrades and the state digest.

use api::problem::{Problem, Viewer};
use api::requests::query::{self, Mutation, Reading};
use api::requests::{ClockAdvance, MemberAdd, path};
use api::scalar::{Hex128, Time};
use api::views::{BackupStatus, Cluster, Digest, Member, MemberRole, Rebuild};
use axum::response::Response;
use hyper::StatusCode;
use ipam_types::answer::FieldProblem;
use raft_store::DigestAnswer;

use crate::http::answer::{self, HandlerResult, RevisionHeaders};
use crate::http::call::ApiRequest;
use crate::http::read::wait_until_fresh;
use crate::http::server::Server;
use crate::http::write::propose_command;
use crate::replica::{
    self, ClusterStatus, MemberChange, MemberError, MemberStatus, NOT_PEER_PORT, Rebuilding,
    UpgradeError,
};

pub(super) async fn cluster_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let reading = Reading::parse(call.query())?;
    let granted = wait_until_fresh(server, &call, reading).await?;
    let status = server.replica().status();
    Ok(cluster_response(server, &status, granted.staleness_ms))
}

pub(super) async fn digest_show(server: &Server, call: ApiRequest) -> HandlerResult {
    let query::Digest { reading, revision } = query::Digest::parse(call.query())?;
    let granted = wait_until_fresh(server, &call, reading).await?;
    let deadline = server.limits().request_deadline;
    let Ok(found) = tokio::time::timeout(deadline, state_digest_at(server, revision)).await else {
        let reached = server.replica().applied().at().revision;
        return Err(Problem::min_revision_not_reached(revision.unwrap_or(0), reached).into());
    };
    let stamp = RevisionHeaders {
        staleness_ms: granted.staleness_ms,
        ..server.revision_headers()
    };
    Ok(answer::json_response(StatusCode::OK, &found?, stamp))
}

/// Returns the state's digest at `revision`, or the current digest for `None`. Waits until the revision is reached,
/// which may be never, so the caller must set a timeout.
async fn state_digest_at(server: &Server, revision: Option<u64>) -> Result<Digest, Problem> {
    let applied = server.replica().applied();
    let mut changes = applied.watch();
    loop {
        match applied.digest_at(revision) {
            DigestAnswer::At(mark) => {
                return Ok(Digest {
                    revision: mark.revision,
                    index: mark.index,
                    digest: Hex128(mark.digest),
                });
            }
            DigestAnswer::Gone { oldest } => {
                return Err(Problem::compacted(revision.unwrap_or(0), oldest));
            }
            DigestAnswer::NotYet => {}
        }
        if changes.changed().await.is_err() {
            return Err(Problem::stopping());
        }
    }
}

pub(super) async fn member_add(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let id = path::member_id(call.path_parameter("id"))?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    let MemberAdd { address, http_url } = MemberAdd::parse(&body)?;
    let change = MemberChange::Add {
        id,
        peer_address: address,
        http_url,
    };
    let status = apply_member_change(server, change, dry_run).await?;
    let stamp = server.revision_headers();
    let document = Cluster {
        note: advice_after_adding_second_member(&status.members),
        ..cluster_document(server, &status, stamp.revision)
    };
    Ok(answer::json_response(StatusCode::OK, &document, stamp))
}

/// Applies a membership change, and returns the cluster's status after it. A dry run returns the current status with
/// the members that would result.
async fn apply_member_change(
    server: &Server,
    change: MemberChange,
    dry_run: bool,
) -> Result<ClusterStatus, Problem> {
    let (replica, deadline) = (server.replica(), server.limits().request_deadline);
    let done = if dry_run {
        replica.member_dry_run(change, deadline).await
    } else {
        let done = replica.member_change(change, deadline).await;
        done.map(|()| replica.status())
    };
    done.map_err(|error| member_error_problem(server, &error))
}

/// Returns advice for the operator if the cluster has just grown to two members: list both when starting a node. A node
/// that lists only itself would form a new cluster if it lost its data directory.
fn advice_after_adding_second_member(members: &[MemberStatus]) -> Option<String> {
    let [first, second] = members else {
        return None;
    };
    Some(format!(
        "List all members the next time you start each node, such as --cluster {}={},{}={} (or --replicas 2 with --cluster-dns). A node that lists only itself and loses its data directory would form a new cluster on its own.",
        first.id, first.peer_address, second.id, second.peer_address
    ))
}

pub(super) async fn member_promote(server: &Server, call: ApiRequest) -> HandlerResult {
    let id = path::member_id(call.path_parameter("id"))?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let status = apply_member_change(server, MemberChange::Promote { id }, dry_run).await?;
    Ok(cluster_response(server, &status, None))
}

pub(super) async fn member_remove(server: &Server, call: ApiRequest) -> HandlerResult {
    let id = path::member_id(call.path_parameter("id"))?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let status = apply_member_change(server, MemberChange::remove(id), dry_run).await?;
    Ok(cluster_response(server, &status, None))
}

/// Transfers leadership to a member.
pub(super) async fn member_lead(server: &Server, call: ApiRequest) -> HandlerResult {
    let id = path::member_id(call.path_parameter("id"))?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let (replica, deadline) = (server.replica(), server.limits().request_deadline);
    let led = replica.lead(id, dry_run, deadline).await;
    led.map_err(|error| member_error_problem(server, &error))?;
    Ok(cluster_response(server, &replica.status(), None))
}

/// Starts rebuilding a member's state, or reports the progress.
pub(super) async fn member_rebuild(server: &Server, call: ApiRequest) -> HandlerResult {
    let id = path::member_id(call.path_parameter("id"))?;
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let (replica, deadline) = (server.replica(), server.limits().request_deadline);
    let far = replica.start_or_poll_rebuild(id, dry_run, deadline).await;
    let done = match far.map_err(|error| member_error_problem(server, &error))? {
        Rebuilding::UnderWay => false,
        Rebuilding::Done => true,
        Rebuilding::Failed(reason) => {
            let detail = format!("The state of node {id} was not rebuilt: {reason}.");
            return Err(Problem::membership_refused(detail).into());
        }
    };
    let document = Rebuild { id, done };
    Ok(answer::json_response(
        StatusCode::OK,
        &document,
        server.revision_headers(),
    ))
}

pub(super) async fn cluster_upgrade(server: &Server, call: ApiRequest) -> HandlerResult {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let (replica, deadline) = (server.replica(), server.limits().request_deadline);
    let upgraded = replica.upgrade(dry_run, deadline).await;
    upgraded.map_err(|error| match error {
        UpgradeError::NoLeader => Problem::no_leader(),
        UpgradeError::OutcomeUnknown => Problem::outcome_unknown(),
        UpgradeError::Stopping => Problem::stopping(),
        UpgradeError::NotKnown { .. } | UpgradeError::NotReachable { .. } => {
            Problem::version_refused(error_as_sentence(&error))
        }
    })?;
    Ok(cluster_response(server, &replica.status(), None))
}

/// Builds the response that shows the cluster's status as this node sees it.
fn cluster_response(
    server: &Server,
    status: &ClusterStatus,
    staleness_ms: Option<u64>,
) -> Response {
    let stamp = RevisionHeaders {
        staleness_ms,
        ..server.revision_headers()
    };
    answer::json_response(
        StatusCode::OK,
        &cluster_document(server, status, stamp.revision),
        stamp,
    )
}

/// Advances the replicated clock, if `--test-clock` is set.
pub(super) async fn clock_advance(server: &Server, mut call: ApiRequest) -> HandlerResult {
    let Mutation { dry_run } = Mutation::parse(call.query())?;
    let body = call.read_json_body(server.limits()).await?;
    if !server.limits().test_clock {
        return Err(Problem::test_clock_off().into());
    }
    let command = ClockAdvance::parse(&body)?;
    propose_command(server, &call, command, dry_run)
        .await?
        .to_response(Viewer::Admin)
}

fn cluster_document(server: &Server, status: &ClusterStatus, revision: u64) -> Cluster {
    let (advanced_ms, version, activated) = server.replica().applied().read(|state| {
        let clock = state.clock();
        (clock.advanced_ms(), state.version(), state.activated())
    });
    Cluster {
        cluster_id: status.cluster_id.map(Hex128),
        node: status.node_id,
        leader: status.leader,
        term: status.term,
        last_log_index: status.last_log_index,
        applied_index: status.applied_index,
        revision,
        state_version: Some(version),
        state_version_revision: activated.map(|since| since.revision),
        state_version_at: activated.map(|since| Time(since.at_ms)),
        clock_advanced_ms: Some(advanced_ms).filter(|ms| *ms > 0),
        test_clock: server.limits().test_clock,
        members: status.members.iter().map(member_document).collect(),
        backup: Some(backup_status(server)),
        note: None,
    }
}

fn backup_status(server: &Server) -> BackupStatus {
    let backups = server.replica().backups();
    let times = backups.times();
    let [full, mark] = [times.full_ms, times.mark_ms].map(|ms| (ms > 0).then_some(Time(ms)));
    let age_ms = |time: Time| backups.now_ms().saturating_sub(time.0);
    BackupStatus {
        last_full_at: full,
        last_full_age_ms: full.map(age_ms),
        complete_until: mark,
        follower_lag_ms: mark.map(age_ms),
    }
}

fn member_document(status: &MemberStatus) -> Member {
    Member {
        id: status.id,
        role: match status.role {
            replica::MemberRole::Voter => MemberRole::Voter,
            replica::MemberRole::Learner => MemberRole::Learner,
        },
        address: status.peer_address.clone(),
        http_url: Some(status.http_url.clone()).filter(|url| !url.is_empty()),
        matched_index: status.matched_index,
        last_contact_ms: status.last_contact_ms,
        knows_state_version: status.knows_version,
        version: status.version.clone(),
        connection_error: status.connection_error.clone(),
    }
}

fn member_error_problem(server: &Server, error: &MemberError) -> Problem {
    match error {
        MemberError::NoLeader => Problem::no_leader(),
        MemberError::OutcomeUnknown => Problem::outcome_unknown(),
        MemberError::Stopping => Problem::stopping(),
        MemberError::Unknown { id } => Problem::member_not_found(*id),
        MemberError::AlreadyMember { id } => {
            let members = server.replica().status().members;
            let address = members
                .iter()
                .find(|member| member.id == *id)
                .map(|member| member.peer_address.as_str());
            Problem::member_exists(*id, address.unwrap_or("another address"))
        }
        // Clients wait and retry after `membership_refused`, but no wait corrects a wrong port.
        MemberError::NotReachable { reason, .. } if reason == NOT_PEER_PORT => {
            Problem::invalid_fields(&[FieldProblem {
                field: "address".to_owned(),
                problem: reason.clone(),
                allowed: "the node's host with the port of its --peer-listen".to_owned(),
            }])
        }
        MemberError::NotReachable { .. }
        | MemberError::NotCaughtUp { .. }
        | MemberError::WouldLoseQuorum { .. }
        | MemberError::CannotLead { .. }
        | MemberError::InProgress => Problem::membership_refused(error_as_sentence(error)),
    }
}

/// The error's text with a capital and a full stop.
fn error_as_sentence(error: &impl std::error::Error) -> String {
    let text = error.to_string();
    let mut characters = text.chars();
    let first = characters.next().map(|first| first.to_ascii_uppercase());
    first.into_iter().chain(characters).chain(['.']).collect()
}
