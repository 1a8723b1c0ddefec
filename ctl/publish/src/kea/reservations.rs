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

/// By JSON pointer, the static reservations that apply to a claim, with its address.
pub(super) type AppliedReservations = HashMap<String, Address>;

/// The reservations of a subnet, or the global ones.
#[derive(Debug, Default)]
pub(super) struct Reservations<'a> {
    /// The sources of the first entries.
    statics: &'a [StaticEntry<'a>],
    /// Each with the address of the claim that has it.
    entries: Vec<(Value, Option<Address>)>,
    by_mac: HashMap<String, usize>,
    /// Only the static ones, because no two claims have one address.
    addresses: HashMap<Address, &'a Location>,
}

impl<'a> Reservations<'a> {
    pub(super) fn new(statics: &'a [StaticEntry<'a>]) -> Self {
        let mut list = Self {
            statics,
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

    /// The host's entry, with its line if it is a static one.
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

    /// The static entries with an address and no claim's MAC address.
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
            .filter(|(entry, claimed)| claimed.is_some() || !is_void(entry));
        entries.map(|(entry, _)| entry).collect()
    }
}

/// Whether an entry only suppresses the name of a host. Without that host, Kea 2.2 would refuse it.
pub(super) fn is_void(entry: &Value) -> bool {
    entry["hostname"] == ""
        && *entry == json!({ "hw-address": entry["hw-address"], "hostname": "" })
}

/// The `hostname` from which Kea makes this full name. A trailing dot says that it needs no suffix.
pub(crate) fn host_name(name: &str, scope: &KeaSubnet<'_>) -> String {
    let short = match scope.qualifying_suffix() {
        Some(suffix) => name
            .strip_suffix(&suffix)
            .and_then(|it| it.strip_suffix('.')),
        None => scope.global.is_object().then_some(name),
    };
    short.map_or_else(|| format!("{name}."), str::to_owned)
}
