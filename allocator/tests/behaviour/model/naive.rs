//! The reference model of the allocator: pools and claims in plain lists, searched linearly.

use std::collections::BTreeMap;

use crate::prelude::*;

/// Ended allocations: name and generation, and the block.
pub(super) type EndedBlocks = BTreeMap<(String, u64), Prefix>;

/// Pools, claims and blocks in their grace period, as lists.
#[derive(Debug, Clone, Default)]
pub(super) struct AllocatorModel {
    /// A retry compares only the fields that it sets.
    pub(super) retry_ignores_omitted: bool,
    /// A claim gets its own block back before its owner's other blocks.
    pub(super) own_block_returns_first: bool,
    pub(super) strategy: Strategy,
    pub(super) pools: Vec<ModelPool>,
    pub(super) claims: Vec<ModelClaim>,
    /// The one released last is the last one.
    pub(super) grace_blocks: Vec<GraceBlock>,
    /// The log's clock.
    pub(super) now_ms: u64,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ModelPool {
    pub(super) name: String,
    pub(super) blocks: Vec<Prefix>,
    pub(super) parent: Option<String>,
    pub(super) default: u8,
    /// Single addresses that it excludes, allocated or not.
    pub(super) reserved_blocks: Vec<Prefix>,
    pub(super) drain: bool,
    pub(super) min: Option<u8>,
    /// The last address that was handed out.
    pub(super) cursor: Option<u128>,
    pub(super) lifecycle: PoolLifecycle,
    pub(super) mtu: Option<u32>,
    pub(super) host: Option<String>,
    pub(super) keep_empty_seconds: Option<u32>,
    pub(super) empty_since_ms: Option<u64>,
}

#[derive(Debug, Clone)]
pub(super) struct ModelClaim {
    pub(super) name: String,
    pub(super) pool: String,
    pub(super) block: Prefix,
    pub(super) request: String,
    pub(super) owner: Option<String>,
    pub(super) lifecycle: ClaimLifecycle,
    pub(super) in_use: bool,
    pub(super) returned: bool,
    pub(super) lease: Option<ModelLease>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct ModelLease {
    pub(super) ttl_seconds: u32,
    pub(super) expires_ms: u64,
    pub(super) warned: bool,
}

#[derive(Debug, Clone)]
pub(super) struct GraceBlock {
    /// The owner, or the claim's name.
    pub(super) key: Result<String, String>,
    pub(super) claim_name: String,
    pub(super) pool: String,
    pub(super) block: Prefix,
    pub(super) reclaim_ms: Option<u64>,
}

fn holder_key(name: &str, owner: Option<&String>) -> Result<String, String> {
    owner.map_or_else(|| Err(name.to_string()), |owner| Ok(owner.clone()))
}

/// Some range holds all of the block, or there are none.
fn is_block_within_ranges(block: Prefix, within: &[Range]) -> bool {
    let inside = |range: &Range| range.first <= block.first() && block.last() <= range.last;
    within.is_empty() || within.iter().any(inside)
}

impl AllocatorModel {
    pub(super) fn pool(&self, text: &str) -> Option<&ModelPool> {
        self.pools.iter().find(|pool| pool.name == text)
    }

    /// The MTU that holders of a pool's blocks get.
    pub(super) fn mtu_of(&self, text: &str) -> Option<u32> {
        let pool = self.pool(text)?;
        pool.mtu.or_else(|| self.mtu_of(pool.parent.as_ref()?))
    }

    pub(super) fn find_claim(&self, text: &str) -> Option<&ModelClaim> {
        self.claims.iter().find(|claim| claim.name == text)
    }

    /// All allocated or reserved blocks of a pool.
    fn occupied_blocks(&self, pool: &ModelPool) -> Vec<Prefix> {
        let mut held = self.holder_blocks(pool);
        held.extend(&pool.reserved_blocks);
        held
    }

    /// How many addresses of a block are allocated or reserved, counted one by one.
    pub(super) fn used_address_count(&self, pool: &ModelPool, block: Prefix) -> u128 {
        let held = self.occupied_blocks(pool);
        let (first, last) = (address_number(block.first()), address_number(block.last()));
        let used = |number: &u128| {
            let address = address_of_number(block.family(), *number).unwrap();
            held.iter().any(|there| there.contains_address(address))
        };
        (first..=last).filter(used).count() as u128
    }

