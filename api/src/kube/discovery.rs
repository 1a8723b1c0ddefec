//! The documents from which clients learn the kinds: discovery, and OpenAPI v3 for validation and `kubectl explain`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value, json};

use super::kind::{Field, Kind, Shape, VERSION};
use super::metadata::hash;
use super::schema::METADATA;

/// The version of Kubernetes whose API conventions are followed.
const KUBERNETES_MINOR: &str = "34";

/// All documents about some kinds, by their paths without the leading slash.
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
        documents.insert(path.clone(), resources(&group_version, &kinds).to_string());
        let openapi = openapi(&kinds).to_string();
        // Clients cache the document by this URL.
        let url = format!("/openapi/v3/{path}?hash={:032X}", hash(&openapi));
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
        // kubectl knows `List` only if there is a version v1, and ignores a version without resources.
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

fn resources(group_version: &str, kinds: &[&Kind]) -> Value {
    let resource = |kind: &&Kind| {
        json!({
            "name": kind.plural, "singularName": kind.name.to_lowercase(), "kind": kind.name,
            "namespaced": kind.is_namespaced, "verbs": kind.verbs, "shortNames": kind.short_names,
        })
    };
    let resources: Vec<Value> = kinds.iter().map(resource).collect();
    json!({ "apiVersion": "v1", "kind": "APIResourceList", "groupVersion": group_version, "resources": resources })
}

fn openapi(kinds: &[&Kind]) -> Value {
    let mut document = json!({ "openapi": "3.0.0", "info": { "title": "ipamd", "version": env!("CARGO_PKG_VERSION") } });
    for kind in kinds {
        let identity = json!({ "group": kind.group, "version": VERSION, "kind": kind.name });
        let reversed: Vec<&str> = kind.group.split('.').rev().collect();
        let name = format!("{}.{VERSION}.{}", reversed.join("."), kind.name);
        let mut schema = schema(Shape::Object(&[
            Field("apiVersion", Shape::Text, "The API group and its version."),
            Field("kind", Shape::Text, "The kind of the object."),
            Field(
                "metadata",
                Shape::Object(METADATA),
                "Standard object metadata.",
            ),
        ]));
        schema["properties"]["spec"] = described(Shape::Object(kind.spec), "What is requested.");
        schema["properties"]["status"] = described(
            Shape::Object(kind.status),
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
        let parameter = |name: &str, place: &str| json!({ "name": name, "in": place, "required": place == "path", "schema": { "type": "string" } });
        let mut in_path = vec![parameter("name", "path")];
        in_path.extend(kind.is_namespaced.then(|| parameter("namespace", "path")));
        let content = json!({ "application/json": { "schema": { "$ref": format!("#/components/schemas/{name}") } } });
        let mut operation = json!({
            "x-kubernetes-group-version-kind": identity,
            "responses": { "200": { "description": "The object.", "content": content } },
        });
        document["paths"][&path] = json!({ "parameters": in_path, "get": operation });
        if kind.verbs.contains(&"patch") {
            // From these, kubectl learns that the server validates fields and has dry runs.
            operation["parameters"] = json!(
                ["dryRun", "fieldManager", "fieldValidation"].map(|name| parameter(name, "query"))
            );
            operation["requestBody"] = json!({ "content": { "application/merge-patch+json": { "schema": { "type": "object" } } } });
            document["paths"][&path]["patch"] = operation;
        }
    }
    document
}

fn described(shape: Shape, description: &str) -> Value {
    let mut schema = schema(shape);
    schema["description"] = description.into();
    schema
}

fn schema(shape: Shape) -> Value {
    let mut result = json!({ "type": shape.type_name() });
    match shape {
        Shape::Object(fields) => {
            for Field(name, shape, description) in fields {
                result["properties"][*name] = described(*shape, description);
            }
        }
        Shape::List(item) => result["items"] = schema(*item),
        Shape::Map(item) => result["additionalProperties"] = schema(*item),
        Shape::Opaque => result["x-kubernetes-preserve-unknown-fields"] = true.into(),
        Shape::Text | Shape::Integer | Shape::Number | Shape::Flag => {}
    }
    result
}
