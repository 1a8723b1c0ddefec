//! Nobody gains access through a change of the plan.

use ipam_types::access::*;

use super::*;

fn with_sharing(mut spec: PoolSpec, with: &str) -> PoolSpec {
    spec.shared_with = Sharing::with(with.split_whitespace().map(name).collect());
    spec
}

fn guest_claim_spec(text: &str, pool: &str) -> ClaimSpec {
    ClaimSpec {
        tenant: name("guest"),
        from: from_pool(&format!("{TENANT}/{pool}")),
        ..claim_request(text, pool, "")
    }
}

#[test]
fn pool_merge_does_not_widen_another_tenants_access() {
    let mut harness = StateHarness::new();
    harness.ok(tenant_spec("guest"));
    harness.create_pool(root_pool_spec("private", "10.0.0.0/25"));
    harness.create_pool(with_sharing(
        root_pool_spec("open", "10.0.0.128/25"),
        "guest",
    ));
    harness.claim(guest_claim_spec("a", "open"));
    assert!(
        harness
            .expect_plan_obstacle(merge_change("open", "private"))
            .reason
            .contains("sharedWith")
    );
    let changed = harness.apply_plan_change(merge_change("private", "open"));
    assert_eq!(
        (changed.holders[0].claim.clone(), changed.access.len()),
        (None, 1)
    );
    harness.assert_treated_as_retry(guest_claim_spec("a", "open"));
    assert_eq!(
        harness.claim(guest_claim_spec("b", "open")).block,
        parse_cidr("10.0.0.129/32")
    );
    harness.assert_rejected(guest_claim_spec("c", "private"), "pool_not_found");
    for with in [Sharing::Everyone, Sharing::Private] {
        harness.edit_pool("private", vec![PoolChange::SharedWith(with)]);
    }
    harness.assert_rejected(guest_claim_spec("c", "open"), "pool_not_found");
}

#[test]
fn a_child_grows_in_another_tenants_pool_only_while_that_is_shared() {
    let mut harness = StateHarness::new();
    harness.ok(tenant_spec("host"));
    let of_host = |spec: PoolSpec| PoolSpec {
        tenant: name("host"),
        ..spec
    };
    harness.create_pool(of_host(with_sharing(
        root_pool_spec("big", "10.0.0.0/16"),
        TENANT,
    )));
    let mut mine = child_pool_spec("mine", "big", "24");
    if let PoolSource::Child { parent, .. } = &mut mine.source {
        parent.tenant = Some(name("host"));
    }
    harness.create_pool(mine);
    let changed = harness.apply_plan_change(resize_change("mine", "10.0.0.0/23"));
    assert_eq!(
        changed.after.len(),
        1,
        "the other tenant's pool is not shown"
    );
    harness.assert_rejected(
        move_change("mine", place_at_space_root("red"), true),
        "plan_blocked",
    );
    harness.ok(Command::PoolEdit(Box::new(PoolEdit {
        tenant: name("host"),
        pool: name("big"),
        if_revision: None,
        changes: vec![PoolChange::SharedWith(Sharing::Private)],
    })));
    harness.assert_rejected(resize_change("mine", "10.0.0.0/22"), "plan_blocked");
    harness.apply_plan_change(split_change("mine", 24, false));
    harness.apply_plan_change(PlanChange {
        tenant: name("host"),
        ..rename_change("big", "large")
    });
}

#[test]
fn plan_change_cannot_give_a_token_access_to_another_pool() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("pods", "10.0.0.0/25"));
    harness.create_pool(root_pool_spec("servers", "10.0.0.128/25"));
    let grant = NodeGrant {
        tenant: name(TENANT),
        node: Some(name("n1")),
        pools: vec![name("pods"), name("future")],
        make_pools: false,
    };
    harness.ok(Command::CredentialCreate(Box::new(CredentialSpec {
        name: name("n1"),
        bearer: Bearer::Token(TokenHash([1; 32])),
        grants: vec![Grant::Node(Box::new(grant.clone()))],
        ends_at_ms: None,
    })));
    for change in [
        merge_change("pods", "servers"),
        rename_change("servers", "future"),
    ] {
        assert!(
            harness
                .expect_plan_obstacle(change)
                .reason
                .contains("token or binding n1")
        );
    }
    assert_eq!(
        harness
            .apply_plan_change(rename_change("pods", "all"))
            .access
            .len(),
        1
    );
    assert!(harness.state.node_lists(&grant, &name("all")));
    harness.apply_plan_change(merge_change("all", "servers"));
    assert!(!harness.state.node_lists(&grant, &name("all")));
    harness.assert_rejected(
        claim_request("x", "pods", "10.0.0.200/32"),
        "invalid_field cidr",
    );
}
