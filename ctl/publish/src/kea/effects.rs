//! Lists what each entry of Kea's static file does.

use std::collections::{BTreeMap, HashMap, HashSet};

use ctl_servers::dhcp_option::OptionCode;
use ctl_servers::kea::{
    KeaFile, KeaSubnet, items, option_code, option_value, pool_range, reserved_address,
    reserved_mac,
};
use ipam_types::command::Range;
use ipam_types::prefix::Prefix;
use serde_json::Value;

use super::matching::{Matching, alone_key};
use super::options::agrees;
use super::records::describe;
use super::reservations::{AppliedReservations, has_only_host_name, is_void};
use super::static_subnet::{option_name, settings_of, static_entries, static_option};
use crate::dhcp::DhcpSubnets;
use crate::draft::DraftRequest;
use crate::drift::{
    Baseline, Effect, Reference, ServedHosts, StaticEffect, Subject, resolve_references,
};
use crate::hold::Holds;
use crate::inventory::Holder;
use crate::served::ServedDhcp;
use crate::warning::Severity;

/// The keys in Kea's configuration whose values can name a server that clients contact.
const SERVER_KEYS: [&str; 4] = ["next-server", "server-hostname", "boot-file-name", "data"];

/// Kea's static file, and the subnets and hosts with which it was merged.
pub(super) struct Merged<'a> {
    pub(super) file: &'a KeaFile,
    pub(super) declared: &'a [KeaSubnet<'a>],
    pub(super) matching: &'a Matching<'a>,
    pub(super) subnets: &'a DhcpSubnets<'a>,
    pub(super) applied: &'a AppliedReservations,
    pub(super) served: &'a ServedDhcp,
    pub(super) keeps_bare_reservations: bool,
    /// The subnets that keep their old data. Their static entries are not in force, so those entries have no effect to
    /// compare.
    pub(super) holds: &'a Holds,
}

