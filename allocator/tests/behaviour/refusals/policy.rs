//! Tests of the rejections caused by `privateOnly`, `usableOnly`, a draining pool, or a claim's address ranges.

use crate::prelude::*;

use super::*;

#[test]
fn private_only_rejects_public_cidrs() {
    let private = |cidrs: &str| {
        let mut spec = root_pool_spec("p", cidrs);
        spec.private_only = true;
        spec
    };
    for cidrs in [
        "10.0.0.0/8",
        "172.16.0.0/12 192.168.0.0/16 10.255.255.255/32",
        "fc00::/7",
        "fdff:ffff::/32",
    ] {
        let refused = [
            ("11.0.0.0/8", "not_private cidrs[0] 11.0.0.0/8"),
            ("10.0.0.0/7", "not_private cidrs[0] 10.0.0.0/7"),
            ("10.0.0.0/9 172.0.0.0/8", "not_private cidrs[1] 172.0.0.0/8"),
            ("172.32.0.0/16", "not_private cidrs[0] 172.32.0.0/16"),
            ("192.169.0.0/24", "not_private cidrs[0] 192.169.0.0/24"),
            ("0.0.0.0/0", "not_private cidrs[0] 0.0.0.0/0"),
            ("128.0.0.0/1", "not_private cidrs[0] 128.0.0.0/1"),
            ("2001:db8::/32", "not_private cidrs[0] 2001:db8::/32"),
            ("fc00::/6", "not_private cidrs[0] fc00::/6"),
            ("fe80::/10", "not_private cidrs[0] fe80::/10"),
        ];
        let refused = refused.map(|(cidrs, line)| (into_test_command(private(cidrs)), line));
        assert_rejection_table(|_| {}, private(cidrs), refused.into());
    }
    let mut child_spec = child_pool_spec("k", "p", "8.8.8.0/24");
    let accepted = child_spec.clone();
    child_spec.private_only = true;
    let setup = |harness: &mut StateHarness| {
        harness.create_pool(root_pool_spec("p", "8.0.0.0/8"));
    };
    assert_rejection_table(
        setup,
        accepted,
        refusals![child_spec => "not_private cidr 8.8.8.0/24"],
    );
}

#[test]
fn usable_only_requires_pool_of_single_addresses() {
    let usable = |default: Option<u8>| {
        let mut spec = with_prefix_lengths(root_pool_spec("p", "10.0.0.0/16"), None, None, default);
        spec.usable_only = true;
        spec
    };
    assert_rejection_table(
        |_| {},
        usable(None),
        refusals![
            usable(Some(24)) => "invalid_field usableOnly",
            pool_create_command_with(usable(None), |spec| spec.max_prefix_length = Some(28)) => "invalid_field usableOnly",
        ],
    );
}

#[test]
fn draining_pool_rejects_new_claims_and_accepts_releases() {
    let setup = |harness: &mut StateHarness| {
        let mut spec = root_pool_spec("p", "10.0.0.0/24");
        harness.create_pool(spec.clone());
        spec = root_pool_spec("d", "10.1.0.0/24");
        spec.drain = true;
        assert!(harness.create_pool(spec).draining_since_ms.is_some());
    };
    assert_rejection_table(
        setup,
        claim_request("c", "p", ""),
        refusals![
            claim_request("c", "d", "") => "pool_draining acme d",
            claim_request("c", "d", "10.1.0.9/32") => "pool_draining acme d",
            // Policy violations are reported before conflicts.
            claim_request("c", "d", "8") => "length prefixLength Some(8) 24 32",
            claim_request("c", "d", "10.2.0.0/32") => "pool_draining acme d",
        ],
    );
    assert_rejection_table(
        setup,
        child_pool_spec("k", "p", "28"),
        refusals![
            child_pool_spec("k", "d", "28") => "pool_draining acme d",
            child_pool_spec("k", "d", "10.1.0.0/28") => "pool_draining acme d",
        ],
    );
}

#[test]
fn invalid_claim_ranges_are_rejected() {
    let setup = |harness: &mut StateHarness| {
        harness.create_pool(root_pool_spec("p", "10.0.0.0/24 10.0.2.0/24"));
        harness.claim(with_allowed_ranges(
            claim_request("there", "p", ""),
            "10.0.0.8-10.0.0.9 10.0.0.16/28",
        ));
        for number in 0..2 {
            harness.claim(with_allowed_ranges(
                claim_request(&format!("full{number}"), "p", ""),
                "10.0.2.4/31",
            ));
        }
    };
    let seventeen = vec!["10.0.0.0"; 17].join(" ");
    let sixteen = vec!["10.0.0.0/24"; 16].join(" ");
    assert_rejection_table(
        setup,
        with_allowed_ranges(claim_request("c", "p", "30"), &sixteen),
        refusals![
            with_allowed_ranges(claim_request("c", "p", ""), &seventeen) => "invalid_field within",
            with_allowed_ranges(claim_request("c", "p", ""), "10.0.0.0/30 10.0.0.9-10.0.0.8") => "invalid_field within[1]",
            with_allowed_ranges(claim_request("c", "p", ""), "10.0.0.0-2001:db8::") => "invalid_field within[0]",
            with_allowed_ranges(claim_request("c", "p", "10.0.0.64/32"), "10.0.0.0/26 10.0.0.65-10.0.0.70") => "invalid_field cidr",
            with_allowed_ranges(claim_request("c", "p", "10.0.0.0/25"), "10.0.0.0/26 10.0.0.65-10.0.0.127") => "invalid_field cidr",
            with_allowed_ranges(claim_request("c", "p", "10.0.0.0/25"), "2001:db8::/32") => "invalid_field cidr",
            with_allowed_ranges(claim_request("c", "p", ""), "10.0.0.0/26 2001:db8::/64") => "family_mismatch within[1] IPv6 IPv4",
            with_allowed_ranges(claim_request("c", "p", ""), "10.0.1.0/24") => "invalid_field within",
            with_allowed_ranges(claim_request("c", "p", ""), "10.0.2.4/31") => "pool_exhausted 32 509 Some(25)",
            with_allowed_ranges(claim_request("c", "p", "30"), "10.0.0.1-10.0.0.6") => "pool_exhausted 30 509 Some(25)",
            with_allowed_ranges(claim_request("there", "p", ""), "10.0.0.9") => "claim_mismatch there within",
        ],
    );
    // Another spelling of the same addresses is the same request.
    let mut harness = StateHarness::new();
    setup(&mut harness);
    let again = with_allowed_ranges(
        claim_request("there", "p", ""),
        "10.0.0.16-10.0.0.31 10.0.0.9 10.0.0.8",
    );
    harness.assert_treated_as_retry(again);
    harness.ok(release_request("there", None));
}
