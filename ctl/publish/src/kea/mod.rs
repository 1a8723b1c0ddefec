//! Drafts Kea's file: the operator's static file, with ipamd's subnets merged into it.
//!
//! The static file is a whole configuration or a list of subnets, and the result has the same form. A value that a
//! subnet already inherits is not repeated in the subnet, where it would override the operator's client classes.

mod effects;
mod held;
mod leases;
mod matching;
mod options;
pub(crate) mod records;
mod reservations;
mod static_subnet;
mod subnet;
mod text;

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::path::Path;

use ctl_servers::kea::{self, KeaFile, KeaSubnet, pool_range};
use ctl_servers::source::WHOLE_RANGES_PREFIX;
use ipam_types::command::Range;
use ipam_types::prefix::Prefix;
use serde_json::Value;

use self::effects::Merged;
pub(crate) use self::held::changed_subnets;
use self::matching::{Matching, match_subnets};
pub(crate) use self::options::{agrees, option_entry};
pub(crate) use self::reservations::host_name;
use self::reservations::{AppliedReservations, Reservations, keeps_bare_reservations};
use self::static_subnet::{StaticSubnet, static_entries};
use self::subnet::MergeSettings;
pub(crate) use self::text::{has_credentials, named_host, parse_published};
use crate::config::KeaConfig;
use crate::dhcp::{DhcpSubnets, build_dhcp_subnets};
use crate::draft::{DraftRequest, FileDraft, OutputDraft, read_operator_file};
use crate::drift::pool_servers;
use crate::error::FileError;
use crate::hold::Holds;
use crate::served::ServedDhcp;
use crate::warning::Warnings;

/// Drafts the file of a Kea output. `socket` is the output's `control_socket`.
pub(crate) fn render_kea_file<'a>(
    config: &'a KeaConfig,
    socket: Option<&Path>,
    request: &DraftRequest<'_>,
    warnings: &mut Warnings,
) -> Result<OutputDraft<'a>, FileError> {
    let mut draft = FileDraft::new(&config.file, None)?;
    let (path, text) = match &config.static_file {
        Some(path) => (path, read_operator_file(path)?),
        None => (&config.file, "[]".to_owned()),
    };
    let file = &KeaFile::parse(path, &text).map_err(FileError::Unreadable)?;
    draft.access_from = has_credentials(&file.value).then_some(path);
    let declared = &kea::checked_subnets(&file.value).map_err(FileError::invalid_kea(path))?;
    let served = &text::read_served(&draft.previous);
    let prefixes = declared.iter().map(|it| it.prefix).collect();
    let subnets = &build_dhcp_subnets(request.selection, served, &prefixes, warnings);
    let matching = &match_subnets(file, declared, subnets, served, request.baseline);
    matching.warn_of_shared_selectors(warnings);

    let settings = MergeSettings {
        lease_seconds: config.lease_seconds,
        keeps_bare_reservations: keeps_bare_reservations(&file.value),
    };
    let (mut root, applied) = merge(file, declared, matching, subnets, settings, warnings);
    let has_former_ids = request
        .baseline
        .is_some_and(|it| it.losses.has_changed_subnet_id)
        || matching.subnets.iter().any(StaticSubnet::has_new_id);
    if has_former_ids {
        leases::enable_lease_checks(&mut root, file, warnings);
    }
    draft.push(format_args!("{}\n", text::OneRecordPerLine(&root)));
    let next = text::read_served(draft.body());
    warn_of_unused_pools(matching, &next, warnings);
    let holds = served.holds(&next, matching.holds.clone(), request);
    let lease_times = LazyCell::new(|| leases::lease_times(&parse_published(&draft.previous)));
    let mut withdrawals = served.withdrawals(&next, &holds, move |it| {
        lease_times.get(&it).copied().unwrap_or(0)
    });
    let reassigned = next.reassigned(&mut withdrawals, request.baseline, || {
        leases::lease_times(&root).into_values().max().unwrap_or(0)
    });
    leases::note_stale_leases(reassigned, socket, warnings);
    let renumbered = leases::renumbered_subnets(&draft.previous, draft.body(), &holds);
    withdrawals.changes_subnet_id = !renumbered.is_empty();
    if withdrawals.changes_subnet_id && root.is_array() {
        warnings.push_note(leases::lease_checks_note(&renumbered));
    }
    if withdrawals.changes_subnet_id {
        leases::enable_lease_checks(&mut root, file, warnings);
    }
    if !holds.is_empty() {
        held::restore_held(&mut root, &parse_published(&draft.previous), &holds);
    }
    if withdrawals.changes_subnet_id || !holds.is_empty() {
        draft.clear();
        draft.push(format_args!("{}\n", text::OneRecordPerLine(&root)));
    }
    note_whole_ranges(&mut draft, subnets, &next, &holds);
    let merged = Merged {
        file,
        declared,
        matching,
        subnets,
        applied: &applied,
        holds: &holds,
        served,
        keeps_bare_reservations: settings.keeps_bare_reservations,
    };
    let mut effects = pool_servers(request.selection);
    if config.static_file.is_some() {
        effects.extend(merged.effects(request));
    }
    Ok(OutputDraft {
        files: vec![draft],
        holds,
        effects,
        withdrawals,
        includes: file.includes.clone(),
    })
}

