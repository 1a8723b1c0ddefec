//! A model-based property test: applies random commands to the allocator and to a naive reference model, and compares
//! them.

mod naive;
mod node_blocks;
mod owned;
mod plan_changes;
mod plan_model;
mod timers;
mod world;

use std::assert_matches;
use std::collections::BTreeMap;

use ipam_types::command::Strategy;
use proptest::prelude::*;

use crate::prelude::*;

use naive::{AllocatorModel, EndedBlocks, ModelPool};

pub(crate) use world::{
    ModelFixture, RandomOp, arbitrary_command_sequence, arbitrary_pool_strategy,
};

/// The model's name for a rejection.
fn rejection_name(rejection: &Rejection) -> &'static str {
    match rejection {
        Rejection::ClaimMismatch { .. } => "mismatch",
        Rejection::PoolNotFound { .. } => "no pool",
        Rejection::FamilyMismatch { .. } => "family",
        Rejection::PrefixLengthOutOfBounds { .. } => "length",
        Rejection::InvalidField(_) => "outside",
        Rejection::AddressTaken { .. } => "taken",
        Rejection::PoolDraining { .. } => "draining",
        Rejection::PoolExhausted { .. } => "exhausted",
        Rejection::GenerationStale { .. } => "stale",
        Rejection::ClaimNotFound { .. } => "no claim",
        Rejection::NotTheHolder { .. } => "not the holder",
        // In an atomic batch, this depends on the earlier operations.
        Rejection::NotTogether(clash) => match clash {
            Clash::Block { .. } => "taken",
            Clash::Claim { .. } => "mismatch",
            Clash::Release { .. } => "no claim",
            Clash::Room { .. } => "exhausted",
        },
        other => panic!("{other:?}"),
    }
}

fn outcome_block(outcome: &Outcome) -> Prefix {
    match outcome {
        Outcome::ClaimCreated(view)
        | Outcome::ClaimRepeated(view)
        | Outcome::ClaimReleased(view)
        | Outcome::ClaimConfirmed(view)
        | Outcome::ClaimRenewed(view)
        | Outcome::ClaimAlreadyReleased(view) => view.block,
        other => panic!("{other:?}"),
    }
}

/// Both sides of a run.
struct ModelComparison {
    harness: StateHarness,
    model: AllocatorModel,
    fixture: ModelFixture,
    ended_blocks: EndedBlocks,
}

impl ModelComparison {
    fn new(strategy: Strategy, version: u32) -> Self {
        let fixture = ModelFixture::new(strategy);
        let mut harness = StateHarness::without_tenant(version);
        for command in fixture.setup() {
            harness.ok(command);
        }
        let reserved_blocks = (2..=4)
            .map(|last| parse_cidr(&format!("10.0.0.{last}/32")))
            .collect();
        let pools = vec![
            ModelPool {
                name: "pool0".into(),
                blocks: vec![parse_cidr("10.0.0.0/27"), parse_cidr("10.0.9.0/27")],
                parent: None,
                default: 32,
                reserved_blocks,
                drain: false,
                min: None,
                cursor: None,
                lifecycle: ModelFixture::root_pool_lifecycles()[0],
                ..ModelPool::default()
            },
            ModelPool {
                name: "pool1".into(),
                blocks: vec![parse_cidr("2001:db8::ffc0/122")],
                parent: None,
                default: 127,
                reserved_blocks: vec![],
                drain: false,
                min: None,
                cursor: None,
                lifecycle: ModelFixture::root_pool_lifecycles()[1],
                ..ModelPool::default()
            },
        ];
        Self {
            harness,
            model: AllocatorModel {
                strategy,
                retry_ignores_omitted: version >= 2,
                own_block_returns_first: version >= 6,
                pools,
                ..AllocatorModel::default()
            },
            fixture,
            ended_blocks: BTreeMap::new(),
        }
    }

    /// Records the generations in an outcome.
    fn record_generations(&mut self, outcome: &Outcome) {
        match outcome {
            Outcome::ClaimCreated(view) => {
                let text = view.spec.name.to_string();
                self.fixture
                    .claim_revisions
                    .insert(text.clone(), view.revision);
                self.fixture.generations.insert(text, view.generation);
            }
            Outcome::ClaimReleased(view) => {
                self.ended_blocks
                    .insert((view.spec.name.to_string(), view.generation), view.block);
                self.fixture
                    .released_blocks
                    .push((view.block, view.generation));
            }
            Outcome::Batch(results) => results
                .iter()
                .flatten()
                .for_each(|one| self.record_generations(one)),
            _ => {}
        }
    }