    /// The holders that the pool's policy would not allow.
    pub(super) fn count_policy_violations(&self, pool: &ModelPool) -> u64 {
        let broken = |block: &&Prefix| {
            pool.min.is_some_and(|min| block.length() < min)
                || pool
                    .reserved_blocks
                    .iter()
                    .any(|there| there.overlaps(**block))
        };
        self.holder_blocks(pool).iter().filter(broken).count() as u64
    }

    /// The blocks of a pool's claims, grace periods and child pools.
    pub(super) fn holder_blocks(&self, pool: &ModelPool) -> Vec<Prefix> {
        let claims = self.claims.iter().filter(|claim| claim.pool == pool.name);
        let kept = self
            .grace_blocks
            .iter()
            .filter(|kept| kept.pool == pool.name);
        let children = self
            .pools
            .iter()
            .filter(|child| child.parent.as_ref() == Some(&pool.name));
        claims
            .map(|claim| claim.block)
            .chain(kept.map(|kept| kept.block))
            .chain(children.map(|child| child.blocks[0]))
            .collect()
    }

    /// All free blocks of the length, by address, each with the CIDR that it lies in.
    fn free_blocks(&self, pool: &ModelPool, length: u8) -> Vec<(Prefix, Prefix)> {
        let held = self.occupied_blocks(pool);
        let mut free = Vec::new();
        for cidr in pool.blocks.iter().filter(|cidr| cidr.length() <= length) {
            let mut number = address_number(cidr.first());
            while number <= address_number(cidr.last()) {
                let first = address_of_number(cidr.family(), number).unwrap();
                let candidate = Prefix::new(first, length).unwrap();
                if !held.iter().any(|there| there.overlaps(candidate)) {
                    free.push((candidate, *cidr));
                }
                number = address_number(candidate.last()) + 1;
            }
        }
        free
    }

    /// The free block that the strategy wants.
    pub(super) fn choose_free_block(
        &self,
        pool: &ModelPool,
        length: u8,
        within: &[Range],
    ) -> Option<Prefix> {
        let mut free = self.free_blocks(pool, length);
        free.retain(|(block, _)| is_block_within_ranges(*block, within));
        let held = self.occupied_blocks(pool);
        // The first of those with the least key: they are in order of address.
        let least = |key: &dyn Fn(Prefix, Prefix) -> u128| {
            free.iter()
                .min_by_key(|(block, cidr)| key(*block, *cidr))
                .map(|(block, _)| *block)
        };
        match self.strategy_of(pool) {
            Strategy::FirstFit => least(&|_, _| 0),
            Strategy::NextFit => least(&|block, _| {
                let before = pool
                    .cursor
                    .is_none_or(|cursor| address_number(block.first()) <= cursor);
                u128::from(before)
            }),
            Strategy::BestFit => least(&|block, cidr| {
                let mut hole = block;
                while let Some(wider) = hole.parent()
                    && cidr.contains(wider)
                    && !held.iter().any(|there| there.overlaps(wider))
                {
                    hole = wider;
                }
                hole.size().as_u128().unwrap()
            }),
            // All CIDRs of a pool of the world are of one size.
            Strategy::LeastUtilized => least(&|_, cidr| self.used_address_count(pool, cidr)),
        }
    }

    /// Notes what a strategy has chosen.
    pub(super) fn move_cursor(&mut self, pool: &str, block: Prefix) {
        let pool = self.pools.iter_mut().find(|there| there.name == pool);
        pool.unwrap().cursor = Some(address_number(block.last()));
    }

    /// For how many seconds a claim's block is kept; `None` until it is reclaimed.
    pub(super) fn grace_seconds_for(&self, claim: &ModelClaim) -> Option<u32> {
        let pool = self.pool(&claim.pool).unwrap().lifecycle;
        let grace = claim.lifecycle.grace_seconds.unwrap_or(pool.grace());
        let policy = claim.lifecycle.reclaim_policy.unwrap_or(pool.policy());
        (policy == ReclaimPolicy::Delete).then_some(grace)
    }

    /// Ends a claim: its block is kept or free.
    pub(super) fn end_claim(&mut self, position: usize) -> Prefix {
        let claim = self.claims.remove(position);
        let kept_for = self.grace_seconds_for(&claim);
        if kept_for != Some(0) {
            self.grace_blocks.push(GraceBlock {
                key: holder_key(&claim.name, claim.owner.as_ref()),
                claim_name: claim.name,
                pool: claim.pool,
                block: claim.block,
                reclaim_ms: kept_for.map(|grace| self.now_ms + u64::from(grace) * 1_000),
            });
        }
        claim.block
    }

