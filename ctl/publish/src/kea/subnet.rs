//! Merges one of ipamd's subnets into its entry in the static file.

use ctl_servers::dhcp_option::OptionCode;
use ctl_servers::kea::{KeaSubnet, items, pool_range, reserved_address};
use ipam_types::command::Range;
use serde_json::{Value, json};

use super::options::SubnetOptions;
use super::reservations::{AppliedReservations, Reservations};
use super::static_subnet::{StaticSubnet, static_option};
use crate::config::LEASE_SECONDS_DEFAULT;
use crate::dhcp::DhcpSubnet;
use crate::left_out::LeftOut;
use crate::pool_options::as_ipv4;
use crate::warning::{Warnings, listed};

/// The largest subnet id that Kea accepts: it refuses 2^32 − 1. The smallest is 1, because Kea reads 0 as "choose an
/// id".
const SUBNET_ID_MAX: u32 = u32::MAX - 1;

/// The settings that apply to the merge of every subnet with Kea's static file.
#[derive(Debug, Clone, Copy)]
pub(super) struct MergeSettings {
    /// The output's `lease_seconds`.
    pub(super) lease_seconds: Option<u32>,
    /// Whether a static reservation that gives its client nothing is published.
    pub(super) keeps_bare_reservations: bool,
}

pub(super) fn merge_subnet(
    statics: &StaticSubnet<'_>,
    subnet: &DhcpSubnet<'_>,
    settings: MergeSettings,
    global: &mut Reservations<'_>,
    applied: &mut AppliedReservations,
    warnings: &mut Warnings,
) -> Value {
    let (scope, lease_seconds) = (&statics.scope(), settings.lease_seconds);
    warn_of_parameters(statics, subnet, lease_seconds, warnings);
    warn_of_hosts_without_router(statics, subnet, warnings);
    let mut entry = with_parameters(scope, lease_seconds);
    let lifetime = entry
        .get("valid-lifetime")
        .or(scope.parameter("valid-lifetime"));
    let lifetime = lifetime.and_then(|it| u32::try_from(it.as_u64()?).ok());
    warnings.extend(subnet.short_grace_warnings(lifetime.unwrap_or(0)));
    let options = SubnetOptions::merge(statics, subnet, &mut entry, warnings);
    let mut own = Reservations::new(&statics.reservations, settings.keeps_bare_reservations);
    let uses_own_and_global = (
        scope.uses_own_reservations(),
        scope.uses_global_reservations(),
    );
    for host in &subnet.hosts {
        let is_only_global = global.has_mac(host.mac) && !own.has_mac(host.mac);
        let added = match uses_own_and_global {
            (false, false) => {
                Err(LeftOut::ReservationsOff(statics.locate_parameter(&[
                    "reservations-in-subnet",
                    "reservation-mode",
                ])))
            }
            (uses_own, true) if is_only_global || !uses_own => global.add(host, scope, warnings),
            _ => own.add(host, scope, warnings),
        };
        match added {
            Ok((reservation, at)) => options.apply(reservation, at, &host.options, warnings),
            Err(reason) => host.claim.leave_out(&reason, warnings),
        }
    }
    for (reservation, at) in own.without_claim() {
        options.apply(reservation, Some(at), &subnet.options, warnings);
    }
    let reservations = own.into_entries(applied);
    entry["pools"] = merge_pools(statics, subnet, &reservations, &options, warnings).into();
    entry["reservations"] = reservations.into();
    keep_full_names(statics, &mut entry, warnings);
    entry
}

/// Warns if a parameter of the static file makes Kea ignore the claims' reservations, or if the output's
/// `lease_seconds` overrides the static lease time.
fn warn_of_parameters(
    statics: &StaticSubnet<'_>,
    subnet: &DhcpSubnet<'_>,
    lease_seconds: Option<u32>,
    warnings: &mut Warnings,
) {
    const IDENTIFIERS: &str = "host-reservation-identifiers";
    const LIFETIME: &str = "valid-lifetime";
    let scope = statics.scope();
    let has_mac = |list| {
        items(list)
            .iter()
            .any(|it| it == "hw-address" || it == "auto")
    };
    if !subnet.hosts.is_empty() && !scope.parameter(IDENTIFIERS).is_none_or(has_mac) {
        let claims = listed(
            subnet
                .hosts
                .iter()
                .map(|it| format!("claim {} ({})", it.claim.claim, it.address)),
        );
        warnings.push_at(
            statics.locate_parameter(&[IDENTIFIERS]),
            format!("{IDENTIFIERS}: Kea ignores the reservation of {claims}; add \"hw-address\""),
        );
    }
    if let Some((seconds, stated)) = lease_seconds.zip(scope.parameter(LIFETIME))
        && scope.own[LIFETIME].is_null()
        && *stated != seconds
    {
        warnings.push_at(statics.locate_parameter(&[LIFETIME]), format!("{LIFETIME} {stated}: the output's lease_seconds overrides it; remove one of the two"));
    }
}

