//! The change log of one claim or pool: who changed what and when, newest first.
//!
//! The log follows a renamed object back to its former name, but leaves out other hosts that had the former name
//! earlier. It omits renewals, and all changes from before the tenant was created.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::iter;
use core::ops::Range;

use crate::record::{Event, TenantId};
use crate::state::find::{
    LIST_ROWS_EXAMINED_MAX, claim_find, pools_by_name_or_alias, tenant_find_or_reject,
};
use crate::state::past_claims::events_of_revision;
use crate::state::past_pools::{PoolAt, pool_at, pool_named_at, values_known_from};
use crate::state::reads::page::ListPageBuilder;
use crate::state::store::index::edits::ReplacedKey;
use crate::state::store::{State, Store};
use crate::state::views::claims::claim_not_found_rejection;
use crate::state::views::pools::pool_view_without_usage;
use crate::types::{
    Asker, ChangeLogKey, ChangeView, ClaimView, EventKind, Name, ObjectChange, Page, Rejection,
    Succession, WatchedObject,
};

use super::changes::{audit_change_view, succession_of_event};
use super::edits::{claim_edit_events, last_unrecorded_edit_ms, pool_events};
use super::feed::known_revision_before;
use super::past_allocations::{AllocationRecord, allocation_at, event_record, past_claim_view};

pub(crate) type ChangeLog = Result<Page<ObjectChange, ChangeLogKey>, Rejection>;

impl State {
    /// Lists the changes of the claims that have had this name, newest first, starting after the key `after`.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::ClaimNotFound`].
    pub fn claim_changes(
        &self,
        tenant: &Name,
        name: &Name,
        after: Option<&ChangeLogKey>,
        limit: usize,
    ) -> ChangeLog {
        let store = &self.store;
        let tenant = tenant_find_or_reject(store, tenant)?;
        if after.is_none() && records_of_claim(store, tenant, name).next().is_none() {
            return Err(claim_not_found_rejection(store, tenant, name));
        }
        let asked = name;
        let (mut name, mut range) = change_log_range(store, tenant, name, after);
        let mut builder = ListPageBuilder::new(limit);
        'names: loop {
            let records: Vec<_> = records_of_claim(store, tenant, &name).collect();
            let generations: BTreeSet<u64> =
                records.iter().map(|record| record.generation()).collect();
            let (mut revisions, mut replanned) = (BTreeSet::new(), Vec::new());
            for record in records.iter().copied() {
                add_revisions_of_claim(store, record, &range, limit, &mut revisions);
                let plans = plan_revisions_of_claim(store, record, &range);
                replanned.extend(
                    plans
                        .take(limit.saturating_add(1))
                        .map(|revision| (revision, record)),
                );
            }
            revisions.extend(replanned.iter().map(|(revision, _)| revision));
            for (examined, revision) in revisions.into_iter().rev().enumerate() {
                if builder.is_full() || examined >= limit {
                    return Ok(builder.into_page(true));
                }
                builder.add_examined_row(
                    ChangeLogKey {
                        revision,
                        name: name.clone(),
                    },
                    None,
                );
                let events = events_of_revision(store, revision)
                    .filter(|event| generations.contains(&event.generation));
                let transfers = replanned
                    .iter()
                    .filter(|(replanned_at, _)| *replanned_at == revision);
                let transfers =
                    transfers.filter_map(|(_, record)| change_of_pool(store, *record, revision));
                let changes = events.rev().filter_map(|event| claim_change(store, event));
                for change in changes.chain(transfers) {
                    let is_first = name != *asked && begins_another_host(&change, &records);
                    let former = match &change.before {
                        WatchedObject::Claim(before) => before.spec.name.clone(),
                        _ => name.clone(),
                    };
                    builder.add_examined_row(
                        ChangeLogKey {
                            revision,
                            name: former.clone(),
                        },
                        Some(change),
                    );
                    if is_first {
                        return Ok(builder.into_page(false));
                    }
                    if former != name {
                        (name, range.end) = (former, revision);
                        continue 'names;
                    }
                }
            }
            return Ok(builder.into_page(false));
        }
    }

    /// Lists the changes of the pools that have had this name, newest first, starting after the key `after`.
    ///
    /// # Errors
    /// [`Rejection::TenantNotFound`], [`Rejection::PoolNotFound`].
    pub fn pool_changes(
        &self,
        tenant: &Name,
        name: &Name,
        after: Option<&ChangeLogKey>,
        limit: usize,
    ) -> ChangeLog {
        let store = &self.store;
        let (mut name, mut range) =
            change_log_range(store, tenant_find_or_reject(store, tenant)?, name, after);
        if after.is_none()
            && pool_events(store, tenant, &name, range.clone())
                .next()
                .is_none()
        {
            pools_by_name_or_alias(store, tenant, &name)?;
        }
        let mut builder = ListPageBuilder::new(limit);
        while let Some(last) = pool_events(store, tenant, &name, range.clone()).next_back() {
            if builder.is_full() {
                return Ok(builder.into_page(true));
            }
            let (revision, earlier) = (last.revision, known_revision_before(store, last));
            let [before, after] = earlier.map_or([None, None], |previous| {
                pool_before_and_after(store, tenant, &name, previous)
            });
            name = before.map_or(name, |(_, pool)| pool.spec.name.clone());
            // A change of the plan may give the pool several events in one revision. The first event names the change.
            let event = pool_events(store, tenant, &name, revision..range.end)
                .next()
                .unwrap_or(last);
            let object = |pool: Option<PoolAt<'_>>| {
                pool.map_or(WatchedObject::Gone, |(_, pool)| {
                    WatchedObject::Pool(Box::new(pool_view_without_usage(store, pool)))
                })
            };
            let is_same = before.zip(after).is_some_and(|((_, old), (_, new))| {
                (&old.spec, &old.space) == (&new.spec, &new.space)
            });
            let change = (!is_same).then(|| ObjectChange {
                change: pool_change_view(
                    store,
                    event,
                    before.map(|pool| pool.1.cidrs()) != after.map(|pool| pool.1.cidrs()),
                ),
                before: object(before),
                after: object(after),
                values_unknown: earlier.is_none(),
            });
            builder.add_examined_row(
                ChangeLogKey {
                    revision,
                    name: name.clone(),
                },
                change,
            );
            range.end = revision;
        }
        Ok(builder.into_page(false))
    }
}