    /// Applies a claim or release; whether it is accepted, and the block.
    pub(super) fn apply_operation(
        &mut self,
        operation: &Operation,
        ended: &mut EndedBlocks,
        current: &BTreeMap<String, u64>,
    ) -> Result<Prefix, &'static str> {
        match operation {
            Operation::CreateClaim(spec) => self.create_claim(spec, ended, current),
            Operation::ReleaseClaim(release) => {
                let text = release.name.to_string();
                let position = self.claims.iter().position(|claim| claim.name == text);
                match (position, release.generation) {
                    (Some(position), None) => Ok(self.end_claim(position)),
                    (Some(position), Some(given)) if current.get(&text) == Some(&given) => {
                        Ok(self.end_claim(position))
                    }
                    (_, Some(given)) if ended.contains_key(&(text.clone(), given)) => {
                        Ok(ended[&(text, given)])
                    }
                    (Some(_), Some(_)) => Err("stale"),
                    (None, _) => Err("no claim"),
                }
            }
        }
    }

    /// Whether the request's fields match the existing claim.
    fn matches_existing_claim(&self, there: &ModelClaim, spec: &ClaimSpec, from: &str) -> bool {
        let pool = self.pool(&there.pool).unwrap();
        let grace = there
            .lifecycle
            .grace_seconds
            .unwrap_or(pool.lifecycle.grace());
        let policy = there
            .lifecycle
            .reclaim_policy
            .unwrap_or(pool.lifecycle.policy());
        there.pool == from
            && there.owner == spec.owner.as_ref().map(ToString::to_string)
            && is_block_within_ranges(there.block, &spec.within)
            && spec.cidr.unwrap_or(there.block) == there.block
            && spec.prefix_length.unwrap_or(there.block.length()) == there.block.length()
            && spec.lifecycle.grace_seconds.unwrap_or(grace) == grace
            && spec.lifecycle.reclaim_policy.unwrap_or(policy) == policy
    }

    /// The grace block that a claim gets back.
    fn returning_block_position(
        &self,
        spec: &ClaimSpec,
        pool: &ModelPool,
        length: u8,
    ) -> Option<usize> {
        let owner = spec.owner.as_ref().map(ToString::to_string);
        let key = holder_key(spec.name.as_str(), owner.as_ref());
        let is_returnable = |kept: &GraceBlock| {
            let fits = match spec.cidr {
                Some(cidr) => kept.block == cidr,
                None => kept.block.length() == length,
            };
            let reserved_blocks = |there: &Prefix| there.overlaps(kept.block);
            kept.pool == pool.name
                && kept.key == key
                && fits
                && is_block_within_ranges(kept.block, &spec.within)
                && !pool.reserved_blocks.iter().any(reserved_blocks)
        };
        let own = self.grace_blocks.iter().rposition(|kept| {
            self.own_block_returns_first
                && kept.claim_name == spec.name.as_str()
                && is_returnable(kept)
        });
        own.or_else(|| self.grace_blocks.iter().rposition(is_returnable))
    }

