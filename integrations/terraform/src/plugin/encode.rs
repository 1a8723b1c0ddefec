//! Encodes schemas, values and diagnostics as protocol messages.

use serde_json::{Value, json};

use super::messages::{self, AttributePath, Block, DynamicValue, NestedType, Schema, Step};
use crate::diagnostic::{Diagnostic, Failure};
use crate::schema::{Attribute, Role, Type};
use crate::value;

pub(super) fn schema(attributes: &[Attribute]) -> Schema {
    Schema {
        block: Some(Block {
            attributes: attributes.iter().map(attribute).collect(),
        }),
    }
}

fn attribute(attribute: &Attribute) -> messages::Attribute {
    // Only a nested type lets a configuration omit attributes of an object.
    let nested_type = nested(&attribute.kind).filter(|_| attribute.role != Role::Output);
    messages::Attribute {
        name: attribute.name.clone(),
        json_type: match nested_type {
            Some(_) => Vec::new(),
            None => json_type(&attribute.kind).to_string().into_bytes(),
        },
        description: attribute.description.clone(),
        required: attribute.required,
        optional: !attribute.required && attribute.role != Role::Output,
        computed: attribute.is_computed(),
        sensitive: attribute.sensitive,
        nested_type,
    }
}

fn nested(kind: &Type) -> Option<NestedType> {
    let (nesting, item) = match kind {
        Type::List(item) => (messages::NESTING_LIST, &**item),
        Type::Map(item) => (messages::NESTING_MAP, &**item),
        _ => (messages::NESTING_SINGLE, kind),
    };
    let Type::Object(attributes) = item else {
        return None;
    };
    Some(NestedType {
        attributes: attributes.iter().map(attribute).collect(),
        nesting,
    })
}

fn json_type(kind: &Type) -> Value {
    match kind {
        Type::String => json!("string"),
        Type::Number => json!("number"),
        Type::Bool => json!("bool"),
        Type::List(item) => json!(["list", json_type(item)]),
        Type::Map(item) => json!(["map", json_type(item)]),
        Type::Object(attributes) => {
            let types: Value = attributes
                .iter()
                .map(|one| (one.name.clone(), json_type(&one.kind)))
                .collect();
            json!(["object", types])
        }
    }
}

pub(super) fn dynamic(value: &Value) -> DynamicValue {
    DynamicValue {
        msgpack: value::encode(value),
    }
}

pub(super) fn path(attribute: &str) -> AttributePath {
    AttributePath {
        steps: vec![Step {
            attribute_name: attribute.to_owned(),
        }],
    }
}

/// The warnings and errors of a call for a block with this configuration.
pub(super) fn diagnostics(
    warnings: Vec<Diagnostic>,
    result: Result<(), Failure>,
    config: &Value,
) -> Vec<messages::Diagnostic> {
    let errors = result
        .err()
        .into_iter()
        .flat_map(|failure| failure.diagnostics(config));
    let errors = errors.map(|error| (messages::SEVERITY_ERROR, error));
    let warnings = warnings
        .into_iter()
        .map(|warning| (messages::SEVERITY_WARNING, warning));
    let encode = |(severity, one): (i32, Diagnostic)| messages::Diagnostic {
        severity,
        summary: one.summary,
        detail: one.detail,
        attribute: one
            .attribute
            .as_deref()
            .filter(|name| !name.is_empty())
            .map(path),
    };
    warnings.chain(errors).map(encode).collect()
}
