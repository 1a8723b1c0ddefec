//! Changes of the plan that are refused, and the limit on their size.

use std::assert_matches;

use allocator::state::RestoreOptions;

use super::*;

#[test]
fn rejected_plan_change_names_the_obstacle() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("site", "10.0.0.0/16"));
    harness.create_pool(root_pool_spec("six", "2001:db8::/32"));
    harness.create_pool(with_gateway_and_grace(child_pool_spec(
        "lan",
        "site",
        "10.0.0.0/24",
    )));
    let mut strict = with_gateway_and_grace(child_pool_spec("strict", "site", "10.0.1.0/24"));
    strict.lifecycle.max_ttl_seconds = Some(60);
    harness.create_pool(strict);
    harness.create_pool(with_gateway(
        child_pool_spec("late", "site", "10.0.4.0/24"),
        Gateway::Last,
    ));
    let mut hosts = LeasedHosts::default();
    hosts.add(&mut harness, claim_request("host", "lan", "10.0.0.65/32"));
    harness.claim_block("wide", "lan", "10.0.0.128/27");
    harness.claim_block("loose", "site", "10.0.9.0/24");
    harness.claim_block("user", "late", "");
    for (change, expected) in [
        (
            resize_change("lan", "10.0.0.0/25"),
            "plan_blocked 10.0.0.128/27",
        ),
        (
            resize_change("lan", "10.0.0.0/23"),
            "plan_blocked 10.0.1.0/24",
        ),
        (
            resize_change("lan", "10.0.0.0/24 10.1.0.0/24"),
            "plan_blocked",
        ),
        (
            resize_change("lan", "10.0.0.0/24 10.0.0.0/25"),
            "invalid_field cidrs[1]",
        ),
        (resize_change("lan", "2001:db8::/64"), "family_mismatch"),
        (resize_change("lan", ""), "invalid_field cidrs"),
        (resize_change("late", "10.0.4.0/25"), "plan_blocked"),
        (
            resize_change("site", "10.0.0.0/21"),
            "plan_blocked 10.0.9.0/24",
        ),
        (split_change("lan", 28, false), "plan_blocked 10.0.0.128/27"),
        (split_change("lan", 26, true), "plan_blocked 10.0.0.65/32"),
        (split_change("lan", 24, false), "invalid_field prefixLength"),
        (
            split_change("site", 25, false),
            "invalid_field prefixLength",
        ),
        (merge_change("strict", "lan"), "plan_blocked 10.0.0.65/32"),
        (merge_change("lan", "site"), "plan_blocked"),
        (merge_change("lan", "lan"), "invalid_field pools"),
        (merge_change("site", "six"), "plan_blocked"),
        (
            move_change("site", place_under_parent("lan"), true),
            "plan_blocked",
        ),
        (
            move_change("lan", place_under_parent("six"), true),
            "plan_blocked",
        ),
        (
            insert_change("new", place_under_parent("site"), "10.0.9.0/25"),
            "plan_blocked 10.0.9.0/24",
        ),
        (
            insert_change("new", place_under_parent("site"), "10.0.0.0/25"),
            "plan_blocked 10.0.0.0/24",
        ),
        (
            insert_change("new", PoolPlace::Top(None), "10.0.0.0/17"),
            "plan_blocked",
        ),
        (
            insert_change("lan", place_under_parent("site"), "10.0.0.0/22"),
            "already_exists",
        ),
        (rename_change("lan", "site"), "already_exists"),
        (rename_change("none", "new"), "pool_not_found"),
    ] {
        harness.assert_rejected(change, expected);
    }
    harness.ok(tenant_edit_command(vec![TenantChange::QuotaPools(Some(5))]));
    harness.assert_rejected(split_change("lan", 25, false), "quota");
    harness.apply_plan_change(merge_change("lan", "strict"));
}

