//! Gives a restored pool the exclusions, DHCP ranges and former addresses of its row.

use api::address_range;
use api::diff::Document;
use api::fields::Exclusion;
use api::requests::PoolCreate;
use api::views::{FormerAddresses, Pool};
use ipam_types::command::FormerUse;
use serde_json::json;

/// How far two deadlines of a former address may differ and still count as equal. Deadlines are converted between two
/// clocks, so equal deadlines can differ slightly.
const DEADLINE_TOLERANCE_MS: u64 = 1_000;

/// Whether the row is an export with the fields of state version 6, such as `formerAddresses`. In any other row, the
/// absence of those fields means nothing.
pub(crate) fn is_typed_export(row: &PoolCreate) -> bool {
    !row.resolved_cidrs.is_empty() && row.former_addresses.is_some()
}

/// The merge patch after which the pool reserves exactly what its export has.
pub(crate) fn replacing_patch(known: &Pool, row: &PoolCreate) -> Document {
    let mut patch = build_patch(known, row, &row.exclude, row.former_addresses.as_deref());
    if patch.contains_key("dhcpRanges") && is_typed_export(row) {
        patch.insert("dhcpGraceSeconds".to_owned(), 0.into());
    }
    patch
}

/// The merge patch that adds what the row reserves, and frees nothing.
pub(crate) fn adding_patch(known: &Pool, row: &PoolCreate) -> Document {
    let is_new = |one: &&Exclusion| {
        known
            .exclude
            .iter()
            .all(|has| has.addresses != one.addresses)
    };
    let exclude: Vec<Exclusion> = known
        .exclude
        .iter()
        .chain(row.exclude.iter().filter(is_new))
        .cloned()
        .collect();
    let former = row.former_addresses.as_ref().map(|stated| {
        let restored = known.status.former_addresses.iter().flatten();
        restored
            .flat_map(|one| unstated_parts(one, stated))
            .chain(stated.iter().cloned())
            .collect::<Vec<_>>()
    });
    build_patch(known, row, &exclude, former.as_deref())
}

fn build_patch(
    known: &Pool,
    row: &PoolCreate,
    exclude: &[Exclusion],
    former: Option<&[FormerAddresses]>,
) -> Document {
    let mut patch = Document::new();
    if known.exclude != exclude {
        patch.insert("exclude".to_owned(), json!(exclude));
    }
    if known.dhcp_ranges != row.dhcp_ranges && (is_typed_export(row) || !row.dhcp_ranges.is_empty())
    {
        patch.insert("dhcpRanges".to_owned(), json!(row.dhcp_ranges));
    }
    // Send `formerAddresses` with every non-empty patch. Without it, a closed pool would infer former addresses from
    // the reasons of new exclusions.
    if let Some(former) = former.filter(|it| !patch.is_empty() || !has_former_addresses(known, it))
    {
        patch.insert("formerAddresses".to_owned(), json!(former));
    }
    patch
}

/// Whether the pool has exactly the `wanted` former addresses. A restore postpones deadlines, so a later deadline
/// counts as equal.
fn has_former_addresses(pool: &Pool, wanted: &[FormerAddresses]) -> bool {
    let present = pool.status.former_addresses.as_deref().unwrap_or_default();
    let is_same = |has: &FormerAddresses, wanted: &FormerAddresses| {
        let lasts = match (has.reclaim_at, wanted.reclaim_at) {
            (Some(has), Some(wanted)) => has.0 + DEADLINE_TOLERANCE_MS >= wanted.0,
            (has, wanted) => has == wanted,
        };
        lasts && has.addresses == wanted.addresses && has.was == wanted.was
    };
    present.len() == wanted.len()
        && wanted
            .iter()
            .all(|one| present.iter().any(|has| is_same(has, one)))
}

/// Returns the parts of the former addresses `one` that no `stated` entry covers. DHCP ranges and other entries are
/// compared separately, because a former gateway can lie in a former range.
fn unstated_parts(one: &FormerAddresses, stated: &[FormerAddresses]) -> Vec<FormerAddresses> {
    let is_range = |it: &FormerAddresses| it.was == FormerUse::DhcpRange.as_str();
    let holes = stated
        .iter()
        .filter(|it| is_range(it) == is_range(one))
        .filter_map(|it| address_range(&it.addresses));
    let parts = address_range(&one.addresses).map(|range| range.without(holes));
    parts
        .into_iter()
        .flatten()
        .map(|part| FormerAddresses {
            addresses: part.to_string(),
            ..one.clone()
        })
        .collect()
}
