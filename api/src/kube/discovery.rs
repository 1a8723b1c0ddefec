//! The documents from which clients learn the kinds: discovery, OpenAPI v3 for validation and `kubectl explain`, and OpenAPI v2,
//! from which Argo CD computes its diffs.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use super::kind::{FieldShape, Kind, SchemaField, VERSION};
use super::metadata::truncated_sha256;
use super::patch::merge;
use super::schema::METADATA_FIELDS;

/// The version of Kubernetes whose API conventions are followed.
const KUBERNETES_MINOR: &str = "34";

/// Builds the discovery and OpenAPI documents for `kinds`, keyed by their URL paths without the leading slash.
pub fn documents(kinds: &[&Kind]) -> BTreeMap<String, String> {
    let mut documents = BTreeMap::new();
    let (mut groups, mut index) = (Vec::new(), Map::new());
    for group in kinds
        .iter()
        .map(|kind| kind.group)
        .collect::<BTreeSet<&str>>()
    {
        let kinds: Vec<&Kind> = kinds
            .iter()
            .copied()
            .filter(|kind| kind.group == group)
            .collect();
        let group_version = format!("{group}/{VERSION}");
        let path = format!("apis/{group_version}");
        let version = json!({ "groupVersion": group_version, "version": VERSION });
        let described = json!({ "apiVersion": "v1", "kind": "APIGroup", "name": group, "versions": [version], "preferredVersion": version });
        documents.insert(format!("apis/{group}"), described.to_string());
        groups.push(described);
        documents.insert(
            path.clone(),
            api_resource_list(&group_version, &kinds).to_string(),
        );
        let openapi = openapi_v3_document(&kinds).to_string();
        // Put the document's hash into its URL, because clients cache the document by URL.
        let url = format!(
            "/openapi/v3/{path}?hash={:032X}",
            truncated_sha256(&openapi)
        );
        documents.insert(format!("openapi/v3/{path}"), openapi);
        index.insert(path, json!({ "serverRelativeURL": url }));
    }
    let git_version = format!(
        "v1.{KUBERNETES_MINOR}.0+ipamd-{}",
        env!("CARGO_PKG_VERSION")
    );
    for (path, document) in [
        (
            "api",
            json!({ "kind": "APIVersions", "versions": ["v1"], "serverAddressByClientCIDRs": [] }),
        ),
        // List one resource under v1. kubectl knows the kind `List` only if the version v1 exists, and it ignores a
        // version without resources.
        (
            "api/v1",
            json!({
                "apiVersion": "v1", "kind": "APIResourceList", "groupVersion": "v1",
                "resources": [{ "name": "namespaces", "singularName": "namespace", "kind": "Namespace", "namespaced": false, "verbs": ["get"] }],
            }),
        ),
        (
            "apis",
            json!({ "apiVersion": "v1", "kind": "APIGroupList", "groups": groups }),
        ),
        (
            "openapi/v2",
            convert_to_openapi_v2(openapi_v3_document(kinds)),
        ),
        ("openapi/v3", json!({ "paths": index })),
        (
            "version",
            json!({
                "major": "1", "minor": KUBERNETES_MINOR, "gitVersion": git_version,
                "gitCommit": "", "gitTreeState": "", "buildDate": "", "goVersion": "", "compiler": "", "platform": "",
            }),
        ),
    ] {
        documents.insert(path.to_owned(), document.to_string());
    }
    documents
}

fn api_resource_list(group_version: &str, kinds: &[&Kind]) -> Value {
    let resource = |kind: &&Kind| {
        json!({
            "name": kind.plural, "singularName": kind.name.to_lowercase(), "kind": kind.name,
            "namespaced": kind.is_namespaced, "verbs": kind.verbs, "shortNames": kind.short_names,
        })
    };
    let resources: Vec<Value> = kinds.iter().map(resource).collect();
    json!({ "apiVersion": "v1", "kind": "APIResourceList", "groupVersion": group_version, "resources": resources })
}

