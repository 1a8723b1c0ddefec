//! Point-in-time lookup: finds who held an address or block at a past time or revision, even if the pool is deleted.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::record::{AllocationId, Closure, Ended, EndedHolder, Holder};
use crate::state::State;
use crate::state::find::LIST_ROWS_MAX;
use crate::types::{
    AllocationView, ClaimView, LookupView, Moment, Name, PastError, PastView, Phase, Prefix,
    Purpose, Rejection, Restore, count,
};

/// An allocation that contained the block at the requested time.
enum Then<'a> {
    Held(AllocationId),
    Ended(&'a Ended),
}

/// A point in the history, as a revision and a wall time.
#[derive(Clone, Copy)]
struct At {
    revision: u64,
    ms: u64,
}

impl State {
    /// Like [`State::lookup`], at a point in the history. Labels and owners have their latest values, and reservations
    /// appear only if they still exist.
    ///
    /// # Errors
    /// [`PastError::Compacted`] if that point is older than the retained history; [`PastError::NotReached`];
    /// [`Rejection::TenantNotFound`]; [`Rejection::TooMany`] if no allocation contains the block and there are too many
    /// records to decide whether it was partly allocated.
    pub fn lookup_at(
        &self,
        tenant: &Name,
        space: &Name,
        query: Prefix,
        moment: Moment,
    ) -> Result<PastView, PastError> {
        if !self.tenant_is_known(tenant) {
            let tenant = tenant.clone();
            let refused = Rejection::TenantNotFound { tenant };
            return Err(PastError::Refused(Box::new(refused)));
        }
        let (revision, ms) = self.moment(moment)?;
        let at = At { revision, ms };
        let chain = self.chain_at(tenant, space, query, at);
        let innermost = chain
            .last()
            .filter(|then| !self.is_child(then) || self.block_then(then) == query);
        if let Moment::Time(_) = moment
            && let Some(restore) = self.restore_that_obscures(tenant, space, query, innermost, at)
        {
            return Err(PastError::Compacted(self.lost_with(restore)));
        }
        let held_in_part = innermost.is_none()
            && !query.is_single()
            && self.was_held_inside(tenant, space, query, at)?;
        let allocation = innermost.map(|then| AllocationView {
            space: space.clone(),
            ..self.allocation_then(then, at)
        });
        let generation = allocation.as_ref().map(|allocation| allocation.generation);
        let lookup = LookupView {
            query,
            pools: self.pools_then(&chain, tenant, space, query, at),
            by: generation.and_then(|generation| self.begun_by(generation)),
            allocation,
            held_in_part,
            claim: innermost.and_then(|then| self.claim_then(then, at)),
        };
        Ok(PastView { revision, lookup })
    }

    /// The spaces that a block of the tenant has moved from, or in which an allocation around it has ended: at most `limit`
    /// of them, among the first 2,000.
    pub fn former_spaces(&self, tenant: &Name, query: Prefix, limit: usize) -> Vec<Name> {
        let moves = self.space_moves(0..u64::MAX).rev();
        let left = moves.filter(|it| it.covers(tenant, query));
        let left = left.map(|it| it.from.clone());
        let (index, tenant) = (
            &self.index.ended,
            self.texts.find(&self.tables, tenant.as_str()),
        );
        let has_ended = |space: &_| {
            let mut blocks =
                (0..=query.length()).filter_map(|length| Prefix::around(query.first(), length));
            blocks.any(|block| index.of_block((tenant, *space), block, 0).next().is_some())
        };
        let spaces = index.spaces(tenant).take(LIST_ROWS_MAX).filter(has_ended);
        let spaces = spaces.map(|space| self.text_name(space));
        spaces.chain(left).take(limit).collect()
    }

