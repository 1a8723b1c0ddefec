//! Creates, updates and destroys objects. Each write to an existing object follows a read that checks the object's
//! marker, the annotation that says which resource owns it.

use api::diff::keep_automatic_exclusions;
use api::problem::Code;
use ipam_types::command::FormerUse;
use ipam_types::manager_keys::{TERRAFORM_MARKER_ANNOTATION, TERRAFORM_NEXT_OWNER_ANNOTATION};
use serde_json::{Value, json};

use crate::attributes::ResourceKind;
use crate::convert::{self, differing_attributes, parse_cidr_or_address};
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::existing::{kept_name_error, require_adoptable, require_existing_matches_plan};
use crate::marker::{self, ObjectOwnership};
use crate::private::ResourcePrivateState;
use crate::recovery::find_unless_deleted;
use crate::refresh::{unconfigured_lease_warning, without_automatic_changes};
use crate::remote::RemoteObject;
use crate::renamed::find_with_ownership;
use crate::reshape::{self, ReshapeStep};
use crate::schema::AttributeRole;
use crate::session::{ProviderSession, invalid_attribute_error, parse_name_attribute};
use crate::value::{is_unknown, list_items};

/// The most attempts to read and write an object. An attempt is repeated after a concurrent change or a lost response.
const WRITE_ATTEMPTS_MAX: u32 = 10;

/// Fills in what the provider chooses for a new resource: its marker, and the name and owner for a `name_prefix`.
pub(crate) fn with_generated_identity(
    session: &ProviderSession,
    planned: &Value,
) -> Result<Value, Diagnostic> {
    let workspace = parse_name_attribute("workspace", &session.workspace)?;
    let mut named = planned.clone();
    named["marker"] = marker::generate_ownership_marker(&workspace).into();
    if let Some(prefix) = planned["name_prefix"]
        .as_str()
        .filter(|_| is_unknown(&planned["name"]))
    {
        let name = format!("{prefix}{}", marker::random_suffix());
        if is_unknown(&planned["owner"]) {
            named["owner"] = marker::generated_owner(workspace.as_str(), &name).into();
        }
        named["name"] = name.into();
    }
    Ok(named)
}

/// Creates a resource's object, and returns the resource's state. `planned` must come from [`with_generated_identity`].
/// `private` says which existing object the create may take over.
pub(crate) async fn create_resource(
    session: &ProviderSession,
    kind: ResourceKind,
    planned: &Value,
    private: &ResourcePrivateState,
    warnings: &mut Vec<Diagnostic>,
) -> Result<Value, ProviderError> {
    let remote = RemoteObject::from_attributes(session, kind, planned)?;
    let mut request = convert::build_create_request(kind, planned);
    if planned["parent"].is_string() && planned["space"].is_string() {
        let tried = remote
            .dry_run_create(request.clone())
            .await
            .unwrap_or_default();
        if let Some(space) = tried["status"]["space"]
            .as_str()
            .filter(|space| planned["space"] != *space)
        {
            return Err(invalid_attribute_error(
                "space",
                format!("A child pool has the space of its parent, {space:?}."),
            )
            .into());
        }
    }
    request["annotations"][TERRAFORM_MARKER_ANNOTATION] = planned["marker"].clone();
    let mut attempt = 1;
    let object = loop {
        match create_or_take_over(session, &remote, planned, &request, private, warnings).await {
            Ok(Some(object)) => break object,
            Ok(None) if attempt < WRITE_ATTEMPTS_MAX => attempt += 1,
            Ok(None) => return Err(retries_exhausted_error(&remote)),
            Err(failure) => return Err(failure),
        }
    };
    let current = remote.to_attributes(&object);
    let mut differences = differing_attributes(kind, planned, &current).into_iter();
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
            .at_attribute(&size.name)
            .into());
    }
    warnings.extend(unconfigured_lease_warning(&object));
    Ok(fill_unknown_values(planned, &current))
}

