//! Records the metrics and log lines for a write once its result is known.

use api::problem::{Code, Problem};
use ipam_types::answer::{Outcome, Rejection};
use ipam_types::command::ClaimSpec;
use ipam_types::name::Name;
use ipam_types::owners::PoolTally;

use super::call::ApiRequest;
use super::server::Server;
use crate::logging::events::{self, RequestLogContext};
use crate::metrics::lifecycle;

/// The pool that a claim names, by tenant and name.
pub(crate) fn requested_pool(spec: &ClaimSpec) -> Option<(Name, Name)> {
    let pool = spec.pool()?;
    let tenant = pool.tenant.as_ref().unwrap_or(&spec.tenant);
    Some((tenant.clone(), pool.name.clone()))
}

/// Operations whose results [`count_and_log_claim_outcome`] logs. For all others, the request is logged.
pub(super) const OPERATIONS_WITH_OUTCOME_LOG: [&str; 7] = [
    "claim_create",
    "claim_release",
    "batch_apply",
    "owner_release",
    "owners_reconcile",
    "pool_delete",
    "allocation_reclaim",
];

/// Counts and logs the result of a claim operation. An idempotent repeat is not logged again.
pub(crate) fn count_and_log_claim_outcome(
    server: &Server,
    call: &ApiRequest,
    outcome: &Outcome,
    revision: u64,
) {
    let duration = server.monotonic_now().saturating_sub(call.arrived_at);
    let asked = RequestLogContext {
        request_id: call.request_id.as_str(),
        actor: call.actor(),
        source: call.source_ip(),
        duration,
        revision,
    };
    match outcome {
        Outcome::ClaimCreated(claim) => {
            let family = claim.block.family();
            server.allocation_metrics().record_allocation(
                &claim.pool_tenant,
                &claim.pool,
                family,
                duration,
            );
            if claim.returned {
                lifecycle::count_reacquired_block();
                events::log_claim_change("returned", claim, asked);
            } else {
                events::log_claim_change("allocated", claim, asked);
            }
        }
        Outcome::ClaimReleased(claim) => {
            server.allocation_metrics().count_release(
                &claim.pool_tenant,
                &claim.pool,
                claim.block.family(),
            );
            events::log_claim_change("released", claim, asked);
        }
        Outcome::SliceWritten(_, outcomes) => {
            for outcome in outcomes {
                count_and_log_claim_outcome(server, call, outcome, revision);
            }
        }
        Outcome::OwnerReleased(released) => {
            record_bulk_release(server, &released.pools, asked);
        }
        Outcome::Reconciled(reconciled) => record_bulk_release(server, &reconciled.pools, asked),
        Outcome::PoolCascaded(cascaded) => {
            lifecycle::count_reclaimed_blocks(cascaded.reclaimed);
            record_bulk_release(server, &cascaded.pools, asked);
        }
        Outcome::AllocationReclaimed(allocation) => {
            lifecycle::count_reclaimed_blocks(1);
            events::log_manual_reclaim(allocation, asked);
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

/// Counts and logs the blocks of a bulk release.
fn record_bulk_release(server: &Server, pools: &[PoolTally], context: RequestLogContext<'_>) {
    for tally in pools {
        server.allocation_metrics().count_bulk_release(tally);
        events::log_bulk_release(tally, context);
    }
}

/// Counts a refused claim.
pub(crate) fn count_refused_claim(
    server: &Server,
    call: &ApiRequest,
    pool: Option<&(Name, Name)>,
    problem: &Problem,
) {
    let reason = problem.known_code().map_or("unknown", Code::name);
    let latency = server.monotonic_now().saturating_sub(call.arrived_at);
    server
        .allocation_metrics()
        .record_refusal(pool, reason, latency, |(tenant, pool)| {
            let known = server
                .replica()
                .applied()
                .read(|state| -> Result<_, Rejection> { state.pool_family(tenant, pool) });
            known.ok()
        });
}
