//! A property test that applies random commands of all kinds, from two tenants with shared pools.
//!
//! It has no reference model. After each command the harness verifies the state, and checks that dry runs are exact,
//! that rejections change nothing, and that a reloaded state is identical.

#![expect(
    clippy::many_single_char_names,
    reason = "numbers that mean nothing by themselves"
)]

use ipam_types::command::Strategy;
use proptest::prelude::*;

use crate::network_config::route;
use crate::prelude::*;

/// The second tenant.
const OTHER_TENANT: &str = "b";

/// The random numbers from which a command is built, depending on the state.
type CommandSeed = [u8; 8];

fn pick_tenant(number: u8) -> Name {
    name(if number.is_multiple_of(2) {
        TENANT
    } else {
        OTHER_TENANT
    })
}

fn pick_pool_ref(number: u8) -> PoolRef {
    let tenant = [Some(TENANT), Some(TENANT), Some(OTHER_TENANT), None][usize::from(number % 4)];
    let pool = ["p0", "p0", "p0", "p1", "p2"][usize::from(number / 4 % 5)];
    PoolRef {
        tenant: tenant.map(name),
        name: name(pool),
    }
}

fn pick_claim_name(number: u8) -> Name {
    name(&format!("c{}", number % 5))
}

fn pick_owner(number: u8) -> Option<Owner> {
    let texts = ["n1", "n1/a", "n10/a", "n2"];
    texts
        .get(usize::from(number % 6))
        .map(|text| parse_owner(text))
}

/// A pool that may be made, edited and removed.
fn pick_editable_pool(number: u8) -> Name {
    name(["p0", "p1", "p2"][usize::from(number % 3)])
}

/// The block and generation of an allocation that either tenant can see.
fn pick_allocation(state: &State, number: u8) -> (Prefix, u64) {
    let mut all: Vec<(Prefix, u64)> = Vec::new();
    for tenant in [TENANT, OTHER_TENANT] {
        let filter = AllocationFilter::default();
        let page = state
            .lists()
            .allocations(&name(tenant), &filter, None, 1_000)
            .unwrap();
        all.extend(page.items.iter().map(|item| (item.cidr, item.generation)));
    }
    let count = all.len().max(1);
    all.get(usize::from(number) % count)
        .copied()
        .unwrap_or((pick_block(number, 6), 1))
}

/// A block of 10.0.0.0/26.
fn pick_block(number: u8, size: u8) -> Prefix {
    let length = 26 + size % 7;
    Prefix::around(Address::from([10, 0, 0, number % 64]), length).unwrap()
}

fn pick_lifecycle(number: u8) -> ClaimLifecycle {
    ClaimLifecycle {
        ttl_seconds: number.is_multiple_of(3).then_some(u32::from(number % 5)),
        grace_seconds: (number % 5 == 1).then_some(u32::from(number % 4)),
        reclaim_policy: (number % 11 == 2).then_some(ReclaimPolicy::Retain),
    }
}

fn pick_claim_source(number: u8) -> ClaimFrom {
    if !number.is_multiple_of(3) {
        return ClaimFrom::Pool(pick_pool_ref(number / 3));
    }
    ClaimFrom::Selector(Box::new(PoolSelector {
        tenant: number.is_multiple_of(2).then(|| pick_tenant(number / 8)),
        family: None,
        labels: LabelSelector {
            requirements: vec![LabelRequirement::In("zone".into(), vec!["a".into()])],
        },
    }))
}

fn pick_claim_spec([a, b, c, d, e, f, ..]: CommandSeed) -> ClaimSpec {
    let mut spec = ClaimSpec::new(pick_tenant(a), pick_claim_name(b), pick_pool_ref(c));
    spec.from = pick_claim_source(c);
    spec.reservation = d % 7 == 0;
    match d % 4 {
        0 => spec.cidr = Some(pick_block(e, f)),
        1 => spec.prefix_length = Some(24 + f % 10),
        _ => {}
    }
    spec.owner = pick_owner(e);
    spec.lifecycle = pick_lifecycle(f);
    if b % 3 == 0 {
        spec.labels = labels(&[("app", "web")]);
    }
    spec
}

