//! History checker for linearizability per claim name: claims, releases, renewals and linearizable reads must each take
//! effect atomically, between request and response.
//!
//! The model's state for a name is either empty, or a block with its generation and earliest expiry. An allocation ends
//! by an acknowledged release, by expiry (late is allowed, early is not), or by a release with unknown outcome, at any
//! time after its invocation. The last two need not be ordered: any operation that is late enough may find the
//! allocation gone. The search therefore covers only answered operations and those inferred from them (see `orphans`).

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

const CHECKER_NAME: &str = "linearizable_names";

pub(super) fn check_names_linearizable(input: &CheckInput<'_>) -> Findings {
    let guarantee =
        "claims, releases, renewals and linearizable reads of each name are linearizable";
    let mut notes = Findings::new(CHECKER_NAME, guarantee);
    let mut names: BTreeMap<&str, KeyOperations<ClaimNameModel>> = BTreeMap::new();
    for (index, operation) in input.history.operations.iter().enumerate() {
        let mut steps: BTreeMap<&str, Vec<ClaimNameStep>> = BTreeMap::new();
        for part in &operation.sub_operations {
            if let Some((name, step)) = implied_name_step(input, operation, part) {
                steps.entry(name).or_default().push(step);
            }
        }
        for (name, steps) in steps {
            let tasks = names.entry(name).or_default();
            tasks.add_answered(index, operation, |answered_us| ClaimNameOperation {
                steps,
                answered_us,
            });
        }
    }
    for (generation, window) in &input.orphans.windows {
        let allocation = input.allocations.get(*generation);
        if let (Some(allocation), Some(window)) = (allocation, window) {
            let steps = vec![allocated_name_step(allocation)];
            let tasks = names.entry(allocation.name).or_default();
            tasks.add_unanswered_with_window(*window, |answered_us| ClaimNameOperation {
                steps,
                answered_us,
            });
        }
    }
    notes.count_checked("names", names.len());
    for (name, tasks) in names {
        let what = format!("the history of {name}");
        check_key_linearizable(&mut notes, input, &what, tasks);
    }
    notes
}

/// What a response implies about a name.
fn implied_name_step<'a>(
    input: &CheckInput<'a>,
    operation: &ParsedOperation<'a>,
    part: &SubOperation<'a>,
) -> Option<(&'a str, ClaimNameStep)> {
    let (shown_at, revision) = operation.answer_position_and_revision()?;
    if operation.local_read_min_revision().is_some() {
        return None;
    }
    let shown = part.response?;
    if let (ParsedRequest::Lookup { .. }, ParsedResponse::HeldBy { name, generation }) =
        (part.request, shown)
    {
        let block = None;
        return Some((name, ClaimNameStep::Observed { generation, block }));
    }
    let name = part.request.claim_name()?;
    let step = match shown {
        ParsedResponse::Holds {
            generation,
            new: true,
            ..
        } => allocated_name_step(input.allocations.get(generation)?),
        ParsedResponse::Holds {
            block, generation, ..
        }
        | ParsedResponse::Found { block, generation } => ClaimNameStep::Observed {
            generation,
            block: Some(block),
        },
        ParsedResponse::Released { generation } => ClaimNameStep::Released { generation },
        ParsedResponse::Renewed { generation } => {
            let ParsedRequest::Renew { ttl_us, .. } = part.request else {
                return None;
            };
            ClaimNameStep::Renewed {
                generation,
                expires_us: operation.invoked.at_us.saturating_add(ttl_us),
            }
        }
        ParsedResponse::Nothing => ClaimNameStep::ObservedAbsent,
        ParsedResponse::HeldBy { .. } => return None,
        ParsedResponse::Refused { .. } => {
            let unseen = input
                .orphans
                .name_may_have_been_allocated(name, shown_at, revision);
            match (part.rejection_implication()?, part.request) {
                // A name with an allocation always gets that allocation back.
                (RejectionImplication::NotHeld | RejectionImplication::BlockConflict, _) => {
                    ClaimNameStep::ObservedAbsent
                }
                (
                    RejectionImplication::OtherGeneration,
                    ParsedRequest::Release { generation, .. }
                    | ParsedRequest::Renew { generation, .. },
                ) if !unseen => ClaimNameStep::ObservedOtherGeneration { generation },
                (RejectionImplication::NameInUse, _) if !unseen => {
                    ClaimNameStep::ObservedOtherGeneration { generation: 0 }
                }
                _ => return None,
            }
        }
    };
    Some((name, step))
}