    fn step(&mut self, op: &RandomOp) {
        self.fixture.revision = self.harness.state.revision();
        let Some(mut command) = self.fixture.command(op) else {
            return;
        };
        // The model does not order two items that are due at the same time.
        if let Command::Expire { holds_max } = &mut command
            && *holds_max > 0
            && (self.model.has_equal_deadlines() || self.model.expired_empty_pools().len() > 1)
        {
            *holds_max = 1_000;
        }
        let result = self.harness.apply_and_verify(command.clone()).result;
        self.model.now_ms = self.harness.state.clock().now_ms();
        match &command {
            Command::ClockAdvance { .. } => assert!(result.is_ok(), "{result:?}"),
            Command::Expire { holds_max } => {
                let expected = self.model.expire(
                    *holds_max,
                    &mut self.ended_blocks,
                    &self.fixture.generations,
                );
                let Ok(Outcome::Expired(found)) = &result else {
                    panic!("{result:?}")
                };
                assert_eq!(
                    (found.expiring, found.expired, found.reclaimed, found.more),
                    expected
                );
            }
            Command::ClaimConfirm(confirm) => {
                let expected = self.model.confirm(confirm, &self.fixture.generations);
                assert_eq!(
                    result.as_ref().map(outcome_block).map_err(rejection_name),
                    expected
                );
            }
            Command::ClaimRenew(renew) => {
                let expected = self.model.renew(renew, &self.fixture.generations);
                assert_eq!(
                    result.as_ref().map(outcome_block).map_err(rejection_name),
                    expected
                );
            }
            Command::AllocationReclaim(reclaim) => {
                // The same block may be in a grace period again, as another allocation; the generation distinguishes
                // them.
                let view = self.harness.state.events(None, 10_000).unwrap();
                let last = view.items.last().unwrap();
                let kept = self
                    .model
                    .grace_blocks
                    .iter()
                    .position(|kept| kept.block == reclaim.cidr);
                if result.is_ok() {
                    self.model
                        .grace_blocks
                        .remove(kept.expect("only what is kept is reclaimed"));
                    assert_eq!(last.generation, Some(reclaim.generation));
                } else if kept.is_some() {
                    let stale = matches!(result, Err(Rejection::GenerationStale { .. }));
                    assert!(stale, "{result:?}");
                }
            }
            Command::PoolCascade(cascade) => self.compare_cascade(cascade, &result),
            Command::OwnerRelease(release) => self.compare_owner_release(release, &result),
            Command::ClaimCreate(spec) if spec.node_block.is_some() => {
                self.compare_node_block(spec, &result);
            }
            Command::ClaimCreate(spec) => {
                self.compare_operation(&Operation::CreateClaim(spec.clone()), &result);
            }
            Command::ClaimRelease(release) => {
                self.compare_operation(&Operation::ReleaseClaim(release.clone()), &result);
            }
            Command::Batch {
                atomic: false,
                operations,
                ..
            } => {
                let Ok(Outcome::Batch(results)) = &result else {
                    panic!("{result:?}")
                };
                for (operation, result) in operations.iter().zip(results) {
                    self.compare_operation(operation, result);
                }
            }
            Command::Batch { operations, .. } => self.compare_atomic_batch(operations, &result),
            Command::PoolCreate(spec) => self.compare_child_pool_create(spec, &result),
            Command::PoolEdit(edit) => self.compare_pool_edit(edit, &result),
            Command::PoolDelete { pool, .. } => {
                let held = self
                    .model
                    .pool(pool.as_str())
                    .map(|pool| self.model.holder_blocks(pool).len());
                assert_eq!(result.is_ok(), held == Some(0), "{result:?}");
                if result.is_ok() {
                    self.model.pools.retain(|there| there.name != pool.as_str());
                }
            }
            _ => assert!(result.is_err(), "{result:?}"),
        }
        self.model.update_empty_pool_timers();
        if let Ok(outcome) = &result {
            self.record_generations(outcome);
        }
    }

    fn compare_operation(&mut self, operation: &Operation, result: &Result<Outcome, Rejection>) {
        let expected = self.model.apply_operation(
            operation,
            &mut self.ended_blocks,
            &self.fixture.generations,
        );
        let found = result.as_ref().map(outcome_block).map_err(rejection_name);
        assert_eq!(found, expected, "{operation:?}");
        self.model.update_empty_pool_timers();
        if let Ok(Outcome::ClaimCreated(view)) = result {
            let claim = self.model.find_claim(view.spec.name.as_str()).unwrap();
            assert_eq!(view.returned, claim.returned);
            assert_eq!(view.previously_released_at_ms.is_some(), claim.returned);
        }
        if let Ok(outcome) = result {
            self.record_generations(outcome);
        }
    }