/// Makes one attempt to create an object, or to take over an existing object of that name. Returns `None` if the
/// attempt must be repeated.
async fn create_or_take_over(
    session: &ProviderSession,
    remote: &RemoteObject<'_>,
    planned: &Value,
    request: &Value,
    private: &ResourcePrivateState,
    warnings: &mut Vec<Diagnostic>,
) -> Result<Option<Value>, ProviderError> {
    let (existing, is_match) = match remote.create(request.clone()).await {
        Ok(object) => (Some(object), true),
        Err(failure)
            if matches!(
                failure.code(),
                Some(Code::AlreadyExists | Code::ClaimMismatch)
            ) =>
        {
            (remote.fetch_if_exists().await?, false)
        }
        Err(failure) => return Err(failure),
    };
    let Some(existing) = existing else {
        return Ok(None);
    };
    remote.refuse_former_pool_name(&existing)?;
    let current = remote.to_attributes(&without_automatic_changes(
        remote.kind,
        &existing,
        &Value::Null,
    ));
    if current["marker"] == planned["marker"] {
        return Ok(Some(existing));
    }
    if private.is_name_kept {
        return Err(kept_name_error(remote.kind, &remote.id()).into());
    }
    if marker::identity_attributes(&current) != private.replaces {
        require_adoptable(session, remote, &current)?;
    }
    require_existing_matches_plan(remote, planned, &current, is_match)?;
    let mut patch = build_object_patch(remote.kind, &current, planned, &existing);
    patch["annotations"][TERRAFORM_MARKER_ANNOTATION] = planned["marker"].clone();
    let edited = none_if_retryable(remote.edit(&existing, &patch).await)?;
    if edited.is_some() {
        let detail = format!(
            "The {} {} already existed. It now belongs to this resource, with the same addresses.",
            remote.kind.noun(),
            remote.id()
        );
        warnings.push(
            Diagnostic::new("An existing object was taken over", detail).at_attribute("name"),
        );
    }
    Ok(edited)
}

/// Edits the object of a resource, and returns the resource's new state. `known` starts as `prior` and records each
/// completed step, so that it can serve as the state after a failure.
pub(crate) async fn update_resource(
    session: &ProviderSession,
    kind: ResourceKind,
    prior: &Value,
    planned: &Value,
    known: &mut Value,
) -> Result<Value, ProviderError> {
    let mut remote = RemoteObject::from_attributes(session, kind, prior)?;
    let steps = reshape::plan_reshape_steps(kind, prior, planned);
    // Each step updates `known`, because a step can change a claim's owner and generation, by which later reads
    // recognize the claim.
    for step in &steps {
        match step {
            ReshapeStep::RenameClaim(name) => rename_claim(&mut remote, step, name, known).await?,
            _ => apply_reshape_step(&mut remote, step, known).await?,
        }
    }
    for _ in 0..WRITE_ATTEMPTS_MAX {
        let object = read_owned_object(&mut remote, known).await?;
        let current = remote.to_attributes(&without_automatic_changes(remote.kind, &object, prior));
        // After a reshape step, compute the patch from the current object, because a resize also adjusts exclusions,
        // the subnet and the gateway.
        let mut before = if steps.is_empty() { prior } else { &current }.clone();
        // Compare these settings with the prior state, so that the patch does not undo what an operator has changed
        // since the plan.
        for kept in kind
            .attributes()
            .iter()
            .filter(|one| one.role == AttributeRole::KeptSetting)
        {
            before[&kept.name] = prior[&kept.name].clone();
        }
        let mut patch = build_object_patch(kind, &before, planned, &object);
        if !object["parent"].is_null() && planned["cidr_settings"] == prior["cidr_settings"] {
            // Leave `cidrs` out of the patch, because only a resize can change the CIDRs of a child pool.
            patch
                .as_object_mut()
                .and_then(|fields| fields.remove("cidrs"));
        }
        if !object["annotations"][TERRAFORM_NEXT_OWNER_ANNOTATION].is_null() {
            patch["annotations"][TERRAFORM_NEXT_OWNER_ANNOTATION] = Value::Null;
        }
        // Refuse to drop exclusions or DHCP ranges that the plan has not seen, as can happen with a saved plan or a
        // plan without a refresh. A patch replaces a whole list.
        if let Some(list) = kind.attributes().iter().find(|one| {
            patch.get(&one.field).is_some()
                && reshape::drops_added_addresses(&one.name, prior, &current, planned)
        }) {
            let detail = format!(
                "The pool {} has entries in {} that the plan has not seen. Plan again, with a refresh.",
                remote.id(),
                list.name
            );
            return Err(
                Diagnostic::new("The object has changed since the plan", detail)
                    .at_attribute(&list.name)
                    .into(),
            );
        }
        if patch == json!({}) {
            return Ok(fill_unknown_values(planned, &current));
        }
        if let Some(edited) = none_if_retryable(remote.edit(&object, &patch).await)? {
            return Ok(fill_unknown_values(planned, &remote.to_attributes(&edited)));
        }
    }
    Err(retries_exhausted_error(&remote))
}

