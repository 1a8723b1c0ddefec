//! Reserves the blocks of refused rows, since their hosts exist all the same. A later import of the corrected row takes the place of
//! the reservation.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::mem::take;

use api::Problem;
use api::fields::{ClaimPurpose, Labels, PoolRef};
use api::plural::counted;
use api::problem::Code;
use api::requests::{Batch, BatchOperation, ClaimCreate};
use api::views::Pool;
use client::Filter;
use ctl_core::context::collect;
use ctl_core::failure::CliError;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::json;

use super::run::ImportRun;
use crate::inventory::pools::{ImportPoolIndex, halves};
use crate::plan::step::RowRef;
use crate::text::sanitize_names::{REFUSED_ROW_LABEL, REFUSED_ROW_NAME_PREFIX};

const RESERVATIONS_PER_BATCH_MAX: usize = 500;

impl ImportRun<'_> {
    /// Reserves the free parts of the refused rows' blocks. If a reservation fails, for example at a quota, its pool is
    /// drained so that it allocates nothing more.
    pub(super) async fn reserve_refused_row_blocks(&mut self) -> Result<(), CliError> {
        let rows = take(&mut self.refused);
        if rows.is_empty() || self.import.dry_run.dry_run {
            return Ok(());
        }
        let pools = ImportPoolIndex::default()
            .reload(&self.client, self.tenant)
            .await?;
        let mut open = Vec::from_iter(row_blocks_by_pool(&rows, &pools, self.import.space()));
        let (mut reserved, mut failed) = (0_usize, BTreeMap::new());
        while !open.is_empty() {
            let blocks = open.split_off(open.len().saturating_sub(RESERVATIONS_PER_BATCH_MAX));
            let batch = Batch {
                atomic: false,
                operations: blocks.iter().map(reserve_block_operation).collect(),
            };
            let results = self
                .client
                .batch_apply(self.tenant, &batch)
                .await?
                .body
                .results;
            for ((pool, block), result) in blocks.into_iter().zip(results) {
                let Some(problem) = result.problem else {
                    reserved += 1;
                    continue;
                };
                match (problem.known_code(), problem.held().map(|held| held.cidr.0)) {
                    // Skip a pool that is closed or that the caller may not use: protecting another team's pool is not
                    // this caller's job.
                    (Some(Code::PoolClosed | Code::Forbidden), _) => {}
                    (_, Some(held)) if held.contains(block) => {}
                    (_, Some(_)) => {
                        open.extend(halves(block).map(|half| (pool.clone(), half)));
                    }
                    _ => drop(failed.insert(pool, problem.detail)),
                }
            }
        }
        if reserved > 0 {
            let blocks = counted(reserved, "block");
            self.progress.note(&format!("{blocks} of refused rows reserved; import the corrected rows, then free the rest with 'ipamctl claim release -l {REFUSED_ROW_LABEL}'"));
        }
        for (pool, reason) in failed {
            self.progress.note(&format!("a refused row's block cannot be reserved: {reason} Draining pool {pool}; end that with 'ipamctl pool drain {pool} --end'"));
            let name =
                Name::new(&pool).map_err(|error| CliError::File(format!("{pool}: {error}")))?;
            self.client
                .pool_edit(self.tenant, &name, &json!({ "drain": true }), None)
                .await?;
        }
        Ok(())
    }

    /// Returns the operations that release the reservations of formerly refused rows inside `blocks`. Returns no
    /// operations unless such a reservation has caused `problem`.
    pub(super) async fn releases_for_blocking_reservations(
        &mut self,
        problem: &Problem,
        pool: &str,
        blocks: impl Iterator<Item = &String>,
    ) -> Result<Vec<BatchOperation>, CliError> {
        let holder = problem.held().and_then(|held| held.claim);
        if !holder.is_some_and(|name| name.as_str().starts_with(REFUSED_ROW_NAME_PREFIX)) {
            return Ok(Vec::new());
        }
        if self.earlier_reservations.is_none() {
            let (client, tenant) = (&self.context.client, self.tenant);
            let page = |filter| async move { client.claim_list(tenant, &filter).await };
            let filter = Filter::new().by("labelSelector", REFUSED_ROW_LABEL);
            self.earlier_reservations = Some(collect(filter, None, page).await?.0);
        }
        let blocks: Vec<Prefix> = blocks.filter_map(|block| block.parse().ok()).collect();
        // Release only the reservations inside the row's blocks. A wider reservation stays, because it may stand for
        // other rows that are still missing.
        let inside = self.earlier_reservations.iter().flatten().filter(|claim| {
            let (status, block) = (&claim.status, claim.status.allocated_cidr.0);
            status.pool.to_string() == pool && blocks.iter().any(|it| it.contains(block))
        });
        let releases = inside.map(|it| BatchOperation::release(&it.name, it.status.generation));
        Ok(releases.collect())
    }
}

