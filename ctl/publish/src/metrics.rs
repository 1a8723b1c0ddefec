//! Writes the metrics of `ipamctl publish --follow` to a file that the textfile collector of Prometheus's node exporter
//! reads.
//!
//! A file needs no port or credential. It also outlives the process, so its timestamps show that the process has
//! stopped.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fmt::Write;
use std::path::{Path, PathBuf};

use ctl_servers::source::from_bytes;

use crate::candidate::CandidateFile;
use crate::config::OutputConfig;
use crate::error::FileError;

/// What the metrics say about one output.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct OutputStatus {
    pub(crate) warnings: u64,
    pub(crate) held_subnets: u64,
    /// When the output's files last agreed with ipamd, apart from held subnets, in seconds since the Unix epoch. 0 if
    /// they have not agreed since the process started.
    pub(crate) last_success_seconds: u64,
}

/// The name, description and value of a gauge.
type Gauge = (&'static str, &'static str, fn(&OutputStatus) -> u64);

const GAUGES: [Gauge; 3] = [
    (
        "ipam_publish_held_subnets",
        "Subnets or addresses that the publisher cannot update because of an error. The DNS or DHCP server keeps their last published data.",
        |it| it.held_subnets,
    ),
    (
        "ipam_publish_last_success_timestamp_seconds",
        "When the output's files last matched ipamd, ignoring subnets that cannot be updated, as a Unix timestamp. 0 if they have not matched since the publisher started.",
        |it| it.last_success_seconds,
    ),
    (
        "ipam_publish_warnings",
        "Warnings of the publisher whose cause remains, and that nobody has accepted with --accept.",
        |it| it.warnings,
    ),
];

/// The metrics file, which the `--follow` tasks of all tenants share.
#[derive(Debug)]
pub(crate) struct MetricsFile {
    path: PathBuf,
    config: PathBuf,
    /// The status of each output, by the output's Prometheus labels.
    statuses: RefCell<BTreeMap<String, OutputStatus>>,
}

impl MetricsFile {
    pub(crate) fn new(path: &Path, config: &Path) -> Self {
        Self {
            path: path.to_owned(),
            config: config.to_owned(),
            statuses: RefCell::default(),
        }
    }

    /// Replaces the statuses of some outputs, and writes the file atomically.
    pub(crate) fn update<'a>(
        &self,
        statuses: impl Iterator<Item = (&'a OutputConfig, OutputStatus)>,
    ) -> Result<(), FileError> {
        let mut all = self.statuses.borrow_mut();
        all.extend(statuses.map(|(output, status)| (self.labels(output), status)));
        let mut text = String::new();
        for (name, help, value) in GAUGES {
            writeln!(text, "# HELP {name} {help}\n# TYPE {name} gauge").expect("writing to memory");
            for (labels, status) in &*all {
                writeln!(text, "{name}{{{labels}}} {}", value(status)).expect("writing to memory");
            }
        }
        CandidateFile::write(&self.path, &from_bytes(text.as_bytes()), None)?.replace_file()
    }

    /// Returns the Prometheus labels of an output. The label `config` keeps the series of two `ipamctl publish`
    /// processes on one host apart.
    fn labels(&self, output: &OutputConfig) -> String {
        let config = self.config.display().to_string();
        let config = config
            .replace('\\', r"\\")
            .replace('"', "\\\"")
            .replace('\n', r"\n");
        format!(
            "config=\"{config}\",output=\"{}\",tenant=\"{}\"",
            output.title, output.tenant
        )
    }
}

#[cfg(test)]
mod tests {
    use super::GAUGES;

    #[test]
    fn the_reference_lists_each_gauge() {
        let page = include_str!("../../../docs/reference/metrics.md");
        for (name, help, _) in GAUGES {
            assert!(
                page.contains(&format!("| `{name}` | gauge | {help} |")),
                "{name}"
            );
        }
    }
}
