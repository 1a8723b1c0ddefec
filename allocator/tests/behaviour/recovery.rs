//! Tests of restoring a backup: pools close to new claims, and clients re-register the blocks that they still use.

use allocator::state::RestoreOptions;
use ipam_types::access::{Bearer, TokenHash};
use ipam_types::plan::{PlanAction, PlanChange, PoolPlace};
use ipam_types::recovery::{Completeness, HostDetails, RecoveryReport};

use crate::prelude::*;

const TOKEN_HASH: TokenHash = TokenHash([7; 32]);
const HOUR_MS: u64 = 3_600_000;

/// Pool `p` has a grace period, the claim `a` at .0, `gone` in its grace period at .1, and the lease `leased` at .2.
fn populated_harness() -> StateHarness {
    let mut harness = StateHarness::new();
    harness.ok(Command::Form { cluster_id: 1 });
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/24"),
        grace_lifecycle(60),
    ));
    harness.create_pool(root_pool_spec("q", "10.0.1.0/24"));
    harness.edit_pool("q", vec![PoolChange::Drain(true)]);
    harness.claim(claim_request("a", "p", ""));
    harness.claim(claim_request("gone", "p", ""));
    harness.release("gone");
    let mut leased = claim_request("leased", "p", "");
    leased.lifecycle.ttl_seconds = Some(600);
    harness.claim(leased);
    harness
}

fn restore_options(random: u64) -> RestoreOptions {
    RestoreOptions {
        keep_tokens: false,
        random,
        wall_ms: 2_000_000,
    }
}

fn restore_from_backup(mut harness: StateHarness, random: u64) -> StateHarness {
    harness.state.restore(restore_options(random));
    harness.state.verify().unwrap();
    harness.ok(Command::Form { cluster_id: 2 });
    harness
}

fn recovery_claim_spec(text: &str, pool: &str, cidr: &str) -> ClaimSpec {
    ClaimSpec {
        recovery: true,
        ..claim_request(text, pool, cidr)
    }
}

fn node_block_claim_spec(host: &str, text: &str, cidr: &str) -> ClaimSpec {
    ClaimSpec {
        recovery: !cidr.is_empty(),
        node_block: Some(Box::new(NodeBlock {
            node: name(host),
            prefix_length: 29,
            blocks_max: 2,
            keep_empty_seconds: 1,
        })),
        ..claim_request(text, "net", cidr)
    }
}

fn pool_open_command(pool: &str) -> Command {
    Command::PoolOpen {
        tenant: name(TENANT),
        pool: name(pool),
    }
}

fn is_pool_closed(harness: &StateHarness, pool: &str) -> bool {
    harness.pool_view(pool).closed_since_ms.is_some()
}

#[test]
fn a_restore_names_the_pools_of_its_last_minute_and_remembers_an_unfinished_recovery() {
    for version in [5, 7] {
        let mut harness = StateHarness::at_version(version);
        harness.create_pool(root_pool_spec("idle", "10.0.0.0/24"));
        harness.create_pool(root_pool_spec("busy", "10.0.1.0/24"));
        harness.claim(claim_request("a", "idle", ""));
        // The wall time of the harness follows its index.
        harness.index += HOUR_MS;
        harness.claim(claim_request("b", "busy", ""));
        harness.create_pool(root_pool_spec("new", "10.0.2.0/24"));
        let state = &mut harness.state;
        let completeness = Completeness {
            until_ms: state.clock().wall_ms() + 30_000,
            omits_entries: false,
        };
        state.restore_replayed(restore_options(1), completeness);
        let tail = state.restored_tail().unwrap();
        let pools: Vec<&str> = tail.recent_pools.iter().map(|it| it.1.as_str()).collect();
        assert_eq!(
            (pools, tail.completeness),
            (vec!["busy", "new"], Some(completeness))
        );
        let later = Completeness {
            until_ms: completeness.until_ms + HOUR_MS,
            ..completeness
        };
        state.restore_replayed(restore_options(2), later);
        assert_eq!(
            state.restored_tail().unwrap().completeness,
            Some(completeness)
        );
    }
}

