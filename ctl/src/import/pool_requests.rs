//! Validates the pool requests of an import, and orders parents before their children.

use std::collections::BTreeSet;

use allocator::name::Name;
use allocator::prefix::Prefix;
use api::Problem;
use api::requests::PoolCreate;
use serde_json::{Map, Value};

use super::step::RowRef;

/// A validated pool request.
#[derive(Debug)]
pub(super) struct NewPool {
    pub(super) place: RowRef,
    pub(super) pool: PoolCreate,
}

impl NewPool {
    /// Checks the fields.
    pub(super) fn new(
        place: &RowRef,
        mut fields: Map<String, Value>,
        tenant: &Name,
    ) -> Result<Self, Problem> {
        let mut place = place.clone();
        if let Some(networks) = fields.remove("resolvedCidrs") {
            place.networks = serde_json::from_value(networks).map_err(Problem::invalid_json)?;
        }
        let document = Value::Object(fields);
        let read = PoolCreate::parse(document.to_string().as_bytes(), tenant)
            .and_then(|_| serde_json::from_value(document).map_err(Problem::invalid_json));
        Ok(Self { place, pool: read? })
    }

    /// Its blocks, if the request specifies them.
    pub(super) fn blocks(&self) -> Vec<Prefix> {
        let stated = self.pool.cidrs.iter().map(|one| one.cidr.as_str());
        let blocks = stated.chain(self.pool.cidr.as_deref());
        blocks.filter_map(|cidr| cidr.parse().ok()).collect()
    }
}

/// Sorts parents before their children, and otherwise keeps the order.
pub(super) fn ordered(mut asked: Vec<NewPool>) -> Vec<NewPool> {
    let mut waiting: BTreeSet<String> = asked.iter().map(|one| one.pool.name.clone()).collect();
    let mut ordered = Vec::with_capacity(asked.len());
    loop {
        let (ready, later): (Vec<NewPool>, Vec<NewPool>) = asked.into_iter().partition(|one| {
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
        asked = later;
    }
}
