//! Reduces a configuration of Kea to forms that can be compared, whatever its order and notation.

use std::collections::BTreeMap;

use ctl_servers::kea::{
    self, items, option_code, option_value, pool_range, reserved_address, reserved_mac,
};
use ipam_types::command::Range;
use serde_json::Value;

use crate::differences::Records;
use crate::served::ServedDhcp;

const OTHER_IDENTIFIERS: [&str; 5] = ["hw-address", "client-id", "duid", "circuit-id", "flex-id"];

/// Returns the subnets, ranges and fixed hosts of a Kea configuration. An invalid configuration yields no subnets.
pub(crate) fn served(root: &Value) -> ServedDhcp {
    let subnets = kea::subnets(root).unwrap_or_default();
    let all = |key| all_entries(root, key);
    ServedDhcp {
        subnets: subnets.iter().map(|it| it.prefix).collect(),
        ranges: Range::coalesce(all("pools").filter_map(pool_range)),
        hosts: all("reservations")
            .filter_map(|it| reserved_address(it).zip(reserved_mac(it)))
            .collect(),
    }
}

/// Returns the items of the list `key`, which is `pools` or `reservations`, from every subnet and from the global
/// scope.
fn all_entries<'a>(root: &'a Value, key: &'a str) -> impl Iterator<Item = &'a Value> {
    let subnets = kea::subnets(root).into_iter().flatten().map(|it| it.own);
    subnets
        .chain([&root["Dhcp4"]])
        .flat_map(move |scope| items(&scope[key]))
}

/// Converts a Kea configuration to records that can be compared. The result has no subnets if the configuration is
/// invalid.
pub(crate) fn records(root: &Value) -> Records {
    let (mut records, global) = (Records::new(), &root["Dhcp4"]);
    add_record(&mut records, "Dhcp4".to_owned(), global, global);
    for shared in items(&global["shared-networks"]) {
        add_record(
            &mut records,
            format!("shared network {}", shared["name"]),
            shared,
            global,
        );
    }
    for subnet in kea::subnets(root).unwrap_or_default() {
        let name = format!("subnet {}", subnet.prefix);
        add_record(&mut records, name.clone(), subnet.own, global);
        let shared = subnet
            .shared
            .get("name")
            .map(|it| ("shared network".to_owned(), it.to_string()));
        records.entry(name).or_default().extend(shared);
    }
    records
}

fn add_record(records: &mut Records, name: String, object: &Value, global: &Value) {
    let mut fields = BTreeMap::new();
    for (key, value) in object.as_object().into_iter().flatten() {
        match key.as_str() {
            "subnet" | "pool" | "hw-address" | "subnet4" | "shared-networks" => {}
            "hostname" if value == "" => {}
            "option-data" => {
                fields.extend(items(value).iter().flat_map(|it| option_fields(it, global)));
            }
            "pools" | "reservations" => {
                for item in items(value) {
                    add_record(records, format!("{name}, {}", describe(item)), item, global);
                }
            }
            _ => drop(fields.insert(key.clone(), value.to_string())),
        }
    }
    records.insert(name, fields);
}

/// Names a Kea pool or reservation for messages, such as `reservation aa:bb:cc:dd:ee:ff`.
pub(super) fn describe(item: &Value) -> String {
    if let Some(range) = pool_range(item) {
        return format!("pool {range}");
    }
    let other = || {
        OTHER_IDENTIFIERS
            .iter()
            .find_map(|key| Some(format!("{key} {}", item.get(key)?)))
    };
    format!(
        "reservation {}",
        reserved_mac(item).or_else(other).unwrap_or_default()
    )
}

/// Converts an entry of `option-data` to fields that can be compared. An option that ipamd models becomes the field
/// `option NAME`, plus a field for `always-send` if that is set. Any other option becomes one field with the whole
/// entry.
fn option_fields(entry: &Value, global: &Value) -> Vec<(String, String)> {
    let known =
        option_code(entry, global).and_then(|it| Some((it.name(), option_value(it, entry)?)));
    let Some((name, value)) = known else {
        return vec![(format!("option-data {entry}"), "set".to_owned())];
    };
    let flag = (entry["always-send"] == true)
        .then(|| (format!("always-send of {name}"), "true".to_owned()));
    flag.into_iter()
        .chain([(format!("option {name}"), value.to_string())])
        .collect()
}