#[test]
fn closed_pool_rejects_claims_retries_and_renewals() {
    let mut harness = populated_harness();
    harness.create_pool(child_pool_spec("sub", "p", "28"));
    let mut harness = restore_from_backup(harness, 1);
    let mut reservation = claim_request("r", "p", "10.0.0.9/32");
    reservation.reservation = true;
    let refused: [TestCommand; 10] = [
        claim_request("new", "p", "").into(),
        claim_request("exact", "p", "10.0.0.9/32").into(),
        reservation.into(),
        claim_request("gone", "p", "").into(),
        claim_request("a", "p", "").into(),
        renew_command("leased", None, None, None).into(),
        confirm_command("a", None, None).into(),
        claim_edit_command("a", vec![ClaimChange::TtlSeconds(Some(5))]).into(),
        child_pool_spec("sub", "p", "28").into(),
        child_pool_spec("other", "p", "28").into(),
    ];
    for given in refused {
        harness.assert_rejected(given, "pool_closed");
    }
    harness.release("a");
    harness.edit_pool("p", vec![PoolChange::Priority(3)]);
    assert!(is_pool_closed(&harness, "p"));
    harness.edit_pool("p", vec![PoolChange::Drain(false)]);
    assert_eq!(harness.claim_block("gone", "p", ""), "10.0.0.1/32");
    assert!(is_pool_closed(&harness, "sub"));
}

#[test]
fn closed_pool_suspends_expiry_and_reopening_restarts_leases() {
    let mut harness = restore_from_backup(populated_harness(), 1);
    for _ in 0..3 {
        harness.advance_time(HOUR_MS);
        assert_eq!(harness.expire(), Swept::default());
    }
    harness.advance_time(590_000);
    harness.ok(pool_open_command("p"));
    harness.advance_time(500_000);
    let swept = harness.expire();
    assert_eq!((swept.expired, swept.reclaimed), (0, 1));
    harness.advance_time(101_000);
    assert_eq!(harness.expire().expired, 1);
}

#[test]
fn recovery_claim_displaces_backup_claim_but_not_recovered_claim() {
    let mut harness = restore_from_backup(populated_harness(), 1);
    let generation = harness.claim_view("leased").generation;
    harness.claim(recovery_claim_spec("b", "p", "10.0.0.1/32"));
    // `a` has moved, and `c` has its former address.
    harness.claim(recovery_claim_spec("c", "p", "10.0.0.0/32"));
    harness.claim(recovery_claim_spec("a", "p", "10.0.0.7/32"));
    harness.assert_treated_as_retry(recovery_claim_spec("leased", "p", "10.0.0.2/32"));
    assert_eq!(harness.claim_view("leased").generation, generation);
    for taken in ["10.0.0.1/32", "10.0.0.2/32", "10.0.0.0/29"] {
        harness.assert_rejected(recovery_claim_spec("d", "p", taken), "address_taken");
    }
    harness.assert_rejected(
        recovery_claim_spec("b", "p", "10.0.0.8/32"),
        "claim_mismatch",
    );
    harness.assert_rejected(recovery_claim_spec("d", "p", ""), "invalid_field");
    harness.ok(pool_open_command("p"));
    assert_eq!(harness.claim_block("gone", "p", ""), "10.0.0.3/32");
}

#[test]
fn recovery_claim_overwrites_owner_and_block_of_same_named_claim() {
    let mut harness = restore_from_backup(populated_harness(), 1);
    let before = harness.claim_view("a").generation;
    let owned = harness.claim(ClaimSpec {
        owner: Some(parse_owner("team")),
        ..recovery_claim_spec("a", "p", "10.0.0.0/32")
    });
    assert!(owned.generation > before);
    harness.claim(recovery_claim_spec("leased", "p", "10.0.0.64/26"));
    assert_eq!(harness.pool_view("p").claims.allocated, 2);
    // A draining pool accepts recovery claims, and still drains once it is open.
    harness.claim(recovery_claim_spec("late", "q", "10.0.1.5/32"));
    harness.ok(pool_open_command("q"));
    harness.assert_rejected(claim_request("new", "q", ""), "pool_draining");
}

#[test]
fn a_recovery_claim_replaces_nothing_in_an_open_pool() {
    let mut harness = restore_from_backup(populated_harness(), 1);
    harness.ok(pool_open_command("p"));
    harness.assert_rejected(
        recovery_claim_spec("b", "p", "10.0.0.0/32"),
        "address_taken",
    );
    harness.assert_rejected(
        recovery_claim_spec("b", "p", "10.0.0.1/32"),
        "address_taken",
    );
    harness.assert_rejected(
        recovery_claim_spec("a", "p", "10.0.0.9/32"),
        "claim_mismatch",
    );
    harness.claim(recovery_claim_spec("b", "p", "10.0.0.9/32"));
}

