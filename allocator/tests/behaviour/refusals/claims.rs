//! Tests of the reasons for rejecting claims, releases, batches and cluster commands, including exceeded quotas.

use crate::prelude::*;

use super::*;

#[test]
fn invalid_claims_are_rejected() {
    let setup = |harness: &mut StateHarness| {
        harness.create_pool(with_prefix_lengths(
            root_pool_spec("p", "10.0.0.0/24"),
            Some(25),
            Some(28),
            None,
        ));
        harness.claim_block("there", "p", "25");
    };
    let mut length_and_cidr = claim_request("c", "p", "10.0.0.128/26");
    length_and_cidr.prefix_length = Some(27);
    let mut family = claim_request("c", "p", "26");
    family.family = Some(Family::IPv6);
    let mut foreign = claim_request("c", "p", "26");
    foreign.from = from_pool("other/p");
    let mut nobody = claim_request("c", "p", "26");
    nobody.tenant = name("nobody");
    assert_rejection_table(
        setup,
        claim_request("c", "p", "10.0.0.128/25"),
        refusals![
            length_and_cidr => "invalid_field prefixLength",
            nobody => "tenant_not_found nobody",
            claim_request("c", "nothing", "26") => "pool_not_found acme nothing",
            foreign => "pool_not_found other p",
            claim_request("there", "p", "26") => "claim_mismatch there prefixLength",
            family => "family_mismatch family IPv6 IPv4",
            claim_request("c", "p", "2001:db8::/64") => "family_mismatch cidr IPv6 IPv4",
            claim_request("c", "p", "") => "length prefixLength None 25 28",
            claim_request("c", "p", "0") => "length prefixLength Some(0) 25 28",
            claim_request("c", "p", "24") => "length prefixLength Some(24) 25 28",
            claim_request("c", "p", "29") => "length prefixLength Some(29) 25 28",
            claim_request("c", "p", "255") => "length prefixLength Some(255) 25 28",
            claim_request("c", "p", "10.0.0.128/29") => "length cidr Some(29) 25 28",
            claim_request("c", "p", "10.0.1.0/26") => "invalid_field cidr",
            claim_request("c", "p", "10.0.0.64/26") => "address_taken 10.0.0.64/26 10.0.0.0/25",
        ],
    );
    let mut harness = StateHarness::new();
    setup(&mut harness);
    harness.claim_block("c", "p", "26");
    harness.assert_rejected(
        claim_request("d", "p", "25"),
        "pool_exhausted 25 64 Some(26)",
    );
    assert_eq!(harness.claim_block("d", "p", "26"), "10.0.0.192/26");
}

#[test]
fn claim_mismatch_names_first_differing_field() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.create_pool(root_pool_spec("q", "10.1.0.0/24"));
    let spec = || {
        let mut spec = claim_request("c", "p", "28");
        spec.owner = Some(parse_owner("node-1"));
        spec.family = Some(Family::IPv4);
        spec
    };
    harness.claim(spec());
    let changes: [(ClaimSpecMutation, &str); 8] = [
        (|spec| spec.from = from_pool("q"), "pool"),
        (|spec| spec.from = from_pool("nothing"), "pool"),
        (|spec| spec.from = from_pool("other/p"), "pool"),
        (|spec| spec.prefix_length = Some(27), "prefixLength"),
        (|spec| spec.cidr = Some(parse_cidr("10.0.0.16/28")), "cidr"),
        (|spec| spec.family = Some(Family::IPv6), "family"),
        (|spec| spec.owner = None, "owner"),
        (
            |spec| (spec.prefix_length, spec.owner) = (Some(27), None),
            "prefixLength",
        ),
    ];
    for (change, field) in changes {
        let mut other = spec();
        change(&mut other);
        harness.assert_rejected(other, &format!("claim_mismatch c {field}"));
    }
    let mut same = spec();
    same.from = from_pool(&format!("{TENANT}/p"));
    harness.ok(same);
}

#[test]
fn invalid_releases_are_rejected() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.assert_rejected(release_request("c", None), "claim_not_found c 0");
    harness.assert_rejected(release_request("c", Some(1)), "claim_not_found c 0");
    let first = harness.claim(claim_request("c", "p", "")).generation;
    harness.assert_rejected(
        release_request("c", Some(first + 1)),
        &format!("generation_stale {} Some({first})", first + 1),
    );
    harness.ok(release_request("c", Some(first)));
    harness.assert_rejected(
        release_request("c", None),
        &format!("claim_not_found c {first}"),
    );
    harness.assert_rejected(
        release_request("c", Some(first + 1)),
        &format!("claim_not_found c {first}"),
    );
    let mut nobody = release_request("c", None);
    nobody.tenant = name("nobody");
    harness.assert_rejected(nobody, "tenant_not_found nobody");
}

