//! PEM (RFC 7468) parsing, shared by the server, the CLI and the client library.
//!
//! TLS libraries skip every line that is not exactly a BEGIN line, so a bundle silently loses a certificate that is
//! indented, follows a byte-order mark or shares a line with the previous one. This module finds the blocks and returns
//! them in canonical form for those libraries to decode. PEM is ASCII, so dropping all other bytes also handles UTF-16
//! and files that were concatenated from several encodings.
//!
//! Errors never quote the input, which may contain a private key.

use zeroize::Zeroizing;

use crate::text::line_of;

const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";
const DASHES: &str = "-----";
const LINE_CHARS: usize = 64;
const CERTIFICATE: &str = "CERTIFICATE";
const PRIVATE_KEYS: [&str; 3] = ["PRIVATE KEY", "RSA PRIVATE KEY", "EC PRIVATE KEY"];
/// DER tags that distinguish the binary formats.
const INTEGER: u8 = 0x02;
const OBJECT_ID: u8 = 0x06;
const SEQUENCE: u8 = 0x30;

/// Why a file cannot be parsed as PEM. Numeric fields are line numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PemError {
    /// The file contains only whitespace.
    #[error("it is empty")]
    Empty,
    #[error("it is not PEM: it has no `-----BEGIN` line")]
    NoBlock,
    #[error(transparent)]
    Binary(BinaryFormat),
    /// A block has an unexpected type. The string describes the block and how to convert it.
    #[error("line {0} starts {1}")]
    OtherContent(usize, &'static str),
    #[error("the END line is missing for the block that starts on line {0}")]
    MissingEnd(usize),
    /// A BEGIN or END line that belongs to no block.
    #[error("line {0} is a malformed or unmatched BEGIN or END line: both need five hyphens on each side")]
    Boundary(usize),
    /// A block on a single line.
    #[error("the line breaks are missing on line {0}, or are written as a literal \\n")]
    SingleLine(usize),
    #[error("line {0} is not valid base64")]
    Base64(usize),
    /// A block is shorter than the length declared in its DER header.
    #[error("the block that starts on line {0} is incomplete: lines or characters are missing")]
    Truncated(usize),
}

/// A binary encoding of certificates or keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum BinaryFormat {
    /// X.509.
    #[error("it is a binary (DER) certificate: convert it to PEM with `openssl x509 -inform DER -in FILE`")]
    Certificate,
    /// PKCS #1, PKCS #8 or SEC 1.
    #[error("it is a binary (DER) private key: convert it to PEM with `openssl pkey -inform DER -in FILE`")]
    PrivateKey,
    /// A public key or an encrypted PKCS #8 key. Both start with an algorithm identifier.
    #[error(
        "it is an encrypted or public key in binary (DER) format: if it is a private key, convert it to unencrypted \
         PEM with `openssl pkey -inform DER -in FILE`"
    )]
    OtherKey,
    /// A `.p7b` file.
    #[error("it is a binary PKCS#7 bundle: convert it to PEM with `openssl pkcs7 -inform DER -print_certs -in FILE`")]
    Pkcs7,
    /// A `.p12` or `.pfx` file.
    #[error(
        "it is a PKCS#12 (.p12, .pfx) archive: extract the certificates with `openssl pkcs12 -nokeys -in FILE` and the \
         key with `openssl pkcs12 -nocerts -nodes -in FILE`"
    )]
    Pkcs12,
}

impl BinaryFormat {
    /// Recognizes a format by its first DER elements.
    pub(crate) fn detect(bytes: &[u8]) -> Option<Self> {
        let content = sequence(bytes)?.1;
        match content {
            [INTEGER, 1, 3, ..] => Some(Self::Pkcs12),
            [INTEGER, 1, 0 | 1, ..] => Some(Self::PrivateKey),
            [OBJECT_ID, ..] => Some(Self::Pkcs7),
            _ => match sequence(content)?.1 {
                [OBJECT_ID, ..] => Some(Self::OtherKey),
                [0xa0 | INTEGER, ..] => Some(Self::Certificate),
                _ => None,
            },
        }
    }
}

/// Returns all certificates in a file, as canonical PEM. Other blocks and text between blocks are skipped.
///
/// # Errors
/// [`PemError`] if there is no certificate, or a block is malformed.
pub fn certificates(file: &[u8]) -> Result<Vec<String>, PemError> {
    let text = ascii(file);
    let scan = Scan::of(&text)?;
    let blocks = scan.blocks.iter().filter(|block| block.label == CERTIFICATE);
    let certificates: Vec<String> = blocks.map(Block::canonical).collect::<Result<_, _>>()?;
    if certificates.is_empty() { Err(scan.why_missing(file, &text)) } else { Ok(certificates) }
}

