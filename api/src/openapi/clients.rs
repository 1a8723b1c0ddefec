//! Adjusts the `OpenAPI` schemas for client code generators, without changing their meaning.
//!
//! 1. A patch has no defaults: a client would send them with every edit and reset fields that the user did not set.
//! 2. A field that a merge patch resets with `null` is nullable.
//! 3. A string has a format only if all generators support it.
//! 4. The first branch of a union that fits a document is the intended one.
//! 5. Integers have the largest maximum that JSON parsers keep exact; prefix lengths end at 128. A field that needs all 32 bits has
//!    the format `int64`, because `int32` is signed.
//! 6. Enum values have unique names, because some languages put them all in one scope.
//! 7. Response schemas allow additional properties: later versions add fields, and the Go and Java generators reject any that the
//!    schema does not allow. Schemas shared with requests are open too, although a node rejects unknown fields in a request.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

/// The `format` values of strings that all client generators support.
const KNOWN_STRING_FORMATS: &[&str] = &["date-time"];

/// The schemas that appear in both responses and requests.
const REQUEST_AND_RESPONSE_SCHEMAS: &[&str] = &[
    "Dns",
    "Exclusion",
    "MatchExpression",
    "PoolCidr",
    "PoolRef",
    "PoolSelector",
    "Reservations",
    "Route",
];

/// The largest integer that every JSON parser represents exactly.
pub(super) const JSON_SAFE_INTEGER_MAX: u64 = (1 << 53) - 1;
/// The largest prefix length, which is that of a single IPv6 address.
const PREFIX_LENGTH_MAX: u8 = 128;

/// Converts the schemas derived from the Rust types to those that client generators need.
pub(super) fn adapt_schemas_for_generators(schemas: &mut BTreeMap<String, Value>) {
    for (name, schema) in schemas.iter_mut() {
        if name.ends_with("Patch") {
            adapt_patch_schema(schema);
        }
        remove_unknown_string_formats(schema);
        set_integer_bounds(schema);
        add_enum_varnames(name, schema);
        // Mark `status` as read-only, but only in a resource, which has a `name`. In a condition or problem, `status`
        // is an ordinary field.
        let is_object = schema.pointer("/properties/name").is_some();
        let status = schema.pointer_mut("/properties/status");
        if let Some(status) = status.filter(|_| is_object).and_then(Value::as_object_mut) {
            status.insert("readOnly".to_owned(), true.into());
        }
    }
    let changes = json!({
        "type": "object",
        "description": "Keys and their new values. `null` removes a key; keys that are not listed are unchanged.",
        "additionalProperties": { "type": ["string", "null"] },
    });
    schemas.insert("LabelsPatch".to_owned(), changes);
    merge_schemas(schemas, "PoolDeletion", ["Pool", "PoolCascaded"]);
    if let Some(Value::Array(branches)) = schemas
        .get_mut("WatchObject")
        .map(|schema| schema["oneOf"].take())
    {
        // Use `anyOf` instead of `oneOf`: each branch allows additional fields, so an object may fit several.
        schemas.insert(
            "WatchObject".to_owned(),
            json!({ "description": "The affected object. The event's `type` determines its kind.", "anyOf": branches }),
        );
    }
    for (name, schema) in schemas {
        allow_extra_fields(
            schema,
            REQUEST_AND_RESPONSE_SCHEMAS.contains(&name.as_str()),
        );
    }
}

