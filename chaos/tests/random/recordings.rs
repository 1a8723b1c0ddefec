//! This build decides every released state version as its release did.

use allocator::rules;
use anyhow::{Context, Result, ensure};
use chaos::recordings::Recording;

/// The limit for all recordings together.
const FILES_BYTES_MAX: u64 = 2_000_000;

#[test]
fn recorded_histories_get_the_answers_and_digests_of_their_releases() -> Result<()> {
    // No release ended with version 2, so the histories of version 3 pass through it.
    let mut missing: Vec<u32> = (rules::FIRST..rules::NEWEST)
        .filter(|it| *it != 2)
        .collect();
    let mut bytes = 0;
    for file in Recording::files()? {
        let recording = Recording::read(&file)?;
        recording
            .replay()
            .with_context(|| file.display().to_string())?;
        missing.retain(|it| *it != recording.state_version);
        bytes += file.metadata()?.len();
    }
    ensure!(
        missing.is_empty(),
        "these state versions have no recording: {missing:?}"
    );
    ensure!(
        bytes <= FILES_BYTES_MAX,
        "the recordings take {bytes} bytes"
    );
    Ok(())
}