/// The parts of the rows' blocks that lie in pools of the tenant, each with its innermost pool.
fn row_blocks_by_pool(
    rows: &[RowRef],
    pools: &ImportPoolIndex,
    default_space: &Name,
) -> BTreeSet<(String, Prefix)> {
    let mut spaces = BTreeMap::new();
    for pool in pools.existing().values() {
        let aliases = pool.status.aliases.iter().map(|alias| alias.name.as_str());
        spaces.extend(
            aliases
                .chain([pool.name.as_str()])
                .map(|name| (name, &pool.status.space)),
        );
    }
    let mut blocks = BTreeSet::new();
    let all_spaces: BTreeSet<&Name> = spaces.values().copied().collect();
    // A pool's row comes before the rows in that pool, so the loop learns the pool's space in time. Skip child pools of
    // another tenant's pool, in which nothing is reserved.
    for row in rows
        .iter()
        .filter(|row| row.networks.is_empty() || !row.pool.contains('/'))
    {
        let space = spaces
            .get(row.pool.as_str())
            .copied()
            .or(row.space.as_ref());
        let space = space.unwrap_or(default_space);
        let mut wanted: Vec<Prefix> = row.cidr.parse().into_iter().collect();
        for one in &row.networks {
            spaces.entry(row.name.as_str()).or_insert(space);
            // Reserve the block only for a child pool. A root pool is refused if another root pool has its addresses,
            // and that pool must stay usable.
            wanted.extend((!row.pool.is_empty()).then_some(one.cidr.0));
            wanted.extend(one.gateway.map(Prefix::single));
        }
        // Reserve the block in every space if the row's own space is in doubt: its pool is unknown or lacks the block,
        // or it is a refused row of an export, in which any cell may be wrong.
        let is_elsewhere = |pool: &Pool| {
            let has = |block: &Prefix| {
                pool.status
                    .allocated_cidrs
                    .iter()
                    .any(|it| it.0.overlaps(*block))
            };
            pool.name.as_str() == row.pool && !wanted.iter().any(has)
        };
        let is_unknown = !row.pool.is_empty() && !spaces.contains_key(row.pool.as_str());
        let is_doubtful = row.origin.generation.is_some()
            || is_unknown
            || pools.existing().values().any(is_elsewhere);
        for space in all_spaces.iter().filter(|it| **it == space || is_doubtful) {
            for part in wanted
                .iter()
                .flat_map(|block| pools.split_around_pools(space, *block))
            {
                blocks.extend(
                    pools
                        .innermost_pool_containing(space, part)
                        .map(|(_, pool)| (pool.name.clone(), part)),
                );
            }
        }
    }
    blocks
}

fn reserve_block_operation((pool, block): &(String, Prefix)) -> BatchOperation {
    // Name the reservation after a hash of the pool and the block. A name is too short to spell out both, and the block
    // alone is not unique, because several spaces may have it.
    let mut hasher = DefaultHasher::new();
    (pool, block.to_string()).hash(&mut hasher);
    let claim = ClaimCreate {
        name: Some(format!("{REFUSED_ROW_NAME_PREFIX}{:016x}", hasher.finish())),
        pool: Some(PoolRef {
            tenant: None,
            name: pool.clone(),
        }),
        cidr: Some(block.to_string()),
        purpose: Some(ClaimPurpose::Reservation),
        labels: Labels([(REFUSED_ROW_LABEL.to_owned(), "true".to_owned())].into()),
        description: "An import refused the row of this block".to_owned(),
        ..ClaimCreate::default()
    };
    BatchOperation::create(claim)
}
