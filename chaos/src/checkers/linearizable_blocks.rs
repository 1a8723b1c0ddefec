//! History checker for the linearizability of claims, lookups and rejections on each group of overlapping blocks.
//!
//! The model's state is the set of allocated blocks in the group, plus those in their grace period. Until that period
//! ends, a block may go only to the same claim name. Its earliest end is the invocation of the release (or the end of
//! the lease) plus the grace period, by the history's clock. The cluster's log clock pauses between leaders, so it can
//! only be late. Clock drift is not allowed for.
//!
//! A rejected exact claim (`address_taken`) requires a conflicting block, and an empty lookup requires that the block
//! has no holder. A block in its grace period has none. As in `linearizable_names`, unacknowledged ends of allocations
//! need not be ordered.

use std::collections::BTreeMap;

use ipam_types::prefix::Prefix;

use super::CheckInput;
use super::allocation::{NEVER_US, ObservedAllocation};
use super::keyed::{KeyOperations, check_key_linearizable};
use super::parsed_history::{
    ParsedOperation, ParsedRequest, ParsedResponse, RejectionImplication, SubOperation,
};
use super::search::SequentialModel;
use super::verdict::Findings;

const CHECKER_NAME: &str = "linearizable_blocks";

pub(super) fn check_blocks_linearizable(input: &CheckInput<'_>) -> Findings {
    let guarantee = "the operations on each block are linearizable";
    let mut notes = Findings::new(CHECKER_NAME, guarantee);
    let mut names = NameInterner::default();
    let mut groups: BTreeMap<Prefix, KeyOperations<BlockGroupModel>> = BTreeMap::new();
    let mut unjudged = 0;
    for (index, operation) in input.history.operations.iter().enumerate() {
        let mut steps: BTreeMap<Prefix, Vec<BlockModelStep>> = BTreeMap::new();
        for part in &operation.sub_operations {
            match implied_block_step(input, &mut names, operation, part) {
                BlockImplication::Step(block, step) => {
                    let group = input.overlaps.widest_block_in_group(block);
                    steps.entry(group).or_default().push(step);
                }
                BlockImplication::Inconclusive => unjudged += 1,
                BlockImplication::Nothing => {}
            }
        }
        for (group, steps) in steps {
            let tasks = groups.entry(group).or_default();
            tasks.add_answered(index, operation, |answered_us| BlockGroupOperation {
                steps,
                answered_us,
                group,
            });
        }
    }
    for (generation, window) in &input.orphans.windows {
        if let (Some(allocation), Some(window)) = (input.allocations.get(*generation), window) {
            let group = input.overlaps.widest_block_in_group(allocation.block);
            let steps = vec![allocated_block_step(&mut names, allocation)];
            let tasks = groups.entry(group).or_default();
            tasks.add_unanswered_with_window(*window, |answered_us| BlockGroupOperation {
                steps,
                answered_us,
                group,
            });
        }
    }
    notes.count_checked("blocks", groups.len());
    notes.count_unchecked(unjudged);
    for (group, tasks) in groups {
        let what = format!("the history of {group}");
        check_key_linearizable(&mut notes, input, &what, tasks);
    }
    notes
}

/// What a response implies about blocks.
enum BlockImplication {
    Step(Prefix, BlockModelStep),
    /// The rejection may be due to an allocation that no client saw.
    Inconclusive,
    Nothing,
}

