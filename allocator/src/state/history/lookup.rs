//! Point-in-time lookup: finds who held an address or block at a past time or revision, even if the pool is deleted.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::record::{AllocationId, Closure, EndedAllocation, EndedHolder, Holder};
use crate::state::State;
use crate::state::find::LIST_ROWS_EXAMINED_MAX;
use crate::types::{
    AllocationView, ClaimView, LookupView, Moment, Name, PastError, PastView, Phase, Prefix,
    Purpose, Rejection, Restore, len_to_u64,
};

/// An allocation that contained the block at the requested time.
enum PastAllocation<'a> {
    Live(AllocationId),
    Ended(&'a EndedAllocation),
}

/// A point in the history, as a revision and a wall time.
#[derive(Clone, Copy)]
struct HistoryPoint {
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
        let (revision, ms) = self.resolve_history_point(moment)?;
        let at = HistoryPoint { revision, ms };
        let chain = self.containment_chain_at(tenant, space, query, at);
        let innermost = chain.last().filter(|then| {
            !self.is_child_pool_allocation(then) || self.past_allocation_block(then) == query
        });
        if let Moment::Time(_) = moment
            && let Some(restore) =
                self.restore_making_holder_unknown(tenant, space, query, innermost, at)
        {
            return Err(PastError::Compacted(self.lost_history_error(restore)));
        }
        let held_in_part = innermost.is_none()
            && !query.is_single()
            && self.had_allocation_inside_at(tenant, space, query, at)?;
        let allocation = innermost.map(|then| AllocationView {
            space: space.clone(),
            ..self.past_allocation_view(then, at)
        });
        let generation = allocation.as_ref().map(|allocation| allocation.generation);
        let lookup = LookupView {
            query,
            pools: self.enclosing_pools_at(&chain, tenant, space, query, at),
            by: generation.and_then(|generation| self.allocation_start_requester(generation)),
            allocation,
            held_in_part,
            claim: innermost.and_then(|then| self.past_claim_view(then, at)),
        };
        Ok(PastView { revision, lookup })
    }

    /// The spaces that a block of the tenant has moved from, or in which an allocation around it has ended: at most `limit`
    /// of them, among the first 2,000.
    pub fn former_spaces(&self, tenant: &Name, query: Prefix, limit: usize) -> Vec<Name> {
        let moves = self.space_moves_in_revisions(0..u64::MAX).rev();
        let left = moves.filter(|it| it.covers(tenant, query));
        let left = left.map(|it| it.from.clone());
        let (index, tenant) = (
            &self.index.ended,
            self.interner.find(&self.tables, tenant.as_str()),
        );
        let has_ended = |space: &_| {
            let mut blocks =
                (0..=query.length()).filter_map(|length| Prefix::around(query.first(), length));
            blocks.any(|block| {
                index
                    .sequence_numbers_of_block((tenant, *space), block, 0)
                    .next()
                    .is_some()
            })
        };
        let spaces = index
            .spaces_of_tenant(tenant)
            .take(LIST_ROWS_EXAMINED_MAX)
            .filter(has_ended);
        let spaces = spaces.map(|space| self.interned_name(space));
        spaces.chain(left).take(limit).collect()
    }

    /// The last restore, if the block's pool was still closed at that time and nobody has confirmed the holder since. The
    /// state then showed the backup's holder, who may have lost the block before.
    fn restore_making_holder_unknown(
        &self,
        tenant: &Name,
        space: &Name,
        query: Prefix,
        holder: Option<&PastAllocation<'_>>,
        at: HistoryPoint,
    ) -> Option<&Restore> {
        let restore = self.meta.restores.last()?;
        let tenant = self.tenant_find_or_reject(tenant).ok()?;
        let mut spaces = self
            .spaces_block_moved_through(space, query, at.revision)
            .into_iter();
        let pool = spaces.find_map(|space| self.containment_chain(tenant, space, query).0.pop())?;
        let was_closed = at.revision >= restore.revision
            && match self.tables.pool(pool).closure {
                Closure::Never => false,
                Closure::Closed { .. } => true,
                Closure::Reopened { revision, .. } => at.revision < revision,
            };
        let is_confirmed = holder.is_some_and(|then| {
            self.past_allocation_generation(then) > restore.backup_generation
                || matches!(then, PastAllocation::Live(id) if self.is_confirmed_since_restore(self.tables.allocation(*id)))
        });
        (was_closed && !is_confirmed).then_some(restore)
    }

    /// The allocations that contained a block at that time, outermost first.
    fn containment_chain_at(
        &self,
        tenant: &Name,
        space: &Name,
        query: Prefix,
        at: HistoryPoint,
    ) -> Vec<PastAllocation<'_>> {
        let mut chain: Vec<PastAllocation<'_>> = Vec::new();
        for later in self.spaces_block_moved_through(space, query, at.revision) {
            if let Ok(tenant) = self.tenant_find_or_reject(tenant) {
                let (_, allocations) = self.containment_chain(tenant, later, query);
                let held = allocations.into_iter();
                chain.extend(
                    held.filter(|id| self.live_allocation_existed_at(*id, space, at))
                        .map(PastAllocation::Live),
                );
            }
            let blocks = (0..=query.length()).filter_map(|it| Prefix::around(query.first(), it));
            let ended = blocks
                .flat_map(|block| self.allocations_ended_after(tenant, later, block, at.revision));
            chain.extend(
                ended
                    .filter(|it| self.ended_allocation_existed_at(it, space, at))
                    .map(PastAllocation::Ended),
            );
        }
        // If both have the same block, the child pool encloses the claim.
        chain.sort_by_key(|then| {
            let depth = u8::from(!self.is_child_pool_allocation(then));
            (
                self.past_allocation_block(then).length(),
                depth,
                self.past_allocation_generation(then),
            )
        });
        chain
    }

    fn had_allocation_started(&self, generation: u64, at: HistoryPoint) -> bool {
        self.allocation_start_revision(generation)
            .is_none_or(|revision| revision <= at.revision)
    }

    /// Whether an allocation existed at that time, and in that space.
    fn live_allocation_existed_at(&self, id: AllocationId, space: &Name, at: HistoryPoint) -> bool {
        let allocation = self.tables.allocation(id);
        let existed = match allocation.holder {
            Holder::Reservation { .. } => allocation.revision <= at.revision,
            Holder::Claim(_) | Holder::Child { .. } => {
                self.had_allocation_started(allocation.generation, at)
            }
        };
        existed
            && self.block_space_at_revision(allocation.pool, allocation.block, at.revision)
                == *space
    }

    /// The same for an allocation that has ended since.
    fn ended_allocation_existed_at(
        &self,
        ended: &EndedAllocation,
        space: &Name,
        at: HistoryPoint,
    ) -> bool {
        self.had_allocation_started(ended.generation, at)
            && self.ended_allocation_space_at(ended, at.revision) == *space
    }

    fn is_child_pool_allocation(&self, then: &PastAllocation<'_>) -> bool {
        match then {
            PastAllocation::Live(id) => {
                matches!(self.tables.allocation(*id).holder, Holder::Child { .. })
            }
            PastAllocation::Ended(ended) => matches!(ended.holder, EndedHolder::Child { .. }),
        }
    }

    fn past_allocation_block(&self, then: &PastAllocation<'_>) -> Prefix {
        match then {
            PastAllocation::Live(id) => self.tables.allocation(*id).block,
            PastAllocation::Ended(ended) => ended.block,
        }
    }

    fn past_allocation_generation(&self, then: &PastAllocation<'_>) -> u64 {
        match then {
            PastAllocation::Live(id) => self.tables.allocation(*id).generation,
            PastAllocation::Ended(ended) => ended.generation,
        }
    }

    /// The pools around a block at that time: the pools of its allocations, plus the innermost allocation's child pool.
    /// If it was not allocated, the root pool that has existed since then.
    fn enclosing_pools_at(
        &self,
        chain: &[PastAllocation<'_>],
        tenant: &Name,
        space: &Name,
        query: Prefix,
        at: HistoryPoint,
    ) -> Vec<(Name, Name)> {
        let mut pools: Vec<(Name, Name)> = Vec::new();
        for then in chain {
            let (pool, child) = match then {
                PastAllocation::Live(id) => {
                    let allocation = self.tables.allocation(*id);
                    let child = match allocation.holder {
                        Holder::Child { pool } => Some(self.tenant_and_pool_name(pool)),
                        Holder::Claim(_) | Holder::Reservation { .. } => None,
                    };
                    (self.tenant_and_pool_name(allocation.pool), child)
                }
                PastAllocation::Ended(ended) => {
                    let child = match &ended.holder {
                        EndedHolder::Child { name, .. } => {
                            Some((self.interned_name(ended.tenant), name.clone()))
                        }
                        EndedHolder::Claim { .. } => None,
                    };
                    let pool = (
                        self.interned_name(ended.pool_tenant),
                        self.interned_name(ended.pool),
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
        if let (true, Ok(tenant)) = (pools.is_empty(), self.tenant_find_or_reject(tenant)) {
            let spaces = self
                .spaces_block_moved_through(space, query, at.revision)
                .into_iter();
            let mut roots = spaces.filter_map(|it| self.index.root_overlapping(tenant, it, query));
            let root = roots.find(|(cidr, pool)| {
                cidr.contains(query)
                    && self.tables.pool(*pool).created_revision <= at.revision
                    && self.block_space_at_revision(*pool, query, at.revision) == *space
            });
            pools.extend(root.map(|(_, pool)| self.tenant_and_pool_name(pool)));
        }
        pools
    }

    fn past_allocation_view(&self, then: &PastAllocation<'_>, at: HistoryPoint) -> AllocationView {
        let mut view = match then {
            PastAllocation::Live(id) => self.allocation_view(*id),
            PastAllocation::Ended(ended) => self.ended_allocation_view(ended),
        };
        view.phase = match (
            self.was_in_grace_period_at(then, at),
            self.was_confirmed_at(then, at),
        ) {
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

    fn ended_allocation_view(&self, ended: &EndedAllocation) -> AllocationView {
        let holding = self.ended_history_view(ended);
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
            reserved_as: None,
        }
    }

    /// Whether its use was confirmed by then. Revisions order changes that have the same wall time.
    fn was_confirmed_at(&self, then: &PastAllocation<'_>, at: HistoryPoint) -> bool {
        let lifecycle = match then {
            PastAllocation::Live(id) => self.tables.allocation(*id).lifecycle(),
            PastAllocation::Ended(ended) => ended.lifecycle(),
        };
        lifecycle.is_some_and(|lifecycle| lifecycle.was_confirmed_by_revision(at.revision))
    }

    /// Whether it had ended by then, and was in its grace period.
    fn was_in_grace_period_at(&self, then: &PastAllocation<'_>, at: HistoryPoint) -> bool {
        match then {
            PastAllocation::Live(id) => {
                let allocation = self.tables.allocation(*id);
                allocation.grace_period().is_some() && allocation.revision <= at.revision
            }
            PastAllocation::Ended(ended) => ended.revision <= at.revision,
        }
    }

    /// The claim that held the block then; `None` during a grace period.
    fn past_claim_view(
        &self,
        then: &PastAllocation<'_>,
        at: HistoryPoint,
    ) -> Option<Box<ClaimView>> {
        if self.was_in_grace_period_at(then, at) {
            return None;
        }
        let mut view = match then {
            PastAllocation::Live(id) => {
                let allocation = self.tables.allocation(*id);
                self.claim_view(allocation, allocation.claim()?)
            }
            PastAllocation::Ended(ended) => self.ended_allocation_claim_view(ended)?,
        };
        view.in_use_at_ms = view
            .in_use_at_ms
            .filter(|_| self.was_confirmed_at(then, at));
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
    fn had_allocation_inside_at(
        &self,
        tenant: &Name,
        space: &Name,
        query: Prefix,
        at: HistoryPoint,
    ) -> Result<bool, PastError> {
        let first = self
            .tables
            .ended
            .partition_point(|ended| ended.gone <= at.revision);
        let mut rows = 0_usize;
        let is = |id, name: &Name| self.tables.text(id) == name.as_str();
        let mut too_many = false;
        for number in first..self.tables.ended.next_sequence_number() {
            let Some(ended) = self.tables.ended.get(number) else {
                break;
            };
            rows = rows.saturating_add(1);
            if rows > LIST_ROWS_EXAMINED_MAX {
                too_many = true;
                break;
            }
            if query.contains(ended.block)
                && (is(ended.pool_tenant, tenant) || is(ended.tenant, tenant))
                && self.ended_allocation_existed_at(ended, space, at)
            {
                return Ok(true);
            }
        }
        let spaces = self
            .spaces_block_moved_through(space, query, at.revision)
            .into_iter();
        let mut held =
            spaces.map(|now| self.has_allocation_inside_since(tenant, (space, now), query, at));
        let held = held
            .find(|held| *held != Some(false))
            .unwrap_or(Some(false));
        match held {
            Some(true) => Ok(true),
            Some(false) if !too_many => Ok(false),
            Some(false) | None => {
                let refused = Rejection::TooMany {
                    what: "cidr".into(),
                    count: self
                        .tables
                        .ended
                        .next_sequence_number()
                        .saturating_sub(first),
                    limit: len_to_u64(LIST_ROWS_EXAMINED_MAX),
                };
                Err(PastError::Refused(Box::new(refused)))
            }
        }
    }

    /// Whether anything inside the block has been allocated since that time, was in the space `then` and is in `space` now;
    /// `None` if there are too many records to decide.
    fn has_allocation_inside_since(
        &self,
        tenant: &Name,
        (then, space): (&Name, &Name),
        query: Prefix,
        at: HistoryPoint,
    ) -> Option<bool> {
        use core::ops::ControlFlow;
        let Ok(tenant) = self.tenant_find_or_reject(tenant) else {
            return Some(false);
        };
        let elsewhere = self.cross_tenant_allocations_in(tenant, space, query);
        if elsewhere
            .into_iter()
            .any(|id| self.live_allocation_existed_at(id, then, at))
        {
            return Some(true);
        }
        let (pools, _) = self.containment_chain(tenant, space, query);
        let inside = self
            .index
            .roots_inside(tenant, space, query)
            .take(LIST_ROWS_EXAMINED_MAX);
        let (mut rows, mut found) = (0_usize, false);
        let around = pools.last().map(|pool| (query, *pool));
        for (cidr, pool) in around.into_iter().chain(inside) {
            if let Some(trie) = self.pool_index(pool).trie_containing(cidr) {
                let flow = trie.visit_allocations_from(
                    &self.index.nodes,
                    Some(query.first()),
                    &mut |id| {
                        let block = self.tables.allocation(id).block;
                        rows = rows.saturating_add(1);
                        if !query.contains(block) || rows > LIST_ROWS_EXAMINED_MAX {
                            return ControlFlow::Break(());
                        }
                        found = self.live_allocation_existed_at(id, then, at);
                        if found {
                            return ControlFlow::Break(());
                        }
                        ControlFlow::Continue(())
                    },
                );
                if found {
                    return Some(true);
                }
                if flow.is_break() && rows > LIST_ROWS_EXAMINED_MAX {
                    return None;
                }
            }
        }
        Some(false)
    }
}
