//! The `status` of a pool: effective settings, capacity and conditions.

use allocator::command::{PoolSource, Sharing};
use allocator::name::Name;
use allocator::prefix::{Address, Family};
use allocator::view::{self, PoolPhase, PoolView};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::schema::Object;

use crate::condition::Condition;
use crate::fields::{Labels, PoolRef};
use crate::network_config::{Dns, Route, routes_of};
use crate::scalar::{Cidr, Decimal, Ratio, Time};

/// What the system assigned to a pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolStatus {
    /// Whether it can serve claims: it can, it hands out nothing new, or no block of its default length
    /// is free (where it has none: no address).
    #[schema(schema_with = phase_schema)]
    pub phase: PoolPhase,
    /// The blocks that it has.
    #[serde(rename = "allocatedCIDRs")]
    pub allocated_cidrs: Vec<Cidr>,
    /// The same blocks, each with what its holders configure.
    pub cidrs: Vec<ResolvedCidr>,
    /// The routing domain in which it lies.
    #[schema(value_type = String)]
    pub space: Name,
    /// Its family.
    #[schema(schema_with = crate::scalar::family_schema)]
    pub family: Family,
    /// `private` or `shared`.
    pub visibility: String,
    /// The smallest number in force.
    pub min_prefix_length: u8,
    /// The largest number in force.
    pub max_prefix_length: u8,
    /// The default in force; absent where a claim must name its length.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_prefix_length: Option<u8>,
    /// Routes that holders of its blocks get: its own, else those of the next pool above that states
    /// some. So with the next three.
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
    /// In addresses.
    pub capacity: Capacity,
    /// In blocks of the default length.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocks: Option<Blocks>,
    /// (allocated + released) / (total − reserved).
    pub utilization: Ratio,
    /// 1 − largest free block / free.
    pub fragmentation: Ratio,
    /// Length of the largest free block; absent when nothing is free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub largest_free_prefix_length: Option<u8>,
    /// How many child pools it has.
    pub children: u64,
    /// Its claims by phase.
    pub claims: ClaimCounts,
    /// Claims and child pools that its present policy would not have allowed.
    #[serde(default)]
    pub out_of_policy: u64,
    /// The revision at which it was made or last edited.
    pub revision: u64,
    /// The revision at which what it holds last changed.
    pub content_revision: u64,
    /// When it was made.
    pub created_at: Time,
    /// When it was last edited.
    pub updated_at: Time,
    /// What holds of it.
    pub conditions: Vec<Condition>,
}

/// One block of a pool with what its holders configure.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResolvedCidr {
    /// The block.
    pub cidr: Cidr,
    /// The on-link prefix.
    pub subnet: Cidr,
    /// The gateway; absent where there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub gateway: Option<Address>,
}

/// A pool's addresses: `total = allocated + released + reserved + available`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Capacity {
    /// All.
    pub total: Decimal,
    /// Held by claims and child pools.
    pub allocated: Decimal,
    /// The part of `allocated` that is in use.
    pub in_use: Decimal,
    /// Given back and kept for their holders.
    pub released: Decimal,
    /// Withheld.
    pub reserved: Decimal,
    /// Free.
    pub available: Decimal,
}

/// A pool in blocks of its default length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Blocks {
    /// The length.
    pub prefix_length: u8,
    /// How many there are in all.
    pub total: Decimal,
    /// How many more claims of that length succeed now.
    pub available: Decimal,
}

/// Claims of a pool by phase.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClaimCounts {
    /// All that are not released.
    pub allocated: u64,
    /// The part of `allocated` that is in use.
    pub in_use: u64,
    /// Given back and kept for their holders.
    pub released: u64,
}

