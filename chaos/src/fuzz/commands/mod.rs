//! Fuzz target for the allocator: builds a history of commands from the input bytes, and applies it to two replicas.
//!
//! After each command the replicas must agree with each other and with a dry run, and the state must pass `verify`,
//! including the derived status of its pools. No gateway that a client was told may be free, and nor may an address that
//! a DHCP client may lease. No pool may choose the network or broadcast address of a live host's subnet. At the
//! end, the lists must have the same items with an index as without one.
//!
//! The simulation draws single commands from the same generator.

mod choices;
mod gateway_checker;
mod limited_role;
mod list_checker;
mod network_checker;
mod network_requests;
mod node_commands;
mod replicas;
mod request;
mod requests;
mod single;
mod slice_writes;
mod subnet_end_checker;
mod user_text;
mod vlans;

use std::collections::BTreeSet;

use allocator::State;
use allocator::rules;
use ipam_types::command::Command;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use choices::FuzzChoices;
use gateway_checker::GatewayChecker;
pub use limited_role::{LimitedRoleCounts, check_limited_role};
use network_checker::Listing;
pub(crate) use node_commands::ADMIN_TOKEN;
use node_commands::random_node_or_admin_command;
use replicas::StateMachinePair;
pub use request::TenantRequest;
pub(crate) use requests::REPORTER;
pub use requests::{GUEST_TENANT, OWNER_TENANT};
pub(crate) use single::{COMMANDS_PER_HISTORY, is_known_to};
pub use single::{random_command, setup_commands};
use subnet_end_checker::SubnetEndChecker;
pub use user_text::check_user_text_decides_nothing;

/// The last state version whose records an activation converts.
const UPGRADED_FROM_VERSION: u32 = 5;

/// What a history may contain.
#[derive(Debug, Clone, Copy)]
pub struct CommandHistoryOptions {
    /// The highest state version to activate.
    pub version: u32,
    /// Sends only what can be repeated through HTTP, and lets only [`GUEST_TENANT`] use pools of the other tenant.
    pub is_for_export: bool,
}

/// A history that was applied.
#[derive(Debug, Default)]
pub struct CommandHistory {
    /// The accepted requests, in order.
    pub requests: Vec<TenantRequest>,
    /// The names of the variants of the accepted commands.
    pub commands: BTreeSet<String>,
    /// The first violation of the promises about gateways, subnet ends, DHCP ranges, VLANs and lists.
    pub violation: Option<String>,
}

pub(super) fn fuzz_commands(input: &[u8]) -> bool {
    let options = CommandHistoryOptions {
        version: rules::NEWEST,
        is_for_export: false,
    };
    let history = run_command_history(input, options);
    assert_eq!(history.violation, None, "after {:#?}", history.requests);
    history.commands.contains("ClaimCreate")
}

/// Applies the history of a seed.
pub fn history_from_seed(seed: u64, options: CommandHistoryOptions) -> CommandHistory {
    let mut input = vec![0; COMMANDS_PER_HISTORY * 64];
    StdRng::seed_from_u64(seed).fill_bytes(&mut input);
    run_command_history(&input, options)
}

/// Applies the history that the input describes.
///
/// # Panics
/// The replicas disagree, or a state is inconsistent.
fn run_command_history(input: &[u8], options: CommandHistoryOptions) -> CommandHistory {
    let mut choices = FuzzChoices::new(input);
    let (mut replicas, mut history) = (StateMachinePair::default(), CommandHistory::default());
    let (mut gateways, mut subnet_ends) = (GatewayChecker::default(), SubnetEndChecker::default());
    // Some histories begin in an older version, so that the activations find pools.
    let is_upgraded = !options.is_for_export && choices.one_in(4);
    let first = options.version.min(if is_upgraded {
        UPGRADED_FROM_VERSION
    } else {
        rules::NEWEST
    });
    for version in rules::FIRST + 1..=first {
        replicas.apply(Command::ActivateVersion { version });
    }
    let mut prelude = requests::setup_requests(&mut choices).into_iter();
    for step in 0..COMMANDS_PER_HISTORY {
        let state = &replicas.states[0];
        let request = match prelude.next() {
            None if choices.is_empty() => break,
            None if !options.is_for_export && choices.one_in(10) => None,
            None => Some(requests::next_random_request(
                &mut choices,
                state,
                options.is_for_export,
            )),
            request => request,
        };
        let command = match &request {
            _ if step > COMMANDS_PER_HISTORY / 3 && state.version() < options.version => {
                Some(Command::ActivateVersion {
                    version: state.version() + 1,
                })
            }
            None if options.version == rules::NEWEST && choices.one_in(20) => None,
            None => Some(random_node_or_admin_command(&mut choices, state)),
            Some(request) => match request.to_command() {
                Some(command) => Some(command),
                None => continue,
            },
        };
        let Some(command) = command else {
            replicas.restore_as_from_backup();
            continue;
        };
        if !is_known_to(&command, state) {
            continue;
        }
        let before = Listing::of(state);
        replicas.mono_ms += u64::from(choices.below(4)) * 700;
        let answer = replicas.apply(command.clone());
        if answer.result.is_err() {
            continue;
        }
        history.commands.extend(
            format!("{command:?}")
                .split(|it: char| !it.is_alphabetic())
                .next()
                .map(str::to_owned),
        );
        history.requests.extend(request);
        let state = &replicas.states[0];
        if let Err(failure) = state.verify_with_pool_statuses() {
            history.violation = Some(failure.to_string());
        } else if state.version() == options.version {
            history.violation = gateways
                .check(state, &command, &answer)
                .and_then(|()| subnet_ends.check(state, &command, &answer))
                .and_then(|()| before.check_change(&command, state))
                .err();
        }
        if history.violation.is_some() {
            return history;
        }
    }
    State::verify_snapshot(&replicas.states[1].snapshot()).expect("a reloaded state is consistent");
    history.violation = list_checker::check_lists(&replicas.states[0]).err();
    history
}
