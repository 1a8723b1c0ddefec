//! Scans an event archive to determine which time ranges it covers without gaps.
//!
//! File names are not trusted: after wrong clocks they are not in the order of the records. Each file is cut into *runs* of
//! consecutive records whose times do not go back, and the runs are sorted by their numbers.

use std::ops::RangeInclusive;
use std::path::Path;

use api::scalar::Time;
use ctl_core::failure::CliError;
use ctl_core::output;
use ipam_types::clock::{Correction, Instant};
use ipam_types::history::Moment;

use crate::checkpoint::Checkpoint;
use crate::files;
use crate::line::{LineHeader, LineHeaderParser};
use crate::record::{
    ArchiveMarker, ArchiveRecord, CLOCK_SKEW_TOLERANCE_MS, EventGap, GapReason,
    TimeCorrectionRecord, corrected_timestamp_ms,
};

/// The maximum number of runs of consecutive records in a scan. It bounds the memory if an archive's lines were
/// shuffled or filtered.
const RECORD_RUNS_MAX: usize = 100_000;

/// Receives the events and snapshot rows of a scan.
pub(crate) trait ArchiveScanCollector {
    /// Receives one event or snapshot row. `head` has the corrected timestamp. `is_after` is true for an event after
    /// the queried moment.
    fn collect_line(
        &mut self,
        head: &LineHeader<'_>,
        line: &[u8],
        is_after: bool,
    ) -> Result<(), CliError>;
    /// Called when a run of consecutive records ends, before the first line of the next run.
    fn end_record_run(&mut self) {}
}

/// A *run*: records with consecutive sequence numbers. A record's *point* is its time, or its revision if the query is
/// for a revision.
#[derive(Debug, Default)]
struct ContiguousRecordRun {
    first_seq: u64,
    last_seq: u64,
    /// The gap record with which the run begins, if any.
    gap: Option<EventGap>,
    /// The run's first and last point (time or revision).
    point_range: Option<(u64, u64)>,
    /// The run's first and last timestamp, in milliseconds.
    time_range: Option<(u64, u64)>,
    /// The sequence number of the run's last record up to the queried moment. `first_point_after` is the run's first
    /// time or revision after that moment.
    last_seq_before: Option<u64>,
    first_point_after: Option<u64>,
    /// The sequence number at which the latest baseline (the archive's start or a snapshot) that ends in this run
    /// began.
    baseline: Option<u64>,
}

/// The result of scanning an archive: its runs of consecutive records, its time corrections and its end.
#[derive(Debug)]
pub(crate) struct ArchiveTimeline {
    moment: Moment,
    runs: Vec<ContiguousRecordRun>,
    corrections: Vec<TimeCorrectionRecord>,
    /// Where the archive ends, according to its checkpoint: the first point (time or revision) that is not covered, and
    /// the time up to which the archive is complete. `None` if the checkpoint does not match the last record.
    end: Option<(u64, Time)>,
}

/// A range of records with no gap and no missing sequence number. See invariant 4 in [`super`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct GaplessSegment {
    pub(crate) seqs: RangeInclusive<u64>,
    pub(crate) has_baseline: bool,
    pub(crate) follows_restore: bool,
}

/// Where the queried moment lies among the archive's records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum TimelinePosition {
    /// The moment lies in this segment, directly after the record with this sequence number.
    Inside(GaplessSegment, u64),
    /// The moment lies among missing records, somewhere after the record with this sequence number (0 means before the
    /// first record). The text says why the records are missing.
    Outside(u64, String),
    /// The records around the queried moment have wrong timestamps.
    Misdated,
}

/// Scans the whole archive with a collector from `new`. Scans it a second time, with a fresh collector, if the records
/// contain a time correction that the checkpoint lacks.
pub(crate) fn scan_archive<C: ArchiveScanCollector>(
    directory: &Path,
    moment: Moment,
    new: impl Fn() -> C,
) -> Result<(ArchiveTimeline, C), CliError> {
    let checkpoint = Checkpoint::load(directory)?.unwrap_or_default();
    let mut corrections = checkpoint.corrections.clone();
    loop {
        let mut collector = new();
        let mut timeline = ArchiveTimeline {
            moment,
            runs: Vec::new(),
            corrections: corrections.clone(),
            end: None,
        };
        for name in files::list_archive_files(directory)?.keys() {
            timeline.scan_file(&directory.join(name), &mut collector)?;
        }
        if timeline.corrections.len() > corrections.len() {
            corrections = timeline.corrections;
            corrections.sort_by_key(|corrected| corrected.before_seq);
            continue;
        }
        timeline.sort_and_deduplicate_runs(&checkpoint);
        if timeline.runs.is_empty() {
            let text = format!(
                "{} is not an archive: it has no file with records",
                directory.display()
            );
            return Err(CliError::File(text));
        }
        return Ok((timeline, collector));
    }
}

