//! Creates, updates and destroys objects. Each write to an existing object follows a read that checks its marker.

use api::problem::Code;
use serde_json::{Value, json};

use crate::attributes::Kind;
use crate::convert::{self, differing};
use crate::diagnostic::{Diagnostic, Failure};
use crate::marker::{self, Relation};
use crate::refresh::{as_configured, is_automatic, lease_warning};
use crate::remote::Remote;
use crate::reshape::{self, Step};
use crate::schema::Role;
use crate::session::{Session, name_at};
use crate::value::{is_unknown, items};

/// How often to read and write again after a concurrent change or a lost response.
const ATTEMPTS_MAX: u32 = 10;

/// Fills in what the provider chooses for a new resource: its marker, and the name and owner for a `name_prefix`.
pub(crate) fn named(session: &Session, planned: &Value) -> Result<Value, Diagnostic> {
    let workspace = name_at("workspace", &session.workspace)?;
    let mut named = planned.clone();
    named["marker"] = marker::generate(&workspace).into();
    if let Some(prefix) = planned["name_prefix"].as_str() {
        let name = format!("{prefix}{}", marker::random_suffix());
        if is_unknown(&planned["owner"]) {
            named["owner"] = marker::generated_owner(workspace.as_str(), &name).into();
        }
        named["name"] = name.into();
    }
    Ok(named)
}

/// Creates the object of a resource that has been [`named`], and returns its state.
pub(crate) async fn create(
    session: &Session,
    kind: Kind,
    planned: &Value,
    warnings: &mut Vec<Diagnostic>,
) -> Result<Value, Failure> {
    let remote = Remote::of(session, kind, planned)?;
    let mut request = convert::request(kind, planned);
    request["annotations"][marker::ANNOTATION] = planned["marker"].clone();
    let mut attempt = 1;
    let object = loop {
        match create_or_take_over(&remote, planned, &request, warnings).await {
            Ok(Some(object)) => break object,
            Ok(None) if attempt < ATTEMPTS_MAX => attempt += 1,
            Ok(None) => return Err(contended(&remote)),
            Err(failure) => return Err(failure),
        }
    };
    let current = remote.flatten(&object);
    let mut differences = differing(kind, planned, &current).into_iter();
    let size = differences.find(|one| {
        ["cidr", "prefix_length"].contains(&one.name.as_str()) && !is_unknown(&planned[&one.name])
    });
    if let (Some(size), true) = (size, object["status"]["returned"] == true) {
        remote.delete(&object).await?;
        let detail = format!(
            "ipamd still keeps the grown block {} for this claim, and returns it whole. Use another name and owner, or wait until \
             the block is free.",
            current["cidr"]
        );
        return Err(Diagnostic::new("The claim cannot shrink", detail)
            .at(&size.name)
            .into());
    }
    warnings.extend(lease_warning(&object));
    Ok(completed(planned, &current))
}

/// One attempt to create an object. `None` if it must be repeated.
async fn create_or_take_over(
    remote: &Remote<'_>,
    planned: &Value,
    request: &Value,
    warnings: &mut Vec<Diagnostic>,
) -> Result<Option<Value>, Failure> {
    let (existing, is_match) = match remote.create(request.clone()).await {
        Ok(object) => (Some(object), true),
        Err(failure)
            if matches!(
                failure.code(),
                Some(Code::AlreadyExists | Code::ClaimMismatch)
            ) =>
        {
            (remote.find().await?, false)
        }
        Err(failure) => return Err(failure),
    };
    let Some(existing) = existing else {
        return Ok(None);
    };
    remote.alias_check(&existing)?;
    let current = remote.flatten(&as_configured(&existing, &Value::Null));
    if current["marker"] == planned["marker"] {
        return Ok(Some(existing));
    }
    takeover_check(remote, planned, &current, is_match)?;
    let mut patch = patch_of(remote.kind, &current, planned, &existing);
    patch["annotations"][marker::ANNOTATION] = planned["marker"].clone();
    let edited = repeatable(remote.edit(&existing, &patch).await)?;
    if edited.is_some() {
        let detail = format!(
            "The {} {} already existed in this workspace. It now belongs to this resource, with the same addresses.",
            remote.kind.noun(),
            remote.id()
        );
        warnings.push(Diagnostic::new("An existing object was taken over", detail).at("name"));
    }
    Ok(edited)
}

