//! The simulation's rule of availability: if each pair in some majority is connected both ways, a write gets through, whichever
//! other links are broken.

use std::time::Duration;

use anyhow::{Result, ensure};
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};

use super::SimulationRun;
use super::common::derive_seed;
use super::faults::FaultInjector;
use super::links::{DirectedLinks, one_way_links};

/// Each set replaces the previous one, so it finds the terms and logs that this has left.
const LINK_SETS_PER_RUN: usize = 4;
/// For how long a set of links is broken before a write counts, in milliseconds.
const HOLD_RANGE_MS: std::ops::Range<u64> = 0..2_000;
/// turmoil does not retransmit, so a repaired link first needs 5 s to replace its connections. Elections and the clients' timeouts
/// take the rest.
const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

impl SimulationRun<'_> {
    /// Breaks random sets of links in a healthy cluster, which has clients on every node.
    pub(super) fn check_connected_majorities(&mut self, faults: &mut FaultInjector) -> Result<()> {
        let nodes = self.world.scenario.nodes.clone();
        let mut random = StdRng::seed_from_u64(derive_seed(self.world.scenario.seed, u64::MAX, 2));
        for _ in 0..LINK_SETS_PER_RUN {
            let broken = random_broken_links(&mut random, &nodes);
            let must_serve = has_connected_majority(&nodes, &broken);
            self.trace_event(&format!("the links {broken:?} are broken"));
            self.links.cut(&self.sim, &broken);

            let since =
                self.sim.elapsed() + Duration::from_millis(random.random_range(HOLD_RANGE_MS));
            // A sync that began during an earlier fault may still hang.
            let deadline = self
                .exit_allowed_until
                .values()
                .copied()
                .fold(since, Duration::max)
                + WRITE_TIMEOUT;
            while self.sim.elapsed() < since
                || (must_serve && self.world.oracle.lock().answered_write_sent_at <= since)
            {
                ensure!(
                    self.sim.elapsed() < deadline,
                    "a connected majority serves: no write within {WRITE_TIMEOUT:?}, with the broken links {broken:?}: {}",
                    self.world.describe_nodes()
                );
                faults.end_expired_faults(self)?;
                self.step()?;
            }
            self.stats.connected_majorities += u64::from(must_serve);
            self.links.reconnect(&self.sim, &broken);
        }
        self.trace_event("all links are repaired");
        Ok(())
    }
}

/// Any set is possible. Most spare a random majority, since the rule says nothing without one.
fn random_broken_links(random: &mut StdRng, nodes: &[u64]) -> DirectedLinks {
    let spared = if random.random_ratio(4, 5) {
        nodes.len() / 2 + 1
    } else {
        0
    };
    let spared: Vec<u64> = nodes.sample(random, spared).copied().collect();
    let share = random.random_range(0.3..0.9);
    let mut broken = DirectedLinks::new();
    for (one, other) in one_way_links(nodes, nodes) {
        if one < other
            && !(spared.contains(&one) && spared.contains(&other))
            && random.random_bool(share)
        {
            match random.random_range(0..4) {
                0 => broken.push((one, other)),
                1 => broken.push((other, one)),
                _ => broken.extend([(one, other), (other, one)]),
            }
        }
    }
    broken
}

/// The nodes are numbered from 1.
fn has_connected_majority(nodes: &[u64], broken: &[(u64, u64)]) -> bool {
    (0..1_u32 << nodes.len()).any(|subset| {
        let has = |node: u64| subset >> (node - 1) & 1 == 1;
        subset.count_ones() as usize > nodes.len() / 2
            && !broken.iter().any(|(from, to)| has(*from) && has(*to))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_majority_is_connected_only_if_each_pair_is_both_ways() {
        assert!(has_connected_majority(&[1, 2, 3], &[(1, 2), (3, 1)]));
        assert!(!has_connected_majority(
            &[1, 2, 3],
            &[(1, 2), (2, 3), (3, 1)]
        ));
        let ring = [(1, 3), (1, 4), (2, 4), (2, 5), (3, 5)];
        assert!(!has_connected_majority(&[1, 2, 3, 4, 5], &ring));
        assert!(has_connected_majority(&[1, 2, 3, 4, 5], &ring[1..]));
    }
}
