//! Decodes a request body, and checks an object against the fields of its kind.

use ipam_types::answer::FieldProblem;
use serde_json::{Map, Value};

use super::kind::{FieldShape, Kind, SchemaField};
use super::status::Status;
use crate::json::{self, JsonTree};
use crate::parse::quote_truncated;

/// Maximum number of unknown fields that are reported, and likewise of fields with the wrong type.
const REPORTED_ERRORS_MAX: usize = 10;

pub(super) const OWNER_REFERENCES_SHAPE: FieldShape = FieldShape::List(&FieldShape::Object(&[
    SchemaField(
        "apiVersion",
        FieldShape::Text,
        "The API version of the owner.",
    ),
    SchemaField("kind", FieldShape::Text, "The kind of the owner."),
    SchemaField("name", FieldShape::Text, "The name of the owner."),
    SchemaField("uid", FieldShape::Text, "The UID of the owner."),
    SchemaField(
        "controller",
        FieldShape::Flag,
        "Whether the owner is the managing controller.",
    ),
    SchemaField(
        "blockOwnerDeletion",
        FieldShape::Flag,
        "Whether a foreground deletion of the owner waits for this object.",
    ),
]));

pub(super) const METADATA_FIELDS: &[SchemaField] = &[
    SchemaField("name", FieldShape::Text, "The object's name. Immutable."),
    SchemaField(
        "generateName",
        FieldShape::Text,
        "The prefix of a name that the server generates.",
    ),
    SchemaField(
        "namespace",
        FieldShape::Text,
        "The object's namespace. Immutable.",
    ),
    SchemaField(
        "labels",
        FieldShape::Map(&FieldShape::Text),
        "The object's labels: at most 64, with keys of at most 63 bytes.",
    ),
    SchemaField(
        "annotations",
        FieldShape::Map(&FieldShape::Text),
        "The object's annotations.",
    ),
    SchemaField(
        "ownerReferences",
        OWNER_REFERENCES_SHAPE,
        "Behind a kube-apiserver, the object is deleted once all of these are.",
    ),
    SchemaField(
        "finalizers",
        FieldShape::List(&FieldShape::Text),
        "Not supported: a deletion takes effect at once.",
    ),
    SchemaField(
        "managedFields",
        FieldShape::List(&FieldShape::Opaque),
        "Who manages which fields, from the first server-side apply on.",
    ),
    SchemaField(
        "uid",
        FieldShape::Text,
        "Distinguishes the object from earlier ones of its name. Read-only.",
    ),
    SchemaField(
        "resourceVersion",
        FieldShape::Text,
        "The object's version. A write that states an outdated version is refused.",
    ),
    SchemaField(
        "creationTimestamp",
        FieldShape::Text,
        "When it was created. Read-only.",
    ),
    SchemaField("generation", FieldShape::Integer, "Not used."),
    SchemaField("selfLink", FieldShape::Text, "Not used."),
];

/// The structural errors of a value.
#[derive(Debug, Default)]
pub(super) struct SchemaErrors {
    /// An error message for each field that the kind does not have.
    unknown: Vec<String>,
    mistyped: Vec<FieldProblem>,
}

/// Decodes a body.
///
/// # Errors
/// 400 if it is not JSON, or has a key twice.
pub fn decode(body: &[u8]) -> Result<Value, Status> {
    tree_to_json_value(json::parse_tree(body)?)
}

fn tree_to_json_value(tree: JsonTree<'_>) -> Result<Value, Status> {
    Ok(match tree {
        JsonTree::Null => Value::Null,
        JsonTree::Bool(flag) => flag.into(),
        JsonTree::Number(number) => number.into(),
        JsonTree::Text(text) => text.into_owned().into(),
        JsonTree::List(items) => Value::Array(
            items
                .into_iter()
                .map(tree_to_json_value)
                .collect::<Result<_, _>>()?,
        ),
        JsonTree::Object(pairs) => {
            let mut fields = Map::new();
            for (key, value) in pairs {
                if fields.contains_key(&*key) {
                    return Err(Status::bad_request(format!(
                        "duplicate field {}: state it once",
                        quote_truncated(&key)
                    )));
                }
                fields.insert(key.into_owned(), tree_to_json_value(value)?);
            }
            fields.into()
        }
    })
}

