//! The response to a change of the address plan, or to its preview.

use std::collections::BTreeSet;

use ipam_types::name::Name;
use ipam_types::plan::{self, PlanChanged};
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::PoolView;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::{Pool, ResolvedCidr};
use crate::fields::{Alias, PoolRef};
use crate::network_config::Route;
use crate::scalar::Cidr;

/// The pool fields that are left out when listing the settings that a merge drops. They describe a pool's identity and
/// addresses, or the merge combines them.
const MERGE_DIFF_IGNORED_FIELDS: [&str; 6] =
    ["name", "cidr", "cidrs", "prefixLength", "exclude", "status"];

/// What a change of the address plan did or, in a dry run, would do.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlanChange {
    /// The revision before the change. To apply a change exactly as a dry run showed it, send the dry run's value as
    /// `atRevision` in the request.
    pub at_revision: u64,
    /// The affected pools and their parents before the change, parents first; at most 1,000. Empty if nothing changes.
    pub before: Vec<PlanPool>,
    /// The affected pools and their parents after the change, parents first; at most 1,000.
    pub after: Vec<PlanPool>,
    /// The number of claims whose subnet mask, gateway or routes change.
    pub holders_total: u64,
    /// The claims whose subnet mask, gateway or routes change, in order of address. A dry run lists up to 65,536, and a
    /// real change up to 100.
    pub holders: Vec<HolderChange>,
    /// The routes that change, for each affected pool. Absent if no routes change.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routes: Vec<RoutesChange>,
    /// The settings in which the pools that a merge absorbs differ from the merged pool. Absent if there are none, and
    /// for other changes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub differences: Vec<SettingDifference>,
    /// Descriptions of what changes for the tenants that share the pools, for tokens that are limited to the pools, and
    /// for the quota. Absent if none of these is affected.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub access: Vec<String>,
}

/// A pool before or after a change of the address plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PlanPool {
    /// The pool's name.
    #[schema(value_type = String)]
    pub name: Name,
    /// The pool's parent. Absent for a root pool.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<PoolRef>,
    /// The pool's address space (routing domain).
    #[schema(value_type = String)]
    pub space: Name,
    /// The pool's CIDRs, each with its subnet and gateway.
    pub cidrs: Vec<ResolvedCidr>,
    /// The pool's former names. Absent if it has none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub aliases: Vec<Alias>,
    /// The number of the pool's claims, including released claims in their grace period.
    pub claims: u64,
}

/// A claim whose network configuration is altered by a change of the address plan. The claim keeps its block.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct HolderChange {
    /// The claim's name. Absent if the claim belongs to another tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub claim: Option<Name>,
    /// The claim's block.
    pub cidr: Cidr,
    /// The claim's subnet and gateway before the change.
    pub before: HolderNetwork,
    /// The claim's subnet and gateway after the change.
    pub after: HolderNetwork,
    /// Whether the claim's routes change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub routes_change: bool,
}

/// The subnet and gateway that a holder configures.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct HolderNetwork {
    /// The holder's subnet (on-link prefix).
    pub subnet: Cidr,
    /// The holder's gateway. Absent if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub gateway: Option<Address>,
}

/// The routes of a pool's holders before and after a change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RoutesChange {
    /// The pool, by its name before the change.
    #[schema(value_type = String)]
    pub pool: Name,
    /// The holders' routes before the change.
    pub before: Vec<Route>,
    /// The holders' routes after the change.
    pub after: Vec<Route>,
}

/// A setting in which a pool that a merge absorbs differs from the merged pool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SettingDifference {
    /// The name of the pool that the merge absorbs.
    #[schema(value_type = String)]
    pub pool: Name,
    /// The name of the pool field that differs, such as `gateway`.
    pub field: String,
    /// The field's value in the absorbed pool, as JSON text. The text is `null` if the field is not set.
    pub before: String,
    /// The field's value in the merged pool, as JSON text. The text is `null` if the field is not set.
    pub after: String,
}

impl From<&PlanChanged> for PlanChange {
    fn from(changed: &PlanChanged) -> Self {
        let network = |(subnet, gateway): (Prefix, Option<Address>)| HolderNetwork {
            subnet: Cidr(subnet),
            gateway,
        };
        let holders = changed.holders.iter().map(|holder| HolderChange {
            claim: holder.claim.clone(),
            cidr: Cidr(holder.block),
            before: network(holder.before),
            after: network(holder.after),
            routes_change: holder.routes,
        });
        let routes = changed.routes.iter().map(|change| {
            let [before, after] = [&change.before, &change.after].map(|routes| {
                let routes = routes.as_deref().unwrap_or_default();
                routes.iter().map(Route::from).collect()
            });
            let pool = change.pool.clone();
            RoutesChange {
                pool,
                before,
                after,
            }
        });
        Self {
            at_revision: changed.at_revision,
            before: changed.before.iter().map(PlanPool::from).collect(),
            after: changed.after.iter().map(PlanPool::from).collect(),
            holders_total: changed.holders_total,
            holders: holders.collect(),
            routes: routes.collect(),
            differences: settings_lost_in_merge(&changed.merged),
            access: changed.access.clone(),
        }
    }
}

impl From<&plan::PlanPool> for PlanPool {
    fn from(pool: &plan::PlanPool) -> Self {
        Self {
            name: pool.name.clone(),
            parent: pool.parent.as_ref().map(PoolRef::from),
            space: pool.space.clone(),
            cidrs: pool.cidrs.iter().map(ResolvedCidr::from).collect(),
            aliases: pool.aliases.iter().map(Alias::from).collect(),
            claims: pool.claims,
        }
    }
}

fn settings_lost_in_merge(merged: &[PoolView]) -> Vec<SettingDifference> {
    let Some((kept, others)) = merged.split_first() else {
        return Vec::new();
    };
    let document = |view| serde_json::to_value(Pool::from(view)).expect("a pool is plain JSON");
    let after = document(kept);
    let mut differences = Vec::new();
    for other in others {
        let before = document(other);
        let both = [&before, &after].into_iter().filter_map(Value::as_object);
        let fields: BTreeSet<&String> = both.flat_map(serde_json::Map::keys).collect();
        let differing = fields.into_iter().filter(|field| {
            !MERGE_DIFF_IGNORED_FIELDS.contains(&field.as_str()) && before[*field] != after[*field]
        });
        differences.extend(differing.map(|field| SettingDifference {
            pool: other.spec.name.clone(),
            field: field.clone(),
            before: before[field].to_string(),
            after: after[field].to_string(),
        }));
    }
    differences
}
