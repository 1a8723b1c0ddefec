//! The lines of the report of a recovery.

use api::requests::{ClaimCreate, PoolCreate};
use ctl_core::output::{Column, Row, columns, shown};
use serde::Serialize;

use crate::inventory::claims::ClaimSummary;

/// How the files differ from the restored state at one block.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) enum RecoveryChange {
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
    /// The block is in its grace period, which has ended according to an export.
    Reclaim,
    /// The row cannot be applied.
    Conflict,
}

/// A line of the recovery's report.
#[derive(Debug, Clone, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct RecoveryReportRow {
    pub(crate) change: RecoveryChange,
    pub(crate) block: String,
    pub(crate) pool: String,
    pub(crate) name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) owner: Option<String>,
    /// What the cluster had instead, or why the row cannot be applied.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub(crate) detail: String,
}

impl Row for RecoveryReportRow {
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

pub(crate) fn pool_report_row(
    change: RecoveryChange,
    pool: &PoolCreate,
    blocks: &[String],
    detail: String,
) -> RecoveryReportRow {
    RecoveryReportRow {
        change,
        block: blocks.join(","),
        pool: shown(pool.parent.as_ref()),
        name: pool.name.clone(),
        owner: pool.owner.clone(),
        detail,
    }
}

pub(crate) fn claim_report_row(
    change: RecoveryChange,
    claim: &ClaimCreate,
    detail: String,
) -> RecoveryReportRow {
    RecoveryReportRow {
        change,
        block: shown(claim.cidr.as_ref()),
        pool: shown(claim.pool.as_ref()),
        name: shown(claim.name.as_ref()),
        owner: claim.owner.clone(),
        detail,
    }
}

pub(crate) fn describe_replaced_claims(claims: &[&ClaimSummary]) -> String {
    match claims {
        [] => String::new(),
        [one] => format!("was {}", one.short_description()),
        [one, other] => format!(
            "was {}, and {}",
            one.short_description(),
            other.short_description()
        ),
        [one, more @ ..] => format!(
            "was {}, and {} more claims",
            one.short_description(),
            more.len()
        ),
    }
}

pub(crate) fn unlisted_claim_row(change: RecoveryChange, held: &ClaimSummary) -> RecoveryReportRow {
    RecoveryReportRow {
        change,
        block: held.block.to_string(),
        pool: held.pool.clone(),
        name: held.name.clone(),
        owner: held.owner.clone(),
        detail: "in the backup, and in none of the files".to_owned(),
    }
}
