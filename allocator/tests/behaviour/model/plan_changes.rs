//! Random changes of the plan among claims, compared with the reference model and verified after each command.
//!
//! In half of the worlds the pools have gateways and reserved addresses, which the model does not know. There it only
//! checks what the allocator accepts.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::RngExt;
use proptest::test_runner::{RngAlgorithm, TestRng};

use crate::plans::{PlanAction, PlanChange, PlanChanged, PoolPlace, plan_change};
use crate::prelude::*;

use super::plan_model::{ModelHolder, PlanModel, PlanPool, split_block};

/// The number of accepted changes after which a world ends, since its history makes each check slower.
const CHANGES_PER_SIMULATION: u64 = 25;

#[test]
fn random_plan_changes_with_live_claims_match_model() {
    run_random_plan_changes(scale_test_count(1_000).into());
}

#[test]
#[ignore = "takes minutes"]
fn random_plan_changes_with_live_claims_match_model_at_full_size() {
    run_random_plan_changes(100_000);
}

/// In the first world, the released block is a /31. In the second, it is a single address.
#[test]
fn released_blocks_over_former_subnet_ends_match_model() {
    run_world(1853);
    run_world(3589);
}

fn run_random_plan_changes(changes: u64) {
    (0..changes / CHANGES_PER_SIMULATION).for_each(run_world);
}

fn run_world(seed: u64) {
    let mut world = PlanSimulation::new(seed);
    while world.changes < CHANGES_PER_SIMULATION {
        match world.rng.random_range(0..10) {
            0..=3 => world.random_host_action(),
            _ => world.apply_random_plan_change(),
        }
    }
    State::verify_snapshot(&world.harness.state.snapshot()).unwrap();
}

struct PlanSimulation {
    seed: u64,
    rng: TestRng,
    harness: StateHarness,
    plan: PlanModel,
    has_networks: bool,
    /// The request of each host, which it changes only if it must.
    requests: BTreeMap<Name, ClaimSpec>,
    changes: u64,
}

impl PlanSimulation {
    fn new(seed: u64) -> Self {
        let bytes = [seed.to_le_bytes(); 4].concat();
        let mut world = Self {
            seed,
            rng: TestRng::from_seed(RngAlgorithm::ChaCha, &bytes),
            harness: StateHarness::new(),
            plan: PlanModel::default(),
            has_networks: seed % 2 == 1,
            requests: BTreeMap::new(),
            changes: 0,
        };
        for mut spec in [
            root_pool_spec("site", "10.0.0.0/26"),
            child_pool_spec("east", "site", "10.0.0.0/28"),
            child_pool_spec("west", "site", "10.0.0.16/28"),
            root_pool_spec("lab", "10.0.0.96/28"),
        ] {
            if world.has_networks && spec.name.as_str() != "site" {
                spec.gateway = Some(*pick(&mut world.rng, &[Gateway::First, Gateway::Last]));
                spec.usable_only = true;
            }
            world
                .harness
                .create_pool(with_lifecycle(spec, grace_lifecycle(86_400)));
        }
        world.plan = world.observed_plan();
        world
    }

    /// A host claims, repeats, releases or returns; or an operator frees its block.
    fn random_host_action(&mut self) {
        let host = name(&format!("h{}", self.rng.random_range(0..12)));
        match self.plan.holders.get(&host).cloned() {
            None => self.claim_for_new_host(host),
            Some(holder)
                if holder.is_released
                    && (self.rng.random_bool(0.3)
                        || self.is_gateway(&holder)
                        || self.covers_former_end(&holder)) =>
            {
                self.harness
                    .ok(Command::AllocationReclaim(AllocationReclaim {
                        tenant: name(TENANT),
                        space: self.plan.pools[&holder.pool].space.clone(),
                        cidr: holder.block,
                        generation: holder.generation,
                    }));
                self.plan.holders.remove(&host);
            }
            Some(holder) if holder.is_released => {
                let generation = self.harness.claim(self.requests[&host].clone()).generation;
                let is_released = false;
                self.plan.holders.insert(
                    host,
                    ModelHolder {
                        generation,
                        is_released,
                        ..holder
                    },
                );
            }
            Some(holder) => {
                self.harness
                    .assert_treated_as_retry(self.requests[&host].clone());
                self.harness.ok(renew_command(
                    host.as_str(),
                    None,
                    Some(holder.generation),
                    None,
                ));
                if self.rng.random_bool(0.4) {
                    if self.harness.release(host.as_str()).reclaim_at_ms
                        > self.harness.state.clock().wall_ms().into()
                    {
                        self.plan.holders.get_mut(&host).unwrap().is_released = true;
                    } else {
                        // A pool that was inserted without hosts has no grace period.
                        self.plan.holders.remove(&host);
                    }
                }
            }
        }
        assert_eq!(self.observed_plan(), self.plan, "seed {}", self.seed);
    }

