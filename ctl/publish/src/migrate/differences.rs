//! Compares two sets of records.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::kea::records::Records;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum DifferenceKind {
    Lost,
    Changed,
    Added,
}

/// One line for each record that differs, in the order of their names.
pub(super) fn differences(before: &Records, after: &Records) -> Vec<(DifferenceKind, String)> {
    let whole = |fields: &BTreeMap<String, String>| {
        fields
            .iter()
            .map(|(key, value)| format!("{key} {value}"))
            .collect()
    };
    let difference = |name: &String| {
        let (kind, details): (_, Vec<String>) = match (before.get(name), after.get(name)) {
            (Some(old), None) => (DifferenceKind::Lost, whole(old)),
            (None, Some(new)) => (DifferenceKind::Added, whole(new)),
            (Some(old), Some(new)) if old != new => {
                let keys = all_keys(old, new).filter(|key| old.get(*key) != new.get(*key));
                let changes = keys.map(|key| {
                    let [old, new] =
                        [old, new].map(|it| it.get(key).map_or("none", String::as_str));
                    format!("{key} {old} -> {new}")
                });
                (DifferenceKind::Changed, changes.collect())
            }
            _ => return None,
        };
        let separator = if details.is_empty() { "" } else { ": " };
        Some((kind, format!("{name}{separator}{}", details.join("; "))))
    };
    all_keys(before, after).filter_map(difference).collect()
}

fn all_keys<'a, T>(
    one: &'a BTreeMap<String, T>,
    other: &'a BTreeMap<String, T>,
) -> impl Iterator<Item = &'a String> {
    one.keys()
        .chain(other.keys())
        .collect::<BTreeSet<_>>()
        .into_iter()
}

impl fmt::Display for DifferenceKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Lost => "lost",
            Self::Changed => "changed",
            Self::Added => "added",
        })
    }
}
