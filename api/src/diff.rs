//! Computes the merge patch between two documents of a resource. Every client that edits by comparing documents uses it.
//!
//! 1. Applying `patch(before, after)` to `before` gives `after`, in the server and in [`Fields::merged`].
//! 2. A patch has only what differs. A response may show a field in a form that an edit would refuse or interpret differently,
//!    such as a gateway that stayed in place, so an unchanged field is never sent back.
//! 3. The fields come from `resource!`. A field does not compile until its type says how it is merged.

use std::collections::BTreeSet;

use ipam_types::command::{FormerUse, Range, Strategy};
use ipam_types::lifecycle::ReclaimPolicy;
use ipam_types::manager_keys::LegacyKey;
use ipam_types::prefix::Family;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::parse::address_range;

/// A request, a response or a merge patch, as JSON.
pub type Document = Map<String, Value>;

/// The fields of a resource, such as `PoolCreate::FIELDS`. Other members of a document are compared and replaced as a whole.
#[derive(Debug, Clone, Copy)]
pub struct Fields(pub(crate) &'static [FieldDescriptor]);

/// A field, or a key of a merged field, whose value differs. An absent value is `null`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Difference<'a> {
    /// The JSON name of the top-level field that differs.
    pub field: &'a str,
    /// The key within `field` whose value differs, such as a label's key. `None` if the field is compared as a whole.
    pub key: Option<&'a str>,
    /// The old value.
    pub from: &'a Value,
    /// The new value.
    pub to: &'a Value,
}

#[derive(Debug)]
pub(crate) struct FieldDescriptor {
    /// The field's name in Rust, in snake case.
    identifier: &'static str,
    merge: MergeStrategy,
    is_optional: bool,
    are_equal: fn(&Value, &Value) -> bool,
}

/// How a patch changes a field.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MergeStrategy {
    /// The patch replaces the field's whole value.
    Replace,
    /// The patch sets and removes individual keys of a map, such as `labels`.
    Map,
    /// The patch sets and resets individual fields of an object, such as `dns`.
    Struct,
}

/// A type that a resource's field can have in a request. It declares how a merge patch changes such a field.
pub(crate) trait PatchableField {
    const MERGE_STRATEGY: MergeStrategy = MergeStrategy::Replace;
    /// Whether an absent value differs from an empty one.
    const IS_OPTIONAL: bool = false;
}

impl Fields {
    /// The merge patch (RFC 7396) that turns `before` into `after`.
    pub fn patch(self, before: &Document, after: &Document) -> Document {
        let mut patch = Document::new();
        for Difference { field, key, to, .. } in self.differences(before, after) {
            let entry = patch.entry(field).or_insert(Value::Null);
            match key {
                Some(key) => entry[key] = to.clone(),
                None => *entry = to.clone(),
            }
        }
        patch
    }

    /// What differs between two documents, except `status`. An explicit default equals an absent field.
    pub fn differences<'a>(self, before: &'a Document, after: &'a Document) -> Vec<Difference<'a>> {
        let mut differences = Vec::new();
        for (field, from, to) in differing_members(Some(before), Some(after)) {
            let declared = self.find(field);
            if field == "status" || declared.is_some_and(|it| (it.are_equal)(from, to)) {
                continue;
            }
            let has_keys = |value: &Value| {
                declared.is_some_and(|it| {
                    it.merge != MergeStrategy::Replace
                        && (value.is_object() || (value.is_null() && !it.is_optional))
                })
            };
            if has_keys(from) && has_keys(to) {
                let keys = differing_members(from.as_object(), to.as_object());
                differences.extend(keys.map(|(key, from, to)| {
                    let key = Some(key);
                    Difference {
                        field,
                        key,
                        from,
                        to,
                    }
                }));
            } else {
                let key = None;
                differences.push(Difference {
                    field,
                    key,
                    from,
                    to,
                });
            }
        }
        differences
    }

    /// The document after a merge patch.
    pub fn merged(self, document: &Document, patch: &Document) -> Document {
        let mut merged = document.clone();
        for (field, change) in patch {
            let value = match change.as_object() {
                Some(keys) if self.merge_strategy(field) != MergeStrategy::Replace => {
                    let old = document.get(field).and_then(Value::as_object);
                    let mut all = old.cloned().unwrap_or_default();
                    all.extend(keys.clone());
                    all.retain(|_, value| !value.is_null());
                    all.into()
                }
                _ => change.clone(),
            };
            merged.insert(field.clone(), value);
        }
        merged.retain(|_, value| !value.is_null());
        merged
    }

    /// Returns the JSON names of the resource's fields, except for those that exist only in the request or only in the
    /// response.
    pub fn names(self) -> impl Iterator<Item = String> {
        self.0.iter().map(|field| field.camel_case_name().collect())
    }

    pub(crate) fn merge_strategy(self, name: &str) -> MergeStrategy {
        self.find(name)
            .map_or(MergeStrategy::Replace, |field| field.merge)
    }

