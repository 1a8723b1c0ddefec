//! Merges fixed hosts into a list of static reservations, by MAC address.

use std::collections::HashMap;

use ctl_servers::kea::{KeaSubnet, reserved_address, reserved_mac};
use ctl_servers::source::Location;
use ipam_types::prefix::Address;
use serde_json::{Value, json};

use super::static_subnet::StaticEntry;
use crate::dhcp::FixedHost;
use crate::left_out::LeftOut;
use crate::warning::Warnings;

/// The keys of Kea's configuration that hold remarks. Kea stores their values, but does not act on them.
const REMARK_KEYS: [&str; 2] = ["comment", "user-context"];

/// Maps the JSON pointer of each static reservation that applies to a claim to that claim's address.
pub(super) type AppliedReservations = HashMap<String, Address>;

/// The reservations of a subnet, or the global ones.
#[derive(Debug, Default)]
pub(super) struct Reservations<'a> {
    /// The reservations of the static file. `entries` starts with a copy of each, in the same order.
    statics: &'a [StaticEntry<'a>],
    /// The reservations to publish, each with the address of the claim to which it applies, if any.
    entries: Vec<(Value, Option<Address>)>,
    by_mac: HashMap<String, usize>,
    /// The addresses of the static reservations, with their lines. The claims' addresses are not needed, because no two
    /// claims have the same address.
    addresses: HashMap<Address, &'a Location>,
    /// Whether a static entry that gives its client nothing is published.
    keeps_bare: bool,
}

impl<'a> Reservations<'a> {
    pub(super) fn new(statics: &'a [StaticEntry<'a>], keeps_bare_reservations: bool) -> Self {
        let mut list = Self {
            statics,
            keeps_bare: keeps_bare_reservations,
            ..Self::default()
        };
        for (index, entry) in statics.iter().enumerate() {
            list.by_mac
                .extend(reserved_mac(entry.value).map(|it| (it, index)));
            list.addresses
                .extend(reserved_address(entry.value).map(|it| (it, entry.at)));
            list.entries.push((entry.value.clone(), None));
        }
        list
    }

    pub(super) fn has_mac(&self, mac: &str) -> bool {
        self.by_mac.contains_key(mac)
    }

    /// Adds a host's reservation, or merges the host into the static reservation with its MAC address. Returns the
    /// entry, and its line if it comes from the static file.
    pub(super) fn add<'b>(
        &'b mut self,
        host: &FixedHost<'b>,
        scope: &KeaSubnet<'_>,
        warnings: &mut Warnings,
    ) -> Result<(&'b mut Value, Option<&'b Location>), LeftOut<'b>> {
        let FixedHost { mac, address, .. } = *host;
        let known = self.by_mac.get(mac).copied();
        let at = known.and_then(|index| Some(self.statics.get(index)?.at));
        match (
            known.and_then(|index| reserved_address(&self.entries[index].0)),
            self.addresses.get(&address),
        ) {
            (Some(other), _) if other != address => {
                return Err(LeftOut::MacReserved(at, mac, other));
            }
            (None, Some(at)) => return Err(LeftOut::AddressReserved(at, address)),
            _ => {}
        }
        let index = known.unwrap_or_else(|| {
            self.by_mac.insert(mac.to_owned(), self.entries.len());
            self.entries.push((json!({}), None));
            self.entries.len() - 1
        });
        let (entry, claimed) = &mut self.entries[index];
        *claimed = Some(address);
        entry["hw-address"] = mac.into();
        entry["ip-address"] = address.to_string().into();
        let first_label = |name: &str| name.split('.').next().map(str::to_ascii_lowercase);
        match (host.name, entry["hostname"].as_str()) {
            (Some(name), None) => entry["hostname"] = host_name(name, scope).into(),
            (Some(name), Some(own)) if !own.is_empty() && first_label(own) != first_label(name) => {
                warnings.push_at(at, format!(
                    "claim {} gets the static file's host name {own:?}, not {name}; correct or remove the hostname",
                    host.claim.claim
                ));
            }
            _ => {}
        }
        Ok((entry, at))
    }

    /// The static reservations that state an address and apply to no claim, each with its line.
    pub(super) fn without_claim(&mut self) -> impl Iterator<Item = (&mut Value, &Location)> {
        let entries = self.entries.iter_mut().zip(self.statics);
        let entries = entries
            .filter(|((entry, claimed), _)| claimed.is_none() && reserved_address(entry).is_some());
        entries.map(|((entry, _), source)| (entry, source.at))
    }

    pub(super) fn into_entries(self, applied: &mut AppliedReservations) -> Vec<Value> {
        let statics = self.entries.iter().zip(self.statics);
        applied.extend(
            statics
                .filter_map(|((_, claimed), source)| Some((source.pointer.clone(), (*claimed)?))),
        );
        let entries = self
            .entries
            .into_iter()
            .filter(|(entry, claimed)| claimed.is_some() || !is_void(entry, self.keeps_bare));
        entries.map(|(entry, _)| entry).collect()
    }
}

