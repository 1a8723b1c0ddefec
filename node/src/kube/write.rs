//! The verbs that change objects: create, update, patch (with server-side apply) and delete.
//!
//! An edit or a deletion reads the object, and sends a command that applies only to that revision of it. If another write came
//! first, it starts over, unless the client stated a `resourceVersion`.

use allocator::answer::Outcome;
use allocator::command::{ClaimSpec, Command};
use allocator::view::ClaimView;
use api::fields::LONG_ANNOTATION_BYTES_MAX;
use api::kube::metadata::{self, ClaimIdentity};
use api::kube::options::{self, Deletion};
use api::kube::translate::Paths;
use api::kube::{Status, Subject, ip_allocation, managed_fields, patch, schema};
use api::problem::{Code, Problem, Viewer};
use api::requests::query::Consistency;
use axum::response::Response;
use futures::future::join_all;
use hyper::header::{HeaderValue, WARNING};
use hyper::{Method, StatusCode};
use serde_json::{Value, json};

use super::commands;
use super::list::{self, Cursor};
use super::request::{self, Request};
use super::resource::Record;
use crate::http::observe::{count_refused, observe, pool_of};
use crate::logging::events;

/// How often a write starts over. In each round, one of the competing writes succeeds.
const ATTEMPTS_MAX: usize = 32;
/// The letters of a generated name: as in Kubernetes, without vowels and without digits that look like them.
const LETTERS: &[u8] = b"bcdfghjklmnpqrstvwxz2456789";

const JSON: &str = "application/json";
const APPLY: &str = "application/apply-patch+yaml";
const MERGE_PATCH: &str = "application/merge-patch+json";
const STRATEGIC_PATCH: &str = "application/strategic-merge-patch+json";
const JSON_PATCH: &str = "application/json-patch+json";

pub(super) async fn create(request: &Request<'_>, body: &[u8]) -> Result<Response, Status> {
    media_type(request, &[JSON])?;
    let mut object = schema::decode(body)?;
    let warnings = checked(request, &mut object)?;
    let metadata = &mut object["metadata"];
    metadata["managedFields"] = Value::Null;
    if let (None | Some(""), Some(prefix)) =
        (metadata["name"].as_str(), metadata["generateName"].as_str())
    {
        let random = request.server.random().to_le_bytes();
        let letters = random
            .iter()
            .take(5)
            .map(|byte| char::from(LETTERS[usize::from(*byte) % LETTERS.len()]));
        metadata["name"] = prefix.chars().chain(letters).collect::<String>().into();
    }
    let record = created(request, &object).await?;
    Ok(respond(
        request,
        StatusCode::CREATED,
        &object,
        &record,
        warnings,
    ))
}

pub(super) async fn update(request: &Request<'_>, body: &[u8]) -> Result<Response, Status> {
    media_type(request, &[JSON])?;
    let object = schema::decode(body)?;
    modify(request, &|current| {
        current.clone_from(&object);
        Ok(())
    })
    .await
}

pub(super) async fn patch(request: &Request<'_>, body: &[u8]) -> Result<Response, Status> {
    let media_type = media_type(request, &[MERGE_PATCH, JSON_PATCH, STRATEGIC_PATCH, APPLY])?;
    let patch = schema::decode(body)?;
    match media_type {
        APPLY => apply(request, patch).await,
        JSON_PATCH => modify(request, &|object| patch::json(object, &patch)).await,
        STRATEGIC_PATCH => modify(request, &|object| patch::strategic_merge(object, &patch)).await,
        _ => {
            modify(request, &|object| {
                patch::merge(object, &patch);
                Ok(())
            })
            .await
        }
    }
}

pub(super) async fn delete(request: &Request<'_>, body: &[u8]) -> Result<Response, Status> {
    let deletion = request.query.deletion(body)?;
    let subject = request.subject(&request.target.name);
    for _ in 0..ATTEMPTS_MAX {
        let (record, object) = latest(request).await?.ok_or_else(|| subject.not_found())?;
        if deleted(request, &record, &object, &deletion).await? {
            return Ok(request::document(
                StatusCode::OK,
                &subject.deleted(&object["metadata"]["uid"]),
            ));
        }
    }
    Err(subject.modified())
}

