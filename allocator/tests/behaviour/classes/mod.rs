//! Tests of classes: offering pools, chains of carved pools, range claims and retention.

mod plans;
mod random;
mod ranges;
mod refusals;

use allocator::class::*;
use allocator::state::RestoreOptions;

use crate::prelude::*;

impl From<ClassSpec> for Given {
    fn from(spec: ClassSpec) -> Self {
        Self(Command::ClassCreate(Box::new(spec)), None)
    }
}

fn names(texts: &str) -> Vec<Name> {
    texts.split_whitespace().map(name).collect()
}

/// A scope from `role=value` pairs.
fn scope(text: &str) -> Labels {
    let pairs = text.split_whitespace();
    labels(
        &pairs
            .filter_map(|pair| pair.split_once('='))
            .collect::<Vec<_>>(),
    )
}

/// An IPv4 class of one prefix length.
fn class(text: &str, length: u8, parent: &str, pool_per: &str) -> ClassSpec {
    ClassSpec {
        parent: names(parent).pop(),
        pool_per: names(pool_per),
        min_prefix_length: Some(length),
        max_prefix_length: Some(length),
        ..ClassSpec::new(name(TENANT), name(text), Family::IPv4)
    }
}

fn offering(text: &str, cidr: &str, classes: &str, roles: &str) -> PoolSpec {
    PoolSpec {
        classes: names(classes),
        scope: scope(roles),
        ..root(text, cidr)
    }
}

fn asking(text: &str, class: &str, roles: &str, range: bool) -> ClaimSpec {
    ClaimSpec {
        from: ClaimFrom::Class(Box::new(ClassChoice {
            name: names(class).pop(),
            scope: scope(roles),
            range,
            pool: None,
        })),
        ..claim(text, "unused", "")
    }
}

fn of_class(text: &str, class: &str, roles: &str) -> ClaimSpec {
    asking(text, class, roles, false)
}

fn range_of(text: &str, class: &str, roles: &str) -> ClaimSpec {
    asking(text, class, roles, true)
}

fn at(cidr: &str, spec: ClaimSpec) -> ClaimSpec {
    ClaimSpec {
        cidr: Some(block(cidr)),
        ..spec
    }
}

fn class_edit(text: &str, changes: Vec<ClassChange>) -> Command {
    Command::ClassEdit(Box::new(ClassEdit {
        tenant: name(TENANT),
        class: name(text),
        if_revision: None,
        changes,
    }))
}

fn class_delete(text: &str) -> Command {
    Command::ClassDelete {
        tenant: name(TENANT),
        class: name(text),
        if_revision: None,
    }
}

/// `net` is a /22 per network, `subnet` a /24 per location in it with the first two addresses reserved, `nic` an address.
fn chain() -> Harness {
    let mut harness = Harness::newest();
    harness.ok(Command::Form { cluster_id: 1 });
    harness.ok(class("net", 22, "", "network"));
    harness.ok(ClassSpec {
        reservations: Some(EndReservations {
            leading: 2,
            ..EndReservations::default()
        }),
        ..class("subnet", 24, "net", "location")
    });
    harness.ok(class("nic", 32, "subnet", ""));
    harness.pool(offering("all", "10.0.0.0/21", "net", ""));
    harness
}

const RED_AMS: &str = "network=red location=ams";
const RED_FRA: &str = "network=red location=fra";
const BLUE_AMS: &str = "network=blue location=ams";

impl Harness {
    fn gets(&mut self, spec: ClaimSpec) -> String {
        self.claim(spec).block.to_string()
    }

    fn pool_count(&self) -> u64 {
        self.state.tenant(&name(TENANT)).unwrap().usage.pools
    }
}

#[test]
fn a_claim_gets_the_first_offering_pool_of_its_scope_that_has_room() {
    let mut harness = Harness::newest();
    harness.pool(offering("ams", "192.0.2.0/30", "public", "location=ams"));
    harness.pool(offering("fra-1", "192.0.2.4/32", "public", "location=fra"));
    harness.pool(offering("fra-2", "192.0.2.5/32", "public", "location=fra"));
    harness.ok(class("public", 32, "", ""));
    let in_fra = |text| of_class(text, "public", "location=fra team=web");
    assert_eq!(harness.gets(in_fra("a")), "192.0.2.4/32");
    assert_eq!(harness.gets(in_fra("b")), "192.0.2.5/32");
    harness.repeats(in_fra("a"));
    assert!(matches!(
        harness.refused(in_fra("c")),
        Rejection::PoolExhausted { .. }
    ));
    harness.refuses(at("192.0.2.5/32", in_fra("c")), "address_taken");
    harness.refuses(of_class("c", "public", "location=sin"), "NoPool");
    harness.refuses(of_class("c", "public", ""), "NoPool");
    harness.refuses(
        of_class("a", "public", "location=ams"),
        "claim_mismatch a scope",
    );
}

