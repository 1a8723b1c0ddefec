//! The `OpenAPI` 3.1 document, generated from the routes and from the schemas of requests and views.
//!
//! Nodes serve the copy in `openapi.json`. A test compares it with the generated one, so that a review sees every change of the
//! contract.

mod clients;
pub mod examples;

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

use crate::headers::MERGE_PATCH;
use crate::problem::{CATALOGUE, Code, MEDIA_TYPE, Problem};
use crate::routes::{
    Method, Operation, Parameter, ParameterLocation, Response, ResponseBody, Values, operations,
};
use crate::{requests, views};

/// The checked-in document, which nodes serve.
pub const DOCUMENT: &str = include_str!("../openapi.json");

/// Generates the document from the code, with a final newline.
pub fn generate() -> String {
    let document = json!({
        "openapi": "3.1.0",
        "info": {
            "title": "ipamd",
            "version": "v1",
            "description": "IP address management (IPAM), replicated with Raft. It allocates blocks of IP addresses, never to two holders at once. In a request, a field that is `null` counts as absent, except in a merge patch.",
            "license": { "name": "Apache-2.0 OR MIT", "identifier": "Apache-2.0 OR MIT" },
        },
        "servers": [{ "url": "/", "description": "Any node of the cluster" }],
        "security": [{}, { "token": [] }],
        "paths": paths(),
        "components": {
            "schemas": schemas(),
            "securitySchemes": { "token": { "type": "http", "scheme": "bearer" } },
        },
    });
    format!("{document:#}\n")
}

fn paths() -> BTreeMap<&'static str, Map<String, Value>> {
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
    let others = operation.query_and_headers().map(parameter);
    let mut object = json!({
        "operationId": operation.id,
        "tags": [operation.tag],
        "summary": operation.summary,
        "description": description(operation),
        "parameters": of_path.chain(others).collect::<Vec<_>>(),
        "responses": responses(operation),
    });
    if let Some(schema) = operation.request {
        let bodies = examples::bodies();
        let example = bodies.into_iter().find(|(id, _)| *id == operation.id);
        let example = example.map(|(_, example)| example);
        let schema = json!({ "schema": reference(schema), "example": example });
        let content = match operation.method {
            Method::Patch => json!({ MERGE_PATCH: schema, "application/json": schema }),
            Method::Get | Method::Post | Method::Delete => json!({ "application/json": schema }),
        };
        object["requestBody"] = json!({ "required": true, "content": content });
    }
    object
}

/// An operation's description, which generated clients show as its documentation.
fn description(operation: &Operation) -> String {
    let answers = operation.responses.iter();
    let answers = answers.map(|response| format!("Returns {}: {}", response.status, response.doc));
    let mut lines: Vec<String> = answers.collect();
    if operation.is_mutation() {
        lines.push("With `dryRun=true` the response is the same, but nothing changes.".to_owned());
    }
    lines.join("\n\n")
}

fn path_parameter(name: &str) -> Value {
    let (schema, doc) = match name {
        "cidr" => (
            json!({ "type": "string" }),
            "An address or a CIDR. The slash may be literal or `%2F`.",
        ),
        "id" => (
            json!({ "type": "integer", "format": "int64", "minimum": 1, "maximum": clients::WHOLE_MAX }),
            "A member's id.",
        ),
        _ => (json!(crate::scalar::name_schema()), "The object's name."),
    };
    let example = examples::of_path(name);
    json!({ "name": name, "in": "path", "required": true, "description": doc, "schema": schema, "example": example })
}

fn parameter(parameter: &Parameter) -> Value {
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

fn responses(operation: &Operation) -> BTreeMap<String, Value> {
    let mut responses: BTreeMap<String, Value> = operation
        .responses
        .iter()
        .map(|one| (one.status.to_string(), response(operation, one)))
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
        let content = json!({ MEDIA_TYPE: { "schema": reference("Problem") } });
        responses.insert(
            status.to_string(),
            json!({ "description": lines.join("; "), "content": content }),
        );
    }
    responses
}

