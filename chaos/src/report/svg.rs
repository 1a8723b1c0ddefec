//! Draws a fault test's timeline as SVG: faults, latency, operations per second, leaders and outages.
//!
//! All charts share one time axis. Bars that are too close to distinguish are merged.

use api::plural::counted;

use super::drawing::{
    DRAWING_WIDTH, shorten, svg_element, svg_line, svg_rect, svg_text, text_width,
};
use super::faults::FaultInterval;
use super::latency::{LatencyScale, latency_dots};
use super::stats::{HistoryStats, OperationOutcome};
use super::timeline::Timeline;
use super::units::{format_count, format_duration, format_time_since_start};
use crate::checkers::{Finding, Verdict};

/// The edges of the charts. All lengths are in tenths of a pixel.
const LEFT: u64 = 1_350;
const RIGHT: u64 = DRAWING_WIDTH - 200;
const LATENCY_CHART_HEIGHT: u64 = 3_000;
const OPERATIONS_CHART_HEIGHT: u64 = 800;
const LANE_HEIGHT: u64 = 160;
const LANE_GAP: u64 = 40;
const CHART_GAP: u64 = 240;
/// The minimum width of a bar.
const BAR_WIDTH_MIN: u64 = 15;
/// If a run has more faults than this, each is narrower than a pixel, and their shading is merged.
const SHADES_MAX: usize = 1_000;
/// The shortest gap between two answered writes that is drawn. Under load, writes are about 15 ms apart.
const WRITE_GAP_US_MIN: u64 = 300_000;
/// If the faults' names need more rows than this, each kind of fault gets a lane instead.
const FAULT_LABEL_ROWS_MAX: usize = 8;

/// An SVG under construction.
struct TimelineSvg<'a> {
    stats: &'a HistoryStats,
    timeline: Timeline,
    elements: Vec<String>,
    /// The current vertical offset.
    y: u64,
}

/// An interval on a lane.
struct TimelineBar {
    from: u64,
    to: u64,
    class: String,
    tooltip: String,
}

/// Renders the timeline as an `svg` element.
pub(super) fn render_timeline_svg(stats: &HistoryStats, verdict: &Verdict) -> String {
    let mut drawing = TimelineSvg::new(stats);
    drawing.draw_findings(&verdict.findings);
    let label_rows = drawing.fault_label_rows();
    if let Some(rows) = &label_rows {
        drawing.draw_fault_labels(rows);
    }
    drawing.draw_latencies();
    drawing.draw_operations();
    drawing.draw_leaders_and_write_gaps();
    drawing.draw_time_axis();
    if label_rows.is_none() {
        for kind in stats.fault_counts().into_keys() {
            drawing.draw_fault_lane(kind);
        }
    }
    svg_element("timeline of the run", drawing.y, &drawing.elements)
}

impl<'a> TimelineSvg<'a> {
    fn new(stats: &'a HistoryStats) -> Self {
        Self {
            stats,
            timeline: Timeline::from_stats(stats),
            elements: Vec::new(),
            y: 60,
        }
    }

    fn draw_findings(&mut self, findings: &[Finding]) {
        let mark = |finding: &Finding| {
            let at_us = finding.proof.last()?.at_us;
            Some(self.bar((at_us, at_us), "mark", finding.to_string()))
        };
        let marks: Vec<TimelineBar> = findings.iter().filter_map(mark).collect();
        let widen = |bar: TimelineBar| TimelineBar {
            from: bar.from - 20,
            to: bar.to + 20,
            ..bar
        };
        self.draw_lane("violations", marks.into_iter().map(widen).collect());
    }

    /// The row of each fault's name, such that no two names touch. `None` if the names need too many rows.
    fn fault_label_rows(&self) -> Option<Vec<u64>> {
        let mut row_ends = [0; FAULT_LABEL_ROWS_MAX];
        let place = |fault: &FaultInterval| {
            let start = self.fault_label_x(fault);
            let row = row_ends.iter().position(|end| *end <= start)?;
            row_ends[row] = self
                .time_to_x(fault.to_us)
                .max(start + text_width(&fault.kind))
                + 60;
            Some(row as u64)
        };
        self.stats.faults.iter().map(place).collect()
    }

    fn fault_label_x(&self, fault: &FaultInterval) -> u64 {
        let last_start = DRAWING_WIDTH.saturating_sub(text_width(&fault.kind));
        self.time_to_x(fault.from_us).min(last_start)
    }

