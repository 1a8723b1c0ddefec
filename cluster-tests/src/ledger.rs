//! Records the claims that were acknowledged to test clients, and checks them against the cluster's list of claims.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Result, bail, ensure};

use crate::tenant::Allocation;

/// The claims according to the clients.
#[derive(Debug, Default, Clone)]
pub struct ClaimLedger {
    /// Acknowledged claims for which no release was requested.
    pub held: BTreeMap<String, Allocation>,
    /// Names with a request whose outcome is unknown.
    pub unknown: BTreeSet<String>,
}

impl ClaimLedger {
    /// Checks a list of all claims: no block appears twice, every acknowledged claim has its block and generation, and
    /// there is no claim that was never requested.
    pub fn check(&self, listed: &BTreeMap<String, Allocation>) -> Result<()> {
        let mut holder_of = BTreeMap::new();
        for (name, held) in listed {
            if let Some(other) = holder_of.insert(&held.block, name) {
                bail!("{} is held by {other} and by {name}", held.block);
            }
            ensure!(
                self.held.contains_key(name) || self.unknown.contains(name),
                "{name} holds {} though it was never acknowledged, or was released",
                held.block
            );
        }
        for (name, held) in &self.held {
            if self.unknown.contains(name) {
                continue;
            }
            match listed.get(name) {
                None => bail!("lost: {name} was acknowledged with {}", held.block),
                Some(now) => ensure!(
                    now == held,
                    "{name} was given {held:?}, the list says {now:?}"
                ),
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample_allocation(block: &str) -> Allocation {
        Allocation {
            block: block.to_owned(),
            generation: 1,
        }
    }

    fn allocations_by_name(rows: &[(&str, &str)]) -> BTreeMap<String, Allocation> {
        rows.iter()
            .map(|(name, block)| ((*name).to_owned(), sample_allocation(block)))
            .collect()
    }

    #[test]
    fn ledger_detects_lost_duplicate_and_unacknowledged_claims() {
        let ledger = ClaimLedger {
            held: allocations_by_name(&[("a", "10.0.0.0/32"), ("b", "10.0.0.1/32")]),
            unknown: BTreeSet::from(["c".to_owned()]),
        };
        let both = [("a", "10.0.0.0/32"), ("b", "10.0.0.1/32")];
        let with = |row| allocations_by_name(&[both[0], both[1], row]);
        for (listed, refused) in [
            (allocations_by_name(&both), None),
            (with(("c", "10.0.0.2/32")), None),
            (allocations_by_name(&both[..1]), Some("lost: b")),
            (
                allocations_by_name(&[both[0], ("b", "10.0.0.9/32")]),
                Some("the list says"),
            ),
            (with(("c", "10.0.0.0/32")), Some("by a and by c")),
            (with(("d", "10.0.0.3/32")), Some("never acknowledged")),
        ] {
            let checked = ledger.check(&listed).map_err(|error| error.to_string());
            match refused {
                None => assert_eq!(checked, Ok(()), "{listed:?}"),
                Some(part) => assert!(
                    checked.as_ref().is_err_and(|error| error.contains(part)),
                    "{listed:?}: {checked:?}"
                ),
            }
        }
    }
}
