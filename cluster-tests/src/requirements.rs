//! Requirements of tests: root, programs and kernel features.
//!
//! A test that has one is `#[ignore]`d with the reason, and calls [`require`], which fails if it is not met.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Result, bail};

/// Commands that probe for kernel features, in temporary namespaces.
const KERNEL_FEATURE_PROBE_SCRIPT: &str = "ip link add one type bridge && ip link add two type veth peer name three \
     && nft add table ip t && nft 'add chain ip t c { type nat hook output priority -100; }'";

/// Something that a test needs from its host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Requirement {
    /// The user is root.
    Root,
    /// Loop devices can be made.
    LoopDevices,
    /// This program is on the path.
    Program(&'static str),
    /// Namespaces can be made, with a bridge, virtual interfaces and rules of `nft` in them.
    Namespaces,
    /// `strace` may attach to processes of the same user.
    Ptrace,
    /// The CNI plugins `bridge`, `ptp` and `host-local` are in Debian's directory.
    CniPlugins,
}

impl Requirement {
    /// The reason if the requirement is not met.
    pub fn unmet_reason(self) -> Option<String> {
        match self {
            Self::Root => (!rustix::process::geteuid().is_root()).then(|| "needs root".to_owned()),
            Self::LoopDevices => {
                (!Path::new("/dev/loop-control").exists()).then(|| "needs loop devices".to_owned())
            }
            Self::Program(name) => (!["--version", "-V", "version"]
                .iter()
                .any(|version| command_succeeds(Command::new(name).arg(version))))
            .then(|| format!("needs {name}")),
            Self::Namespaces => (!command_succeeds(Command::new("unshare").args([
                "--net",
                "--mount",
                "--pid",
                "--fork",
                "--mount-proc",
                "sh",
                "-c",
                KERNEL_FEATURE_PROBE_SCRIPT,
            ])))
            .then(|| "needs the right to make namespaces, bridges and rules of nft".to_owned()),
            Self::Ptrace => {
                (!command_succeeds(Command::new("strace").args(["-e", "trace=none", "true"])))
                    .then(|| "needs strace and the right to trace".to_owned())
            }
            Self::CniPlugins => (!Path::new("/usr/lib/cni/bridge").exists())
                .then(|| "needs Debian's containernetworking-plugins".to_owned()),
        }
    }
}

/// Fails with the first requirement that this machine does not meet.
pub fn require(requirements: &[Requirement]) -> Result<()> {
    match requirements.iter().find_map(|one| one.unmet_reason()) {
        Some(reason) => bail!("this test {reason}"),
        None => Ok(()),
    }
}

/// Prints a line to stderr, bypassing the test runner's output capture.
pub fn print_uncaptured(line: &str) {
    use std::io::Write;
    // A closed output is not an error.
    drop(writeln!(std::io::stderr().lock(), "{line}"));
}

fn command_succeeds(command: &mut Command) -> bool {
    command
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .status()
        .is_ok_and(|status| status.success())
}
