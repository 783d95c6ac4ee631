//! PKCS#11 token settings, shared by the command-line options and the node configuration.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use crate::{Pkcs11, Pkcs11Config, ProviderError};

/// The allowed range of the token timeout, in seconds.
const TOKEN_TIMEOUT_S: RangeInclusive<u64> = 1..=600;
/// The maximum number of environment variables passed to the PKCS#11 library.
const MAX_TOKEN_VARIABLES: usize = 64;

/// Hidden subcommand that loads a PKCS#11 library in a child process.
pub const PKCS11_HELPER: &str = "pkcs11-helper";

/// An HSM token that unwraps the root key, through the vendor's PKCS#11 library.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Token {
    /// Absolute path of the PKCS#11 library.
    pub module: PathBuf,
    /// The token's label.
    pub token: String,
    /// The key's label.
    pub key: String,
    /// Absolute path of the PIN file, owned by the node's user with mode 0600.
    pub pin_file: PathBuf,
    /// Environment variables for the library (up to 64). No other variables are passed to it.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// Timeout for a token operation (1 to 600). Default: 30.
    #[serde(default = "token_timeout_s")]
    pub timeout_s: u64,
    /// The marker file that records a rejected PIN.
    #[serde(skip)]
    pub refused_pin_note: Option<PathBuf>,
}

/// An invalid setting of a [`Token`].
#[derive(Debug, thiserror::Error)]
#[error("[keys.pkcs11] {key}: {expected}")]
pub struct InvalidToken {
    key: &'static str,
    expected: &'static str,
}

impl Token {
    /// Validates the settings without contacting the token. The error names the invalid setting.
    pub fn check(&self) -> Result<(), InvalidToken> {
        let require =
            |is_valid: bool, key, expected| if is_valid { Ok(()) } else { Err(InvalidToken { key, expected }) };
        // The helper process that loads the library has a different working directory.
        for (name, path) in [("module", &self.module), ("pin_file", &self.pin_file)] {
            require(path.is_absolute(), name, "must be an absolute path")?;
        }
        require(TOKEN_TIMEOUT_S.contains(&self.timeout_s), "timeout_s", "must be 1 to 600")?;
        require(self.environment.len() <= MAX_TOKEN_VARIABLES, "environment", "at most 64 variables are allowed")?;
        let is_variable = |(name, value): (&String, &String)| {
            !name.is_empty() && !name.contains(['=', '\0']) && !value.contains('\0')
        };
        require(
            self.environment.iter().all(is_variable),
            "environment",
            "entries must have the form NAME = \"value\"",
        )?;
        Ok(())
    }

    /// Returns the token's root key provider, which loads the library in a helper process.
    ///
    /// # Errors
    /// Returns [`ProviderError::Label`] if a label is invalid.
    pub fn provider(&self) -> Result<Pkcs11, ProviderError> {
        Pkcs11::new(Pkcs11Config {
            helper: platform::process::executable(),
            helper_arguments: vec![PKCS11_HELPER.into()],
            module: self.module.clone(),
            token: self.token.clone(),
            key: self.key.clone(),
            pin_file: self.pin_file.clone(),
            refused_pin_note: self.refused_pin_note.clone(),
            environment: self.environment.clone(),
            timeout: Duration::from_secs(self.timeout_s),
        })
    }
}

/// Returns the default token timeout. It is long enough for a network HSM, and short enough for an operator who is
/// waiting for a node to start.
pub const fn token_timeout_s() -> u64 {
    30
}
