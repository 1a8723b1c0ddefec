//! Compares the rows that describe pools with the restored pools.

use api::diff::keep_legacy_keys;
use api::fields::ClaimPurpose;
use api::requests::{ClaimCreate, PoolCreate};
use api::views::Pool;
use ctl_core::output::{joined, shown};
use ipam_types::manager_keys::POOL_KEYS;
use ipam_types::prefix::Prefix;
use serde_json::{Map, Value, json};

use super::RecoveryDiff;
use super::terraform::terraform_pool_conflict;
use super::vlans::{open_pool_warning, patch_vlan, unknown_vlan_conflict};
use crate::inventory::claims::ClaimSummary;
use crate::plan::recovery::exports::is_of_other_cluster;
use crate::plan::recovery::outdated::{
    layout_conflict_advice, layout_difference, pool_settings_patch,
};
use crate::plan::recovery::report::{
    RecoveryChange, RecoveryReportRow, describe_replaced_claims, pool_report_row,
};
use crate::plan::recovery::reserved;
use crate::plan::step::RowRef;
use crate::plan::vlans::requested_id;

/// The annotation of a pool that was recovered from a row without a gateway.
const GATEWAY_UNKNOWN_ANNOTATION: &str = "ipamd/gateway-unknown";

impl RecoveryDiff<'_> {
    /// Compares a row that describes a pool with the restored state, and records the resulting change or conflict.
    pub(crate) fn compare_pool_row(
        &mut self,
        location: &RowRef,
        mut pool: PoolCreate,
        is_merged: bool,
    ) {
        if let Some(parent) = pool.parent.as_ref().filter(|_| location.origin.is_implied) {
            // Create no pool for a subnet that a row only implies, and use its parent instead. A recovery does not move
            // claims into new pools, because their holders name the pool that they know.
            let parent = self.merged.get(&parent.name).unwrap_or(parent).clone();
            if let Some(id) = requested_id(&pool) {
                self.notes.push(format!("warning: {}: VLAN {id} is not recorded, since {} gets no pool without a row of its own", location.at(), location.cidr));
            }
            self.merged.insert(pool.name, parent.clone());
            if let Some(gateway) = pool.gateway.and_then(|it| it.parse().ok()) {
                let reservation = ClaimCreate {
                    name: Some(format!("gateway-{gateway}-{}", parent.name)),
                    pool: Some(parent),
                    cidr: Some(Prefix::single(gateway).to_string()),
                    purpose: Some(ClaimPurpose::Reservation),
                    ..ClaimCreate::default()
                };
                self.compare_claim_row(location, reservation, None);
            }
            return;
        }
        self.described_pools.insert(pool.name.clone());
        if location.origin.terraform.is_some() {
            self.terraform_pools.insert(pool.name.clone());
        }
        if is_merged {
            self.unchanged += 1;
            return;
        }
        let blocks = pool.cidrs.iter().map(|one| one.cidr.clone());
        let blocks: Vec<String> = blocks.chain(pool.cidr.clone()).collect();
        let known = self.inventory.pools().get(&pool.name);
        let parent = pool.parent.as_ref();
        let parent = parent.and_then(|parent| self.inventory.pools().get(&parent.to_string()));
        let space = (pool.space.as_deref()).or(parent.map(|it| it.status.space.as_str()));
        if let Some((known, space)) = known.zip(space)
            && known.status.space.as_str() != space
        {
            let detail = format!(
                "the backup has it in space {}, not {space}; repeat the move with 'ipamctl pool move'",
                known.status.space
            );
            return self.lines.push(pool_report_row(
                RecoveryChange::Conflict,
                &pool,
                &blocks,
                detail,
            ));
        }
        let conflict = terraform_pool_conflict(self.inventory, self.allocations, location, &pool);
        if let Some(detail) = conflict.or_else(|| unknown_vlan_conflict(known, &pool)) {
            let line = pool_report_row(RecoveryChange::Conflict, &pool, &blocks, detail);
            return self.lines.push(line);
        }
        let is_export = !pool.resolved_cidrs.is_empty() && location.origin.terraform.is_none();
        if is_export && !is_of_other_cluster(&location.origin, self.recovery) {
            self.coverage.exported_pools.insert(pool.name.clone());
        }
        let has_former_name = pool
            .aliases
            .iter()
            .filter_map(|it| self.inventory.pools().get(&it.name))
            .any(Pool::is_closed);
        let difference = match known {
            Some(known) => layout_difference(known, &pool).filter(|_| known.is_closed()),
            None => has_former_name.then_some("name, which a rename, split or merge has changed"),
        };
        if let Some(field) = difference.filter(|_| is_export) {
            self.has_replaceable_pool = !self.flags.release_unlisted;
            let detail = layout_conflict_advice(field, self.flags.release_unlisted);
            return self.lines.push(pool_report_row(
                RecoveryChange::Conflict,
                &pool,
                &blocks,
                detail,
            ));
        }
        let has_gateway = pool.gateway.is_some()
            || (!pool.cidrs.is_empty() && pool.cidrs.iter().all(|it| it.gateway.is_some()));
        let is_marked = |known: &Pool| known.annotations.0.contains_key(GATEWAY_UNKNOWN_ANNOTATION);
        if pool.resolved_cidrs.is_empty() && !has_gateway && known.is_none_or(is_marked) {
            self.without_gateway.insert(pool.name.clone());
            pool.annotations
                .0
                .insert(GATEWAY_UNKNOWN_ANNOTATION.to_owned(), "true".to_owned());
        }
        let mut aliases = (self.inventory.pools().values()).flat_map(|known| &known.status.aliases);
        if pool.exclude.is_empty()
            && pool.dhcp_ranges.is_empty()
            && !pool.drain
            && aliases.any(|alias| alias.name == pool.name)
        {
            self.without_gateway.remove(&pool.name);
            self.unchanged += 1;
            return;
        }
        let has_all = known.is_some_and(|known| {
            let has = &known.status.allocated_cidrs;
            let mut blocks = blocks.iter();
            blocks.all(|block| has.iter().any(|cidr| block.parse().ok() == Some(cidr.0)))
        });
        if let Some(known) = known.filter(|_| has_all) {
            return self.compare_existing_pool(location, known, &pool);
        }
        let parent = shown(pool.parent.as_ref());
        let blocking: Vec<_> = (blocks.iter())
            .filter_map(|block| block.parse::<Prefix>().ok())
            .flat_map(|block| self.inventory.overlapping(&parent, block))
            .collect();
        // Release the backup's reservations in the new pool's blocks. They have ended, because a complete export lists
        // every reservation that still exists.
        if is_export
            && self.is_complete(location)
            && self.inventory.is_pool_closed_or_unknown(&parent)
        {
            let is_ended = |held: &&&ClaimSummary| held.is_reservation && held.is_from_backup;
            self.pool_blockers.extend(blocking.iter().filter(is_ended));
        }
        self.mark_matched(&blocking);
        self.lines.push(pool_report_row(
            RecoveryChange::Pool,
            &pool,
            &blocks,
            describe_replaced_claims(&blocking),
        ));
        self.record_stated_ranges(&pool);
        self.pools.push((self.lines.len() - 1, pool));
    }

    /// Whether the row's file counts as complete: the operator has said so with `--release-unlisted`, and the file is
    /// not an export of another cluster.
    fn is_complete(&self, row: &RowRef) -> bool {
        self.flags.release_unlisted && !is_of_other_cluster(&row.origin, self.recovery)
    }

    fn record_stated_ranges(&mut self, row: &PoolCreate) {
        let ranges = row
            .dhcp_ranges
            .iter()
            .filter_map(|it| api::address_range(it));
        self.stated_ranges
            .insert(row.name.clone(), ranges.collect());
    }

    /// Sets `controllers` in a pool's patch. Any row can add controllers, but only a complete export of 0.6.0 or later
    /// removes one that the pool waits for, because other files may predate the controller.
    fn patch_controllers(
        &mut self,
        patch: &mut Map<String, Value>,
        location: &RowRef,
        known: &Pool,
        row: &PoolCreate,
    ) {
        let added = row
            .controllers
            .iter()
            .filter(|it| !known.controllers.contains(it));
        let mut all: Vec<String> = known.controllers.iter().chain(added).cloned().collect();
        if all != known.controllers {
            self.with_added_controllers.insert(row.name.clone());
        }
        if self.is_complete(location) && location.origin.stamp().is_some() {
            all.clone_from(&row.controllers);
        }
        patch.remove("controllers");
        patch.extend((all != known.controllers).then(|| ("controllers".to_owned(), json!(all))));
    }

    /// Gives a closed pool the settings of its export. Any row adds exclusions, DHCP ranges and draining, which keep addresses from
    /// being allocated.
    fn compare_existing_pool(&mut self, location: &RowRef, known: &Pool, row: &PoolCreate) {
        if !known.is_closed() {
            self.notes.extend(open_pool_warning(location, known, row));
            self.unchanged += 1;
            return;
        }
        let mut patch = if row.resolved_cidrs.is_empty() {
            Map::new()
        } else {
            pool_settings_patch(known, row)
        };
        self.patch_controllers(&mut patch, location, known, row);
        patch_vlan(&mut patch, location, known, row);
        // Take the end of the draining out of the patch, and apply it when the pool is opened. Ending the draining now
        // would open the pool before the result is checked.
        if !row.drain && patch.remove("drain").is_some() {
            self.no_longer_draining.insert(row.name.clone());
        }
        if location.origin.terraform.is_some() {
            keep_legacy_keys(&mut patch, "labels", POOL_KEYS.labels);
            keep_legacy_keys(&mut patch, "annotations", POOL_KEYS.annotations);
            if known.return_by_name != row.return_by_name {
                patch.insert("returnByName".to_owned(), row.return_by_name.into());
            }
        } else if known.annotations.0.contains_key(GATEWAY_UNKNOWN_ANNOTATION)
            && row.gateway.is_some()
        {
            patch.insert("gateway".to_owned(), json!(row.gateway));
            patch.insert(
                "annotations".to_owned(),
                json!({ GATEWAY_UNKNOWN_ANNOTATION: null }),
            );
        }
        if self.is_complete(location)
            && !row.resolved_cidrs.is_empty()
            && location.origin.terraform.is_none()
        {
            patch.extend(reserved::replacing_patch(known, row));
            if reserved::is_typed_export(row) {
                self.exact_pools.insert(known.name.clone(), row.clone());
            } else if patch.contains_key("exclude") {
                // The export has no `formerAddresses`, so clear `exclude` in an edit of its own first: only an empty
                // list removes former gateways.
                self.edits.push((
                    self.lines.len(),
                    known.name.clone(),
                    json!({ "exclude": [] }),
                ));
            }
        } else {
            patch.extend(reserved::adding_patch(known, row));
        }
        if row.drain && !known.drain {
            patch.insert("drain".to_owned(), true.into());
        }
        if patch.is_empty() {
            self.unchanged += 1;
            return;
        }
        if ["exclude", "dhcpRanges", "formerAddresses", "routes"]
            .iter()
            .any(|field| patch.contains_key(*field))
        {
            self.record_stated_ranges(row);
        }
        let fields: Vec<&str> = patch
            .keys()
            .map(String::as_str)
            .filter(|it| *it != "dhcpGraceSeconds")
            .collect();
        self.lines.push(RecoveryReportRow {
            change: RecoveryChange::Replace,
            block: joined(&known.status.allocated_cidrs),
            pool: shown(known.parent.as_ref()),
            name: row.name.clone(),
            owner: row.owner.clone(),
            detail: format!("the backup's pool differs in {}", fields.join(" and ")),
        });
        let edits = if reserved::is_typed_export(row) {
            &mut self.early_edits
        } else {
            &mut self.edits
        };
        edits.push((self.lines.len() - 1, known.name.clone(), patch.into()));
    }
}
