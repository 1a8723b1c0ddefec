//! The effect of a static entry, and the rules that detect an unintended change of it.

use std::collections::{BTreeMap, BTreeSet};

use ctl_servers::source::Location;
use ipam_types::command::Range;
use ipam_types::prefix::{Address, Family, Prefix};
use serde::{Deserialize, Serialize};

use crate::inventory::{AddressUse, Holder, Inventory};
use crate::warning::{Severity, listed};

#[derive(Debug)]
pub(crate) struct StaticEffect {
    /// Identifies the effect from run to run, as its key in the baseline file.
    pub(crate) key: String,
    /// The name of the static entry in a warning.
    pub(crate) entry: String,
    /// The file and line of the static entry. `None` if the entry is a setting of an ipamd pool, such as its gateway.
    pub(crate) at: Option<Location>,
    pub(crate) effect: Effect,
    /// The effect as far as the published files show it, for a run without a baseline.
    pub(crate) served: Option<Effect>,
    /// Whether an unintended change of the effect is reported as a warning or as a note.
    pub(crate) severity: Severity,
}

/// What a static entry does, given ipamd's present pools and claims. The baseline file stores effects, so later
/// versions must be able to read each variant.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Effect {
    /// The entry refers to an address, and may give that address a `name`.
    Address {
        address: Address,
        name: Option<String>,
        usage: AddressUse,
        /// Whether a DHCP server may lease the address to any client. `None` if such a lease does the static entry no
        /// harm, and in a baseline file that version 0.6.0 wrote.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        is_leasable: Option<bool>,
    },
    /// The entry refers to a DNS name. `families` has the address families for which claims give that name an address.
    Name {
        name: String,
        role: NameRole,
        families: BTreeSet<Family>,
    },
    /// A DNS wildcard. It does not answer in `domains`, because claims have host names in them (RFC 4592 §2.2.2).
    Wildcard { domains: BTreeSet<String> },
    /// A Kea reservation that states no address. `address` comes from the claim with the same MAC address, and is
    /// `None` if there is no such claim.
    Reservation { address: Option<Address> },
    /// A static Kea pool with settings. `uncovered` has the dynamic ranges of its subnet that are in no static Kea
    /// pool.
    Pool {
        range: Range,
        settings: Vec<String>,
        uncovered: Vec<Range>,
    },
    /// A DHCP option that Kea's subnets inherit. `overrides` has the different values that ipamd's pools set for the
    /// option, by pool name.
    Inherited {
        value: Option<String>,
        overrides: BTreeMap<String, String>,
        is_used: bool,
    },
    /// A DHCP option of a Kea client class. It applies in the subnets `reached`, and an ipamd pool's setting overrides
    /// it in the subnets `overridden`.
    ClassOption {
        reached: Vec<Prefix>,
        overridden: Vec<Prefix>,
    },
    /// The static subnet `source` gives its settings to one of ipamd's subnets.
    Subnet {
        source: Prefix,
        subnet: Prefix,
        settings: Vec<String>,
    },
    /// A subnet of ipamd got its settings from a static subnet, but its `parts` no longer match any static subnet.
    SubnetLeftBehind { parts: Vec<Prefix> },
    /// A subnet in Kea's static file that overlaps none of ipamd's subnets.
    SubnetAlone,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum NameRole {
    /// The static entry only describes or mentions the host with that name, which need not exist.
    Mention,
    /// Clients look the name up, and the answer may come from something other than a claim, such as another zone.
    Target,
    /// Clients look the name up, and only a claim can give it an address.
    RequiredTarget,
}

impl StaticEffect {
    /// Creates the effect of a static entry that has only one effect, so that the entry's name can serve as the key.
    pub(crate) fn new(entry: String, at: &Location, effect: Effect) -> Self {
        Self {
            key: entry.clone(),
            entry,
            at: Some(at.clone()),
            effect,
            served: None,
            severity: Severity::Warning,
        }
    }
}

impl Effect {
    /// Returns what is wrong with the change from the effect `before` to this effect, and the remedy. Returns `None` if
    /// the change is harmless.
    pub(super) fn objection(&self, before: &Self, inventory: &Inventory) -> Option<String> {
        match (before, self) {
            (Self::Address { usage: old, is_leasable: was_leasable, .. }, Self::Address { address, name, usage, is_leasable }) => {
                // A baseline of version 0.6.0 lacks `is_leasable`, so infer it: that version called a record's address
                // free only outside the DHCP ranges.
                let was_safe = was_leasable.map_or(*old == AddressUse::Free, |it| !it);
                match changed_holder(*address, name.as_ref(), [old.holder(), usage.holder()], inventory) {
                    Some(problem) => Some(format!("{problem}; correct or remove this entry")),
                    None => (was_safe && *is_leasable == Some(true)).then(|| leasable_text(*address)),
                }
            }
            (Self::Name { families: old, .. }, Self::Name { name, role, families }) => {
                let lost = old.difference(families).next()?;
                if families.is_empty() {
                    return Some(format!("no host has the name {name} any more; correct or remove this entry"));
                }
                (*role != NameRole::Mention).then(|| format!("{name} has lost its {lost} address; give a host that name, or correct this entry"))
            }
            (Self::Wildcard { domains: old }, Self::Wildcard { domains }) => (!domains.is_subset(old)).then(|| {
                format!("it no longer answers at and below {}, where a host now is; rename the host, or add records there", listed(domains.difference(old)))
            }),
            (Self::Reservation { address: Some(old) }, Self::Reservation { address: None }) => Some(format!(
                "it no longer applies to the host that had {old}; correct its hw-address, move it to the host's subnet, or remove it"
            )),
            (Self::Pool { uncovered: old, .. }, Self::Pool { range, settings, uncovered }) => {
                widened_range(*range, settings, old, uncovered)
            }
            (Self::Inherited { value: old, overrides: earlier, .. }, Self::Inherited { value, overrides, .. }) if old != value => {
                // Do not warn of pools that already overrode the earlier static value: their values are meant to
                // differ.
                let meant: BTreeSet<&String> = earlier.values().filter(|_| old.is_some()).collect();
                overriding_pools("its change does not reach", overrides.iter().filter(|(_, it)| !meant.contains(it)))
            }
            (Self::ClassOption { reached, .. }, Self::ClassOption { overridden, .. }) => overridden_class(reached, overridden),
            (Self::Subnet { source, settings, .. }, Self::SubnetLeftBehind { parts }) => Some(format!(
                "{} had {} from {source}, and now has no entry; add one",
                listed(parts), listed(settings)
            )),
            _ => None,
        }
    }

