//! Draws a fault test's timeline as SVG: operations per second by outcome, latency, leaders, outages and faults.
//!
//! All charts share one time axis. Bars that are too close to distinguish are merged.

use std::fmt::Write;

use api::plural::counted;

use super::faults::FaultInterval;
use super::stats::{HistoryStats, OperationOutcome};
use super::timeline::Timeline;
use super::units::{format_count, format_duration, format_time_since_start};
use crate::checkers::{Finding, Verdict};

/// Lengths in tenths of the drawing's unit, so that whole numbers will do.
const CHART_WIDTH: u64 = 12_000;
const LEFT_MARGIN: u64 = 1_500;
const RIGHT_MARGIN: u64 = 200;
const OPERATIONS_CHART_HEIGHT: u64 = 1_700;
const LATENCY_CHART_HEIGHT: u64 = 600;
const TALL_LANE_HEIGHT: u64 = 200;
const LANE_HEIGHT: u64 = 150;
const CHART_VERTICAL_GAP: u64 = 190;
/// The minimum width of a bar.
const BAR_WIDTH_MIN: u64 = 15;
/// Maximum number of marked findings.
const MARKED_FINDINGS_MAX: usize = 60;

/// An SVG under construction.
struct TimelineSvg<'a> {
    stats: &'a HistoryStats,
    timeline: Timeline,
    text: String,
    /// The current vertical offset.
    y: u64,
}

/// Renders the timeline as an `svg` element.
pub(super) fn render_timeline_svg(stats: &HistoryStats, verdict: &Verdict) -> String {
    let mut drawing = TimelineSvg {
        stats,
        timeline: Timeline::from_stats(stats),
        text: String::new(),
        y: 100,
    };
    drawing
        .draw_all(verdict)
        .expect("writing to a string does not fail");
    let height = format_tenths(drawing.y);
    format!(
        "<svg viewBox=\"0 0 {} {height}\" role=\"img\" aria-label=\"timeline\">\n{}</svg>",
        format_tenths(CHART_WIDTH),
        drawing.text
    )
}

/// An interval on a lane.
struct TimelineBar {
    from: u64,
    to: u64,
    class: String,
    tooltip: String,
}

