//! Protects the Terraform state during the recovery after a restore, when that state may be the only record of the
//! addresses in use.
//!
//! 1. A missing object is an error, because it may be newer than the backup.
//! 2. An object that may be older than the state never changes the state.

use api::views::Pool;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::attributes::ResourceKind;
use crate::convert::resource_blocks;
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::marker::ObjectOwnership;
use crate::remote::RemoteObject;
use crate::renamed::find_with_ownership;
use crate::session::ProviderSession;

/// Like [`find_with_ownership`], but `None` means that the object was deleted, and not lost in a restore.
pub(crate) async fn find_unless_deleted(
    remote: &mut RemoteObject<'_>,
    state: &Value,
) -> Result<Option<(Value, ObjectOwnership)>, ProviderError> {
    let found = find_with_ownership(remote, state).await?;
    // A claim without a `cidr` in the state comes from a create that got no response, so the state has no block to
    // protect.
    if found.is_some() || (remote.kind == ResourceKind::Claim && state["cidr"].is_null()) {
        return Ok(found);
    }
    if remote.active_restore_revision().await?.is_some() {
        return Err(unrecovered_error(remote.kind, state, "was not found"));
    }
    // Read again, because a recovery may have added the object and ended since the first read.
    find_with_ownership(remote, state).await
}

/// Whether a recovery is active, and has not brought this object up to date with the Terraform state.
pub(crate) async fn may_be_older_than_state(
    remote: &RemoteObject<'_>,
    state: &Value,
    object: &Value,
) -> Result<bool, ProviderError> {
    let Some(restore_revision) = remote.active_restore_revision().await? else {
        return Ok(false);
    };
    let is_unrecovered = match remote.kind {
        ResourceKind::Tenant => false,
        ResourceKind::Pool => Pool::deserialize(object).is_ok_and(|pool| pool.is_closed()),
        ResourceKind::Claim => {
            object["status"]["revision"].as_u64() < Some(restore_revision)
                && object["status"]["generation"].as_u64() <= state["generation"].as_u64()
        }
    };
    // The object is also outdated if it lacks a block that the state has. Other evidence, such as a DHCP lease, may
    // have confirmed the backup's older block.
    let held = resource_blocks(&remote.to_attributes(object));
    let mut used = resource_blocks(state).into_iter();
    Ok(is_unrecovered || used.any(|block| !held.iter().any(|one| one.contains(block))))
}

/// Returns a warning if a data source is read during a recovery. A data source has no earlier state that could show
/// whether its data is out of date.
pub(crate) async fn outdated_data_warning(
    session: &ProviderSession,
    tenant: &Value,
) -> Result<Option<Diagnostic>, ProviderError> {
    let remote =
        RemoteObject::from_attributes(session, ResourceKind::Tenant, &json!({ "name": tenant }))?;
    let detail = "ipamd was restored from a backup, and its recovery has not ended. Check the plan for changed addresses.";
    let restore = remote.active_restore_revision().await?;
    Ok(restore.map(|_| Diagnostic::new("The data may be out of date", detail)))
}

/// The error for an object that the recovery has yet to record. `finding` completes a sentence about the object, such
/// as "was not found".
pub(crate) fn unrecovered_error(kind: ResourceKind, state: &Value, finding: &str) -> ProviderError {
    let (noun, id) = (kind.noun(), state["id"].as_str().unwrap_or_default());
    let detail = format!(
        "ipamd was restored from a backup, and the {noun} {id} {finding}. The state may be newer than the backup, and is \
         unchanged. Have an operator record it, together with the other evidence for its pools:\n  tofu state pull > \
         current.tfstate\n  ipamctl cluster recover current.tfstate\n\nIf the state is out of date and nothing uses this {noun}, \
         run `tofu state rm ADDRESS`, or plan again after `ipamctl cluster recover --end`."
    );
    Diagnostic::new(format!("The {noun} has not been recovered"), detail)
        .at_attribute("name")
        .into()
}