/// Whether to publish static reservations that give their client nothing. Such a reservation still puts the client into
/// Kea's class `KNOWN`, and only a whole configuration can show that nothing tests for that class.
pub(super) fn keeps_bare_reservations(config: &Value) -> bool {
    !config.is_object() || mentions_known_class(config)
}

fn mentions_known_class(value: &Value) -> bool {
    match value {
        Value::Array(list) => list.iter().any(mentions_known_class),
        Value::Object(object) => object.iter().any(|(key, value)| match value {
            _ if REMARK_KEYS.contains(&key.as_str()) => false,
            // Ignore case in a `test` expression, which may also test for the class with the keywords `known` and
            // `unknown`.
            Value::String(text) if key == "test" => text.to_ascii_uppercase().contains("KNOWN"),
            _ => mentions_known_class(value),
        }),
        Value::String(text) => text == "KNOWN" || text == "UNKNOWN",
        _ => false,
    }
}

/// Whether a static reservation is left out unless a claim has its MAC address. Kea 2.2 refuses a reservation that gives its
/// client nothing, and a migration leaves one behind for each host with a comment or without a name.
pub(super) fn is_void(entry: &Value, keeps_bare_reservations: bool) -> bool {
    let gives_nothing = |(key, value): (&String, &Value)| match (key.as_str(), value) {
        ("hw-address", _) => true,
        (key, _) if REMARK_KEYS.contains(&key) => true,
        (_, Value::String(text)) => text.is_empty() || text == "0.0.0.0",
        (_, Value::Array(list)) => list.is_empty(),
        _ => false,
    };
    // A reservation with an empty `hostname` is left out even if other empty ones are kept: it exists only to suppress
    // the name of a claim.
    (entry["hostname"] == "" || !keeps_bare_reservations)
        && entry
            .as_object()
            .is_some_and(|it| it.iter().all(gives_nothing))
}

/// Whether a static reservation gives its client only a host name. A migration leaves such an entry for each short
/// name, and no client is harmed when the entry stops applying.
pub(super) fn has_only_host_name(entry: &Value) -> bool {
    let mut keys = entry.as_object().into_iter().flat_map(|it| it.keys());
    entry["hostname"].is_string()
        && keys.all(|it| {
            ["hw-address", "hostname"].contains(&it.as_str()) || REMARK_KEYS.contains(&it.as_str())
        })
}

/// Returns the `hostname` that a reservation needs so that Kea gives its client the full DNS name `name`. A trailing
/// dot tells Kea to append no suffix.
pub(crate) fn host_name(name: &str, scope: &KeaSubnet<'_>) -> String {
    let short = match scope.qualifying_suffix() {
        Some(suffix) => name
            .strip_suffix(&suffix)
            .and_then(|it| it.strip_suffix('.')),
        None => scope.global.is_object().then_some(name),
    };
    short.map_or_else(|| format!("{name}."), str::to_owned)
}