impl Merged<'_> {
    pub(super) fn effects(&self, request: &DraftRequest<'_>) -> Vec<StaticEffect> {
        let mut references = Vec::new();
        add_references(self.file, &self.file.value, "", &mut references);
        let hosts = self
            .served
            .hosts
            .iter()
            .take_while(|_| request.baseline.is_none());
        let all = hosts.map(|(address, mac)| {
            (
                *address,
                Holder {
                    mac: Some(mac.clone()),
                    ..Holder::default()
                },
            )
        });
        let served = ServedHosts {
            kept: &[],
            all: all.collect(),
        };
        let mut effects = resolve_references(&references, request.selection, &served);
        effects.extend(self.reservations(&served));
        effects.extend(self.pools());
        effects.extend(self.subnets());
        effects.extend(
            request
                .baseline
                .into_iter()
                .flat_map(|it| self.subnets_left_behind(it)),
        );
        for code in OptionCode::ALL {
            effects.extend(self.class_options(code));
            effects.push(self.inherited("/Dhcp4", None, code));
            for shared in static_entries(self.file, "/Dhcp4", "shared-networks") {
                effects.push(self.inherited(&shared.pointer, Some(shared.value), code));
            }
        }
        effects
    }

    fn reservations(&self, served: &ServedHosts<'_>) -> Vec<StaticEffect> {
        let scopes = self
            .declared
            .iter()
            .map(|it| (it.pointer.as_str(), Some(it.prefix)));
        let mut by_mac: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for (pointer, prefix) in scopes.chain([("/Dhcp4", None)]) {
            for entry in static_entries(self.file, pointer, "reservations") {
                if let (Some(mac), None, false) = (
                    reserved_mac(entry.value),
                    reserved_address(entry.value),
                    is_void(entry.value, self.keeps_bare_reservations),
                ) {
                    by_mac.entry(mac).or_default().push((entry, prefix));
                }
            }
        }
        let served: HashMap<_, _> = served
            .all
            .iter()
            .map(|(address, it)| (it.mac.as_ref(), *address))
            .collect();
        let mut effects = Vec::new();
        let hosts = self
            .served
            .hosts
            .iter()
            .take_while(|_| !self.holds.is_empty());
        let held = hosts.filter(|(address, _)| self.holds.overlaps(Prefix::single(**address)));
        let held: HashSet<&String> = held.map(|(_, mac)| mac).collect();
        for (mac, entries) in &by_mac {
            for (entry, prefix) in entries.iter().filter(|(_, prefix)| {
                !prefix.map_or(held.contains(mac), |it| self.holds.overlaps(it))
            }) {
                let address = self.applied.get(&entry.pointer).copied();
                let mut effect = StaticEffect::new(
                    describe(entry.value),
                    entry.at,
                    Effect::Reservation { address },
                );
                // Add the subnet to the key only if the MAC address has several reservations. A key without the subnet
                // survives an edit of the CIDR.
                if let Some(prefix) = prefix.filter(|_| entries.len() > 1) {
                    effect.key = format!("{} > {prefix}", effect.entry);
                }
                let address = served.get(&Some(mac)).copied();
                let address =
                    address.filter(|it| prefix.is_some_and(|prefix| prefix.contains_address(*it)));
                effect.served = Some(Effect::Reservation { address });
                if has_only_host_name(entry.value) {
                    effect.severity = Severity::Note;
                }
                effects.push(effect);
            }
        }
        effects
    }

    fn pools(&self) -> Vec<StaticEffect> {
        let mut effects = Vec::new();
        for subnet in &self.matching.subnets {
            let covered = subnet.pools.iter().filter_map(|it| pool_range(it.value));
            for pool in &subnet.pools {
                let settings: Vec<String> = settings_of(pool.value).into_keys().collect();
                let range =
                    pool_range(pool.value).and_then(|it| it.intersection(subnet.prefix.into()));
                let Some(range) = range.filter(|_| !settings.is_empty()) else {
                    continue;
                };
                let effect = |ranges: &[Range]| {
                    let inside = ranges
                        .iter()
                        .filter_map(|it| it.intersection(subnet.prefix.into()));
                    let uncovered = inside.flat_map(|it| it.without(covered.clone())).collect();
                    Effect::Pool {
                        range,
                        settings: settings.clone(),
                        uncovered,
                    }
                };
                // Record the effect under a key for each end of the pool. If the operator widens the pool too little at
                // one end, the other key survives and keeps the warning.
                effects.extend([("from", range.first), ("to", range.last)].map(
                    |(end, address)| {
                        StaticEffect {
                            key: format!("pool {end} {address}"),
                            entry: describe(pool.value),
                            at: Some(pool.at.clone()),
                            severity: Severity::Warning,
                            effect: effect(&self.subnets[&subnet.prefix].dynamic_addresses()),
                            served: self
                                .served
                                .leases_from(range)
                                .then(|| effect(&self.served.ranges)),
                        }
                    },
                ));
            }
        }
        effects
    }

    fn subnets(&self) -> impl Iterator<Item = StaticEffect> {
        let matched = self.matching.subnets.iter().filter_map(|it| {
            let (source, subnet) = (it.sources.first()?.prefix, it.prefix);
            let effect = Effect::Subnet {
                source,
                subnet,
                settings: it.settings().into_keys().collect(),
            };
            Some(StaticEffect::new(
                format!("settings of {subnet}"),
                it.locate_parameter(&[]),
                effect,
            ))
        });
        let alone = self
            .matching
            .alone
            .iter()
            .filter(|it| !self.holds.overlaps(it.prefix));
        matched.chain(alone.map(|it| {
            StaticEffect::new(
                alone_key(it.prefix),
                self.file.location(&it.pointer),
                Effect::SubnetAlone,
            )
        }))
    }

    fn subnets_left_behind(&self, baseline: &Baseline) -> Vec<StaticEffect> {
        let bare = self
            .matching
            .subnets
            .iter()
            .filter(|it| it.sources.is_empty());
        let bare: Vec<Prefix> = bare.map(|it| it.prefix).collect();
        let mut effects = Vec::new();
        for (key, effect) in &baseline.effects {
            let Effect::Subnet {
                source,
                subnet,
                settings,
            } = effect
            else {
                continue;
            };
            let parts: Vec<Prefix> = bare
                .iter()
                .copied()
                .filter(|it| it.overlaps(*subnet))
                .collect();
            // Report the parts without settings only if a static subnet still overlaps `source`. Otherwise the operator
            // has removed the settings on purpose.
            if !parts.is_empty()
                && !settings.is_empty()
                && let Some(rest) = self.declared.iter().find(|it| it.prefix.overlaps(*source))
            {
                effects.push(StaticEffect::new(
                    key.clone(),
                    self.file.location(&rest.pointer),
                    Effect::SubnetLeftBehind { parts },
                ));
            }
        }
        effects
    }

    /// Returns the effect of the option `code` in each client class that sets the option.
    fn class_options(&self, code: OptionCode) -> impl Iterator<Item = StaticEffect> {
        let classes = static_entries(self.file, "/Dhcp4", "client-classes");
        classes.into_iter().filter_map(move |class| {
            let option = static_option(self.file, &class.pointer, code)?;
            let (mut reached, mut overridden) = (Vec::new(), Vec::new());
            for subnet in &self.matching.subnets {
                let scope = subnet.scope();
                let own = self.subnets[&subnet.prefix].options.values.get(&code);
                // The class's option still applies if the pool has no value, or has the value that the subnet inherits
                // anyway, which is not written into the subnet.
                if own.is_none_or(|value| {
                    scope.option(code).is_some_and(|it| agrees(it, code, value))
                }) {
                    reached.push(subnet.prefix);
                } else {
                    overridden.push(subnet.prefix);
                }
            }
            let entry = format!("{} of the class {}", code.name(), class.value["name"]);
            Some(StaticEffect::new(
                entry,
                option.at,
                Effect::ClassOption {
                    reached,
                    overridden,
                },
            ))
        })
    }

    /// Returns the effect of a global option, or of an option of the shared network `shared`. There is an effect even
    /// if the option is not set, so that setting it counts as a change.
    fn inherited(&self, pointer: &str, shared: Option<&Value>, code: OptionCode) -> StaticEffect {
        let stated = static_option(self.file, pointer, code);
        let inherits = |scope: &KeaSubnet<'_>| {
            let has_option = |it: &Value| {
                items(&it["option-data"])
                    .iter()
                    .any(|it| option_code(it, scope.global) == Some(code))
            };
            shared.map_or_else(
                || !has_option(scope.shared),
                |it| std::ptr::eq(it, scope.shared),
            ) && !has_option(scope.own)
        };
        let mut is_used =
            !self.holds.is_empty() || self.matching.alone.iter().any(|it| inherits(it));
        let mut overrides = BTreeMap::new();
        let heirs = self
            .matching
            .subnets
            .iter()
            .filter(|it| inherits(&it.scope()));
        for options in heirs.flat_map(|it| &self.subnets[&it.prefix].all_options) {
            match options.values.get(&code) {
                Some(value)
                    if !stated
                        .as_ref()
                        .is_some_and(|it| agrees(it.value, code, value)) =>
                {
                    overrides.insert(options.pool.name.to_string(), value.to_string());
                }
                _ => is_used = true,
            }
        }
        let value = stated.as_ref().map(|it| {
            option_value(code, it.value).map_or_else(|| it.value.to_string(), |it| it.to_string())
        });
        let entry = match shared {
            Some(shared) => format!("{} of the shared network {}", code.name(), shared["name"]),
            None => format!("global {}", code.name()),
        };
        let at = stated.map_or_else(|| self.file.location(pointer), |it| it.at);
        StaticEffect::new(
            entry,
            at,
            Effect::Inherited {
                value,
                overrides,
                is_used,
            },
        )
    }
}

