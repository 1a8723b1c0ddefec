//! Encodes schemas, values and diagnostics as protocol messages.

use serde_json::{Value, json};

use super::messages::{
    self, AttributePath, AttributePathStep, DynamicValue, NestedType, Schema, SchemaBlock,
};
use crate::diagnostic::{Diagnostic, ProviderError};
use crate::schema::{Attribute, AttributeRole, AttributeType};
use crate::value;

pub(super) fn encode_schema(attributes: &[Attribute]) -> Schema {
    Schema {
        block: Some(SchemaBlock {
            attributes: attributes.iter().map(encode_attribute).collect(),
        }),
    }
}

fn encode_attribute(attribute: &Attribute) -> messages::Attribute {
    // Encode a configurable object as a nested type, because only a nested type lets a configuration omit some of the
    // object's attributes.
    let nested_type =
        encode_nested_type(&attribute.kind).filter(|_| attribute.role != AttributeRole::Output);
    messages::Attribute {
        name: attribute.name.clone(),
        json_type: match nested_type {
            Some(_) => Vec::new(),
            None => cty_type_json(&attribute.kind).to_string().into_bytes(),
        },
        description: attribute.description.clone(),
        required: attribute.required,
        optional: !attribute.required && attribute.role != AttributeRole::Output,
        computed: attribute.is_computed(),
        sensitive: attribute.sensitive,
        nested_type,
    }
}

fn encode_nested_type(kind: &AttributeType) -> Option<NestedType> {
    let (nesting, item) = match kind {
        AttributeType::List(item) => (messages::NESTING_LIST, &**item),
        AttributeType::Map(item) => (messages::NESTING_MAP, &**item),
        _ => (messages::NESTING_SINGLE, kind),
    };
    let AttributeType::Object(attributes) = item else {
        return None;
    };
    Some(NestedType {
        attributes: attributes.iter().map(encode_attribute).collect(),
        nesting,
    })
}

fn cty_type_json(kind: &AttributeType) -> Value {
    match kind {
        AttributeType::String => json!("string"),
        AttributeType::Number => json!("number"),
        AttributeType::Bool => json!("bool"),
        AttributeType::List(item) => json!(["list", cty_type_json(item)]),
        AttributeType::Map(item) => json!(["map", cty_type_json(item)]),
        AttributeType::Object(attributes) => {
            let types: Value = attributes
                .iter()
                .map(|one| (one.name.clone(), cty_type_json(&one.kind)))
                .collect();
            json!(["object", types])
        }
    }
}

pub(super) fn encode_dynamic_value(value: &Value) -> DynamicValue {
    DynamicValue {
        msgpack: value::encode_msgpack(value),
    }
}

pub(super) fn encode_attribute_path(attribute: &str) -> AttributePath {
    AttributePath {
        steps: vec![AttributePathStep {
            attribute_name: attribute.to_owned(),
        }],
    }
}

/// Encodes the warnings and errors of a call. `config`, the configuration of the Terraform block, decides at which
/// attribute an error is shown.
pub(super) fn encode_diagnostics(
    warnings: Vec<Diagnostic>,
    result: Result<(), ProviderError>,
    config: &Value,
) -> Vec<messages::Diagnostic> {
    let errors = result
        .err()
        .into_iter()
        .flat_map(|failure| failure.into_diagnostics(config));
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
            .map(encode_attribute_path),
    };
    warnings.chain(errors).map(encode).collect()
}
