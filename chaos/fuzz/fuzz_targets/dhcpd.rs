//! The libFuzzer entry point for the fuzz target `dhcpd`, which is implemented in `chaos/src/fuzz/dhcpd.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("dhcpd", input));
