//! Imports tables in ipamd's own CSV format, whose headings are the API fields of claims, allocations or pools.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use allocator::name::Name;
use api::plural::counted;
use api::requests::PoolCreate;
use serde_json::{Map, Value};

use super::address;
use super::columns::{ALLOCATIONS, ASSIGNED, CLAIMS, COUNTED, Column, POOLS, labels, list, whole};
use super::formula_escape::unescape_formula;
use super::headings::{self, meaning, own, plain};
use super::parsed_row::{ALLOCATIONS_SAY_LESS, ParsedRow, held};
use crate::input::table::Row;
use crate::output::joined;

/// The fields that a table of claims, of allocations or of pools may have.
fn fields_of(is_of_pools: bool) -> Vec<&'static str> {
    let titles = |columns: &[Column]| columns.iter().map(|(title, _)| *title).collect::<Vec<_>>();
    if is_of_pools {
        let mut fields = titles(POOLS);
        fields.retain(|field| !COUNTED.contains(field));
        return fields;
    }
    [&titles(CLAIMS), &titles(ALLOCATIONS), ASSIGNED].concat()
}

/// The fields that suggest ipamd's own format. Other systems have fields with the omitted names, too.
fn distinctive_fields() -> Vec<&'static str> {
    let mut fields = [fields_of(false), fields_of(true)].concat();
    fields.retain(|field| !["classes", "scope", "reservations"].contains(field));
    fields
}

/// Whether the headings are those of ipamd's own format, and not a sheet that merely has a `cidr` column.
pub(super) fn is_own(headings: &[String]) -> bool {
    let (blocks, others): (Vec<&String>, Vec<&String>) = headings
        .iter()
        .partition(|heading| matches!(plain(heading).as_str(), "cidr" | "cidrs"));
    let known = distinctive_fields();
    let is_sheet = others.iter().any(|heading| meaning(heading).is_some())
        && !others.iter().any(|heading| own(heading, &known).is_some());
    !blocks.is_empty() && !is_sheet
}

/// Whether the rows can be imported as they are read. A table with other columns may have addresses in them, and one with
/// only the simplest may be a list of networks: both are read to their end first.
pub(super) fn is_streamed(headings: &[String]) -> bool {
    let columns = Columns::of(headings, &[]);
    is_own(headings) && columns.is_ok_and(|one| one.left_out.is_empty() && !one.may_be_networks())
}

/// Whether an object has a key that only ipamd's own documents have, or none that they lack.
pub(super) fn is_own_object(object: &Map<String, Value>) -> bool {
    let has = |key: &str| object.get(key).is_some_and(|value| !value.is_null());
    let kind = object.get("kind").and_then(Value::as_str);
    let known = distinctive_fields();
    // Google Cloud's kinds are like `compute#subnetwork`.
    kind.is_some_and(|kind| !kind.contains('#'))
        || ["poolSelector", "cidrs", "claim"].into_iter().any(has)
        || object.get("status").is_some_and(|status| {
            status["requiredRoles"].is_array()
                || (has("class") && status["allocatedCIDR"].is_string())
        })
        || (has("pool") && (has("cidr") || has("status")))
        || (has("parent") && (has("cidr") || has("prefixLength") || has("status")))
        || (object.keys()).all(|key| known.contains(&key.as_str()) && key != "subnet")
}

/// What the columns of a table with ipamd's own headings mean.
#[derive(Debug)]
pub(super) struct Columns {
    /// The field of the API that each column sets.
    pub(super) fields: Vec<Option<String>>,
    /// Headings that are not known.
    pub(super) left_out: Vec<String>,
    pub(super) is_of_pools: bool,
    /// In an export, a single label may look like two.
    is_export: bool,
}

impl Columns {
    /// # Errors
    /// Two columns set the same field.
    pub(super) fn of(headings: &[String], stated: &[(String, String)]) -> Result<Self, String> {
        let has = |wanted: &str| headings.iter().any(|heading| plain(heading) == wanted);
        let is_of_pools = has("cidrs");
        let known = fields_of(is_of_pools);
        let (mut fields, mut left_out) = (Vec::new(), Vec::new());
        for heading in headings {
            let stated = headings::stated(heading, stated);
            let field = match stated {
                // These say what to do with the addresses in a column.
                Some("ignore" | "reserved" | "first" | "last") => None,
                Some("gateway") if !is_of_pools => None,
                _ => stated.or(own(heading, &known)).map(str::to_owned),
            };
            let counted = is_of_pools && own(heading, COUNTED).is_some();
            if field.is_none() && stated.is_none() && !heading.is_empty() && !counted {
                left_out.push(heading.clone());
            }
            if let Some(twice) = field.as_ref().filter(|_| fields.contains(&field)) {
                return Err(format!("the column {twice} appears twice"));
            }
            fields.push(field);
        }
        Ok(Self {
            fields,
            left_out,
            is_of_pools,
            is_export: has("phase"),
        })
    }