    fn draw_fault_labels(&mut self, rows: &[u64]) {
        let Some(last_row) = rows.iter().max() else {
            return;
        };
        self.draw_label("faults");
        let row_height = LANE_HEIGHT + 70;
        for (fault, row) in self.stats.faults.iter().zip(rows) {
            let (bar, y) = (
                self.fault_bar(fault, "fault"),
                self.y + row * row_height + 120,
            );
            self.elements.extend([
                svg_text("mono", [self.fault_label_x(fault), y], &fault.kind),
                svg_rect(
                    &bar.class,
                    [bar.from, y + 35, bar.to - bar.from, 40],
                    &bar.tooltip,
                ),
            ]);
        }
        self.y += (last_row + 1) * row_height + LANE_GAP;
    }

    fn draw_latencies(&mut self) {
        let (operations, top) = (&self.stats.completed, self.y);
        // The shading is translucent, so overlapping faults are darker.
        let mut shades: Vec<TimelineBar> = self
            .stats
            .faults
            .iter()
            .map(|fault| self.fault_bar(fault, "shade"))
            .collect();
        if shades.len() > SHADES_MAX {
            shades = merge_adjacent_bars(shades)
                .into_iter()
                .map(|(bar, _)| bar)
                .collect();
        }
        for bar in shades {
            let bounds = [bar.from, top, bar.to - bar.from, LATENCY_CHART_HEIGHT];
            self.elements
                .push(svg_rect(&bar.class, bounds, &bar.tooltip));
        }
        let scale = LatencyScale::covering(operations, LATENCY_CHART_HEIGHT);
        self.draw_grid(
            ["latency", "(log scale)"],
            LATENCY_CHART_HEIGHT,
            scale.ticks(),
        );
        // The commonest outcome comes first, so that it hides no other.
        for outcome in OperationOutcome::ALL {
            let dots = latency_dots(operations, outcome, (scale, top), |us| self.time_to_x(us));
            self.elements.push(dots);
        }
        self.y += LATENCY_CHART_HEIGHT + CHART_GAP;
    }

    fn draw_operations(&mut self) {
        let (most, width_us) = (
            self.timeline.max_operations_per_bucket(),
            self.timeline.width_us,
        );
        let rate_max = format_count((most * 1_000_000).div_ceil(width_us));
        let ticks = [(rate_max, 0), ("0".to_owned(), OPERATIONS_CHART_HEIGHT)];
        self.draw_grid(
            ["operations", "per second"],
            OPERATIONS_CHART_HEIGHT,
            ticks.into_iter(),
        );
        let bottom = self.y + OPERATIONS_CHART_HEIGHT;
        for (bucket, index) in self.timeline.buckets.iter().zip(0..) {
            let (from_us, to_us) = (index * width_us, (index + 1) * width_us);
            let (left, right) = (self.time_to_x(from_us), self.time_to_x(to_us));
            let mut below = 0;
            for outcome in OperationOutcome::ALL {
                let number = bucket.count_with_outcome(outcome);
                if number == 0 {
                    continue;
                }
                let [low, high] =
                    [below, below + number].map(|count| count * OPERATIONS_CHART_HEIGHT / most);
                below += number;
                let tooltip = format!(
                    "{} {} {}",
                    format_count(number),
                    outcome.name(),
                    format_span(from_us, to_us)
                );
                let bounds = [
                    left,
                    bottom - high,
                    (right - left).saturating_sub(5).max(5),
                    (high - low).max(3),
                ];
                self.elements
                    .push(svg_rect(outcome.name(), bounds, &tooltip));
            }
        }
        self.y = bottom + LANE_HEIGHT;
    }

    fn draw_leaders_and_write_gaps(&mut self) {
        let leaders = self.stats.leaderships.iter().map(|leadership| {
            let (node, span) = (leadership.node, (leadership.from_us, leadership.to_us));
            let tooltip = format!(
                "node {node} leads in term {} {}",
                leadership.term,
                format_span(span.0, span.1)
            );
            self.bar(span, &format!("n{}", node % 6), tooltip)
        });
        let leaders: Vec<TimelineBar> = leaders.collect();
        // The history records only when a leadership starts. Blanks keep a dead leader from appearing to lead on.
        let top = self.y;
        let blanks = if leaders.is_empty() {
            Vec::new()
        } else {
            self.write_gaps()
        };
        self.draw_lane("serving leader", leaders);
        for (gap, _) in merge_adjacent_bars(blanks) {
            self.elements.push(svg_rect(
                "lane",
                [gap.from, top, gap.to - gap.from, LANE_HEIGHT],
                "",
            ));
        }
        self.draw_lane("no writes", self.write_gaps());
    }

