//! Sends the commands of the random histories (`fuzz::commands`), which have their own tenants.
//!
//! Any result is accepted. The purpose is to test replication: all nodes must reach the same state despite crashes,
//! checkpoints and snapshots, and that state must be consistent.

use anyhow::Result;
use ipam_types::command::Command;

use super::SimClient;
use crate::fuzz::commands;

impl SimClient {
    pub(super) async fn send_generated_command(&mut self) -> Result<()> {
        let (random, family) = (&mut self.random, self.config.generated_family);
        let applied = self.replica.applied();
        let command = applied.read(|state| commands::random_command(random, family, state));
        if let Some(command) = command.filter(|it| !contradicts_oracle(it)) {
            let answer = self.send_as_admin(command).await?;
            self.oracle.lock().generated += u64::from(answer.is_some_and(|it| it.result.is_ok()));
        }
        Ok(())
    }
}

/// Whether the command changes the whole cluster in a way that the checks would report as a violation.
fn contradicts_oracle(command: &Command) -> bool {
    matches!(
        command,
        // The log clock must not run ahead of time.
        Command::ClockAdvance { .. }
            // The scenario decides whether access control is on.
            | Command::AccessBegin { .. }
            | Command::AccessRecover { .. }
            // The hosts' pools stay closed until every pod has recovered its address.
            | Command::RecoveryEnd
    )
}
