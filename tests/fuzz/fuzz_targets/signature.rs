//! Fuzzes signature verification, including request canonicalization.
#![no_main]

libfuzzer_sys::fuzz_target!(|request: &[u8]| aws::fuzz::signature(request));
