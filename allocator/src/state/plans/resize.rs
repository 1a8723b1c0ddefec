//! Drafts a resize, and finds the nearest size and place that work if it is not possible.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::iter;
use core::ops::ControlFlow;

use crate::free::Span;
use crate::record::{PoolBlock, PoolId};
use crate::state::State;
use crate::state::layout::is_counted;
use crate::state::validation::{blocked, invalid};
use crate::types::prefix_set::without;
use crate::types::{
    EventKind, PLAN_CLAIMS_MAX, Prefix, Rejection, address_number, address_of_number,
};

use super::draft::{Redraft, additional, cidrs_check, successor};
use super::placement::Checked;

/// Maximum number of alternative sizes that are checked in full.
const TRIED_MAX: usize = 3;
/// Maximum number of blocks after a root's CIDR that are examined for a free one.
const NEIGHBOURS_MAX: usize = 256;

impl State {
    pub(super) fn resize_plan(&self, id: PoolId, cidrs: &[Prefix]) -> Result<Checked, Rejection> {
        let check = |cidrs: &[Prefix]| self.plan_check(self.resize_draft(id, cidrs)?);
        let mut obstacle = match check(cidrs) {
            Err(Rejection::PlanBlocked(obstacle)) => obstacle,
            other => return other,
        };
        let before = self.tables.pool(id).cidrs();
        let works = |other: &Vec<Prefix>| *other != before && check(other).is_ok();
        let replacing = |cidr: Prefix, blocks: &[Prefix]| -> Vec<Prefix> {
            let others = cidrs.iter().filter(|other| **other != cidr);
            others.chain(blocks).copied().collect()
        };
        for cidr in cidrs.iter().filter(|cidr| !before.contains(cidr)).take(1) {
            let old: Vec<Prefix> = (before.iter().copied())
                .filter(|old| old.overlaps(*cidr))
                .collect();
            let sizes = self.nearest_sizes(id, *cidr, &old).into_iter();
            let mut sizes = sizes.take(TRIED_MAX).map(|size| replacing(*cidr, &[size]));
            obstacle.alternatives.extend(sizes.find(works));
            let place = self.nearest_place(id, *cidr, &old);
            let place = place.map(|place| replacing(*cidr, &[&*old, &[place][..]].concat()));
            obstacle.alternatives.extend(place.filter(works));
        }
        Err(Rejection::PlanBlocked(obstacle))
    }

    /// The block of this length around the pool's only CIDR, or the one in it that has its first holder.
    pub(super) fn block_of_length(&self, id: PoolId, length: u8) -> Result<Prefix, Rejection> {
        let pool = self.tables.pool(id);
        let [only] = &*pool.blocks else {
            let allowed = String::from("cidrs instead");
            return Err(invalid(
                "prefixLength",
                "the pool has several CIDRs",
                allowed,
            ));
        };
        let holders = self.first_holders_of(self.pool_index(id).tries.iter());
        let anchor = holders.first().map_or(only.cidr, |holder| holder.cidr);
        Prefix::around(anchor.first(), length).ok_or_else(|| {
            let allowed = format!("0 to {}", pool.family.bits());
            invalid("prefixLength", "the family has no such length", allowed)
        })
    }

    fn resize_draft(&self, id: PoolId, cidrs: &[Prefix]) -> Result<Redraft, Rejection> {
        let pool = self.tables.pool(id);
        cidrs_check(cidrs, Some(pool.family))?;
        let is_same = cidrs.len() == pool.blocks.len()
            && pool.blocks.iter().all(|block| cidrs.contains(&block.cidr));
        if is_same {
            return Ok(Redraft::new(pool.tenant));
        }
        let parent = pool.parent_id().map(|parent| self.tables.pool(parent));
        let block = |cidr: &Prefix| {
            successor(*cidr, &pool.blocks).unwrap_or_else(|| additional(*cidr, &pool.spec, parent))
        };
        let blocks: Vec<PoolBlock> = cidrs.iter().map(block).collect();
        for block in &blocks {
            self.gateway_stays_check(id, block, cidrs)?;
        }
        let draft = self.draft_with(id, blocks);
        let is_kept = |block: &PoolBlock| without(block.cidr, cidrs).is_empty();
        Ok(Redraft {
            stays_closed: pool.is_closed() && pool.blocks.iter().all(is_kept),
            ..Redraft::of(EventKind::PoolResized, pool, id, draft)
        })
    }

