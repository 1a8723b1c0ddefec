//! The consistency check of managers and of the kinds of exclusions.

use alloc::format;

use ipam_types::manager_keys;

use crate::rules::VersionedRule;
use crate::state::store::Store;
use crate::types::{Exclusion, ExclusionKind, FormerUse};

use super::{VerifyFailure, check_invariant};

/// Checks that every exclusion has a valid kind, and that each pool and claim has the manager that it declares
/// (invariant 24).
pub(super) fn verify_marks(store: &Store) -> Result<(), VerifyFailure> {
    if !store.is_rule_active(VersionedRule::MarksAreTyped) {
        return Ok(());
    }
    let is_typed = |exclusion: &Exclusion| match exclusion.kind {
        ExclusionKind::Listed => true,
        ExclusionKind::Former(was) => {
            was != FormerUse::DhcpRange && exclusion.first == exclusion.last
        }
        ExclusionKind::Untyped | ExclusionKind::CidrEnd => false,
    };
    for (_, pool) in store.tables().pools.iter() {
        let spec = &pool.spec;
        let declared = manager_keys::POOL_KEYS.manager_in(&spec.labels, &spec.annotations);
        let is_valid = declared.is_none_or(|manager| spec.manager == Some(manager))
            && spec.exclude.iter().all(is_typed)
            && spec.former_addresses.is_none();
        check_invariant(is_valid, 24, || format!("the marks of pool {}", spec.name))?;
    }
    let mut claims = store
        .tables()
        .allocations
        .iter()
        .filter_map(|(_, allocation)| allocation.claim());
    claims.try_for_each(|claim| {
        let is_valid = claim
            .declared_manager()
            .is_none_or(|manager| claim.asked.marks.manager == Some(manager));
        check_invariant(is_valid, 24, || {
            format!("the manager of claim {}", claim.name)
        })
    })
}