    /// Whether the block has become the gateway of a pool around it, so that its holder cannot return to it.
    fn is_gateway(&self, holder: &ModelHolder) -> bool {
        let around = self.plan.pool_and_ancestors(Some(&holder.pool)).into_iter();
        let cidrs = around.flat_map(|pool| self.harness.pool_view(pool.as_str()).cidrs);
        cidrs
            .filter_map(|one| one.gateway)
            .any(|gateway| holder.block.contains_address(gateway))
    }

    /// Whether the block covers a former network or broadcast address. Its pool excludes that address, so the holder
    /// cannot return to the block.
    fn covers_former_end(&self, holder: &ModelHolder) -> bool {
        let exclusions = self.harness.pool_view(holder.pool.as_str()).spec.exclude;
        let mut former_ends = exclusions.iter().filter(|exclusion| {
            ["former network address", "former broadcast address"].contains(&&*exclusion.reason)
        });
        former_ends.any(|exclusion| holder.block.contains_address(exclusion.first))
    }

    fn claim_for_new_host(&mut self, host: Name) {
        let pools = self.plan.pools.iter();
        let names: Vec<&Name> = pools
            .flat_map(|(name, pool)| pool.aliases.keys().chain([name]))
            .collect();
        let asked = (*pick(&mut self.rng, &names)).clone();
        let length = *pick(&mut self.rng, &[32, 32, 32, 31]);
        let mut spec = claim_request(host.as_str(), asked.as_str(), &length.to_string());
        spec.lifecycle.ttl_seconds = Some(86_400);
        let got = match self.harness.apply_and_verify(spec.clone()).result {
            Ok(Outcome::ClaimCreated(view)) => Some(view),
            Ok(other) => panic!("{other:?}"),
            Err(_) => None,
        };
        if !self.has_networks {
            let got = got.as_ref().map(|view| (view.pool.clone(), view.block));
            assert_eq!(
                got,
                self.plan.first_fit(&asked, length),
                "seed {}",
                self.seed
            );
        }
        if let Some(view) = got {
            let holder = ModelHolder {
                pool: view.pool,
                block: view.block,
                generation: view.generation,
                is_released: false,
            };
            self.plan.holders.insert(host.clone(), holder);
            self.requests.insert(host, spec);
            assert!(self.plan.is_consistent(), "seed {}", self.seed);
        }
    }

    fn apply_random_plan_change(&mut self) {
        let asked = self.random_plan_change();
        let expected = self.plan.with_change(&asked.pool, &asked.action);
        let before = self.networks();
        let context = format!("seed {}: {asked:?}", self.seed);
        match self.harness.apply_and_verify(asked.clone()).result {
            Ok(Outcome::PlanChanged(changed)) => {
                self.plan = expected.unwrap_or_else(|| panic!("{context} was accepted"));
                assert_eq!(self.observed_plan(), self.plan, "{context}");
                self.assert_affected_holders(&asked, &changed, &before, &context);
                self.changes += u64::from(!changed.after.is_empty());
                if matches!(asked.action, PlanAction::Move { .. }) {
                    self.update_requests_after_move();
                }
            }
            Ok(other) => panic!("{other:?}"),
            Err(refused) => assert!(
                self.has_networks || expected.is_none(),
                "{context}: {refused:?}"
            ),
        }
    }

    /// A host that was taken in must name its new pool once that has left the pool which the host names.
    fn update_requests_after_move(&mut self) {
        for (host, holder) in &self.plan.holders {
            let request = self.requests.get_mut(host).unwrap();
            let around = self.plan.pool_and_ancestors(Some(&holder.pool));
            let named = self.plan.resolve_pool_name(&request.pool().unwrap().name);
            let has_it = |(addresses, pool): &(BTreeSet<Prefix>, Name)| {
                around.contains(pool) && addresses.contains(&Prefix::single(holder.block.first()))
            };
            if !named.iter().any(has_it) {
                request.from = from_pool(holder.pool.as_str());
            }
        }
    }

    /// The change lists exactly the hosts whose network changed, and moves a gateway only where it was asked to.
    fn assert_affected_holders(
        &self,
        asked: &PlanChange,
        changed: &PlanChanged,
        before: &NetworksByHost,
        context: &str,
    ) {
        let mut differing = self.networks();
        differing.retain(|host, after| before[host] != *after);
        let listed = changed
            .holders
            .iter()
            .map(|it| (it.claim.clone().unwrap(), it.after));
        assert_eq!(listed.collect::<NetworksByHost>(), differing, "{context}");
        let joins = matches!(
            asked.action,
            PlanAction::Merge(_) | PlanAction::Resize(_) | PlanAction::Split { routed: true, .. }
        );
        for holder in changed
            .holders
            .iter()
            .filter(|holder| holder.block.is_single())
        {
            assert!(joins || holder.before.1 == holder.after.1, "{context}");
            assert_ne!(holder.after.1, Some(holder.block.first()), "{context}");
        }
    }

