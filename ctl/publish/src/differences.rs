//! Compares a server's present data with the data that would be published: all records in a migration, and the effects
//! of static entries in every run.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// Maps each record's name, such as `subnet 10.0.0.0/24, pool 10.0.0.64/26`, to the record's fields and their values.
pub(crate) type Records = BTreeMap<String, BTreeMap<String, String>>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DifferenceKind {
    Lost,
    Changed,
    Added,
}

/// Returns the kind of difference and a line of text for each record that differs, in the order of the records' names.
pub(crate) fn differences(before: &Records, after: &Records) -> Vec<(DifferenceKind, String)> {
    let whole = |fields: &BTreeMap<String, String>| {
        fields
            .iter()
            .map(|(key, value)| format!("{key} {value}"))
            .collect()
    };
    let difference = |(name, old, new)| {
        let (kind, details): (_, Vec<String>) = match (old, new) {
            (Some(old), Some(new)) => {
                let details = changes(old, new).map(|(key, old, new)| {
                    let [old, new] = [old, new].map(|it| it.map_or("none", String::as_str));
                    format!("{key} {old} -> {new}")
                });
                (DifferenceKind::Changed, details.collect())
            }
            (Some(old), None) => (DifferenceKind::Lost, whole(old)),
            (None, new) => (DifferenceKind::Added, whole(new?)),
        };
        let separator = if details.is_empty() { "" } else { ": " };
        Some((kind, format!("{name}{separator}{}", details.join("; "))))
    };
    changes(before, after).filter_map(difference).collect()
}

/// Each key whose value differs, in order, with the value before and after.
pub(crate) fn changes<'a, K: Ord, V: PartialEq>(
    before: &'a BTreeMap<K, V>,
    after: &'a BTreeMap<K, V>,
) -> impl Iterator<Item = (&'a K, Option<&'a V>, Option<&'a V>)> {
    let keys: BTreeSet<&K> = before.keys().chain(after.keys()).collect();
    let pairs = keys
        .into_iter()
        .map(|key| (key, before.get(key), after.get(key)));
    pairs.filter(|(_, old, new)| old != new)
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
