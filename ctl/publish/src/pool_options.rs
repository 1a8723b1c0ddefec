//! Translates a pool's network settings to DHCP options, and says what DHCP cannot express.

use std::net::{Ipv4Addr, Ipv6Addr};

use api::network_config::Route;
use api::views::ResolvedCidr;
use ctl_servers::dhcp_option::{DhcpOptions, OptionCode, OptionValue};
use ipam_types::network_config::SCOPE_LINK;
use ipam_types::prefix::{Address, Prefix};

use crate::inventory::InventoryPool;

/// The most bytes in one DHCP option. dnsmasq does not split a longer option (RFC 3396), and few clients would join the
/// parts.
const OPTION_BYTES_MAX: usize = 255;
/// The total size of a pool's DHCP options above which `publish` warns. A client need not accept more than 312 bytes of
/// options (RFC 2131 §2), and the server adds its own.
const ALL_OPTIONS_BYTES_SAFE: usize = 200;
const MAIN_TABLE: u32 = 254;

/// The DHCP options that the clients in one IPv4 CIDR of a pool get.
#[derive(Debug)]
pub(crate) struct PoolOptions<'a> {
    pub(crate) pool: &'a InventoryPool,
    pub(crate) values: DhcpOptions,
    /// Warnings about the pool's settings that DHCP clients will not get, or may not get.
    pub(crate) warnings: Vec<String>,
    /// Notes about the pool's settings that only IPv6 clients can use.
    pub(crate) notes: Vec<String>,
}

impl<'a> PoolOptions<'a> {
    pub(crate) fn new(pool: &'a InventoryPool, cidr: &ResolvedCidr) -> Self {
        let mut options = Self {
            pool,
            values: DhcpOptions::new(),
            warnings: Vec::new(),
            notes: Vec::new(),
        };
        let (dns, gateway) = (&pool.dns, cidr.gateway.and_then(as_ipv4));
        options.add_list(OptionCode::Routers, gateway);
        options.add_list(OptionCode::NameServers, dns.nameservers.iter().flatten());
        options.add_list(OptionCode::Domain, &dns.domain);
        options.add_list(OptionCode::Search, dns.search.iter().flatten());
        options.add_list(OptionCode::Mtu, pool.mtu);
        options.add_routes(gateway);
        if dns.options.as_ref().is_some_and(|it| !it.is_empty()) {
            options.warn("DHCP cannot express resolver options");
        }
        let bytes: usize = options.values.values().map(|it| it.to_bytes().len()).sum();
        if bytes > ALL_OPTIONS_BYTES_SAFE {
            options.warn(&format!("its options have {bytes} bytes, so a client that accepts only small packets may not get all"));
        }
        options
    }

    fn add_list(&mut self, code: OptionCode, items: impl IntoIterator<Item = impl ToString>) {
        let (valid, invalid): (Vec<String>, Vec<String>) = items
            .into_iter()
            .map(|item| item.to_string())
            .partition(|item| !item.contains(',') && code.parse_list(item).is_some());
        for item in invalid {
            let text = format!("DHCPv4 cannot express {item:?} in {}", code.name());
            // An IPv6 address gets only a note, because both pools of a dual-stack network may have the same name
            // servers.
            if item.parse::<Ipv6Addr>().is_ok() {
                self.notes.push(format!("pool {}: {text}", self.pool.name));
            } else {
                self.warn(&text);
            }
        }
        if let Some(value) = code.parse_list(&valid.join(",")) {
            self.add(code, value);
        }
    }

    fn add_routes(&mut self, gateway: Option<Ipv4Addr>) {
        let mut routes = Vec::new();
        for route in &self.pool.routes {
            // Skip IPv6 routes without a warning, because both pools of a dual-stack network may have the same list of
            // routes.
            let Some(destination) = route
                .dst
                .parse()
                .ok()
                .filter(|it: &Prefix| it.first().is_ipv4())
            else {
                continue;
            };
            if route.table.is_some_and(|table| table != MAIN_TABLE) {
                self.warn(&format!(
                    "the route to {destination} is left out: DHCP cannot express its table"
                ));
                continue;
            }
            if route.mtu.or(route.advmss).or(route.priority).is_some() {
                self.warn(&format!(
                    "DHCP cannot express the mtu, advmss or priority of the route to {destination}"
                ));
            }
            routes.push((destination, next_hop(route, gateway)));
        }
        if routes.is_empty() {
            return;
        }
        // Add a default route through the gateway unless the pool has one, because a client that gets routes ignores
        // the router option (RFC 3442).
        if routes
            .iter()
            .all(|(destination, _)| destination.length() > 0)
        {
            routes.extend(gateway.and_then(|it| Some((Prefix::around(it.into(), 0)?, it))));
        }
        self.add(OptionCode::Routes, OptionValue::Routes(routes));
    }

    fn add(&mut self, code: OptionCode, value: OptionValue) {
        if value.to_bytes().len() > OPTION_BYTES_MAX {
            self.warn(&format!(
                "{} is left out: it has more than {OPTION_BYTES_MAX} bytes",
                code.name()
            ));
        } else {
            self.values.insert(code, value);
        }
    }

    fn warn(&mut self, text: &str) {
        self.warnings
            .push(format!("pool {}: {text}", self.pool.name));
    }
}

fn next_hop(route: &Route, gateway: Option<Ipv4Addr>) -> Ipv4Addr {
    let stated = route.gw.as_ref().and_then(|it| it.parse().ok());
    let default = gateway.filter(|_| route.scope != Some(SCOPE_LINK));
    stated.or(default).unwrap_or(Ipv4Addr::UNSPECIFIED)
}

pub(crate) fn as_ipv4(address: Address) -> Option<Ipv4Addr> {
    match address {
        Address::V4(address) => Some(address),
        Address::V6(_) => None,
    }
}

pub(crate) fn netmask(prefix: Prefix) -> Ipv4Addr {
    Ipv4Addr::from_bits(!u32::MAX.unbounded_shr(prefix.length().into()))
}
