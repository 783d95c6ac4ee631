//! Fuzzes backup files.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| storage::backup::fuzz::backup(input));