/// Adds a reference for each reserved address, relay, and server that clients are sent to, in `value` and everything
/// nested in it.
fn add_references<'a>(
    file: &'a KeaFile,
    value: &Value,
    pointer: &str,
    references: &mut Vec<Reference<'a>>,
) {
    for (index, item) in items(value).iter().enumerate() {
        let inner = format!("{pointer}/{index}");
        if let Some(address) = reserved_address(item).filter(|_| pointer.ends_with("/reservations"))
        {
            let subject = Subject::Address {
                address,
                name: None,
                needs_claim: true,
                // A DHCP range may contain this address, because Kea leases a reserved address to no other client.
                must_not_be_leased: false,
            };
            references.push(Reference {
                entry: describe(item),
                at: file.location(&inner),
                subject,
            });
        }
        add_references(file, item, &inner, references);
    }
    for (key, member) in value.as_object().into_iter().flatten() {
        let inner = || format!("{pointer}/{key}");
        let mention = |name: &str, word: &str| {
            Some(Reference {
                subject: Subject::mentioned(word)?,
                entry: format!("{name} {word}"),
                at: file.location(&inner()),
            })
        };
        match (key.as_str(), member) {
            (
                "Dhcp4" | "client-classes" | "shared-networks" | "subnet4" | "pools"
                | "reservations" | "option-data",
                _,
            ) => {
                add_references(file, member, &inner(), references);
            }
            ("relay", _) => {
                let all = items(&member["ip-addresses"])
                    .iter()
                    .chain(member.get("ip-address"));
                references.extend(all.filter_map(|it| mention("relay", it.as_str()?)));
            }
            (key, Value::String(text)) if SERVER_KEYS.contains(&key) => {
                let name = if key == "data" {
                    option_name(value)
                } else {
                    key.to_owned()
                };
                // If the value is a URL, take only its host, because the other parts may be secret.
                let authority = text
                    .split_once("://")
                    .and_then(|(_, rest)| rest.split('/').next()?.rsplit('@').next());
                let words = authority.unwrap_or(text).split([',', ' ', ':']);
                references.extend(words.filter_map(|it| mention(&name, it)));
            }
            _ => {}
        }
    }
}
