//! Tests of the history checkers: correct histories are accepted, and each faulty one is rejected by the expected
//! checker.
//!
//! `histories/` has a fixed example of each violation, with a corrected twin. The other cases are random: histories
//! that are correct by construction, and copies of them with one corruption.

mod corruptions;
mod index;
mod simulator;
mod world;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use chaos::checkers::{FindingKind, Verdict, run_all_checkers};
use chaos::history::{HistoryEvent, HistoryLine, Reply, read_history};
use cluster_tests::quick_or_full;
use cluster_tests::requirements::print_uncaptured;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use corruptions::HISTORY_CORRUPTIONS;
use index::ValidHistoryIndex;
use simulator::{HistoryGeneratorConfig, generate_history};

/// Each faulty history with the checkers that must reject it. `NAME.good.jsonl` is its corrected twin.
const FAULTY_HISTORY_EXAMPLES: &[(&str, &[&str])] = &[
    ("atomic_batch_half_done", &["whole_batches"]),
    ("different_digests", &["digests"]),
    ("double_hold", &["no_double_hold", "linearizable_blocks"]),
    ("early_reuse", &["no_early_reuse", "linearizable_blocks"]),
    ("gap_in_a_watch", &["watches"]),
    (
        "lease_ended_early",
        &["acknowledged_stays", "linearizable_names"],
    ),
    ("local_read_behind", &["local_reads"]),
    (
        "lost_claim",
        &["acknowledged_stays", "final_lists", "linearizable_names"],
    ),
    (
        "overlapping_blocks",
        &["no_double_hold", "linearizable_blocks"],
    ),
    ("release_undone", &["final_lists", "agreement"]),
    ("repeat_in_a_watch", &["watches"]),
    ("reused_generation", &["generations"]),
    ("revision_goes_back", &["revisions"]),
    ("stale_read", &["linearizable_names"]),
];

#[test]
fn checkers_reject_each_faulty_history_and_accept_its_correction() -> Result<()> {
    for (name, expected) in FAULTY_HISTORY_EXAMPLES {
        let verdict = run_all_checkers(&load_history(&format!("{name}.bad"))?);
        let failed = verdict.failed_checkers();
        for checker in *expected {
            ensure!(
                failed.contains(checker),
                "{name}: only {failed:?} failed, not {checker}"
            );
        }
        let verdict = run_all_checkers(&load_history(&format!("{name}.good"))?);
        ensure!(
            verdict.is_ok(),
            "the corrected {name}: {}",
            format_findings(&verdict)
        );
    }
    Ok(())
}

#[test]
fn every_example_history_file_has_a_test_case() -> Result<()> {
    let mut present = BTreeSet::new();
    for entry in std::fs::read_dir(histories_dir())? {
        present.insert(entry?.file_name().to_string_lossy().into_owned());
    }
    let twins = |name: &str| [format!("{name}.bad.jsonl"), format!("{name}.good.jsonl")];
    let known: BTreeSet<String> = FAULTY_HISTORY_EXAMPLES
        .iter()
        .flat_map(|(name, _)| twins(name))
        .collect();
    ensure!(present == known, "{present:?}");
    Ok(())
}

#[test]
fn history_docs_have_a_valid_example_and_list_every_checker() -> Result<()> {
    let page = std::fs::read_to_string(histories_dir().join("../../../docs/internals/history.md"))?;
    let example = page
        .split("```json\n")
        .nth(1)
        .and_then(|rest| rest.split("```").next());
    let lines = read_history(example.context("an example")?.as_bytes())?;
    let events: BTreeSet<String> = lines
        .iter()
        .map(|line| serde_json::to_value(line).map(|line| line["event"].to_string()))
        .collect::<Result<_, _>>()?;
    for event in [
        "run", "invoke", "ok", "unknown", "fault", "leader", "watching", "watched", "digest",
        "claims",
    ] {
        ensure!(
            events.contains(&format!("\"{event}\"")),
            "no example of {event}"
        );
    }
    let verdict = run_all_checkers(&lines);
    ensure!(verdict.is_ok(), "{}", format_findings(&verdict));
    for examined in &verdict.checkers {
        let row = format!("\n| `{}` | ", examined.checker);
        ensure!(page.contains(&row), "{} has no row", examined.checker);
    }
    Ok(())
}

#[test]
fn check_command_prints_report_writes_html_and_sets_exit_code() -> Result<()> {
    let scratch = tempfile::tempdir()?;
    let page = scratch.path().join("page.html");
    for (name, code, message) in [
        (
            "stale_read.good",
            0,
            "OK, but 8 checkers had nothing to check",
        ),
        (
            "stale_read.bad",
            1,
            "linearizable_names: the history of a is inconsistent",
        ),
    ] {
        let output = Command::new(env!("CARGO_BIN_EXE_ipam-chaos"))
            .arg("check")
            .arg(histories_dir().join(format!("{name}.jsonl")))
            .arg("--html")
            .arg(&page)
            .output()?;
        let stdout = String::from_utf8_lossy(&output.stdout);
        ensure!(output.status.code() == Some(code), "{name}: {stdout}");
        ensure!(stdout.contains(message), "{name}: {stdout}");
        ensure!(std::fs::read_to_string(&page)?.contains("<svg "), "{name}");
    }
    Ok(())
}