/// Renames a claim, with retries. The claim is read only before the first attempt, because after a lost response it may
/// already have its new name. The claim's generation fences each attempt.
async fn rename_claim(
    remote: &mut RemoteObject<'_>,
    step: &ReshapeStep,
    name: &str,
    known: &mut Value,
) -> Result<(), ProviderError> {
    read_owned_object(remote, known).await?;
    for _ in 0..WRITE_ATTEMPTS_MAX {
        if let Some(generation) = none_if_retryable(remote.apply_step(step, known).await)? {
            known["name"] = name.into();
            remote.name = parse_name_attribute("name", &known["name"])?;
            (known["id"], known["generation"]) = (remote.id().into(), generation.into());
            return Ok(());
        }
    }
    Err(retries_exhausted_error(remote))
}

async fn apply_reshape_step(
    remote: &mut RemoteObject<'_>,
    step: &ReshapeStep,
    known: &mut Value,
) -> Result<(), ProviderError> {
    for _ in 0..WRITE_ATTEMPTS_MAX {
        let object = read_owned_object(remote, known).await?;
        if let ReshapeStep::Handover(owner) = step {
            let patch = json!({ "annotations": { TERRAFORM_NEXT_OWNER_ANNOTATION: marker::truncate_next_owner(owner) } });
            if none_if_retryable(remote.edit(&object, &patch).await)?.is_none() {
                continue;
            }
        }
        if let Some(generation) = none_if_retryable(remote.apply_step(step, known).await)? {
            if let ReshapeStep::Handover(owner) = step {
                known["owner"] = owner.as_str().into();
            }
            if generation.is_some() {
                known["generation"] = generation.into();
            }
            return Ok(());
        }
    }
    Err(retries_exhausted_error(remote))
}

async fn read_owned_object(
    remote: &mut RemoteObject<'_>,
    state: &Value,
) -> Result<Value, ProviderError> {
    if let Some((object, ObjectOwnership::Own)) = find_unless_deleted(remote, state).await? {
        return Ok(object);
    }
    let detail = format!(
        "The {} {} is gone, or no longer belongs to this resource. Plan again.",
        remote.kind.noun(),
        remote.id()
    );
    Err(
        Diagnostic::new("The object has changed since the plan", detail)
            .at_attribute("name")
            .into(),
    )
}

