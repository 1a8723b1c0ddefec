//! The text with which the offline commands describe a data directory and a state.

use std::fmt::Write as _;

use allocator::State;
use api::scalar::Time;
use api::views::Change;
use ipam_types::name::Name;
use raft_store::backup::{Backup, Found};

const LAST_WRITES_SHOWN: u64 = 5;
const UNFINISHED_RECOVERY_WARNING: &str = "Warning:   this cluster had not ended its own recovery, so that is the time of the backup from which it was restored\n";
const OMITTED_ENTRIES_WARNING: &str = "Warning:   the cluster went on after this state, so addresses may be in use that the state lacks\n";

pub(super) fn format_data_dir_report(found: &Found) -> String {
    let Found {
        identity,
        log,
        copy_damaged,
        ..
    } = found;
    let mut report = format!("Node:      {}", identity.node);
    match identity.cluster {
        Some(cluster) => writeln!(report, " of the cluster {cluster:032x}"),
        None => writeln!(report, ", not in a cluster yet"),
    }
    .expect("writing to a string does not fail");
    let unsure = log.last.saturating_sub(log.committed);
    writeln!(
        report,
        "Log:       up to entry {}; the last {unsure} are not known to be committed",
        log.last
    )
    .expect("writing to a string does not fail");
    if let Some(damaged) = copy_damaged {
        writeln!(report, "Warning:   the checkpoint in `applied` is {damaged}; the state was rebuilt from a snapshot and the log, as it would be at startup")
            .expect("writing to a string does not fail");
    }
    report
}

pub(super) fn format_state_report(backup: &Backup) -> String {
    let state: &State = backup.state();
    let omits_entries = backup.completeness.is_some_and(|it| it.omits_entries);
    let members: Vec<String> = backup.members().iter().map(u64::to_string).collect();
    format!(
        "State:     revision {} of {}, entry {}, state version {}\nMembers:   {}\nHolds:     {} claims\nComplete:  up to {}\n{}{}{}",
        state.revision(),
        Time(state.clock().wall_ms()),
        backup.last_index(),
        state.version(),
        members.join(", "),
        state.claims_total(),
        complete_until(backup),
        if state.is_recovering() {
            UNFINISHED_RECOVERY_WARNING
        } else {
            ""
        },
        if omits_entries {
            OMITTED_ENTRIES_WARNING
        } else {
            ""
        },
        format_last_writes(state),
    )
}

/// The time up to which the backup is known to have every write. If no such time is recorded, it is the time of the
/// last entry.
pub(super) fn complete_until(backup: &Backup) -> Time {
    let completeness = backup.state().restorable_completeness(backup.completeness);
    let marked = completeness.map(|it| it.until_ms);
    Time(marked.unwrap_or(backup.state().clock().wall_ms()))
}

fn format_last_writes(state: &State) -> String {
    let mut text = String::new();
    for change in state
        .last_changes(LAST_WRITES_SHOWN)
        .iter()
        .map(Change::from)
    {
        if text.is_empty() {
            text.push_str("Last writes:\n");
        }
        let kind = serde_json::json!(change.kind);
        let names = [&change.tenant, &change.pool, &change.claim, &change.name];
        let names: Vec<&str> = names.into_iter().flatten().map(Name::as_str).collect();
        let block = change.cidr.map_or_else(String::new, |it| format!("  {it}"));
        let (at, kind) = (change.at, kind.as_str().unwrap_or_default());
        writeln!(text, "  {at}  {kind}  {}{block}", names.join("/"))
            .expect("writing to a string does not fail");
    }
    text
}
