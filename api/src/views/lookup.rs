//! Response types for an address lookup and for a pool tree.

use ipam_types::name::Name;
use ipam_types::view::{self, LookupView};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::change::actor_name;
use super::{Allocation, Capacity, Claim};
use crate::fields::{Labels, PoolRef};
use crate::problem::Viewer;
use crate::scalar::{Cidr, Decimal, Ratio, Time};

/// The result of looking up an address or block: its pools and its holder.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct Lookup {
    /// The address or block that was looked up.
    pub cidr: Cidr,
    /// The address space (routing domain) that was searched.
    #[schema(value_type = String)]
    pub space: Name,
    /// The pools that contain the address or block, with the root pool first. Empty if there are none.
    pub pools: Vec<PoolRef>,
    /// The allocation that contains the address or block, in the innermost pool. If you look up exactly the block of a
    /// child pool, this is the child pool's allocation. Absent if no single allocation covers the block.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub allocation: Option<Allocation>,
    /// `true` if no single allocation covers the block, but part of it is allocated. Absent otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub held_in_part: bool,
    /// The claim that holds the address or block. Absent if no claim holds it, or if the claim belongs to a tenant that
    /// the caller may not see.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub claim: Option<Claim>,
    /// Who requested the allocation, such as `token:ci`. Absent if that is unknown or hidden from the caller.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The results of the same lookup in the tenant's other address spaces. Only spaces in which a pool contains the
    /// address or block are listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(no_recursion)]
    pub elsewhere: Vec<Lookup>,
    /// The start of the retained history. Present only in a lookup of a past moment, with the parameter `at`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub history_since: Option<Time>,
    /// Why the result of a lookup with the parameter `at` may be wrong, such as uncertain times of the events around
    /// that moment. Absent if there is no such doubt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub warning: Option<String>,
    /// Whether a lookup with the parameter `at` may show later labels and other values, because the values of that
    /// moment were not recorded.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    #[schema(default = false)]
    pub values_unknown: bool,
    /// The revision at which the result was read.
    pub revision: u64,
}

impl Lookup {
    /// Builds the response to a lookup, without the names and claims that `viewer` may not see.
    pub fn of(view: &LookupView, space: &Name, viewer: Viewer<'_>, revision: u64) -> Self {
        let pools = view.pools.iter().map(|(tenant, name)| match viewer {
            Viewer::Admin => PoolRef {
                tenant: Some(tenant.to_string()),
                name: name.to_string(),
            },
            Viewer::Tenant(own) => PoolRef::relative_to_tenant(own, tenant, name),
        });
        Self {
            cidr: Cidr(view.query),
            space: space.clone(),
            pools: pools.collect(),
            allocation: view
                .allocation
                .as_ref()
                .map(|one| Allocation::of(one, viewer)),
            held_in_part: view.held_in_part,
            claim: view
                .claim
                .as_deref()
                .filter(|claim| viewer.sees(&claim.spec.tenant))
                .map(Claim::from),
            by: actor_name(view.by.as_ref()).filter(|_| {
                let held = view.allocation.as_ref();
                held.is_some_and(|held| viewer.sees(held.holder_tenant().unwrap_or(&held.tenant)))
            }),
            elsewhere: Vec::new(),
            history_since: None,
            warning: None,
            values_unknown: false,
            revision,
        }
    }

    /// Adds a sentence to the warning.
    pub fn warn(&mut self, text: String) {
        let all: Vec<String> = self.warning.take().into_iter().chain([text]).collect();
        self.warning = Some(all.join(" "));
    }

    /// Sets `values_unknown`, and adds a warning that the shown values may be from a later time. `reason` follows the
    /// word "because" in the warning.
    pub fn warn_of_unknown_values(&mut self, reason: &str) {
        self.values_unknown = true;
        self.warn(format!("The labels and other values at that time are unknown, because {reason}. Those shown may be later ones."));
    }
}

/// A pool with its descendants.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct PoolTree {
    /// The pool at the root of the tree.
    #[serde(flatten)]
    pub pool: TreeNode,
    /// The revision at which the result was read.
    pub revision: u64,
}

/// A pool in a tree.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase")]
pub struct TreeNode {
    /// The pool's name. Absent if the pool belongs to another tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub name: Option<Name>,
    /// The tenant that owns the pool. Present only if that is another tenant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub tenant: Option<Name>,
    /// The pool's CIDRs.
    pub cidrs: Vec<Cidr>,
    /// The pool's size and usage, in numbers of addresses.
    pub capacity: Capacity,
    /// The share of the pool's unreserved addresses that is allocated or kept after a release, from 0 to 1. In terms of
    /// `capacity`: (allocated + released) / (total − reserved).
    pub utilization: Ratio,
    /// How close the pool is to refusing claims, from 0 to 1, as in the pool's `status.fullness`. Absent if the pool
    /// cannot run out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fullness: Option<Ratio>,
    /// Number of addresses allocated to claims in this pool and its descendants.
    pub held_below: Decimal,
    /// The pool's labels. Empty if the pool belongs to another tenant.
    #[serde(default)]
    pub labels: Labels,
    /// The number of the pool's direct child pools.
    pub children_total: u64,
    /// The pool's child pools, in order of address. There are fewer than `childrenTotal` if the tree was truncated.
    #[schema(no_recursion)]
    pub children: Vec<TreeNode>,
}

impl PoolTree {
    /// Builds the response for a pool tree, without the names and labels that `viewer` may not see.
    pub fn of(tree: &view::TreeNode, viewer: Viewer<'_>, revision: u64) -> Self {
        Self {
            pool: TreeNode::from_view(tree, viewer),
            revision,
        }
    }
}

impl TreeNode {
    /// Converts a pool and its descendants recursively. Pools nest at most 16 deep, which bounds the recursion.
    fn from_view(node: &view::TreeNode, viewer: Viewer<'_>) -> Self {
        let seen = viewer.sees(&node.tenant);
        Self {
            name: seen.then(|| node.name.clone()),
            tenant: (!seen).then(|| node.tenant.clone()),
            cidrs: node.cidrs.iter().copied().map(Cidr).collect(),
            capacity: Capacity::from(&node.capacity),
            utilization: Ratio(node.utilization_e4),
            fullness: node.fullness_e4.map(Ratio),
            held_below: Decimal(node.held_below),
            labels: if seen {
                Labels::from(&node.labels)
            } else {
                Labels::default()
            },
            children_total: node.children_total,
            children: node
                .children
                .iter()
                .map(|child| Self::from_view(child, viewer))
                .collect(),
        }
    }
}
