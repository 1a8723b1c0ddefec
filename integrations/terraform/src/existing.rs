//! Decides what a create does if an object with its name already exists. The create fails, unless it replaces an object
//! that this Terraform state holds, or the provider sets `adopt_existing`. Neither exception applies to an object that
//! another resource keeps.

use api::problem::Code;
use serde_json::Value;

use crate::attributes::ResourceKind;
use crate::convert::differing_attributes;
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::marker::{self, ObjectOwnership};
use crate::notes::PlanToApplyNote;
use crate::remote::RemoteObject;
use crate::schema::AttributeRole;
use crate::session::ProviderSession;
use crate::value::is_unknown;

/// Checks a planned create against an existing object of the same name. `held` has the identities of the objects with
/// that name in this Terraform state. Returns the identity of the object that the apply may take over as a replacement,
/// or null.
pub(crate) async fn check_create_against_existing(
    session: &ProviderSession,
    kind: ResourceKind,
    planned: &Value,
    held: &[Value],
    warnings: &mut Vec<Diagnostic>,
) -> Result<Value, ProviderError> {
    let (Ok(remote), true) = (
        RemoteObject::from_attributes(session, kind, planned),
        session.has_client(),
    ) else {
        return Ok(Value::Null);
    };
    let object = match remote.fetch().await {
        Ok(object) => object,
        Err(failure)
            if matches!(
                failure.code(),
                Some(Code::TenantNotFound | Code::PoolNotFound | Code::ClaimNotFound)
            ) =>
        {
            return Ok(Value::Null);
        }
        Err(failure) => return Err(failure),
    };
    remote.refuse_former_pool_name(&object)?;
    let current = remote.to_attributes(&object);
    // Permit the takeover only if the plan has left a note file for it. `held` is no proof, because in an apply it has
    // the objects of other resources.
    let is_noted = PlanToApplyNote::Replacing.take_from_other_process(kind, &current);
    let is_held = held
        .iter()
        .any(|state| marker::determine_ownership(state, &object, &current) == ObjectOwnership::Own);
    if is_held {
        PlanToApplyNote::Replacing.write(kind, &current);
    }
    if is_held || is_noted {
        return Ok(is_noted
            .then(|| marker::identity_attributes(&current))
            .into());
    }
    require_adoptable(session, &remote, &current)?;
    require_existing_matches_plan(&remote, planned, &current, true)?;
    let summary = format!(
        "The existing {} {} will be adopted",
        kind.noun(),
        remote.id()
    );
    let detail = "The provider sets adopt_existing. That is right after an interrupted apply. Otherwise stop: if another state has \
                  this object, a destroy of this one deletes it.";
    warnings.push(Diagnostic::new(summary, detail).at_attribute("name"));
    Ok(Value::Null)
}

/// The error for a create whose name still leads to the object of another resource.
pub(crate) fn kept_name_error(kind: ResourceKind, id: &str) -> Diagnostic {
    let noun = kind.noun();
    let alias = match kind {
        ResourceKind::Pool => ", and have an operator free the alias",
        ResourceKind::Tenant | ResourceKind::Claim => "",
    };
    let detail = format!(
        "Another resource keeps the {noun} that is named {id}. Choose another name. If this plan renames that {noun}, apply the \
         rename first, with -target{alias}."
    );
    Diagnostic::new("The name is still in use", detail).at_attribute("name")
}

/// Refuses to delete the object with the ID `deleted` if another resource, whose name or tenant is not known yet, may
/// turn out to need it. `name` is that resource's name, if it is known.
pub(crate) fn refuse_ambiguous_deletion(
    kind: ResourceKind,
    deleted: &str,
    name: Option<&str>,
) -> Result<(), Diagnostic> {
    if name.is_some_and(|name| deleted.rsplit('/').next() != Some(name)) {
        return Ok(());
    }
    let noun = kind.noun();
    let detail = format!(
        "This plan deletes the {noun} {deleted}, and the name or tenant of another {noun} is known only after apply. If they are \
         the same, the addresses would change. First apply the resource that provides the value, with -target."
    );
    Err(Diagnostic::new("A name is not known yet", detail))
}

/// Refuses an existing object, unless `adopt_existing` is set and the object is from this workspace.
pub(crate) fn require_adoptable(
    session: &ProviderSession,
    remote: &RemoteObject<'_>,
    current: &Value,
) -> Result<(), Diagnostic> {
    let (noun, id) = (remote.kind.noun(), remote.id());
    let origin = match marker::creator_workspace(current) {
        None => "outside Terraform. Choose another name.".to_owned(),
        Some(other) if session.workspace != other => {
            format!("by the workspace {other:?}. Choose another name.")
        }
        Some(_) if session.adopt_existing => return Ok(()),
        Some(own) => format!(
            "in the workspace {own:?}, but is not this resource's. Another resource or state may have it: give a test or a second \
             environment its own names, use for_each rather than count, and use a moved block to rename a resource. If an \
             interrupted apply left it, import it, or set adopt_existing in the provider block for one apply."
        ),
    };
    let detail = format!(
        "The {noun} {id} was created {origin}\n\nIf this plan renames it, apply that first, with -target. If no other resource \
         or state manages it, import it to this resource's address:\n  tofu import ADDRESS {id}"
    );
    Err(Diagnostic::new(format!("The {noun} already exists"), detail).at_attribute("name"))
}

/// Refuses an existing object that is not what the plan asks for. `is_match` says whether ipamd has accepted the create
/// request as a repetition of the object's own.
pub(crate) fn require_existing_matches_plan(
    remote: &RemoteObject<'_>,
    planned: &Value,
    current: &Value,
    is_match: bool,
) -> Result<(), Diagnostic> {
    let (kind, id) = (remote.kind, remote.id());
    let differences = differing_attributes(kind, planned, current);
    let mut placement = differences.iter().filter(|one| {
        matches!(
            one.role,
            AttributeRole::Resolved | AttributeRole::Placement | AttributeRole::AllocationHint
        )
    });
    let different = placement.find(|one| {
        let name = one.name.as_str();
        // Compare the block and the owner even if ipamd has accepted the request, because a claim that has grown still
        // matches its first request.
        let is_compared = !is_match || ["cidr", "prefix_length", "owner"].contains(&name);
        // Skip the unknown values, which ipamd may choose. The exception is a claim's owner, which must match even if
        // it is not configured.
        let is_stated =
            !is_unknown(&planned[name]) || (name == "owner" && !current[name].is_null());
        is_compared && is_stated
    });
    let Some(attribute) = different else {
        return Ok(());
    };
    let remedy = match kind {
        ResourceKind::Claim => "use name_prefix or another name",
        ResourceKind::Tenant | ResourceKind::Pool => "use another name",
    };
    let noun = kind.noun();
    let detail = format!(
        "The {noun} {id} exists with another {}. With create_before_destroy, {remedy}. If an interrupted apply left it, delete it \
         or import it with the ID {id:?}.",
        attribute.name
    );
    Err(Diagnostic::new(format!("The {noun} already exists"), detail).at_attribute(&attribute.name))
}
