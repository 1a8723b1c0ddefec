//! Decides which of a pool's exclusions are former addresses, and has the functions that drop former addresses and
//! commit the changed pool. [`super::edit`] and [`super::former_expiry`] decide when they are freed.
//!
//! 1. Only ipamd and an import mark an exclusion as a former address. The mark stays with the address, whatever reason
//!    an edit gives it, until the address is reclaimed or `exclude` is emptied.
//! 2. An export of 0.4.0 or earlier identifies former addresses only by the reasons of its exclusions. The reasons are
//!    read for a new pool with `resolvedCidrs`, and for the new entries of a closed pool, which is how `ipamctl cluster
//!    recover` of 0.4.0 sends them. A saved manifest has no `resolvedCidrs`, so the reasons are also read for entries
//!    outside a new pool's CIDRs, where no ordinary exclusion can lie.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use ipam_types::manager_keys;

use crate::record::{FormerDhcpRange, Pool, PoolId, seconds_to_ms};
use crate::rules::VersionedRule;
use crate::state::store::Store;
use crate::state::store::journal::NewEvent;
use crate::state::store::txn::Txn;
use crate::state::validation::{count_limit_check, invalid_field_rejection};
use crate::types::{
    Address, DhcpRange, EventKind, Exclusion, ExclusionKind, FormerAddresses, FormerUse,
    PoolSource, PoolSpec, Prefix, Range, Rejection, ReservedAs, len_to_u64,
};

use super::dhcp::former_ranges_without;
use super::fields::EXCLUSIONS_MAX;
use super::reserved::sync_pool_reservations_unlimited;

/// Builds the exclusion that keeps a former gateway, network, broadcast or anycast address reserved.
pub(crate) fn former_address_exclusion(
    store: &Store,
    address: Address,
    reserved_as: ReservedAs,
) -> Exclusion {
    let was = match reserved_as {
        ReservedAs::NetworkAddress => FormerUse::NetworkAddress,
        ReservedAs::BroadcastAddress => FormerUse::BroadcastAddress,
        ReservedAs::AnycastAddress => FormerUse::AnycastAddress,
        _ => FormerUse::Gateway,
    };
    Exclusion {
        kind: exclusion_kind_to_store(store, ExclusionKind::Former(was)),
        ..former_exclusion(address, was)
    }
}

/// Returns the kind with which to store an exclusion: `kind`, or `Untyped` before state version 6, which was the first
/// to store kinds.
pub(crate) fn exclusion_kind_to_store(store: &Store, kind: ExclusionKind) -> ExclusionKind {
    if store.is_rule_active(VersionedRule::MarksAreTyped) {
        kind
    } else {
        ExclusionKind::Untyped
    }
}

/// Sets the kind (ordinary or former address) of each exclusion of a new or edited pool. Takes the former addresses
/// that the request states out of `spec`, and returns the pool's former DHCP ranges. `before` is `None` for a new pool.
pub(super) fn resolve_former_addresses(
    store: &Store,
    before: Option<&Pool>,
    spec: &mut PoolSpec,
) -> Result<Vec<FormerDhcpRange>, Rejection> {
    if !store.is_rule_active(VersionedRule::MarksAreTyped) {
        return Ok(Vec::new());
    }
    match (spec.former_addresses.take(), before) {
        (Some(stated), _) => return import_former_addresses(store, &stated, &mut spec.exclude),
        (None, Some(before)) => keep_exclusion_kinds(before, &mut spec.exclude),
        (None, None) if spec.exported.is_empty() => type_new_exclusions(spec),
        (None, None) => type_exclusions_by_reason(&mut spec.exclude),
    }
    Ok(before.map_or_default(|pool| pool.former_dhcp_ranges.clone()))
}

fn import_former_addresses(
    store: &Store,
    stated: &[FormerAddresses],
    exclude: &mut Vec<Exclusion>,
) -> Result<Vec<FormerDhcpRange>, Rejection> {
    let most = EXCLUSIONS_MAX.saturating_add(DhcpRange::PER_POOL_MAX);
    count_limit_check(
        "formerAddresses",
        len_to_u64(stated.len()),
        len_to_u64(most),
    )?;
    type_exclusions_as_listed(exclude);
    let (now_ms, wall_ms) = (store.clock().now_ms(), store.clock().wall_ms());
    let mut leased = Vec::new();
    for (index, one) in stated.iter().enumerate() {
        if one.was == FormerUse::DhcpRange {
            let left_ms = one
                .reclaim_at_ms
                .map(|end| end.saturating_sub(wall_ms).min(seconds_to_ms(u32::MAX)));
            leased.push(FormerDhcpRange {
                range: one.range,
                reclaim_ms: left_ms.map(|left| now_ms.saturating_add(left)),
            });
        } else if one.range.first != one.range.last || one.reclaim_at_ms.is_some() {
            return Err(invalid_field_rejection(
                &format!("formerAddresses[{index}]"),
                "only a DHCP range has several addresses or an end",
                String::from("one address, without reclaimAt"),
            ));
        }
    }
    for one in stated
        .iter()
        .rev()
        .filter(|entry| entry.was != FormerUse::DhcpRange)
    {
        if !mark_last_listed(exclude, one.range, one.was) {
            exclude.push(former_exclusion(one.range.first, one.was));
        }
    }
    leased.sort_unstable();
    Ok(leased)
}

