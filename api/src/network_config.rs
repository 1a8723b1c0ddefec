//! Request and response types for the network configuration that comes with a block: routes and DNS.
//!
//! Field names follow the result format of the CNI specification 1.1.0. The state machine checks the limits, because they apply to
//! the result of a merge patch.

use ipam_types::network_config::{self, NetworkConfig};
use ipam_types::prefix::Address;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::diff::{MergeStrategy, PatchableField};
use crate::parse;
use crate::validation::{RequestValidator, ValidationResult, validate_each};

/// A route that the holder of a block should configure. Omitted fields get the defaults of the holder's operating
/// system.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Route {
    /// The destination: a CIDR of either address family.
    #[schema(example = "10.0.0.0/8")]
    pub dst: String,
    /// The next hop, in the address family of `dst`. Defaults to the block's gateway.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gw: Option<String>,
    /// The path MTU in bytes: at least 68 for IPv4, or 1280 for IPv6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 68, maximum = 65535)]
    pub mtu: Option<u32>,
    /// The TCP maximum segment size to advertise, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(minimum = 1, maximum = 65535)]
    pub advmss: Option<u32>,
    /// The route metric. Among routes to the same destination, the lowest wins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub priority: Option<u32>,
    /// The ID of the routing table to which the route is added.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<u32>,
    /// The route scope: 0 (universe) to 255 (nowhere).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(maximum = 255)]
    pub scope: Option<u32>,
}

/// The holder's DNS resolver configuration. Each list has at most 16 entries. Domains have at most 253 bytes and options 255, in
/// printable ASCII without spaces.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Dns {
    /// Name server addresses of either family, in order of preference.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nameservers: Option<Vec<String>>,
    /// The local domain for short host names.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub domain: Option<String>,
    /// Domains in which short names are looked up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub search: Option<Vec<String>>,
    /// Resolver options, as in `resolv.conf(5)`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub options: Option<Vec<String>>,
}

impl PatchableField for Dns {
    const MERGE_STRATEGY: MergeStrategy = MergeStrategy::Struct;
}

impl From<&network_config::Route> for Route {
    fn from(route: &network_config::Route) -> Self {
        Self {
            dst: route.dst.to_string(),
            gw: route.gw.as_ref().map(Address::to_string),
            mtu: route.mtu,
            advmss: route.advmss,
            priority: route.priority,
            table: route.table,
            scope: route.scope,
        }
    }
}

impl From<&network_config::Dns> for Dns {
    fn from(dns: &network_config::Dns) -> Self {
        Self {
            nameservers: to_strings_if_nonempty(&dns.nameservers),
            domain: dns.domain.as_ref().map(ToString::to_string),
            search: to_strings_if_nonempty(&dns.search),
            options: to_strings_if_nonempty(&dns.options),
        }
    }
}

/// Converts a pool's routes for a response, keeping their order. Returns `None` if the pool does not set `routes`.
pub(crate) fn routes_for_response(network_config: &NetworkConfig) -> Option<Vec<Route>> {
    let routes = network_config.routes.as_deref()?;
    Some(routes.iter().map(Route::from).collect())
}

pub(crate) fn parse_routes(
    check: &mut RequestValidator,
    routes: &[Route],
) -> ValidationResult<Vec<network_config::Route>> {
    validate_each(routes, |index, route| {
        let below = |field: &str| format!("routes[{index}].{field}");
        let dst = check.parse_field(&below("dst"), &route.dst, parse::cidr);
        let gw = check.parse_optional_field(&below("gw"), route.gw.as_deref(), parse::address);
        Ok(network_config::Route {
            dst: dst?,
            gw: gw?,
            mtu: route.mtu,
            advmss: route.advmss,
            priority: route.priority,
            table: route.table,
            scope: route.scope,
        })
    })
}

pub(crate) fn parse_dns(
    check: &mut RequestValidator,
    dns: &Dns,
) -> ValidationResult<network_config::Dns> {
    let texts = |texts: &Option<Vec<String>>| {
        let texts = texts.iter().flatten();
        texts.map(|text| text.as_str().into()).collect()
    };
    let nameservers = dns.nameservers.as_deref().unwrap_or_default();
    Ok(network_config::Dns {
        nameservers: check.parse_list_field("dns.nameservers", nameservers, parse::address)?,
        domain: dns.domain.as_deref().map(Box::from),
        search: texts(&dns.search),
        options: texts(&dns.options),
    })
}

/// Converts each item to a string. Returns `None` for an empty list, so that the response omits the field.
fn to_strings_if_nonempty<T: ToString>(items: &[T]) -> Option<Vec<String>> {
    (!items.is_empty()).then(|| items.iter().map(T::to_string).collect())
}
