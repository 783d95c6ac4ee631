//! The options of a rotator that generates random values.

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::{Args, value_parser};
use client::Generator;
use types::GeneratedFormat;
use types::limits::GENERATED_CHARS;
use types::report::Usage;

use crate::connection::{self, ConnectionOptions};

#[derive(Debug, Default, Args)]
pub(super) struct GeneratorArgs {
    /// Generate random values in this format. `ed25519` is a private key, as PKCS#8 PEM.
    #[arg(long, value_name = "FORMAT", value_parser = PossibleValuesParser::new(GeneratedFormat::ALL.map(GeneratedFormat::name)))]
    pub(super) generate: Option<String>,
    /// Length of a generated value in characters, 16 to 4096 [default: 64].
    #[arg(long, value_name = "N")]
    #[arg(value_parser = value_parser!(u32).range(i64::from(*GENERATED_CHARS.start())..=i64::from(*GENERATED_CHARS.end())))]
    pub(super) length: Option<u32>,
    /// With --generate, the key of a JSON value to replace [default: the whole value]. Without it, or together with
    /// --cert, the client certificate's private key, as in every command.
    // This shadows the global option of the same name, so both get its value and must have the same type.
    #[arg(long, value_name = "KEY", value_parser = connection::path())]
    key: Option<PathBuf>,
}

impl GeneratorArgs {
    /// Decides whether `--key` names a JSON key or the caller's private key, and removes it from the other side.
    pub(super) fn claim_key(&mut self, connection: &mut ConnectionOptions) {
        if self.generate.is_some() && connection.cert.is_none() {
            connection.key = None;
        } else {
            self.key = None;
        }
    }

    /// Returns the settings of a new rotator, if it is a generator.
    pub(super) fn to_generator(&self) -> Result<Option<Generator>, Usage> {
        let Some(format) = &self.generate else {
            return self.length.map_or(Ok(None), |_| Err(Usage("--length requires --generate".to_owned())));
        };
        let mut generator = Generator::new(format);
        self.apply_to(&mut generator)?;
        Ok(Some(generator))
    }

    /// Changes the settings that were given. An empty key selects the whole value.
    pub(super) fn apply_to(&self, generator: &mut Generator) -> Result<(), Usage> {
        if let Some(format) = &self.generate {
            generator.format.clone_from(format);
        }
        generator.length = self.length.or(generator.length);
        if generator.format == GeneratedFormat::Ed25519.name() {
            if self.length.is_some() {
                return Err(Usage("--length does not apply to ed25519".to_owned()));
            }
            generator.length = None;
        }
        if let Some(key) = &self.key {
            let key = key.to_str().ok_or_else(|| Usage("--key must be valid UTF-8".to_owned()))?;
            generator.key = (!key.is_empty()).then(|| key.to_owned());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_is_a_json_key_only_for_a_generator_without_cert() {
        for (generate, cert, is_json_key) in
            [(Some("hex"), None, true), (Some("hex"), Some("cert.pem"), false), (None, None, false)]
        {
            let key = Some(PathBuf::from("token"));
            let mut args = GeneratorArgs { generate: generate.map(str::to_owned), length: None, key: key.clone() };
            let mut connection = ConnectionOptions { cert: cert.map(PathBuf::from), key, ..Default::default() };
            args.claim_key(&mut connection);
            assert_eq!([args.key.is_some(), connection.key.is_none()], [is_json_key; 2]);
        }
    }

    #[test]
    fn length_needs_a_format_that_has_one() {
        for generate in [None, Some("ed25519".to_owned())] {
            assert!(GeneratorArgs { generate, length: Some(32), key: None }.to_generator().is_err());
        }
    }
}
