//! Shows and lists classes.

use alloc::vec::Vec;

use crate::record::ClassId;
use crate::state::class_rules::lookup::{ancestor_classes, required_claim_scope_roles};
use crate::state::find::tenant_find_or_reject;
use crate::state::store::Store;
use crate::types::{ClassView, LabelSelector, Name, Page, Rejection, len_to_u64};

/// Returns a page of the tenant's classes whose labels match, in order of name. Omits those that were created after
/// `revision`.
/// Implements [`Lists::classes`](crate::state::Lists::classes).
pub(crate) fn classes_list(
    store: &Store,
    tenant: &Name,
    labels: &LabelSelector,
    revision: u64,
    after: Option<&Name>,
    limit: usize,
) -> Result<Page<ClassView, Name>, Rejection> {
    let ids = store
        .index()
        .classes
        .classes_after(tenant_find_or_reject(store, tenant)?, after);
    let mut ids = ids.filter(|id| {
        let class = store.tables().class(*id);
        class.created_revision <= revision && labels.matches_labels(&class.spec.labels)
    });
    let items = ids.by_ref().take(limit.max(1));
    let items: Vec<ClassView> = items.map(|id| class_view(store, id)).collect();
    let last = items.last().map(|class| class.spec.name.clone());
    Ok(Page {
        next: last.filter(|_| ids.next().is_some()),
        items,
    })
}

pub(crate) fn class_view(store: &Store, id: ClassId) -> ClassView {
    let class = store.tables().class(id);
    let (tenant, spec) = (class.tenant, &*class.spec);
    let top = ancestor_classes(store, tenant, spec).last().unwrap_or(spec);
    let (carved_pools, claims) = store
        .index()
        .classes
        .pool_and_claim_counts(tenant, &spec.name);
    ClassView {
        spec: spec.clone(),
        required_roles: required_claim_scope_roles(store, tenant, spec),
        offering_pools: len_to_u64(
            store
                .index()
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
