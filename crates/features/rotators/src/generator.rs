//! The rotator for values that the cluster generates itself, such as signing keys and tokens.
//!
//! It changes nothing outside the cluster and parses no server's responses, so it runs in the node's process.

use std::collections::BTreeMap;

use aws_lc_rs::rand::{self, SystemRandom};
use aws_lc_rs::signature::Ed25519KeyPair;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use rotation::{Failure, Invocation, Purpose, RotationFuture, Rotator, SecretStage, Step, Store};
use serde_json::value::RawValue;
use types::text::strip_byte_order_mark;
use types::{GeneratedFormat, Plaintext, limits};
use zeroize::Zeroizing;

const LETTERS_AND_DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789";
const HEX_DIGITS: &[u8] = b"0123456789abcdef";
const BASE64_DIGITS: &[u8] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
/// The length of an Ed25519 key in PKCS#8 v1 and base64, which is exactly one line of PEM.
const ENCODED_KEY_CHARS: usize = 64;

const NOT_AN_OBJECT: &str = "cannot replace the rotator's --key: the secret's current value is not a JSON object; \
     store an object that has this key, or use a rotator without --key";
const KEY_MISSING: &str = "cannot replace the rotator's --key: the secret's current value does not have this key; add \
     it to the secret, or correct the rotator's --key";

#[derive(Debug)]
pub(crate) struct Generator {
    pub(crate) format: GeneratedFormat,
    pub(crate) length: Option<u32>,
    pub(crate) key: Option<String>,
}

impl Rotator for Generator {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> RotationFuture<'a, ()> {
        Box::pin(async move {
            match (invocation.step, invocation.purpose) {
                (Step::CreateSecret, Purpose::Rotate) => self.create(store).await,
                (Step::TestSecret, Purpose::Test) => self.next_value(store).await.map(drop),
                (Step::FinishSecret, _) => store.finish().await,
                (Step::CreateSecret | Step::SetSecret | Step::TestSecret | Step::RetireSecret, _) => Ok(()),
            }
        })
    }
}

impl Generator {
    async fn create(&self, store: &dyn Store) -> Result<(), Failure> {
        if store.value(SecretStage::Pending).await?.is_some() {
            return Ok(());
        }
        store.put_pending(self.next_value(store).await?).await
    }

    async fn next_value(&self, store: &dyn Store) -> Result<Plaintext, Failure> {
        let generated = self.generate()?;
        let Some(key) = &self.key else { return Ok(generated) };
        let current = store.value(SecretStage::Current).await?;
        let current = current.as_ref().map_or(b"{}".as_slice(), Plaintext::expose_secret);
        let value = with_key(current, key, &generated)?;
        if value.len() > limits::SECRET_VALUE_BYTES {
            return Err(Failure::new(format_args!(
                "cannot replace the rotator's --key: the new value would exceed {} bytes; remove other keys from the \
                 secret, or use a shorter --length",
                limits::SECRET_VALUE_BYTES
            )));
        }
        Ok(value)
    }

    fn generate(&self) -> Result<Plaintext, Failure> {
        let length = self.length.unwrap_or(limits::DEFAULT_GENERATED_CHARS) as usize;
        match self.format {
            GeneratedFormat::Password => random_text(LETTERS_AND_DIGITS, length),
            GeneratedFormat::Hex => random_text(HEX_DIGITS, length),
            GeneratedFormat::Base64 => random_text(BASE64_DIGITS, length),
            GeneratedFormat::Ed25519 => private_key(),
        }
    }
}

fn random_text(alphabet: &[u8], length: usize) -> Result<Plaintext, Failure> {
    let mut text = Zeroizing::new(Vec::with_capacity(length));
    let mut random = Zeroizing::new([0; 64]);
    while text.len() < length {
        rand::fill(&mut *random).map_err(|_| Failure::internal("cannot generate random bytes"))?;
        // Skipping the numbers beyond the alphabet keeps all characters equally likely.
        let indexes = random.iter().map(|byte| usize::from(*byte) % alphabet.len().next_power_of_two());
        let missing = length - text.len();
        text.extend(indexes.filter_map(|index| alphabet.get(index)).take(missing));
    }
    Ok(Plaintext::copy_from(&text))
}

