//! The file of a recording, and its replay.

use std::fs::File;
use std::io::{Read, Write};
use std::path::{Path, PathBuf};

use allocator::State;
use anyhow::{Context, Result, anyhow, ensure};
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use raft_store::codec::{self, Record};
use serde::{Deserialize, Serialize};

use super::answer_hash::CommandResult;
use super::step::Step;

/// Histories that one release has applied.
#[derive(Debug, Serialize, Deserialize)]
pub struct Recording {
    /// The release's newest state version.
    pub state_version: u32,
    /// Each starts from the empty state.
    pub histories: Vec<RecordedHistory>,
}

/// A history, with the release's results.
#[derive(Debug, Serialize, Deserialize)]
pub struct RecordedHistory {
    /// Its seed, or the name of its case.
    pub name: String,
    pub(super) steps: Vec<Step>,
    /// One for each step. They are stored apart, because they do not compress.
    pub(super) checks: Vec<StepCheck>,
    /// The whole digest after the last step.
    pub(super) digest: u128,
}

/// The low bytes of an answer's hash, and of the digest after it.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct StepCheck {
    answer: [u8; 3],
    digest: [u8; 2],
}

impl Record for Recording {
    const VERSION: u8 = 1;
    const SIZE_MAX: usize = usize::MAX;
}

impl Recording {
    /// The files in `chaos/recordings`, in order.
    pub fn files() -> Result<Vec<PathBuf>> {
        let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("recordings");
        let mut files = Vec::new();
        for entry in directory.read_dir()? {
            files.push(entry?.path());
        }
        files.retain(|path| path.extension().is_some_and(|it| it == "gz"));
        files.sort();
        Ok(files)
    }

    /// Reads a file.
    pub fn read(path: &Path) -> Result<Self> {
        let mut bytes = Vec::new();
        GzDecoder::new(File::open(path)?).read_to_end(&mut bytes)?;
        Ok(codec::decode(&bytes)?)
    }

    /// Writes a file, unless it exists (invariant 2).
    pub(super) fn write_new(&self, path: &Path) -> Result<()> {
        let file =
            File::create_new(path).with_context(|| format!("cannot create {}", path.display()))?;
        let mut encoder = GzEncoder::new(file, Compression::best());
        encoder.write_all(&codec::encode(self)?)?;
        encoder.finish()?;
        Ok(())
    }

    /// Applies every history with this build.
    ///
    /// # Errors
    /// The first difference from the release.
    pub fn replay(&self) -> Result<()> {
        ensure!(!self.histories.is_empty(), "the recording has no history");
        self.histories.iter().try_for_each(|history| {
            let replayed = history.replay(self.state_version);
            replayed.with_context(|| history.name.clone())
        })
    }
}

impl RecordedHistory {
    /// The number of steps.
    pub fn step_count(&self) -> usize {
        self.steps.len()
    }

    /// Applies it as a release whose newest state version is `newest`.
    ///
    /// # Errors
    /// The first difference from the release.
    pub fn replay(&self, newest: u32) -> Result<()> {
        let mut state = State::new();
        for (index, (step, recorded)) in (1..).zip(self.steps.iter().zip(&self.checks)) {
            let result = step
                .apply(&mut state, index, newest)?
                .map(CommandResult::from);
            let check = StepCheck::new(result.as_ref(), state.digest());
            ensure!(
                check == *recorded,
                "step {index}, in state version {}: the release had another {}\nstep: {}\nanswer of this build: {:?}",
                state.version(),
                if check.digest == recorded.digest {
                    "answer"
                } else {
                    "state"
                },
                step.describe(),
                result.map(|it| it.0)
            );
        }
        ensure!(
            state.digest() == self.digest,
            "the release had another state at the end"
        );
        state.verify().map_err(|failure| {
            anyhow!("the release's state fails the consistency check: {failure}")
        })
    }
}

impl StepCheck {
    pub(super) fn new(result: Option<&CommandResult>, digest: u128) -> Self {
        let [answer @ .., _] = result.map_or(0, CommandResult::hash).to_le_bytes();
        let [first, second, ..] = digest.to_le_bytes();
        Self {
            answer,
            digest: [first, second],
        }
    }
}
