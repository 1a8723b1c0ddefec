//! The change log of one claim or pool: who changed what and when, newest first.
//!
//! The log follows a rename to the former name, but not to other hosts that had it. It omits renewals, and
//! all that is older than the tenant.

use alloc::boxed::Box;
use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::iter;
use core::ops::Range;

use crate::record::{Event, TenantId};
use crate::state::find::{
    LIST_ROWS_EXAMINED_MAX, claim_find, pools_by_name_or_alias, tenant_find_or_reject,
};
use crate::state::reads::page::ListPageBuilder;
use crate::state::store::Store;
use crate::state::store::index::edits::ReplacedKey;
use crate::state::views::claims::claim_not_found_rejection;
use crate::state::views::pools::pool_view_without_usage;
use crate::types::{
    Asker, ChangeLogKey, ChangeView, ClaimView, EventKind, Name, ObjectChange, Page, Rejection,
    Succession, WatchedObject,
};

use super::changes::{audit_change_view, succession_of_event};
use super::edits::{claim_edit_events, events_of_revision, last_unrecorded_edit_ms, pool_events};
use super::feed::known_revision_before;
use super::past_allocations::{AllocationRecord, allocation_at, event_record, past_claim_view};
use super::past_pools::{PoolAt, pool_at, pool_named_at, values_known_from};

pub(crate) type ChangeLog = Result<Page<ObjectChange, ChangeLogKey>, Rejection>;