#[test]
fn hosts_recover_node_blocks_reassigned_after_the_backup() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("net", "10.0.0.0/24"));
    for (host, pod) in [("x", "x0"), ("y", "y0"), ("idle", "i0")] {
        harness.claim(node_block_claim_spec(host, pod, ""));
    }
    harness.release("i0");
    let mut harness = restore_from_backup(harness, 1);
    harness.advance_time(HOUR_MS);
    harness.expire();
    assert_eq!(
        harness.pool_view("net").children,
        3,
        "no empty block goes back"
    );
    harness.assert_rejected(node_block_claim_spec("x", "x1", ""), "pool_closed");

    harness.assert_treated_as_retry(node_block_claim_spec("x", "x0", "10.0.0.0/32"));
    harness.claim(node_block_claim_spec("x", "x1", "10.0.0.33/32"));
    // Host y's block went to host z after the backup.
    harness.claim(node_block_claim_spec("z", "z0", "10.0.0.9/32"));
    harness.assert_rejected(release_request("y0", None), "claim_not_found");
    harness.assert_rejected(
        node_block_claim_spec("y", "y1", "10.0.0.10/32"),
        "address_taken",
    );
    harness.assert_rejected(
        node_block_claim_spec("z", "z1", "10.0.0.1/32"),
        "address_taken",
    );

    harness.ok(pool_open_command("net"));
    let next = harness.claim(node_block_claim_spec("z", "z1", "")).block;
    assert_eq!(next, parse_cidr("10.0.0.8/32"));
    // A host that was away takes what is still free.
    harness.claim(node_block_claim_spec("late", "l0", "10.0.0.129/32"));
    harness.claim(node_block_claim_spec("late", "l1", ""));
}

#[test]
fn pools_that_the_backup_lacks_start_closed_until_the_recovery_ends() {
    let of_plugin = |text, cidr| PoolSpec {
        labels: labels(&[("cni.network", "podnet")]),
        ..root_pool_spec(text, cidr)
    };
    let mut harness = restore_from_backup(populated_harness(), 1);
    harness.ok(Command::PoolRecover(Box::new(child_pool_spec(
        "sub",
        "p",
        "10.0.0.0/28",
    ))));
    harness.assert_rejected(release_request("a", None), "claim_not_found");
    harness.ok(Command::PoolRecover(Box::new(root_pool_spec(
        "lost",
        "10.3.0.0/24",
    ))));
    harness.ok(pool_open_command("p"));
    harness.ok(pool_open_command("q"));
    harness.create_pool(of_plugin("first-use", "10.1.0.0/24"));
    harness.create_pool(root_pool_spec("new", "10.2.0.0/24"));
    harness.ok(Command::PlanChange(Box::new(PlanChange {
        tenant: root_pool_spec("inserted", "10.5.0.0/24").tenant,
        pool: name("inserted"),
        action: PlanAction::Insert {
            at: PoolPlace::Top(None),
            cidrs: vec!["10.5.0.0/24".parse().unwrap()],
        },
        at_revision: None,
        preview: false,
    })));
    for pool in ["sub", "lost", "first-use", "new", "inserted"] {
        assert!(is_pool_closed(&harness, pool), "{pool}");
    }
    assert_eq!(harness.state.recovery().closed_pools, 5);
    harness.ok(pool_open_command("new"));
    harness.create_pool(child_pool_spec("kid", "new", "10.2.0.0/28"));
    assert!(!is_pool_closed(&harness, "kid"));

    harness.ok(Command::RecoveryEnd);
    harness.create_pool(of_plugin("later", "10.4.0.0/24"));
    for pool in ["sub", "lost", "first-use", "later"] {
        harness.claim_block(pool, pool, "");
    }
}

#[test]
fn two_restores_of_one_backup_share_no_generation_or_revision() {
    let backup = populated_harness().state.revision();
    let [mut one, mut two] =
        [1 << 40, 1 << 45].map(|random| restore_from_backup(populated_harness(), random));
    let [first, second] = [&mut one, &mut two].map(|harness| {
        harness.ok(pool_open_command("p"));
        harness.claim(claim_request("b", "p", ""))
    });
    two.assert_rejected(
        release_request("b", Some(first.generation)),
        "generation_stale",
    );
    let reach =
        |harness: &StateHarness, revision| harness.state.events_reach(EventId::end_of(revision));
    let oldest = two.state.restores()[0].revision;
    for lost in [backup + 1, first.revision] {
        assert_eq!(reach(&two, lost), Err(Compacted { oldest }));
    }
    assert!(reach(&one, second.revision).is_err());
    for known in [0, backup, oldest - 1, second.revision, second.revision + 9] {
        assert_eq!(reach(&two, known), Ok(()));
    }
}

