//! Finds classes, their relatives and their carved pools.

use alloc::vec::Vec;
use core::iter;

use crate::record::{ClassId, PoolId, TenantId};
use crate::state::store::Store;
use crate::types::{ClassChoice, ClassRefusal, ClassSpec, Labels, Name, ROLE_TENANT, Rejection};

impl Store {
    /// The class of that name, or a not-found rejection.
    pub(crate) fn class_find_or_reject(
        &self,
        tenant: TenantId,
        name: &Name,
    ) -> Result<ClassId, Rejection> {
        self.index().classes.find(tenant, name).ok_or_else(|| {
            Rejection::from(ClassRefusal::NotFound {
                tenant: self.tenant_name(tenant).clone(),
                class: name.clone(),
            })
        })
    }

    pub(crate) fn class_named(&self, tenant: TenantId, name: &Name) -> Option<&ClassSpec> {
        let id = self.index().classes.find(tenant, name)?;
        Some(&self.tables().class(id).spec)
    }

    /// The class of a stored claim.
    pub(crate) fn class_of_claim(
        &self,
        tenant: TenantId,
        choice: &ClassChoice,
    ) -> Option<&ClassSpec> {
        self.class_named(tenant, choice.name.as_ref()?)
    }

    /// The classes above a class, the nearest first. A parent is older than its children, so there is no cycle.
    pub(crate) fn ancestor_classes<'s>(
        &'s self,
        tenant: TenantId,
        class: &'s ClassSpec,
    ) -> impl Iterator<Item = &'s ClassSpec> {
        let parent = move |class: &&ClassSpec| self.class_named(tenant, class.parent.as_ref()?);
        iter::successors(Some(class), parent).skip(1)
    }

    /// The classes that have this one as their parent.
    pub(crate) fn child_classes<'s>(
        &'s self,
        tenant: TenantId,
        parent: &'s Name,
    ) -> impl Iterator<Item = &'s ClassSpec> {
        let ids = self.index().classes.classes_after(tenant, None);
        ids.map(|id| &*self.tables().class(id).spec)
            .filter(move |class| class.parent.as_ref() == Some(parent))
    }

    /// The roles that identify a carved pool of the class: its own `poolPer` and those of its ancestors.
    pub(crate) fn carved_pool_scope_roles(&self, tenant: TenantId, class: &ClassSpec) -> Vec<Name> {
        self.with_ancestor_scope_roles(tenant, class, &class.pool_per)
    }

    /// The roles that a claim for a block of the class must state.
    pub(crate) fn required_claim_scope_roles(
        &self,
        tenant: TenantId,
        class: &ClassSpec,
    ) -> Vec<Name> {
        self.with_ancestor_scope_roles(tenant, class, &class.unique_within)
    }

    pub(crate) fn with_ancestor_scope_roles(
        &self,
        tenant: TenantId,
        class: &ClassSpec,
        own: &[Name],
    ) -> Vec<Name> {
        let above = self.ancestor_classes(tenant, class);
        let roles = above.flat_map(|class| &class.pool_per).chain(own);
        let roles = roles.filter(|role| role.as_str() != ROLE_TENANT);
        let mut roles: Vec<Name> = roles.cloned().collect();
        roles.sort_unstable();
        roles.dedup();
        roles
    }

    /// The class's carved pool for a claim's scope, if it exists.
    pub(crate) fn find_carved_pool(
        &self,
        tenant: TenantId,
        class: &ClassSpec,
        scope: &Labels,
    ) -> Option<PoolId> {
        let scope = self.carved_pool_scope(tenant, class, scope);
        self.index()
            .classes
            .carved_pool(tenant, &class.name, &scope)
    }

    /// The part of a claim's scope that identifies a carved pool of the class.
    pub(crate) fn carved_pool_scope(
        &self,
        tenant: TenantId,
        class: &ClassSpec,
        scope: &Labels,
    ) -> Labels {
        let roles = self.carved_pool_scope_roles(tenant, class);
        let values = roles
            .iter()
            .filter_map(|it| scope.get_key_value(it.as_str()));
        values
            .map(|(role, value)| (role.clone(), value.clone()))
            .collect()
    }
}
