//! Compares the rows of the files with the restored state. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use allocator::name::Name;
use allocator::prefix::{Address, Prefix};
use api::fields::{ClaimTarget, Exclusion, PoolRef};
use api::requests::{ClaimCreate, PoolCreate};
use api::views::Pool;
use serde::Serialize;
use serde_json::{Map, Value, json};

use super::inventory::{Held, Inventory};
use crate::import::{RowRef, is_name_of_row};
use crate::output::{Column, Row, columns, joined, shown};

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
    /// The row is from an export, where no `ttlSeconds` means no lease.
    pub(super) is_export: bool,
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
    /// Recovery claims for the backup's claims that a row confirms, so that no later recovery claim replaces them.
    pub(super) confirmations: Vec<ClaimCreate>,
    /// Merge patches for closed pools, each with its line of the report.
    pub(super) edits: Vec<(usize, Name, Value)>,
    /// Rows that take their name from a claim in another pool: the line of the report, and that claim.
    moves: Vec<(usize, &'a Held)>,
    /// Pools that a row describes. Such a row says nothing about the addresses in use.
    pub(super) described: BTreeSet<String>,
    /// The pools in which the files list a claim.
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
            confirmations: Vec::new(),
            edits: Vec::new(),
            moves: Vec::new(),
            described: BTreeSet::new(),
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
        self.described.insert(pool.name.clone());
        let blocks = pool.cidrs.iter().map(|one| one.cidr.clone());
        let blocks: Vec<String> = blocks.chain(pool.cidr.clone()).collect();
        let known = self.inventory.pools.get(&pool.name);
        let parent = pool.parent.as_ref();
        let parent = parent.and_then(|parent| self.inventory.pools.get(&parent.to_string()));
        let space = (pool.space.as_deref()).or(parent.map(|it| it.status.space.as_str()));
        if let Some((known, space)) = known.zip(space)
            && known.status.space.as_str() != space
        {
            return self.lines.push(Difference {
                change: Change::Conflict,
                block: blocks.join(","),
                pool: shown(pool.parent.as_ref()),
                detail: format!(
                    "the backup has it in space {}, not {space}; repeat the move with 'ipamctl pool move'",
                    known.status.space
                ),
                name: pool.name,
                owner: pool.owner,
            });
        }
        let mut aliases = (self.inventory.pools.values()).flat_map(|known| &known.status.aliases);
        if pool.exclude.is_empty() && !pool.drain && aliases.any(|alias| alias.name == pool.name) {
            self.unchanged += 1;
            return;
        }
        let has_all = known.is_some_and(|known| {
            let has = &known.status.allocated_cidrs;
            let mut blocks = blocks.iter();
            blocks.all(|block| has.iter().any(|cidr| cidr.to_string() == *block))
        });
        if let Some(known) = known.filter(|_| has_all) {
            return self.existing_pool(known, &pool);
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

    /// Adds to a closed pool the settings that keep addresses from being allocated: exclusions and draining.
    fn existing_pool(&mut self, known: &Pool, row: &PoolCreate) {
        let mut patch = Map::new();
        let is_new = |one: &&Exclusion| {
            known
                .exclude
                .iter()
                .all(|has| has.addresses != one.addresses)
        };
        let added: Vec<&Exclusion> = row.exclude.iter().filter(is_new).collect();
        if !added.is_empty() {
            let all: Vec<&Exclusion> = known.exclude.iter().chain(added).collect();
            patch.insert("exclude".to_owned(), json!(all));
        }
        if row.drain && !known.drain {
            patch.insert("drain".to_owned(), true.into());
        }
        if patch.is_empty() || !known.is_closed() {
            self.unchanged += 1;
            return;
        }
        let fields: Vec<&str> = patch.keys().map(String::as_str).collect();
        self.lines.push(Difference {
            change: Change::Replace,
            block: joined(&known.status.allocated_cidrs),
            pool: shown(known.parent.as_ref()),
            name: row.name.clone(),
            owner: row.owner.clone(),
            detail: format!("the backup's pool differs in {}", fields.join(" and ")),
        });
        self.edits
            .push((self.lines.len() - 1, known.name.clone(), patch.into()));
    }

    /// Takes a row that describes a claim.
    pub(super) fn claim(&mut self, place: &RowRef, mut claim: ClaimCreate) {
        let name = claim.name.clone().unwrap_or_default();
        let Some(block) = claim.cidr.as_ref().and_then(|cidr| cidr.parse().ok()) else {
            return self.conflict(&claim, format!("{} names no block", place.at()));
        };
        if claim.target == Some(ClaimTarget::ScopeRange) {
            return self.range(claim, &name, block);
        }
        if let Some(parent) = claim
            .pool
            .as_ref()
            .and_then(|pool| self.merged.get(&pool.name))
        {
            claim.pool = Some(parent.clone());
        }
        if let Some(named) = &mut claim.pool
            && let Some(pool) = self.behind_alias(named, block)
        {
            named.name = pool;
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
            [held] if self.is_user_of(place, block, held) => return self.confirm(held, None),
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
        let mut is_superseded = false;
        if let Some(held) = namesake {
            let same_owner = claim.owner.is_none() || claim.owner == held.owner;
            // An export shows that the claim was released and made again, or that its lease was removed.
            is_superseded = held.is_from_backup
                && self.is_closed(&held.pool)
                && place.generation.is_some_and(|generation| {
                    generation > held.generation || (held.has_lease && claim.ttl_seconds.is_none())
                });
            if held.pool == pool && held.block == block && same_owner && !is_superseded {
                return self.confirm(held, claim.ttl_seconds);
            }
            in_the_way.retain(|other| other.name != name);
            in_the_way.insert(0, held);
            // In an export, an empty owner means none.
            if place.generation.is_none() {
                claim.owner = claim.owner.or_else(|| held.owner.clone());
            }
        }
        self.accounted
            .extend(in_the_way.iter().map(|held| held.name.as_str()));
        if let Some(detail) = in_the_way
            .iter()
            .find_map(|held| self.why_it_stays(held, block))
        {
            return self.conflict(&claim, detail);
        }
        let blockers = in_the_way
            .iter()
            .filter(|held| held.is_reservation || !held.is_from_backup || is_superseded);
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
            is_export: place.generation.is_some(),
            is_implied: place.is_implied,
        });
        let moved = namesake.filter(|held| held.pool != pool && place.generation.is_none());
        self.moves
            .extend(moved.map(|held| (self.lines.len() - 1, held)));
    }

    /// Ends the comparison. A host name may equal the name of an unrelated claim, so a row ends its namesake in another pool
    /// only if the files cover that pool, too.
    pub(super) fn finish(&mut self) {
        for (line, held) in std::mem::take(&mut self.moves) {
            if self.covered.contains(&held.pool) {
                continue;
            }
            self.claims.retain(|wanted| wanted.line != line);
            self.blockers.retain(|blocker| blocker.name != held.name);
            self.lines[line].change = Change::Conflict;
            self.lines[line].detail = format!(
                "pool {} has {}, and no file covers that pool; rename the row, or release that claim",
                held.pool,
                held.described()
            );
        }
    }

    /// Takes a row that describes a range claim. It holds a pool, so no claim of a block is in its way.
    fn range(&mut self, claim: ClaimCreate, name: &str, block: Prefix) {
        if self.inventory.ranges.get(name) == Some(&block) {
            self.unchanged += 1;
            return;
        }
        self.lines.push(line(Change::Add, &claim, String::new()));
        self.claims.push(Wanted {
            line: self.lines.len() - 1,
            claim,
            succeeds: false,
            is_export: true,
            is_implied: false,
        });
    }

    /// Whether the row is a user of a larger claim, such as a host in a claimed subnet, and not its successor.
    fn is_user_of(&self, place: &RowRef, block: Prefix, held: &Held) -> bool {
        let pool = self.inventory.pools.get(&held.pool);
        let is_of_hosts =
            pool.is_some_and(|pool| pool.status.default_prefix_length == Some(block.length()));
        let is_host = block.is_single() && !is_of_hosts && place.generation.is_none();
        held.block != block && held.block.contains(block) && (place.is_unnamed() || is_host)
    }

    /// Records that the cluster's claim is in use.
    fn confirm(&mut self, held: &'a Held, ttl_seconds: Option<u32>) {
        self.unchanged += 1;
        let is_first = self.accounted.insert(&held.name);
        if is_first && held.is_from_backup && !held.is_reservation && self.is_closed(&held.pool) {
            self.confirmations.push(ClaimCreate {
                name: Some(held.name.clone()),
                pool: Some(held.pool_ref.clone()),
                cidr: Some(held.block.to_string()),
                owner: held.owner.clone(),
                ttl_seconds,
                recovery: true,
                ..ClaimCreate::default()
            });
        }
    }

    /// Another tenant's pool is not in the inventory, and may be closed.
    fn is_closed(&self, pool: &str) -> bool {
        self.inventory.pools.get(pool).is_none_or(Pool::is_closed)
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

    /// The pool that has the block, if the row names one of its aliases.
    fn behind_alias(&self, named: &PoolRef, block: Prefix) -> Option<String> {
        if named.tenant.is_some() || self.inventory.pools.contains_key(&named.name) {
            return None;
        }
        let has_block = |cidr: &String| cidr.parse().is_ok_and(|cidr: Prefix| cidr.contains(block));
        let (name, _) = self.inventory.pools.iter().find(|(_, pool)| {
            let mut aliases = pool.status.aliases.iter();
            aliases.any(|alias| alias.name == named.name && alias.cidrs.iter().any(has_block))
        })?;
        Some(name.clone())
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
    fn why_it_stays(&self, held: &Held, block: Prefix) -> Option<String> {
        if !self.is_closed(&held.pool) {
            return Some(format!(
                "the pool is open and has {}; release that claim if the file is right",
                held.described()
            ));
        }
        if !held.is_from_backup && !block.contains(held.block) {
            return Some(format!(
                "{} was recovered since the restore; release that claim if the file is right",
                held.described()
            ));
        }
        let host = held.host.as_ref().filter(|_| !held.is_from_backup)?;
        Some(format!("a pod on {host} is using {}", held.block))
    }

    pub(super) fn conflict(&mut self, claim: &ClaimCreate, detail: String) {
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
