//! The libFuzzer entry point for the fuzz target `snapshots`, which is implemented in `chaos/src/fuzz/snapshots.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("snapshots", input));
