//! The verbs update and patch, with server-side apply.

use api::kube::saved::Saved;
use api::kube::{Status, managed_fields, patch, schema};
use axum::response::Response;
use hyper::StatusCode;
use serde_json::Value;

use super::create::create_object;
use super::legacy_keys::keep_legacy_keys;
use super::message::{
    JSON_MEDIA_TYPE, require_media_type, validate_object, written_object_response,
};
use super::propose::{
    WRITE_ATTEMPTS_MAX, is_revision_conflict, propose_and_log_outcome, read_latest_object,
    require_preconditions,
};
use super::slice::try_update_slice;
use super::vlan::{applied_manifest, keep_vlan_fields, reconcile_vlan_label};
use crate::kube::commands;
use crate::kube::request::KubeRequest;
use crate::kube::resource::KubeObjectRecord;

const APPLY_PATCH_MEDIA_TYPE: &str = "application/apply-patch+yaml";
const MERGE_PATCH_MEDIA_TYPE: &str = "application/merge-patch+json";
const STRATEGIC_PATCH_MEDIA_TYPE: &str = "application/strategic-merge-patch+json";
const JSON_PATCH_MEDIA_TYPE: &str = "application/json-patch+json";

pub(in crate::kube) async fn handle_update(
    request: &KubeRequest<'_>,
    body: &[u8],
) -> Result<Response, Status> {
    require_media_type(request, &[JSON_MEDIA_TYPE])?;
    let object = schema::decode(body)?;
    modify_object(request, None, &|current| {
        current.clone_from(&object);
        Ok(())
    })
    .await
}

pub(in crate::kube) async fn handle_patch(
    request: &KubeRequest<'_>,
    body: &[u8],
) -> Result<Response, Status> {
    let media_type = require_media_type(
        request,
        &[
            MERGE_PATCH_MEDIA_TYPE,
            JSON_PATCH_MEDIA_TYPE,
            STRATEGIC_PATCH_MEDIA_TYPE,
            APPLY_PATCH_MEDIA_TYPE,
        ],
    )?;
    let patch = schema::decode(body)?;
    match media_type {
        APPLY_PATCH_MEDIA_TYPE => server_side_apply(request, patch).await,
        JSON_PATCH_MEDIA_TYPE => {
            modify_object(request, Some(&patch), &|object| patch::json(object, &patch)).await
        }
        STRATEGIC_PATCH_MEDIA_TYPE => {
            modify_object(request, Some(&patch), &|object| {
                patch::strategic_merge(object, &patch)
            })
            .await
        }
        _ => {
            modify_object(request, Some(&patch), &|object| {
                patch::merge(object, &patch);
                Ok(())
            })
            .await
        }
    }
}

/// Server-side apply, which creates the object if it does not exist.
async fn server_side_apply(
    request: &KubeRequest<'_>,
    mut configuration: Value,
) -> Result<Response, Status> {
    let subject = request.error_subject(&request.target.name);
    let manager = request.query.manager()?;
    let manager =
        manager.ok_or_else(|| Status::bad_request("an apply needs the parameter fieldManager"))?;
    let force = request.query.flag("force")? == Some(true);
    let saved = Saved::of(&configuration);
    let mut warnings = validate_object(request, &mut configuration)?;
    let applied =
        |current: &Value| managed_fields::apply(subject, current, &configuration, manager, force);
    for attempt in 0..WRITE_ATTEMPTS_MAX {
        if let Some((record, current)) = read_latest_object(request, attempt).await? {
            let mut updated = applied(&current)?;
            let kept = reconcile_vlan_label(subject, &current, &mut updated, &configuration)?;
            if let Some(record) = try_update_object(request, &record, &current, &updated).await? {
                warnings.extend(kept);
                return Ok(written_object_response(
                    request,
                    StatusCode::OK,
                    &configuration,
                    &record,
                    warnings,
                ));
            }
        } else if configuration["metadata"]["uid"].is_string() {
            return Err(subject.conflict("metadata.uid is set, but the object does not exist"));
        } else {
            match create_object(request, &applied(&Value::Null)?, saved.as_ref()).await {
                Err(status) if status.reason == "AlreadyExists" => {}
                created => {
                    return Ok(written_object_response(
                        request,
                        StatusCode::CREATED,
                        &configuration,
                        &created?,
                        warnings,
                    ));
                }
            }
        }
    }
    Err(subject.modified())
}

/// Edits an existing object with `change`, which applies `patch` or else replaces the object.
async fn modify_object(
    request: &KubeRequest<'_>,
    patch: Option<&Value>,
    change: &(dyn Fn(&mut Value) -> Result<(), Status> + Sync),
) -> Result<Response, Status> {
    let subject = request.error_subject(&request.target.name);
    let manager = request.query.manager()?.unwrap_or("unknown");
    for attempt in 0..WRITE_ATTEMPTS_MAX {
        let (record, current) = read_latest_object(request, attempt)
            .await?
            .ok_or_else(|| subject.not_found())?;
        let mut updated = current.clone();
        change(&mut updated)?;
        let mut warnings = validate_object(request, &mut updated)?;
        warnings.extend(keep_legacy_keys(&record, &current, &mut updated, patch));
        warnings.extend(keep_vlan_fields(&current, &mut updated, patch));
        let manifest = applied_manifest(&current, &updated);
        warnings.extend(reconcile_vlan_label(
            subject,
            &current,
            &mut updated,
            &manifest,
        )?);
        managed_fields::record_update(subject.kind, &current, &mut updated, manager);
        if let Some(record) = try_update_object(request, &record, &current, &updated).await? {
            return Ok(written_object_response(
                request,
                StatusCode::OK,
                &updated,
                &record,
                warnings,
            ));
        }
    }
    Err(subject.modified())
}

/// Proposes an object's edit, and returns the new record. Returns `None` if the record has changed since it was read.
async fn try_update_object(
    request: &KubeRequest<'_>,
    record: &KubeObjectRecord,
    current: &Value,
    updated: &Value,
) -> Result<Option<KubeObjectRecord>, Status> {
    let subject = request.error_subject(&request.target.name);
    require_preconditions(request, record, current, &updated["metadata"])?;
    if let KubeObjectRecord::SliceConfig(pool, _) = record {
        return try_update_slice(request, subject, pool, current, updated).await;
    }
    let (command, paths) =
        commands::build_update_command(request.target.resource, subject, record, current, updated)?;
    match propose_and_log_outcome(request, command, request.query.is_dry_run()?).await {
        Ok(outcome) => Ok(KubeObjectRecord::from_outcome(outcome)),
        Err(problem) if is_revision_conflict(&problem) => Ok(None),
        Err(problem) => Err(subject.refused(problem, &paths)),
    }
}
