//! The libFuzzer entry point for the fuzz target `log`, which is implemented in `chaos/src/fuzz/log.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("log", input));
