//! Parses `ipam.nodeLabels`: the labels whose values a pool must share with the host, such as its rack.

use api::pool_selector::PoolSelector;
use ipam_types::name::LABEL_KEY_BYTES_MAX;

use super::fields::JsonFieldReader;
use crate::failure::CniError;

/// Returns the label keys, or an empty list if the configuration has no `nodeLabels`. `selectors` are the entries of
/// `ipam.poolSelector`.
pub(super) fn parse_node_label_keys(
    top_level: &JsonFieldReader,
    ipam: &mut JsonFieldReader,
    selectors: &[PoolSelector],
) -> Result<Vec<String>, CniError> {
    let keys: Vec<String> = ipam.take("nodeLabels")?.unwrap_or_default();
    // Other keys outside `ipam` belong to the main plugin, and are ignored. Without this key, the selectors would match the
    // pools of all racks.
    if keys.is_empty() && !selectors.is_empty() && top_level.has_nonempty_value("nodeLabels") {
        return Err(CniError::invalid_config(
            "nodeLabels is outside the ipam section, where it has no effect: move it beside ipam.poolSelector",
        ));
    }
    for key in &keys {
        if selectors.is_empty() {
            return Err(CniError::invalid_config(
                "ipam.nodeLabels needs ipam.poolSelector, to which it adds the host's labels",
            ));
        }
        let is_key_byte = |byte: u8| byte.is_ascii_alphanumeric() || b"._/-".contains(&byte);
        if !(1..=LABEL_KEY_BYTES_MAX).contains(&key.len()) || !key.bytes().all(is_key_byte) {
            return Err(CniError::invalid_config(format!(
                "ipam.nodeLabels has {key:?}, not a label key of at most {LABEL_KEY_BYTES_MAX} characters, such as \"rack\""
            )));
        }
        let mut fixed = selectors.iter().map(|selector| &selector.match_labels.0);
        if fixed.any(|labels| labels.contains_key(key)) {
            return Err(CniError::invalid_config(format!(
                "the label {key} is in both ipam.nodeLabels and ipam.poolSelector.matchLabels: remove one of them"
            )));
        }
    }
    Ok(keys)
}
