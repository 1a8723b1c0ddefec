//! Claims: the fields of requests and views, and their status.

use std::fmt::Write;

use allocator::command::ClaimFrom;
use allocator::lifecycle::ReclaimPolicy;
use allocator::name::{Name, Owner};
use allocator::prefix::{Address, Family};
use allocator::view::{ClaimView, Phase};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Condition;
use crate::fields::{ClaimPurpose, Labels, NodeBlock, PoolRef};
use crate::network_config::{Dns, Route, routes_of};
use crate::pool_selector::PoolSelector;
use crate::resource::resource;
use crate::scalar::{Cidr, ScalarText, Time};

/// Room for most messages without growing.
const MESSAGE_BYTES: usize = 64;

resource! {
    /// A claim for a block. The name is the idempotency key: repeating the request answers 200 with the same block, unless a
    /// stated field differs from the claim. Fields that are left out are not compared, except `owner`.
    request ClaimCreate {
        /// Its name, unique in its tenant. If absent, it is derived from the header `Idempotency-Key`; without that, the
        /// server makes one up.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(schema_with = crate::scalar::name_schema)]
        pub name: Option<String>,
        /// Take the block from what one machine has of a pool, instead of `pool` or `poolSelector`. The claim then shows the
        /// machine's pool that it got.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        pub node_block: Option<NodeBlock>,
        /// The holder is using `cidr` now. A pool that is closed after a restore accepts only such claims; they replace what the
        /// backup has at that block or under that name. In an open pool this is an ordinary claim for `cidr`.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        pub recovery: bool,
    }
    /// A claim, or one of its holdings that has ended: at the top what was asked for, in `status` what it got.
    view Claim {
        /// Its name, unique in its tenant.
        #[schema(schema_with = crate::scalar::name_schema)]
        pub name: Name,
        /// Its tenant, in a list over all tenants.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(value_type = Option<String>)]
        pub tenant: Option<Name>,
    } status ClaimStatus;

    /// The pool to take the block from; either this or `poolSelector`. It never changes.
    pool: Option<PoolRef>,
    /// Which pools may serve the claim: the first by `priority` and name that can. It never changes.
    pool_selector: Option<PoolSelector>,
    /// `Reservation` withholds the block: the pool's length bounds do not apply, the block counts as reserved, and it is free
    /// as soon as the claim is released. It never changes.
    purpose: Option<ClaimPurpose>,
    /// The prefix length of the block; the pool's default if neither this nor `cidr` is stated. It never changes.
    prefix_length: Option<u8>,
    /// The exact block. It never changes.
    cidr: Option<String> as Option<Cidr>,
    /// Where the block must lie: at most 16 CIDRs, addresses or ranges `first-last`. It never changes.
    within: Vec<String>,
    /// The address family, as a check. It never changes.
    #[schema(schema_with = crate::scalar::family_schema)]
    family: Option<Family>,
    /// The owner: a key, `/`-separated, the widest part first. It never changes.
    #[schema(value_type = Option<String>)]
    owner: Option<String> as Option<Owner>,
    /// The length of its lease, which ends the claim unless it is renewed; the pool's longest if absent. An edit to another
    /// length starts a new lease.
    ttl_seconds: Option<u32>,
    /// How long its block is kept for its holder after the release, in seconds; the pool's if absent.
    grace_seconds: Option<u32>,
    /// What becomes of its block after that; the pool's policy if absent.
    #[schema(schema_with = crate::scalar::reclaim_policy_schema)]
    reclaim_policy: Option<ReclaimPolicy>,
    /// Its labels.
    labels: Labels as always Labels,
    /// Its annotations.
    annotations: Labels,
    /// A description of at most 1,024 bytes.
    description: String,
}

