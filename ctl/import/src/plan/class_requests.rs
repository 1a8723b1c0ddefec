//! Orders the class requests of an import: parents before their children.

use std::collections::BTreeMap;
use std::iter;

use api::requests::ClassCreate;
use ipam_types::class::CLASS_ANCESTORS_MAX;

use super::step::{ImportStep, RowRef};

/// The steps that create the classes.
pub(crate) fn class_creation_steps(
    mut classes: Vec<(RowRef, ClassCreate)>,
) -> impl Iterator<Item = ImportStep> {
    let parents: BTreeMap<String, String> = classes
        .iter()
        .filter_map(|(_, class)| Some((class.name.clone(), class.parent.clone()?)))
        .collect();
    classes.sort_by_cached_key(|(_, class)| {
        let above = iter::successors(class.parent.as_ref(), |name| parents.get(*name));
        // Sort by the number of ancestors. Stop counting at the limit, and leave it to the node to report a cycle or a
        // chain that is too long.
        above.take(CLASS_ANCESTORS_MAX + 1).count()
    });
    classes
        .into_iter()
        .map(|(location, class)| ImportStep::Class {
            location,
            class: Box::new(class),
        })
}
