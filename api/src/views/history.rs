//! Response types for the allocation history: who held which block, and when.

use ipam_types::history::{self, EndReason, FreedBy, HoldingView};
use ipam_types::name::{Name, Owner};
use ipam_types::prefix::Family;
use ipam_types::view::{Phase, Purpose};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::HoldingChange;
use super::change::{actor_name, non_empty_string};
use crate::fields::{Labels, PoolRef};
use crate::problem::Viewer;
use crate::scalar::{Cidr, Time};

/// One page of a history list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HistoryPage<L> {
    /// The page.
    #[serde(flatten)]
    pub list: L,
    /// The start of the retained history. Nodes of version 0.2.0 omit it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_since: Option<Time>,
    /// The periods in it that a restore from a backup has lost, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history_gaps: Vec<HistoryGap>,
}

/// A period whose changes are unknown, because the cluster was restored from a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HistoryGap {
    /// The time of the backup.
    pub from: Time,
    /// The time of the restore.
    pub to: Time,
}

/// One allocation of a block to a claim or child pool: when it began, when it ended, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Holding {
    /// The block.
    pub cidr: Cidr,
    /// The address family.
    #[schema(value_type = crate::inline_schemas::Family)]
    pub family: Family,
    /// The address space (routing domain).
    #[schema(value_type = String)]
    pub space: Name,
    /// The pool that the block is from.
    pub pool: PoolRef,
    /// Whether the holder is a claim or a child pool.
    #[schema(value_type = crate::inline_schemas::Purpose)]
    pub purpose: Purpose,
    /// The claim, for purposes `Claim` and `Reservation`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub claim: Option<Name>,
    /// The child pool, for purpose `Child`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub child: Option<Name>,
    /// The holder's tenant. Present in lists across tenants, and if the holder belongs to another tenant, in which case its name,
    /// owner and labels are hidden.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub tenant: Option<Name>,
    /// The holder's owner key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub owner: Option<Owner>,
    /// Its labels, as last edited.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// Its description, as last edited.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// Identifies this allocation. Use it as a fencing token.
    pub generation: u64,
    /// The lifecycle phase; `Released` once the allocation has ended.
    #[schema(value_type = crate::inline_schemas::Phase)]
    pub phase: Phase,
    /// When it began.
    pub from: Time,
    /// The revision at which it began. Absent if that is before the retained history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_revision: Option<u64>,
    /// Who requested it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_by: Option<String>,
    /// When it ended. Absent while it is active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Time>,
    /// The revision at which it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_revision: Option<u64>,
    /// Who ended it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_by: Option<String>,
    /// Why it ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = crate::inline_schemas::EndReason)]
    pub reason: Option<HoldingReason>,
    /// The change that replaced it, if it ended without a release. `reason` is then absent, except after a move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<HoldingChange>,
    /// The revision at which the block stopped being kept for its holder. Absent until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gone_revision: Option<u64>,
    /// The labels and descriptions that edits have replaced, oldest first, from `since` on; at most 16.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<EarlierValues>,
    /// More edits may follow those in `earlier`. Repeat the request with a later `since`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub earlier_omitted: bool,
    /// Its values before this time are unknown, because it was edited before state version 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub values_unknown_before: Option<Time>,
}

/// The labels and the description that a holder had until an edit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct EarlierValues {
    /// The time of the edit.
    pub to: Time,
    /// The revision of the edit.
    pub to_revision: u64,
    /// The labels.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The description.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

impl From<&history::EarlierValues> for EarlierValues {
    fn from(view: &history::EarlierValues) -> Self {
        Self {
            to: Time(view.to_ms),
            to_revision: view.to_revision,
            labels: Labels::from(&view.labels),
            description: non_empty_string(&view.description),
        }
    }
}

