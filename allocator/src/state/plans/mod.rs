//! Changes of the address plan: resize, split, merge, move, insert and rename.
//!
//! Each command only drafts the pools as they are to be ([`draft::PlanDraft`]). One general operation then completes the
//! draft, checks it against what is allocated, describes it, and commits it as one swap of records.
//!
//! Invariants:
//! 1. A claim keeps its block, generation, revision, lease and grace period. Only its pool may change.
//! 2. Every address that a pool reserved stays reserved for as long as the pool or one of its successors has it.
//! 3. A name that a pool loses becomes an alias of the pools that get its addresses.
//! 4. No tenant or token gains access to the addresses of another pool. Only a move below a pool gives them to the roles that
//!    are limited to it.
//! 5. A preview runs the same checks as the change, and writes nothing.
//! 6. Every address of a current or former DHCP range stays in one, in the pool that gets it.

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

use super::store::Store;
use super::store::txn::Txn;

impl Txn<'_> {
    pub(super) fn address_plan_change(
        &mut self,
        change: &PlanChange,
    ) -> Result<Outcome, Rejection> {
        let tenant = self.store().tenant_find_or_reject(&change.tenant)?;
        let pool = || {
            self.store()
                .pool_find_or_reject(&change.tenant, &change.pool)
        };
        let check = |draft| self.store().complete_and_validate_plan(draft);
        let checked = match &change.action {
            PlanAction::Resize(cidrs) => self.store().validated_resize_plan(pool()?, cidrs),
            PlanAction::ResizeTo(length) => {
                let id = pool()?;
                self.store()
                    .validated_resize_plan(id, &[self.store().cidr_resized_to_length(id, *length)?])
            }
            PlanAction::Split {
                length,
                routed,
                names,
            } => check(
                self.store()
                    .draft_pool_split(pool()?, *length, *routed, names)?,
            ),
            PlanAction::Merge(others) => check(self.store().draft_pool_merge(pool()?, others)?),
            PlanAction::Move { to, resize_parents } => {
                check(self.store().draft_pool_move(pool()?, to, *resize_parents)?)
            }
            PlanAction::Insert { at, cidrs } => {
                check(
                    self.store()
                        .draft_pool_insertion(tenant, &change.pool, at, cidrs)?,
                )
            }
            PlanAction::Rename(name) => check(self.store().draft_pool_rename(pool()?, name)?),
        }?;
        self.store().plan_vlans_check(self.pool_limit(), &checked)?;
        let changed = PlanChanged {
            access: self.store().check_and_describe_plan_access(&checked)?,
            ..self.store().describe_validated_plan(&checked, change)?
        };
        if change.preview || checked.pools.is_empty() {
            return Ok(Outcome::PlanChanged(Box::new(changed)));
        }
        self.with_rollback_on_rejection(|txn| {
            let dns = |store: &Store, id| {
                Some(
                    store
                        .effective_network_config(store.tables().pools.get(id)?)
                        .dns,
                )
            };
            let before: Vec<_> = checked
                .pools
                .keys()
                .map(|id| (*id, dns(txn.store(), *id)))
                .collect();
            txn.plan_commit(checked)?;
            let with_new_dns = before
                .into_iter()
                .filter(|(id, was)| *was != dns(txn.store(), *id));
            txn.refresh_exhaustion_below(with_new_dns.map(|(id, _)| id).collect());
            Ok(Outcome::PlanChanged(Box::new(changed)))
        })
    }
}
