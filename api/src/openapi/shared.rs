//! Moves the parameters, headers and responses that several operations have into `components`, and refers to them there.

use std::collections::BTreeMap;

use serde_json::{Value, json};

/// Replaces the parts of `document` that occur more than once with references.
pub(super) fn share_repeated_parts(document: &mut Value) {
    for kind in ["parameters", "headers", "responses"] {
        let mut places = BTreeMap::<String, Vec<Place>>::new();
        for place in places_of(document, kind) {
            let part = document.pointer(&place.pointer).expect("the part exists");
            places.entry(part.to_string()).or_default().push(place);
        }
        let mut repeated: Vec<_> = places.into_values().filter(|it| it.len() > 1).collect();
        repeated.sort_by_key(|places| std::cmp::Reverse(places.len()));
        for places in repeated {
            // The most common variant gets the plain name, and each other variant that of its first operation too.
            let mut name = places[0].name.clone();
            if !document["components"][kind][&name].is_null() {
                name = format!("{name}.{}", places[0].operation);
            }
            let reference = json!({ "$ref": format!("#/components/{kind}/{name}") });
            for Place { pointer, .. } in places {
                let part = document.pointer_mut(&pointer).expect("the part exists");
                let part = std::mem::replace(part, reference.clone());
                document["components"][kind][&name] = part;
            }
        }
    }
}

struct Place {
    pointer: String,
    name: String,
    operation: String,
}

fn places_of(document: &Value, kind: &str) -> Vec<Place> {
    let mut places = Vec::new();
    for (path, methods) in members(&document["paths"]) {
        for (method, operation) in members(methods) {
            let mut add = |within: String, name: &str| {
                places.push(Place {
                    pointer: format!("/paths/{}/{method}/{within}", path.replace('/', "~1")),
                    name: name.to_owned(),
                    operation: operation["operationId"]
                        .as_str()
                        .unwrap_or_default()
                        .to_owned(),
                });
            };
            let parameters = operation["parameters"].as_array().into_iter().flatten();
            for (index, parameter) in parameters.enumerate().filter(|_| kind == "parameters") {
                add(
                    format!("parameters/{index}"),
                    parameter["name"].as_str().unwrap_or_default(),
                );
            }
            for (status, response) in members(&operation["responses"]) {
                for (name, _) in members(&response["headers"]).filter(|_| kind == "headers") {
                    add(format!("responses/{status}/headers/{name}"), name);
                }
                // A generated client names the inline schema of a successful response after its operation.
                if kind == "responses" && !status.starts_with('2') {
                    add(format!("responses/{status}"), status);
                }
            }
        }
    }
    places
}

fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}
