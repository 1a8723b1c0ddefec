//! Tests that leases and grace periods never end early, despite wrong wall clocks and leader changes.

use proptest::prelude::*;
use proptest::strategy::Strategy;

use crate::prelude::*;

/// Ten years.
const TEN_YEARS_MS: i64 = 10 * 365 * 86_400_000;

/// What happens to the cluster between two entries.
#[derive(Debug, Clone)]
enum ClockStep {
    /// Real time passes, while the leader leads.
    Wait { ms: u64 },
    /// Real time passes while nobody leads, and another node does then.
    Elect { node: u64, ms: u64 },
    /// A command that was stamped before is appended now, perhaps in another term.
    AppendDelayed,
    /// A node's wall clock is set, so that the median may jump.
    ShiftWallClock { by_ms: i64 },
    /// The state is saved to pages and reloaded, as in a snapshot or a restart.
    Restart,
}

fn arbitrary_clock_steps() -> impl Strategy<Value = Vec<ClockStep>> {
    let one = prop_oneof![
        6 => (0_u64..4_000).prop_map(|ms| ClockStep::Wait { ms }),
        2 => (1_u64..4, 0_u64..9_000).prop_map(|(node, ms)| ClockStep::Elect { node, ms }),
        2 => Just(ClockStep::AppendDelayed),
        2 => (-TEN_YEARS_MS..TEN_YEARS_MS).prop_map(|by_ms| ClockStep::ShiftWallClock { by_ms }),
        1 => Just(ClockStep::Restart),
    ];
    prop::collection::vec(one, 1..60)
}

/// A cluster's clock, with the real time that its nodes do not know.
struct SimulatedClusterClock {
    state: State,
    real_ms: u64,
    wall_ms: i64,
    index: u64,
    term: u64,
    node: u64,
    /// The real time at which the leader was elected.
    since_ms: u64,
    /// Stamped and not appended yet.
    delayed_stamp: Stamp,
}

impl SimulatedClusterClock {
    fn new() -> Self {
        Self {
            state: empty_state(rules::NEWEST),
            real_ms: 0,
            wall_ms: 1_700_000_000_000,
            index: 0,
            term: 1,
            node: 1,
            since_ms: 0,
            delayed_stamp: Stamp::default(),
        }
    }

    fn stamp(&self) -> Stamp {
        Stamp {
            clock_term: self.term,
            clock_node: self.node,
            mono_ms: self.real_ms - self.since_ms,
            wall_ms: u64::try_from(self.wall_ms).ok(),
        }
    }

    fn append(&mut self, stamp: Stamp, commands: Vec<Command>) {
        self.index += 1;
        let at = Position {
            term: self.term,
            node: self.node,
            index: self.index,
        };
        let commands = commands.into_iter().map(envelope).collect();
        self.state.apply(at, &Entry { stamp, commands });
        self.state.verify().unwrap();
    }

    fn step(&mut self, step: &ClockStep) {
        match step {
            ClockStep::Wait { ms } => {
                self.real_ms += ms;
                self.wall_ms += i64::try_from(*ms).unwrap();
                self.delayed_stamp = self.stamp();
            }
            ClockStep::Elect { node, ms } => {
                self.real_ms += ms;
                self.wall_ms += i64::try_from(*ms).unwrap();
                (self.term, self.node) = (self.term + 1, *node);
                self.since_ms = self.real_ms;
            }
            ClockStep::AppendDelayed => self.append(self.delayed_stamp, vec![Command::Tick]),
            ClockStep::ShiftWallClock { by_ms } => self.wall_ms += by_ms,
            ClockStep::Restart => {
                let digest = self.state.digest();
                let snapshot = self.state.snapshot();
                self.state = State::from_pages(snapshot.pages()).unwrap();
                assert_eq!(self.state.digest(), digest);
            }
        }
        self.append(self.stamp(), vec![Command::Expire { holds_max: 1_000 }]);
    }
}

fn leased_claim_spec() -> ClaimSpec {
    let mut spec = claim_request("leased", "p", "");
    spec.lifecycle.ttl_seconds = Some(30);
    spec
}

