//! Builds the error for a rejected atomic batch.
//!
//! The error describes the state before the batch. The operations before the failed operation were rolled back, so the
//! error must not mention the allocations that they made.

use core::mem::discriminant;

use crate::state::find::{pool_find_or_reject, tenant_find_or_reject};
use crate::state::store::Store;
use crate::state::store::txn::Txn;
use crate::types::{AllocationView, Clash, Name, Operation, Prefix, Rejection};

use super::operation::apply_batch_operation;

/// Rewrites `refusal`, the rejection of the operation at index `position`, so that it describes the state before the
/// batch. The caller has already rolled the batch back.
pub(super) fn rejection_after_rollback(
    txn: &mut Txn<'_>,
    operations: &[Operation],
    position: usize,
    refusal: Rejection,
) -> Rejection {
    let Some(operation) = operations.get(position) else {
        return refusal;
    };
    let is_of_holding = matches!(
        refusal,
        Rejection::AddressTaken { .. }
            | Rejection::ClaimMismatch { .. }
            | Rejection::ClaimNotFound { .. }
            | Rejection::GenerationStale { .. }
    );
    if is_of_holding
        && let Some(alone) = rejection_if_applied_alone(txn, operation)
        && discriminant(&alone) == discriminant(&refusal)
    {
        return alone;
    }
    let store = txn.store();
    match refusal {
        Rejection::AddressTaken { cidr, held } if held.generation > store.meta().generation => {
            Rejection::NotTogether(clash_with_allocation(cidr, &held))
        }
        Rejection::ClaimMismatch { claim, field } => {
            Rejection::NotTogether(Clash::Claim { claim, field })
        }
        Rejection::ClaimNotFound { tenant, claim, .. } => {
            Rejection::NotTogether(Clash::Release { tenant, claim })
        }
        Rejection::GenerationStale { given, .. } => Rejection::GenerationStale {
            given,
            current: None,
        },
        Rejection::QuotaExceeded {
            quota,
            limit,
            used,
            asked,
        } => {
            let before = tenant_quota_usage(store, operation, &quota).unwrap_or(used);
            Rejection::QuotaExceeded {
                quota,
                limit,
                used: before,
                asked: used.saturating_add(asked).saturating_sub(before),
            }
        }
        Rejection::PoolExhausted {
            ref tenant,
            ref pool,
            prefix_length,
            free,
            ..
        } => {
            let index = pool_find_or_reject(store, tenant, pool).ok();
            let index = index.map(|id| store.pool_index(id));
            match index.map(|index| (index.available_address_count(), index.largest_free_length()))
            {
                Some((before, largest)) if before != free => Rejection::NotTogether(Clash::Room {
                    tenant: tenant.clone(),
                    pool: pool.clone(),
                    prefix_length,
                    claims: count_same_source_claims(operations, operation),
                    free: before,
                    largest_free_prefix_length: largest,
                }),
                _ => refusal,
            }
        }
        // Any other rejection mentions no allocation, so the rollback does not affect it.
        other => other,
    }
}

/// Applies the operation on its own and rolls it back. Returns its rejection, or `None` if it succeeded.
fn rejection_if_applied_alone(txn: &mut Txn<'_>, operation: &Operation) -> Option<Rejection> {
    let savepoint = txn.savepoint();
    let refused = apply_batch_operation(txn, operation).err();
    txn.savepoint_rollback(&savepoint);
    refused
}

/// Returns how much the operation's tenant uses of the quota with the API name `quota`. Returns `None` if the tenant
/// does not exist, or if the quota is not on claims or addresses.
fn tenant_quota_usage(store: &Store, operation: &Operation, quota: &str) -> Option<u128> {
    let tenant: &Name = match operation {
        Operation::CreateClaim(spec) => &spec.tenant,
        Operation::ReleaseClaim(release) => &release.tenant,
    };
    let tenant = tenant_find_or_reject(store, tenant).ok()?;
    let used = store
        .index()
        .tenant_usage(tenant)
        .copied()
        .unwrap_or_default();
    match quota {
        "claims" => Some(used.claims.into()),
        "ipv4Addresses" => Some(used.ipv4_addresses.into()),
        "ipv6Prefixes64" => Some(used.ipv6_prefixes_64),
        _ => None,
    }
}

fn clash_with_allocation(cidr: Prefix, held: &AllocationView) -> Clash {
    Clash::Block {
        cidr,
        taken: held.cidr,
        claim: held.claim.as_ref().map(|(_, name)| name.clone()),
    }
}

/// Counts the batch's claims that allocate from the same source as `operation`, including `operation` itself.
fn count_same_source_claims(operations: &[Operation], operation: &Operation) -> u32 {
    let Operation::CreateClaim(like) = operation else {
        return 0;
    };
    let claims = operations.iter().filter(
        |candidate| matches!(candidate, Operation::CreateClaim(spec) if spec.from == like.from),
    );
    u32::try_from(claims.count()).unwrap_or(u32::MAX)
}
