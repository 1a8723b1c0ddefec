//! The libFuzzer entry point for the fuzz target `frames`, which is implemented in `chaos/src/fuzz/frames.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("frames", input));
