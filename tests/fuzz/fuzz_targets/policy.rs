//! Fuzzes the policy parser, and every operation on the policies that it accepts.
#![no_main]

#[path = "../../../crates/security/policy/tests/it/fuzz_target.rs"]
mod fuzz_target;

libfuzzer_sys::fuzz_target!(|text: &str| fuzz_target::use_it(text));
