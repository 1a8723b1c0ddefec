//! A small, sequential model of the allocator, used to generate correct histories for the checkers' tests.

use std::collections::{BTreeMap, BTreeSet};

use chaos::history::{AllocationChange, ClaimedBlock, ClientOp, PoolConfig, Reply};

/// The current and past allocations.
#[derive(Debug, Default)]
pub(crate) struct AllocatorModel {
    pub(crate) revision: u64,
    generation: u64,
    allocations: BTreeMap<String, Allocation>,
    /// Blocks in their grace period, with the previous holder and the deadline.
    in_grace: BTreeMap<String, (String, u64)>,
    ended_generations: BTreeSet<u64>,
    /// The allocations of each name, with the revision at which each began.
    history: BTreeMap<String, Vec<(u64, Option<ClaimedBlock>)>>,
    /// Every change with its revision and ordinal.
    pub(crate) changes: Vec<(u64, u64, AllocationChange)>,
}

#[derive(Debug, Clone)]
pub(crate) struct Allocation {
    pub(crate) claimed: ClaimedBlock,
    pub(crate) pool: usize,
    pub(crate) lease_ends_us: Option<u64>,
}

/// The pools. They allocate single addresses unless a claim names a block.
pub(crate) fn model_pool_configs() -> Vec<PoolConfig> {
    let pool = |name: &str, cidr: &str, grace_ms| PoolConfig {
        name: name.to_owned(),
        cidrs: vec![cidr.to_owned()],
        prefix_length: 32,
        grace_ms,
    };
    vec![
        pool("full", "10.0.0.0/29", 0),
        pool("kept", "10.1.0.0/28", 2_000),
        pool("wide", "10.2.0.0/16", 0),
    ]
}

impl AllocatorModel {
    /// Applies an operation at `now_us`, and returns the response with the new revision.
    pub(crate) fn apply(&mut self, op: &ClientOp, now_us: u64) -> Reply {
        let mut changes = Vec::new();
        let answer = match op {
            ClientOp::Batch { operations } => self.apply_batch(operations, now_us, &mut changes),
            one => self.apply_single_op(one, now_us, &mut changes),
        };
        self.commit(changes);
        let answer = answer.unwrap_or_else(|code| Reply::Refused {
            code: code.to_owned(),
            revision: 0,
        });
        with_revision(answer, self.revision)
    }

    /// Expires at most one lease or grace period that is due.
    pub(crate) fn expire_one_due(&mut self, now_us: u64) {
        let over = self.allocations.iter().find(|(_, allocation)| {
            let ends = allocation.lease_ends_us;
            ends.is_some_and(|ends| ends <= now_us)
        });
        if let Some(name) = over.map(|(name, _)| name.clone()) {
            let mut changes = Vec::new();
            self.end_allocation(&name, "expired", now_us, &mut changes);
            self.commit(changes);
            return;
        }
        let done = self
            .in_grace
            .iter()
            .find(|(_, (_, until))| *until <= now_us);
        if let Some(block) = done.map(|(block, _)| block.clone()) {
            self.in_grace.remove(&block);
            let change = AllocationChange {
                kind: "reclaimed".to_owned(),
                block,
                name: None,
                generation: None,
            };
            self.commit(vec![change]);
        }
    }

    /// The allocation of a name at a revision.
    pub(crate) fn allocation_at_revision(
        &self,
        name: &str,
        revision: u64,
    ) -> Option<&ClaimedBlock> {
        let history = self.history.get(name)?;
        let behind = history.partition_point(|(since, _)| *since <= revision);
        history.get(behind.checked_sub(1)?)?.1.as_ref()
    }

    /// The allocation that contained a block at a revision.
    pub(crate) fn holder_at_revision(&self, block: &str, revision: u64) -> Option<&ClaimedBlock> {
        let names = self.history.keys();
        let mut held = names.filter_map(|name| self.allocation_at_revision(name, revision));
        held.find(|held| block_contains(&held.block, block))
    }

    pub(crate) fn allocations(&self) -> impl Iterator<Item = &Allocation> {
        self.allocations.values()
    }