/// Builds the audit entry for a pool's event. If the pool's CIDRs changed in a revision that begins with a split or
/// merge, the entry has the kind of that first event.
fn pool_change_view(store: &Store, event: &Event, has_other_cidrs: bool) -> ChangeView {
    let mut view = audit_change_view(store, event);
    let first = events_of_revision(store, event.revision)
        .next()
        .unwrap_or(event);
    if first.tenant != event.tenant && event.kind == EventKind::PoolChanged {
        // Hide the requester, because another tenant made this change. A tenant that uses a shared pool must not learn
        // who works in the pool's tenant.
        view.by = Asker::default();
    } else if has_other_cidrs && matches!(first.kind, EventKind::PoolSplit | EventKind::PoolMerged)
    {
        view.kind = first.kind;
    }
    view
}

/// Returns the allocations of a claim name: active, then in a grace period, then the most recently ended.
pub(super) fn records_of_claim<'s>(
    store: &'s Store,
    tenant: TenantId,
    name: &'s Name,
) -> impl Iterator<Item = AllocationRecord<'s>> {
    let (tables, index) = (store.tables(), store.index());
    let released = index
        .lifecycle
        .grace_blocks_by_claim_name(tables, tenant, name);
    let live = claim_find(store, tenant, name).into_iter().chain(released);
    let record = tables.tenant(tenant);
    let ended = (index.ended).all_by_claim_name(tables, (record.text, record.serial), name);
    live.map(|id| AllocationRecord::Live(tables.allocation(id)))
        .chain(
            ended
                .take(LIST_ROWS_EXAMINED_MAX)
                .map(AllocationRecord::Ended),
        )
}