/// Refuses an existing object that is not from this workspace, or is not what the plan asks for.
fn takeover_check(
    remote: &Remote<'_>,
    planned: &Value,
    current: &Value,
    is_match: bool,
) -> Result<(), Diagnostic> {
    let (kind, id) = (remote.kind, remote.id());
    let noun = kind.noun();
    let summary = format!("The {noun} already exists");
    let workspace = marker::workspace_of(current);
    if workspace != marker::workspace_of(planned) {
        let creator = workspace.map_or_else(
            || "outside Terraform".to_owned(),
            |one| format!("by the workspace {one:?}"),
        );
        let detail = format!(
            "The {noun} {id} was created {creator}. Choose another name, or import it with the ID {id:?}."
        );
        return Err(Diagnostic::new(summary, detail).at("name"));
    }
    let differences = differing(kind, planned, current);
    let mut placement = differences
        .iter()
        .filter(|one| matches!(one.role, Role::Resolved | Role::Fixed | Role::Request));
    let different = placement.find(|one| {
        let name = one.name.as_str();
        // A claim that has grown still matches its first request.
        let is_compared = !is_match || ["cidr", "prefix_length"].contains(&name);
        // An unknown value is ipamd's to choose. Only a claim's owner must match even if it is not configured.
        let is_stated =
            !is_unknown(&planned[name]) || (name == "owner" && !current[name].is_null());
        is_compared && is_stated
    });
    let Some(attribute) = different else {
        return Ok(());
    };
    let remedy = match kind {
        Kind::Claim => "use name_prefix or another name",
        Kind::Tenant | Kind::Pool => "use another name",
    };
    let detail = format!(
        "The {noun} {id} exists in this workspace with another {}. With create_before_destroy, {remedy}. If an interrupted apply \
         left it, delete it or import it with the ID {id:?}.",
        attribute.name
    );
    Err(Diagnostic::new(summary, detail).at(&attribute.name))
}

/// Edits the object of a resource, and returns its state. `known` starts as `prior`, and is the state after a failure.
pub(crate) async fn update(
    session: &Session,
    kind: Kind,
    prior: &Value,
    planned: &Value,
    known: &mut Value,
) -> Result<Value, Failure> {
    let mut remote = Remote::of(session, kind, prior)?;
    let steps = reshape::steps(kind, prior, planned);
    // A claim is also recognized by its owner and generation, which a step changes.
    for step in &steps {
        take_step(&mut remote, step, known).await?;
    }
    for _ in 0..ATTEMPTS_MAX {
        let object = read_own(&mut remote, known).await?;
        let current = remote.flatten(&as_configured(&object, prior));
        // A resize also adjusts exclusions, the subnet and the gateway.
        let before = if steps.is_empty() { prior } else { &current };
        let mut patch = patch_of(kind, before, planned, &object);
        if !object["parent"].is_null() && planned["cidr_settings"] == prior["cidr_settings"] {
            // Only a resize changes the CIDRs of a child pool.
            patch
                .as_object_mut()
                .and_then(|fields| fields.remove("cidrs"));
        }
        if !object["annotations"][marker::NEXT_OWNER].is_null() {
            patch["annotations"][marker::NEXT_OWNER] = Value::Null;
        }
        if patch == json!({}) {
            return Ok(completed(planned, &current));
        }
        if let Some(edited) = repeatable(remote.edit(&object, &patch).await)? {
            return Ok(completed(planned, &remote.flatten(&edited)));
        }
    }
    Err(contended(&remote))
}

