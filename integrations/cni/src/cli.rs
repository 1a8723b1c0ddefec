//! Runs the subcommands `agent`, `install` and `migrate`, when the binary is not called as a CNI plugin.

use std::process::ExitCode;

use clap::Parser;

use crate::arguments::{CliArgs, CliCommand};
use crate::{agent, install, log_to_stderr, migrate, version};

pub(crate) fn run_cli() -> ExitCode {
    let done = match CliArgs::parse().command {
        Some(CliCommand::Agent(agent)) => agent::run_agent(&agent),
        Some(CliCommand::Install(install)) => install::run_install(&install),
        Some(CliCommand::Migrate(arguments)) => migrate::run_migrate(&arguments),
        None => {
            log_to_stderr(&format!(
                "CNI IPAM plugin, version {}. See `ipam-cni --help` for the subcommands",
                env!("CARGO_PKG_VERSION")
            ));
            log_to_stderr(&format!(
                "CNI protocol versions supported: {}",
                version::supported_version_names().join(", ")
            ));
            return ExitCode::SUCCESS;
        }
    };
    match done {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => {
            log_to_stderr(&failure.to_string());
            ExitCode::FAILURE
        }
    }
}