    /// The periods in which no write was answered.
    fn write_gaps(&self) -> Vec<TimelineBar> {
        let writes = self.stats.completed.iter().filter(|one| one.is_write);
        let times: Vec<u64> = writes.map(|one| one.at_us).collect();
        let gaps = times.windows(2).map(|pair| (pair[0], pair[1]));
        let long =
            gaps.filter(|(from_us, to_us)| to_us.saturating_sub(*from_us) >= WRITE_GAP_US_MIN);
        let bar = |(from_us, to_us): (u64, u64)| {
            let length = format_duration(to_us - from_us);
            let tooltip = format!(
                "no write was answered for {length}, {}",
                format_span(from_us, to_us)
            );
            self.bar((from_us, to_us), "outage", tooltip)
        };
        long.map(bar).collect()
    }

    fn draw_fault_lane(&mut self, kind: &str) {
        let faults = self.stats.faults.iter().filter(|fault| fault.kind == kind);
        let bars = faults.map(|fault| self.fault_bar(fault, "fault")).collect();
        self.draw_lane(kind, bars);
    }

    /// Draws a lane unless it is empty.
    fn draw_lane(&mut self, name: &str, bars: Vec<TimelineBar>) {
        if bars.is_empty() {
            return;
        }
        self.draw_label(name);
        self.elements.push(svg_rect(
            "lane",
            [LEFT, self.y, RIGHT - LEFT, LANE_HEIGHT],
            "",
        ));
        for (bar, number) in merge_adjacent_bars(bars) {
            let tooltip = match number {
                1 => bar.tooltip,
                _ => format!("{} ({} here)", bar.tooltip, counted(number, "time")),
            };
            let bounds = [bar.from, self.y, bar.to - bar.from, LANE_HEIGHT];
            self.elements.push(svg_rect(&bar.class, bounds, &tooltip));
        }
        self.y += LANE_HEIGHT + LANE_GAP;
    }

    /// Draws a chart's name of two lines, and a labelled line at each tick's distance from the top.
    fn draw_grid(
        &mut self,
        name: [&str; 2],
        height: u64,
        ticks: impl Iterator<Item = (String, u64)>,
    ) {
        for (label, distance) in ticks {
            let y = self.y + distance;
            self.elements.extend([
                svg_line("grid", [LEFT, y], [RIGHT, y]),
                svg_text("value", [LEFT - 60, y + 40], &label),
            ]);
        }
        let middle = self.y + height / 2;
        self.elements.extend([
            svg_text("name", [0, middle - 30], name[0]),
            svg_text("note", [0, middle + 120], name[1]),
        ]);
    }

    fn draw_label(&mut self, name: &str) {
        // If the label does not fit, the table of faults has the whole name.
        self.elements
            .push(svg_text("name", [0, self.y + 120], &shorten(name, 20)));
    }

    fn draw_time_axis(&mut self) {
        let length_us = self.timeline.length_us;
        let step_ms = [
            1, 10, 100, 1_000, 2_000, 5_000, 10_000, 30_000, 60_000, 120_000, 300_000, 600_000,
        ]
        .into_iter()
        .find(|step_ms| length_us / (step_ms * 1_000) <= 15)
        .unwrap_or((length_us / 12_000_000 + 1) * 1_000);
        for ms in (0..=length_us / 1_000 / step_ms).map(|index| index * step_ms) {
            let label = if step_ms < 1_000 {
                format!("{ms} ms")
            } else {
                format!("{} s", ms / 1_000)
            };
            let x = self.time_to_x(ms * 1_000);
            self.elements.extend([
                svg_line("base", [x, self.y], [x, self.y + 50]),
                svg_text("tick", [x, self.y + 180], &label),
            ]);
        }
        self.y += CHART_GAP + LANE_GAP;
    }

    fn fault_bar(&self, fault: &FaultInterval, class: &str) -> TimelineBar {
        let leader = if fault.hits_leader {
            ", including the leader,"
        } else {
            ""
        };
        let tooltip = format!(
            "{}{leader} {}",
            fault.label(),
            format_span(fault.from_us, fault.to_us)
        );
        self.bar((fault.from_us, fault.to_us), class, tooltip)
    }