/// What the system assigned to a claim.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClaimStatus {
    /// Where the holding is in its life.
    #[schema(schema_with = super::allocation::phase_schema)]
    pub phase: Phase,
    /// The block.
    #[serde(rename = "allocatedCIDR")]
    pub allocated_cidr: Cidr,
    /// For a single address: with the subnet's length, as it goes on the interface.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "10.244.0.5/24")]
    pub address: Option<String>,
    /// The on-link prefix that the holder configures.
    pub subnet: Cidr,
    /// The gateway that the holder configures.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub gateway: Option<Address>,
    /// Routes that the holder adds, in order, as the pool or the next one above it says now. So with the
    /// next three; a holding that has ended has none of them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routes: Option<Vec<Route>>,
    /// The resolver.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dns: Option<Dns>,
    /// The MTU of the holder's interface, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u32>,
    /// Strings that mean something to holders only.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parameters: Option<Labels>,
    /// The pool that it was taken from.
    pub pool: PoolRef,
    /// Fences this holding: send it with the release.
    pub generation: u64,
    /// The same block came back to the same holder.
    pub returned: bool,
    /// When this generation was given.
    pub allocated_at: Time,
    /// When the block was given first, before it came back to its holder.
    pub first_allocated_at: Time,
    /// When a block that came back had been given back last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub previously_released_at: Option<Time>,
    /// When its use was confirmed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub in_use_at: Option<Time>,
    /// When its lease ends: not before, but perhaps later.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at: Option<Time>,
    /// When it was given back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub released_at: Option<Time>,
    /// Until when it is kept for its holder: not before, but perhaps later. Absent where an operator
    /// has to reclaim it, and where it is kept no longer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaim_at: Option<Time>,
    /// The revision of its last change.
    pub revision: u64,
    /// What holds of it.
    pub conditions: Vec<Condition>,
}

impl Claim {
    /// As it stands in a list over all tenants.
    pub fn with_tenant(view: &ClaimView) -> Self {
        Self {
            tenant: Some(view.spec.tenant.clone()),
            ..Self::from(view)
        }
    }
}

impl From<&ClaimView> for Claim {
    fn from(view: &ClaimView) -> Self {
        let spec = &view.spec;
        Self {
            name: spec.name.clone(),
            tenant: None,
            pool: spec.pool().map(PoolRef::from),
            pool_selector: match &spec.from {
                ClaimFrom::Pool(_) => None,
                ClaimFrom::Selector(selector) => Some(PoolSelector::from(&**selector)),
            },
            purpose: ClaimPurpose::shown(spec.reservation),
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
            status: ClaimStatus::from(view),
        }
    }
}

impl From<&ClaimView> for ClaimStatus {
    fn from(view: &ClaimView) -> Self {
        let pool = PoolRef::seen_from(&view.spec.tenant, &view.pool_tenant, &view.pool);
        let address = view.block.is_single().then(|| {
            let text = ScalarText::of_address(view.block.first(), view.subnet.length());
            text.as_str().to_owned()
        });
        let what = match view.released_at_ms {
            None => " from pool ",
            Some(_) => " went back to pool ",
        };
        let block = Cidr(view.block).text();
        let mut message = String::with_capacity(MESSAGE_BYTES);
        write!(message, "{}{what}{pool}", block.as_str()).expect("writing to memory");
        Self {
            phase: view.phase,
            allocated_cidr: Cidr(view.block),
            address,
            subnet: Cidr(view.subnet),
            gateway: view.gateway,
            routes: routes_of(&view.network_config),
            dns: view.network_config.dns.as_deref().map(Dns::from),
            mtu: view.network_config.mtu,
            parameters: view.network_config.parameters.as_deref().map(Labels::from),
            pool,
            generation: view.generation,
            returned: view.returned,
            allocated_at: Time(view.allocated_at_ms),
            first_allocated_at: Time(view.first_allocated_at_ms),
            previously_released_at: view.previously_released_at_ms.map(Time),
            in_use_at: view.in_use_at_ms.map(Time),
            expires_at: view.expires_at_ms.map(Time),
            released_at: view.released_at_ms.map(Time),
            reclaim_at: view.reclaim_at_ms.map(Time),
            revision: view.revision,
            conditions: conditions(view, message),
        }
    }
}

fn conditions(view: &ClaimView, message: String) -> Vec<Condition> {
    let allocated = match view.released_at_ms {
        None => Condition::holds(
            "Allocated",
            "AllocationSucceeded",
            message,
            view.allocated_at_ms,
        ),
        Some(since) => Condition::fails("Allocated", "Released", message, since),
    };
    let expiring = view.expiring_since_ms.zip(view.expires_at_ms);
    let expiring = expiring.map(|(since, end)| {
        let message = format!("the lease ends at {}, unless it is renewed", Time(end));
        Condition::holds("Expiring", "LeaseEnds", message, since)
    });
    [Some(allocated), expiring].into_iter().flatten().collect()
}
