//! Matches ipamd's subnets with the subnets in Kea's static file. A subnet whose settings would be a guess is *held*:
//! it keeps its old data.

use std::collections::{BTreeMap, HashMap, HashSet};

use ctl_servers::kea::{KeaFile, KeaSubnet, items, reserved_address, reserved_mac};
use ipam_types::prefix::Prefix;

use super::static_subnet::StaticSubnet;
use crate::dhcp::DhcpSubnets;
use crate::differences::changes;
use crate::drift::Baseline;
use crate::hold::{HoldReason, Holds, SubnetConflict};
use crate::served::ServedDhcp;
use crate::warning::Warnings;

#[derive(Debug)]
pub(super) struct Matching<'a> {
    /// The static settings of each of ipamd's subnets, in order, except for the subnets in `holds`.
    pub(super) subnets: Vec<StaticSubnet<'a>>,
    /// The subnets of the static file that overlap none of ipamd's subnets.
    pub(super) alone: Vec<&'a KeaSubnet<'a>>,
    pub(super) holds: Holds,
}

/// The key under which the baseline stores the `Effect::SubnetAlone` of a static subnet.
pub(super) fn alone_key(prefix: Prefix) -> String {
    format!("subnet {prefix}")
}

pub(super) fn match_subnets<'a>(
    file: &'a KeaFile,
    declared: &'a [KeaSubnet<'a>],
    subnets: &DhcpSubnets<'_>,
    served: &ServedDhcp,
    baseline: Option<&Baseline>,
) -> Matching<'a> {
    let (mut by_prefix, mut holds) = (BTreeMap::new(), Holds::default());
    for scope in declared {
        if by_prefix.insert(scope.prefix, scope).is_some() {
            let at = file.location(&scope.pointer).clone();
            holds.add(
                scope.prefix,
                HoldReason::Static(at, SubnetConflict::ListedTwice(scope.prefix)),
            );
        }
    }
    let mut unmatched: Vec<_> = by_prefix
        .values()
        .copied()
        .filter(|it| !subnets.contains_key(&it.prefix))
        .collect();
    let undeclared: Vec<Prefix> = subnets
        .keys()
        .copied()
        .filter(|it| !by_prefix.contains_key(it))
        .collect();
    let mut matched = Vec::new();
    for &prefix in subnets.keys() {
        if let Some(&exact) = by_prefix.get(&prefix) {
            matched.push(StaticSubnet::new(file, prefix, vec![exact]));
            continue;
        }
        let sources = unmatched
            .iter()
            .copied()
            .filter(|it| it.prefix.overlaps(prefix));
        let mut subnet = StaticSubnet::new(file, prefix, sources.collect());
        if let Some(source) = subnet.sources.first() {
            let whole = if source.prefix.contains(prefix) {
                source.prefix
            } else {
                prefix
            };
            let parts: Vec<Prefix> = undeclared
                .iter()
                .copied()
                .filter(|it| whole.contains(*it))
                .collect();
            let outcome = check_settings(&subnet, served, baseline)
                .and_then(|()| take_own_reservations(&mut subnet, &parts, subnets));
            if let Err(reason) = outcome {
                holds.add(whole, reason);
            }
        }
        matched.push(subnet);
    }
    matched.retain(|it| !holds.overlaps(it.prefix));
    unmatched.retain(|it| {
        !holds.overlaps(it.prefix) && !undeclared.iter().any(|other| other.overlaps(it.prefix))
    });
    Matching {
        subnets: matched,
        alone: unmatched,
        holds,
    }
}

