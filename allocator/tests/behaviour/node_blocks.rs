//! Tests of `nodeBlock` claims, which allocate from per-host child pools that are created and deleted on demand.

use ipam_types::command::NodeBlock;

use crate::prelude::*;

/// A claim from a host's blocks of `net`: at most two of this length, each deleted after a minute of being empty.
fn node_block_claim_spec(node: &str, text: &str, length: u8) -> ClaimSpec {
    let mut spec = claim_request(text, "net", "");
    spec.owner = Some(parse_owner(&format!("{node}/{text}")));
    spec.node_block = Some(Box::new(NodeBlock {
        node: name(node),
        prefix_length: length,
        blocks_max: 2,
        keep_empty_seconds: 60,
    }));
    spec
}

fn net_pool_harness(cidr: &str) -> StateHarness {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("net", cidr));
    harness
}

impl StateHarness {
    fn claim_on_node(&mut self, node: &str, text: &str) -> String {
        self.claim(node_block_claim_spec(node, text, 30))
            .block
            .to_string()
    }
}

#[test]
fn host_gets_node_blocks_on_demand_up_to_its_limit() {
    let mut harness = net_pool_harness("10.0.0.0/24");
    let given: Vec<String> = (0..8)
        .map(|number| harness.claim_on_node("a", &format!("a{number}")))
        .collect();
    let expected: Vec<String> = (0..8).map(|last| format!("10.0.0.{last}/32")).collect();
    assert_eq!(given, expected);
    assert_eq!(harness.claim_on_node("b", "b0"), "10.0.0.8/32");
    assert_eq!(harness.pool_view("net").children, 3);
    let revision = harness.state.revision();
    harness.assert_rejected(node_block_claim_spec("a", "a8", 30), "pool_exhausted");
    assert_eq!(harness.state.revision(), revision);
    // The address that was freed longest ago, in the oldest block that has one.
    harness.release("a6");
    harness.release("a1");
    assert_eq!(harness.claim_on_node("a", "a9"), "10.0.0.1/32");
    assert_eq!(harness.claim_on_node("a", "a10"), "10.0.0.6/32");
}

#[test]
fn node_blocks_fill_their_parent_and_are_never_full_themselves() {
    let mut harness = StateHarness::new();
    // The exclusion leaves three addresses free, but no fourth block.
    harness.create_pool(with_exclusions(
        root_pool_spec("net", "10.0.0.0/28"),
        &[("10.0.0.15", "")],
    ));
    for (node, expected) in [("a", 3_333), ("b", 6_666), ("c", 10_000)] {
        harness.claim_on_node(node, node);
        assert_eq!(harness.pool_view("net").fullness_e4(), Some(expected));
    }
    harness.assert_rejected(node_block_claim_spec("d", "d", 30), "pool_exhausted");
    let block = harness.claim_view("a").pool;
    assert_eq!(harness.pool_view(block.as_str()).fullness_e4(), None);
}

#[test]
fn node_block_and_address_are_allocated_atomically() {
    let mut harness = net_pool_harness("10.0.0.0/30");
    let before = harness.state.revision();
    harness.claim_on_node("a", "first");
    assert_eq!(harness.state.revision(), before + 1);
    assert_eq!(
        harness.event_kinds_after(1)[..],
        [
            EventKind::PoolCreated,
            EventKind::PoolCreated,
            EventKind::Allocated
        ][..]
    );
    let before = harness.state.digest();
    harness.assert_rejected(node_block_claim_spec("b", "second", 30), "pool_exhausted");
    harness.ok(Command::TenantEdit(Box::new(TenantEdit {
        tenant: name(TENANT),
        changes: vec![TenantChange::QuotaClaims(Some(1))],
    })));
    harness.assert_rejected(
        node_block_claim_spec("a", "third", 30),
        "quota claims 1 1 1",
    );
    assert_ne!(before, harness.state.digest());
    assert_eq!(harness.pool_view("net").children, 1);
}

#[test]
fn repeated_node_block_claim_returns_same_address_only_to_its_host() {
    let mut harness = net_pool_harness("10.0.0.0/24");
    harness.claim_on_node("a", "pod");
    harness.assert_treated_as_retry(node_block_claim_spec("a", "pod", 30));
    harness.assert_rejected(node_block_claim_spec("b", "pod", 30), "claim_mismatch");
    harness.assert_rejected(claim_request("pod", "net", ""), "claim_mismatch");
    let block = harness.claim_view("pod").spec.pool().unwrap().name.clone();
    let mut plain = claim_request("pod", block.as_str(), "");
    plain.owner = Some(parse_owner("a/pod"));
    harness.assert_treated_as_retry(plain);
}

