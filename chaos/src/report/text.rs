//! Renders a fault test's statistics and the checkers' findings as plain text.

use std::collections::BTreeSet;
use std::fmt::Write;

use api::plural::counted;

use super::faults::most_faults_at_once;
use super::outages::{OVERLAPPING_FAULTS, median_and_max_length_us};
use super::stats::{HistoryStats, OperationOutcome};
use super::units::{format_count, format_duration, format_percent};
use crate::checkers::{CheckerSummary, FindingKind, Verdict};

pub(super) fn render_text_report(stats: &HistoryStats, verdict: &Verdict) -> String {
    let mut text = String::new();
    write_report(&mut text, stats, verdict).expect("writing to a string does not fail");
    text
}

fn write_report(text: &mut String, stats: &HistoryStats, verdict: &Verdict) -> std::fmt::Result {
    write_operation_stats(text, stats)?;
    write_fault_stats(text, stats)?;
    write_checker_results(text, verdict)?;
    write_findings(text, verdict)?;
    writeln!(text, "\n{}", verdict_summary(verdict))
}

/// A one-line summary of the verdict.
pub(super) fn verdict_summary(verdict: &Verdict) -> String {
    let (mut wrong, mut undecided) = (0, 0);
    for checker in &verdict.checkers {
        wrong += checker.wrong;
        undecided += checker.undecided;
    }
    let summary = match (wrong, undecided) {
        (0, 0) => {
            let idle = verdict.checkers.iter().filter(|one| one.is_empty()).count();
            match idle {
                0 => "OK: all checks passed.".to_owned(),
                _ => format!("OK, but {} had nothing to check.", counted(idle, "checker")),
            }
        }
        (0, _) => format!("UNDECIDED: {undecided} searches were abandoned; nothing else is wrong."),
        (1, 0) => "WRONG: 1 violation.".to_owned(),
        (_, 0) => format!("WRONG: {wrong} violations."),
        _ => format!("WRONG: {wrong} violations; {undecided} searches were abandoned."),
    };
    match usize::try_from(verdict.unchecked_count()) {
        Ok(0) | Err(_) => summary,
        Ok(left) => format!(
            "{summary} {} could not be judged.",
            counted(left, "operation")
        ),
    }
}

fn write_operation_stats(text: &mut String, stats: &HistoryStats) -> std::fmt::Result {
    let all = stats.operation_count();
    writeln!(
        text,
        "seed {}, {}, {}, {} operations in {}",
        stats.seed,
        counted(stats.nodes.len(), "node"),
        counted(stats.clients, "client"),
        format_count(all),
        format_duration(stats.end_us)
    )?;
    let unknown = stats.count_with_outcomes(&[OperationOutcome::Unknown]);
    writeln!(
        text,
        "unknown outcomes: {} ({}); on names and blocks that several clients want: {} ({})\n",
        format_count(unknown),
        format_percent(unknown, all),
        format_count(stats.contended),
        format_percent(stats.contended, all)
    )?;
    writeln!(
        text,
        "{:<15}{:>9}{:>9}{:>9}{:>9}{:>12}{:>12}",
        "operation", "done", "refused", "failed", "unknown", "p50", "p99"
    )?;
    for kind in &stats.kinds {
        write!(text, "{:<15}", kind.kind)?;
        for outcome in OperationOutcome::ALL {
            write!(
                text,
                "{:>9}",
                format_count(kind.count_with_outcomes(&[outcome]))
            )?;
        }
        let [half, most] = format_durations(kind.latency_p50_p99());
        writeln!(text, "{half:>12}{most:>12}")?;
    }
    Ok(())
}

