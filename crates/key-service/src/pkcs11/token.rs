//! The token that opens a root key, as options and configurations name it.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use serde::Deserialize;

use crate::{Pkcs11, Pkcs11Config, ProviderError};

/// Seconds that an answer of a token may take.
const TOKEN_TIMEOUT_S: RangeInclusive<u64> = 1..=600;
/// Variables in the environment of a token's library.
const TOKEN_VARIABLES: usize = 64;
/// This program, also after its file has been replaced by a newer one.
const OWN_PROGRAM: &str = "/proc/self/exe";

/// The hidden command that a token's library is loaded by.
pub const PKCS11_HELPER: &str = "pkcs11-helper";

/// A token that opens the root key, by way of its maker's PKCS#11 library.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Token {
    /// The library.
    pub module: PathBuf,
    /// The label of the token.
    pub token: String,
    /// The label of the key in it.
    pub key: String,
    /// A file with the PIN of the token's user.
    pub pin_file: PathBuf,
    /// The environment of the library, which gets nothing else.
    #[serde(default)]
    pub environment: BTreeMap<String, String>,
    /// Seconds for one answer of the token.
    #[serde(default = "token_timeout_s")]
    pub timeout_s: u64,
    /// The file that notes a refused PIN.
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
    /// Finds faults that the configuration shows by itself.
    ///
    /// # Errors
    /// The key of the configuration that is wrong.
    pub fn check(&self) -> Result<(), InvalidToken> {
        let require =
            |is_valid: bool, key, expected| if is_valid { Ok(()) } else { Err(InvalidToken { key, expected }) };
        // The process that loads the library has another working directory.
        for (name, path) in [("module", &self.module), ("pin_file", &self.pin_file)] {
            require(path.is_absolute(), name, "an absolute path")?;
        }
        require(TOKEN_TIMEOUT_S.contains(&self.timeout_s), "timeout_s", "1 to 600")?;
        require(self.environment.len() <= TOKEN_VARIABLES, "environment", "at most 64 variables")?;
        let is_variable = |(name, value): (&String, &String)| {
            !name.is_empty() && !name.contains(['=', '\0']) && !value.contains('\0')
        };
        require(self.environment.iter().all(is_variable), "environment", "NAME = \"value\"")?;
        Ok(())
    }

    /// The provider of the token, whose library this program loads in another process of its own.
    ///
    /// # Errors
    /// [`ProviderError::Label`].
    pub fn provider(&self) -> Result<Pkcs11, ProviderError> {
        Pkcs11::new(Pkcs11Config {
            helper: OWN_PROGRAM.into(),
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

/// Long enough for a module on the network, and short enough for an operator who waits for a start.
pub const fn token_timeout_s() -> u64 {
    30
}