/// Generates an Ed25519 key as PEM. OpenSSL reads PKCS#8 v1, but not v2.
fn private_key() -> Result<Plaintext, Failure> {
    let key = Ed25519KeyPair::generate_pkcs8v1(&SystemRandom::new());
    let key = key.map_err(|_| Failure::internal("cannot generate a key"))?;
    let mut encoded = Zeroizing::new(String::with_capacity(ENCODED_KEY_CHARS));
    STANDARD.encode_string(key.as_ref(), &mut encoded);
    let pem = ["-----BEGIN PRIVATE KEY-----\n", &encoded, "\n-----END PRIVATE KEY-----\n"].concat();
    Ok(Plaintext::new(pem.into_bytes()))
}

/// Replaces the value of one key in a JSON object, and keeps every other byte.
///
/// Only an empty object gains the key. Otherwise a misspelled key would be rotated while the real one never changed.
fn with_key(object: &[u8], key: &str, value: &Plaintext) -> Result<Plaintext, Failure> {
    let object = str::from_utf8(object).map_err(|_| Failure::new(NOT_AN_OBJECT))?;
    let fields: BTreeMap<String, &RawValue> =
        serde_json::from_str(strip_byte_order_mark(object)).map_err(|_| Failure::new(NOT_AN_OBJECT))?;
    let value = quoted(str::from_utf8(value.expose_secret()).map_err(Failure::internal)?)?;
    if fields.is_empty() {
        return Ok(Plaintext::new([b"{".as_slice(), &quoted(key)?, b":", &value, b"}"].concat()));
    }
    let old = fields.get(key).ok_or_else(|| Failure::new(KEY_MISSING))?.get();
    // The raw value borrows from `object`.
    let start = old.as_ptr().addr() - object.as_ptr().addr();
    let (before, rest) = object.as_bytes().split_at(start);
    let (_, after) = rest.split_at(old.len());
    Ok(Plaintext::new([before, &value, after].concat()))
}

fn quoted(text: &str) -> Result<Zeroizing<Vec<u8>>, Failure> {
    // Growing the buffer would leave behind a copy that is not zeroized.
    let mut json = Zeroizing::new(Vec::with_capacity(2 * text.len() + 2));
    serde_json::to_writer(&mut *json, text).map_err(Failure::internal)?;
    Ok(json)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rustls::pki_types::PrivatePkcs8KeyDer;
    use rustls::pki_types::pem::PemObject;

    use super::*;

    fn generate(format: GeneratedFormat, length: Option<u32>) -> Plaintext {
        Generator { format, length, key: None }.generate().unwrap()
    }

    fn replace(object: &str) -> Result<String, String> {
        let replaced = with_key(object.as_bytes(), "token", &Plaintext::copy_from(b"new\n"));
        let replaced = replaced.map_err(|failure| failure.message)?;
        Ok(String::from_utf8(replaced.expose_secret().to_vec()).unwrap())
    }

    #[test]
    fn text_has_its_length_and_uses_the_whole_alphabet() {
        for (format, alphabet) in [
            (GeneratedFormat::Password, LETTERS_AND_DIGITS),
            (GeneratedFormat::Hex, HEX_DIGITS),
            (GeneratedFormat::Base64, BASE64_DIGITS),
        ] {
            assert_eq!(generate(format, None).len(), 64);
            assert_eq!(generate(format, Some(17)).len(), 17);
            let text = generate(format, Some(4_096));
            assert_eq!(BTreeSet::from_iter(text.expose_secret()), BTreeSet::from_iter(alphabet), "{format:?}");
        }
    }

    #[test]
    fn private_key_is_pkcs8_v1() {
        let pem = generate(GeneratedFormat::Ed25519, None);
        let key = PrivatePkcs8KeyDer::from_pem_slice(pem.expose_secret()).unwrap();
        let (header, seed) = key.secret_pkcs8_der().split_at(16);
        // From the example in RFC 8410.
        assert_eq!(hex::encode(header), "302e020100300506032b657004220420");
        assert_eq!(seed.len(), 32);
    }

    #[test]
    fn only_the_key_changes() {
        let object = "\u{feff}{\"z\": 1.10, \"tok\\u0065n\" : [1],\n \"a\": {\"token\": 1e400}}\n";
        assert_eq!(replace(object).unwrap(), object.replace("[1]", r#""new\n""#));
        assert_eq!(replace("{ }").unwrap(), r#"{"token":"new\n"}"#);
    }

    #[test]
    fn value_without_the_key_is_rejected() {
        for value in ["text", "[]", "\"token\"", "null", "{\"token\": 1} x"] {
            assert_eq!(replace(value).unwrap_err(), NOT_AN_OBJECT, "{value}");
        }
        assert_eq!(replace(r#"{"Token": 1}"#).unwrap_err(), KEY_MISSING);
    }
}
