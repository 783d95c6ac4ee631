//! The keyring file format.
//!
//! ```text
//! "CKEYRING" | version u16 = 3 | cluster id 16
//! | wraps u8  | (provider kind u8 | id length u16 | id | added u64 | wrap length u16 | wrap)*
//! | terms u16 | (number u32 | created u64 | length u16 | sealed term)*
//! | SHA-256 of all preceding bytes
//! ```
//!
//! `created` and `added` are milliseconds since the Unix epoch, or 0 if unknown: version 1 has no `created`, and
//! versions 1 and 2 have no `added`. If no provider has a date, the keyring is written as version 2, which older
//! releases can read. Each `wrap` is a wrapped root key. These appear in the order in which they were added, and terms
//! are sorted by number. The checksum only detects corruption; each wrapped key and term is authenticated individually.

use sha2::{Digest, Sha256};
use types::{ClusterId, Timestamp};

use super::{Keyring, MAX_ID_BYTES, MAX_TERMS, MAX_WRAP_BYTES, MAX_WRAPS, SealedTerm, Wrap};
use crate::encoding::{Reader, put_prefixed};
use crate::provider::{ProviderKind, ProviderName};

const MAGIC: &[u8; 8] = b"CKEYRING";
const VERSION: u16 = 3;
/// The last version without the `added` field.
const WITHOUT_ADDED: u16 = 2;
/// The oldest supported version.
const FIRST_VERSION: u16 = 1;
pub(super) const CHECKSUM_BYTES: usize = 32;
const MAX_SEALED_TERM_BYTES: usize = 256;

/// Why bytes are not a valid keyring.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum KeyringFormatError {
    #[error("it does not start with the keyring magic number")]
    Magic,
    #[error("it has unknown format version {0}; if a newer release wrote it, run that release")]
    Version(u16),
    #[error("its checksum does not match")]
    Checksum,
    /// The checksum matches, but the content violates the format.
    #[error("{0}")]
    Rule(&'static str),
}

