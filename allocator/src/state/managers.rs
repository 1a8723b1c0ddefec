//! Changes the manager of a claim or pool, only on an explicit request, and keeps it in agreement with the
//! [legacy keys](ipam_types::manager_keys) (invariant 24).

use alloc::format;

use ipam_types::manager_keys;
use ipam_types::manager_keys::{LegacyKey, LegacyKeys};

use crate::rules::VersionedRule;
use crate::types::{ClaimSpec, Labels, LabelsChange, Manager, PoolSpec, Rejection};

use super::store::Store;
use super::validation::invalid_field_rejection;

/// A change within an edit that can affect the manager of a claim or pool.
#[derive(Clone, Copy)]
pub(super) enum MetadataChange<'a> {
    Labels(&'a LabelsChange),
    Annotations(&'a LabelsChange),
    Manager(Option<Manager>),
}

/// The manager of a claim or pool, with the fields that can declare one.
pub(super) struct Metadata<'a> {
    keys: LegacyKeys,
    /// The manager that the object's name declares; `None` if the name declares no manager.
    by_name: Option<Manager>,
    manager: &'a mut Option<Manager>,
    labels: &'a mut Labels,
    annotations: &'a mut Labels,
}

impl<'a> Metadata<'a> {
    pub(super) fn of_claim(spec: &'a mut ClaimSpec) -> Self {
        Self {
            keys: manager_keys::CLAIM_KEYS,
            by_name: manager_keys::is_cni_claim_name(spec.name.as_str()).then_some(Manager::Cni),
            manager: &mut spec.manager,
            labels: &mut spec.labels,
            annotations: &mut spec.annotations,
        }
    }

    pub(super) fn of_pool(spec: &'a mut PoolSpec) -> Self {
        Self {
            keys: manager_keys::POOL_KEYS,
            by_name: None,
            manager: &mut spec.manager,
            labels: &mut spec.labels,
            annotations: &mut spec.annotations,
        }
    }

    fn apply(&mut self, changes: &[MetadataChange<'_>], kept: LegacyKeys) {
        for change in changes {
            match change {
                MetadataChange::Labels(change) => {
                    apply_keeping_keys(change, self.labels, kept.labels);
                }
                MetadataChange::Annotations(change) => {
                    apply_keeping_keys(change, self.annotations, kept.annotations);
                }
                MetadataChange::Manager(_) => {}
            }
        }
    }

    fn declared_manager(&self) -> Option<Manager> {
        self.by_name
            .or_else(|| self.keys.manager_in(self.labels, self.annotations))
    }
}

/// The manager to store for a new claim; `None` if the claim has no manager, and always before state version 6.
pub(super) fn manager_to_store(store: &Store, spec: &ClaimSpec) -> Option<Manager> {
    manager_keys::claim_manager(spec).filter(|_| store.is_rule_active(VersionedRule::MarksAreTyped))
}

/// Applies an edit's changes to the labels, annotations and manager. Rejects a stated manager that contradicts the
/// object's name, labels or annotations.
pub(super) fn edit_metadata(
    store: &Store,
    object: &mut Metadata<'_>,
    changes: &[MetadataChange<'_>],
) -> Result<(), Rejection> {
    let is_typed = store.is_rule_active(VersionedRule::MarksAreTyped);
    let keys = if is_typed {
        object.keys
    } else {
        LegacyKeys {
            labels: &[],
            annotations: &[],
        }
    };
    let was_declared = object.declared_manager().is_some();
    let stated = changes.iter().rev().find_map(|change| match change {
        MetadataChange::Manager(manager) => Some(*manager),
        MetadataChange::Labels(_) | MetadataChange::Annotations(_) => None,
    });
    object.apply(changes, keys);
    if let Some(manager) = stated.filter(|manager| *manager != object.declared_manager()) {
        remove_other_managers_keys(object.labels, keys.labels, manager);
        remove_other_managers_keys(object.annotations, keys.annotations, manager);
        // Apply the changes again: if the edit itself sets another manager's key, the check below must reject it.
        object.apply(changes, keys);
    }
    let declared = object.declared_manager();
    if let Some(manager) = stated {
        check_manager_agrees(manager, declared)?;
        *object.manager = manager;
    } else if is_typed && (was_declared || declared.is_some()) {
        *object.manager = declared;
    }
    Ok(())
}

/// Checks that a request states the same manager as the object's name, labels or annotations declare. Passes if they
/// declare no manager.
pub(super) fn check_manager_agrees(
    stated: Option<Manager>,
    declared: Option<Manager>,
) -> Result<(), Rejection> {
    match declared.filter(|_| stated != declared).map(Manager::as_str) {
        None => Ok(()),
        Some(declared) => Err(invalid_field_rejection(
            "manager",
            &format!("the name, a label or an annotation declares the manager {declared}"),
            format!("{declared} or absent"),
        )),
    }
}

fn remove_other_managers_keys(labels: &mut Labels, keys: &[LegacyKey], manager: Option<Manager>) {
    for (key, _) in keys.iter().filter(|(_, of)| of.is_some() && *of != manager) {
        labels.remove(*key);
    }
}

fn apply_keeping_keys(change: &LabelsChange, labels: &mut Labels, keys: &[LegacyKey]) {
    change.apply_keeping(labels, |key| keys.iter().any(|(kept, _)| *kept == key));
}