    /// Checks that a CIDR that shrinks keeps its gateway, unless a rule chose it and no host uses it.
    fn gateway_stays_check(
        &self,
        id: PoolId,
        block: &PoolBlock,
        cidrs: &[Prefix],
    ) -> Result<(), Rejection> {
        let pool = self.tables.pool(id);
        let Some((before, gateway)) =
            (pool.block_of(block.cidr)).and_then(|before| Some((before, before.gateway?)))
        else {
            return Ok(());
        };
        let is_given_up = before.cidr.contains_address(gateway)
            && !cidrs.iter().any(|cidr| cidr.contains_address(gateway));
        let stays = block.gateway == Some(gateway);
        let may_move = is_counted(before.rule) && !self.has_hosts(id);
        if (stays && !is_given_up) || (!stays && may_move) {
            return Ok(());
        }
        Err(blocked(format!(
            "The gateway {gateway} would lie outside {}, and a gateway never moves by itself. Give the pool {} another gateway first.",
            block.cidr, pool.spec.name
        )))
    }

    /// Sizes to try instead of a CIDR, the nearest first.
    fn nearest_sizes(&self, id: PoolId, cidr: Prefix, old: &[Prefix]) -> Vec<Prefix> {
        let Some(first) = old.first() else {
            return Vec::new();
        };
        if first.contains(cidr) {
            let around = iter::successors(self.hull(id, *first), |hull| hull.parent());
            return around.take_while(|size| size != first).collect();
        }
        let narrower = cidr.length().saturating_add(1)..first.length();
        let sizes = narrower.filter_map(|length| Prefix::around(first.first(), length));
        sizes.filter(|size| self.may_take(id, *size)).collect()
    }

    /// A free block to add to the pool, in place of a CIDR that it cannot have.
    fn nearest_place(&self, id: PoolId, cidr: Prefix, old: &[Prefix]) -> Option<Prefix> {
        if old.first().is_some_and(|old| old.contains(cidr)) {
            return None;
        }
        let pool = self.tables.pool(id);
        // To double its size, a pool needs one more block of the size that it has.
        let length = without(cidr, old).iter().map(|part| part.length()).min()?;
        let start = Prefix::around(cidr.first(), length)?;
        if let Some(parent) = pool.parent_id() {
            return self.next_free_from(parent, start, &[Span::ALL]);
        }
        let following = iter::successors(Some(start), |block| {
            let next = address_number(block.last()).checked_add(1)?;
            Prefix::around(address_of_number(pool.family, next)?, length)
        });
        following.take(NEIGHBOURS_MAX).find(|block| {
            let taken = self
                .index
                .root_overlapping(pool.tenant, &pool.space, *block);
            taken.is_none()
        })
    }

    /// Whether all of a block that the pool lacks is free in its parent or space.
    fn may_take(&self, id: PoolId, cidr: Prefix) -> bool {
        let pool = self.tables.pool(id);
        let is_free = |part: Prefix| match pool.parent_id() {
            Some(parent) => (self.pool_index(parent).trie(part))
                .is_some_and(|trie| trie.overlapping(&self.index.nodes, part).is_none()),
            None => (self.index.root_overlapping(pool.tenant, &pool.space, part)).is_none(),
        };
        without(cidr, &pool.cidrs()).into_iter().all(is_free)
    }

    /// The smallest block that contains the holders and the gateway of one of the pool's CIDRs.
    fn hull(&self, id: PoolId, cidr: Prefix) -> Option<Prefix> {
        let gateway = self.tables.pool(id).block_of(cidr)?.gateway;
        let gateway = gateway.filter(|gateway| cidr.contains_address(*gateway));
        let mut parts = Vec::new();
        let trie = self.pool_index(id).trie(cidr)?;
        let _end = trie.allocations_from(&self.index.nodes, None, &mut |id| {
            let allocation = self.tables.allocation(id);
            parts.extend((!allocation.is_own_reservation()).then_some(allocation.block));
            if parts.len() > PLAN_CLAIMS_MAX {
                return ControlFlow::Break(());
            }
            ControlFlow::Continue(())
        });
        let ends = [
            parts.first().copied(),
            parts.last().copied(),
            gateway.map(Prefix::single),
        ];
        let ends: Vec<Prefix> = ends.into_iter().flatten().collect();
        iter::successors(ends.first().copied(), |hull| hull.parent())
            .find(|hull| ends.iter().all(|end| hull.contains(*end)))
    }
}
