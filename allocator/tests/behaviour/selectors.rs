//! Tests of claims that choose a pool by label selector: which pools match, their order, and the fallback when one is
//! full.

use crate::prelude::*;

/// `key=value`, `key=a|b`, `key!=a|b`, `key` and `!key`, divided by commas.
pub(crate) fn parse_pool_selector(text: &str) -> PoolSelector {
    let values = |text: &str| text.split('|').map(Box::from).collect();
    let requirement = |text: &str| {
        if let Some((key, list)) = text.split_once("!=") {
            LabelRequirement::NotIn(key.into(), values(list))
        } else if let Some((key, list)) = text.split_once('=') {
            LabelRequirement::In(key.into(), values(list))
        } else if let Some(key) = text.strip_prefix('!') {
            LabelRequirement::Absent(key.into())
        } else {
            LabelRequirement::Exists(text.into())
        }
    };
    PoolSelector {
        tenant: None,
        family: None,
        labels: LabelSelector {
            requirements: text
                .split(',')
                .filter(|text| !text.is_empty())
                .map(requirement)
                .collect(),
        },
    }
}

fn selector_claim_spec(text: &str, selector: PoolSelector) -> ClaimSpec {
    let mut spec = claim_request(text, "unused", "32");
    spec.from = ClaimFrom::Selector(Box::new(selector));
    spec
}

/// The pool and block that a claim by a selector got, or the code-like word of its refusal.
fn try_claim_by_selector(harness: &mut StateHarness, text: &str, wanted: &str) -> String {
    match harness
        .apply_and_verify(selector_claim_spec(text, parse_pool_selector(wanted)))
        .result
    {
        Ok(Outcome::ClaimCreated(view)) => format!("{} {}", view.pool, view.block),
        Err(Rejection::NoPoolMatches { .. }) => "none".into(),
        Err(Rejection::PoolExhausted { pool, .. }) => format!("full {pool}"),
        other => panic!("{other:?}"),
    }
}

/// Name, number, priority, labels.
type LabeledPoolFixture<'a> = (&'a str, u8, u16, &'a [(&'a str, &'a str)]);

