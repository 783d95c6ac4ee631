//! Fuzzes the verification of identity provider tokens and the parsing of the providers' keys.
#![no_main]

libfuzzer_sys::fuzz_target!(|text: &[u8]| service::fuzz::web_identity(text));