fn write_fault_stats(text: &mut String, stats: &HistoryStats) -> std::fmt::Result {
    if stats.faults.is_empty() {
        writeln!(text, "\nno faults")?;
    } else {
        writeln!(text)?;
        let header = ["fault", "count", "hit leader", "no writes p50", "worst"].map(str::to_owned);
        for [kind, count, hits, median, worst] in
            [header].into_iter().chain(fault_table_rows(stats))
        {
            writeln!(
                text,
                "{kind:<28}{count:>7}{hits:>12}{median:>14}{worst:>14}"
            )?;
        }
    }
    if !stats.faults.is_empty() || stats.faults_without_effect > 0 {
        writeln!(text, "{}", fault_summary(stats))?;
    }
    if let Some((median, worst)) = median_and_max_length_us(stats.outages.iter()) {
        writeln!(
            text,
            "without service after a fault of the leader: median {}, worst {}",
            format_duration(median),
            format_duration(worst)
        )?;
    }
    let nodes: BTreeSet<u64> = stats
        .leaderships
        .iter()
        .map(|leadership| leadership.node)
        .collect();
    let nodes: Vec<String> = nodes.iter().map(u64::to_string).collect();
    match stats.leaderships.len() {
        0 => writeln!(text, "no leader was seen"),
        count => writeln!(
            text,
            "leaders: {}, of nodes {}",
            counted(count, "leadership"),
            nodes.join(", ")
        ),
    }
}

fn write_checker_results(text: &mut String, verdict: &Verdict) -> std::fmt::Result {
    writeln!(text)?;
    for checker in &verdict.checkers {
        writeln!(
            text,
            "{:<12} {:<21} {}",
            checker_state(checker),
            checker.checker,
            checker.guarantee
        )?;
        writeln!(
            text,
            "{:<34} {}",
            "",
            format_checker_counts(&checker.counts)
        )?;
    }
    Ok(())
}

/// For each kind of fault: its name, its count, how often it hit the leader, and the median and longest outage.
pub(super) fn fault_table_rows(stats: &HistoryStats) -> Vec<[String; 5]> {
    let row = |kind: &str, count: String, hits: String| {
        let outages = stats.outages.iter().filter(|outage| outage.kind == kind);
        let [median, worst] = format_durations(median_and_max_length_us(outages));
        [kind.to_owned(), count, hits, median, worst]
    };
    let mut rows = Vec::new();
    for (kind, count) in stats.fault_counts() {
        let hits = stats
            .faults
            .iter()
            .filter(|fault| fault.kind == kind && fault.hits_leader);
        rows.push(row(kind, count.to_string(), hits.count().to_string()));
    }
    if stats
        .outages
        .iter()
        .any(|outage| outage.kind == OVERLAPPING_FAULTS)
    {
        rows.push(row(OVERLAPPING_FAULTS, String::new(), String::new()));
    }
    rows
}

/// Two durations, or two dashes.
pub(super) fn format_durations(pair_us: Option<(u64, u64)>) -> [String; 2] {
    pair_us.map_or_else(
        || ["-", "-"].map(str::to_owned),
        |(one, other)| [one, other].map(format_duration),
    )
}

/// The number of faults that had an effect, the number that overlapped, and the number that had no effect.
fn fault_summary(stats: &HistoryStats) -> String {
    format!(
        "faults: {} injected, up to {} at once; {} more had no effect",
        stats.faults.len(),
        most_faults_at_once(&stats.faults),
        stats.faults_without_effect
    )
}

/// A checker's result, in a word or two.
pub(super) fn checker_state(checker: &CheckerSummary) -> String {
    match (checker.wrong, checker.undecided) {
        (0, 0) if checker.is_empty() => "no data".to_owned(),
        (0, 0) => "ok".to_owned(),
        (0, undecided) => format!("UNDECIDED {undecided}"),
        (wrong, _) => format!("WRONG {wrong}"),
    }
}

/// A checker's counts, on one line.
pub(super) fn format_checker_counts(counts: &[(&'static str, u64)]) -> String {
    let counts: Vec<String> = counts
        .iter()
        .map(|(what, number)| format!("{what} {}", format_count(*number)))
        .collect();
    counts.join(", ")
}

fn write_findings(text: &mut String, verdict: &Verdict) -> std::fmt::Result {
    for finding in &verdict.findings {
        let kind = match finding.kind {
            FindingKind::Violation => "",
            FindingKind::Undecided => "undecided: ",
        };
        writeln!(text, "\n{}: {kind}{}", finding.checker, finding.message)?;
        for proof in &finding.proof {
            writeln!(text, "    {proof}")?;
        }
    }
    Ok(())
}
