//! Scans an event archive to determine which time ranges it covers without gaps.
//!
//! File names are not trusted: after wrong clocks they are not in the order of the records. Each file is cut into *runs* of
//! consecutive records whose times do not go back, and the runs are sorted by their numbers.

use std::ops::RangeInclusive;
use std::path::Path;

use allocator::clock::{Correction, Instant};
use allocator::history::Moment;
use api::scalar::Time;

use super::checkpoint::Checkpoint;
use super::files;
use super::line::{Head, HeadParser};
use super::record::{Corrected, Gap, GapReason, Marker, Record, SKEW_MS, redated};
use crate::failure::Failure;
use crate::output;

/// Bounds the memory for a directory of shuffled or filtered lines.
const RUNS_MAX: usize = 100_000;

/// Receives the events and snapshot rows of a scan.
pub(super) trait Collector {
    /// `head` has the corrected date. `is_after`: it is an event after the moment.
    fn line(&mut self, head: &Head<'_>, line: &[u8], is_after: bool) -> Result<(), Failure>;
    /// Called when the following lines belong to another run.
    fn end_run(&mut self) {}
}

/// *Points* are times, or revisions if the moment is one.
#[derive(Debug, Default)]
struct Run {
    first_seq: u64,
    last_seq: u64,
    /// The gap record that it begins with.
    gap: Option<Gap>,
    /// Its first and last point.
    points: Option<(u64, u64)>,
    /// The first and last time in it.
    times: Option<(u64, u64)>,
    /// The last record with a point up to the moment, and the first point after the moment.
    below: Option<u64>,
    above: Option<u64>,
    /// The latest record with which a baseline began that ends in this run.
    baseline: Option<u64>,
}

/// The result of a scan.
#[derive(Debug)]
pub(super) struct Timeline {
    moment: Moment,
    runs: Vec<Run>,
    corrections: Vec<Corrected>,
    /// The point and the time up to which the last run is complete.
    end: Option<(u64, Time)>,
}

/// A segment, see [`super`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Segment {
    pub(super) seqs: RangeInclusive<u64>,
    pub(super) has_baseline: bool,
    pub(super) follows_restore: bool,
}

/// Where the moment lies among the records.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Position {
    /// In a segment, directly after a record.
    Inside(Segment, u64),
    /// Somewhere after a record (0: before the first), among missing ones. The text says why they are missing.
    Outside(u64, String),
    /// The records around it carry wrong dates.
    Misdated,
}

/// Reads the whole archive once, or twice if its checkpoint lacks a correction of the time.
pub(super) fn scan<C: Collector>(
    directory: &Path,
    moment: Moment,
    new: impl Fn() -> C,
) -> Result<(Timeline, C), Failure> {
    let checkpoint = Checkpoint::load(directory)?.unwrap_or_default();
    let mut corrections = checkpoint.corrections.clone();
    loop {
        let mut collector = new();
        let mut timeline = Timeline {
            moment,
            runs: Vec::new(),
            corrections: corrections.clone(),
            end: None,
        };
        for name in files::list(directory)?.keys() {
            timeline.read(&directory.join(name), &mut collector)?;
        }
        if timeline.corrections.len() > corrections.len() {
            corrections = timeline.corrections;
            corrections.sort_by_key(|corrected| corrected.before_seq);
            continue;
        }
        timeline.finish(&checkpoint);
        if timeline.runs.is_empty() {
            let text = format!(
                "{} is not an archive: it has no file with records",
                directory.display()
            );
            return Err(Failure::File(text));
        }
        return Ok((timeline, collector));
    }
}

impl Timeline {
    pub(super) fn position(&self) -> Position {
        let Some(index) = self.runs.iter().rposition(|run| run.below.is_some()) else {
            let since = output::shown(self.since());
            return Position::Outside(0, format!("the archive begins at {since}"));
        };
        let seq = self.runs[index].below.unwrap_or(0);
        let indexes = self.segment_of(index);
        let last = *indexes.end();
        let mut rest = self.runs[index..=last].iter();
        let next = rest.find_map(|run| Some((run.above?, run.last_seq)));
        let closing = || Some((self.complete_until(last)?, self.runs[last].last_seq));
        match next
            .or_else(closing)
            .filter(|(point, _)| *point > self.point())
        {
            Some((point, after_seq)) if self.is_contradicted(point, after_seq) => {
                Position::Misdated
            }
            Some(_) => Position::Inside(self.segment(&indexes), seq),
            None => Position::Outside(self.runs[last].last_seq, self.missing_after(last)),
        }
    }

