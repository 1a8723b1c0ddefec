//! Finds allocations by the names of their claims, including released ones whose blocks are not free yet.

use crate::ordered_index::IndexKey;
use crate::record::{AllocationId, TenantId};
use crate::state::find::{claim_find, tenant_find_or_reject};
use crate::state::reads::listing::Lists;
use crate::state::store::keys::grace_block_name_key;
use crate::state::store::{State, Store};
use crate::state::views::claims::claim_view_by_id;
use crate::types::{ClaimBlock, ClaimView, Name, Page, Rejection, ViewBytes};

use super::claim_order::ClaimOrder;
use super::outline::ClaimOutline;
use super::page::ListPageBuilder;

/// A position in a list of blocks that is ordered by claim name.
#[derive(Debug, Clone)]
pub struct ListKey {
    /// The claim name of the last row examined.
    pub name: Name,
    /// The position of that row among the rows with the same name; `None` if no more rows with that name follow.
    pub rank: Option<u64>,
}

impl ViewBytes for ClaimBlock {
    fn view_bytes(&self) -> u64 {
        self.view.view_bytes()
    }
}

impl From<Name> for ListKey {
    fn from(name: Name) -> Self {
        Self { name, rank: None }
    }
}

impl State {
    /// Returns the most recently released claim named `claim` whose block is still retained or in its grace period.
    pub fn released_claim(&self, tenant: &Name, claim: &Name) -> Option<ClaimView> {
        let store = &self.store;
        let tenant = tenant_find_or_reject(store, tenant).ok()?;
        let id =
            store
                .index()
                .lifecycle
                .grace_block_by_claim_name(store.tables(), tenant, claim)?;
        Some(claim_view_by_id(store, id))
    }
}

impl Lists<'_> {
    /// Lists the blocks of the claims that `is_wanted` accepts, by name. A name's active block comes first, and
    /// then its released blocks, the latest first. With `replanned_at`, lists only the blocks that a change of the plan
    /// at that revision may have put into another pool, and that have had no event since.
    pub fn allocations_by_claim(
        &self,
        tenant: &Name,
        is_wanted: &dyn Fn(ClaimOutline<'_>) -> bool,
        replanned_at: Option<u64>,
        after: Option<&ListKey>,
        limit: usize,
    ) -> Result<Page<ClaimBlock, ListKey>, Rejection> {
        let step = &self.step;
        let (store, tenant) = (step.store, tenant_find_or_reject(step.store, tenant)?);
        let order = ClaimOrder::new(step, tenant, after);
        let last_name = after.map_or("", |key| key.name.as_str());
        let active = order.claims_after(after.map(|key| &key.name));
        let mut active = active.map(|(name, id)| (name, 0, id)).peekable();
        let last_rank = after.and_then(|key| key.rank).unwrap_or(u64::MAX);
        // A released block whose claim was renamed during the listing has its place among the active claims.
        let mut released = released_blocks_after(store, tenant, last_name, last_rank)
            .map(|(name, rank, id)| (name, rank, (order.name_of(id) == Some(name)).then_some(id)))
            .peekable();
        let mut builder = ListPageBuilder::new(limit);
        while let Some((name, rank, id)) = active
            .next_if(|row| released.peek().is_none_or(|other| row < other))
            .or_else(|| released.next())
        {
            if builder.is_full() {
                return Ok(builder.into_page(true));
            }
            let key = ListKey {
                name: name.clone(),
                rank: released
                    .peek()
                    .filter(|(next, ..)| *next == name)
                    .map(|_| rank),
            };
            let is_later = |it| step.skips_claim(it) && step.skips_block(it);
            let Some(id) = id.filter(|id| !is_later(store.allocation(*id))) else {
                builder.add_examined_row(key, None);
                continue;
            };
            let allocation = store.allocation(id);
            let claim = allocation
                .claim()
                .expect("the name indexes refer to claims");
            let is_superseded = allocation.grace_period().is_some()
                && (claim_find(store, tenant, &claim.name).is_some()
                    || store.index().lifecycle.grace_block_by_claim_name(
                        store.tables(),
                        tenant,
                        &claim.name,
                    ) != Some(id));
            // The previous page already had this name's current block. Skip a block that has become current since then.
            let is_repeated = !is_superseded && name.as_str() == last_name;
            let is_affected = replanned_at.is_none_or(|revision| {
                allocation.revision < revision
                    && revision <= store.pool(allocation.pool).replanned_revision
            });
            let outline = ClaimOutline {
                store,
                allocation,
                claim,
            };
            let block = (is_affected && !is_repeated && is_wanted(outline)).then(|| ClaimBlock {
                view: claim_view_by_id(store, id),
                is_superseded,
            });
            builder.add_examined_row(key, block);
        }
        Ok(builder.into_page(false))
    }
}

/// Returns a tenant's released blocks after a claim name and rank, each with its own claim name and rank. The rank
/// orders the blocks of one name, the latest release first, and is always above 0.
pub(crate) fn released_blocks_after<'s>(
    store: &'s Store,
    tenant: TenantId,
    name: &'s str,
    rank: u64,
) -> impl Iterator<Item = (&'s Name, u64, AllocationId)> {
    let start = IndexKey {
        tail: rank,
        ..IndexKey::from_text(u64::from(tenant), name)
    };
    let names = &store.index().lifecycle.names;
    let ids = names.iter_after(start, store.tables().kept_name_keys());
    ids.map_while(move |id| {
        let rank = grace_block_name_key(store.allocation(id)).tail;
        Some((claim_name_in(store, tenant, id)?, rank, id))
    })
}

fn claim_name_in(store: &Store, tenant: TenantId, id: AllocationId) -> Option<&Name> {
    let claim = store.allocation(id).claim()?;
    (claim.tenant == tenant).then_some(&claim.name)
}
