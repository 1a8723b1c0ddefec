//! The libFuzzer entry point for the fuzz target `windows`, which is implemented in `chaos/src/fuzz/windows.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("windows", input));
