//! Patches of JSON values: merge patches (RFC 7396) and JSON patches (RFC 6902).

use serde_json::{Map, Value};

use super::status::Status;

/// Maximum number of operations in a JSON patch. This limit and the next two are needed because each operation could
/// double the document's size or increase its depth.
const PATCH_OPERATIONS_MAX: usize = 100;
const POINTER_DEPTH_MAX: usize = 6;
const PATCH_COPY_BYTES_MAX: usize = 16 << 10;

/// Applies a merge patch.
pub fn merge(target: &mut Value, patch: &Value) {
    let Value::Object(changes) = patch else {
        target.clone_from(patch);
        return;
    };
    if !target.is_object() {
        *target = Map::new().into();
    }
    if let Value::Object(fields) = target {
        for (key, change) in changes {
            if change.is_null() {
                fields.remove(key);
            } else {
                merge(fields.entry(key).or_insert(Value::Null), change);
            }
        }
    }
}

/// Applies a strategic merge patch, provided that it means the same as a plain merge patch.
///
/// # Errors
/// 415 if the patch has directives or `ownerReferences`. Kubernetes' garbage collector then sends a merge patch, as it
/// does for custom resources.
pub fn strategic_merge(target: &mut Value, patch: &Value) -> Result<(), Status> {
    if has_strategic_merge_directive(patch) || patch["metadata"]["ownerReferences"].is_array() {
        let message = "a strategic merge patch with directives or ownerReferences is not supported; use --type=merge or --type=json";
        return Err(Status::new(415, message));
    }
    merge(target, patch);
    Ok(())
}

fn has_strategic_merge_directive(patch: &Value) -> bool {
    let mut members = patch.as_object().into_iter().flatten();
    members.any(|(key, value)| key.starts_with('$') || has_strategic_merge_directive(value))
}

/// Applies a JSON patch.
///
/// # Errors
/// 400 if it is not a list of operations, 422 if one of them fails.
pub fn json(target: &mut Value, patch: &Value) -> Result<(), Status> {
    let Some(operations) = patch
        .as_array()
        .filter(|list| list.len() <= PATCH_OPERATIONS_MAX)
    else {
        return Err(Status::bad_request(format!(
            "a JSON patch must be an array of at most {PATCH_OPERATIONS_MAX} operations"
        )));
    };
    for (index, operation) in operations.iter().enumerate() {
        apply_patch_operation(target, operation).map_err(|reason| {
            let message = format!(
                "operation {index} of the JSON patch failed, so nothing was changed: {reason}"
            );
            Status::new(422, message.as_str()).with_cause(
                "FieldValueInvalid",
                &message,
                Some("patch"),
            )
        })?;
    }
    Ok(())
}

fn apply_patch_operation(target: &mut Value, operation: &Value) -> Result<(), &'static str> {
    let pointer = |field: &str| {
        let pointer = operation[field]
            .as_str()
            .filter(|pointer| pointer.starts_with('/'));
        let pointer = pointer.filter(|pointer| pointer.matches('/').count() <= POINTER_DEPTH_MAX);
        pointer.ok_or("its path or from is not the JSON pointer of a field")
    };
    let path = pointer("path")?;
    let value = || operation.get("value").cloned().ok_or("it has no value");
    match operation["op"].as_str() {
        Some("add") => add_at_pointer(target, path, value()?),
        Some("remove") => remove_at_pointer(target, path).map(drop),
        Some("replace") => {
            remove_at_pointer(target, path)?;
            add_at_pointer(target, path, value()?)
        }
        Some("move") => {
            let moved = remove_at_pointer(target, pointer("from")?)?;
            add_at_pointer(target, path, moved)
        }
        Some("copy") => {
            let copied = target
                .pointer(pointer("from")?)
                .ok_or(MISSING_FIELD_MESSAGE)?
                .clone();
            if copied.to_string().len() > PATCH_COPY_BYTES_MAX {
                return Err("it copies more than 16 KiB");
            }
            add_at_pointer(target, path, copied)
        }
        Some("test") if *target.pointer(path).unwrap_or(&Value::Null) == value()? => Ok(()),
        Some("test") => Err("the tested field has another value"),
        _ => Err("its op is not add, remove, replace, move, copy or test"),
    }
}

const MISSING_FIELD_MESSAGE: &str = "the object has no such field";

/// The container of the value at a pointer, and that value's key or index.
fn resolve_pointer_parent<'a>(
    target: &'a mut Value,
    pointer: &str,
) -> Result<(&'a mut Value, String), &'static str> {
    let (container, key) = pointer.rsplit_once('/').ok_or(MISSING_FIELD_MESSAGE)?;
    Ok((
        target.pointer_mut(container).ok_or(MISSING_FIELD_MESSAGE)?,
        key.replace("~1", "/").replace("~0", "~"),
    ))
}

fn add_at_pointer(target: &mut Value, pointer: &str, value: Value) -> Result<(), &'static str> {
    match resolve_pointer_parent(target, pointer)? {
        (Value::Object(fields), key) => drop(fields.insert(key, value)),
        (Value::Array(items), key) if key == "-" => items.push(value),
        (Value::Array(items), key) => {
            let index = key
                .parse::<usize>()
                .ok()
                .filter(|index| *index <= items.len());
            items.insert(index.ok_or(MISSING_FIELD_MESSAGE)?, value);
        }
        _ => return Err(MISSING_FIELD_MESSAGE),
    }
    Ok(())
}

fn remove_at_pointer(target: &mut Value, pointer: &str) -> Result<Value, &'static str> {
    match resolve_pointer_parent(target, pointer)? {
        (Value::Object(fields), key) => fields.remove(&key).ok_or(MISSING_FIELD_MESSAGE),
        (Value::Array(items), key) => {
            let index = key
                .parse::<usize>()
                .ok()
                .filter(|index| *index < items.len());
            Ok(items.remove(index.ok_or(MISSING_FIELD_MESSAGE)?))
        }
        _ => Err(MISSING_FIELD_MESSAGE),
    }
}
