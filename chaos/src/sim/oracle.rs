//! The simulation's shared state outside the cluster: the invariant checkers, the history, and the claims that clients
//! know.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};

use super::clients::pools;
use super::ledger::{DisasterRecoveryStage, PodAndTokenLedger};
use super::replacement::MemberReplacement;
use super::trace::SimulationTrace;
use crate::history::HistoryRecorder;
use crate::invariants::Invariants;

/// A shared handle to the oracle.
#[derive(Clone)]
pub(super) struct Oracle(Arc<Mutex<OracleState>>);

/// The oracle's state.
pub(super) struct OracleState {
    pub(super) invariants: Invariants,
    pub(super) history: HistoryRecorder,
    pub(super) trace: SimulationTrace,
    pub(super) ledger: PodAndTokenLedger,
    /// The backup, once a node has written it.
    pub(super) backup: Option<Vec<u8>>,
    /// The tenant and its pools are there.
    pub(super) pools_created: bool,
    /// Whether the clients have stopped sending requests.
    pub(super) clients_stopped: bool,
    /// The last known block and generation of each name.
    pub(super) last_known: BTreeMap<String, (String, u64)>,
    /// The number of names generated so far.
    pub(super) names: u64,
    pub(super) replacement: Option<MemberReplacement>,
    /// When the latest of the answered writes was sent.
    pub(super) answered_write_sent_at: Duration,
    pub(super) acknowledged: u64,
    pub(super) claims: u64,
    pub(super) plan_changes: u64,
    pub(super) generated: u64,
    pub(super) unknown: u64,
    pub(super) not_proposed: u64,
}

impl OracleState {
    /// Whether this cluster was restored from a backup. Only the hosts then use it, and the ledger checks it.
    pub(super) fn is_restored(&self) -> bool {
        self.ledger.recovery != DisasterRecoveryStage::None
    }
}

impl Oracle {
    pub(super) fn new() -> Self {
        Self(Arc::new(Mutex::new(OracleState {
            invariants: Invariants::new(pools::WORKLOAD_LIFECYCLE_RULES),
            history: HistoryRecorder::default(),
            trace: SimulationTrace::default(),
            ledger: PodAndTokenLedger::default(),
            backup: None,
            pools_created: false,
            clients_stopped: false,
            last_known: BTreeMap::new(),
            names: 0,
            replacement: None,
            answered_write_sent_at: Duration::ZERO,
            acknowledged: 0,
            claims: 0,
            plan_changes: 0,
            generated: 0,
            unknown: 0,
            not_proposed: 0,
        })))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, OracleState> {
        self.0.lock()
    }
}
