//! The changes in place that are not edits: renaming, moving and resizing a pool, and renaming, growing and handing over a claim.

use api::diff::range_of_entry;
use api::requests::{ClaimGrow, ClaimHandover, ClaimRename, PoolMove, PoolRename, PoolResize};
use client::Client;
use ipam_types::name::Name;
use ipam_types::prefix::Prefix;
use serde_json::Value;

use crate::attributes::ResourceKind;
use crate::convert::{parse_cidr_or_address, tenant_qualified_name};
use crate::value::{is_fully_known, list_items};

/// The attributes of a pool that a change of the address plan can alter. They include `dhcp_ranges`, because a merge or
/// an insert moves DHCP ranges.
pub(crate) const POOL_PLACEMENT_ATTRIBUTES: [&str; 7] = [
    "name",
    "parent",
    "space",
    "cidrs",
    "cidr",
    "prefix_length",
    "dhcp_ranges",
];

/// One request that renames, moves, resizes, grows or hands over an object in place. Repeating the request changes
/// nothing.
#[derive(Debug, Clone)]
pub(crate) enum ReshapeStep {
    Rename(PoolRename),
    Move(PoolMove),
    Resize(PoolResize),
    RenameClaim(String),
    Grow(u8),
    Handover(String),
}

impl ReshapeStep {
    /// Sends the request, and returns a claim's generation after it. `marker` is set if this workspace manages the claim.
    pub(crate) async fn send(
        &self,
        client: &Client,
        tenant: &Name,
        name: &Name,
        generation: u64,
        marker: Option<&str>,
    ) -> Result<Option<u64>, client::Error> {
        let claim = match self {
            Self::Rename(request) => {
                return client
                    .pool_rename(tenant, name, request)
                    .await
                    .map(|_| None);
            }
            Self::Move(request) => {
                return client.pool_move(tenant, name, request).await.map(|_| None);
            }
            Self::Resize(request) => {
                return client
                    .pool_resize(tenant, name, request)
                    .await
                    .map(|_| None);
            }
            Self::RenameClaim(new_name) => {
                let request = ClaimRename {
                    name: new_name.clone(),
                    generation,
                    marker: marker.map(str::to_owned),
                };
                client.claim_rename(tenant, name, &request).await?
            }
            Self::Grow(length) => {
                let request = ClaimGrow {
                    prefix_length: *length,
                    generation,
                };
                client.claim_grow(tenant, name, &request).await?
            }
            Self::Handover(owner) => {
                let request = ClaimHandover {
                    owner: owner.clone(),
                    generation,
                };
                client.claim_handover(tenant, name, &request).await?
            }
        };
        Ok(Some(claim.body.status.generation))
    }
}

/// The steps from the prior to the planned state.
pub(crate) fn plan_reshape_steps(
    kind: ResourceKind,
    prior: &Value,
    planned: &Value,
) -> Vec<ReshapeStep> {
    let changed = |name: &str| {
        planned[name]
            .as_str()
            .filter(|new| prior[name] != *new)
            .map(str::to_owned)
    };
    let steps = match kind {
        ResourceKind::Tenant => Vec::new(),
        ResourceKind::Pool => vec![
            changed("name").map(|name| {
                ReshapeStep::Rename(PoolRename {
                    name,
                    at_revision: None,
                })
            }),
            pool_move_request(prior, planned).map(ReshapeStep::Move),
            pool_resize_request(prior, planned).map(ReshapeStep::Resize),
        ],
        ResourceKind::Claim => vec![
            changed("name").map(ReshapeStep::RenameClaim),
            grown_block(prior, planned).map(|block| ReshapeStep::Grow(block.length())),
            changed("owner").map(ReshapeStep::Handover),
        ],
    };
    steps.into_iter().flatten().collect()
}

