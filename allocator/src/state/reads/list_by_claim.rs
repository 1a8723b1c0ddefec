//! Finds allocations by the names of their claims, including released ones whose blocks are not free yet.

use crate::ordered_index::IndexKey;
use crate::record::AllocationId;
use crate::state::State;
use crate::types::{ClaimView, Name, Page, Rejection};

use super::list::ListPageBuilder;

impl State {
    /// The most recently released claim of that name whose block is retained or in its grace period.
    pub fn released_claim(&self, tenant: &Name, claim: &Name) -> Option<ClaimView> {
        let tenant = self.tenant_find_or_reject(tenant).ok()?;
        let id = self
            .index
            .lifecycle
            .grace_block_by_claim_name(&self.tables, tenant, claim)?;
        Some(self.claim_view_by_id(id))
    }

    /// One allocation for each wanted claim name, in order: the active one, or else [`Self::released_claim`].
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`].
    pub fn allocations_by_claim(
        &self,
        tenant: &Name,
        is_wanted: &dyn Fn(&Name) -> bool,
        after: Option<&Name>,
        limit: usize,
    ) -> Result<Page<ClaimView, Name>, Rejection> {
        let tenant = self.tenant_find_or_reject(tenant)?;
        let head = u64::from(tenant);
        let named = |id: AllocationId| {
            let claim = self.tables.allocation(id).claim()?;
            (claim.tenant == tenant).then_some((&claim.name, id))
        };
        let released_after = |name: &str| {
            let key = IndexKey {
                tail: u64::MAX,
                ..IndexKey::from_text(head, name)
            };
            let mut ids = self
                .index
                .lifecycle
                .names
                .iter_after(key, self.tables.kept_name_keys());
            ids.next().and_then(named)
        };
        let after = after.map_or("", Name::as_str);
        let mut ids = self
            .index
            .claim_names
            .iter_after(IndexKey::from_text(head, after), self.tables.claim_keys());
        let (mut active, mut released) = (ids.next().and_then(named), released_after(after));
        let mut builder = ListPageBuilder::new(limit);
        // Of equal names, the first one is the minimum.
        while let Some((name, id)) = active
            .into_iter()
            .chain(released)
            .min_by_key(|(name, _)| *name)
        {
            if builder.is_full() {
                return Ok(builder.into_page(true));
            }
            builder.add_examined_row(
                name.clone(),
                is_wanted(name).then(|| self.claim_view_by_id(id)),
            );
            if active.is_some_and(|(other, _)| other == name) {
                active = ids.next().and_then(named);
            }
            if released.is_some_and(|(other, _)| other == name) {
                released = released_after(name.as_str());
            }
        }
        Ok(builder.into_page(false))
    }
}
