//! The `OpenAPI` 3.1 document, generated from the routes and from the schemas of requests and views.
//!
//! Nodes serve the copy in `openapi.json`. A test compares it with the generated one, so that a review sees every change of the
//! contract.
//!
//! Fields that start with `x-` hold what `OpenAPI` has no place for, so that `/docs` needs nothing but this document.

mod clients;
pub mod examples;
mod reference;
mod shared;

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use crate::headers::MERGE_PATCH;
use crate::problem::{CATALOGUE, Code, MEDIA_TYPE, Problem};
use crate::routes::{
    Method, Operation, Parameter, ParameterLocation, Response, ResponseBody, Values, operations,
};
use crate::{inline_schemas, requests, views};

/// The checked-in document, which nodes serve.
pub const DOCUMENT: &str = include_str!("../openapi.json");

/// Generates the document from the code, with a final newline.
pub fn generate() -> String {
    let mut document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "ipamd",
            "version": "v1",
            "description": "IP address management (IPAM), replicated with Raft. It allocates blocks of IP addresses, never to two holders at once. In a request, a field that is `null` counts as absent, except in a merge patch.",
            "license": { "name": "Apache-2.0 OR MIT", "identifier": "Apache-2.0 OR MIT" },
        },
        "servers": [{ "url": "/", "description": "Any node of the cluster" }],
        "security": [{}, { "token": [] }],
        "tags": reference::tags(),
        "x-guide": examples::GUIDE,
        "x-errors": reference::errors(),
        "paths": paths_object(),
        "components": {
            "schemas": component_schemas(),
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
        },
    });
    shared::share_repeated_parts(&mut document);
    format!("{document:#}\n")
}

fn paths_object() -> BTreeMap<&'static str, Map<String, Value>> {
    let mut paths: BTreeMap<&str, Map<String, Value>> = BTreeMap::new();
    for operation in operations() {
        let method = operation.method.as_str().to_lowercase();
        paths
            .entry(operation.path)
            .or_default()
            .insert(method, operation_object(operation));
    }
    paths
}

fn operation_object(operation: &Operation) -> Value {
    let of_path = operation.path_parameters().map(path_parameter);
    let others = operation.query_and_headers().map(parameter_object);
    let mut object = json!({
        "operationId": operation.id,
        "tags": [operation.tag],
        "summary": operation.summary,
        "description": operation_description(operation),
        "parameters": of_path.chain(others).collect::<Vec<_>>(),
        "responses": responses_object(operation),
        "x-access": reference::describe_access(operation),
        "x-errors": reference::own_error_codes(operation),
    });
    if let Some(schema) = operation.request {
        let bodies = examples::bodies();
        let example = bodies.into_iter().find(|(id, _)| *id == operation.id);
        let example = example.map(|(_, example)| example);
        let schema = json!({ "schema": schema_ref(schema), "example": example });
        let content = match operation.method {
            Method::Patch => json!({ MERGE_PATCH: schema, "application/json": schema }),
            Method::Get | Method::Post | Method::Delete => json!({ "application/json": schema }),
        };
        object["requestBody"] = json!({ "required": true, "content": content });
    }
    object
}

/// An operation's description, which generated clients show as its documentation.
fn operation_description(operation: &Operation) -> String {
    let answers = operation.responses.iter();
    let answers = answers.map(|response| format!("Returns {}: {}", response.status, response.doc));
    let mut lines: Vec<String> = answers.collect();
    if operation.is_mutation() {
        lines.push("With `dryRun=true` the response is the same, but nothing changes.".to_owned());
    }
    lines.join("\n\n")
}

fn path_parameter(name: &str) -> Value {
    let of_name = || json!(inline_schemas::Name::schema());
    let (schema, doc) = match name {
        "cidr" => (
            json!({ "type": "string" }),
            "An address or a CIDR. The slash may be literal or `%2F`.",
        ),
        "id" => (
            json!({ "type": "integer", "format": "int64", "minimum": 1, "maximum": clients::JSON_SAFE_INTEGER_MAX }),
            "A member's id.",
        ),
        "tenant" => (of_name(), "The tenant's name."),
        "pool" => (of_name(), "The pool's name."),
        "claim" => (of_name(), "The claim's name."),
        _ => (of_name(), "The object's name."),
    };
    let example = examples::of_path(name);
    json!({ "name": name, "in": "path", "required": true, "description": doc, "schema": schema, "example": example })
}

