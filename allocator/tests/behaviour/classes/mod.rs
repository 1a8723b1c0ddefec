//! Tests of classes: offering pools, chains of carved pools, range claims and retention.

mod plans;
mod random;
mod ranges;
mod refusals;

use std::assert_matches;

use allocator::state::RestoreOptions;
use ipam_types::class::*;

use crate::prelude::*;

impl From<ClassSpec> for TestCommand {
    fn from(spec: ClassSpec) -> Self {
        Self(Command::ClassCreate(Box::new(spec)), None)
    }
}

fn parse_names(texts: &str) -> Vec<Name> {
    texts.split_whitespace().map(name).collect()
}

/// A scope from `role=value` pairs.
fn parse_class_scope(text: &str) -> Labels {
    let pairs = text.split_whitespace();
    labels(
        &pairs
            .filter_map(|pair| pair.split_once('='))
            .collect::<Vec<_>>(),
    )
}

/// An IPv4 class of one prefix length.
fn ipv4_class_spec(text: &str, length: u8, parent: &str, pool_per: &str) -> ClassSpec {
    ClassSpec {
        parent: parse_names(parent).pop(),
        pool_per: parse_names(pool_per),
        min_prefix_length: Some(length),
        max_prefix_length: Some(length),
        ..ClassSpec::new(name(TENANT), name(text), Family::IPv4)
    }
}

fn pool_offering_classes(text: &str, cidr: &str, classes: &str, roles: &str) -> PoolSpec {
    PoolSpec {
        classes: parse_names(classes),
        scope: parse_class_scope(roles),
        ..root_pool_spec(text, cidr)
    }
}

fn class_claim_or_range_spec(text: &str, class: &str, roles: &str, range: bool) -> ClaimSpec {
    ClaimSpec {
        from: ClaimFrom::Class(Box::new(ClassChoice {
            name: parse_names(class).pop(),
            scope: parse_class_scope(roles),
            range,
            pool: None,
        })),
        ..claim_request(text, "unused", "")
    }
}

fn class_claim_spec(text: &str, class: &str, roles: &str) -> ClaimSpec {
    class_claim_or_range_spec(text, class, roles, false)
}

fn scope_range_claim_spec(text: &str, class: &str, roles: &str) -> ClaimSpec {
    class_claim_or_range_spec(text, class, roles, true)
}

fn with_exact_cidr(cidr: &str, spec: ClaimSpec) -> ClaimSpec {
    ClaimSpec {
        cidr: Some(parse_cidr(cidr)),
        ..spec
    }
}

fn class_edit_command(text: &str, changes: Vec<ClassChange>) -> Command {
    Command::ClassEdit(Box::new(ClassEdit {
        tenant: name(TENANT),
        class: name(text),
        if_revision: None,
        changes,
    }))
}

fn class_delete_command(text: &str) -> Command {
    Command::ClassDelete {
        tenant: name(TENANT),
        class: name(text),
        if_revision: None,
    }
}

/// `net` is a /22 per network, `subnet` a /24 per location in it with the first two addresses reserved, `nic` an address.
fn class_chain_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    harness.ok(Command::Form { cluster_id: 1 });
    harness.ok(ipv4_class_spec("net", 22, "", "network"));
    harness.ok(ClassSpec {
        reservations: Some(EndReservations {
            leading: 2,
            ..EndReservations::default()
        }),
        ..ipv4_class_spec("subnet", 24, "net", "location")
    });
    harness.ok(ipv4_class_spec("nic", 32, "subnet", ""));
    harness.create_pool(pool_offering_classes("all", "10.0.0.0/21", "net", ""));
    harness
}

const RED_AMS_SCOPE: &str = "network=red location=ams";
const RED_FRA_SCOPE: &str = "network=red location=fra";
const BLUE_AMS_SCOPE: &str = "network=blue location=ams";

impl StateHarness {
    fn claim_and_format_block(&mut self, spec: ClaimSpec) -> String {
        self.claim(spec).block.to_string()
    }

    fn pool_count(&self) -> u64 {
        self.state.tenant(&name(TENANT)).unwrap().usage.pools
    }
}

