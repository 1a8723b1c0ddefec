//! `ipamctl`, the command-line client of ipamd, as a library. The entry point is [`run`].
//!
//! 1. Data goes to stdout, everything else to stderr, so that output can be piped.
//! 2. Every failure has an exit code of `ctl_core::failure`, and is printed once.
//! 3. Before something is destroyed, the user types its name (or a count, for several things) or gives `--yes`. Without a
//!    terminal and `--yes`, the command is refused.
//! 4. Every command can be repeated after any failure: claims have names, releases have generations. A generation, revision or
//!    epoch that the user did not state is printed before anything is sent.

mod args;
mod commands;
mod confirm;
mod interrupt;
pub mod reading;
mod runbook;

use std::io;

use clap::Parser;
use clap::error::{ContextKind, ContextValue, ErrorKind};
use ctl_core::failure::CliError;

use args::Cli;

/// Parses the command line, runs the command and returns the exit code.
///
/// This function is not `async`, because the caller would then compile every command's future again.
pub fn run() -> i32 {
    // Parse without the help layout first. Only if that fails, or help is requested, parse again with the layout to
    // print the message.
    let cli = Cli::try_parse().unwrap_or_else(|error| {
        let command = match error.kind() {
            ErrorKind::DisplayHelp | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => {
                args::with_command_groups(definition())
            }
            _ => definition(),
        };
        with_tip(command.try_get_matches().err().unwrap_or(error)).exit()
    });
    let outcome = run_until_interrupted(cli);
    match outcome {
        Ok(()) => 0,
        Err(failure) => {
            // Ignore a failure to write to stderr, because there is nowhere to report it.
            failure.print(&mut io::stderr().lock()).ok();
            failure.exit_code()
        }
    }
}

fn run_until_interrupted(cli: Cli) -> Result<(), CliError> {
    let local_error = |what: &str, source| CliError::Local {
        what: what.to_owned(),
        source,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| local_error("cannot start the async runtime", error))?;
    let outcome = runtime.block_on(async {
        tokio::select! {
            outcome = Box::pin(commands::run_subcommand(cli)) => outcome,
            interrupted = interrupt::wait_for_interrupt() => Err(match interrupted {
                Ok(()) => CliError::Aborted,
                Err(error) => local_error("cannot listen for Ctrl-C", error),
            }),
        }
    });
    // Shut down without waiting: dropping the runtime would wait for a thread that may still be blocked on stdin.
    runtime.shutdown_background();
    outcome
}

/// Adds a tip to use `list` or `show` if the user typed a subcommand such as `get` or `describe`, as in other tools.
/// clap would suggest the most similar spelling, `edit`, which is bad advice.
fn with_tip(mut error: clap::Error) -> clap::Error {
    if let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand)
        && ["get", "describe", "ls", "list", "show", "view"].contains(&word.as_str())
    {
        let tip = "use 'list' or 'show' after the kind of object, as in 'ipamctl pool list' and 'ipamctl claim show NAME'";
        error.remove(ContextKind::SuggestedSubcommand);
        error.insert(
            ContextKind::Suggested,
            ContextValue::StyledStrs(vec![tip.into()]),
        );
    }
    error
}

/// The commands and flags of `ipamctl`, from which its man pages and shell completions are generated.
pub fn definition() -> clap::Command {
    args::with_help(<Cli as clap::CommandFactory>::command())
}
