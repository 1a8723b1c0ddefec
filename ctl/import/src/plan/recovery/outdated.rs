//! Compares exported pools with the backup's, which may have been edited, resized, split, merged, moved or renamed since.

use std::collections::BTreeSet;

use api::requests::{ClaimCreate, PoolCreate};
use api::views::{Pool, ResolvedCidr};
use ipam_types::command::PRIORITY_DEFAULT;
use ipam_types::name::Name;
use ipam_types::prefix::{Address, Prefix};
use serde_json::{Map, Value, json};

use super::reserved::is_typed_export;
use crate::inventory::claims::Inventory;
use crate::inventory::dhcp_ranges::leased_ranges;

/// The fields that decide where a pool and its gateways lie. `pool_settings_patch` leaves them out, because an edit
/// would not restore them exactly. The module `reserved` restores `exclude` and `dhcpRanges`.
const POOL_LAYOUT_FIELDS: [&str; 14] = [
    "name",
    "space",
    "cidrs",
    "cidr",
    "prefixLength",
    "family",
    "parent",
    "owner",
    "carvedFor",
    "subnet",
    "gateway",
    "reservations",
    "exclude",
    "dhcpRanges",
];

/// Names the first part of the layout, such as "parent", in which an exported pool differs from the backup's pool.
/// `None` if the layouts are equal.
pub(crate) fn layout_difference(known: &Pool, row: &PoolCreate) -> Option<&'static str> {
    // An export of 0.3.0 lacks the rules that child pools inherit (`gatewayRule` and `flat`), so compare them only if
    // the row has them.
    let has_rules = row.resolved_cidrs.iter().any(|it| it.flat.is_some());
    let same_rules = || {
        known
            .status
            .cidrs
            .iter()
            .all(|it| row.resolved_cidrs.contains(it))
    };
    let aliases = |aliases| serde_json::to_value(aliases).ok();
    let fields = [
        (
            "blocks or gateways",
            networks(&known.status.cidrs) == networks(&row.resolved_cidrs)
                && (!has_rules || same_rules()),
        ),
        ("parent", known.parent == row.parent),
        ("gateway", !has_rules || known.gateway == row.gateway),
        (
            "subnet",
            !has_rules || known.subnet.map(|it| it.to_string()) == row.subnet,
        ),
        (
            "space",
            row.space
                .as_ref()
                .is_none_or(|it| it == known.status.space.as_str()),
        ),
        (
            "aliases",
            aliases(&known.status.aliases) == aliases(&row.aliases),
        ),
        ("reservations", known.reservations == row.reservations),
        (
            "owner",
            known.owner.as_ref().map(ToString::to_string) == row.owner,
        ),
        (
            "class",
            known.carved_for.as_ref().map(ToString::to_string) == row.carved_for,
        ),
    ];
    fields
        .into_iter()
        .find(|(_, is_same)| !is_same)
        .map(|(field, _)| field)
}

/// Returns each block with its subnet and gateway, as a set for comparisons.
pub(crate) fn networks(cidrs: &[ResolvedCidr]) -> BTreeSet<(Prefix, Prefix, Option<Address>)> {
    let all = cidrs.iter();
    all.map(|it| (it.cidr.0, it.subnet.0, it.gateway)).collect()
}

/// Returns the conflict message for a pool whose layout differs from its export in `field`. `was_asked` is true if
/// `--release-unlisted` is set and still has not replaced the pool.
pub(crate) fn layout_conflict_advice(field: &str, was_asked: bool) -> String {
    let other_way = replacement_advice(was_asked);
    format!("the backup's pool differs in its {field}; repeat that change{other_way}")
}

/// Returns the conflict message for an exported block that overlaps `child`, the block of an outdated child pool.
pub(crate) fn deleted_child_advice(child: Prefix, was_asked: bool) -> String {
    let other_way = replacement_advice(was_asked);
    format!(
        "the backup has a child pool at {child}, which the old cluster had since deleted or moved; repeat that change{other_way}"
    )
}

fn replacement_advice(was_asked: bool) -> &'static str {
    if was_asked {
        ". Replacing the pool needs the export of the claims, and no pod, Node or recovered claim in the pool"
    } else {
        ", or add --release-unlisted to replace the pool"
    }
}

