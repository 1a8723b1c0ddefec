//! Finds the subnets of Kea's configuration, and what each inherits from its shared network and the global scope.

use api::host_labels::parse_mac;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Prefix};
use serde_json::Value;

use crate::dhcp_option::{OptionCode, OptionValue};

/// An entry of a `subnet4` list.
#[derive(Debug, Clone)]
pub struct KeaSubnet<'a> {
    /// The JSON pointer of the subnet's entry, such as `/Dhcp4/subnet4/0`.
    pub pointer: String,
    /// The subnet's CIDR.
    pub prefix: Prefix,
    /// The subnet's own JSON object.
    pub own: &'a Value,
    /// The JSON object of the shared network that contains the subnet, or null.
    pub shared: &'a Value,
    /// The global settings: the value of `Dhcp4`. Null if the file is only a list of subnets.
    pub global: &'a Value,
}

/// The subnets of a whole configuration or of a bare `subnet4` list, in the order in which Kea 2.2 numbers the subnets
/// that state no id.
pub fn subnets(root: &Value) -> Result<Vec<KeaSubnet<'_>>, String> {
    let global = &root["Dhcp4"];
    let mut lists = match root {
        Value::Array(_) => vec![(String::new(), root, &Value::Null)],
        _ if global.is_object() => vec![(
            "/Dhcp4/subnet4".to_owned(),
            &global["subnet4"],
            &Value::Null,
        )],
        _ => return Err("it is neither a list of subnets nor an object with Dhcp4".to_owned()),
    };
    for (index, shared) in items(&global["shared-networks"]).iter().enumerate() {
        let pointer = format!("/Dhcp4/shared-networks/{index}/subnet4");
        lists.push((pointer, &shared["subnet4"], shared));
    }
    lists.rotate_left(1);
    let mut subnets = Vec::new();
    for (pointer, list, shared) in lists {
        for (index, own) in items(list).iter().enumerate() {
            let prefix = own["subnet"].as_str().and_then(parse_network);
            let prefix = prefix
                .ok_or_else(|| format!("the subnet {} is not an IPv4 CIDR", own["subnet"]))?;
            let pointer = format!("{pointer}/{index}");
            subnets.push(KeaSubnet {
                pointer,
                prefix,
                own,
                shared,
                global,
            });
        }
    }
    Ok(subnets)
}

/// Like `subnets`, but first validates the lists, pools and reserved addresses. Use this for a file that
/// `ipamctl publish` did not write.
pub fn checked_subnets(root: &Value) -> Result<Vec<KeaSubnet<'_>>, String> {
    items(root)
        .iter()
        .chain([&root["Dhcp4"]])
        .try_for_each(check_lists)?;
    subnets(root)
}

/// Refuses malformed lists, pool ranges and reserved addresses, which `items`, `pool_range` and `reserved_address`
/// would silently skip.
fn check_lists(scope: &Value) -> Result<(), String> {
    for key in [
        "shared-networks",
        "subnet4",
        "pools",
        "reservations",
        "option-data",
    ] {
        let Some(list) = scope.get(key) else {
            continue;
        };
        if !list.is_array() || !items(list).iter().all(Value::is_object) {
            return Err(format!("{key} is not a list of objects"));
        }
        for item in items(list) {
            let address = item
                .get("ip-address")
                .filter(|it| *it != "" && *it != "0.0.0.0");
            match (key, address) {
                ("pools", _) if pool_range(item).is_none() => {
                    return Err(format!(
                        "the pool {} is not a range or a CIDR",
                        item["pool"]
                    ));
                }
                ("reservations", Some(address)) if reserved_address(item).is_none() => {
                    return Err(format!("the ip-address {address} is not an IPv4 address"));
                }
                _ => check_lists(item)?,
            }
        }
    }
    Ok(())
}

