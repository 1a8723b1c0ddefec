//! Defines the CSV columns of exported claims, allocations and pools, and encodes and parses their cells.
//!
//! `;` separates several values in a cell, and labels are `key=value`. Inside a value, `;`, `=`, a comma, a space at an end
//! and `\` have a `\` before them. Nested values are JSON.

use serde_json::{Map, Value};

use super::formula_escape::{escape_formula, escape_formula_or_conversion};

/// A column: its heading, and the path of its value in the API object.
pub(crate) type CsvColumn = (&'static str, &'static [&'static str]);

/// The field of `status`, and the column, in which an export names its tenant. It is not called `tenant`, because that
/// column would prevent importing the rows into another tenant.
pub(crate) const EXPORTED_FROM: &str = "exportedFrom";
const EXPORTED_FROM_COLUMN: CsvColumn = (EXPORTED_FROM, &["status", EXPORTED_FROM]);

/// The field of `status` with an export's cluster, revision and time. They share one cell, so that a spreadsheet does
/// not convert them as numbers or dates.
pub(crate) const EXPORT_STAMP: &str = "exportStamp";
const EXPORT_STAMP_COLUMN: CsvColumn = (EXPORT_STAMP, &["status", EXPORT_STAMP]);

/// The CSV columns of exported claims. `pool` and `cidr` hold the allocated pool and block, so that an import restores
/// the same block.
pub(crate) const CLAIM_COLUMNS: &[CsvColumn] = &[
    ("name", &["name"]),
    ("pool", &["status", "pool"]),
    ("cidr", &["status", "allocatedCIDR"]),
    ("purpose", &["purpose"]),
    ("owner", &["owner"]),
    ("ttlSeconds", &["ttlSeconds"]),
    ("graceSeconds", &["graceSeconds"]),
    ("reclaimPolicy", &["reclaimPolicy"]),
    ("labels", &["labels"]),
    ("annotations", &["annotations"]),
    ("description", &["description"]),
    ("phase", &["status", "phase"]),
    ("generation", &["status", "generation"]),
    ("allocatedAt", &["status", "allocatedAt"]),
    ("expiresAt", &["status", "expiresAt"]),
    // The class's columns have longer names than their fields, because spreadsheets use the headings `class` and
    // `scope` for other things.
    ("className", &["class"]),
    ("classScope", &["scope"]),
    ("classTarget", &["target"]),
    ("grownFrom", &["status", "grownFrom"]),
    ("reclaimAt", &["status", "reclaimAt"]),
    ("poolSelector", &["poolSelector"]),
    // The column is not called `router`, because in a spreadsheet that heading means the gateway.
    ("isRouter", &["router"]),
    ("inDhcpRange", &["inDhcpRange"]),
    ("manager", &["status", "manager"]),
    ("moved", &["status", "moved"]),
    ("takenIn", &["status", "takenIn"]),
    EXPORTED_FROM_COLUMN,
    EXPORT_STAMP_COLUMN,
];

/// The columns of allocations.
pub(crate) const ALLOCATION_COLUMNS: &[CsvColumn] = &[
    ("cidr", &["cidr"]),
    ("space", &["space"]),
    ("pool", &["pool"]),
    ("purpose", &["purpose"]),
    ("claim", &["claim"]),
    ("child", &["child"]),
    ("tenant", &["tenant"]),
    ("reason", &["reason"]),
    ("owner", &["owner"]),
    ("phase", &["phase"]),
    ("generation", &["generation"]),
    ("allocatedAt", &["allocatedAt"]),
    ("releasedAt", &["releasedAt"]),
    ("expiresAt", &["expiresAt"]),
    ("reclaimAt", &["reclaimAt"]),
    EXPORTED_FROM_COLUMN,
    EXPORT_STAMP_COLUMN,
];

/// The columns of pools.
pub(crate) const POOL_COLUMNS: &[CsvColumn] = &[
    ("name", &["name"]),
    ("space", &["status", "space"]),
    ("cidrs", &["status", "allocatedCIDRs"]),
    ("parent", &["parent"]),
    ("owner", &["owner"]),
    ("minPrefixLength", &["status", "minPrefixLength"]),
    ("maxPrefixLength", &["status", "maxPrefixLength"]),
    ("defaultPrefixLength", &["status", "defaultPrefixLength"]),
    ("strategy", &["strategy"]),
    ("labels", &["labels"]),
    ("description", &["description"]),
    ("phase", &["status", "phase"]),
    ("addresses", &["status", "capacity", "total"]),
    ("available", &["status", "capacity", "available"]),
    ("utilization", &["status", "utilization"]),
    ("claims", &["status", "claims", "allocated"]),
    ("createdAt", &["status", "createdAt"]),
    ("usableOnly", &["usableOnly"]),
    ("privateOnly", &["privateOnly"]),
    ("drain", &["drain"]),
    ("priority", &["priority"]),
    ("sharedWith", &["sharedWith"]),
    ("exclude", &["exclude"]),
    ("subnet", &["subnet"]),
    ("gateway", &["gateway"]),
    ("routes", &["routes"]),
    ("dns", &["dns"]),
    ("mtu", &["mtu"]),
    ("parameters", &["parameters"]),
    ("graceSeconds", &["graceSeconds"]),
    ("reclaimPolicy", &["reclaimPolicy"]),
    ("maxGraceSeconds", &["maxGraceSeconds"]),
    ("allowRetain", &["allowRetain"]),
    ("maxTtlSeconds", &["maxTtlSeconds"]),
    ("annotations", &["annotations"]),
    ("keepEmptySeconds", &["keepEmptySeconds"]),
    ("sparse", &["sparse"]),
    ("aliases", &["status", "aliases"]),
    ("classes", &["classes"]),
    ("scope", &["scope"]),
    ("carvedFor", &["carvedFor"]),
    ("reservations", &["reservations"]),
    ("maxRetentionSeconds", &["maxRetentionSeconds"]),
    ("resolvedCidrs", &["status", "cidrs"]),
    ("allAddresses", &["allAddresses"]),
    ("dhcpRanges", &["dhcpRanges"]),
    ("returnByName", &["returnByName"]),
    ("manager", &["status", "manager"]),
    ("formerAddresses", &["status", "formerAddresses"]),
    ("takenFrom", &["status", "takenFrom"]),
    ("controllers", &["controllers"]),
    ("vlan", &["vlan"]),
    ("vlanDomain", &["vlanDomain"]),
    ("vlanRanges", &["vlanRanges"]),
    EXPORTED_FROM_COLUMN,
    EXPORT_STAMP_COLUMN,
];

/// The columns of claims and allocations that an import ignores, because the server assigns their values.
pub(crate) const SERVER_ASSIGNED_COLUMNS: &[&str] = &[
    "phase",
    "generation",
    "allocatedAt",
    "expiresAt",
    "releasedAt",
    "reclaimAt",
    "revision",
    "family",
    "child",
    "tenant",
    "reason",
];

/// The columns of pools that an import ignores, because the server computes their values.
pub(crate) const SERVER_COUNTED_COLUMNS: &[&str] = &[
    "phase",
    "addresses",
    "available",
    "utilization",
    "claims",
    "createdAt",
];

/// The columns with names and other texts that users chose. An export escapes their cells, so that a spreadsheet does
/// not convert them.
const USER_TEXT_COLUMNS: &[&str] = &[
    "name",
    "claim",
    "child",
    "pool",
    "parent",
    "space",
    "tenant",
    "sharedWith",
    "owner",
    "description",
    "reason",
    "className",
    "classes",
    "carvedFor",
    "takenFrom",
    "controllers",
    "vlanDomain",
    // VLAN ranges need escaping too, because a spreadsheet would take `1-9` for a date.
    "vlanRanges",
    EXPORTED_FROM,
];

/// Formats cells as one line of CSV, with formulas escaped.
pub(crate) fn format_csv_row(cells: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    let mut row = String::new();
    for cell in cells {
        append_csv_cell(&mut row, &escape_formula(cell.as_ref()));
    }
    row.pop();
    row + "\n"
}

/// Appends the CSV row of one API object, such as a claim or a pool, to `text`.
pub(crate) fn append_csv_row(text: &mut String, columns: &[CsvColumn], document: &Value) {
    for (title, path) in columns {
        let value = match (*title, path) {
            // Prefer the pool's own `cidrs` to those in its status, because they also have each CIDR's subnet and
            // gateway.
            ("cidrs", _) if document["cidrs"].is_array() => &document["cidrs"],
            _ => path.iter().fold(document, |at, field| &at[*field]),
        };
        match value {
            Value::Null => text.push(','),
            // Write an empty list as `[]` and empty parameters as `{}`. Unlike an empty cell, they override what a pool
            // inherits or what its text implies.
            Value::Array(items) if items.is_empty() => append_csv_cell(text, "[]"),
            Value::Object(pairs) if pairs.is_empty() && *title == "parameters" => {
                append_csv_cell(text, "{}");
            }
            // Format maps as `key=value` pairs here. `format_csv_cell` would take a map with the keys `tenant` and
            // `name` for a pool reference.
            Value::Object(pairs)
                if matches!(
                    path,
                    ["scope" | "labels" | "annotations" | "parameters"] | [_, EXPORT_STAMP]
                ) =>
            {
                append_csv_cell(text, &escape_formula(&format_key_value_pairs(pairs)));
            }
            Value::Object(_) if matches!(*title, "reservations" | "dns" | "poolSelector") => {
                append_csv_cell(text, &value.to_string());
            }
            _ if USER_TEXT_COLUMNS.contains(title) => {
                append_csv_cell(text, &escape_formula_or_conversion(&format_csv_cell(value)));
            }
            _ => append_csv_cell(text, &escape_formula(&format_csv_cell(value))),
        }
    }
    text.pop();
    text.push('\n');
}

/// Appends a cell and a comma. A cell with leading or trailing spaces is quoted, because readers would drop them.
fn append_csv_cell(text: &mut String, cell: &str) {
    if cell.contains([',', '"', '\n', '\r']) || cell.trim() != cell {
        text.extend(["\"", &cell.replace('"', "\"\""), "\""]);
    } else {
        text.push_str(cell);
    }
    text.push(',');
}

fn format_csv_cell(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        Value::Bool(_) | Value::Number(_) => value.to_string(),
        Value::Array(items) if items.iter().any(Value::is_object) => value.to_string(),
        Value::Array(items) => {
            let items: Vec<String> = items
                .iter()
                .map(|item| escape_separators(&format_csv_cell(item)))
                .collect();
            items.join(";")
        }
        // Write a reference to another tenant's pool as `TENANT/NAME`, and any other object as JSON.
        Value::Object(fields) => match (&fields.get("tenant"), &fields.get("name")) {
            (Some(Value::String(tenant)), Some(Value::String(name))) if fields.len() == 2 => {
                format!("{tenant}/{name}")
            }
            _ => value.to_string(),
        },
    }
}

/// Formats a map, such as a claim's labels, as `key=value;key=value`.
fn format_key_value_pairs(fields: &Map<String, Value>) -> String {
    let pair = |(key, value): (&String, &Value)| {
        format!(
            "{}={}",
            escape_separators(key).replace('=', "\\="),
            escape_separators(&format_csv_cell(value))
        )
    };
    fields.iter().map(pair).collect::<Vec<String>>().join(";")
}

fn escape_separators(text: &str) -> String {
    let mut escaped = String::new();
    let inner = text.trim();
    let begin = text.len() - text.trim_start().len();
    for (at, character) in text.char_indices() {
        let is_outer = at < begin || at >= begin + inner.len();
        let is_json = at == 0 && matches!(character, '{' | '[');
        if matches!(character, '\\' | ';' | ',') || is_outer || is_json {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}

/// The characters of a cell, each with whether it was escaped with `\`. An escaped character is never a separator.
type EscapedChars = Vec<(char, bool)>;

fn parse_escaped_chars(cell: &str) -> EscapedChars {
    let mut marked = EscapedChars::new();
    let mut characters = cell.chars();
    while let Some(character) = characters.next() {
        match character {
            '\\' => marked.extend(characters.next().map(|next| (next, true))),
            other => marked.push((other, false)),
        }
    }
    marked
}

/// The text without unescaped leading and trailing spaces.
fn trim_unescaped_spaces(part: &[(char, bool)]) -> String {
    let is_space = |(character, escaped): &(char, bool)| !escaped && character.is_whitespace();
    let begin = part
        .iter()
        .position(|one| !is_space(one))
        .unwrap_or(part.len());
    let end = part
        .iter()
        .rposition(|one| !is_space(one))
        .map_or(begin, |last| last + 1);
    part.get(begin..end)
        .into_iter()
        .flatten()
        .map(|(character, _)| character)
        .collect()
}

/// Splits a cell into its `;`-separated values, and drops the empty values.
pub(crate) fn parse_list_cell(cell: &str) -> Vec<String> {
    let marked = parse_escaped_chars(cell);
    let parts = marked.split(|one| *one == (';', false));
    parts
        .map(trim_unescaped_spaces)
        .filter(|part| !part.is_empty())
        .collect()
}

/// Parses labels as an export or a person writes them: `a=1;b=2`, `a=1, b=2`, `a: 1, b: 2`, or a JSON object. A bare word is a key
/// with an empty value.
pub(crate) fn parse_labels_cell(cell: &str) -> Result<Map<String, Value>, String> {
    if cell.trim_start().starts_with('{') {
        let labels: Map<String, Value> =
            serde_json::from_str(cell).map_err(|error| format!("is not a JSON object: {error}"))?;
        return Ok(labels);
    }
    let marked = parse_escaped_chars(cell);
    // Use `:` between key and value only if the cell has no `=`. Every exported label has a `=`, so a colon in an
    // export is part of the key.
    let sign = if marked.contains(&('=', false)) {
        '='
    } else {
        ':'
    };
    let is_pair = |part: &&[(char, bool)]| part.contains(&(sign, false));
    let by_comma: Vec<&[(char, bool)]> = marked.split(|one| *one == (',', false)).collect();
    // Split at commas only if the cell has no `;`, and the parts are either all pairs or all bare words.
    let is_alike = by_comma.iter().all(is_pair) || !by_comma.iter().any(is_pair);
    let divider = if !marked.contains(&(';', false)) && by_comma.len() > 1 && is_alike {
        ','
    } else {
        ';'
    };
    // A line break separates labels only in the form `key: value`, because an exported value may contain a line break.
    let ends_a_part =
        |one: &(char, bool)| *one == (divider, false) || (sign == ':' && one.0 == '\n');
    let mut labels = Map::new();
    for part in marked.split(ends_a_part) {
        let (key, value) = match part.iter().position(|one| *one == (sign, false)) {
            Some(at) => (
                trim_unescaped_spaces(&part[..at]),
                trim_unescaped_spaces(&part[at + 1..]),
            ),
            None => (trim_unescaped_spaces(part), String::new()),
        };
        if key.is_empty() && value.is_empty() {
            continue;
        }
        if labels.insert(key.clone(), value.into()).is_some() {
            return Err(format!("has the key {key:?} twice"));
        }
    }
    Ok(labels)
}

/// Parses an integer, which programs may write as `3600.0` or `3.6E+03`. `36.000` is refused, because the point may be
/// a thousands separator.
pub(crate) fn parse_integer_cell(cell: &str) -> Option<u64> {
    if let Ok(number) = cell.parse() {
        return Some(number);
    }
    let decimals = cell.split_once('.').map(|(_, decimals)| decimals);
    if decimals.is_some_and(|decimals| decimals == "000") {
        return None;
    }
    let number: f64 = cell.parse().ok()?;
    let is_whole = number.fract() == 0.0 && (0.0..1e15).contains(&number);
    is_whole.then(|| format!("{number:.0}").parse().ok())?
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn document_to_csv_row(columns: &[CsvColumn], document: &Value) -> String {
        let mut text = String::new();
        append_csv_row(&mut text, columns, document);
        text
    }

    #[test]
    fn labels_round_trip_through_csv_cell() {
        for labelled in [
            json!({}),
            json!({ "app": "web" }),
            json!({ "a": "", "b=c": "d=e;f", "g;": "\\", "h\\=": ";;" }),
            json!({ "app": "a,b=c", " b ": "  two\nlines ", "{c": "=1+1", "e": "😀 Müller" }),
        ] {
            let fields = labelled.as_object().unwrap();
            assert_eq!(
                parse_labels_cell(&format_key_value_pairs(fields)).as_ref(),
                Ok(fields),
                "{labelled}"
            );
        }
        for (cell, expected) in [
            ("a;b=c;", json!({ "a": "", "b": "c" })),
            ("web, front", json!({ "web": "", "front": "" })),
            (
                "app=web; tier=front",
                json!({ "app": "web", "tier": "front" }),
            ),
            (
                "app=web,tier=front",
                json!({ "app": "web", "tier": "front" }),
            ),
            ("app=web, and more", json!({ "app": "web, and more" })),
            ("app: web", json!({ "app": "web" })),
            ("app:web", json!({ "app": "web" })),
            (
                "app: web, tier: front",
                json!({ "app": "web", "tier": "front" }),
            ),
            (
                "app: web\ntier: front;edge",
                json!({ "app": "web", "tier": "front", "edge": "" }),
            ),
            ("at: 10:30, or later", json!({ "at": "10:30, or later" })),
            ("a:b=c: d", json!({ "a:b": "c: d" })),
            ("{\"app\":\"web\"}", json!({ "app": "web" })),
        ] {
            assert_eq!(
                parse_labels_cell(cell).as_ref(),
                Ok(expected.as_object().unwrap()),
                "{cell}"
            );
        }
        assert!(parse_labels_cell("a=1;a=2").is_err());
    }

    #[test]
    fn integer_parses_from_float_notation_but_not_with_separators() {
        for (cell, number) in [
            ("36000", Some(36_000)),
            ("36000.0", Some(36_000)),
            ("3.6E+04", Some(36_000)),
            ("36.000", None),
            ("36,000", None),
            ("36 000", None),
            ("36.5", None),
            ("-1", None),
            ("inf", None),
            ("n/a", None),
        ] {
            assert_eq!(parse_integer_cell(cell), number, "{cell}");
        }
    }

    #[test]
    fn export_escapes_text_cells_but_not_typed_values() {
        assert_eq!(
            format_csv_row(["=1+1", " a ", "a,b\n\"c\""]),
            "'=1+1,\" a \",\"a,b\n\"\"c\"\"\"\n"
        );
        let columns: &[CsvColumn] = &[
            ("name", &["name"]),
            ("description", &["description"]),
            ("drain", &["drain"]),
        ];
        let pool = json!({ "name": "007", "description": "true", "drain": true });
        assert_eq!(document_to_csv_row(columns, &pool), "'007,'true,true\n");
    }

    #[test]
    fn every_pool_field_has_a_column() {
        // The column `cidrs` has the blocks, from which these follow.
        let implied = ["family", "prefixLength", "cidr"];
        let of_edits = ["dhcpGraceSeconds", "reclaim"];
        for field in api::requests::PoolCreate::field_types().keys() {
            let has_column = POOL_COLUMNS.iter().any(|(title, _)| title == field);
            assert!(
                has_column
                    || implied.contains(&field.as_str())
                    || of_edits.contains(&field.as_str()),
                "{field}"
            );
        }
    }

    #[test]
    fn export_writes_references_labels_and_lists_as_plain_cells() {
        let claim = json!({
            "name": "web", "ttlSeconds": 60, "labels": { "app": "web", "tier": "a;b" },
            "status": { "pool": { "tenant": "shared", "name": "p" }, "allocatedCIDR": "10.0.0.0/28" },
        });
        assert_eq!(
            document_to_csv_row(CLAIM_COLUMNS, &claim),
            "web,shared/p,10.0.0.0/28,,,60,,,app=web;tier=a\\;b,,,,,,,,,,,,,,,,,,,\n"
        );
        let pool = json!({ "status": { "allocatedCIDRs": ["10.0.0.0/8", "11.0.0.0/8"] } });
        assert!(document_to_csv_row(POOL_COLUMNS, &pool).starts_with(",,10.0.0.0/8;11.0.0.0/8,"));
    }
}