fn implied_block_step<'a>(
    input: &CheckInput<'a>,
    names: &mut NameInterner<'a>,
    operation: &ParsedOperation<'a>,
    part: &SubOperation<'a>,
) -> BlockImplication {
    let (Some(answered), Some(shown), None) = (
        operation.answer_position_and_revision(),
        part.response,
        operation.local_read_min_revision(),
    ) else {
        return BlockImplication::Nothing;
    };
    let seen = |generation: u64| match input.allocations.get(generation) {
        Some(allocation) => {
            BlockImplication::Step(allocation.block, BlockModelStep::Observed { generation })
        }
        None => BlockImplication::Nothing,
    };
    match (part.request, shown) {
        (
            _,
            ParsedResponse::Holds {
                generation,
                new: true,
                ..
            },
        ) => match input.allocations.get(generation) {
            Some(allocation) => {
                BlockImplication::Step(allocation.block, allocated_block_step(names, allocation))
            }
            None => BlockImplication::Nothing,
        },
        // A lookup of an address returns the holder of the block that contains it.
        (
            _,
            ParsedResponse::Holds { generation, .. }
            | ParsedResponse::Found { generation, .. }
            | ParsedResponse::HeldBy { generation, .. },
        ) => seen(generation),
        (ParsedRequest::Lookup { block, .. }, ParsedResponse::Nothing) => {
            BlockImplication::Step(block, BlockModelStep::ObservedFree { block })
        }
        (_, ParsedResponse::Released { generation }) => match input.allocations.get(generation) {
            Some(allocation) => {
                let requested_us = operation.invoked.at_us;
                BlockImplication::Step(
                    allocation.block,
                    BlockModelStep::Released {
                        generation,
                        requested_us,
                    },
                )
            }
            None => BlockImplication::Nothing,
        },
        (ParsedRequest::Renew { ttl_us, .. }, ParsedResponse::Renewed { generation }) => {
            match input.allocations.get(generation) {
                Some(allocation) => {
                    let expires_us = operation.invoked.at_us.saturating_add(ttl_us);
                    BlockImplication::Step(
                        allocation.block,
                        BlockModelStep::Renewed {
                            generation,
                            expires_us,
                        },
                    )
                }
                None => BlockImplication::Nothing,
            }
        }
        (
            ParsedRequest::Claim {
                name,
                cidr: Some(block),
                ..
            },
            ParsedResponse::Refused { .. },
        ) if part.rejection_implication() == Some(RejectionImplication::BlockConflict) => {
            let orphans = &input.orphans;
            if orphans.may_explain_rejection(input.history, block, name, answered) {
                return BlockImplication::Inconclusive;
            }
            let name = names.intern(name);
            BlockImplication::Step(block, BlockModelStep::Conflict { block, name })
        }
        (ParsedRequest::Lookup { block, .. }, ParsedResponse::Refused { .. })
            if part.rejection_implication() == Some(RejectionImplication::NotHeld) =>
        {
            BlockImplication::Step(block, BlockModelStep::ObservedFree { block })
        }
        _ => BlockImplication::Nothing,
    }
}

fn allocated_block_step<'a>(
    names: &mut NameInterner<'a>,
    allocation: &ObservedAllocation<'a>,
) -> BlockModelStep {
    BlockModelStep::Allocated(LiveBlock {
        block: allocation.block,
        name: names.intern(allocation.name),
        generation: allocation.generation,
        expires_us: allocation.first_lease_ends_us,
        may_end_us: allocation.earliest_unconfirmed_end_us(),
        grace_us: allocation.grace_us,
    })
}

/// Numbers for names, so that states are small.
#[derive(Default)]
struct NameInterner<'a>(BTreeMap<&'a str, usize>);

impl<'a> NameInterner<'a> {
    fn intern(&mut self, name: &'a str) -> usize {
        let next = self.0.len();
        *self.0.entry(name).or_insert(next)
    }
}

/// A group of overlapping blocks.
#[derive(Debug)]
struct BlockGroupModel;

#[derive(Debug)]
struct BlockGroupOperation {
    /// More than one in a batch.
    steps: Vec<BlockModelStep>,
    /// When it was answered.
    answered_us: u64,
    /// The widest block of the group.
    group: Prefix,
}

