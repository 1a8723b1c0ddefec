//! Checks a plan against an access role that is limited to some pools.
//!
//! Such a role may allow a destroy and forbid the create that follows it. Terraform does not tell a provider that a
//! create follows a taint, a trigger or a removed resource, so every create and every move is checked.

use api::problem::Code;
use serde_json::{Value, json};

use crate::attributes::ResourceKind;
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::remote::RemoteObject;
use crate::session::ProviderSession;
use crate::value::is_fully_known;
use crate::{convert, marker};

/// Fails if the caller's access role forbids the pool in which a resource is created, or to which it moves. Warns if
/// that pool is not known yet.
pub(crate) async fn check_destination(
    session: &ProviderSession,
    kind: ResourceKind,
    prior: &Value,
    config: &Value,
) -> Result<Option<Diagnostic>, ProviderError> {
    let Some(field) = kind.source_attribute() else {
        return Ok(None);
    };
    let (source, tenant) = (&config[field], session.tenant_of(config));
    let tenant = tenant.unwrap_or_else(|_| prior["tenant"].clone());
    let stays = !prior.is_null()
        && (source.is_null() || *source == prior[field])
        && tenant == prior["tenant"];
    if stays || !session.has_limited_role().await {
        return Ok(None);
    }
    let warning = |cause: &str| {
        let detail = format!(
            "Your role is limited to pools, and {cause}. If the apply fails here, it still releases any addresses that it destroys first."
        );
        Ok(Some(Diagnostic::new("The role cannot be checked", detail)))
    };
    if !is_fully_known(source) || !is_fully_known(&config["pool_selector"]) || !tenant.is_string() {
        return warning(&format!("the {field} or the tenant is not known yet"));
    }
    // Try a minimal request for the pool, because other values may be unknown. The size does not matter, since ipamd
    // checks the access role first.
    let mut trial = match (source, kind) {
        (Value::Null, _) => config.clone(),
        (_, ResourceKind::Pool) => json!({ field: source, "prefix_length": 32 }),
        _ => json!({ field: source }),
    };
    trial["name"] = format!("dry-run-{}", marker::random_suffix()).into();
    trial["tenant"] = tenant;
    let remote = RemoteObject::from_attributes(session, kind, &trial)?;
    let request = convert::build_create_request(kind, &trial);
    match remote.dry_run_create(request).await {
        Err(failure) if failure.code() == Some(Code::Forbidden) => Err(failure),
        // Only warn, because the same plan may create a pool that matches the selector.
        Err(failure) if failure.code() == Some(Code::NoPoolMatches) => {
            warning("none of them matches the selector yet")
        }
        _ => Ok(None),
    }
}
