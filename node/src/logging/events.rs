//! The structured log events for completed requests. Each event has one function, which defines its name and fields.

use std::time::Duration;

use api::scalar::{Cidr, Time};
use ipam_types::name::Owner;
use ipam_types::owners::PoolTally;
use ipam_types::view::{AllocationView, ClaimView, EventKind, EventView};

use super::{AUDIT, TARGET};

/// The caller and duration of a request.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RequestLogContext<'a> {
    /// The request's id.
    pub(crate) request_id: &'a str,
    /// The caller; empty if anonymous.
    pub(crate) actor: &'a str,
    /// The client's IP address.
    pub(crate) source: &'a str,
    /// The time from the request's arrival to its response.
    pub(crate) duration: Duration,
    /// The state's revision after the request.
    pub(crate) revision: u64,
}

/// Logs that one command released claims of a pool, in a single line for all of those claims.
pub(crate) fn log_bulk_release(tally: &PoolTally, context: RequestLogContext<'_>) {
    tracing::info!(
        target: TARGET,
        tenant = tally.tenant.as_str(),
        pool = tally.pool.as_str(),
        blocks = tally.released,
        duration_ms = to_fractional_ms(context.duration),
        actor = context.actor,
        source = context.source,
        request_id = context.request_id,
        revision = context.revision,
        "released"
    );
}

/// Logs that a claim's block was `allocated`, `released`, or `returned` to the holder that had released it.
pub(crate) fn log_claim_change(what: &str, claim: &ClaimView, context: RequestLogContext<'_>) {
    let released_at_ms = claim
        .previously_released_at_ms
        .filter(|_| what == "returned");
    tracing::info!(
        target: TARGET,
        tenant = claim.spec.tenant.as_str(),
        pool = claim.pool.as_str(),
        claim = claim.spec.name.as_str(),
        owner = claim.spec.owner.as_ref().map(Owner::as_str),
        block = %Cidr(claim.block),
        generation = claim.generation,
        previously_released_at = released_at_ms.map(|ms| Time(ms).to_string()),
        duration_ms = to_fractional_ms(context.duration),
        actor = context.actor,
        source = context.source,
        request_id = context.request_id,
        revision = context.revision,
        "{what}"
    );
}

/// Logs that an operator reclaimed a block that ipamd still kept for its last holder.
pub(crate) fn log_manual_reclaim(allocation: &AllocationView, context: RequestLogContext<'_>) {
    tracing::info!(
        target: TARGET,
        tenant = allocation.tenant.as_str(),
        pool = allocation.pool.as_str(),
        claim = allocation.claim.as_ref().map(|(_, name)| name.as_str()),
        owner = allocation.owner.as_ref().map(Owner::as_str),
        block = %Cidr(allocation.cidr),
        generation = allocation.generation,
        duration_ms = to_fractional_ms(context.duration),
        actor = context.actor,
        source = context.source,
        request_id = context.request_id,
        revision = context.revision,
        "reclaimed"
    );
}

/// Logs that a claim lease or grace period expired. The leader calls this, because no request causes an expiry.
pub(crate) fn log_lease_or_grace_expiry(event: &EventView) {
    let what = match event.kind {
        EventKind::Expired => "expired",
        EventKind::Reclaimed => "reclaimed",
        _ => return,
    };
    let Some(claim) = event.claim.as_deref() else {
        return;
    };
    tracing::info!(
        target: TARGET,
        tenant = claim.spec.tenant.as_str(),
        pool = claim.pool.as_str(),
        claim = claim.spec.name.as_str(),
        owner = claim.spec.owner.as_ref().map(Owner::as_str),
        block = %Cidr(claim.block),
        generation = claim.generation,
        revision = event.id.revision,
        "{what}"
    );
}

/// Warns that a pool's fullness has risen past 0.8, 0.9 or 0.95.
pub(crate) fn log_pool_near_exhaustion(
    tenant: &str,
    pool: &str,
    available: &str,
    total: &str,
    utilization: &str,
    fullness: &str,
) {
    tracing::warn!(
        target: TARGET,
        tenant,
        pool,
        available,
        total,
        utilization,
        fullness,
        "pool approaching exhaustion"
    );
}

/// Logs a change for which there is no more specific log event.
pub(crate) fn log_generic_change(
    operation: &str,
    path: &str,
    actor: &str,
    source: &str,
    request_id: &str,
) {
    tracing::info!(target: AUDIT, operation, path, actor, source, request_id, "changed");
}

/// Logs a refused write or unauthorized read, with its caller and error code. Requests that fail because the cluster is
/// busy or has no leader are not logged: nothing was decided about them, and they come in floods.
pub(crate) fn log_request_refused(
    operation: &str,
    path: &str,
    actor: &str,
    source: &str,
    request_id: &str,
    status: u16,
    code: &str,
) {
    tracing::info!(target: AUDIT, operation, path, actor, source, request_id, status, code, "refused");
}

/// Logs that a handler panicked, with the panic's message. The request gets a 500.
pub(crate) fn log_handler_panic(operation: &str, request_id: &str, message: &str) {
    tracing::error!(target: TARGET, operation, request_id, message, "a handler panicked");
}

/// Converts a duration to milliseconds with three decimal places, because most durations differ by less than a
/// millisecond.
fn to_fractional_ms(duration: Duration) -> f64 {
    (duration.as_secs_f64() * 1e6).round() / 1e3
}
