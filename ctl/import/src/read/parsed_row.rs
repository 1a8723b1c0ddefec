//! The result of parsing one imported row: a claim, a pool, or the reason why it is neither.

use api::requests::path::block;
use ctl_core::clock;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::{Map, Value, json};

use crate::facts::SpaceHint;
use crate::facts::origin::TerraformResource;
use crate::text::columns::SERVER_ASSIGNED_COLUMNS;
use crate::text::sanitize_names::{self, OTHER_TENANT_LABEL, OTHER_TENANT_NAME_PREFIX};

/// Printed once per file.
pub(crate) const ALLOCATIONS_LACK_METADATA_NOTE: &str = "a list of allocations has no labels, annotations and descriptions; an export of claims has them";

/// The result of parsing one row.
#[derive(Debug, PartialEq)]
pub(crate) enum ParsedRow {
    /// Fields of a claim with its `cidr`; the name and the pool may be absent. `space` is where its pool is.
    Claim(Box<Record>),
    /// Fields of a pool.
    Pool(Box<Record>),
    /// Fields of a class.
    Class(Map<String, Value>),
    /// Fields of the tenant, from a Terraform state.
    Tenant(Box<Record>),
    /// A slice of `KubeSlice`, which becomes several rows.
    Slice(Box<Slice>),
    /// The row is intentionally not imported.
    Skipped(String),
    /// The object is skipped because it is of another kind.
    OfOtherKind(String),
    /// The row is invalid.
    Invalid(String),
    /// Not a row, but a note about the file.
    Remark(String),
}

/// The unchecked fields of a document, and what its reader knows besides.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Record {
    pub(crate) fields: Map<String, Value>,
    /// Counts unless the fields name a space.
    pub(crate) space: SpaceHint,
    pub(crate) former_name: String,
    /// Why the other fields cannot be read.
    pub(crate) unreadable: Option<String>,
    pub(crate) is_of_other_tenant: bool,
    pub(crate) is_allocation: bool,
    pub(crate) terraform: Option<Box<TerraformResource>>,
}

impl From<Map<String, Value>> for Box<Record> {
    fn from(fields: Map<String, Value>) -> Self {
        Self::new(Record {
            fields,
            ..Record::default()
        })
    }
}

/// What a `SliceIpam` states.
#[derive(Debug, PartialEq)]
pub(crate) struct Slice {
    /// Empty if it has none.
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) range: Option<Prefix>,
    pub(crate) subnet_size: Option<u64>,
    /// One for each subnet.
    pub(crate) rows: Vec<ParsedRow>,
}

/// Converts an exported claim or allocation to a request. Of allocations, only claims that hold their block are imported, including
/// reservations made by claims.
pub(crate) fn parse_claim_row(mut fields: Map<String, Value>, own_tenant: &Name) -> ParsedRow {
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
        return ParsedRow::Invalid(format!(
            "it belongs to tenant {tenant}; import it with --tenant {tenant}"
        ));
    }
    if let Some(text) = word("generation").filter(|text| text.parse::<u64>().is_err()) {
        return ParsedRow::Invalid(format!(
            "generation is {text:?}; allowed: a number. The row may have a comma too many"
        ));
    }
    let is_export = ["generation", "phase"]
        .iter()
        .all(|it| fields.contains_key(*it))
        && !fields.contains_key("claim");
    let exported = match is_export
        .then(|| parse_exported_status(&fields))
        .transpose()
    {
        Ok(exported) => exported,
        Err(reason) => return ParsedRow::Invalid(reason),
    };
    if !is_export && word("phase").is_some_and(|phase| phase.eq_ignore_ascii_case("Released")) {
        return ParsedRow::Skipped("it was released".to_owned());
    }
    // A claim has its lease duration, or uses the pool's. An allocation has only its expiry time.
    if let Some(text) = word("expiresAt").filter(|_| fields.contains_key("claim")) {
        let expires: api::scalar::Time = match text.parse() {
            Ok(expires) => expires,
            // Ignoring the expiry time would make the lease permanent.
            Err(allowed) => {
                return ParsedRow::Invalid(format!("expiresAt is {text:?}; allowed: {allowed}"));
            }
        };
        let left_ms = expires.0.saturating_sub(clock::now_ms());
        if left_ms == 0 {
            return ParsedRow::Skipped("its lease has expired".to_owned());
        }
        fields.insert("ttlSeconds".to_owned(), left_ms.div_ceil(1_000).into());
    }
    let is_of_other_tenant = is_of_other_tenant(&fields);
    let is_allocation = fields.contains_key("claim");
    // The generation dates the fact.
    for ignored in SERVER_ASSIGNED_COLUMNS
        .iter()
        .filter(|field| **field != "generation")
    {
        fields.remove(*ignored);
    }
    fields.extend(exported.map(|status| ("exported".to_owned(), status)));
    if let Some(claim) = fields.remove("claim") {
        fields.entry("name").or_insert(claim);
    }
    if let Some(Value::String(pool)) = fields.get("pool")
        && let Some((tenant, name)) = pool.split_once('/')
    {
        let long = json!({ "tenant": tenant, "name": name });
        fields.insert("pool".to_owned(), long);
    }
    match fields.get("cidr") {
        Some(Value::String(cidr)) => {
            // Field validation reports a value that is not a block, as it was written.
            if let Ok(block) = block(cidr.trim()) {
                fields.insert("cidr".to_owned(), block.to_string().into());
            } else if is_export {
                return ParsedRow::Invalid(format!(
                    "cidr is {cidr:?}; allowed: an address or a CIDR"
                ));
            }
        }
        Some(_) => {}
        None => return ParsedRow::Invalid("cidr is missing".to_owned()),
    }
    sanitize_names::sanitize_fields(&mut fields);
    ParsedRow::Claim(Box::new(Record {
        fields,
        is_of_other_tenant,
        is_allocation,
        ..Record::default()
    }))
}

/// The field `exported` of a claim, from the phase and the deadline in its row.
fn parse_exported_status(fields: &Map<String, Value>) -> Result<Value, String> {
    let word = |field: &str| fields.get(field).and_then(Value::as_str);
    let stated = word("phase").unwrap_or_default();
    let phase = ["Allocated", "InUse", "Released"]
        .into_iter()
        .find(|it| it.eq_ignore_ascii_case(stated));
    let phase =
        phase.ok_or_else(|| format!("phase is {stated:?}; allowed: Allocated, InUse, Released"))?;
    let field = if phase == "Released" {
        "reclaimAt"
    } else {
        "expiresAt"
    };
    match word(field).map(|text| (text, text.parse::<api::scalar::Time>())) {
        // A lease with a length starts again, so its old end does not matter.
        Some((_, Err(_))) if phase != "Released" && fields.contains_key("ttlSeconds") => {
            Ok(json!({ "phase": phase }))
        }
        Some((text, Err(allowed))) => Err(format!("{field} is {text:?}; allowed: {allowed}")),
        end => Ok(json!({ "phase": phase, "endsAt": end.map(|(text, _)| text) })),
    }
}

/// Whether a row of an export stands for another tenant's block. Any claim can have such a name and label, but then its row has
/// `allocatedAt`.
fn is_of_other_tenant(row: &Map<String, Value>) -> bool {
    let field = |name: &str| row.get(name).unwrap_or(&Value::Null);
    field("allocatedAt").is_null()
        && field("purpose") == "Reservation"
        && field("labels").get(OTHER_TENANT_LABEL).is_some()
        && field("name")
            .as_str()
            .is_some_and(|it| it.starts_with(OTHER_TENANT_NAME_PREFIX))
}
