//! The `ipam-chaos record` command: lets a release apply histories, and stores its results.

use std::io::{Seek, Write};
use std::path::PathBuf;
use std::process::{Command, Stdio};

use allocator::rules;
use anyhow::{Context, Result, ensure};
use clap::Args;
use ipam_types::command::Entry;
use raft_store::codec::{self, Record};
use serde::{Deserialize, Serialize};

use super::answer_hash::CommandResult;
use super::builder::HistoryBuilder;
use super::cases::case_histories;
use super::file::{RecordedHistory, Recording, StepCheck};
use super::random::random_history;
use super::step::Step;

/// Options of a recording
#[derive(Debug, Args)]
pub struct RecordOptions {
    /// The release's driver, from chaos/recordings/build-driver
    #[arg(long, value_name = "FILE")]
    driver: PathBuf,
    /// The release's newest state version
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=i64::from(rules::NEWEST)))]
    state_version: u8,
    /// Seeds of random histories
    #[arg(long, num_args = 1.., required_unless_present = "cases")]
    seeds: Vec<u64>,
    /// File with written histories
    #[arg(long, value_name = "FILE")]
    cases: Option<PathBuf>,
    /// The recording, which must not exist yet
    #[arg(long, value_name = "FILE")]
    to: PathBuf,
}

/// The driver's input.
#[derive(Serialize, Deserialize)]
struct DriverSteps(Vec<Step>);

/// The driver's output: for each step its encoded result, if it has one, and the digest.
#[derive(Serialize, Deserialize)]
struct DriverResults(Vec<(Option<Vec<u8>>, u128)>);

/// An entry in the release's newest version, the only one that the driver reads.
#[derive(Serialize, Deserialize)]
struct DriverEntry(Entry, #[serde(skip)] u8);

impl Record for DriverSteps {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = usize::MAX;
}

impl Record for DriverResults {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = usize::MAX;
}

impl Record for DriverEntry {
    const VERSION: u8 = Entry::VERSION;
    const SIZE_MAX: usize = Entry::SIZE_MAX;

    fn oldest_version(&self) -> u8 {
        self.1
    }
}

/// Writes a recording, and replays it.
///
/// # Errors
/// The file exists, the driver failed, or this build differs from the release.
pub fn record(options: &RecordOptions) -> Result<()> {
    let state_version = options.state_version.into();
    let cases = match &options.cases {
        Some(path) => case_histories(&std::fs::read_to_string(path)?, state_version)?,
        None => Vec::new(),
    };
    let random = options
        .seeds
        .iter()
        .map(|seed| random_history(*seed, state_version));
    let histories = cases.into_iter().map(Ok).chain(random);
    let histories = histories
        .map(|it| apply_in_release(options, it?))
        .collect::<Result<_>>()?;
    let recording = Recording {
        state_version,
        histories,
    };
    recording.write_new(&options.to)?;
    recording.replay()
}

fn apply_in_release(options: &RecordOptions, history: HistoryBuilder) -> Result<RecordedHistory> {
    let HistoryBuilder { name, steps, .. } = history;
    let mut driver_steps = steps.clone();
    for step in &mut driver_steps {
        if let Step::Entry(bytes) = step {
            *bytes = codec::encode(&DriverEntry(codec::decode(bytes)?, options.state_version))?;
        }
    }
    let mut input = tempfile::tempfile()?;
    input.write_all(&codec::encode(&DriverSteps(driver_steps))?)?;
    input.rewind()?;
    let output = Command::new(&options.driver)
        .stdin(input)
        .stderr(Stdio::inherit())
        .output();
    let output = output.context("cannot run the driver")?;
    ensure!(output.status.success(), "{name}: the driver failed");

    let DriverResults(results) = codec::decode(&output.stdout)?;
    ensure!(
        results.len() == steps.len(),
        "{name}: the driver omitted steps"
    );
    let digest = results.last().context("a history has no steps")?.1;
    let mut checks = Vec::new();
    for (result, digest) in results {
        let result = result
            .as_deref()
            .map(codec::decode::<CommandResult>)
            .transpose()?;
        checks.push(StepCheck::new(result.as_ref(), digest));
    }
    Ok(RecordedHistory {
        name,
        steps,
        checks,
        digest,
    })
}