    /// Whether no column is specific to claims.
    pub(super) fn may_be_networks(&self) -> bool {
        let common = ["name", "cidr", "description", "owner", "space", "tenant"];
        let mut fields = self.fields.iter().flatten();
        fields.all(|field| common.contains(&field.as_str()) || field.starts_with("label:"))
    }

    /// A message about the whole table.
    pub(super) fn remark(&self) -> Option<&'static str> {
        let mut fields = self.fields.iter().flatten();
        (!self.is_of_pools && fields.any(|field| field == "claim")).then_some(ALLOCATIONS_SAY_LESS)
    }

    pub(super) fn read(&self, row: &Row, tenant: &Name) -> ParsedRow {
        match cells(&self.fields, row, self.is_export) {
            Err(wrong) => ParsedRow::Wrong(wrong),
            Ok(fields) if self.is_of_pools => pool(fields),
            Ok(fields) => held(fields, tenant),
        }
    }
}

/// The fields of a row.
fn cells(
    fields: &[Option<String>],
    row: &Row,
    is_export: bool,
) -> Result<Map<String, Value>, String> {
    // A trailing comma adds a cell, and some programs write it only in some rows.
    let named = fields
        .iter()
        .rposition(Option::is_some)
        .map_or(0, |last| last + 1);
    if let Some(why) = row.too_wide(fields.len()) {
        return Err(why);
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
            field => field,
        };
        let value = match field {
            "labels" | "annotations" | "parameters" | "scope" => {
                let mut all = labels(cell).map_err(wrong)?;
                let is_sure = is_export || field != "labels" || cell.starts_with('{');
                if let Some(value) = all.values().find(|value| !is_sure && has_another(value)) {
                    return Err(wrong(format!(
                        "has {value}: separate several with ;, or write a JSON object"
                    )));
                }
                // Separate label columns may already have added labels.
                if let Some(Value::Object(before)) = found.remove(field) {
                    all.extend(before);
                }
                all.into()
            }
            field if has_type(field, "boolean") => {
                match cell.to_lowercase().as_str() {
                    "true" => true.into(),
                    "false" => false.into(),
                    // Field validation reports any other value.
                    _ => cell.into(),
                }
            }
            "cidrs" | "sharedWith" | "exclude" | "classes" if !cell.starts_with('[') => {
                list(cell).into()
            }
            "cidrs" | "sharedWith" | "exclude" | "routes" | "dns" | "classes" | "reservations"
            | "aliases" | "resolvedCidrs" => serde_json::from_str(cell)
                .map_err(|error| wrong(format!("is not JSON: {error}")))?,
            "cidr" => one_block(cell)?.into(),
            field if matches!(field, "ttlSeconds" | "grownFrom") || has_type(field, "integer") => {
                whole(cell).map_or_else(|| cell.into(), Value::from)
            }
            _ => cell.into(),
        };
        found.insert(field.to_owned(), value);
    }
    Ok(found)
}

/// Whether a label value contains another label after a space, as in `web tier=front`.
fn has_another(value: &Value) -> bool {
    let words = value.as_str().unwrap_or_default().split_whitespace();
    let is_key = |key: &str| {
        let is_of_key = |one: char| one.is_alphanumeric() || "._-/".contains(one);
        !key.is_empty() && key.chars().all(is_of_key)
    };
    let mut pairs = words.skip(1).filter_map(|word| word.split_once('='));
    pairs.any(|(key, _)| is_key(key))
}

/// Parses the block in a cell, which may be written as a range.
fn one_block(cell: &str) -> Result<String, String> {
    match address::range(cell).transpose()?.as_deref() {
        // Field validation reports a value that is not a block.
        None => Ok(cell.to_owned()),
        Some([block]) => Ok(block.to_string()),
        Some(blocks) => Err(format!(
            "{cell} is not a single block: write a row for each of {}",
            joined(blocks).replace(',', ", ")
        )),
    }
}

/// Whether the API's schema gives a pool field this type.
fn has_type(field: &str, kind: &str) -> bool {
    static TYPES: LazyLock<BTreeMap<String, Option<String>>> =
        LazyLock::new(PoolCreate::field_types);
    TYPES
        .get(field)
        .is_some_and(|found| found.as_deref() == Some(kind))
}

/// Converts an exported pool to a request: a child's own block is listed under its CIDRs, and prefix length limits that follow from
/// the blocks are dropped.
fn pool(mut fields: Map<String, Value>) -> ParsedRow {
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
    ParsedRow::Pool(fields)
}