impl ArchiveTimeline {
    pub(crate) fn locate_queried_moment(&self) -> TimelinePosition {
        let Some(index) = self
            .runs
            .iter()
            .rposition(|run| run.last_seq_before.is_some())
        else {
            let since = output::shown(self.covered_since());
            return TimelinePosition::Outside(0, format!("the archive begins at {since}"));
        };
        let seq = self.runs[index].last_seq_before.unwrap_or(0);
        let indexes = self.segment_run_indexes(index);
        let last = *indexes.end();
        let mut rest = self.runs[index..=last].iter();
        let next = rest.find_map(|run| Some((run.first_point_after?, run.last_seq)));
        let closing = || Some((self.first_uncovered_point(last)?, self.runs[last].last_seq));
        match next
            .or_else(closing)
            .filter(|(point, _)| *point > self.queried_time_or_revision())
        {
            Some((point, after_seq)) if self.has_out_of_order_record(point, after_seq) => {
                TimelinePosition::Misdated
            }
            Some(_) => TimelinePosition::Inside(self.build_segment(&indexes), seq),
            None => {
                TimelinePosition::Outside(self.runs[last].last_seq, self.describe_gap_after(last))
            }
        }
    }

    /// Whether the run that contains record `seq` has wrong timestamps, which shows in a later record that is dated
    /// before the end of the run.
    pub(crate) fn is_misdated(&self, seq: u64) -> bool {
        let mut runs = self.runs.iter();
        let run = runs.find(|run| (run.first_seq..=run.last_seq).contains(&seq));
        run.is_some_and(|run| {
            run.point_range
                .is_some_and(|(_, last)| self.has_out_of_order_record(last, run.last_seq))
        })
    }

    /// The segments in order.
    pub(crate) fn segments(&self) -> Vec<GaplessSegment> {
        let starts = (0..self.runs.len()).filter(|index| !self.continues_previous_run(*index));
        starts
            .map(|index| self.build_segment(&self.segment_run_indexes(index)))
            .collect()
    }

    /// Returns a description of each gap between the segments, which says why the records are missing.
    pub(crate) fn describe_gaps(&self) -> Vec<String> {
        let starts = (1..self.runs.len()).filter(|index| !self.continues_previous_run(*index));
        starts
            .map(|index| self.describe_gap_after(index - 1))
            .collect()
    }

    pub(crate) fn covered_since(&self) -> Option<Time> {
        self.runs
            .iter()
            .filter_map(|run| Some(Time(run.time_range?.0)))
            .min()
    }

    pub(crate) fn covered_until(&self) -> Option<Time> {
        let last = self
            .runs
            .iter()
            .rev()
            .find_map(|run| Some(Time(run.time_range?.1)));
        self.end.map(|(_, until)| until).or(last)
    }

    /// Returns the time correction, if any, that has left the timestamps around `at_ms` uncertain.
    pub(crate) fn clock_correction_affecting(&self, at_ms: u64) -> Option<Correction> {
        let mut corrections = self
            .corrections
            .iter()
            .map(|one| Correction::from(&one.correction));
        corrections.find(|correction| correction.is_uncertain_at(at_ms))
    }

