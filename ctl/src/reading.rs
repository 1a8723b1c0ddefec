//! Exposes the manifest parser without a cluster, for tests and fuzzing.

use ctl_core::manifest::{self, Kind};
use ipam_types::name::Name;
use serde_json::{Value, json};

/// Parses a manifest into one line per document, in creation order. `tenant` is the default tenant of pools and claims.
///
/// # Errors
/// All validation errors, as they would be printed.
pub fn documents(text: &str, tenant: Option<&Name>) -> Result<Vec<Value>, Vec<String>> {
    let documents = manifest::of_text(text, tenant)?;
    Ok(documents
        .iter()
        .map(|document| {
            let mut fields = document.creation();
            fields["kind"] = json!(document.key.kind);
            if document.key.kind != Kind::Tenant {
                fields["tenant"] = json!(document.key.tenant.as_str());
            }
            fields
        })
        .collect())
}