#[test]
fn a_claim_with_only_a_family_gets_the_first_default_class() {
    let mut harness = Harness::newest();
    harness.pool(offering("p", "10.0.0.0/24", "large small", ""));
    harness.ok(class("large", 26, "", ""));
    harness.ok(class("small", 30, "", ""));
    let plain = |text| ClaimSpec {
        family: Some(Family::IPv4),
        ..of_class(text, "", "")
    };
    harness.refuses(plain("a"), "NoDefault");
    harness.ok(class_edit("small", vec![ClassChange::IsDefault(true)]));
    assert_eq!(harness.gets(plain("a")), "10.0.0.0/30");
    harness.ok(class_edit("large", vec![ClassChange::IsDefault(true)]));
    assert_eq!(harness.gets(plain("b")), "10.0.0.64/26");
    harness.repeats(plain("a"));
    assert_eq!(
        harness.held("a").spec.class().unwrap().name,
        Some(name("small"))
    );
}

#[test]
fn a_chain_carves_one_pool_per_scope_on_first_use_and_keeps_it() {
    let mut harness = chain();
    assert_eq!(harness.gets(of_class("a", "nic", RED_AMS)), "10.0.0.2/32");
    assert_eq!(harness.gets(of_class("b", "nic", RED_AMS)), "10.0.0.3/32");
    assert_eq!(harness.gets(of_class("c", "nic", RED_FRA)), "10.0.1.2/32");
    // The same location in another network is another subnet.
    assert_eq!(harness.gets(of_class("d", "nic", BLUE_AMS)), "10.0.4.2/32");
    assert_eq!(harness.pool_count(), 6);
    // Replicas must derive the same name, so it cannot change without a new rule.
    let pool = harness.held("c").pool;
    assert_eq!(pool.as_str(), "subnet-fra-red-06b0d039");
    harness.release("c");
    assert_eq!(harness.claim(of_class("e", "nic", RED_FRA)).pool, pool);
    let full = harness.refused(of_class("f", "nic", "network=green location=ams"));
    assert!(matches!(full, Rejection::PoolExhausted { pool, .. } if pool.as_str() == "all"));
    State::verify_snapshot(&harness.state.snapshot()).unwrap();
}

#[test]
fn scopes_that_read_alike_get_different_pools() {
    let mut harness = chain();
    let one = harness.claim(of_class("a", "nic", "network=Red location=a-b"));
    let other = harness.claim(of_class("b", "nic", "network=red location=a.b"));
    assert_ne!(one.pool, other.pool);
    assert_eq!(harness.pool_count(), 5);
}

#[test]
fn a_rejected_claim_leaves_no_carved_pool() {
    let mut harness = chain();
    harness.ok(tenant_edit(vec![TenantChange::QuotaClaims(Some(0))]));
    let refused = harness.refused(of_class("a", "nic", RED_AMS));
    assert!(matches!(refused, Rejection::QuotaExceeded { .. }));
    assert_eq!(harness.pool_count(), 1);
}

#[test]
fn a_claim_of_an_exact_block_places_the_missing_pools_around_it() {
    let mut harness = chain();
    harness.claim(at("10.0.6.9/32", of_class("a", "nic", RED_AMS)));
    assert_eq!(harness.gets(of_class("b", "nic", RED_AMS)), "10.0.6.2/32");
    harness.refuses(
        at("10.0.5.9/32", of_class("c", "nic", BLUE_AMS)),
        "address_taken",
    );
    harness.refuses(
        at("10.0.5.9/32", of_class("c", "nic", RED_AMS)),
        "invalid_field cidr",
    );
}

#[test]
fn only_the_last_pool_of_a_chain_reserves_a_gateway() {
    let mut harness = chain();
    harness.ok(class_edit("subnet", vec![ClassChange::Reservations(None)]));
    let hosts = [
        PoolChange::DefaultPrefixLength(Some(22)),
        PoolChange::Gateway(Some(Gateway::First)),
    ];
    harness.edit("all", hosts.to_vec());
    let view = harness.claim(of_class("a", "nic", RED_AMS));
    assert_eq!(
        (view.block, view.gateway),
        (block("10.0.0.2/32"), Some(address("10.0.0.1")))
    );
}

#[test]
fn reservations_follow_the_edits_of_a_pool() {
    let mut harness = Harness::newest();
    harness.pool(root("p", "10.0.0.0/28"));
    harness.take("early", "p", "");
    let parts = [
        ReservationsChange::Leading(1),
        ReservationsChange::Trailing(2),
        ReservationsChange::UnitPrefixLength(Some(30)),
    ];
    let reserve = vec![PoolChange::Reservations(Some(parts.to_vec()))];
    harness.refuses(
        pool_edit("p", reserve.clone()),
        "invalid_field reservations",
    );
    harness.release("early");
    let view = harness.edit("p", reserve);
    assert_eq!(view.capacity.available.to_string(), "4");
    assert_eq!(harness.take("a", "p", ""), "10.0.0.4/32");
    harness.edit("p", vec![PoolChange::Reservations(None)]);
    assert_eq!(harness.take("b", "p", ""), "10.0.0.0/32");
}

