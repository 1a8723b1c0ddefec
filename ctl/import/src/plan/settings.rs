//! Compares a DHCP server's subnet with its pool.

use api::address_range;
use api::views::Pool;
use ctl_servers::dhcp_option::{OptionCode, OptionValue};
use ipam_types::command::Range;
use ipam_types::network_config::SCOPE_LINK;
use serde_json::{Value, json};

use crate::facts::servers::SubnetFact;

pub(crate) const RANGES_FIELD: &str = "dhcpRanges";

/// A field of a pool that differs from the file.
pub(crate) struct Setting {
    /// The field's path, such as `dns.search`.
    pub(crate) field: &'static str,
    pub(crate) value: Value,
    /// Whether the pool has a different value for the field, as opposed to no value.
    pub(crate) is_contradicted: bool,
}

/// Returns the settings of a DHCP server's subnet that its pool lacks or contradicts. Without a pool, returns all
/// settings of the subnet.
pub(crate) fn differing_settings(subnet: &SubnetFact, pool: Option<&Pool>) -> Vec<Setting> {
    let mut settings = Vec::new();
    let mut status = json!(pool.map(|it| &it.status));
    // Leave the pool's IPv6 name servers out of the comparison, because the server's file cannot have them.
    if let Some(Value::Array(servers)) = status.pointer_mut("/dns/nameservers") {
        servers.retain(|it| it.as_str().is_some_and(|it| !it.contains(':')));
    }
    let cidr = pool.and_then(|it| {
        it.status
            .cidrs
            .iter()
            .find(|it| [it.cidr.0, it.subnet.0].contains(&subnet.prefix))
    });
    let mut add = |field, value: Value, present: &Value| {
        if !value.is_null() && value != *present {
            settings.push(Setting {
                field,
                value,
                is_contradicted: !present.is_null(),
            });
        }
    };
    if let Some(cidr) = cidr {
        add(
            "subnet",
            json!(subnet.prefix.to_string()),
            &json!(cidr.subnet),
        );
    }
    for (code, value) in &subnet.options {
        match (code, value) {
            (_, OptionValue::Number(mtu)) => add("mtu", json!(mtu), &status["mtu"]),
            (OptionCode::NameServers, _) => add(
                "dns.nameservers",
                json!(value.items()),
                &status["dns"]["nameservers"],
            ),
            (OptionCode::Domain, _) => add(
                "dns.domain",
                json!(value.to_string()),
                &status["dns"]["domain"],
            ),
            (OptionCode::Search, _) => {
                add("dns.search", json!(value.items()), &status["dns"]["search"]);
            }
            _ => {}
        }
    }
    let gateway = subnet
        .gateway()
        .filter(|it| subnet.prefix.contains_address(*it));
    let present = cidr.and_then(|it| Some(it.gateway?.to_string()));
    // If the pool resolves no gateway, compare with its own setting, so that `off` counts as a contradiction.
    add(
        "gateway",
        json!(gateway),
        &json!(present.or_else(|| pool?.gateway.clone())),
    );
    add("routes", json!(routes(subnet)), &status["routes"]);
    // Only add DHCP ranges, and never remove any: this server leases the file's ranges, and another server may lease
    // the pool's other ranges.
    let mut texts = pool.map_or_default(|it| it.dhcp_ranges.clone());
    let present: Vec<Range> = texts.iter().filter_map(|it| address_range(it)).collect();
    let missing = Range::coalesce(
        subnet
            .ranges
            .iter()
            .flat_map(|it| it.without(present.iter().copied())),
    );
    texts.extend(missing.iter().map(|it| format!("{}-{}", it.first, it.last)));
    add(
        RANGES_FIELD,
        json!((!missing.is_empty()).then_some(texts)),
        &Value::Null,
    );
    settings
}

/// Returns the pool routes from which `ipamctl publish` would write the subnet's option of static routes again. They
/// omit the default route through the gateway, because `publish` always adds that route (RFC 3442).
fn routes(subnet: &SubnetFact) -> Option<Vec<Value>> {
    let OptionValue::Routes(all) = subnet.options.get(&OptionCode::Routes)? else {
        return None;
    };
    let own = all
        .iter()
        .filter(|(to, hop)| to.length() > 0 || subnet.gateway() != Some((*hop).into()));
    let own = own.map(|(to, hop)| match to.to_string() {
        dst if hop.is_unspecified() => json!({ "dst": dst, "scope": SCOPE_LINK }),
        dst => json!({ "dst": dst, "gw": hop }),
    });
    let has_default = subnet.gateway().is_none() || all.iter().any(|(to, _)| to.length() == 0);
    Some(own.collect::<Vec<_>>()).filter(|it| has_default && !it.is_empty())
}
