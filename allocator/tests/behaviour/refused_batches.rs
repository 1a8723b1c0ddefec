//! Tests that the error of a rejected atomic batch describes the state before it, and no operation that was rolled
//! back.

use crate::prelude::*;

/// The reason of the operation that is at fault.
fn failed_batch_operation_reason(harness: &mut StateHarness, operations: Vec<Operation>) -> String {
    match harness.expect_rejection(batch_command(true, operations)) {
        Rejection::BatchRefused {
            failed_index,
            reasons,
        } => format_rejection(&reasons[failed_index as usize]),
        other => panic!("{other:?}"),
    }
}

/// A pool of four addresses, of which one is held.
fn with_four_address_pool(mut harness: StateHarness) -> StateHarness {
    harness.create_pool(root_pool_spec("p", "10.0.0.0/30"));
    harness.claim(claim_request("there", "p", "10.0.0.0/32"));
    harness
}

#[test]
fn batch_rejection_does_not_mention_rolled_back_allocations() {
    let mut harness = with_four_address_pool(StateHarness::new());
    let table: Vec<(Vec<Operation>, &str)> = vec![
        (
            vec![
                claim_operation("a", "p", "10.0.0.1/32"),
                claim_operation("b", "p", "10.0.0.1/32"),
            ],
            "not_together block 10.0.0.1/32 10.0.0.1/32 a",
        ),
        (
            vec![
                claim_operation("a", "p", "10.0.0.1/32"),
                claim_operation("b", "p", "10.0.0.0/32"),
            ],
            "address_taken 10.0.0.0/32 10.0.0.0/32",
        ),
        (
            vec![
                claim_operation("a", "p", "10.0.0.1/32"),
                claim_operation("a", "p", "10.0.0.2/32"),
            ],
            "not_together claim a cidr",
        ),
        (
            vec![
                release_operation("there", None),
                release_operation("there", None),
            ],
            "not_together release there",
        ),
        (
            vec![
                claim_operation("a", "p", ""),
                release_operation("a", Some(77)),
            ],
            "generation_stale 77 None",
        ),
        (
            ["a", "b", "c", "d"]
                .map(|text| claim_operation(text, "p", ""))
                .into(),
            "not_together room 32 4 3 Some(31)",
        ),
        (
            vec![
                claim_operation("a", "p", ""),
                claim_operation("b", "p", "30"),
            ],
            "not_together room 30 2 3 Some(31)",
        ),
    ];
    for (operations, expected) in table {
        assert_eq!(
            failed_batch_operation_reason(&mut harness, operations),
            expected
        );
    }
    let mut first = with_four_address_pool(StateHarness::at_version(1));
    let twice = vec![
        claim_operation("a", "p", "10.0.0.1/32"),
        claim_operation("b", "p", "10.0.0.1/32"),
    ];
    assert_eq!(
        failed_batch_operation_reason(&mut first, twice),
        "address_taken 10.0.0.1/32 10.0.0.1/32",
        "as it was before version 2"
    );
}

#[test]
fn batch_rejection_shows_grace_block_as_before_the_batch() {
    let mut harness = StateHarness::new();
    harness.create_pool(with_lifecycle(
        root_pool_spec("p", "10.0.0.0/30"),
        grace_lifecycle(300),
    ));
    harness.claim(claim_request("there", "p", "10.0.0.0/32"));
    let operations = vec![
        release_operation("there", None),
        claim_operation("b", "p", "10.0.0.0/32"),
    ];
    match harness.expect_rejection(batch_command(true, operations)) {
        Rejection::BatchRefused { reasons, .. } => match &reasons[1] {
            Rejection::AddressTaken { held, .. } => {
                assert_eq!(held.cidr, parse_cidr("10.0.0.0/32"));
                assert_eq!(held.released_at_ms, None, "nobody has released it");
            }
            other => panic!("{other:?}"),
        },
        other => panic!("{other:?}"),
    }
}

#[test]
fn quota_rejection_counts_whole_batch_plus_current_usage() {
    let mut harness = StateHarness::new();
    harness.ok(TenantSpec {
        quota: Quota {
            claims: Some(2),
            ..Quota::default()
        },
        ..tenant_spec("small")
    });
    let mut pool = root_pool_spec("p", "10.0.0.0/24");
    pool.tenant = name("small");
    harness.create_pool(pool);
    let claims = ["a", "b", "c"].map(|text| {
        let mut spec = claim_request(text, "p", "");
        spec.tenant = name("small");
        Operation::CreateClaim(Box::new(spec))
    });
    let command = Command::Batch {
        tenant: name("small"),
        atomic: true,
        operations: claims.into(),
    };
    match harness.expect_rejection(command) {
        Rejection::BatchRefused { reasons, .. } => {
            assert_eq!(format_rejection(&reasons[2]), "quota claims 2 0 3");
        }
        other => panic!("{other:?}"),
    }
}
