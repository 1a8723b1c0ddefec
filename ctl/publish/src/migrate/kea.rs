//! Migrates Kea's configuration.

use std::collections::BTreeMap;
use std::path::Path;

use api::plural::counted;
use ctl_servers::dhcp_option::OptionCode;
use ctl_servers::kea::{
    self, KeaFile, KeaSubnet, TextEdit, items, option_code, pool_range, reserved_address,
    reserved_mac,
};
use ipam_types::command::Range;
use ipam_types::prefix::Address;
use serde_json::{Map, Value};

use super::error::MigrationError;
use super::static_file::StaticFileDraft;
use crate::config::KeaConfig;
use crate::dhcp::{DhcpSubnet, build_dhcp_subnets};
use crate::differences::Records;
use crate::draft::{FileDraft, read_operator_file};
use crate::error::FileError;
use crate::inventory::InventorySelection;
use crate::kea::records::records;
use crate::kea::{agrees, has_credentials, host_name, option_entry, parse_published};
use crate::served::ServedDhcp;
use crate::warning::Warnings;

/// Kea's defaults for the parameters for which `publish` has others.
fn kea_defaults() -> [(&'static str, Value); 2] {
    [
        ("valid-lifetime", 7_200.into()),
        ("match-client-id", true.into()),
    ]
}

pub(super) fn static_file<'a>(
    config: &'a KeaConfig,
    selection: &InventorySelection<'_>,
) -> Result<Option<StaticFileDraft<'a>>, MigrationError> {
    let Some(original) = &config.original_file else {
        return Ok(None);
    };
    let path = config
        .static_file
        .as_ref()
        .ok_or(MigrationError::NoStaticFile)?;
    let file = read_original(original)?;
    let declared = kea::subnets(&file.value).map_err(FileError::invalid_kea(original))?;
    let prefixes = declared.iter().map(|it| it.prefix).collect();
    let subnets = build_dhcp_subnets(
        selection,
        &ServedDhcp::default(),
        &prefixes,
        &mut Warnings::default(),
    );
    let unstated = kea_defaults()
        .into_iter()
        .filter(|(key, _)| file.value["Dhcp4"][key].is_null());
    let mut edits: Vec<TextEdit> = unstated
        .map(|(key, value)| TextEdit::Insert("/Dhcp4".to_owned(), key, value))
        .collect();
    for (scope, id) in automatic_ids(&declared) {
        edits.extend(
            scope
                .own
                .get("id")
                .map(|_| TextEdit::Remove(format!("{}/id", scope.pointer))),
        );
        edits.push(TextEdit::Insert(scope.pointer.clone(), "id", id.into()));
    }
    let mut hosts = 0;
    for scope in &declared {
        if let Some(subnet) = subnets.get(&scope.prefix) {
            edits.extend(pool_and_option_edits(scope, subnet));
            hosts += add_reservation_edits(scope, subnet, &mut edits);
        }
    }
    let mut remarks: Vec<String> = StaticFileDraft::include_remarks(&file.includes).collect();
    if hosts > 0
        && declared
            .iter()
            .any(|it| it.parameter("match-client-id").is_none())
    {
        remarks.push("\"match-client-id\": true is kept as Kea's default; with false, a host keeps its address when its client ID changes".to_owned());
    }
    if automatic_ids(&declared).any(|(it, _)| it.shared.is_object()) {
        remarks.push("subnets without an id are numbered as in Kea 2.2, shared networks first; compare the ids with your leases".to_owned());
    }
    Ok(Some(StaticFileDraft {
        path,
        text: file.edited_text(&edits),
        access_from: has_credentials(&file.value).then_some(original),
        summary: format!(
            "{}; claims supply {}",
            counted(declared.len(), "subnet"),
            counted(hosts, "reservation")
        ),
        remarks,
    }))
}

/// Returns the subnets that state no id, each with the id that Kea assigns to it. Existing DHCP leases refer to these
/// ids.
fn automatic_ids<'a>(
    subnets: &'a [KeaSubnet<'a>],
) -> impl Iterator<Item = (&'a KeaSubnet<'a>, u32)> {
    subnets
        .iter()
        .filter(|it| it.own["id"].as_u64().unwrap_or(0) == 0)
        .zip(1..)
}

/// Returns the edits that remove the Kea pools and options which `publish` would write in the same way.
fn pool_and_option_edits(scope: &KeaSubnet<'_>, subnet: &DhcpSubnet<'_>) -> Vec<TextEdit> {
    let ranges = Range::coalesce(subnet.whole_ranges.iter().map(|(range, _)| *range));
    let is_own_pool = |pool: &Value| {
        key_count(pool) == 1 && pool_range(pool).is_some_and(|it| ranges.contains(&it))
    };
    let outer = KeaSubnet {
        own: &Value::Null,
        ..scope.clone()
    };
    let is_own_option = |option: &Value| {
        let code = option_code(option, scope.global);
        let Some((&code, value)) = code.and_then(|it| subnet.options.values.get_key_value(&it))
        else {
            return false;
        };
        let is_plain = option
            .as_object()
            .into_iter()
            .flatten()
            .all(|(key, value)| {
                ["name", "code", "space", "data", "csv-format"].contains(&key.as_str())
                    || value == false
            });
        is_plain
            && option["data"] == option_entry(code, value)["data"]
            && !outer
                .option(code)
                .is_some_and(|it| agrees(it, code, value) || it["always-send"] == true)
    };
    let mut edits = Vec::new();
    for (key, is_own) in [
        ("pools", &is_own_pool as &dyn Fn(&Value) -> bool),
        ("option-data", &is_own_option),
    ] {
        let (list, pointer) = (items(&scope.own[key]), format!("{}/{key}", scope.pointer));
        let own = (0..list.len()).filter(|index| is_own(&list[*index]));
        edits.extend(own.map(|index| TextEdit::Remove(format!("{pointer}/{index}"))));
        if !list.is_empty() && list.iter().all(is_own) {
            edits.push(TextEdit::Remove(pointer));
        }
    }
    edits
}