/// Sets `additionalProperties: true` on every object schema in `value` that does not set the keyword. With `anyway`, it
/// also overrides an existing value.
fn allow_extra_fields(value: &mut Value, anyway: bool) {
    match value {
        Value::Object(members) => {
            for member in members.values_mut() {
                allow_extra_fields(member, anyway);
            }
            let has_fields = members.get("properties").is_some_and(Value::is_object)
                && members.get("type").is_some_and(|kind| kind == "object");
            let may_grow = has_fields || members.contains_key("allOf");
            if may_grow && (anyway || !members.contains_key("additionalProperties")) {
                members.insert("additionalProperties".to_owned(), true.into());
            }
        }
        Value::Array(items) => {
            for item in items {
                allow_extra_fields(item, anyway);
            }
        }
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn adapt_patch_schema(schema: &mut Value) {
    let Some(properties) = schema.get_mut("properties").and_then(Value::as_object_mut) else {
        return;
    };
    for (field, property) in properties {
        let Some(members) = property.as_object_mut() else {
            continue;
        };
        members.remove("default");
        if members.contains_key("$ref") {
            *property = json!({ "oneOf": [property, { "type": "null" }] });
        } else if let Some(Value::String(kind)) = members.get("type")
            && !members.contains_key("enum")
            && field != "status"
        {
            members.insert("type".to_owned(), json!([kind, "null"]));
        }
        if matches!(
            field.as_str(),
            "labels" | "annotations" | "parameters" | "scope"
        ) {
            let text = property
                .to_string()
                .replace("schemas/Labels\"", "schemas/LabelsPatch\"");
            *property = serde_json::from_str(&text).expect("renaming keeps it valid JSON");
        }
    }
}

fn remove_unknown_string_formats(value: &mut Value) {
    match value {
        Value::Object(members) => {
            let of_text = members
                .get("type")
                .is_some_and(|kind| kind == "string" || kind[0] == "string");
            let format = members
                .get("format")
                .and_then(Value::as_str)
                .map(str::to_owned);
            if of_text
                && format.is_some_and(|format| !KNOWN_STRING_FORMATS.contains(&format.as_str()))
            {
                members.remove("format");
            }
            members.values_mut().for_each(remove_unknown_string_formats);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_unknown_string_formats),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

fn set_integer_bounds(value: &mut Value) {
    match value {
        Value::Object(members) => {
            let is_long = members
                .get("format")
                .is_some_and(|format| format == "int64");
            if is_long && !members.contains_key("maximum") {
                members.insert("maximum".to_owned(), JSON_SAFE_INTEGER_MAX.into());
            }
            for (name, member) in members.iter_mut() {
                if name.to_lowercase().ends_with("prefixlength") && member.get("minimum").is_some()
                {
                    member["maximum"] = PREFIX_LENGTH_MAX.into();
                }
                if needs_full_u32_range(name)
                    && member["format"] == "int32"
                    && member["maximum"].is_null()
                {
                    member["format"] = "int64".into();
                    member["maximum"] = u32::MAX.into();
                }
                set_integer_bounds(member);
            }
        }
        Value::Array(items) => items.iter_mut().for_each(set_integer_bounds),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => {}
    }
}

/// Whether a field needs all 32 bits: durations and Linux route attributes do.
fn needs_full_u32_range(field: &str) -> bool {
    field.ends_with("Seconds") || matches!(field, "table" | "priority")
}

fn add_enum_varnames(name: &str, schema: &mut Value) {
    let Some(words) = schema.get("enum").and_then(Value::as_array) else {
        return;
    };
    let names = words.iter().filter_map(Value::as_str).map(|word| {
        let mut characters = word.chars();
        let first = characters.next().map(|first| first.to_ascii_uppercase());
        format!(
            "{name}{}{}",
            first.map_or_default(String::from),
            characters.as_str()
        )
    });
    let names: Vec<String> = names.collect();
    schema["x-enum-varnames"] = json!(names);
}

/// Replaces the schema `name` with one object schema that has the fields of both `parts`, and requires only the fields
/// that both require.
fn merge_schemas(schemas: &mut BTreeMap<String, Value>, name: &str, parts: [&str; 2]) {
    let parts = parts.map(|part| schemas.get(part).cloned().unwrap_or_default());
    let mut properties = Map::new();
    for part in &parts {
        properties.extend(part["properties"].as_object().cloned().unwrap_or_default());
    }
    let required = |part: &Value| part["required"].as_array().cloned().unwrap_or_default();
    let second = required(&parts[1]);
    let both: Vec<Value> = required(&parts[0])
        .into_iter()
        .filter(|field| second.contains(field))
        .collect();
    if let Some(schema) = schemas.get_mut(name) {
        let mut merged = json!({ "type": "object", "description": schema["description"], "properties": properties });
        if !both.is_empty() {
            merged["required"] = both.into();
        }
        *schema = merged;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_schemas_allow_extra_fields_and_request_schemas_do_not() {
        let document: Value = serde_json::from_str(&super::super::generate()).unwrap();
        let further = |schema: &str| {
            document["components"]["schemas"][schema]["additionalProperties"].clone()
        };
        for (schema, more) in [
            ("Claim", true),
            ("Condition", true),
            ("Digest", true),
            ("PoolTree", true),
            ("Route", true),
            ("ClaimCreate", false),
            ("PoolPatch", false),
        ] {
            assert_eq!(further(schema), more, "{schema}");
        }
    }

    /// A client with a 31-bit lease field could not read a list that has a longer lease.
    #[test]
    fn duration_schemas_are_wide_enough_for_the_maximum() {
        let document: Value = serde_json::from_str(&super::super::generate()).unwrap();
        for (schema, field) in [
            ("Claim", "ttlSeconds"),
            ("ClaimPatch", "graceSeconds"),
            ("Pool", "maxTtlSeconds"),
            ("Route", "table"),
        ] {
            let property = &document["components"]["schemas"][schema]["properties"][field];
            let told = (&property["format"], &property["maximum"]);
            assert_eq!(
                told,
                (&"int64".into(), &u32::MAX.into()),
                "{schema}.{field}"
            );
        }
    }

    #[test]
    fn patch_schemas_have_no_defaults() {
        let document: Value = serde_json::from_str(&super::super::generate()).unwrap();
        let schemas = document["components"]["schemas"].as_object().unwrap();
        let patches: Vec<&String> = schemas
            .keys()
            .filter(|name| name.ends_with("Patch"))
            .collect();
        assert!(patches.len() > 4, "{patches:?}");
        for name in patches {
            // Without the names of the fields: a class has one that is called `default`.
            let mut schema = schemas[name].clone();
            let fields = schema["properties"].take();
            let fields = fields.as_object().into_iter().flat_map(Map::values);
            let text: String = fields.chain([&schema]).map(Value::to_string).collect();
            assert!(!text.contains("\"default\""), "{name}");
            assert!(!text.contains("schemas/Labels\""), "{name}");
        }
    }
}