fn parameter_object(parameter: &Parameter) -> Value {
    let place = match parameter.place {
        ParameterLocation::Query => "query",
        ParameterLocation::Header => "header",
    };
    let schema = match parameter.values {
        Values::Text => json!({ "type": "string" }),
        Values::Needed => json!({ "type": "string", "minLength": 1, "examples": ["mail relay"] }),
        Values::Flag => json!({ "type": "boolean" }),
        Values::Number { min, max } => {
            json!({ "type": "integer", "format": "int64", "minimum": min, "maximum": max })
        }
        Values::Words(words) => json!({ "type": "string", "enum": words }),
    };
    let required = parameter.values == Values::Needed;
    let mut object = json!({ "name": parameter.name, "in": place, "required": required, "description": parameter.doc, "schema": schema });
    if let Values::Words([first, ..]) = parameter.values {
        object["example"] = json!(first);
    }
    object
}

fn responses_object(operation: &Operation) -> BTreeMap<String, Value> {
    let mut responses: BTreeMap<String, Value> = operation
        .responses
        .iter()
        .map(|one| (one.status.to_string(), response_object(operation, one)))
        .collect();
    let mut by_status: BTreeMap<u16, Vec<Code>> = BTreeMap::new();
    for code in operation.codes() {
        by_status.entry(code.status()).or_default().push(code);
    }
    for (status, codes) in by_status {
        let lines: Vec<String> = codes
            .iter()
            .map(|code| format!("`{code}`: {}", code.entry().title))
            .collect();
        let content = json!({ MEDIA_TYPE: { "schema": schema_ref("Problem") } });
        responses.insert(
            status.to_string(),
            json!({ "description": lines.join("; "), "content": content }),
        );
    }
    responses
}

fn response_object(operation: &Operation, response: &Response) -> Value {
    let (media, schema) = match response.body {
        ResponseBody::Json(schema) => ("application/json", schema_ref(schema)),
        ResponseBody::ListOf(schema) => ("application/json", paginated_list_schema(schema)),
        ResponseBody::EventsOf(schema) => {
            let doc = format!(
                "An endless stream of server-sent events; the data of each is a `{schema}` as JSON."
            );
            let events = json!({ "type": "string", "description": doc, "x-event-schema": schema_ref(schema) });
            (views::EVENT_STREAM, events)
        }
        ResponseBody::Other("application/json") => {
            ("application/json", json!({ "type": "object" }))
        }
        ResponseBody::Other(media) if media.starts_with("text/") => {
            (media, json!({ "type": "string" }))
        }
        ResponseBody::Other(media) => (media, json!({ "type": "string", "format": "binary" })),
    };
    let mut content = json!({ "schema": schema });
    if let Some(example) = examples::of_response(operation, response) {
        content["example"] = example;
    }
    let mut object = json!({ "description": response.doc, "content": { media: content } });
    if operation.path.starts_with("/v1/") {
        object["headers"] = json!({
            "Ipam-Revision": header_object("The revision of the state that the response shows."),
            "Ipam-Leader": header_object("The leader's id, if the node knows a leader."),
            "Ipam-Staleness-Ms": header_object("For local reads: an upper bound on the age of the state, in milliseconds."),
        });
    }
    object
}

fn header_object(doc: &str) -> Value {
    json!({ "description": doc, "schema": { "type": "integer", "format": "int64" } })
}

fn paginated_list_schema(schema: &str) -> Value {
    let mut list = json!({
        "type": "object",
        "additionalProperties": true,
        "required": ["items", "revision"],
        "properties": {
            "items": { "type": "array", "items": schema_ref(schema) },
            "nextPageToken": { "type": "string", "description": "The token for the next page. Absent on the last page." },
            "revision": { "type": "integer", "format": "int64", "description": "The revision at which the listing's first page was read. A watch from this revision has every later change." },
        },
    });
    if matches!(schema, "Holding" | "Change" | "ObjectChange" | "SearchHit") {
        list["properties"]["historySince"] = json!({ "type": "string", "format": "date-time", "description": "The start of the retained history, if the list is read from it." });
        list["properties"]["historyGaps"] = json!({ "type": "array", "items": schema_ref("HistoryGap"), "description": "The periods that a restore from a backup has lost." });
    }
    list
}

fn schema_ref(schema: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{schema}") })
}

/// The schemas of merge patches: each one's name, the name of the create request that it copies, and its description. A
/// patch has the fields of that request, all optional.
const MERGE_PATCH_SCHEMAS: [(&str, &str, &str); 4] = [
    (
        "ClassPatch",
        "ClassCreate",
        "An edit of a class, as a merge patch (RFC 7396). An absent field is unchanged; `null` resets a field to its default. Labels, annotations and `reservations` are merged key by key.",
    ),
    (
        "TenantPatch",
        "TenantCreate",
        "An edit of a tenant, as a merge patch (RFC 7396). An absent field is unchanged; `null` resets a field to its default. Labels, annotations and `quota` are merged key by key. Lowering a quota releases nothing.",
    ),
    (
        "PoolPatch",
        "PoolCreate",
        "An edit of a pool, as a merge patch (RFC 7396). An absent field is unchanged; `null` resets a field to its default. Labels, annotations, `dns`, `parameters`, `scope` and `reservations` are merged key by key; arrays are replaced. Existing allocations stay even if the new policy would refuse them, and `status.outOfPolicy` counts them.",
    ),
    (
        "ClaimPatch",
        "ClaimCreate",
        "An edit of a claim, as a merge patch (RFC 7396). An absent field is unchanged; `null` resets a field to its default. Labels and annotations are merged key by key. An immutable field may be included if it matches the original request or the allocated block.",
    ),
];