    /// The last restore, if the block's pool was still closed at that time and nobody has confirmed the holder since. The
    /// state then showed the backup's holder, who may have lost the block before.
    fn restore_that_obscures(
        &self,
        tenant: &Name,
        space: &Name,
        query: Prefix,
        holder: Option<&Then<'_>>,
        at: At,
    ) -> Option<&Restore> {
        let restore = self.meta.restores.last()?;
        let tenant = self.tenant_find(tenant).ok()?;
        let mut spaces = self.spaces_since(space, query, at.revision).into_iter();
        let pool = spaces.find_map(|space| self.chain(tenant, space, query).0.pop())?;
        let was_closed = at.revision >= restore.revision
            && match self.tables.pool(pool).closure {
                Closure::Never => false,
                Closure::Closed { .. } => true,
                Closure::Reopened { revision, .. } => at.revision < revision,
            };
        let is_confirmed = holder.is_some_and(|then| {
            self.generation_then(then) > restore.backup_generation
                || matches!(then, Then::Held(id) if self.is_recovered(self.tables.allocation(*id)))
        });
        (was_closed && !is_confirmed).then_some(restore)
    }

    /// The allocations that contained a block at that time, outermost first.
    fn chain_at(&self, tenant: &Name, space: &Name, query: Prefix, at: At) -> Vec<Then<'_>> {
        let mut chain: Vec<Then<'_>> = Vec::new();
        for later in self.spaces_since(space, query, at.revision) {
            if let Ok(tenant) = self.tenant_find(tenant) {
                let (_, allocations) = self.chain(tenant, later, query);
                let held = allocations.into_iter();
                chain.extend(
                    held.filter(|id| self.was_held(*id, space, at))
                        .map(Then::Held),
                );
            }
            let blocks = (0..=query.length()).filter_map(|it| Prefix::around(query.first(), it));
            let ended =
                blocks.flat_map(|block| self.ended_after(tenant, later, block, at.revision));
            chain.extend(
                ended
                    .filter(|it| self.ended_was_held(it, space, at))
                    .map(Then::Ended),
            );
        }
        // If both have the same block, the child pool encloses the claim.
        chain.sort_by_key(|then| {
            let depth = u8::from(!self.is_child(then));
            (
                self.block_then(then).length(),
                depth,
                self.generation_then(then),
            )
        });
        chain
    }

    fn began_by(&self, generation: u64, at: At) -> bool {
        self.began(generation)
            .is_none_or(|revision| revision <= at.revision)
    }

    /// Whether an allocation existed at that time, and in that space.
    fn was_held(&self, id: AllocationId, space: &Name, at: At) -> bool {
        let allocation = self.tables.allocation(id);
        let existed = match allocation.holder {
            Holder::Reservation { .. } => allocation.revision <= at.revision,
            Holder::Claim(_) | Holder::Child { .. } => self.began_by(allocation.generation, at),
        };
        existed && self.space_then(allocation.pool, allocation.block, at.revision) == *space
    }

    /// The same for an allocation that has ended since.
    fn ended_was_held(&self, ended: &Ended, space: &Name, at: At) -> bool {
        self.began_by(ended.generation, at) && self.ended_space_then(ended, at.revision) == *space
    }

    fn is_child(&self, then: &Then<'_>) -> bool {
        match then {
            Then::Held(id) => matches!(self.tables.allocation(*id).holder, Holder::Child { .. }),
            Then::Ended(ended) => matches!(ended.holder, EndedHolder::Child { .. }),
        }
    }

    fn block_then(&self, then: &Then<'_>) -> Prefix {
        match then {
            Then::Held(id) => self.tables.allocation(*id).block,
            Then::Ended(ended) => ended.block,
        }
    }

    fn generation_then(&self, then: &Then<'_>) -> u64 {
        match then {
            Then::Held(id) => self.tables.allocation(*id).generation,
            Then::Ended(ended) => ended.generation,
        }
    }

    /// The pools around a block at that time: the pools of its allocations, plus the innermost allocation's child pool.
    /// If it was not allocated, the root pool that has existed since then.
    fn pools_then(
        &self,
        chain: &[Then<'_>],
        tenant: &Name,
        space: &Name,
        query: Prefix,
        at: At,
    ) -> Vec<(Name, Name)> {
        let mut pools: Vec<(Name, Name)> = Vec::new();
        for then in chain {
            let (pool, child) = match then {
                Then::Held(id) => {
                    let allocation = self.tables.allocation(*id);
                    let child = match allocation.holder {
                        Holder::Child { pool } => Some(self.pool_names(pool)),
                        Holder::Claim(_) | Holder::Reservation { .. } => None,
                    };
                    (self.pool_names(allocation.pool), child)
                }
                Then::Ended(ended) => {
                    let child = match &ended.holder {
                        EndedHolder::Child { name, .. } => {
                            Some((self.text_name(ended.tenant), name.clone()))
                        }
                        EndedHolder::Claim { .. } => None,
                    };
                    let pool = (
                        self.text_name(ended.pool_tenant),
                        self.text_name(ended.pool),
                    );
                    (pool, child)
                }
            };
            // Another tenant's child pool is known only through the visible allocations in it.
            let child = child.filter(|(owner, _)| owner == tenant);
            for name in [Some(pool), child].into_iter().flatten() {
                if pools.last() != Some(&name) {
                    pools.push(name);
                }
            }
        }
        if let (true, Ok(tenant)) = (pools.is_empty(), self.tenant_find(tenant)) {
            let spaces = self.spaces_since(space, query, at.revision).into_iter();
            let mut roots = spaces.filter_map(|it| self.index.root_overlapping(tenant, it, query));
            let root = roots.find(|(cidr, pool)| {
                cidr.contains(query)
                    && self.tables.pool(*pool).created_revision <= at.revision
                    && self.space_then(*pool, query, at.revision) == *space
            });
            pools.extend(root.map(|(_, pool)| self.pool_names(pool)));
        }
        pools
    }

    fn allocation_then(&self, then: &Then<'_>, at: At) -> AllocationView {
        let mut view = match then {
            Then::Held(id) => self.allocation_view(*id),
            Then::Ended(ended) => self.ended_allocation(ended),
        };
        view.phase = match (self.ended_by(then, at), self.used_by(then, at)) {
            (true, _) => Phase::Released,
            (false, true) => Phase::InUse,
            (false, false) => Phase::Allocated,
        };
        if view.phase != Phase::Released {
            (view.released_at_ms, view.reclaim_at_ms) = (None, None);
        }
        view.revision = view.revision.min(at.revision);
        view
    }

    fn ended_allocation(&self, ended: &Ended) -> AllocationView {
        let holding = self.ended_holding(ended);
        let (claim, child) = match holding.purpose {
            Purpose::Claim | Purpose::Reservation => (Some(holding.holder), None),
            Purpose::Child => (None, Some(holding.holder)),
        };
        AllocationView {
            cidr: holding.cidr,
            space: holding.space,
            tenant: holding.tenant,
            pool: holding.pool,
            purpose: holding.purpose,
            claim,
            child,
            reason: None,
            owner: holding.owner,
            phase: Phase::Released,
            generation: holding.generation,
            allocated_at_ms: holding.from_ms,
            expires_at_ms: None,
            released_at_ms: Some(ended.until_ms),
            reclaim_at_ms: None,
            revision: ended.revision,
        }
    }

    /// Whether its use was confirmed by then. Revisions order changes that have the same wall time.
    fn used_by(&self, then: &Then<'_>, at: At) -> bool {
        let lifecycle = match then {
            Then::Held(id) => self.tables.allocation(*id).lifecycle(),
            Then::Ended(ended) => ended.lifecycle(),
        };
        lifecycle.is_some_and(|lifecycle| lifecycle.used_by(at.revision))
    }

    /// Whether it had ended by then, and was in its grace period.
    fn ended_by(&self, then: &Then<'_>, at: At) -> bool {
        match then {
            Then::Held(id) => {
                let allocation = self.tables.allocation(*id);
                allocation.kept().is_some() && allocation.revision <= at.revision
            }
            Then::Ended(ended) => ended.revision <= at.revision,
        }
    }

    /// The claim that held the block then; `None` during a grace period.
    fn claim_then(&self, then: &Then<'_>, at: At) -> Option<Box<ClaimView>> {
        if self.ended_by(then, at) {
            return None;
        }
        let mut view = match then {
            Then::Held(id) => {
                let allocation = self.tables.allocation(*id);
                self.claim_view(allocation, allocation.claim()?)
            }
            Then::Ended(ended) => self.ended_view(ended)?,
        };
        view.in_use_at_ms = view.in_use_at_ms.filter(|_| self.used_by(then, at));
        view.phase = match view.in_use_at_ms {
            Some(_) => Phase::InUse,
            None => Phase::Allocated,
        };
        view.expiring_since_ms = view.expiring_since_ms.filter(|since| *since <= at.ms);
        (view.released_at_ms, view.reclaim_at_ms) = (None, None);
        view.revision = view.revision.min(at.revision);
        Some(Box::new(view))
    }

    /// Whether anything inside the block was allocated at that time.
    fn was_held_inside(
        &self,
        tenant: &Name,
        space: &Name,
        query: Prefix,
        at: At,
    ) -> Result<bool, PastError> {
        let first = self
            .tables
            .ended
            .first_after(|ended| ended.gone <= at.revision);
        let mut rows = 0_usize;
        let is = |id, name: &Name| self.tables.text(id) == name.as_str();
        let mut too_many = false;
        for number in first..self.tables.ended.end() {
            let Some(ended) = self.tables.ended.get(number) else {
                break;
            };
            rows = rows.saturating_add(1);
            if rows > LIST_ROWS_MAX {
                too_many = true;
                break;
            }
            if query.contains(ended.block)
                && (is(ended.pool_tenant, tenant) || is(ended.tenant, tenant))
                && self.ended_was_held(ended, space, at)
            {
                return Ok(true);
            }
        }
        let spaces = self.spaces_since(space, query, at.revision).into_iter();
        let mut held = spaces.map(|now| self.is_held_inside_since(tenant, (space, now), query, at));
        let held = held
            .find(|held| *held != Some(false))
            .unwrap_or(Some(false));
        match held {
            Some(true) => Ok(true),
            Some(false) if !too_many => Ok(false),
            Some(false) | None => {
                let refused = Rejection::TooMany {
                    what: "cidr".into(),
                    count: self.tables.ended.end().saturating_sub(first),
                    limit: count(LIST_ROWS_MAX),
                };
                Err(PastError::Refused(Box::new(refused)))
            }
        }
    }

    /// Whether anything inside the block has been allocated since that time, was in the space `then` and is in `space` now;
    /// `None` if there are too many records to decide.
    fn is_held_inside_since(
        &self,
        tenant: &Name,
        (then, space): (&Name, &Name),
        query: Prefix,
        at: At,
    ) -> Option<bool> {
        use core::ops::ControlFlow;
        let Ok(tenant) = self.tenant_find(tenant) else {
            return Some(false);
        };
        let elsewhere = self.foreign_inside(tenant, space, query);
        if elsewhere.into_iter().any(|id| self.was_held(id, then, at)) {
            return Some(true);
        }
        let (pools, _) = self.chain(tenant, space, query);
        let inside = self
            .index
            .roots_inside(tenant, space, query)
            .take(LIST_ROWS_MAX);
        let (mut rows, mut found) = (0_usize, false);
        let around = pools.last().map(|pool| (query, *pool));
        for (cidr, pool) in around.into_iter().chain(inside) {
            if let Some(trie) = self.pool_index(pool).trie(cidr) {
                let flow =
                    trie.allocations_from(&self.index.nodes, Some(query.first()), &mut |id| {
                        let block = self.tables.allocation(id).block;
                        rows = rows.saturating_add(1);
                        if !query.contains(block) || rows > LIST_ROWS_MAX {
                            return ControlFlow::Break(());
                        }
                        found = self.was_held(id, then, at);
                        if found {
                            return ControlFlow::Break(());
                        }
                        ControlFlow::Continue(())
                    });
                if found {
                    return Some(true);
                }
                if flow.is_break() && rows > LIST_ROWS_MAX {
                    return None;
                }
            }
        }
        Some(false)
    }
}