#[test]
fn repeated_restores_keep_counters_json_safe_and_history_searchable() {
    let mut harness = populated_harness();
    let mut generations = vec![harness.claim_view("a").generation];
    for round in 0..60 {
        harness = restore_from_backup(harness, u64::MAX - round);
        let spec = recovery_claim_spec(
            &format!("c{round}"),
            "p",
            &format!("10.0.0.{}/32", round + 9),
        );
        generations.push(harness.claim(spec).generation);
    }
    assert!(generations.is_sorted() && generations[60] < 1 << 53);
    let history = harness
        .state
        .lists()
        .history(&HistoryFilter::default(), None, 1_000);
    let begun = |generation: &u64| {
        let mut holdings = history.items.iter();
        holdings.any(|one| one.generation == *generation && one.from_by.is_some())
    };
    assert!(generations.iter().all(begun));
}

#[test]
fn recovery_report_applies_to_one_restore_only() {
    let report = |restore_revision| {
        Command::RecoveryReport(Box::new(RecoveryReport {
            tenant: name(TENANT),
            node: name("x"),
            restore_revision,
            recovered: 3,
            conflicts: vec![Box::from("taken"); 1_001],
            details: HostDetails::default(),
            roll_call: None,
        }))
    };
    let mut harness = restore_from_backup(populated_harness(), 1);
    let revision = harness.state.restores()[0].revision;
    harness.assert_rejected(report(revision + 1), "invalid_field");
    harness.ok(report(revision));
    let (_, stored) = &harness.state.host_reports(&name(TENANT), None)[0];
    assert_eq!((stored.conflicts, stored.messages.len()), (1_001, 1_000));
    let harness = restore_from_backup(harness, 2);
    assert_eq!(harness.state.host_reports(&name(TENANT), None), []);
}

#[test]
fn host_can_report_and_clear_conflicts_without_a_restore() {
    let report = |count| {
        Command::RecoveryReport(Box::new(RecoveryReport {
            tenant: name(TENANT),
            node: name("x"),
            restore_revision: 0,
            recovered: 0,
            conflicts: vec![Box::from("taken"); count],
            details: HostDetails::default(),
            roll_call: None,
        }))
    };
    let mut harness = populated_harness();
    harness.ok(report(2));
    assert_eq!(harness.state.host_conflict_count(), 2);
    harness.ok(report(0));
    assert_eq!(harness.state.host_reports(&name(TENANT), None), []);
}

#[test]
fn recovered_pool_of_cni_network_starts_closed_without_a_restore() {
    let mut harness = populated_harness();
    harness.ok(Command::PoolRecover(
        root_pool_spec("plain", "10.1.0.0/24").into(),
    ));
    assert!(!is_pool_closed(&harness, "plain"));
    let mut pods = root_pool_spec("net", "10.2.0.0/24");
    pods.labels.insert("cni.network".into(), "podnet".into());
    harness.ok(Command::PoolRecover(pods.into()));

    harness.assert_rejected(node_block_claim_spec("h1", "new", ""), "pool_closed");
    harness.claim(node_block_claim_spec("h1", "running", "10.2.0.0/32"));
    let twin = node_block_claim_spec("h2", "twin", "10.2.0.0/32");
    harness.assert_rejected(twin, "address_taken");
    harness.ok(pool_open_command("net"));
    harness.claim(node_block_claim_spec("h1", "new", ""));
}