/// Checks that a value is an object of the kind, and removes its `status`, its `null` values and its unknown fields. Returns a
/// sentence for each unknown field. `metadata` and `spec` are objects afterwards.
///
/// # Errors
/// 400 for another kind or version, and for a field of the wrong type.
pub fn check(kind: &Kind, object: &mut Value) -> Result<Vec<String>, Status> {
    let Value::Object(fields) = object else {
        return Err(Status::bad_request(format!(
            "the body is not an object; send an {}",
            kind.name
        )));
    };
    for (field, expected) in [
        ("apiVersion", kind.api_version().as_str()),
        ("kind", kind.name),
    ] {
        let given = fields.get(field).and_then(Value::as_str);
        if given != Some(expected) {
            let given = given.map_or_else(|| "missing".to_owned(), quote_truncated);
            let resource = kind.plural;
            return Err(Status::bad_request(format!(
                "{field} is {given}, but {resource} need {expected:?}"
            )));
        }
    }
    let mut errors = SchemaErrors::default();
    fields.retain(|field, _| match field.as_str() {
        "apiVersion" | "kind" | "metadata" | "spec" => true,
        "status" => false,
        other => errors.record_unknown_field(
            "",
            other,
            &["apiVersion", "kind", "metadata", "spec", "status"],
        ),
    });
    for (field, known) in [("metadata", METADATA_FIELDS), ("spec", kind.spec)] {
        let part = fields.entry(field).or_insert(Value::Null);
        if part.is_null() {
            *part = Map::new().into();
        }
        errors.check_value(FieldShape::Object(known), part, &mut field.to_owned());
    }
    if errors.mistyped.is_empty() {
        return Ok(errors.unknown);
    }
    let sentences = errors.mistyped.iter();
    let sentences =
        sentences.map(|one| format!("{} {}; allowed: {}", one.field, one.problem, one.allowed));
    Err(Status::bad_request(
        sentences.collect::<Vec<_>>().join(". "),
    ))
}

/// Returns `value` without its unknown fields, or `None` if a field has the wrong type for `shape`. Stored JSON needs
/// this check because it can be edited through `/v1`, and one malformed object would break every client that decodes a
/// list.
pub(super) fn conform_to_shape(shape: FieldShape, mut value: Value) -> Option<Value> {
    let mut errors = SchemaErrors::default();
    errors.check_value(shape, &mut value, &mut String::new());
    errors.mistyped.is_empty().then_some(value)
}

impl SchemaErrors {
    fn check_value(&mut self, shape: FieldShape, value: &mut Value, path: &mut String) {
        let length = path.len();
        match (shape, value) {
            (FieldShape::Text | FieldShape::IntegerOrText, Value::String(_))
            | (FieldShape::Number, Value::Number(_))
            | (FieldShape::Flag, Value::Bool(_))
            | (FieldShape::Opaque, Value::Object(_)) => {}
            (FieldShape::Integer | FieldShape::IntegerOrText, Value::Number(number))
                if number.is_i64() => {}
            (FieldShape::List(item), Value::Array(items)) => {
                for (index, value) in items.iter_mut().enumerate() {
                    path.extend(["[", &index.to_string(), "]"]);
                    self.check_value(*item, value, path);
                    path.truncate(length);
                }
            }
            (FieldShape::Map(item), Value::Object(fields)) => {
                fields.retain(|key, value| self.check_member(*item, key, value, path));
            }
            (FieldShape::Object(known), Value::Object(fields)) => fields.retain(|key, value| {
                if let Some(SchemaField(_, shape, _)) = known.iter().find(|field| field.0 == key) {
                    return self.check_member(*shape, key, value, path);
                }
                let allowed: Vec<&str> = known.iter().map(|field| field.0).collect();
                self.record_unknown_field(path, key, &allowed)
            }),
            (_, value) if self.mistyped.len() < REPORTED_ERRORS_MAX => {
                self.mistyped.push(FieldProblem {
                    field: path.chars().take(200).collect(),
                    problem: match value {
                        Value::String(text) => format!("is the string {}", quote_truncated(text)),
                        Value::Array(_) => "is an array".to_owned(),
                        Value::Object(_) => "is an object".to_owned(),
                        other => format!("is {other}"),
                    },
                    allowed: format!("a value of type {}", shape.type_name()),
                });
            }
            _ => {}
        }
    }

    /// Checks the value of an object's member, and returns whether to keep the member. A `null` member is not kept.
    fn check_member(
        &mut self,
        shape: FieldShape,
        key: &str,
        value: &mut Value,
        path: &mut String,
    ) -> bool {
        if value.is_null() {
            return false;
        }
        let length = path.len();
        path.extend([".", key]);
        self.check_value(shape, value, path);
        path.truncate(length);
        true
    }

    /// Records an unknown field. Always returns `false`, so that the caller's `retain` removes the field.
    fn record_unknown_field(&mut self, path: &str, key: &str, allowed: &[&str]) -> bool {
        if self.unknown.len() < REPORTED_ERRORS_MAX {
            let field = quote_truncated(format!("{path}.{key}").trim_start_matches('.'));
            self.unknown.push(format!(
                "unknown field {field} (allowed: {})",
                allowed.join(", ")
            ));
        }
        false
    }
}

impl FieldShape {
    /// Returns the shape's `type` in an OpenAPI schema.
    pub(super) fn type_name(self) -> &'static str {
        match self {
            Self::Text | Self::IntegerOrText => "string",
            Self::Integer => "integer",
            Self::Number => "number",
            Self::Flag => "boolean",
            Self::List(_) => "array",
            Self::Object(_) | Self::Map(_) | Self::Opaque => "object",
        }
    }
}