/// Describes the first part of a file that [`certificates`] skips even though it may contain certificates. Earlier
/// releases accepted such bundles, so callers should log a warning rather than fail.
pub fn skipped_certificates(file: &[u8]) -> Option<PemError> {
    let text = ascii(file);
    let scan = Scan::of(&text).ok()?;
    let is_skipped =
        |block: &&Block<'_>| ["PKCS7", "CMS", "TRUSTED CERTIFICATE", "X509 CERTIFICATE"].contains(&block.label);
    scan.stray_boundary.or_else(|| scan.blocks.iter().find(is_skipped).map(Block::unexpected))
}

/// Returns the first unencrypted private key in a file, as canonical PEM.
///
/// # Errors
/// [`PemError`] if there is no such key, or a block is malformed.
pub fn private_key(file: &[u8]) -> Result<Zeroizing<String>, PemError> {
    let text = ascii(file);
    let mut scan = Scan::of(&text)?;
    if let Some(key) = scan.blocks.iter().find(|block| PRIVATE_KEYS.contains(&block.label) && !block.is_encrypted()) {
        return key.canonical().map(Zeroizing::new);
    }
    // If the file contains both an unusable key and a certificate, report the key, which better explains the failure.
    scan.blocks.sort_by_key(|block| !block.label.contains("PRIVATE KEY"));
    Err(scan.why_missing(file, &text))
}

/// Extracts the ASCII characters of a file and normalizes line breaks to LF.
fn ascii(file: &[u8]) -> Zeroizing<String> {
    let mut text = Zeroizing::new(String::with_capacity(file.len()));
    let mut previous = 0;
    for byte in file.iter().copied().filter(|byte| byte.is_ascii() && *byte != 0) {
        match (previous, byte) {
            (b'\r', b'\n') => {}
            (_, b'\r') => text.push('\n'),
            _ => text.push(char::from(byte)),
        }
        previous = byte;
    }
    text
}

struct Scan<'a> {
    blocks: Vec<Block<'a>>,
    stray_boundary: Option<PemError>,
}

struct Block<'a> {
    label: &'a str,
    body: &'a str,
    /// Line number of the BEGIN line.
    line: usize,
}

impl<'a> Scan<'a> {
    fn of(text: &'a str) -> Result<Self, PemError> {
        let mut scan = Self { blocks: Vec::new(), stray_boundary: None };
        let mut rest = text;
        let mut line = 1;
        while let Some((before, block)) = split_at_begin(rest) {
            scan.check_gap(before, line);
            line += before.matches('\n').count();
            let (block, after) = Block::parse(block, line)?;
            line += block.body.matches('\n').count();
            scan.blocks.push(block);
            rest = after;
        }
        scan.check_gap(rest, line);
        Ok(scan)
    }

    /// Looks for stray BEGIN or END lines in the text between two blocks, which starts on line `first`.
    fn check_gap(&mut self, gap: &str, first: usize) {
        let is_boundary = |line: &str| {
            let has_label = line.contains(CERTIFICATE) || line.contains("PRIVATE KEY");
            has_label && (line.contains("BEGIN") || line.contains("END")) && !is_comment(line)
        };
        let stray = gap.lines().position(is_boundary).map(|index| PemError::Boundary(first + index));
        self.stray_boundary = self.stray_boundary.or(stray);
    }

    fn why_missing(&self, file: &[u8], text: &str) -> PemError {
        let otherwise = if text.trim().is_empty() { PemError::Empty } else { PemError::NoBlock };
        let binary = || BinaryFormat::detect(file).map(PemError::Binary);
        self.stray_boundary.or(self.blocks.first().map(Block::unexpected)).or_else(binary).unwrap_or(otherwise)
    }
}

/// Splits around the first `-----BEGIN ` that is not commented out.
fn split_at_begin(text: &str) -> Option<(&str, &str)> {
    let mut offset = 0;
    for line in text.split_inclusive('\n') {
        if let Some(at) = line.find(BEGIN).filter(|_| !is_comment(line)) {
            return Some((&text[..offset + at], &text[offset + at + BEGIN.len()..]));
        }
        offset += line.len();
    }
    None
}

fn is_comment(line: &str) -> bool {
    ["#", ";", "//"].iter().any(|start| line.trim_start().starts_with(start))
}

