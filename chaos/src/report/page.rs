//! Renders a fault test's report as one HTML page, in light and dark colour schemes.

use std::collections::BTreeSet;

use api::plural::counted;

use super::drawing::escape_html;
use super::evidence::IndexedHistory;
use super::faults::{FaultInterval, most_faults_at_once};
use super::outages::median_and_max_length_us;
use super::stats::{HistoryStats, OperationOutcome};
use super::svg::render_timeline_svg;
use super::text::{
    checker_state, fault_table_rows, format_checker_counts, format_durations, verdict_summary,
};
use super::units::{format_count, format_duration, format_percent};
use crate::checkers::{Finding, FindingKind, Verdict};
use crate::history::HistoryLine;

const REPORT_CSS: &str = include_str!("page.css");

pub(super) fn render_html_report(title: &str, lines: &[HistoryLine], verdict: &Verdict) -> String {
    let stats = HistoryStats::from_history(lines);
    let title = escape_html(title);
    let sections = [
        format!(
            "<p class=\"verdict {}\">{}</p>",
            if verdict.is_ok() { "ok" } else { "wrong" },
            verdict_summary(verdict)
        ),
        render_figures(&stats),
        render_findings(lines, &stats.faults, &verdict.findings),
        format!(
            "<section id=\"timeline\">{}<figure>{}</figure></section>",
            render_legend(&stats),
            render_timeline_svg(&stats, verdict)
        ),
        render_checkers(verdict),
        render_operations(&stats),
        render_faults(&stats),
    ];
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <title>{title}</title>\n<style>\n{REPORT_CSS}</style>\n</head>\n<body>\n<h1>{title}</h1>\n\
         {}\n</body>\n</html>\n",
        sections.join("\n")
    )
}

/// The headline figures of the run.
fn render_figures(stats: &HistoryStats) -> String {
    let all = stats.operation_count();
    let unknown = stats.count_with_outcomes(&[OperationOutcome::Unknown]);
    let outages = median_and_max_length_us(stats.outages.iter());
    let figures = [
        Some((
            counted(stats.nodes.len(), "node"),
            format!("seed {}", stats.seed),
        )),
        Some((
            format_duration(stats.end_us),
            format!("with {}", counted(stats.clients, "client")),
        )),
        Some((
            format!("{} operations", format_count(all)),
            format!("{} with an unknown outcome", format_percent(unknown, all)),
        )),
        (!stats.faults.is_empty()).then(|| {
            (
                counted(stats.faults.len(), "fault"),
                format!("up to {} at once", most_faults_at_once(&stats.faults)),
            )
        }),
        outages.map(|(median, _)| {
            (
                format_duration(median),
                "median outage after a leader's fault".to_owned(),
            )
        }),
    ];
    let figures = figures.into_iter().flatten();
    let items: Vec<String> = figures
        .map(|(value, note)| format!("<li><b>{value}</b>{note}</li>"))
        .collect();
    format!("<ul class=\"figures\">{}</ul>", items.concat())
}

fn render_legend(stats: &HistoryStats) -> String {
    let outcomes = OperationOutcome::ALL.map(|outcome| {
        let meaning = match outcome {
            OperationOutcome::Done => "done",
            OperationOutcome::Refused => "refused, as by a full pool",
            OperationOutcome::Failed => "failed without effect",
            OperationOutcome::Unknown => "outcome unknown",
        };
        (outcome.name().to_owned(), meaning.to_owned())
    });
    let fault = ("shade".to_owned(), "fault (darker if several)".to_owned());
    let leaders: BTreeSet<u64> = stats.leaderships.iter().map(|one| one.node).collect();
    let leaders = leaders
        .iter()
        .map(|node| (format!("n{}", node % 6), format!("node {node} leads")));
    let items: Vec<String> = (outcomes.into_iter().chain([fault]).chain(leaders))
        .map(|(class, what)| format!("<span><i class=\"{class}\"></i>{what}</span>"))
        .collect();
    format!("<p class=\"legend\">{}</p>", items.join(" "))
}

/// Each finding's message and drawing. Only the first finding of a checker is open, because one defect causes many.
fn render_findings(
    lines: &[HistoryLine],
    faults: &[FaultInterval],
    findings: &[Finding],
) -> String {
    if findings.is_empty() {
        return String::new();
    }
    let history = IndexedHistory::new(lines);
    let mut checkers = BTreeSet::new();
    let render = |finding: &Finding| {
        let open = if checkers.insert(finding.checker) {
            " open"
        } else {
            ""
        };
        let kind = match finding.kind {
            FindingKind::Violation => "",
            FindingKind::Undecided => "Undecided: ",
        };
        format!(
            "<details{open}><summary><code>{}</code> {kind}{}</summary><figure>{}</figure><p class=\"note\">{}</p></details>",
            finding.checker,
            escape_html(&finding.message),
            history.render_evidence_svg(finding).unwrap_or_default(),
            escape_html(&describe_context(finding, faults))
        )
    };
    let items: Vec<String> = findings.iter().map(render).collect();
    format!(
        "<section id=\"violations\"><h2>Violations</h2><p class=\"note\">A bar spans a request and its response. \
         The time axis keeps the order of events, but is not to scale. <code>#</code> marks a generation, and \
         <code>@</code> a revision.</p>\n{}</section>",
        items.join("\n")
    )
}

