//! `ipamctl archive`: copies the cluster's events into an archive.

use std::path::Path;
use std::time::Duration;

use api::plural::counted;
use api::requests::query::LIMIT_MAX;
use api::scalar::{Hex128, Time};
use api::views::{EventPage, EventRestore, Holding, LoggedAllocation};
use client::{Client, Consistency, Filter, Pager};
use ctl_core::context::Context;
use ctl_core::failure::CliError;
use ctl_core::output;
use ipam_types::name::Name;
use ipam_types::view::EventId;
use serde::Serialize;

use crate::record::{
    ArchiveMarker, ArchiveRecord, CLOCK_SKEW_TOLERANCE_MS, EventGap, GapReason,
    TimeCorrectionRecord,
};
use crate::writer::ArchiveWriter;

/// The pause after the archive has caught up, with `--follow`.
const FOLLOW_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The exit code of transient failures.
const UNAVAILABLE_EXIT_CODE: i32 = 8;

/// The totals of one run.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct ArchiveRunSummary {
    events: u64,
    gaps: Vec<EventGap>,
    complete_until: Option<Time>,
}

struct Archiver<'a> {
    client: &'a Client,
    writer: ArchiveWriter,
    summary: ArchiveRunSummary,
    /// The warning in the previous page of events, kept so that a lasting warning is printed only once.
    warning: Option<String>,
}

/// Archives all events up to now. With `follow`, keeps archiving until the process is interrupted.
pub async fn run(context: &Context, directory: &Path, follow: bool) -> Result<(), CliError> {
    let mut archiver = Archiver {
        // Read linearizably, so that no answer comes from an older state than the previous answer, whichever node gives
        // it.
        client: &context.client.with_consistency(Consistency::Linearizable),
        writer: ArchiveWriter::open(directory)?,
        summary: ArchiveRunSummary::default(),
        warning: None,
    };
    if follow {
        return archiver.archive_continuously().await;
    }
    let is_new = archiver.writer.checkpoint.seq == 0;
    archiver.archive_once().await?;
    let mut summary = archiver.summary;
    summary.complete_until = archiver.writer.checkpoint.until;
    let until = output::shown(summary.complete_until);
    context.output.document(&summary, &until, |_| {
        format!(
            "archived {}, up to {until}\n",
            counted(summary.events, "event")
        )
    })?;
    if is_new || summary.gaps.is_empty() {
        return Ok(());
    }
    let text = "the archive has a new gap; the events after it were archived";
    Err(CliError::Partial(text.to_owned()))
}

