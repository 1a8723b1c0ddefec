//! Draws the requests about DHCP ranges, next hops, routers and managers, and those with text that looks like a mark.

use ipam_types::command::{FormerUse, Manager, Range};
use ipam_types::manager_keys;
use ipam_types::prefix::{Address, Prefix};
use ipam_types::view::{ClaimView, PoolView};
use serde_json::{Value, json};

use super::choices::FuzzChoices;
use super::request::RequestParts;

/// A request about one of the tenant's pools or claims.
pub(super) fn random_network_request(
    choices: &mut FuzzChoices<'_>,
    pool: &PoolView,
    claim: Option<&ClaimView>,
    is_for_export: bool,
) -> RequestParts {
    let cidr = choices.one_of(&pool.cidrs).expect("a pool has a CIDR").cidr;
    let former: Vec<Range> = pool
        .former_addresses
        .iter()
        .flatten()
        .map(|it| it.range)
        .collect();
    let patch = match (choices.below(20), claim) {
        (0..4, _) => random_dhcp_patch(choices, pool, cidr, is_for_export),
        (4..7, _) => json!({ "routes": random_routes(choices, cidr) }),
        (7, _) => {
            let range = choices.one_of(&former).copied().unwrap_or(cidr.into());
            let part = if choices.one_in(3) {
                Range::single(range.last)
            } else {
                range
            };
            json!({ "reclaim": [part.to_string()] })
        }
        (8, _) => json!({ "returnByName": choices.one_in(2), "graceSeconds": 3_600 }),
        (9, _) => random_metadata_patch(choices, manager_keys::CNI_NETWORK_LABEL),
        (10, _) => {
            let address = choices
                .one_of(&former)
                .map_or(choices.random_address_in(cidr), |it| it.first);
            let reason = choices.one_of(&FormerUse::ALL).map(|it| it.reason());
            json!({ "exclude": [{ "addresses": address, "reason": reason }] })
        }
        (11, _) => {
            let block = choices.random_block_near(cidr, 3, 5);
            let mut child = json!({ "name": choices.random_name("p", 24), "parent": pool.spec.name, "cidr": block.to_string() });
            child["routes"] = random_routes(choices, block);
            child["dhcpRanges"] = json!([random_range(choices, block)]);
            return ("POST", "pools".to_owned(), child);
        }
        (kind @ 12..15, Some(claim)) => {
            let patch = match kind {
                12 => {
                    json!({ choices.random_word(&["router", "inDhcpRange"]): !choices.one_in(3) })
                }
                _ => random_metadata_patch(choices, manager_keys::POD_IP_LABEL),
            };
            return ("PATCH", format!("claims/{}", claim.spec.name), patch);
        }
        _ => {
            return (
                "POST",
                "claims".to_owned(),
                random_placed_claim(choices, pool, &former),
            );
        }
    };
    ("PATCH", format!("pools/{}", pool.spec.name), patch)
}

fn random_dhcp_patch(
    choices: &mut FuzzChoices<'_>,
    pool: &PoolView,
    cidr: Prefix,
    is_for_export: bool,
) -> Value {
    let kept = pool.spec.dhcp_ranges.iter().filter(|_| choices.one_in(2));
    let mut ranges: Vec<String> = kept.map(|it| it.text.to_string()).collect();
    if !choices.one_in(4) {
        ranges.push(random_range(choices, cidr));
    }
    let graces = [None, Some(0), Some(if is_for_export { 3_600 } else { 5 })];
    json!({ "dhcpRanges": ranges, "dhcpGraceSeconds": choices.one_of(&graces) })
}

fn random_range(choices: &mut FuzzChoices<'_>, cidr: Prefix) -> String {
    if choices.one_in(3) {
        return choices.random_block_near(cidr, 1, 3).to_string();
    }
    let mut ends = [
        choices.random_address_in(cidr),
        choices.random_address_in(cidr),
    ];
    ends.sort_unstable();
    format!("{}-{}", ends[0], ends[1])
}

/// Up to two routes, whose next hops may lie outside the block, or `null` to inherit them.
fn random_routes(choices: &mut FuzzChoices<'_>, cidr: Prefix) -> Value {
    if choices.one_in(5) {
        return Value::Null;
    }
    let whole = choices.whole_address_range();
    let routes = (0..choices.below(3)).map(|priority| {
        let block = if choices.one_in(3) { whole } else { cidr };
        let next_hop = choices.random_address_in(block);
        json!({ "dst": whole.to_string(), "gw": next_hop, "priority": priority })
    });
    routes.collect()
}

fn random_metadata_patch(choices: &mut FuzzChoices<'_>, legacy_label: &str) -> Value {
    let value = (!choices.one_in(3)).then(|| choices.random_word(&["true", "p0", "default"]));
    let key = choices.random_word(&[
        manager_keys::TERRAFORM_MARKER_ANNOTATION,
        manager_keys::NAMESPACE_ANNOTATION,
        manager_keys::MOVED_ANNOTATION.0,
        manager_keys::TAKEN_FROM_ANNOTATION,
    ]);
    match choices.below(7) {
        0 => json!({ "labels": null, "annotations": null }),
        1 => json!({ "labels": { legacy_label: value } }),
        2 => json!({ "manager": value.and(choices.one_of(&Manager::ALL)).map(|it| it.as_str()) }),
        _ => json!({ "annotations": { key: value } }),
    }
}

/// A router, or a fixed host in a range. Some claims ask for such an address without saying so.
fn random_placed_claim(choices: &mut FuzzChoices<'_>, pool: &PoolView, former: &[Range]) -> Value {
    let ranges = pool
        .spec
        .dhcp_ranges
        .iter()
        .map(|it| &it.range)
        .chain(former)
        .chain(&pool.leasable_ranges);
    let leased = ranges
        .flat_map(|it| [it.first, it.last])
        .map(|it| (it, "inDhcpRange"));
    let places: Vec<(Address, &str)> = pool_gateways(pool)
        .map(|it| (it, "router"))
        .chain(leased)
        .collect();
    let mut claim = json!({ "name": choices.random_name("c", 40), "pool": pool.spec.name });
    claim["owner"] = json!(choices.one_in(2).then_some("s"));
    if let Some((address, field)) = choices.one_of(&places) {
        (claim["cidr"], claim[field]) = (json!(address), json!(!choices.one_in(5)));
    }
    claim
}

/// The gateways and next hops that a pool's status shows.
pub(super) fn pool_gateways(pool: &PoolView) -> impl Iterator<Item = Address> {
    let routes = pool.network_config.routes.as_deref().unwrap_or_default();
    pool.cidrs
        .iter()
        .filter_map(|it| it.gateway)
        .chain(routes.iter().filter_map(|it| it.gw))
}
