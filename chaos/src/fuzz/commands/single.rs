//! Draws single commands of any kind, for callers that apply them by themselves.

use allocator::State;
use ipam_types::command::{Command, Envelope};
use ipam_types::prefix::Family;
use raft_store::codec::EncodedCommand;
use rand::Rng;
use rand::rngs::StdRng;

use super::choices::FuzzChoices;
use super::node_commands::random_node_or_admin_command;
use super::request::TenantRequest;
use super::requests;

/// The number of commands in a history.
pub(crate) const COMMANDS_PER_HISTORY: usize = 200;
/// More input than any one command needs.
const COMMAND_INPUT_BYTES: usize = 512;

/// The commands that create the tenants, the pool and the classes for [`random_command`]. They can be repeated.
pub fn setup_commands(family: Family) -> Vec<Command> {
    let requests = requests::setup_requests(&mut FuzzChoices::with_family(&[], family));
    requests
        .iter()
        .filter_map(TenantRequest::to_command)
        .collect()
}

/// Draws a command of any kind for this state; `None` if a node would refuse the request without one.
///
/// It always takes the same amount of randomness, so a change of the generator does not shift the caller's other choices.
pub fn random_command(random: &mut StdRng, family: Family, state: &State) -> Option<Command> {
    let mut input = [0; COMMAND_INPUT_BYTES];
    random.fill_bytes(&mut input);
    let mut choices = FuzzChoices::with_family(&input, family);
    if choices.one_in(5) {
        Some(random_node_or_admin_command(&mut choices, state))
    } else {
        requests::next_random_request(&mut choices, state, false).to_command()
    }
}

/// Whether a node would propose the command at the state's version.
pub(crate) fn is_known_to(command: &Command, state: &State) -> bool {
    let encoded = EncodedCommand::encode(&Envelope::of_node(command.clone()));
    matches!(command, Command::ActivateVersion { .. })
        || encoded.is_ok_and(|it| it.version() <= state.version())
}