/// Names the lines that a finding cites, and the last faults that were active between the first line and the last.
fn describe_context(finding: &Finding, faults: &[FaultInterval]) -> String {
    const FAULTS_NAMED_MAX: usize = 6;
    let Some((first, last)) = finding.proof.first().zip(finding.proof.last()) else {
        return String::new();
    };
    let numbers: Vec<String> = finding
        .proof
        .iter()
        .map(|one| one.line.to_string())
        .collect();
    let mut active: Vec<String> = faults
        .iter()
        .filter(|fault| fault.from_us <= last.at_us && fault.to_us >= first.at_us)
        .map(FaultInterval::label)
        .collect();
    let earlier = active
        .drain(..active.len().saturating_sub(FAULTS_NAMED_MAX))
        .count();
    if earlier > 0 {
        active.push(format!("and {earlier} earlier"));
    }
    let active = if active.is_empty() {
        "none".to_owned()
    } else {
        active.join("; ")
    };
    format!(
        "Lines of the history: {}. Faults during that time: {active}.",
        numbers.join(", ")
    )
}

fn render_checkers(verdict: &Verdict) -> String {
    let rows = verdict.checkers.iter().map(|checker| {
        let is_failed = checker.wrong + checker.undecided > 0;
        let cells = [
            checker.checker.to_owned(),
            checker_state(checker),
            checker.guarantee.to_owned(),
            format_checker_counts(&checker.counts),
        ];
        render_row(if is_failed { "wrong" } else { "ok" }, &cells)
    });
    render_table(
        "Checkers",
        &["Checker", "Result", "Guarantee", "Examined"],
        &rows.collect::<Vec<_>>(),
    )
}

fn render_operations(stats: &HistoryStats) -> String {
    let rows = stats.kinds.iter().map(|kind| {
        let mut cells = vec![kind.kind.to_owned()];
        cells.extend(
            OperationOutcome::ALL.map(|outcome| format_count(kind.count_with_outcomes(&[outcome]))),
        );
        cells.extend(format_durations(kind.latency_p50_p99()));
        render_row("", &cells)
    });
    let header = [
        "Operation",
        "Done",
        "Refused",
        "Failed",
        "Unknown",
        "p50",
        "p99",
    ];
    render_table("Operations", &header, &rows.collect::<Vec<_>>())
}

fn render_faults(stats: &HistoryStats) -> String {
    let mut rows: Vec<String> = fault_table_rows(stats)
        .iter()
        .map(|cells| render_row("", cells))
        .collect();
    if stats.faults_without_effect > 0 {
        let count = stats.faults_without_effect;
        rows.push(format!("<tr><td colspan=\"5\" class=\"note\">{} without any effect, not counted above.</td></tr>", counted(count, "fault")));
    }
    let header = [
        "Fault",
        "Injected",
        "Hit the leader",
        "Median outage",
        "Longest outage",
    ];
    render_table("Faults", &header, &rows)
}

/// A section with a table, or nothing if the table has no rows.
fn render_table(title: &str, header: &[&str], rows: &[String]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    format!(
        "<section id=\"{}\"><h2>{title}</h2><table><tr><th>{}</th></tr>\n{}</table></section>",
        title.to_lowercase(),
        header.join("</th><th>"),
        rows.join("\n")
    )
}

fn render_row(class: &str, cells: &[String]) -> String {
    let cells: Vec<String> = cells.iter().map(|cell| escape_html(cell)).collect();
    format!(
        "<tr class=\"{class}\"><td>{}</td></tr>",
        cells.join("</td><td>")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn html_report_is_self_contained() {
        let page = render_html_report("run <7>", &[], &Verdict::default());
        assert!(page.starts_with("<!doctype html>") && page.ends_with("</html>\n"));
        assert!(page.contains("<title>run &lt;7&gt;</title>"));
        for outside in ["http://", "https://", "<script", "@import", "url("] {
            assert!(!page.contains(outside), "{outside}");
        }
        assert!(page.contains("OK: all checks passed."));
    }

    #[test]
    fn text_from_a_history_stays_text() {
        let text = r#"{"at_us":0,"event":"run","format":1,"seed":5,"nodes":[1],"pools":[]}
{"at_us":5,"event":"fault","kind":"<x>","nodes":[1],"stage":"begins"}
{"at_us":9,"event":"violation","message":"<x>"}
"#;
        let lines =
            crate::history::read_history(text.as_bytes()).expect("the constant is a history");
        let page = render_html_report("run", &lines, &crate::checkers::run_all_checkers(&lines));
        assert!(
            page.contains("Faults during that time: &lt;x&gt; of node 1."),
            "{page}"
        );
        assert!(!page.contains("<x>"), "{page}");
    }
}
