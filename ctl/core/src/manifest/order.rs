//! Sorts manifest documents by dependency, and finds objects that are described twice.

use std::collections::BTreeMap;

use super::{Key, Kind, ManifestDocument, ValidationError};

/// An error for each duplicate document, with the location of the first.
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
    documents
}

/// How many of its ancestors are among the documents.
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
