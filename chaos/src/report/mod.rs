//! The report of a fault test, as text or as an HTML page with a timeline.
//!
//! The page is self-contained: it loads no scripts, styles or images. Operations that fall on the same spot of a
//! chart are drawn once, so the page of a long run stays small.

mod describe;
mod drawing;
mod evidence;
mod faults;
mod latency;
mod outages;
mod page;
mod stats;
mod svg;
mod text;
mod timeline;
mod units;

use crate::checkers::Verdict;
use crate::history::HistoryLine;

/// Renders a run's statistics and findings as text.
pub fn text_report(lines: &[HistoryLine], verdict: &Verdict) -> String {
    text::render_text_report(&stats::HistoryStats::from_history(lines), verdict)
}

/// Renders them as an HTML page, with a timeline and a drawing of each violation.
pub fn html_report(title: &str, lines: &[HistoryLine], verdict: &Verdict) -> String {
    page::render_html_report(title, lines, verdict)
}

/// Prints a line of results to standard output. Progress goes to standard error.
pub fn print_result_line(line: &str) {
    use std::io::Write;
    // A closed stdout is not an error.
    drop(writeln!(std::io::stdout().lock(), "{line}"));
}