#[test]
fn plan_change_is_rejected_if_claim_or_edit_made_its_preview_stale() {
    let (mut harness, mut hosts) = (StateHarness::new(), LeasedHosts::default());
    harness.create_pool(root_pool_spec("site", "10.0.0.0/16"));
    harness.create_pool(child_pool_spec("lan", "site", "24"));
    hosts.add(&mut harness, claim_request("a", "lan", ""));
    let at = |revision: u64| PlanChange {
        at_revision: Some(revision),
        ..resize_change("lan", "10.0.0.0/23")
    };
    let seen_revision = harness.state.revision();
    harness.claim_block("b", "lan", "");
    harness.assert_rejected(at(seen_revision), "revision_mismatch");
    harness.edit_pool("site", vec![PoolChange::Mtu(Some(1_400))]);
    harness.assert_rejected(at(seen_revision + 1), "revision_mismatch");
    harness.assert_rejected(at(seen_revision + 9), "revision_mismatch");
    harness.ok(renew_command("a", Some("a"), None, None));
    harness.claim_block("elsewhere", "site", "10.0.9.0/24");
    harness.ok(at(seen_revision + 2));
}

#[test]
fn late_cascade_spares_claims_merged_into_its_pool() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("a", "10.0.0.0/24"));
    harness.create_pool(root_pool_spec("b", "10.0.1.0/24"));
    harness.claim_block("host", "b", "");
    let as_of_revision = harness.state.revision();
    harness.apply_plan_change(merge_change("a", "b"));
    harness.ok(Command::PoolCascade(PoolCascade {
        tenant: name(TENANT),
        pool: name("a"),
        as_of_revision,
        limit: None,
        if_revision: None,
    }));
    assert_eq!(harness.claim_view("host").pool, name("a"));
}

#[test]
fn restored_state_keeps_plan_changes_and_closed_pools_cannot_shrink() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("lan", "10.0.0.0/24"));
    harness.apply_plan_change(split_change("lan", 25, false));
    harness.state = State::from_pages(harness.state.snapshot().pages()).unwrap();
    harness.state.restore(RestoreOptions {
        keep_tokens: false,
        random: 1,
        wall_ms: 2_000_000,
    });
    harness.assert_rejected(resize_change("lan-1", "10.0.0.0/26"), "pool_closed");
    harness.assert_rejected(claim_request("a", "lan", ""), "pool_closed");
    let recovered = harness.claim(ClaimSpec {
        recovery: true,
        ..claim_request("a", "lan", "10.0.0.200/32")
    });
    assert_eq!(recovered.pool, name("lan-2"));

    // Changes that the backup lacks are repeated, and open nothing.
    harness.ok(merge_change("lan-1", "lan-2"));
    harness.ok(resize_change("lan-1", "10.0.0.0/23"));
    harness.ok(plan_change("lan-1", PlanAction::Rename(name("wide"))));
    harness.ok(move_change("wide", place_at_space_root("red"), false));
    harness.ok(split_change("wide", 24, false));
    harness.assert_rejected(claim_request("b", "wide-2", ""), "pool_closed");
    harness.claim(ClaimSpec {
        recovery: true,
        ..claim_request("b", "wide", "10.0.1.7/32")
    });
    harness.ok(pool_open_command("wide-1"));
    harness.assert_rejected(merge_change("wide-1", "wide-2"), "pool_closed");
}

fn pool_open_command(pool: &str) -> Command {
    Command::PoolOpen {
        tenant: name(TENANT),
        pool: name(pool),
    }
}

#[test]
fn merge_keeps_lease_extension_of_later_opened_pool() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("early", "10.0.0.0/24"));
    harness.create_pool(root_pool_spec("late", "10.0.1.0/24"));
    let mut leased = claim_request("host", "late", "");
    leased.lifecycle.ttl_seconds = Some(3_600);
    harness.claim(leased);
    harness.state = State::from_pages(harness.state.snapshot().pages()).unwrap();
    harness.state.restore(RestoreOptions {
        keep_tokens: false,
        random: 1,
        wall_ms: 2_000_000,
    });
    harness.ok(pool_open_command("early"));
    harness.advance_time(3_000_000);
    harness.ok(pool_open_command("late"));
    harness.ok(merge_change("early", "late"));
    harness.advance_time(3_000_000);
    harness.ok(Command::Tick);
    assert_eq!(harness.claim_view("host").pool, name("early"));
}

