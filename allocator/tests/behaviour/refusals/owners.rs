//! Tests that invalid bulk commands are rejected: releases by owner, cascading deletions and reconciliations.

use crate::cascade::cascade_command;
use crate::owners::{create_owned_claim, release_by_owner_command, release_listed_command};
use crate::prelude::*;
use crate::reconcile::reconcile_request;

use super::*;

/// The revisions at which [`create_pools_and_owned_claim`] creates the pool `q`, and at which it ends.
const POOL_Q_REVISION: u64 = TENANT_REVISION + 2;
const LAST_REVISION: u64 = TENANT_REVISION + 4;

fn create_pools_and_owned_claim(harness: &mut StateHarness) {
    harness.create_pool(root_pool_spec("p", "10.0.0.0/24"));
    harness.create_pool(root_pool_spec("q", "10.1.0.0/24"));
    create_owned_claim(harness, "a", "p", "node-1");
    harness.create_pool(child_pool_spec("c", "q", "28"));
}

#[test]
fn invalid_owner_releases_are_rejected() {
    let with = |change: fn(&mut OwnerRelease, &mut OwnedBefore)| {
        let mut command = release_by_owner_command(
            OwnerMatch::Prefix(parse_owner("node-1")),
            LAST_REVISION,
            Some(10_000),
        );
        if let Command::OwnerRelease(release) = &mut command
            && let OwnerHoldings::Owned(mut owned) = release.what.clone()
        {
            owned.pools = vec![PoolRef {
                tenant: None,
                name: name("p"),
            }];
            change(release, &mut owned);
            release.what = OwnerHoldings::Owned(owned);
        }
        command
    };
    assert_rejection_table(
        create_pools_and_owned_claim,
        with(|_, _| {}),
        refusals![
            with(|release, _| release.tenant = name("nobody")) => "tenant_not_found nobody",
            with(|_, owned| owned.as_of_revision = LAST_REVISION + 1) => "invalid_field asOfRevision",
            with(|_, owned| owned.limit = Some(0)) => "invalid_field limit",
            with(|_, owned| owned.limit = Some(10_001)) => "invalid_field limit",
            with(|_, owned| owned.pools[0].name = name("nothing")) => "pool_not_found acme nothing",
            with(|_, owned| owned.pools[0].tenant = Some(name("other"))) => "pool_not_found other p",
        ],
    );
}

#[test]
fn invalid_releases_by_list_are_rejected() {
    let too_many = vec![("10.0.0.0/32", 1); 10_001];
    let mut nowhere = release_listed_command(&[("10.0.0.0/32", 1)]);
    if let Command::OwnerRelease(release) = &mut nowhere {
        release.tenant = name("nobody");
    }
    assert_rejection_table(
        create_pools_and_owned_claim,
        release_listed_command(&[("10.0.0.0/32", 1)]),
        refusals![
            nowhere => "tenant_not_found nobody",
            release_listed_command(&too_many) => "too_many holdings 10001 10000",
            release_listed_command(&[("10.0.0.0/32", 1), ("10.0.0.1/32", 3)]) => "invalid_field holdings[1].generation",
            release_listed_command(&[("10.0.0.0/32", 0)]) => "invalid_field holdings[0].generation",
            // A child pool holds it, not a claim.
            release_listed_command(&[("10.0.0.0/32", 1), ("10.1.0.0/28", 2)]) => "invalid_field holdings[1].cidr",
        ],
    );
}

#[test]
fn invalid_cascades_are_rejected() {
    let with = |change: fn(&mut PoolCascade)| {
        let mut command = cascade_command("q", LAST_REVISION, Some(10_000));
        if let Command::PoolCascade(cascade) = &mut command {
            cascade.if_revision = Some(POOL_Q_REVISION);
            change(cascade);
        }
        command
    };
    assert_rejection_table(
        create_pools_and_owned_claim,
        with(|_| {}),
        refusals![
            with(|cascade| cascade.as_of_revision = LAST_REVISION + 1) => "invalid_field asOfRevision",
            with(|cascade| cascade.limit = Some(0)) => "invalid_field limit",
            with(|cascade| cascade.limit = Some(10_001)) => "invalid_field limit",
            with(|cascade| cascade.tenant = name("nobody")) => "tenant_not_found nobody",
            with(|cascade| cascade.pool = name("nothing")) => "pool_not_found acme nothing",
            with(|cascade| cascade.if_revision = Some(LAST_REVISION)) => &format!("revision_mismatch {LAST_REVISION} {POOL_Q_REVISION}"),
        ],
    );
}

#[test]
fn invalid_reconcile_requests_are_rejected() {
    let with = |change: fn(&mut Reconcile)| {
        let mut asked = reconcile_request("", 1, 2, 0);
        (asked.as_of_revision, asked.release_at_most) = (Some(LAST_REVISION), Some(1));
        change(&mut asked);
        crate::reconcile::reconcile_command(asked)
    };
    assert_rejection_table(
        create_pools_and_owned_claim,
        with(|_| {}),
        refusals![
            with(|asked| asked.as_of_revision = Some(LAST_REVISION + 1)) => "invalid_field asOfRevision",
            with(|asked| asked.sightings = 0) => "invalid_field sightings",
            with(|asked| asked.sightings = 3) => "invalid_field sightings",
            with(|asked| asked.scope = Scope::Labels(labels(&[]))) => "invalid_field scope.labels",
            with(|asked| { asked.live = Live::Owners(vec![parse_owner("node-1"); 5_001]); }) => "too_many live 5001 5000",
            with(|asked| { asked.live = Live::Claims(vec![name("a"); 5_001]); }) => "too_many liveClaims 5001 5000",
            with(|asked| asked.tenant = name("nobody")) => "tenant_not_found nobody",
            with(|asked| { (asked.sightings, asked.release_at_most) = (1, Some(0)); }) => "too_many_suspects 1 0",
        ],
    );
}