fn pick_pool_change([a, b, c, ..]: CommandSeed) -> PoolChange {
    match a % 16 {
        0 => PoolChange::Drain(b % 2 == 0),
        1 => PoolChange::SharedWith(match b % 3 {
            0 => Sharing::Private,
            1 => Sharing::with([name(OTHER_TENANT)].into()),
            _ => Sharing::Everyone,
        }),
        2 => PoolChange::Priority(u16::from(b)),
        3 => {
            let first = format!("10.0.0.{}-10.0.0.{}", b % 64, (b % 64).max(c % 64));
            exclusions_change(&[(&first, "edge")])
        }
        4 => cidrs_change(
            ["10.0.0.0/26", "10.0.0.0/27", "10.0.0.0/26 10.0.1.0/28"][usize::from(b % 3)],
        ),
        5 => PoolChange::MinPrefixLength((b % 2 == 0).then_some(26 + c % 6)),
        6 => PoolChange::GraceSeconds(Some(u32::from(b % 4))),
        7 => PoolChange::MaxTtlSeconds((b % 2 == 0).then_some(u32::from(c % 4))),
        8 => PoolChange::Labels(LabelsChange {
            clear: b % 2 == 0,
            entries: vec![("zone".into(), (c % 2 == 0).then(|| "a".into()))],
        }),
        9 => PoolChange::Strategy(Strategy::ALL[usize::from(b) % Strategy::ALL.len()]),
        10 => PoolChange::UsableOnly(b % 2 == 0),
        11 => PoolChange::AllowRetain(Some(b % 2 == 0)),
        12 => PoolChange::Mtu((b % 2 == 0).then_some(60 + u32::from(c))),
        13 => PoolChange::Routes((b % 3 != 0).then(|| {
            let dst = format!("10.{}.0.0/16", c % 4);
            vec![route(&dst, ""); usize::from(b % 3)]
        })),
        14 => PoolChange::Dns((b % 3 != 0).then(|| {
            let nameserver = Address::from([10, 0, 0, c]);
            let nameservers = vec![nameserver; usize::from(c % 18)];
            vec![
                DnsChange::Nameservers(nameservers),
                DnsChange::Domain((b % 2 == 0).then(|| "x".repeat(usize::from(c)).into())),
            ]
        })),
        _ => PoolChange::Parameters((b % 3 != 0).then(|| LabelsChange {
            clear: false,
            entries: vec![(
                format!("k{}", b % 20).into(),
                (c % 4 != 0).then(|| "v".into()),
            )],
        })),
    }
}

