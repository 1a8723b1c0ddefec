//! The claim resource: the fields shared by requests and responses, and the claim's status.

use std::fmt::Write;

use ipam_types::command::{ClaimFrom, Manager, Placement};
use ipam_types::legacy;
use ipam_types::lifecycle::ReclaimPolicy;
use ipam_types::name::{Name, Owner};
use ipam_types::prefix::{Address, Family};
use ipam_types::view::{ClaimView, Phase};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Condition;
use crate::fields::{ClaimPurpose, ClaimTarget, Labels, NodeBlock, PoolRef};
use crate::network_config::{Dns, Route, routes_for_response};
use crate::pool_selector::PoolSelector;
use crate::resource::resource;
use crate::scalar::{Cidr, ScalarText, Time};

/// An initial capacity that fits most messages.
const CONDITION_MESSAGE_CAPACITY: usize = 64;

resource! {
    /// A request for a block. The name is the idempotency key: repeating the request returns 200 with the same block, unless a
    /// field differs from the existing claim. Omitted fields are not compared, except `owner`.
    request ClaimCreate {
        /// The claim's name, unique in its tenant. If omitted, it is derived from the `Idempotency-Key` header, or else generated
        /// by the server.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: Option<String>,
        /// Allocate from a host's own child pools (node blocks) of a pool, instead of from `pool` or `poolSelector`. The response
        /// shows the child pool that was used.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub node_block: Option<NodeBlock>,
        /// The holder is using `cidr` now. A pool that is closed after a restore accepts only such claims; they replace what the
        /// backup has at that block or under that name. In an open pool this is an ordinary claim for `cidr`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub recovery: bool,
        /// An address or block to allocate if it is free. Otherwise the claim gets the next free one after it. It has no effect on
        /// an existing claim.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub preferred: Option<String>,
        /// With `cidr`: `status.grownFrom` of an exported claim. It has no effect on an existing claim.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub grown_from: Option<u8>,
        /// With `pool` and `cidr`: the status of an exported claim. The pool records the holder even against its policy, such as on
        /// an excluded address, but never in the place of another holder. It needs the role `operator` in the pool's tenant.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub exported: Option<ExportedStatus>,
        /// With `exported`: `status.moved` of the exported claim.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub moved: Option<bool>,
        /// With `exported`: `status.takenIn` of the exported claim.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub taken_in: Option<bool>,
        /// The program that manages it: `CNI`, `Kubernetes`, `LoadBalancers`, `NodeCIDRs` or `Terraform`. In an edit, `null` removes the manager.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub manager: Option<String>,
    }
    /// A claim, or one of its ended allocations. The top-level fields are the request; `status` is the result.
    view Claim {
        /// Its name, unique in its tenant.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: Name,
        /// Its tenant. Present in lists across tenants.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(value_type = Option<String>)]
        pub tenant: Option<Name>,
    } status ClaimStatus;

    /// The pool to allocate from. Set one of this, `poolSelector` and `class`. Immutable.
    pool: Option<PoolRef>,
    /// Selects the pool by labels: the first matching pool, by `priority` and name, that can serve the claim. Together with
    /// `pool` and `exported`, it is only recorded. Immutable.
    pool_selector: Option<PoolSelector>,
    /// The class that chooses the pool. A claim with only a `family` gets the default class of that family. Together with `pool`
    /// and `cidr`, it restores an exported claim. Immutable.
    #[schema(value_type = Option<String>)]
    class: Option<String> as Option<Name>,
    /// For a claim of a class: a value for each role, such as `{"location": "fra"}`; at most 16. Immutable.
    scope: Labels,
    /// For a claim of a class: what it holds. Defaults to `Block`. Immutable.
    target: Option<ClaimTarget>,
    /// `Reservation` reserves the block: the pool's length bounds do not apply, the block counts as reserved, and it is free as
    /// soon as the claim is released. Immutable.
    purpose: Option<ClaimPurpose>,
    /// The prefix length of the block. Defaults to the pool's default length, unless `cidr` is set. Immutable.
    prefix_length: Option<u8>,
    /// The exact block to allocate. Immutable.
    cidr: Option<String> as Option<Cidr>,
    /// Restricts the block to these CIDRs, addresses or `first-last` ranges; at most 16. Immutable.
    within: Vec<String>,
    /// The expected address family; the claim is refused if the pool's differs. Immutable.
    #[schema(value_type = crate::inline_schemas::Family)]
    family: Option<Family>,
    /// The owner: a `/`-separated key with the broadest part first, such as `node-1/pod-1`. Immutable.
    #[schema(value_type = Option<String>)]
    owner: Option<String> as Option<Owner>,
    /// The lease duration in seconds. The claim ends unless it is renewed in time. Defaults to the pool's maximum. Changing it
    /// starts a new lease.
    ttl_seconds: Option<u32>,
    /// The grace period in seconds: how long a released block is kept for its previous holder. Defaults to the pool's.
    grace_seconds: Option<u32>,
    /// What happens to the block after the grace period: `Delete` frees it, and `Retain` keeps it for its holder until it is
    /// reclaimed. Defaults to the pool's policy.
    #[schema(value_type = crate::inline_schemas::ReclaimPolicy)]
    reclaim_policy: Option<ReclaimPolicy>,
    /// Its labels.
    labels: Labels as always Labels,
    /// Its annotations.
    annotations: Labels,
    /// A description of at most 1,024 bytes.
    description: String,
    /// Its holder is the router at `cidr`, which is a gateway or next hop. It needs the role `operator` in the pool's tenant.
    router: bool,
    /// Its holder is a fixed host at `cidr`, which lies in a current or former DHCP range. This confirms that no other client leases
    /// the address. It needs the role `operator` in the pool's tenant.
    in_dhcp_range: bool,
}

