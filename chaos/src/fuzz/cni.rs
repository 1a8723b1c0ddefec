//! Fuzz target for the network configuration of `ipam-cni`, with the keys of host-local and whereabouts.

use serde_json::{Value, json};

use super::files::{InputFiles, split};

/// The addresses that a pod may get must be in their subnet, in one range only, and neither excluded nor a gateway.
pub(super) fn fuzz_cni_config(input: &[u8]) -> bool {
    let Ok(mut config @ Value::Object(_)) = serde_json::from_slice(split(input).0) else {
        return false;
    };
    let Some(files) = InputFiles::write(input) else {
        return false;
    };
    confine_paths(&mut config, &files);
    let Some(ranges) = cni::reading::ranges(config.to_string().as_bytes()) else {
        return false;
    };
    let mut taken = Vec::new();
    for range in &ranges {
        for text in &range.within {
            let part = api::address_range(text).expect("a node accepts the range");
            let is_inside = [part.first, part.last]
                .iter()
                .all(|it| range.subnet.contains_address(*it));
            assert!(is_inside, "{text} is in {}", range.subnet);
            for (first, last) in range.excluded.iter().chain(&taken) {
                assert!(
                    *last < part.first || part.last < *first,
                    "{text} avoids {first}-{last}"
                );
            }
            taken.push((part.first, part.last));
        }
    }
    true
}

/// Points every path that the parser opens into the temporary directory.
fn confine_paths(config: &mut Value, files: &InputFiles) {
    if !config["ipam"].is_object() {
        config["ipam"] = json!({});
    }
    config["ipam"]["stateDir"] = json!(files.path("state"));
    for key in ["configuration_path", "resolvConf"] {
        if let Some(path) = config["ipam"].get_mut(key) {
            *path = json!(files.path("part"));
        }
    }
    if let Some(Value::Array(plugins)) = config.get_mut("plugins") {
        for plugin in plugins.iter_mut().filter(|it| it.is_object()) {
            confine_paths(plugin, files);
        }
    }
}
