//! Decodes a request body, and checks an object against the fields of its kind.

use allocator::answer::FieldProblem;
use serde_json::{Map, Value};

use super::kind::{Field, Kind, Shape};
use super::status::Status;
use crate::json::{self, Tree};
use crate::parse::shown;

/// Maximum number of problems of one sort that are reported.
const REPORTED_MAX: usize = 10;

pub(super) const OWNER_REFERENCES: Shape = Shape::List(&Shape::Object(&[
    Field("apiVersion", Shape::Text, "The API version of the owner."),
    Field("kind", Shape::Text, "The kind of the owner."),
    Field("name", Shape::Text, "The name of the owner."),
    Field("uid", Shape::Text, "The UID of the owner."),
    Field(
        "controller",
        Shape::Flag,
        "Whether the owner is the managing controller.",
    ),
    Field(
        "blockOwnerDeletion",
        Shape::Flag,
        "Whether a foreground deletion of the owner waits for this object.",
    ),
]));

pub(super) const METADATA: &[Field] = &[
    Field("name", Shape::Text, "Its name. Immutable."),
    Field(
        "generateName",
        Shape::Text,
        "The prefix of a name that the server generates.",
    ),
    Field("namespace", Shape::Text, "Its namespace. Immutable."),
    Field(
        "labels",
        Shape::Map(&Shape::Text),
        "Its labels: at most 64, with keys of at most 63 bytes.",
    ),
    Field("annotations", Shape::Map(&Shape::Text), "Its annotations."),
    Field(
        "ownerReferences",
        OWNER_REFERENCES,
        "Behind a kube-apiserver, the object is deleted once all of these are.",
    ),
    Field(
        "finalizers",
        Shape::List(&Shape::Text),
        "Not supported: a deletion takes effect at once.",
    ),
    Field(
        "managedFields",
        Shape::List(&Shape::Opaque),
        "Who manages which fields, from the first server-side apply on.",
    ),
    Field(
        "uid",
        Shape::Text,
        "Distinguishes the object from earlier ones of its name. Read-only.",
    ),
    Field(
        "resourceVersion",
        Shape::Text,
        "Its version. A write that states an outdated one is refused.",
    ),
    Field(
        "creationTimestamp",
        Shape::Text,
        "When it was created. Read-only.",
    ),
    Field("generation", Shape::Integer, "Not used."),
    Field("selfLink", Shape::Text, "Not used."),
];

/// What is wrong with the structure of a value.
#[derive(Debug, Default)]
pub(super) struct Findings {
    /// Sentences about fields that the kind does not have.
    unknown: Vec<String>,
    mistyped: Vec<FieldProblem>,
}

/// Decodes a body.
///
/// # Errors
/// 400 if it is not JSON, or has a key twice.
pub fn decode(body: &[u8]) -> Result<Value, Status> {
    value_of(json::parse(body)?)
}

