//! The `status` of a pool: effective settings, capacity and conditions.

use ipam_types::command::{self, ExportedCidr, Gateway, Inherited, PoolSource, Sharing};
use ipam_types::manager_keys;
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
    /// The pool's phase: `Draining` if it accepts no new claims, `Exhausted` if no block of its default prefix length
    /// is free, and otherwise `Ready`. A pool without a default length is `Exhausted` if no address is free.
    #[schema(value_type = crate::inline_schemas::PoolPhase)]
    pub phase: PoolPhase,
    /// The pool's CIDRs.
    #[serde(rename = "allocatedCIDRs")]
    pub allocated_cidrs: Vec<Cidr>,
    /// The pool's CIDRs, each with its effective subnet and gateway.
    pub cidrs: Vec<ResolvedCidr>,
    /// The pool's address space (routing domain).
    #[schema(value_type = String)]
    pub space: Name,
    /// The address family of the pool's CIDRs.
    #[schema(value_type = crate::inline_schemas::Family)]
    pub family: Family,
    /// The names that the pool's addresses had before a rename, split or merge. Claims and reads may still use these
    /// names. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<Alias>,
    /// The pools that have the addresses of the requested name, if that name is an alias; otherwise absent. For an
    /// alias, the response shows the settings of the first pool, and counts that are summed over all of these pools in
    /// full.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub alias_of: Vec<Name>,
    /// The program that manages the pool: `CNI`, `Kubernetes`, `LoadBalancers`, `NodeCIDRs` or `Terraform`. Later
    /// versions may add values. Absent if no program manages the pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub manager: Option<String>,
    /// The names of the pools from which this pool took over claims when it was inserted. A request that repeats such a
    /// claim may still name the old pool. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub taken_from: Vec<Name>,
    /// The pool's former gateway, network, broadcast, anycast and DHCP addresses, which stay reserved because hosts may
    /// still use them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub former_addresses: Option<Vec<FormerAddresses>>,
    /// The ranges that a DHCP server may lease: `dhcpRanges` without the claims, gateways and unusable addresses in
    /// them. Absent if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leasable_ranges: Vec<String>,
    /// `shared` if the pool is shared with other tenants through `sharedWith`, and otherwise `private`.
    pub visibility: String,
    /// The smallest prefix length (the largest block) that a claim may request: the pool's `minPrefixLength`, or its
    /// default.
    pub min_prefix_length: u8,
    /// The largest prefix length (the smallest block) that a claim may request: the pool's `maxPrefixLength`, or its
    /// default.
    pub max_prefix_length: u8,
    /// The prefix length of a claim that specifies none. Absent if a claim must specify its length.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub default_prefix_length: Option<u8>,
    /// The routes that holders get: the pool's own, or else those of its nearest ancestor that sets `routes`. Absent if
    /// no such pool sets them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub routes: Option<Vec<Route>>,
    /// The DNS resolver configuration that holders get: the pool's own, or else that of its nearest ancestor that sets
    /// `dns`. Absent if no such pool sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dns: Option<Dns>,
    /// The MTU of a holder's interface, in bytes: the pool's own, or else that of its nearest ancestor that sets `mtu`.
    /// Absent if no such pool sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mtu: Option<u32>,
    /// The key-value pairs that holders get: the pool's own, or else those of its nearest ancestor that sets
    /// `parameters`. The server interprets only the key `vlan`. Absent if no such pool sets them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parameters: Option<Labels>,
    /// The pool's effective VLAN ID. It comes from the pool's own field, parameter or label `vlan`, or else from its
    /// nearest ancestor that has an ID. Absent if there is no valid ID.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vlan: Option<u16>,
    /// Whether the ID in `vlan` is inherited from an ancestor pool.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub vlan_inherited: bool,
    /// The layer 2 domain in which the pool's VLAN ID is unique: its own `vlanDomain`, or an inherited one. Absent if
    /// the pool is in no domain.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub vlan_domain: Option<Name>,
    /// The ranges of VLAN IDs from which `"vlan": "next"` chooses: the pool's own `vlanRanges`, or inherited ones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub vlan_ranges: Vec<String>,
    /// The value of the pool's own parameter or label `vlan`, if that value is not a valid VLAN ID. Absent otherwise.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invalid_vlan: Option<String>,
    /// The pool's size and usage, in numbers of addresses.
    pub capacity: Capacity,
    /// The pool's size and free space, in blocks of its default prefix length. Absent if the pool has no default
    /// length.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub blocks: Option<Blocks>,
    /// The share of the pool's unreserved addresses that is allocated or kept after a release, from 0 to 1. In terms of
    /// `capacity`: (allocated + released) / (total − reserved).
    pub utilization: Ratio,
    /// How close the pool is to refusing claims, from 0 to 1: the addresses that claims have taken, divided by those
    /// plus the addresses that claims can still get. A child pool counts as taken only if ipamd created it for a claim.
    /// Absent if the pool cannot run out, such as a site that only contains subnets, or a per-host block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fullness: Option<Ratio>,
    /// How scattered the pool's free addresses are, from 0 to 1: 1 − (size of the largest free block / number of free
    /// addresses).
    pub fragmentation: Ratio,
    /// The prefix length of the largest free block. Absent if nothing is free.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub largest_free_prefix_length: Option<u8>,
    /// The number of the pool's direct child pools.
    pub children: u64,
    /// The number of the pool's claims in each phase.
    pub claims: ClaimCounts,
    /// The number of claims and child pools that the pool's current settings would not allow, such as a claim on an
    /// excluded address. They keep their blocks.
    #[serde(default)]
    pub out_of_policy: u64,
    /// The revision at which the pool was created or last edited.
    pub revision: u64,
    /// The revision at which the pool's allocations last changed.
    pub content_revision: u64,
    /// When the pool was created.
    pub created_at: Time,
    /// When the pool was last edited.
    pub updated_at: Time,
    /// The pool's conditions, in the format of Kubernetes. `Allocated` is always present. `Closed`, `Draining`,
    /// `Exhausted`, `OutOfPolicy` and `UnreachableNextHop` are present only while they apply.
    pub conditions: Vec<Condition>,
}

