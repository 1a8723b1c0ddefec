//! Finds the pools that contained a block at the queried moment of a lookup.
//!
//! A change of the address plan creates no events for the allocations in a pool, so an allocation's record may name the
//! pool of another time. The pools' own events are used to correct the name. For a pool without events, the
//! allocations' records are taken as they are.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use api::views::{LoggedAllocation, LoggedPool, WatchType};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::Purpose;

use crate::record::ArchiveRecord;

/// A pool's tenant and name.
pub(crate) type PoolName = (Name, Name);

/// The maximum depth to which pools nest. The limit ends the walk if a damaged archive has a cycle of parents.
const DEPTH_MAX: usize = 16;

/// Collects the events of the pools that contain the queried block.
#[derive(Debug, Default)]
pub(crate) struct PoolEvents {
    run: usize,
    /// The pool events nearest to the queried moment. The key is the pool's name, `false` for the last event up to the
    /// moment or `true` for the first event after it, and the index of the run of records. The value is the event's
    /// sequence number, and the pool's state on the side of the event that faces the moment (`None` if that state does
    /// not contain the block).
    nearest: BTreeMap<(PoolName, bool, usize), (u64, Option<LoggedPool>)>,
    /// For each pool with a change whose values were not recorded, the sequence number of the last event of that kind.
    unrecorded: BTreeMap<PoolName, u64>,
    /// The pools that were deleted after the queried moment, in an event without values. Later events with such a name
    /// describe another pool.
    deleted: BTreeSet<PoolName>,
    /// The old and the new name of each renamed pool, by the sequence number of the rename's first event. `renaming`
    /// holds a rename whose second event, with the new name, has not been read yet.
    renames: BTreeMap<u64, [PoolName; 2]>,
    renaming: Option<(u64, PoolName)>,
}

/// The pools that contained the queried block at the queried moment.
pub(crate) struct PoolsAtMoment<'e> {
    events: &'e PoolEvents,
    /// The sequence number of the last record up to the queried moment.
    moment: u64,
    /// The state at the queried moment of each pool that has events. `None` for a pool that did not contain the block
    /// then.
    known: BTreeMap<&'e PoolName, Option<&'e LoggedPool>>,
}

impl PoolEvents {
    pub(crate) fn collect(&mut self, line: &[u8], is_after: bool, block: Prefix) -> Option<()> {
        let (seq, ArchiveRecord::Event(event)) = ArchiveRecord::parse(line)? else {
            return None;
        };
        let name = event
            .allocation
            .map(|it| (it.tenant, it.holder))
            .or(event.tenant.zip(event.pool))?;
        let Some(change) = event.pool_change else {
            let ends_name = matches!(
                event.kind,
                WatchType::PoolRenamed | WatchType::PoolSplit | WatchType::PoolMerged
            );
            if is_after && event.kind == WatchType::PoolDeleted {
                self.deleted.insert(name);
            } else if ends_name || is_after {
                let last = self.unrecorded.entry(name).or_default();
                *last = seq.max(*last);
            }
            return Some(());
        };
        let [before, after] = [change.before, change.after]
            .map(|pool| pool.filter(|it| it.cidrs.iter().any(|cidr| cidr.0.contains(block))));
        match (event.kind, &before, &after) {
            (WatchType::PoolRenamed, Some(_), None) => self.renaming = Some((seq, name.clone())),
            (WatchType::PoolChanged, None, Some(_)) => self.renames.extend(
                self.renaming
                    .take()
                    .map(|(seq, old)| (seq, [old, name.clone()])),
            ),
            _ => {}
        }
        if is_after && self.deleted.contains(&name) {
            return Some(());
        }
        let key = (name, is_after, self.run);
        match (&before, &after, is_after) {
            (None, None, _) => {}
            (.., true) => drop(self.nearest.entry(key).or_insert((seq, before))),
            (.., false) => drop(self.nearest.insert(key, (seq, after))),
        }
        Some(())
    }

    pub(crate) fn end_run(&mut self) {
        self.run += 1;
    }