    /// Applies the operations atomically.
    fn apply_batch(
        &mut self,
        operations: &[ClientOp],
        now_us: u64,
        changes: &mut Vec<AllocationChange>,
    ) -> Result<Reply, &'static str> {
        let before = (
            self.generation,
            self.allocations.clone(),
            self.in_grace.clone(),
            self.ended_generations.clone(),
        );
        let replies: Result<Vec<Reply>, &'static str> = operations
            .iter()
            .map(|one| self.apply_single_op(one, now_us, changes))
            .collect();
        if replies.is_err() {
            (
                self.generation,
                self.allocations,
                self.in_grace,
                self.ended_generations,
            ) = before;
            changes.clear();
        }
        Ok(Reply::Batch {
            replies: replies?,
            revision: 0,
        })
    }

    fn apply_single_op(
        &mut self,
        op: &ClientOp,
        now_us: u64,
        changes: &mut Vec<AllocationChange>,
    ) -> Result<Reply, &'static str> {
        match op {
            ClientOp::Claim {
                name,
                pool,
                cidr,
                ttl_ms,
            } => self.claim(name, pool, cidr.as_deref(), (*ttl_ms, now_us), changes),
            ClientOp::Release { name, generation } => {
                let held = self
                    .allocations
                    .get(name)
                    .map(|allocation| allocation.claimed.generation);
                if held == Some(*generation) {
                    self.end_allocation(name, "released", now_us, changes);
                } else if !self.ended_generations.contains(generation) {
                    return Err(if held.is_some() {
                        "generation_stale"
                    } else {
                        "claim_not_found"
                    });
                }
                Ok(Reply::Released {
                    generation: *generation,
                    revision: 0,
                })
            }
            ClientOp::Renew {
                name,
                generation,
                ttl_ms,
            } => {
                let allocation = self.allocations.get_mut(name).ok_or("claim_not_found")?;
                if allocation.claimed.generation != *generation {
                    return Err("generation_stale");
                }
                allocation.lease_ends_us = Some(now_us + ttl_ms * 1_000);
                changes.push(allocation_change("renewed", &allocation.claimed));
                Ok(Reply::Renewed {
                    generation: *generation,
                    revision: 0,
                })
            }
            ClientOp::Get { name, .. } => Ok(reply_for_get_op(
                self.allocations
                    .get(name)
                    .map(|allocation| &allocation.claimed),
            )),
            ClientOp::Lookup { block, .. } => {
                let mut held = self.allocations.values();
                let holder =
                    held.find(|allocation| block_contains(&allocation.claimed.block, block));
                Ok(reply_for_lookup_op(
                    holder.map(|allocation| &allocation.claimed),
                ))
            }
            ClientOp::Batch { .. } => Err("invalid_field"),
        }
    }

    fn claim(
        &mut self,
        name: &str,
        pool: &str,
        cidr: Option<&str>,
        (ttl_ms, now_us): (Option<u64>, u64),
        changes: &mut Vec<AllocationChange>,
    ) -> Result<Reply, &'static str> {
        let (mut kind, mut is_new) = ("allocated", false);
        if !self.allocations.contains_key(name) {
            let slot = model_pool_configs()
                .iter()
                .position(|fact| fact.name == pool);
            let slot = slot.ok_or("pool_not_found")?;
            let own = self.in_grace.iter().find(|(block, (who, _))| {
                who == name && cidr.is_none_or(|cidr| cidr == block.as_str())
            });
            let block = match (own.map(|(block, _)| block.clone()), cidr) {
                (Some(block), _) => {
                    kind = "returned";
                    self.in_grace.remove(&block);
                    block
                }
                (None, Some(cidr)) if self.is_taken(cidr) => return Err("address_taken"),
                (None, Some(cidr)) => cidr.to_owned(),
                (None, None) => {
                    let mut free = pool_addresses(slot).into_iter();
                    free.find(|block| !self.is_taken(block))
                        .ok_or("pool_exhausted")?
                }
            };
            self.generation += 1;
            is_new = true;
            let claimed = ClaimedBlock {
                name: name.to_owned(),
                block,
                generation: self.generation,
            };
            changes.push(allocation_change(kind, &claimed));
            let lease_ends_us = ttl_ms.map(|ttl| now_us + ttl * 1_000);
            let new = Allocation {
                claimed,
                pool: slot,
                lease_ends_us,
            };
            self.allocations.insert(name.to_owned(), new);
        }
        let claimed = &self.allocations[name].claimed;
        Ok(Reply::Holds {
            block: claimed.block.clone(),
            generation: claimed.generation,
            new: is_new,
            revision: 0,
        })
    }

    fn end_allocation(
        &mut self,
        name: &str,
        kind: &str,
        now_us: u64,
        changes: &mut Vec<AllocationChange>,
    ) {
        if let Some(allocation) = self.allocations.remove(name) {
            let grace_us = model_pool_configs()[allocation.pool].grace_ms * 1_000;
            if grace_us > 0 {
                let in_grace = (name.to_owned(), now_us + grace_us);
                self.in_grace
                    .insert(allocation.claimed.block.clone(), in_grace);
            }
            self.ended_generations.insert(allocation.claimed.generation);
            changes.push(allocation_change(kind, &allocation.claimed));
        }
    }

    fn is_taken(&self, block: &str) -> bool {
        let held = self
            .allocations
            .values()
            .map(|allocation| allocation.claimed.block.as_str());
        let mut all = held.chain(self.in_grace.keys().map(String::as_str));
        all.any(|other| blocks_overlap(other, block))
    }

    fn commit(&mut self, changes: Vec<AllocationChange>) {
        if changes.is_empty() {
            return;
        }
        self.revision += 1;
        for (ordinal, change) in (0..).zip(changes) {
            if let Some(name) = &change.name {
                let held = self
                    .allocations
                    .get(name)
                    .map(|allocation| allocation.claimed.clone());
                let history = self.history.entry(name.clone()).or_default();
                history.push((self.revision, held));
            }
            self.changes.push((self.revision, ordinal, change));
        }
    }
}

