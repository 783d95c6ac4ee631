//! Rules of composite alarms.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| monitoring::fuzz::alarm_rule(input));