/// Returns the schemas that the routes name, and every schema that those schemas refer to, by name.
fn component_schemas() -> BTreeMap<String, Value> {
    let mut schemas = BTreeMap::new();
    register_schema::<requests::TenantCreate>(&mut schemas, "TenantCreate");
    register_schema::<requests::PoolCreate>(&mut schemas, "PoolCreate");
    register_schema::<requests::ClaimCreate>(&mut schemas, "ClaimCreate");
    register_schema::<requests::ClassCreate>(&mut schemas, "ClassCreate");
    register_schema::<views::Class>(&mut schemas, "Class");
    register_schema::<requests::Batch>(&mut schemas, "Batch");
    register_schema::<requests::MemberAdd>(&mut schemas, "MemberAdd");
    register_schema::<requests::ClaimConfirm>(&mut schemas, "ClaimConfirm");
    register_schema::<requests::ClaimRenew>(&mut schemas, "ClaimRenew");
    register_schema::<requests::AllocationReclaim>(&mut schemas, "AllocationReclaim");
    register_schema::<requests::SettingsPatch>(&mut schemas, "SettingsPatch");
    register_schema::<views::Settings>(&mut schemas, "Settings");
    register_schema::<requests::ClockAdvance>(&mut schemas, "ClockAdvance");
    register_schema::<views::ClockAdvanced>(&mut schemas, "ClockAdvanced");
    register_schema::<requests::OwnerRelease>(&mut schemas, "OwnerRelease");
    register_schema::<requests::HoldingRef>(&mut schemas, "HoldingRef");
    register_schema::<views::OwnerReleased>(&mut schemas, "OwnerReleased");
    register_schema::<requests::OwnersReconcile>(&mut schemas, "OwnersReconcile");
    register_schema::<views::Reconciled>(&mut schemas, "Reconciled");
    register_schema::<views::Tenant>(&mut schemas, "Tenant");
    register_schema::<views::Pool>(&mut schemas, "Pool");
    register_schema::<views::PoolDeletion>(&mut schemas, "PoolDeletion");
    register_schema::<views::PoolCascaded>(&mut schemas, "PoolCascaded");
    register_schema::<requests::PoolResize>(&mut schemas, "PoolResize");
    register_schema::<requests::PoolSplit>(&mut schemas, "PoolSplit");
    register_schema::<requests::PoolMerge>(&mut schemas, "PoolMerge");
    register_schema::<requests::PoolMove>(&mut schemas, "PoolMove");
    register_schema::<requests::PoolInsert>(&mut schemas, "PoolInsert");
    register_schema::<requests::PoolRename>(&mut schemas, "PoolRename");
    register_schema::<requests::ClaimGrow>(&mut schemas, "ClaimGrow");
    register_schema::<requests::ClaimHandover>(&mut schemas, "ClaimHandover");
    register_schema::<requests::ClaimRename>(&mut schemas, "ClaimRename");
    register_schema::<requests::ClaimMove>(&mut schemas, "ClaimMove");
    register_schema::<requests::ClaimRestore>(&mut schemas, "ClaimRestore");
    register_schema::<views::ObjectChange>(&mut schemas, "ObjectChange");
    register_schema::<views::PlanChange>(&mut schemas, "PlanChange");
    register_schema::<views::Free>(&mut schemas, "Free");
    register_schema::<views::PoolTree>(&mut schemas, "PoolTree");
    register_schema::<views::PoolCells>(&mut schemas, "PoolCells");
    register_schema::<views::PoolMap>(&mut schemas, "PoolMap");
    register_schema::<views::Claim>(&mut schemas, "Claim");
    register_schema::<views::Batch>(&mut schemas, "BatchAnswer");
    register_schema::<views::Allocation>(&mut schemas, "Allocation");
    register_schema::<views::Lookup>(&mut schemas, "Lookup");
    register_schema::<views::SearchHit>(&mut schemas, "SearchHit");
    register_schema::<views::Holding>(&mut schemas, "Holding");
    register_schema::<views::HistoryGap>(&mut schemas, "HistoryGap");
    register_schema::<views::EventPage>(&mut schemas, "EventPage");
    register_schema::<views::TimeCorrected>(&mut schemas, "TimeCorrected");
    register_schema::<views::WatchEvent>(&mut schemas, "WatchEvent");
    register_schema::<requests::TokenCreate>(&mut schemas, "TokenCreate");
    register_schema::<requests::BindingCreate>(&mut schemas, "BindingCreate");
    register_schema::<views::Token>(&mut schemas, "Token");
    register_schema::<views::Binding>(&mut schemas, "Binding");
    register_schema::<views::WhoAmI>(&mut schemas, "WhoAmI");
    register_schema::<crate::sign_in::SignInOptions>(&mut schemas, "SignInOptions");
    register_schema::<crate::sign_in::SignInExchange>(&mut schemas, "SignInExchange");
    register_schema::<crate::sign_in::SignedIn>(&mut schemas, "SignedIn");
    register_schema::<views::Change>(&mut schemas, "Change");
    register_schema::<requests::RecoveryReport>(&mut schemas, "RecoveryReport");
    register_schema::<views::Recovery>(&mut schemas, "Recovery");
    register_schema::<views::TenantRecovery>(&mut schemas, "TenantRecovery");
    register_schema::<views::HostReport>(&mut schemas, "HostReport");
    register_schema::<views::Cluster>(&mut schemas, "Cluster");
    register_schema::<views::Digest>(&mut schemas, "Digest");
    register_schema::<views::Health>(&mut schemas, "Health");
    register_schema::<views::Rebuild>(&mut schemas, "Rebuild");
    register_schema::<Problem>(&mut schemas, "Problem");
    inline_schemas::inline_references(&mut schemas);
    for (name, request, doc) in MERGE_PATCH_SCHEMAS {
        let mut schema = schemas[request].clone();
        schema["description"] = doc.into();
        let members = schema.as_object_mut().expect("a schema is an object");
        members.remove("required");
        let ignored = "Accepted and ignored, so that a response can be sent back as a request.";
        members["properties"]["status"] = json!({ "type": "object", "description": ignored });
        schemas.insert(name.to_owned(), schema);
    }
    let codes: Vec<&str> = CATALOGUE.iter().map(|entry| entry.name).collect();
    let problem = schemas.get_mut("Problem").expect("it was added above");
    problem["properties"]["code"]["enum"] = json!(codes);
    clients::adapt_schemas_for_generators(&mut schemas);
    schemas
}

