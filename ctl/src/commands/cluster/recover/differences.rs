//! Compares the rows of the files with the restored state. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use allocator::prefix::{Address, Prefix};
use api::fields::PoolRef;
use api::requests::{ClaimCreate, PoolCreate};
use serde::Serialize;

use super::inventory::{Held, Inventory};
use crate::import::{RowRef, is_name_of_row};
use crate::output::{Column, Row, columns, shown};

/// How the files differ from the restored state at one block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) enum Change {
    /// A pool that the backup lacks.
    Pool,
    /// The block was free, or in its grace period.
    Add,
    /// The block or the name belonged to another claim, or to another owner.
    Replace,
    /// The claim is in none of the files, and stays.
    Unlisted,
    /// The claim is in none of the files, and is released.
    Release,
    /// The row cannot be applied.
    Conflict,
}

/// One line of the report.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Difference {
    pub(super) change: Change,
    pub(super) block: String,
    pub(super) pool: String,
    pub(super) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) owner: Option<String>,
    /// What the cluster had instead, or why the row cannot be applied.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(super) detail: String,
}

impl Row for Difference {
    const COLUMNS: &'static [Column] = columns!("CHANGE" "BLOCK" "POOL" "NAME" "OWNER" "DETAIL");

    fn name(&self) -> String {
        self.name.clone()
    }

    fn cells(&self, _: u64) -> Vec<String> {
        vec![
            format!("{:?}", self.change).to_lowercase(),
            self.block.clone(),
            self.pool.clone(),
            self.name.clone(),
            shown(self.owner.as_ref()),
            self.detail.clone(),
        ]
    }
}

/// A recovery claim to send.
#[derive(Debug)]
pub(super) struct Wanted {
    /// Its line of the report.
    pub(super) line: usize,
    pub(super) claim: ClaimCreate,
    /// The cluster has a claim of that name, whose other fields it keeps.
    pub(super) succeeds: bool,
    /// The row only mentions the block, as a gateway or a range. It is no error if the block is taken.
    pub(super) is_implied: bool,
}

/// The result of the comparison.
#[derive(Debug)]
pub(super) struct Differences<'a> {
    inventory: &'a Inventory,
    pub(super) lines: Vec<Difference>,
    /// Number of rows that agree with the state.
    pub(super) unchanged: u64,
    /// Pools to create, each with its line of the report.
    pub(super) pools: Vec<(usize, PoolCreate)>,
    /// Claims that the cluster does not replace by itself: reservations, and those of an earlier run.
    pub(super) blockers: Vec<&'a Held>,
    pub(super) claims: Vec<Wanted>,
    /// The pools that the files speak of.
    pub(super) covered: BTreeSet<String>,
    /// Names of the cluster's claims that a row confirms or replaces.
    accounted: BTreeSet<&'a str>,
    /// The rows so far, by pool and first address, and by name: the block and where the row is.
    blocks: BTreeMap<(String, Address), (Prefix, String)>,
    names: BTreeMap<String, (Prefix, String)>,
    /// Subnets that the rows' masks suggest and that the cluster has as a part of their parent.
    merged: BTreeMap<String, PoolRef>,
}

impl<'a> Differences<'a> {
    pub(super) fn new(inventory: &'a Inventory) -> Self {
        Self {
            inventory,
            lines: Vec::new(),
            unchanged: 0,
            pools: Vec::new(),
            blockers: Vec::new(),
            claims: Vec::new(),
            covered: BTreeSet::new(),
            accounted: BTreeSet::new(),
            blocks: BTreeMap::new(),
            names: BTreeMap::new(),
            merged: BTreeMap::new(),
        }
    }

    /// Takes a row that describes a pool.
    pub(super) fn pool(&mut self, place: &RowRef, pool: PoolCreate) {
        let block = pool.cidr.as_ref().and_then(|cidr| cidr.parse().ok());
        let in_the_way = match (&pool.parent, block) {
            (Some(parent), Some(block)) => self.inventory.overlapping(&parent.to_string(), block),
            _ => Vec::new(),
        };
        if let Some(parent) = pool.parent.as_ref().filter(|_| place.is_implied) {
            // A recovery does not move claims into new pools: their holders name the pool that they know.
            let parent = self.merged.get(&parent.name).unwrap_or(parent).clone();
            self.merged.insert(pool.name, parent);
            return;
        }
        self.covered.insert(pool.name.clone());
        let blocks = pool.cidrs.iter().map(|one| one.cidr.clone());
        let blocks: Vec<String> = blocks.chain(pool.cidr.clone()).collect();
        let known = self.inventory.pools.get(&pool.name);
        let has_all = known.is_some_and(|known| {
            let has = &known.status.allocated_cidrs;
            let mut blocks = blocks.iter();
            blocks.all(|block| has.iter().any(|cidr| cidr.to_string() == *block))
        });
        if has_all {
            self.unchanged += 1;
            return;
        }
        self.accounted
            .extend(in_the_way.iter().map(|held| held.name.as_str()));
        self.lines.push(Difference {
            change: Change::Pool,
            block: blocks.join(","),
            pool: shown(pool.parent.as_ref()),
            name: pool.name.clone(),
            owner: pool.owner.clone(),
            detail: replaced(&in_the_way),
        });
        self.pools.push((self.lines.len() - 1, pool));
    }

