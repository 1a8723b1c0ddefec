//! Renders schemas as tables of fields, each with its type, default and meaning.

use serde_json::Value;

use super::document::{items, join, members, referenced_name, resolve, text};
use super::markdown::{escape_html, render_inline, render_markdown};

/// A field or parameter, as a row of a table in the API reference.
pub(super) struct Field<'a> {
    pub(super) name: &'a str,
    pub(super) schema: &'a Value,
    pub(super) description: &'a str,
    pub(super) is_required: bool,
    /// Whether to show `false` as the default of a boolean field whose schema states no default.
    pub(super) is_false_if_absent: bool,
}

/// The section that defines every named type.
pub(super) fn render_types(document: &Value) -> String {
    let types = join(
        members(&document["components"]["schemas"]).map(|(name, schema)| {
            let mut html = format!("<section id=\"type-{name}\"><h3>{name}</h3>\n")
                + &render_markdown(text(&schema["description"]));
            if schema["properties"].is_null() {
                html = format!(
                    "{html}<p>Type: {}.{}</p>\n",
                    render_type(schema),
                    render_limits(schema)
                );
            }
            html + &render_object_fields(document, name, schema, &Value::Null) + "</section>\n"
        }),
    );
    format!("<h2 id=\"types\">Types</h2>\n{types}")
}

/// The table of an object's fields, or nothing if the schema has none. The required fields come first, and then those that the
/// example has, because most readers need only these.
pub(super) fn render_object_fields(
    document: &Value,
    name: &str,
    schema: &Value,
    example: &Value,
) -> String {
    let mut fields = Vec::new();
    let own = ["oneOf", "anyOf"]
        .into_iter()
        .flat_map(|key| items(&schema[key]));
    let included = items(&schema["allOf"]).map(|part| resolve(document, part));
    for object in [schema].into_iter().chain(own).chain(included) {
        // Show `false` as the default of booleans only in requests, whose schemas alone forbid additional properties.
        // Patches are an exception, because an absent field is unchanged there.
        let is_false_if_absent =
            object["additionalProperties"] == false && !name.ends_with("Patch");
        fields.extend(
            members(&object["properties"]).map(|(field, property)| Field {
                name: field,
                schema: property,
                description: text(
                    &alternatives(property).next().unwrap_or(property)["description"],
                ),
                is_required: items(&object["required"]).any(|required| required == field),
                is_false_if_absent,
            }),
        );
    }
    fields.sort_by_key(|field| (!field.is_required, example[field.name].is_null()));
    render_fields("Field", &fields)
}

/// A table of fields, or nothing if there are none. `heading` names the first column.
pub(super) fn render_fields(heading: &str, fields: &[Field<'_>]) -> String {
    if fields.is_empty() {
        return String::new();
    }
    let rows = join(fields.iter().map(|field| {
        let note = match &field.schema["default"] {
            _ if field.is_required => "<small>required</small>".to_owned(),
            Value::Null if field.is_false_if_absent && field.schema["type"] == "boolean" => {
                render_default("false")
            }
            Value::Null => String::new(),
            Value::String(default) => render_default(default),
            default => render_default(&default.to_string()),
        };
        format!(
            "<tr><td><code>{}</code></td><td>{}{note}</td><td>{}{}</td></tr>\n",
            escape_html(field.name),
            render_type(field.schema),
            render_inline(field.description),
            render_limits(field.schema)
        )
    }));
    format!("<table><tr><th>{heading}</th><th>Type</th><th>Meaning</th></tr>\n{rows}</table>\n")
}

fn render_default(value: &str) -> String {
    format!("<small>default <code>{}</code></small>", escape_html(value))
}

/// A schema's type, with links to the named types in it.
pub(super) fn render_type(schema: &Value) -> String {
    if let Some(name) = referenced_name(schema) {
        return format!("<a href=\"#type-{name}\">{name}</a>");
    }
    let mut forms: Vec<String> = alternatives(schema).map(render_type).collect();
    if !forms.is_empty() {
        forms.dedup();
        return forms.join(" or ");
    }
    let kinds = [&schema["type"]].into_iter().chain(items(&schema["type"]));
    match kinds.map(text).find(|kind| !["", "null"].contains(kind)) {
        Some("array") => format!("array of {}", render_type(&schema["items"])),
        Some("object") if schema["additionalProperties"]["type"].is_string() => {
            format!("map of {}", render_type(&schema["additionalProperties"]))
        }
        Some(kind) => kind.to_owned(),
        None if schema["allOf"].is_array() => "object".to_owned(),
        None => "any".to_owned(),
    }
}

/// Returns the alternatives of a `oneOf` or `anyOf` schema, except for `null`.
fn alternatives(schema: &Value) -> impl Iterator<Item = &Value> {
    let forms = items(&schema["oneOf"]).chain(items(&schema["anyOf"]));
    forms.filter(|form| form["type"] != "null")
}

/// Renders the values that a schema allows as a sentence, such as "From 1 to 64." It omits a maximum that only reflects
/// the integer's type, and the rule for names, which the guide states once.
fn render_limits(schema: &Value) -> String {
    let words: Vec<String> = items(&schema["enum"])
        .map(|word| format!("<code>{}</code>", escape_html(text(word))))
        .collect();
    let maximum = schema["maximum"]
        .as_u64()
        .filter(|maximum| *maximum < u32::MAX.into());
    let limits = if !words.is_empty() {
        format!("One of {}.", words.join(", "))
    } else if let Some((minimum, maximum)) = schema["minimum"].as_u64().zip(maximum) {
        format!("From {minimum} to {maximum}.")
    } else {
        return String::new();
    };
    format!(" <span class=\"limits\">{limits}</span>")
}