/// Implements [`State::claim_changes`](crate::State::claim_changes).
pub(crate) fn claim_changes(
    store: &Store,
    tenant: &Name,
    name: &Name,
    after: Option<&ChangeLogKey>,
    limit: usize,
) -> ChangeLog {
    let tenant = tenant_find_or_reject(store, tenant)?;
    if after.is_none() && records_of_claim(store, tenant, name).next().is_none() {
        return Err(claim_not_found_rejection(store, tenant, name));
    }
    let asked = name;
    let (mut name, mut range) = change_log_range(store, tenant, name, after);
    let mut builder = ListPageBuilder::new(limit);
    'names: loop {
        let records: Vec<_> = records_of_claim(store, tenant, &name).collect();
        let generations: BTreeSet<u64> = records.iter().map(|it| it.generation()).collect();
        let (mut revisions, mut replanned) = (BTreeSet::new(), Vec::new());
        for record in records.iter().copied() {
            add_revisions_of_claim(store, record, &range, limit, &mut revisions);
            let plans = plan_revisions_of_claim(store, record, &range);
            replanned.extend(plans.take(limit.saturating_add(1)).map(|it| (it, record)));
        }
        revisions.extend(replanned.iter().map(|(it, _)| it));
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
                .filter(|it| generations.contains(&it.generation));
            let transfers = replanned.iter().filter(|(it, _)| *it == revision);
            let transfers = transfers.filter_map(|(_, it)| change_of_pool(store, *it, revision));
            let changes = events.rev().filter_map(|it| claim_change(store, it));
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

/// Implements [`State::pool_changes`](crate::State::pool_changes).
pub(crate) fn pool_changes(
    store: &Store,
    tenant: &Name,
    name: &Name,
    after: Option<&ChangeLogKey>,
    limit: usize,
) -> ChangeLog {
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
        let [before, after] = earlier.map_or([None, None], |it| {
            pool_before_and_after(store, tenant, &name, it)
        });
        name = before.map_or(name, |(_, it)| it.spec.name.clone());
        // The first event names the change of the plan.
        let event = pool_events(store, tenant, &name, revision..range.end)
            .next()
            .unwrap_or(last);
        let object = |pool: Option<PoolAt<'_>>| {
            pool.map_or(WatchedObject::Gone, |(_, it)| {
                WatchedObject::Pool(Box::new(pool_view_without_usage(store, it)))
            })
        };
        let is_same = before
            .zip(after)
            .is_some_and(|((_, old), (_, new))| (&old.spec, &old.space) == (&new.spec, &new.space));
        let change = (!is_same).then(|| ObjectChange {
            change: pool_change_view(
                store,
                event,
                before.map(|it| it.1.cidrs()) != after.map(|it| it.1.cidrs()),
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

/// The event of a pool, with the cause that the first event of its revision has.
fn pool_change_view(store: &Store, event: &Event, has_other_cidrs: bool) -> ChangeView {
    let mut view = audit_change_view(store, event);
    let first = events_of_revision(store, event.revision)
        .next()
        .unwrap_or(event);
    if first.tenant != event.tenant && event.kind == EventKind::PoolChanged {
        // A guest does not learn who works in the tenant of a shared pool.
        view.by = Asker::default();
    } else if has_other_cidrs && matches!(first.kind, EventKind::PoolSplit | EventKind::PoolMerged)
    {
        view.kind = first.kind;
    }
    view
}

/// The allocations of a claim name: the active one, those in a grace period, and the latest that have ended.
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
    let ended = index
        .ended
        .all_by_claim_name(tables, tables.tenant(tenant).serial, name);
    live.map(|id| AllocationRecord::Live(tables.allocation(id)))
        .chain(
            ended
                .take(LIST_ROWS_EXAMINED_MAX)
                .map(AllocationRecord::Ended),
        )
}

/// The name and the revisions with which a log continues.
fn change_log_range(
    store: &Store,
    tenant: TenantId,
    name: &Name,
    after: Option<&ChangeLogKey>,
) -> (Name, Range<u64>) {
    let oldest = store
        .meta()
        .dropped
        .map_or(0, |it| it.revision.saturating_add(1));
    let (name, end) = after.map_or((name, u64::MAX), |it| (&it.name, it.revision));
    (
        name.clone(),
        oldest.max(store.tenant(tenant).created_revision)..end,
    )
}

/// Adds the revisions in a range at which an allocation changed, with more than `limit` of its last edits.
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
        .range(key(0)..key(ring.partition_point(|it| it.revision < range.end)));
    let replaced = replaced.filter_map(|(_, number)| Some(ring.get(*number)?.revision));
    let unrecorded = range.start..range.end.min(values_known_from(store).saturating_add(1));
    let edits = claim_edit_events(store, generation, unrecorded)
        .map(|it| it.revision)
        .chain(replaced);
    let others = [
        store.allocation_start_revision(generation),
        record.lifecycle().and_then(|it| it.in_use_revision),
        record.end().map(|(revision, _)| revision),
        match record {
            AllocationRecord::Live(_) => None,
            AllocationRecord::Ended(it) => Some(it.gone),
        },
    ];
    let all = edits
        .rev()
        .take(limit.saturating_add(1))
        .chain(others.into_iter().flatten());
    revisions.extend(all.filter(|it| range.contains(it)));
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
    let end = record.end().map_or(range.end, |(it, _)| it.min(range.end));
    iter::successors(last_before(&end), last_before)
}

/// The entry for a change of the plan that gave a claim another pool. The claim has no event of it.
fn change_of_pool(
    store: &Store,
    record: AllocationRecord<'_>,
    revision: u64,
) -> Option<ObjectChange> {
    let view = |revision| past_claim_view(store, &allocation_at(store, record, revision)?);
    let before = view(revision.checked_sub(1)?)?;
    let after = view(revision).filter(|it| it.pool != before.pool)?;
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

/// The entry for an event; `None` if another event of its revision stands for it.
fn claim_change(store: &Store, event: &Event) -> Option<ObjectChange> {
    let mut change = audit_change_view(store, event);
    // The tenant of a shared pool may have reclaimed the block.
    if event.kind == EventKind::Reclaimed
        && matches!(event_record(store, event)?, AllocationRecord::Ended(it) if it.tenant != it.pool_tenant)
    {
        change.by = Asker::default();
    }
    let is_end = |it: &&Event| {
        matches!(
            it.kind,
            EventKind::Released | EventKind::Expired | EventKind::ClaimSuperseded
        )
    };
    let parts = || {
        events_of_revision(store, event.revision)
            .filter(|it| succession_of_event(store, it).is_some())
    };
    let (old, new) = match (change.part_of, is_end(&event), event.kind) {
        (Some(Succession::Rename), true, _) => (Some(event), parts().find(|it| !is_end(it))),
        (Some(_), true, _) | (Some(_), _, EventKind::Confirmed) => return None,
        (Some(_), false, _) => (parts().find(is_end), Some(event)),
        (None, true, _) => (Some(event), None),
        (None, false, EventKind::Reclaimed) => (None, None),
        (None, false, _) => (Some(event), Some(event)),
    };
    let earlier = event.revision.saturating_sub(1);
    let object = |event: Option<&Event>, revision| {
        let view = event.and_then(|it| claim_of_event_at(store, it, revision));
        view.map_or(WatchedObject::Gone, |it| WatchedObject::Claim(Box::new(it)))
    };
    Some(ObjectChange {
        change,
        before: object(old, earlier),
        after: object(new, event.revision),
        values_unknown: last_unrecorded_edit_ms(store, new.map(|it| it.generation), &[], earlier)
            .is_some(),
    })
}

pub(super) fn claim_of_event_at(store: &Store, event: &Event, revision: u64) -> Option<ClaimView> {
    past_claim_view(
        store,
        &allocation_at(store, event_record(store, event)?, revision)?,
    )
}

/// The pool that had a name at a revision or at the next one, as it was at both.
fn pool_before_and_after<'s>(
    store: &'s Store,
    tenant: &Name,
    name: &Name,
    revision: u64,
) -> [Option<PoolAt<'s>>; 2] {
    let next = revision.saturating_add(1);
    let [before, after] = [revision, next].map(|it| pool_named_at(store, tenant, name, it));
    let same_at = |(id, pool): PoolAt<'_>, revision| {
        pool_at(store, id, revision).filter(|(_, it)| it.created_revision == pool.created_revision)
    };
    [
        before.or_else(|| same_at(after?, revision)),
        after.or_else(|| same_at(before?, next)),
    ]
}

/// Whether a change creates a claim with another block than the one that its name had before.
fn begins_another_host(change: &ObjectChange, namesakes: &[AllocationRecord<'_>]) -> bool {
    let (WatchedObject::Gone, WatchedObject::Claim(claim)) = (&change.before, &change.after) else {
        return false;
    };
    let earlier = namesakes
        .iter()
        .filter(|it| it.generation() < claim.generation);
    let is_imported_release = claim.released_at_ms.is_some();
    !is_imported_release
        && change.change.kind == EventKind::Allocated
        && !matches!(earlier.max_by_key(|it| it.generation()), Some(AllocationRecord::Ended(it)) if it.block == claim.block)
}
