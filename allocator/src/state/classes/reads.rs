//! Shows and lists classes.

use alloc::vec::Vec;

use crate::record::ClassId;
use crate::state::store::Store;
use crate::types::{ClassView, LabelSelector, Name, Page, Rejection, len_to_u64};

impl Store {
    /// Implements [`State::classes`](crate::State::classes).
    pub(crate) fn classes_list(
        &self,
        tenant: &Name,
        labels: &LabelSelector,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<ClassView, Name>, Rejection> {
        let ids = self
            .index()
            .classes
            .classes_after(self.tenant_find_or_reject(tenant)?, after);
        let mut ids = ids.filter(|id| labels.matches_labels(&self.tables().class(*id).spec.labels));
        let items = ids.by_ref().take(limit.max(1));
        let items: Vec<ClassView> = items.map(|id| self.class_view(id)).collect();
        let last = items.last().map(|class| class.spec.name.clone());
        Ok(Page {
            next: last.filter(|_| ids.next().is_some()),
            items,
        })
    }

    pub(crate) fn class_view(&self, id: ClassId) -> ClassView {
        let class = self.tables().class(id);
        let (tenant, spec) = (class.tenant, &*class.spec);
        let top = self.ancestor_classes(tenant, spec).last().unwrap_or(spec);
        let (carved_pools, claims) = self
            .index()
            .classes
            .pool_and_claim_counts(tenant, &spec.name);
        ClassView {
            spec: spec.clone(),
            required_roles: self.required_claim_scope_roles(tenant, spec),
            offering_pools: len_to_u64(
                self.index()
                    .classes
                    .offering_pools(tenant, &top.name)
                    .count(),
            ),
            carved_pools,
            claims,
            revision: class.revision,
            created_revision: class.created_revision,
            created_at_ms: class.created_at_ms,
            updated_at_ms: class.updated_at_ms,
        }
    }
}
