//! Sorts manifest documents by dependency, and finds objects that are described twice.

use std::collections::BTreeMap;

use super::{Key, Kind, ManifestDocument, ValidationError};

/// Returns an error for each document that describes the same object as an earlier document, with the earlier
/// document's location.
pub(super) fn duplicate_document_errors(documents: &[ManifestDocument]) -> Vec<ValidationError> {
    let mut first: BTreeMap<&Key, &ManifestDocument> = BTreeMap::new();
    let mut errors = Vec::new();
    for document in documents {
        match first.get(&document.key) {
            None => {
                first.insert(&document.key, document);
            }
            Some(other) => errors.push(ValidationError {
                location: document.location.clone(),
                text: format!("{} is also described in {}", document.key, other.location),
            }),
        }
    }
    errors
}

/// Sorts tenants first, then classes and pools with parents before children, then claims, and otherwise keeps the order. Pools whose
/// parents form a cycle come last among the pools, and the server refuses each.
pub(super) fn sort_by_dependency(mut documents: Vec<ManifestDocument>) -> Vec<ManifestDocument> {
    let parents: BTreeMap<Key, Option<Key>> = documents
        .iter()
        .filter(|document| matches!(document.key.kind, Kind::Class | Kind::Pool))
        .map(|document| (document.key.clone(), document.source()))
        .collect();
    documents.sort_by_cached_key(|document| {
        (document.key.kind, count_ancestors(&document.key, &parents))
    });
    if documents.iter().any(|it| it.vlan_source().is_some()) {
        return with_vlan_sources_first(documents);
    }
    documents
}

/// Reorders the documents so that a pool comes after the pool whose VLAN it shares, and after that pool's ancestors.
fn with_vlan_sources_first(documents: Vec<ManifestDocument>) -> Vec<ManifestDocument> {
    let keys: Vec<Key> = documents.iter().map(|it| it.key.clone()).collect();
    let mut waiting: BTreeMap<Key, ManifestDocument> =
        keys.iter().cloned().zip(documents).collect();
    let (mut sorted, mut stack) = (Vec::new(), Vec::<ManifestDocument>::new());
    for key in &keys {
        stack.extend(waiting.remove(key));
        while let Some(last) = stack.last() {
            let mut needed = last.source().into_iter().chain(last.vlan_source());
            match needed.find_map(|it| waiting.remove(&it)) {
                Some(first) => stack.push(first),
                None => sorted.extend(stack.pop()),
            }
        }
    }
    sorted
}

/// Counts the ancestors of the pool or class `key`, as far as the documents name them.
fn count_ancestors(key: &Key, parents: &BTreeMap<Key, Option<Key>>) -> usize {
    let mut depth = 0;
    let mut at = key;
    while let Some(Some(parent)) = parents.get(at) {
        depth += 1;
        at = parent;
        if depth > parents.len() {
            break;
        }
    }
    depth
}
