//! The queries of the state's counters, clock, settings and memory.

use crate::clock::{Clock, Correction};
use crate::state::claims::expiry::next_due_ms;
use crate::state::settings::current_settings;
use crate::state::store::State;
use crate::types::{Activated, MemoryBudget, MemoryUse, Settings};

impl State {
    /// The current revision. It starts at 0, and increases with each command that changes something.
    pub fn revision(&self) -> u64 {
        self.store.meta().revision
    }

    /// The last generation issued; initially 0.
    pub fn generation(&self) -> u64 {
        self.store.meta().generation
    }

    /// The cluster's ID; `None` until the cluster is formed.
    pub fn cluster_id(&self) -> Option<u128> {
        self.store.meta().cluster_id
    }

    /// The active version of formats and rules.
    pub fn version(&self) -> u32 {
        self.store.meta().version
    }

    /// When the active version was activated; `None` for the first version.
    pub fn activated(&self) -> Option<Activated> {
        self.store.meta().activated
    }

    /// The log clock.
    pub fn clock(&self) -> &Clock {
        self.store.clock()
    }

    /// The number of active claims in all tenants.
    pub fn claims_total(&self) -> u64 {
        self.store.index().claims
    }

    /// The log clock time of the next deadline of an allocation, an empty pool or a former DHCP range; `None` if there
    /// is no deadline.
    pub fn next_due_ms(&self) -> Option<u64> {
        next_due_ms(&self.store)
    }

    /// The current settings.
    pub fn settings(&self) -> Settings {
        current_settings(&self.store)
    }

    /// The estimated memory use of the state.
    pub fn memory_use(&self) -> MemoryUse {
        self.store.memory_use()
    }

    /// Whether a live or ended claim is so large that a short request about it has a large result.
    pub fn has_large_claims(&self) -> bool {
        self.store.memory_counts().large_claims > 0
    }

    /// The memory budgets that the voters have reported, by node.
    pub fn memory_budgets(&self) -> &[MemoryBudget] {
        &self.store.meta().memory_budgets
    }

    /// The memory budget that applies, which is the smallest; `None` if no voter has reported a budget.
    pub fn memory_budget(&self) -> Option<MemoryBudget> {
        self.store.memory_budget()
    }

    /// The latest corrections of wall time, oldest first.
    pub fn time_corrections(&self) -> &[Correction] {
        &self.store.meta().corrections
    }
}
