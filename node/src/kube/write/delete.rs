//! The verbs delete and deletecollection.

use api::kube::Status;
use api::kube::options::{Deletion, ReleasedBlocks};
use api::kube::translate::Paths;
use api::problem::Code;
use api::requests::query::Consistency;
use axum::response::Response;
use futures::future::join_all;
use hyper::StatusCode;
use ipam_types::answer::Outcome;
use serde_json::{Value, json};

use super::message::kube_object_name;
use super::propose::{
    WRITE_ATTEMPTS_MAX, is_revision_conflict, propose_and_log_outcome, read_latest_object,
    require_preconditions,
};
use super::slice::build_slice_deletion;
use crate::kube::commands;
use crate::kube::list::{self, ObjectListCursor};
use crate::kube::request::{self, KubeRequest};
use crate::kube::resource::KubeObjectRecord;

pub(in crate::kube) async fn handle_delete(
    request: &KubeRequest<'_>,
    body: &[u8],
) -> Result<Response, Status> {
    let deletion = request.query.deletion(body)?;
    let subject = request.error_subject(&request.target.name);
    for attempt in 0..WRITE_ATTEMPTS_MAX {
        let (record, object) = read_latest_object(request, attempt)
            .await?
            .ok_or_else(|| subject.not_found())?;
        if try_delete_object(request, &record, &object, &deletion).await? {
            return Ok(request::json_value_response(
                StatusCode::OK,
                &subject.deleted(&object["metadata"]["uid"]),
            ));
        }
    }
    Err(subject.modified())
}

/// Deletes all selected objects that can be deleted, and reports the first that cannot.
pub(in crate::kube) async fn handle_delete_collection(
    request: &KubeRequest<'_>,
    body: &[u8],
) -> Result<Response, Status> {
    let deletion = request.query.deletion(body)?;
    let mut selection = request.selection()?;
    selection.with_aliases = false;
    selection.released_blocks = ReleasedBlocks::FreedWithNamespace;
    let origin = list::wait_until_fresh(request, Consistency::Linearizable).await?;
    let mut cursor = ObjectListCursor::new(request, selection, Some(origin));
    let mut refusal = None;
    while !cursor.is_done() {
        let objects = cursor.next_objects(request.server.replica().applied(), usize::MAX);
        let deleting = objects
            .iter()
            .map(|(record, object)| try_delete_object(request, record, object, &deletion));
        for (result, (_, object)) in join_all(deleting).await.into_iter().zip(&objects) {
            match result {
                Ok(true) | Err(Status { code: 404, .. }) => {}
                Ok(false) => {
                    refusal = refusal.or_else(|| {
                        Some(request.error_subject(kube_object_name(object)).modified())
                    });
                }
                Err(status) if status.code >= 500 => return Err(status),
                Err(status) => refusal = refusal.or(Some(status)),
            }
        }
        tokio::task::yield_now().await;
    }
    let success =
        json!({ "apiVersion": "v1", "kind": "Status", "metadata": {}, "status": "Success" });
    refusal.map_or_else(
        || Ok(request::json_value_response(StatusCode::OK, &success)),
        Err,
    )
}

/// Proposes an object's deletion. Returns `false` if the record has changed since it was read.
async fn try_delete_object(
    request: &KubeRequest<'_>,
    record: &KubeObjectRecord,
    object: &Value,
    deletion: &Deletion,
) -> Result<bool, Status> {
    let subject = request.error_subject(kube_object_name(object));
    require_preconditions(request, record, object, &deletion.preconditions)?;
    let command = request
        .server
        .replica()
        .applied()
        .read(|state| match record {
            KubeObjectRecord::SliceConfig(pool, _) => build_slice_deletion(state, subject, pool),
            _ => commands::build_delete_command(subject, record, state),
        })?;
    match propose_and_log_outcome(request, command, deletion.is_dry_run).await {
        Ok(Outcome::ClaimAlreadyReleased(_)) => Err(subject.not_found()),
        Ok(_) => Ok(true),
        // `address_taken` also means that the record has changed: the claim has got its retained block back.
        Err(problem)
            if is_revision_conflict(&problem)
                || problem.known_code() == Some(Code::AddressTaken) =>
        {
            Ok(false)
        }
        Err(problem) => Err(subject.refused(problem, &Paths::default())),
    }
}
