//! JSON merge patches (RFC 7396). A patch is parsed as the object's create request, and only the fields present are applied.
//!
//! 1. An absent field is unchanged.
//! 2. A field that is `null` is reset to the default that it has in a create request.
//! 3. Labels, annotations, parameters and scopes are merged key by key; `dns`, `quota` and `reservations` field by field. Arrays
//!    are replaced.
//! 4. An immutable field may be included with its current value.

use std::borrow::Cow;
use std::collections::BTreeSet;

use ipam_types::answer::FieldProblem;
use ipam_types::command::EndReservations;
use ipam_types::edit::{LabelsChange, ReservationsChange};
use ipam_types::name::Labels;
use serde::de::DeserializeOwned;

use crate::diff::{Fields, MergeStrategy};
use crate::json::{self, JsonTree};
use crate::parse::quote_truncated;
use crate::problem::Problem;

/// The top-level fields that a merge patch mentions and, for fields that are objects, the keys that it mentions in
/// them.
#[derive(Debug, Default)]
pub(crate) struct PatchKeys(Vec<PatchKey>);

#[derive(Debug)]
struct PatchKey {
    field: String,
    subfield: Option<String>,
    is_null: bool,
}

impl PatchKeys {
    /// Whether the patch has the field, even with the value `null`.
    pub(crate) fn has(&self, field: &str) -> bool {
        self.keys_for_field(field).any(|key| key.subfield.is_none())
    }

    /// Whether the patch sets the field to `null`.
    pub(crate) fn is_null(&self, field: &str) -> bool {
        self.keys_for_field(field)
            .any(|key| key.subfield.is_none() && key.is_null)
    }

    /// Returns `text` if the patch has `field` with a value other than `null`.
    pub(crate) fn text_if_set<'a>(&self, field: &str, text: &'a str) -> Option<&'a str> {
        (self.has(field) && !self.is_null(field)).then_some(text)
    }

    /// Takes pairs of a field's name and its change, and returns the changes for the fields that the patch has.
    pub(crate) fn filter_present_changes<C>(
        &self,
        changes: impl IntoIterator<Item = (&'static str, C)>,
    ) -> Vec<C> {
        let changes = changes.into_iter();
        let stated = changes.filter(|(field, _)| self.has(field));
        stated.map(|(_, change)| change).collect()
    }

    /// Takes pairs of a subfield's name and its change, and returns the changes for the subfields of `field` that the
    /// patch has. Returns all of them if the patch sets `field` to `null`.
    pub(crate) fn filter_subfield_changes<C>(
        &self,
        field: &str,
        changes: impl IntoIterator<Item = (&'static str, C)>,
    ) -> Vec<C> {
        let is_stated = |part: &str| {
            let mut keys = self.keys_for_field(field);
            self.is_null(field) || keys.any(|key| key.subfield.as_deref() == Some(part))
        };
        let changes = changes.into_iter();
        let stated = changes.filter(|(part, _)| is_stated(part));
        stated.map(|(_, change)| change).collect()
    }

    /// The label changes: a value sets a label, and `null` removes it.
    pub(crate) fn labels_change(&self, field: &str, set: Labels) -> LabelsChange {
        let set = set.into_iter().map(|(key, value)| (key, Some(value)));
        let gone = self.keys_for_field(field).filter(|key| key.is_null);
        let gone = gone.filter_map(|key| Some((key.subfield.as_deref()?.into(), None)));
        LabelsChange {
            clear: self.is_null(field),
            entries: set.chain(gone).collect(),
        }
    }

    /// Returns the changes for the parts of `reservations` that the patch has. The result `None` removes the
    /// reservations.
    pub(crate) fn reservations_changes(
        &self,
        set: Option<EndReservations>,
    ) -> Option<Vec<ReservationsChange>> {
        let set = set?;
        let unit = ReservationsChange::UnitPrefixLength(set.unit_prefix_length);
        let parts = [
            ("leading", ReservationsChange::Leading(set.leading)),
            ("trailing", ReservationsChange::Trailing(set.trailing)),
            ("unitPrefixLength", unit),
        ];
        Some(self.filter_subfield_changes("reservations", parts))
    }

    fn keys_for_field<'a>(&'a self, field: &'a str) -> impl Iterator<Item = &'a PatchKey> {
        self.0.iter().filter(move |key| key.field == field)
    }

    fn add(&mut self, field: &str, below: Option<&str>, value: &JsonTree<'_>) {
        self.0.push(PatchKey {
            field: field.to_owned(),
            subfield: below.map(str::to_owned),
            is_null: *value == JsonTree::Null,
        });
    }
}

/// Parses a merge patch into `T`, the object's create request, which has the same fields. Also returns the keys that the
/// patch states. `required` names the string fields that `T` needs but a patch may omit; they default to an empty string.
pub(crate) fn decode_merge_patch<T: DeserializeOwned>(
    body: &[u8],
    fields: Fields,
    required: &[&'static str],
) -> Result<(T, PatchKeys), Problem> {
    let mut tree = json::parse_tree(body)?;
    let mut stated = PatchKeys::default();
    if let JsonTree::Object(pairs) = &mut tree {
        for (field, value) in &mut *pairs {
            stated.add(field, None, value);
            if let JsonTree::Object(keys) = value {
                for (key, value) in &*keys {
                    stated.add(field, Some(key), value);
                }
                if fields.merge_strategy(field) == MergeStrategy::Map {
                    require_unique_keys(field, keys)?;
                    keys.retain(|(_, value)| *value != JsonTree::Null);
                }
            }
        }
        for field in required {
            let nothing = JsonTree::Text("".into());
            match pairs.iter_mut().find(|(key, _)| key == field) {
                None => pairs.push(((*field).into(), nothing)),
                Some((_, value)) if *value == JsonTree::Null => *value = nothing,
                Some(_) => {}
            }
        }
    }
    Ok((json::deserialize_tree(tree)?, stated))
}

fn require_unique_keys(field: &str, keys: &[(Cow<'_, str>, JsonTree<'_>)]) -> Result<(), Problem> {
    let mut seen = BTreeSet::new();
    match keys.iter().find(|(key, _)| !seen.insert(key)) {
        None => Ok(()),
        Some((key, _)) => Err(Problem::invalid_fields(&[FieldProblem {
            field: field.to_owned(),
            problem: format!("has the key {} twice", quote_truncated(key)),
            allowed: "each key once".to_owned(),
        }])),
    }
}
