//! Range claims (`target: ScopeRange`), which hold a class's carved pool instead of a block.
//!
//! The parent pool has already allocated these addresses to the carved pool, so the claim's record takes no space. The
//! record is an allocation only so that range claims are found, listed, edited and watched like other claims.

use alloc::boxed::Box;
use alloc::format;

use crate::record::{Allocation, Claim, Holder, PoolId};
use crate::state::claims::record::build_claim_record;
use crate::state::claims::recover::is_unrecovered_backup_claim;
use crate::state::claims::release::allocation_free_commit;
use crate::state::class_rules::claims::check_no_range_claim;
use crate::state::pools::closing::check_pool_open;
use crate::state::store::txn::Txn;
use crate::state::validation::invalid_field_rejection;
use crate::state::views::claims::claim_view_by_id;
use crate::types::{ClaimSpec, EventKind, Outcome, Phase, Rejection};

/// Makes a new claim the holder of a carved pool.
pub(super) fn range_claim_create(
    txn: &mut Txn<'_>,
    spec: &ClaimSpec,
    id: PoolId,
) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let pool = store.pool(id);
    if !spec.recovery {
        check_pool_open(pool)?;
    }
    let block = match (pool.blocks.as_slice(), spec.cidr) {
        ([only], cidr) if cidr.is_none_or(|cidr| cidr == only.cidr) => only.cidr,
        ([only], _) => {
            let problem = "is not the block of the scope's pool";
            return Err(invalid_field_rejection(
                "cidr",
                problem,
                format!("{} or absent", only.cidr),
            ));
        }
        _ => {
            let problem = format!(
                "is ScopeRange, but the pool {} has several blocks",
                pool.spec.name
            );
            return Err(invalid_field_rejection(
                "target",
                &problem,
                "a pool with one block".into(),
            ));
        }
    };
    let named = spec.class().and_then(|choice| choice.pool.as_ref());
    if named.is_some_and(|name| *name != pool.spec.name) {
        let allowed = format!("{} or absent", pool.spec.name);
        return Err(invalid_field_rejection(
            "pool",
            "is not the pool of the scope",
            allowed,
        ));
    }
    let tenant = pool.tenant;
    let replaced = store.index().classes.range_claim_of_pool(id);
    if let Some(replaced) = replaced.filter(|range_claim| {
        spec.recovery && is_unrecovered_backup_claim(txn.store(), *range_claim)
    }) {
        allocation_free_commit(txn, replaced, EventKind::Released);
    }
    let store = txn.store();
    check_no_range_claim(store, id)?;
    let claim = Claim {
        // A range claim has no lease. The pool's lease settings apply only to the blocks in the pool.
        lifecycle: None,
        ..build_claim_record(store, tenant, id, spec, None)
    };
    let (revision, generation) = (txn.ensure_command_revision(), txn.issue_generation());
    let range = txn.allocation_insert(Allocation {
        block,
        phase: Phase::Allocated,
        returned: false,
        pool: id,
        generation,
        revision,
        allocated_at_ms: txn.store().clock().wall_ms(),
        holder: Holder::Claim(claim),
    });
    txn.event_push(
        txn.store()
            .build_claim_event(EventKind::Allocated, range, false),
    );
    Ok(Outcome::ClaimCreated(Box::new(claim_view_by_id(
        txn.store(),
        range,
    ))))
}