    /// Returns the pools as they were directly after record `moment`, using only the records in `segment`.
    pub(crate) fn at_moment(
        &self,
        segment: &RangeInclusive<u64>,
        moment: u64,
    ) -> PoolsAtMoment<'_> {
        let mut events: Vec<_> = self
            .nearest
            .iter()
            .filter(|(_, (seq, _))| segment.contains(seq))
            .collect();
        events.sort_by_key(|(_, (seq, _))| std::cmp::Reverse(seq.abs_diff(moment)));
        let known = events
            .into_iter()
            .map(|((name, ..), (_, pool))| (name, pool.as_ref()));
        PoolsAtMoment {
            events: self,
            moment,
            known: known.collect(),
        }
    }
}

impl PoolsAtMoment<'_> {
    /// Returns the name that the child pool of record `seq` had at the queried moment, by following the renames in
    /// between.
    pub(crate) fn name_of_child(&self, held: &LoggedAllocation, seq: u64) -> PoolName {
        let (name, moment) = ((held.tenant.clone(), held.holder.clone()), self.moment);
        let step = |name, [from, to]: [&PoolName; 2]| if name == *from { to.clone() } else { name };
        let between = self.events.renames.range(seq.min(moment)..=seq.max(moment));
        if seq <= moment {
            between.map(|(_, [old, new])| [old, new]).fold(name, step)
        } else {
            between
                .rev()
                .map(|(_, [old, new])| [new, old])
                .fold(name, step)
        }
    }

    /// Whether the pool has a change whose values were not recorded, after record `seq` or after the queried moment.
    pub(crate) fn has_unrecorded_change_after(&self, name: &PoolName, seq: u64) -> bool {
        self.events.unrecorded.get(name) > Some(&seq.min(self.moment))
    }

    pub(crate) fn get(&self, name: &PoolName) -> Option<&LoggedPool> {
        *self.known.get(name)?
    }

    /// Returns the pools in `space` that contained the block, root first, down to the last allocation in `around`,
    /// which lists the allocations that contain the block.
    pub(crate) fn chain(
        &self,
        tenant: &Name,
        space: &Name,
        around: &[&LoggedAllocation],
    ) -> Vec<PoolName> {
        let mut parents: BTreeMap<PoolName, Option<PoolName>> = BTreeMap::new();
        let mut last = None;
        for held in around {
            let pool = (held.pool_tenant.clone(), held.pool.clone());
            let child = (held.purpose == Purpose::Child)
                .then(|| (held.tenant.clone(), held.holder.clone()));
            parents.entry(pool.clone()).or_default();
            parents.extend(child.clone().map(|it| (it, Some(pool.clone()))));
            last = child.or(Some(pool));
        }
        for (name, pool) in &self.known {
            parents.remove(*name);
            if let Some(pool) = pool.filter(|it| it.space == *space) {
                parents.insert((*name).clone(), parent_name(&name.0, pool));
            }
        }
        let owner = last.as_ref().map_or(tenant, |it| &it.0);
        let start = last.as_ref().filter(|it| parents.contains_key(it));
        let start = start.or_else(|| parents.keys().find(|it| it.0 == *owner));
        // Descend to the innermost pool, because an inserted pool may have taken over the allocation from its parent.
        let child_of = |pool: &&PoolName| {
            parents
                .keys()
                .find(|it| parents[it].as_ref() == Some(*pool))
        };
        let descendants = std::iter::successors(start, child_of).take(DEPTH_MAX);
        let innermost = descendants
            .filter(|it| it.0 == *owner)
            .last()
            .or(last.as_ref());
        let ancestors = std::iter::successors(innermost, |it| parents.get(it)?.as_ref());
        let mut chain: Vec<PoolName> = ancestors.take(DEPTH_MAX).cloned().collect();
        // Of another tenant's pools, show only the pool in which the queried tenant has its block, and hide that pool's
        // ancestors.
        chain.truncate(
            chain
                .iter()
                .rposition(|it| it.0 == *tenant)
                .map_or(1, |own| own + 2),
        );
        chain.reverse();
        chain
    }
}

fn parent_name(tenant: &Name, pool: &LoggedPool) -> Option<PoolName> {
    let parent = pool.parent.as_ref()?;
    let tenant = parent.tenant.as_deref().unwrap_or(tenant.as_str());
    Name::new(tenant).ok().zip(Name::new(&parent.name).ok())
}
