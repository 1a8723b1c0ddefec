//! Orders the pool requests of an import: parents before their children.

use std::collections::BTreeSet;

use api::requests::PoolCreate;
use ipam_types::name::Name;

use super::step::RowRef;
use crate::facts::origin::Origin;

/// A pool request, with its row.
#[derive(Debug)]
pub(crate) struct NewPool {
    pub(crate) location: RowRef,
    pub(crate) pool: Box<PoolCreate>,
}

impl NewPool {
    pub(crate) fn new(origin: Origin, pool: Box<PoolCreate>) -> Self {
        let location = RowRef {
            name: pool.name.clone(),
            cidr: pool.cidr.clone().unwrap_or_default(),
            pool: pool.parent.as_ref().map_or_default(ToString::to_string),
            space: pool.space.as_deref().and_then(|it| Name::new(it).ok()),
            networks: pool.resolved_cidrs.clone(),
            ..RowRef::new(origin)
        };
        Self { location, pool }
    }
}

/// Sorts parents before their children, and otherwise keeps the order.
pub(crate) fn sort_parents_first(mut queued: Vec<NewPool>) -> Vec<NewPool> {
    let mut waiting: BTreeSet<String> = queued.iter().map(|one| one.pool.name.clone()).collect();
    let mut ordered = Vec::with_capacity(queued.len());
    loop {
        let (ready, later): (Vec<NewPool>, Vec<NewPool>) = queued.into_iter().partition(|one| {
            let parent = one
                .pool
                .parent
                .as_ref()
                .filter(|parent| parent.tenant.is_none());
            parent.is_none_or(|parent| !waiting.contains(&parent.name))
        });
        if ready.is_empty() {
            // Any pools that remain have parents that form a cycle. Append them anyway, and let the node report the
            // error.
            ordered.extend(later);
            return ordered;
        }
        for one in &ready {
            waiting.remove(&one.pool.name);
        }
        ordered.extend(ready);
        queued = later;
    }
}
