//! The libFuzzer entry point for the fuzz target `zones`, which is implemented in `chaos/src/fuzz/zones.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("zones", input));
