//! Draws the commands that change the places of objects between the pages of a listing.

use api::requests::{
    ClaimCreate, ClaimHandover, ClaimMove, ClaimRename, Naming, PlanTarget, PoolCreate, PoolInsert,
    PoolMerge, PoolMove, PoolRename, PoolSplit,
};
use chaos::fuzz::commands::OWNER_TENANT;
use ipam_types::command::{ClaimRelease, Command, PoolSource};
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use ipam_types::view::PoolView;
use rand::RngExt;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use serde_json::json;

use super::World;

impl World {
    /// Mostly a split of a child pool, or its merge with a sibling.
    pub(super) fn random_regrouping(&self, random: &mut StdRng) -> Option<Command> {
        let mut pools = self.all_pools();
        let parent = |pool: &PoolView| match &pool.spec.source {
            PoolSource::Child { parent, .. } => Some(parent.clone()),
            PoolSource::Root { .. } => None,
        };
        pools.retain(|it| parent(it).is_some());
        let Some(pool) = pools.choose(random).filter(|_| random.random_ratio(3, 4)) else {
            return self.random_reordering(random);
        };
        let siblings: Vec<_> = pools
            .iter()
            .filter(|it| parent(it) == parent(pool) && it.spec.name != pool.spec.name)
            .collect();
        let target = PlanTarget {
            tenant: pool.spec.tenant.clone(),
            pool: pool.spec.name.clone(),
            dry_run: false,
        };
        if let Some(other) = siblings
            .choose(random)
            .filter(|_| random.random_ratio(2, 3))
        {
            let merge = json!({ "pools": [other.spec.name] });
            return PoolMerge::parse(merge.to_string().as_bytes(), target).ok();
        }
        let split = json!({ "prefixLength": pool.cidrs[0].cidr.length() + 1 });
        PoolSplit::parse(split.to_string().as_bytes(), target).ok()
    }

    /// A step in a small, deep plan, whose changes pass the claims from pool to pool, also across spaces.
    pub(super) fn random_nesting(&self, random: &mut StdRng) -> Option<Command> {
        let range: Prefix = "100.64.0.0/24".parse().ok()?;
        let tenant = &Name::new(OWNER_TENANT).ok()?;
        let mut pools = self.all_pools();
        pools.retain(|it| it.spec.tenant == *tenant && range.contains(it.cidrs[0].cidr));
        let name = format!(
            "{}{}",
            random.random_range('a'..='z'),
            random.random_range(0..9)
        );
        let space = *["default", "other"].choose(random)?;
        let body = |value: serde_json::Value| value.to_string().into_bytes();
        let Some(pool) = pools.choose(random).filter(|_| random.random_ratio(19, 20)) else {
            let root = json!({ "name": name, "cidrs": [range.to_string()], "space": space });
            return PoolCreate::parse(&body(root), tenant).ok();
        };
        let (cidr, other) = (pool.cidrs[0].cidr, &pools.choose(random)?.spec.name);
        // Few addresses are used, so that the pools and claims meet.
        let address = format!("100.64.0.{}/32", random.random_range(0..16) * 16 + 5);
        let address = (address.parse::<Prefix>().ok()).filter(|it| cidr.contains(*it));
        let length = cidr.length() + random.random_range(0..3);
        let part = Prefix::around(address.unwrap_or(cidr).first(), length.min(29))?.to_string();
        let target = |pool: &Name| PlanTarget {
            tenant: tenant.clone(),
            pool: pool.clone(),
            dry_run: false,
        };
        let own = &pool.spec.name;
        let command = match (random.random_range(0..12), &pool.spec.source) {
            (0..=2, _) => {
                let claim = json!({ "name": name, "pool": own, "prefixLength": 32 });
                let naming = Naming {
                    idempotency_key: None,
                    random: &|| 0,
                };
                ClaimCreate::parse(&body(claim), tenant, naming)
            }
            (3..=5, _) => {
                let insert = json!({ "cidrs": [part], "parent": own });
                PoolInsert::parse(&body(insert), target(&Name::new(&name).ok()?))
            }
            (6, _) => PoolMove::parse(&body(json!({ "space": space })), target(own)),
            (7, _) => {
                let place = json!({ "parent": other, "resizeParents": true });
                PoolMove::parse(&body(place), target(own))
            }
            (8, _) => PoolSplit::parse(&body(json!({ "prefixLength": length })), target(own)),
            (9 | 10, PoolSource::Child { parent, .. }) => {
                PoolMerge::parse(&body(json!({ "pools": [own] })), target(&parent.name))
            }
            _ => PoolMerge::parse(&body(json!({ "pools": [other] })), target(own)),
        };
        command.ok()
    }

    /// A command that adds a claim, or changes the place of a claim or pool.
    pub(super) fn random_reordering(&self, random: &mut StdRng) -> Option<Command> {
        let (pools, claims) = (self.all_pools(), self.all_claims());
        let (pool, other) = (pools.choose(random)?, &pools.choose(random)?.spec);
        let name = format!(
            "{}{}",
            random.random_range('a'..='z'),
            random.random_range(0..2)
        );
        let (tenant, cidr) = (&pool.spec.tenant, pool.cidrs[0].cidr);
        let target = |pool| PlanTarget {
            tenant: tenant.clone(),
            pool,
            dry_run: false,
        };
        let own = target(pool.spec.name.clone());
        let body = |value: serde_json::Value| value.to_string().into_bytes();
        let command = match random.random_range(0..18) {
            0..=1 => PoolRename::parse(&body(json!({ "name": name })), own),
            2 => PoolSplit::parse(&body(json!({ "prefixLength": cidr.length() + 1 })), own),
            3 => PoolMerge::parse(&body(json!({ "pools": [other.name] })), own),
            4 => PoolMove::parse(
                &body(json!({ "parent": other.name, "resizeParents": true })),
                own,
            ),
            5 => {
                let half = Prefix::around(cidr.first(), cidr.length() + 1)?.to_string();
                let insert = json!({ "cidrs": [half], "parent": pool.spec.name });
                PoolInsert::parse(&body(insert), target(Name::new(&name).ok()?))
            }
            6..=9 => {
                let from = json!({ "tenant": other.tenant, "name": other.name });
                // Claims of one owner get each other's released blocks, also by a move.
                let claim = json!({
                    "name": name, "pool": from, "prefixLength": cidr.family().bits(),
                    "owner": random.random_bool(0.5).then_some("shared"), "graceSeconds": 100,
                });
                let naming = Naming {
                    idempotency_key: None,
                    random: &|| 0,
                };
                ClaimCreate::parse(&body(claim), tenant, naming)
            }
            kind => {
                let claim = claims.choose(random)?;
                let (tenant, old, generation) =
                    (&claim.spec.tenant, &claim.spec.name, claim.generation);
                match kind {
                    10 => ClaimHandover::parse(
                        &body(json!({ "owner": name, "generation": generation })),
                        tenant,
                        old,
                    ),
                    16.. => Ok(Command::ClaimRelease(ClaimRelease {
                        tenant: tenant.clone(),
                        name: old.clone(),
                        generation: None,
                    })),
                    11..=12 => ClaimMove::parse(
                        &body(json!({ "pool": other.name, "generation": generation })),
                        tenant,
                        old,
                    ),
                    _ => ClaimRename::parse(
                        &body(json!({ "name": name, "generation": generation })),
                        tenant,
                        old,
                    ),
                }
            }
        };
        command.ok()
    }
}
