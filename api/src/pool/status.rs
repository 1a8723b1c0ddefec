//! The `status` of a pool: effective settings, capacity and conditions.

use ipam_types::command::{self, ExportedCidr, Gateway, Inherited, PoolSource, Sharing};
use ipam_types::legacy;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Family};
use ipam_types::view::{self, PoolPhase, PoolView};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::condition::Condition;
use crate::fields::{Alias, Labels, PoolRef};
use crate::network_config::{Dns, Route, routes_for_response};
use crate::parse;
use crate::scalar::{Cidr, Decimal, Ratio, Time};
use crate::vlan;

/// The status of a pool: effective settings, capacity and conditions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolStatus {
    /// `Ready`; `Draining` if it accepts no new claims; or `Exhausted` if no block of its default length is free (without a default
    /// length: no address).
    #[schema(value_type = crate::inline_schemas::PoolPhase)]
    pub phase: PoolPhase,
    /// The pool's CIDRs.
    #[serde(rename = "allocatedCIDRs")]
    pub allocated_cidrs: Vec<Cidr>,
    /// The same CIDRs, each with its subnet and gateway.
    pub cidrs: Vec<ResolvedCidr>,
    /// Its address space (routing domain).
    #[schema(value_type = String)]
    pub space: Name,
    /// The address family.
    #[schema(value_type = crate::inline_schemas::Family)]
    pub family: Family,
    /// The names that its addresses had before a rename, split or merge.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<Alias>,
    /// Present if the requested name is an alias: the pools that have its addresses. The settings are those of the first, and the
    /// figures are the sums over these whole pools.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub alias_of: Vec<Name>,
    /// The program that manages it: `CNI`, `Kubernetes`, `LoadBalancers`, `NodeCIDRs` or `Terraform`. Later versions may add values.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manager: Option<String>,
    /// The names by which the hosts that it has taken in know their pool.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub taken_from: Vec<Name>,
    /// The addresses that stay reserved because hosts may still use them. Absent before state version 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_addresses: Option<Vec<FormerAddresses>>,
    /// What a DHCP server may lease: `dhcpRanges` without the claims, gateways and unusable addresses in them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leasable_ranges: Vec<String>,
    /// `private` or `shared`.
    pub visibility: String,
    /// The effective minimum prefix length.
    pub min_prefix_length: u8,
    /// The effective maximum prefix length.
    pub max_prefix_length: u8,
    /// The effective default prefix length. Absent if a claim must specify its length.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_prefix_length: Option<u8>,
    /// The routes that holders get. Like `dns`, `mtu` and `parameters`, this is the pool's own value, or else that of its nearest
    /// ancestor that sets one.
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
    /// The VLAN ID: that of its field, parameter or label `vlan`, or else its nearest ancestor's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vlan: Option<u16>,
    /// Whether `vlan` is an ancestor's.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub vlan_inherited: bool,
    /// The effective layer 2 domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub vlan_domain: Option<Name>,
    /// The effective VLAN ranges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub vlan_ranges: Vec<String>,
    /// Its own parameter or label `vlan`, if that is no ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invalid_vlan: Option<String>,
    /// The capacity in addresses.
    pub capacity: Capacity,
    /// The capacity in blocks of the default length.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocks: Option<Blocks>,
    /// (allocated + released) / (total − reserved).
    pub utilization: Ratio,
    /// How close it is to refusing claims: what claims have taken, divided by that plus what they can still get. Child pools count
    /// only if claims carved them. Absent if it cannot run out, like a site with only subnets or a host's block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fullness: Option<Ratio>,
    /// 1 − largest free block / free.
    pub fragmentation: Ratio,
    /// The prefix length of the largest free block. Absent if nothing is free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub largest_free_prefix_length: Option<u8>,
    /// How many child pools it has.
    pub children: u64,
    /// Its claims by phase.
    pub claims: ClaimCounts,
    /// Number of claims and child pools that its current policy would not allow.
    #[serde(default)]
    pub out_of_policy: u64,
    /// The revision at which it was created or last edited.
    pub revision: u64,
    /// The revision at which its allocations last changed.
    pub content_revision: u64,
    /// When it was created.
    pub created_at: Time,
    /// When it was last edited.
    pub updated_at: Time,
    /// Kubernetes-style conditions.
    pub conditions: Vec<Condition>,
}

