//! Reads tables with ipamd's own headings: claims, allocations and pools.

use std::io::Read;
use std::path::Path;

use allocator::name::Name;
use api::plural::counted;
use serde_json::{Map, Value};

use super::address;
use super::columns::{ALLOCATIONS, ASSIGNED, CLAIMS, COUNTED, Column, POOLS, labels, list, whole};
use super::guard::unguarded;
use super::headings::{meaning, own, plain};
use super::said::{ALLOCATIONS_SAY_LESS, Said, held};
use crate::failure::Failure;
use crate::input::table::{Row, Table};
use crate::input::text::{named, unreadable};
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

/// It has the column that such tables have, and is no sheet whose other headings are all of another kind.
pub(super) fn is_own(headings: &[String]) -> bool {
    let (blocks, others): (Vec<&String>, Vec<&String>) = headings
        .iter()
        .partition(|heading| matches!(plain(heading).as_str(), "cidr" | "cidrs"));
    let known = [fields_of(false), fields_of(true)].concat();
    let is_sheet = others.iter().any(|heading| meaning(heading).is_some())
        && !others.iter().any(|heading| own(heading, &known).is_some());
    !blocks.is_empty() && !is_sheet
}

/// Reads the rows.
pub(super) fn read<R: Read>(
    path: &Path,
    mut table: Table<R>,
    stated: &[(String, String)],
    tenant: &Name,
    each: &mut dyn FnMut(u64, Said) -> bool,
) -> Result<(), Failure> {
    let headings = &table.headings;
    let is_of_pools = headings
        .cells
        .iter()
        .any(|heading| plain(heading) == "cidrs");
    let known = fields_of(is_of_pools);
    let mut fields: Vec<Option<String>> = Vec::new();
    let mut left_out = Vec::new();
    for heading in &headings.cells {
        let mut stated = stated.iter();
        let field = match stated.find(|(there, _)| plain(there) == plain(heading)) {
            Some((_, field)) => Some(field.clone()),
            None => own(heading, &known).map(str::to_owned),
        };
        let counted = is_of_pools && own(heading, COUNTED).is_some();
        if field.is_none() && !heading.is_empty() && !counted {
            left_out.push(heading.as_str());
        }
        if let Some(twice) = field
            .as_ref()
            .filter(|field| fields.contains(&Some((*field).clone())))
        {
            let name = named(path);
            return Err(Failure::File(format!(
                "{name}: the column {twice} stands twice"
            )));
        }
        fields.push(field);
    }
    let is_of_allocations = !is_of_pools && fields.iter().flatten().any(|field| field == "claim");
    if is_of_allocations && !each(0, Said::Remark(ALLOCATIONS_SAY_LESS.to_owned())) {
        return Ok(());
    }
    if !left_out.is_empty() {
        let text = format!(
            "ignored columns: {}; --column 'HEADING=label:KEY' imports one",
            left_out.join(", ")
        );
        if !each(0, Said::Remark(text)) {
            return Ok(());
        }
    }
    // What an export writes in one label may look like two.
    let is_export = headings
        .cells
        .iter()
        .any(|heading| plain(heading) == "phase");
    let headings = headings.cells.clone();
    while let Some(row) = table.next().map_err(|error| unreadable(path, error))? {
        // Of files that were joined.
        if row.cells == headings {
            continue;
        }
        let line = row.line;
        let said = match cells(&fields, &row, is_export) {
            Err(wrong) => Said::Wrong(wrong),
            Ok(fields) if is_of_pools => pool(fields),
            Ok(fields) => held(fields, tenant),
        };
        if !each(line, said) {
            break;
        }
    }
    Ok(())
}

/// The fields of a row.
fn cells(
    fields: &[Option<String>],
    row: &Row,
    is_export: bool,
) -> Result<Map<String, Value>, String> {
    // A last comma makes a cell, and not every program writes it in each row.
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
        let (Some(field), cell) = (field, unguarded(cell)) else {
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
        let value = match field.as_str() {
            "labels" | "annotations" | "parameters" => {
                let mut all = labels(cell).map_err(wrong)?;
                let is_sure = is_export || field != "labels" || cell.starts_with('{');
                if let Some(value) = all.values().find(|value| !is_sure && has_another(value)) {
                    return Err(wrong(format!(
                        "has {value}: separate several with ;, or write a JSON object"
                    )));
                }
                // Labels of columns of their own may have come before.
                if let Some(Value::Object(before)) = found.remove(field) {
                    all.extend(before);
                }
                all.into()
            }
            "usableOnly" | "privateOnly" | "drain" | "allowRetain" => {
                match cell.to_lowercase().as_str() {
                    "true" => true.into(),
                    "false" => false.into(),
                    // What is neither is told by the check of the field.
                    _ => cell.into(),
                }
            }
            "cidrs" | "sharedWith" | "exclude" if !cell.starts_with('[') => list(cell).into(),
            "cidrs" | "sharedWith" | "exclude" | "routes" | "dns" => {
                serde_json::from_str(cell).map_err(|error| wrong(format!("is no JSON: {error}")))?
            }
            "cidr" => one_block(cell)?.into(),
            field if is_number(field) => whole(cell).map_or_else(|| cell.into(), Value::from),
            _ => cell.into(),
        };
        found.insert(field.clone(), value);
    }
    Ok(found)
}

/// A value of a label has another one behind a space, as in `web tier=front`.
fn has_another(value: &Value) -> bool {
    let words = value.as_str().unwrap_or_default().split_whitespace();
    let is_key = |key: &str| {
        let is_of_key = |one: char| one.is_alphanumeric() || "._-/".contains(one);
        !key.is_empty() && key.chars().all(is_of_key)
    };
    let mut pairs = words.skip(1).filter_map(|word| word.split_once('='));
    pairs.any(|(key, _)| is_key(key))
}

/// The block of a cell. A range may be one, too.
fn one_block(cell: &str) -> Result<String, String> {
    match address::range(cell).transpose()?.as_deref() {
        // What is no block is told by the check of the field.
        None => Ok(cell.to_owned()),
        Some([block]) => Ok(block.to_string()),
        Some(blocks) => Err(format!(
            "{cell} is no single block: write a row for each of {}",
            joined(blocks).replace(',', ", ")
        )),
    }
}

fn is_number(field: &str) -> bool {
    field.ends_with("Seconds")
        || field.ends_with("PrefixLength")
        || matches!(field, "priority" | "mtu")
}

/// A pool as an export shows it: a child's own block stands among the CIDRs, and bounds that follow from the blocks are
/// nothing that was stated.
fn pool(mut fields: Map<String, Value>) -> Said {
    let first = fields.get("cidrs").and_then(|cidrs| cidrs.get(0)).cloned();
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
        fields.remove("cidrs");
        fields.remove("space");
        if let Some(block) = first {
            fields.insert("cidr".to_owned(), block);
        }
        if let Some(Value::String(parent)) = fields.get("parent")
            && let Some((tenant, name)) = parent.split_once('/')
        {
            let long = serde_json::json!({ "tenant": tenant, "name": name });
            fields.insert("parent".to_owned(), long);
        }
    }
    Said::Pool(fields)
}
