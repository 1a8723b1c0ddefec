//! The settings that Kea's static file has for one of ipamd's subnets, and their lines in that file.
//!
//! After a split, resize or merge, the settings come from the static subnets that ipamd's subnet overlaps.

use std::collections::BTreeMap;
use std::iter::successors;

use ctl_servers::dhcp_option::{OptionCode, OptionValue};
use ctl_servers::kea::{KeaFile, KeaSubnet, items, option_code, option_value};
use ctl_servers::source::Location;
use ipam_types::prefix::{Address, Prefix};
use serde_json::{Value, json};

use crate::pool_options::netmask;

/// The keys of a Kea subnet or pool that `settings_of` does not count as parameters for its clients.
const NOT_SETTINGS: [&str; 9] = [
    "subnet",
    "pool",
    "id",
    "pool-id",
    "pools",
    "reservations",
    "option-data",
    "comment",
    "user-context",
];

/// An item of a list in the static file.
#[derive(Debug)]
pub(super) struct StaticEntry<'a> {
    pub(super) value: &'a Value,
    pub(super) at: &'a Location,
    pub(super) pointer: String,
}

#[derive(Debug)]
pub(super) struct StaticSubnet<'a> {
    pub(super) file: &'a KeaFile,
    pub(super) prefix: Prefix,
    /// The subnets of the static file from which this subnet takes its settings. They all have the same settings. Empty
    /// if the static file has nothing for this subnet.
    pub(super) sources: Vec<&'a KeaSubnet<'a>>,
    pub(super) pools: Vec<StaticEntry<'a>>,
    pub(super) reservations: Vec<StaticEntry<'a>>,
    /// The subnet's JSON object, without pools and reservations.
    own: Value,
}

/// The items of the list `key` in the object at a JSON pointer.
pub(super) fn static_entries<'a>(
    file: &'a KeaFile,
    object: &str,
    key: &str,
) -> Vec<StaticEntry<'a>> {
    let list = format!("{object}/{key}");
    let entry = |(index, value)| {
        let pointer = format!("{list}/{index}");
        StaticEntry {
            value,
            at: file.location(&pointer),
            pointer,
        }
    };
    let values = file.value.pointer(&list).map_or(&[][..], items);
    values.iter().enumerate().map(entry).collect()
}

impl<'a> StaticSubnet<'a> {
    /// Creates the static settings of ipamd's subnet `prefix`, with all pools and reservations of the static subnets
    /// `sources`.
    pub(super) fn new(file: &'a KeaFile, prefix: Prefix, sources: Vec<&'a KeaSubnet<'a>>) -> Self {
        let entries = |key| {
            sources
                .iter()
                .flat_map(|it| static_entries(file, &it.pointer, key))
                .collect()
        };
        Self {
            file,
            prefix,
            pools: entries("pools"),
            reservations: entries("reservations"),
            own: match sources.first() {
                Some(source) => adapted(source, prefix),
                None => json!({ "subnet": prefix.to_string() }),
            },
            sources,
        }
    }

    pub(super) fn scope(&self) -> KeaSubnet<'_> {
        let source = self.sources.first();
        KeaSubnet {
            pointer: source.map_or("/Dhcp4", |it| &it.pointer).to_owned(),
            prefix: self.prefix,
            own: &self.own,
            shared: source.map_or(&Value::Null, |it| it.shared),
            global: &self.file.value["Dhcp4"],
        }
    }

    /// Whether a split, resize or merge may have changed the subnet's id, so that its addresses may have DHCP leases
    /// under another id.
    pub(super) fn has_new_id(&self) -> bool {
        self.sources.iter().any(|it| {
            it.prefix != self.prefix && (it.own["id"].is_null() || it.own["id"] != self.own["id"])
        })
    }

    /// The parameters, options and shared network that the subnet's clients get besides the global settings, by name.
    pub(super) fn settings(&self) -> BTreeMap<String, String> {
        let mut settings = settings_of(&self.own);
        settings.extend(
            self.scope()
                .shared
                .get("name")
                .map(|it| ("shared network".to_owned(), it.to_string())),
        );
        settings
    }

    /// Returns the line that sets one of `keys` in the innermost scope around the subnet, or else the subnet's own
    /// line.
    pub(super) fn locate_parameter(&self, keys: &[&str]) -> &'a Location {
        let own = self.scope().pointer;
        let mut pointers =
            enclosing(&own).flat_map(|scope| keys.iter().map(move |key| format!("{scope}/{key}")));
        let pointer = pointers.find(|it| self.file.value.pointer(it).is_some());
        self.file.location(pointer.as_ref().unwrap_or(&own))
    }

    /// Returns the line of the static file that sets the option for this subnet, directly or by inheritance.
    pub(super) fn locate_option(&self, code: OptionCode) -> Option<&'a Location> {
        enclosing(&self.scope().pointer).find_map(|it| Some(static_option(self.file, it, code)?.at))
    }
}