/// The response to a read, without its revision.
pub(crate) fn reply_for_get_op(held: Option<&ClaimedBlock>) -> Reply {
    match held {
        Some(held) => Reply::Found {
            block: held.block.clone(),
            generation: held.generation,
            revision: 0,
        },
        None => Reply::Nothing { revision: 0 },
    }
}

/// The response to a lookup, without its revision.
pub(crate) fn reply_for_lookup_op(held: Option<&ClaimedBlock>) -> Reply {
    match held {
        Some(held) => Reply::HeldBy {
            name: held.name.clone(),
            generation: held.generation,
            revision: 0,
        },
        None => Reply::Nothing { revision: 0 },
    }
}

/// Sets the revision of a response.
pub(crate) fn with_revision(mut reply: Reply, now: u64) -> Reply {
    match &mut reply {
        Reply::Holds { revision, .. }
        | Reply::Released { revision, .. }
        | Reply::Renewed { revision, .. }
        | Reply::Batch { revision, .. }
        | Reply::Found { revision, .. }
        | Reply::HeldBy { revision, .. }
        | Reply::Nothing { revision }
        | Reply::Refused { revision, .. } => *revision = now,
    }
    reply
}

fn allocation_change(kind: &str, held: &ClaimedBlock) -> AllocationChange {
    AllocationChange {
        kind: kind.to_owned(),
        block: held.block.clone(),
        name: Some(held.name.clone()),
        generation: Some(held.generation),
    }
}

fn pool_addresses(pool: usize) -> Vec<String> {
    let count = [8, 16, 4_096][pool];
    let address = |number: usize| format!("10.{pool}.{}.{}/32", number / 256, number % 256);
    (0..count).map(address).collect()
}

fn blocks_overlap(one: &str, other: &str) -> bool {
    block_contains(one, other) || block_contains(other, one)
}

/// Blocks here are all IPv4.
fn block_contains(around: &str, block: &str) -> bool {
    let span = |block: &str| {
        let (address, length) = block.split_once('/').expect("a CIDR");
        let bytes = address.split('.').map(str::parse::<u64>);
        let number = bytes.fold(0, |sum, byte| sum * 256 + byte.expect("a byte"));
        let size = 1_u64 << (32 - length.parse::<u32>().expect("a length"));
        (number, number + size)
    };
    let ((from, to), (first, last)) = (span(around), span(block));
    from <= first && last <= to
}
