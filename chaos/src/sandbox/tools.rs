//! A helper that runs an external system command and returns its output.

use std::process::Command;

use anyhow::{Context, Result, ensure};

/// Runs a system command, and returns its output.
pub(crate) fn run(command: &mut Command) -> Result<String> {
    // The tools of file systems lie in directories that a user's path may lack.
    let path = std::env::var("PATH").unwrap_or_default();
    let output = command
        .env("PATH", format!("{path}:/usr/sbin:/sbin"))
        .output()
        .with_context(|| format!("{command:?}"))?;
    ensure!(
        output.status.success(),
        "{command:?}: {}: {}",
        output.status,
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}
