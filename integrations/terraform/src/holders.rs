//! Lists the claims and pools that occupy a pool or a tenant, and says what their release would leave behind.

use client::Filter;
use serde_json::Value;

use crate::attributes::ResourceKind;
use crate::convert::object_to_attributes;
use crate::diagnostic::ProviderError;
use crate::marker;
use crate::remote::{Listing, RemoteObject, list_all_pages};

/// The most claims and pools that one message names.
const HOLDERS_SHOWN_MAX: usize = 10;

/// A claim or pool that occupies a pool or a tenant.
pub(crate) struct Holder {
    pub(crate) kind: ResourceKind,
    pub(crate) object: Value,
}

/// The claims and child pools of a pool, without those of other tenants. For a tenant, all of its claims and pools.
pub(crate) async fn list_holders(remote: &RemoteObject<'_>) -> Result<Vec<Holder>, ProviderError> {
    let mut holders = Vec::new();
    for (kind, listing, parameter) in [
        (ResourceKind::Claim, Listing::Claims, "pool"),
        (ResourceKind::Pool, Listing::Pools, "parent"),
    ] {
        let filter = match remote.kind {
            ResourceKind::Tenant => Filter::new(),
            _ => Filter::new().by(parameter, remote.name.as_str()),
        };
        let objects = list_all_pages(remote.session, listing, &remote.tenant, filter).await?;
        holders.extend(objects.into_iter().map(|object| Holder { kind, object }));
    }
    Ok(holders)
}

/// How many holders of a pool are missing from its [`list_holders`], because the pool is shared with their tenants.
pub(crate) fn hidden_holder_count(pool: &Value, listed: &[Holder]) -> u64 {
    let total = count(&pool["status"]["claims"]["allocated"]) + count(&pool["status"]["children"]);
    total.saturating_sub(listed.len() as u64)
}

impl Holder {
    pub(crate) fn name(&self) -> String {
        format!(
            "{} {}",
            self.kind.noun(),
            self.object["name"].as_str().unwrap_or_default()
        )
    }

    /// Whether the claim or pool is neither created by this workspace nor known to be in its state. `is_in_state` says
    /// whether Terraform has shown the provider an object with this ID yet.
    pub(crate) fn is_foreign(
        &self,
        container: &RemoteObject<'_>,
        is_in_state: impl Fn(ResourceKind, String) -> bool,
    ) -> bool {
        let state = object_to_attributes(self.kind, &container.tenant, &self.object);
        let id = state["id"].as_str().unwrap_or_default().to_owned();
        marker::creator_workspace(&state)
            .is_none_or(|creator| container.session.workspace != creator)
            && !is_in_state(self.kind, id)
    }

    /// Whether ipamd would keep the claim's block after a release, for a grace period or under the policy `Retain`.
    /// This repeats the logic of the allocator's `grace_period_seconds`, because a dry run would need more than the
    /// role `viewer`.
    pub(crate) fn is_kept_after_release(&self, pool: &Value) -> bool {
        let claim = &self.object;
        if self.kind != ResourceKind::Claim
            || claim["purpose"] == "Reservation"
            || claim["target"] == "ScopeRange"
        {
            return false;
        }
        let setting = |field: &str| claim.get(field).unwrap_or(&pool[field]);
        if setting("reclaimPolicy") == "Retain" {
            pool["maxRetentionSeconds"] != 0
        } else {
            count(setting("graceSeconds")) > 0
        }
    }
}

/// A number in a response, or 0 if it is absent.
pub(crate) fn count(number: &Value) -> u64 {
    number.as_u64().unwrap_or_default()
}

pub(crate) fn shortened_list(names: &[String]) -> String {
    match names.split_at_checked(HOLDERS_SHOWN_MAX) {
        Some((shown, more @ [_, ..])) => format!("{} and {} more", shown.join(", "), more.len()),
        _ => names.join(", "),
    }
}
