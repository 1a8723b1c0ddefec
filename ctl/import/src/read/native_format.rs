//! Imports tables in ipamd's own CSV format, whose headings are the API fields of claims, allocations or pools.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use api::plural::counted;
use api::requests::PoolCreate;
use api::vlan::{self, VlanRequest};
use ctl_core::marks;
use ctl_core::output::joined;
use ctl_core::vlans::MIRROR_FIELDS;
use ipam_types::name::Name;
use serde_json::{Map, Value};

use super::parsed_row::{ALLOCATIONS_LACK_METADATA_NOTE, ParsedRow, Record, parse_claim_row};
use crate::grid::InputRow;
use crate::mapping::native_headings::{STATE_COLUMN, native_only_fields};
use crate::text::address;
use crate::text::columns::{parse_integer_cell, parse_labels_cell, parse_list_cell};
use crate::text::formula_escape::unescape_formula;
use crate::text::words::normalize_heading;

/// Whether a JSON object is in ipamd's own format: it has a key that only ipamd's documents have, or all of its keys
/// are ipamd's.
pub(crate) fn is_native_object(object: &Map<String, Value>) -> bool {
    let has = |key: &str| object.get(key).is_some_and(|value| !value.is_null());
    let kind = object.get("kind").and_then(Value::as_str);
    let known = native_only_fields();
    // A `kind` marks an object as ipamd's, unless it contains `#` like Google Cloud's `compute#subnetwork`.
    kind.is_some_and(|kind| !kind.contains('#'))
        || ["poolSelector", "cidrs", "claim"].into_iter().any(has)
        || object.get("status").is_some_and(|status| {
            status["requiredRoles"].is_array()
                || (has("class") && status["allocatedCIDR"].is_string())
        })
        || (has("pool") && (has("cidr") || has("status")))
        || (has("parent") && (has("cidr") || has("prefixLength") || has("status")))
        || object.iter().all(|(key, value)| match key.as_str() {
            "subnet" => false,
            "router" => value.is_boolean(),
            key => known.contains(&key),
        })
}

/// What the columns of a table with ipamd's own headings mean.
#[derive(Debug)]
pub(crate) struct NativeColumns {
    /// For each column, the API field that it sets. `None` if the column is ignored.
    pub(crate) fields: Vec<Option<String>>,

    pub(crate) is_pool_table: bool,
    /// Whether the table is an export. A label value such as `web tier=front` is then accepted, instead of being
    /// refused as two labels without a separator.
    is_export: bool,
}

impl NativeColumns {
    /// Creates the description of a table from its headings and the API field of each column.
    ///
    /// # Errors
    ///
    /// Two columns set the same field.
    pub(crate) fn new(headings: &[String], fields: Vec<Option<String>>) -> Result<Self, String> {
        let mut seen = BTreeSet::new();
        if let Some(twice) = fields.iter().flatten().find(|it| !seen.insert(it.as_str())) {
            return Err(format!("the column {twice} appears twice"));
        }
        Ok(Self {
            is_pool_table: seen.contains("cidrs"),
            is_export: headings.iter().any(|it| normalize_heading(it) == "phase"),
            fields,
        })
    }

    /// Returns a note for the user if the table lists allocations, which lack labels, annotations and descriptions.
    pub(crate) fn table_note(&self) -> Option<&'static str> {
        let mut fields = self.fields.iter().flatten();
        (!self.is_pool_table && fields.any(|field| field == "claim"))
            .then_some(ALLOCATIONS_LACK_METADATA_NOTE)
    }

    pub(crate) fn parse_row(&self, row: &InputRow, tenant: &Name) -> ParsedRow {
        match parse_row_fields(&self.fields, row, self.is_export) {
            Err(wrong) => self.unreadable_row(row, wrong),
            Ok(mut fields) if self.is_pool_table => {
                // For an export from 0.2.0, derive the newer fields from the pool's text here. The cluster would not do
                // so, because it recognizes an older export by `resolvedCidrs`, which 0.2.0 did not write.
                if self.is_export
                    && !fields.contains_key("resolvedCidrs")
                    && !fields.contains_key("formerAddresses")
                {
                    fields.extend(marks::from_legacy_text(&fields));
                }
                parse_pool_row(fields)
            }
            Ok(fields) if fields.contains_key(STATE_COLUMN) => {
                self.parse_console_row(fields, tenant)
            }
            Ok(fields) => parse_claim_row(fields, tenant),
        }
    }

    /// Builds the result for a row that cannot be parsed. If the row's block is readable, the result is a claim that is
    /// marked `unreadable`, so that the block is still known to be in use.
    fn unreadable_row(&self, row: &InputRow, reason: String) -> ParsedRow {
        let mut fields = Map::new();
        for (field, cell) in self
            .fields
            .iter()
            .zip(&row.cells)
            .filter(|(_, cell)| !cell.is_empty())
        {
            if let Some(field @ ("name" | "pool" | "space" | "cidr" | "generation")) =
                field.as_deref()
            {
                fields.insert(field.to_owned(), unescape_formula(cell).into());
            }
        }
        let block = fields
            .get("cidr")
            .and_then(|cidr| api::requests::path::block(cidr.as_str()?).ok());
        let Some(block) = block.filter(|_| !self.is_pool_table) else {
            return ParsedRow::Invalid(reason);
        };
        fields.insert("cidr".to_owned(), block.to_string().into());
        ParsedRow::Claim(Box::new(Record {
            fields,
            unreadable: Some(reason),
            ..Record::default()
        }))
    }

    /// Parses a row of the web console's list of a pool's blocks, whose column `state` stands for a purpose and a
    /// phase.
    fn parse_console_row(&self, mut fields: Map<String, Value>, tenant: &Name) -> ParsedRow {
        let state = fields.remove(STATE_COLUMN).unwrap_or_default();
        let has_deadlines = self
            .fields
            .iter()
            .flatten()
            .any(|field| field == "reclaimAt");
        let (purpose, phase) = match state.as_str().unwrap_or_default() {
            "Allocated" => ("Claim", "Allocated"),
            "In use" => ("Claim", "InUse"),
            "In grace period" if has_deadlines => ("Claim", "Released"),
            "In grace period" => return ParsedRow::Skipped("it was released".to_owned()),
            "Reserved" => ("Reservation", "Allocated"),
            "Child pool" => ("Child", "Allocated"),
            _ => {
                return ParsedRow::Invalid(format!(
                    "state is {state}; allowed: a state that the console shows"
                ));
            }
        };
        fields.extend(
            [("purpose", purpose), ("phase", phase)]
                .map(|(field, value)| (field.to_owned(), value.into())),
        );
        parse_claim_row(fields, tenant)
    }
}

