//! Drafts Kea's file: the operator's static file, with ipamd's subnets merged into it.
//!
//! The static file is a whole configuration or a list of subnets, and the result has the same form. Nothing that a subnet already
//! inherits is repeated in it, so the precedence of the operator's client classes stays.

mod options;
pub(crate) mod records;
mod reservations;
mod subnet;
mod text;

use std::collections::{BTreeMap, BTreeSet};

use ctl_servers::kea::{self, KeaFile, KeaSubnet, reserved_address, reserved_mac};
use ctl_servers::source::WHOLE_RANGES_PREFIX;
use serde_json::{Value, json};

pub(crate) use self::options::{agrees, option_entry};
use self::reservations::Reservations;
pub(crate) use self::reservations::host_name;
pub(crate) use self::text::{has_credentials, parse_published};
use crate::config::KeaConfig;
use crate::dhcp::{DhcpSubnets, build_dhcp_subnets};
use crate::draft::{FileDraft, OutputDraft, read_operator_file};
use crate::inventory::InventorySelection;

pub(crate) fn render_kea_file<'a>(
    config: &'a KeaConfig,
    selection: &InventorySelection<'_>,
    warnings: &mut Vec<String>,
) -> Result<OutputDraft<'a>, String> {
    let mut draft = FileDraft::new(&config.file, None)?;
    let (mut own, mut includes) = (json!([]), Vec::new());
    if let Some(path) = &config.static_file {
        let file = KeaFile::parse(path, &read_operator_file(path)?)?;
        draft.access_from = has_credentials(&file.value).then_some(path);
        (own, includes) = (file.value, file.includes);
    }
    let path = config
        .static_file
        .as_ref()
        .unwrap_or(&config.file)
        .display();
    let in_file = |reason| format!("{path}: {reason}");
    let declared = kea::checked_subnets(&own).map_err(in_file)?;
    let served = text::read_served(&draft.previous);
    let prefixes = declared.iter().map(|it| it.prefix).collect();
    let subnets = build_dhcp_subnets(selection, &served, &prefixes, warnings);
    check_declared_subnets(&declared, &subnets, warnings).map_err(in_file)?;
    let merged = merge(&own, &declared, &subnets, config.lease_seconds, warnings);
    let unused =
        records::all_entries(&merged, "reservations").filter(|it| it["ip-address"].is_null());
    let unused: BTreeSet<String> = unused.filter_map(reserved_mac).collect();
    draft.push(format_args!("{}\n", text::OneRecordPerLine(&merged)));
    drop(merged);
    let next = text::read_served(draft.body());
    // For a recovery, to which a gap would otherwise look free.
    let whole = subnets
        .values()
        .flat_map(|it| &it.whole_ranges)
        .map(|(range, _)| *range);
    let whole: Vec<String> = whole
        .filter(|it| !it.without(next.ranges.iter().copied()).is_empty())
        .map(|it| it.to_string())
        .collect();
    if !whole.is_empty() {
        draft.start_comment_with(&format!("{WHOLE_RANGES_PREFIX}{};", whole.join(" ")));
    }
    for (address, mac) in served
        .hosts
        .iter()
        .filter(|(address, mac)| unused.contains(*mac) && next.hosts.get(address) != Some(mac))
    {
        warnings.push(format!(
            "the static reservation of {mac} no longer applies to {address}; correct or remove it"
        ));
    }

    Ok(OutputDraft {
        files: vec![draft],
        static_addresses: records::all_entries(&own, "reservations")
            .filter_map(reserved_address)
            .collect(),
        vanishing: served.vanishing(&next, selection),
        includes,
    })
}

/// After a change of the plan, a subnet must not lose its static settings unnoticed.
fn check_declared_subnets(
    declared: &[KeaSubnet<'_>],
    subnets: &DhcpSubnets<'_>,
    warnings: &mut Vec<String>,
) -> Result<(), String> {
    let mut prefixes = BTreeSet::new();
    if let Some(second) = declared.iter().find(|it| !prefixes.insert(it.prefix)) {
        return Err(format!("subnet {} is listed twice", second.prefix));
    }
    for prefix in prefixes.iter().filter(|it| !subnets.contains_key(it)) {
        if let Some(other) = subnets
            .keys()
            .find(|it| it.overlaps(*prefix) && !prefixes.contains(it))
        {
            return Err(format!(
                "subnet {prefix} overlaps ipamd's subnet {other}, so the files stay; change it in this file, or give the pools of one link the same subnet"
            ));
        }
        warnings.push(format!(
            "subnet {prefix} of the static file gets nothing from ipamd, and is published as it is"
        ));
    }
    Ok(())
}

fn merge(
    own: &Value,
    declared: &[KeaSubnet<'_>],
    subnets: &DhcpSubnets<'_>,
    lease_seconds: Option<u32>,
    warnings: &mut Vec<String>,
) -> Value {
    let declared: BTreeMap<_, _> = declared.iter().map(|it| (it.prefix, it)).collect();
    let (mut root, mut added, global) = (own.clone(), Vec::new(), &own["Dhcp4"]);
    let mut reservations = Reservations::new(global);
    for (&prefix, subnet) in subnets {
        let mut merge_into = |scope: &KeaSubnet<'_>| {
            subnet::merge_subnet(scope, subnet, lease_seconds, &mut reservations, warnings)
        };
        if let Some(scope) = declared.get(&prefix) {
            *root
                .pointer_mut(&scope.pointer)
                .expect("the copy has the subnet") = merge_into(scope);
        } else {
            let own = &json!({ "subnet": prefix.to_string() });
            added.push(merge_into(&KeaSubnet {
                pointer: String::new(),
                prefix,
                own,
                shared: &Value::Null,
                global,
            }));
        }
    }
    let list = match root.get_mut("Dhcp4") {
        Some(global) => {
            global["reservations"] = reservations.into_entries().into();
            &mut global["subnet4"]
        }
        None => &mut root,
    };
    match list {
        Value::Array(list) => list.extend(added),
        absent => *absent = added.into(),
    }
    root
}