/// Deletes the object of a resource, if it still belongs to that resource.
pub(crate) async fn destroy_resource(
    session: &ProviderSession,
    kind: ResourceKind,
    prior: &Value,
) -> Result<(), ProviderError> {
    let mut remote = RemoteObject::from_attributes(session, kind, prior)?;
    for attempt in 0..WRITE_ATTEMPTS_MAX {
        let found = match attempt {
            0 => find_unless_deleted(&mut remote, prior).await?,
            _ => find_with_ownership(&mut remote, prior).await?,
        };
        let Some((object, ObjectOwnership::Own)) = found else {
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
        } else {
            match none_if_retryable(remote.delete(&object).await) {
                Ok(Some(())) => return Ok(()),
                Ok(None) => continue,
                Err(refusal) => require_only_unprotected_ranges(&remote, prior, refusal)?,
            }
        }
        // Free the pool's blocks and delete it. The next iteration's read shows whether the pool is gone.
        none_if_retryable(remote.delete_cascade(&object).await)?;
    }
    Err(retries_exhausted_error(&remote))
}

/// Returns ipamd's `refusal` of a deletion as an error, unless only DHCP ranges are in the way and the state allows
/// deleting them (`dhcp_grace_seconds = 0` or `skip_grace_on_destroy`).
fn require_only_unprotected_ranges(
    remote: &RemoteObject<'_>,
    state: &Value,
    refusal: ProviderError,
) -> Result<(), ProviderError> {
    let Some(range) = refusal
        .problem()
        .and_then(|problem| problem.facts.get("dhcpRange")?.as_str())
    else {
        return Err(refusal);
    };
    if state["dhcp_grace_seconds"] == 0 || state["skip_grace_on_destroy"] == true {
        return Ok(());
    }
    let detail = format!(
        "The pool {} has no claims, but DHCP clients may still lease {range}. Once none does, set dhcp_grace_seconds = 0 and \
         first apply that with -target for this pool.",
        remote.id()
    );
    Err(Diagnostic::new("The pool has a current or former DHCP range", detail).into())
}

/// The patch from `before` to `after` for the existing `object`.
fn build_object_patch(kind: ResourceKind, before: &Value, after: &Value, object: &Value) -> Value {
    let mut patch = convert::build_merge_patch(kind, before, after);
    keep_automatic_exclusions(object, &mut patch);
    crate::vlan::resolve_next(&mut patch, object);
    let freed = former_addresses_leaving_exclude(before, after, object);
    if !freed.is_empty() {
        patch.insert("reclaim".to_owned(), freed.into());
    }
    patch.into()
}

/// Returns the pool's former addresses, such as an old gateway, that this change removes from `exclude`. A
/// configuration frees such an address by listing it in `exclude`, and then removing it.
fn former_addresses_leaving_exclude(before: &Value, after: &Value, pool: &Value) -> Vec<Value> {
    let lists = |resource: &Value, address: &Value| {
        let wanted = parse_cidr_or_address(address);
        list_items(&resource["exclude"])
            .any(|entry| wanted.is_some() && parse_cidr_or_address(entry) == wanted)
    };
    list_items(&pool["status"]["formerAddresses"])
        .filter(|former| former["was"] != FormerUse::DhcpRange.as_str())
        .map(|former| former["addresses"].clone())
        .filter(|address| lists(before, address) && !lists(after, address))
        .collect()
}

/// Turns the failure of a fenced write into `Ok(None)` if the write should be tried again after another read.
fn none_if_retryable<T>(result: Result<T, ProviderError>) -> Result<Option<T>, ProviderError> {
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

fn retries_exhausted_error(remote: &RemoteObject<'_>) -> ProviderError {
    let detail = format!(
        "{WRITE_ATTEMPTS_MAX} attempts to change the {} {} met a concurrent change or got no response. Apply again.",
        remote.kind.noun(),
        remote.id()
    );
    Diagnostic::new("The change could not be completed", detail).into()
}

/// The planned state with its unknown values filled in. Terraform requires the known ones to stay as planned.
pub(crate) fn fill_unknown_values(planned: &Value, current: &Value) -> Value {
    let mut state = planned.clone();
    for (name, value) in state.as_object_mut().into_iter().flatten() {
        if is_unknown(value) {
            *value = current[name].clone();
        }
    }
    state
}
