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

/// The note that is printed once for each file that lists allocations instead of claims.
pub(crate) const ALLOCATIONS_LACK_METADATA_NOTE: &str = "a list of allocations has no labels, annotations and descriptions; an export of claims has them";

/// The result of parsing one row.
#[derive(Debug, PartialEq)]
pub(crate) enum ParsedRow {
    /// The fields of a claim, including its `cidr`. The name and the pool may be absent. The field `space` names the
    /// space of the claim's pool.
    Claim(Box<Record>),
    /// Fields of a pool.
    Pool(Box<Record>),
    /// Fields of a class.
    Class(Map<String, Value>),
    /// Fields of the tenant, from a Terraform state.
    Tenant(Box<Record>),
    /// A `SliceIpam` object of `KubeSlice`, which has a row for each of its subnets.
    Slice(Box<Slice>),
    /// The row is intentionally not imported, for the given reason.
    Skipped(String),
    /// The object is skipped because `--from` does not import its Kubernetes kind. The text is the reason to report.
    OfOtherKind(String),
    /// The row is invalid, for the given reason.
    Invalid(String),
    /// Not a row, but a note about the file.
    Remark(String),
}

/// The unvalidated API fields of a claim, pool or tenant, and what the file's reader knows about their origin.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Record {
    pub(crate) fields: Map<String, Value>,
    /// The space in which to find the claim's pool. A space in `fields` takes precedence.
    pub(crate) space: SpaceHint,
    pub(crate) former_name: String,
    /// Why the row cannot be read in full. `None` if it was read without an error.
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

/// The contents of a `SliceIpam` object of `KubeSlice`.
#[derive(Debug, PartialEq)]
pub(crate) struct Slice {
    /// The Kubernetes namespace of the `SliceIpam`, or empty if it has none.
    pub(crate) namespace: String,
    pub(crate) name: String,
    pub(crate) range: Option<Prefix>,
    pub(crate) subnet_size: Option<u64>,
    /// One row for each subnet of the slice.
    pub(crate) rows: Vec<ParsedRow>,
}

/// Converts an exported claim or allocation to a request. An allocation is imported only if a claim holds its block,
/// which includes claims with the purpose `Reservation`.
pub(crate) fn parse_claim_row(mut fields: Map<String, Value>, own_tenant: &Name) -> ParsedRow {
    let word = |field: &str| fields.get(field).and_then(Value::as_str);
    let is_named = word("name").or(word("claim")).is_some();
    // Skip child pools and a pool's own reservations, which no claim holds. An invalid purpose passes, so that field
    // validation reports it.
    let held_as = word("purpose").filter(|purpose| match *purpose {
        "Child" => true,
        "Reservation" => !is_named,
        _ => false,
    });
    if let Some(purpose) = held_as {
        return ParsedRow::Skipped(format!("its purpose is {purpose}"));
    }
    if let Some(tenant) = word("tenant").filter(|tenant| *tenant != own_tenant.as_str()) {
        // A list of allocations includes the blocks of other tenants, so skip such a row instead of refusing it.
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
    // An allocation states only when its claim lease expires, so convert the remaining time to `ttlSeconds`. A claim
    // needs no conversion: it has its own lease duration, or uses the pool's.
    if let Some(text) = word("expiresAt").filter(|_| fields.contains_key("claim")) {
        let expires: api::scalar::Time = match text.parse() {
            Ok(expires) => expires,
            // Refuse the row, because ignoring an invalid expiry time would make the claim permanent.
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
    // Remove the fields that the server assigns, except `generation`, which tells later stages how recent the row is.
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
            // Normalize a valid block. Outside an export, leave an invalid value as it was written, so that field
            // validation reports it.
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

/// Builds a claim's field `exported` from the phase and the deadline in the claim's row.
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
        // Ignore an invalid expiry time if the claim has `ttlSeconds`, because its lease then starts again.
        Some((_, Err(_))) if phase != "Released" && fields.contains_key("ttlSeconds") => {
            Ok(json!({ "phase": phase }))
        }
        Some((text, Err(allowed))) => Err(format!("{field} is {text:?}; allowed: {allowed}")),
        end => Ok(json!({ "phase": phase, "endsAt": end.map(|(text, _)| text) })),
    }
}

/// Whether a row of an export is a placeholder for another tenant's block. A real claim could have the same name prefix
/// and label, but its row would also have `allocatedAt`.
fn is_of_other_tenant(row: &Map<String, Value>) -> bool {
    let field = |name: &str| row.get(name).unwrap_or(&Value::Null);
    field("allocatedAt").is_null()
        && field("purpose") == "Reservation"
        && field("labels").get(OTHER_TENANT_LABEL).is_some()
        && field("name")
            .as_str()
            .is_some_and(|it| it.starts_with(OTHER_TENANT_NAME_PREFIX))
}