#[test]
fn exceeded_quotas_are_rejected() {
    // Of which quota, its limit, the claims that pass, the one that does not, its refusal.
    let table = rows![
        "claims", 2, "32 32", "32" => "quota claims 2 2 1",
        "ipv4", 20, "28 30", "32" => "quota ipv4Addresses 20 20 1",
        "ipv4", 20, "28", "29" => "quota ipv4Addresses 20 16 8",
        "ipv6", 3, "2001:db8::/63 2001:db8:1::/128", "2001:db8:2::/64" => "quota ipv6Prefixes64 3 3 1",
        "ipv6", 3, "2001:db8::/64", "2001:db8:2::/62" => "quota ipv6Prefixes64 3 1 4",
    ];
    for (quota, limit, credential, refused, expected) in table {
        let mut harness = StateHarness::without_tenant(rules::NEWEST);
        let mut spec = tenant_spec(TENANT);
        match quota {
            "claims" => spec.quota.claims = Some(limit),
            "ipv4" => spec.quota.ipv4_addresses = Some(limit),
            _ => spec.quota.ipv6_prefixes_64 = Some(u128::from(limit)),
        }
        harness.ok(spec);
        harness.create_pool(root_pool_spec(
            "p",
            if quota == "ipv6" {
                "2001:db8::/32"
            } else {
                "10.0.0.0/16"
            },
        ));
        let asked: Vec<_> = credential
            .split(' ')
            .enumerate()
            .map(|(position, wanted)| (format!("c{position}"), wanted))
            .collect();
        for (text, wanted) in &asked {
            harness.claim_block(text, "p", wanted);
        }
        assert_eq!(
            format_rejection(&harness.expect_rejection(claim_request("more", "p", refused))),
            expected
        );
        for (text, _) in &asked {
            harness.release(text);
        }
        harness.claim(claim_request(
            "more",
            "p",
            refused.replace("/62", "/63").as_str(),
        ));
    }
    let mut harness = StateHarness::without_tenant(rules::NEWEST);
    let mut spec = tenant_spec(TENANT);
    spec.quota.pools = Some(2);
    harness.ok(spec);
    harness.create_pool(root_pool_spec("p", "10.0.0.0/16"));
    harness.create_pool(child_pool_spec("kid", "p", "24"));
    harness.assert_rejected(root_pool_spec("q", "10.1.0.0/16"), "quota pools 2 2 1");
    harness.assert_rejected(child_pool_spec("kid2", "p", "24"), "quota pools 2 2 1");
    harness.ok(pool_delete_command("kid"));
    harness.create_pool(root_pool_spec("q", "10.1.0.0/16"));
}

#[test]
fn invalid_batches_are_rejected() {
    let mut harness = StateHarness::new();
    harness.create_pool(root_pool_spec("p", "10.0.0.0/31"));
    let too_many = (0..1_001)
        .map(|number| claim_operation(&format!("c{number}"), "p", ""))
        .collect();
    harness.assert_rejected(
        batch_command(true, too_many),
        "too_many operations 1001 1000",
    );
    let three = || {
        (0..3)
            .map(|number| claim_operation(&format!("c{number}"), "p", ""))
            .collect()
    };
    harness.assert_rejected(
        batch_command(true, three()),
        "batch 2 [not_applied; not_applied; not_together room 32 3 2 Some(31)]",
    );
    let foreign = Command::Batch {
        tenant: name("nobody"),
        atomic: true,
        operations: three(),
    };
    harness.assert_rejected(foreign, "tenant_not_found nobody");
    let mut other = claim_request("c", "p", "");
    other.tenant = name("other");
    let operations = vec![
        claim_operation("c0", "p", ""),
        Operation::CreateClaim(Box::new(other)),
    ];
    harness.assert_rejected(
        batch_command(false, operations),
        "invalid_field operations[1].tenant",
    );
    let absent = vec![
        claim_operation("c0", "p", ""),
        release_operation("absent", None),
        claim_operation("c1", "p", ""),
    ];
    harness.assert_rejected(
        batch_command(true, absent),
        "batch 1 [not_applied; claim_not_found absent 0; not_applied]",
    );
    harness.ok(batch_command(
        true,
        vec![
            claim_operation("c0", "p", ""),
            claim_operation("c1", "p", ""),
        ],
    ));
}

#[test]
fn cluster_forms_once_and_versions_activate_in_order() {
    let mut harness = StateHarness::at_version(1);
    assert_eq!(harness.state.cluster_id(), None);
    harness.ok(Command::Form { cluster_id: 7 });
    let revision = harness.state.revision();
    harness.ok(Command::Form { cluster_id: 7 });
    harness.ok(Command::Tick);
    assert_eq!(harness.state.revision(), revision);
    harness.assert_rejected(Command::Form { cluster_id: 8 }, "already_formed 7");
    assert_eq!(harness.state.cluster_id(), Some(7));
    for version in [0, 1, 3, u32::MAX] {
        let refused = harness.expect_rejection(Command::ActivateVersion { version });
        assert_eq!(
            format_rejection(&refused),
            format!("version_refused 1 {version}")
        );
    }
    harness.ok(Command::ActivateVersion { version: 2 });
    assert_eq!(harness.state.version(), 2);
}
