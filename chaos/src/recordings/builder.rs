//! Collects the steps of a history. It also applies them, because later commands name generations and credentials.

use allocator::State;
use anyhow::Result;
use ipam_types::access::{Bearer, PresentedCredential, TokenHash};
use ipam_types::command::{Command, Entry, Envelope, Stamp};
use raft_store::codec;

use super::step::Step;
use crate::fuzz::commands::{ADMIN_TOKEN, is_known_to};

/// The first state version whose release closed the pools in a restore.
const RESTORE_VERSION_MIN: u32 = 4;

pub(super) struct HistoryBuilder {
    pub(super) name: String,
    pub(super) steps: Vec<Step>,
    pub(super) state: State,
    /// The token of the following commands.
    pub(super) token: TokenHash,
    pub(super) mono_ms: u64,
    /// By how much the wall clock is ahead.
    pub(super) wall_ahead_ms: u64,
    /// The release's newest state version.
    newest: u32,
}

impl HistoryBuilder {
    /// A history that starts by activating the state version `first`.
    pub(super) fn new(name: String, first: u32, newest: u32) -> Result<Self> {
        let mut builder = Self {
            name,
            steps: Vec::new(),
            state: State::new(),
            token: ADMIN_TOKEN,
            mono_ms: 0,
            wall_ahead_ms: 0,
            newest,
        };
        for _ in builder.state.version()..first {
            builder.upgrade()?;
        }
        Ok(builder)
    }

    /// Adds a command, if a node would propose it in the active state version.
    pub(super) fn send(&mut self, command: Command) -> Result<()> {
        if !is_known_to(&command, &self.state) {
            return Ok(());
        }
        let held = self.state.credential_of(&Bearer::Token(self.token));
        let entry = Entry {
            stamp: Stamp {
                clock_term: 1,
                clock_node: 1,
                mono_ms: self.mono_ms,
                wall_ms: Some(self.mono_ms + self.wall_ahead_ms),
            },
            commands: vec![Envelope {
                credential: held.map(|it| PresentedCredential::new(it.id)),
                ..Envelope::of_node(command)
            }],
        };
        self.push(Step::Entry(codec::encode(&entry)?))
    }

    /// Activates the next state version, if the release has one.
    pub(super) fn upgrade(&mut self) -> Result<()> {
        let version = self.state.version() + 1;
        if version > self.newest {
            return Ok(());
        }
        self.send(Command::ActivateVersion { version })
    }

    /// Adds a restore, if the release restores as this build does.
    pub(super) fn restore(&mut self) -> Result<()> {
        if self.newest < RESTORE_VERSION_MIN {
            return Ok(());
        }
        self.push(Step::Restore {
            wall_ms: self.mono_ms,
        })
    }

    fn push(&mut self, step: Step) -> Result<()> {
        let index = u64::try_from(self.steps.len())? + 1;
        step.apply(&mut self.state, index, self.newest)?;
        self.steps.push(step);
        Ok(())
    }
}