#[test]
fn a_retained_block_goes_back_only_to_the_same_request() {
    let mut harness = chain();
    let retain = |policy| class_edit("nic", vec![ClassChange::ReclaimPolicy(policy)]);
    harness.ok(retain(Some(ReclaimPolicy::Retain)));
    harness.claim(of_class("a", "nic", RED_AMS));
    // The claim keeps the policy that it was created with.
    harness.ok(retain(None));
    assert_eq!(harness.release("a").reclaim_at_ms, None);
    assert_eq!(harness.gets(of_class("b", "nic", RED_AMS)), "10.0.0.3/32");
    harness.refuses(of_class("a", "nic", RED_FRA), "Retained");
    harness.refuses(of_class("a", "subnet", RED_AMS), "Retained");
    harness.release("b");
    harness.refuses(class_delete("nic"), "InUse");
    let back = harness.claim(of_class("a", "nic", RED_AMS));
    assert_eq!((back.block, back.returned), (block("10.0.0.2/32"), true));
}

#[test]
fn a_retention_ends_after_the_shorter_of_the_class_s_and_the_pool_s_time() {
    for (of_pool, kept_seconds) in [(None, 100), (Some(40), 40), (Some(500), 100)] {
        let mut harness = chain();
        harness.edit("all", vec![PoolChange::MaxRetentionSeconds(of_pool)]);
        let mut kept = of_class("a", "nic", RED_AMS);
        kept.lifecycle.reclaim_policy = Some(ReclaimPolicy::Retain);
        if of_pool.is_none() {
            harness.refuses(kept.clone(), "invalid_field reclaimPolicy");
        }
        harness.ok(class_edit(
            "nic",
            vec![ClassChange::RetentionSeconds(Some(100))],
        ));
        harness.claim(kept);
        harness.release("a");
        harness.later((kept_seconds - 1) * 1_000);
        assert_eq!(harness.expire().reclaimed, 0);
        harness.later(2_000);
        assert_eq!(harness.expire().reclaimed, 1);
    }
}

#[test]
fn after_a_restore_only_recovery_claims_carve_pools() {
    let mut harness = chain();
    harness.claim(range_of("red", "net", "network=red"));
    harness.state.restore(RestoreOptions {
        keep_tokens: false,
        random: 1,
        wall_ms: 2_000_000,
    });
    harness.ok(Command::Form { cluster_id: 2 });
    harness.refuses(of_class("a", "nic", RED_AMS), "pool_closed");
    harness.refuses(of_class("a", "nic", BLUE_AMS), "pool_closed all");
    harness.refuses(release("red", None), "pool_closed");
    let in_use = |cidr, spec| ClaimSpec {
        recovery: true,
        ..at(cidr, spec)
    };
    harness.claim(in_use("10.0.7.2/32", of_class("a", "nic", BLUE_AMS)));
    harness.claim(in_use(
        "10.0.4.0/22",
        range_of("blue", "net", "network=blue"),
    ));
    harness.repeats(in_use("10.0.0.0/22", range_of("red", "net", "network=red")));
    harness.refuses(of_class("b", "nic", BLUE_AMS), "pool_closed");
    harness.ok(Command::RecoveryEnd);
    assert_eq!(harness.gets(of_class("b", "nic", BLUE_AMS)), "10.0.7.3/32");
}

#[test]
fn classes_go_with_their_tenant_and_are_watched() {
    let mut harness = chain();
    harness.ok(pool_delete("all"));
    harness.ok(Command::TenantDelete {
        tenant: name(TENANT),
    });
    harness.ok(tenant(TENANT));
    assert!(harness.state.class(&name(TENANT), &name("nic")).is_err());
    let filter = EventFilter {
        kind: Some(WatchedKind::Class),
        ..EventFilter::default()
    };
    let events = harness
        .state
        .watch(EventId::end_of(0), &filter, 100)
        .unwrap();
    let kinds: Vec<EventKind> = events.items.iter().map(|event| event.kind).collect();
    assert_eq!(
        kinds,
        [[EventKind::ClassCreated; 3], [EventKind::ClassDeleted; 3]].concat()
    );
}

#[test]
fn classes_need_version_4() {
    let operation = Operation::CreateClaim(Box::new(of_class("a", "nic", "")));
    for command in [
        envelope(class("nic", 32, "", "")).command,
        envelope(of_class("a", "nic", "")).command,
        batch(true, vec![operation]),
        claim_edit("a", vec![ClaimChange::Class(None)]).if_revision(Some(1)),
        pool_edit("p", vec![PoolChange::Classes(Vec::new())]),
    ] {
        assert_eq!(command.since(), 4, "{command:?}");
    }
}
