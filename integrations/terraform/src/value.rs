//! Terraform's values as JSON values, and their `MessagePack` encoding on the wire.

use serde_json::{Map, Value, json};

/// The attributes of a resource, or the fields of an API document.
pub(crate) type JsonObject = Map<String, Value>;

/// A value that is known only after apply. No real value looks like this, because all maps hold strings or objects.
pub(crate) fn unknown_value() -> Value {
    json!({ "(unknown)": true })
}

/// Whether the value itself is unknown.
pub(crate) fn is_unknown(value: &Value) -> bool {
    value["(unknown)"] == true
}

/// Whether the value and everything in it is known.
pub(crate) fn is_fully_known(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.iter().all(is_fully_known),
        Value::Object(entries) => !is_unknown(value) && entries.values().all(is_fully_known),
        _ => true,
    }
}

/// The elements of a list; none if the value is null.
pub(crate) fn list_items(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The entries of a map or object; none if the value is null.
pub(crate) fn map_entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

/// Decodes a value from the wire.
pub(crate) fn decode_msgpack(mut bytes: &[u8]) -> Result<Value, rmpv::decode::Error> {
    if bytes.is_empty() {
        return Ok(Value::Null);
    }
    rmpv::decode::read_value(&mut bytes).map(msgpack_to_json)
}

fn msgpack_to_json(value: rmpv::Value) -> Value {
    use rmpv::Value as Wire;
    match value {
        Wire::Nil => Value::Null,
        Wire::Boolean(flag) => flag.into(),
        Wire::Integer(number) => match number.as_u64() {
            Some(number) => number.into(),
            None => number.as_i64().into(),
        },
        Wire::F32(number) => number.into(),
        Wire::F64(number) => number.into(),
        Wire::String(text) => text.into_str().into(),
        Wire::Binary(bytes) => String::from_utf8_lossy(&bytes).into(),
        Wire::Array(items) => items.into_iter().map(msgpack_to_json).collect(),
        Wire::Map(entries) => {
            let entry = |(key, value): (Wire, Wire)| {
                Some((key.as_str()?.to_owned(), msgpack_to_json(value)))
            };
            Value::Object(entries.into_iter().filter_map(entry).collect())
        }
        // Terraform encodes an unknown value as an extension type. Any refinements of that value are ignored.
        Wire::Ext(..) => unknown_value(),
    }
}

/// Encodes a value for the wire. Objects must have all attributes of their type.
pub(crate) fn encode_msgpack(value: &Value) -> Vec<u8> {
    let mut bytes = Vec::new();
    rmpv::encode::write_value(&mut bytes, &json_to_msgpack(value)).expect("writing to memory");
    bytes
}

fn json_to_msgpack(value: &Value) -> rmpv::Value {
    use rmpv::Value as Wire;
    match value {
        Value::Null => Wire::Nil,
        Value::Bool(flag) => (*flag).into(),
        Value::Number(number) => match number.as_u64() {
            Some(whole) => whole.into(),
            // Send any other number as a decimal string, which Terraform's protocol accepts for all numbers.
            None => number.to_string().into(),
        },
        Value::String(text) => text.as_str().into(),
        Value::Array(items) => Wire::Array(items.iter().map(json_to_msgpack).collect()),
        Value::Object(_) if is_unknown(value) => Wire::Ext(0, vec![0]),
        Value::Object(entries) => {
            let entries = entries.iter();
            Wire::Map(
                entries
                    .map(|(key, value)| (key.as_str().into(), json_to_msgpack(value)))
                    .collect(),
            )
        }
    }
}
