//! The libFuzzer entry point for the fuzz target `names`, which is implemented in `chaos/src/fuzz/names.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("names", input));
