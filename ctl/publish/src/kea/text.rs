//! The text of Kea's published file.

use std::collections::BTreeMap;
use std::fmt::{self, Display, Formatter};

use ctl_servers::kea::{parse_network, pool_range};
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};
use serde_json::{Value, json};

use crate::draft::generated_text;
use crate::served::ServedDhcp;

/// The keys that are printed first in a JSON object, because a line's beginning identifies its record.
const FIRST_KEYS: [&str; 5] = ["subnet", "pool", "hw-address", "ip-address", "name"];
/// The keys of the lists that are printed last in a JSON object, with each item on a new line.
const LIST_KEYS: [&str; 4] = ["pools", "reservations", "shared-networks", "subnet4"];

/// Prints JSON with a line for each subnet, pool and reservation.
pub(super) struct OneRecordPerLine<'a>(pub(super) &'a Value);

impl Display for OneRecordPerLine<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self.0 {
            Value::Array(list) => {
                f.write_str("[")?;
                for (index, item) in list.iter().enumerate() {
                    write!(f, "{}\n{}", if index == 0 { "" } else { "," }, Self(item))?;
                }
                f.write_str("\n]")
            }
            Value::Object(object) => {
                let mut members: Vec<_> = object.iter().collect();
                members.sort_by_key(|(key, _)| {
                    let rank = FIRST_KEYS.iter().take_while(|it| it != key).count();
                    (rank, LIST_KEYS.contains(&key.as_str()))
                });
                f.write_str("{")?;
                for (index, (key, value)) in members.into_iter().enumerate() {
                    f.write_str(if index == 0 { "" } else { ", " })?;
                    write_string(key, f)?;
                    f.write_str(": ")?;
                    if key == "Dhcp4" || LIST_KEYS.contains(&key.as_str()) {
                        Self(value).fmt(f)?;
                    } else if let Value::String(text) = value {
                        write_string(text, f)?;
                    } else {
                        value.fmt(f)?;
                    }
                }
                f.write_str("}")
            }
            other => other.fmt(f),
        }
    }
}

/// Writes a JSON string. Nearly all strings need no escapes, and copying those is much faster than serializing them.
fn write_string(text: &str, f: &mut Formatter<'_>) -> fmt::Result {
    if text.bytes().any(|it| matches!(it, ..b' ' | b'"' | b'\\')) {
        return Value::from(text).fmt(f);
    }
    ["\"", text, "\""]
        .into_iter()
        .try_for_each(|it| f.write_str(it))
}

/// Parses the JSON of a published file. Returns null for any other text.
pub(crate) fn parse_published(text: &str) -> Value {
    generated_text(text)
        .and_then(|it| serde_json::from_str(it).ok())
        .unwrap_or_default()
}

/// Reads the subnets, ranges and hosts of a published file from the beginnings of its lines, which is several times
/// faster than parsing its JSON.
pub(super) fn read_served(text: &str) -> ServedDhcp {
    let (mut served, mut hosts) = (ServedDhcp::default(), Vec::new());
    for line in generated_text(text).unwrap_or_default().lines() {
        let mut strings = line.split('"').skip(1).step_by(2);
        match std::array::from_fn::<_, 4, _>(|_| strings.next().unwrap_or_default()) {
            ["subnet", cidr, ..] => served.subnets.extend(parse_network(cidr)),
            ["pool", range, ..] => served.ranges.extend(pool_range(&json!({ "pool": range }))),
            ["hw-address", mac, "ip-address", address] => hosts.extend(
                address
                    .parse()
                    .ok()
                    .map(|it| (it, mac.to_ascii_lowercase())),
            ),
            _ => {}
        }
    }
    ServedDhcp {
        ranges: Range::coalesce(served.ranges),
        hosts: hosts.into_iter().collect(),
        ..served
    }
}

/// The id of each subnet in a published file.
pub(super) fn read_subnet_ids(text: &str) -> BTreeMap<Prefix, &str> {
    let lines = generated_text(text).unwrap_or_default().lines();
    let ids = lines.filter_map(|line| {
        let (cidr, rest) = line.strip_prefix("{\"subnet\": \"")?.split_once('"')?;
        // This pattern cannot match a nested `id`, because only the subnet's own keys are printed with a space after
        // the colon.
        let id = rest.split_once(", \"id\": ")?.1.split([',', '}']).next()?;
        Some((parse_network(cidr)?, id))
    });
    ids.collect()
}

/// The address and host name in a reservation's line of a published file.
pub(crate) fn named_host(line: &str) -> Option<(Address, &str)> {
    let value_of = |key: &str| line.split_once(key)?.1.split('"').next();
    let name = value_of("\"hostname\": \"")?.trim_end_matches('.');
    let address = value_of("\"ip-address\": \"")?.parse().ok()?;
    (!name.is_empty()).then_some((address, name))
}

/// Whether the configuration contains a password or secret, so that a copy of it must not be world-readable.
pub(crate) fn has_credentials(value: &Value) -> bool {
    match value {
        Value::Array(list) => list.iter().any(has_credentials),
        Value::Object(object) => object.iter().any(|(key, value)| {
            key.ends_with("password") || key.ends_with("secret") || has_credentials(value)
        }),
        _ => false,
    }
}
