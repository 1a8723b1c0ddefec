//! A serde deserializer for a parsed JSON [`JsonTree`]. Its errors carry the field's path, the problem and the allowed values.

use std::borrow::Cow;
use std::fmt;

use ipam_types::answer::FieldProblem;
use serde::de::value::{BorrowedStrDeserializer, StrDeserializer};
use serde::de::{
    self, DeserializeSeed, Deserializer, Expected, IntoDeserializer, Unexpected, Visitor,
};
use serde::forward_to_deserialize_any;
use serde_json::Number;

use super::tree::JsonTree;
use crate::parse::quote_truncated;
use crate::scalar::JSON_SAFE_INTEGER_MAX;
use crate::validation::BatchOperationPath;

/// The maximum of every `u8` in a request, because each of them is a prefix length.
const PREFIX_LENGTH_MAX: u8 = 128;

/// An error in deserializing one field of a request.
#[derive(Debug)]
pub(crate) struct FieldError {
    /// The path of the field, with the innermost segment first, because segments are added as the error propagates.
    path: Vec<PathSegment>,
    problem: String,
    allowed: String,
}

#[derive(Debug)]
enum PathSegment {
    Key(String),
    Index(usize),
}

impl FieldError {
    fn new(problem: impl Into<String>, allowed: impl Into<String>) -> Self {
        Self {
            path: Vec::new(),
            problem: problem.into(),
            allowed: allowed.into(),
        }
    }

    /// Converts the error to a `FieldProblem` whose field path starts with `prefix`.
    pub(super) fn into_problem_under(self, prefix: BatchOperationPath) -> FieldProblem {
        let prefix = PathSegment::Key(prefix.to_string());
        self.with_parent_segment(prefix).into()
    }

    fn with_parent_segment(mut self, step: PathSegment) -> Self {
        self.path.push(step);
        self
    }
}

impl From<FieldError> for FieldProblem {
    fn from(field_error: FieldError) -> Self {
        let mut field = String::new();
        for step in field_error.path.iter().rev() {
            match step {
                PathSegment::Key(key) if field.is_empty() => field.push_str(key),
                PathSegment::Key(key) => {
                    field.push('.');
                    field.push_str(key);
                }
                PathSegment::Index(index) => field = format!("{field}[{index}]"),
            }
        }
        if field.is_empty() {
            field.push_str("body");
        }
        Self {
            field,
            problem: field_error.problem,
            allowed: field_error.allowed,
        }
    }
}

impl fmt::Display for FieldError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; allowed: {}", self.problem, self.allowed)
    }
}

impl std::error::Error for FieldError {}

impl de::Error for FieldError {
    /// An error from a type's own parser, whose message says what is allowed.
    fn custom<T: fmt::Display>(message: T) -> Self {
        Self::new("is not valid", message.to_string())
    }

    fn invalid_type(unexpected: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::new(
            format!("is {}", describe_unexpected(&unexpected)),
            expected.to_string(),
        )
    }

    fn invalid_value(unexpected: Unexpected<'_>, expected: &dyn Expected) -> Self {
        Self::new(
            format!("is {}", describe_unexpected(&unexpected)),
            expected.to_string(),
        )
    }

    fn unknown_variant(variant: &str, expected: &'static [&'static str]) -> Self {
        Self::new(
            format!("is the string {}", quote_truncated(variant)),
            join_allowed_values(expected),
        )
    }

    fn unknown_field(field: &str, expected: &'static [&'static str]) -> Self {
        Self::new("is not a field", join_allowed_values(expected))
            .with_parent_segment(PathSegment::Key(truncated_key(field)))
    }

    fn missing_field(field: &'static str) -> Self {
        Self::new("is missing", "a value: the field is required")
            .with_parent_segment(PathSegment::Key(field.to_owned()))
    }

    fn duplicate_field(field: &'static str) -> Self {
        Self::new("is stated twice", "each field once")
            .with_parent_segment(PathSegment::Key(field.to_owned()))
    }
}