/// The lifecycle of an exported claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExportedStatus {
    /// Its phase.
    #[schema(value_type = crate::inline_schemas::Phase)]
    pub phase: Phase,
    /// Its `expiresAt` or, if it is released, its `reclaimAt`. An imported lease also lasts its full `ttlSeconds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ends_at: Option<Time>,
}

/// The status of a claim: its block, network configuration and lifecycle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClaimStatus {
    /// `Allocated` at first, `InUse` once the holder has confirmed the claim, and `Released` after a release or the end of the lease.
    #[schema(value_type = crate::inline_schemas::Phase)]
    pub phase: Phase,
    /// The block.
    #[serde(rename = "allocatedCIDR")]
    pub allocated_cidr: Cidr,
    /// For a single address: the address with the subnet's prefix length, as configured on an interface.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "10.244.0.5/24")]
    pub address: Option<String>,
    /// The on-link prefix that the holder configures.
    pub subnet: Cidr,
    /// The gateway that the holder configures. If the block is its own `subnet`, the pool's `first` or `last` applies to the block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub gateway: Option<Address>,
    /// The routes that the holder adds, in order. Like `dns`, `mtu` and `parameters`, this is the current value of the pool or its
    /// nearest ancestor, and is absent once the allocation has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routes: Option<Vec<Route>>,
    /// The DNS resolver configuration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dns: Option<Dns>,
    /// The MTU of the holder's interface, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u32>,
    /// Key-value pairs for the holder. The server does not interpret them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parameters: Option<Labels>,
    /// The VLAN ID of its pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vlan: Option<u16>,
    /// The pool that the block is from.
    pub pool: PoolRef,
    /// Identifies this allocation. Send it with the release as a fencing token.
    pub generation: u64,
    /// For a claim that has grown: its first prefix length. Requests for that length still match the claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grown_from: Option<u8>,
    /// The program that manages it: `CNI`, `Kubernetes`, `LoadBalancers`, `NodeCIDRs` or `Terraform`. Later versions may add values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manager: Option<String>,
    /// For a block in its grace period: whether its claim has moved from it, so that it returns to nobody. Absent before state
    /// version 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved: Option<bool>,
    /// In a pool that has `takenFrom`: whether that pool has taken this claim in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_in: Option<bool>,
    /// Whether the holder got back a block that it had released.
    pub returned: bool,
    /// When this generation was allocated.
    pub allocated_at: Time,
    /// When the block was first allocated to this holder, before any rename, move, release and return.
    pub first_allocated_at: Time,
    /// For a returned block: when it was last released.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previously_released_at: Option<Time>,
    /// When its use was confirmed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_use_at: Option<Time>,
    /// When the lease expires. It may end later than this, but never earlier.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// When the block was released.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_at: Option<Time>,
    /// When the grace period ends. The block may be freed later than this, but never earlier. Absent if an operator must reclaim
    /// it, or if it is already free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaim_at: Option<Time>,
    /// The revision of its last change.
    pub revision: u64,
    /// Kubernetes-style conditions.
    pub conditions: Vec<Condition>,
}

impl Claim {
    /// The program that manages it. A server of 0.4.0 or earlier shows only the legacy keys.
    pub fn manager(&self) -> Option<Manager> {
        match &self.status.manager {
            Some(shown) => Manager::ALL.into_iter().find(|it| it.as_str() == shown),
            None => legacy::declared_claim_manager(
                self.name.as_str(),
                |key| self.labels.0.contains_key(key),
                |key| self.annotations.0.contains_key(key),
            ),
        }
    }

