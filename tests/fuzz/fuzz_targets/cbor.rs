//! Fuzzes CBOR request bodies.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| aws::fuzz::cbor(input));
