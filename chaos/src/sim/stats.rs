//! Counts the faults, elections and operations in a simulation run, to detect a run that exercised too little.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use super::faults::kinds::FaultKind;

/// The statistics of a run.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SimulationStats {
    /// Faults by kind. A disk error or a full disk counts only if it failed a write or a sync.
    pub faults: BTreeMap<FaultKind, u64>,
    /// Leaderships: pairs of term and leader.
    pub elections: u64,
    /// Hosts that lost power.
    pub power_losses: u64,
    /// Snapshots installed from other nodes.
    pub snapshot_installs: u64,
    /// Nodes that stopped by themselves after their disk failed them.
    pub disk_failure_exits: u64,
    /// Clusters that were lost and restored from a backup.
    pub restores: u64,
    /// Sets of broken links that left a majority connected, which then served.
    pub connected_majorities: u64,
    /// Frames that were lost, came twice, or came late.
    pub frames: (u64, u64, u64),
    /// Operations that the state machine answered.
    pub acknowledged: u64,
    /// Claims among them that got a block.
    pub claims: u64,
    /// Changes of the address plan among them that were made.
    pub plan_changes: u64,
    /// Generated commands among them that were accepted.
    pub generated: u64,
    /// Operations with unknown outcome, and operations that were never proposed.
    pub unanswered: (u64, u64),
}

impl SimulationStats {
    pub(super) fn count_fault(&mut self, kind: FaultKind) {
        *self.faults.entry(kind).or_default() += 1;
    }

    /// Adds another run's statistics.
    pub fn add(&mut self, other: &Self) {
        for (kind, count) in &other.faults {
            *self.faults.entry(*kind).or_default() += count;
        }
        self.elections += other.elections;
        self.power_losses += other.power_losses;
        self.snapshot_installs += other.snapshot_installs;
        self.disk_failure_exits += other.disk_failure_exits;
        self.restores += other.restores;
        self.connected_majorities += other.connected_majorities;
        let (lost, twice, late) = other.frames;
        self.frames = (
            self.frames.0 + lost,
            self.frames.1 + twice,
            self.frames.2 + late,
        );
        self.acknowledged += other.acknowledged;
        self.claims += other.claims;
        self.plan_changes += other.plan_changes;
        self.generated += other.generated;
        self.unanswered.0 += other.unanswered.0;
        self.unanswered.1 += other.unanswered.1;
    }
}

impl fmt::Display for SimulationStats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (lost, twice, late) = self.frames;
        writeln!(
            f,
            "{} elections, {} power losses, {} snapshots installed, {} nodes stopped by a failed disk, {} restores, \
             {} connected majorities; frames: {lost} lost, {twice} twice, {late} late",
            self.elections,
            self.power_losses,
            self.snapshot_installs,
            self.disk_failure_exits,
            self.restores,
            self.connected_majorities
        )?;
        writeln!(
            f,
            "{} operations acknowledged ({} claims got a block, {} changes of the plan, {} generated commands accepted), {} of unknown outcome, {} never proposed",
            self.acknowledged,
            self.claims,
            self.plan_changes,
            self.generated,
            self.unanswered.0,
            self.unanswered.1
        )?;
        let faults: Vec<String> = self
            .faults
            .iter()
            .map(|(kind, count)| format!("{kind} {count}"))
            .collect();
        write!(f, "faults: {}", faults.join(", "))
    }
}

/// The leaderships that were seen.
#[derive(Debug, Default)]
pub(super) struct ObservedLeaderships(BTreeSet<(u64, u64)>);

impl ObservedLeaderships {
    pub(super) fn record(&mut self, vote: (u64, u64)) {
        self.0.insert(vote);
    }

    pub(super) fn count(&self) -> u64 {
        self.0.len() as u64
    }
}
