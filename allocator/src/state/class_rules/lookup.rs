//! Finds classes, their ancestors and children, the scope roles that they need, and their carved pools.

use alloc::vec::Vec;
use core::iter;

use crate::record::{ClassId, PoolId, TenantId};
use crate::state::find::tenant_name;
use crate::state::store::Store;
use crate::types::{ClassChoice, ClassRefusal, ClassSpec, Labels, Name, ROLE_TENANT, Rejection};

/// The class of that name, or a not-found rejection.
pub(crate) fn class_find_or_reject(
    store: &Store,
    tenant: TenantId,
    name: &Name,
) -> Result<ClassId, Rejection> {
    store.index().classes.find(tenant, name).ok_or_else(|| {
        Rejection::from(ClassRefusal::NotFound {
            tenant: tenant_name(store, tenant).clone(),
            class: name.clone(),
        })
    })
}

pub(super) fn class_named<'s>(
    store: &'s Store,
    tenant: TenantId,
    name: &Name,
) -> Option<&'s ClassSpec> {
    let id = store.index().classes.find(tenant, name)?;
    Some(&store.tables().class(id).spec)
}

/// The class that a stored claim's `choice` names; `None` if it names no existing class.
pub(crate) fn class_of_claim<'s>(
    store: &'s Store,
    tenant: TenantId,
    choice: &ClassChoice,
) -> Option<&'s ClassSpec> {
    class_named(store, tenant, choice.name.as_ref()?)
}

/// The classes above a class, the nearest first. A parent is older than its children, so there is no cycle.
pub(crate) fn ancestor_classes<'s>(
    store: &'s Store,
    tenant: TenantId,
    class: &'s ClassSpec,
) -> impl Iterator<Item = &'s ClassSpec> {
    let parent = move |class: &&ClassSpec| class_named(store, tenant, class.parent.as_ref()?);
    iter::successors(Some(class), parent).skip(1)
}

/// The classes whose parent is the class named `parent`.
pub(crate) fn child_classes<'s>(
    store: &'s Store,
    tenant: TenantId,
    parent: &'s Name,
) -> impl Iterator<Item = &'s ClassSpec> {
    let ids = store.index().classes.classes_after(tenant, None);
    ids.map(|id| &*store.tables().class(id).spec)
        .filter(move |class| class.parent.as_ref() == Some(parent))
}

/// The scope roles that identify a carved pool of the class: the roles in `poolPer` of the class and of its ancestors.
pub(crate) fn carved_pool_scope_roles(
    store: &Store,
    tenant: TenantId,
    class: &ClassSpec,
) -> Vec<Name> {
    with_ancestor_scope_roles(store, tenant, class, &class.pool_per)
}

/// The scope roles that a claim for a block of the class must state: the class's `uniqueWithin` and its ancestors'
/// `poolPer`.
pub(crate) fn required_claim_scope_roles(
    store: &Store,
    tenant: TenantId,
    class: &ClassSpec,
) -> Vec<Name> {
    with_ancestor_scope_roles(store, tenant, class, &class.unique_within)
}

fn with_ancestor_scope_roles(
    store: &Store,
    tenant: TenantId,
    class: &ClassSpec,
    own: &[Name],
) -> Vec<Name> {
    let above = ancestor_classes(store, tenant, class);
    let roles = above.flat_map(|class| &class.pool_per).chain(own);
    let roles = roles.filter(|role| role.as_str() != ROLE_TENANT);
    let mut roles: Vec<Name> = roles.cloned().collect();
    roles.sort_unstable();
    roles.dedup();
    roles
}

/// The class's carved pool for a claim's scope, if it exists.
pub(crate) fn find_carved_pool(
    store: &Store,
    tenant: TenantId,
    class: &ClassSpec,
    scope: &Labels,
) -> Option<PoolId> {
    let scope = carved_pool_scope(store, tenant, class, scope);
    store
        .index()
        .classes
        .carved_pool(tenant, &class.name, &scope)
}

/// The part of a claim's scope that identifies a carved pool of the class.
pub(crate) fn carved_pool_scope(
    store: &Store,
    tenant: TenantId,
    class: &ClassSpec,
    scope: &Labels,
) -> Labels {
    let roles = carved_pool_scope_roles(store, tenant, class);
    let values = roles
        .iter()
        .filter_map(|role_name| scope.get_key_value(role_name.as_str()));
    values
        .map(|(role, value)| (role.clone(), value.clone()))
        .collect()
}
