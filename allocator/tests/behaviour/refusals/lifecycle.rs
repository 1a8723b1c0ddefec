//! Tests that invalid grace periods, leases, confirmations, renewals and reclaims are rejected.

use crate::prelude::*;

use super::*;

#[test]
fn invalid_pool_lifecycle_is_rejected() {
    let spec = with_lifecycle(
        root_pool_spec("p", "10.0.0.0/24"),
        PoolLifecycle {
            grace_seconds: Some(10),
            reclaim_policy: Some(ReclaimPolicy::Retain),
            max_grace_seconds: Some(10),
            allow_retain: Some(true),
            max_ttl_seconds: Some(1),
            return_by_name: false,
        },
    );
    assert_rejection_table(
        |_| {},
        spec.clone(),
        refusals![
            pool_create_command_with(spec.clone(), |spec| spec.lifecycle.max_grace_seconds = Some(9)) => "invalid_field graceSeconds",
            pool_create_command_with(spec.clone(), |spec| spec.lifecycle.allow_retain = Some(false)) => "invalid_field reclaimPolicy",
            pool_create_command_with(spec, |spec| spec.lifecycle.max_ttl_seconds = Some(0)) => "invalid_field maxTtlSeconds",
        ],
    );
}

#[test]
fn invalid_claim_lifecycle_is_rejected() {
    let setup = |harness: &mut StateHarness| {
        let lifecycle = PoolLifecycle {
            grace_seconds: Some(10),
            max_ttl_seconds: Some(60),
            ..PoolLifecycle::default()
        };
        harness.create_pool(with_lifecycle(
            root_pool_spec("p", "10.0.0.0/24"),
            lifecycle,
        ));
        harness.claim_block("there", "p", "");
    };
    let with = |change: fn(&mut ClaimSpec)| {
        let mut spec = claim_request("c", "p", "");
        (spec.lifecycle.ttl_seconds, spec.lifecycle.grace_seconds) = (Some(60), Some(10));
        spec.lifecycle.reclaim_policy = Some(ReclaimPolicy::Delete);
        change(&mut spec);
        spec
    };
    assert_rejection_table(
        setup,
        with(|_| {}),
        refusals![
            with(|spec| { spec.name = name("there"); spec.lifecycle.grace_seconds = Some(5); }) => "claim_mismatch there graceSeconds",
            with(|spec| { spec.name = name("there"); spec.lifecycle.reclaim_policy = Some(ReclaimPolicy::Retain); }) => "claim_mismatch there reclaimPolicy",
            with(|spec| spec.prefix_length = Some(33)) => "length prefixLength Some(33) 24 32",
            with(|spec| spec.lifecycle.ttl_seconds = Some(0)) => "invalid_field ttlSeconds",
            with(|spec| spec.lifecycle.ttl_seconds = Some(61)) => "invalid_field ttlSeconds",
            with(|spec| spec.lifecycle.grace_seconds = Some(11)) => "invalid_field graceSeconds",
            with(|spec| { spec.lifecycle.reclaim_policy = Some(ReclaimPolicy::Retain); }) => "invalid_field reclaimPolicy",
        ],
    );
}

#[test]
fn invalid_confirmations_and_renewals_are_rejected() {
    let setup = |harness: &mut StateHarness| {
        let lifecycle = PoolLifecycle {
            max_ttl_seconds: Some(60),
            ..PoolLifecycle::default()
        };
        harness.create_pool(with_lifecycle(
            root_pool_spec("p", "10.0.0.0/24"),
            lifecycle,
        ));
        let mut spec = claim_request("c", "p", "");
        spec.owner = Some(parse_owner("node-1"));
        harness.claim(spec);
        harness.claim_block("unowned", "p", "");
    };
    let confirm = |tenant: &str, text: &str, key: Option<&str>, generation| {
        Command::ClaimConfirm(ClaimConfirm {
            tenant: name(tenant),
            name: name(text),
            owner: key.map(parse_owner),
            generation,
        })
    };
    let renew = |text: &str, key: Option<&str>, generation, ttl_seconds| {
        Command::ClaimRenew(ClaimRenew {
            tenant: name(TENANT),
            name: name(text),
            owner: key.map(parse_owner),
            generation,
            ttl_seconds,
        })
    };
    let one = Some("node-1");
    assert_rejection_table(
        setup,
        confirm(TENANT, "c", one, Some(1)),
        refusals![
            confirm("nobody", "c", one, Some(1)) => "tenant_not_found nobody",
            confirm(TENANT, "d", one, Some(1)) => "claim_not_found d 0",
            confirm(TENANT, "c", None, Some(1)) => "not_the_holder c",
            // Another holder's generation is not revealed.
            confirm(TENANT, "c", Some("node-10"), Some(9)) => "not_the_holder c",
            confirm(TENANT, "unowned", one, None) => "not_the_holder unowned",
            confirm(TENANT, "c", one, Some(2)) => "generation_stale 2 Some(1)",
        ],
    );
    assert_rejection_table(
        setup,
        renew("c", one, Some(1), Some(60)),
        refusals![
            renew("d", one, Some(1), Some(60)) => "claim_not_found d 0",
            renew("c", None, Some(1), Some(60)) => "not_the_holder c",
            renew("c", one, Some(2), Some(60)) => "generation_stale 2 Some(1)",
            renew("c", one, Some(1), Some(0)) => "invalid_field ttlSeconds",
            renew("c", one, Some(1), Some(61)) => "invalid_field ttlSeconds",
        ],
    );
}

#[test]
fn invalid_reclaims_are_rejected() {
    let setup = |harness: &mut StateHarness| {
        harness.create_pool(with_lifecycle(
            root_pool_spec("p", "10.0.0.0/24"),
            grace_lifecycle(10),
        ));
        harness.claim_block("a", "p", "");
        harness.claim_block("b", "p", "");
        harness.release("a");
    };
    let reclaim = |tenant: &str, space: &str, cidr: &str, generation| {
        Command::AllocationReclaim(AllocationReclaim {
            tenant: name(tenant),
            space: name(space),
            cidr: parse_cidr(cidr),
            generation,
        })
    };
    assert_rejection_table(
        setup,
        reclaim(TENANT, "default", "10.0.0.0/32", 1),
        refusals![
            reclaim("nobody", "default", "10.0.0.0/32", 1) => "tenant_not_found nobody",
            reclaim(TENANT, "other", "10.0.0.0/32", 1) => "allocation_not_found other 10.0.0.0/32",
            reclaim(TENANT, "default", "10.0.0.2/32", 1) => "allocation_not_found default 10.0.0.2/32",
            reclaim(TENANT, "default", "10.0.0.0/32", 2) => "generation_stale 2 Some(1)",
            reclaim(TENANT, "default", "10.0.0.1/32", 2) => "not_released 10.0.0.1/32 Allocated",
        ],
    );
}
