//! Fuzzes CloudWatch Logs filter patterns.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| cloudwatch::fuzz::filter_pattern(input));