#[test]
fn cidr_end_reservations_never_move_onto_an_allocation() {
    let mut harness = StateHarness::new();
    let mut lan = root_pool_spec("lan", "10.0.0.0/24");
    lan.reservations = Some(EndReservations {
        leading: 10,
        trailing: 0,
        unit_prefix_length: None,
    });
    harness.create_pool(lan);
    harness.claim_block("host", "lan", "10.0.0.130/32");
    harness.assert_rejected(split_change("lan", 25, true), "plan_blocked");
    harness.assert_rejected(resize_change("lan", "10.0.0.128/25"), "plan_blocked");
    harness.ok(split_change("lan", 25, false));
    harness.claim_block("next", "lan", "10.0.0.131/32");
    harness.assert_rejected(
        claim_request("first", "lan", "10.0.0.9/32"),
        "address_taken",
    );
}

#[test]
fn plan_change_moves_at_most_65536_claims() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/15"));
    let claims = (0..=PLAN_CLAIMS_MAX)
        .map(|number| TestCommand::from(claim_request(&format!("c{number}"), "p", "")).0);
    let run = |harness: &mut StateHarness, request: TestCommand| {
        harness.state.command_apply(&envelope(request)).result
    };
    for command in claims {
        run(&mut harness, command.into()).unwrap();
    }
    let refused = run(&mut harness, split_change("p", 18, false).into());
    assert_matches!(refused, Err(Rejection::PlanBlocked(it)) if it.reason.contains("in steps"));
    run(&mut harness, release_request("c0", None).into()).unwrap();
    run(&mut harness, split_change("p", 18, false).into()).unwrap();
    assert_eq!(harness.pool_view("p-4").claims.allocated, 16_384);
    harness.state.verify().unwrap();
}

#[test]
fn plan_change_that_breaks_cni_network_or_next_hop_is_rejected() {
    let mut harness = StateHarness::new();
    let mut pods = root_pool_spec("pods", "10.1.0.0/24");
    pods.labels = labels(&[("cni.network", "net")]);
    harness.create_pool(pods);
    harness.assert_rejected(
        move_change("pods", place_at_space_root("red"), false),
        "plan_blocked",
    );

    let mut lan = with_gateway(root_pool_spec("lan", "10.0.0.0/24"), Gateway::First);
    let route = Route {
        dst: parse_cidr("10.99.0.0/16"),
        gw: Some(address("10.0.0.5")),
        mtu: None,
        advmss: None,
        priority: None,
        table: None,
        scope: None,
    };
    lan.network_config.routes = Some([route].into());
    harness.create_pool(lan);
    harness.assert_rejected(split_change("lan", 25, true), "plan_blocked");
    harness.ok(split_change("lan", 25, false));
    harness.ok(move_change("lan-2", place_at_space_root("red"), false));
}

#[test]
fn version_4_refuses_changes_that_free_the_shared_gateway_of_a_split() {
    for lan in [
        root_pool_spec("lan", "10.0.0.0/24"),
        child_pool_spec("lan", "site", "10.1.0.0/24"),
    ] {
        let mut harness = StateHarness::at_version(4);
        harness.create_pool(root_pool_spec("site", "10.1.0.0/16"));
        let first = harness.create_pool(with_gateway(lan, Gateway::First)).cidrs[0].cidr;
        let at = |host: u8| first.to_string().replace(".0/24", &format!(".{host}"));
        let move_to = |pool: &str, host: u8| {
            let gateway = Gateway::Address(address(&at(host)));
            pool_edit_command(pool, vec![PoolChange::Gateway(Some(gateway))])
        };
        harness.ok(split_change("lan", 26, false));
        harness.ok(Command::AliasDelete {
            tenant: name(TENANT),
            alias: name("lan"),
        });
        harness.claim_block("host", "lan-2", "");
        harness.claim_block("other", "lan-3", &format!("{}/32", at(130)));
        for command in [
            pool_delete_command("lan-1"),
            cascade_delete_command(&harness, "lan-1"),
            move_to("lan-2", 200),
            move_to("lan-2", 130),
            pool_edit_command("lan-1", vec![PoolChange::Subnet(None)]),
        ] {
            harness.assert_rejected(command, "plan_blocked");
        }
        harness.assert_rejected(
            move_change("lan-1", place_at_space_root("red"), false),
            "plan_blocked",
        );

        // The router gets a new address, in the last part.
        harness.ok(move_to("lan-4", 200));
        harness.ok(move_to("lan-1", 200));
        harness.assert_rejected(
            pool_edit_command("lan-1", vec![exclusions_change(&[])]),
            "plan_blocked",
        );
        harness.assert_rejected(
            resize_change("lan-1", &format!("{}/27", at(32))),
            "plan_blocked",
        );
        harness.ok(move_to("lan-2", 200));
        harness.assert_rejected(pool_delete_command("lan-1"), "plan_blocked");
        harness.ok(move_to("lan-3", 200));
        harness.ok(pool_delete_command("lan-1"));
        harness.assert_rejected(pool_delete_command("lan-4"), "plan_blocked");
    }
}

