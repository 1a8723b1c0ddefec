//! The part of the sandbox that runs on the host: re-executes the command in new namespaces and waits for it.
//!
//! All processes, interfaces, network namespaces, mounts and loop devices in the sandbox go away with the first process
//! of its PID namespace. That process shuts down cleanly when a signal makes this command close the pipe to it, and
//! dies at once if this command is killed (`setpriv --pdeathsig`, `unshare --kill-child`).

use std::ffi::OsString;
use std::process::Stdio;

use anyhow::{Context, Result, bail, ensure};
use cluster_tests::binary;
use cluster_tests::requirements::{Requirement, print_uncaptured};
use tokio::process::Command;
use tokio::signal::unix::{SignalKind, signal};

use super::inside;

/// What the host must provide.
pub const SANDBOX_REQUIREMENTS: &[Requirement] = &[
    Requirement::Root,
    Requirement::LoopDevices,
    Requirement::Program("ip"),
    Requirement::Program("nft"),
    Requirement::Program("unshare"),
    Requirement::Program("setpriv"),
    Requirement::Program("nsenter"),
    Requirement::Program("cc"),
    Requirement::Program("mkfs.ext4"),
    Requirement::Program("losetup"),
    Requirement::Program("python3"),
    Requirement::Namespaces,
];

/// Runs this binary in the sandbox with these arguments, and waits for it.
pub(crate) fn run_in_sandbox(args: &[OsString]) -> Result<()> {
    let missing = SANDBOX_REQUIREMENTS
        .iter()
        .find_map(|requirement| requirement.unmet_reason());
    if let Some(missing) = missing {
        bail!("a run of real processes {missing}");
    }
    // A daemon that is older than its sources is built here: cargo has no network inside.
    binary::ipamd_path()?;
    // One thread, this one: the kernel ends what is inside when the thread that started it ends.
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    runtime.block_on(supervise_sandbox(args))
}

async fn supervise_sandbox(args: &[OsString]) -> Result<()> {
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut inside = Command::new("setpriv")
        .args(["--pdeathsig", "KILL"])
        .args(["unshare", "--net", "--mount", "--propagation", "private"])
        .args(["--pid", "--fork", "--kill-child", "--mount-proc"])
        .arg(std::env::current_exe()?)
        .args(args)
        .env(inside::IN_SANDBOX_ENV_VAR, "1")
        .stdin(Stdio::piped())
        // A Ctrl-C at the terminal is for this process, not for the nodes.
        .process_group(0)
        .kill_on_drop(true)
        .spawn()
        .context("setpriv and unshare")?;
    let mut line = inside.stdin.take();
    loop {
        tokio::select! {
            status = inside.wait() => {
                let status = status?;
                ensure!(status.success(), "the run failed ({status})");
                return Ok(());
            }
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        if line.take().is_none() {
            bail!("interrupted twice");
        }
        print_uncaptured(
            "interrupted: removing faults and checking the history; interrupt again to exit at once",
        );
    }
}
