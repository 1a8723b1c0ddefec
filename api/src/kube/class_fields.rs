//! The fields that Milo's kinds share for classes: scopes, reservations and durations.

use std::time::Duration;

use ipam_types::command::ClaimSpec;
use ipam_types::name::Labels;
use serde_json::{Value, json};

use super::kind::{FieldShape, SchemaField};

/// The annotation that marks an `IPClass` as the default class if its value is `true`.
pub(super) const DEFAULT_CLASS_ANNOTATION: &str = "ipam.miloapis.com/is-default-class";

/// The shape of `spec.scope`: a map from each scope role to a reference to a Kubernetes object.
pub(super) const SCOPE_SHAPE: FieldShape = FieldShape::Map(&FieldShape::Object(&[
    SchemaField(
        "apiGroup",
        FieldShape::Text,
        "The API group of the referenced object.",
    ),
    SchemaField(
        "kind",
        FieldShape::Text,
        "The kind of the referenced object.",
    ),
    SchemaField(
        "name",
        FieldShape::Text,
        "The name of the referenced object.",
    ),
]));

pub(super) const RESERVATIONS_SHAPE: FieldShape = FieldShape::Object(&[
    SchemaField(
        "leading",
        FieldShape::Integer,
        "The number of blocks at the start.",
    ),
    SchemaField(
        "trailing",
        FieldShape::Integer,
        "The number of blocks at the end.",
    ),
    SchemaField(
        "unitPrefixLength",
        FieldShape::Integer,
        "The prefix length of each block. Defaults to a single address.",
    ),
]);

/// Formats an object reference as the value of a scope role, in kubectl's notation `Kind.group/name`. Returns `None` if
/// the name is empty or the text would be ambiguous.
pub(super) fn format_scope_reference(group: &str, kind: &str, name: &str) -> Option<String> {
    if name.is_empty() || kind.contains(['.', '/']) || group.contains('/') {
        return None;
    }
    match (kind, group) {
        ("", "") => Some(name.to_owned()),
        ("", _) => None,
        (kind, "") => Some(format!("{kind}/{name}")),
        (kind, group) => Some(format!("{kind}.{group}/{name}")),
    }
}

/// Converts the value of a scope role back to an object reference. A value that is not `Kind/name` or `Kind.group/name`
/// becomes a reference with only a `name`.
fn parse_scope_reference(value: &str) -> Value {
    let parts = value.split_once('/').and_then(|(resource, name)| {
        let (kind, group) = resource.split_once('.').unwrap_or((resource, ""));
        (format_scope_reference(group, kind, name)? == value).then_some((group, kind, name))
    });
    match parts {
        None => json!({ "name": value }),
        Some(("", kind, name)) => json!({ "kind": kind, "name": name }),
        Some((group, kind, name)) => json!({ "apiGroup": group, "kind": kind, "name": name }),
    }
}

/// Sets `scope` in an object's `spec`, unless the scope is empty.
pub(super) fn set_spec_scope(spec: &mut Value, scope: &Labels) {
    for (role, value) in scope {
        spec["scope"][&**role] = parse_scope_reference(value);
    }
}

/// Sets `className` and `scope` in the `spec` of a claim or its allocation.
pub(super) fn set_spec_class_and_scope(spec: &mut Value, claim: &ClaimSpec) {
    if let Some(class) = claim.class() {
        spec["className"] = json!(class.name);
        set_spec_scope(spec, &class.scope);
    }
}

/// Parses a duration as Go writes it, such as `1h30m`. `None` unless it is a whole number of seconds.
pub(super) fn parse_go_duration(text: &str) -> Option<u32> {
    let mut total = Duration::ZERO;
    for part in text.split_inclusive(['h', 'm', 's']) {
        let units = [('h', 3_600), ('m', 60), ('s', 1)].into_iter();
        let mut numbers =
            units.filter_map(|(unit, length)| Some((part.strip_suffix(unit)?, length)));
        let (number, length) = numbers.next()?;
        let number = Duration::try_from_secs_f64(number.parse().ok()?).ok()?;
        total = total.checked_add(number.checked_mul(length)?)?;
    }
    let seconds = u32::try_from(total.as_secs()).ok()?;
    (seconds > 0 && total.subsec_nanos() == 0).then_some(seconds)
}

/// A duration as Go writes it.
pub(super) fn format_go_duration(seconds: u32) -> String {
    match (seconds / 3_600, seconds / 60 % 60, seconds % 60) {
        (0, 0, seconds) => format!("{seconds}s"),
        (0, minutes, seconds) => format!("{minutes}m{seconds}s"),
        (hours, minutes, seconds) => format!("{hours}h{minutes}m{seconds}s"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scope_values_round_trip_through_object_references() {
        for value in [
            "fra",
            "Location/fra",
            "Location.example.com/a/b",
            "/x",
            "a./b",
            ".a/b",
            "a/",
        ] {
            let shown = parse_scope_reference(value);
            let part = |field: &str| shown[field].as_str().unwrap_or_default();
            let again = format_scope_reference(part("apiGroup"), part("kind"), part("name"));
            assert_eq!(again.as_deref(), Some(value));
        }
    }

    #[test]
    fn durations_are_whole_seconds_in_go_notation() {
        for (text, shown) in [
            ("30s", "30s"),
            ("90s", "1m30s"),
            ("1.5h", "1h30m0s"),
            ("720h0m0s", "720h0m0s"),
        ] {
            assert_eq!(
                parse_go_duration(text).map(format_go_duration).as_deref(),
                Some(shown)
            );
        }
        for text in [
            "", "0s", "5", "7d", "-1h", "500ms", "0.5s", "infh", "9999999h",
        ] {
            assert_eq!(parse_go_duration(text), None, "{text}");
        }
    }
}