/// One CIDR of a pool, with its subnet and gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResolvedCidr {
    /// The block.
    pub cidr: Cidr,
    /// The on-link prefix.
    pub subnet: Cidr,
    /// The gateway, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub gateway: Option<Address>,
    /// The gateway setting that child pools and wider claims inherit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub gateway_rule: Option<GatewayRule>,
    /// Whether child pools share the subnet. Omitted before state version 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flat: Option<bool>,
}

/// Addresses that a pool no longer needs, but keeps reserved.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FormerAddresses {
    /// An address or, of a DHCP range, a CIDR or `first-last`.
    pub addresses: String,
    /// What they were: `DhcpRange`, `Gateway`, `NetworkAddress`, `BroadcastAddress` or `AnycastAddress`. All but the first are also
    /// entries of `exclude`. Later versions may add values.
    pub was: String,
    /// When they are freed. Absent if an operator must reclaim them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reclaim_at: Option<Time>,
}

impl From<&command::FormerAddresses> for FormerAddresses {
    fn from(former: &command::FormerAddresses) -> Self {
        Self {
            addresses: former.range.to_string(),
            was: former.was.as_str().to_owned(),
            reclaim_at: former.reclaim_at_ms.map(Time),
        }
    }
}

/// A gateway setting: `first`, `last`, `off` or an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub struct GatewayRule(pub Gateway);

impl From<GatewayRule> for String {
    fn from(rule: GatewayRule) -> Self {
        gateway_text(rule.0)
    }
}

impl TryFrom<String> for GatewayRule {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        parse::gateway(&text)
            .map(Self)
            .map_err(|_| "expected first, last, off or an address")
    }
}

pub(super) fn gateway_text(gateway: Gateway) -> String {
    match gateway {
        Gateway::First => "first".to_owned(),
        Gateway::Last => "last".to_owned(),
        Gateway::Off => "off".to_owned(),
        Gateway::Address(address) => address.to_string(),
    }
}

impl From<&ResolvedCidr> for ExportedCidr {
    fn from(one: &ResolvedCidr) -> Self {
        Self {
            cidr: one.cidr.0,
            subnet: one.subnet.0,
            gateway: one.gateway,
            inherited: Inherited {
                gateway: one.gateway_rule.map(|rule| rule.0),
                flat: one.flat,
            },
        }
    }
}

/// A pool's addresses: `total = allocated + released + reserved + available`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Capacity {
    /// All addresses.
    pub total: Decimal,
    /// Held by claims and child pools.
    pub allocated: Decimal,
    /// The part of `allocated` whose use is confirmed.
    pub in_use: Decimal,
    /// Released, but still kept for their previous holders.
    pub released: Decimal,
    /// Excluded or reserved.
    pub reserved: Decimal,
    /// Free.
    pub available: Decimal,
}

/// A pool in blocks of its default length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Blocks {
    /// The default prefix length.
    pub prefix_length: u8,
    /// The total number of such blocks.
    pub total: Decimal,
    /// How many can still be claimed.
    pub available: Decimal,
}

/// Claims of a pool by phase.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClaimCounts {
    /// Claims that are not released.
    pub allocated: u64,
    /// The part of `allocated` whose use is confirmed.
    pub in_use: u64,
    /// Released claims whose blocks are still kept for their previous holders.
    pub released: u64,
}

