//! Places each option in the subnet, or in the pools and reservations that need another value.
//!
//! Kea 2.2 cannot suppress a subnet's option for a host. So an option that some clients must not get is not in the subnet.

use std::collections::BTreeSet;
use std::fmt::Write;

use ctl_servers::dhcp_option::{DhcpOptions, OptionCode, OptionValue};
use ctl_servers::kea::{KeaSubnet, items, option_code, option_value};
use ctl_servers::source::Location;
use serde_json::{Value, json};

use super::static_subnet::{StaticSubnet, static_entries, static_option};
use crate::dhcp::DhcpSubnet;
use crate::pool_options::PoolOptions;
use crate::warning::{Severity, Warnings};

/// The DHCP options that the Kea pools and reservations of a subnet inherit.
#[derive(Debug)]
pub(super) struct SubnetOptions<'a> {
    scope: KeaSubnet<'a>,
    /// The inherited options that are known to have ipamd's value.
    inherited: DhcpOptions,
}

impl<'a> SubnetOptions<'a> {
    /// Sets the DHCP options in the subnet's `entry`. The setting of an ipamd pool overrides the static file.
    pub(super) fn merge(
        statics: &'a StaticSubnet<'a>,
        subnet: &DhcpSubnet<'_>,
        entry: &mut Value,
        warnings: &mut Warnings,
    ) -> Self {
        let scope = statics.scope();
        let classes = static_entries(statics.file, "/Dhcp4", "client-classes");
        let mut options = Self {
            scope: scope.clone(),
            inherited: DhcpOptions::new(),
        };
        for code in OptionCode::ALL {
            let (name, value, stated) = (
                code.name(),
                subnet.options.values.get(&code),
                scope.option(code),
            );
            let is_in_all = subnet
                .all_options
                .iter()
                .all(|it| it.values.contains_key(&code));
            if let Some(value) = value.filter(|_| is_in_all) {
                options.inherited.insert(code, value.clone());
                if !stated.is_some_and(|it| agrees(it, code, value)) {
                    if let Some(own) = options.own_option(entry, code) {
                        warnings.push_at(statics.locate_option(code), format!(
                            "subnet {}: pool {} overrides {name} {} of the static file with {value}; edit the pool, or remove the option",
                            scope.prefix, subnet.options.pool.name, own["data"]
                        ));
                    }
                    for class in &classes {
                        let Some(own) = static_option(statics.file, &class.pointer, code) else {
                            continue;
                        };
                        // Print only a note here. `Effect::ClassOption` adds a warning if clients of the class had the
                        // class's value before.
                        warnings.push_as(Severity::Note, own.at, format!("subnet {}: its {name} overrides {} of the class {}; if the class has clients there, give pool {} the global value, or else use --accept", scope.prefix, own.value["data"], class.value["name"], subnet.options.pool.name));
                    }
                    options.set(entry, code, value);
                }
            }
        }
        options
    }

    /// Sets the DHCP options in the `entry` of a Kea pool or reservation. The entry's static options stay, because
    /// ipamd has no options for a single host or range.
    pub(super) fn apply(
        &self,
        entry: &mut Value,
        at: Option<&Location>,
        wanted: &PoolOptions<'_>,
        warnings: &mut Warnings,
    ) {
        for (&code, value) in &wanted.values {
            match self.own_option(entry, code) {
                Some(own) if !agrees(own, code, value) => {
                    let clients = entry.get("pool").unwrap_or(&entry["ip-address"]);
                    warnings.push_at(at, format!(
                        "pool {}: {clients} gets {} from the static file, not {value}; if that is intended, use --accept, or else remove the option",
                        wanted.pool.name,
                        code.name()
                    ));
                }
                None if self.inherited.get(&code) != Some(value) => self.set(entry, code, value),
                _ => {}
            }
        }
    }

    fn own_option<'b>(&self, entry: &'b Value, code: OptionCode) -> Option<&'b Value> {
        items(&entry["option-data"])
            .iter()
            .find(|it| option_code(it, self.scope.global) == Some(code))
    }

    fn set(&self, entry: &mut Value, code: OptionCode, value: &OptionValue) {
        let mut option = option_entry(code, value);
        if self
            .scope
            .option(code)
            .is_some_and(|it| it["always-send"] == true)
        {
            option["always-send"] = true.into();
        }
        let others = items(&entry["option-data"])
            .iter()
            .filter(|it| option_code(it, self.scope.global) != Some(code));
        entry["option-data"] = others.cloned().chain([option]).collect();
    }
}

/// Builds the entry of Kea's `option-data` that sets an option to `value`.
pub(crate) fn option_entry(code: OptionCode, value: &OptionValue) -> Value {
    if code != OptionCode::Routes {
        return json!({ "name": code.name(), "data": value.to_string() });
    }
    // Write the routes as hex bytes under the option's code, because Kea before 2.6 does not know this option.
    let mut digits = String::new();
    for byte in value.to_bytes() {
        write!(digits, "{byte:02X}").expect("writing to memory");
    }
    json!({ "code": code as u8, "csv-format": false, "data": digits })
}

/// Whether a static entry of `option-data` gives clients `value`. The entry may list further routers, or the routes in
/// another order.
pub(crate) fn agrees(entry: &Value, code: OptionCode, value: &OptionValue) -> bool {
    match (&option_value(code, entry), value) {
        (Some(OptionValue::Addresses(stated)), OptionValue::Addresses(wanted))
            if code == OptionCode::Routers =>
        {
            stated.starts_with(wanted)
        }
        (Some(OptionValue::Routes(stated)), OptionValue::Routes(wanted)) => {
            BTreeSet::from_iter(stated) == BTreeSet::from_iter(wanted)
        }
        (stated, _) => stated.as_ref() == Some(value),
    }
}