/// Adds edits that reduce each reservation of the subnet's hosts to the settings that the host's claim does not supply.
/// Returns the number of these reservations.
fn add_reservation_edits(
    scope: &KeaSubnet<'_>,
    subnet: &DhcpSubnet<'_>,
    edits: &mut Vec<TextEdit>,
) -> usize {
    let mut count = 0;
    for (owner, base, is_used) in [
        (
            scope.own,
            scope.pointer.as_str(),
            scope.uses_own_reservations(),
        ),
        (scope.global, "/Dhcp4", scope.uses_global_reservations()),
    ] {
        let list = if is_used {
            items(&owner["reservations"])
        } else {
            &[]
        };
        let mut indexes: BTreeMap<Option<Address>, Vec<usize>> = BTreeMap::new();
        for (index, entry) in list.iter().enumerate() {
            indexes
                .entry(reserved_address(entry))
                .or_default()
                .push(index);
        }
        // Keep an entry for a global reservation if the subnet also uses its own reservations. Without that entry,
        // `publish` would put the host into the subnet's list.
        let needs_entry = base != scope.pointer && scope.uses_own_reservations();
        for host in &subnet.hosts {
            // Leave the reservations unchanged if several have this address.
            let Some(&[index]) = indexes.get(&Some(host.address)).map(Vec::as_slice) else {
                continue;
            };
            let (entry, pointer) = (&list[index], format!("{base}/reservations/{index}"));
            if reserved_mac(entry).as_deref() != Some(host.mac) {
                continue;
            }
            count += 1;
            let stated = entry["hostname"].as_str();
            let is_same_name =
                !needs_entry && host.name.map(|it| host_name(it, scope)).as_deref() == stated;
            edits.push(TextEdit::Remove(format!("{pointer}/ip-address")));
            edits.extend(match (is_same_name, stated, key_count(entry)) {
                (true, None, 2) | (true, Some(_), 3) => Some(TextEdit::Remove(pointer)),
                (true, Some(_), _) => Some(TextEdit::Remove(format!("{pointer}/hostname"))),
                (false, None, _) => Some(TextEdit::Insert(pointer, "hostname", "".into())),
                _ => None,
            });
        }
    }
    count
}

fn key_count(object: &Value) -> usize {
    object.as_object().map_or(0, Map::len)
}

pub(super) fn records_before_and_after(
    original: &Path,
    draft: &FileDraft<'_>,
) -> Result<[Records; 2], MigrationError> {
    let (before, mut after) = (
        read_original(original)?.value,
        parse_published(draft.body()),
    );
    if after.is_array() {
        let list = std::mem::replace(&mut after, before.clone());
        after["Dhcp4"]["subnet4"] = list;
    }
    Ok([before, after].map(|it| records(&with_implicit_values(&it))))
}

/// Returns a copy of the configuration in which each subnet states its id, and the inherited or default values that
/// `publish` may write there. The comparison then does not depend on where a value comes from.
fn with_implicit_values(root: &Value) -> Value {
    let (mut copy, subnets) = (root.clone(), kea::subnets(root).unwrap_or_default());
    let mut set = |pointer: &str, key: &str, value| {
        copy.pointer_mut(pointer).expect("the copy has the object")[key] = value;
    };
    for (scope, id) in automatic_ids(&subnets) {
        set(&scope.pointer, "id", id.into());
    }
    for (key, default) in kea_defaults() {
        set(
            "/Dhcp4",
            key,
            root["Dhcp4"].get(key).unwrap_or(&default).clone(),
        );
        for scope in &subnets {
            set(
                &scope.pointer,
                key,
                scope.parameter(key).unwrap_or(&default).clone(),
            );
        }
    }
    for scope in &subnets {
        let effective = OptionCode::ALL
            .into_iter()
            .filter_map(|code| scope.option(code));
        set(
            &scope.pointer,
            "option-data",
            effective
                .chain(items(&scope.own["option-data"]))
                .cloned()
                .collect(),
        );
    }
    copy
}

fn read_original(path: &Path) -> Result<KeaFile, MigrationError> {
    let file = KeaFile::parse(path, &read_operator_file(path)?).map_err(FileError::Unreadable)?;
    kea::checked_subnets(&file.value).map_err(FileError::invalid_kea(path))?;
    if !file.value.is_object() {
        return Err(MigrationError::NotMainFile(path.to_owned()));
    }
    Ok(file)
}