impl TimelineSvg<'_> {
    fn draw_all(&mut self, verdict: &Verdict) -> std::fmt::Result {
        self.draw_findings(&verdict.findings)?;
        self.draw_operations()?;
        self.draw_latencies()?;
        self.draw_leaders()?;
        self.draw_outages()?;
        let kinds: Vec<String> = self
            .stats
            .fault_counts()
            .into_keys()
            .map(str::to_owned)
            .collect();
        for kind in kinds {
            self.draw_fault_lane(&kind)?;
        }
        self.draw_time_axis()
    }

    fn draw_findings(&mut self, findings: &[Finding]) -> std::fmt::Result {
        let marked: Vec<(u64, &Finding)> = findings
            .iter()
            .filter_map(|finding| Some((finding.proof.last()?.at_us, finding)))
            .take(MARKED_FINDINGS_MAX)
            .collect();
        if marked.is_empty() {
            return Ok(());
        }
        self.draw_label("findings", TALL_LANE_HEIGHT)?;
        let bottom = self.y + TALL_LANE_HEIGHT;
        for (us, finding) in marked {
            let (x, top) = (self.time_to_x(us), self.y);
            writeln!(
                self.text,
                "<path class=\"mark\" d=\"M{} {}L{} {}H{}Z\"><title>{}: {}</title></path>",
                format_tenths(x),
                format_tenths(bottom),
                format_tenths(x - 60),
                format_tenths(top + 40),
                format_tenths(x + 60),
                escape_html(finding.checker),
                escape_html(&finding.message)
            )?;
        }
        self.y = bottom + CHART_VERTICAL_GAP;
        Ok(())
    }

    fn draw_operations(&mut self) -> std::fmt::Result {
        let most = self.timeline.max_operations_per_bucket();
        let per_second = |count: u64| {
            let rate = count * 1_000_000 / self.timeline.width_us;
            if rate > 0 {
                super::units::format_count(rate)
            } else {
                "< 1".to_owned()
            }
        };
        let labels = [per_second(most), per_second(most / 2)];
        self.draw_grid("operations / s", OPERATIONS_CHART_HEIGHT, &labels)?;
        let bottom = self.y + OPERATIONS_CHART_HEIGHT;
        let (mut from_us, width_us) = (0, self.timeline.width_us);
        for bucket in self.timeline.buckets.clone() {
            let (left, right) = (self.time_to_x(from_us), self.time_to_x(from_us + width_us));
            let mut title = format!(
                "{} to {}:",
                format_time_since_start(from_us),
                format_time_since_start(from_us + width_us)
            );
            let mut rects = String::new();
            let mut below = 0;
            for outcome in OperationOutcome::ALL {
                let number = bucket.count_with_outcome(outcome);
                if number == 0 {
                    continue;
                }
                write!(title, " {} {},", format_count(number), outcome.name())?;
                let (low, high) = (
                    below * OPERATIONS_CHART_HEIGHT / most,
                    (below + number) * OPERATIONS_CHART_HEIGHT / most,
                );
                below += number;
                let width = (right - left).saturating_sub(5).max(5);
                let bounds = [left, bottom - high, width, (high - low).max(3)];
                rects.push_str(&svg_rect(outcome.name(), bounds, ""));
            }
            if below > 0 {
                let title = title.trim_end_matches(',');
                writeln!(self.text, "<g>{rects}<title>{title}</title></g>")?;
            }
            from_us += width_us;
        }
        self.y = bottom + CHART_VERTICAL_GAP;
        Ok(())
    }

    fn draw_latencies(&mut self) -> std::fmt::Result {
        let buckets = self.timeline.buckets.clone();
        let most = buckets.iter().filter_map(|bucket| bucket.latency_us).max();
        let most = most.unwrap_or(0).max(1);
        self.draw_grid(
            "p99 of answers",
            LATENCY_CHART_HEIGHT,
            &[format_duration(most), format_duration(most / 2)],
        )?;
        let bottom = self.y + LATENCY_CHART_HEIGHT;
        let (mut from_us, width_us) = (0, self.timeline.width_us);
        for bucket in buckets {
            let (left, right) = (self.time_to_x(from_us), self.time_to_x(from_us + width_us));
            if let Some(latency_us) = bucket.latency_us {
                let high = (latency_us * LATENCY_CHART_HEIGHT / most).max(5);
                let width = (right - left).saturating_sub(5).max(5);
                let tooltip = format!(
                    "{}: {}",
                    format_time_since_start(from_us),
                    format_duration(latency_us)
                );
                let bounds = [left, bottom - high, width, high];
                writeln!(self.text, "{}", svg_rect("latency", bounds, &tooltip))?;
            }
            from_us += width_us;
        }
        self.y = bottom + CHART_VERTICAL_GAP;
        Ok(())
    }

    fn draw_leaders(&mut self) -> std::fmt::Result {
        let bars: Vec<TimelineBar> = self
            .stats
            .leaderships
            .iter()
            .map(|leadership| TimelineBar {
                from: self.time_to_x(leadership.from_us),
                to: self.time_to_x(leadership.to_us),
                class: format!("node n{}", leadership.node % 6),
                tooltip: format!(
                    "node {} leads in term {} from {} to {}",
                    leadership.node,
                    leadership.term,
                    format_time_since_start(leadership.from_us),
                    format_time_since_start(leadership.to_us)
                ),
            })
            .collect();
        self.draw_lane("leader", TALL_LANE_HEIGHT, bars)
    }

    fn draw_outages(&mut self) -> std::fmt::Result {
        let bars: Vec<TimelineBar> = self
            .stats
            .outages
            .iter()
            .map(|outage| TimelineBar {
                from: self.time_to_x(outage.from_us),
                to: self.time_to_x(outage.to_us),
                class: "outage".to_owned(),
                tooltip: format!(
                    "no write was acknowledged for {} from {} on, after {}",
                    format_duration(outage.length_us()),
                    format_time_since_start(outage.from_us),
                    outage.kind
                ),
            })
            .collect();
        if bars.is_empty() {
            return Ok(());
        }
        self.draw_lane("no writes", LANE_HEIGHT, bars)
    }

    fn draw_fault_lane(&mut self, kind: &str) -> std::fmt::Result {
        let faults = self.stats.faults.iter().filter(|fault| fault.kind == kind);
        let bars: Vec<TimelineBar> = faults
            .map(|fault| TimelineBar {
                from: self.time_to_x(fault.from_us),
                to: self.time_to_x(fault.to_us),
                class: "fault".to_owned(),
                tooltip: fault_tooltip(fault),
            })
            .collect();
        self.draw_lane(kind, LANE_HEIGHT, bars)
    }

    fn draw_lane(&mut self, name: &str, height: u64, bars: Vec<TimelineBar>) -> std::fmt::Result {
        self.draw_label(name, height)?;
        let bounds = [
            LEFT_MARGIN,
            self.y,
            CHART_WIDTH - LEFT_MARGIN - RIGHT_MARGIN,
            height,
        ];
        writeln!(self.text, "{}", svg_rect("lane", bounds, ""))?;
        for (bar, number) in merge_adjacent_bars(bars) {
            let mut tooltip = escape_html(&bar.tooltip);
            if number > 1 {
                write!(tooltip, " ({} here)", counted(number, "time"))?;
            }
            let bounds = [bar.from, self.y, bar.to - bar.from, height];
            writeln!(self.text, "{}", svg_rect(&bar.class, bounds, &tooltip))?;
        }
        self.y += height + 40;
        Ok(())
    }

    /// The frame of a diagram: its name, its greatest value and the half of it.
    fn draw_grid(&mut self, name: &str, height: u64, labels: &[String; 2]) -> std::fmt::Result {
        for (label, y) in labels.iter().zip([self.y, self.y + height / 2]) {
            writeln!(
                self.text,
                "<path class=\"grid\" d=\"M{} {}H{}\"/><text class=\"value\" x=\"{}\" y=\"{}\">{label}</text>",
                format_tenths(LEFT_MARGIN),
                format_tenths(y),
                format_tenths(CHART_WIDTH - RIGHT_MARGIN),
                format_tenths(LEFT_MARGIN - 50),
                format_tenths(y + 35)
            )?;
        }
        writeln!(
            self.text,
            "<path class=\"base\" d=\"M{} {}H{}\"/><text class=\"name\" x=\"0\" y=\"{}\">{name}</text>",
            format_tenths(LEFT_MARGIN),
            format_tenths(self.y + height),
            format_tenths(CHART_WIDTH - RIGHT_MARGIN),
            format_tenths(self.y + height)
        )
    }

    fn draw_label(&mut self, name: &str, height: u64) -> std::fmt::Result {
        // If the label does not fit, the table of faults has the details.
        let short: String = name.chars().take(22).collect();
        let short = if short == name {
            short
        } else {
            format!("{short}…")
        };
        writeln!(
            self.text,
            "<text class=\"name\" x=\"0\" y=\"{}\">{}</text>",
            format_tenths(self.y + height / 2 + 40),
            escape_html(&short)
        )
    }

    fn draw_time_axis(&mut self) -> std::fmt::Result {
        let step_us = [1, 2, 5, 10, 20, 30, 60, 120, 300, 600, 1_800, 3_600, 36_000]
            .map(|seconds: u64| seconds * 1_000_000)
            .into_iter()
            .find(|step| self.timeline.length_us / step <= 12)
            .unwrap_or(self.timeline.length_us / 12 + 1);
        let mut us = 0;
        while us <= self.timeline.length_us {
            let x = self.time_to_x(us);
            writeln!(
                self.text,
                "<path class=\"base\" d=\"M{0} {1}V{2}\"/><text class=\"tick\" x=\"{0}\" y=\"{3}\">{4} s</text>",
                format_tenths(x),
                format_tenths(self.y),
                format_tenths(self.y + 50),
                format_tenths(self.y + 160),
                us / 1_000_000
            )?;
            us += step_us;
        }
        self.y += 220;
        Ok(())
    }

    fn time_to_x(&self, us: u64) -> u64 {
        let plot = CHART_WIDTH - LEFT_MARGIN - RIGHT_MARGIN;
        LEFT_MARGIN + us.min(self.timeline.length_us) * plot / self.timeline.length_us
    }
}

