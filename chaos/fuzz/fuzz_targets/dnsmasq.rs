//! The libFuzzer entry point for the fuzz target `dnsmasq`, which is implemented in `chaos/src/fuzz/dnsmasq.rs`.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| chaos::fuzz::read("dnsmasq", input));
