//! The forms in which a client can ask for objects: whole, as rows of a table, or only their metadata.

use serde_json::{Value, json};

use super::kind::{CellFormat, Kind, TableColumn};
use super::status::Status;
use crate::scalar::Time;

const META_API_VERSION: &str = "meta.k8s.io/v1";

/// The form in which a response shows Kubernetes objects, as the client requests in `Accept`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Whole objects.
    Object,
    /// Only the objects' metadata, as `PartialObjectMetadata`. Kubernetes' garbage collector asks for this form.
    Metadata,
    /// A `Table` in which each row includes its object's metadata.
    Table,
    /// A `Table` in which each row includes its whole object, as `kubectl get --sort-by` needs.
    TableOfObjects,
}

impl Format {
    /// The first form in an `Accept` header that is supported.
    ///
    /// # Errors
    /// 406 if there is none.
    pub fn negotiate(accept: &str, include_object: Option<&str>) -> Result<Self, Status> {
        let supported = |range: &str| {
            let mut parts = range.split(';').map(str::trim);
            if !matches!(
                parts.next()?,
                "" | "*/*" | "application/*" | "application/json"
            ) {
                return None;
            }
            match parts.find_map(|part| part.strip_prefix("as=")) {
                None => Some(Self::Object),
                Some("PartialObjectMetadata" | "PartialObjectMetadataList") => Some(Self::Metadata),
                Some("Table") if include_object == Some("Object") => Some(Self::TableOfObjects),
                Some("Table") => Some(Self::Table),
                Some(_) => None,
            }
        };
        let unsupported = || {
            Status::new(
                406,
                "none of the media types in Accept is supported; accept application/json",
            )
        };
        accept
            .split(',')
            .find_map(supported)
            .ok_or_else(unsupported)
    }

    /// Renders a single object in this format, for a response or a watch event.
    pub fn single(self, kind: &Kind, object: Value, now_ms: u64) -> Value {
        if !self.is_table() {
            return self.item(kind, object, now_ms);
        }
        let version = object["metadata"]["resourceVersion"].clone();
        json!({
            "apiVersion": META_API_VERSION, "kind": "Table", "metadata": { "resourceVersion": version },
            "columnDefinitions": column_definitions(kind), "rows": [self.item(kind, object, now_ms)],
        })
    }

    /// Renders an object in this format, as an item of a list or a row of a table.
    pub fn item(self, kind: &Kind, mut object: Value, now_ms: u64) -> Value {
        match self {
            Self::Object => object,
            Self::Metadata => {
                let mut partial =
                    json!({ "apiVersion": META_API_VERSION, "kind": "PartialObjectMetadata" });
                partial["metadata"] = object["metadata"].take();
                partial
            }
            Self::Table | Self::TableOfObjects => {
                let mut cells = vec![object["metadata"]["name"].clone()];
                cells.extend(
                    kind.columns
                        .iter()
                        .map(|column| format_table_cell(column, &object, now_ms).into()),
                );
                let inner = if self == Self::Table {
                    Self::Metadata
                } else {
                    Self::Object
                };
                let mut row = json!({ "cells": cells });
                row["object"] = inner.item(kind, object, now_ms);
                row
            }
        }
    }

    /// Returns the JSON text of a list up to its first item. The list's metadata comes after the items, in
    /// [`Self::list_end`], because only then is it known whether another page follows.
    pub fn list_begin(self, kind: &Kind) -> String {
        match self {
            Self::Object => format!(
                r#"{{"apiVersion":"{}","kind":"{}List","items":["#,
                kind.api_version(),
                kind.name
            ),
            Self::Metadata => {
                format!(
                    r#"{{"apiVersion":"{META_API_VERSION}","kind":"PartialObjectMetadataList","items":["#
                )
            }
            Self::Table | Self::TableOfObjects => {
                format!(
                    r#"{{"apiVersion":"{META_API_VERSION}","kind":"Table","columnDefinitions":{},"rows":["#,
                    column_definitions(kind)
                )
            }
        }
    }