    /// Returns what is wrong with this effect regardless of earlier runs, and the remedy. Returns `None` if nothing is
    /// wrong.
    pub(super) fn defect(&self) -> Option<(Severity, String)> {
        let severity = match self {
            // An inherited option that no subnet uses gets only a note: it harms no client, and a new pool may need it.
            Self::Inherited { .. } => Severity::Note,
            _ => Severity::Warning,
        };
        let text = match self {
            Self::Address { address, usage: AddressUse::Free, .. } => Some(format!(
                "no claim has {address}, so another host can get it; claim it, or correct this entry"
            )),
            // Warn of a leasable address only if the entry has no name, as for a server's address, which must stay the
            // server's. A DNS record in a range may name whichever client has the address.
            Self::Address { address, name: None, is_leasable: Some(true), .. } => Some(leasable_text(*address)),
            Self::Name { name, role: NameRole::RequiredTarget, families } if families.is_empty() => Some(format!(
                "no host or record has an address for {name}; correct or remove this entry"
            )),
            Self::Inherited { value: Some(value), overrides, is_used: false } => {
                overriding_pools(&format!("{value} has no effect, and can be removed: it does not reach"), overrides.iter())
            }
            Self::SubnetAlone => Some("it gets nothing from ipamd, and is published as it is; create or select its pool, or remove it".to_owned()),
            _ => None,
        };
        Some((severity, text?))
    }
}

fn leasable_text(address: Address) -> String {
    format!(
        "{address} is in a DHCP range, so any client can lease it; claim it with --in-dhcp-range, or correct this entry"
    )
}

/// Returns a warning that names the subnets in which a pool has begun to override a client class's option. A new subnet
/// does not count, because it had no clients of the class.
fn overridden_class(was_reached: &[Prefix], overridden: &[Prefix]) -> Option<String> {
    let lost = overridden
        .iter()
        .filter(|subnet| was_reached.iter().any(|it| it.overlaps(**subnet)));
    let lost: Vec<&Prefix> = lost.collect();
    (!lost.is_empty()).then(|| format!(
        "it no longer applies in {}, because a pool's own setting overrides it; if the class has clients there, give that pool the global value, or else use --accept",
        listed(lost)
    ))
}

fn changed_holder(
    address: Address,
    name: Option<&String>,
    [old, new]: [Option<&Holder>; 2],
    inventory: &Inventory,
) -> Option<String> {
    match (old, new) {
        (Some(old), Some(new)) if old.is_same_host(new) => {
            let name = name.filter(|_| old.name.as_ref() == name && new.name != old.name)?;
            Some(format!("{new} no longer has the name {name}"))
        }
        // Do not warn if the address's new host has the name that the entry gives it: the operator has replaced the
        // host on purpose.
        (_, Some(new)) if name.is_some() && new.name.as_ref() == name => None,
        (Some(old), _) => {
            let block = old.claim.as_ref().and_then(|it| inventory.claimed.get(it));
            let gone = match block {
                Some((_, block)) => format!("{old} has moved from {address} to {}", block.first()),
                None => format!("{old} no longer has {address}"),
            };
            Some(match new {
                Some(new) => format!("{gone}, and the entry now applies to {new}"),
                None => gone,
            })
        }
        (None, Some(new)) => {
            let other = name.and(new.name.as_ref())?;
            Some(format!(
                "{address} now belongs to {new}, whose name is {other}"
            ))
        }
        (None, None) => None,
    }
}

fn widened_range(pool: Range, settings: &[String], old: &[Range], new: &[Range]) -> Option<String> {
    // If all ranges were in static pools and this pool is limited to a client class, report even a range that does not
    // touch the pool. It would open the subnet to every client.
    let opens_subnet = old.is_empty() && settings.iter().any(|it| it.starts_with("client-class"));
    let added = new.iter().flat_map(|it| it.without(old.iter().copied()));
    let added: Vec<Range> = added
        .filter(|it| opens_subnet || pool.is_followed_by(*it) || it.is_followed_by(pool))
        .collect();
    (!added.is_empty()).then(|| {
        format!(
            "{} is now leased without its {}; widen this pool, or add one for those addresses",
            listed(added),
            listed(settings)
        )
    })
}

fn overriding_pools<'a>(
    problem: &str,
    overrides: impl Iterator<Item = (&'a String, &'a String)>,
) -> Option<String> {
    let pools: Vec<String> = overrides
        .map(|(pool, value)| format!("pool {pool} ({value})"))
        .collect();
    (!pools.is_empty()).then(|| {
        format!(
            "{problem} {}, whose own setting overrides it; change that with ipamctl pool edit",
            pools.join(", ")
        )
    })
}
