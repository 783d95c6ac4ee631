//! Reads and validates the files that users pass to commands: policies, certificates, tokens, signatures and so on.

mod blob;
mod field;
mod json;
mod jwks;
mod pem;
mod policy;
#[cfg(test)]
mod sample_tests;
#[cfg(test)]
mod testing;
mod token;
pub(crate) mod value;

use std::path::PathBuf;

use clap::builder::{OsStringValueParser, TypedValueParser};

pub(crate) use self::blob::{read_ciphertext, read_signature};
pub(crate) use self::field::json_field;
pub(crate) use self::json::diagnose_json;
pub(crate) use self::jwks::read_jwks;
pub use self::pem::read_certificates;
pub(crate) use self::pem::{read_key_pair, read_private_key};
pub(crate) use self::policy::{policy_from_argument, read_policy};
pub(crate) use self::token::read_client_secret;
pub use self::token::read_token;

/// Parses the path of an option for which an empty value removes a stored setting.
pub fn path_or_empty() -> impl TypedValueParser<Value = PathBuf> {
    OsStringValueParser::new().map(PathBuf::from)
}
