//! Finds the edits of a claim or pool in the history, and the values that they replaced.

use alloc::boxed::Box;
use core::ops::Range;

use crate::clock::Instant;
use crate::record::{Event, Extras, Pool, Replaced};
use crate::state::past_pools::{pool_named_at, replaced_after, values_known_from};
use crate::state::store::Store;
use crate::state::store::index::edits::ReplacedKey;
use crate::types::{
    EARLIER_VALUES_MAX, EarlierValues, EventKind, HoldingView, Labels, Name, PAGE_VIEW_BYTES,
    Purpose, ViewBytes,
};

/// Maximum number of edits that are examined to find the earlier labels and descriptions of one history item.
const EDITS_EXAMINED_MAX: usize = 128;

/// The sequence numbers of the events in a range of revisions.
fn event_numbers(store: &Store, revisions: Range<u64>) -> Range<u64> {
    let first = |revision| {
        store
            .tables()
            .events
            .partition_point(|event| event.revision < revision)
    };
    first(revisions.start)..first(revisions.end.max(revisions.start))
}

/// Returns the time of the last event at or before `revision`. If no such event is retained, returns the time of the
/// newest dropped event.
pub(super) fn instant_of_revision(store: &Store, revision: u64) -> Instant {
    let (ring, clock) = (&store.tables().events, store.clock());
    let last = ring
        .partition_point(|event| event.revision <= revision)
        .checked_sub(1);
    let wall_ms = store.meta().dropped_at_ms;
    let now_ms = clock
        .now_ms()
        .saturating_sub(clock.wall_ms().saturating_sub(wall_ms));
    last.and_then(|number| ring.get(number))
        .map_or(Instant { wall_ms, now_ms }, Event::instant)
}

pub(super) fn claim_edit_events(
    store: &Store,
    generation: u64,
    revisions: Range<u64>,
) -> impl DoubleEndedIterator<Item = &Event> {
    let Range { start, end } = event_numbers(store, revisions);
    let found = store
        .index()
        .edits
        .claim_edits
        .range((generation, start)..(generation, end));
    found.filter_map(|(_, number)| store.tables().events.get(*number))
}

pub(super) fn pool_events<'s>(
    store: &'s Store,
    tenant: &Name,
    pool: &Name,
    revisions: Range<u64>,
) -> impl DoubleEndedIterator<Item = &'s Event> + use<'s> {
    let Range { start, end } = event_numbers(store, revisions);
    let [tenant, pool] =
        [tenant, pool].map(|name| store.interner().find(store.tables(), name.as_str()));
    let found = store
        .index()
        .edits
        .pool_events
        .range((tenant, pool, start)..(tenant, pool, end));
    found.filter_map(|(.., number)| store.tables().events.get(*number))
}

/// Returns the wall time of the last edit after `revision` whose replaced values were not kept; `None` if there is no
/// such edit. Considers the claim with `generation`, and `pools`, which are given by tenant and name.
pub(super) fn last_unrecorded_edit_ms(
    store: &Store,
    generation: Option<u64>,
    pools: &[(Name, Name)],
    revision: u64,
) -> Option<u64> {
    let revisions = revision.saturating_add(1)..values_known_from(store).saturating_add(1);
    if revisions.is_empty() {
        return None;
    }
    let of_claim = generation
        .and_then(|generation| claim_edit_events(store, generation, revisions.clone()).next_back());
    let of_pools = pools.iter().filter_map(|(tenant, name)| {
        pool_events(store, tenant, name, revisions.clone())
            .rfind(|event| event.kind != EventKind::PoolDeleted)
    });
    of_pools.chain(of_claim).map(|event| event.at_ms).max()
}

/// Adds to a history item the labels and descriptions that edits replaced after the revision `after`.
pub(super) fn with_earlier_values(store: &Store, mut view: HoldingView, after: u64) -> HoldingView {
    let after = after.max(view.from_revision.unwrap_or(0));
    let last = view
        .end
        .as_ref()
        .map_or(u64::MAX, |end| end.revision.saturating_sub(1));
    let child = (view.purpose == Purpose::Child).then(|| view.holder.clone());
    view.values_unknown_before_ms =
        last_unrecorded_edit_ms(store, Some(view.generation), child.as_slice(), after);
    let child = child.filter(|_| last >= values_known_from(store));
    let key = match child.and_then(|(tenant, name)| pool_named_at(store, &tenant, &name, last)) {
        Some((id, pool)) => {
            (view.labels, view.description) = pool_values(pool);
            ReplacedKey::Pool(id)
        }
        None => ReplacedKey::Generation(view.generation),
    };
    let replaced = replaced_after(store, key, after).take_while(|record| record.revision <= last);
    for (examined, next) in replaced
        .map(|record| earlier_values(store, record))
        .enumerate()
    {
        // Drop the previous entry if it has the same values: its edit changed neither labels nor description.
        view.earlier.pop_if(|values| {
            (&values.labels, &values.description) == (&next.labels, &next.description)
        });
        view.earlier_omitted =
            view.earlier.len() == EARLIER_VALUES_MAX || view.view_bytes() > PAGE_VIEW_BYTES;
        view.earlier.extend((!view.earlier_omitted).then_some(next));
        view.earlier_omitted |= examined == EDITS_EXAMINED_MAX;
        if view.earlier_omitted {
            return view;
        }
    }
    view.earlier.pop_if(|values| {
        (&values.labels, &values.description) == (&view.labels, &view.description)
    });
    view
}

fn earlier_values(store: &Store, replaced: &Replaced) -> EarlierValues {
    let (labels, description) = match replaced.pool() {
        Some((_, pool)) => pool_values(pool),
        None => claim_values(
            replaced
                .allocation()
                .and_then(|allocation| allocation.claim()?.extras.as_deref()),
        ),
    };
    EarlierValues {
        to_ms: instant_of_revision(store, replaced.revision).wall_ms,
        to_revision: replaced.revision,
        labels,
        description,
    }
}

/// Returns a claim's labels and description, which are empty if it has no optional fields.
pub(super) fn claim_values(extras: Option<&Extras>) -> (Labels, Box<str>) {
    extras.map_or_else(Default::default, |extras| {
        (extras.labels.to_labels(), extras.description.clone())
    })
}

pub(super) fn pool_values(pool: &Pool) -> (Labels, Box<str>) {
    (pool.spec.labels.clone(), pool.spec.description.clone())
}
