//! The libFuzzer entry point for the fuzz target `manifests`, which is implemented in `chaos/src/fuzz/manifests.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("manifests", input));
