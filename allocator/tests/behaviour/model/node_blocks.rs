//! The reference model of `nodeBlock` and `keepEmptySeconds`: child pools that are created for a host on demand, and
//! return to their parent once they have been empty for some time.

use crate::prelude::*;

use super::naive::{AllocatorModel, ModelPool};
use super::{ModelComparison, outcome_block};

impl AllocatorModel {
    pub(super) fn strategy_of(&self, pool: &ModelPool) -> Strategy {
        pool.host
            .as_ref()
            .map_or(self.strategy, |_| Strategy::NextFit)
    }

    /// Starts or stops the timer of each pool that has `keepEmptySeconds`.
    pub(super) fn update_empty_pool_timers(&mut self) {
        for index in 0..self.pools.len() {
            let pool = &self.pools[index];
            let runs = pool.keep_empty_seconds.is_some() && self.holder_blocks(pool).is_empty();
            self.pools[index].empty_since_ms =
                runs.then(|| pool.empty_since_ms.unwrap_or(self.now_ms));
        }
    }

    /// The indexes of the pools whose timer has expired.
    pub(super) fn expired_empty_pools(&self) -> Vec<usize> {
        let due_ms = |pool: &ModelPool| {
            Some(pool.empty_since_ms? + u64::from(pool.keep_empty_seconds?) * 1_000)
        };
        (0..self.pools.len())
            .filter(|index| due_ms(&self.pools[*index]).is_some_and(|due_ms| due_ms < self.now_ms))
            .collect()
    }

    /// Deletes one of them, if there is one.
    pub(super) fn delete_expired_empty_pool(&mut self) -> bool {
        let due = self.expired_empty_pools();
        due.first().map(|index| self.pools.remove(*index)).is_some()
    }
}

impl ModelComparison {
    pub(super) fn compare_node_block(
        &mut self,
        spec: &ClaimSpec,
        result: &Result<Outcome, Rejection>,
    ) {
        // The name of a new child pool has a counter that the model does not keep.
        let new_pool = match result {
            Ok(Outcome::ClaimCreated(view)) => view.pool.as_str(),
            _ => "refused",
        };
        let expected = self.claim_node_block_in_model(spec, new_pool);
        assert_eq!(
            result.as_ref().ok().map(outcome_block),
            expected,
            "{result:?}"
        );
    }

    fn claim_node_block_in_model(&mut self, spec: &ClaimSpec, new_pool: &str) -> Option<Prefix> {
        if let Some(claim) = self.model.find_claim(spec.name.as_str()) {
            return Some(claim.block);
        }
        let wanted = spec.node_block.as_ref().unwrap();
        let host = Some(wanted.node.to_string());
        let own = self.model.pools.iter().filter(|pool| pool.host == host);
        let own: Vec<ModelPool> = own.cloned().collect();
        // A block in the claim's own grace period, else a free one, else one whose grace period is over.
        let key = Err(spec.name.to_string());
        let returning = self.model.grace_blocks.iter().find(|kept| kept.key == key);
        let free = own
            .iter()
            .find(|pool| self.model.choose_free_block(pool, 32, &[]).is_some());
        let first = returning
            .map(|kept| &kept.pool)
            .or(free.map(|pool| &pool.name));
        let first = first.cloned();
        for pool in first.iter().chain(own.iter().map(|pool| &pool.name)) {
            if let Some(block) = self.claim_in_model(pool, spec) {
                return Some(block);
            }
        }
        if own.len() >= usize::from(wanted.blocks_max) {
            return None;
        }
        let parent = spec.pool().unwrap().name.as_str();
        let block = self.block_for_child(parent, wanted.prefix_length)?;
        self.model.move_cursor(parent, block);
        self.model.pools.push(ModelPool {
            name: new_pool.to_owned(),
            blocks: vec![block],
            parent: Some(parent.to_owned()),
            default: 32,
            lifecycle: self.model.pool(parent).unwrap().lifecycle,
            host,
            keep_empty_seconds: Some(wanted.keep_empty_seconds),
            ..ModelPool::default()
        });
        self.claim_in_model(new_pool, spec)
    }

    fn claim_in_model(&mut self, pool: &str, spec: &ClaimSpec) -> Option<Prefix> {
        let mut direct = claim_request(spec.name.as_str(), pool, "");
        direct.lifecycle = spec.lifecycle;
        let generations = &self.fixture.generations;
        self.model
            .create_claim(&direct, &mut self.ended_blocks, generations)
            .ok()
    }
}