#[derive(Debug)]
enum BlockModelStep {
    Allocated(LiveBlock),
    Observed {
        generation: u64,
    },
    /// No allocation contains this block.
    ObservedFree {
        block: Prefix,
    },
    /// Another allocation conflicts with this name's block.
    Conflict {
        block: Prefix,
        name: usize,
    },
    Released {
        generation: u64,
        requested_us: u64,
    },
    Renewed {
        generation: u64,
        expires_us: u64,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct BlockGroupState {
    /// The greatest generation issued in the group.
    generation_max: u64,
    /// The allocations, which never overlap.
    live_blocks: Vec<LiveBlock>,
    grace_blocks: Vec<BlockInGracePeriod>,
    /// Operations answered before this time cannot be ordered after this state.
    not_before_us: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct LiveBlock {
    block: Prefix,
    name: usize,
    generation: u64,
    /// The earliest expiry of its lease.
    expires_us: u64,
    /// From this time on, an operation with unknown outcome may have ended it.
    may_end_us: u64,
    grace_us: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct BlockInGracePeriod {
    block: Prefix,
    name: usize,
    until_us: u64,
}

impl LiveBlock {
    fn earliest_end_us(&self) -> u64 {
        self.expires_us.min(self.may_end_us)
    }

    fn start_grace_period(&self, us: u64) -> Option<BlockInGracePeriod> {
        (self.grace_us > 0).then(|| BlockInGracePeriod {
            block: self.block,
            name: self.name,
            until_us: us.saturating_add(self.grace_us),
        })
    }
}

impl BlockGroupState {
    /// Ends the matching allocations without an acknowledged release, if that is possible by then.
    fn end_matching_allocations(
        mut self,
        us: u64,
        touches: impl Fn(Prefix) -> bool,
    ) -> Option<Self> {
        let (over, still) = self
            .live_blocks
            .drain(..)
            .partition(|held| touches(held.block));
        self.live_blocks = still;
        let over: Vec<LiveBlock> = over;
        for held in over {
            let over_us = held.earliest_end_us();
            if over_us > us {
                return None;
            }
            self.not_before_us = self.not_before_us.max(over_us);
            self.grace_blocks.extend(held.start_grace_period(over_us));
        }
        self.grace_blocks.sort_by_key(|kept| kept.block);
        Some(self)
    }

    /// Removes the allocations that conflict with a new one, if that is possible.
    fn evict_conflicts(self, new: &LiveBlock, us: u64) -> Option<Self> {
        let mut state = self.end_matching_allocations(us, |block| block.overlaps(new.block))?;
        for kept in &state.grace_blocks {
            let goes_back = kept.name == new.name && kept.block == new.block;
            if kept.block.overlaps(new.block) && !goes_back {
                if kept.until_us > us {
                    return None;
                }
                state.not_before_us = state.not_before_us.max(kept.until_us);
            }
        }
        state
            .grace_blocks
            .retain(|kept| !kept.block.overlaps(new.block));
        Some(state)
    }

    fn step(mut self, step: &BlockModelStep, us: u64) -> Option<Self> {
        match step {
            BlockModelStep::Allocated(new) => {
                if new.generation <= self.generation_max {
                    return None;
                }
                let mut state = self.evict_conflicts(new, us)?;
                state.generation_max = new.generation;
                state.live_blocks.push(new.clone());
                state.live_blocks.sort_by_key(|held| held.block);
                Some(state)
            }
            BlockModelStep::Observed { generation } => {
                self.live_block_index(*generation).is_some().then_some(self)
            }
            BlockModelStep::ObservedFree { block } => {
                self.end_matching_allocations(us, |held| held.contains(*block))
            }
            BlockModelStep::Conflict { block, name } => {
                let held = self
                    .live_blocks
                    .iter()
                    .any(|held| held.block.overlaps(*block));
                let kept = self.grace_blocks.iter().any(|kept| {
                    let own = kept.name == *name && kept.block == *block;
                    kept.block.overlaps(*block) && !own
                });
                (held || kept).then_some(self)
            }
            BlockModelStep::Released {
                generation,
                requested_us,
            } => {
                let Some(index) = self.live_block_index(*generation) else {
                    return (*generation <= self.generation_max).then_some(self);
                };
                let held = self.live_blocks.remove(index);
                // If its lease may have expired earlier, the expiry may be what ended it.
                self.grace_blocks
                    .extend(held.start_grace_period(held.earliest_end_us().min(*requested_us)));
                self.grace_blocks.sort_by_key(|kept| kept.block);
                Some(self)
            }
            BlockModelStep::Renewed {
                generation,
                expires_us,
            } => {
                let index = self.live_block_index(*generation)?;
                self.live_blocks[index].expires_us = *expires_us;
                Some(self)
            }
        }
    }

    fn live_block_index(&self, generation: u64) -> Option<usize> {
        let mut held = self.live_blocks.iter();
        held.position(|held| held.generation == generation)
    }
}

impl SequentialModel for BlockGroupModel {
    type State = BlockGroupState;
    type Op = BlockGroupOperation;

    fn step(state: &BlockGroupState, op: &BlockGroupOperation) -> Option<BlockGroupState> {
        if op.answered_us < state.not_before_us {
            return None;
        }
        let mut steps = op.steps.iter();
        steps.try_fold(state.clone(), |state, step| {
            state.step(step, op.answered_us)
        })
    }

    fn state_after_isolated_op(op: &BlockGroupOperation, _: u64) -> Option<BlockGroupState> {
        match &op.steps[..] {
            // It fills the group, so that nothing else is in it.
            [step @ BlockModelStep::Allocated(new)] if new.block == op.group => {
                BlockGroupState::default().step(step, NEVER_US)
            }
            _ => None,
        }
    }

    fn highest_issued_generation(op: &BlockGroupOperation) -> u64 {
        let allocates = op.steps.iter().map(|step| match step {
            BlockModelStep::Allocated(held) => held.generation,
            _ => 0,
        });
        allocates.max().unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkers::testing::{assert_checker_detects, run_checker_on_text};

    #[test]
    fn block_with_two_holders_is_not_linearizable() {
        let held = "1-2 claim a p cidr=10.0.0.4/30 => holds 10.0.0.4/30 7 new @3\n";
        for (bad, good) in [
            (
                "3-4 claim b p => holds 10.0.0.5/32 8 new @4",
                "3-4 claim b p => holds 10.0.0.8/32 8 new @4",
            ),
            (
                "3-4 claim b p cidr=10.0.0.4/30 => holds 10.0.0.4/30 8 new @4",
                "3- release a 7\n3-4 claim b p cidr=10.0.0.4/30 => holds 10.0.0.4/30 8 new @5",
            ),
            (
                "3-4 release a 7 => released 7 @4\n\
                 5-6 claim b p cidr=10.0.0.5/32 => refused address_taken @4",
                "3-5 release a 7 => released 7 @4\n\
                 4-6 claim b p cidr=10.0.0.5/32 => refused address_taken @3",
            ),
            (
                "3-4 lookup 10.0.0.5/32 => nothing @3",
                "3-4 lookup 10.0.0.0/24 => nothing @3",
            ),
            (
                "3-4 batch release a 7 ; claim b p => released 7 ; holds 10.0.0.5/32 8 new @4\n\
                 5-6 get a => found 10.0.0.4/30 7 @4",
                "3-4 batch release a 7 ; claim b p => released 7 ; holds 10.0.0.5/32 8 new @4\n\
                 5-6 get b => found 10.0.0.5/32 8 @4",
            ),
        ] {
            assert_checker_detects(
                check_blocks_linearizable,
                held,
                (bad, "cannot be linearized"),
                good,
            );
        }
    }

    #[test]
    fn released_block_goes_to_another_name_only_after_grace_period() {
        let released = "1-2 claim a kept => holds 10.1.0.1/32 7 new @3\n\
                        10-12 release a 7 => released 7 @4\n";
        for (bad, good) in [
            (
                "20-109 claim b kept => holds 10.1.0.1/32 8 new @5",
                "20-110 claim b kept => holds 10.1.0.1/32 8 new @5",
            ),
            (
                "20-21 lookup 10.1.0.1/32 => held_by a 7 @4",
                "20-21 lookup 10.1.0.1/32 => nothing @4",
            ),
            (
                "20-21 claim a kept cidr=10.1.0.1/32 => refused address_taken @4",
                "20-21 claim b kept cidr=10.1.0.1/32 => refused address_taken @4",
            ),
            // A block that went to another name cannot return to its previous holder.
            (
                "20-120 claim b kept => holds 10.1.0.1/32 8 new @5\n30-31 get b => found 10.1.0.1/32 8 @5",
                "20-21 claim a kept => holds 10.1.0.1/32 8 new @5",
            ),
        ] {
            assert_checker_detects(
                check_blocks_linearizable,
                released,
                (bad, "cannot be linearized"),
                good,
            );
        }
    }

    #[test]
    fn grace_period_starts_at_earliest_possible_end() {
        let leased = "1-2 claim a kept ttl=50 => holds 10.1.0.1/32 7 new @3\n";
        assert_checker_detects(
            check_blocks_linearizable,
            leased,
            (
                "9-150 claim b kept => holds 10.1.0.1/32 8 new @5",
                "cannot be linearized",
            ),
            "9-151 claim b kept => holds 10.1.0.1/32 8 new @5",
        );
        assert_checker_detects(
            check_blocks_linearizable,
            leased,
            (
                "20- release a 7\n30-119 claim b kept => holds 10.1.0.1/32 8 new @5",
                "cannot be linearized",
            ),
            "20- release a 7\n30-120 claim b kept => holds 10.1.0.1/32 8 new @5",
        );
    }

    #[test]
    fn rejection_explained_by_unobserved_claim_is_not_checked() {
        let refused = "5-6 claim b p cidr=10.0.0.4/30 => refused address_taken @3";
        assert_eq!(
            run_checker_on_text(refused, check_blocks_linearizable).len(),
            1
        );
        assert_eq!(
            run_checker_on_text(
                &format!("1- claim a p\n{refused}"),
                check_blocks_linearizable
            )
            .len(),
            0
        );
        let released =
            "1-2 claim a p => holds 10.0.0.5/32 7 new @2\n3-4 release a 7 => released 7 @3\n";
        assert_eq!(
            run_checker_on_text(&format!("{released}{refused}"), check_blocks_linearizable).len(),
            1
        );
    }
}
