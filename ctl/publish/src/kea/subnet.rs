//! Merges one of ipamd's subnets into its entry in the static file.

use ctl_servers::kea::{KeaSubnet, items, pool_range, reserved_address};
use ipam_types::command::Range;
use serde_json::{Value, json};

use super::options::SubnetOptions;
use super::reservations::Reservations;
use crate::config::LEASE_SECONDS_DEFAULT;
use crate::dhcp::DhcpSubnet;
use crate::pool_options::as_ipv4;

/// Kea reads 0 as "choose an id", and refuses 2^32 − 1.
const SUBNET_ID_MAX: u32 = u32::MAX - 1;

pub(super) fn merge_subnet(
    scope: &KeaSubnet<'_>,
    subnet: &DhcpSubnet<'_>,
    lease_seconds: Option<u32>,
    global: &mut Reservations,
    warnings: &mut Vec<String>,
) -> Value {
    let mut entry = with_parameters(scope, lease_seconds);
    let lifetime = entry
        .get("valid-lifetime")
        .or(scope.parameter("valid-lifetime"));
    let lifetime = lifetime.and_then(|it| u32::try_from(it.as_u64()?).ok());
    warnings.extend(subnet.short_grace_warnings(lifetime.unwrap_or(0)));
    let options = SubnetOptions::merge(scope, subnet, &mut entry, warnings);
    let mut own = Reservations::new(scope.own);
    for host in &subnet.hosts {
        let is_only_global = global.has_mac(host.mac) && !own.has_mac(host.mac);
        let added = match (
            scope.uses_own_reservations(),
            scope.uses_global_reservations(),
        ) {
            (false, false) => {
                Err("the static file turns off the reservations of its subnet".to_owned())
            }
            (uses_own, true) if is_only_global || !uses_own => global.add(host, scope, warnings),
            _ => own.add(host, scope, warnings),
        };
        match added {
            Ok(reservation) => options.apply(reservation, &host.options, warnings),
            Err(reason) => warnings.push(host.claim.unpublished_warning(&reason)),
        }
    }
    for reservation in own.without_claim() {
        options.apply(reservation, &subnet.options, warnings);
    }
    let reservations = own.into_entries();
    entry["pools"] = merge_pools(scope, subnet, &reservations, &options, warnings).into();
    entry["reservations"] = reservations.into();
    keep_full_names(scope, &mut entry, warnings);
    entry
}

fn with_parameters(scope: &KeaSubnet<'_>, lease_seconds: Option<u32>) -> Value {
    let mut entry = scope.own.clone();
    if entry["id"].as_u64().unwrap_or(0) == 0 {
        // Leases refer to the id. The network address needs no stored state, and survives a pool's rename.
        entry["id"] = as_ipv4(scope.prefix.first())
            .map(|it| it.to_bits().clamp(1, SUBNET_ID_MAX))
            .into();
    }
    if entry["valid-lifetime"].is_null()
        && (lease_seconds.is_some() || scope.parameter("valid-lifetime").is_none())
    {
        entry["valid-lifetime"] = lease_seconds.unwrap_or(LEASE_SECONDS_DEFAULT).into();
    }
    // Otherwise a host that changes its client identifier, as after a network boot, loses its address until the lease ends.
    if scope.parameter("match-client-id").is_none() {
        entry["match-client-id"] = false.into();
    }
    entry
}

/// ipamd decides which addresses are leased. A static pool adds its settings to those that lie in it.
fn merge_pools(
    scope: &KeaSubnet<'_>,
    subnet: &DhcpSubnet<'_>,
    reservations: &[Value],
    options: &SubnetOptions<'_>,
    warnings: &mut Vec<String>,
) -> Vec<Value> {
    // Only a whole configuration shows that a range may contain reservations.
    let is_protected = scope.global.is_object() && scope.protects_reservations_in_ranges();
    let ranges = subnet.ranges_with(
        reservations
            .iter()
            .filter(|_| is_protected)
            .filter_map(reserved_address),
    );
    let declared = items(&scope.own["pools"]).iter();
    let declared: Vec<(Range, &Value)> = declared
        .filter_map(|it| Some((pool_range(it)?, it)))
        .collect();
    for (range, _) in &declared {
        if !ranges.iter().any(|(it, _)| it.overlaps(*range)) {
            warnings.push(format!(
                "subnet {}: the static pool {range} is left out: it is no DHCP range in ipamd",
                scope.prefix
            ));
        }
    }
    let mut pools = Vec::new();
    for (range, values) in ranges {
        let inside = declared
            .iter()
            .filter_map(|(it, pool)| Some((it.intersection(range)?, (*pool).clone())));
        let outside = range.without(declared.iter().map(|(it, _)| *it));
        for (Range { first, last }, mut pool) in
            inside.chain(outside.into_iter().map(|it| (it, json!({}))))
        {
            pool["pool"] = format!("{first} - {last}").into();
            options.apply(&mut pool, &values, warnings);
            pools.push(pool);
        }
    }
    pools.sort_by_cached_key(pool_range);
    pools
}

/// Kea before 3.0 appends its suffix even to a name that ends in a dot. The suffix can go if no other client needs it.
fn keep_full_names(scope: &KeaSubnet<'_>, entry: &mut Value, warnings: &mut Vec<String>) {
    let count_full_names = |subnet: &Value| {
        let names = items(&subnet["reservations"])
            .iter()
            .filter_map(|it| it["hostname"].as_str());
        names.filter(|name| name.ends_with('.')).count()
    };
    let count = count_full_names(entry);
    if count <= count_full_names(scope.own) {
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