fn openapi_v3_document(kinds: &[&Kind]) -> Value {
    let mut document = json!({ "openapi": "3.0.0", "info": { "title": "ipamd", "version": env!("CARGO_PKG_VERSION") } });
    for kind in kinds {
        let identity = json!({ "group": kind.group, "version": VERSION, "kind": kind.name });
        let reversed: Vec<&str> = kind.group.split('.').rev().collect();
        let name = format!("{}.{VERSION}.{}", reversed.join("."), kind.name);
        let mut schema = schema_for_shape(FieldShape::Object(&[
            SchemaField(
                "apiVersion",
                FieldShape::Text,
                "The API group and its version.",
            ),
            SchemaField("kind", FieldShape::Text, "The kind of the object."),
            SchemaField(
                "metadata",
                FieldShape::Object(METADATA_FIELDS),
                "Standard object metadata.",
            ),
        ]));
        schema["properties"]["spec"] =
            schema_with_description(FieldShape::Object(kind.spec), "What is requested.");
        schema["properties"]["status"] = schema_with_description(
            FieldShape::Object(kind.status),
            "What the server has made of it. Read-only.",
        );
        schema["description"] = kind.description.into();
        schema["x-kubernetes-group-version-kind"] = json!([identity]);
        document["components"]["schemas"][&name] = schema;

        let namespace = if kind.is_namespaced {
            "/namespaces/{namespace}"
        } else {
            ""
        };
        let path = format!(
            "/apis/{}{namespace}/{}/{{name}}",
            kind.api_version(),
            kind.plural
        );
        let parameter = |name: &str, location: &str| json!({ "name": name, "in": location, "required": location == "path", "schema": { "type": "string" } });
        let mut in_path = vec![parameter("name", "path")];
        in_path.extend(kind.is_namespaced.then(|| parameter("namespace", "path")));
        let content = json!({ "application/json": { "schema": { "$ref": format!("#/components/schemas/{name}") } } });
        let mut operation = json!({
            "x-kubernetes-group-version-kind": identity,
            "responses": { "200": { "description": "The object.", "content": content } },
        });
        document["paths"][&path] = json!({ "parameters": in_path, "get": operation });
        if kind.verbs.contains(&"patch") {
            // Declare these parameters, from which kubectl learns that the server validates fields and supports dry
            // runs.
            operation["parameters"] = json!(
                ["dryRun", "fieldManager", "fieldValidation"].map(|name| parameter(name, "query"))
            );
            operation["requestBody"] = json!({ "content": { "application/merge-patch+json": { "schema": { "type": "object" } } } });
            document["paths"][&path]["patch"] = operation;
        }
    }
    document
}

/// Converts an OpenAPI v3 document to version 2. The result includes the paths, because a kube-apiserver keeps only the
/// definitions to which a path refers.
fn convert_to_openapi_v2(mut openapi: Value) -> Value {
    let mut paths = openapi["paths"].take();
    let plain = |parameters: &mut Value| {
        for parameter in parameters.as_array_mut().into_iter().flatten() {
            merge(parameter, &json!({ "schema": null, "type": "string" }));
        }
    };
    for item in paths.as_object_mut().into_iter().flat_map(Map::values_mut) {
        for (key, member) in item.as_object_mut().into_iter().flatten() {
            if key == "parameters" {
                plain(member);
                continue;
            }
            let reference =
                member["responses"]["200"]["content"]["application/json"]["schema"]["$ref"]
                    .as_str();
            let reference = reference.map(|text| text.replace("components/schemas", "definitions"));
            merge(
                member,
                &json!({ "requestBody": null, "responses": { "200": { "content": null, "schema": { "$ref": reference } } } }),
            );
            if key == "patch" {
                plain(&mut member["parameters"]);
                member["consumes"] = json!(["application/merge-patch+json"]);
            }
        }
    }
    json!({ "swagger": "2.0", "info": openapi["info"], "paths": paths, "definitions": openapi["components"]["schemas"] })
}

fn schema_with_description(shape: FieldShape, description: &str) -> Value {
    let mut schema = schema_for_shape(shape);
    schema["description"] = description.into();
    schema
}

fn schema_for_shape(shape: FieldShape) -> Value {
    let mut result = json!({ "type": shape.type_name() });
    match shape {
        FieldShape::Object(fields) => {
            for SchemaField(name, shape, description) in fields {
                result["properties"][*name] = schema_with_description(*shape, description);
            }
        }
        FieldShape::List(item) => result["items"] = schema_for_shape(*item),
        FieldShape::Map(item) => result["additionalProperties"] = schema_for_shape(*item),
        FieldShape::IntegerOrText => result["format"] = "int-or-string".into(),
        FieldShape::Opaque => result["x-kubernetes-preserve-unknown-fields"] = true.into(),
        FieldShape::Text | FieldShape::Integer | FieldShape::Number | FieldShape::Flag => {}
    }
    result
}
