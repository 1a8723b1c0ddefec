//! Builds the stored record of a claim from its request.

use alloc::boxed::Box;
use alloc::sync::Arc;

use crate::record::{
    Claim, ClaimMarks, Extras, PackedLabels, PoolId, PreviousAllocationTimes, RequestedClaimFields,
    TenantId,
};
use crate::state::managers::manager_to_store;
use crate::state::store::Store;
use crate::types::{ClaimFrom, ClaimSpec, ClassChoice};

use super::lifecycle::initial_lifecycle;

/// Builds the record of a new claim. `past` is set if the holder gets its previous block back.
pub(crate) fn build_claim_record(
    store: &Store,
    tenant: TenantId,
    pool: PoolId,
    spec: &ClaimSpec,
    past: Option<PreviousAllocationTimes>,
) -> Claim {
    Claim {
        tenant,
        asked: RequestedClaimFields {
            prefix_length: spec.prefix_length,
            cidr: spec.cidr.is_some(),
            family: spec.family.is_some(),
            reservation: spec.reservation,
            marks: ClaimMarks {
                manager: manager_to_store(store, spec),
                placement: spec.placement,
                taken_in: false,
            },
        },
        name: spec.name.clone(),
        extras: optional_fields_from_spec(spec),
        lifecycle: initial_lifecycle(store, spec, &store.pool(pool).spec.lifecycle, past),
    }
}

/// Builds the record of the claim's optional fields, such as its owner and labels. Returns `None` if it has none.
pub(super) fn optional_fields_from_spec(spec: &ClaimSpec) -> Option<Arc<Extras>> {
    let plain = spec.owner.is_none()
        && spec.within.is_empty()
        && matches!(spec.from, ClaimFrom::Pool(_))
        && spec.exported_marks.selector.is_none()
        && spec.labels.is_empty()
        && spec.annotations.is_empty()
        && spec.description.is_empty();
    (!plain).then(|| {
        Arc::new(Extras {
            owner: spec.owner.clone(),
            within: Box::from(&*spec.within),
            selector: match &spec.from {
                ClaimFrom::Pool(_) => spec.exported_marks.selector.clone(),
                ClaimFrom::Class(_) => None,
                ClaimFrom::Selector(selector) => Some(selector.clone()),
            },
            labels: PackedLabels::new(&spec.labels),
            annotations: PackedLabels::new(&spec.annotations),
            description: spec.description.clone(),
            class: spec.class().map(|choice| {
                Box::new(ClassChoice {
                    pool: None,
                    ..choice.clone()
                })
            }),
        })
    })
}
