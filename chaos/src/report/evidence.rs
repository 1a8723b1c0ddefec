//! Draws the lines that a finding cites, by client and time. The drawing needs only the line numbers, so it serves every
//! checker.
//!
//! The time axis keeps the order of the lines, but spaces them evenly. Requests last milliseconds and can be minutes
//! apart, so on a linear axis nobody could see which of them overlap.

use std::collections::{BTreeMap, BTreeSet};

use super::describe::describe_event;
use super::drawing::{
    DRAWING_WIDTH, shorten, svg_element, svg_line, svg_rect, svg_text, text_width,
};
use super::stats::OperationOutcome;
use crate::checkers::Finding;
use crate::history::{HistoryEvent, HistoryLine};

/// The edges of the chart. All lengths are in tenths of a pixel.
const LEFT: u64 = 1_350;
const RIGHT: u64 = DRAWING_WIDTH - 200;
const TEXT_LINE_HEIGHT: u64 = 160;
/// The height of a row without its text.
const BAR_ROW_HEIGHT: u64 = 220;
/// The space that one time on the axis needs.
const TICK_WIDTH: u64 = 850;
/// Maximum number of rows. The last ones are drawn, because they show the contradiction.
const ROWS_MAX: usize = 24;
/// Maximum number of characters in a line of text, which then fills the chart's width.
const LINE_LENGTH_MAX: usize = 140;
/// Maximum number of lines of a row's text. The bar's tooltip has the whole text.
const LINES_MAX: usize = 4;

/// A history whose operations can be found by their IDs.
pub(super) struct IndexedHistory<'a> {
    lines: &'a [HistoryLine],
    /// The indexes of each operation's request and, if there is one, its response.
    operations: BTreeMap<u64, (usize, Option<usize>)>,
}

/// One operation or other line in the drawing.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct EvidenceRow {
    /// Who acted, such as `("client", 3)`. Rows are sorted by this field, and then by time.
    actor: (&'static str, Option<u64>),
    /// The indexes of the first and the last line. An operation with an unknown outcome has no last line, because it can
    /// take effect at any later time.
    span: (usize, Option<usize>),
    class: &'static str,
    text: String,
}

impl<'a> IndexedHistory<'a> {
    pub(super) fn new(lines: &'a [HistoryLine]) -> Self {
        let mut operations = BTreeMap::new();
        for (index, line) in lines.iter().enumerate() {
            if let HistoryEvent::Invoke { id, .. } = line.what {
                operations.insert(id, (index, None));
            } else if let Some((id, _)) = OperationOutcome::of_event(&line.what)
                && let Some((_, response)) = operations.get_mut(&id)
            {
                *response = Some(index);
            }
        }
        Self { lines, operations }
    }

    /// Draws the lines that a finding cites. Returns `None` if the finding cites none.
    pub(super) fn render_evidence_svg(&self, finding: &Finding) -> Option<String> {
        let mut rows = self.cited_rows(finding);
        rows.sort_by_key(|row| row.span);
        let omitted = rows.drain(..rows.len().saturating_sub(ROWS_MAX)).count();
        rows.sort();
        let moments: BTreeSet<usize> = rows
            .iter()
            .flat_map(|row| [Some(row.span.0), row.span.1])
            .flatten()
            .collect();
        let step = (RIGHT - LEFT).checked_div(moments.len() as u64)?;
        let x_of = |index: usize| LEFT + step / 2 + moments.range(..index).count() as u64 * step;
        let bottom: u64 = rows.iter().map(EvidenceRow::height).sum();

        let (mut lanes, mut marks) = (Vec::new(), Vec::new());
        let mut top = 0;
        for of_actor in rows.chunk_by(|one, other| one.actor == other.actor) {
            let name = match of_actor[0].actor {
                (noun, Some(number)) => format!("{noun} {number}"),
                (noun, None) => noun.to_owned(),
            };
            let height = of_actor.iter().map(EvidenceRow::height).sum::<u64>() - 40;
            lanes.push(svg_rect("lane", [LEFT, top, RIGHT - LEFT, height], ""));
            lanes.push(svg_text("name", [0, top + 210], &name));
            for row in of_actor {
                marks.extend(draw_row(
                    row,
                    (x_of(row.span.0), row.span.1.map_or(RIGHT, x_of)),
                    top,
                ));
                top += row.height();
            }
        }
        let labelled_every = usize::try_from(TICK_WIDTH.div_ceil(step.max(1))).unwrap_or(1);
        for (number, index) in moments.iter().enumerate() {
            let (x, us) = (x_of(*index), self.lines[*index].at_us);
            lanes.push(svg_line("grid", [x, 0], [x, bottom]));
            if number % labelled_every == 0 {
                let time = format!("{}.{:04} s", us / 1_000_000, us % 1_000_000 / 100);
                lanes.push(svg_text("tick", [x, bottom + 130], &time));
            }
        }
        if omitted > 0 {
            lanes.push(svg_text(
                "note",
                [0, bottom + 130],
                &format!("{omitted} earlier omitted"),
            ));
        }
        lanes.extend(marks);
        Some(svg_element(
            "the operations that the checker cites",
            bottom + 180,
            &lanes,
        ))
    }

