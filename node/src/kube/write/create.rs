//! The verb create, and the checks of a claim's name against retained blocks and other namespaces.

use api::kube::metadata::{self, ClaimIdentity};
use api::kube::saved::Saved;
use api::kube::{Status, Subject, ip_allocation, schema};
use api::problem::Code;
use axum::response::Response;
use hyper::{Method, StatusCode};
use ipam_types::answer::Outcome;
use ipam_types::command::{ClaimSpec, Command, Manager};
use ipam_types::manager_keys;
use ipam_types::view::ClaimView;
use serde_json::Value;

use super::message::{
    JSON_MEDIA_TYPE, kube_object_name, require_media_type, validate_object, written_object_response,
};
use super::propose::propose_and_log_outcome;
use super::slice::create_slice;
use crate::kube::commands;
use crate::kube::request::KubeRequest;
use crate::kube::resource::{KubeObjectRecord, ResourceKind};

/// The letters of a generated name: as in Kubernetes, without vowels and without digits that look like them.
const GENERATED_NAME_ALPHABET: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";

pub(in crate::kube) async fn handle_create(
    request: &KubeRequest<'_>,
    body: &[u8],
) -> Result<Response, Status> {
    require_media_type(request, &[JSON_MEDIA_TYPE])?;
    let mut object = schema::decode(body)?;
    let saved = Saved::of(&object);
    let warnings = validate_object(request, &mut object)?;
    let metadata = &mut object["metadata"];
    metadata["managedFields"] = Value::Null;
    if let (None | Some(""), Some(prefix)) =
        (metadata["name"].as_str(), metadata["generateName"].as_str())
    {
        let random = request.server.random_u128().to_le_bytes();
        let letters = random.iter().take(5).map(|byte| {
            char::from(GENERATED_NAME_ALPHABET[usize::from(*byte) % GENERATED_NAME_ALPHABET.len()])
        });
        metadata["name"] = prefix.chars().chain(letters).collect::<String>().into();
    }
    let record = create_object(request, &object, saved.as_ref()).await?;
    Ok(written_object_response(
        request,
        StatusCode::CREATED,
        &object,
        &record,
        warnings,
    ))
}

pub(super) async fn create_object(
    request: &KubeRequest<'_>,
    object: &Value,
    saved: Option<&Saved>,
) -> Result<KubeObjectRecord, Status> {
    let subject = request.error_subject(kube_object_name(object));
    if !metadata::is_object_name(subject.name) {
        let allowed = "a name of at most 253 characters of a-z 0-9 - . that begins and ends with a letter or digit, or generateName";
        let subject = request.error_subject(subject.name.get(..253).unwrap_or(subject.name));
        return Err(subject.invalid_field("metadata.name", "is missing or not valid", allowed));
    }
    if request.target.resource == ResourceKind::SliceConfigs {
        return create_slice(request, subject, object).await;
    }
    let (mut command, paths) = commands::build_create_command(
        request.target.resource,
        subject,
        &request.tenant,
        object,
        saved,
    )?;
    let (mut claim, mut is_of_class) = (None, false);
    if let Command::ClaimCreate(spec) = &mut command {
        require_retained_block_reuse(request, subject, spec).await?;
        claim = Some(spec.name.clone());
        is_of_class = spec.class().is_some();
    } else if let Command::PoolCreate(spec) = &mut command {
        // Unlike an `IPClaim`, an `IPPool` has no label or annotation that declares Kubernetes as its manager.
        spec.manager = manager_keys::pool_manager(spec)
            .is_none()
            .then_some(Manager::Kubernetes);
    }
    let outcome = propose_and_log_outcome(request, command, request.query.is_dry_run()?).await;
    let outcome = outcome.map_err(|problem| match problem.known_code() {
        Some(Code::BlockRetained) => {
            retained_block_conflict_error(request, subject, &problem.detail)
        }
        _ => subject.creation_refused(problem, &paths, request.tenant.as_str()),
    });
    let result = outcome.and_then(|outcome| {
        KubeObjectRecord::from_outcome(outcome).ok_or_else(|| subject.already_exists())
    });
    if let (Err(Status { code: 409, .. }), Some(name)) = (&result, claim)
        && let Ok(other) = request
            .server
            .replica()
            .applied()
            .read(|state| state.claim(&request.tenant, &name))
    {
        require_same_namespace(request, subject, &other)?;
    }
    result.map_err(|status| match status.reason {
        // Server-side apply distinguishes this reason from a conflict, and edits the claim instead.
        "AlreadyExists" if is_of_class && request.call.parts.method == Method::POST => {
            subject.class_claim_exists()
        }
        _ => status,
    })
}

