//! Sparse pools, growth, preferred addresses and handover.

use std::assert_matches;

use super::*;

fn grow_command(text: &str, generation: u64, prefix_length: u8) -> Command {
    Command::ClaimGrow(ClaimGrow {
        tenant: name(TENANT),
        name: name(text),
        generation,
        prefix_length,
    })
}

fn handover_command(text: &str, generation: u64, to: &str) -> Command {
    Command::ClaimHandover(ClaimHandover {
        tenant: name(TENANT),
        name: name(text),
        generation,
        owner: parse_owner(to),
    })
}

pub(super) fn claim_history(harness: &StateHarness, claim: &str) -> Vec<HoldingView> {
    let filter = HistoryFilter {
        claim: Some(name(claim)),
        ..HistoryFilter::default()
    };
    harness.state.lists().history(&filter, None, 100).items
}

#[test]
fn each_claim_in_a_sparse_pool_can_grow_fourfold() {
    let mut harness = StateHarness::new();
    harness.create_pool(PoolSpec {
        sparse: true,
        ..with_lifecycle(root_pool_spec("p", "2001:db8::/52"), grace_lifecycle(60))
    });
    let customers = ["a", "b", "c", "d"];
    let got = customers.map(|customer| harness.claim_block(customer, "p", "56"));
    assert_eq!(
        got.join(" "),
        "2001:db8::/56 2001:db8:0:800::/56 2001:db8:0:400::/56 2001:db8:0:c00::/56"
    );
    for customer in customers {
        let before = harness.claim_view(customer);
        harness.ok(grow_command(customer, before.generation, 54));
        harness.ok(grow_command(customer, before.generation, 54));
        let after = harness.claim_view(customer);
        assert!(after.block.contains(before.block) && after.generation > before.generation);
        let late = harness.ok(release_request(customer, Some(before.generation)));
        assert_matches!(late, Outcome::ClaimAlreadyReleased(_));
        let blocks: Vec<Prefix> = claim_history(&harness, customer)
            .iter()
            .map(|it| it.cidr)
            .collect();
        assert_eq!(blocks, [before.block, after.block]);
        for length in ["56", "54"] {
            harness.assert_treated_as_retry(claim_request(customer, "p", length));
            harness.release(customer);
            assert_eq!(
                harness.claim_block(customer, "p", length),
                after.block.to_string()
            );
        }
    }
    let generation = harness.claim_view("a").generation;
    harness.assert_rejected(grow_command("a", generation, 53), "address_taken");
    harness.assert_rejected(
        grow_command("a", generation, 55),
        "invalid_field prefixLength",
    );
    harness.assert_rejected(grow_command("a", generation - 1, 53), "generation_stale");
    let next_fit = PoolChange::Strategy(Strategy::NextFit);
    harness.assert_rejected(
        pool_edit_command("p", vec![next_fit]),
        "invalid_field sparse",
    );
}

#[test]
fn claim_growth_counts_against_tenant_quota() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    let generation = harness
        .claim(claim_request("a", "p", "10.0.0.16/28"))
        .generation;
    harness.ok(tenant_edit_command(vec![TenantChange::QuotaIpv4Addresses(
        Some(32),
    )]));
    harness.assert_rejected(grow_command("a", generation, 26), "quota");
    harness.ok(grow_command("a", generation, 27));
    harness.assert_treated_as_retry(claim_request("a", "p", "10.0.0.16/28"));
}

#[test]
fn a_preferred_address_is_taken_if_free_and_otherwise_the_next() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_gateway_and_grace(root_pool_spec("p", "10.0.0.0/24")));
    let preferring = |text: &str, address: &str| ClaimSpec {
        preferred: Some(parse_cidr(address)),
        ..claim_request(text, "p", "")
    };
    for (text, address, got) in [
        ("a", "10.0.0.50/32", "10.0.0.50/32"),
        ("b", "10.0.0.50/32", "10.0.0.51/32"),
        ("c", "10.0.0.255/32", "10.0.0.2/32"),
        ("d", "10.0.0.48/28", "10.0.0.64/28"),
    ] {
        assert_eq!(
            harness.claim(preferring(text, address)).block,
            parse_cidr(got)
        );
        harness.assert_treated_as_retry(preferring(text, address));
    }
    harness.release("b");
    let back = harness.claim(preferring("b", "10.0.0.99/32"));
    assert_eq!(
        back.block,
        parse_cidr("10.0.0.51/32"),
        "a return comes first"
    );
    harness.assert_rejected(preferring("e", "10.9.0.1/32"), "invalid_field preferred");
}

#[test]
fn a_handover_never_frees_the_address() {
    let (mut harness, mut hosts) = (StateHarness::new(), LeasedHosts::default());
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    hosts.add(&mut harness, claim_request("vm", "p", ""));
    let (before, revision) = (harness.claim_view("vm"), harness.state.revision());
    harness.ok(handover_command("vm", before.generation, "host-2"));
    harness.ok(handover_command("vm", before.generation, "host-2"));
    harness.assert_rejected(
        handover_command("vm", before.generation, "host-3"),
        "generation_stale",
    );
    harness.ok(release_request("vm", Some(before.generation)));
    harness.assert_rejected(
        renew_command("vm", Some("vm"), None, None),
        "not_the_holder",
    );
    harness.ok(renew_command("vm", Some("host-2"), None, None));
    assert_eq!(harness.claim_view("vm").block, before.block);
    let owners: Vec<_> = claim_history(&harness, "vm")
        .into_iter()
        .map(|it| it.owner.unwrap())
        .collect();
    assert_eq!(owners, [parse_owner("vm"), parse_owner("host-2")]);
    for (at, expected) in [(revision, "vm"), (revision + 1, "host-2")] {
        let (tenant, space) = (name(TENANT), name("default"));
        let past = harness
            .state
            .lookup_at(&tenant, &space, before.block, Moment::Revision(at));
        assert_eq!(
            past.unwrap().lookup.allocation.unwrap().owner,
            Some(parse_owner(expected))
        );
    }
    let events = harness
        .state
        .events(Some(EventId::end_of(revision)), 9)
        .unwrap()
        .items;
    let kinds: Vec<EventKind> = events.iter().map(|event| event.kind).collect();
    assert_eq!(kinds, [EventKind::ClaimHandedOver, EventKind::Renewed]);
}

#[test]
fn an_imported_claim_can_say_from_which_length_it_has_grown() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    let grown = |wanted: &str, length: u8| ClaimSpec {
        grown_from: Some(length),
        ..claim_request("a", "p", wanted)
    };
    for (wanted, length) in [("26", 28), ("10.0.0.0/26", 26), ("10.0.0.0/26", 33)] {
        harness.assert_rejected(grown(wanted, length), "invalid_field grownFrom");
    }
    assert_eq!(harness.claim(grown("10.0.0.0/26", 28)).grown_from, Some(28));
    harness.assert_treated_as_retry(claim_request("a", "p", "28"));
    harness.assert_rejected(claim_request("a", "p", "29"), "claim_mismatch");
}