/// A key as part of a path, truncated if it is very long.
fn truncated_key(key: &str) -> String {
    match key.char_indices().nth(64) {
        None => key.to_owned(),
        Some((end, _)) => format!("{}…", &key[..end]),
    }
}

fn join_allowed_values(allowed: &[&str]) -> String {
    allowed.join(", ")
}

fn describe_unexpected(unexpected: &Unexpected<'_>) -> String {
    match unexpected {
        Unexpected::Bool(value) => value.to_string(),
        Unexpected::Unsigned(value) => format!("the number {value}"),
        Unexpected::Signed(value) => format!("the number {value}"),
        Unexpected::Float(value) => format!("the number {value}"),
        Unexpected::Str(text) => format!("the string {}", quote_truncated(text)),
        Unexpected::Unit | Unexpected::Option => "null".to_owned(),
        Unexpected::Seq => "an array".to_owned(),
        Unexpected::Map => "an object".to_owned(),
        other => other.to_string(),
    }
}

impl JsonTree<'_> {
    /// Removes the fields that are `null`, which many clients send for absent values. Unknown and duplicate fields stay, so that
    /// they are rejected.
    fn without_nulls(self, fields: &[&str]) -> Self {
        let mut pairs = match self {
            Self::Object(pairs) if pairs.iter().any(|(_, value)| *value == Self::Null) => pairs,
            other => return other,
        };
        let field_of = |key: &str| fields.iter().position(|field| *field == key);
        let mut stated = vec![0_usize; fields.len()];
        for prefix in pairs.iter().filter_map(|(key, _)| field_of(key)) {
            stated[prefix] += 1;
        }
        pairs.retain(|(key, value)| {
            let is_absent = |prefix: usize| *value == Self::Null && stated[prefix] == 1;
            !field_of(key).is_some_and(is_absent)
        });
        Self::Object(pairs)
    }

    fn type_mismatch_error<T>(&self, allowed: impl Into<String>) -> Result<T, FieldError> {
        Err(FieldError::new(self.describe_for_error(), allowed))
    }
}

/// Deserializes bounded integers. As in JSON Schema, `24.0` is an integer: some languages write all numbers that way.
macro_rules! whole_numbers {
    ($($method:ident $visit:ident $type:ty, $max:expr;)*) => {$(
        fn $method<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
            let value = match &self {
                JsonTree::Number(number) => as_whole_number(number).and_then(|value| <$type>::try_from(value).ok()),
                _ => None,
            };
            match value {
                Some(value) if value <= $max => visitor.$visit(value),
                _ => self.type_mismatch_error(format!("a whole number from 0 to {}", $max)),
            }
        }
    )*};
}

fn as_whole_number(number: &Number) -> Option<u64> {
    number.as_u64().or_else(|| {
        let number = number.as_f64()?;
        // Accept a float only up to 2^53 - 1, because a larger float may have been rounded.
        let is_whole = number.fract() == 0.0 && (0.0..=9_007_199_254_740_991.0).contains(&number);
        is_whole.then(|| format!("{number:.0}").parse().ok())?
    })
}