/// One CIDR of a pool, with its subnet and gateway.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ResolvedCidr {
    /// The CIDR from which the pool allocates.
    pub cidr: Cidr,
    /// The subnet (on-link prefix) that holders in this CIDR configure.
    pub subnet: Cidr,
    /// The gateway that holders in this CIDR configure. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub gateway: Option<Address>,
    /// The gateway setting that child pools and claims wider than one address inherit: `first`, `last`, `off` or an
    /// address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub gateway_rule: Option<GatewayRule>,
    /// Whether child pools share this CIDR's subnet, instead of being subnets of their own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub flat: Option<bool>,
}

/// Addresses that a pool used for a gateway, a DHCP range or a subnet's special addresses. They stay reserved, because
/// hosts may still use them in that way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct FormerAddresses {
    /// The reserved address. For a former DHCP range, this may also be a CIDR or a range `first-last`.
    pub addresses: String,
    /// What the addresses were used as: `DhcpRange`, `Gateway`, `NetworkAddress`, `BroadcastAddress` or
    /// `AnycastAddress`. Except for `DhcpRange`, they also appear in the pool's `exclude`. Later versions may add
    /// values.
    pub was: String,
    /// When the addresses become free. Absent if an operator must reclaim them.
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

/// The numbers of a pool's addresses, by state: `total = allocated + released + reserved + available`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Capacity {
    /// The number of addresses in the pool's CIDRs.
    pub total: Decimal,
    /// The number of addresses that claims and child pools hold.
    pub allocated: Decimal,
    /// The number of allocated addresses whose holders have confirmed their use. They are included in `allocated`.
    pub in_use: Decimal,
    /// The number of addresses that were released, but are still kept for their last holders.
    pub released: Decimal,
    /// The number of addresses that are excluded or reserved.
    pub reserved: Decimal,
    /// The number of free addresses.
    pub available: Decimal,
}

/// A pool's size and free space, counted in blocks of its default prefix length.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Blocks {
    /// The prefix length of the counted blocks, which is the pool's default prefix length.
    pub prefix_length: u8,
    /// The total number of blocks of the default prefix length in the pool.
    pub total: Decimal,
    /// The number of blocks of the default prefix length that claims can still get.
    pub available: Decimal,
}

/// The numbers of a pool's claims, by phase.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct ClaimCounts {
    /// The number of claims that are not released, including confirmed claims.
    pub allocated: u64,
    /// The number of claims whose holders have confirmed their use. They are included in `allocated`.
    pub in_use: u64,
    /// The number of released claims whose blocks are still kept for their last holders.
    pub released: u64,
}

impl From<&PoolView> for PoolStatus {
    fn from(view: &PoolView) -> Self {
        let own_vlan = view.spec.vlan_text();
        let vlan = match own_vlan {
            Some(text) => vlan::id_in_text(text),
            None => view.vlan.id,
        };
        Self {
            phase: PoolPhase::of(view.draining_since_ms, view.exhausted_since_ms),
            allocated_cidrs: view.cidrs.iter().map(|one| Cidr(one.cidr)).collect(),
            cidrs: view.cidrs.iter().map(ResolvedCidr::from).collect(),
            space: view.space.clone(),
            family: view.family,
            aliases: view.spec.aliases.iter().map(Alias::from).collect(),
            alias_of: view.alias_of.clone(),
            manager: manager_keys::pool_manager(&view.spec).map(|it| it.as_str().to_owned()),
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
/// The type of the condition that says that a pool's hosts cannot reach the next hop of one of their routes.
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