/// Why an allocation ended or, if its block was kept for a grace period, how that period ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum HoldingReason {
    /// The claim was released.
    Released,
    /// The lease expired.
    Expired,
    /// After a release or expiry, the block was freed by the end of its grace period or by an operator.
    Reclaimed,
    /// After a release or expiry, the same holder got the block back as a new allocation.
    Returned,
    /// The child pool was deleted.
    PoolDeleted,
}

impl Holding {
    /// As `viewer` may see it.
    pub fn of(view: &HoldingView, viewer: Viewer<'_>) -> Self {
        let (tenant, name) = &view.holder;
        let seen = viewer.sees(tenant);
        let is_child = view.purpose == Purpose::Child;
        let name_if = |wanted: bool| (seen && wanted).then(|| name.clone());
        let (own, shows_tenant) = match viewer {
            Viewer::Admin => (tenant, true),
            Viewer::Tenant(own) => (own, !seen),
        };
        let end = view.end.as_ref();
        Self {
            cidr: Cidr(view.cidr),
            family: view.cidr.family(),
            space: view.space.clone(),
            pool: PoolRef::relative_to_tenant(own, &view.tenant, &view.pool),
            purpose: view.purpose,
            claim: name_if(!is_child),
            child: name_if(is_child),
            tenant: shows_tenant.then(|| tenant.clone()),
            owner: view.owner.clone().filter(|_| seen),
            labels: if seen {
                Labels::from(&view.labels)
            } else {
                Labels::default()
            },
            description: non_empty_string(&view.description).filter(|_| seen),
            generation: view.generation,
            phase: view.phase,
            from: Time(view.from_ms),
            from_revision: view.from_revision,
            from_by: actor_name(view.from_by.as_ref()).filter(|_| seen),
            to: end.map(|end| Time(end.at_ms)),
            to_revision: end.map(|end| end.revision),
            to_by: end
                .and_then(|end| actor_name(end.by.as_ref()))
                .filter(|_| seen),
            reason: end.and_then(|end| match (end.freed, end.reason) {
                (Some(FreedBy::Reclaim), _) => Some(HoldingReason::Reclaimed),
                (Some(FreedBy::Return), _) => Some(HoldingReason::Returned),
                (
                    Some(
                        FreedBy::Growth | FreedBy::Handover | FreedBy::PlanChange | FreedBy::Rename,
                    ),
                    _,
                ) => None,
                (None, EndReason::Released) => Some(HoldingReason::Released),
                (None, EndReason::Expired) => Some(HoldingReason::Expired),
                (None, EndReason::PoolDeleted) => Some(HoldingReason::PoolDeleted),
            }),
            replaced_by: end.and_then(|end| match end.freed {
                Some(FreedBy::Growth) => Some(HoldingChange::Growth),
                Some(FreedBy::Handover) => Some(HoldingChange::Handover),
                Some(FreedBy::PlanChange) => Some(HoldingChange::PlanChange),
                Some(FreedBy::Rename) => Some(HoldingChange::Rename),
                Some(FreedBy::Reclaim | FreedBy::Return) | None => {
                    end.moved.then_some(HoldingChange::Move)
                }
            }),
            earlier: view
                .earlier
                .iter()
                .filter(|_| seen)
                .map(Into::into)
                .collect(),
            earlier_omitted: seen && view.earlier_omitted,
            values_unknown_before: view.values_unknown_before_ms.filter(|_| seen).map(Time),
            gone_revision: end.and_then(|end| end.gone_revision),
        }
    }

    /// Its holder, `claim c` or `pool p`; `None` for another tenant's.
    pub fn holder_name(&self) -> Option<String> {
        match (&self.claim, &self.child) {
            (Some(claim), _) => Some(format!("claim {claim}")),
            (None, Some(child)) => Some(format!("pool {child}")),
            (None, None) => None,
        }
    }
}

impl std::fmt::Display for HoldingReason {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Released => "released",
            Self::Expired => "expired",
            Self::Reclaimed => "reclaimed",
            Self::Returned => "returned",
            Self::PoolDeleted => "poolDeleted",
        })
    }
}