    /// One row per cited operation, even if only its request or only its response is cited, and one per other line.
    fn cited_rows(&self, finding: &Finding) -> Vec<EvidenceRow> {
        let indexes = finding
            .proof
            .iter()
            .filter_map(|evidence| evidence.line.checked_sub(1));
        let rows: BTreeSet<EvidenceRow> = indexes
            .filter_map(|index| self.row_of_line(index))
            .collect();
        rows.into_iter().collect()
    }

    fn row_of_line(&self, index: usize) -> Option<EvidenceRow> {
        let event = &self.lines.get(index)?.what;
        let actor = match event {
            HistoryEvent::Invoke { id, .. }
            | HistoryEvent::Ok { id, .. }
            | HistoryEvent::Fail { id, .. }
            | HistoryEvent::Unknown { id, .. } => match self.row_of_operation(*id) {
                Some(row) => return Some(row),
                None => ("no client", None),
            },
            HistoryEvent::Watching { watch, .. } | HistoryEvent::Watched { watch, .. } => {
                ("watch", Some(*watch))
            }
            HistoryEvent::Leader { node, .. }
            | HistoryEvent::Digest { node, .. }
            | HistoryEvent::Claims { node, .. } => ("node", Some(*node)),
            HistoryEvent::Listed(_) => ("reader", None),
            HistoryEvent::Run { .. }
            | HistoryEvent::Fault { .. }
            | HistoryEvent::Violation { .. } => ("harness", None),
        };
        Some(EvidenceRow {
            actor,
            span: (index, Some(index)),
            class: "event",
            text: describe_event(event),
        })
    }

    fn row_of_operation(&self, id: u64) -> Option<EvidenceRow> {
        let (request, response) = *self.operations.get(&id)?;
        let sent = &self.lines[request].what;
        let HistoryEvent::Invoke { client, node, .. } = sent else {
            return None;
        };
        let ended = response.map(|index| &self.lines[index].what);
        let outcome = ended.and_then(OperationOutcome::of_event);
        let outcome = outcome.map_or(OperationOutcome::Unknown, |(_, outcome)| outcome);
        let result = ended.map_or_else(|| "no response".to_owned(), describe_event);
        Some(EvidenceRow {
            actor: ("client", Some(*client)),
            span: (
                request,
                response.filter(|_| outcome != OperationOutcome::Unknown),
            ),
            class: outcome.name(),
            text: format!(
                "operation {id}: {} → node {node} → {result}",
                describe_event(sent)
            ),
        })
    }
}

