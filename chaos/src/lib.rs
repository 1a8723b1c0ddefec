//! Fault injection tests: deterministic simulation, faults on real processes, history checkers and fuzz targets.
//!
//! [`sim`] runs three to five nodes in one thread, on simulated disks and a simulated network, and checks the
//! [`invariants`]; a seed determines the whole run. [`power_loss`] cuts the power to the disks of real daemons.
//! [`real`] injects many kinds of faults into real daemons while clients record a [`history`], and impolite
//! [`users`] work beside them. The [`checkers`] verify
//! a history, and [`report`] presents the result. [`fuzz`] feeds arbitrary bytes to the parsers of untrusted input.
//! [`recordings`] compare the state machine with the released ones.

pub mod checkers;
pub mod exports;
pub mod fuzz;
pub mod history;
pub mod invariants;
pub mod power_loss;
pub mod real;
pub mod recordings;
pub mod report;
mod sandbox;
pub mod sim;
pub mod users;
