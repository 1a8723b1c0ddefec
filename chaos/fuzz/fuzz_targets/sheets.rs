//! The libFuzzer entry point for the fuzz target `sheets`, which is implemented in `chaos/src/fuzz/sheets.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("sheets", input));
