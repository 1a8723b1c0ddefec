//! The index of the edits in the history: their events, and the records that they have replaced.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use crate::record::{Event, InternedStringId, PoolId, Replaced, ReplacedRecord};
use crate::state::store::keys::key_after_name;
use crate::state::store::tables::Tables;
use crate::types::{EventKind, Name, Prefix, WatchedKind};

use super::usage::AddOrRemove;

#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct EditIndex {
    /// The old records that changes have replaced, as (lookup key, sequence number in the table `replaced`).
    pub(crate) replaced: BTreeSet<(ReplacedKey, u64)>,
    /// The events of claim edits, as (the claim's generation, the event's sequence number).
    pub(crate) claim_edits: BTreeSet<(u64, u64)>,
    /// The events of pools, as (tenant name, pool name, the event's sequence number).
    pub(crate) pool_events: BTreeSet<(InternedStringId, InternedStringId, u64)>,
}

/// A key by which a replaced record is found.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ReplacedKey {
    Generation(u64),
    Pool(PoolId),
    /// A pool's tenant and name.
    PoolName(Name, Name),
    /// The tenant, the space and a CIDR of a root pool.
    Root(Name, Name, Prefix),
    /// The tenant, the space and a CIDR of a child pool.
    Child(Name, Name, Prefix),
    /// The tenant, the space and the block of a pool's reservation.
    Reservation(Name, Name, Prefix),
}

impl EditIndex {
    pub(crate) fn from_tables(tables: &Tables) -> Self {
        let mut index = Self::default();
        for (number, event) in tables.events.iter() {
            index.update_event(number, event, AddOrRemove::Add);
        }
        for (number, replaced) in tables.replaced.iter() {
            index.update_replaced(number, replaced, AddOrRemove::Add);
        }
        index
    }

    pub(crate) fn update_event(&mut self, number: u64, event: &Event, step: AddOrRemove) {
        match event.kind {
            EventKind::ClaimChanged => {
                update(&mut self.claim_edits, (event.generation, number), step);
            }
            // Do not index the events of added and removed blocks, because each accompanies another event of the same
            // pool.
            EventKind::PoolBlockAdded | EventKind::PoolBlockRemoved => {}
            kind if kind.concerns() == Some(WatchedKind::Pool) => {
                update(
                    &mut self.pool_events,
                    (event.tenant, event.pool, number),
                    step,
                );
            }
            _ => {}
        }
    }

    pub(crate) fn update_replaced(&mut self, number: u64, replaced: &Replaced, step: AddOrRemove) {
        let keys = match &replaced.record {
            ReplacedRecord::Claim(allocation) => {
                Vec::from([ReplacedKey::Generation(allocation.generation)])
            }
            ReplacedRecord::Reservation(tenant, space, allocation) => {
                Vec::from([ReplacedKey::Reservation(
                    tenant.clone(),
                    space.clone(),
                    allocation.block,
                )])
            }
            ReplacedRecord::Pool(id, pool) => {
                let tenant = || pool.spec.tenant.clone();
                let key = match pool.parent {
                    None => ReplacedKey::Root,
                    Some(_) => ReplacedKey::Child,
                };
                let cidrs =
                    (pool.blocks.iter()).map(|it| key(tenant(), pool.space.clone(), it.cidr));
                let name = ReplacedKey::PoolName(tenant(), pool.spec.name.clone());
                cidrs.chain([ReplacedKey::Pool(*id), name]).collect()
            }
        };
        for key in keys {
            update(&mut self.replaced, (key, number), step);
        }
    }

    /// The first name after `after` that a replaced record of the tenant's pools has.
    pub(crate) fn former_pool_name_after(
        &self,
        tenant: &Name,
        after: Option<&Name>,
    ) -> Option<&Name> {
        let (name, number) = key_after_name(after);
        let start = (ReplacedKey::PoolName(tenant.clone(), name), number);
        match self.replaced.range(start..).next()? {
            (ReplacedKey::PoolName(of, name), _) if of == tenant => Some(name),
            _ => None,
        }
    }

    /// Whether a replaced record of a child pool has a CIDR that sorts after `outer`, but not after `block`, as every
    /// CIDR does that lies inside `outer` and contains `block`.
    pub(crate) fn has_child_between(
        &self,
        tenant: &Name,
        space: &Name,
        outer: Prefix,
        block: Prefix,
    ) -> bool {
        let key = |cidr| {
            (
                ReplacedKey::Child(tenant.clone(), space.clone(), cidr),
                u64::MAX,
            )
        };
        self.replaced.range(key(outer)..key(block)).next().is_some()
    }

    /// Iterates over the old records under `key` that were replaced after `revision`, oldest first.
    pub(crate) fn replaced_after<'s>(
        &'s self,
        tables: &'s Tables,
        key: ReplacedKey,
        revision: u64,
    ) -> impl DoubleEndedIterator<Item = &'s Replaced> {
        // Skip the binary search for the revision if the key has no record, as most keys have none.
        let has_any = self
            .replaced
            .range((key.clone(), 0)..)
            .next()
            .is_some_and(|it| it.0 == key);
        let first = if has_any {
            tables
                .replaced
                .partition_point(|it| it.revision <= revision)
        } else {
            0
        };
        let found = self.replaced.range((key.clone(), first)..=(key, u64::MAX));
        found.filter_map(|(_, number)| tables.replaced.get(*number))
    }
}

fn update<T: Ord>(set: &mut BTreeSet<T>, entry: T, step: AddOrRemove) {
    match step {
        AddOrRemove::Add => set.insert(entry),
        AddOrRemove::Remove => set.remove(&entry),
    };
}
