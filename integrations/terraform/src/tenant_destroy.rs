//! Warns in the plan if a tenant's destroy may fail. The failure would come only after Terraform has released the
//! tenant's claims.

use serde_json::Value;

use crate::attributes::ResourceKind;
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::holders::{Holder, list_holders, shortened_list};
use crate::marker::ObjectOwnership;
use crate::remote::RemoteObject;
use crate::session::ProviderSession;

/// Warns of the tenant's pools and claims that this workspace did not create. This is not an error, because the state
/// may have imported them.
pub(crate) async fn check_tenant_destroy(
    session: &ProviderSession,
    prior: &Value,
    is_in_state: impl Fn(ResourceKind, String) -> bool,
) -> Result<Vec<Diagnostic>, ProviderError> {
    if !session.has_client() {
        return Ok(Vec::new());
    }
    let mut remote = RemoteObject::from_attributes(session, ResourceKind::Tenant, prior)?;
    let Some((_, ObjectOwnership::Own)) = remote.find_by_name(prior).await? else {
        return Ok(Vec::new());
    };
    let mut holders = list_holders(&remote).await?;
    holders.retain(|holder| holder.is_foreign(&remote, &is_in_state));
    if holders.is_empty() {
        return Ok(Vec::new());
    }
    let names: Vec<String> = holders.iter().map(Holder::name).collect();
    let summary = format!(
        "The tenant {} may not be empty for its destroy",
        remote.id()
    );
    let detail = format!(
        "The tenant has pools or claims that this workspace did not create: {}. Remove each one that this state has not imported. \
         Otherwise the apply fails, even if it has released other addresses.",
        shortened_list(&names)
    );
    Ok(vec![Diagnostic::new(summary, detail)])
}
