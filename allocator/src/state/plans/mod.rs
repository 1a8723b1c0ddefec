//! Changes of the address plan: resize, split, merge, move, insert and rename.
//!
//! Each command only builds a draft ([`draft::PlanDraft`]), which holds the pools as they will be after the change. The
//! remaining steps are the same for all commands: they complete the draft, check it against the existing allocations,
//! describe it, and commit it as one swap of records. A *successor* of a pool is a pool that gets some of its
//! addresses.
//!
//! Invariants:
//! 1. A claim keeps its block, generation, revision, lease and grace period. Only its pool may change.
//! 2. Every address that a pool reserved stays reserved for as long as the pool or one of its successors has it.
//! 3. A name that a pool loses becomes an alias of the pools that get its addresses.
//! 4. No tenant or token gains access to the addresses of another pool. The exception is a move below a pool, which
//!    gives the moved pool's addresses to the roles that are limited to the new ancestor.
//! 5. A preview runs the same checks as the change, and writes nothing.
//! 6. Every address of a current or former DHCP range stays in such a range, in the pool that gets the address.

mod access;
mod classes;
mod commit;
mod complete;
mod dhcp;
mod draft;
mod legacy_guards;
mod networks;
mod placement;
mod preview;
mod regroup;
mod relocate;
mod resize;
mod take_in;
mod validated;
mod vlans;

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::types::{Outcome, PlanAction, PlanChange, PlanChanged, Rejection};

use super::find::{pool_find_or_reject, tenant_find_or_reject};
use super::pools::skipped::refresh_exhaustion_below;
use super::store::Store;
use super::store::txn::Txn;
use super::views::effective_network_config;
use access::check_and_describe_plan_access;
use commit::plan_commit;
use placement::complete_and_validate_plan;
use preview::describe_validated_plan;
use regroup::{draft_pool_merge, draft_pool_split};
use relocate::{draft_pool_insertion, draft_pool_move, draft_pool_rename};
use resize::{cidr_resized_to_length, validated_resize_plan};
use vlans::plan_vlans_check;

pub(super) fn address_plan_change(
    txn: &mut Txn<'_>,
    change: &PlanChange,
) -> Result<Outcome, Rejection> {
    let store = txn.store();
    let tenant = tenant_find_or_reject(store, &change.tenant)?;
    let pool = || pool_find_or_reject(store, &change.tenant, &change.pool);
    let check = |draft| complete_and_validate_plan(store, draft);
    let checked = match &change.action {
        PlanAction::Resize(cidrs) => validated_resize_plan(store, pool()?, cidrs),
        PlanAction::ResizeTo(length) => {
            let id = pool()?;
            validated_resize_plan(store, id, &[cidr_resized_to_length(store, id, *length)?])
        }
        PlanAction::Split {
            length,
            routed,
            names,
        } => check(draft_pool_split(store, pool()?, *length, *routed, names)?),
        PlanAction::Merge(others) => check(draft_pool_merge(store, pool()?, others)?),
        PlanAction::Move { to, resize_parents } => {
            check(draft_pool_move(store, pool()?, to, *resize_parents)?)
        }
        PlanAction::Insert { at, cidrs } => check(draft_pool_insertion(
            store,
            tenant,
            &change.pool,
            at,
            cidrs,
        )?),
        PlanAction::Rename(name) => check(draft_pool_rename(store, pool()?, name)?),
    }?;
    plan_vlans_check(store, txn.pool_limit(), &checked)?;
    let changed = PlanChanged {
        access: check_and_describe_plan_access(store, &checked)?,
        ..describe_validated_plan(store, &checked, change)?
    };
    if change.preview || checked.pools.is_empty() {
        return Ok(Outcome::PlanChanged(Box::new(changed)));
    }
    txn.with_rollback_on_rejection(|txn| {
        let dns = |store: &Store, id| {
            Some(effective_network_config(store, store.tables().pools.get(id)?).dns)
        };
        let before: Vec<_> = checked
            .pools
            .keys()
            .map(|id| (*id, dns(txn.store(), *id)))
            .collect();
        plan_commit(txn, checked)?;
        let with_new_dns = before
            .into_iter()
            .filter(|(id, was)| *was != dns(txn.store(), *id));
        refresh_exhaustion_below(txn, with_new_dns.map(|(id, _)| id).collect());
        Ok(Outcome::PlanChanged(Box::new(changed)))
    })
}
