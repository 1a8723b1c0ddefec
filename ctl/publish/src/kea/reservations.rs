//! Merges fixed hosts into a list of static reservations, by MAC address.

use std::collections::{HashMap, HashSet};

use ctl_servers::kea::{KeaSubnet, items, reserved_address, reserved_mac};
use ipam_types::prefix::Address;
use serde_json::{Value, json};

use crate::dhcp::FixedHost;

/// The reservations of a subnet, or the global ones.
#[derive(Debug, Default)]
pub(super) struct Reservations {
    /// Each with whether a claim has it.
    entries: Vec<(Value, bool)>,
    by_mac: HashMap<String, usize>,
    /// Only the static ones, because no two claims have one address.
    addresses: HashSet<Address>,
}

impl Reservations {
    pub(super) fn new(scope: &Value) -> Self {
        let mut list = Self::default();
        for (index, entry) in items(&scope["reservations"]).iter().enumerate() {
            list.by_mac
                .extend(reserved_mac(entry).map(|it| (it, index)));
            list.addresses.extend(reserved_address(entry));
            list.entries.push((entry.clone(), false));
        }
        list
    }

    pub(super) fn has_mac(&self, mac: &str) -> bool {
        self.by_mac.contains_key(mac)
    }

    /// The host's entry, or why it gets none.
    pub(super) fn add(
        &mut self,
        host: &FixedHost<'_>,
        scope: &KeaSubnet<'_>,
        warnings: &mut Vec<String>,
    ) -> Result<&mut Value, String> {
        let FixedHost { mac, address, .. } = *host;
        let known = self.by_mac.get(mac).copied();
        match known.and_then(|index| reserved_address(&self.entries[index].0)) {
            Some(other) if other != address => {
                return Err(format!(
                    "another reservation gives {mac} the address {other}"
                ));
            }
            None if self.addresses.contains(&address) => {
                return Err(format!("a static reservation has {address}"));
            }
            _ => {}
        }
        let index = known.unwrap_or_else(|| {
            self.by_mac.insert(mac.to_owned(), self.entries.len());
            self.entries.push((json!({ "hw-address": mac }), true));
            self.entries.len() - 1
        });
        let (entry, has_claim) = &mut self.entries[index];
        (entry["ip-address"], *has_claim) = (address.to_string().into(), true);
        if known.is_some() {
            entry["hw-address"] = mac.into();
        }
        let first_label = |name: &str| name.split('.').next().map(str::to_ascii_lowercase);
        match (host.name, entry["hostname"].as_str()) {
            (Some(name), None) => entry["hostname"] = host_name(name, scope).into(),
            (Some(name), Some(own)) if !own.is_empty() && first_label(own) != first_label(name) => {
                warnings.push(format!(
                    "claim {} gets the static file's host name {own:?}",
                    host.claim.claim
                ));
            }
            _ => {}
        }
        Ok(entry)
    }

    /// The static entries with an address and no claim's MAC address.
    pub(super) fn without_claim(&mut self) -> impl Iterator<Item = &mut Value> {
        let entries = self.entries.iter_mut().filter(|(_, has_claim)| !has_claim);
        entries
            .map(|(entry, _)| entry)
            .filter(|it| reserved_address(it).is_some())
    }

    /// Omits an entry that only suppressed the name of a host that is gone. Kea 2.2 would refuse it.
    pub(super) fn into_entries(self) -> Vec<Value> {
        let is_void = |it: &Value| {
            it["hostname"] == "" && *it == json!({ "hw-address": it["hw-address"], "hostname": "" })
        };
        self.entries
            .into_iter()
            .map(|(entry, _)| entry)
            .filter(|it| !is_void(it))
            .collect()
    }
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