#[test]
fn carved_pools_fill_their_parent_and_can_be_full_themselves() {
    let mut harness = class_chain_harness();
    let first = harness.claim(class_claim_spec("a", "nic", "network=a location=x"));
    assert_eq!(harness.pool_view("all").fullness_e4(), Some(5_000));
    assert_eq!(
        harness.pool_view(first.pool.as_str()).fullness_e4(),
        Some(39)
    );
    harness.claim(class_claim_spec("b", "nic", "network=b location=x"));
    assert_eq!(harness.pool_view("all").fullness_e4(), Some(10_000));
    harness.expect_rejection(class_claim_spec("c", "nic", "network=c location=x"));
}

#[test]
fn class_claim_uses_first_pool_in_scope_with_free_space() {
    let mut harness = StateHarness::new();
    harness.create_pool(pool_offering_classes(
        "ams",
        "192.0.2.0/30",
        "public",
        "location=ams",
    ));
    harness.create_pool(pool_offering_classes(
        "fra-1",
        "192.0.2.4/32",
        "public",
        "location=fra",
    ));
    harness.create_pool(pool_offering_classes(
        "fra-2",
        "192.0.2.5/32",
        "public",
        "location=fra",
    ));
    harness.ok(ipv4_class_spec("public", 32, "", ""));
    let in_fra = |text| class_claim_spec(text, "public", "location=fra team=web");
    assert_eq!(harness.claim_and_format_block(in_fra("a")), "192.0.2.4/32");
    assert_eq!(harness.claim_and_format_block(in_fra("b")), "192.0.2.5/32");
    harness.assert_treated_as_retry(in_fra("a"));
    assert_matches!(
        harness.expect_rejection(in_fra("c")),
        Rejection::PoolExhausted { .. }
    );
    harness.assert_rejected(
        with_exact_cidr("192.0.2.5/32", in_fra("c")),
        "address_taken",
    );
    harness.assert_rejected(class_claim_spec("c", "public", "location=sin"), "NoPool");
    harness.assert_rejected(class_claim_spec("c", "public", ""), "NoPool");
    harness.assert_rejected(
        class_claim_spec("a", "public", "location=ams"),
        "claim_mismatch a scope",
    );
}

#[test]
fn a_claim_with_only_a_family_gets_the_first_default_class() {
    let mut harness = StateHarness::new();
    harness.create_pool(pool_offering_classes("p", "10.0.0.0/24", "large small", ""));
    harness.ok(ipv4_class_spec("large", 26, "", ""));
    harness.ok(ipv4_class_spec("small", 30, "", ""));
    let plain = |text| ClaimSpec {
        family: Some(Family::IPv4),
        ..class_claim_spec(text, "", "")
    };
    harness.assert_rejected(plain("a"), "NoDefault");
    harness.ok(class_edit_command(
        "small",
        vec![ClassChange::IsDefault(true)],
    ));
    assert_eq!(harness.claim_and_format_block(plain("a")), "10.0.0.0/30");
    harness.ok(class_edit_command(
        "large",
        vec![ClassChange::IsDefault(true)],
    ));
    assert_eq!(harness.claim_and_format_block(plain("b")), "10.0.0.64/26");
    harness.assert_treated_as_retry(plain("a"));
    assert_eq!(
        harness.claim_view("a").spec.class().unwrap().name,
        Some(name("small"))
    );
}

#[test]
fn class_chain_creates_one_pool_per_scope_on_first_use_and_reuses_it() {
    let mut harness = class_chain_harness();
    assert_eq!(
        harness.claim_and_format_block(class_claim_spec("a", "nic", RED_AMS_SCOPE)),
        "10.0.0.2/32"
    );
    assert_eq!(
        harness.claim_and_format_block(class_claim_spec("b", "nic", RED_AMS_SCOPE)),
        "10.0.0.3/32"
    );
    assert_eq!(
        harness.claim_and_format_block(class_claim_spec("c", "nic", RED_FRA_SCOPE)),
        "10.0.1.2/32"
    );
    // The same location in another network is another subnet.
    assert_eq!(
        harness.claim_and_format_block(class_claim_spec("d", "nic", BLUE_AMS_SCOPE)),
        "10.0.4.2/32"
    );
    assert_eq!(harness.pool_count(), 6);
    // Replicas must derive the same name, so it cannot change without a new rule.
    let pool = harness.claim_view("c").pool;
    assert_eq!(pool.as_str(), "subnet-fra-red-06b0d039");
    harness.release("c");
    assert_eq!(
        harness
            .claim(class_claim_spec("e", "nic", RED_FRA_SCOPE))
            .pool,
        pool
    );
    let full = harness.expect_rejection(class_claim_spec("f", "nic", "network=green location=ams"));
    assert_matches!(full, Rejection::PoolExhausted { pool, .. } if pool.as_str() == "all");
    State::verify_snapshot(&harness.state.snapshot()).unwrap();
}