impl From<&PoolView> for PoolStatus {
    fn from(view: &PoolView) -> Self {
        Self {
            phase: PoolPhase::of(view.draining_since_ms, view.exhausted_since_ms),
            allocated_cidrs: view.cidrs.iter().map(|one| Cidr(one.cidr)).collect(),
            cidrs: view.cidrs.iter().map(ResolvedCidr::from).collect(),
            space: view.space.clone(),
            family: view.family,
            visibility: match view.spec.shared_with {
                Sharing::Private => "private".to_owned(),
                Sharing::With(_) | Sharing::Everyone => "shared".to_owned(),
            },
            min_prefix_length: view.min_prefix_length,
            max_prefix_length: view.max_prefix_length,
            default_prefix_length: view.default_prefix_length,
            routes: routes_of(&view.network_config),
            dns: view.network_config.dns.as_deref().map(Dns::from),
            mtu: view.network_config.mtu,
            parameters: view.network_config.parameters.as_deref().map(Labels::from),
            capacity: Capacity::from(&view.capacity),
            blocks: view.blocks.as_ref().map(Blocks::from),
            utilization: Ratio(view.utilization_e4),
            fragmentation: Ratio(view.fragmentation_e4),
            largest_free_prefix_length: view.largest_free_prefix_length,
            children: view.children,
            claims: ClaimCounts {
                allocated: view.claims.allocated,
                in_use: view.claims.in_use,
                released: view.claims.released,
            },
            out_of_policy: view.out_of_policy,
            revision: view.revision,
            content_revision: view.content_revision,
            created_at: Time(view.created_at_ms),
            updated_at: Time(view.updated_at_ms),
            conditions: conditions(view),
        }
    }
}

/// Schema of [`PoolPhase`], which the allocator owns.
fn phase_schema() -> Object {
    crate::scalar::enum_schema(&["Ready", "Draining", "Exhausted"])
}

/// The condition of a pool that is closed after a restore.
pub(super) const CLOSED: &str = "Closed";

fn conditions(view: &PoolView) -> Vec<Condition> {
    let blocks: Vec<String> = view.cidrs.iter().map(|one| one.cidr.to_string()).collect();
    let message = match &view.spec.source {
        PoolSource::Root { .. } => blocks.join(", "),
        PoolSource::Child { parent, .. } => {
            format!("{} from pool {}", blocks.join(", "), PoolRef::from(parent))
        }
    };
    let mut conditions = vec![Condition::holds(
        "Allocated",
        "AllocationSucceeded",
        message,
        view.created_at_ms,
    )];
    if let Some(since_ms) = view.closed_since_ms {
        let message = "only recovery claims are accepted until an operator opens the pool";
        conditions.push(Condition::holds(
            CLOSED,
            "Restored",
            message.to_owned(),
            since_ms,
        ));
    }
    if let Some(since_ms) = view.draining_since_ms {
        conditions.push(Condition::holds(
            "Draining",
            "DrainAsked",
            "nothing new is handed out".to_owned(),
            since_ms,
        ));
    }
    if let Some(since_ms) = view.exhausted_since_ms {
        let message = match view.default_prefix_length {
            Some(length) => format!("no /{length} is free"),
            None => "no address is free".to_owned(),
        };
        conditions.push(Condition::holds(
            "Exhausted",
            "NoFreeBlock",
            message,
            since_ms,
        ));
    }
    if let Some(since_ms) = view.out_of_policy_since_ms {
        let message = match view.out_of_policy {
            1 => "1 holder stays as it is".to_owned(),
            holders => format!("{holders} holders stay as they are"),
        };
        conditions.push(Condition::holds(
            "OutOfPolicy",
            "PolicyEdited",
            message,
            since_ms,
        ));
    }
    conditions
}

impl From<&view::PoolCidrView> for ResolvedCidr {
    fn from(view: &view::PoolCidrView) -> Self {
        Self {
            cidr: Cidr(view.cidr),
            subnet: Cidr(view.subnet),
            gateway: view.gateway,
        }
    }
}

impl From<&view::Capacity> for Capacity {
    fn from(capacity: &view::Capacity) -> Self {
        Self {
            total: Decimal(capacity.total),
            allocated: Decimal(capacity.allocated),
            in_use: Decimal(capacity.in_use),
            released: Decimal(capacity.released),
            reserved: Decimal(capacity.reserved),
            available: Decimal(capacity.available),
        }
    }
}

impl From<&view::Blocks> for Blocks {
    fn from(blocks: &view::Blocks) -> Self {
        Self {
            prefix_length: blocks.prefix_length,
            total: Decimal(blocks.total),
            available: Decimal(blocks.available),
        }
    }
}