impl Archiver<'_> {
    async fn archive_continuously(&mut self) -> Result<(), CliError> {
        let mut is_failing = false;
        loop {
            match self.archive_once().await {
                Ok(()) if is_failing => {
                    is_failing = false;
                    output::note("the cluster is reachable again");
                }
                Ok(()) => {}
                // Retry transient failures, and also `NotFound`: it comes from a node that is too old to list events,
                // and ends when that node is upgraded.
                Err(failure)
                    if failure.exit_code() == UNAVAILABLE_EXIT_CODE
                        || matches!(failure, CliError::NotFound(_)) =>
                {
                    if !std::mem::replace(&mut is_failing, true) {
                        output::note(&format!("warning: {failure}; trying again"));
                    }
                }
                Err(failure) => return Err(failure),
            }
            self.summary = ArchiveRunSummary::default();
            tokio::time::sleep(FOLLOW_POLL_INTERVAL).await;
        }
    }

    async fn archive_once(&mut self) -> Result<(), CliError> {
        let mut page = self.catch_up().await?;
        // The snapshot may take long, so save the checkpoint first.
        self.writer.save_checkpoint()?;
        while !self.writer.has_baseline()? {
            page = self.write_snapshot(page).await?;
            self.writer.save_checkpoint()?;
        }
        Ok(())
    }

    /// Archives the events up to the revision of the call, and returns the last page without its events.
    async fn catch_up(&mut self) -> Result<EventPage, CliError> {
        let mut after = self.writer.checkpoint.last_event_id();
        let mut goal = None;
        loop {
            let mut page = self.fetch_event_page(after).await?;
            let (revision, began) = *goal.get_or_insert((page.revision, page.now));
            if let Some(warning) = page.warning.as_ref().filter(|_| self.warning.is_none()) {
                output::note(&format!("warning: {warning}"));
            }
            self.warning.clone_from(&page.warning);
            let is_done = self.archive_page(&mut page, after)?;
            if is_done {
                self.writer.checkpoint.until = Some(page.now);
                return Ok(page);
            }
            after = self.writer.checkpoint.last_event_id();
            // Do not wait for a last page, because the cluster may record events faster than they are archived.
            let is_present = self.writer.checkpoint.cluster_ids.last() == Some(&page.cluster_id);
            if is_present && after.revision > revision {
                self.writer.checkpoint.until = Some(began);
                return Ok(page);
            }
        }
    }

    async fn fetch_event_page(&self, after: EventId) -> Result<EventPage, CliError> {
        let after = format!("{}.{}", after.revision, after.ordinal);
        let filter = Filter::new().limit(LIMIT_MAX).by("after", after);
        Ok(self.client.event_list(&filter).await?.body)
    }

    /// Archives a page of the events that follow the event `after`. Returns whether the archive has caught up.
    fn archive_page(&mut self, page: &mut EventPage, after: EventId) -> Result<bool, CliError> {
        if self.writer.checkpoint.seq == 0 && self.writer.checkpoint.cluster_ids.is_empty() {
            let first = page.restores.first();
            let cluster_id = first.map_or(page.cluster_id, |restore| restore.backup_cluster_id);
            self.writer
                .append(&[ArchiveMarker::Start { cluster_id }.into()], page.now)?;
        }
        let restore = self.next_restore(page)?;
        self.record_time_corrections(page)?;
        let present = self.writer.checkpoint.cluster_ids.last().copied();
        // If there was a restore, archive only the events up to the backup's revision for now: the restored cluster
        // shares these events with the cluster that the archive follows. If the backup is of another cluster, no events
        // are shared.
        let last_revision = match restore {
            None => u64::MAX,
            Some((restore, _)) if Some(restore.backup_cluster_id) == present => {
                restore.backup_revision
            }
            Some(_) => 0,
        };
        if let Some(dropped) = page
            .dropped
            .filter(|dropped| dropped.revision <= last_revision)
        {
            let (revision, ordinal) = (dropped.revision, dropped.ordinal);
            let id = EventId { revision, ordinal };
            if id > after {
                let cluster_id = present.unwrap_or(page.cluster_id);
                self.record_gap(GapReason::Compacted, (dropped.at, id), cluster_id, page.now)?;
            }
        }
        let listed = page.items.len();
        let events = page
            .items
            .drain(..)
            .filter(|event| event.revision <= last_revision);
        let records: Vec<ArchiveRecord> = events
            .map(|event| ArchiveRecord::Event(Box::new(event)))
            .collect();
        self.writer.append(&records, page.now)?;
        self.summary.events += records.len() as u64;
        let Some((restore, cluster_id)) = restore else {
            return Ok(!page.more);
        };
        if records.len() < listed || !page.more {
            let resume = (restore.restored_at, EventId::end_of(restore.revision - 1));
            self.record_gap(GapReason::Restored, resume, cluster_id, page.now)?;
        }
        Ok(false)
    }

    /// Returns the first restore on the way from the archive's cluster to the cluster that sent `page`, and the ID of
    /// the cluster that the restore created. Returns `None` if the two are the same cluster.
    fn next_restore(&self, page: &EventPage) -> Result<Option<(EventRestore, Hex128)>, CliError> {
        let checkpoint = &self.writer.checkpoint;
        let (known, directory) = (&checkpoint.cluster_ids, self.writer.directory().display());
        let present = output::shown(known.last());
        let refused = |reason: &str| {
            Err(CliError::Partial(format!(
                "{directory} is the archive of cluster {present}, and cluster {} {reason}; nothing was archived",
                page.cluster_id
            )))
        };
        if known.last() == Some(&page.cluster_id) {
            if page.revision < checkpoint.revision {
                return refused("has lost revisions that the archive has");
            }
            return Ok(None);
        }
        if known.contains(&page.cluster_id) {
            return refused("was replaced by it in a restore");
        }
        let mut restores = page.restores.iter();
        let Some(index) = restores.rposition(|restore| known.contains(&restore.backup_cluster_id))
        else {
            return refused("is another cluster that was not restored from it");
        };
        let next = page.restores.get(index + 1);
        let made = next.map_or(page.cluster_id, |next| next.backup_cluster_id);
        Ok(Some((page.restores[index], made)))
    }

    fn record_time_corrections(&mut self, page: &EventPage) -> Result<(), CliError> {
        for correction in &page.time_corrections {
            let mut known = self.writer.checkpoint.corrections.iter();
            if known.any(|known| known.correction == *correction) {
                continue;
            }
            let lost = page.restores.iter();
            let corrected = TimeCorrectionRecord {
                correction: *correction,
                before_seq: self.writer.checkpoint.seq + 1,
                except: lost
                    .map(|restore| (restore.backup_revision, restore.revision))
                    .collect(),
            };
            self.writer
                .append(&[ArchiveMarker::TimeCorrected(corrected).into()], page.now)?;
        }
        Ok(())
    }

    fn record_gap(
        &mut self,
        reason: GapReason,
        (at, id): (Time, EventId),
        cluster_id: Hex128,
        now: Time,
    ) -> Result<(), CliError> {
        // Ignore the checkpoint's time if it is later than the end of the gap, because the clocks must then have been
        // wrong when the archiver last ran.
        let until = self
            .writer
            .checkpoint
            .until
            .filter(|until| until.0 <= at.0 + CLOCK_SKEW_TOLERANCE_MS);
        let gap = EventGap {
            reason,
            from: until.map(|until| until.min(at)),
            from_revision: self.writer.checkpoint.revision,
            at,
            revision: id.revision,
            ordinal: id.ordinal,
            cluster_id,
        };
        output::note(&format!("warning: gap: {gap}"));
        self.summary.gaps.push(gap);
        self.writer.append(&[ArchiveMarker::Gap(gap).into()], now)
    }

    /// Writes a snapshot of all current allocations to the archive. Stops early if a new gap in the events occurs
    /// meanwhile, or if the listing expires.
    async fn write_snapshot(&mut self, mut page: EventPage) -> Result<EventPage, CliError> {
        let cluster_id = page.cluster_id;
        self.writer.append(
            &[ArchiveMarker::SnapshotBegin { cluster_id }.into()],
            page.now,
        )?;
        let (begin_seq, gaps) = (self.writer.checkpoint.seq, self.summary.gaps.len());
        let mut pager = Pager::new(Filter::new());
        while let Some(rows) = pager
            .next_or_restart(|it| self.client.history_list(None, it))
            .await?
        {
            // Archive the pending events before the snapshot rows, so that every change that a row shows precedes the
            // row. A reader can then conclude that an allocation with a row and no event did not change.
            page = self.catch_up().await?;
            if self.summary.gaps.len() > gaps || pager.has_restarted() {
                return Ok(page);
            }
            let held = rows
                .items
                .into_iter()
                .filter(|row| row.gone_revision.is_none());
            let mut records: Vec<ArchiveRecord> = held
                .filter_map(|row| snapshot_record(row, page.restores.last()))
                .collect();
            if pager.is_done() {
                records.push(ArchiveMarker::SnapshotEnd { begin_seq }.into());
            }
            self.writer.append(&records, page.now)?;
        }
        Ok(page)
    }
}

fn snapshot_record(row: Holding, restore: Option<&EventRestore>) -> Option<ArchiveRecord> {
    let tenant = row.tenant?;
    let pool_tenant = row.pool.tenant.as_deref().map(Name::new);
    let restore = restore.filter(|restore| row.generation <= restore.backup_generation);
    let allocation = LoggedAllocation {
        cidr: row.cidr,
        space: row.space,
        pool_tenant: pool_tenant.unwrap_or_else(|| Ok(tenant.clone())).ok()?,
        pool: Name::new(&row.pool.name).ok()?,
        tenant,
        purpose: row.purpose,
        holder: row.claim.or(row.child)?,
        owner: row.owner,
        generation: row.generation,
        phase: row.phase,
        since: row.from,
        released_at: row.to,
        restored_at: restore.map(|restore| restore.restored_at),
        labels: row.labels,
        description: row.description,
    };
    let actor = row.from_by;
    Some(ArchiveMarker::Held { allocation, actor }.into())
}
