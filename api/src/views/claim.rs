//! The claim resource: the fields shared by requests and responses, and the claim's status.

use std::fmt::Write;

use ipam_types::command::{ClaimFrom, Manager, Placement};
use ipam_types::lifecycle::ReclaimPolicy;
use ipam_types::manager_keys;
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

/// The initial capacity of the string for a claim's condition message, in bytes. Most messages fit into it.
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
        /// Allocates from a host's own child pools (per-host blocks) in a pool. Use it instead of `pool` or
        /// `poolSelector`. The response shows the child pool that was used.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub node_block: Option<NodeBlock>,
        /// Whether the claim records an address that its holder is already using, given in `cidr`. A pool that is
        /// closed after a restore accepts only such claims. They replace any claim from the backup that has the same
        /// block or name. In an open pool, the request is an ordinary claim for `cidr`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub recovery: bool,
        /// An address or block to allocate if it is free. Otherwise the claim gets the next free block after it. The
        /// field has no effect on an existing claim.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub preferred: Option<String>,
        /// The prefix length that an exported claim had before it grew, copied from its `status.grownFrom`. Use it
        /// together with `cidr`. The field has no effect on an existing claim.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub grown_from: Option<u8>,
        /// The status of an exported claim, for recreating that claim together with `pool` and `cidr`. The pool accepts
        /// the claim even if its policy would refuse it, such as on an excluded address, but never displaces another
        /// holder. Needs the role `operator` in the pool's tenant.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub exported: Option<ExportedStatus>,
        /// The `status.moved` of an exported claim: whether the claim has moved away from this released block. Use it
        /// together with `exported`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub moved: Option<bool>,
        /// The `status.takenIn` of an exported claim: whether an inserted pool took the claim over. Use it together
        /// with `exported`.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub taken_in: Option<bool>,
        /// The program that manages the claim: `CNI`, `Kubernetes`, `LoadBalancers`, `NodeCIDRs` or `Terraform`. In an
        /// edit, `null` removes the manager.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub manager: Option<String>,
    }
    /// A claim, or one of its ended allocations. The top-level fields are the request; `status` is the result.
    view Claim {
        /// The claim's name, unique in its tenant.
        #[schema(value_type = crate::inline_schemas::Name)]
        pub name: Name,
        /// The tenant that owns the claim. Present only in lists across tenants.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(value_type = Option<String>)]
        pub tenant: Option<Name>,
    } status ClaimStatus;

    /// The pool to allocate from. Set one of `pool`, `poolSelector` and `class`. Immutable.
    pool: Option<PoolRef>,
    /// Selects the pool by its labels. The claim uses the first matching pool that can serve it, in order of `priority`
    /// and name. If the request also has `pool` and `exported`, the selector is only recorded. Immutable.
    pool_selector: Option<PoolSelector>,
    /// The class that chooses the pool. A claim with only a `family` gets the default class of that family. To recreate
    /// an exported claim of a class, also set `pool` and `cidr`. Immutable.
    #[schema(value_type = Option<String>)]
    class: Option<String> as Option<Name>,
    /// The scope of a claim of a class, which says where the block is used: a value for each scope role, such as
    /// `{"location": "fra"}`; at most 16 roles. Immutable.
    scope: Labels,
    /// What a claim of a class holds: a single block (`Block`), or the class's whole pool for the claim's scope
    /// (`ScopeRange`). Defaults to `Block`. Immutable.
    target: Option<ClaimTarget>,
    /// What the claim is for. Defaults to `Claim`. With `Reservation`, the block counts as reserved, the pool's limits
    /// on prefix lengths do not apply, and the block is free as soon as the claim is released. Immutable.
    purpose: Option<ClaimPurpose>,
    /// The prefix length of the block. Defaults to the pool's default length, unless `cidr` is set. Immutable.
    prefix_length: Option<u8>,
    /// The exact block or address to allocate. If absent, the pool chooses the block. Immutable.
    cidr: Option<String> as Option<Cidr>,
    /// Restricts the block to these CIDRs, addresses or `first-last` ranges; at most 16. Immutable.
    within: Vec<String>,
    /// The expected address family. If set, the claim is refused if the pool is of the other family. Immutable.
    #[schema(value_type = crate::inline_schemas::Family)]
    family: Option<Family>,
    /// The claim's optional owner, which groups claims: a `/`-separated key with the broadest part first, such as
    /// `node-1/pod-1`. Immutable.
    #[schema(value_type = Option<String>)]
    owner: Option<String> as Option<Owner>,
    /// The length of the claim's lease, in seconds. The claim ends unless the lease is renewed in time. Defaults to the
    /// pool's `maxTtlSeconds`; if the pool has none, the claim has no lease. Changing the value starts a new lease.
    ttl_seconds: Option<u32>,
    /// The grace period in seconds: how long a released block is kept for its last holder. Defaults to the pool's
    /// `graceSeconds`.
    grace_seconds: Option<u32>,
    /// What happens to the block when the claim is released. `Delete` frees the block after the grace period. `Retain`
    /// ignores `graceSeconds`, and keeps the block for its last holder until an operator reclaims it or the retention
    /// limit of the pool or class has passed. Defaults to the policy of the claim's class, or else of its pool.
    #[schema(value_type = crate::inline_schemas::ReclaimPolicy)]
    reclaim_policy: Option<ReclaimPolicy>,
    /// The claim's labels, by which list filters and watches can select it.
    labels: Labels as always Labels,
    /// The claim's annotations: key-value pairs that selectors do not test.
    annotations: Labels,
    /// A description of at most 1,024 bytes.
    description: String,
    /// Whether the claim records the router at `cidr`, which must be a gateway or a route's next hop. Needs the role
    /// `operator` in the pool's tenant.
    router: bool,
    /// Whether the claim records a fixed host at `cidr`, which must lie in a current or former DHCP range. By setting
    /// it, you confirm that the DHCP server has not leased the address to another client. Needs the role `operator` in
    /// the pool's tenant.
    in_dhcp_range: bool,
}