/// Whether the planned value of a pool's attribute lacks addresses that an operator has added between `before` and `current`.
pub(crate) fn drops_added_addresses(
    name: &str,
    before: &Value,
    current: &Value,
    planned: &Value,
) -> bool {
    let listed = || {
        list_items(&before[name])
            .chain(list_items(&planned[name]))
            .filter_map(range_of_entry)
    };
    let mut ranges = list_items(&current[name]).filter_map(range_of_entry);
    ["exclude", "dhcp_ranges"].contains(&name)
        && is_fully_known(&planned[name])
        && ranges.any(|range| !range.without(listed()).is_empty())
}

/// The request that moves a pool to another parent of the same tenant, or to another space. `None` if the planned state
/// needs no such move.
pub(crate) fn pool_move_request(prior: &Value, planned: &Value) -> Option<PoolMove> {
    let tenant = prior["tenant"].as_str()?;
    let (before, after) = (
        tenant_qualified_name(tenant, &prior["parent"]),
        tenant_qualified_name(tenant, &planned["parent"]),
    );
    let space = planned["space"].as_str().map(str::to_owned);
    if planned["parent"].is_null() {
        let moves =
            before.is_some() || space.as_ref().is_some_and(|space| prior["space"] != *space);
        return moves.then(|| PoolMove {
            space,
            ..PoolMove::default()
        });
    }
    let after = after.filter(|after| before.as_ref() != Some(after))?;
    let parent = after.strip_prefix(tenant)?.strip_prefix('/')?;
    Some(PoolMove {
        parent: Some(parent.to_owned()),
        ..PoolMove::default()
    })
}

/// The request that resizes a pool. `None` if the pool's blocks stay the same, or if an edit can change them.
pub(crate) fn pool_resize_request(prior: &Value, planned: &Value) -> Option<PoolResize> {
    let held = parse_sorted_blocks(&prior["allocated_cidrs"]);
    let Some(wanted) = planned_pool_cidrs(prior, planned) else {
        let length = resource_prefix_length(planned)
            .filter(|length| !matches!(*held, [only] if only.length() == *length))?;
        return Some(PoolResize {
            prefix_length: Some(length),
            ..PoolResize::default()
        });
    };
    // A root pool needs a resize only if a CIDR changes its size. An edit can add and remove its whole CIDRs, in any
    // state version.
    let changes_size = |new: &Prefix| held.iter().any(|old| old != new && old.overlaps(*new));
    let is_resize = if planned["parent"].is_null() {
        wanted.iter().any(changes_size)
    } else {
        wanted != held
    };
    is_resize.then(|| PoolResize {
        cidrs: wanted.iter().map(Prefix::to_string).collect(),
        ..PoolResize::default()
    })
}

/// The blocks that a pool is planned to have, from `cidrs` or a changed `cidr`. `None` if the plan has no such known
/// blocks.
pub(crate) fn planned_pool_cidrs(prior: &Value, planned: &Value) -> Option<Vec<Prefix>> {
    if !planned["cidrs"].is_null() {
        return is_fully_known(&planned["cidrs"]).then(|| parse_sorted_blocks(&planned["cidrs"]));
    }
    parse_cidr_or_address(&planned["cidr"])
        .filter(|cidr| Some(*cidr) != parse_cidr_or_address(&prior["cidr"]))
        .map(|cidr| vec![cidr])
}

/// The planned block, if it is a wider one around the prior `cidr`.
pub(crate) fn grown_block(prior: &Value, planned: &Value) -> Option<Prefix> {
    let held = parse_cidr_or_address(&prior["cidr"])?;
    let exact = parse_cidr_or_address(&planned["cidr"]).filter(|cidr| *cidr != held);
    let wanted =
        exact.or_else(|| Prefix::around(held.first(), resource_prefix_length(planned)?))?;
    (wanted != held && wanted.contains(held)).then_some(wanted)
}

fn resource_prefix_length(resource: &Value) -> Option<u8> {
    u8::try_from(resource["prefix_length"].as_u64()?).ok()
}

/// Parses a list of CIDRs, and sorts them.
pub(crate) fn parse_sorted_blocks(list: &Value) -> Vec<Prefix> {
    let mut blocks: Vec<Prefix> = list_items(list).filter_map(parse_cidr_or_address).collect();
    blocks.sort();
    blocks
}
