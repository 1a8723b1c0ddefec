//! Tracks which tenants and tokens are sending requests, on this node and on the others. The HTTP server uses this for fair
//! sharing.
//!
//! One tenant's flood may hit all nodes while another tenant uses only one. So once a second, nodes tell each other whether none,
//! one or several are active.

use std::collections::BTreeMap;
use std::hash::{Hash, Hasher};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use twox_hash::XxHash64;

/// How long a party counts as active after a request.
const THERE: Duration = Duration::from_secs(1);
/// How long another node's report stays valid.
const TOLD: Duration = Duration::from_secs(3);

/// Nobody has asked.
pub(super) const NOBODY: u64 = 0;
/// More than one party has.
const SEVERAL: u64 = 1;

/// A tenant or a token: a hash of its name, above those two numbers and the same at every node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Party(u64);

impl Party {
    pub(crate) fn of(name: impl Hash) -> Self {
        let mut hasher = XxHash64::default();
        name.hash(&mut hasher);
        Self(hasher.finish().max(SEVERAL + 1))
    }
}

/// The active tenants and tokens on all nodes.
#[derive(Debug, Default)]
pub(crate) struct ActiveTenantsByNode {
    pub(crate) tenants: ActiveTenants,
    pub(crate) tokens: ActiveTenants,
}

/// The parties of one kind.
#[derive(Debug, Default)]
pub(crate) struct ActiveTenants {
    here: Mutex<Here>,
    told: Mutex<BTreeMap<u64, (u64, Instant)>>,
    elsewhere: AtomicU64,
}

#[derive(Debug, Default)]
struct Here {
    last: Option<(Party, Instant)>,
    /// When somebody else than that one last asked.
    other_at: Option<Instant>,
}

impl ActiveTenants {
    /// Records a local request from a party.
    pub(crate) fn note(&self, party: Party, now: Instant) {
        let mut here = self.here.lock();
        if let Some((before, at)) = here.last.replace((party, now))
            && before != party
        {
            here.other_at = Some(at);
        }
    }

    /// No other party has asked lately, at any node.
    pub(crate) fn is_alone(&self, party: Party, now: Instant) -> bool {
        let all = [self.here(now), self.elsewhere.load(Ordering::Relaxed)];
        all.iter().all(|who| [NOBODY, party.0].contains(who))
    }

    /// Who has asked here lately.
    pub(super) fn here(&self, now: Instant) -> u64 {
        let here = self.here.lock();
        let is_recent = |at: Instant| now - at <= THERE;
        match here.last {
            _ if here.other_at.is_some_and(is_recent) => SEVERAL,
            Some((party, at)) if is_recent(at) => party.0,
            _ => NOBODY,
        }
    }

    /// Records another node's report.
    pub(super) fn told(&self, node: u64, who: u64) {
        self.told.lock().insert(node, (who, Instant::now()));
        self.settle();
    }

    /// Combines the other nodes' recent reports.
    pub(super) fn settle(&self) {
        let mut told = self.told.lock();
        told.retain(|_, (who, at)| *who != NOBODY && at.elapsed() < TOLD);
        let all = told.values().map(|(who, _)| *who);
        let together = all.reduce(|one, other| if one == other { one } else { SEVERAL });
        self.elsewhere
            .store(together.unwrap_or(NOBODY), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn asks_alone(crowd: &ActiveTenants, name: &str) -> bool {
        crowd.note(Party::of(name), Instant::now());
        crowd.is_alone(Party::of(name), Instant::now())
    }

    #[tokio::test(start_paused = true)]
    async fn a_party_is_alone_while_no_other_asks_at_any_node() {
        let (one, other) = (ActiveTenants::default(), ActiveTenants::default());
        let tell = |from: &ActiveTenants, to: &ActiveTenants| to.told(7, from.here(Instant::now()));
        tell(&one, &other);
        assert!(asks_alone(&one, "loud") && asks_alone(&other, "loud"));
        tell(&other, &one);
        assert!(asks_alone(&one, "loud"), "it asks both");
        assert!(!asks_alone(&one, "quiet"));
        tell(&one, &other);
        assert!(!asks_alone(&other, "loud"), "another one asks there");
        advance(Duration::from_secs(4)).await;
        for crowd in [&one, &other] {
            crowd.settle();
            assert!(asks_alone(crowd, "loud"), "the other one has gone");
        }
    }
}
