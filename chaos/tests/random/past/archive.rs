//! Writes the archive of a finished history, and compares its lookups with the reads.

use std::path::Path;

use allocator::State;
use anyhow::{Result, bail, ensure};
use api::problem::Viewer;
use api::scalar::{Hex128, Time};
use api::views::{LoggedEvent, Lookup};
use ctl_archive::LookupRequest;
use ipam_types::history::{HoldingView, Moment};
use ipam_types::view::EventId;
use serde_json::json;

use super::histories::History;

/// Returns the number of lookups that it has compared.
pub(super) fn check_lookups(history: &History, rows: &[HoldingView]) -> Result<usize> {
    let (directory, mut count) = (tempfile::tempdir()?, 0);
    let last = write_archive(&history.state, rows, directory.path())?;
    let is_whole = history.state.history_reach().dropped.is_none() && history.upgraded_at == 0;
    let reads = history
        .reads
        .iter()
        .filter(|it| it.revision < last && !history.is_dropped(it));
    for read in reads.step_by(13) {
        // An archive has no reservations of pools, and does not hide other tenants. It tells routing domains apart by name alone.
        let is_own = read.view.pools.iter().all(|it| it.0 == read.tenant);
        let held = read.view.allocation.as_ref();
        let is_ambiguous = (history.had_foreign_child || held.is_some_and(|it| it.child.is_some()))
            && history
                .guest_roots
                .iter()
                .any(|it| it.overlaps(read.view.query));
        if is_ambiguous || held.map_or(!is_own, |it| it.holder_tenant() != Some(&read.tenant)) {
            continue;
        }
        let request = LookupRequest {
            tenant: read.tenant.clone(),
            space: read.space.clone(),
            cidr: read.view.query,
            at: Moment::Revision(read.revision),
        };
        let found = match ctl_archive::lookup(directory.path(), &request) {
            Ok(found) => found,
            Err(_) if !is_whole => continue,
            Err(error) => bail!("{read}: {error}"),
        };
        if found.lookup.values_unknown {
            ensure!(!is_whole, "{read}: {:?}", found.lookup.warning);
            continue;
        }
        let values = |it: &Lookup| {
            let held = it.allocation.as_ref().map(|it| {
                json!([
                    it.cidr,
                    it.pool,
                    it.claim,
                    it.child,
                    it.owner,
                    it.generation,
                    is_whole.then_some(it.phase)
                ])
            });
            json!([held, (is_whole && is_own).then_some(&it.pools)])
        };
        let then = Lookup::of(&read.view, &read.space, Viewer::Tenant(&read.tenant), 0);
        ensure!(
            values(&then) == values(&found.lookup),
            "{read}: was {}, not {}",
            values(&then),
            values(&found.lookup)
        );
        if let Some(claim) = then.claim {
            let (then, shown) = (
                (claim.labels, claim.description),
                (found.labels, found.description.unwrap_or_default()),
            );
            ensure!(then == shown, "{read}: was {then:?}, not {shown:?}");
        }
        count += 1;
    }
    Ok(count)
}

/// Writes the events up to the first restore, with a gap and a snapshot if some were dropped. Returns the last revision.
fn write_archive(state: &State, rows: &[HoldingView], directory: &Path) -> Result<u64> {
    let (cluster, reach) = (Hex128(1), state.history_reach());
    let mut records = vec![json!({"type": "start", "clusterId": cluster}).to_string()];
    records.extend(reach.dropped.map(|id| {
        let at = Time(reach.since_ms);
        json!({"type": "gap", "reason": "compacted", "fromRevision": 0, "at": at, "revision": id.revision, "ordinal": id.ordinal, "clusterId": cluster}).to_string()
    }));
    let pages = std::iter::successors(Some(state.feed(EventId::end_of(0), 50)), |it| {
        Some(state.feed(it.next?, 50))
    });
    let end = state.restores().first().map_or(u64::MAX, |it| it.revision);
    let mut last = 0;
    for event in pages
        .flat_map(|it| it.items)
        .filter(|it| it.change.id.revision < end)
    {
        records.push(serde_json::to_string(&LoggedEvent::of(&event, &[]))?);
        last = event.change.id.revision;
    }
    if reach.dropped.is_some() {
        records.push(json!({"type": "snapshotBegin", "clusterId": cluster}).to_string());
        let begin = records.len();
        for it in rows.iter().filter(|it| {
            it.end
                .as_ref()
                .is_none_or(|end| end.gone_revision.is_none())
        }) {
            let held = json!({
                "cidr": it.cidr.to_string(), "space": it.space, "poolTenant": it.tenant, "pool": it.pool, "tenant": it.holder.0,
                "purpose": it.purpose, "holder": it.holder.1, "owner": it.owner, "generation": it.generation, "phase": it.phase,
                "since": Time(it.from_ms), "labels": it.labels, "description": it.description,
            });
            records.push(json!({"type": "held", "allocation": held}).to_string());
        }
        records.push(json!({"type": "snapshotEnd", "beginSeq": begin}).to_string());
    }
    let lines: Vec<String> = (1..)
        .zip(records)
        .map(|(seq, it)| format!("{{\"seq\":{seq},{}\n", &it[1..]))
        .collect();
    std::fs::write(directory.join("1970-01-01.jsonl"), lines.concat())?;
    Ok(last)
}