impl<'a> KeaSubnet<'a> {
    /// The subnet's own or inherited value of a parameter.
    pub fn parameter(&self, key: &str) -> Option<&'a Value> {
        self.scopes().find_map(|scope| scope.get(key))
    }

    /// The subnet's own or inherited entry of `option-data` for this option.
    pub fn option(&self, code: OptionCode) -> Option<&'a Value> {
        let mut entries = self.scopes().flat_map(|scope| items(&scope["option-data"]));
        entries.find(|entry| option_code(entry, self.global) == Some(code))
    }

    /// The domain that Kea appends to host names, in lower case and without a trailing dot.
    pub fn qualifying_suffix(&self) -> Option<String> {
        let former = &self.global["dhcp-ddns"]["qualifying-suffix"];
        let suffix = self.parameter("ddns-qualifying-suffix").unwrap_or(former);
        let suffix = suffix.as_str()?.trim_end_matches('.');
        (!suffix.is_empty()).then(|| suffix.to_ascii_lowercase())
    }

    /// Whether Kea uses the reservations in the subnet's own list.
    pub fn uses_own_reservations(&self) -> bool {
        self.reservation_flag("reservations-in-subnet", &["all", "out-of-pool"])
            .unwrap_or(true)
    }

    /// Whether Kea uses the global reservations for the subnet's clients.
    pub fn uses_global_reservations(&self) -> bool {
        self.reservation_flag("reservations-global", &["global"]) == Some(true)
    }

    /// Whether Kea keeps the addresses of the subnet's own reservations from other clients, even if those addresses are
    /// in a dynamic range.
    pub fn protects_reservations_in_ranges(&self) -> bool {
        self.uses_own_reservations()
            && self.reservation_flag("reservations-out-of-pool", &["out-of-pool"]) != Some(true)
    }

    /// Returns the subnet's own or inherited value of the boolean parameter `key`. The older parameter
    /// `reservation-mode` also counts: it means true if its value is in `modes`.
    fn reservation_flag(&self, key: &str, modes: &[&str]) -> Option<bool> {
        self.scopes().find_map(|scope| {
            let mode = scope["reservation-mode"].as_str();
            scope[key].as_bool().or(mode.map(|it| modes.contains(&it)))
        })
    }

    fn scopes(&self) -> impl Iterator<Item = &'a Value> + use<'a> {
        [self.own, self.shared, self.global].into_iter()
    }
}

/// The items of a list; none for any other value.
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// The addresses of an entry of `pools`.
pub fn pool_range(pool: &Value) -> Option<Range> {
    let text = pool["pool"].as_str()?.replace([' ', '\t'], "");
    let Some((first, last)) = text.split_once('-') else {
        return parse_network(&text).map(Range::from);
    };
    let (first, last) = (
        Address::V4(first.parse().ok()?),
        Address::V4(last.parse().ok()?),
    );
    (first <= last).then_some(Range { first, last })
}

/// The address of an entry of `reservations`.
pub fn reserved_address(reservation: &Value) -> Option<Address> {
    let address = Address::V4(reservation["ip-address"].as_str()?.parse().ok()?);
    (!address.is_unspecified()).then_some(address)
}

/// The MAC address of an entry of `reservations`, in ipamd's notation.
pub fn reserved_mac(reservation: &Value) -> Option<String> {
    parse_mac(reservation["hw-address"].as_str()?.trim_start_matches("0x")).ok()
}

/// The option that an entry of `option-data` sets for all clients, if ipamd models it.
pub fn option_code(entry: &Value, global: &Value) -> Option<OptionCode> {
    let is_standard = |it: &Value| it.get("space").is_none_or(|space| space == "dhcp4");
    let mut definitions = items(&global["option-def"]).iter();
    let defined = definitions.find(|it| is_standard(it) && it["name"] == entry["name"]);
    let number = entry.get("code").or(defined.map(|it| &it["code"]));
    let code = OptionCode::ALL.into_iter().find(|code| match number {
        Some(number) => *number == *code as u8,
        None => entry["name"] == code.name(),
    });
    code.filter(|_| is_standard(entry) && items(&entry["client-classes"]).is_empty())
}

/// Parses the value of an entry of `option-data`. Returns `None` if the option is never sent, or has an unknown
/// notation.
pub fn option_value(code: OptionCode, entry: &Value) -> Option<OptionValue> {
    let data = entry["data"]
        .as_str()
        .filter(|_| entry["never-send"] != true)?;
    if entry["csv-format"] != false
        && let Some(value) = code.parse_list(data)
    {
        return Some(value);
    }
    let groups = data.trim_start_matches("0x").split([' ', ':']);
    let pairs = groups.flat_map(|group| group.as_bytes().rchunks(2).rev());
    let bytes = pairs.map(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok());
    code.parse_bytes(&bytes.collect::<Option<Vec<u8>>>()?)
}

/// Parses an IPv4 CIDR. Host bits are allowed and cleared, because Kea accepts them.
pub fn parse_network(text: &str) -> Option<Prefix> {
    let (address, length) = text.split_once('/')?;
    Prefix::around(
        Address::V4(address.trim().parse().ok()?),
        length.trim().parse().ok()?,
    )
}