impl From<&PoolView> for PoolStatus {
    fn from(view: &PoolView) -> Self {
        let own_vlan = view.spec.vlan_text();
        let vlan = match own_vlan {
            Some(text) => vlan::id_in_text(text),
            None => view
                .vlan
                .id
                .or_else(|| vlan::id_in_parameters(&view.network_config)),
        };
        Self {
            phase: PoolPhase::of(view.draining_since_ms, view.exhausted_since_ms),
            allocated_cidrs: view.cidrs.iter().map(|one| Cidr(one.cidr)).collect(),
            cidrs: view.cidrs.iter().map(ResolvedCidr::from).collect(),
            space: view.space.clone(),
            family: view.family,
            aliases: view.spec.aliases.iter().map(Alias::from).collect(),
            alias_of: view.alias_of.clone(),
            manager: legacy::pool_manager(&view.spec).map(|it| it.as_str().to_owned()),
            taken_from: view.spec.taken_from.iter().cloned().collect(),
            former_addresses: view
                .former_addresses
                .as_ref()
                .map(|all| all.iter().map(FormerAddresses::from).collect()),
            leasable_ranges: view
                .leasable_ranges
                .iter()
                .map(ToString::to_string)
                .collect(),
            visibility: match view.spec.shared_with {
                Sharing::Private => "private".to_owned(),
                Sharing::With(_) | Sharing::Everyone => "shared".to_owned(),
            },
            min_prefix_length: view.min_prefix_length,
            max_prefix_length: view.max_prefix_length,
            default_prefix_length: view.default_prefix_length,
            routes: routes_for_response(&view.network_config),
            dns: view.network_config.dns.as_deref().map(Dns::from),
            mtu: view.network_config.mtu,
            parameters: view.network_config.parameters.as_deref().map(Labels::from),
            vlan,
            vlan_inherited: vlan.is_some() && own_vlan.is_none(),
            vlan_domain: view.vlan.domain.clone(),
            vlan_ranges: view.vlan.ranges.iter().map(ToString::to_string).collect(),
            invalid_vlan: own_vlan.filter(|_| vlan.is_none()).map(str::to_owned),
            capacity: Capacity::from(&view.capacity),
            blocks: view.blocks.as_ref().map(Blocks::from),
            utilization: Ratio(view.utilization_e4),
            fullness: view.fullness_e4().map(Ratio),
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
            conditions: pool_conditions(view),
        }
    }
}

/// The condition of a pool that is closed after a restore.
pub(super) const CLOSED_CONDITION: &str = "Closed";
/// The condition of a pool that is draining or closed.
pub(super) const DRAINING_CONDITION: &str = "Draining";
/// The condition of a pool whose hosts cannot add one of their routes.
pub const UNREACHABLE_NEXT_HOP_CONDITION: &str = "UnreachableNextHop";

fn pool_conditions(view: &PoolView) -> Vec<Condition> {
    let blocks: Vec<String> = view.cidrs.iter().map(|one| one.cidr.to_string()).collect();
    let message = match &view.spec.source {
        PoolSource::Root { .. } => blocks.join(", "),
        PoolSource::Child { parent, .. } => {
            format!("{} from pool {}", blocks.join(", "), PoolRef::from(parent))
        }
    };
    let mut conditions = vec![Condition::new_true(
        "Allocated",
        "AllocationSucceeded",
        message,
        view.created_at_ms,
    )];
    if let Some(since_ms) = view.closed_since_ms {
        let message = "only recovery claims are accepted until an operator opens the pool";
        conditions.push(Condition::new_true(
            CLOSED_CONDITION,
            "Restored",
            message.to_owned(),
            since_ms,
        ));
    }
    if let Some(since_ms) = view.draining_since_ms {
        conditions.push(Condition::new_true(
            DRAINING_CONDITION,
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
        conditions.push(Condition::new_true(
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
        conditions.push(Condition::new_true(
            "OutOfPolicy",
            "PolicyEdited",
            message,
            since_ms,
        ));
    }
    conditions.extend(unreachable_next_hop_condition(view));
    conditions
}

fn unreachable_next_hop_condition(view: &PoolView) -> Option<Condition> {
    let is_of_hosts = view.default_prefix_length == Some(view.family.bits());
    view.cidrs.iter().filter(|_| is_of_hosts).find_map(|one| {
        let route = view.network_config.first_unreachable_route(one.subnet)?;
        let message = format!(
            "the next hop {} of the route to {} is not in the subnet {}, not link-local, and not reached directly by an earlier route",
            route.gw?, route.dst, one.subnet
        );
        Some(Condition::new_true(
            UNREACHABLE_NEXT_HOP_CONDITION,
            "NotOnLink",
            message,
            view.updated_at_ms,
        ))
    })
}

impl From<&view::PoolCidrView> for ResolvedCidr {
    fn from(view: &view::PoolCidrView) -> Self {
        Self {
            cidr: Cidr(view.cidr),
            subnet: Cidr(view.subnet),
            gateway: view.gateway,
            gateway_rule: view.inherited.gateway.map(GatewayRule),
            flat: view.inherited.flat,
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
