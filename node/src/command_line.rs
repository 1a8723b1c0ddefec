//! The `ipamd` command line: parses it, runs the subcommand and sets the exit code.

use std::io::Write;
use std::num::NonZero;
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser, Subcommand};
use raft_store::env::{Env, RealEnv};

use crate::config::{ServeFlags, Settings};
use crate::dev::DevFlags;
use crate::health_check::{self, HealthFlags};
use crate::logging::Log;
use crate::offline;
use crate::tls::ca::{self, Make};

/// IP address management (IPAM) server, replicated with Raft
#[derive(Debug, Parser)]
#[command(name = "ipamd", version, arg_required_else_help = true)]
struct IpamdArguments {
    #[command(subcommand)]
    command: IpamdSubcommand,
}

#[derive(Debug, Subcommand)]
enum IpamdSubcommand {
    /// Run one node of a cluster
    Serve(Box<ServeFlags>),
    /// Run a local development cluster with a demo tenant
    Dev(DevFlags),
    /// Check the health of the local node; the exit code is 0 if it is healthy
    Health(HealthFlags),
    /// Check the integrity of a backup, or of a stopped node's data directory
    Verify(offline::SourceFlags),
    /// Write a backup file from a stopped node's data, or from a continuous backup
    ///
    /// For a running cluster, use ipamctl cluster backup.
    Backup(offline::BackupFlags),
    /// Restore a backup or a surviving node's data into an empty data directory, to start a new cluster
    Restore(offline::RestoreFlags),
    /// Create a CA and certificates
    #[command(subcommand)]
    Cert(Make),
}

/// Exit code for invalid flags or configuration.
const USAGE_EXIT_CODE: u8 = 2;
/// Exit code for any other failure.
const FAILURE_EXIT_CODE: u8 = 1;

/// Runs the subcommand. This is the only place that prints an error.
pub fn run() -> ExitCode {
    #[cfg(feature = "planted-bugs")]
    {
        use allocator::planted_bugs::{Bug, choose};
        let name = std::env::var("IPAM_PLANTED_BUG").unwrap_or_default();
        choose(Bug::ALL.into_iter().find(|bug| bug.name() == name));
    }
    let outcome = match parse_arguments().command {
        IpamdSubcommand::Serve(flags) => run_serve_command(*flags),
        IpamdSubcommand::Dev(flags) => run_dev_command(flags),
        IpamdSubcommand::Health(flags) => run_health_command(flags),
        IpamdSubcommand::Verify(what) => block_on_current_thread(offline::run_verify_command(what))
            .and_then(|report| print_command_output(&report)),
        IpamdSubcommand::Backup(save) => {
            block_on_current_thread(offline::write_offline_backup(save))
                .map(|report| drop(std::io::stderr().write_all(report.as_bytes())))
        }
        IpamdSubcommand::Restore(restore) => {
            block_on_current_thread(offline::run_restore_command(restore))
                .and_then(|report| print_command_output(&report))
        }
        IpamdSubcommand::Cert(what) => run_cert_command(&what),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err((code, error)) => {
            // Print the error in a single write, because other threads may still print. If stderr is closed, only the
            // exit code reports the failure.
            let line = format!("ipamd: {error:#}\n");
            std::io::stderr().write_all(line.as_bytes()).ok();
            ExitCode::from(code)
        }
    }
}

/// Parses the command line. An empty environment variable counts as unset, so that a Kubernetes manifest can cancel a
/// variable by setting it to "".
fn parse_arguments() -> IpamdArguments {
    // In `verify` and `backup`, `--from` conflicts with `--data-dir`. The container image always sets `IPAMD_DATA_DIR`,
    // so ignore that variable if `--from` is given.
    let has_from = std::env::args_os().any(|word| word.as_encoded_bytes().starts_with(b"--from"));
    let command = IpamdArguments::command().mut_subcommands(|subcommand| {
        let name = subcommand.get_name().to_owned();
        subcommand.mut_args(|flag| {
            let value = flag.get_env().and_then(std::env::var_os);
            let is_overridden = ["verify", "backup"].contains(&name.as_str())
                && flag.get_id() == "data_dir"
                && has_from;
            if is_overridden || value.is_some_and(|value| value.is_empty()) {
                flag.env(None)
            } else {
                flag
            }
        })
    });
    IpamdArguments::from_arg_matches(&command.get_matches()).unwrap_or_else(|error| error.exit())
}

/// The commands and flags of `ipamd`, from which its man pages and shell completions are generated.
pub fn definition() -> clap::Command {
    IpamdArguments::command()
}

fn run_serve_command(flags: ServeFlags) -> Result<(), (u8, anyhow::Error)> {
    let settings = Settings::resolve(flags).map_err(usage_exit_error)?;
    let log = Log::start(settings.log_format, &settings.log_filter).map_err(usage_exit_error)?;
    // Start one HTTP worker fewer than there are cores, to leave a core to Raft's own thread.
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads((cores - 1).max(1))
        .thread_name("http")
        .enable_all()
        .build()
        .map_err(failure_exit_error)?;
    let served = runtime.block_on(crate::serve::serve(settings, &log));
    // Exit without waiting for pending disk work, which was never acknowledged to anyone.
    runtime.shutdown_background();
    served.map_err(failure_exit_error)
}

fn run_dev_command(flags: DevFlags) -> Result<(), (u8, anyhow::Error)> {
    // Start the nodes from the main thread, because the kernel kills them when the thread that started them ends.
    block_on_current_thread(crate::dev::dev(flags))
}

/// Prints `ok` and any warnings. The exit code reports a failure.
fn run_health_command(flags: HealthFlags) -> Result<(), (u8, anyhow::Error)> {
    let warnings = block_on_current_thread(health_check::check_local_health(flags))?;
    let lines = std::iter::once("ok".to_owned());
    let lines = lines.chain(warnings.iter().map(|text| format!("warning: {text}")));
    print_command_output(&(lines.collect::<Vec<_>>().join("\n") + "\n"))
}

fn block_on_current_thread<T, E: Into<anyhow::Error>>(
    work: impl Future<Output = Result<T, E>>,
) -> Result<T, (u8, anyhow::Error)> {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(failure_exit_error)?;
    runtime.block_on(work).map_err(failure_exit_error)
}

fn print_command_output(text: &str) -> Result<(), (u8, anyhow::Error)> {
    std::io::stdout()
        .write_all(text.as_bytes())
        .map_err(failure_exit_error)
}

fn run_cert_command(what: &Make) -> Result<(), (u8, anyhow::Error)> {
    let now = i64::try_from(RealEnv::new().wall_ms() / 1_000).map_err(failure_exit_error)?;
    let made = ca::make(what, now).map_err(failure_exit_error)?;
    print_command_output(&made)
}

fn usage_exit_error(error: impl Into<anyhow::Error>) -> (u8, anyhow::Error) {
    (USAGE_EXIT_CODE, error.into())
}

fn failure_exit_error(error: impl Into<anyhow::Error>) -> (u8, anyhow::Error) {
    (FAILURE_EXIT_CODE, error.into())
}
