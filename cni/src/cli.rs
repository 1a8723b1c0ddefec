//! What the program does when no runtime calls it.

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
                "a CNI plugin, version {}, for a container runtime to call; `ipam-cni --help` tells the rest",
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
