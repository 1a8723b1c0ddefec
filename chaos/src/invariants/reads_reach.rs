//! Simulation invariant: a linearizable read includes every revision acknowledged before it began, and a local read
//! includes at least the revision that it requested.

use anyhow::{Result, ensure};

/// The newest acknowledged revision.
#[derive(Debug, Default)]
pub(super) struct ReadsReach {
    newest: u64,
}

impl ReadsReach {
    /// Records the revision of a response.
    pub(super) fn acknowledged(&mut self, revision: u64) {
        self.newest = self.newest.max(revision);
    }

    /// The revision that a linearizable read that starts now must include.
    pub(super) fn newest(&self) -> u64 {
        self.newest
    }

    /// Checks the revision of a read against its required minimum.
    pub(super) fn check(wanted: u64, shown: u64) -> Result<()> {
        ensure!(
            shown >= wanted,
            "a read that had to reach revision {wanted} showed {shown}"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_read_of_an_older_state_is_found() -> Result<()> {
        let mut invariant = ReadsReach::default();
        invariant.acknowledged(7);
        invariant.acknowledged(5);
        ReadsReach::check(invariant.newest(), 7)?;
        assert!(ReadsReach::check(invariant.newest(), 6).is_err());
        Ok(())
    }
}
