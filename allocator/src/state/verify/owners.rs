//! Consistency checks for the owner index and for the records of reconciliation.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;

use crate::record::{Allocation, Claim, TenantId};
use crate::state::store::Store;

use super::{VerifyFailure, check_invariant, verify_index};

/// Checks that the index of owners has exactly the claims, grace periods and pools with an owner (invariant 7).
pub(super) fn verify_owners(store: &Store) -> Result<(), VerifyFailure> {
    let (index, tables) = (&store.index().owners, store.tables());
    let is_owned = |allocation: &Allocation| allocation.claim().and_then(Claim::owner).is_some();
    let holds = |kept: bool| {
        let allocations = tables.allocations.iter();
        let of_part = allocations.filter(|(_, allocation)| {
            is_owned(allocation) && allocation.grace_period().is_some() == kept
        });
        of_part.map(|(id, _)| id).collect::<BTreeSet<u32>>()
    };
    let pools = tables.pools.iter();
    let pools = pools.filter(|(_, pool)| pool.spec.owner.is_some());
    let parts = [
        ("what owners hold", &index.claims, holds(false)),
        (
            "the grace periods by owner",
            &index.grace_blocks,
            holds(true),
        ),
        (
            "owners' pools",
            &index.pools,
            pools.map(|(id, _)| id).collect(),
        ),
    ];
    for (name, part, records) in parts {
        verify_index(name, &part.ids, |id| part.key(tables, id), &records)?;
    }
    Ok(())
}

/// Checks that each scope's tenant and each suspect's scope exist, and that neither record is dated in the future
/// (invariant 16). Also checks the indexes of scopes and suspects (invariant 7).
pub(super) fn verify_suspects(store: &Store) -> Result<(), VerifyFailure> {
    let (index, tables) = (&store.index().suspects, store.tables());
    let (now_ms, revision) = (store.clock().now_ms(), store.meta().revision);
    for (id, scope) in tables.scopes.iter() {
        let is_valid = tables.tenants.get(scope.tenant).is_some() && scope.seen_ms <= now_ms;
        check_invariant(is_valid, 16, || format!("scope {}", scope.key))?;
        check_invariant(
            index.scopes_by_last_use.contains(&(scope.seen_ms, id)),
            7,
            || format!("the time of scope {}", scope.key),
        )?;
    }
    for (_, suspect) in tables.suspects.iter() {
        let is_valid = tables.scopes.get(suspect.scope).is_some()
            && suspect.first_ms <= now_ms
            && suspect.first_revision < revision
            && suspect.sightings > 0;
        check_invariant(is_valid, 16, || {
            format!("suspect {}", suspect.holder.as_str())
        })?;
    }
    let scopes = tables.scopes.iter().map(|(id, _)| id).collect();
    verify_index("scopes", &index.scopes, tables.scope_keys(), &scopes)?;
    let suspects = tables.suspects.iter().map(|(id, _)| id).collect();
    verify_index(
        "suspects",
        &index.suspects,
        tables.suspect_keys(),
        &suspects,
    )?;
    let counts = (index.scopes_by_last_use.len(), index.count) == (scopes.len(), suspects.len());
    check_invariant(counts, 7, || String::from("the number of suspects"))?;
    let mut shares: BTreeMap<TenantId, (usize, usize)> = BTreeMap::new();
    for (_, scope) in tables.scopes.iter() {
        let share = shares.entry(scope.tenant).or_default();
        share.0 = share.0.saturating_add(1);
    }
    for (_, suspect) in tables.suspects.iter() {
        let tenant = tables.scope(suspect.scope).tenant;
        let share = shares.entry(tenant).or_default();
        share.1 = share.1.saturating_add(1);
    }
    check_invariant(shares == index.counts_by_tenant, 7, || {
        String::from("the shares that tenants have of suspects")
    })
}
