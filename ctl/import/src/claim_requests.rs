//! Names and validates the claim requests of an import.

use api::Problem;
use api::requests::{ClaimCreate, Naming};
use ipam_types::name::Name;
use serde_json::{Map, Value};

use crate::sanitize_names::default_claim_name;

/// Names an unnamed claim after its block, so that it is the same claim in every import.
pub(crate) fn set_default_claim_name(fields: &mut Map<String, Value>) {
    if fields.contains_key("name") {
        return;
    }
    if let Some(cidr) = fields.get("cidr").and_then(Value::as_str) {
        let name = default_claim_name(cidr);
        fields.insert("name".to_owned(), name.into());
    }
}

/// Validates a claim as a node would, and returns it with its size in bytes.
pub(crate) fn validate_claim(
    fields: Map<String, Value>,
    tenant: &Name,
) -> Result<(ClaimCreate, usize), Problem> {
    let document = Value::Object(fields);
    let body = document.to_string();
    let naming = Naming {
        idempotency_key: None,
        random: &|| 0,
    };
    ClaimCreate::parse(body.as_bytes(), tenant, naming)?;
    let claim = serde_json::from_value(document).map_err(Problem::invalid_json)?;
    Ok((claim, body.len()))
}