/// Finds the option `code` in the `option-data` of the object at a JSON pointer.
pub(super) fn static_option<'a>(
    file: &'a KeaFile,
    object: &str,
    code: OptionCode,
) -> Option<StaticEntry<'a>> {
    let mut entries = static_entries(file, object, "option-data").into_iter();
    entries.find(|it| option_code(it.value, &file.value["Dhcp4"]) == Some(code))
}

/// The parameters and options of a subnet or pool, by name.
pub(super) fn settings_of(object: &Value) -> BTreeMap<String, String> {
    let members = object.as_object().into_iter().flatten();
    let parameters = members.filter(|(key, _)| !NOT_SETTINGS.contains(&key.as_str()));
    let mut settings: BTreeMap<_, _> = parameters
        .map(|(key, value)| (key.clone(), value.to_string()))
        .collect();
    for option in items(&object["option-data"]) {
        // Append instead of replacing, because one name or code can occur in several option spaces.
        *settings.entry(option_name(option)).or_default() += &option.to_string();
    }
    settings
}

pub(super) fn option_name(option: &Value) -> String {
    option["name"]
        .as_str()
        .map_or_else(|| format!("option {}", option["code"]), str::to_owned)
}

fn enclosing(pointer: &str) -> impl Iterator<Item = &str> {
    successors(Some(pointer), |it| Some(it.rsplit_once('/')?.0))
}

/// Returns a static subnet's own settings for use in the subnet `prefix`. The settings that depend on the CIDR, such as
/// relays, routers and the netmask, are adapted to `prefix`.
fn adapted(source: &KeaSubnet<'_>, prefix: Prefix) -> Value {
    // After a split, only the part with the static subnet's first address keeps the id.
    let keeps_id = prefix.contains_address(source.prefix.first());
    let members = source.own.as_object().into_iter().flatten();
    let members = members.filter(|(key, _)| {
        !matches!(key.as_str(), "pools" | "reservations") && (keeps_id || *key != "id")
    });
    let mut own: Value = members
        .map(|(key, value)| (key.clone(), value.clone()))
        .collect();
    if source.prefix == prefix {
        return own;
    }
    own["subnet"] = prefix.to_string().into();
    let has_left = |it: Address| source.prefix.contains_address(it) && !prefix.contains_address(it);
    if let Some(relay) = own.get("relay") {
        let all = items(&relay["ip-addresses"])
            .iter()
            .chain(relay.get("ip-address"));
        let relays: Vec<&Value> = all
            .filter(|it| {
                !it.as_str()
                    .and_then(|it| it.parse().ok())
                    .is_some_and(has_left)
            })
            .collect();
        own["relay"] = json!({ "ip-addresses": relays });
    }
    if let Some(Value::Array(options)) = own.get_mut("option-data") {
        options.retain_mut(|option| {
            let is = |code: u8, name: &str| {
                (option["code"] == code || option["name"] == name)
                    && option.get("space").is_none_or(|it| it == "dhcp4")
            };
            let data =
                if is(1, "subnet-mask") && option["data"] == netmask(source.prefix).to_string() {
                    netmask(prefix).to_string()
                } else if is(28, "broadcast-address")
                    && option["data"] == source.prefix.last().to_string()
                {
                    prefix.last().to_string()
                } else if is(3, "routers")
                    && option["csv-format"] != false
                    && let Some(OptionValue::Addresses(mut routers)) =
                        option_value(OptionCode::Routers, option)
                {
                    routers.retain(|it| !has_left((*it).into()));
                    OptionValue::Addresses(routers).to_string()
                } else {
                    return true;
                };
            option["data"] = data.into();
            option["data"] != ""
        });
    }
    own
}
