//! The result of parsing one imported row: a claim, a pool, or the reason why it is neither.

use allocator::name::Name;
use api::requests::path::block;
use serde_json::{Map, Value};

use super::columns::ASSIGNED;
use super::sanitize_names;
use crate::clock;

/// Printed once per file.
pub(super) const ALLOCATIONS_SAY_LESS: &str = "a list of allocations has no labels, annotations and descriptions; an export of claims has them";

/// The result of parsing one row.
#[derive(Debug, PartialEq)]
pub(super) enum ParsedRow {
    /// Fields of a claim with its `cidr`; the name and the pool may be absent. `space` is where its pool is.
    Claim(Map<String, Value>),
    /// Fields of a pool.
    Pool(Map<String, Value>),
    /// Fields of a class.
    Class(Map<String, Value>),
    /// The row is intentionally not imported.
    Skipped(String),
    /// The object is skipped because it is of another kind.
    OfOtherKind(String),
    /// The row is invalid.
    Wrong(String),
    /// Not a row, but a note about the file.
    Remark(String),
}

/// Converts an exported claim or allocation to a request. Only claims that hold their block are imported, including reservations
/// made by claims.
pub(super) fn held(mut fields: Map<String, Value>, own_tenant: &Name) -> ParsedRow {
    let word = |field: &str| fields.get(field).and_then(Value::as_str);
    let is_named = word("name").or(word("claim")).is_some();
    // Field validation reports an invalid purpose.
    let held_as = word("purpose").filter(|purpose| match *purpose {
        "Child" => true,
        "Reservation" => !is_named,
        _ => false,
    });
    if let Some(purpose) = held_as {
        return ParsedRow::Skipped(format!("its purpose is {purpose}"));
    }
    if let Some(tenant) = word("tenant").filter(|tenant| *tenant != own_tenant.as_str()) {
        // A list of allocations includes those of other tenants.
        if word("claim").is_some() || word("purpose").is_some() {
            return ParsedRow::Skipped(format!("it is held by tenant {tenant}"));
        }
        return ParsedRow::Wrong(format!(
            "it belongs to tenant {tenant}; import it with --tenant {tenant}"
        ));
    }
    if word("phase").is_some_and(|phase| phase.eq_ignore_ascii_case("Released")) {
        return ParsedRow::Skipped("it was released".to_owned());
    }
    // A claim has its lease duration, or uses the pool's. An allocation has only its expiry time.
    if let Some(text) = word("expiresAt").filter(|_| fields.contains_key("claim")) {
        let expires: api::scalar::Time = match text.parse() {
            Ok(expires) => expires,
            // Ignoring the expiry time would make the lease permanent.
            Err(allowed) => {
                return ParsedRow::Wrong(format!("expiresAt is {text:?}; allowed: {allowed}"));
            }
        };
        let left_ms = expires.0.saturating_sub(clock::now_ms());
        if left_ms == 0 {
            return ParsedRow::Skipped("its lease has expired".to_owned());
        }
        fields.insert("ttlSeconds".to_owned(), left_ms.div_ceil(1_000).into());
    }
    // The plan takes the generation out, for a recovery.
    for ignored in ASSIGNED.iter().filter(|field| **field != "generation") {
        fields.remove(*ignored);
    }
    if let Some(claim) = fields.remove("claim") {
        fields.entry("name").or_insert(claim);
    }
    if let Some(Value::String(pool)) = fields.get("pool")
        && let Some((tenant, name)) = pool.split_once('/')
    {
        let long = serde_json::json!({ "tenant": tenant, "name": name });
        fields.insert("pool".to_owned(), long);
    }
    match fields.get("cidr") {
        Some(Value::String(cidr)) => {
            // Field validation reports a value that is not a block, as it was written.
            if let Ok(block) = block(cidr.trim()) {
                fields.insert("cidr".to_owned(), block.to_string().into());
            }
        }
        Some(_) => {}
        None => return ParsedRow::Wrong("cidr is missing".to_owned()),
    }
    sanitize_names::sanitize_fields(&mut fields);
    ParsedRow::Claim(fields)
}