    fn random_plan_change(&mut self) -> PlanChange {
        let names: Vec<Name> = self.plan.pools.keys().cloned().collect();
        let rng = &mut self.rng;
        let (pool, other) = (pick(rng, &names).clone(), pick(rng, &names).clone());
        let there = &self.plan.pools[&pool];
        let mut cidrs: Vec<Prefix> = there.cidrs.iter().copied().collect();
        let cidr = *pick(rng, &cidrs);
        let wider = cidr
            .parent()
            .filter(|wider| wider.length() >= 25)
            .unwrap_or(cidr);
        let finer = (cidr.length() + rng.random_range(1..=2)).min(31);
        let fresh = |number: usize| name(&format!("p{}-{number}", self.harness.index));
        let action = match rng.random_range(0..9) {
            0..=2 => {
                let anywhere = split_block(parse_cidr("10.0.0.0/25"), rng.random_range(27..=30));
                let new = match rng.random_range(0..4) {
                    0 => vec![wider],
                    1 => vec![*pick(rng, &split_block(cidr, finer))],
                    2 => vec![cidr, *pick(rng, &anywhere)],
                    _ => vec![*pick(rng, &anywhere)],
                };
                cidrs.retain(|there| *there != cidr);
                PlanAction::Resize([cidrs, new].concat())
            }
            3 if names.len() < 10 => {
                let count = cidrs
                    .iter()
                    .flat_map(|cidr| split_block(*cidr, finer))
                    .count();
                PlanAction::Split {
                    length: finer,
                    routed: rng.random_bool(0.5),
                    names: (0..count.min(8)).map(fresh).collect(),
                }
            }
            3..=5 => {
                let parent = pick(rng, &[there.parent.clone(), Some(pool.clone())]).clone();
                let pools = self.plan.pools.iter();
                let others: Vec<Name> = pools
                    .filter(|(name, it)| **name != pool && it.parent == parent)
                    .map(|(name, _)| name.clone())
                    .take(rng.random_range(1..3))
                    .collect();
                PlanAction::Merge(if others.is_empty() {
                    vec![other]
                } else {
                    others
                })
            }
            6 => {
                let tops = [None, Some(name("default")), Some(name("red"))].map(PoolPlace::Top);
                let places = [
                    &tops[..],
                    &[PoolPlace::Below(other.clone()), PoolPlace::Below(other)],
                ]
                .concat();
                PlanAction::Move {
                    to: pick(rng, &places).clone(),
                    resize_parents: rng.random_bool(0.8),
                }
            }
            7 if rng.random_bool(0.5) => {
                let cidrs = vec![*pick(rng, &split_block(cidr, finer))];
                let at = PoolPlace::Below(pool);
                return plan_change(fresh(0).as_str(), PlanAction::Insert { at, cidrs });
            }
            7 => {
                let at = there
                    .parent
                    .clone()
                    .map_or(PoolPlace::Top(Some(there.space.clone())), PoolPlace::Below);
                let cidrs = vec![wider];
                return plan_change(fresh(0).as_str(), PlanAction::Insert { at, cidrs });
            }
            _ => PlanAction::Rename(fresh(0)),
        };
        plan_change(pool.as_str(), action)
    }

    fn networks(&self) -> NetworksByHost {
        let claims =
            self.harness
                .state
                .lists()
                .claims(&name(TENANT), &ClaimFilter::default(), None, 100);
        let claims = claims.unwrap().items.into_iter();
        claims
            .map(|view| (view.spec.name, (view.subnet, view.gateway)))
            .collect()
    }

    /// The allocator's state in the terms of the model.
    fn observed_plan(&self) -> PlanModel {
        let pools =
            self.harness
                .state
                .lists()
                .pools(&name(TENANT), &PoolFilter::default(), None, 1_000);
        let pools = pools.unwrap().items.into_iter().map(|view| {
            let aliases = view.spec.aliases.iter().map(|alias| {
                let addresses = alias.cidrs.iter().flat_map(|cidr| split_block(*cidr, 32));
                (alias.name.clone(), addresses.collect())
            });
            let pool = PlanPool {
                aliases: aliases.collect(),
                parent: match view.spec.source {
                    PoolSource::Root { .. } => None,
                    PoolSource::Child { parent, .. } => Some(parent.name),
                },
                space: view.space,
                cidrs: view.cidrs.iter().map(|one| one.cidr).collect(),
            };
            (view.spec.name, pool)
        });
        let held = self
            .harness
            .allocations(TENANT, &AllocationFilter::default());
        let holders = held.into_iter().filter_map(|view| {
            let holder = ModelHolder {
                pool: view.pool,
                block: view.cidr,
                generation: view.generation,
                is_released: view.phase == Phase::Released,
            };
            Some((view.claim?.1, holder))
        });
        PlanModel {
            pools: pools.collect(),
            holders: holders.collect(),
        }
    }
}

/// The subnet and gateway of each host.
type NetworksByHost = BTreeMap<Name, (Prefix, Option<Address>)>;

fn pick<'a, T>(rng: &mut TestRng, items: &'a [T]) -> &'a T {
    &items[rng.random_range(0..items.len())]
}
