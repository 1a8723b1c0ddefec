//! Renders a fault test's statistics and the checkers' findings as plain text.

use std::collections::BTreeSet;
use std::fmt::Write;

use api::plural::counted;

use super::outages::median_and_max_length_us;
use super::stats::{HistoryStats, OperationOutcome};
use super::units::{format_count, format_duration, format_percent, format_time_since_start};
use crate::checkers::{FindingKind, Verdict};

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
        _ => format!("WRONG: {wrong} findings; {undecided} searches were abandoned."),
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
        match kind.latency_p50_p99() {
            Some((half, most)) => writeln!(
                text,
                "{:>12}{:>12}",
                format_duration(half),
                format_duration(most)
            )?,
            None => writeln!(text, "{:>12}{:>12}", "-", "-")?,
        }
    }
    Ok(())
}

fn write_fault_stats(text: &mut String, stats: &HistoryStats) -> std::fmt::Result {
    let counts = stats.fault_counts();
    if counts.is_empty() {
        writeln!(text, "\nno faults")?;
    } else {
        writeln!(
            text,
            "\n{:<28}{:>7}{:>12}{:>14}{:>14}",
            "fault", "count", "hit leader", "no writes p50", "worst"
        )?;
    }
    for (kind, number) in counts {
        let hits = stats.outages.iter().filter(|outage| outage.kind == kind);
        write!(text, "{kind:<28}{number:>7}{:>12}", hits.clone().count())?;
        match median_and_max_length_us(hits) {
            Some((median, worst)) => writeln!(
                text,
                "{:>14}{:>14}",
                format_duration(median),
                format_duration(worst)
            )?,
            None => writeln!(text, "{:>14}{:>14}", "-", "-")?,
        }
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
        let state = match (checker.wrong, checker.undecided) {
            (0, 0) if checker.is_empty() => "had nothing".to_owned(),
            (0, 0) => "ok".to_owned(),
            (0, undecided) => format!("UNDECIDED {undecided}"),
            (wrong, _) => format!("WRONG {wrong}"),
        };
        writeln!(
            text,
            "{:<12} {:<21} {}",
            state, checker.checker, checker.guarantee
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

/// A checker's counts, on one line.
fn format_checker_counts(counts: &[(&'static str, u64)]) -> String {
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
            write!(
                text,
                "    line {} at {}",
                proof.line,
                format_time_since_start(proof.at_us)
            )?;
            match proof.id {
                Some(id) => writeln!(text, ", operation {id}")?,
                None => writeln!(text)?,
            }
        }
    }
    Ok(())
}
