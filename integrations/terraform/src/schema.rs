//! Attribute types, which are read from the API's `OpenAPI` document so that they cannot differ from it.

use std::sync::LazyLock;

use serde_json::Value;

use crate::value::{list_items, map_entries};

/// The schemas of the `OpenAPI` document, by name.
pub(crate) static OPENAPI_SCHEMAS: LazyLock<Value> = LazyLock::new(|| {
    let mut document: Value =
        serde_json::from_str(api::openapi::DOCUMENT).expect("the document is JSON");
    document["components"]["schemas"].take()
});

/// The type of an attribute.
#[derive(Debug, Clone)]
pub(crate) enum AttributeType {
    String,
    Number,
    Bool,
    List(Box<AttributeType>),
    Map(Box<AttributeType>),
    Object(Vec<Attribute>),
}

/// Who sets an attribute, and what a change of it means.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AttributeRole {
    /// The attribute can be edited in place.
    Setting,
    /// The attribute can be edited in place. If it is not configured, it keeps the value that an operator has set.
    KeptSetting,
    /// The attribute identifies or places the object, as `pool` and `cidr` do for a claim. If it is not configured, it
    /// shows what ipamd has chosen.
    Resolved,
    /// The attribute identifies or places the object, as a pool's `parent` does. It is null if it is not configured.
    Placement,
    /// The attribute guided the choice of a block, as `pool_selector` does. A refresh leaves it as configured.
    AllocationHint,
    /// Only the provider uses the attribute, and ipamd does not store it.
    ProviderOnly,
    /// The attribute is read-only, and cannot be configured.
    Output,
}

/// An attribute of a resource, a data source, the provider, or a nested object.
#[derive(Debug, Clone)]
pub(crate) struct Attribute {
    pub(crate) name: String,
    /// The name of the API field that holds the attribute's value.
    pub(crate) field: String,
    pub(crate) kind: AttributeType,
    pub(crate) description: String,
    pub(crate) role: AttributeRole,
    pub(crate) required: bool,
    pub(crate) sensitive: bool,
    /// The value of a setting that is not configured.
    pub(crate) default: Value,
}

impl Attribute {
    /// An attribute that is not a field of the API.
    pub(crate) fn new(
        name: &str,
        kind: AttributeType,
        role: AttributeRole,
        description: &str,
    ) -> Self {
        Self {
            name: name.to_owned(),
            field: name.to_owned(),
            kind,
            description: description.to_owned(),
            role,
            required: false,
            sensitive: false,
            default: Value::Null,
        }
    }

    /// Creates the attribute for the field `field` of the `OpenAPI` schema named `schema`.
    pub(crate) fn of_field(schema: &str, field: &str, role: AttributeRole) -> Self {
        Self::of_property(&OPENAPI_SCHEMAS[schema], field, role)
    }

    fn of_property(object: &Value, field: &str, role: AttributeRole) -> Self {
        let property = &object["properties"][field];
        assert!(property.is_object(), "the API has the field {field}");
        let mut forms = [property].into_iter().chain(list_items(&property["oneOf"]));
        let description = forms.find_map(|form| form["description"].as_str());
        // Drop "Immutable." from the description: it applies to PATCH, and the provider may still change the field with
        // another operation.
        let description = description
            .unwrap_or_default()
            .replace(" Immutable.", "")
            .replace('\n', " ");
        Self {
            field: field.to_owned(),
            required: role != AttributeRole::Output
                && list_items(&object["required"]).any(|name| name == field),
            ..Self::new(
                &snake_case(field),
                AttributeType::from_json_schema(property, role),
                role,
                &description,
            )
        }
    }

    /// Whether the provider may give the attribute a value when the configuration has none.
    pub(crate) fn is_computed(&self) -> bool {
        !self.required
            && (matches!(
                self.role,
                AttributeRole::KeptSetting | AttributeRole::Resolved | AttributeRole::Output
            ) || !self.default.is_null())
    }
}

impl AttributeType {
    /// The attribute type for a JSON schema. If a field has a short and a long form, such as a string and an object,
    /// the type is that of the short form.
    pub(crate) fn from_json_schema(schema: &Value, role: AttributeRole) -> Self {
        if let Some(reference) = schema["$ref"].as_str() {
            return Self::from_json_schema(
                &OPENAPI_SCHEMAS[reference.trim_start_matches("#/components/schemas/")],
                role,
            );
        }
        if let Some(form) = list_items(&schema["oneOf"]).find(|form| form["type"] != "null") {
            return Self::from_json_schema(form, role);
        }
        // Take the first type of a list, since an optional field has `[TYPE, "null"]`.
        match schema["type"].get(0).unwrap_or(&schema["type"]).as_str() {
            Some("string") => Self::String,
            Some("integer" | "number") => Self::Number,
            Some("boolean") => Self::Bool,
            Some("array") => Self::List(Box::new(Self::from_json_schema(&schema["items"], role))),
            _ if schema["additionalProperties"].is_object() => Self::Map(Box::new(
                Self::from_json_schema(&schema["additionalProperties"], role),
            )),
            _ => {
                let role = if role == AttributeRole::Output {
                    role
                } else {
                    AttributeRole::Setting
                };
                let fields = map_entries(&schema["properties"]);
                Self::Object(
                    fields
                        .map(|(field, _)| Attribute::of_property(schema, field, role))
                        .collect(),
                )
            }
        }
    }

    /// The value with exactly the attributes of this type, for a state that another version of the provider wrote.
    pub(crate) fn conform_value_to_type(&self, value: &Value) -> Value {
        match (self, value) {
            (Self::List(item), Value::Array(all)) => all
                .iter()
                .map(|one| item.conform_value_to_type(one))
                .collect(),
            (Self::Map(item), Value::Object(all)) => all
                .iter()
                .map(|(key, one)| (key.clone(), item.conform_value_to_type(one)))
                .collect(),
            (Self::Object(attributes), Value::Object(_)) => attributes
                .iter()
                .map(|one| {
                    (
                        one.name.clone(),
                        one.kind.conform_value_to_type(&value[&one.name]),
                    )
                })
                .collect(),
            _ => value.clone(),
        }
    }
}

/// Converts an API field's name to an attribute's: `prefixLength` to `prefix_length`, and `allocatedCIDRs` to
/// `allocated_cidrs`.
pub(crate) fn snake_case(field: &str) -> String {
    let mut name = String::new();
    let mut previous = '_';
    for letter in field.chars() {
        if letter.is_ascii_uppercase() && !previous.is_ascii_uppercase() {
            name.push('_');
        }
        name.push(letter.to_ascii_lowercase());
        previous = letter;
    }
    name
}
