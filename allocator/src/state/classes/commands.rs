//! Creates, edits and deletes classes.

use alloc::boxed::Box;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::record::{Class, ClassId, TenantId};
use crate::state::class_rules::lookup::{
    ancestor_classes, carved_pool_scope_roles, child_classes, class_find_or_reject,
};
use crate::state::class_rules::offers::class_offer_problem;
use crate::state::find::tenant_find_or_reject;
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::txn::Txn;
use crate::state::validation::{FieldProblems, check_expected_revision, count_limit_check};
use crate::types::{
    CLASS_ANCESTORS_MAX, CLASSES_MAX, ClassEdit, ClassRefusal, ClassSpec, EventKind, Name, Outcome,
    ROLES_MAX, Rejection, len_to_u64,
};

use super::fields::{class_spec_after_edit, first_differing_class_field, validate_class_fields};
use super::reads::class_view;

pub(crate) fn class_create(txn: &mut Txn<'_>, spec: &ClassSpec) -> Result<Outcome, Rejection> {
    validate_class_fields(spec)?;
    let store = txn.store();
    let tenant = tenant_find_or_reject(store, &spec.tenant)?;
    if let Some(id) = store.index().classes.find(tenant, &spec.name) {
        return match first_differing_class_field(&store.tables().class(id).spec, spec) {
            None => Ok(Outcome::ClassRepeated(Box::new(class_view(store, id)))),
            Some(field) => Err(Rejection::from(ClassRefusal::Exists {
                class: spec.name.clone(),
                field: Box::from(field),
            })),
        };
    }
    check_class_relations(store, tenant, spec)?;
    let classes = len_to_u64(store.index().classes.classes_after(tenant, None).count());
    count_limit_check("classes", classes.saturating_add(1), CLASSES_MAX)?;
    let (revision, wall_ms) = (txn.ensure_command_revision(), txn.store().clock().wall_ms());
    let id = txn.store().tables().classes.next_id();
    let class = Class {
        spec: Arc::new(spec.clone()),
        tenant,
        revision,
        created_revision: revision,
        created_at_ms: wall_ms,
        updated_at_ms: wall_ms,
    };
    txn.class_insert_at(id, class);
    record_class_event(txn, EventKind::ClassCreated, id);
    Ok(Outcome::ClassCreated(Box::new(class_view(txn.store(), id))))
}

pub(crate) fn class_edit(txn: &mut Txn<'_>, edit: &ClassEdit) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let id = class_find_or_reject(
        store,
        tenant_find_or_reject(store, &edit.tenant)?,
        &edit.class,
    )?;
    let before = store.tables().class(id).clone();
    check_expected_revision(edit.if_revision, before.revision)?;
    let spec = class_spec_after_edit(&before.spec, &edit.changes)?;
    if spec != *before.spec {
        validate_class_fields(&spec)?;
        check_class_relations(txn.store(), before.tenant, &spec)?;
        let class = Class {
            spec: Arc::new(spec),
            revision: txn.ensure_command_revision(),
            updated_at_ms: txn.store().clock().wall_ms(),
            ..before
        };
        txn.class_remove(id);
        txn.class_insert_at(id, class);
        record_class_event(txn, EventKind::ClassChanged, id);
    }
    Ok(Outcome::ClassEdited(Box::new(class_view(txn.store(), id))))
}

pub(crate) fn class_delete(
    txn: &mut Txn<'_>,
    tenant: &Name,
    class: &Name,
    if_revision: Option<u64>,
) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let tenant = tenant_find_or_reject(store, tenant)?;
    let id = class_find_or_reject(store, tenant, class)?;
    let view = class_view(store, id);
    check_expected_revision(if_revision, view.revision)?;
    let classes = len_to_u64(child_classes(store, tenant, class).count());
    if (classes, view.carved_pools, view.claims) != (0, 0, 0) {
        return Err(Rejection::from(ClassRefusal::InUse {
            class: class.clone(),
            classes,
            pools: view.carved_pools,
            claims: view.claims,
        }));
    }
    record_class_event(txn, EventKind::ClassDeleted, id);
    txn.class_remove(id);
    Ok(Outcome::ClassDeleted(Box::new(view)))
}

