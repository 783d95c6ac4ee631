//! Fuzzes XML responses from S3-compatible stores.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| backup_store::fuzz::s3_xml(input));