    fn find(self, name: &str) -> Option<&'static FieldDescriptor> {
        self.0
            .iter()
            .find(|field| field.camel_case_name().eq(name.chars()))
    }
}

impl FieldDescriptor {
    pub(crate) const fn of<T: PatchableField + DeserializeOwned + Default + PartialEq>(
        identifier: &'static str,
    ) -> Self {
        Self {
            identifier,
            merge: T::MERGE_STRATEGY,
            is_optional: T::IS_OPTIONAL,
            are_equal: |one, other| {
                let read = |value| Option::<T>::deserialize(value).map(Option::unwrap_or_default);
                matches!((read(one), read(other)), (Ok(one), Ok(other)) if one == other)
            },
        }
    }

    /// Returns the characters of the field's JSON name, which is in camel case.
    fn camel_case_name(&self) -> impl Iterator<Item = char> {
        let words = self.identifier.split('_').enumerate();
        words.flat_map(|(index, word)| {
            word.char_indices()
                .map(move |(position, letter)| match (index, position) {
                    (1.., 0) => letter.to_ascii_uppercase(),
                    _ => letter,
                })
        })
    }
}

/// Adjusts a patch of `pool` so that it keeps the exclusions that the server has added for former addresses. A user's
/// configuration does not list these exclusions, so their absence must not count as a difference, and a patch with an
/// empty `exclude` would free their addresses.
pub fn keep_automatic_exclusions(pool: &Value, patch: &mut Document) {
    let stated = match patch.get("exclude") {
        Some(Value::Array(stated)) => stated.as_slice(),
        Some(Value::Null) => &[],
        _ => return,
    };
    let is_stated = |one: &Value| {
        stated
            .iter()
            .any(|it| range_of_entry(it) == range_of_entry(one))
    };
    let all = pool["exclude"].as_array().into_iter().flatten().cloned();
    let (automatic, configured): (Vec<Value>, Vec<Value>) =
        all.partition(|one| is_automatic_exclusion(pool, one) && !is_stated(one));
    if configured == stated {
        patch.remove("exclude");
    } else if stated.is_empty() {
        // Send the automatic exclusions explicitly, because the server drops them if `exclude` is empty.
        patch.insert("exclude".to_owned(), automatic.into());
    }
}

/// Whether the server has added this entry of the pool's `exclude`, for a former gateway, network or broadcast address.
pub fn is_automatic_exclusion(pool: &Value, exclusion: &Value) -> bool {
    let former = pool["status"]["formerAddresses"]
        .as_array()
        .into_iter()
        .flatten();
    let range = range_of_entry(exclusion);
    let is_there = |one: &&Value| range_of_entry(one) == range;
    let marks = former
        .filter(is_there)
        .filter(|it| it["was"] != FormerUse::DhcpRange.as_str());
    // If a user has excluded the same address, the server's entry is the later one.
    let entries = pool["exclude"].as_array().into_iter().flatten().rev();
    entries
        .filter(is_there)
        .take(marks.count())
        .any(|it| it == exclusion)
}

/// The addresses of an entry of `exclude` or `formerAddresses`.
pub fn range_of_entry(entry: &Value) -> Option<Range> {
    address_range(entry.get("addresses").unwrap_or(entry).as_str()?)
}

/// Adjusts a patch that replaces all `labels` or `annotations` so that it does not remove the legacy `keys` from
/// `field`. Such a key can declare the object's manager, and a patch that sets the key to `null` would remove the
/// manager.
pub fn keep_legacy_keys(patch: &mut Document, field: &str, keys: &[LegacyKey]) {
    if let Some(Value::Object(changes)) = patch.get_mut(field) {
        changes.retain(|key, value| !value.is_null() || keys.iter().all(|(kept, _)| kept != key));
        if changes.is_empty() {
            patch.remove(field);
        }
    }
}

/// Returns the key, the old value and the new value of each member that differs between two objects, in order of the
/// keys.
fn differing_members<'a>(
    before: Option<&'a Document>,
    after: Option<&'a Document>,
) -> impl Iterator<Item = (&'a str, &'a Value, &'a Value)> {
    let keys: BTreeSet<&String> = before
        .into_iter()
        .chain(after)
        .flat_map(Map::keys)
        .collect();
    keys.into_iter().filter_map(move |key| {
        let [from, to] =
            [before, after].map(|all| all.and_then(|all| all.get(key)).unwrap_or(&Value::Null));
        (from != to).then_some((key.as_str(), from, to))
    })
}

impl<T: PatchableField> PatchableField for Option<T> {
    const MERGE_STRATEGY: MergeStrategy = T::MERGE_STRATEGY;
    const IS_OPTIONAL: bool = true;
}

impl<T> PatchableField for Vec<T> {}
impl PatchableField for String {}
impl PatchableField for bool {}
impl PatchableField for u8 {}
impl PatchableField for u16 {}
impl PatchableField for u32 {}
impl PatchableField for Family {}
impl PatchableField for ReclaimPolicy {}
impl PatchableField for Strategy {}
