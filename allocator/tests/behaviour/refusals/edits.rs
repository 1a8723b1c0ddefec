//! Tests that invalid edits of pools, tenants and claims are rejected.

use crate::prelude::*;

use super::*;

fn over_limit_labels_change() -> LabelsChange {
    LabelsChange {
        clear: false,
        entries: (0..65)
            .map(|number| (format!("k{number}").into(), Some("v".into())))
            .collect(),
    }
}

#[test]
fn invalid_pool_edits_are_rejected() {
    let setup = |harness: &mut StateHarness| {
        harness.create_pool(with_prefix_lengths(
            root_pool_spec("p", "10.0.0.0/24 10.0.1.0/24"),
            None,
            None,
            Some(28),
        ));
        harness.create_pool(root_pool_spec("other", "10.9.0.0/16"));
        harness.claim_block("c", "p", "10.0.1.16/28");
        harness.create_pool(child_pool_spec("kid", "p", "10.0.1.32/28"));
    };
    let edit = |change: PoolChange| into_test_command(pool_edit_command("p", vec![change]));
    let mut stale = PoolEdit {
        tenant: name(TENANT),
        pool: name("p"),
        if_revision: Some(1),
        changes: vec![],
    };
    let stale_one = into_test_command(Command::PoolEdit(Box::new(stale.clone())));
    stale.tenant = name("nobody");
    let many: Vec<String> = (0..=256)
        .map(|number| format!("10.{}.{}.0/24", 100 + number / 256, number % 256))
        .collect();
    assert_rejection_table(
        setup,
        pool_edit_command(
            "p",
            vec![
                cidrs_change("10.0.1.0/24 10.2.0.0/20"),
                PoolChange::MinPrefixLength(Some(20)),
                PoolChange::Drain(true),
            ],
        ),
        vec![
            (
                into_test_command(Command::PoolEdit(Box::new(stale))),
                "tenant_not_found nobody",
            ),
            (
                into_test_command(pool_edit_command("nothing", vec![])),
                "pool_not_found acme nothing",
            ),
            (
                stale_one,
                &format!("revision_mismatch 1 {}", TENANT_REVISION + 1),
            ),
            // All immutable fields are reported at once.
            (
                into_test_command(pool_edit_command(
                    "p",
                    vec![
                        PoolChange::Name(Some(name("q"))),
                        PoolChange::Space(Some(name("blue"))),
                        PoolChange::Family(Some(Family::IPv6)),
                        PoolChange::Parent(Some(PoolRef {
                            tenant: None,
                            name: name("other"),
                        })),
                        PoolChange::PrefixLength(Some(24)),
                        PoolChange::Cidr(Some(parse_cidr("10.0.0.0/24"))),
                        PoolChange::Owner(Some(parse_owner("node-1"))),
                    ],
                )),
                "invalid_field name space family parent prefixLength cidr owner",
            ),
            (edit(PoolChange::Name(None)), "invalid_field name"),
            (edit(cidrs_change("")), "invalid_field cidrs"),
            (edit(cidrs_change(&many.join(" "))), "invalid_field cidrs"),
            (
                edit(cidrs_change("10.0.0.0/24 10.0.1.0/24 10.0.0.0/25")),
                "invalid_field cidrs[2]",
            ),
            (
                edit(cidrs_change("10.0.0.0/24 10.0.1.0/24 2001:db8::/64")),
                "family_mismatch cidrs[2] IPv6 IPv4",
            ),
            (
                edit(PoolChange::MinPrefixLength(Some(23))),
                "invalid_field minPrefixLength",
            ),
            (
                edit(PoolChange::MaxPrefixLength(Some(23))),
                "invalid_field maxPrefixLength",
            ),
            (
                edit(PoolChange::MaxPrefixLength(Some(27))),
                "invalid_field defaultPrefixLength",
            ),
            (
                edit(PoolChange::DefaultPrefixLength(Some(33))),
                "invalid_field defaultPrefixLength",
            ),
            (
                edit(PoolChange::UsableOnly(true)),
                "invalid_field usableOnly",
            ),
            (
                into_test_command(pool_edit_command(
                    "p",
                    vec![
                        PoolChange::PrivateOnly(true),
                        cidrs_change("10.0.0.0/24 10.0.1.0/24 8.0.0.0/24"),
                    ],
                )),
                "not_private cidrs[2] 8.0.0.0/24",
            ),
            (
                edit(PoolChange::Subnet(Some(parse_cidr("10.0.0.0/25")))),
                "invalid_field subnet",
            ),
            (
                edit(PoolChange::Gateway(Some(Gateway::Address(address(
                    "10.7.0.1",
                ))))),
                "gateway gateway 10.7.0.1 10.0.0.0/24",
            ),
            (
                edit(exclusions_change(&[("10.0.2.0", "")])),
                "invalid_field exclude[0]",
            ),
            (
                edit(exclusions_change(&vec![("10.0.0.1", ""); 1_001])),
                "invalid_field exclude",
            ),
            (
                edit(PoolChange::Labels(over_limit_labels_change())),
                "invalid_field labels",
            ),
            (
                edit(PoolChange::Annotations(over_limit_labels_change())),
                "invalid_field annotations",
            ),
            (
                edit(cidrs_change("10.0.0.0/24 10.0.1.0/24 10.9.1.0/24")),
                "cidr_overlap 10.9.1.0/24 10.9.0.0/16 other",
            ),
            (
                edit(cidrs_change("10.0.0.0/24 10.0.1.0/24 10.8.0.0/15")),
                "cidr_overlap 10.8.0.0/15 10.9.0.0/16 other",
            ),
            (
                edit(cidrs_change("10.0.0.0/24")),
                "cidr_in_use 10.0.1.0/24 2",
            ),
            (
                edit(cidrs_change("10.0.0.0/24 10.3.0.0/24")),
                "cidr_in_use 10.0.1.0/24 2",
            ),
        ],
    );
}

