//! Takes the subnets and reservations from Kea's configuration.

use std::path::Path;

use ctl_servers::dhcp_option::OptionCode;
use ctl_servers::kea::{
    self, KeaFile, KeaSubnet, items, option_code, option_value, pool_range, reserved_address,
    reserved_mac,
};
use ctl_servers::source::{Location, WHOLE_RANGES_PREFIX, readable};
use serde_json::Value;

use crate::facts::servers::{HostFact, HostSource, ServerFacts, SubnetFact};
use crate::grid::ImportTable;
use crate::read::formats::objects::JsonTableBuilder;

pub(super) fn read_kea(
    path: &Path,
    text: &str,
    grids: &mut Vec<ImportTable>,
) -> Result<ServerFacts, String> {
    let (file, name) = (KeaFile::parse(path, text)?, Location::start_of(path).file);
    let subnets =
        kea::checked_subnets(&file.value).map_err(|reason| format!("{name}: {reason}"))?;
    let (mut facts, global) = (ServerFacts::default(), &file.value["Dhcp4"]);
    if let Some((list, _)) = text
        .strip_prefix(WHOLE_RANGES_PREFIX)
        .and_then(|it| it.split_once(';'))
    {
        facts
            .whole_ranges
            .extend(list.split(' ').filter_map(api::address_range));
    }
    for subnet in &subnets {
        add_subnet(&mut facts, file.location(&subnet.pointer), subnet)?;
        for (index, entry) in items(&subnet.own["reservations"]).iter().enumerate() {
            let at = file.location(&format!("{}/reservations/{index}", subnet.pointer));
            add_reservation(
                &mut facts,
                at,
                entry,
                Some(subnet).filter(|it| it.uses_own_reservations()),
            );
        }
    }
    for (index, entry) in items(&global["reservations"]).iter().enumerate() {
        let address = reserved_address(entry);
        let subnet = subnets
            .iter()
            .find(|it| address.is_some_and(|address| it.prefix.contains_address(address)));
        let at = file.location(&format!("/Dhcp4/reservations/{index}"));
        add_reservation(
            &mut facts,
            at,
            entry,
            subnet.filter(|it| it.uses_global_reservations()),
        );
    }
    for key in ["hosts-database", "hosts-databases", "config-control"] {
        if global.get(key).is_some() {
            facts.remarks.push(format!(
                "warning: {name}: the addresses in its {key} are not imported, and stay free"
            ));
        }
    }
    if let Value::Object(other) = &file.value["Dhcp6"] {
        let mut objects = JsonTableBuilder::new(&name);
        objects.add(other);
        grids.extend(objects.into_tables());
    }
    Ok(facts)
}

fn add_subnet(
    facts: &mut ServerFacts,
    at: &Location,
    subnet: &KeaSubnet<'_>,
) -> Result<(), String> {
    let (prefix, pools) = (subnet.prefix, items(&subnet.own["pools"]));
    let ranges: Vec<_> = pools.iter().filter_map(pool_range).collect();
    if let Some(range) = ranges
        .iter()
        .find(|it| !it.without([prefix.into()]).is_empty())
    {
        return Err(format!(
            "{at}: the pool {range} is not in the subnet {prefix}"
        ));
    }
    let parse = |entry| {
        let code = option_code(entry, subnet.global)?;
        Some((code, option_value(code, entry)?))
    };
    let effective = OptionCode::ALL
        .into_iter()
        .filter_map(|code| subnet.option(code));
    let members = [
        pools,
        items(&subnet.own["reservations"]),
        items(&subnet.global["client-classes"]),
    ];
    let of_members = members
        .into_iter()
        .flatten()
        .flat_map(|it| items(&it["option-data"]));
    for (code, value) in effective.clone().chain(of_members).filter_map(parse) {
        facts.add_routers(at, code, &value);
    }
    for entry in effective.clone().filter(|it| parse(it).is_none()) {
        facts
            .remarks
            .push(format!("{at}: the pool cannot express {entry}"));
    }
    facts.subnets.push(SubnetFact {
        ranges,
        options: effective.filter_map(parse).collect(),
        ..SubnetFact::new(at, prefix)
    });
    Ok(())
}

/// Adds a Kea host reservation as a host. `subnet` is the subnet that uses the reservation. If it is `None`, the
/// address is still claimed, but without the MAC address, so that it does not become an active DHCP reservation.
fn add_reservation(
    facts: &mut ServerFacts,
    at: &Location,
    entry: &Value,
    subnet: Option<&KeaSubnet<'_>>,
) {
    let mut name = entry["hostname"].as_str().unwrap_or_default().to_owned();
    if let Some(suffix) = subnet
        .and_then(KeaSubnet::qualifying_suffix)
        .map(|it| format!(".{it}"))
        && !(name.is_empty() || name.ends_with('.') || name.to_ascii_lowercase().ends_with(&suffix))
    {
        name += &suffix;
    }
    let comment = entry
        .get("comment")
        .unwrap_or(&entry["user-context"]["comment"]);
    let fact = HostFact {
        mac: subnet.and(reserved_mac(entry)),
        note: readable(comment.as_str().unwrap_or_default()),
        ..HostFact::new(at, HostSource::Reservation, &name)
    };
    facts
        .hosts
        .extend(reserved_address(entry).map(|address| (address, fact)));
}
