//! The reference model's bulk operations: release by owner, and cascading deletion of a pool.

use std::assert_matches;

use crate::prelude::*;

use super::ModelComparison;

/// Whole segments: `node-1` covers `node-1/eth0`, and never `node-10`.
fn owner_matches(owners: &OwnerMatch, owner: &str) -> bool {
    match owners {
        OwnerMatch::Exact(exact) => exact.as_str() == owner,
        OwnerMatch::Prefix(prefix) => {
            let mut segments = owner.split('/');
            prefix
                .as_str()
                .split('/')
                .all(|wanted| segments.next() == Some(wanted))
        }
    }
}

impl ModelComparison {
    pub(super) fn compare_owner_release(
        &mut self,
        release: &OwnerRelease,
        result: &Result<Outcome, Rejection>,
    ) {
        let OwnerHoldings::Owned(asked) = &release.what else {
            panic!("{release:?}")
        };
        let mut matching: Vec<(Prefix, String)> = self
            .model
            .claims
            .iter()
            .filter(|claim| {
                let owner = claim.owner.as_deref();
                owner.is_some_and(|owner| owner_matches(&asked.owners, owner))
                    && self.fixture.claim_revisions[&claim.name] <= asked.as_of_revision
            })
            .map(|claim| (claim.block, claim.name.clone()))
            .collect();
        matching.sort();
        let remaining = asked.limit.map_or(0, |limit| {
            let most = matching.len().min(limit as usize);
            matching.split_off(most).len()
        });
        let Ok(Outcome::OwnerReleased(found)) = result else {
            panic!("{result:?}")
        };
        assert_eq!(
            (found.released, found.remaining, found.already_ended),
            (matching.len() as u64, remaining as u64, 0)
        );
        for (block, text) in matching {
            let claims = &self.model.claims;
            let position = claims.iter().position(|claim| claim.name == text).unwrap();
            self.model.end_claim(position);
            let generation = self.fixture.generations[&text];
            self.ended_blocks.insert((text, generation), block);
            self.fixture.released_blocks.push((block, generation));
        }
    }

    pub(super) fn compare_cascade(
        &mut self,
        cascade: &PoolCascade,
        result: &Result<Outcome, Rejection>,
    ) {
        let text = cascade.pool.to_string();
        if self.model.pool(&text).is_none() {
            assert_matches!(result, Err(Rejection::PoolNotFound { .. }));
            return;
        }
        // A child comes after its parent.
        let mut gone = vec![text];
        for pool in &self.model.pools {
            if pool
                .parent
                .as_ref()
                .is_some_and(|parent| gone.contains(parent))
            {
                gone.push(pool.name.clone());
            }
        }
        let claims = self
            .model
            .claims
            .extract_if(.., |claim| gone.contains(&claim.pool));
        let ended: Vec<(String, Prefix)> = claims.map(|claim| (claim.name, claim.block)).collect();
        let kept = self.model.grace_blocks.len();
        self.model
            .grace_blocks
            .retain(|kept| !gone.contains(&kept.pool));
        let kept = kept - self.model.grace_blocks.len();
        self.model.pools.retain(|pool| !gone.contains(&pool.name));
        let Ok(Outcome::PoolCascaded(found)) = result else {
            panic!("{result:?}")
        };
        assert_eq!(
            (found.released, found.reclaimed as usize, found.deleted),
            ((ended.len() + kept + gone.len() - 1) as u64, kept, true)
        );
        for (text, block) in ended {
            let generation = self.fixture.generations[&text];
            self.ended_blocks.insert((text, generation), block);
        }
    }
}
