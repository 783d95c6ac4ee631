//! Fuzzes the session token decoder.
#![no_main]

libfuzzer_sys::fuzz_target!(|bytes: &[u8]| service::fuzz::session(bytes));
