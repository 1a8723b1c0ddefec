//! Sorts manifest documents by dependency, and finds objects that are described twice.

use std::collections::BTreeMap;

use super::{Document, Key, Kind, ValidationError};

/// An error for each duplicate document, with the location of the first.
pub(super) fn twice(documents: &[Document]) -> Vec<ValidationError> {
    let mut first: BTreeMap<&Key, &Document> = BTreeMap::new();
    let mut faults = Vec::new();
    for document in documents {
        match first.get(&document.key) {
            None => {
                first.insert(&document.key, document);
            }
            Some(other) => faults.push(ValidationError {
                place: document.place.clone(),
                text: format!("{} is also described in {}", document.key, other.place),
            }),
        }
    }
    faults
}

/// Sorts tenants first, then classes and pools with parents before children, then claims, and otherwise keeps the order. Pools whose
/// parents form a cycle come last among the pools, and the server refuses each.
pub(super) fn sorted(mut documents: Vec<Document>) -> Vec<Document> {
    let parents: BTreeMap<Key, Option<Key>> = documents
        .iter()
        .filter(|document| matches!(document.key.kind, Kind::Class | Kind::Pool))
        .map(|document| (document.key.clone(), document.source()))
        .collect();
    documents.sort_by_cached_key(|document| (document.key.kind, depth(&document.key, &parents)));
    documents
}

/// How many of its ancestors are among the documents.
fn depth(key: &Key, parents: &BTreeMap<Key, Option<Key>>) -> usize {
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
