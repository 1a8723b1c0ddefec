//! Restores the VLANs that were assigned after the backup.
//!
//! 1. A pool gets the VLAN ID that its row states, even if another pool has that ID in the backup: the other pool may
//!    have lost it since.
//! 2. A recovery never chooses an ID itself.
//! 3. Only an export or a Terraform state of 0.6.0 or later removes a VLAN, a domain or ranges. Other files may predate
//!    these fields.

use api::diff::Document;
use api::requests::PoolCreate;
use api::views::Pool;
use api::vlan::{KEY, VlanRequest};
use ctl_core::output::{joined, shown};
use ctl_core::vlans::{keep_vlan_label, own_vlan, restate_vlan_keys};
use ipam_types::name::Name;
use serde_json::{Value, json};

use super::RecoveryDiff;
use crate::plan::recovery::report::{RecoveryChange, RecoveryReportRow};
use crate::plan::step::RowRef;
use crate::plan::vlans::requested_id;

const VLAN_FIELDS: [&str; 3] = [KEY, "vlanDomain", "vlanRanges"];

impl RecoveryDiff<'_> {
    /// Compares the VLANs in the sheets' rows with those of the existing pools. An export or a Terraform state of the
    /// same pool takes precedence.
    pub(super) fn compare_sheet_vlans(&mut self) {
        let inventory = self.inventory;
        for (row, vlan) in std::mem::take(&mut self.existing_networks) {
            let (known, mut patch) = (inventory.pools().get(&row.name), Document::new());
            if let Some(Pool { status, .. }) = known {
                let id = vlan.id.filter(|it| status.vlan != Some(*it));
                patch.extend(id.map(|it| (KEY.to_owned(), json!(VlanRequest::Shared(it)))));
                let domain = vlan
                    .domain
                    .filter(|it| *it != shown(status.vlan_domain.as_ref()));
                patch.extend(domain.map(|it| ("vlanDomain".to_owned(), json!(it))));
            }
            let Some(known) = known.filter(|_| !patch.is_empty()) else {
                self.unchanged += 1;
                continue;
            };
            let fields = patch.keys().cloned().collect::<Vec<_>>().join(" and ");
            let is_exact = self.coverage.exported_pools.contains(&row.name)
                || self.terraform_pools.contains(&row.name);
            if is_exact || !known.is_closed() {
                let reason = if is_exact {
                    "its export or state counts"
                } else {
                    "it is open"
                };
                self.notes.push(format!(
                    "{}: pool {} does not get the row's {fields}: {reason}",
                    row.at(),
                    row.name
                ));
                self.unchanged += 1;
                continue;
            }
            self.edits
                .push((self.lines.len(), known.name.clone(), patch.into()));
            self.lines.push(RecoveryReportRow {
                change: RecoveryChange::Replace,
                block: joined(&known.status.allocated_cidrs),
                pool: shown(known.parent.as_ref()),
                name: row.name,
                owner: None,
                detail: format!("the backup's pool differs in {fields}"),
            });
        }
    }
}

/// Returns a warning if the row of an open pool has another VLAN than the pool, because a recovery does not change an
/// open pool.
pub(super) fn open_pool_warning(
    location: &RowRef,
    known: &Pool,
    row: &PoolCreate,
) -> Option<String> {
    let (id, name) = (requested_id(row), &known.name);
    let is_stated = id.is_some() || location.origin.stamp().is_some();
    (is_stated && id != own_vlan(known)).then(|| {
        let flag = id.map_or_else(|| "none".to_owned(), |it| VlanRequest::Shared(it).to_string());
        format!("warning: {}: pool {name} is open, so it does not get the row's VLAN; 'ipamctl pool edit {name} --vlan {flag}' applies it", location.at())
    })
}

/// Returns a conflict if the row asks for a VLAN without stating its ID, and the backup does not have the pool's ID
/// either.
pub(super) fn unknown_vlan_conflict(known: Option<&Pool>, row: &PoolCreate) -> Option<String> {
    let request = row.vlan.as_ref()?;
    (requested_id(row).is_none() && known.and_then(own_vlan).is_none()).then(|| {
        format!("its VLAN is {request}, but a recovery chooses no ID; state the one in use")
    })
}

/// Corrects the VLAN fields of the patch that gives a closed pool the settings of its row.
pub(super) fn patch_vlan(patch: &mut Document, location: &RowRef, known: &Pool, row: &PoolCreate) {
    let resource = location.origin.terraform.as_ref();
    if location.origin.stamp().is_none() && resource.is_none_or(|it| it.vlan_ranges.is_none()) {
        patch.retain(|field, value| !value.is_null() || !VLAN_FIELDS.contains(&field.as_str()));
    }
    if row.vlan_domain.is_some()
        && row.vlan_domain != known.vlan_domain.as_ref().map(Name::to_string)
    {
        patch.insert("vlanDomain".to_owned(), json!(row.vlan_domain));
    }
    if !row.vlan_ranges.is_empty() && row.vlan_ranges != known.vlan_ranges {
        patch.insert("vlanRanges".to_owned(), json!(row.vlan_ranges));
    }
    if !patch.get(KEY).is_some_and(Value::is_null) {
        patch.remove(KEY);
        if row.vlan.is_some() || known.vlan.is_some() {
            keep_vlan_label(patch);
            let id = requested_id(row)
                .filter(|it| known.vlan != Some(*it) || patch.contains_key("vlanDomain"));
            patch.extend(id.map(|it| (KEY.to_owned(), json!(VlanRequest::Shared(it)))));
        }
    }
    if let (true, Value::Object(wanted)) = (patch.contains_key(KEY), json!(row)) {
        restate_vlan_keys(patch, &wanted);
    }
}
