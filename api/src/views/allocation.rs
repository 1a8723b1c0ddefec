//! The response type for an allocation: a block together with its pool, holder and phase.

use ipam_types::name::{Name, Owner};
use ipam_types::prefix::Family;
use ipam_types::view::{AllocationView, Phase, Purpose, ReservedAs};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::fields::PoolRef;
use crate::problem::{Problem, Viewer};
use crate::scalar::{Cidr, Time};

/// An allocated or reserved block, with its holder.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Allocation {
    /// The allocated or reserved block.
    pub cidr: Cidr,
    /// The block's address family.
    #[schema(value_type = crate::inline_schemas::Family)]
    pub family: Family,
    /// The block's address space (routing domain).
    #[schema(value_type = String)]
    pub space: Name,
    /// The pool that the block is from.
    pub pool: PoolRef,
    /// Whether the block is held by a claim or a child pool, or is reserved.
    #[schema(value_type = crate::inline_schemas::Purpose)]
    pub purpose: Purpose,
    /// The name of the claim that holds the block. Absent if no claim holds it, or if the claim belongs to a tenant
    /// that the caller may not see.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub claim: Option<Name>,
    /// The name of the child pool that holds the block. Absent unless `purpose` is `Child` and the caller may see the
    /// child pool's tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub child: Option<Name>,
    /// The holder's tenant or, for a pool's own reservation, the pool's tenant. Present in lists across tenants. Also
    /// present if the holder belongs to another tenant, in which case the holder's name and owner are hidden.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub tenant: Option<Name>,
    /// The reason for a reservation, if one was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Why the pool itself reserves the block: `Gateway`, `FormerGateway`, `NetworkAddress`, `BroadcastAddress`,
    /// `AnycastAddress`, `EndReservation`, `Exclusion`, `DhcpRange` or `FormerDhcpRange`. Later versions may add
    /// values. Absent for other allocations.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserved_as: Option<String>,
    /// The `owner` of the claim or child pool that holds the block. Absent if the holder has none, or belongs to a
    /// tenant that the caller may not see.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub owner: Option<Owner>,
    /// The allocation's lifecycle phase.
    #[schema(value_type = crate::inline_schemas::Phase)]
    pub phase: Phase,
    /// A number that identifies this allocation and is never reused. Send it with a release or reclaim, so that a
    /// delayed request cannot free a newer allocation.
    pub generation: u64,
    /// When the block was allocated.
    pub allocated_at: Time,
    /// When the block was released. Present only while the block is kept for its last holder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_at: Option<Time>,
    /// When the claim's lease expires. The lease may end later than this, but never earlier. Absent if there is no
    /// lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// When the grace period of a released block ends. The block may become free later than this, but never earlier.
    /// Absent if the block is not released, or if an operator must reclaim it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaim_at: Option<Time>,
    /// The revision of the allocation's last change.
    pub revision: u64,
}

impl Problem {
    /// Returns the conflicting allocation that an `address_taken` problem names.
    pub fn held(&self) -> Option<Allocation> {
        Allocation::deserialize(self.facts.get("held")?).ok()
    }
}

impl Allocation {
    /// Builds the response for an allocation. The holder's name and owner are hidden if `viewer` may not see the
    /// holder's tenant.
    pub fn of(view: &AllocationView, viewer: Viewer<'_>) -> Self {
        let hidden = view.holder_tenant().filter(|tenant| !viewer.sees(tenant));
        let whose = view.holder_tenant().unwrap_or(&view.tenant);
        let name_in = |holder: &Option<(Name, Name)>| match hidden {
            None => holder.as_ref().map(|(_, name)| name.clone()),
            Some(_) => None,
        };
        let (own, visible_tenant) = match viewer {
            Viewer::Admin => (whose, Some(whose)),
            Viewer::Tenant(own) => (own, hidden),
        };
        Self {
            cidr: Cidr(view.cidr),
            family: view.cidr.family(),
            space: view.space.clone(),
            pool: PoolRef::relative_to_tenant(own, &view.tenant, &view.pool),
            purpose: view.purpose,
            claim: name_in(&view.claim),
            child: name_in(&view.child),
            tenant: visible_tenant.cloned(),
            reason: view.reason.clone(),
            reserved_as: view.reserved_as.map(reservation_kind_text),
            owner: if hidden.is_none() {
                view.owner.clone()
            } else {
                None
            },
            phase: view.phase,
            generation: view.generation,
            allocated_at: Time(view.allocated_at_ms),
            released_at: view.released_at_ms.map(Time),
            expires_at: view.expires_at_ms.map(Time),
            reclaim_at: view.reclaim_at_ms.map(Time),
            revision: view.revision,
        }
    }

    /// Whether the block is reserved as part of a DHCP range.
    pub fn is_dhcp_range(&self) -> bool {
        self.reserved_as.as_deref() == Some("DhcpRange")
    }

    /// Whether the block is reserved because it was part of a DHCP range.
    pub fn is_former_dhcp_range(&self) -> bool {
        self.reserved_as.as_deref() == Some("FormerDhcpRange")
    }

    /// Whether the block is only kept until it is reclaimed: it was released, or it was part of a DHCP range.
    pub fn awaits_reclaim(&self) -> bool {
        self.phase == Phase::Released || self.is_former_dhcp_range()
    }

    /// Returns the allocation's holder as `claim NAME` or `pool NAME`. Returns `None` for a pool's own reservation, and
    /// for another tenant's holder.
    pub fn holder_name(&self) -> Option<String> {
        match (&self.claim, &self.child) {
            (Some(claim), _) => Some(format!("claim {claim}")),
            (None, Some(child)) => Some(format!("pool {child}")),
            (None, None) => None,
        }
    }
}

pub(super) fn reservation_kind_text(kind: ReservedAs) -> String {
    format!("{kind:?}")
}