/// The phase and deadline of an exported claim.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ExportedStatus {
    /// The exported claim's `status.phase`.
    #[schema(value_type = crate::inline_schemas::Phase)]
    pub phase: Phase,
    /// The exported claim's `status.expiresAt` or, if the claim is released, its `status.reclaimAt`. The lease of an
    /// imported claim also lasts at least its full `ttlSeconds`.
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
    /// The block that was allocated to the claim.
    #[serde(rename = "allocatedCIDR")]
    pub allocated_cidr: Cidr,
    /// The claim's address with the subnet's prefix length, as it is configured on an interface. Absent unless the
    /// block is a single address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "10.244.0.5/24")]
    pub address: Option<String>,
    /// The subnet (on-link prefix) that the holder configures.
    pub subnet: Cidr,
    /// The gateway that the holder configures. If the block is its own `subnet`, the pool's rule `first` or `last`
    /// selects an address in the block. Absent if there is no gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub gateway: Option<Address>,
    /// The routes that the holder configures, in order. They are the current routes of the claim's pool, which may
    /// inherit them. Absent if the pool has none, and once the allocation has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routes: Option<Vec<Route>>,
    /// The DNS resolver configuration for the holder. It is the current value of the claim's pool, which may inherit
    /// it. Absent if the pool has none, and once the allocation has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dns: Option<Dns>,
    /// The MTU of the holder's interface, in bytes. It is the current value of the claim's pool, which may inherit it.
    /// Absent if the pool has none, and once the allocation has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u32>,
    /// Key-value pairs for the holder. They are the current `parameters` of the claim's pool, which may inherit them.
    /// The server interprets only the key `vlan`. Absent if the pool has none, and once the allocation has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parameters: Option<Labels>,
    /// The effective VLAN ID of the claim's pool. Absent if the pool has none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vlan: Option<u16>,
    /// The pool that the block is from.
    pub pool: PoolRef,
    /// A number that identifies this allocation and is never reused. Send it with the release, so that a delayed or
    /// repeated release cannot free a newer allocation.
    pub generation: u64,
    /// The prefix length that the claim had before it first grew. A repeated request with that length still matches the
    /// claim. Absent if the claim has not grown.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub grown_from: Option<u8>,
    /// The program that manages the claim: `CNI`, `Kubernetes`, `LoadBalancers`, `NodeCIDRs` or `Terraform`. Later
    /// versions may add values. Absent if no program manages the claim.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manager: Option<String>,
    /// Whether the claim has moved from this block to another, so that no claim gets this block back during its grace
    /// period. Present only for a block in its grace period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moved: Option<bool>,
    /// Whether the claim's pool took the claim over from another pool when it was inserted. Present only if the pool
    /// has `status.takenFrom`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub taken_in: Option<bool>,
    /// Whether the holder got back a block that it had released.
    pub returned: bool,
    /// When the allocation with this `generation` was made.
    pub allocated_at: Time,
    /// When the block was first allocated to this holder, before any rename, move, release and return.
    pub first_allocated_at: Time,
    /// When the holder last released the block before getting it back. Present only for a returned block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previously_released_at: Option<Time>,
    /// When the holder confirmed that it uses the block. Absent if it has not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_use_at: Option<Time>,
    /// When the claim's lease expires. The lease may end later than this, but never earlier. Absent if the claim has no
    /// lease.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// When the block was released. Absent while the claim holds it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_at: Option<Time>,
    /// When the grace period of a released block ends. The block may become free later than this, but never earlier.
    /// Absent if the claim is not released, if an operator must reclaim the block, or if the grace period has already
    /// ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaim_at: Option<Time>,
    /// The revision of the claim's last change.
    pub revision: u64,
    /// The claim's conditions, in the format of Kubernetes. `Allocated` is always present, and is `False` after a
    /// release. `Expiring` appears shortly before the claim's lease ends.
    pub conditions: Vec<Condition>,
}

impl Claim {
    /// Returns the program that manages the claim, if any.
    pub fn manager(&self) -> Option<Manager> {
        let shown = self.status.manager.as_ref()?;
        Manager::ALL.into_iter().find(|it| it.as_str() == shown)
    }

    /// Converts a claim's view to a response that includes its `tenant`, for a list across tenants.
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
            vlan: view.vlan,
            pool,
            generation: view.generation,
            grown_from: view.grown_from,
            manager: manager_keys::claim_manager(&view.spec).map(|it| it.as_str().to_owned()),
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
