//! The reference model for changes of the plan. It makes each change on a copy of its lists, without any checks, and
//! accepts the change if the result is sound.

use std::collections::{BTreeMap, BTreeSet};

use crate::plans::{PlanAction, PoolPlace};
use crate::prelude::*;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct PlanPool {
    pub(super) parent: Option<Name>,
    pub(super) space: Name,
    pub(super) cidrs: BTreeSet<Prefix>,
    /// The single addresses of each former name.
    pub(super) aliases: BTreeMap<Name, BTreeSet<Prefix>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct ModelHolder {
    pub(super) pool: Name,
    pub(super) block: Prefix,
    pub(super) generation: u64,
    pub(super) is_released: bool,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct PlanModel {
    pub(super) pools: BTreeMap<Name, PlanPool>,
    pub(super) holders: BTreeMap<Name, ModelHolder>,
}

impl PlanModel {
    /// The plan after a change; `None` if it is refused.
    pub(super) fn with_change(&self, pool: &Name, action: &PlanAction) -> Option<Self> {
        let mut next = self.clone();
        match action {
            PlanAction::Resize(cidrs) => {
                let distinct: BTreeSet<Prefix> = cidrs.iter().copied().collect();
                (distinct.len() == cidrs.len()).then_some(())?;
                next.pools.get_mut(pool)?.cidrs = distinct;
            }
            PlanAction::ResizeTo(_) => unreachable!("it is only another way to name a CIDR"),
            PlanAction::Split { length, names, .. } => next.split(pool, *length, names)?,
            PlanAction::Merge(others) => next.merge(pool, others)?,
            PlanAction::Move { to, resize_parents } => next.relocate(pool, to, *resize_parents)?,
            PlanAction::Insert { at, cidrs } => next.insert(pool, at, cidrs)?,
            PlanAction::Rename(name) => {
                let there = next.pools.get(pool)?.clone();
                next.replace_pool(pool, &[(name.clone(), there)]);
            }
        }
        let roots: Vec<Name> = next
            .pools
            .keys()
            .map(|pool| next.pool_and_ancestors(Some(pool)).pop().unwrap())
            .collect();
        let spaces: Vec<Name> = roots
            .iter()
            .map(|root| next.pools[root].space.clone())
            .collect();
        for (pool, space) in next.pools.values_mut().zip(spaces) {
            pool.space = space;
            for addresses in pool.aliases.values_mut() {
                addresses.retain(|address| pool.cidrs.iter().any(|cidr| cidr.contains(*address)));
            }
            pool.aliases.retain(|_, addresses| !addresses.is_empty());
        }
        next.is_consistent().then_some(next)
    }

    /// Everything lies in a CIDR of its pool, and nothing in one pool or at the top of one space overlaps.
    pub(super) fn is_consistent(&self) -> bool {
        let carved = self.pools.values().flat_map(|pool| {
            let container = pool.parent.as_ref().ok_or(&pool.space);
            pool.cidrs.iter().map(move |cidr| (container, *cidr))
        });
        let held = self
            .holders
            .values()
            .map(|holder| (Ok(&holder.pool), holder.block));
        let all: Vec<(Result<&Name, &Name>, Prefix)> = carved.chain(held).collect();
        let is_inside = |(container, block): &(Result<&Name, &Name>, Prefix)| match container {
            Ok(pool) => (self.pools.get(*pool))
                .is_some_and(|it| it.cidrs.iter().any(|cidr| cidr.contains(*block))),
            Err(_) => true,
        };
        let is_alone = |one: &(Result<&Name, &Name>, Prefix)| {
            all.iter()
                .filter(|other| other.0 == one.0 && other.1.overlaps(one.1))
                .count()
                == 1
        };
        all.iter().all(|one| is_inside(one) && is_alone(one))
            && (self.pools.iter()).all(|(name, pool)| {
                !pool.cidrs.is_empty() && self.pool_and_ancestors(Some(name)).len() <= 16
            })
    }

    /// The pools that a name stands for, each with the addresses that it may use there, by address.
    pub(super) fn resolve_pool_name(&self, name: &Name) -> Vec<(BTreeSet<Prefix>, Name)> {
        let pools = self.pools.iter().filter_map(|(own, pool)| {
            let all = || {
                pool.cidrs
                    .iter()
                    .flat_map(|cidr| split_block(*cidr, 32))
                    .collect()
            };
            let addresses = (own == name)
                .then(all)
                .or_else(|| pool.aliases.get(name).cloned());
            Some((addresses?, own.clone()))
        });
        let mut pools: Vec<_> = pools.collect();
        pools.sort();
        pools
    }

    /// The pool and the block of a new claim.
    pub(super) fn first_fit(&self, name: &Name, length: u8) -> Option<(Name, Prefix)> {
        self.resolve_pool_name(name)
            .into_iter()
            .find_map(|(addresses, pool)| {
                let children = self
                    .pools
                    .values()
                    .filter(|it| it.parent.as_ref() == Some(&pool));
                let held = self
                    .holders
                    .values()
                    .filter(|it| it.pool == pool)
                    .map(|it| it.block);
                let taken: Vec<Prefix> = children
                    .flat_map(|it| it.cidrs.clone())
                    .chain(held)
                    .collect();
                let cidrs = self.pools[&pool]
                    .cidrs
                    .iter()
                    .filter(|cidr| cidr.length() <= length);
                let block = cidrs
                    .flat_map(|cidr| split_block(*cidr, length))
                    .find(|block| {
                        !taken.iter().any(|other| other.overlaps(*block))
                            && split_block(*block, 32)
                                .iter()
                                .all(|address| addresses.contains(address))
                    })?;
                Some((pool, block))
            })
    }

    /// Replaces a pool with others, which get its name as an alias and what lies in them.
    fn replace_pool(&mut self, old: &Name, successors: &[(Name, PlanPool)]) {
        let gone = self.pools.remove(old).unwrap();
        let mut aliases = gone.aliases;
        aliases.insert(
            old.clone(),
            gone.cidrs
                .iter()
                .flat_map(|cidr| split_block(*cidr, 32))
                .collect(),
        );
        for (name, pool) in successors {
            let successor = self
                .pools
                .entry(name.clone())
                .or_insert_with(|| pool.clone());
            for (alias, addresses) in &aliases {
                successor
                    .aliases
                    .entry(alias.clone())
                    .or_default()
                    .extend(addresses);
            }
        }
        let heir_of = |block: Prefix| {
            let has_it =
                |(_, pool): &&(Name, PlanPool)| pool.cidrs.iter().any(|cidr| cidr.overlaps(block));
            successors.iter().find(has_it).unwrap().0.clone()
        };
        for holder in self
            .holders
            .values_mut()
            .filter(|holder| holder.pool == *old)
        {
            holder.pool = heir_of(holder.block);
        }
        for pool in self
            .pools
            .values_mut()
            .filter(|pool| pool.parent.as_ref() == Some(old))
        {
            pool.parent = Some(heir_of(*pool.cidrs.first().unwrap()));
        }
    }

    fn split(&mut self, name: &Name, length: u8, names: &[Name]) -> Option<()> {
        let pool = self.pools.get(name)?.clone();
        let cidrs: Vec<Prefix> = pool
            .cidrs
            .iter()
            .flat_map(|cidr| split_block(*cidr, length))
            .collect();
        (cidrs.len() > 1 && cidrs.len() == names.len()).then_some(())?;
        let part = |cidr| PlanPool {
            cidrs: [cidr].into(),
            ..pool.clone()
        };
        let successors: Vec<_> = names
            .iter()
            .cloned()
            .zip(cidrs.into_iter().map(part))
            .collect();
        self.replace_pool(name, &successors);
        Some(())
    }

    fn merge(&mut self, name: &Name, others: &[Name]) -> Option<()> {
        let kept = self.pools.get(name)?.clone();
        let mut cidrs = kept.cidrs.clone();
        for other in others {
            let pool = self.pools.get(other).filter(|_| other != name)?.clone();
            if pool.parent.as_ref() != Some(name) {
                ((&pool.parent, &pool.space) == (&kept.parent, &kept.space)).then_some(())?;
                cidrs.extend(&pool.cidrs);
            }
            self.replace_pool(other, &[(name.clone(), pool)]);
        }
        let addresses: BTreeSet<Prefix> = cidrs
            .iter()
            .flat_map(|cidr| split_block(*cidr, 32))
            .collect();
        let joined = coalesce_blocks(&addresses).into_iter().flat_map(|whole| {
            let inside: Vec<Prefix> = cidrs
                .iter()
                .copied()
                .filter(|cidr| whole.contains(*cidr))
                .collect();
            if inside.iter().all(|cidr| kept.cidrs.contains(cidr)) {
                inside
            } else {
                vec![whole]
            }
        });
        self.pools.get_mut(name)?.cidrs = joined.collect();
        Some(())
    }

    fn relocate(&mut self, name: &Name, to: &PoolPlace, resize_parents: bool) -> Option<()> {
        let pool = self.pools.get(name)?.clone();
        let (parent, space) = self.resolve_parent_and_space(to, &pool.space)?;
        let (old, new) = (
            self.pool_and_ancestors(pool.parent.as_ref()),
            self.pool_and_ancestors(parent.as_ref()),
        );
        (!new.contains(name)).then_some(())?;
        let before = self.pools.clone();
        for above in old
            .iter()
            .filter(|it| space == pool.space && !new.contains(it))
        {
            let cidrs = &mut self.pools.get_mut(above)?.cidrs;
            let left = cidrs.iter().flat_map(|cidr| {
                let addresses = split_block(*cidr, 32).into_iter();
                coalesce_blocks(
                    &addresses
                        .filter(|it| !pool.cidrs.iter().any(|hole| hole.contains(*it)))
                        .collect(),
                )
            });
            *cidrs = left.collect();
        }
        for above in new.iter().filter(|it| !old.contains(it)) {
            let cidrs = &mut self.pools.get_mut(above)?.cidrs;
            let missing = pool
                .cidrs
                .iter()
                .filter(|it| !cidrs.iter().any(|cidr| cidr.contains(**it)));
            let missing: Vec<Prefix> = missing.copied().collect();
            cidrs.extend(missing);
        }
        (resize_parents || before == self.pools).then_some(())?;
        self.pools.insert(
            name.clone(),
            PlanPool {
                parent,
                space,
                ..pool
            },
        );
        Some(())
    }

    fn insert(&mut self, name: &Name, at: &PoolPlace, cidrs: &[Prefix]) -> Option<()> {
        let (parent, space) =
            self.resolve_parent_and_space(at, &crate::prelude::name("default"))?;
        for pool in self.pools.values_mut() {
            let is_inside = pool
                .cidrs
                .iter()
                .any(|it| cidrs.iter().any(|cidr| cidr.contains(*it)));
            if (&pool.parent, &pool.space) == (&parent, &space) && is_inside {
                pool.parent = Some(name.clone());
            }
        }
        for holder in self.holders.values_mut() {
            let is_inside = cidrs.iter().any(|cidr| cidr.contains(holder.block));
            if Some(&holder.pool) == parent.as_ref() && is_inside {
                holder.pool = name.clone();
            }
        }
        let (cidrs, aliases) = (cidrs.iter().copied().collect(), BTreeMap::new());
        self.pools.insert(
            name.clone(),
            PlanPool {
                parent,
                space,
                cidrs,
                aliases,
            },
        );
        Some(())
    }

    fn resolve_parent_and_space(
        &self,
        container: &PoolPlace,
        default: &Name,
    ) -> Option<(Option<Name>, Name)> {
        Some(match container {
            PoolPlace::Below(parent) => {
                (Some(parent.clone()), self.pools.get(parent)?.space.clone())
            }
            PoolPlace::Top(space) => (None, space.as_ref().unwrap_or(default).clone()),
        })
    }

    pub(super) fn pool_and_ancestors(&self, pool: Option<&Name>) -> Vec<Name> {
        std::iter::successors(pool.cloned(), |pool| self.pools[pool].parent.clone()).collect()
    }
}

/// The parts of a block with this length; the block itself if it is no wider.
pub(super) fn split_block(block: Prefix, length: u8) -> Vec<Prefix> {
    if block.length() >= length {
        return vec![block];
    }
    let halves =
        [block.first(), block.last()].map(|end| Prefix::around(end, block.length() + 1).unwrap());
    halves
        .into_iter()
        .flat_map(|half| split_block(half, length))
        .collect()
}

/// The fewest blocks that have exactly these addresses.
fn coalesce_blocks(addresses: &BTreeSet<Prefix>) -> BTreeSet<Prefix> {
    let mut blocks = addresses.clone();
    for length in (1..=32).rev() {
        let level: Vec<Prefix> = blocks
            .iter()
            .copied()
            .filter(|it| it.length() == length)
            .collect();
        for pair in level
            .windows(2)
            .filter(|pair| pair[0].parent() == pair[1].parent())
        {
            blocks.retain(|block| !pair.contains(block));
            blocks.extend(pair[0].parent());
        }
    }
    blocks
}