fn register_schema<T: ToSchema>(schemas: &mut BTreeMap<String, Value>, name: &str) {
    let mut parts: Vec<(String, RefOr<Schema>)> = Vec::new();
    T::schemas(&mut parts);
    parts.push((name.to_owned(), <T as PartialSchema>::schema()));
    for (name, schema) in parts {
        let schema = serde_json::to_value(schema).expect("a schema is plain JSON");
        let earlier = schemas.insert(name.clone(), schema.clone());
        assert!(
            earlier.is_none_or(|earlier| earlier == schema),
            "two schemas are called {name}"
        );
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `UPDATE_OPENAPI=1 cargo test --workspace --lib openapi` regenerates the file.
    #[test]
    fn checked_in_openapi_document_is_up_to_date() {
        let generated = generate();
        if std::env::var_os("UPDATE_OPENAPI").is_some() {
            std::fs::write(
                concat!(env!("CARGO_MANIFEST_DIR"), "/openapi.json"),
                &generated,
            )
            .unwrap();
        } else {
            assert!(
                DOCUMENT == generated,
                "openapi.json is out of date: regenerate it with UPDATE_OPENAPI=1"
            );
        }
    }

    #[test]
    fn every_field_has_a_description() {
        fn assert_described(schema: &Value, name: &str) {
            for (field, property) in schema["properties"].as_object().into_iter().flatten() {
                let forms = [property, &property["oneOf"][0]];
                assert!(
                    forms.iter().any(|form| form["description"].is_string()),
                    "{name}.{field}"
                );
            }
            for key in ["oneOf", "anyOf", "allOf"] {
                for part in schema[key].as_array().into_iter().flatten() {
                    assert_described(part, name);
                }
            }
        }
        for (name, schema) in component_schemas() {
            assert_described(&schema, &name);
        }
    }

    #[test]
    fn every_reference_resolves() {
        fn assert_refs_resolve(value: &Value, document: &Value) {
            match value {
                Value::Object(members) => {
                    if let Some(Value::String(target)) = members.get("$ref") {
                        assert!(document.pointer(&target[1..]).is_some(), "{target}");
                    }
                    members
                        .values()
                        .for_each(|member| assert_refs_resolve(member, document));
                }
                Value::Array(items) => items
                    .iter()
                    .for_each(|item| assert_refs_resolve(item, document)),
                Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
            }
        }
        let document: Value = serde_json::from_str(&generate()).unwrap();
        assert_refs_resolve(&document, &document);
    }
}