/// Deletes the classes of a tenant that has no pools and no claims.
pub(crate) fn delete_tenant_classes(txn: &mut Txn<'_>, tenant: TenantId) {
    let ids: Vec<ClassId> = txn
        .store()
        .index()
        .classes
        .classes_after(tenant, None)
        .collect();
    for id in ids {
        record_class_event(txn, EventKind::ClassDeleted, id);
        txn.class_remove(id);
    }
}

/// Records an event of a class. The class's name goes into the event's pool field.
fn record_class_event(txn: &mut Txn<'_>, kind: EventKind, id: ClassId) {
    let store = txn.store();
    let class = store.tables().class(id);
    let tenant = store.tenant(class.tenant).text;
    let name = class.spec.name.clone();
    let name = txn.text_intern(name.as_str());
    txn.event_push(NewEvent::for_tenant_or_pool(kind, tenant, name));
}

/// Checks a class against its parent, its children and the pools that offer it.
fn check_class_relations(
    store: &Store,
    tenant: TenantId,
    spec: &ClassSpec,
) -> Result<(), Rejection> {
    let mut problems = FieldProblems::default();
    if let Some(name) = &spec.parent {
        let parent = &store
            .tables()
            .class(class_find_or_reject(store, tenant, name)?)
            .spec;
        if parent.pool_per.is_empty() {
            let allowed = "a class with poolPer";
            problems.add(&"parent", "is a class that carves no pools", &allowed);
        } else if parent.family != spec.family {
            problems.add(&"family", "differs from the parent's", &parent.family);
        } else if let Some(length) = parent
            .length()
            .filter(|parent_length| prefix_length_needed_in_parent(spec) < *parent_length)
        {
            let allowed = format_args!("{length} to {}", spec.family.bits());
            let problem = "asks for blocks that are larger than the parent's pools";
            problems.add(&"defaultPrefixLength", problem, &allowed);
        }
        if ancestor_classes(store, tenant, spec).count() > CLASS_ANCESTORS_MAX {
            let allowed = format_args!("at most {CLASS_ANCESTORS_MAX} classes above a class");
            problems.add(&"parent", "makes the chain too long", &allowed);
        }
    }
    for child in child_classes(store, tenant, &spec.name) {
        if spec.length() > Some(prefix_length_needed_in_parent(child)) {
            let problem = format!("makes the pools too small for the class {}", child.name);
            let allowed = format_args!("at most {}", prefix_length_needed_in_parent(child));
            problems.add(&"defaultPrefixLength", &problem, &allowed);
        }
    }
    let roles = carved_pool_scope_roles(store, tenant, spec);
    if roles.len() > ROLES_MAX {
        let allowed = format_args!("at most {ROLES_MAX}, with those of the classes above");
        problems.add(&"poolPer", "has too many roles", &allowed);
    }
    if let Some(role) = spec.unique_within.iter().find(|role| !roles.contains(role)) {
        problems.add(
            &"uniqueWithin",
            &format!("has {role}, but the blocks of one pool never overlap"),
            &"roles in poolPer of this class or a class above it",
        );
    }
    let mut offering = store.index().classes.offering_pools(tenant, &spec.name);
    let unfit = offering.find_map(|id| {
        let pool = store.pool(id);
        Some((&pool.spec.name, class_offer_problem(spec, pool.family)?))
    });
    if let Some((pool, reason)) = unfit {
        let problem = format!("is offered by the pool {pool}, but the class {reason}");
        let allowed = "another name, or remove it from the pool's classes";
        problems.add(&"name", &problem, &allowed);
    }
    problems.into_result()
}

/// The prefix length of a block that must fit into the carved pools of the class's parent: the class's default length,
/// or else the length of its smallest allowed block.
fn prefix_length_needed_in_parent(class: &ClassSpec) -> u8 {
    class.length().unwrap_or(class.bounds().1)
}
