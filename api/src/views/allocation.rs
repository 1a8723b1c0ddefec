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
    /// Whether the block is held by a claim or a child pool, or is reserved.
    #[schema(value_type = crate::inline_schemas::Purpose)]
    pub purpose: Purpose,
    /// The claim, for purpose `Claim`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub claim: Option<Name>,
    /// The child pool, for purpose `Child`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub child: Option<Name>,
    /// The holder's tenant; for a reservation, the pool's. Present in lists across tenants, and if the holder belongs to another
    /// tenant, in which case its name and owner are hidden.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub tenant: Option<Name>,
    /// The reason for a reservation, if one was given.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// For a pool's own reservation: `Gateway`, `FormerGateway`, `NetworkAddress`, `BroadcastAddress`, `AnycastAddress`,
    /// `EndReservation`, `Exclusion`, `DhcpRange` or `FormerDhcpRange`. Later versions may add values.
    /// Absent before state version 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserved_as: Option<String>,
    /// The holder's owner key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub owner: Option<Owner>,
    /// The allocation's lifecycle phase.
    #[schema(value_type = crate::inline_schemas::Phase)]
    pub phase: Phase,
    /// Identifies this allocation. Use it as a fencing token.
    pub generation: u64,
    /// When the block was allocated.
    pub allocated_at: Time,
    /// When the block was released, if it is still kept for its previous holder.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_at: Option<Time>,
    /// When the lease expires. It may end later than this, but never earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// When the grace period ends. The block may be freed later than this, but never earlier. Absent if an operator must reclaim
    /// it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaim_at: Option<Time>,
    /// The revision of its last change.
    pub revision: u64,
}

impl Problem {
    /// The allocation that is in the way, for `address_taken`.
    pub fn held(&self) -> Option<Allocation> {
        Allocation::deserialize(self.facts.get("held")?).ok()
    }
}

impl Allocation {
    /// As `viewer` may see it.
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

    /// Whether a DHCP server may lease the block.
    pub fn is_dhcp_range(&self) -> bool {
        self.reserved_as.as_deref() == Some("DhcpRange")
    }

    /// Whether the block has left a DHCP range.
    pub fn is_former_dhcp_range(&self) -> bool {
        self.reserved_as.as_deref() == Some("FormerDhcpRange")
    }

    /// Whether the block is only kept for its last users: it was released, or has left a DHCP range.
    pub fn awaits_reclaim(&self) -> bool {
        self.phase == Phase::Released || self.is_former_dhcp_range()
    }

    /// Its holder, `claim c` or `pool p`; `None` for a reservation and for another tenant's.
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