impl<'a> Block<'a> {
    /// Parses the text that follows `-----BEGIN `. Also returns the text after the block.
    fn parse(text: &'a str, line: usize) -> Result<(Self, &'a str), PemError> {
        let start = text.split_once(DASHES).filter(|(label, _)| !label.contains('\n'));
        let (label, rest) = start.ok_or(PemError::Boundary(line))?;
        let whole = rest.split_once(&format!("{END}{label}{DASHES}")).filter(|(body, _)| !body.contains(BEGIN));
        let (body, after) = whole.ok_or(PemError::MissingEnd(line))?;
        // Earlier releases accepted a CA certificate whose lines were joined with spaces.
        if body.contains("\\n") || (label != CERTIFICATE && !body.contains('\n')) {
            return Err(PemError::SingleLine(line));
        }
        Ok((Self { label, body, line }, after))
    }

    fn is_encrypted(&self) -> bool {
        self.label == "ENCRYPTED PRIVATE KEY" || self.body.contains(",ENCRYPTED")
    }

    /// Returns the block without indentation, wrapped at 64 characters.
    fn canonical(&self) -> Result<String, PemError> {
        let Self { label, body, line } = *self;
        if let Some(at) = body.find(|c: char| !(c.is_ascii_alphanumeric() || c.is_whitespace() || "+/=".contains(c))) {
            return Err(PemError::Base64(line - 1 + line_of(body.as_bytes(), at)));
        }
        let digits = || body.chars().filter(|c| !c.is_whitespace());
        if is_truncated(digits().filter(|c| *c != '=')) {
            return Err(PemError::Truncated(line));
        }
        // Preallocate, so that no reallocation leaves part of a key in freed memory.
        let mut pem = String::with_capacity(2 * (BEGIN.len() + label.len() + DASHES.len() + body.len() + 1));
        pem.extend([BEGIN, label, DASHES]);
        for (index, digit) in digits().enumerate() {
            if index.is_multiple_of(LINE_CHARS) {
                pem.push('\n');
            }
            pem.push(digit);
        }
        pem.extend(["\n", END, label, DASHES, "\n"]);
        Ok(pem)
    }

    /// Returns the error to report if this block appears in place of the expected one.
    fn unexpected(&self) -> PemError {
        let content = match self.label {
            _ if self.is_encrypted() => "an encrypted private key: decrypt it with `openssl pkey -in FILE`",
            CERTIFICATE => "a certificate, but the file has no private key",
            label if PRIVATE_KEYS.contains(&label) => "a private key, but the file has no certificate",
            "PKCS7" | "CMS" => "a PKCS#7 bundle: convert it with `openssl pkcs7 -print_certs -in FILE`",
            "TRUSTED CERTIFICATE" | "X509 CERTIFICATE" => {
                "a certificate in an OpenSSL-specific format: convert it with `openssl x509 -in FILE`"
            }
            "CERTIFICATE REQUEST" | "NEW CERTIFICATE REQUEST" => "a certificate signing request, which a CA must sign",
            "PUBLIC KEY" | "RSA PUBLIC KEY" => "a public key, which is neither a certificate nor a private key",
            "OPENSSH PRIVATE KEY" => "an OpenSSH key, which TLS cannot use",
            _ => "a block that is neither a certificate nor a supported private key",
        };
        PemError::OtherContent(self.line, content)
    }
}

/// Returns whether the base64 data encodes fewer bytes than its DER header declares.
fn is_truncated(digits: impl Iterator<Item = char> + Clone) -> bool {
    const ALPHABET: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    const HEADER_DIGITS: usize = 8;
    let count = digits.clone().count();
    let append = |bits: u64, digit| (bits << 6) | ALPHABET.find(digit).unwrap_or(0) as u64;
    let header = digits.take(HEADER_DIGITS).fold(0, append).to_be_bytes();
    count < HEADER_DIGITS || sequence(&header[2..]).is_some_and(|(length, _)| count * 3 / 4 < length)
}

/// Parses the header of a DER sequence. Returns the declared length including the header, and the bytes after it.
fn sequence(bytes: &[u8]) -> Option<(usize, &[u8])> {
    let [SEQUENCE, first, rest @ ..] = bytes else { return None };
    match usize::from(*first).checked_sub(0x80) {
        None => Some((2 + usize::from(*first), rest)),
        Some(width @ 0..=3) => {
            let (length, content) = rest.split_at_checked(width)?;
            Some((2 + width + length.iter().fold(0, |sum, byte| (sum << 8) | usize::from(*byte)), content))
        }
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests;