fn cascade_delete_command(harness: &StateHarness, pool: &str) -> Command {
    Command::PoolCascade(PoolCascade {
        tenant: name(TENANT),
        pool: name(pool),
        as_of_revision: harness.state.revision(),
        limit: None,
        if_revision: None,
    })
}

#[test]
fn version_4_prevents_deleting_split_pool_that_holds_shared_gateway() {
    let mut harness = StateHarness::at_version(4);
    harness.create_pool(root_pool_spec("site", "10.1.0.0/16"));
    harness.create_pool(with_gateway(
        child_pool_spec("lan", "site", "10.1.0.0/24"),
        Gateway::First,
    ));
    let keep_empty =
        |pool, seconds| pool_edit_command(pool, vec![PoolChange::KeepEmptySeconds(seconds)]);
    harness.ok(keep_empty("lan", Some(60)));
    harness.assert_rejected(split_change("lan", 25, false), "plan_blocked");
    harness.ok(keep_empty("lan", None));
    harness.ok(split_change("lan", 25, false));
    harness.assert_rejected(keep_empty("lan-1", Some(60)), "plan_blocked");
    harness.assert_rejected(
        with_gateway(
            child_pool_spec("kid", "lan-1", "10.1.0.32/27"),
            Gateway::Last,
        ),
        "plan_blocked",
    );
    harness.ok(insert_change(
        "mid",
        place_under_parent("site"),
        "10.1.0.0/25",
    ));
    harness.assert_rejected(cascade_delete_command(&harness, "mid"), "plan_blocked");
    harness.ok(cascade_delete_command(&harness, "site"));
}

#[test]
fn version_4_refuses_a_new_gateway_that_another_pool_could_allocate() {
    let mut harness = StateHarness::at_version(4);
    harness.create_pool(with_gateway(
        root_pool_spec("lan", "10.0.0.0/24"),
        Gateway::First,
    ));
    harness.create_pool(with_gateway(
        child_pool_spec("kid", "lan", "10.0.0.128/26"),
        Gateway::Last,
    ));
    harness.claim_block("host", "lan", "10.0.0.200/32");
    harness.assert_rejected(split_change("lan", 25, true), "plan_blocked");
    harness.edit_pool(
        "kid",
        vec![exclusions_change(&[("10.0.0.129", "10.0.0.129")])],
    );
    harness.ok(split_change("lan", 25, true));

    harness.create_pool(root_pool_spec("red", "10.1.0.0/24"));
    harness.ok(move_change("red", place_at_space_root("red"), false));
    harness.create_pool(with_gateway(
        root_pool_spec("net", "10.1.0.0/24"),
        Gateway::First,
    ));
    harness.claim_block("other", "net", "10.1.0.200/32");
    harness.ok(split_change("net", 25, false));
    harness.assert_rejected(
        move_change("net-2", place_under_parent("red"), false),
        "plan_blocked",
    );
    harness.edit_pool("red", vec![exclusions_change(&[("10.1.0.1", "10.1.0.1")])]);
    harness.ok(move_change("net-2", place_under_parent("red"), false));
}

#[test]
fn recovery_claim_resolves_alias_to_matching_part() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("lan", "10.0.0.0/24"));
    harness.ok(split_change("lan", 25, false));
    harness.ok(move_change("lan-1", place_at_space_root("red"), false));
    harness.ok(resize_change("lan-1", "10.0.0.0/24"));
    harness.state = State::from_pages(harness.state.snapshot().pages()).unwrap();
    harness.state.restore(RestoreOptions {
        keep_tokens: false,
        random: 1,
        wall_ms: 2_000_000,
    });
    let recovered = harness.claim(ClaimSpec {
        recovery: true,
        ..claim_request("a", "lan", "10.0.0.200/32")
    });
    assert_eq!(recovered.pool, name("lan-2"));
}