/// The merge patch that gives a pool the settings of its export, except for the layout fields.
pub(crate) fn pool_settings_patch(known: &Pool, row: &PoolCreate) -> Map<String, Value> {
    let [before, after] =
        [serde_json::to_value(known), serde_json::to_value(row)].map(|document| {
            let mut fields = document
                .ok()
                .and_then(|it| it.as_object().cloned())
                .unwrap_or_default();
            fields.retain(|field, _| {
                !POOL_LAYOUT_FIELDS.contains(&&**field)
                    && PoolCreate::FIELDS.names().any(|it| it == *field)
            });
            if fields.get("strategy").is_some_and(|it| it == "FirstFit") {
                fields.remove("strategy");
            }
            if fields
                .get("priority")
                .is_some_and(|it| *it == PRIORITY_DEFAULT)
            {
                fields.remove("priority");
            }
            fields
        });
    let mut patch = PoolCreate::FIELDS.patch(&before, &after);
    // An older `ipamctl` omits the fields of state version 6 from its exports, so their absence must not reset them.
    if !is_typed_export(row) {
        patch.retain(|field, value| field != "returnByName" || !value.is_null());
        return patch;
    }
    // A CSV export omits the prefix lengths that equal their defaults, so do not remove such a length from the pool.
    let bits = Some(known.status.family.bits());
    let widest = known
        .status
        .allocated_cidrs
        .iter()
        .map(|it| it.0.length())
        .min();
    for (field, is_default) in [
        ("minPrefixLength", known.min_prefix_length == widest),
        ("maxPrefixLength", known.max_prefix_length == bits),
        (
            "defaultPrefixLength",
            known.default_prefix_length == bits && row.max_prefix_length.is_none(),
        ),
    ] {
        if is_default && patch.get(field).is_some_and(Value::is_null) {
            patch.remove(field);
        }
    }
    // State the manager also if labels or annotations change, because removing a legacy key would remove a manager that
    // the patch does not state.
    let changes_keys = patch.contains_key("labels") || patch.contains_key("annotations");
    if known.status.manager != row.manager || (changes_keys && row.manager.is_some()) {
        patch.insert("manager".to_owned(), json!(row.manager));
    }
    if json!(known.status.taken_from) != json!(row.taken_from) {
        patch.insert("takenFrom".to_owned(), json!(row.taken_from));
    }
    patch
}

/// The pools of the backup that contradict the export, without their descendants. A pool in which a claim was recovered, or which
/// has pods or Nodes, is not among them.
pub(crate) fn pools_contradicting_export(
    inventory: &Inventory,
    rows: &[&PoolCreate],
    claims: &[&ClaimCreate],
) -> Vec<Name> {
    let exported = || rows.iter().filter(|row| !row.resolved_cidrs.is_empty());
    let space_of = |row: &PoolCreate| {
        let parent = |row: &&PoolCreate| {
            rows.iter().copied().find(|it| {
                row.parent
                    .as_ref()
                    .is_some_and(|parent| parent.to_string() == it.name)
            })
        };
        let root = std::iter::successors(Some(row), parent)
            .take(usize::from(u8::MAX))
            .last()?;
        let above = root
            .parent
            .as_ref()
            .and_then(|it| inventory.pools().get(&it.to_string()));
        root.space
            .clone()
            .or(above.map(|it| it.status.space.to_string()))
    };
    let contradicts = |pool: &Pool| {
        let name = pool.name.as_str();
        if let Some(row) = exported().find(|row| row.name == name) {
            return layout_difference(pool, row).is_some();
        }
        let is_named = |pool: &Option<api::fields::PoolRef>| {
            pool.as_ref().is_some_and(|it| it.to_string() == name)
        };
        if rows.iter().any(|row| is_named(&row.parent))
            || claims.iter().any(|claim| is_named(&claim.pool))
        {
            return false;
        }
        let above: Vec<String> = inventory
            .pool_and_ancestors(name)
            .skip(1)
            .map(|it| it.name.to_string())
            .collect();
        let overlaps = |block: Prefix| {
            pool.status
                .allocated_cidrs
                .iter()
                .any(|it| it.0.overlaps(block))
        };
        let is_leased = |row: &PoolCreate| {
            leased_ranges(row).any(|range| {
                pool.status
                    .allocated_cidrs
                    .iter()
                    .any(|it| range.overlaps(it.0.into()))
            })
        };
        let is_in_the_way = |row: &&&PoolCreate| {
            let shares_name = row.aliases.iter().any(|it| it.name == name)
                || pool.status.aliases.iter().any(|it| it.name == row.name);
            shares_name
                || (above.contains(&row.name) && is_leased(row))
                || (!above.contains(&row.name)
                    && row.resolved_cidrs.iter().any(|it| overlaps(it.cidr.0))
                    && space_of(row).is_some_and(|it| it == pool.status.space.as_str()))
        };
        let is_in_its_place = |claim: &&ClaimCreate| {
            claim.exported.is_some()
                && claim
                    .pool
                    .as_ref()
                    .is_some_and(|it| above.contains(&it.to_string()))
                && claim
                    .cidr
                    .as_ref()
                    .and_then(|it| it.parse().ok())
                    .is_some_and(overlaps)
        };
        exported().any(|row| is_in_the_way(&row)) || claims.iter().any(is_in_its_place)
    };
    let in_use: BTreeSet<&Name> = (inventory.claims.values())
        .filter(|claim| !claim.is_from_backup || claim.host.is_some() || claim.cluster.is_some())
        .map(|claim| claim.pool.as_str())
        .chain(
            inventory
                .pools()
                .values()
                .filter(|pool| !pool.is_closed())
                .map(|pool| pool.name.as_str()),
        )
        .flat_map(|pool| inventory.pool_and_ancestors(pool).map(|it| &it.name))
        .collect();
    let pools = inventory
        .pools()
        .values()
        .filter(|pool| !in_use.contains(&pool.name) && contradicts(pool));
    let outdated: BTreeSet<&Name> = pools.map(|pool| &pool.name).collect();
    let is_topmost = |name: &&&Name| {
        inventory
            .pool_and_ancestors(name.as_str())
            .skip(1)
            .all(|it| !outdated.contains(&it.name))
    };
    outdated
        .iter()
        .filter(is_topmost)
        .map(|name| Name::clone(name))
        .collect()
}
