//! The health probe of the controllers: each round writes a file, and `ipam-kube probe` checks the file's age. It uses
//! a file because, on the host network, a port could already be taken.
//!
//! A failed round writes the file too. Restarting the controller would not bring ipamd back, and Helm waits for
//! readiness before its hook grants the controller access.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};

/// The age of the heartbeat file at which the probe fails. It must be longer than a controller's first round in a large
/// cluster.
const HEARTBEAT_AGE_MAX: Duration = Duration::from_mins(5);

#[derive(Debug, clap::Args)]
pub(crate) struct HeartbeatFlags {
    /// Write this file in every round, for `ipam-kube probe`
    #[arg(long, value_name = "FILE")]
    heartbeat_file: Option<PathBuf>,
}

impl HeartbeatFlags {
    pub(crate) fn beat(&self) -> Result<()> {
        let Some(file) = &self.heartbeat_file else {
            return Ok(());
        };
        fs::write(file, "\n").with_context(|| format!("cannot write {}", file.display()))
    }
}

pub(crate) fn run_probe(file: &Path) -> Result<()> {
    let written = fs::metadata(file).and_then(|it| it.modified());
    let written = written.with_context(|| format!("cannot read {}", file.display()))?;
    let age = written.elapsed().unwrap_or_default();
    ensure!(
        age < HEARTBEAT_AGE_MAX,
        "the last round began {} s ago",
        age.as_secs()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn probe_passes_only_after_a_recent_heartbeat() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("heartbeat");
        let flags = HeartbeatFlags {
            heartbeat_file: Some(file.clone()),
        };
        run_probe(&file).unwrap_err();
        fs::File::create(&file)
            .unwrap()
            .set_modified(SystemTime::UNIX_EPOCH)
            .unwrap();
        run_probe(&file).unwrap_err();
        flags.beat().unwrap();
        run_probe(&file).unwrap();
    }
}
