//! The part of the sandbox that runs inside the namespaces: prepares the working directory and detects a shutdown
//! request.

use std::os::fd::AsFd;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe;
use tokio_util::sync::CancellationToken;

use super::tools::run;

/// Set for the command that runs inside.
pub(super) const VARIABLE: &str = "IPAM_CHAOS_INSIDE";
/// The run's working directory, on a tmpfs that only this process and its children see.
pub(crate) const FOLDER: &str = "/run/ipam-chaos";

/// Whether this process was started inside.
pub(crate) fn is_here() -> bool {
    std::env::var_os(VARIABLE).is_some()
}

/// Makes [`FOLDER`] and brings loopback up. Only the first process of a PID namespace may, since all goes with that one.
pub(crate) fn prepare() -> Result<()> {
    ensure!(
        std::process::id() == 1,
        "disks and networks are made in namespaces that end with this process"
    );
    run(Command::new("mount").args(["-t", "tmpfs", "-o", "mode=755", "ipam-chaos", "/run"]))?;
    std::fs::create_dir(FOLDER)?;
    run(Command::new("ip").args(["link", "set", "lo", "up"])).map(drop)
}

/// A token that is cancelled when the parent closes the pipe.
pub(crate) fn told_to_end() -> Result<CancellationToken> {
    let line = std::io::stdin().as_fd().try_clone_to_owned()?;
    let mut line = pipe::Receiver::from_owned_fd(line).context("a pipe to whoever started this")?;
    let told = CancellationToken::new();
    let tell = told.clone();
    tokio::spawn(async move {
        let mut nothing = Vec::new();
        // However it ends, nobody is there any more.
        drop(line.read_to_end(&mut nothing).await);
        tell.cancel();
    });
    Ok(told)
}