    fn scan_file(
        &mut self,
        path: &Path,
        collector: &mut impl ArchiveScanCollector,
    ) -> Result<(), CliError> {
        let (mut heads, mut canonical, mut damaged) =
            (LineHeaderParser::default(), Vec::new(), 0_u64);
        files::for_each_line_from_offset(path, 0, &mut |line, is_terminated| {
            if let Some(head) = heads.parse(line.trim_ascii_end()).filter(|_| is_terminated) {
                return self.add_line(head, line, collector);
            }
            let Some((seq, record)) = ArchiveRecord::parse(line) else {
                // Do not count a last line without a line feed as damaged, because an archiver may still be writing it.
                damaged += u64::from(is_terminated && !line.trim_ascii().is_empty());
                return Ok(());
            };
            canonical.clear();
            record.append_line(seq, &mut canonical);
            match (heads.parse(canonical.trim_ascii_end()), record) {
                (Some(head), _) => self.add_line(head, &canonical, collector),
                (None, ArchiveRecord::Marker(marker)) => self.add_marker(seq, *marker, collector),
                (None, ArchiveRecord::Event(_)) => Ok(()),
            }
        })?;
        if damaged > 0 {
            let lines = api::plural::counted(damaged, "damaged line");
            output::note(&format!("warning: {} has {lines}", path.display()));
        }
        Ok(())
    }

    fn add_line(
        &mut self,
        mut head: LineHeader<'_>,
        line: &[u8],
        collector: &mut impl ArchiveScanCollector,
    ) -> Result<(), CliError> {
        let mut stamp = None;
        if let Some(event) = &mut head.event {
            let at = Instant {
                wall_ms: event.at_ms,
                now_ms: event.clock_ms,
            };
            event.at_ms = corrected_timestamp_ms(&self.corrections, head.seq, event.revision, at);
            stamp = Some((event.at_ms, event.revision));
        }
        let is_after = self.add_record(head.seq, stamp, None, collector)?;
        collector.collect_line(&head, line, is_after)
    }

    fn add_marker(
        &mut self,
        seq: u64,
        marker: ArchiveMarker,
        collector: &mut impl ArchiveScanCollector,
    ) -> Result<(), CliError> {
        let gap = match marker {
            ArchiveMarker::Gap(gap) => Some(gap),
            _ => None,
        };
        self.add_record(seq, gap.map(|gap| (gap.at.0, gap.revision)), gap, collector)?;
        let run = self.runs.last_mut().expect("the record was added to one");
        match marker {
            ArchiveMarker::Start { .. } => run.baseline = Some(seq),
            ArchiveMarker::SnapshotEnd { begin_seq } => run.baseline = Some(begin_seq),
            ArchiveMarker::TimeCorrected(corrected) if !self.corrections.contains(&corrected) => {
                self.corrections.push(corrected);
            }
            _ => {}
        }
        Ok(())
    }

    /// Adds a record to the current run, or starts a new run. `stamp` is the record's time and revision. Returns
    /// whether the record lies after the queried moment.
    fn add_record(
        &mut self,
        seq: u64,
        stamp: Option<(u64, u64)>,
        gap: Option<EventGap>,
        collector: &mut impl ArchiveScanCollector,
    ) -> Result<bool, CliError> {
        let point = stamp.map(|(at_ms, revision)| self.select_time_or_revision(at_ms, revision));
        let (moment, skew) = (self.queried_time_or_revision(), self.clock_skew_tolerance());
        let continues = self.runs.last().is_some_and(|run| {
            let goes_back = run
                .point_range
                .zip(point)
                .is_some_and(|((_, last), point)| point.saturating_add(skew) < last);
            run.last_seq + 1 == seq && gap.is_none() && !goes_back
        });
        if !continues {
            if self.runs.len() >= RECORD_RUNS_MAX {
                let text = format!(
                    "the archive is in more than {RECORD_RUNS_MAX} pieces: its lines were filtered or reordered"
                );
                return Err(CliError::File(text));
            }
            collector.end_record_run();
            self.runs.push(ContiguousRecordRun {
                first_seq: seq,
                gap,
                ..ContiguousRecordRun::default()
            });
        }
        let run = self.runs.last_mut().expect("one was pushed");
        run.last_seq = seq;
        let (Some(point), Some((at_ms, _))) = (point, stamp) else {
            return Ok(false);
        };
        let (first, last) = run.point_range.unwrap_or((point, point));
        let point = point.max(last);
        run.point_range = Some((first, point));
        run.time_range = Some((run.time_range.map_or(at_ms, |(first, _)| first), at_ms));
        if point <= moment {
            run.last_seq_before = Some(seq);
        } else {
            run.first_point_after.get_or_insert(point);
        }
        Ok(point > moment)
    }