#[test]
fn scopes_with_similar_text_get_different_pools() {
    let mut harness = class_chain_harness();
    let one = harness.claim(class_claim_spec("a", "nic", "network=Red location=a-b"));
    let other = harness.claim(class_claim_spec("b", "nic", "network=red location=a.b"));
    assert_ne!(one.pool, other.pool);
    assert_eq!(harness.pool_count(), 5);
}

#[test]
fn a_rejected_claim_leaves_no_carved_pool() {
    let mut harness = class_chain_harness();
    harness.ok(tenant_edit_command(vec![TenantChange::QuotaClaims(Some(
        0,
    ))]));
    let refused = harness.expect_rejection(class_claim_spec("a", "nic", RED_AMS_SCOPE));
    assert_matches!(refused, Rejection::QuotaExceeded { .. });
    assert_eq!(harness.pool_count(), 1);
}

#[test]
fn class_claim_for_exact_cidr_creates_missing_pools_around_it() {
    let mut harness = class_chain_harness();
    harness.claim(with_exact_cidr(
        "10.0.6.9/32",
        class_claim_spec("a", "nic", RED_AMS_SCOPE),
    ));
    assert_eq!(
        harness.claim_and_format_block(class_claim_spec("b", "nic", RED_AMS_SCOPE)),
        "10.0.6.2/32"
    );
    harness.assert_rejected(
        with_exact_cidr("10.0.5.9/32", class_claim_spec("c", "nic", BLUE_AMS_SCOPE)),
        "address_taken",
    );
    harness.assert_rejected(
        with_exact_cidr("10.0.5.9/32", class_claim_spec("c", "nic", RED_AMS_SCOPE)),
        "invalid_field cidr",
    );
}

#[test]
fn only_innermost_pool_of_class_chain_reserves_a_gateway() {
    let mut harness = class_chain_harness();
    harness.ok(class_edit_command(
        "subnet",
        vec![ClassChange::Reservations(None)],
    ));
    let hosts = [
        PoolChange::DefaultPrefixLength(Some(22)),
        PoolChange::Gateway(Some(Gateway::First)),
    ];
    harness.edit_pool("all", hosts.to_vec());
    let view = harness.claim(class_claim_spec("a", "nic", RED_AMS_SCOPE));
    assert_eq!(
        (view.block, view.gateway),
        (parse_cidr("10.0.0.2/32"), Some(address("10.0.0.1")))
    );
}

#[test]
fn pool_edit_sets_and_clears_leading_and_trailing_reservations() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/28"));
    harness.claim_block("early", "p", "");
    let parts = [
        ReservationsChange::Leading(1),
        ReservationsChange::Trailing(2),
        ReservationsChange::UnitPrefixLength(Some(30)),
    ];
    let reserve = vec![PoolChange::Reservations(Some(parts.to_vec()))];
    harness.assert_rejected(
        pool_edit_command("p", reserve.clone()),
        "invalid_field reservations",
    );
    harness.release("early");
    let view = harness.edit_pool("p", reserve);
    assert_eq!(view.capacity.available.to_string(), "4");
    assert_eq!(harness.claim_block("a", "p", ""), "10.0.0.4/32");
    harness.edit_pool("p", vec![PoolChange::Reservations(None)]);
    assert_eq!(harness.claim_block("b", "p", ""), "10.0.0.0/32");
}