fn allocated_name_step(allocation: &ObservedAllocation<'_>) -> ClaimNameStep {
    ClaimNameStep::Allocated {
        generation: allocation.generation,
        block: allocation.block,
        expires_us: allocation.first_lease_ends_us,
        may_end_us: allocation.earliest_unconfirmed_end_us(),
    }
}

#[derive(Debug)]
struct ClaimNameModel;

#[derive(Debug)]
struct ClaimNameOperation {
    /// More than one in a batch.
    steps: Vec<ClaimNameStep>,
    /// When it was answered.
    answered_us: u64,
}

#[derive(Debug)]
enum ClaimNameStep {
    Allocated {
        generation: u64,
        block: Prefix,
        /// The earliest expiry of its lease.
        expires_us: u64,
        /// From this time on, an operation with unknown outcome may have ended it, regardless of its lease.
        may_end_us: u64,
    },
    Observed {
        generation: u64,
        /// `None` if the response showed only the generation.
        block: Option<Prefix>,
    },
    ObservedAbsent,
    /// The name has a different allocation.
    ObservedOtherGeneration {
        generation: u64,
    },
    Released {
        generation: u64,
    },
    Renewed {
        generation: u64,
        expires_us: u64,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
struct ClaimNameState {
    /// The greatest generation issued to the name.
    generation_max: u64,
    allocation: Option<LiveAllocation>,
    /// Operations answered before this time cannot be ordered after this state.
    not_before_us: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash)]
struct LiveAllocation {
    generation: u64,
    block: Prefix,
    expires_us: u64,
    may_end_us: u64,
}

impl LiveAllocation {
    fn earliest_end_us(&self) -> u64 {
        self.expires_us.min(self.may_end_us)
    }
}

impl ClaimNameState {
    /// The state without an allocation, if that is possible by then.
    fn without_allocation(&self, us: u64) -> Option<Self> {
        let Some(held) = &self.allocation else {
            return Some(self.clone());
        };
        (held.earliest_end_us() <= us).then(|| Self {
            allocation: None,
            not_before_us: self.not_before_us.max(held.earliest_end_us()),
            ..self.clone()
        })
    }

    fn step(&self, step: &ClaimNameStep, us: u64) -> Option<Self> {
        match step {
            ClaimNameStep::Allocated {
                generation,
                block,
                expires_us,
                may_end_us,
            } => {
                let free = self.without_allocation(us)?;
                (*generation > self.generation_max).then_some(Self {
                    generation_max: *generation,
                    allocation: Some(LiveAllocation {
                        generation: *generation,
                        block: *block,
                        expires_us: *expires_us,
                        may_end_us: *may_end_us,
                    }),
                    ..free
                })
            }
            ClaimNameStep::Observed { generation, block } => {
                let held = self.allocation.as_ref()?;
                let same =
                    held.generation == *generation && block.is_none_or(|block| block == held.block);
                same.then(|| self.clone())
            }
            ClaimNameStep::ObservedAbsent => self.without_allocation(us),
            ClaimNameStep::ObservedOtherGeneration { generation } => {
                let held = self.allocation.as_ref()?;
                (held.generation != *generation).then(|| self.clone())
            }
            ClaimNameStep::Released { generation } => match &self.allocation {
                Some(held) if held.generation == *generation => Some(Self {
                    allocation: None,
                    ..self.clone()
                }),
                _ => (*generation <= self.generation_max).then(|| self.clone()),
            },
            ClaimNameStep::Renewed {
                generation,
                expires_us,
            } => {
                let held = self.allocation.as_ref()?;
                (held.generation == *generation).then(|| Self {
                    allocation: Some(LiveAllocation {
                        expires_us: *expires_us,
                        ..held.clone()
                    }),
                    ..self.clone()
                })
            }
        }
    }
}

impl SequentialModel for ClaimNameModel {
    type State = ClaimNameState;
    type Op = ClaimNameOperation;