/// Stores a pool whose former addresses have changed, and updates its reservations. The caller must then call
/// `sync_gateway_reservations`.
pub(super) fn commit_former_addresses(txn: &mut Txn<'_>, id: PoolId, after: Pool) {
    pool_change_commit(txn, id, after);
    sync_pool_reservations_unlimited(txn, id);
    txn.mark_allocations_changed(id);
}

/// Replaces a pool, with a new revision and an event.
pub(super) fn pool_change_commit(txn: &mut Txn<'_>, id: PoolId, mut after: Pool) {
    (after.revision, after.updated_at_ms) =
        (txn.ensure_command_revision(), txn.store().clock().wall_ms());
    let tenant = txn.store().tenant(after.tenant).text;
    let new_event = NewEvent::for_tenant_or_pool(EventKind::PoolChanged, tenant, after.text);
    txn.pool_replace(id, after);
    txn.event_push(new_event);
}

/// Removes the former addresses in a range. Returns `false` if there are none.
pub(super) fn drop_former_addresses(
    exclude: &mut Vec<Exclusion>,
    leased: &mut Vec<FormerDhcpRange>,
    range: Range,
) -> bool {
    let is_dropped = |exclusion: &Exclusion| {
        matches!(exclusion.kind, ExclusionKind::Former(_)) && range.overlaps(exclusion.range())
    };
    let is_found = exclude.iter().any(is_dropped)
        || leased
            .iter()
            .any(|former_range| former_range.range.overlaps(range));
    exclude.retain(|exclusion| !is_dropped(exclusion));
    *leased = former_ranges_without(leased, &[range]);
    is_found
}

/// Gives exclusions from before state version 6 the kinds that their reasons stood for.
pub(crate) fn type_exclusions_by_reason(exclude: &mut [Exclusion]) {
    for one in exclude {
        one.kind = kind_by_reason(one);
    }
}

fn kind_by_reason(one: &Exclusion) -> ExclusionKind {
    let was = manager_keys::former_use_of_reason(&one.reason).filter(|_| one.first == one.last);
    was.map_or(ExclusionKind::Listed, ExclusionKind::Former)
}

fn type_new_exclusions(spec: &mut PoolSpec) {
    let (listed, first) = match &spec.source {
        PoolSource::Root { cidrs, .. } => (cidrs, None),
        PoolSource::Child { block, .. } => (&spec.child_cidrs, block.cidr()),
    };
    let cidrs: Vec<Prefix> = listed.iter().map(|entry| entry.cidr).chain(first).collect();
    for one in &mut spec.exclude {
        let is_outside =
            !cidrs.is_empty() && !cidrs.iter().any(|cidr| cidr.contains_address(one.first));
        one.kind = if is_outside {
            kind_by_reason(one)
        } else {
            ExclusionKind::Listed
        };
    }
}

fn type_exclusions_as_listed(exclude: &mut [Exclusion]) {
    for one in exclude {
        one.kind = ExclusionKind::Listed;
    }
}

/// Gives each entry of an edited `exclude` list the kind (ordinary or former address) that its address had before the
/// edit.
fn keep_exclusion_kinds(before: &Pool, exclude: &mut [Exclusion]) {
    // Match from the end of the list, where ipamd adds its own entries. A list that a client sends back then keeps its
    // kinds, even if it has an address twice.
    let mut known: Vec<&Exclusion> = before.spec.exclude.iter().collect();
    for one in exclude.iter_mut().rev() {
        one.kind = match known.iter().rposition(|old| old.range() == one.range()) {
            Some(index) => known.remove(index).kind,
            None if before.is_closed() => kind_by_reason(one),
            None => ExclusionKind::Listed,
        };
    }
    for omitted in known {
        if let ExclusionKind::Former(was) = omitted.kind {
            mark_last_listed(exclude, omitted.range(), was);
        }
    }
}

/// Marks the last ordinary entry for an address as a former address. Returns `false` if there is no such entry.
fn mark_last_listed(exclude: &mut [Exclusion], range: Range, was: FormerUse) -> bool {
    let listed = exclude
        .iter_mut()
        .rfind(|exclusion| exclusion.kind == ExclusionKind::Listed && exclusion.range() == range);
    listed
        .map(|exclusion| exclusion.kind = ExclusionKind::Former(was))
        .is_some()
}

fn former_exclusion(address: Address, was: FormerUse) -> Exclusion {
    Exclusion {
        first: address,
        last: address,
        reason: was.reason().into(),
        text: address.to_string().into(),
        kind: ExclusionKind::Former(was),
    }
}
