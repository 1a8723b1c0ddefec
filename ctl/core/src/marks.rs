//! Carries the *marks* of a saved pool or claim into the request that creates the object again. A mark is a fact that a
//! request sets and the status shows, such as `manager` or `formerAddresses`.

use api::diff::{Document, range_of_entry};
use ipam_types::command::FormerUse;
use ipam_types::manager_keys;
use ipam_types::name::Name;
use serde_json::{Value, json};

/// The marks that an edit can change. A request has each as a top-level field, and a response shows it in `status`.
pub const EDITABLE_MARKS: [&str; 3] = ["manager", "formerAddresses", "takenFrom"];

/// Returns the [`EDITABLE_MARKS`] in a saved object's `status`, except those that the document's `fields` already
/// state.
pub fn from_status(fields: &Document, status: &Value) -> Document {
    let unstated = EDITABLE_MARKS
        .into_iter()
        .filter(|mark| !fields.contains_key(*mark));
    let mut marks: Document = unstated
        .filter_map(|mark| Some((mark.to_owned(), status.get(mark)?.clone())))
        .collect();
    // Drop each former address whose exclusion the user has removed from the file. Former DHCP ranges need no
    // exclusion.
    if let Some(Value::Array(former)) = marks.get_mut("formerAddresses") {
        let excluded: Vec<_> = list_items(fields, "exclude").map(range_of_entry).collect();
        former.retain(|one| is_dhcp_range(one) || excluded.contains(&range_of_entry(one)));
    }
    marks
}

/// Derives the marks of a pool that was saved before state version 6 from its text: `formerAddresses` from the reasons
/// of its exclusions, and `takenFrom` from an annotation.
pub fn from_legacy_text(fields: &Document) -> Document {
    let former = list_items(fields, "exclude").filter_map(|one| {
        let was = manager_keys::former_use_of_reason(one["reason"].as_str()?)?;
        let range = range_of_entry(one).filter(|it| it.first == it.last)?;
        Some(json!({ "addresses": range.first, "was": was.as_str() }))
    });
    let source = fields
        .get("annotations")
        .and_then(|all| Name::new(all[manager_keys::TAKEN_FROM_ANNOTATION].as_str()?).ok());
    let marks: [(&str, Vec<Value>); 2] = [
        ("formerAddresses", former.collect()),
        (
            "takenFrom",
            source.iter().map(|name| name.as_str().into()).collect(),
        ),
    ];
    marks
        .into_iter()
        .filter(|(mark, items)| !items.is_empty() && !fields.contains_key(*mark))
        .map(|(mark, items)| (mark.to_owned(), items.into()))
        .collect()
}

fn is_dhcp_range(former: &Value) -> bool {
    former["was"] == FormerUse::DhcpRange.as_str()
}

fn list_items<'a>(fields: &'a Document, field: &str) -> impl Iterator<Item = &'a Value> {
    fields
        .get(field)
        .and_then(Value::as_array)
        .into_iter()
        .flatten()
}