    fn bar(&self, (from_us, to_us): (u64, u64), class: &str, tooltip: String) -> TimelineBar {
        let from = self.time_to_x(from_us);
        TimelineBar {
            from,
            to: self.time_to_x(to_us).max(from + BAR_WIDTH_MIN),
            class: class.to_owned(),
            tooltip,
        }
    }

    fn time_to_x(&self, us: u64) -> u64 {
        LEFT + us.min(self.timeline.length_us) * (RIGHT - LEFT) / self.timeline.length_us
    }
}

/// Bars of one kind that touch are one.
fn merge_adjacent_bars(mut bars: Vec<TimelineBar>) -> Vec<(TimelineBar, usize)> {
    bars.sort_by_key(|bar| bar.from);
    let mut merged: Vec<(TimelineBar, usize)> = Vec::new();
    for bar in bars {
        match merged.last_mut() {
            Some((last, number)) if bar.from < last.to && bar.class == last.class => {
                last.to = last.to.max(bar.to);
                *number += 1;
            }
            _ => merged.push((bar, 1)),
        }
    }
    merged
}

fn format_span(from_us: u64, to_us: u64) -> String {
    let [from, to] = [from_us, to_us].map(format_time_since_start);
    if from == to {
        format!("at {from}")
    } else {
        format!("from {from} to {to}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::stats::{LeadershipInterval, OperationTimelinePoint};

    #[test]
    fn svg_size_is_independent_of_run_length() {
        let draw = |operations: u64, seconds: u64| {
            let end_us = seconds * 1_000_000;
            let done = (0..operations).map(|number| OperationTimelinePoint {
                at_us: (number * end_us / operations).max(1 << 21),
                outcome: OperationOutcome::ALL[usize::try_from(number % 4).unwrap_or(0)],
                latency_us: 1 << (number % 21),
                is_write: true,
            });
            let fault = |number: u64| FaultInterval {
                kind: format!("kind {}", number % 5),
                nodes: vec![1, 2],
                from_us: number * 10_000,
                to_us: number * 10_000 + 5_000,
                hits_leader: true,
                had_effect: true,
            };
            let leadership = |number: u64| LeadershipInterval {
                node: number % 3,
                term: number,
                from_us: number * 20_000,
                to_us: (number + 1) * 20_000,
            };
            render_timeline_svg(
                &HistoryStats {
                    end_us,
                    completed: done.collect(),
                    faults: (0..operations / 10).map(fault).collect(),
                    leaderships: (0..operations / 20).map(leadership).collect(),
                    ..HistoryStats::default()
                },
                &Verdict::default(),
            )
        };
        let (short, long) = (draw(2_000, 120), draw(60_000, 600));
        assert!(short.len() < 400_000, "{}", short.len());
        assert!(long.len() < 900_000, "{}", long.len());
    }

    #[test]
    fn adjacent_bars_are_merged() {
        let bar = |from, to, class: &str| TimelineBar {
            from,
            to,
            class: class.to_owned(),
            tooltip: String::new(),
        };
        let bars = merge_adjacent_bars(vec![
            bar(500, 515, "a"),
            bar(10, 25, "a"),
            bar(22, 90, "a"),
            bar(80, 95, "b"),
        ]);
        let spans: Vec<(u64, u64, usize)> = bars
            .iter()
            .map(|(bar, number)| (bar.from, bar.to, *number))
            .collect();
        assert_eq!(spans, [(10, 90, 2), (80, 95, 1), (500, 515, 1)]);
    }

    #[test]
    fn each_fault_is_shaded_and_labels_do_not_collide() {
        let fault = |from_s: u64, to_s: u64| FaultInterval {
            kind: "split".to_owned(),
            nodes: vec![1],
            from_us: from_s * 1_000_000,
            to_us: to_s * 1_000_000,
            hits_leader: false,
            had_effect: true,
        };
        let stats = HistoryStats {
            end_us: 60_000_000,
            faults: vec![fault(1, 20), fault(5, 6), fault(6, 7), fault(30, 31)],
            ..HistoryStats::default()
        };
        assert_eq!(
            TimelineSvg::new(&stats).fault_label_rows(),
            Some(vec![0, 1, 2, 0])
        );
        let svg = render_timeline_svg(&stats, &Verdict::default());
        assert_eq!(svg.matches("class=\"shade\"").count(), 4);
    }
}