impl EvidenceRow {
    /// The text, broken at spaces. A batch can need several lines.
    fn text_lines(&self) -> Vec<String> {
        let mut lines: Vec<String> = Vec::new();
        for word in self.text.split(' ') {
            match lines.last_mut() {
                Some(line) if line.chars().count() + word.chars().count() < LINE_LENGTH_MAX => {
                    line.extend([" ", word]);
                }
                _ => lines.push(shorten(word, LINE_LENGTH_MAX)),
            }
        }
        if lines.len() > LINES_MAX {
            lines.splice(LINES_MAX - 1.., ["…".to_owned()]);
        }
        lines
    }

    fn height(&self) -> u64 {
        self.text_lines().len() as u64 * TEXT_LINE_HEIGHT + BAR_ROW_HEIGHT
    }
}

/// The text of a row, and its bar below the text.
fn draw_row(row: &EvidenceRow, (from, to): (u64, u64), top: u64) -> Vec<String> {
    let lines = row.text_lines();
    let width = lines.iter().map(|line| text_width(line)).max().unwrap_or(0);
    let text_x = (from - 40).min(RIGHT - 40 - width);
    let (mut elements, mut y) = (Vec::new(), top);
    for line in &lines {
        y += TEXT_LINE_HEIGHT;
        elements.push(svg_text("mono halo", [text_x, y], line));
    }
    let tooltip = format!("line {}: {}", row.span.0 + 1, row.text);
    let bounds = [from - 40, y + 50, to - from + 80, 90];
    elements.push(svg_rect(&format!("span {}", row.class), bounds, &tooltip));
    elements
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;
    use crate::checkers::run_all_checkers;
    use crate::history::read_history;

    #[test]
    fn cited_operations_are_drawn_by_client_with_request_and_response() {
        let text = r#"{"at_us":0,"event":"run","format":1,"seed":5,"nodes":[1,2],"pools":[{"name":"p","cidrs":["10.0.0.0/24"],"prefix_length":32,"grace_ms":0}]}
{"at_us":1000,"event":"invoke","id":0,"client":7,"node":1,"op":{"do":"claim","name":"<a>","pool":"p"}}
{"at_us":2000,"event":"ok","id":0,"reply":{"was":"holds","block":"10.0.0.1/32","generation":1,"new":true,"revision":1}}
{"at_us":3000,"event":"invoke","id":1,"client":2,"node":2,"op":{"do":"claim","name":"b","pool":"p"}}
{"at_us":4000,"event":"ok","id":1,"reply":{"was":"holds","block":"10.0.0.1/32","generation":2,"new":true,"revision":2}}
"#;
        let lines = read_history(text.as_bytes()).expect("the constant is a history");
        let findings = run_all_checkers(&lines).findings;
        let duplicate = findings
            .iter()
            .find(|one| one.checker == "no_double_hold")
            .expect("a finding");
        let history = IndexedHistory::new(&lines);
        let rows = history.cited_rows(duplicate);
        let rows: Vec<_> = rows
            .iter()
            .map(|row| (row.actor.1, row.span, row.text.as_str()))
            .collect();
        assert_eq!(
            rows,
            [
                (
                    Some(2),
                    (3, Some(4)),
                    "operation 1: claim b from p → node 2 → allocated 10.0.0.1/32 #2 @2"
                ),
                (
                    Some(7),
                    (1, Some(2)),
                    "operation 0: claim <a> from p → node 1 → allocated 10.0.0.1/32 #1 @1"
                ),
            ]
        );
        let svg = history.render_evidence_svg(duplicate).expect("a drawing");
        assert!(
            svg.contains("claim &lt;a&gt;") && !svg.contains("<a>"),
            "{svg}"
        );
    }

    #[test]
    fn every_finding_in_the_faulty_histories_has_a_drawing() -> anyhow::Result<()> {
        let mut checkers = BTreeSet::new();
        for entry in
            std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/histories"))?
        {
            let lines = read_history(std::fs::read(entry?.path())?.as_slice())?;
            let history = IndexedHistory::new(&lines);
            for finding in run_all_checkers(&lines).findings {
                assert!(history.render_evidence_svg(&finding).is_some(), "{finding}");
                checkers.insert(finding.checker);
            }
        }
        assert!(checkers.len() >= 12, "{checkers:?}");
        Ok(())
    }
}
