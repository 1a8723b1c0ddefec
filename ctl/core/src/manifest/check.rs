//! Validates a manifest document as the server would, before any request is sent.

use api::Problem;
use api::requests::{ClaimCreate, ClassCreate, Naming, PoolCreate, TenantCreate};
use ipam_types::name::Name;
use serde_json::{Map, Value, json};

use super::unwrapped::UnwrappedDocument;
use super::{DocumentLocation, Key, Kind, ManifestDocument, Paths, ValidationError, without_nulls};
use crate::marks;

/// Validates every field of a document; `tenant` is the default tenant. Returns the validated document and, for a
/// document of another system, a note on how it was converted.
pub(super) fn validate_document(
    unwrapped: UnwrappedDocument,
    tenant: Option<&Name>,
) -> Result<(ManifestDocument, Option<String>), Vec<ValidationError>> {
    let UnwrappedDocument {
        location,
        kind,
        tenant: stated,
        mut fields,
        mut defaults,
        block,
        paths,
        conversion,
    } = unwrapped;
    // Take `status` out of the fields, because the API would accept and ignore it. The block and the marks in it become
    // request fields below.
    let status = fields.remove("status").unwrap_or_default();
    let status = block.map_or(
        status,
        |block| json!({ "allocatedCIDRs": [block], "allocatedCIDR": block }),
    );
    let assigned = request_fields_from_status(kind, &fields, &status);
    defaults.extend(marks::from_status(&fields, &status));
    if status["cidrs"].is_array() && status["formerAddresses"].is_null() {
        defaults.extend(marks::from_legacy_text(&fields));
    }
    let name = parse_required_name(&location, &paths, &fields)?;
    let tenant = match (kind, &stated) {
        (Kind::Tenant, _) => name.clone(),
        (_, Some(text)) => Name::new(text).map_err(|error| {
            vec![invalid_value_error(
                &location,
                &paths.of("tenant"),
                text,
                &error,
            )]
        })?,
        (_, None) => tenant.cloned().ok_or_else(|| {
            vec![ValidationError::field(
                &location,
                &paths.of("tenant"),
                "is missing",
                "a tenant here, or --tenant for all",
            )]
        })?,
    };
    let body = without_nulls(&fields).to_string();
    let naming = Naming {
        idempotency_key: None,
        random: &|| 0,
    };
    let parsed = match kind {
        Kind::Tenant => TenantCreate::parse(body.as_bytes()),
        Kind::Class => ClassCreate::parse(body.as_bytes(), &tenant),
        Kind::Pool => PoolCreate::parse(body.as_bytes(), &tenant),
        Kind::Claim => ClaimCreate::parse(body.as_bytes(), &tenant, naming),
    };
    match parsed {
        Ok(_) => {
            let key = Key { kind, tenant, name };
            let conversion = conversion.map(|from| format!("{from} became {key}"));
            let document = ManifestDocument {
                location,
                key,
                fields,
                defaults,
                assigned,
                paths,
            };
            Ok((document, conversion))
        }
        Err(problem) => Err(errors(&location, &paths, &problem)),
    }
}

/// Converts the block and aliases in a document's status to request fields, so that an object created from the document
/// gets the same block and aliases.
fn request_fields_from_status(
    kind: Kind,
    fields: &Map<String, Value>,
    status: &Value,
) -> Map<String, Value> {
    let mut assigned = Map::new();
    let is_child = fields.get("parent").is_some_and(|parent| !parent.is_null());
    if kind == Kind::Pool && status["aliases"].is_array() {
        assigned.insert("aliases".to_owned(), status["aliases"].clone());
    }
    // Take a child pool's block from the status only if the document has no `cidrs`. A child pool with several blocks
    // lists them all there.
    let has_cidrs = fields.get("cidrs").is_some_and(Value::is_array);
    let block = match kind {
        Kind::Pool if is_child && !has_cidrs => &status["allocatedCIDRs"][0],
        Kind::Claim => &status["allocatedCIDR"],
        Kind::Class | Kind::Pool | Kind::Tenant => &Value::Null,
    };
    if block.is_string() {
        assigned.insert("cidr".to_owned(), block.clone());
        if kind == Kind::Claim && !status["pool"].is_null() {
            assigned.insert("pool".to_owned(), status["pool"].clone());
        }
    }
    assigned
}

/// Converts the field errors of an API problem to validation errors, with each field's path as the file spells it.
pub fn errors(
    location: &DocumentLocation,
    paths: &Paths,
    problem: &Problem,
) -> Vec<ValidationError> {
    let fields = problem.fields();
    if fields.is_empty() {
        return vec![ValidationError {
            location: location.clone(),
            text: format!("{} ({})", problem.detail, problem.code),
        }];
    }
    fields
        .iter()
        .map(|field| {
            ValidationError::field(
                location,
                &paths.of(&field.field),
                &field.problem,
                &field.allowed,
            )
        })
        .collect()
}

/// Parses the document's `name`. A manifest must name even its claims, so that applying it again finds the same
/// objects.
fn parse_required_name(
    location: &DocumentLocation,
    paths: &Paths,
    fields: &Map<String, Value>,
) -> Result<Name, Vec<ValidationError>> {
    let path = paths.of("name");
    match fields.get("name") {
        Some(Value::String(text)) => Name::new(text)
            .map_err(|error| vec![invalid_value_error(location, &path, text, &error)]),
        Some(_) => Err(vec![ValidationError::field(
            location,
            &path,
            "is not a string",
            "a name",
        )]),
        None => Err(vec![ValidationError::field(
            location,
            &path,
            "is missing",
            "a name",
        )]),
    }
}

fn invalid_value_error(
    location: &DocumentLocation,
    path: &str,
    text: &str,
    error: &dyn std::fmt::Display,
) -> ValidationError {
    ValidationError {
        location: location.clone(),
        text: format!("{path} is {text:?}, which is {error}"),
    }
}