fn response(operation: &Operation, response: &Response) -> Value {
    let (media, schema) = match response.body {
        ResponseBody::Json(schema) => ("application/json", reference(schema)),
        ResponseBody::ListOf(schema) => ("application/json", list_of(schema)),
        ResponseBody::EventsOf(schema) => {
            let doc = format!(
                "An endless stream of server-sent events; the data of each is a `{schema}` as JSON."
            );
            let events = json!({ "type": "string", "description": doc, "x-event-schema": reference(schema) });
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
    if let Some(example) = examples::of_answer(&response.body) {
        content["example"] = example;
    }
    let mut object = json!({ "description": response.doc, "content": { media: content } });
    if operation.path.starts_with("/v1/") {
        object["headers"] = json!({
            "Ipam-Revision": header("The revision of the state that the response shows."),
            "Ipam-Leader": header("The leader's id, if the node knows a leader."),
            "Ipam-Staleness-Ms": header("For local reads: an upper bound on the age of the state, in milliseconds."),
        });
    }
    object
}

fn header(doc: &str) -> Value {
    json!({ "description": doc, "schema": { "type": "integer", "format": "int64" } })
}

fn list_of(schema: &str) -> Value {
    let mut list = json!({
        "type": "object",
        "additionalProperties": true,
        "required": ["items", "revision"],
        "properties": {
            "items": { "type": "array", "items": reference(schema) },
            "nextPageToken": { "type": "string", "description": "The token for the next page. Absent on the last page." },
            "revision": { "type": "integer", "format": "int64", "description": "The revision at which the page was read." },
        },
    });
    if matches!(schema, "Holding" | "Change") {
        list["properties"]["historySince"] = json!({ "type": "string", "format": "date-time", "description": "The start of the retained history." });
    }
    list
}

fn reference(schema: &str) -> Value {
    json!({ "$ref": format!("#/components/schemas/{schema}") })
}

/// Merge patch schemas. Each has the fields of the create request, all optional.
const PATCHES: [(&str, &str, &str); 4] = [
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

/// The schemas that the routes name, and all that these refer to.
fn schemas() -> BTreeMap<String, Value> {
    let mut schemas = BTreeMap::new();
    add::<requests::TenantCreate>(&mut schemas, "TenantCreate");
    add::<requests::PoolCreate>(&mut schemas, "PoolCreate");
    add::<requests::ClaimCreate>(&mut schemas, "ClaimCreate");
    add::<requests::ClassCreate>(&mut schemas, "ClassCreate");
    add::<views::Class>(&mut schemas, "Class");
    add::<requests::Batch>(&mut schemas, "Batch");
    add::<requests::MemberAdd>(&mut schemas, "MemberAdd");
    add::<requests::ClaimConfirm>(&mut schemas, "ClaimConfirm");
    add::<requests::ClaimRenew>(&mut schemas, "ClaimRenew");
    add::<requests::AllocationReclaim>(&mut schemas, "AllocationReclaim");
    add::<requests::SettingsPatch>(&mut schemas, "SettingsPatch");
    add::<views::Settings>(&mut schemas, "Settings");
    add::<requests::ClockAdvance>(&mut schemas, "ClockAdvance");
    add::<views::ClockAdvanced>(&mut schemas, "ClockAdvanced");
    add::<requests::OwnerRelease>(&mut schemas, "OwnerRelease");
    add::<requests::HoldingRef>(&mut schemas, "HoldingRef");
    add::<views::OwnerReleased>(&mut schemas, "OwnerReleased");
    add::<requests::OwnersReconcile>(&mut schemas, "OwnersReconcile");
    add::<views::Reconciled>(&mut schemas, "Reconciled");
    add::<views::Tenant>(&mut schemas, "Tenant");
    add::<views::Pool>(&mut schemas, "Pool");
    add::<views::PoolDeletion>(&mut schemas, "PoolDeletion");
    add::<views::PoolCascaded>(&mut schemas, "PoolCascaded");
    add::<requests::PoolResize>(&mut schemas, "PoolResize");
    add::<requests::PoolSplit>(&mut schemas, "PoolSplit");
    add::<requests::PoolMerge>(&mut schemas, "PoolMerge");
    add::<requests::PoolMove>(&mut schemas, "PoolMove");
    add::<requests::PoolInsert>(&mut schemas, "PoolInsert");
    add::<requests::PoolRename>(&mut schemas, "PoolRename");
    add::<requests::ClaimGrow>(&mut schemas, "ClaimGrow");
    add::<requests::ClaimHandover>(&mut schemas, "ClaimHandover");
    add::<views::PlanChange>(&mut schemas, "PlanChange");
    add::<views::Free>(&mut schemas, "Free");
    add::<views::PoolTree>(&mut schemas, "PoolTree");
    add::<views::PoolCells>(&mut schemas, "PoolCells");
    add::<views::PoolMap>(&mut schemas, "PoolMap");
    add::<views::Claim>(&mut schemas, "Claim");
    add::<views::Batch>(&mut schemas, "BatchAnswer");
    add::<views::Allocation>(&mut schemas, "Allocation");
    add::<views::Lookup>(&mut schemas, "Lookup");
    add::<views::SearchHit>(&mut schemas, "SearchHit");
    add::<views::Holding>(&mut schemas, "Holding");
    add::<views::EventPage>(&mut schemas, "EventPage");
    add::<views::TimeCorrected>(&mut schemas, "TimeCorrected");
    add::<views::WatchEvent>(&mut schemas, "WatchEvent");
    add::<requests::TokenCreate>(&mut schemas, "TokenCreate");
    add::<requests::BindingCreate>(&mut schemas, "BindingCreate");
    add::<views::Token>(&mut schemas, "Token");
    add::<views::Binding>(&mut schemas, "Binding");
    add::<views::WhoAmI>(&mut schemas, "WhoAmI");
    add::<views::Change>(&mut schemas, "Change");
    add::<requests::RecoveryReport>(&mut schemas, "RecoveryReport");
    add::<views::Recovery>(&mut schemas, "Recovery");
    add::<views::TenantRecovery>(&mut schemas, "TenantRecovery");
    add::<views::HostReport>(&mut schemas, "HostReport");
    add::<views::Cluster>(&mut schemas, "Cluster");
    add::<views::Digest>(&mut schemas, "Digest");
    add::<views::Health>(&mut schemas, "Health");
    add::<views::Rebuild>(&mut schemas, "Rebuild");
    add::<Problem>(&mut schemas, "Problem");
    for (name, request, doc) in PATCHES {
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
    clients::adapt(&mut schemas);
    schemas
}

fn add<T: ToSchema>(schemas: &mut BTreeMap<String, Value>, name: &str) {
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

    /// `UPDATE_OPENAPI=1 cargo test -p ipam-api` regenerates the file.
    #[test]
    fn the_checked_in_document_is_what_the_code_makes() {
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
                "openapi.json is not what the code makes: UPDATE_OPENAPI=1 writes it anew"
            );
        }
    }

    #[test]
    fn every_reference_leads_somewhere() {
        fn check(value: &Value, schemas: &Value) {
            match value {
                Value::Object(members) => {
                    if let Some(Value::String(target)) = members.get("$ref") {
                        let name = target.strip_prefix("#/components/schemas/").unwrap();
                        assert!(schemas.get(name).is_some(), "{target}");
                    }
                    members.values().for_each(|member| check(member, schemas));
                }
                Value::Array(items) => items.iter().for_each(|item| check(item, schemas)),
                Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
            }
        }
        let document: Value = serde_json::from_str(&generate()).unwrap();
        check(&document, &document["components"]["schemas"]);
    }
}