    fn compare_atomic_batch(
        &mut self,
        operations: &[Operation],
        result: &Result<Outcome, Rejection>,
    ) {
        match result {
            Ok(Outcome::Batch(results)) => {
                for (operation, result) in operations.iter().zip(results) {
                    self.compare_operation(operation, result);
                }
            }
            Err(Rejection::BatchRefused {
                failed_index,
                reasons,
            }) => {
                let failed = *failed_index as usize;
                let kept = (
                    self.model.clone(),
                    self.ended_blocks.clone(),
                    self.fixture.generations.clone(),
                );
                for operation in &operations[..failed] {
                    // A rolled-back batch reports no generations, so operations that need them are not compared.
                    let expected = self.model.apply_operation(
                        operation,
                        &mut self.ended_blocks,
                        &self.fixture.generations,
                    );
                    if let (Ok(block), Operation::ReleaseClaim(release)) = (&expected, operation) {
                        let generation = self
                            .fixture
                            .generations
                            .get(release.name.as_str())
                            .copied()
                            .unwrap_or(0);
                        self.ended_blocks
                            .insert((release.name.to_string(), generation), *block);
                    }
                    if let (Ok(_), Operation::CreateClaim(spec)) = (&expected, operation)
                        && !kept
                            .0
                            .claims
                            .iter()
                            .any(|claim| claim.name == spec.name.as_str())
                    {
                        self.fixture
                            .generations
                            .insert(spec.name.to_string(), u64::MAX);
                    }
                    assert!(expected.is_ok(), "{operation:?}: {expected:?}");
                }
                let expected = self.model.apply_operation(
                    &operations[failed],
                    &mut self.ended_blocks,
                    &self.fixture.generations,
                );
                assert_eq!(Err(rejection_name(&reasons[failed])), expected);
                (self.model, self.ended_blocks, self.fixture.generations) = kept;
            }
            other => panic!("{other:?}"),
        }
    }

    fn compare_child_pool_create(&mut self, spec: &PoolSpec, result: &Result<Outcome, Rejection>) {
        let (
            text,
            PoolSource::Child {
                parent,
                block: ChildBlock::Length(length),
            },
        ) = (spec.name.to_string(), &spec.source)
        else {
            assert!(result.is_err(), "{result:?}");
            return;
        };
        let parent_name = parent.name.to_string();
        if let Some(there) = self.model.pool(&text) {
            let same = there.parent.as_ref() == Some(&parent_name)
                && there.blocks[0].length() == *length
                && !there.drain
                && there.keep_empty_seconds.is_none()
                && there.mtu == spec.network_config.mtu;
            assert_eq!(result.is_ok(), same, "{result:?}");
            return;
        }
        let free = self.block_for_child(&parent_name, *length);
        match (free, result) {
            (Some(free), Ok(Outcome::PoolCreated(view))) => {
                assert_eq!(view.cidrs[0].cidr, free);
                let default = free.family().bits();
                self.model.move_cursor(&parent_name, free);
                self.model.pools.push(ModelPool {
                    name: text,
                    blocks: vec![free],
                    parent: Some(parent_name),
                    default,
                    reserved_blocks: vec![],
                    drain: false,
                    min: None,
                    cursor: None,
                    lifecycle: PoolLifecycle::default(),
                    ..ModelPool::default()
                });
            }
            (None, Err(_)) => {}
            (free, result) => panic!("{free:?} {result:?}"),
        }
    }

    /// The block that a new child pool gets.
    fn block_for_child(&mut self, parent_name: &str, length: u8) -> Option<Prefix> {
        let parent = self.model.pool(parent_name);
        let widest =
            parent.and_then(|parent| parent.blocks.iter().map(|block| block.length()).min());
        let family_bits = parent.map(|parent| parent.blocks[0].family().bits());
        let allowed = parent.is_some_and(|parent| !parent.drain)
            && parent.is_some_and(|parent| parent.min.is_none_or(|min| min <= length))
            && widest.is_some_and(|widest| widest <= length)
            && family_bits.is_some_and(|bits| length <= bits);
        if allowed {
            self.model.choose_block_with_sweep(
                parent_name,
                length,
                &[],
                &mut self.ended_blocks,
                &self.fixture.generations,
            )
        } else {
            None
        }
    }

