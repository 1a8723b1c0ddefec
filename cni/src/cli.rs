//! Runs the subcommands `agent`, `install` and `migrate`, when the binary is not called as a CNI plugin.

use std::process::ExitCode;

use clap::Parser;

use crate::arguments::{Arguments, Command};
use crate::{agent, install, log, migrate, version};

pub(crate) fn run() -> ExitCode {
    let done = match Arguments::parse().command {
        Some(Command::Agent(agent)) => agent::run(&agent),
        Some(Command::Install(install)) => install::run(&install),
        Some(Command::Migrate(arguments)) => migrate::run(&arguments),
        None => {
            log(&format!(
                "CNI IPAM plugin, version {}. See `ipam-cni --help` for the subcommands",
                env!("CARGO_PKG_VERSION")
            ));
            log(&format!(
                "CNI protocol versions supported: {}",
                version::names().join(", ")
            ));
            return ExitCode::SUCCESS;
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            log(&failure.to_string());
            ExitCode::FAILURE
        }
    }
}