impl Keyring {
    /// Serializes the keyring.
    ///
    /// # Correctness
    /// The result contains no plaintext key, so it may be sent to a joining node.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = Vec::new();
        out.extend_from_slice(MAGIC);
        let version = if self.wraps.iter().any(|wrap| wrap.added.is_some()) { VERSION } else { WITHOUT_ADDED };
        out.extend_from_slice(&version.to_le_bytes());
        out.extend_from_slice(&self.cluster.0);
        out.push(u8::try_from(self.wraps.len()).expect("the number of wrapped root keys is checked on insertion"));
        for wrap in &self.wraps {
            out.push(wrap.name.kind as u8);
            put_prefixed(&mut out, wrap.name.id.as_bytes());
            if version > WITHOUT_ADDED {
                out.extend_from_slice(&millis(wrap.added).to_le_bytes());
            }
            put_prefixed(&mut out, &wrap.wrapped);
        }
        let terms = u16::try_from(self.terms.len()).expect("the number of terms is checked on insertion");
        out.extend_from_slice(&terms.to_le_bytes());
        for term in &self.terms {
            out.extend_from_slice(&term.number.to_le_bytes());
            out.extend_from_slice(&millis(term.created).to_le_bytes());
            put_prefixed(&mut out, &term.sealed);
        }
        let checksum = Sha256::digest(&out);
        out.extend_from_slice(&checksum);
        out
    }

    /// Parses the output of [`Self::encode`]. Trailing bytes are rejected.
    pub fn decode(bytes: &[u8]) -> Result<Self, KeyringFormatError> {
        let mut reader = Reader::new(bytes);
        if reader.array() != Some(MAGIC) {
            return Err(KeyringFormatError::Magic);
        }
        // Check the version first, since another version may use a different checksum.
        let version = reader.u16().ok_or(KeyringFormatError::Checksum)?;
        if !(FIRST_VERSION..=VERSION).contains(&version) {
            return Err(KeyringFormatError::Version(version));
        }
        let (body, checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>().ok_or(KeyringFormatError::Checksum)?;
        if Sha256::digest(body).as_slice() != checksum {
            return Err(KeyringFormatError::Checksum);
        }
        let mut reader = Reader::new(body);
        reader.take(MAGIC.len() + size_of_val(&VERSION));
        let keyring = Self::decode_body(version, &mut reader)?;
        if !reader.rest().is_empty() {
            return Err(KeyringFormatError::Rule("it has trailing bytes"));
        }
        Ok(keyring)
    }

    fn decode_body(version: u16, reader: &mut Reader<'_>) -> Result<Self, KeyringFormatError> {
        const SHORT: KeyringFormatError = KeyringFormatError::Rule("it is truncated");
        let cluster = ClusterId(*reader.array().ok_or(SHORT)?);

        let wrap_count = usize::from(reader.u8().ok_or(SHORT)?);
        if !(1..=MAX_WRAPS).contains(&wrap_count) {
            return Err(KeyringFormatError::Rule("it must have 1 to 16 wrapped root keys"));
        }
        let mut wraps: Vec<Wrap> = Vec::with_capacity(wrap_count);
        for _ in 0..wrap_count {
            let wrap = Wrap::decode(version, reader)?;
            if wraps.iter().any(|other| other.name == wrap.name) {
                return Err(KeyringFormatError::Rule("it has two wrapped root keys for the same provider"));
            }
            wraps.push(wrap);
        }

        let term_count = usize::from(reader.u16().ok_or(SHORT)?);
        if !(1..=MAX_TERMS).contains(&term_count) {
            return Err(KeyringFormatError::Rule("it must have 1 to 1024 terms"));
        }
        let mut terms: Vec<SealedTerm> = Vec::with_capacity(term_count);
        for _ in 0..term_count {
            let number = reader.u32().ok_or(SHORT)?;
            let created = if version == FIRST_VERSION { 0 } else { reader.u64().ok_or(SHORT)? };
            let sealed = reader.prefixed().ok_or(SHORT)?.to_vec();
            if number <= terms.last().map_or(0, |last| last.number) {
                return Err(KeyringFormatError::Rule("its terms are not in order"));
            }
            if sealed.is_empty() || sealed.len() > MAX_SEALED_TERM_BYTES {
                return Err(KeyringFormatError::Rule("an encrypted term has an invalid length"));
            }
            let created = time(created);
            terms.push(SealedTerm { number, created, sealed });
        }
        Ok(Self { cluster, wraps, terms })
    }
}

impl Wrap {
    fn decode(version: u16, reader: &mut Reader<'_>) -> Result<Self, KeyringFormatError> {
        const SHORT: KeyringFormatError = KeyringFormatError::Rule("it is truncated");
        let kind = ProviderKind::from_number(reader.u8().ok_or(SHORT)?)
            .ok_or(KeyringFormatError::Rule("it has a provider of an unknown kind"))?;
        let id = std::str::from_utf8(reader.prefixed().ok_or(SHORT)?)
            .map_err(|_| KeyringFormatError::Rule("a provider ID is not valid UTF-8"))?;
        let added = if version > WITHOUT_ADDED { reader.u64().ok_or(SHORT)? } else { 0 };
        let wrapped = reader.prefixed().ok_or(SHORT)?;
        if id.is_empty() || id.len() > MAX_ID_BYTES {
            return Err(KeyringFormatError::Rule("a provider ID has an invalid length"));
        }
        if wrapped.is_empty() || wrapped.len() > MAX_WRAP_BYTES {
            return Err(KeyringFormatError::Rule("a wrapped root key has an invalid length"));
        }
        let name = ProviderName { kind, id: id.to_owned() };
        Ok(Self { name, added: time(added), wrapped: wrapped.to_vec() })
    }
}

fn millis(time: Option<Timestamp>) -> u64 {
    time.map_or(0, Timestamp::as_millis)
}

fn time(millis: u64) -> Option<Timestamp> {
    (millis > 0).then(|| Timestamp::from_millis(millis))
}
