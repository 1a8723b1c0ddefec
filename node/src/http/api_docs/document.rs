//! Reads the parts of the `OpenAPI` document. An absent part reads as empty, because most parts of a schema are optional.

use serde_json::Value;

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The items of an array.
pub(super) fn items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The keys and values of an object.
pub(super) fn members(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// The name of the schema to which a `$ref` points.
pub(super) fn referenced_name(schema: &Value) -> Option<&str> {
    schema["$ref"]
        .as_str()?
        .strip_prefix("#/components/schemas/")
}

/// The part of the document to which a `$ref` points, or the given part if it is no reference.
pub(super) fn resolve<'a>(document: &'a Value, part: &'a Value) -> &'a Value {
    let pointer = text(&part["$ref"]).strip_prefix('#');
    pointer.and_then(|it| document.pointer(it)).unwrap_or(part)
}

/// Concatenates the parts that were rendered from a list.
pub(super) fn join(parts: impl Iterator<Item = String>) -> String {
    parts.collect()
}
