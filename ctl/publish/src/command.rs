//! Runs the operator's check and reload commands, without a shell. Their arguments come only from the configuration file.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use tokio::process::Command;
use tokio::time::timeout;

const COMMAND_TIMEOUT: Duration = Duration::from_mins(1);
/// How many of a failed command's last lines are shown.
const SHOWN_LINES_MAX: usize = 10;

/// A `check` or `reload` command: a program with its arguments. An empty command runs nothing.
#[derive(Debug)]
pub(crate) struct HookCommand {
    words: Vec<HookArgument>,
    directory: PathBuf,
}

#[derive(Debug)]
enum HookArgument {
    Text(String),
    Zone,
    File,
    Candidate,
    /// The placeholder `{changes}`: two arguments for each changed file, its path and the path of its new content.
    Changes,
}

/// A file for which a `check` or `reload` command runs, with the values of the command's placeholders.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HookTargetFile<'a> {
    /// The name of the DNS zone in the file. Empty for a DHCP server's file.
    pub(crate) zone: &'a str,
    pub(crate) file: &'a Path,
    /// The file with the new content.
    pub(crate) candidate: &'a Path,
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidHook {
    #[error("only a [[dns]] output has a {{zone}}")]
    NoZone,
    #[error("a placeholder must be a whole argument, unlike in {0:?}")]
    PartialPlaceholder(String),
}

#[derive(Debug, thiserror::Error)]
pub(crate) enum HookError {
    #[error("cannot run {0}: {1}")]
    NotStarted(PathBuf, io::Error),
    #[error("{0} did not finish within {COMMAND_TIMEOUT:?}")]
    TimedOut(PathBuf),
    /// The command exited with a failure. `output` has the last lines that it printed, each after a line break.
    #[error("{program} ended with {status}{output}")]
    Failed {
        program: PathBuf,
        status: ExitStatus,
        output: String,
    },
}

impl HookCommand {
    /// Parses the program and arguments of a command that will run in `directory`.
    pub(crate) fn parse(
        words: Vec<String>,
        directory: &Path,
        has_zones: bool,
    ) -> Result<Self, InvalidHook> {
        const ARGUMENT_PLACEHOLDERS: [&str; 4] = ["{zone}", "{file}", "{candidate}", "{changes}"];
        let parse_word = |word: String| match word.as_str() {
            "{zone}" if has_zones => Ok(HookArgument::Zone),
            "{zone}" => Err(InvalidHook::NoZone),
            "{file}" => Ok(HookArgument::File),
            "{candidate}" => Ok(HookArgument::Candidate),
            "{changes}" => Ok(HookArgument::Changes),
            _ if ARGUMENT_PLACEHOLDERS
                .iter()
                .any(|known| word.contains(known)) =>
            {
                Err(InvalidHook::PartialPlaceholder(word))
            }
            _ => Ok(HookArgument::Text(word)),
        };
        Ok(Self {
            words: words
                .into_iter()
                .map(parse_word)
                .collect::<Result<_, _>>()?,
            directory: directory.to_owned(),
        })
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.words.is_empty()
    }

    /// Splits `files` into batches, for each of which the command runs once. Each file is its own batch if an argument
    /// is `{zone}`, `{file}` or `{candidate}`. Otherwise all files form one batch.
    pub(crate) fn batches<'a, T>(&self, files: &'a [T]) -> impl Iterator<Item = &'a [T]> {
        let names_one = |word: &HookArgument| {
            matches!(
                word,
                HookArgument::Zone | HookArgument::File | HookArgument::Candidate
            )
        };
        let is_per_file = self.words.iter().any(names_one);
        files.chunks(if is_per_file { 1 } else { files.len().max(1) })
    }

    /// Runs the command for one batch of files. Returns its warnings: the rest of each printed line that starts with
    /// `warning: `.
    pub(crate) async fn run(&self, batch: &[HookTargetFile<'_>]) -> Result<Vec<String>, HookError> {
        let mut words: Vec<OsString> = Vec::new();
        for word in &self.words {
            let subjects = batch.iter();
            match word {
                HookArgument::Text(text) => words.push(text.into()),
                HookArgument::Zone => words.extend(subjects.map(|one| one.zone.into())),
                HookArgument::File => words.extend(subjects.map(|one| one.file.into())),
                HookArgument::Candidate => {
                    words.extend(subjects.map(|one| one.candidate.into()));
                }
                HookArgument::Changes => {
                    words.extend(subjects.flat_map(|one| [one.file.into(), one.candidate.into()]));
                }
            }
        }
        let Some((program, arguments)) = words.split_first() else {
            return Ok(Vec::new());
        };
        let mut command = Command::new(program);
        command.args(arguments).current_dir(&self.directory);
        command.stdin(Stdio::null()).kill_on_drop(true);
        let output = timeout(COMMAND_TIMEOUT, command.output()).await;
        let output = output
            .map_err(|_| HookError::TimedOut(program.into()))?
            .map_err(|error| HookError::NotStarted(program.into(), error))?;
        let printed = [output.stdout, output.stderr].concat();
        let printed = String::from_utf8_lossy(&printed);
        if output.status.success() {
            let warnings = printed
                .lines()
                .filter_map(|it| it.strip_prefix("warning: "));
            return Ok(warnings.map(str::to_owned).collect());
        }
        let skipped = printed.lines().count().saturating_sub(SHOWN_LINES_MAX);
        let lines = printed.lines().skip(skipped);
        Err(HookError::Failed {
            program: program.into(),
            status: output.status,
            output: lines.flat_map(|line| ["\n  ", line]).collect(),
        })
    }
}
