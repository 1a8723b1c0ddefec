//! The libFuzzer entry point for the fuzz target `cni`, which is implemented in `chaos/src/fuzz/cni.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("cni", input));