    pub(super) fn create_claim(
        &mut self,
        spec: &ClaimSpec,
        ended: &mut EndedBlocks,
        current: &BTreeMap<String, u64>,
    ) -> Result<Prefix, &'static str> {
        let (text, from) = (spec.name.to_string(), spec.pool().unwrap().name.to_string());
        let owner = spec.owner.as_ref().map(ToString::to_string);
        let request = format!(
            "{from} {:?} {:?} {:?} {owner:?} {:?} {:?}",
            spec.prefix_length,
            spec.cidr,
            spec.within,
            spec.lifecycle.grace_seconds,
            spec.lifecycle.reclaim_policy
        );
        if let Some(there) = self.find_claim(&text) {
            let same = if self.retry_ignores_omitted {
                self.matches_existing_claim(there, spec, &from)
            } else {
                there.request == request
            };
            return if same {
                Ok(there.block)
            } else {
                Err("mismatch")
            };
        }
        let pool = self.pool(&from).ok_or("no pool")?;
        let family = pool.blocks[0].family();
        if spec.cidr.is_some_and(|cidr| cidr.family() != family) {
            return Err("family");
        }
        let meets = |range: &Range| {
            let overlaps =
                |block: &Prefix| range.first <= block.last() && block.first() <= range.last;
            pool.blocks.iter().any(overlaps)
        };
        if spec
            .within
            .iter()
            .any(|range| Family::of(range.first) != family)
        {
            return Err("family");
        }
        if !spec.within.is_empty() && !spec.within.iter().any(meets) {
            return Err("outside");
        }
        let widest = pool.blocks.iter().map(|cidr| cidr.length()).min().unwrap();
        let length = spec
            .cidr
            .map(Prefix::length)
            .or(spec.prefix_length)
            .unwrap_or(pool.default);
        if length < pool.min.unwrap_or(widest) || length > family.bits() {
            return Err("length");
        }
        let lifecycle = pool.lifecycle;
        let too_long = lifecycle.max_ttl_seconds.unwrap_or(u32::MAX);
        if spec
            .lifecycle
            .ttl_seconds
            .is_some_and(|ttl| ttl == 0 || ttl > too_long)
            || spec.lifecycle.grace_seconds.unwrap_or(0) > lifecycle.grace_max()
            || (spec.lifecycle.reclaim_policy == Some(ReclaimPolicy::Retain)
                && !lifecycle.retain_allowed())
        {
            return Err("outside");
        }
        let back = self.returning_block_position(spec, pool, length);
        if back.is_none() && pool.drain {
            return Err("draining");
        }
        let block = if let Some(position) = back {
            self.grace_blocks.remove(position).block
        } else {
            match spec.cidr {
                Some(cidr) if !pool.blocks.iter().any(|block| block.contains(cidr)) => {
                    return Err("outside");
                }
                Some(cidr)
                    if self
                        .occupied_blocks(pool)
                        .iter()
                        .any(|there| there.overlaps(cidr)) =>
                {
                    return Err("taken");
                }
                Some(cidr) => cidr,
                None => {
                    let block = self
                        .choose_block_with_sweep(&from, length, &spec.within, ended, current)
                        .ok_or("exhausted")?;
                    self.move_cursor(&from, block);
                    block
                }
            }
        };
        let ttl_seconds = spec.lifecycle.ttl_seconds.or(lifecycle.max_ttl_seconds);
        self.claims.push(ModelClaim {
            name: text,
            pool: from,
            block,
            request,
            owner,
            lifecycle: spec.lifecycle,
            in_use: false,
            returned: back.is_some(),
            lease: ttl_seconds.map(|ttl| self.new_lease(ttl)),
        });
        Ok(block)
    }

    fn new_lease(&self, ttl_seconds: u32) -> ModelLease {
        ModelLease {
            ttl_seconds,
            expires_ms: self.now_ms + u64::from(ttl_seconds) * 1_000,
            warned: false,
        }
    }

    /// The claim that matches the holder's owner and generation.
    fn find_claim_for_holder(
        &mut self,
        name: &str,
        owner: Option<&str>,
        generation: Option<u64>,
        current: &BTreeMap<String, u64>,
    ) -> Result<&mut ModelClaim, &'static str> {
        let claim = self.claims.iter_mut().find(|claim| claim.name == name);
        let claim = claim.ok_or("no claim")?;
        if claim.owner.as_deref() != owner {
            return Err("not the holder");
        }
        match generation {
            Some(given) if current.get(name) != Some(&given) => Err("stale"),
            _ => Ok(claim),
        }
    }

    pub(super) fn confirm(
        &mut self,
        confirm: &ClaimConfirm,
        current: &BTreeMap<String, u64>,
    ) -> Result<Prefix, &'static str> {
        let owner = confirm.owner.as_ref().map(Owner::as_str);
        let claim =
            self.find_claim_for_holder(confirm.name.as_str(), owner, confirm.generation, current)?;
        claim.in_use = true;
        Ok(claim.block)
    }

    pub(super) fn renew(
        &mut self,
        renew: &ClaimRenew,
        current: &BTreeMap<String, u64>,
    ) -> Result<Prefix, &'static str> {
        let owner = renew.owner.as_ref().map(Owner::as_str);
        let claim = self
            .find_claim_for_holder(renew.name.as_str(), owner, renew.generation, current)?
            .clone();
        let longest = self.pool(&claim.pool).unwrap().lifecycle.max_ttl_seconds;
        let ttl = renew
            .ttl_seconds
            .or(claim.lease.map(|lease| lease.ttl_seconds))
            .or(longest);
        let allowed = ttl.filter(|ttl| *ttl > 0 && *ttl <= longest.unwrap_or(u32::MAX));
        let lease = self.new_lease(allowed.ok_or("outside")?);
        let there = self.claims.iter_mut().find(|one| one.name == claim.name);
        there.unwrap().lease = Some(lease);
        Ok(claim.block)
    }
}