fn random_command(state: &State, which: u8, numbers: CommandSeed) -> Command {
    let [a, b, c, d, e, f, g, h] = numbers;
    let revision = state.revision().saturating_sub(u64::from(g % 8));
    let (cidr, generation) = pick_allocation(state, h);
    match which % 16 {
        0..=4 => Command::ClaimCreate(Box::new(pick_claim_spec(numbers))),
        5 => Command::ClaimRelease(ClaimRelease {
            tenant: pick_tenant(a),
            name: pick_claim_name(b),
            generation: (c % 8 == 0).then_some(generation),
        }),
        6 => {
            let mut spec = PoolSpec::new(
                pick_tenant(a),
                pick_editable_pool(b % 5),
                PoolSource::Child {
                    parent: pick_pool_ref(c % 8),
                    block: if d % 2 == 0 {
                        ChildBlock::Length(27 + d % 5)
                    } else {
                        ChildBlock::Cidr(pick_block(e, f))
                    },
                },
            );
            spec.owner = pick_owner(f);
            spec.network_config.mtu = (h % 3 == 0).then_some(60 + u32::from(h));
            if g % 2 == 0 {
                spec.labels = labels(&[("zone", "a")]);
                spec.shared_with = Sharing::Everyone;
            }
            Command::PoolCreate(Box::new(spec))
        }
        7 => Command::PoolEdit(Box::new(PoolEdit {
            tenant: pick_tenant(a),
            pool: pick_editable_pool(b),
            if_revision: None,
            changes: vec![pick_pool_change([c, d, e, f, g, h, a, b])],
        })),
        8 => Command::PoolCascade(PoolCascade {
            tenant: pick_tenant(a),
            pool: pick_editable_pool(b),
            if_revision: None,
            as_of_revision: revision,
            limit: (c % 2 == 0).then_some(1 + u32::from(d % 4)),
        }),
        9 => Command::OwnerRelease(Box::new(OwnerRelease {
            tenant: pick_tenant(a),
            what: if b % 3 == 0 {
                OwnerHoldings::Listed(vec![HoldingRef {
                    tenant: (c % 2 == 0).then(|| pick_tenant(d)),
                    space: name("default"),
                    cidr,
                    generation,
                }])
            } else {
                let owner = pick_owner(c).unwrap_or_else(|| parse_owner("n1"));
                OwnerHoldings::Owned(OwnedBefore {
                    owners: if d % 2 == 0 {
                        OwnerMatch::Exact(owner)
                    } else {
                        OwnerMatch::Prefix(owner)
                    },
                    as_of_revision: revision,
                    limit: (e % 2 == 0).then_some(1 + u32::from(f % 4)),
                    pools: if f % 3 == 0 {
                        vec![pick_pool_ref(g)]
                    } else {
                        vec![]
                    },
                })
            },
        })),
        10 => Command::OwnersReconcile(Box::new(Reconcile {
            tenant: pick_tenant(a),
            scope: if b % 2 == 0 {
                Scope::OwnerPrefix(parse_owner("n1"))
            } else {
                Scope::Labels(labels(&[("app", "web")]))
            },
            live: if c % 2 == 0 {
                Live::Owners(pick_owner(d).into_iter().collect())
            } else {
                Live::Claims(vec![pick_claim_name(d)])
            },
            epoch: state.revision() + u64::from(e % 3),
            grace_seconds: u32::from(f % 3),
            sightings: 1 + f % 2,
            release_at_most: (g % 4 == 0).then_some(1),
            as_of_revision: (h % 2 == 0).then_some(revision),
        })),
        11 => Command::Expire {
            holds_max: 1 + u32::from(a % 8),
        },
        12 => Command::AllocationReclaim(AllocationReclaim {
            tenant: pick_tenant(a),
            space: name("default"),
            cidr,
            generation,
        }),
        13 => Command::ClaimEdit(Box::new(ClaimEdit {
            tenant: pick_tenant(a),
            name: pick_claim_name(b),
            changes: vec![match c % 3 {
                0 => ClaimChange::TtlSeconds((d % 2 == 0).then_some(1 + u32::from(e % 4))),
                1 => ClaimChange::Description(if d % 2 == 0 { "x".into() } else { "".into() }),
                _ => ClaimChange::GraceSeconds((d % 2 == 0).then_some(u32::from(e % 3))),
            }],
        })),
        14 if a % 2 == 0 => Command::ClaimConfirm(ClaimConfirm {
            tenant: pick_tenant(b),
            name: pick_claim_name(c),
            owner: pick_owner(d),
            generation: None,
        }),
        14 => Command::ClaimRenew(ClaimRenew {
            tenant: pick_tenant(b),
            name: pick_claim_name(c),
            owner: pick_owner(d),
            generation: None,
            ttl_seconds: (e % 2 == 0).then_some(1 + u32::from(f % 4)),
        }),
        _ => Command::Batch {
            tenant: pick_tenant(a),
            atomic: b % 2 == 0,
            operations: (0..c % 4)
                .map(|step| {
                    let mut spec = pick_claim_spec([a, d.wrapping_add(step), e, f, g, h, b, c]);
                    spec.tenant = pick_tenant(a);
                    Operation::CreateClaim(Box::new(spec))
                })
                .collect(),
        },
    }
}

