//! Fuzzes SNS subscription filter policies.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| cloudwatch::fuzz::filter_policy(input));