impl<'de> Deserializer<'de> for JsonTree<'de> {
    type Error = FieldError;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self {
            Self::Null => visitor.visit_unit(),
            Self::Bool(value) => visitor.visit_bool(value),
            Self::Number(number) => match (number.as_u64(), number.as_i64(), number.as_f64()) {
                (Some(value), _, _) => visitor.visit_u64(value),
                (None, Some(value), _) => visitor.visit_i64(value),
                (None, None, value) => visitor.visit_f64(value.unwrap_or(f64::INFINITY)),
            },
            Self::Text(text) => visit_text(text, visitor),
            Self::List(items) => visitor.visit_seq(JsonArrayAccess {
                items: items.into_iter(),
                index: 0,
            }),
            Self::Object(pairs) => visitor.visit_map(JsonObjectAccess {
                pairs: pairs.into_iter(),
                value: None,
            }),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self {
            Self::Null => visitor.visit_none(),
            other => visitor.visit_some(other),
        }
    }

    whole_numbers! {
        deserialize_u8 visit_u8 u8, PREFIX_LENGTH_MAX;
        deserialize_u16 visit_u16 u16, u16::MAX;
        deserialize_u32 visit_u32 u32, u32::MAX;
        deserialize_u64 visit_u64 u64, JSON_SAFE_INTEGER_MAX;
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self {
            Self::Bool(value) => visitor.visit_bool(value),
            other => other.type_mismatch_error("true or false"),
        }
    }

    fn deserialize_str<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self {
            Self::Text(text) => visit_text(text, visitor),
            other => other.type_mismatch_error("a string"),
        }
    }

    fn deserialize_string<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        self.deserialize_str(visitor)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self {
            Self::List(_) => self.deserialize_any(visitor),
            other => other.type_mismatch_error("an array"),
        }
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        match self {
            Self::Object(_) => self.deserialize_any(visitor),
            other => other.type_mismatch_error("an object"),
        }
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        fields: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        self.without_nulls(fields).deserialize_map(visitor)
    }

    /// Deserializes an enum from a string, because all enums of the API are plain strings.
    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _name: &'static str,
        variants: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        match self {
            Self::Text(text) => {
                visitor.visit_enum(IntoDeserializer::<FieldError>::into_deserializer(text))
            }
            other => other.type_mismatch_error(join_allowed_values(variants)),
        }
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _name: &'static str,
        visitor: V,
    ) -> Result<V::Value, FieldError> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, FieldError> {
        visitor.visit_unit()
    }

    forward_to_deserialize_any! {
        i8 i16 i32 i64 i128 u128 f32 f64 char bytes byte_buf unit unit_struct tuple tuple_struct identifier
    }
}

fn visit_text<'de, V: Visitor<'de>>(
    text: Cow<'de, str>,
    visitor: V,
) -> Result<V::Value, FieldError> {
    match text {
        Cow::Borrowed(text) => visitor.visit_borrowed_str(text),
        Cow::Owned(text) => visitor.visit_string(text),
    }
}

struct JsonArrayAccess<'de> {
    items: std::vec::IntoIter<JsonTree<'de>>,
    index: usize,
}

impl<'de> de::SeqAccess<'de> for JsonArrayAccess<'de> {
    type Error = FieldError;

    fn next_element_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<Option<T::Value>, FieldError> {
        let Some(item) = self.items.next() else {
            return Ok(None);
        };
        let index = self.index;
        self.index = index.saturating_add(1);
        seed.deserialize(item)
            .map(Some)
            .map_err(|field_error| field_error.with_parent_segment(PathSegment::Index(index)))
    }
}

struct JsonObjectAccess<'de> {
    pairs: std::vec::IntoIter<(Cow<'de, str>, JsonTree<'de>)>,
    /// The entry whose key was read last and whose value is read next. The key is kept for the path in an error.
    value: Option<(Cow<'de, str>, JsonTree<'de>)>,
}

impl<'de> de::MapAccess<'de> for JsonObjectAccess<'de> {
    type Error = FieldError;

    fn next_key_seed<K: DeserializeSeed<'de>>(
        &mut self,
        seed: K,
    ) -> Result<Option<K::Value>, FieldError> {
        let Some((key, value)) = self.pairs.next() else {
            return Ok(None);
        };
        let (key, _) = self.value.insert((key, value));
        match key {
            Cow::Borrowed(key) => seed.deserialize(BorrowedStrDeserializer::new(key)),
            Cow::Owned(key) => seed.deserialize(StrDeserializer::new(key)),
        }
        .map(Some)
    }

    fn next_value_seed<T: DeserializeSeed<'de>>(
        &mut self,
        seed: T,
    ) -> Result<T::Value, FieldError> {
        let (key, value) = self
            .value
            .take()
            .expect("serde asks for a value only after its key");
        seed.deserialize(value).map_err(|field_error| {
            field_error.with_parent_segment(PathSegment::Key(truncated_key(&key)))
        })
    }
}
