//! Orders a tenant's claims by the names that they had at a listing's order revision.

use alloc::boxed::Box;
use core::iter;

use crate::ordered_index::IndexKey;
use crate::record::{AllocationId, TenantId};
use crate::state::find::claim_find;
use crate::state::past_claims::{ClaimRecord, claim_at, last_name_of_claim};
use crate::state::store::Store;
use crate::types::Name;

use super::listing::ListStep;
use super::page::merge_sorted;

/// The order of one tenant's claims in one step of a listing.
#[derive(Clone, Copy)]
pub(super) struct ClaimOrder<'s> {
    step: &'s ListStep<'s>,
    tenant: TenantId,
    /// The order revision; `None` if the current names give the same order.
    revision: Option<u64>,
}

impl<'s> ClaimOrder<'s> {
    /// The order in which the tenant's list continues after the key `after`.
    pub(super) fn new<K>(step: &'s ListStep<'s>, tenant: TenantId, after: Option<&K>) -> Self {
        let (lifecycle, since) = (&step.store.index().lifecycle, step.listing().order_revision);
        let has_changed = after.is_some() && lifecycle.has_successor_after(Some(tenant), since);
        if !has_changed {
            step.use_current_order();
        }
        Self {
            step,
            tenant,
            revision: has_changed.then(|| step.keep_order()),
        }
    }

    /// The name that places a claim in the list; `None` if the claim is newer than the order.
    pub(super) fn name_of(self, id: AllocationId) -> Option<&'s Name> {
        let allocation = self.step.store.allocation(id);
        let record = ClaimRecord::live(allocation)?;
        match self.revision {
            Some(revision) if allocation.allocated_revision() > revision => {
                let then = claim_at(self.step.store, record, revision);
                // A returned block was in the Kubernetes API's list of allocations before, as a released one.
                Some(then.or(allocation.returned.then_some(record))?.name)
            }
            Some(_) | None => Some(record.name),
        }
    }

    /// The names after `after`, in order, each with the claim that has its place under that name. That claim is active,
    /// or was renamed and then released.
    pub(super) fn claims_after(
        self,
        after: Option<&Name>,
    ) -> Box<dyn Iterator<Item = (&'s Name, Option<AllocationId>)> + 's> {
        let store = self.step.store;
        let active = active_claims_after(store, self.tenant, after);
        let Some(revision) = self.revision else {
            return Box::new(active.map(|(name, id)| (name, Some(id))));
        };
        let (ended, text) = (&store.index().ended, store.tenant(self.tenant).text);
        let former = iter::successors(ended.former_name_after(text, after), move |name| {
            ended.former_name_after(text, Some(name))
        });
        let names = merge_sorted(active.map(|(name, _)| name), former);
        Box::new(names.map(move |name| {
            let id = self.claim_named(name, revision);
            self.step.skip_if(id.is_none());
            (name, id)
        }))
    }

    fn claim_named(self, name: &'s Name, revision: u64) -> Option<AllocationId> {
        let (store, tenant) = (self.step.store, self.tenant);
        let last = last_name_of_claim(store, tenant, name, revision)?;
        let lifecycle = &store.index().lifecycle;
        let released = (last != name)
            .then(|| lifecycle.grace_block_by_claim_name(store.tables(), tenant, last));
        let mut ids = claim_find(store, tenant, last)
            .into_iter()
            .chain(released.flatten());
        ids.find(|id| self.name_of(*id) == Some(name))
    }
}

/// A tenant's active claims after a name, in the order of their current names, each with its name.
pub(super) fn active_claims_after<'s>(
    store: &'s Store,
    tenant: TenantId,
    after: Option<&Name>,
) -> impl Iterator<Item = (&'s Name, AllocationId)> + use<'s> {
    let key = IndexKey::from_text(u64::from(tenant), after.map_or("", Name::as_str));
    let names = &store.index().claim_names;
    let ids = names.iter_after(key, store.tables().claim_keys());
    ids.map_while(move |id| {
        let claim = store.allocation(id).claim();
        let claim = claim.expect("the claim index refers to claims");
        (claim.tenant == tenant).then_some((&claim.name, id))
    })
}
