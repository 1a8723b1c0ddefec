//! Decides whether a pool's document needs a resize, which an edit cannot do.

use api::requests::PoolResize;
use ipam_types::prefix::Prefix;
use serde_json::{Map, Value};

/// The fields that give a pool its blocks.
const POOL_BLOCK_FIELDS: [&str; 3] = ["cidrs", "cidr", "prefixLength"];

/// Returns the resize request that applies a patch's change of the pool's blocks, or `None` if the patch needs no
/// resize. A change of `cidrs` to wholly different addresses never counts as a resize.
pub fn request(patch: &Map<String, Value>, pool: &Value) -> Option<PoolResize> {
    let (held, is_child) = (
        parse_sorted_blocks(&pool["status"]["allocatedCIDRs"]),
        !pool["parent"].is_null(),
    );
    let Some(wanted) = blocks_in_patch(patch) else {
        let length = u8::try_from(patch.get("prefixLength")?.as_u64()?).ok()?;
        let differs = !matches!(*held, [only] if only.length() == length);
        return (is_child && differs).then(|| PoolResize {
            prefix_length: Some(length),
            ..PoolResize::default()
        });
    };
    // A new block needs a resize only if it overlaps a current block. A root pool's unchanged CIDR does not count,
    // because an ordinary edit can add and remove whole CIDRs of a root pool.
    let needs_resize = |new: &Prefix| {
        held.iter()
            .any(|old| old.overlaps(*new) && (is_child || old != new))
    };
    (wanted != held && wanted.iter().any(needs_resize)).then(|| PoolResize {
        cidrs: wanted.iter().map(Prefix::to_string).collect(),
        ..PoolResize::default()
    })
}

/// Removes a child pool's block fields from the patch if they only restate the pool's current blocks. An edit that
/// contained these fields would be refused.
pub(super) fn remove_redundant_size_fields(patch: &mut Map<String, Value>, pool: &Value) {
    let held = parse_sorted_blocks(&pool["status"]["allocatedCIDRs"]);
    let has_settings = json_array_items(patch.get("cidrs")).any(Value::is_object);
    let is_restated = match blocks_in_patch(patch) {
        Some(wanted) => wanted == held && !has_settings,
        None => {
            matches!(*held, [only] if patch.get("prefixLength").is_some_and(|length| *length == only.length()))
        }
    };
    if is_restated && !pool["parent"].is_null() {
        patch.retain(|field, _| !POOL_BLOCK_FIELDS.contains(&field.as_str()));
    }
}

/// The blocks that a patch lists, sorted.
fn blocks_in_patch(patch: &Map<String, Value>) -> Option<Vec<Prefix>> {
    let mut stated = ["cidrs", "cidr"]
        .into_iter()
        .filter_map(|field| patch.get(field));
    stated
        .find(|value| !value.is_null())
        .map(parse_sorted_blocks)
}

/// Parses one CIDR or a list of CIDRs into sorted blocks. Each CIDR is a string, or an object with the field `cidr`.
fn parse_sorted_blocks(value: &Value) -> Vec<Prefix> {
    let all = json_array_items(Some(value)).chain([value]);
    let mut blocks: Vec<Prefix> = all
        .filter_map(|one| one.get("cidr").unwrap_or(one).as_str()?.parse().ok())
        .collect();
    blocks.sort();
    blocks
}

fn json_array_items(list: Option<&Value>) -> impl Iterator<Item = &Value> {
    list.and_then(Value::as_array).into_iter().flatten()
}
