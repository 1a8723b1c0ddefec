//! What a row says: a claim, a pool, or why it is neither.

use allocator::name::Name;
use api::requests::path::block;
use serde_json::{Map, Value};

use super::columns::ASSIGNED;
use super::sanitize_names;
use crate::clock;

/// Told once of a file.
pub(super) const ALLOCATIONS_SAY_LESS: &str = "a list of allocations has no labels, annotations and descriptions; an export of claims has them";

/// What a row says.
#[derive(Debug, PartialEq)]
pub(super) enum ParsedRow {
    /// Fields of a claim with its `cidr`; the name and the pool may be absent. `space` is where its pool is.
    Claim(Map<String, Value>),
    /// Fields of a pool.
    Pool(Map<String, Value>),
    /// It is no claim, which is as it should be.
    Skipped(String),
    /// The same of an object of another kind than is read here.
    OfOtherKind(String),
    /// It should be a claim, and is none.
    Wrong(String),
    /// It is no row: something to be told of the file.
    Remark(String),
}

/// Only claims that hold their block can be asked for; a reservation is one where a claim withholds it.
pub(super) fn held(mut fields: Map<String, Value>, own_tenant: &Name) -> ParsedRow {
    let word = |field: &str| fields.get(field).and_then(Value::as_str);
    let is_named = word("name").or(word("claim")).is_some();
    // What is no purpose is told by the check of the field.
    let held_as = word("purpose").filter(|purpose| match *purpose {
        "Child" => true,
        "Reservation" => !is_named,
        _ => false,
    });
    if let Some(purpose) = held_as {
        return ParsedRow::Skipped(format!("it is held as a {purpose}"));
    }
    if let Some(tenant) = word("tenant").filter(|tenant| *tenant != own_tenant.as_str()) {
        // A list of allocations has those of other tenants among its own.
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
    // A claim says how long its lease is, or leaves that to its pool; of an allocation the rest is all that is known.
    if let Some(text) = word("expiresAt").filter(|_| fields.contains_key("claim")) {
        let expires: api::scalar::Time = match text.parse() {
            Ok(expires) => expires,
            // Without its end the lease would last for ever.
            Err(allowed) => {
                return ParsedRow::Wrong(format!("expiresAt is {text:?}; allowed: {allowed}"));
            }
        };
        let left_ms = expires.0.saturating_sub(clock::now_ms());
        if left_ms == 0 {
            return ParsedRow::Skipped("its lease is over".to_owned());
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
            // What is no block is told by the check of the field, as it was written.
            if let Ok(block) = block(cidr.trim()) {
                fields.insert("cidr".to_owned(), block.to_string().into());
            }
        }
        Some(_) => {}
        None => return ParsedRow::Wrong("cidr is missing".to_owned()),
    }
    sanitize_names::made_possible(&mut fields);
    ParsedRow::Claim(fields)
}
