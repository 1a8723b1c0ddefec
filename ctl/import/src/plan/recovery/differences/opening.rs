//! Decides which pools a recovery opens, once every row is applied.

use std::collections::{BTreeMap, BTreeSet};
use std::iter;

use api::requests::PoolCreate;
use api::views::TenantRecovery;

use super::RecoveryDiff;
use crate::inventory::agents::{pools_of_pods, reason_to_wait_for_hosts};
use crate::inventory::claims::ClaimSummary;

impl RecoveryDiff<'_> {
    /// Returns the closed pools that the files concern, each with the reason why it stays closed, or `None` if it can
    /// be opened. `reports` has the latest reports of the CNI agents and controllers.
    pub(crate) fn openings(&self, reports: &TenantRecovery) -> Vec<(&str, Option<String>)> {
        let inventory = self.inventory;
        let (with_other_clients, with_unseen) = (
            self.pools_with_other_clients(),
            self.pools_with_unseen_claims(),
        );
        let (with_pods, hosts) = (
            pools_of_pods(inventory),
            reason_to_wait_for_hosts(inventory, reports),
        );
        let doubted = self
            .coverage
            .doubts
            .keys()
            .filter(|it| inventory.pools().contains_key(*it));
        let mut pools: BTreeSet<&String> = self
            .pools_with_claims
            .union(&self.described_pools)
            .chain(doubted)
            .collect();
        pools.retain(|it| !it.is_empty() && self.inventory.is_pool_closed_or_unknown(it));
        // Leave out the aliases of new pools, because a row may refer to a new pool by its former name.
        for alias in self.pools.iter().flat_map(|(_, it)| &it.aliases) {
            pools.remove(&alias.name);
        }
        let new_pools = self
            .pools
            .iter()
            .map(|(_, row)| (row.name.as_str(), row))
            .collect();
        let decided = pools.into_iter().map(|pool| {
            let known = inventory.pools().get(pool);
            let is_listed = self.coverage.has_holders(pool) || self.coverage.is_exported(pool);
            // A client for which there is no file may have begun to use other pools after the backup. So it also keeps
            // those pools closed, unless an export or a Terraform state covers them.
            let elsewhere = with_other_clients.values().next().filter(|_| !self.terraform_pools.contains(pool) && !self.coverage.is_exported(pool));
            let reason = if self.flags.keep_closed {
                Some("--keep-closed was given".to_owned())
            } else if self.without_gateway.contains(pool) {
                Some("its gateway is unknown; give its row a gateway, or 'off' if it has none".to_owned())
            } else if !is_listed && self.coverage.doubts.contains_key(pool) {
                Some("its export cannot know what was allocated after the backup".to_owned())
            } else if !self.pools_with_claims.contains(pool) {
                Some("no file lists a claim in it".to_owned())
            } else if let Some(held) = with_other_clients.get(pool.as_str()).or(elsewhere) {
                let file = if held.marker.is_some() { "Terraform state" } else { "table or export" };
                Some(format!("no file is from the client that has {}; pass its {file}, too", held.short_description()))
            } else if let Some(held) = with_unseen.get(pool.as_str()).filter(|_| !is_listed) {
                Some(format!("sightings and fixed hosts cannot show its other claims, such as {}; pass a table or export that names all holders, too", held.short_description()))
            } else if pool.contains('/') {
                Some("it belongs to another tenant".to_owned())
            } else if self.shared.contains(pool) || known.is_some_and(|it| !it.shared_with.is_empty()) {
                Some("it is shared, so other tenants have to recover their claims first".to_owned())
            } else if self.awaits_new_reports(pool, &new_pools) {
                Some("its controllers have yet to report on it".to_owned())
            } else {
                let has_pods = with_pods.contains(&inventory.parent_if_node_block(pool));
                hosts.clone().filter(|_| has_pods || known.is_none())
            };
            (pool.as_str(), reason)
        });
        decided.collect()
    }

    /// Whether the pool must wait for controllers that could not report on it yet: it is new and has controllers, or
    /// the rows add controllers to it or to an ancestor.
    fn awaits_new_reports(&self, pool: &str, new_pools: &BTreeMap<&str, &PoolCreate>) -> bool {
        let new_pool = |name: &str| new_pools.get(name).copied();
        // Collect the pool and its ancestors, as far as they are new. `take` ends the walk if the rows' parents form a
        // cycle.
        let created: Vec<_> =
            iter::successors(new_pool(pool), |row| new_pool(&row.parent.as_ref()?.name))
                .take(self.pools.len())
                .collect();
        let above = created.last().and_then(|row| row.parent.as_ref());
        let above = above.map_or_else(|| pool.to_owned(), ToString::to_string);
        created.iter().any(|row| !row.controllers.is_empty())
            || self.inventory.pool_and_ancestors(&above).any(|it| {
                self.with_added_controllers.contains(it.name.as_str())
                    || !(created.is_empty() || it.controllers.is_empty())
            })
    }

    /// Returns the pools that have a claim whose exact block no file shows, each with one such claim. The client of
    /// that claim may have made more claims after the backup.
    fn pools_with_unseen_claims(&self) -> BTreeMap<&str, &ClaimSummary> {
        let seen: BTreeSet<_> = self
            .evidence
            .iter()
            .filter_map(|it| {
                let named = it.pool.as_ref().filter(|_| !it.is_unpublished)?;
                Some((
                    self.merged.get(named).map_or(named, |it| &it.name),
                    it.addresses,
                ))
            })
            .collect();
        let is_seen = |it: &ClaimSummary| {
            seen.contains(&(&it.pool, it.block.into()))
                || (it.is_reservation && self.matched_claims.contains(it.name.as_str()))
        };
        self.inventory
            .claims
            .values()
            .rev()
            .filter(|it| !is_seen(it))
            .map(|it| (it.pool.as_str(), it))
            .collect()
    }
}