/// Warns of fixed hosts that get no router because the static file sets routers only in Kea pools. A Kea pool's options
/// do not reach the hosts outside that pool.
fn warn_of_hosts_without_router(
    statics: &StaticSubnet<'_>,
    subnet: &DhcpSubnet<'_>,
    warnings: &mut Warnings,
) {
    let router_of = |pointer| static_option(statics.file, pointer, OptionCode::Routers);
    let ranges: Vec<_> = statics
        .pools
        .iter()
        .filter_map(|it| pool_range(it.value).zip(router_of(&it.pointer)))
        .collect();
    let (Some((range, router)), None) =
        (ranges.first(), statics.scope().option(OptionCode::Routers))
    else {
        return;
    };
    let lacking = subnet
        .hosts
        .iter()
        .filter(|it| !it.options.values.contains_key(&OptionCode::Routers));
    for host in lacking.filter(|host| {
        !ranges
            .iter()
            .any(|(it, _)| it.overlaps(Range::single(host.address)))
    }) {
        warnings.push_at(router.at, format!(
            "claim {} is outside {range}, and gets neither its routers nor its other options; set the gateway and options of pool {}",
            host.claim.claim, host.options.pool.name
        ));
    }
}

fn with_parameters(scope: &KeaSubnet<'_>, lease_seconds: Option<u32>) -> Value {
    let mut entry = scope.own.clone();
    if entry["id"].as_u64().unwrap_or(0) == 0 {
        // Use the network address as the subnet id. DHCP leases refer to the id, so it must be stable: the network
        // address needs no stored state, and survives a pool's rename.
        entry["id"] = as_ipv4(scope.prefix.first())
            .map(|it| it.to_bits().clamp(1, SUBNET_ID_MAX))
            .into();
    }
    if entry["valid-lifetime"].is_null()
        && (lease_seconds.is_some() || scope.parameter("valid-lifetime").is_none())
    {
        entry["valid-lifetime"] = lease_seconds.unwrap_or(LEASE_SECONDS_DEFAULT).into();
    }
    // Identify clients by their MAC address alone. Otherwise a host that changes its client identifier, as after a
    // network boot, loses its address until its DHCP lease ends.
    if scope.parameter("match-client-id").is_none() {
        entry["match-client-id"] = false.into();
    }
    entry
}

/// Builds the subnet's `pools` list. ipamd decides which addresses are leased, and a pool of the static file adds its
/// settings to the leased addresses that it contains.
fn merge_pools(
    statics: &StaticSubnet<'_>,
    subnet: &DhcpSubnet<'_>,
    reservations: &[Value],
    options: &SubnetOptions<'_>,
    warnings: &mut Warnings,
) -> Vec<Value> {
    let scope = statics.scope();
    // Leave reserved addresses inside the ranges only if Kea is known to protect them there. A static file that is only
    // a list of subnets cannot show that.
    let is_protected = scope.global.is_object() && scope.protects_reservations_in_ranges();
    let ranges = subnet.ranges_with(
        reservations
            .iter()
            .filter(|_| is_protected)
            .filter_map(reserved_address),
    );
    let declared: Vec<_> = statics
        .pools
        .iter()
        .filter_map(|it| Some((pool_range(it.value)?, it)))
        .collect();
    let mut pools = Vec::new();
    for (range, values) in ranges {
        let inside = declared
            .iter()
            .filter_map(|(it, pool)| Some((it.intersection(range)?, Some(pool))));
        let outside = range.without(declared.iter().map(|(it, _)| *it));
        for (Range { first, last }, source) in
            inside.chain(outside.into_iter().map(|it| (it, None)))
        {
            let mut pool = source.map_or_else(|| json!({}), |it| it.value.clone());
            pool["pool"] = format!("{first} - {last}").into();
            options.apply(&mut pool, source.map(|it| it.at), &values, warnings);
            pools.push(pool);
        }
    }
    pools.sort_by_cached_key(pool_range);
    pools
}

/// Clears the subnet's `ddns-qualifying-suffix` if claims have full host names and no other client needs the suffix. If
/// another client needs it, warns instead. Kea before 3.0 appends the suffix even to a name that ends in a dot.
fn keep_full_names(statics: &StaticSubnet<'_>, entry: &mut Value, warnings: &mut Warnings) {
    let scope = statics.scope();
    let has_full_name = |it: &&Value| {
        it["hostname"]
            .as_str()
            .is_some_and(|name| name.ends_with('.'))
    };
    let count = items(&entry["reservations"])
        .iter()
        .filter(has_full_name)
        .count();
    if count
        <= statics
            .reservations
            .iter()
            .map(|it| it.value)
            .filter(has_full_name)
            .count()
    {
        return;
    }
    let mut names = items(&entry["reservations"])
        .iter()
        .filter(|it| it["hostname"].is_string());
    if items(&entry["pools"]).is_empty() && names.nth(count).is_none() {
        entry["ddns-qualifying-suffix"] = "".into();
    } else if let Some(suffix) = scope.qualifying_suffix() {
        warnings.push(format!(
            "subnet {}: Kea before 3.0 appends {suffix} to the host names in other domains",
            scope.prefix
        ));
    }
}
