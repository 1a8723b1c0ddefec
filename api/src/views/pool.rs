//! Pools: the fields of requests and views, and their status.

use allocator::command::{
    self, ChildBlock, Gateway, PRIORITY_DEFAULT, PoolSource, Sharing, Strategy,
};
use allocator::lifecycle::ReclaimPolicy;
use allocator::name::{Name, Owner};
use allocator::prefix::{Address, Family};
use allocator::view::{self, PoolPhase, PoolView};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::schema::Object;

use super::Condition;
use crate::fields::{Exclusion, Labels, PoolCidr, PoolRef};
use crate::network_config::{Dns, Route, routes_of};
use crate::resource::resource;
use crate::scalar::{Cidr, Decimal, Ratio, Time};

resource! {
    /// A pool to make: a root with `cidrs`, or a child of `parent` with `prefixLength` or `cidr`. Repeating the request with
    /// the same content answers 200.
    request PoolCreate {
        /// Its name, unique in its tenant.
        #[schema(schema_with = crate::scalar::name_schema)]
        pub name: String,
    }
    /// A pool: at the top what was stated, in `status` what is in force.
    view Pool {
        /// Its name, unique in its tenant.
        #[schema(schema_with = crate::scalar::name_schema)]
        pub name: Name,
        /// Its tenant, in a list over all tenants.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        #[schema(value_type = Option<String>)]
        pub tenant: Option<Name>,
    } status PoolStatus;

    /// The routing domain of a root pool; `default` if absent. It never changes.
    #[schema(value_type = Option<String>)]
    space: Option<String> as Option<Name>,
    /// The blocks of a root pool: at least one, all of one family, none overlapping another root pool of the tenant and
    /// routing domain. An edit states all of them; a block that holds something cannot go.
    cidrs: Vec<PoolCidr>,
    /// The address family, as a check: the blocks decide it. It never changes.
    #[schema(schema_with = crate::scalar::family_schema)]
    family: Option<Family>,
    /// The pool that a child pool takes its block from. It never changes.
    parent: Option<PoolRef>,
    /// The prefix length of a child pool, which gets the next free block. It never changes.
    prefix_length: Option<u8>,
    /// The exact block of a child pool. It never changes.
    cidr: Option<String> as Option<Cidr>,
    /// The owner of a child pool: a key, `/`-separated, the widest part first. It never changes.
    #[schema(value_type = Option<String>)]
    owner: Option<String> as Option<Owner>,
    /// The smallest prefix length (the largest block) that a claim may ask for.
    min_prefix_length: Option<u8>,
    /// The largest prefix length (the smallest block) that a claim may ask for.
    max_prefix_length: Option<u8>,
    /// The prefix length of a claim that states none.
    default_prefix_length: Option<u8>,
    /// Which free block a claim gets.
    #[schema(schema_with = crate::scalar::strategy_schema)]
    strategy: Option<Strategy> as always Strategy,
    /// In a pool of single addresses: withhold those that no host can use. These are the network and broadcast addresses in
    /// IPv4, and the subnet-router anycast address in IPv6.
    usable_only: bool,
    /// Refuse CIDRs that are not private (RFC 1918, RFC 4193).
    private_only: bool,
    /// Hand out nothing new. What is held stays, and can be released.
    drain: bool,
    /// Other tenants that may take claims and child pools from it; `["*"]` is all, an empty list is none.
    shared_with: Vec<String>,
    /// Its rank among the pools that match a selector: the lowest first, 100 if absent.
    #[schema(maximum = 1000)]
    priority: Option<u16>,
    /// Addresses that are never handed out.
    exclude: Vec<Exclusion>,
    /// The on-link prefix that holders configure; the CIDR itself if absent.
    subnet: Option<String> as Option<Cidr>,
    /// The gateway that holders configure: `first`, `last`, an address of the subnet or a link-local address.
    gateway: Option<String>,
    /// Routes that holders add, in order, at most 64. If `routes`, `dns`, `mtu` or `parameters` is absent, the parent's is
    /// in force.
    routes: Option<Vec<Route>>,
    /// The resolver that holders use.
    dns: Option<Dns>,
    /// The MTU of a holder's interface, in bytes: at least 68 in an IPv4 pool, 1280 in an IPv6 pool.
    #[schema(minimum = 68, maximum = 65535)]
    mtu: Option<u32>,
    /// At most 16 strings for holders alone, such as `interface`, `gatewayMac` or `vlan`.
    parameters: Option<Labels>,
    /// How long a released block is kept for its holder, in seconds; 0 if absent.
    grace_seconds: Option<u32>,
    /// What becomes of a released block after that; `Delete` if absent.
    #[schema(schema_with = crate::scalar::reclaim_policy_schema)]
    reclaim_policy: Option<ReclaimPolicy>,
    /// The longest `graceSeconds` that a claim may state; the pool's own if absent.
    max_grace_seconds: Option<u32>,
    /// Whether a claim may state `Retain`; if absent, only where that is the pool's own policy.
    allow_retain: Option<bool>,
    /// The longest lease, and that of a claim that states none. If absent, claims need no lease.
    max_ttl_seconds: Option<u32>,
    /// Its labels.
    labels: Labels as always Labels,
    /// Its annotations.
    annotations: Labels,
    /// A description of at most 1,024 bytes.
    description: String,
    /// Of a child pool: once it has held nothing for so long, in seconds, it goes back to its parent by itself. If absent, it
    /// stays.
    keep_empty_seconds: Option<u32>,
}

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