/// Deletes all selected objects that can be deleted, and reports the first that cannot.
pub(super) async fn delete_collection(
    request: &Request<'_>,
    body: &[u8],
) -> Result<Response, Status> {
    let deletion = request.query.deletion(body)?;
    let selection = request.query.selection(
        request.target.resource.kind(),
        request.target.namespace.as_deref(),
    )?;
    let origin = list::fresh(request, Consistency::Linearizable).await?;
    let mut cursor = Cursor::new(request, selection, Some(origin));
    let mut refusal = None;
    while !cursor.is_done() {
        let objects = cursor.step(request.server.replica().applied(), usize::MAX);
        let deleting = objects
            .iter()
            .map(|(record, object)| deleted(request, record, object, &deletion));
        for (result, (_, object)) in join_all(deleting).await.into_iter().zip(&objects) {
            match result {
                Ok(true) | Err(Status { code: 404, .. }) => {}
                Ok(false) => {
                    refusal = refusal.or_else(|| Some(request.subject(name_of(object)).modified()));
                }
                Err(status) if status.code >= 500 => return Err(status),
                Err(status) => refusal = refusal.or(Some(status)),
            }
        }
        tokio::task::yield_now().await;
    }
    let success =
        json!({ "apiVersion": "v1", "kind": "Status", "metadata": {}, "status": "Success" });
    refusal.map_or_else(|| Ok(request::document(StatusCode::OK, &success)), Err)
}

