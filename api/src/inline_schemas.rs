//! The schemas of names and of the allocator's enums, which cannot derive their own.
//!
//! A field names one of these types as its `value_type`, because utoipa drops the description of a field with `schema_with`.
//! [`inline_references`] then copies each schema into its fields, so generated clients get no types for them.

use std::borrow::Cow;
use std::collections::BTreeMap;

use ipam_types::{command, name};
use serde_json::Value;
use utoipa::openapi::schema::{ObjectBuilder, Type};
use utoipa::openapi::{RefOr, Schema};
use utoipa::{PartialSchema, ToSchema};

/// The prefix that marks this module's schemas among the `OpenAPI` components, so that `inline_references` can find
/// them.
const NAME_PREFIX: &str = "inline.";

macro_rules! inline_schemas {
    ($($type:ident $schema:expr;)*) => {$(
        pub(crate) enum $type {}

        impl PartialSchema for $type {
            fn schema() -> RefOr<Schema> {
                $schema.into()
            }
        }

        impl ToSchema for $type {
            fn name() -> Cow<'static, str> {
                format!("{NAME_PREFIX}{}", stringify!($type)).into()
            }
        }
    )*};
}

inline_schemas! {
    Name ObjectBuilder::new()
        .schema_type(Type::String)
        .min_length(Some(1))
        .max_length(Some(name::NAME_BYTES_MAX))
        .pattern(Some("^[A-Za-z0-9][A-Za-z0-9._:~-]*$"));
    Family string_enum(&["IPv4", "IPv6"]);
    ReclaimPolicy string_enum(&["Delete", "Retain"]);
    Strategy string_enum(&command::Strategy::ALL).default(Some(command::Strategy::default().to_string().into()));
    Phase string_enum(&["Allocated", "InUse", "Released"]);
    Purpose string_enum(&["Claim", "Child", "Reservation"]);
    PoolPhase string_enum(&["Ready", "Draining", "Exhausted"]);
    EndReason string_enum(&["released", "expired", "reclaimed", "returned", "poolDeleted"]);
}

fn string_enum(words: &[impl ToString]) -> ObjectBuilder {
    let words = words.iter().map(ToString::to_string);
    ObjectBuilder::new()
        .schema_type(Type::String)
        .enum_values(Some(words))
}

/// Removes this module's schemas from the components, and copies each into the fields that refer to it.
pub(crate) fn inline_references(components: &mut BTreeMap<String, Value>) {
    let inline: BTreeMap<String, Value> = components
        .extract_if(.., |name, _| name.starts_with(NAME_PREFIX))
        .map(|(name, schema)| (format!("#/components/schemas/{name}"), schema))
        .collect();
    let objects = components
        .values_mut()
        .filter_map(|schema| schema.get_mut("properties")?.as_object_mut());
    for field in objects.flat_map(|fields| fields.values_mut()) {
        if let Some(schema) = field["$ref"].as_str().and_then(|target| inline.get(target)) {
            let description = field["description"].take();
            *field = schema.clone();
            field["description"] = description;
        }
    }
}