#[test]
fn retained_block_returns_only_to_same_request() {
    let mut harness = class_chain_harness();
    let retain = |policy| class_edit_command("nic", vec![ClassChange::ReclaimPolicy(policy)]);
    harness.ok(retain(Some(ReclaimPolicy::Retain)));
    harness.claim(class_claim_spec("a", "nic", RED_AMS_SCOPE));
    // The claim keeps the policy that it was created with.
    harness.ok(retain(None));
    assert_eq!(harness.release("a").reclaim_at_ms, None);
    assert_eq!(
        harness.claim_and_format_block(class_claim_spec("b", "nic", RED_AMS_SCOPE)),
        "10.0.0.3/32"
    );
    harness.assert_rejected(class_claim_spec("a", "nic", RED_FRA_SCOPE), "Retained");
    harness.assert_rejected(class_claim_spec("a", "subnet", RED_AMS_SCOPE), "Retained");
    harness.release("b");
    harness.assert_rejected(class_delete_command("nic"), "InUse");
    let back = harness.claim(class_claim_spec("a", "nic", RED_AMS_SCOPE));
    assert_eq!(
        (back.block, back.returned),
        (parse_cidr("10.0.0.2/32"), true)
    );
}

#[test]
fn retention_ends_at_shorter_of_class_and_pool_limit() {
    for (of_pool, kept_seconds) in [(None, 100), (Some(40), 40), (Some(500), 100)] {
        let mut harness = class_chain_harness();
        harness.edit_pool("all", vec![PoolChange::MaxRetentionSeconds(of_pool)]);
        let mut kept = class_claim_spec("a", "nic", RED_AMS_SCOPE);
        kept.lifecycle.reclaim_policy = Some(ReclaimPolicy::Retain);
        if of_pool.is_none() {
            harness.assert_rejected(kept.clone(), "invalid_field reclaimPolicy");
        }
        harness.ok(class_edit_command(
            "nic",
            vec![ClassChange::RetentionSeconds(Some(100))],
        ));
        harness.claim(kept);
        harness.release("a");
        harness.advance_time((kept_seconds - 1) * 1_000);
        assert_eq!(harness.expire().reclaimed, 0);
        harness.advance_time(2_000);
        assert_eq!(harness.expire().reclaimed, 1);
    }
}

#[test]
fn after_a_restore_only_recovery_claims_carve_pools() {
    let mut harness = class_chain_harness();
    harness.claim(scope_range_claim_spec("red", "net", "network=red"));
    harness.state.restore(RestoreOptions {
        keep_tokens: false,
        random: 1,
        wall_ms: 2_000_000,
    });
    harness.ok(Command::Form { cluster_id: 2 });
    harness.assert_rejected(class_claim_spec("a", "nic", RED_AMS_SCOPE), "pool_closed");
    harness.assert_rejected(
        class_claim_spec("a", "nic", BLUE_AMS_SCOPE),
        "pool_closed all",
    );
    harness.assert_rejected(release_request("red", None), "pool_closed");
    let in_use = |cidr, spec| ClaimSpec {
        recovery: true,
        ..with_exact_cidr(cidr, spec)
    };
    harness.claim(in_use(
        "10.0.7.2/32",
        class_claim_spec("a", "nic", BLUE_AMS_SCOPE),
    ));
    harness.claim(in_use(
        "10.0.4.0/22",
        scope_range_claim_spec("blue", "net", "network=blue"),
    ));
    harness.assert_treated_as_retry(in_use(
        "10.0.0.0/22",
        scope_range_claim_spec("red", "net", "network=red"),
    ));
    harness.assert_rejected(class_claim_spec("b", "nic", BLUE_AMS_SCOPE), "pool_closed");
    harness.ok(Command::RecoveryEnd);
    assert_eq!(
        harness.claim_and_format_block(class_claim_spec("b", "nic", BLUE_AMS_SCOPE)),
        "10.0.7.3/32"
    );
}

#[test]
fn classes_emit_events_and_are_deleted_with_their_tenant() {
    let mut harness = class_chain_harness();
    harness.ok(pool_delete_command("all"));
    harness.ok(Command::TenantDelete {
        tenant: name(TENANT),
    });
    harness.ok(tenant_spec(TENANT));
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
    let operation = Operation::CreateClaim(Box::new(class_claim_spec("a", "nic", "")));
    for command in [
        envelope(ipv4_class_spec("nic", 32, "", "")).command,
        envelope(class_claim_spec("a", "nic", "")).command,
        batch_command(true, vec![operation]),
        claim_edit_command("a", vec![ClaimChange::Class(None)]).if_revision(Some(1)),
        pool_edit_command("p", vec![PoolChange::Classes(Vec::new())]),
    ] {
        assert_eq!(command.since(), 4, "{command:?}");
    }
}
