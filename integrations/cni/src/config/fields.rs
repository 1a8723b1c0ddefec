//! Reads a JSON object key by key, so that every error names its key and unknown keys are detected.

use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::failure::{CniError, CniErrorCode};

/// The keys of an object that have not been read yet.
#[derive(Debug, Clone)]
pub(crate) struct JsonFieldReader {
    /// The object's path for error messages, such as `ipam`. Empty at the top level.
    parent: &'static str,
    remaining: Map<String, Value>,
}

impl JsonFieldReader {
    pub(crate) fn new(parent: &'static str, remaining: Map<String, Value>) -> Self {
        Self { parent, remaining }
    }

    /// Removes a key and parses its value. `null` and `""` count as absent, since templates write them.
    pub(crate) fn take<T: DeserializeOwned>(&mut self, key: &str) -> Result<Option<T>, CniError> {
        let value = self
            .remaining
            .remove(key)
            .filter(|value| !is_null_or_empty(value));
        let read = value.map(serde_json::from_value).transpose();
        read.map_err(|error| {
            CniError::invalid_config(format!(
                "the configuration's {}: {error}",
                self.qualified_key(key)
            ))
        })
    }

    /// Whether the key has a non-empty value.
    pub(crate) fn has_nonempty_value(&self, key: &str) -> bool {
        let is_empty = |value: &Value| value.as_array().is_some_and(Vec::is_empty);
        let value = self.remaining.get(key);
        value.is_some_and(|value| !is_null_or_empty(value) && !is_empty(value))
    }

    /// Sets `key` to the default `value` if the key has no value. If both values are objects, adds the default's fields
    /// that the existing object lacks.
    pub(crate) fn merge_default(&mut self, key: String, value: Value) {
        if !self.has_nonempty_value(&key) {
            self.remaining.insert(key, value);
        } else if let (Some(Value::Object(own)), Value::Object(defaults)) =
            (self.remaining.get_mut(&key), value)
        {
            for (key, value) in defaults {
                own.entry(key).or_insert(value);
            }
        }
    }

    /// Whether the key is present and `null`.
    pub(crate) fn is_null(&self, key: &str) -> bool {
        self.remaining.get(key).is_some_and(Value::is_null)
    }

    /// A nested object, which is empty if the key is absent.
    pub(crate) fn take_object(&mut self, key: &'static str) -> Result<Self, CniError> {
        let map = self.take::<Map<String, Value>>(key)?;
        Ok(Self::new(key, map.unwrap_or_default()))
    }

    /// Rejects any unread key that is not in `ignored`.
    pub(crate) fn reject_unread_keys(mut self, ignored: &[&str]) -> Result<(), CniError> {
        for key in ignored {
            self.remaining.remove(*key);
        }
        let Some((key, value)) = self.remaining.iter().next() else {
            return Ok(());
        };
        let message = format!(
            "unsupported field in the configuration: {}: {value}",
            self.qualified_key(key)
        );
        Err(CniError::new(CniErrorCode::Field, message))
    }

    fn qualified_key(&self, key: &str) -> String {
        if self.parent.is_empty() {
            key.to_owned()
        } else {
            format!("{}.{key}", self.parent)
        }
    }
}

fn is_null_or_empty(value: &Value) -> bool {
    value.is_null() || value.as_str() == Some("")
}
