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
    /// The page's items, next page token and revision.
    #[serde(flatten)]
    pub list: L,
    /// The start of the retained history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_since: Option<Time>,
    /// The periods of the history that were lost in a restore from a backup, oldest first. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history_gaps: Vec<HistoryGap>,
}

/// A period whose changes are unknown, because the cluster was restored from a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HistoryGap {
    /// The start of the gap, which is the time of the backup.
    pub from: Time,
    /// The end of the gap, which is the time of the restore.
    pub to: Time,
}

/// One allocation of a block to a claim or child pool: when it began, when it ended, and why.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Holding {
    /// The allocated block.
    pub cidr: Cidr,
    /// The block's address family.
    #[schema(value_type = crate::inline_schemas::Family)]
    pub family: Family,
    /// The block's address space (routing domain).
    #[schema(value_type = String)]
    pub space: Name,
    /// The pool that the block is from.
    pub pool: PoolRef,
    /// Whether the holder is a claim or a child pool.
    #[schema(value_type = crate::inline_schemas::Purpose)]
    pub purpose: Purpose,
    /// The name of the claim that held the block. Present only for the purposes `Claim` and `Reservation`, if the
    /// caller may see the claim's tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub claim: Option<Name>,
    /// The name of the child pool that held the block. Present only for the purpose `Child`, if the caller may see the
    /// child pool's tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub child: Option<Name>,
    /// The holder's tenant. Present in lists across tenants. Also present if the holder belongs to another tenant, in
    /// which case the holder's name, owner and labels are hidden.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub tenant: Option<Name>,
    /// The holder's `owner`. Absent if the holder has none, or belongs to a tenant that the caller may not see.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub owner: Option<Owner>,
    /// The holder's labels, as of its last edit. Absent if it has none, or belongs to a tenant that the caller may not
    /// see.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The holder's description, as of its last edit. Absent if it has none, or belongs to a tenant that the caller may
    /// not see.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// A number that identifies this allocation and is never reused. Send it with a release, so that a delayed release
    /// cannot free a newer allocation.
    pub generation: u64,
    /// The lifecycle phase; `Released` once the allocation has ended.
    #[schema(value_type = crate::inline_schemas::Phase)]
    pub phase: Phase,
    /// When the allocation began.
    pub from: Time,
    /// The revision at which the allocation began. Absent if that revision is older than the retained history.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_revision: Option<u64>,
    /// Who requested the allocation, such as `token:ci`. Absent if that is unknown or hidden from the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from_by: Option<String>,
    /// When the allocation ended. Absent while it is active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to: Option<Time>,
    /// The revision at which the allocation ended. Absent while it is active.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_revision: Option<u64>,
    /// Who ended the allocation, such as `token:ci`. Absent while it is active, and if the actor is unknown or hidden
    /// from the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub to_by: Option<String>,
    /// Why the allocation ended: `released`, `expired` or `poolDeleted`. Once a grace period has ended, the value is
    /// `reclaimed` if the block became free, or `returned` if its holder got it back. Absent while the allocation is
    /// active, and if a change other than a move has replaced it (see `replacedBy`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = crate::inline_schemas::EndReason)]
    pub reason: Option<HoldingReason>,
    /// The change that replaced this allocation with another, such as a rename. If it is present, `reason` is absent,
    /// except after a move.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub replaced_by: Option<HoldingChange>,
    /// The revision at which the block became free or was allocated again. Absent while the allocation is active or its
    /// block is kept for the holder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gone_revision: Option<u64>,
    /// The holder's earlier labels and descriptions, which edits have replaced, oldest first. The list starts at the
    /// parameter `since`, and has at most 16 entries.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub earlier: Vec<EarlierValues>,
    /// Whether the holder may have more edits than `earlier` lists. To get them, repeat the request with a later
    /// `since`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub earlier_omitted: bool,
    /// The time before which the holder's labels and description are unknown, because an edit before state version 6
    /// did not record them. Absent if there was no such edit.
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
    /// The labels before the edit. Absent if there were none.
    #[serde(default, skip_serializing_if = "Labels::is_empty")]
    pub labels: Labels,
    /// The description before the edit. Absent if there was none.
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
    /// Builds a history item. The holder's name and metadata are hidden if `viewer` may not see the holder's tenant.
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

    /// Returns the allocation's holder as `claim NAME` or `pool NAME`, or `None` if the holder belongs to another
    /// tenant and is hidden.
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