/// Pools of two addresses each.
fn labeled_pools_harness(pools: &[LabeledPoolFixture<'_>]) -> StateHarness {
    let mut harness = StateHarness::new();
    for (text, number, priority, pairs) in pools {
        let mut spec = root_pool_spec(text, &format!("10.0.{number}.0/31"));
        spec.priority = *priority;
        spec.labels = labels(pairs);
        harness.create_pool(spec);
    }
    harness
}

#[test]
fn a_selector_finds_pools_by_their_labels() {
    let consumer: &[(&str, &str)] = &[("environment", "consumer"), ("region", "us-east")];
    let table = rows![
        "environment=consumer,region=us-east" => "selector-pool-consumer-b",
        "environment=producer" => "producer",
        "environment" => "consumer-a",
        "environment=consumer|producer,region" => "selector-pool-consumer-b",
        "environment!=consumer,environment" => "producer",
        "!environment" => "unlabelled",
        "environment!=consumer|producer" => "unlabelled",
        "" => "consumer-a",
        "environment=staging" => "none",
        "environment=consumer,!environment" => "none",
    ];
    for (wanted, expected) in table {
        let mut harness = labeled_pools_harness(&[
            ("selector-pool-consumer-b", 2, 100, consumer),
            ("consumer-a", 1, 100, &[("environment", "consumer")]),
            ("producer", 3, 100, &[("environment", "producer")]),
            ("unlabelled", 4, 100, &[]),
        ]);
        let found = try_claim_by_selector(&mut harness, "c", wanted);
        let pool = found.split(' ').next().unwrap();
        assert_eq!(pool, expected, "{wanted}");
    }
}

#[test]
fn selector_tries_pools_by_priority_and_name_and_skips_full_ones() {
    let zone: &[(&str, &str)] = &[("zone", "a")];
    let mut harness = labeled_pools_harness(&[
        ("z-first", 1, 0, zone),
        ("b", 2, 100, zone),
        ("a", 3, 100, zone),
        ("last", 4, 1_000, zone),
    ]);
    let order: Vec<String> = (0..9)
        .map(|number| try_claim_by_selector(&mut harness, &format!("c{number}"), "zone=a"))
        .collect();
    assert_eq!(
        order,
        [
            "z-first 10.0.1.0/32",
            "z-first 10.0.1.1/32",
            "a 10.0.3.0/32",
            "a 10.0.3.1/32",
            "b 10.0.2.0/32",
            "b 10.0.2.1/32",
            "last 10.0.4.0/32",
            "last 10.0.4.1/32",
            "full z-first",
        ]
    );
    // A block freed in any pool serves the next claim.
    harness.release("c5");
    assert_eq!(
        try_claim_by_selector(&mut harness, "again", "zone=a"),
        "b 10.0.2.1/32"
    );
}

#[test]
fn selector_skips_pools_that_reject_for_other_reasons() {
    let zone: &[(&str, &str)] = &[("zone", "a")];
    let mut harness = labeled_pools_harness(&[
        ("draining", 1, 0, zone),
        ("wide", 2, 1, zone),
        ("v6", 3, 2, zone),
    ]);
    harness.edit_pool("draining", vec![PoolChange::Drain(true)]);
    harness.edit_pool("wide", vec![PoolChange::MaxPrefixLength(Some(31))]);
    let mut six = root_pool_spec("six", "2001:db8::/126");
    six.labels = labels(zone);
    six.priority = 3;
    harness.create_pool(six);
    assert_eq!(
        try_claim_by_selector(&mut harness, "c", "zone=a"),
        "v6 10.0.3.0/32"
    );
    let mut of_six = parse_pool_selector("zone=a");
    of_six.family = Some(Family::IPv6);
    let mut spec = selector_claim_spec("d", of_six.clone());
    spec.prefix_length = Some(128);
    assert_eq!(harness.claim(spec).pool, name("six"));
    // If no pool can serve it, the first reason is reported.
    let spec = selector_claim_spec("e", of_six);
    harness.assert_rejected(spec, "length");
}

#[test]
fn selector_prefers_pool_with_holders_grace_block() {
    let zone: &[(&str, &str)] = &[("zone", "a")];
    let mut harness = labeled_pools_harness(&[("first", 1, 0, zone)]);
    let mut second = with_lifecycle(root_pool_spec("second", "10.0.9.0/31"), grace_lifecycle(60));
    second.labels = labels(zone);
    harness.create_pool(second);
    let mut spec = claim_request("c", "second", "32");
    spec.owner = Some(parse_owner("node-1"));
    harness.claim(spec.clone());
    harness.release("c");
    spec.from = ClaimFrom::Selector(Box::new(parse_pool_selector("zone=a")));
    let back = harness.claim(spec);
    assert_eq!((back.pool, back.returned), (name("second"), true));
}

#[test]
fn retry_must_have_same_selector_or_match_the_pool() {
    let mut harness = labeled_pools_harness(&[("p", 1, 100, &[("zone", "a")])]);
    let first = harness.claim(selector_claim_spec("c", parse_pool_selector("zone=a")));
    // Its pool no longer matches: the claim is the same.
    let relabel = LabelsChange {
        clear: true,
        entries: Vec::new(),
    };
    harness.edit_pool("p", vec![PoolChange::Labels(relabel)]);
    match harness.ok(selector_claim_spec("c", parse_pool_selector("zone=a"))) {
        Outcome::ClaimRepeated(view) => {
            assert_eq!((view.generation, view.spec), (first.generation, first.spec));
        }
        other => panic!("{other:?}"),
    }
    for (other, expected) in [
        (
            selector_claim_spec("c", parse_pool_selector("zone=b")),
            "poolSelector",
        ),
        (claim_request("c", "q", "32"), "pool"),
    ] {
        match harness.expect_rejection(other) {
            Rejection::ClaimMismatch { field, .. } => assert_eq!(field, expected),
            other => panic!("{other:?}"),
        }
    }
    let mut named = claim_request("d", "p", "32");
    harness.claim(named.clone());
    named.from = ClaimFrom::Selector(Box::new(parse_pool_selector("")));
    harness.assert_treated_as_retry(named);
    harness.assert_treated_as_retry(claim_request("c", "p", "32"));
}

#[test]
fn edited_labels_and_priorities_apply_to_later_claims() {
    let mut harness = labeled_pools_harness(&[("a", 1, 100, &[("zone", "a")]), ("b", 2, 100, &[])]);
    let set = |value: &str| vec![PoolChange::Labels(labels_change(&[("zone", Some(value))]))];
    harness.edit_pool("b", set("a"));
    harness.edit_pool("b", vec![PoolChange::Priority(1)]);
    assert_eq!(
        try_claim_by_selector(&mut harness, "c", "zone=a"),
        "b 10.0.2.0/32"
    );
    harness.edit_pool("b", set("other"));
    assert_eq!(
        try_claim_by_selector(&mut harness, "d", "zone=a"),
        "a 10.0.1.0/32"
    );
    harness.release("d");
    harness.ok(pool_delete_command("a"));
    assert_eq!(try_claim_by_selector(&mut harness, "e", "zone=a"), "none");
}

#[test]
fn selector_matches_other_tenants_pools_only_if_shared() {
    let mut harness = labeled_pools_harness(&[
        ("private", 1, 0, &[("zone", "a")]),
        ("shared", 2, 100, &[("zone", "a")]),
    ]);
    harness.ok(Command::TenantCreate(Box::new(tenant_spec("b"))));
    harness.edit_pool("shared", vec![PoolChange::SharedWith(Sharing::Everyone)]);
    let of_b = |text: &str, of: Option<&str>| {
        let mut wanted = parse_pool_selector("zone=a");
        wanted.tenant = of.map(name);
        let mut spec = selector_claim_spec(text, wanted);
        spec.tenant = name("b");
        spec
    };
    assert_eq!(harness.claim(of_b("c", Some(TENANT))).pool, name("shared"));
    for hidden in [None, Some("b"), Some("nobody")] {
        harness.assert_rejected(of_b("d", hidden), "no_pool_matches");
    }
}

#[test]
fn selector_claim_reports_exceeded_quota() {
    let mut harness = StateHarness::new();
    let mut spec = tenant_spec("b");
    spec.quota = Quota {
        claims: Some(0),
        ..Quota::default()
    };
    harness.ok(Command::TenantCreate(Box::new(spec)));
    let mut pool = root_pool_spec("p", "10.0.0.0/31");
    pool.tenant = name("b");
    harness.create_pool(pool);
    let mut spec = selector_claim_spec("c", parse_pool_selector(""));
    spec.tenant = name("b");
    harness.assert_rejected(spec, "quota");
}

#[test]
fn claim_by_pool_name_ignores_labels() {
    let mut harness = labeled_pools_harness(&[("p", 1, 100, &[])]);
    let mut spec = claim_request("c", "p", "32");
    spec.from = from_pool("p");
    assert_eq!(harness.claim(spec).pool, name("p"));
}

#[test]
fn selector_sweeps_expired_blocks_pool_by_pool_if_all_are_full() {
    let zone: &[(&str, &str)] = &[("zone", "a")];
    let mut harness = labeled_pools_harness(&[("first", 1, 0, zone)]);
    for (text, cidr) in [("second", "10.0.8.0/31"), ("third", "10.0.9.0/31")] {
        let mut pool = with_lifecycle(root_pool_spec(text, cidr), grace_lifecycle(60));
        pool.labels = labels(zone);
        harness.create_pool(pool);
    }
    for number in 0..6 {
        try_claim_by_selector(&mut harness, &format!("c{number}"), "zone=a");
    }
    // Half of the second pool has expired, and all of the third; nothing in the first expires.
    for text in ["c3", "c4", "c5"] {
        harness.release(text);
    }
    harness.advance_time(59_000);
    assert_eq!(
        try_claim_by_selector(&mut harness, "early", "zone=a"),
        "full first"
    );
    harness.advance_time(1_000);
    let mut wide = selector_claim_spec("wide", parse_pool_selector("zone=a"));
    wide.prefix_length = Some(31);
    assert_eq!(harness.claim(wide.clone()).pool, name("third"));
    // Blocks that the claim did not need stay in their grace period.
    assert_eq!(harness.pool_view("second").claims.released, 1);
    wide.name = name("wider");
    let revision = harness.state.revision();
    harness.assert_rejected(wide, "pool_exhausted");
    assert_eq!(harness.state.revision(), revision);
    assert_eq!(harness.pool_view("second").claims.released, 1);
    assert_eq!(
        try_claim_by_selector(&mut harness, "late", "zone=a"),
        "second 10.0.8.1/32"
    );
}

#[test]
fn selector_tries_next_pool_if_one_would_exceed_quota() {
    let mut harness = StateHarness::new();
    let mut spec = tenant_spec("b");
    spec.quota = Quota {
        ipv4_addresses: Some(100),
        ..Quota::default()
    };
    harness.ok(Command::TenantCreate(Box::new(spec)));
    for (text, cidr, length, priority) in [
        ("wide", "10.0.0.0/16", 24, 1),
        ("narrow", "10.1.0.0/16", 28, 2),
    ] {
        let mut pool = with_prefix_lengths(root_pool_spec(text, cidr), None, None, Some(length));
        (pool.tenant, pool.priority) = (name("b"), priority);
        harness.create_pool(pool);
    }
    let of_b = |text: &str| {
        let mut spec = selector_claim_spec(text, parse_pool_selector(""));
        (spec.tenant, spec.prefix_length) = (name("b"), None);
        spec
    };
    for text in ["1", "2", "3", "4", "5", "6"] {
        assert_eq!(harness.claim(of_b(text)).pool, name("narrow"));
    }
    // If no pool fits, the rejection names the quota that the first would have exceeded.
    match harness.expect_rejection(of_b("7")) {
        Rejection::QuotaExceeded { asked, used, .. } => assert_eq!((asked, used), (256, 96)),
        other => panic!("{other:?}"),
    }
}

#[test]
fn full_pool_is_swept_even_if_another_would_exceed_quota() {
    let mut harness = StateHarness::new();
    let mut spec = tenant_spec("b");
    spec.quota = Quota {
        ipv4_addresses: Some(100),
        ..Quota::default()
    };
    harness.ok(Command::TenantCreate(Box::new(spec)));
    let full = with_lifecycle(root_pool_spec("full", "10.0.0.0/32"), grace_lifecycle(60));
    let wide = with_prefix_lengths(root_pool_spec("wide", "10.1.0.0/16"), None, None, Some(24));
    for mut pool in [full, wide] {
        pool.tenant = name("b");
        harness.create_pool(pool);
    }
    let of_b = |text: &str| {
        let mut spec = selector_claim_spec(text, parse_pool_selector(""));
        (spec.tenant, spec.prefix_length) = (name("b"), None);
        spec
    };
    harness.claim(of_b("first"));
    let mut release = crate::prelude::release_request("first", None);
    release.tenant = name("b");
    harness.ok(Command::ClaimRelease(release));
    harness.assert_rejected(of_b("early"), "pool_exhausted");
    harness.advance_time(61_000);
    assert_eq!(harness.claim(of_b("late")).pool, name("full"));
}
