//! The libFuzzer entry point for the fuzz target `kea`, which is implemented in `chaos/src/fuzz/kea.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("kea", input));