#[test]
fn invalid_child_pool_edits_are_rejected() {
    let setup = |harness: &mut StateHarness| {
        harness.create_pool(root_pool_spec("p", "10.0.0.0/16"));
        let mut spec = child_pool_spec("kid", "p", "24");
        spec.owner = Some(parse_owner("node-1"));
        harness.create_pool(spec);
    };
    let edit = |change: PoolChange| into_test_command(pool_edit_command("kid", vec![change]));
    assert_rejection_table(
        setup,
        // The values that were read can be sent back.
        pool_edit_command(
            "kid",
            vec![
                PoolChange::Name(Some(name("kid"))),
                PoolChange::Family(Some(Family::IPv4)),
                PoolChange::Parent(Some(PoolRef {
                    tenant: Some(name(TENANT)),
                    name: name("p"),
                })),
                PoolChange::PrefixLength(Some(24)),
                PoolChange::Cidr(None),
                PoolChange::Owner(Some(parse_owner("node-1"))),
                PoolChange::Space(None),
                PoolChange::MaxPrefixLength(Some(28)),
            ],
        ),
        refusals![
            edit(PoolChange::Owner(None)) => "invalid_field owner",
            edit(PoolChange::PrefixLength(None)) => "invalid_field prefixLength",
            edit(PoolChange::Parent(None)) => "invalid_field parent",
            edit(cidrs_change("10.0.1.0/24")) => "invalid_field cidrs",
            edit(PoolChange::MinPrefixLength(Some(23))) => "invalid_field minPrefixLength",
        ],
    );
}

#[test]
fn invalid_tenant_and_claim_edits_are_rejected() {
    let setup = |harness: &mut StateHarness| {
        harness.ok(tenant_spec("other"));
        harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
        harness.claim_block("c", "p", "28");
    };
    assert_rejection_table(
        setup,
        tenant_edit_command(vec![
            TenantChange::Name(Some(name(TENANT))),
            TenantChange::QuotaClaims(Some(0)),
        ]),
        refusals![
            Command::TenantEdit(Box::new(TenantEdit { tenant: name("nobody"), changes: vec![] })) => "tenant_not_found nobody",
            tenant_edit_command(vec![TenantChange::Name(Some(name("other")))]) => "invalid_field name",
            tenant_edit_command(vec![TenantChange::Labels(over_limit_labels_change())]) => "invalid_field labels",
        ],
    );
    let pool = |text: &str| PoolRef {
        tenant: None,
        name: name(text),
    };
    assert_rejection_table(
        setup,
        claim_edit_command(
            "c",
            vec![
                ClaimChange::Name(Some(name("c"))),
                ClaimChange::Pool(Some(pool("p"))),
                ClaimChange::PrefixLength(Some(28)),
                ClaimChange::Cidr(Some(parse_cidr("10.0.0.0/28"))),
                ClaimChange::Within(vec![]),
                ClaimChange::Family(Some(Family::IPv4)),
                ClaimChange::Owner(None),
                ClaimChange::Description("d".into()),
            ],
        ),
        refusals![
            claim_edit_command("nothing", vec![]) => "claim_not_found nothing 0",
            claim_edit_command("c", vec![
                ClaimChange::Name(Some(name("d"))), ClaimChange::Pool(Some(pool("q"))), ClaimChange::PrefixLength(Some(29)),
                ClaimChange::Cidr(Some(parse_cidr("10.0.0.16/28"))), ClaimChange::Within(vec![parse_cidr("10.0.0.0/28").into()]),
                ClaimChange::Family(Some(Family::IPv6)), ClaimChange::Owner(Some(parse_owner("n"))),
            ])
                => "invalid_field name pool prefixLength cidr within family owner",
            claim_edit_command("c", vec![ClaimChange::Pool(None)]) => "invalid_field pool",
            claim_edit_command("c", vec![ClaimChange::Annotations(over_limit_labels_change())]) => "invalid_field annotations",
        ],
    );
}
