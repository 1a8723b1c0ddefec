//! Keeps the old data of held subnets: copies their entries from Kea's file on disk into the new configuration.

use std::collections::{BTreeMap, BTreeSet};

use ctl_servers::kea::{self, KeaSubnet, items, reserved_address, reserved_mac};
use ipam_types::prefix::Prefix;
use serde_json::{Value, json};

use super::text::parse_published;
use crate::differences::changes;
use crate::draft::FileDraft;
use crate::hold::{Holds, widest_around};

pub(super) fn restore_held(root: &mut Value, served: &Value, holds: &Holds) {
    let drafted: Vec<String> = held_subnets(root, holds).map(|it| it.pointer).collect();
    for pointer in drafted.into_iter().rev() {
        replace_item(root, &pointer, Vec::new());
    }
    for subnet in held_subnets(served, holds) {
        // Insert the subnet at its former position, so that an unchanged configuration is not written again.
        let list = subnet_list(root, subnet.shared);
        list.insert(
            split_pointer(&subnet.pointer).1.min(list.len()),
            subnet.own.clone(),
        );
    }
    if let Some(Value::Array(list)) = root.pointer_mut("/Dhcp4/reservations") {
        let is_held =
            |it: &Value| reserved_address(it).is_some_and(|it| holds.overlaps(Prefix::single(it)));
        let served = items(&served["Dhcp4"]["reservations"]).iter().enumerate();
        let kept: Vec<_> = served.filter(|(_, it)| is_held(it)).collect();
        // Also drop the drafted entries with the MAC address of a kept entry, because a MAC address can have only one
        // global reservation.
        let macs: BTreeSet<String> = kept.iter().filter_map(|(_, it)| reserved_mac(it)).collect();
        list.retain(|it| !is_held(it) && reserved_mac(it).is_none_or(|mac| !macs.contains(&mac)));
        for (index, entry) in kept {
            list.insert(index.min(list.len()), entry.clone());
        }
    }
}

fn held_subnets<'a>(root: &'a Value, holds: &Holds) -> impl Iterator<Item = KeaSubnet<'a>> {
    let all = kea::subnets(root).unwrap_or_default();
    all.into_iter().filter(|it| holds.overlaps(it.prefix))
}

/// The subnets in which the draft differs from the file on disk.
pub(crate) fn changed_subnets(draft: &FileDraft<'_>) -> BTreeSet<Prefix> {
    let roots = [draft.previous.as_str(), draft.body()].map(parse_published);
    let [before, after] = roots.each_ref().map(|root| {
        let subnets = kea::subnets(root).unwrap_or_default().into_iter();
        subnets
            .map(|it| (it.prefix, (it.own, &it.shared["name"])))
            .collect::<BTreeMap<_, _>>()
    });
    let all = before.keys().chain(after.keys()).copied().collect();
    changes(&before, &after)
        .map(|(prefix, ..)| widest_around(*prefix, &all))
        .collect()
}

/// Replaces the list item at a JSON pointer with any number of other items.
pub(super) fn replace_item(root: &mut Value, pointer: &str, others: Vec<Value>) {
    let (list, index) = split_pointer(pointer);
    as_list(root.pointer_mut(list).expect("the list exists")).splice(index..=index, others);
}

/// Returns the `subnet4` list of the shared network `shared`, or the top-level list if `shared` is null. Creates the
/// list, and the shared network, if they are missing.
pub(super) fn subnet_list<'a>(root: &'a mut Value, shared: &Value) -> &'a mut Vec<Value> {
    if root.is_array() {
        return as_list(root);
    }
    let mut owner = &mut root["Dhcp4"];
    if shared.is_object() {
        let networks = as_list(&mut owner["shared-networks"]);
        let index = networks
            .iter()
            .position(|it| it["name"] == shared["name"])
            .unwrap_or(networks.len());
        if index == networks.len() {
            networks.push(shared.clone());
            networks[index]["subnet4"] = json!([]);
        }
        owner = &mut networks[index];
    }
    as_list(&mut owner["subnet4"])
}

fn as_list(value: &mut Value) -> &mut Vec<Value> {
    if value.is_null() {
        *value = json!([]);
    }
    value
        .as_array_mut()
        .expect("checked_subnets allows only lists here")
}

fn split_pointer(pointer: &str) -> (&str, usize) {
    let parts = pointer
        .rsplit_once('/')
        .and_then(|(list, index)| Some((list, index.parse().ok()?)));
    parts.expect("it is the pointer of a list's item")
}