#[test]
fn empty_node_block_is_deleted_after_timeout_unless_reused() {
    let mut harness = net_pool_harness("10.0.0.0/24");
    harness.claim_on_node("a", "one");
    harness.claim_on_node("b", "two");
    harness.release("one");
    harness.release("two");
    harness.advance_time(30_000);
    harness.claim_on_node("b", "three");
    harness.expire();
    assert_eq!(harness.pool_view("net").children, 2);
    harness.advance_time(31_000);
    assert!(harness.state.next_due_ms().is_some());
    harness.expire();
    assert_eq!(harness.pool_view("net").children, 1);
    assert_eq!(harness.claim_view("three").block, parse_cidr("10.0.0.5/32"));
    assert_eq!(harness.state.next_due_ms(), None);
    harness.release("three");
    harness.advance_time(61_000);
    harness.expire();
    assert_eq!(harness.pool_view("net").children, 0);
}

#[test]
fn address_in_grace_period_keeps_its_node_block_and_returns() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_lifecycle(
        root_pool_spec("net", "10.0.0.0/24"),
        grace_lifecycle(300),
    ));
    for pod in 0..5 {
        harness.claim_on_node("a", &format!("pod{pod}"));
    }
    // The only one in the second block.
    assert_eq!(harness.release("pod4").block, parse_cidr("10.0.0.4/32"));
    harness.release("pod0");
    harness.advance_time(120_000);
    harness.expire();
    assert_eq!(harness.pool_view("net").children, 2);
    assert_eq!(harness.claim_on_node("a", "pod4"), "10.0.0.4/32");
}

#[test]
fn node_blocks_on_flat_network_skip_unusable_addresses() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_gateway(
        root_pool_spec("net", "10.0.0.0/24"),
        Gateway::First,
    ));
    let given: Vec<String> = ["x", "y"].map(|pod| harness.claim_on_node("a", pod)).into();
    // The pool reserves its gateway, so the first usable block is the second one.
    assert_eq!(given, ["10.0.0.6/32", "10.0.0.10/32"]);
    harness.assert_rejected(
        node_block_claim_spec("b", "z", 32),
        "invalid_field nodeBlock.prefixLength",
    );
}

#[test]
fn fields_incompatible_with_node_blocks_are_rejected() {
    let mut harness = net_pool_harness("10.0.0.0/24");
    let mut exact = node_block_claim_spec("a", "c", 30);
    exact.cidr = Some(parse_cidr("10.0.0.9/32"));
    harness.assert_rejected(exact, "invalid_field");
    harness.assert_rejected(
        with_allowed_ranges(node_block_claim_spec("a", "c", 30), "10.0.0.0/25"),
        "invalid_field",
    );
    let mut none = node_block_claim_spec("a", "c", 30);
    none.node_block.as_mut().unwrap().blocks_max = 0;
    harness.assert_rejected(none, "invalid_field");
    harness.assert_rejected(
        node_block_claim_spec("a", "c", 8),
        "length nodeBlock.prefixLength Some(8) 24 32",
    );
    let mut pool = root_pool_spec("other", "10.1.0.0/24");
    pool.keep_empty_seconds = Some(1);
    harness.assert_rejected(pool, "invalid_field");
    assert_eq!(harness.pool_view("net").children, 0);
}

#[test]
fn keep_empty_seconds_can_be_set_and_cleared() {
    let mut harness = net_pool_harness("10.0.0.0/24");
    harness.create_pool(child_pool_spec("part", "net", "26"));
    assert_eq!(harness.state.next_due_ms(), None);
    harness.edit_pool("part", vec![PoolChange::KeepEmptySeconds(Some(10))]);
    assert!(harness.state.next_due_ms().is_some());
    harness.edit_pool("part", vec![PoolChange::KeepEmptySeconds(None)]);
    harness.advance_time(20_000);
    harness.expire();
    harness.edit_pool("part", vec![PoolChange::KeepEmptySeconds(Some(10))]);
    harness.advance_time(11_000);
    harness.expire();
    assert_eq!(harness.pool_view("net").children, 0);
}