    /// Takes a row that describes a claim.
    pub(super) fn claim(&mut self, place: &RowRef, mut claim: ClaimCreate) {
        let name = claim.name.clone().unwrap_or_default();
        let Some(block) = claim.cidr.as_ref().and_then(|cidr| cidr.parse().ok()) else {
            return self.conflict(&claim, format!("{} names no block", place.at()));
        };
        if let Some(parent) = claim
            .pool
            .as_ref()
            .and_then(|pool| self.merged.get(&pool.name))
        {
            claim.pool = Some(parent.clone());
        }
        let pool = self.pool_of(&claim, &name, block);
        self.covered.insert(pool.clone());
        let mut in_the_way = self.inventory.overlapping(&pool, block);
        if place.is_implied && !in_the_way.is_empty() {
            return self
                .accounted
                .extend(in_the_way.iter().map(|held| held.name.as_str()));
        }
        // A row without a name of its own means the claim that has its block.
        let name = match in_the_way[..] {
            [held] if held.block != block && held.block.contains(block) && place.is_unnamed() => {
                self.accounted.insert(&held.name);
                self.unchanged += 1;
                return;
            }
            [held]
                if held.block == block
                    && (place.is_unnamed() || is_name_of_row(place, &held.name)) =>
            {
                held.name.clone()
            }
            _ => name,
        };
        claim.name = Some(name.clone());
        if !place.is_implied {
            match self.earlier_row(place, &pool, &name, block) {
                Some(Ok(())) => return,
                Some(Err(detail)) => return self.conflict(&claim, detail),
                None => {}
            }
        }
        let namesake = self.inventory.claims.get(&name);
        if let Some(held) = namesake {
            let same_owner = claim.owner.is_none() || claim.owner == held.owner;
            if held.pool == pool && held.block == block && same_owner {
                self.accounted.insert(&held.name);
                self.unchanged += 1;
                return;
            }
            in_the_way.retain(|other| other.name != name);
            in_the_way.insert(0, held);
            claim.owner = claim.owner.or_else(|| held.owner.clone());
        }
        self.accounted
            .extend(in_the_way.iter().map(|held| held.name.as_str()));
        if let Some(detail) = in_the_way.iter().find_map(|held| self.why_it_stays(held)) {
            return self.conflict(&claim, detail);
        }
        let blockers = in_the_way
            .iter()
            .filter(|held| held.is_reservation || !held.is_from_backup);
        self.blockers.extend(blockers);
        let change = if in_the_way.is_empty() {
            Change::Add
        } else {
            Change::Replace
        };
        self.lines.push(line(change, &claim, replaced(&in_the_way)));
        self.claims.push(Wanted {
            line: self.lines.len() - 1,
            claim,
            succeeds: namesake.is_some(),
            is_implied: place.is_implied,
        });
    }

    /// The backup's claims in the files' pools that no row mentions. Reservations are not among them.
    pub(super) fn unlisted(&self) -> Vec<&'a Held> {
        let claims = self.inventory.claims.values();
        claims
            .filter(|held| held.is_from_backup && !held.is_reservation)
            .filter(|held| self.covered.contains(&held.pool))
            .filter(|held| !self.accounted.contains(held.name.as_str()))
            .collect()
    }

    pub(super) fn conflicts(&self) -> usize {
        let lines = self.lines.iter();
        lines.filter(|line| line.change == Change::Conflict).count()
    }

    /// The pool of a row. That of a selector is known only if the cluster has the claim there.
    fn pool_of(&self, claim: &ClaimCreate, name: &str, block: Prefix) -> String {
        let held = self.inventory.claims.get(name);
        let held = held.filter(|held| held.block == block);
        let named = claim.pool.as_ref().map(PoolRef::to_string);
        named
            .or_else(|| Some(held?.pool.clone()))
            .unwrap_or_default()
    }

    /// Records a row. If an earlier one has its block or its name: whether the two agree.
    fn earlier_row(
        &mut self,
        place: &RowRef,
        pool: &str,
        name: &str,
        block: Prefix,
    ) -> Option<Result<(), String>> {
        let named = self.names.get(name);
        if named.is_some_and(|(other, _)| *other == block) {
            return Some(Ok(()));
        }
        let before = self
            .blocks
            .range(..=(pool.to_owned(), block.last()))
            .next_back();
        let before = before.filter(|((of, _), (other, _))| of == pool && other.overlaps(block));
        if let Some((other, at)) = named.or(before.map(|(_, row)| row)) {
            return Some(Err(format!(
                "{} contradicts {at}, which has {other}",
                place.at()
            )));
        }
        let row = (block, place.at());
        self.blocks
            .insert((pool.to_owned(), block.first()), row.clone());
        self.names.insert(name.to_owned(), row);
        None
    }

    /// Why a file does not win over this claim.
    fn why_it_stays(&self, held: &Held) -> Option<String> {
        let pool = self.inventory.pools.get(&held.pool);
        if pool.is_some_and(|pool| !pool.is_closed()) {
            return Some(format!(
                "the pool is open and has {}; release that claim if the file is right",
                held.described()
            ));
        }
        let host = held.host.as_ref().filter(|_| !held.is_from_backup)?;
        Some(format!("a pod on {host} is using {}", held.block))
    }

    fn conflict(&mut self, claim: &ClaimCreate, detail: String) {
        self.lines.push(line(Change::Conflict, claim, detail));
    }
}

fn line(change: Change, claim: &ClaimCreate, detail: String) -> Difference {
    Difference {
        change,
        block: shown(claim.cidr.as_ref()),
        pool: shown(claim.pool.as_ref()),
        name: shown(claim.name.as_ref()),
        owner: claim.owner.clone(),
        detail,
    }
}

fn replaced(claims: &[&Held]) -> String {
    match claims {
        [] => String::new(),
        [one] => format!("was {}", one.described()),
        [one, other] => format!("was {}, and {}", one.described(), other.described()),
        [one, more @ ..] => format!("was {}, and {} more claims", one.described(), more.len()),
    }
}