impl Pool {
    /// As it stands in a list over all tenants.
    pub fn with_tenant(view: &PoolView) -> Self {
        Self {
            tenant: Some(view.spec.tenant.clone()),
            ..Self::from(view)
        }
    }
}

impl From<&PoolView> for Pool {
    fn from(view: &PoolView) -> Self {
        let spec = &view.spec;
        let (space, cidrs, parent, block) = match &spec.source {
            PoolSource::Root { cidrs, .. } => (
                Some(view.space.clone()),
                cidrs.iter().map(|cidr| root_cidr(view, cidr)).collect(),
                None,
                None,
            ),
            PoolSource::Child { parent, block } => {
                (None, Vec::new(), Some(PoolRef::from(parent)), Some(*block))
            }
        };
        let (prefix_length, cidr) = match block {
            None => (None, None),
            Some(ChildBlock::Length(length)) => (Some(length), None),
            Some(ChildBlock::Cidr(cidr)) => (None, Some(Cidr(cidr))),
        };
        Self {
            name: spec.name.clone(),
            tenant: None,
            space,
            cidrs,
            family: spec.family,
            parent,
            prefix_length,
            cidr,
            owner: spec.owner.clone(),
            min_prefix_length: spec.min_prefix_length,
            max_prefix_length: spec.max_prefix_length,
            default_prefix_length: spec.default_prefix_length,
            strategy: spec.strategy,
            usable_only: spec.usable_only,
            private_only: spec.private_only,
            drain: spec.drain,
            shared_with: sharing_texts(&spec.shared_with),
            priority: (spec.priority != PRIORITY_DEFAULT).then_some(spec.priority),
            exclude: spec.exclude.iter().map(Exclusion::from).collect(),
            subnet: spec.subnet.map(Cidr),
            gateway: match &*view.cidrs {
                [only] if shows_gateway(view, only) => {
                    only.gateway.as_ref().map(Address::to_string)
                }
                _ => spec.gateway.map(gateway_text),
            },
            routes: routes_of(&spec.network_config),
            dns: spec.network_config.dns.as_deref().map(Dns::from),
            mtu: spec.network_config.mtu,
            parameters: spec.network_config.parameters.as_deref().map(Labels::from),
            grace_seconds: spec.lifecycle.grace_seconds,
            reclaim_policy: spec.lifecycle.reclaim_policy,
            max_grace_seconds: spec.lifecycle.max_grace_seconds,
            allow_retain: spec.lifecycle.allow_retain,
            max_ttl_seconds: spec.lifecycle.max_ttl_seconds,
            labels: Labels::from(&spec.labels),
            annotations: Labels::from(&spec.annotations),
            description: spec.description.to_string(),
            keep_empty_seconds: spec.keep_empty_seconds,
            status: PoolStatus::from(view),
        }
    }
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

/// An edit has left the gateway where it was. The rule would give another one to a copy of the pool, so the address is shown;
/// of a pool of single addresses alone, since the rule is also that of its child pools.
fn shows_gateway(view: &PoolView, cidr: &view::PoolCidrView) -> bool {
    cidr.gateway_stays && view.default_prefix_length == Some(view.family.bits())
}

/// A block of a root pool as it was stated, with its own gateway where there are several and one has stayed.
fn root_cidr(view: &PoolView, stated: &command::PoolCidr) -> PoolCidr {
    let mut cidr = PoolCidr::from(stated);
    if let [_, _, ..] = &*view.cidrs {
        let mut there = view.cidrs.iter();
        let stays = there.find(|one| one.cidr == stated.cidr && shows_gateway(view, one));
        if let Some(gateway) = stays.and_then(|one| one.gateway) {
            cidr.gateway = Some(gateway.to_string());
        }
    }
    cidr
}

/// Schema of [`PoolPhase`], which the allocator owns.
fn phase_schema() -> Object {
    super::allocation::words(&["Ready", "Draining", "Exhausted"])
}

fn sharing_texts(sharing: &Sharing) -> Vec<String> {
    match sharing {
        Sharing::Private => Vec::new(),
        Sharing::With(tenants) => tenants.iter().map(Name::to_string).collect(),
        Sharing::Everyone => vec!["*".to_owned()],
    }
}

/// The condition of a pool that is closed after a restore.
const CLOSED: &str = "Closed";

impl Pool {
    /// The pool is closed after a restore.
    pub fn is_closed(&self) -> bool {
        let mut conditions = self.status.conditions.iter();
        conditions.any(|condition| condition.kind == CLOSED)
    }
}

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

fn gateway_text(gateway: Gateway) -> String {
    match gateway {
        Gateway::First => "first".to_owned(),
        Gateway::Last => "last".to_owned(),
        Gateway::Address(address) => address.to_string(),
    }
}

impl From<&command::PoolCidr> for PoolCidr {
    fn from(cidr: &command::PoolCidr) -> Self {
        Self {
            cidr: cidr.cidr.to_string(),
            subnet: cidr.subnet.map(|subnet| subnet.to_string()),
            gateway: cidr.gateway.map(gateway_text),
        }
    }
}

impl From<&command::Exclusion> for Exclusion {
    fn from(exclusion: &command::Exclusion) -> Self {
        let reason = (!exclusion.reason.is_empty()).then(|| exclusion.reason.to_string());
        Self {
            addresses: exclusion.text.to_string(),
            reason,
        }
    }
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