#[test]
fn checkers_accept_correct_random_histories_and_reject_corrupted_ones() -> Result<()> {
    let mut caught: BTreeMap<&str, u32> = BTreeMap::new();
    let mut counts: BTreeMap<(&str, &str), u64> = BTreeMap::new();
    for seed in 0..quick_or_full(20, 40) {
        let lines = generate_history(small_history_config(seed));
        let verdict = run_all_checkers(&lines);
        ensure!(
            verdict.is_ok(),
            "seed {seed}: {}",
            format_findings(&verdict)
        );
        for examined in &verdict.checkers {
            for (what, count) in &examined.counts {
                *counts.entry((examined.checker, what)).or_default() += count;
            }
        }
        let facts = ValidHistoryIndex::from_history(&lines);
        let mut random = StdRng::seed_from_u64(seed);
        for (kind, checker, corrupt) in HISTORY_CORRUPTIONS {
            let Some(corrupted) = corrupt(&facts, &mut random) else {
                continue;
            };
            let failed = run_all_checkers(&corrupted).failed_checkers();
            ensure!(
                failed.contains(checker),
                "seed {seed}: {kind}: only {failed:?} failed, not {checker}"
            );
            *caught.entry(kind).or_default() += 1;
        }
    }
    for (kind, ..) in HISTORY_CORRUPTIONS {
        let count = caught.get(kind).copied().unwrap_or(0);
        print_uncaptured(&format!("{kind}: {count} caught of {count}"));
        ensure!(
            count >= quick_or_full(1, 10),
            "{kind} was tried {count} times only"
        );
    }
    // Every checker must have examined something.
    counts.retain(|(_, what), _| *what != "not judged");
    let idle = counts.iter().find(|(_, count)| **count == 0);
    ensure!(idle.is_none(), "{idle:?}");
    Ok(())
}

/// Changes one response at random. That need not be a violation, since an operation with unknown outcome may explain
/// it.
#[test]
fn checkers_detect_most_randomly_altered_responses() -> Result<()> {
    let (mut caught, mut tried) = (BTreeMap::<&str, u32>::new(), BTreeMap::<&str, u32>::new());
    for seed in 100..130 {
        let lines = generate_history(small_history_config(seed));
        let mut random = StdRng::seed_from_u64(seed);
        for _ in 0..10 {
            let mut changed = lines.clone();
            let Some(kind) = alter_response(&mut changed, &mut random) else {
                continue;
            };
            *tried.entry(kind).or_default() += 1;
            let noticed = !run_all_checkers(&changed).failed_checkers().is_empty();
            *caught.entry(kind).or_default() += u32::from(noticed);
        }
    }
    for (kind, tried) in &tried {
        let caught = caught.get(kind).copied().unwrap_or(0);
        print_uncaptured(&format!("{kind} changed: {caught} noticed of {tried}"));
        ensure!(caught * 10 >= tried * 9, "{kind}: {caught} of {tried}");
    }
    Ok(())
}

#[test]
fn linearizability_check_stays_linear_despite_unknown_outcomes() {
    // A third of the operations that a run of ten minutes has; half of them on contended names, one in twenty unknown.
    let long = generate_history(HistoryGeneratorConfig {
        seed: 1,
        operations: quick_or_full(2_000, 20_000),
        clients: 24,
        unknown_percent: 5,
        contended: 16,
    });
    let many_unknown = generate_history(HistoryGeneratorConfig {
        unknown_percent: 30,
        ..small_history_config(2)
    });
    for lines in [long, many_unknown] {
        let verdict = run_all_checkers(&lines);
        assert!(verdict.is_ok(), "{}", format_findings(&verdict));
        for checker in ["linearizable_names", "linearizable_blocks"] {
            let count = |what| verdict.count(checker, what);
            let (operations, steps) = (count("operations"), count("steps"));
            print_uncaptured(&format!(
                "{checker}: {steps} steps for {operations} operations"
            ));
            assert!(
                steps < 4 * operations,
                "{steps} steps for {operations} operations"
            );
        }
    }
}

fn small_history_config(seed: u64) -> HistoryGeneratorConfig {
    HistoryGeneratorConfig {
        seed,
        operations: 400,
        clients: 6,
        unknown_percent: 5,
        contended: 12,
    }
}

/// Changes the generation, block, holder or revision in one response.
fn alter_response(lines: &mut [HistoryLine], random: &mut StdRng) -> Option<&'static str> {
    let responses: Vec<usize> = (0..lines.len())
        .filter(|index| matches!(lines[*index].what, HistoryEvent::Ok { .. }))
        .collect();
    let index = *responses.choose(random)?;
    let HistoryEvent::Ok { reply, .. } = &mut lines[index].what else {
        return None;
    };
    let other = random.random_range(1..4);
    match reply {
        Reply::Holds {
            block, generation, ..
        }
        | Reply::Found {
            block, generation, ..
        } => {
            if random.random_bool(0.5) {
                *generation += other;
                Some("a generation")
            } else {
                "10.2.77.7/32".clone_into(block);
                Some("a block")
            }
        }
        Reply::HeldBy { name, .. } => {
            "nobody".clone_into(name);
            Some("a holder")
        }
        Reply::Renewed { revision, .. } => {
            *revision += other;
            Some("the revision of a renewal")
        }
        _ => None,
    }
}

fn load_history(name: &str) -> Result<Vec<HistoryLine>> {
    let path = histories_dir().join(format!("{name}.jsonl"));
    let text = std::fs::read(&path).with_context(|| format!("{}", path.display()))?;
    read_history(text.as_slice()).with_context(|| format!("{}", path.display()))
}

fn histories_dir() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/histories")
}

fn format_findings(verdict: &Verdict) -> String {
    let lines: Vec<String> = verdict
        .findings
        .iter()
        .map(|finding| {
            let kind = if finding.kind == FindingKind::Violation {
                ""
            } else {
                "? "
            };
            format!("{kind}{finding}")
        })
        .collect();
    lines.join("\n")
}
