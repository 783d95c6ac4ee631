//! Filter policies of SNS subscriptions.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| cloudwatch::fuzz::filter_policy(input));
