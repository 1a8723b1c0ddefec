//! The directory in which a fault test saves its history, the nodes' logs and the report.
//!
//! A run that passed is marked with an empty file. Only marked directories are ever deleted, so a failed or killed run
//! stays until its user removes it.

use std::fs::{self, File};
use std::io::BufWriter;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result, ensure};
use api::scalar::Time;
use raft_store::env::{Env, RealEnv};

use crate::history::{self, HistoryLine};

pub(super) const HISTORY_FILE: &str = "history.jsonl";
pub(super) const REPORT_FILE: &str = "report.html";
/// The file that marks a run that passed.
const PASSED_FILE: &str = "ipam-chaos-passed";
/// The number of passed runs that are kept.
const PASSED_RUNS_KEPT: usize = 5;

/// The directory of one run.
#[derive(Debug)]
pub(super) struct RunDirectory(PathBuf);

impl RunDirectory {
    /// Creates a directory in `parent` whose name starts with the time, so that the runs sort by age.
    pub(super) fn create(parent: &Path, seed: u64) -> Result<Self> {
        let created = fs::create_dir_all(parent).and_then(|()| parent.canonicalize());
        let parent = created.with_context(|| {
            format!(
                "--runs-dir {} cannot be used as a directory",
                parent.display()
            )
        })?;
        ensure!(
            !parent.starts_with("/run"),
            "--runs-dir cannot be in /run, which the test replaces with its own file system"
        );
        // Some tools that copy files, such as GitHub's artifact upload, refuse a colon.
        let time = Time(RealEnv::new().wall_ms()).to_string().replace(':', "-");
        let path = parent.join(format!("{time}-seed-{seed}"));
        fs::create_dir(&path).with_context(|| path.display().to_string())?;
        Ok(Self(path))
    }

    pub(super) fn path(&self) -> &Path {
        &self.0
    }

    pub(super) fn save_history(&self, lines: &[HistoryLine]) -> Result<()> {
        let path = self.0.join(HISTORY_FILE);
        let file = File::create(&path).with_context(|| path.display().to_string())?;
        history::write_history(lines, BufWriter::new(file))
    }

    pub(super) fn save_report(&self, html: &str) -> Result<()> {
        let path = self.0.join(REPORT_FILE);
        fs::write(&path, html).with_context(|| path.display().to_string())
    }

    /// Marks this run as passed, and deletes the oldest passed runs beside it.
    pub(super) fn mark_passed_and_prune(&self) -> Result<()> {
        File::create(self.0.join(PASSED_FILE))?;
        let mut others = Vec::new();
        for entry in fs::read_dir(self.0.parent().context("a parent directory")?)? {
            let entry = entry?;
            let path = entry.path();
            if entry.file_type()?.is_dir() && path != self.0 && path.join(PASSED_FILE).exists() {
                others.push(path);
            }
        }
        others.sort_unstable();
        for old in others.iter().rev().skip(PASSED_RUNS_KEPT - 1) {
            fs::remove_dir_all(old).with_context(|| old.display().to_string())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_passed_runs_are_pruned() -> Result<()> {
        let parent = tempfile::tempdir()?;
        let failed = RunDirectory::create(parent.path(), 0)?;
        let mut passed = Vec::new();
        for seed in 1..=7 {
            let run = RunDirectory::create(parent.path(), seed)?;
            run.mark_passed_and_prune()?;
            passed.push(run);
        }
        let exist: Vec<bool> = passed.iter().map(|run| run.path().exists()).collect();
        assert_eq!(exist, [false, false, true, true, true, true, true]);
        assert!(failed.path().exists());
        Ok(())
    }
}
