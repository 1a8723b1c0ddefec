//! Randomized tests: the simulation, fuzzing, the history checkers and power loss.

mod bad_histories;
mod commands;
mod exports;
mod fuzz_corpus;
mod kube_watch;
mod listings;
mod past;
mod power_loss;
mod recordings;
mod simulation;
mod users;