/// Returns the object name and the range of revisions to examine for the page of a change log that follows the key
/// `after`.
fn change_log_range(
    store: &Store,
    tenant: TenantId,
    name: &Name,
    after: Option<&ChangeLogKey>,
) -> (Name, Range<u64>) {
    let oldest = store
        .meta()
        .dropped
        .map_or(0, |dropped| dropped.revision.saturating_add(1));
    let (name, end) = after.map_or((name, u64::MAX), |key| (&key.name, key.revision));
    (
        name.clone(),
        oldest.max(store.tenant(tenant).created_revision)..end,
    )
}

/// Adds the revisions in `range` at which an allocation changed. Of its edits, only the last `limit + 1` are added,
/// which is enough to fill a page and to tell whether more follow.
fn add_revisions_of_claim(
    store: &Store,
    record: AllocationRecord<'_>,
    range: &Range<u64>,
    limit: usize,
    revisions: &mut BTreeSet<u64>,
) {
    let (generation, ring) = (record.generation(), &store.tables().replaced);
    let key = |number| (ReplacedKey::Generation(generation), number);
    let replaced = store
        .index()
        .edits
        .replaced
        .range(key(0)..key(ring.partition_point(|replaced| replaced.revision < range.end)));
    let replaced = replaced.filter_map(|(_, number)| Some(ring.get(*number)?.revision));
    let unrecorded = range.start..range.end.min(values_known_from(store).saturating_add(1));
    let edits = claim_edit_events(store, generation, unrecorded)
        .map(|event| event.revision)
        .chain(replaced);
    let others = [
        store.allocation_start_revision(generation),
        record
            .lifecycle()
            .and_then(|lifecycle| lifecycle.in_use_revision),
        record.end().map(|(revision, _)| revision),
        match record {
            AllocationRecord::Live(_) => None,
            AllocationRecord::Ended(ended) => Some(ended.gone),
        },
    ];
    let all = edits
        .rev()
        .take(limit.saturating_add(1))
        .chain(others.into_iter().flatten());
    revisions.extend(all.filter(|revision| range.contains(revision)));
}

/// The revisions in a range at which a change of the plan affected the pool of an active claim, newest first.
fn plan_revisions_of_claim<'s>(
    store: &'s Store,
    record: AllocationRecord<'s>,
    range: &Range<u64>,
) -> impl Iterator<Item = u64> + use<'s> {
    let oldest = range.start.max(values_known_from(store).saturating_add(1));
    let last_before = move |end: &u64| {
        let latest = end.checked_sub(1)?.min(store.meta().revision);
        let revision = allocation_at(store, record, latest)?
            .pool?
            .1
            .replanned_revision;
        (oldest..*end).contains(&revision).then_some(revision)
    };
    let end = record
        .end()
        .map_or(range.end, |(ended_at, _)| ended_at.min(range.end));
    iter::successors(last_before(&end), last_before)
}

/// Builds the change log entry for a change of the plan that transferred a claim to another pool. The claim has no
/// event for such a transfer. Returns `None` if the name of the claim's pool did not change at `revision`.
fn change_of_pool(
    store: &Store,
    record: AllocationRecord<'_>,
    revision: u64,
) -> Option<ObjectChange> {
    let view = |revision| past_claim_view(store, &allocation_at(store, record, revision)?);
    let before = view(revision.checked_sub(1)?)?;
    let after = view(revision).filter(|claim| claim.pool != before.pool)?;
    let plan = audit_change_view(store, events_of_revision(store, revision).next()?);
    let is_own = plan.tenant.as_ref() == Some(&after.spec.tenant);
    Some(ObjectChange {
        change: ChangeView {
            kind: EventKind::ClaimChanged,
            by: if is_own { plan.by } else { Asker::default() },
            claim: Some((after.spec.name.clone(), after.block)),
            generation: Some(after.generation),
            part_of: None,
            ..plan
        },
        before: WatchedObject::Claim(Box::new(before)),
        after: WatchedObject::Claim(Box::new(after)),
        values_unknown: false,
    })
}