    /// The text of a list after its last item.
    pub fn list_end(revision: u64, next: Option<&str>) -> String {
        let mut metadata = json!({ "resourceVersion": revision.to_string() });
        if let Some(next) = next {
            metadata["continue"] = next.into();
        }
        format!(r#"],"metadata":{metadata}}}"#)
    }

    /// Builds the object of a watch's bookmark event, with the given `metadata`.
    pub fn bookmark(self, kind: &Kind, metadata: &Value) -> Value {
        match self {
            Self::Object => {
                json!({ "apiVersion": kind.api_version(), "kind": kind.name, "metadata": metadata })
            }
            Self::Metadata => {
                json!({ "apiVersion": META_API_VERSION, "kind": "PartialObjectMetadata", "metadata": metadata })
            }
            Self::Table | Self::TableOfObjects => {
                json!({ "apiVersion": META_API_VERSION, "kind": "Table", "metadata": metadata, "rows": [] })
            }
        }
    }

    fn is_table(self) -> bool {
        matches!(self, Self::Table | Self::TableOfObjects)
    }
}

fn column_definitions(kind: &Kind) -> Value {
    let definition = |name: &str, format: &str, is_wide: bool| json!({ "name": name, "type": "string", "format": format, "description": "", "priority": u8::from(is_wide) });
    let others = kind
        .columns
        .iter()
        .map(|column| definition(column.name, "", column.is_wide));
    std::iter::once(definition("Name", "name", false))
        .chain(others)
        .collect()
}

fn format_table_cell(column: &TableColumn, object: &Value, now_ms: u64) -> String {
    let Some(value) = object.pointer(column.pointer) else {
        return "<none>".to_owned();
    };
    let text = format_cell_value(value);
    match column.cell {
        CellFormat::Plain => text,
        CellFormat::PrefixLengths => format_prefix_lengths(value),
        CellFormat::Percent => format!("{text}%"),
        CellFormat::Age => text.parse().map_or_else(
            |_| "<unknown>".to_owned(),
            |Time(ms)| format_age(now_ms.saturating_sub(ms) / 1_000),
        ),
    }
}

fn format_prefix_lengths(spec: &Value) -> String {
    let allowed = &spec["allowedPrefixLengths"];
    let bounds = allowed["min"].as_u64().zip(allowed["max"].as_u64());
    match (spec["defaultPrefixLength"].as_u64(), bounds) {
        (Some(length), _) => format!("/{length}"),
        (None, Some((min, max))) if min == max => format!("/{min}"),
        (None, Some((min, max))) => format!("/{min}-/{max}"),
        (None, None) => "<none>".to_owned(),
    }
}

/// Formats a value as the text of a table cell. A list is joined by commas, and a map of references is shown as
/// `key=name`.
fn format_cell_value(value: &Value) -> String {
    let parts: Vec<String> = match value {
        Value::String(text) => return text.clone(),
        Value::Array(items) => items.iter().map(format_cell_value).collect(),
        Value::Object(fields) => {
            let pairs = fields.iter();
            pairs
                .map(|(key, value)| {
                    format!(
                        "{key}={}",
                        format_cell_value(value.get("name").unwrap_or(value))
                    )
                })
                .collect()
        }
        other => return other.to_string(),
    };
    parts.join(",")
}

/// Formats an age in the largest unit that fits at least twice: 90 minutes are `90m`, and 120 minutes are `2h`.
fn format_age(seconds: u64) -> String {
    let units = [(365 * 86_400, 'y'), (86_400, 'd'), (3_600, 'h'), (60, 'm')];
    let (length, unit) = units
        .into_iter()
        .find(|(length, _)| seconds >= 2 * length)
        .unwrap_or((1, 's'));
    format!("{}{unit}", seconds / length)
}
