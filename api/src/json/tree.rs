//! A JSON text as a tree. Objects keep every pair in order, repeated keys included; strings without escapes borrow the text.

use std::borrow::Cow;
use std::fmt;

use serde::Deserialize;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Number;

use crate::parse::quote_truncated;

/// A JSON value.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum JsonTree<'a> {
    Null,
    Bool(bool),
    Number(Number),
    Text(Cow<'a, str>),
    List(Vec<JsonTree<'a>>),
    Object(Vec<(Cow<'a, str>, JsonTree<'a>)>),
}

impl JsonTree<'_> {
    /// Describes the value for an error message, such as "is an array" or "is the number 5".
    pub(super) fn describe_for_error(&self) -> String {
        match self {
            Self::Null => "is null".to_owned(),
            Self::Bool(value) => format!("is {value}"),
            Self::Number(value) => format!("is the number {value}"),
            Self::Text(text) => format!("is the string {}", quote_truncated(text)),
            Self::List(_) => "is an array".to_owned(),
            Self::Object(_) => "is an object".to_owned(),
        }
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for JsonTree<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(JsonTreeVisitor)
    }
}

/// The key of a JSON object, wrapped so that serde borrows it from the input where possible.
#[derive(Deserialize)]
#[serde(transparent)]
struct JsonObjectKey<'a>(#[serde(borrow)] Cow<'a, str>);

struct JsonTreeVisitor;

impl<'de> Visitor<'de> for JsonTreeVisitor {
    type Value = JsonTree<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Bool(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Number(value.into()))
    }

    fn visit_i64<E>(self, value: i64) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Number(value.into()))
    }

    fn visit_f64<E: serde::de::Error>(self, value: f64) -> Result<JsonTree<'de>, E> {
        Number::from_f64(value)
            .map(JsonTree::Number)
            .ok_or_else(|| E::custom("number out of range"))
    }

    fn visit_borrowed_str<E>(self, text: &'de str) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Text(Cow::Borrowed(text)))
    }

    fn visit_str<E>(self, text: &str) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Text(Cow::Owned(text.to_owned())))
    }

    fn visit_string<E>(self, text: String) -> Result<JsonTree<'de>, E> {
        Ok(JsonTree::Text(Cow::Owned(text)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<JsonTree<'de>, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element()? {
            items.push(item);
        }
        Ok(JsonTree::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<JsonTree<'de>, A::Error> {
        let mut pairs = Vec::new();
        while let Some((JsonObjectKey(key), value)) = access.next_entry()? {
            pairs.push((key, value));
        }
        Ok(JsonTree::Object(pairs))
    }
}
