//! Tests of `nodeBlock` claims, which allocate from per-host child pools that are created and deleted on demand.

use allocator::command::NodeBlock;

use crate::prelude::*;

/// A claim from a host's blocks of `net`: at most two of this length, each deleted after a minute of being empty.
fn on(node: &str, text: &str, length: u8) -> ClaimSpec {
    let mut spec = claim(text, "net", "");
    spec.owner = Some(owner(&format!("{node}/{text}")));
    spec.node_block = Some(Box::new(NodeBlock {
        node: name(node),
        prefix_length: length,
        blocks_max: 2,
        keep_empty_seconds: 60,
    }));
    spec
}

fn net(cidr: &str) -> Harness {
    let mut harness = Harness::newest();
    harness.pool(root("net", cidr));
    harness
}

impl Harness {
    fn take_on(&mut self, node: &str, text: &str) -> String {
        self.claim(on(node, text, 30)).block.to_string()
    }
}

#[test]
fn a_machine_gets_blocks_as_it_needs_them_and_no_more_than_it_may_have() {
    let mut harness = net("10.0.0.0/24");
    let given: Vec<String> = (0..8)
        .map(|number| harness.take_on("a", &format!("a{number}")))
        .collect();
    let expected: Vec<String> = (0..8).map(|last| format!("10.0.0.{last}/32")).collect();
    assert_eq!(given, expected);
    assert_eq!(harness.take_on("b", "b0"), "10.0.0.8/32");
    assert_eq!(harness.view("net").children, 3);
    let revision = harness.state.revision();
    harness.refuses(on("a", "a8", 30), "pool_exhausted");
    assert_eq!(harness.state.revision(), revision);
    // The address that was freed longest ago, in the oldest block that has one.
    harness.release("a6");
    harness.release("a1");
    assert_eq!(harness.take_on("a", "a9"), "10.0.0.1/32");
    assert_eq!(harness.take_on("a", "a10"), "10.0.0.6/32");
}

#[test]
fn block_and_address_come_in_one_write_or_not_at_all() {
    let mut harness = net("10.0.0.0/30");
    let before = harness.state.revision();
    harness.take_on("a", "first");
    assert_eq!(harness.state.revision(), before + 1);
    assert_eq!(
        harness.kinds(1)[..],
        [
            EventKind::PoolCreated,
            EventKind::PoolCreated,
            EventKind::Allocated
        ][..]
    );
    let before = harness.state.digest();
    harness.refuses(on("b", "second", 30), "pool_exhausted");
    harness.ok(Command::TenantEdit(Box::new(TenantEdit {
        tenant: name(TENANT),
        changes: vec![TenantChange::QuotaClaims(Some(1))],
    })));
    harness.refuses(on("a", "third", 30), "quota claims 1 1 1");
    assert_ne!(before, harness.state.digest());
    assert_eq!(harness.view("net").children, 1);
}

#[test]
fn a_repeat_gets_the_same_address_and_another_machine_none_of_it() {
    let mut harness = net("10.0.0.0/24");
    harness.take_on("a", "pod");
    harness.repeats(on("a", "pod", 30));
    harness.refuses(on("b", "pod", 30), "claim_mismatch");
    harness.refuses(claim("pod", "net", ""), "claim_mismatch");
    let block = harness.held("pod").spec.pool().unwrap().name.clone();
    let mut plain = claim("pod", block.as_str(), "");
    plain.owner = Some(owner("a/pod"));
    harness.repeats(plain);
}

#[test]
fn an_empty_block_goes_back_after_its_time_and_one_that_is_used_again_stays() {
    let mut harness = net("10.0.0.0/24");
    harness.take_on("a", "one");
    harness.take_on("b", "two");
    harness.release("one");
    harness.release("two");
    harness.later(30_000);
    harness.take_on("b", "three");
    harness.expire();
    assert_eq!(harness.view("net").children, 2);
    harness.later(31_000);
    assert!(harness.state.next_due_ms().is_some());
    harness.expire();
    assert_eq!(harness.view("net").children, 1);
    assert_eq!(harness.held("three").block, block("10.0.0.5/32"));
    assert_eq!(harness.state.next_due_ms(), None);
    harness.release("three");
    harness.later(61_000);
    harness.expire();
    assert_eq!(harness.view("net").children, 0);
}

#[test]
fn what_is_kept_for_a_holder_keeps_its_block_and_comes_back_to_it() {
    let mut harness = Harness::newest();
    harness.pool(living(root("net", "10.0.0.0/24"), grace(300)));
    for pod in 0..5 {
        harness.take_on("a", &format!("pod{pod}"));
    }
    // The only one in the second block.
    assert_eq!(harness.release("pod4").block, block("10.0.0.4/32"));
    harness.release("pod0");
    harness.later(120_000);
    harness.expire();
    assert_eq!(harness.view("net").children, 2);
    assert_eq!(harness.take_on("a", "pod4"), "10.0.0.4/32");
}

#[test]
fn on_a_link_no_host_gets_an_address_that_none_can_have() {
    let mut harness = Harness::newest();
    harness.pool(gateway(root("net", "10.0.0.0/24"), Gateway::First));
    let given: Vec<String> = ["x", "y"].map(|pod| harness.take_on("a", pod)).into();
    // The pool itself withholds its gateway, so that the first block is the second one.
    assert_eq!(given, ["10.0.0.6/32", "10.0.0.10/32"]);
    harness.refuses(on("b", "z", 32), "invalid_field nodeBlock.prefixLength");
}

#[test]
fn what_does_not_go_with_blocks_of_machines_is_refused() {
    let mut harness = net("10.0.0.0/24");
    let mut exact = on("a", "c", 30);
    exact.cidr = Some(block("10.0.0.9/32"));
    harness.refuses(exact, "invalid_field");
    harness.refuses(within(on("a", "c", 30), "10.0.0.0/25"), "invalid_field");
    let mut none = on("a", "c", 30);
    none.node_block.as_mut().unwrap().blocks_max = 0;
    harness.refuses(none, "invalid_field");
    harness.refuses(
        on("a", "c", 8),
        "length nodeBlock.prefixLength Some(8) 24 32",
    );
    let mut pool = root("other", "10.1.0.0/24");
    pool.keep_empty_seconds = Some(1);
    harness.refuses(pool, "invalid_field");
    assert_eq!(harness.view("net").children, 0);
}

#[test]
fn a_pool_can_be_told_to_go_back_and_to_stay() {
    let mut harness = net("10.0.0.0/24");
    harness.pool(child("part", "net", "26"));
    assert_eq!(harness.state.next_due_ms(), None);
    harness.edit("part", vec![PoolChange::KeepEmptySeconds(Some(10))]);
    assert!(harness.state.next_due_ms().is_some());
    harness.edit("part", vec![PoolChange::KeepEmptySeconds(None)]);
    harness.later(20_000);
    harness.expire();
    harness.edit("part", vec![PoolChange::KeepEmptySeconds(Some(10))]);
    harness.later(11_000);
    harness.expire();
    assert_eq!(harness.view("net").children, 0);
}
