//! Patches of JSON values: merge patches (RFC 7396) and JSON patches (RFC 6902).

use json_patch::PatchOperation;
pub use json_patch::merge;
use serde::Deserialize;
use serde_json::Value;

use super::status::Status;

/// Maximum number of operations in a JSON patch. This limit and the next two are needed because each operation could
/// double the document's size or increase its depth.
const PATCH_OPERATIONS_MAX: usize = 100;
const POINTER_DEPTH_MAX: usize = 6;
const PATCH_COPY_BYTES_MAX: usize = 16 << 10;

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

fn apply_patch_operation(target: &mut Value, operation: &Value) -> Result<(), String> {
    let operation = PatchOperation::deserialize(operation).map_err(|error| error.to_string())?;
    if !(1..=POINTER_DEPTH_MAX).contains(&operation.path().count()) {
        return Err("its path is not the JSON pointer of a field".to_owned());
    }
    if let PatchOperation::Copy(copy) = &operation
        && let Some(copied) = target.pointer(copy.from.as_str())
        && copied.to_string().len() > PATCH_COPY_BYTES_MAX
    {
        return Err("it copies more than 16 KiB".to_owned());
    }
    // Unlike RFC 6902, Kubernetes treats a missing field as null in a test. Clients use that to check for absence.
    if let PatchOperation::Test(test) = &operation
        && test.value.is_null()
        && target.pointer(test.path.as_str()).is_none()
    {
        return Ok(());
    }
    json_patch::patch(target, &[operation]).map_err(|error| error.kind.to_string())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn missing_field_equals_null_and_nothing_else() {
        let passes = |path: &str, value: Value| {
            let patch = json!([{ "op": "test", "path": path, "value": value }]);
            json(&mut json!({ "a": 1 }), &patch).is_ok()
        };
        assert!(passes("/b", Value::Null) && passes("/a", json!(1)));
        assert!(!passes("/a", Value::Null) && !passes("/b", json!(1)));
    }
}