/// Fails if some clients would get the settings of a subnet that they were never in.
fn check_settings(
    subnet: &StaticSubnet<'_>,
    served: &ServedDhcp,
    baseline: Option<&Baseline>,
) -> Result<(), HoldReason> {
    let StaticSubnet {
        file,
        prefix,
        sources,
        ..
    } = subnet;
    let hold = |source: &KeaSubnet<'_>, conflict| {
        Err(HoldReason::Static(
            file.location(&source.pointer).clone(),
            conflict,
        ))
    };
    let was_alone = |it: &&&KeaSubnet<'_>| {
        baseline.is_some_and(|all| all.effects.contains_key(&alone_key(it.prefix)))
    };
    if let Some(source) = sources.iter().find(was_alone) {
        return hold(source, SubnetConflict::Unrelated(source.prefix, *prefix));
    }
    let others = sources[1..].iter().map(|it| {
        (
            it.prefix,
            StaticSubnet::new(file, *prefix, vec![it]).settings(),
        )
    });
    let absorbed = served.subnets.iter().filter(|it| {
        prefix.contains(**it) && !sources.iter().any(|source| source.prefix.overlaps(**it))
    });
    let own = subnet.settings();
    for (other, settings) in others.chain(absorbed.map(|it| (*it, BTreeMap::new()))) {
        let keys: Vec<String> = changes(&own, &settings)
            .map(|(key, ..)| key.clone())
            .collect();
        if !keys.is_empty() {
            return hold(
                sources[0],
                SubnetConflict::Merged {
                    parts: [sources[0].prefix, other],
                    merged: *prefix,
                    keys,
                },
            );
        }
    }
    Ok(())
}

/// Keeps only the static reservations that belong to `subnet`, which is one of the `parts` of a split or merge. A
/// reservation with neither an address nor a matching host stays in every part, since its client may be in any of them.
fn take_own_reservations(
    subnet: &mut StaticSubnet<'_>,
    parts: &[Prefix],
    subnets: &DhcpSubnets<'_>,
) -> Result<(), HoldReason> {
    if subnet.reservations.is_empty() {
        return Ok(());
    }
    let macs_in = |part: &Prefix| subnets[part].hosts.iter().map(|it| it.mac);
    let here: HashSet<&str> = macs_in(&subnet.prefix).collect();
    let anywhere: HashSet<&str> = parts.iter().flat_map(macs_in).collect();
    let mut by_mac = HashMap::new();
    for entry in std::mem::take(&mut subnet.reservations) {
        let hold = |conflict| Err(HoldReason::Static(entry.at.clone(), conflict));
        let mac = reserved_mac(entry.value);
        let is_own = match reserved_address(entry.value) {
            Some(address) if !parts.iter().any(|it| it.contains_address(address)) => {
                return hold(SubnetConflict::ReservationOutside(address));
            }
            Some(address) => subnet.prefix.contains_address(address),
            None => mac
                .as_deref()
                .is_none_or(|it| here.contains(it) || !anywhere.contains(it)),
        };
        if is_own {
            match mac.and_then(|mac| Some((by_mac.insert(mac.clone(), entry.value)?, mac))) {
                Some((other, mac)) if other != entry.value => {
                    return hold(SubnetConflict::ReservedTwice(mac, subnet.prefix));
                }
                Some(_) => {}
                None => subnet.reservations.push(entry),
            }
        }
    }
    Ok(())
}

impl Matching<'_> {
    /// Warns if the parts of a split subnet have the same interface or relay. Outside a shared network, Kea selects
    /// only one subnet by an interface or relay.
    pub(super) fn warn_of_shared_selectors(&self, warnings: &mut Warnings) {
        let mut first_parts = HashMap::new();
        for subnet in &self.subnets {
            let scope = subnet.scope();
            let relays = items(&scope.own["relay"]["ip-addresses"])
                .iter()
                .map(|it| ("relay", it));
            let interface = scope.own.get("interface").map(|it| ("interface", it));
            for (key, value) in relays.chain(interface).filter(|_| scope.shared.is_null()) {
                let first = *first_parts
                    .entry((scope.pointer.clone(), value))
                    .or_insert(subnet.prefix);
                if first != subnet.prefix {
                    warnings.push_at(subnet.locate_parameter(&[key]), format!(
                        "{key} {value}: it selects only one of the subnets {first} and {}; give each an entry of its own", subnet.prefix
                    ));
                }
            }
        }
    }
}