#[test]
fn roll_call_keeps_pods_out_of_every_pool_until_it_is_opened() {
    let report = |node, hosts: Option<&[&str]>| {
        Command::RecoveryReport(Box::new(RecoveryReport {
            tenant: name(TENANT),
            node: name(node),
            restore_revision: 0,
            recovered: 0,
            conflicts: Vec::new(),
            details: HostDetails::default(),
            roll_call: hosts.map(|hosts| hosts.iter().map(|host| name(host)).collect()),
        }))
    };
    let pod = |number: u8, pool| claim_request(&format!("cni.{number:040}"), pool, "");
    let mut harness = populated_harness();
    harness.ok(report("controller", Some(&["h1", "h2"])));
    let mut range = root_pool_spec("range", "10.2.0.0/24");
    range.labels.insert("cni.network".into(), "net".into());
    harness.create_pool(range);
    assert!(is_pool_closed(&harness, "range"));
    harness.assert_rejected(pod(1, "p"), "pool_closed");
    harness.claim(claim_request("imported", "p", ""));
    harness.ok(pool_open_command("p"));
    harness.claim(pod(1, "p"));

    harness.ok(report("h1", None));
    assert_eq!(
        harness.state.awaited_hosts(&name(TENANT), None),
        [name("h2")]
    );
    harness.assert_rejected(pod(2, "range"), "pool_closed");
    harness.ok(report("controller", Some(&[])));
    harness.claim(pod(2, "range"));

    harness.ok(report("controller", Some(&["h1"])));
    assert_eq!(
        harness.state.awaited_hosts(&name(TENANT), None),
        [name("h1")]
    );
    assert!(
        !restore_from_backup(harness, 1)
            .state
            .has_roll_call(&name(TENANT))
    );
}

#[test]
fn restore_keeps_access_control_and_needs_new_token_unless_tokens_are_kept() {
    for keep_tokens in [true, false] {
        let mut harness = populated_harness();
        harness.ok(Command::AccessBegin { hash: TOKEN_HASH });
        let restored = harness.state.restore(RestoreOptions {
            keep_tokens,
            ..restore_options(1)
        });
        harness.state.verify().unwrap();
        assert_eq!(restored.tokens_dropped, u64::from(!keep_tokens));
        assert!(harness.state.access_since().is_some());
        assert_eq!(harness.state.awaits_first_token(), !keep_tokens);
        let hash = TokenHash([8; 32]);
        harness.ok(Command::AccessBegin { hash });
        let is_valid = |hash| harness.state.credential_of(&Bearer::Token(hash)).is_some();
        assert_eq!(
            (is_valid(TOKEN_HASH), is_valid(hash)),
            (keep_tokens, !keep_tokens)
        );
        assert!(!harness.state.awaits_first_token());
    }
    assert_eq!(
        restore_from_backup(populated_harness(), 1)
            .state
            .access_since(),
        None
    );
}

#[test]
fn a_recovery_claim_brings_back_a_lease_that_was_extended_after_the_backup() {
    let mut harness = restore_from_backup(populated_harness(), 1);
    let mut extended = recovery_claim_spec("leased", "p", "10.0.0.2/32");
    extended.lifecycle.ttl_seconds = Some(9_000);
    harness.ok(Command::ClaimCreate(Box::new(extended)));
    harness.ok(pool_open_command("p"));
    for _ in 0..2 {
        harness.ok(Command::ClockAdvance { ms: HOUR_MS });
        harness.ok(Command::Expire { holds_max: 100 });
    }
    harness.assert_rejected(claim_request("other", "p", "10.0.0.2/32"), "address_taken");
}

#[test]
fn past_lookup_fails_for_unconfirmed_holder_while_pool_was_closed() {
    let mut harness = populated_harness();
    let wall_ms = harness.state.clock().wall_ms();
    harness.state.restore(RestoreOptions {
        wall_ms,
        ..restore_options(1)
    });
    harness.ok(Command::Form { cluster_id: 2 });
    let holder = |harness: &StateHarness, cidr: &str, ms: u64| {
        let (tenant, space) = (name(TENANT), name("default"));
        let past = harness.state.lookup_at(
            &tenant,
            &space,
            parse_cidr(cidr),
            ipam_types::history::Moment::Time(ms),
        );
        past.ok().map(|past| past.lookup.allocation.is_some())
    };
    let later = |harness: &mut StateHarness| {
        harness.ok(Command::ClockAdvance { ms: 1 });
        harness.state.clock().wall_ms()
    };
    let while_closed = later(&mut harness);
    assert_eq!(holder(&harness, "10.0.0.0/32", while_closed), None);
    later(&mut harness);
    harness.ok(Command::ClaimCreate(Box::new(recovery_claim_spec(
        "a",
        "p",
        "10.0.0.0/32",
    ))));
    harness.claim(recovery_claim_spec("new", "p", "10.0.0.2/32"));
    harness.ok(pool_open_command("p"));
    let when_open = later(&mut harness);
    assert_eq!(holder(&harness, "10.0.0.0/32", while_closed), Some(true));
    assert_eq!(holder(&harness, "10.0.0.2/32", while_closed), None);
    assert_eq!(holder(&harness, "10.0.0.9/32", while_closed), None);
    assert_eq!(holder(&harness, "10.0.0.9/32", when_open), Some(false));
}
