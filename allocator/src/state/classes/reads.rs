//! Finds, shows and lists classes, and resolves what a class means for its claims' lifecycle.

use alloc::vec::Vec;
use core::iter;

use crate::record::{ClassId, Pool, TenantId};
use crate::state::State;
use crate::types::{
    ClassChoice, ClassRefusal, ClassSpec, ClassView, LabelSelector, Name, Page, PoolLifecycle,
    ROLE_TENANT, ReclaimPolicy, Rejection, len_to_u64,
};

impl State {
    /// One class.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`ClassRefusal::NotFound`].
    pub fn class(&self, tenant: &Name, class: &Name) -> Result<ClassView, Rejection> {
        Ok(self.class_view(self.class_find_or_reject(self.tenant_find_or_reject(tenant)?, class)?))
    }

    /// The classes of a tenant whose labels match, by name.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn classes(
        &self,
        tenant: &Name,
        labels: &LabelSelector,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<ClassView, Name>, Rejection> {
        let ids = self
            .index
            .classes
            .classes_after(self.tenant_find_or_reject(tenant)?, after);
        let mut ids = ids.filter(|id| labels.matches_labels(&self.tables.class(*id).spec.labels));
        let items = ids.by_ref().take(limit.max(1));
        let items: Vec<ClassView> = items.map(|id| self.class_view(id)).collect();
        let last = items.last().map(|class| class.spec.name.clone());
        Ok(Page {
            next: last.filter(|_| ids.next().is_some()),
            items,
        })
    }

    pub(crate) fn class_view(&self, id: ClassId) -> ClassView {
        let class = self.tables.class(id);
        let (tenant, spec) = (class.tenant, &*class.spec);
        let top = self.ancestor_classes(tenant, spec).last().unwrap_or(spec);
        let (carved_pools, claims) = self.index.classes.pool_and_claim_counts(tenant, &spec.name);
        ClassView {
            spec: spec.clone(),
            required_roles: self.required_claim_scope_roles(tenant, spec),
            offering_pools: len_to_u64(
                self.index.classes.offering_pools(tenant, &top.name).count(),
            ),
            carved_pools,
            claims,
            revision: class.revision,
            created_revision: class.created_revision,
            created_at_ms: class.created_at_ms,
            updated_at_ms: class.updated_at_ms,
        }
    }

    /// The class of that name, or a not-found rejection.
    pub(super) fn class_find_or_reject(
        &self,
        tenant: TenantId,
        name: &Name,
    ) -> Result<ClassId, Rejection> {
        self.index.classes.find(tenant, name).ok_or_else(|| {
            Rejection::from(ClassRefusal::NotFound {
                tenant: self.tenant_name(tenant).clone(),
                class: name.clone(),
            })
        })
    }

    pub(super) fn class_named(&self, tenant: TenantId, name: &Name) -> Option<&ClassSpec> {
        let id = self.index.classes.find(tenant, name)?;
        Some(&self.tables.class(id).spec)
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
    pub(super) fn ancestor_classes<'s>(
        &'s self,
        tenant: TenantId,
        class: &'s ClassSpec,
    ) -> impl Iterator<Item = &'s ClassSpec> {
        let parent = move |class: &&ClassSpec| self.class_named(tenant, class.parent.as_ref()?);
        iter::successors(Some(class), parent).skip(1)
    }

    /// The classes that have this one as their parent.
    pub(super) fn child_classes<'s>(
        &'s self,
        tenant: TenantId,
        parent: &'s Name,
    ) -> impl Iterator<Item = &'s ClassSpec> {
        let ids = self.index.classes.classes_after(tenant, None);
        ids.map(|id| &*self.tables.class(id).spec)
            .filter(move |class| class.parent.as_ref() == Some(parent))
    }

    /// The roles that identify a carved pool of the class: its own `poolPer` and those of its ancestors.
    pub(super) fn carved_pool_scope_roles(&self, tenant: TenantId, class: &ClassSpec) -> Vec<Name> {
        self.with_ancestor_scope_roles(tenant, class, &class.pool_per)
    }

    /// The roles that a claim for a block of the class must state.
    pub(super) fn required_claim_scope_roles(
        &self,
        tenant: TenantId,
        class: &ClassSpec,
    ) -> Vec<Name> {
        self.with_ancestor_scope_roles(tenant, class, &class.unique_within)
    }

    fn with_ancestor_scope_roles(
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

    /// How long a claim's block is kept under `Retain`: the shorter of the class's retention and the pool's
    /// `maxRetentionSeconds`. `None` if neither is set.
    pub(crate) fn retain_policy_seconds(
        &self,
        choice: Option<&ClassChoice>,
        pool: &Pool,
    ) -> Option<u32> {
        let class = choice.and_then(|choice| self.class_of_claim(pool.tenant, choice));
        let of_class = class.and_then(|class| class.retention_seconds);
        let of_pool = pool.spec.max_retention_seconds;
        of_class.into_iter().chain(of_pool).min()
    }

    /// The pool's limits for a claim. Unless the pool decides, a claim of a class may also request `Retain` if that is
    /// the class's policy or the retention ends.
    pub(crate) fn lifecycle_limits(
        &self,
        choice: Option<&ClassChoice>,
        pool: &Pool,
    ) -> PoolLifecycle {
        let mut limits = pool.spec.lifecycle;
        if let Some(choice) = choice {
            let class = self.class_of_claim(pool.tenant, choice);
            if class.is_some_and(|class| class.reclaim_policy == Some(ReclaimPolicy::Retain))
                || self.retain_policy_seconds(Some(choice), pool).is_some()
            {
                limits.allow_retain.get_or_insert(true);
            }
        }
        limits
    }
}
