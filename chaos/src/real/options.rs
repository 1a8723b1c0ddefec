//! The command-line options of `ipam-chaos run`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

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
    /// Write the history to this file, as JSON lines
    #[arg(long, value_name = "FILE")]
    pub history: Option<PathBuf>,
    /// Write an HTML report with a timeline to this file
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
        let files = [("--history", &self.history), ("--html", &self.html)];
        for (flag, file) in files {
            if let Some(file) = file {
                args.extend([flag.into(), file.clone().into()]);
            }
        }
        args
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