/// Converts the cells of a row into a JSON object of API fields. Empty cells are left out.
fn parse_row_fields(
    fields: &[Option<String>],
    row: &InputRow,
    is_export: bool,
) -> Result<Map<String, Value>, String> {
    // Require cells only up to the last column that sets a field. A trailing comma adds an empty cell, and some
    // programs write it only in some rows.
    let named = fields
        .iter()
        .rposition(Option::is_some)
        .map_or(0, |last| last + 1);
    if let Some(reason) = row.extra_cells_error(fields.len()) {
        return Err(reason);
    }
    if row.cells.len() < named {
        let (has, wanted) = (row.cells.len(), fields.len());
        return Err(format!(
            "it has {}, and there are {}",
            counted(has, "cell"),
            counted(wanted, "column")
        ));
    }
    let mut found = Map::new();
    for (field, cell) in fields.iter().zip(&row.cells) {
        let (Some(field), cell) = (field, unescape_formula(cell)) else {
            continue;
        };
        if cell.is_empty() {
            continue;
        }
        let wrong = |error: String| format!("{field} {error}");
        if let Some(key) = field.strip_prefix("label:") {
            let labels = found.entry("labels").or_insert_with(|| Map::new().into());
            if let Value::Object(labels) = labels {
                labels.insert(key.to_owned(), cell.into());
            }
            continue;
        }
        let field = match field.as_str() {
            "className" => "class",
            "classScope" => "scope",
            "classTarget" => "target",
            "isRouter" => "router",
            field => field,
        };
        let value = match field {
            "labels" | "annotations" | "parameters" | "scope" => {
                let mut all = parse_labels_cell(cell).map_err(wrong)?;
                let is_sure = is_export || field != "labels" || cell.starts_with('{');
                if let Some(value) = all
                    .values()
                    .find(|value| !is_sure && value_contains_another_label(value))
                {
                    return Err(wrong(format!(
                        "has {value}: separate several with ;, or write a JSON object"
                    )));
                }
                // Keep the labels that separate `label:KEY` columns have already added.
                if let Some(Value::Object(before)) = found.remove(field) {
                    all.extend(before);
                }
                all.into()
            }
            field
                if matches!(field, "router" | "inDhcpRange" | "moved" | "takenIn")
                    || pool_field_has_type(field, "boolean") =>
            {
                match cell.to_lowercase().as_str() {
                    "true" => true.into(),
                    "false" => false.into(),
                    // Pass any other text on unchanged, so that field validation reports it.
                    _ => cell.into(),
                }
            }
            "cidrs" | "sharedWith" | "exclude" | "classes" | "dhcpRanges" | "takenFrom"
            | "controllers" | "vlanRanges"
                if !cell.starts_with('[') =>
            {
                parse_list_cell(cell).into()
            }
            "cidrs" | "sharedWith" | "exclude" | "routes" | "dns" | "classes" | "reservations"
            | "aliases" | "resolvedCidrs" | "dhcpRanges" | "takenFrom" | "controllers"
            | "formerAddresses" | "poolSelector" | "vlanRanges" => serde_json::from_str(cell)
                .map_err(|error| wrong(format!("is not JSON: {error}")))?,
            "cidr" => parse_single_block(cell)?.into(),
            field
                if matches!(field, "ttlSeconds" | "grownFrom" | "generation")
                    || (field != vlan::KEY && pool_field_has_type(field, "integer")) =>
            {
                parse_integer_cell(cell).map_or_else(|| cell.into(), Value::from)
            }
            _ => cell.into(),
        };
        found.insert(field.to_owned(), value);
    }
    Ok(found)
}