    /// A later record is dated before the run of this one ends, so the dates of that run are wrong.
    pub(super) fn is_misdated(&self, seq: u64) -> bool {
        let mut runs = self.runs.iter();
        let run = runs.find(|run| (run.first_seq..=run.last_seq).contains(&seq));
        run.is_some_and(|run| {
            run.points
                .is_some_and(|(_, last)| self.is_contradicted(last, run.last_seq))
        })
    }

    /// The segments in order.
    pub(super) fn segments(&self) -> Vec<Segment> {
        let starts = (0..self.runs.len()).filter(|index| !self.continues(*index));
        starts
            .map(|index| self.segment(&self.segment_of(index)))
            .collect()
    }

    /// Why records are missing between the segments.
    pub(super) fn gaps(&self) -> Vec<String> {
        let starts = (1..self.runs.len()).filter(|index| !self.continues(*index));
        starts.map(|index| self.missing_after(index - 1)).collect()
    }

    pub(super) fn since(&self) -> Option<Time> {
        self.runs
            .iter()
            .filter_map(|run| Some(Time(run.times?.0)))
            .min()
    }

    pub(super) fn until(&self) -> Option<Time> {
        let last = self
            .runs
            .iter()
            .rev()
            .find_map(|run| Some(Time(run.times?.1)));
        self.end.map(|(_, until)| until).or(last)
    }

    /// The correction that has left the dates around a time uncertain.
    pub(super) fn uncertain_correction(&self, at_ms: u64) -> Option<Correction> {
        let mut corrections = self
            .corrections
            .iter()
            .map(|one| Correction::from(&one.correction));
        corrections.find(|correction| correction.is_uncertain_at(at_ms))
    }

    fn read(&mut self, path: &Path, collector: &mut impl Collector) -> Result<(), Failure> {
        let (mut heads, mut canonical, mut damaged) = (HeadParser::default(), Vec::new(), 0_u64);
        files::read_lines(path, 0, &mut |line, is_terminated| {
            if let Some(head) = heads.parse(line.trim_ascii_end()).filter(|_| is_terminated) {
                return self.line(head, line, collector);
            }
            let Some((seq, record)) = Record::parse(line) else {
                // An archiver may be writing the last line at this moment.
                damaged += u64::from(is_terminated && !line.trim_ascii().is_empty());
                return Ok(());
            };
            canonical.clear();
            record.write(seq, &mut canonical);
            match (heads.parse(canonical.trim_ascii_end()), record) {
                (Some(head), _) => self.line(head, &canonical, collector),
                (None, Record::Marker(marker)) => self.marker(seq, *marker, collector),
                (None, Record::Event(_)) => Ok(()),
            }
        })?;
        if damaged > 0 {
            let lines = api::plural::counted(damaged, "damaged line");
            output::note(&format!("warning: {} has {lines}", path.display()));
        }
        Ok(())
    }

    fn line(
        &mut self,
        mut head: Head<'_>,
        line: &[u8],
        collector: &mut impl Collector,
    ) -> Result<(), Failure> {
        let mut place = None;
        if let Some(event) = &mut head.event {
            let at = Instant {
                wall_ms: event.at_ms,
                now_ms: event.clock_ms,
            };
            event.at_ms = redated(&self.corrections, head.seq, event.revision, at);
            place = Some((event.at_ms, event.revision));
        }
        let is_after = self.add(head.seq, place, None, collector)?;
        collector.line(&head, line, is_after)
    }

    fn marker(
        &mut self,
        seq: u64,
        marker: Marker,
        collector: &mut impl Collector,
    ) -> Result<(), Failure> {
        let gap = match marker {
            Marker::Gap(gap) => Some(gap),
            _ => None,
        };
        self.add(seq, gap.map(|gap| (gap.at.0, gap.revision)), gap, collector)?;
        let run = self.runs.last_mut().expect("the record was added to one");
        match marker {
            Marker::Start { .. } => run.baseline = Some(seq),
            Marker::SnapshotEnd { begin_seq } => run.baseline = Some(begin_seq),
            Marker::TimeCorrected(corrected) if !self.corrections.contains(&corrected) => {
                self.corrections.push(corrected);
            }
            _ => {}
        }
        Ok(())
    }

