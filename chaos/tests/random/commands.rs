//! Random histories of all commands keep the allocator's invariants, and never give a gateway to a host.
//!
//! `IPAM_HISTORIES` sets their number, and `IPAM_SEED` the first seed. With `IPAM_STATE_VERSION=4`, they show what the older rules
//! let happen.

use std::collections::BTreeSet;

use allocator::rules;
use chaos::fuzz::commands::{self, CommandHistoryOptions};
use cluster_tests::requirements::print_uncaptured;
use ipam_types::command::Command;

/// How many more histories may run until every command has occurred. Thirty histories often lack a rare command such as
/// `PoolRecover`.
const EXTRA_HISTORIES_MAX: u64 = 200;

fn env_var_number(name: &str) -> Option<u64> {
    Some(std::env::var(name).ok()?.parse().expect("a number"))
}

/// The seeds of a test that runs this many histories by default.
pub(crate) fn seed_range(default: u64) -> std::ops::Range<u64> {
    let first = env_var_number("IPAM_SEED").unwrap_or(0);
    let count = env_var_number("IPAM_HISTORIES").unwrap_or(default);
    assert!(count > 0, "IPAM_HISTORIES selects no history");
    first..first + count
}

pub(crate) fn state_version_under_test() -> u32 {
    env_var_number("IPAM_STATE_VERSION")
        .map_or(rules::NEWEST, |it| it.try_into().expect("a version"))
}

/// The variants of `Command`, from the error for an unknown one.
fn command_variant_names() -> BTreeSet<String> {
    let error = serde_json::from_str::<Command>(r#""none""#)
        .expect_err("no command")
        .to_string();
    error
        .split('`')
        .skip(3)
        .step_by(2)
        .map(str::to_owned)
        .collect()
}

#[test]
fn random_histories_cover_every_command_and_never_allocate_a_gateway() {
    let (mut unused, mut failed) = (command_variant_names(), Vec::new());
    assert!(unused.len() >= 41, "{unused:?}");
    let seeds = seed_range(cluster_tests::quick_or_full(30, 200));
    for seed in seeds.start..seeds.end + EXTRA_HISTORIES_MAX {
        if seed >= seeds.end && unused.is_empty() {
            break;
        }
        let history = commands::history_from_seed(
            seed,
            CommandHistoryOptions {
                version: state_version_under_test(),
                is_for_export: false,
            },
        );
        unused.retain(|command| !history.commands.contains(command));
        if let Some(violation) = history.violation {
            if failed.is_empty() {
                for request in &history.requests {
                    print_uncaptured(&format!(
                        "{} {} {} {}",
                        request.tenant, request.method, request.path, request.body
                    ));
                }
            }
            failed.push(format!("IPAM_SEED={seed}: {violation}"));
        }
    }
    let first = &failed[..failed.len().min(20)];
    assert!(
        failed.is_empty(),
        "{} of {seeds:?} failed: {first:#?}",
        failed.len()
    );
    assert!(
        unused.is_empty(),
        "no history has these commands; draw them in chaos/src/fuzz/commands: {unused:?}"
    );
}

#[test]
fn users_annotations_and_reasons_change_no_block_and_no_refusal() {
    let seeds = seed_range(cluster_tests::quick_or_full(3, 30));
    let check = |seed| {
        let difference =
            commands::check_user_text_decides_nothing(seed, state_version_under_test()).err()?;
        Some(format!("IPAM_SEED={seed}: {difference}"))
    };
    let failed: Vec<String> = seeds.clone().filter_map(check).collect();
    assert!(
        failed.is_empty(),
        "{} of {seeds:?} failed:\n{}",
        failed.len(),
        failed[..failed.len().min(5)].join("\n")
    );
}

#[test]
fn a_role_that_is_limited_to_pools_changes_nothing_outside_them() {
    let mut counts = commands::LimitedRoleCounts::default();
    for seed in seed_range(cluster_tests::quick_or_full(8, 100)) {
        if let Err(violation) = commands::check_limited_role(seed, &mut counts) {
            panic!("IPAM_SEED={seed}: {violation}");
        }
    }
    print_uncaptured(&format!("limited roles: {counts:?}"));
    assert!(counts.applied > 0 && counts.refused > 0, "{counts:?}");
}