fn value_of(tree: Tree<'_>) -> Result<Value, Status> {
    Ok(match tree {
        Tree::Null => Value::Null,
        Tree::Bool(flag) => flag.into(),
        Tree::Number(number) => number.into(),
        Tree::Text(text) => text.into_owned().into(),
        Tree::List(items) => {
            Value::Array(items.into_iter().map(value_of).collect::<Result<_, _>>()?)
        }
        Tree::Object(pairs) => {
            let mut fields = Map::new();
            for (key, value) in pairs {
                if fields.contains_key(&*key) {
                    return Err(Status::bad_request(format!(
                        "duplicate field {}: state it once",
                        shown(&key)
                    )));
                }
                fields.insert(key.into_owned(), value_of(value)?);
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
            let given = given.map_or_else(|| "missing".to_owned(), shown);
            let resource = kind.plural;
            return Err(Status::bad_request(format!(
                "{field} is {given}, but {resource} need {expected:?}"
            )));
        }
    }
    let mut findings = Findings::default();
    fields.retain(|field, _| match field.as_str() {
        "apiVersion" | "kind" | "metadata" | "spec" => true,
        "status" => false,
        other => findings.unknown(
            "",
            other,
            &["apiVersion", "kind", "metadata", "spec", "status"],
        ),
    });
    for (field, known) in [("metadata", METADATA), ("spec", kind.spec)] {
        let part = fields.entry(field).or_insert(Value::Null);
        if part.is_null() {
            *part = Map::new().into();
        }
        findings.walk(Shape::Object(known), part, &mut field.to_owned());
    }
    if findings.mistyped.is_empty() {
        return Ok(findings.unknown);
    }
    let sentences = findings.mistyped.iter();
    let sentences =
        sentences.map(|one| format!("{} {}; allowed: {}", one.field, one.problem, one.allowed));
    Err(Status::bad_request(
        sentences.collect::<Vec<_>>().join(". "),
    ))
}

/// The value, if it has that shape. Stored JSON can be edited through `/v1`, and a malformed object would break every client
/// that decodes a list.
pub(super) fn conforming(shape: Shape, mut value: Value) -> Option<Value> {
    let mut findings = Findings::default();
    findings.walk(shape, &mut value, &mut String::new());
    findings.mistyped.is_empty().then_some(value)
}

impl Findings {
    fn walk(&mut self, shape: Shape, value: &mut Value, path: &mut String) {
        let length = path.len();
        match (shape, value) {
            (Shape::Text, Value::String(_))
            | (Shape::Number, Value::Number(_))
            | (Shape::Flag, Value::Bool(_))
            | (Shape::Opaque, Value::Object(_)) => {}
            (Shape::Integer, Value::Number(number)) if number.is_i64() => {}
            (Shape::List(item), Value::Array(items)) => {
                for (index, value) in items.iter_mut().enumerate() {
                    path.extend(["[", &index.to_string(), "]"]);
                    self.walk(*item, value, path);
                    path.truncate(length);
                }
            }
            (Shape::Map(item), Value::Object(fields)) => {
                fields.retain(|key, value| self.member(*item, key, value, path));
            }
            (Shape::Object(known), Value::Object(fields)) => fields.retain(|key, value| {
                if let Some(Field(_, shape, _)) = known.iter().find(|field| field.0 == key) {
                    return self.member(*shape, key, value, path);
                }
                let allowed: Vec<&str> = known.iter().map(|field| field.0).collect();
                self.unknown(path, key, &allowed)
            }),
            (_, value) if self.mistyped.len() < REPORTED_MAX => self.mistyped.push(FieldProblem {
                field: path.chars().take(200).collect(),
                problem: match value {
                    Value::String(text) => format!("is the string {}", shown(text)),
                    Value::Array(_) => "is an array".to_owned(),
                    Value::Object(_) => "is an object".to_owned(),
                    other => format!("is {other}"),
                },
                allowed: format!("a value of type {}", shape.type_name()),
            }),
            _ => {}
        }
    }

    /// Checks a member of an object, and returns whether it stays.
    fn member(&mut self, shape: Shape, key: &str, value: &mut Value, path: &mut String) -> bool {
        if value.is_null() {
            return false;
        }
        let length = path.len();
        path.extend([".", key]);
        self.walk(shape, value, path);
        path.truncate(length);
        true
    }

    /// Records an unknown field, and returns that it does not stay.
    fn unknown(&mut self, path: &str, key: &str, allowed: &[&str]) -> bool {
        if self.unknown.len() < REPORTED_MAX {
            let field = shown(format!("{path}.{key}").trim_start_matches('.'));
            self.unknown.push(format!(
                "unknown field {field} (allowed: {})",
                allowed.join(", ")
            ));
        }
        false
    }
}

impl Shape {
    /// Its type in OpenAPI.
    pub(super) fn type_name(self) -> &'static str {
        match self {
            Self::Text => "string",
            Self::Integer => "integer",
            Self::Number => "number",
            Self::Flag => "boolean",
            Self::List(_) => "array",
            Self::Object(_) | Self::Map(_) | Self::Opaque => "object",
        }
    }
}