    /// Adds a record with its time and revision, and returns whether it lies after the moment.
    fn add(
        &mut self,
        seq: u64,
        place: Option<(u64, u64)>,
        gap: Option<Gap>,
        collector: &mut impl Collector,
    ) -> Result<bool, Failure> {
        let point = place.map(|(at_ms, revision)| self.point_of(at_ms, revision));
        let (moment, skew) = (self.point(), self.skew());
        let continues = self.runs.last().is_some_and(|run| {
            let goes_back = run
                .points
                .zip(point)
                .is_some_and(|((_, last), point)| point.saturating_add(skew) < last);
            run.last_seq + 1 == seq && gap.is_none() && !goes_back
        });
        if !continues {
            if self.runs.len() >= RUNS_MAX {
                let text = format!(
                    "the archive is in more than {RUNS_MAX} pieces: its lines were filtered or reordered"
                );
                return Err(Failure::File(text));
            }
            collector.end_run();
            self.runs.push(Run {
                first_seq: seq,
                gap,
                ..Run::default()
            });
        }
        let run = self.runs.last_mut().expect("one was pushed");
        run.last_seq = seq;
        let (Some(point), Some((at_ms, _))) = (point, place) else {
            return Ok(false);
        };
        let (first, last) = run.points.unwrap_or((point, point));
        let point = point.max(last);
        run.points = Some((first, point));
        run.times = Some((run.times.map_or(at_ms, |(first, _)| first), at_ms));
        if point <= moment {
            run.below = Some(seq);
        } else {
            run.above.get_or_insert(point);
        }
        Ok(point > moment)
    }

    /// Sorts the runs, and drops those that are there twice, as in a file that is there both plain and compressed.
    fn finish(&mut self, checkpoint: &Checkpoint) {
        self.runs
            .sort_by_key(|run| (run.first_seq, std::cmp::Reverse(run.last_seq)));
        self.runs
            .dedup_by(|next, kept| next.last_seq <= kept.last_seq);
        if self
            .runs
            .last()
            .is_some_and(|run| run.last_seq == checkpoint.seq)
        {
            let end = |until: Time| (self.point_of(until.0, checkpoint.revision) + 1, until);
            self.end = checkpoint.until.map(end);
        }
    }

    /// Whether the run continues the previous one without a missing record.
    fn continues(&self, index: usize) -> bool {
        let pair = index
            .checked_sub(1)
            .and_then(|before| self.runs.get(before..=index));
        matches!(pair, Some([before, run]) if run.gap.is_none() && run.first_seq <= before.last_seq + 1)
    }

    fn segment_of(&self, index: usize) -> RangeInclusive<usize> {
        let first = (0..=index).rfind(|index| !self.continues(*index));
        let last = (index..self.runs.len()).find(|index| !self.continues(index + 1));
        first.unwrap_or(0)..=last.unwrap_or(index)
    }

    fn segment(&self, indexes: &RangeInclusive<usize>) -> Segment {
        let (first, last) = (&self.runs[*indexes.start()], &self.runs[*indexes.end()]);
        let mut runs = self.runs[indexes.clone()].iter();
        Segment {
            seqs: first.first_seq..=last.last_seq,
            has_baseline: runs.any(|run| run.baseline >= Some(first.first_seq)),
            follows_restore: first
                .gap
                .is_some_and(|gap| gap.reason == GapReason::Restored),
        }
    }

    /// The gap record directly after a run.
    fn gap_after(&self, index: usize) -> Option<Gap> {
        let next = self.runs.get(index + 1)?;
        next.gap
            .filter(|_| next.first_seq == self.runs[index].last_seq + 1)
    }

    /// The first point that is not covered by the segment that ends with a run, if more is known than its last event.
    fn complete_until(&self, index: usize) -> Option<u64> {
        if index + 1 == self.runs.len() {
            return Some(self.end?.0);
        }
        let gap = self.gap_after(index)?;
        Some(self.point_of(gap.from?.0, gap.from_revision))
    }

    fn missing_after(&self, index: usize) -> String {
        if let Some(gap) = self.gap_after(index) {
            return gap.to_string();
        }
        let (before, after) = self.runs.split_at(index + 1);
        let Some(next) = after.first() else {
            return format!("the archive ends at {}", output::shown(self.until()));
        };
        let from = before.iter().rev().find_map(|run| Some(Time(run.times?.1)));
        let to = after.iter().find_map(|run| Some(Time(run.times?.0)));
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

    /// Whether any later record has an earlier point than this.
    fn is_contradicted(&self, point: u64, after_seq: u64) -> bool {
        let later = self.runs.iter().filter(|run| run.first_seq > after_seq);
        let firsts = later.filter_map(|run| Some(run.points?.0));
        let mut points = firsts.chain(self.end.map(|(point, _)| point));
        points.any(|later| later.saturating_add(self.skew()) < point)
    }

    fn point(&self) -> u64 {
        let (Moment::Time(point) | Moment::Revision(point)) = self.moment;
        point
    }

    fn point_of(&self, at_ms: u64, revision: u64) -> u64 {
        match self.moment {
            Moment::Time(_) => at_ms,
            Moment::Revision(_) => revision,
        }
    }

    fn skew(&self) -> u64 {
        self.point_of(SKEW_MS, 0)
    }
}