/// Whether a label value contains another label after a space, as in `web tier=front`.
fn value_contains_another_label(value: &Value) -> bool {
    let words = value.as_str().unwrap_or_default().split_whitespace();
    let is_key = |key: &str| {
        let is_of_key = |one: char| one.is_alphanumeric() || "._-/".contains(one);
        !key.is_empty() && key.chars().all(is_of_key)
    };
    let mut pairs = words.skip(1).filter_map(|word| word.split_once('='));
    pairs.any(|(key, _)| is_key(key))
}

/// Parses the block in a cell, which may be written as a range.
fn parse_single_block(cell: &str) -> Result<String, String> {
    match address::parse_range_to_prefixes(cell)
        .transpose()?
        .as_deref()
    {
        // The cell is not a range. Pass it on unchanged, and field validation reports it if it is not a block.
        None => Ok(cell.to_owned()),
        Some([block]) => Ok(block.to_string()),
        Some(blocks) => Err(format!(
            "{cell} is not a single block: write a row for each of {}",
            joined(blocks).replace(',', ", ")
        )),
    }
}

/// Whether the API's schema gives a pool field this type.
fn pool_field_has_type(field: &str, kind: &str) -> bool {
    static POOL_FIELD_TYPES: LazyLock<BTreeMap<String, Option<String>>> =
        LazyLock::new(PoolCreate::field_types);
    POOL_FIELD_TYPES
        .get(field)
        .is_some_and(|found| found.as_deref() == Some(kind))
}

/// Converts an exported pool to a request: a child's own block is listed under its CIDRs, and prefix length limits that follow from
/// the blocks are dropped.
fn parse_pool_row(mut fields: Map<String, Value>) -> ParsedRow {
    parse_vlan_cell(&mut fields);
    let only = match fields
        .get("cidrs")
        .and_then(Value::as_array)
        .map(Vec::as_slice)
    {
        Some([only @ Value::String(_)]) => Some(only.clone()),
        _ => None,
    };
    let widest = fields
        .get("cidrs")
        .and_then(Value::as_array)
        .into_iter()
        .flatten();
    let widest = widest.filter_map(|cidr| cidr.as_str().or_else(|| cidr["cidr"].as_str()));
    let blocks: Vec<_> = widest
        .filter_map(|cidr| api::requests::path::block(cidr).ok())
        .collect();
    if let Some(block) = blocks.iter().min_by_key(|block| block.length()) {
        let bits = u64::from(block.family().bits());
        let number = |field: &str| fields.get(field).and_then(Value::as_u64);
        let (max, default) = (number("maxPrefixLength"), number("defaultPrefixLength"));
        if number("minPrefixLength") == Some(block.length().into()) {
            fields.remove("minPrefixLength");
        }
        if max == Some(bits) {
            fields.remove("maxPrefixLength");
            if default == Some(bits) {
                fields.remove("defaultPrefixLength");
            }
        }
    }
    if fields.contains_key("parent") {
        fields.remove("space");
        if let Some(block) = only {
            fields.remove("cidrs");
            fields.insert("cidr".to_owned(), block);
        }
        if let Some(Value::String(parent)) = fields.get("parent")
            && let Some((tenant, name)) = parent.split_once('/')
        {
            let long = serde_json::json!({ "tenant": tenant, "name": name });
            fields.insert("parent".to_owned(), long);
        }
    }
    ParsedRow::Pool(fields.into())
}

/// Converts the text of a pool's column `vlan` into the API field. As in a spreadsheet, a name such as `Servers (8)` or
/// `Lab` becomes the label `vlan`.
fn parse_vlan_cell(fields: &mut Map<String, Value>) {
    let Some(Value::String(cell)) = fields.remove(vlan::KEY) else {
        return;
    };
    let text = parse_integer_cell(&cell).map_or_else(|| cell.clone(), |it| it.to_string());
    let keys = MIRROR_FIELDS
        .iter()
        .filter_map(|it| fields.get(*it)?[vlan::KEY].as_str());
    let (keys, id): (Vec<&str>, _) = (keys.collect(), vlan::id_in_text(&text));
    // The web console of 0.5.0 fills this column with a copy of the label or parameter `vlan`. Ignore such a copy if it
    // is not a VLAN ID, or if the label and the parameter disagree.
    if keys.contains(&cell.as_str())
        && (id.is_none() || keys.iter().any(|it| vlan::id_in_text(it) != id))
    {
        return;
    }
    let value = match text.parse::<VlanRequest>() {
        Ok(request) => Some(serde_json::json!(request)),
        Err(_) if keys.is_empty() => {
            fields.entry("labels").or_insert(Value::Null)[vlan::KEY] = text.into();
            id.map(Value::from)
        }
        // Use the VLAN ID in the text. If there is none, pass the text on, so that field validation reports it.
        Err(_) => Some(id.map_or(Value::from(text), Value::from)),
    };
    fields.extend(value.map(|it| (vlan::KEY.to_owned(), it)));
}
