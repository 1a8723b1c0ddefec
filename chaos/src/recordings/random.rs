//! Draws a history for a release, with the generator of the random tests.

use allocator::rules;
use anyhow::Result;
use ipam_types::command::Command;
use ipam_types::prefix::Family;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::builder::HistoryBuilder;
use crate::fuzz::commands::{COMMANDS_PER_HISTORY, random_command, setup_commands};

/// Half of the histories run in the release's newest state version, and the others activate it on the way.
pub(super) fn random_history(seed: u64, newest: u32) -> Result<HistoryBuilder> {
    let mut random = StdRng::seed_from_u64(seed ^ (u64::from(newest) << 32));
    let first = match seed % 8 {
        0 => rules::FIRST,
        2 | 4 | 6 => rules::FIRST.max(newest - 1),
        _ => newest,
    };
    let steps_per_version = COMMANDS_PER_HISTORY / usize::try_from(newest - first + 1)?;
    let family = if random.random_ratio(1, 5) {
        Family::IPv6
    } else {
        Family::IPv4
    };
    let mut history = HistoryBuilder::new(format!("seed {seed}"), first, newest)?;
    let mut sent: Vec<Command> = setup_commands(family);
    for command in &sent {
        history.send(command.clone())?;
    }
    for step in 1..COMMANDS_PER_HISTORY {
        history.mono_ms += random.random_range(0..4) * 700;
        if step % steps_per_version == 0 {
            history.upgrade()?;
        }
        if random.random_ratio(1, 400) {
            history.restore()?;
        }
        // Several rules are about retries.
        let command = if random.random_ratio(1, 10) {
            sent.choose(&mut random).cloned()
        } else {
            random_command(&mut random, family, &history.state)
        };
        if let Some(command) = command {
            sent.push(command.clone());
            history.send(command)?;
        }
    }
    Ok(history)
}