    fn compare_pool_edit(&mut self, edit: &PoolEdit, result: &Result<Outcome, Rejection>) {
        let Some(position) = self
            .model
            .pools
            .iter()
            .position(|pool| pool.name == edit.pool.as_str())
        else {
            assert_matches!(result, Err(Rejection::PoolNotFound { .. }));
            return;
        };
        let mut pool = self.model.pools[position].clone();
        for change in &edit.changes {
            match change {
                PoolChange::Drain(drain) => pool.drain = *drain,
                PoolChange::Mtu(mtu) => pool.mtu = *mtu,
                PoolChange::KeepEmptySeconds(keep) => pool.keep_empty_seconds = *keep,
                PoolChange::MinPrefixLength(min) => pool.min = *min,
                PoolChange::Cidrs(cidrs) => {
                    pool.blocks = cidrs.iter().map(|one| one.cidr).collect();
                }
                PoolChange::Exclude(exclude) => {
                    let inside = |address: &Prefix| {
                        let first = address.first();
                        exclude
                            .iter()
                            .any(|run| run.first <= first && first <= run.last)
                    };
                    pool.reserved_blocks = (0..32)
                        .map(|last| parse_cidr(&format!("10.0.0.{last}/32")))
                        .filter(inside)
                        .collect();
                }
                other => panic!("{other:?}"),
            }
        }
        let kept = |held: &Prefix| pool.blocks.iter().any(|block| block.contains(*held));
        let allowed = self.model.holder_blocks(&pool).iter().all(kept);
        assert_eq!(result.is_ok(), allowed, "{result:?}");
        if allowed {
            self.model.pools[position] = pool;
        }
    }

    /// Checks that the final state matches the model.
    fn assert_final_state(&self) {
        let page = self
            .harness
            .state
            .lists()
            .claims(&name(TENANT), &ClaimFilter::default(), None, 1_000)
            .unwrap();
        let mut expected: Vec<(String, Prefix)> = self
            .model
            .claims
            .iter()
            .map(|claim| (claim.name.clone(), claim.block))
            .collect();
        expected.sort();
        let found: Vec<(String, Prefix)> = page
            .items
            .iter()
            .map(|view| (view.spec.name.to_string(), view.block))
            .collect();
        assert_eq!(found, expected);
        for view in &page.items {
            let expected = self.model.mtu_of(view.pool.as_str());
            assert_eq!(view.network_config.mtu, expected, "{}", view.spec.name);
        }
        for pool in &self.model.pools {
            let available: u128 = pool
                .blocks
                .iter()
                .map(|block| {
                    block.size().as_u128().unwrap() - self.model.used_address_count(pool, *block)
                })
                .sum();
            let of_pool = |from: &String| *from == pool.name;
            let claims = self.model.claims.iter().filter(|one| of_pool(&one.pool));
            let kept = self
                .model
                .grace_blocks
                .iter()
                .filter(|one| of_pool(&one.pool));
            let view = self.harness.pool_view(&pool.name);
            let children = self
                .model
                .pools
                .iter()
                .filter(|one| one.parent.as_ref() == Some(&pool.name));
            assert_eq!(view.children, children.count() as u64);
            let counts = view.claims;
            assert_eq!(
                (counts.allocated, counts.in_use, counts.released),
                (
                    claims.clone().count() as u64,
                    claims.filter(|claim| claim.in_use).count() as u64,
                    kept.count() as u64
                )
            );
            assert_eq!(view.capacity.available.as_u128(), Some(available));
            assert_eq!(view.out_of_policy, self.model.count_policy_violations(pool));
            assert_eq!(view.network_config.mtu, self.model.mtu_of(&pool.name));
        }
    }
}

proptest! {
    // About 106,000 commands: 39.5 a case on average.
    #![proptest_config(crate::prelude::property_test_config(2_700))]

    #[test]
    fn random_commands_match_reference_model(
        commands in arbitrary_command_sequence(80), strategy in arbitrary_pool_strategy(),
        version in prop_oneof![3 => Just(rules::NEWEST), 1 => rules::FIRST..rules::NEWEST],
    ) {
        let mut run = ModelComparison::new(strategy, version);
        for one in &commands {
            run.step(one);
        }
        run.assert_final_state();
    }
}

proptest! {
    #![proptest_config(crate::prelude::property_test_config(500))]

    #[test]
    fn random_node_block_commands_match_reference_model(commands in world::arbitrary_node_block_commands(80), strategy in arbitrary_pool_strategy()) {
        let mut run = ModelComparison::new(strategy, rules::NEWEST);
        for one in &commands {
            run.step(one);
        }
        run.assert_final_state();
    }
}

proptest! {
    #![proptest_config(crate::prelude::property_test_config(200))]

    /// With the many names of the other tests, a claim seldom returns while its owner has several released blocks.
    #[test]
    fn returning_claims_match_reference_model(
        choices in prop::collection::vec((0_u8..5, 1_u8..3), 0..30), version in rules::FIRST..=rules::NEWEST,
    ) {
        let mut run = ModelComparison::new(Strategy::FirstFit, version);
        for choice in choices {
            run.step(&match choice {
                (0, owner) => RandomOp::OwnerRelease { owner, prefix: false, revisions_ago: 0, limit: None },
                (name, owner) => RandomOp::Owned { name, owner },
            });
        }
        run.assert_final_state();
    }
}