async fn take_step(remote: &mut Remote<'_>, step: &Step, known: &mut Value) -> Result<(), Failure> {
    for _ in 0..ATTEMPTS_MAX {
        let object = read_own(remote, known).await?;
        if let Step::Handover(owner) = step {
            let patch = json!({ "annotations": { marker::NEXT_OWNER: marker::next_owner(owner) } });
            if repeatable(remote.edit(&object, &patch).await)?.is_none() {
                continue;
            }
        }
        if let Some(generation) = repeatable(remote.step(step, known).await)? {
            if let Step::Handover(owner) = step {
                known["owner"] = owner.as_str().into();
            }
            if generation.is_some() {
                known["generation"] = generation.into();
            }
            return Ok(());
        }
    }
    Err(contended(remote))
}

async fn read_own(remote: &mut Remote<'_>, state: &Value) -> Result<Value, Failure> {
    if let Some((object, Relation::Own)) = remote.find_for(state).await? {
        return Ok(object);
    }
    let detail = format!(
        "The {} {} is gone, or no longer belongs to this resource. Plan again.",
        remote.kind.noun(),
        remote.id()
    );
    Err(
        Diagnostic::new("The object has changed since the plan", detail)
            .at("name")
            .into(),
    )
}

/// Deletes the object of a resource, if it still belongs to that resource.
pub(crate) async fn destroy(session: &Session, kind: Kind, prior: &Value) -> Result<(), Failure> {
    let mut remote = Remote::of(session, kind, prior)?;
    for _ in 0..ATTEMPTS_MAX {
        let Some((object, Relation::Own)) = remote.find_for(prior).await? else {
            return Ok(());
        };
        let status = &object["status"];
        let only_released = status["claims"]["released"] != 0
            && status["claims"]["allocated"] == 0
            && status["children"] == 0;
        if only_released {
            if prior["skip_grace_on_destroy"] != true {
                let detail = format!(
                    "The pool {} has no claims, but released blocks are still kept for their holders. Destroy it after the grace \
                     period, or set skip_grace_on_destroy and first apply that with -target for this pool.",
                    remote.id()
                );
                return Err(Diagnostic::new("Blocks are in their grace period", detail).into());
            }
            // The next read shows whether the pool is gone.
            repeatable(remote.cascade(&object).await)?;
        } else if repeatable(remote.delete(&object).await)?.is_some() {
            return Ok(());
        }
    }
    Err(contended(&remote))
}

/// The patch from `before` to `after` for the existing `object`.
fn patch_of(kind: Kind, before: &Value, after: &Value, object: &Value) -> Value {
    let mut patch = convert::patch(kind, before, after);
    // An empty list would also free the former gateways, which the configuration never listed.
    if patch["exclude"] == json!([]) {
        let listed =
            |one: &Value| items(&before["exclude"]).any(|entry| *entry == one["addresses"]);
        patch["exclude"] = items(&object["exclude"])
            .filter(|one| is_automatic(one) && !listed(one))
            .cloned()
            .collect();
    }
    patch
}

/// `None` for a fenced write that should be tried again, after another read.
fn repeatable<T>(result: Result<T, Failure>) -> Result<Option<T>, Failure> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(failure) if failure.is_outcome_unknown() => Ok(None),
        Err(failure)
            if matches!(
                failure.code(),
                Some(Code::RevisionMismatch | Code::ClaimNotFound)
            ) =>
        {
            Ok(None)
        }
        Err(failure) => Err(failure),
    }
}

fn contended(remote: &Remote<'_>) -> Failure {
    let detail = format!(
        "{ATTEMPTS_MAX} attempts to change the {} {} met a concurrent change or got no response. Apply again.",
        remote.kind.noun(),
        remote.id()
    );
    Diagnostic::new("The change could not be completed", detail).into()
}

/// The planned state with its unknown values filled in. Terraform requires the known ones to stay as planned.
pub(crate) fn completed(planned: &Value, current: &Value) -> Value {
    let mut state = planned.clone();
    for (name, value) in state.as_object_mut().into_iter().flatten() {
        if is_unknown(value) {
            *value = current[name].clone();
        }
    }
    state
}
