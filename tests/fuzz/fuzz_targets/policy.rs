//! Fuzzes the policy parser, and every use of a policy that it accepts.
#![no_main]

#[path = "../../../crates/policy/tests/it/hardened.rs"]
mod hardened;

libfuzzer_sys::fuzz_target!(|text: &str| hardened::use_it(text));