/// Server-side apply, which creates the object if it does not exist.
async fn apply(request: &Request<'_>, mut configuration: Value) -> Result<Response, Status> {
    let subject = request.subject(&request.target.name);
    let manager = request.query.manager()?;
    let manager =
        manager.ok_or_else(|| Status::bad_request("an apply needs the parameter fieldManager"))?;
    let force = request.query.flag("force")? == Some(true);
    let warnings = checked(request, &mut configuration)?;
    let applied =
        |current: &Value| managed_fields::apply(subject, current, &configuration, manager, force);
    for _ in 0..ATTEMPTS_MAX {
        if let Some((record, current)) = latest(request).await? {
            if let Some(record) = edited(request, &record, &current, &applied(&current)?).await? {
                return Ok(respond(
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
            match created(request, &applied(&Value::Null)?).await {
                Err(status) if status.reason == "AlreadyExists" => {}
                created => {
                    return Ok(respond(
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

/// Edits an existing object with `change`.
async fn modify(
    request: &Request<'_>,
    change: &(dyn Fn(&mut Value) -> Result<(), Status> + Sync),
) -> Result<Response, Status> {
    let subject = request.subject(&request.target.name);
    let manager = request.query.manager()?.unwrap_or("unknown");
    for _ in 0..ATTEMPTS_MAX {
        let (record, current) = latest(request).await?.ok_or_else(|| subject.not_found())?;
        let mut updated = current.clone();
        change(&mut updated)?;
        let warnings = checked(request, &mut updated)?;
        managed_fields::record_update(subject.kind, &current, &mut updated, manager);
        if let Some(record) = edited(request, &record, &current, &updated).await? {
            return Ok(respond(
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

async fn created(request: &Request<'_>, object: &Value) -> Result<Record, Status> {
    let subject = request.subject(name_of(object));
    if !metadata::is_object_name(subject.name) {
        let allowed = "a name of at most 253 characters of a-z 0-9 - . that begins and ends with a letter or digit, or generateName";
        let subject = request.subject(subject.name.get(..253).unwrap_or(subject.name));
        return Err(subject.invalid_field("metadata.name", "is missing or not valid", allowed));
    }
    let (mut command, paths) =
        commands::create(request.target.resource, subject, &request.tenant, object)?;
    let (mut claim, mut is_of_class) = (None, false);
    if let Command::ClaimCreate(spec) = &mut command {
        require_not_retained(request, subject, spec).await?;
        claim = Some(spec.name.clone());
        is_of_class = spec.class().is_some();
    }
    let outcome = send(request, command, request.query.is_dry_run()?).await;
    let outcome = outcome.map_err(|problem| match problem.known_code() {
        Some(Code::BlockRetained) => retained(request, subject, &problem.detail),
        _ => subject.creation_refused(problem, &paths, request.tenant.as_str()),
    });
    let result = outcome
        .and_then(|outcome| Record::written(outcome).ok_or_else(|| subject.already_exists()));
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
        // Server-side apply tells this reason from a conflict, and edits the claim instead.
        "AlreadyExists" if is_of_class && request.call.parts.method == Method::POST => {
            subject.class_claim_exists()
        }
        _ => status,
    })
}

/// The refusal of a claim whose name retains a block on other terms.
fn retained(request: &Request<'_>, subject: Subject<'_>, detail: &str) -> Status {
    let namespace = request.target.namespace.as_deref().unwrap_or_default();
    let name = ip_allocation::name(namespace, subject.name);
    let message = format!("{detail} To reclaim it, delete the IPAllocation {name}.");
    subject
        .status(409, message)
        .with_cause("AllocationRetained", &name, None)
}

/// A retained `IPAllocation` has the name that a new claim's would have. So the claim must get that block back.
async fn require_not_retained(
    request: &Request<'_>,
    subject: Subject<'_>,
    spec: &mut ClaimSpec,
) -> Result<(), Status> {
    let applied = request.server.replica().applied();
    let Some(retained) = applied.read(|state| state.released_claim(&spec.tenant, &spec.name))
    else {
        return Ok(());
    };
    require_same_namespace(request, subject, &retained)?;
    // `ipamctl apply` makes `spec.ownerRef` the owner, and a block returns only to its owner.
    if retained.spec.owner.is_some() && ClaimIdentity::of(&retained.spec).is_managed {
        let mut owned = spec.clone();
        owned.owner.clone_from(&retained.spec.owner);
        let tried = send(request, Command::ClaimCreate(Box::new(owned.clone())), true).await;
        if matches!(tried, Ok(Outcome::ClaimCreated(view)) if view.block == retained.block) {
            *spec = owned;
            return Ok(());
        }
    }
    // A block in a grace period goes by itself.
    if retained.reclaim_at_ms.is_some() {
        return Ok(());
    }
    match send(request, Command::ClaimCreate(Box::new(spec.clone())), true).await {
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
        // The creation itself reports any refusal.
        Ok(_) | Err(_) => Ok(()),
    }
}

/// `web` in the namespace `frontend` and `frontend.web` in `default` have the same name in ipamd.
fn require_same_namespace(
    request: &Request<'_>,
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

/// Sends an edit; `None` if the record has changed since it was read.
async fn edited(
    request: &Request<'_>,
    record: &Record,
    current: &Value,
    updated: &Value,
) -> Result<Option<Record>, Status> {
    let subject = request.subject(&request.target.name);
    require_preconditions(request, record, current, &updated["metadata"])?;
    let (command, paths) =
        commands::update(request.target.resource, subject, record, current, updated)?;
    match send(request, command, request.query.is_dry_run()?).await {
        Ok(outcome) => Ok(Record::written(outcome)),
        Err(problem) if is_outdated(&problem) => Ok(None),
        Err(problem) => Err(subject.refused(problem, &paths)),
    }
}

/// Sends a deletion; `false` if the record has changed since it was read.
async fn deleted(
    request: &Request<'_>,
    record: &Record,
    object: &Value,
    deletion: &Deletion,
) -> Result<bool, Status> {
    let subject = request.subject(name_of(object));
    require_preconditions(request, record, object, &deletion.preconditions)?;
    let command = request
        .server
        .replica()
        .applied()
        .read(|state| commands::delete(subject, record, state))?;
    match send(request, command, deletion.is_dry_run).await {
        Ok(Outcome::ClaimAlreadyReleased(_)) => Err(subject.not_found()),
        Ok(_) => Ok(true),
        // A retained block is taken if its claim has come back.
        Err(problem)
            if is_outdated(&problem) || problem.known_code() == Some(Code::AddressTaken) =>
        {
            Ok(false)
        }
        Err(problem) => Err(subject.refused(problem, &Paths::default())),
    }
}

fn is_outdated(problem: &Problem) -> bool {
    matches!(
        problem.known_code(),
        Some(Code::RevisionMismatch | Code::GenerationStale)
    )
}

/// Checks the `uid` and the `resourceVersion` that a client states. Any version since the record's last edit is current.
fn require_preconditions(
    request: &Request<'_>,
    record: &Record,
    current: &Value,
    stated: &Value,
) -> Result<(), Status> {
    let subject = request.subject(name_of(current));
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

/// The object in the path, with all writes that were acknowledged before.
async fn latest(request: &Request<'_>) -> Result<Option<(Record, Value)>, Status> {
    list::fresh(request, Consistency::Linearizable).await?;
    Ok(list::find(request, &request.target.name).await)
}

/// Proposes a command, and counts and logs its result as `/v1` does.
async fn send(
    request: &Request<'_>,
    command: Command,
    is_dry_run: bool,
) -> Result<Outcome, Problem> {
    let Request {
        server,
        call,
        tenant,
        ..
    } = request;
    let claimed_pool = match &command {
        Command::ClaimCreate(spec) if !is_dry_run => Some(pool_of(spec)),
        _ => None,
    };
    let written = crate::http::write::write(server, call, command, is_dry_run).await;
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
            observe(server, call, outcome, *revision);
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
        (Ok(_), _) => {
            let operation = format!("kube_{}", call.parts.method.as_str().to_lowercase());
            events::changed(
                &operation,
                call.parts.uri.path(),
                call.actor(),
                call.source(),
                call.request_id.as_str(),
            );
        }
        (Err(problem), Some(pool)) => count_refused(server, call, pool.as_ref(), problem),
    }
    result.map(|(outcome, _)| outcome)
}

/// Checks an object against its kind and the request's path, and gives it the path's namespace. Returns warnings.
fn checked(request: &Request<'_>, object: &mut Value) -> Result<Vec<String>, Status> {
    let target = &request.target;
    let unknown = schema::check(target.resource.kind(), object)?;
    // They could not be stored anyway, and their parsed form can be thousands of times larger.
    if object["metadata"]["managedFields"].to_string().len() > 2 * LONG_ANNOTATION_BYTES_MAX {
        let allowed = format!("at most {LONG_ANNOTATION_BYTES_MAX} bytes");
        let subject = request.subject(name_of(object));
        return Err(subject.invalid_field("metadata.managedFields", "is too large", &allowed));
    }
    if request.query.is_strict()? && !unknown.is_empty() {
        return Err(Status::bad_request(format!(
            "strict decoding error: {}",
            unknown.join(", ")
        )));
    }
    if !target.name.is_empty() && name_of(object) != target.name {
        return Err(Status::bad_request(format!(
            "metadata.name must be the name in the URL, {:?}; an object cannot be renamed",
            target.name
        )));
    }
    let stated = object["metadata"]["namespace"]
        .as_str()
        .filter(|stated| !stated.is_empty());
    if let (Some(stated), Some(namespace)) = (stated, &target.namespace)
        && stated != namespace
    {
        return Err(Status::bad_request(format!(
            "metadata.namespace must be the namespace in the URL, {namespace:?}"
        )));
    }
    object["metadata"]["namespace"] = target.namespace.clone().into();
    Ok(unknown)
}

/// Which of the accepted media types the body has.
fn media_type(request: &Request<'_>, accepted: &[&'static str]) -> Result<&'static str, Status> {
    // `kubectl create --raw` states none.
    let given = request.call.header("content-type")?.unwrap_or(JSON);
    let given = given.split(';').next().unwrap_or_default().trim();
    let found = accepted
        .iter()
        .find(|media_type| media_type.eq_ignore_ascii_case(given));
    found.copied().ok_or_else(|| {
        Status::new(
            415,
            format!(
                "the content type is not supported; send {}",
                accepted.join(" or ")
            ),
        )
    })
}

fn name_of(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn respond(
    request: &Request<'_>,
    status: StatusCode,
    stated: &Value,
    record: &Record,
    mut warnings: Vec<String>,
) -> Response {
    let mut object = record.object();
    // A CIDR loses its host bits, and a claim that has grown accepts its former length.
    for field in ["cidr", "prefixLength"] {
        let (stated, actual) = (&stated["spec"][field], &object["spec"][field]);
        if !stated.is_null() && !actual.is_null() && stated != actual {
            warnings.push(format!(
                "spec.{field} is {actual}, not {stated}; update your manifest"
            ));
        }
    }
    if request.query.is_dry_run() == Ok(true) {
        // The revision of a dry run never comes to exist, and `kubectl diff` would show it as a change.
        let stored = request.server.replica().applied().read(|state| {
            let selection =
                options::Selection::one(request.target.namespace.as_deref(), name_of(&object));
            request
                .target
                .resource
                .scan(state, &request.tenant, &selection, None, 1)
                .ok()?
                .items
                .pop()
        });
        let version = stored.map(|record| record.object()["metadata"]["resourceVersion"].take());
        patch::merge(
            &mut object,
            &json!({ "metadata": { "resourceVersion": version } }),
        );
    }
    let mut response = request.respond(status, object);
    for warning in warnings {
        // RFC 7234 §5.5: a quoted string.
        let text = warning.replace('\\', "\\\\").replace('"', "\\\"");
        if let Ok(value) = HeaderValue::try_from(format!("299 - \"{text}\"")) {
            response.headers_mut().append(WARNING, value);
        }
    }
    response
}