    fn step(state: &ClaimNameState, op: &ClaimNameOperation) -> Option<ClaimNameState> {
        if op.answered_us < state.not_before_us {
            return None;
        }
        let mut steps = op.steps.iter();
        steps.try_fold(state.clone(), |state, step| {
            state.step(step, op.answered_us)
        })
    }

    fn state_after_isolated_op(
        op: &ClaimNameOperation,
        generation_max: u64,
    ) -> Option<ClaimNameState> {
        let nothing = ClaimNameState {
            generation_max,
            ..ClaimNameState::default()
        };
        match &op.steps[..] {
            [ClaimNameStep::ObservedAbsent] => Some(nothing),
            [step @ ClaimNameStep::Allocated { generation, .. }] => {
                let before = ClaimNameState {
                    generation_max: generation.saturating_sub(1),
                    ..nothing
                };
                before.step(step, NEVER_US)
            }
            _ => None,
        }
    }

    fn highest_issued_generation(op: &ClaimNameOperation) -> u64 {
        let allocates = op.steps.iter().map(|step| match step {
            ClaimNameStep::Allocated { generation, .. } => *generation,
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
    fn claim_keeps_its_block_until_released() {
        let held = "1-2 claim a p => holds 10.0.0.1/32 7 new @3\n";
        for (bad, expected, good) in [
            // Lost.
            (
                "3-4 get a => nothing @3",
                "operation 1 (get a -> nothing at revision 3) cannot be linearized",
                "1-4 get a => nothing @3",
            ),
            // Stale.
            (
                "3-4 release a 7 => released 7 @4\n5-6 get a => found 10.0.0.1/32 7 @3",
                "operation 2 (get a",
                "3-7 release a 7 => released 7 @4\n5-6 get a => found 10.0.0.1/32 7 @3",
            ),
            // Another block.
            (
                "3-4 claim a p => holds 10.0.0.2/32 7 @3",
                "operation 1 (claim a",
                "3-4 claim a p => holds 10.0.0.1/32 7 @3",
            ),
            // Allocated twice.
            (
                "3-4 claim a p => holds 10.0.0.2/32 8 new @4",
                "operation 1 (claim a",
                "3- release a 7\n3-4 claim a p => holds 10.0.0.2/32 8 new @5",
            ),
            // Refused although it is held.
            (
                "3-4 claim a p => refused pool_exhausted @3",
                "operation 1 (claim a",
                "3-4 claim a p => refused claim_mismatch @3",
            ),
            (
                "3-4 renew a 7 ttl=9 => refused generation_stale @3",
                "operation 1 (renew a",
                "3-4 renew a 6 ttl=9 => refused generation_stale @3",
            ),
            // A release that had no effect.
            (
                "3-4 batch release a 7 ; claim b p => released 7 ; holds 10.0.0.1/32 8 new @4\n\
                 5-6 get a => found 10.0.0.1/32 7 @4",
                "operation 2 (get a",
                "3-4 batch release a 7 ; claim b p => refused pool_exhausted @4\n\
                 5-6 get a => found 10.0.0.1/32 7 @4",
            ),
            // Seen by its block.
            (
                "3-4 release a 7 => released 7 @4\n5-6 lookup 10.0.0.1/32 => held_by a 7 @3",
                "operation 2 (lookup",
                "3-4 release a 7 => released 7 @4\n5-6 lookup 10.0.0.1/32 local=3 => held_by a 7 @3",
            ),
        ] {
            assert_checker_detects(check_names_linearizable, held, (bad, expected), good);
        }
    }

    #[test]
    fn lease_may_expire_late_but_not_early() {
        let leased = "10-12 claim a p ttl=50 => holds 10.0.0.1/32 7 new @3\n";
        for (bad, good) in [
            ("55-59 get a => nothing @4", "55-60 get a => nothing @4"),
            (
                "99-99 get a => found 10.0.0.1/32 8 @3",
                "99-99 get a => found 10.0.0.1/32 7 @3",
            ),
            (
                "20-22 renew a 7 ttl=50 => renewed 7 @4\n60-69 get a => nothing @5",
                "20-22 renew a 7 ttl=50 => renewed 7 @4\n60-70 get a => nothing @5",
            ),
            // Once one read sees the expiry, all later reads must.
            (
                "55-61 get a => nothing @4\n62-63 get a => found 10.0.0.1/32 7 @3",
                "55-64 get a => nothing @4\n62-63 get a => found 10.0.0.1/32 7 @3",
            ),
            // The new allocation began after the end of the old one, so it cannot be seen before that.
            (
                "55-65 claim a p => holds 10.0.0.1/32 9 new @5\n56-57 get a => found 10.0.0.1/32 9 @5",
                "55-65 claim a p => holds 10.0.0.1/32 9 new @5\n56-60 get a => found 10.0.0.1/32 9 @5",
            ),
        ] {
            assert_checker_detects(
                check_names_linearizable,
                leased,
                (bad, "cannot be linearized"),
                good,
            );
        }
    }

    #[test]
    fn operation_with_unknown_outcome_may_apply_at_any_time_or_never() {
        let held = "1-2 claim a p => holds 10.0.0.1/32 7 new @3\n";
        let unknown = format!("{held}3-4 release a 7 => unknown\n");
        for good in [
            "5-6 get a => found 10.0.0.1/32 7 @3",
            "5-6 get a => found 10.0.0.1/32 7 @3\n7-8 get a => nothing @4",
            "5-6 get a => nothing @4\n7- claim a p\n8-9 get a => nothing @4\n10-11 get a => found 10.0.0.1/32 9 @5",
            "5-6 release a 7 => released 7 @4\n7-8 get a => nothing @4",
        ] {
            assert_eq!(
                run_checker_on_text(&format!("{unknown}{good}"), check_names_linearizable),
                [] as [&str; 0],
                "{good}"
            );
        }
        for bad in [
            "5-6 get a => nothing @4\n7-8 get a => found 10.0.0.1/32 7 @3",
            "5-6 get a => nothing @4\n7-8 get a => found 10.0.0.1/32 9 @5\n9- claim a p",
            "7- claim a p\n8-9 get a => found 10.0.0.1/32 9 @5\n10-11 get a => nothing @5",
        ] {
            let findings_for =
                run_checker_on_text(&format!("{unknown}{bad}"), check_names_linearizable);
            assert_eq!(findings_for.len(), 1, "{bad}: {findings_for:?}");
        }
    }

    #[test]
    fn unobserved_claim_explains_only_rejections_it_can_cause() {
        let stale = "9-10 renew a 3 ttl=9 => refused generation_stale @3";
        assert_eq!(
            run_checker_on_text(stale, check_names_linearizable).len(),
            1
        );
        assert_eq!(
            run_checker_on_text(&format!("5- claim a p\n{stale}"), check_names_linearizable).len(),
            0
        );
        assert_eq!(
            run_checker_on_text(&format!("{stale}\n11- claim a p"), check_names_linearizable).len(),
            1
        );
        let listed = format!("5- claim a p\n{stale}\n20 claims 1 @3");
        assert_eq!(
            run_checker_on_text(&listed, check_names_linearizable).len(),
            1,
            "the list would have shown it"
        );
    }
}