/// Returns the 409 for a new claim that differs from the earlier claim of its name, whose block is still retained.
fn retained_block_conflict_error(
    request: &KubeRequest<'_>,
    subject: Subject<'_>,
    detail: &str,
) -> Status {
    let namespace = request.target.namespace.as_deref().unwrap_or_default();
    let name = ip_allocation::name(namespace, subject.name);
    let message = format!("{detail} To reclaim it, delete the IPAllocation {name}.");
    subject
        .status(409, message)
        .with_cause("AllocationRetained", &name, None)
}

/// Refuses a new claim that would not get back the block that is retained under its name, because both `IPAllocation`s
/// would have the same name. May set the claim's owner so that the block returns.
async fn require_retained_block_reuse(
    request: &KubeRequest<'_>,
    subject: Subject<'_>,
    spec: &mut ClaimSpec,
) -> Result<(), Status> {
    let applied = request.server.replica().applied();
    let Some(retained) = applied.read(|state| state.released_claim(&spec.tenant, &spec.name))
    else {
        return Ok(());
    };
    require_same_namespace(request, subject, &retained)?;
    // Try the retained block's owner in a dry run, and adopt it if the block returns. `ipamctl apply` makes
    // `spec.ownerRef` the owner, and a block returns only to its owner.
    if retained.spec.owner.is_some() && ClaimIdentity::of(&retained.spec).is_managed {
        let mut owned = spec.clone();
        owned.owner.clone_from(&retained.spec.owner);
        let tried =
            propose_and_log_outcome(request, Command::ClaimCreate(Box::new(owned.clone())), true)
                .await;
        if matches!(tried, Ok(Outcome::ClaimCreated(view)) if view.block == retained.block) {
            *spec = owned;
            return Ok(());
        }
    }
    // A block in its grace period does not hinder the new claim, because it is freed automatically.
    if retained.reclaim_at_ms.is_some() {
        return Ok(());
    }
    match propose_and_log_outcome(request, Command::ClaimCreate(Box::new(spec.clone())), true).await
    {
        Ok(Outcome::ClaimCreated(view)) if !view.returned => {
            let name = ip_allocation::name(ClaimIdentity::of(spec).namespace, subject.name);
            let message = format!(
                "the IPAllocation {name} retains {} for an earlier claim of this name. Repeat that claim's spec to get the block back, or delete the IPAllocation.",
                retained.block
            );
            Err(subject
                .status(409, message)
                .with_cause("AllocationRetained", &name, None))
        }
        // Ignore a refusal of the dry run, because the real creation will report it.
        Ok(_) | Err(_) => Ok(()),
    }
}

/// Refuses the request if the claim `other` belongs to another namespace. Names can collide: `web` in the namespace
/// `frontend` and `frontend.web` in `default` have the same name in ipamd.
fn require_same_namespace(
    request: &KubeRequest<'_>,
    subject: Subject<'_>,
    other: &ClaimView,
) -> Result<(), Status> {
    if request.target.namespace.as_deref() == Some(ClaimIdentity::of(&other.spec).namespace) {
        return Ok(());
    }
    let name = &other.spec.name;
    Err(subject.conflict(&format!(
        "its name in ipamd, {name}, is taken by a claim outside this namespace; use another name"
    )))
}
