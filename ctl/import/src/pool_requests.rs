//! Validates the pool requests of an import, and orders parents before their children.

use std::collections::BTreeSet;

use api::Problem;
use api::requests::PoolCreate;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::{Map, Value};

use crate::step::RowRef;

/// A validated pool request.
#[derive(Debug)]
pub(crate) struct NewPool {
    pub(crate) location: RowRef,
    pub(crate) pool: PoolCreate,
}

impl NewPool {
    /// Checks the fields.
    pub(crate) fn new(
        location: &RowRef,
        mut fields: Map<String, Value>,
        tenant: &Name,
    ) -> Result<Self, Problem> {
        let mut location = location.clone();
        if let Some(networks) = fields.remove("resolvedCidrs") {
            location.networks = serde_json::from_value(networks).map_err(Problem::invalid_json)?;
        }
        let document = Value::Object(fields);
        let read = PoolCreate::parse(document.to_string().as_bytes(), tenant)
            .and_then(|_| serde_json::from_value(document).map_err(Problem::invalid_json));
        let mut new = Self {
            location,
            pool: read?,
        };
        // Somebody may have changed the blocks in the file.
        let blocks = new.blocks();
        new.location
            .networks
            .retain(|one| blocks.contains(&one.cidr.0));
        new.pool.resolved_cidrs.clone_from(&new.location.networks);
        new.location.pool = new
            .pool
            .parent
            .as_ref()
            .map(ToString::to_string)
            .unwrap_or_default();
        new.location.space = new.pool.space.as_deref().and_then(|it| Name::new(it).ok());
        Ok(new)
    }

    /// Its blocks, if the request specifies them.
    pub(crate) fn blocks(&self) -> Vec<Prefix> {
        let stated = self.pool.cidrs.iter().map(|one| one.cidr.as_str());
        let blocks = stated.chain(self.pool.cidr.as_deref());
        blocks.filter_map(|cidr| cidr.parse().ok()).collect()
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
            // The node reports pools whose parents form a cycle.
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