/// Builds the change log entry for a claim's event; `None` if the entry of another event in the same revision covers
/// this event.
fn claim_change(store: &Store, event: &Event) -> Option<ObjectChange> {
    let mut change = audit_change_view(store, event);
    // Hide the requester, who may belong to the tenant of the shared pool and not to the claim's tenant.
    if event.kind == EventKind::Reclaimed
        && matches!(event_record(store, event)?, AllocationRecord::Ended(ended) if ended.tenant != ended.pool_tenant)
    {
        change.by = Asker::default();
    }
    let is_end = |event: &&Event| {
        matches!(
            event.kind,
            EventKind::Released | EventKind::Expired | EventKind::ClaimSuperseded
        )
    };
    let parts = || {
        events_of_revision(store, event.revision)
            .filter(|part| succession_of_event(store, part).is_some())
    };
    let (old, new) = match (change.part_of, is_end(&event), event.kind) {
        (Some(Succession::Rename), true, _) => (Some(event), parts().find(|part| !is_end(part))),
        (Some(_), true, _) | (Some(_), _, EventKind::Confirmed) => return None,
        (Some(_), false, _) => (parts().find(is_end), Some(event)),
        (None, true, _) => (Some(event), None),
        (None, false, EventKind::Reclaimed) => (None, None),
        (None, false, _) => (Some(event), Some(event)),
    };
    let earlier = event.revision.saturating_sub(1);
    let object = |event: Option<&Event>, revision| {
        let view = event.and_then(|event| claim_of_event_at(store, event, revision));
        view.map_or(WatchedObject::Gone, |claim| {
            WatchedObject::Claim(Box::new(claim))
        })
    };
    Some(ObjectChange {
        change,
        before: object(old, earlier),
        after: object(new, event.revision),
        values_unknown: last_unrecorded_edit_ms(
            store,
            new.map(|event| event.generation),
            &[],
            earlier,
        )
        .is_some(),
    })
}

pub(super) fn claim_of_event_at(store: &Store, event: &Event, revision: u64) -> Option<ClaimView> {
    past_claim_view(
        store,
        &allocation_at(store, event_record(store, event)?, revision)?,
    )
}

/// Finds the pool that had `name` at `revision` or at the next revision, and returns its records at both. A record is
/// `None` if the pool did not exist at that revision.
fn pool_before_and_after<'s>(
    store: &'s Store,
    tenant: &Name,
    name: &Name,
    revision: u64,
) -> [Option<PoolAt<'s>>; 2] {
    let next = revision.saturating_add(1);
    let [before, after] = [revision, next].map(|point| pool_named_at(store, tenant, name, point));
    let same_at = |(id, pool): PoolAt<'_>, revision| {
        pool_at(store, id, revision)
            .filter(|(_, candidate)| candidate.created_revision == pool.created_revision)
    };
    [
        before.or_else(|| same_at(after?, revision)),
        after.or_else(|| same_at(before?, next)),
    ]
}

/// Whether a change creates a claim for a different host than the earlier claims of its name. That is assumed unless
/// the name's previous allocation has ended and had the same block. The import of a released claim never counts.
fn begins_another_host(change: &ObjectChange, namesakes: &[AllocationRecord<'_>]) -> bool {
    let (WatchedObject::Gone, WatchedObject::Claim(claim)) = (&change.before, &change.after) else {
        return false;
    };
    let earlier = namesakes
        .iter()
        .filter(|record| record.generation() < claim.generation);
    let is_imported_release = claim.released_at_ms.is_some();
    !is_imported_release
        && change.change.kind == EventKind::Allocated
        && !matches!(earlier.max_by_key(|record| record.generation()), Some(AllocationRecord::Ended(ended)) if ended.block == claim.block)
}
