//! Two replicas of the state machine, which must agree with each other and with a dry run on every command.

use allocator::State;
use allocator::state::RestoreOptions;
use ipam_types::access::{Bearer, PresentedCredential, TokenHash};
use ipam_types::answer::Answer;
use ipam_types::command::{Command, Entry, Envelope, Position, Stamp};

use super::node_commands::ADMIN_TOKEN;

#[derive(Default)]
pub(super) struct StateMachinePair {
    pub(super) states: [State; 2],
    index: u64,
    pub(super) mono_ms: u64,
}

impl StateMachinePair {
    /// Applies a command of the administrator.
    pub(super) fn apply(&mut self, command: Command) -> Answer {
        self.apply_with_token(command, ADMIN_TOKEN)
    }

    pub(super) fn apply_with_token(&mut self, command: Command, token: TokenHash) -> Answer {
        let [one, other] = &mut self.states;
        let held = one.credential_of(&Bearer::Token(token));
        let envelope = Envelope {
            credential: held.map(|it| PresentedCredential::new(it.id)),
            ..Envelope::of_node(command)
        };
        self.index += 1;
        let at = Position {
            term: 1,
            node: 1,
            index: self.index,
        };
        let stamp = Stamp {
            clock_term: 1,
            clock_node: 1,
            mono_ms: self.mono_ms,
            wall_ms: Some(self.mono_ms),
        };
        one.entry_begin(at, &stamp);
        let dry = one.dry_run(&envelope);
        let answer = one.command_apply(&envelope);
        one.entry_end();
        assert_eq!(dry, answer, "the dry run of {:?}", envelope.command);
        let entry = Entry {
            stamp,
            commands: vec![envelope],
        };
        assert_eq!(other.apply(at, &entry), [dry], "{:?}", entry.commands);
        assert_eq!(one.digest(), other.digest(), "{:?}", entry.commands);
        answer
    }

    pub(super) fn restore_as_from_backup(&mut self) {
        for state in &mut self.states {
            state.restore(RestoreOptions {
                keep_tokens: true,
                random: 0,
                wall_ms: self.mono_ms,
            });
        }
    }
}
