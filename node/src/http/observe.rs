//! Records the metrics and log lines for a write once its result is known.

use allocator::answer::{Outcome, Rejection};
use allocator::command::ClaimSpec;
use allocator::name::Name;
use allocator::owners::PoolTally;
use api::problem::{Code, Problem};

use super::call::Call;
use super::server::Server;
use crate::logging::events::{self, Asked};
use crate::metrics::lifecycle;

/// The pool that a claim names, by tenant and name.
pub(crate) fn pool_of(spec: &ClaimSpec) -> Option<(Name, Name)> {
    let pool = spec.pool()?;
    let tenant = pool.tenant.as_ref().unwrap_or(&spec.tenant);
    Some((tenant.clone(), pool.name.clone()))
}

/// Operations whose results [`observe`] logs. For all others, the request is logged.
pub(super) const TOLD: [&str; 7] = [
    "claim_create",
    "claim_release",
    "batch_apply",
    "owner_release",
    "owners_reconcile",
    "pool_delete",
    "allocation_reclaim",
];

/// Counts and logs the result of a claim operation. An idempotent repeat is not logged again.
pub(crate) fn observe(server: &Server, call: &Call, outcome: &Outcome, revision: u64) {
    let duration = server.now().saturating_sub(call.arrived);
    let asked = Asked {
        request_id: call.request_id.as_str(),
        actor: call.actor(),
        source: call.source(),
        duration,
        revision,
    };
    match outcome {
        Outcome::ClaimCreated(claim) => {
            let family = claim.block.family();
            server
                .allocations()
                .allocated(&claim.pool_tenant, &claim.pool, family, duration);
            if claim.returned {
                lifecycle::returned();
                events::returned(claim, asked);
            } else {
                events::allocated(claim, asked);
            }
        }
        Outcome::ClaimReleased(claim) => {
            server
                .allocations()
                .released(&claim.pool_tenant, &claim.pool, claim.block.family());
            events::released(claim, asked);
        }
        Outcome::OwnerReleased(released) => {
            tell_tallies(server, &released.pools, asked);
        }
        Outcome::Reconciled(reconciled) => tell_tallies(server, &reconciled.pools, asked),
        Outcome::PoolCascaded(cascaded) => {
            lifecycle::reclaimed(cascaded.reclaimed);
            tell_tallies(server, &cascaded.pools, asked);
        }
        Outcome::AllocationReclaimed(allocation) => {
            lifecycle::reclaimed(1);
            events::reclaimed_early(allocation, asked);
        }
        Outcome::ClaimRepeated(_)
        | Outcome::ClaimAlreadyReleased(_)
        | Outcome::ClaimConfirmed(_)
        | Outcome::ClaimRenewed(_)
        | Outcome::Expired(_)
        | Outcome::ClockAdvanced { .. }
        | Outcome::SettingsEdited(_)
        | Outcome::Done
        | Outcome::TenantCreated(_)
        | Outcome::TenantRepeated(_)
        | Outcome::TenantDeleted(_)
        | Outcome::PoolCreated(_)
        | Outcome::PoolRepeated(_)
        | Outcome::PoolDeleted(_)
        | Outcome::TenantEdited(_)
        | Outcome::PoolEdited(_)
        | Outcome::ClaimEdited(_)
        | Outcome::Batch(_)
        | Outcome::CredentialCreated(_)
        | Outcome::CredentialRepeated(_)
        | Outcome::CredentialDeleted(_)
        | Outcome::ClassCreated(_)
        | Outcome::ClassRepeated(_)
        | Outcome::ClassEdited(_)
        | Outcome::ClassDeleted(_)
        | Outcome::HostReported(..)
        | Outcome::PlanChanged(_)
        | Outcome::RecoveryEnded(_) => {}
    }
}

/// Counts and logs blocks that many claims gave back at once.
fn tell_tallies(server: &Server, pools: &[PoolTally], asked: Asked<'_>) {
    for tally in pools {
        server.allocations().released_many(tally);
        events::released_many(tally, asked);
    }
}

/// Counts a claim that got nothing.
pub(crate) fn count_refused(
    server: &Server,
    call: &Call,
    pool: Option<&(Name, Name)>,
    problem: &Problem,
) {
    let reason = problem.known_code().map_or("unknown", Code::name);
    let latency = server.now().saturating_sub(call.arrived);
    server
        .allocations()
        .refused(pool, reason, latency, |(tenant, pool)| {
            let known = server
                .replica()
                .applied()
                .read(|state| -> Result<_, Rejection> { state.pool_family(tenant, pool) });
            known.ok()
        });
}