/// Bars of one kind that touch are one; each is long enough to be seen.
fn merge_adjacent_bars(mut bars: Vec<TimelineBar>) -> Vec<(TimelineBar, usize)> {
    bars.sort_by_key(|bar| bar.from);
    let mut merged: Vec<(TimelineBar, usize)> = Vec::new();
    for mut bar in bars {
        bar.to = bar.to.max(bar.from + BAR_WIDTH_MIN);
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

fn fault_tooltip(fault: &FaultInterval) -> String {
    let nodes: Vec<String> = fault.nodes.iter().map(u64::to_string).collect();
    let when = if fault.from_us == fault.to_us {
        format!("at {}", format_time_since_start(fault.from_us))
    } else {
        format!(
            "from {} to {}",
            format_time_since_start(fault.from_us),
            format_time_since_start(fault.to_us)
        )
    };
    let leader = if fault.hits_leader {
        ", the leader among them"
    } else {
        ""
    };
    format!("{} of {}{leader}, {when}", fault.kind, nodes.join(", "))
}

/// A rectangle with a tooltip.
fn svg_rect(class: &str, bounds: [u64; 4], tooltip: &str) -> String {
    let [x, y, width, height] = bounds.map(format_tenths);
    let bounds = format!("x=\"{x}\" y=\"{y}\" width=\"{width}\" height=\"{height}\"");
    match tooltip {
        "" => format!("<rect class=\"{class}\" {bounds}/>"),
        _ => format!("<rect class=\"{class}\" {bounds}><title>{tooltip}</title></rect>"),
    }
}

/// Tenths as a number with one digit behind the point.
fn format_tenths(tenths: u64) -> String {
    match tenths % 10 {
        0 => (tenths / 10).to_string(),
        rest => format!("{}.{rest}", tenths / 10),
    }
}

/// Escapes text for HTML.
pub(super) fn escape_html(text: &str) -> String {
    let mut escaped = String::new();
    for letter in text.chars() {
        match letter {
            '&' => escaped.push_str("&amp;"),
            '<' => escaped.push_str("&lt;"),
            '>' => escaped.push_str("&gt;"),
            '"' => escaped.push_str("&quot;"),
            other => escaped.push(other),
        }
    }
    escaped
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
                at_us: number * end_us / operations,
                outcome: OperationOutcome::ALL[usize::try_from(number % 4).unwrap_or(0)],
                latency_us: Some(number % 1_000),
                is_write: true,
            });
            let fault = |number: u64| FaultInterval {
                kind: format!("kind {}", number % 5),
                nodes: vec![1, 2],
                from_us: number * 10_000,
                to_us: number * 10_000 + 5_000,
                hits_leader: true,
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
            bar(500, 500, "a"),
            bar(10, 20, "a"),
            bar(22, 90, "a"),
            bar(80, 85, "b"),
        ]);
        let spans: Vec<(u64, u64, usize)> = bars
            .iter()
            .map(|(bar, number)| (bar.from, bar.to, *number))
            .collect();
        assert_eq!(spans, [(10, 90, 2), (80, 95, 1), (500, 515, 1)]);
        assert_eq!(escape_html("a<b>&\"c\""), "a&lt;b&gt;&amp;&quot;c&quot;");
    }
}
