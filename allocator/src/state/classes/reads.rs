//! Builds the view of a class.

use crate::record::ClassId;
use crate::state::class_rules::lookup::{ancestor_classes, required_claim_scope_roles};
use crate::state::store::Store;
use crate::types::{ClassView, len_to_u64};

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
