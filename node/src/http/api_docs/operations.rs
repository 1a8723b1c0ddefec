//! Renders the operations of the reference, by section: their parameters, bodies, examples and errors.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::document::{items, join, members, referenced_name, resolve, text};
use super::fields::{Field, render_fields, render_object_fields, render_type};
use super::markdown::{anchor, escape_html, render_inline};

/// The places where a parameter can be (its `in` in `OpenAPI`), each with the heading of its table.
const PARAMETER_PLACES: [(&str, &str); 3] = [
    ("path", "Path parameters"),
    ("query", "Query parameters"),
    ("header", "Headers"),
];

/// An operation of the `OpenAPI` document, with its method and path.
struct Route<'a> {
    method: &'a str,
    path: &'a str,
    operation: &'a Value,
}

/// Renders one section per `OpenAPI` tag, each with an index of its operations and then the operations themselves.
pub(super) fn render_sections(document: &Value) -> String {
    let mut routes = BTreeMap::new();
    for (path, methods) in members(&document["paths"]) {
        for (method, operation) in members(methods) {
            routes.insert(
                text(&operation["operationId"]),
                Route {
                    method,
                    path,
                    operation,
                },
            );
        }
    }
    let mut shown_types = BTreeSet::new();
    join(items(&document["tags"]).map(|tag| {
        let ids = || items(&tag["x-operations"]).map(text);
        let index = join(ids().map(|id| {
            let route = &routes[id];
            let summary = text(&route.operation["summary"]);
            let first_sentence = summary.split_inclusive(". ").next().unwrap_or(summary);
            format!(
                "<li><a href=\"#{id}\">{} <span>{}</span></a></li>\n",
                render_method_and_path(route),
                render_inline(first_sentence)
            )
        }));
        let operations =
            join(ids().map(|id| render_operation(document, &routes[id], &mut shown_types)));
        let name = text(&tag["name"]);
        format!(
            "<h2 id=\"{}\">{}</h2>\n<p>{}</p>\n<ul class=\"index\">\n{index}</ul>\n{operations}",
            anchor(name),
            escape_html(name),
            render_inline(text(&tag["description"]))
        )
    }))
}

fn render_method_and_path(Route { method, path, .. }: &Route<'_>) -> String {
    format!(
        "<b class=\"method {method}\">{}</b> <code>{}</code>",
        method.to_uppercase(),
        escape_html(path)
    )
}

/// Renders one operation as an HTML section. `shown_types` has the response types that earlier operations have shown;
/// the fields of such a type start collapsed.
fn render_operation(
    document: &Value,
    route: &Route<'_>,
    shown_types: &mut BTreeSet<String>,
) -> String {
    let operation = route.operation;
    let id = text(&operation["operationId"]);
    let parameters = join(PARAMETER_PLACES.into_iter().map(|(place, heading)| {
        let here = items(&operation["parameters"])
            .map(|it| resolve(document, it))
            .filter(|parameter| parameter["in"] == place);
        let fields: Vec<Field<'_>> = here
            .map(|parameter| Field {
                name: text(&parameter["name"]),
                schema: &parameter["schema"],
                description: text(&parameter["description"]),
                is_required: parameter["required"] == true,
                is_false_if_absent: true,
            })
            .collect();
        render_fields(heading, &fields)
    }));
    format!(
        "<section id=\"{id}\"><h3>{} <a href=\"#{id}\">{id}</a></h3>\n<p>{} {}</p>\n{parameters}{}{}{}</section>\n",
        render_method_and_path(route),
        render_inline(text(&operation["summary"])),
        render_inline(text(&operation["x-access"])),
        render_request_body(document, &operation["requestBody"]["content"]),
        render_responses(document, operation, shown_types),
        render_error_links(document, operation)
    )
}

fn render_request_body(document: &Value, content: &Value) -> String {
    let body = &content["application/json"];
    let Some(name) = referenced_name(&body["schema"]) else {
        return String::new();
    };
    let schema = resolve(document, &body["schema"]);
    let media_types: Vec<String> = members(content)
        .map(|(media_type, _)| format!("<code>{media_type}</code>"))
        .collect();
    format!(
        "<h4>Request body</h4>\n<p>Required: {}, as {}. {}</p>\n{}{}",
        render_type(&body["schema"]),
        media_types.join(" or "),
        render_inline(text(&schema["description"])),
        render_example(&body["example"]),
        render_object_fields(document, name, schema, &body["example"])
    )
}

/// Renders an operation's successful responses. They all have the same body, so the body is shown once.
fn render_responses(
    document: &Value,
    operation: &Value,
    shown_types: &mut BTreeSet<String>,
) -> String {
    let (mut statuses, mut body) = (Vec::new(), None);
    for (status, response) in members(&operation["responses"]) {
        for (media_type, content) in members(&resolve(document, response)["content"]) {
            if media_type != api::problem::MEDIA_TYPE {
                statuses.push(format!(
                    "<p><b>{status}</b> {}</p>\n",
                    render_inline(text(&response["description"]))
                ));
                body = Some((media_type, content));
            }
        }
    }
    let Some((media_type, content)) = body else {
        return String::new();
    };
    let schema = content["schema"]
        .get("x-event-schema")
        .unwrap_or(&content["schema"]);
    let shape = match &schema["properties"]["items"]["items"] {
        Value::Null => render_type(schema),
        item => format!("a page of {}", render_type(item)),
    };
    let fields = render_object_fields(document, "", resolve(document, schema), &content["example"]);
    let open = if shown_types.insert(shape.clone()) {
        " open"
    } else {
        ""
    };
    let fields = match fields.as_str() {
        "" => fields,
        table => {
            format!("<details{open}><summary>Fields of the response</summary>\n{table}</details>\n")
        }
    };
    let example = match render_example(&content["example"]).as_str() {
        "" => String::new(),
        example => format!("<details><summary>Example response</summary>\n{example}</details>\n"),
    };
    format!(
        "<h4>Responses</h4>\n{}<p>Body: {shape}, as <code>{media_type}</code>.</p>\n{fields}{example}",
        statuses.concat()
    )
}

fn render_example(example: &Value) -> String {
    match example {
        Value::Null => String::new(),
        Value::String(text) => format!("<pre>{}</pre>\n", escape_html(text.trim_end())),
        json => format!("<pre>{}</pre>\n", escape_html(&format!("{json:#}"))),
    }
}

fn render_error_links(document: &Value, operation: &Value) -> String {
    let is_own = |error: &&Value| items(&operation["x-errors"]).any(|code| *code == error["code"]);
    let links = join(items(&document["x-errors"]).filter(is_own).map(|error| {
        let code = text(&error["code"]);
        format!("<a href=\"#{code}\">{} {code}</a> ", error["status"])
    }));
    format!(
        "<h4>Errors</h4>\n<p class=\"codes\">{links}<a href=\"#shared-errors\">shared errors</a></p>"
    )
}
