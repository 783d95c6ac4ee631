//! Fuzzes the Query protocol decoder.
#![no_main]

libfuzzer_sys::fuzz_target!(|form: &[u8]| aws::fuzz::form(form));
