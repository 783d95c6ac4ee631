//! Fuzzes composite alarm rules.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| cloudwatch::fuzz::alarm_rule(input));