proptest! {
    #![proptest_config(crate::prelude::property_test_config(128))]

    #[test]
    fn leases_and_grace_periods_never_end_early(steps in arbitrary_clock_steps(), begun in 0_usize..20) {
        let mut cluster = SimulatedClusterClock::new();
        let setup = vec![
            Command::TenantCreate(Box::new(tenant_spec(TENANT))),
            Command::PoolCreate(Box::new(with_lifecycle(root_pool_spec("p", "10.0.0.0/24"), grace_lifecycle(20)))),
        ];
        cluster.append(cluster.stamp(), setup);
        let (mut leased_at, mut released_at) = (None, None);
        for (number, step) in steps.iter().enumerate() {
            if number == begun {
                // One block on a lease of 30 s, and one whose grace of 20 s begins now.
                let commands = vec![
                    Command::ClaimCreate(Box::new(leased_claim_spec())),
                    Command::ClaimCreate(Box::new(claim_request("kept", "p", ""))),
                    Command::ClaimRelease(release_request("kept", None)),
                ];
                cluster.append(cluster.stamp(), commands);
                (leased_at, released_at) = (Some(cluster.real_ms), Some(cluster.real_ms));
            }
            let before_ms = cluster.state.clock().now_ms();
            cluster.step(step);
            prop_assert!(cluster.state.clock().now_ms() >= before_ms);
            prop_assert!(cluster.state.clock().now_ms() <= cluster.real_ms);
            let held = cluster.state.claim(&name(TENANT), &name("leased")).is_ok();
            if let Some(at) = leased_at {
                prop_assert!(held || cluster.real_ms >= at + 30_000);
            }
            let kept = cluster.state.allocation(&name(TENANT), &name("default"), "10.0.0.1/32".parse().unwrap());
            if let Some(at) = released_at {
                let kept = kept.is_ok_and(|view| view.phase == Phase::Released);
                prop_assert!(kept || cluster.real_ms >= at + 20_000);
            }
        }
    }
}

#[test]
fn only_time_measured_within_one_term_advances_expiry() {
    let mut cluster = SimulatedClusterClock::new();
    let setup = vec![
        Command::TenantCreate(Box::new(tenant_spec(TENANT))),
        Command::PoolCreate(Box::new(root_pool_spec("p", "10.0.0.0/24"))),
        Command::ClaimCreate(Box::new(leased_claim_spec())),
    ];
    cluster.append(cluster.stamp(), setup);
    let held = |cluster: &SimulatedClusterClock| {
        cluster.state.claim(&name(TENANT), &name("leased")).is_ok()
    };
    cluster.step(&ClockStep::ShiftWallClock {
        by_ms: TEN_YEARS_MS,
    });
    cluster.step(&ClockStep::Wait { ms: 29_000 });
    // Stamped at 29 s in term 1, appended in term 2, and again: no time.
    cluster.step(&ClockStep::Elect {
        node: 1,
        ms: 60_000,
    });
    for _ in 0..50 {
        cluster.step(&ClockStep::AppendDelayed);
    }
    cluster.step(&ClockStep::ShiftWallClock {
        by_ms: -2 * TEN_YEARS_MS,
    });
    cluster.step(&ClockStep::Wait { ms: 1_000 });
    // Stamps are whole milliseconds: it may have been given at the end of one, so its last one has to pass, too.
    assert!(held(&cluster));
    cluster.step(&ClockStep::Wait { ms: 1 });
    assert!(!held(&cluster));
}

#[test]
fn timer_due_at_time_zero_fires() {
    let mut cluster = SimulatedClusterClock::new();
    let mut spec = leased_claim_spec();
    spec.lifecycle.ttl_seconds = Some(1);
    let setup = vec![
        Command::TenantCreate(Box::new(tenant_spec(TENANT))),
        Command::PoolCreate(Box::new(root_pool_spec("p", "10.0.0.0/24"))),
        Command::ClaimCreate(Box::new(spec)),
    ];
    cluster.append(cluster.stamp(), setup);
    // The warning is due a second before the end, which is immediately.
    assert_eq!(cluster.state.next_due_ms(), Some(0));
    cluster.step(&ClockStep::Wait { ms: 1_000 });
    assert_eq!(cluster.state.next_due_ms(), Some(1_000));
    cluster.step(&ClockStep::Wait { ms: 1 });
    assert_eq!(cluster.state.next_due_ms(), None);
}
