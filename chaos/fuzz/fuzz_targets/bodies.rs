//! The libFuzzer entry point for the fuzz target `bodies`, which is implemented in `chaos/src/fuzz/bodies.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("bodies", input));
