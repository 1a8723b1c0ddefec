//! The driver for `ipam-chaos record`: applies the history on stdin, and writes each result and digest to stdout.
//!
//! `chaos/recordings/build-driver` compiles it with the allocator of a release, so it uses only what all releases have.
#![expect(unexpected_cfgs, reason = "build-driver sets `lacks_restore`")]

use std::error::Error;
use std::io::{Read, Write, stdin, stdout};

use allocator::State;
use bincode::config::standard;
use bincode::serde::{decode_from_slice, encode_to_vec};
use ipam_types::command::Position;
use serde::Deserialize;
use serde::de::DeserializeOwned;

#[derive(Deserialize)]
enum Step {
    Entry(Vec<u8>),
    #[cfg(not(lacks_restore))]
    Restore {
        wall_ms: u64,
    },
}

fn main() -> Result<(), Box<dyn Error>> {
    let mut input = Vec::new();
    stdin().read_to_end(&mut input)?;
    let (prefix, steps) = decode::<Vec<Step>>(&input)?;
    let (mut state, mut results) = (State::new(), Vec::new());
    for (index, step) in (1..).zip(steps) {
        let result = match step {
            Step::Entry(bytes) => {
                let (prefix, entry) = decode(&bytes)?;
                let at = Position {
                    term: 1,
                    node: 1,
                    index,
                };
                let answer = state
                    .apply(at, &entry)
                    .pop()
                    .ok_or("an entry has no command")?;
                Some(encode_to_vec((prefix, answer.result), standard())?)
            }
            #[cfg(not(lacks_restore))]
            Step::Restore { wall_ms } => {
                state.restore(allocator::state::RestoreOptions {
                    keep_tokens: true,
                    random: 0,
                    wall_ms,
                });
                None
            }
        };
        results.push((result, state.digest()));
    }
    Ok(stdout().write_all(&encode_to_vec((prefix, results), standard())?)?)
}

/// Returns a record's format and version, and its value.
fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<([u8; 2], T), Box<dyn Error>> {
    match decode_from_slice(bytes, standard())? {
        (record, read) if read == bytes.len() => Ok(record),
        _ => Err("a record is not in this release's newest version".into()),
    }
}