    /// Sorts the runs and drops duplicates, which occur when a file exists both plain and compressed.
    fn sort_and_deduplicate_runs(&mut self, checkpoint: &Checkpoint) {
        self.runs
            .sort_by_key(|run| (run.first_seq, std::cmp::Reverse(run.last_seq)));
        self.runs
            .dedup_by(|next, kept| next.last_seq <= kept.last_seq);
        if self
            .runs
            .last()
            .is_some_and(|run| run.last_seq == checkpoint.seq)
        {
            let end = |until: Time| {
                (
                    self.select_time_or_revision(until.0, checkpoint.revision) + 1,
                    until,
                )
            };
            self.end = checkpoint.until.map(end);
        }
    }

    /// Whether the run continues the previous one without a missing record.
    fn continues_previous_run(&self, index: usize) -> bool {
        let pair = index
            .checked_sub(1)
            .and_then(|before| self.runs.get(before..=index));
        matches!(pair, Some([before, run]) if run.gap.is_none() && run.first_seq <= before.last_seq + 1)
    }

    fn segment_run_indexes(&self, index: usize) -> RangeInclusive<usize> {
        let first = (0..=index).rfind(|index| !self.continues_previous_run(*index));
        let last = (index..self.runs.len()).find(|index| !self.continues_previous_run(index + 1));
        first.unwrap_or(0)..=last.unwrap_or(index)
    }

    fn build_segment(&self, indexes: &RangeInclusive<usize>) -> GaplessSegment {
        let (first, last) = (&self.runs[*indexes.start()], &self.runs[*indexes.end()]);
        let mut runs = self.runs[indexes.clone()].iter();
        GaplessSegment {
            seqs: first.first_seq..=last.last_seq,
            has_baseline: runs.any(|run| run.baseline >= Some(first.first_seq)),
            follows_restore: first
                .gap
                .is_some_and(|gap| gap.reason == GapReason::Restored),
        }
    }

    /// The gap record directly after a run.
    fn gap_record_after(&self, index: usize) -> Option<EventGap> {
        let next = self.runs.get(index + 1)?;
        next.gap
            .filter(|_| next.first_seq == self.runs[index].last_seq + 1)
    }

    /// Returns the first point (time or revision) after the segment that ends with run `index`. Returns `None` if
    /// neither the checkpoint nor a gap record says how far the segment reaches beyond its last event.
    fn first_uncovered_point(&self, index: usize) -> Option<u64> {
        if index + 1 == self.runs.len() {
            return Some(self.end?.0);
        }
        let gap = self.gap_record_after(index)?;
        Some(self.select_time_or_revision(gap.from?.0, gap.from_revision))
    }

    fn describe_gap_after(&self, index: usize) -> String {
        if let Some(gap) = self.gap_record_after(index) {
            return gap.to_string();
        }
        let (before, after) = self.runs.split_at(index + 1);
        let Some(next) = after.first() else {
            return format!(
                "the archive ends at {}",
                output::shown(self.covered_until())
            );
        };
        let from = before
            .iter()
            .rev()
            .find_map(|run| Some(Time(run.time_range?.1)));
        let to = after.iter().find_map(|run| Some(Time(run.time_range?.0)));
        let time =
            |time: Option<Time>| time.map_or_else(|| "?".to_owned(), |time| time.to_string());
        format!(
            "records {} to {}, between {} and {}, are missing: a file was deleted or damaged",
            self.runs[index].last_seq + 1,
            next.first_seq - 1,
            time(from),
            time(to)
        )
    }

    /// Whether a record after `after_seq` has a time or revision earlier than `point`, by more than the tolerated clock
    /// skew.
    fn has_out_of_order_record(&self, point: u64, after_seq: u64) -> bool {
        let later = self.runs.iter().filter(|run| run.first_seq > after_seq);
        let firsts = later.filter_map(|run| Some(run.point_range?.0));
        let mut points = firsts.chain(self.end.map(|(point, _)| point));
        points.any(|later| later.saturating_add(self.clock_skew_tolerance()) < point)
    }

    fn queried_time_or_revision(&self) -> u64 {
        let (Moment::Time(point) | Moment::Revision(point)) = self.moment;
        point
    }

    fn select_time_or_revision(&self, at_ms: u64, revision: u64) -> u64 {
        match self.moment {
            Moment::Time(_) => at_ms,
            Moment::Revision(_) => revision,
        }
    }

    fn clock_skew_tolerance(&self) -> u64 {
        self.select_time_or_revision(CLOCK_SKEW_TOLERANCE_MS, 0)
    }
}
