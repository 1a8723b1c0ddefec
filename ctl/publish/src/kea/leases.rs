//! Keeps Kea's DHCP leases valid through changes of the address plan, and prints advice where only the operator can do
//! that.

use std::collections::BTreeMap;
use std::path::Path;

use ctl_servers::kea::{self, KeaFile, items};
use ipam_types::prefix::Prefix;
use serde_json::{Value, json};

use super::text::read_subnet_ids;
use crate::config::LEASE_SECONDS_DEFAULT;
use crate::hold::Holds;
use crate::loss::HostRecord;
use crate::warning::{Warnings, listed};

/// The socket in Debian's configuration of Kea, for an output without a `control_socket`.
const CONTROL_SOCKET_DEFAULT: &str = "/run/kea/kea4-ctrl-socket";

/// Returns the subnets of the `drafted` file whose addresses have another subnet id in the `served` file. A host with a
/// DHCP lease under the former id cannot get its own address.
pub(super) fn renumbered_subnets(served: &str, drafted: &str, holds: &Holds) -> Vec<Prefix> {
    let (before, after) = (read_subnet_ids(served), read_subnet_ids(drafted));
    let changed = after
        .iter()
        .filter(|(prefix, id)| before.get(prefix) != Some(id));
    let renumbered = changed.filter(|(prefix, id)| {
        let mut earlier = before.iter().filter(|(it, _)| it.overlaps(**prefix));
        earlier.any(|(_, it)| it != *id) && !holds.overlaps(**prefix)
    });
    renumbered.map(|(prefix, _)| *prefix).collect()
}

/// Sets `"lease-checks": "fix"`, with which Kea gives each lease the id of the subnet that contains its address. Warns
/// if the static file turns that off. Does nothing if `root` is only a list of subnets.
pub(super) fn enable_lease_checks(root: &mut Value, file: &KeaFile, warnings: &mut Warnings) {
    if let Some(Value::Object(settings)) = root.get_mut("Dhcp4")
        && let Value::Object(checks) = settings.entry("sanity-checks").or_insert_with(|| json!({}))
        && let Some(mode @ ("none" | "warn" | "del")) = checks
            .entry("lease-checks")
            .or_insert_with(|| "fix".into())
            .as_str()
    {
        warnings.push_at(file.location("/Dhcp4/sanity-checks/lease-checks"), format!(
            "lease-checks {mode}: clients lose their leases when a split or merge changes their subnet's id; set it to fix"
        ));
    }
}

/// Returns the note that asks the operator to set `lease-checks`. It is for a generated file that is only a list of
/// subnets, and so cannot contain that setting.
pub(super) fn lease_checks_note(renumbered: &[Prefix]) -> String {
    format!(
        "Kea has the leases of {} under another subnet id; unless its configuration has \"sanity-checks\": {{\"lease-checks\": \"fix\"}}, add that, or fixed hosts get no address until those leases end",
        listed(renumbered)
    )
}

/// The longest lease that a client of each subnet of a configuration can get, in seconds. The lease times of client
/// classes count for every subnet, since a class may have clients in any subnet.
pub(super) fn lease_times(root: &Value) -> BTreeMap<Prefix, u32> {
    const KEYS: [&str; 2] = ["valid-lifetime", "max-valid-lifetime"];
    let classes = items(&root["Dhcp4"]["client-classes"]).iter();
    let of_classes = classes
        .flat_map(|class| KEYS.map(|key| class[key].as_u64()))
        .max()
        .flatten();
    let subnets = kea::subnets(root).unwrap_or_default();
    let times = subnets.iter().map(|subnet| {
        let own = KEYS.map(|key| subnet.parameter(key).and_then(Value::as_u64));
        let seconds = own.into_iter().chain([of_classes]).max().flatten();
        let seconds = seconds.and_then(|it| u32::try_from(it).ok());
        (subnet.prefix, seconds.unwrap_or(LEASE_SECONDS_DEFAULT))
    });
    times.collect()
}

/// Adds a note with the command that deletes the lease of each address that goes to another MAC address.
pub(super) fn note_stale_leases(
    reassigned: Vec<(HostRecord, String)>,
    socket: Option<&Path>,
    warnings: &mut Warnings,
) {
    let socket = socket.map_or(CONTROL_SOCKET_DEFAULT.into(), Path::to_string_lossy);
    let socket = socket.replace('\'', r"'\''");
    for (lease, text) in reassigned {
        let address = lease.address.to_string();
        let request = json!({ "command": "lease4-del", "arguments": { "ip-address": address } });
        warnings.push_note(format!(
            "{text} with Kea's hook library lease_cmds: echo '{request}' | socat - 'UNIX-CONNECT:{socket}'"
        ));
    }
}