fn merge(
    file: &KeaFile,
    declared: &[KeaSubnet<'_>],
    matching: &Matching<'_>,
    subnets: &DhcpSubnets<'_>,
    settings: MergeSettings,
    warnings: &mut Warnings,
) -> (Value, AppliedReservations) {
    let (mut root, mut applied) = (file.value.clone(), AppliedReservations::new());
    let global_entries = static_entries(file, "/Dhcp4", "reservations");
    let mut global = Reservations::new(&global_entries, settings.keeps_bare_reservations);
    let (mut replacements, mut added) = (BTreeMap::<_, Vec<Value>>::new(), Vec::new());
    for statics in &matching.subnets {
        let entry = subnet::merge_subnet(
            statics,
            &subnets[&statics.prefix],
            settings,
            &mut global,
            &mut applied,
            warnings,
        );
        // Put the merged entry in the place of the first static subnet that it comes from, and remove the other static
        // subnets that it comes from.
        let mut entry = Some(entry);
        for source in &statics.sources {
            replacements
                .entry(&source.pointer)
                .or_default()
                .extend(entry.take());
        }
        added.extend(entry);
    }
    for KeaSubnet { pointer, .. } in declared.iter().rev() {
        if let Some(entries) = replacements.remove(pointer) {
            held::replace_item(&mut root, pointer, entries);
        }
    }
    held::subnet_list(&mut root, &Value::Null).extend(added);
    if let Some(Value::Object(parameters)) = root.get_mut("Dhcp4") {
        parameters.insert(
            "reservations".to_owned(),
            global.into_entries(&mut applied).into(),
        );
    }
    (root, applied)
}

fn warn_of_unused_pools(matching: &Matching<'_>, next: &ServedDhcp, warnings: &mut Warnings) {
    for pool in matching.subnets.iter().flat_map(|it| &it.pools) {
        if let Some(range) = pool_range(pool.value).filter(|it| !next.leases_from(*it)) {
            warnings.push_at(pool.at, format!("the static pool {range} is left out: it is no DHCP range in ipamd; correct or remove it"));
        }
    }
}

/// Lists, in the file's first comment, the whole DHCP ranges that are published with gaps. A recovery that reads the
/// file would otherwise take the gaps for free addresses.
fn note_whole_ranges(
    draft: &mut FileDraft<'_>,
    subnets: &DhcpSubnets<'_>,
    next: &ServedDhcp,
    holds: &Holds,
) {
    let is_held = |it: &Range| holds.overlaps(Prefix::single(it.first));
    let whole = subnets
        .values()
        .flat_map(|it| &it.whole_ranges)
        .map(|(range, _)| *range);
    let whole =
        whole.filter(|it| !is_held(it) && !it.without(next.ranges.iter().copied()).is_empty());
    let noted = draft
        .previous
        .strip_prefix(WHOLE_RANGES_PREFIX)
        .and_then(|it| it.split(';').next());
    let noted = noted
        .unwrap_or_default()
        .split(' ')
        .filter_map(api::address_range);
    let mut ranges: Vec<Range> = whole.chain(noted.filter(is_held)).collect();
    ranges.sort();
    if !ranges.is_empty() {
        let ranges: Vec<String> = ranges.iter().map(ToString::to_string).collect();
        draft.start_comment_with(&format!("{WHOLE_RANGES_PREFIX}{};", ranges.join(" ")));
    }
}
