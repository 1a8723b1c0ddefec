//! The command-line options of `ipam-chaos run`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::ensure;
use clap::{Args, ValueEnum};

use super::faults::FaultKind;

/// Options of a fault test on real nodes
#[derive(Debug, Clone, PartialEq, Eq, Args)]
pub struct FaultTestOptions {
    /// How long faults and load last, such as 60s or 10m; recovery and checking take additional time
    #[arg(long, value_parser = parse_duration)]
    pub duration: Duration,
    /// Number of nodes: 3 or 5
    #[arg(long, default_value_t = 3, value_parser = parse_node_count)]
    pub nodes: u64,
    /// Seed for the faults and the workload [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Inject only these faults, separated by commas
    #[arg(long, value_delimiter = ',')]
    pub faults: Vec<FaultKind>,
    /// Maximum number of faults that are active at once: 1, 2 or 3
    #[arg(long, value_name = "COUNT", default_value_t = 1, value_parser = parse_overlap)]
    pub overlap: u8,
    /// Save the history, the nodes' logs and the report in a new directory in this one; of the runs that passed, only
    /// the latest five are kept
    #[arg(long, value_name = "DIR", default_value = "chaos-runs")]
    pub runs_dir: PathBuf,
    /// Also write the history to this file, as JSON lines
    #[arg(long, value_name = "FILE")]
    pub history: Option<PathBuf>,
    /// Also write the HTML report to this file
    #[arg(long, value_name = "FILE")]
    pub html: Option<PathBuf>,
}

impl FaultTestOptions {
    /// The command-line arguments that reproduce this run.
    pub(super) fn to_cli_args(&self) -> Vec<OsString> {
        let mut args: Vec<OsString> = vec![
            "run".into(),
            "--duration".into(),
            format!("{}s", self.duration.as_secs()).into(),
            "--nodes".into(),
            self.nodes.to_string().into(),
        ];
        if let Some(seed) = self.seed {
            args.extend(["--seed".into(), seed.to_string().into()]);
        }
        if !self.faults.is_empty() {
            let names: Vec<String> = self.faults.iter().map(|kind| kind.name()).collect();
            args.extend(["--faults".into(), names.join(",").into()]);
        }
        if self.overlap > 1 {
            args.extend(["--overlap".into(), self.overlap.to_string().into()]);
        }
        args.extend(["--runs-dir".into(), self.runs_dir.clone().into()]);
        let files = [("--history", &self.history), ("--html", &self.html)];
        for (flag, file) in files {
            if let Some(file) = file {
                args.extend([flag.into(), file.clone().into()]);
            }
        }
        args
    }

    pub(super) fn node_count(&self) -> usize {
        usize::try_from(self.nodes).expect("3 or 5")
    }

    /// Refuses `--overlap` if no two of the enabled faults can be active together.
    pub(super) fn check_overlap(&self) -> anyhow::Result<()> {
        let kinds = self.enabled_fault_kinds();
        let has_partner = |kind: &FaultKind| {
            kinds
                .iter()
                .any(|other| other.can_join(&[*kind], self.node_count()))
        };
        ensure!(
            self.overlap == 1 || kinds.iter().any(has_partner),
            "--overlap has no effect, because no two faults in --faults can be active together (docs/internals/chaos.md)"
        );
        Ok(())
    }

    /// The kinds of faults that are enabled.
    pub(super) fn enabled_fault_kinds(&self) -> Vec<FaultKind> {
        if self.faults.is_empty() {
            FaultKind::value_variants().to_vec()
        } else {
            self.faults.clone()
        }
    }
}

/// A number of seconds, minutes or hours.
fn parse_duration(text: &str) -> Result<Duration, String> {
    let allowed = || "a number of seconds, minutes or hours, such as 60s, 10m or 1h".to_owned();
    let units = [('s', 1), ('m', 60), ('h', 3_600)];
    let of_unit = |(unit, seconds)| Some((text.strip_suffix(unit)?, seconds));
    let (number, seconds): (&str, u64) = units.into_iter().find_map(of_unit).ok_or_else(allowed)?;
    let number: u64 = number.parse().map_err(|_| allowed())?;
    let seconds = number
        .checked_mul(seconds)
        .filter(|seconds| *seconds > 0 && *seconds <= 7 * 86_400);
    seconds.map(Duration::from_secs).ok_or_else(allowed)
}

/// Parses the number of nodes. Three and five have differently shaped majorities.
fn parse_node_count(text: &str) -> Result<u64, String> {
    match text {
        "3" => Ok(3),
        "5" => Ok(5),
        _ => Err("3 or 5".to_owned()),
    }
}

fn parse_overlap(text: &str) -> Result<u8, String> {
    let count = text.parse().ok().filter(|count| (1..=3).contains(count));
    count.ok_or_else(|| "1, 2 or 3".to_owned())
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct TestCommandLine {
        #[command(flatten)]
        options: FaultTestOptions,
    }

    #[test]
    fn options_round_trip_through_arguments() {
        let options = FaultTestOptions {
            duration: Duration::from_mins(10),
            nodes: 5,
            seed: Some(7),
            faults: vec![FaultKind::KillLeader, FaultKind::ClockSteps],
            overlap: 3,
            runs_dir: "runs".into(),
            history: Some("h.jsonl".into()),
            html: Some(PathBuf::from("/tmp/h.html")),
        };
        assert_eq!(
            TestCommandLine::try_parse_from(options.to_cli_args())
                .expect("the generated arguments parse")
                .options,
            options
        );
    }

    #[test]
    fn overlap_needs_two_faults_that_can_be_active_together() {
        for (faults, is_accepted) in [
            ("kill-all,rolling-restart", false),
            ("kill-all,split", true),
            ("kill-one", true),
        ] {
            let line = ["run", "--duration=1m", "--overlap=2", "--faults", faults];
            let options = TestCommandLine::parse_from(line).options;
            assert_eq!(options.check_overlap().is_ok(), is_accepted, "{faults}");
        }
    }

    #[test]
    fn duration_needs_unit_and_nonzero_value() {
        for (text, seconds) in [("60s", 60), ("10m", 600), ("1h", 3_600)] {
            assert_eq!(
                parse_duration(text),
                Ok(Duration::from_secs(seconds)),
                "{text}"
            );
        }
        for text in ["", "s", "0s", "60", "-1s", "1.5m", "999999999h", "1ü"] {
            assert!(parse_duration(text).is_err(), "{text}");
        }
    }
}