/// A pool's effective network configuration, computed from the views of its ancestors.
fn expected_network_config(state: &State, tenant: &Name, pool: &Name) -> NetworkConfig {
    let view = state.pool(tenant, pool).unwrap();
    let own = view.spec.network_config;
    let above = match view.spec.source {
        PoolSource::Root { .. } => return own,
        PoolSource::Child { parent, .. } => {
            let above = parent.tenant.unwrap_or_else(|| tenant.clone());
            expected_network_config(state, &above, &parent.name)
        }
    };
    NetworkConfig {
        routes: own.routes.or(above.routes),
        dns: own.dns.or(above.dns),
        mtu: own.mtu.or(above.mtu),
        parameters: own.parameters.or(above.parameters),
    }
}

/// Every read that walks an index, for both tenants: none may fail.
fn run_all_queries(state: &State) {
    for tenant in [name(TENANT), name(OTHER_TENANT)] {
        let filter = AllocationFilter::default();
        let page = state
            .lists()
            .allocations(&tenant, &filter, None, 1_000)
            .unwrap();
        let owned = AllocationFilter {
            owner_prefix: Some(parse_owner("n1")),
            ..filter
        };
        let some = state
            .lists()
            .allocations(&tenant, &owned, None, 1_000)
            .unwrap();
        assert!(some.items.len() <= page.items.len());
        for item in page.items {
            let space = item.space.clone();
            let found = state.lookup(&tenant, &space, item.cidr).unwrap();
            assert!(found.allocation.is_some(), "{} of {tenant}", item.cidr);
            if let Some(claim) = found.claim {
                let network_config =
                    expected_network_config(state, &claim.pool_tenant, &claim.pool);
                assert_eq!(
                    claim.network_config, network_config,
                    "{} of {tenant}",
                    item.cidr
                );
            }
            state
                .lookup_at(
                    &tenant,
                    &space,
                    item.cidr,
                    Moment::Revision(state.revision()),
                )
                .unwrap();
        }
        let history = HistoryFilter {
            tenant: Some(tenant.clone()),
            ..HistoryFilter::default()
        };
        state.lists().history(&history, None, 1_000);
        for number in 0..3 {
            let pool = pick_editable_pool(number);
            if let Ok(view) = state.pool(&tenant, &pool) {
                assert_eq!(
                    view.network_config,
                    expected_network_config(state, &tenant, &pool)
                );
                state.map(&tenant, &pool, None, None, 1_000).unwrap();
                state.tree(&tenant, &pool).unwrap();
            }
        }
    }
}

proptest! {
    #![proptest_config(crate::prelude::property_test_config(800))]

    #[test]
    fn random_commands_keep_state_consistent(
        asked in prop::collection::vec((any::<u8>(), any::<CommandSeed>(), 0_u64..1_500), 1..90),
        strategy in prop::sample::select(&Strategy::ALL),
    ) {
        let mut harness = StateHarness::new();
        harness.ok(Command::TenantCreate(Box::new(tenant_spec(OTHER_TENANT))));
        let mut spec = root_pool_spec("p0", "10.0.0.0/26");
        spec.strategy = strategy;
        spec.shared_with = Sharing::Everyone;
        spec.labels = labels(&[("zone", "a")]);
        spec.lifecycle = PoolLifecycle {
            max_grace_seconds: Some(3),
            allow_retain: Some(true),
            ..PoolLifecycle::default()
        };
        harness.create_pool(spec);
        for (which, numbers, later_ms) in asked {
            harness.advance_time(later_ms);
            let command = random_command(&harness.state, which, numbers);
            harness.apply_and_verify(command);
        }
        run_all_queries(&harness.state);
        let snapshot = harness.state.snapshot();
        State::verify_snapshot(&snapshot).unwrap();
        prop_assert_eq!(snapshot.digest(), harness.state.digest());
    }
}