    /// Adds the tenant, for a list across tenants.
    pub fn with_tenant(view: &ClaimView) -> Self {
        Self {
            tenant: Some(view.spec.tenant.clone()),
            ..Self::from(view)
        }
    }
}

impl From<&ClaimView> for Claim {
    fn from(view: &ClaimView) -> Self {
        let (spec, class) = (&view.spec, view.spec.class());
        Self {
            name: spec.name.clone(),
            tenant: None,
            pool: spec.pool().map(PoolRef::from),
            pool_selector: match &spec.from {
                ClaimFrom::Pool(_) | ClaimFrom::Class(_) => None,
                ClaimFrom::Selector(selector) => Some(PoolSelector::from(&**selector)),
            },
            class: class.and_then(|class| class.name.clone()),
            scope: class.map_or_else(Labels::default, |class| Labels::from(&class.scope)),
            target: class.and_then(|class| class.range.then_some(ClaimTarget::ScopeRange)),
            purpose: ClaimPurpose::from_reservation_flag(spec.reservation),
            prefix_length: spec.prefix_length,
            cidr: spec.cidr.map(Cidr),
            within: spec.within.iter().map(ToString::to_string).collect(),
            family: spec.family,
            owner: spec.owner.clone(),
            ttl_seconds: spec.lifecycle.ttl_seconds,
            grace_seconds: spec.lifecycle.grace_seconds,
            reclaim_policy: spec.lifecycle.reclaim_policy,
            labels: Labels::from(&spec.labels),
            annotations: Labels::from(&spec.annotations),
            description: spec.description.to_string(),
            router: spec.placement == Placement::Router,
            in_dhcp_range: spec.placement == Placement::InDhcpRange,
            status: ClaimStatus::from(view),
        }
    }
}

impl From<&ClaimView> for ClaimStatus {
    fn from(view: &ClaimView) -> Self {
        let pool = PoolRef::relative_to_tenant(&view.spec.tenant, &view.pool_tenant, &view.pool);
        let address = view.block.is_single().then(|| {
            let text =
                ScalarText::from_address_and_length(view.block.first(), view.subnet.length());
            text.as_str().to_owned()
        });
        let what = match view.released_at_ms {
            None => " from pool ",
            Some(_) => " went back to pool ",
        };
        let block = Cidr(view.block).text();
        let mut message = String::with_capacity(CONDITION_MESSAGE_CAPACITY);
        write!(message, "{}{what}{pool}", block.as_str()).expect("writing to memory");
        Self {
            phase: view.phase,
            allocated_cidr: Cidr(view.block),
            address,
            subnet: Cidr(view.subnet),
            gateway: view.gateway,
            routes: routes_for_response(&view.network_config),
            dns: view.network_config.dns.as_deref().map(Dns::from),
            mtu: view.network_config.mtu,
            parameters: view.network_config.parameters.as_deref().map(Labels::from),
            vlan: view
                .vlan
                .or_else(|| crate::vlan::id_in_parameters(&view.network_config)),
            pool,
            generation: view.generation,
            grown_from: view.grown_from,
            manager: legacy::claim_manager(&view.spec).map(|it| it.as_str().to_owned()),
            moved: view.moved,
            taken_in: view.taken_in,
            returned: view.returned,
            allocated_at: Time(view.allocated_at_ms),
            first_allocated_at: Time(view.first_allocated_at_ms),
            previously_released_at: view.previously_released_at_ms.map(Time),
            in_use_at: view.in_use_at_ms.map(Time),
            expires_at: view.expires_at_ms.map(Time),
            released_at: view.released_at_ms.map(Time),
            reclaim_at: view.reclaim_at_ms.map(Time),
            revision: view.revision,
            conditions: claim_conditions(view, message),
        }
    }
}

fn claim_conditions(view: &ClaimView, message: String) -> Vec<Condition> {
    let allocated = match view.released_at_ms {
        None => Condition::new_true(
            "Allocated",
            "AllocationSucceeded",
            message,
            view.allocated_at_ms,
        ),
        Some(since) => Condition::new_false("Allocated", "Released", message, since),
    };
    let expiring = view.expiring_since_ms.zip(view.expires_at_ms);
    let expiring = expiring.map(|(since, end)| {
        let message = format!("the lease ends at {}, unless it is renewed", Time(end));
        Condition::new_true("Expiring", "LeaseEnds", message, since)
    });
    [Some(allocated), expiring].into_iter().flatten().collect()
}
