//! Decoding of text files: UTF-8 or UTF-16, with or without a byte-order mark.

use zeroize::Zeroize;

use crate::pem::BinaryFormat;

/// The character that many Windows programs write at the start of a text file.
pub const BYTE_ORDER_MARK: &str = "\u{feff}";

/// Why a file is not valid text. Error messages never quote the file's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TextDecodeError {
    /// Invalid UTF-8 on the given line.
    #[error("line {0} is not UTF-8: save the file as UTF-8")]
    Encoding(usize),
    /// Invalid UTF-16 after a UTF-16 byte-order mark.
    #[error("it has a UTF-16 byte-order mark but is not valid UTF-16: save the file as UTF-8")]
    BrokenUtf16,
    /// A NUL character on the given line.
    #[error("line {0} has a NUL character, which suggests UTF-16 without a byte-order mark: save the file as UTF-8")]
    Nul(usize),
    /// A certificate or key in a binary encoding.
    #[error(transparent)]
    Binary(BinaryFormat),
}

/// Decodes the content of a file and removes its byte-order mark. Buffers that are not returned are zeroized.
pub fn decode(mut bytes: Vec<u8>) -> Result<String, TextDecodeError> {
    let binary = BinaryFormat::detect(&bytes);
    let decoded = match bytes.as_slice() {
        [0xff, 0xfe, rest @ ..] => decode_utf16(rest, u16::from_le_bytes),
        [0xfe, 0xff, rest @ ..] => decode_utf16(rest, u16::from_be_bytes),
        all => {
            let mark = if all.starts_with(BYTE_ORDER_MARK.as_bytes()) { BYTE_ORDER_MARK.len() } else { 0 };
            bytes.drain(..mark);
            decode_utf8(std::mem::take(&mut bytes))
        }
    };
    bytes.zeroize();
    decoded.and_then(reject_nul).map_err(|error| binary.map_or(error, TextDecodeError::Binary))
}

/// Removes all byte-order marks from the start of text that is already decoded, such as a secret's value.
pub fn strip_byte_order_mark(text: &str) -> &str {
    text.trim_start_matches(BYTE_ORDER_MARK)
}

fn reject_nul(mut text: String) -> Result<String, TextDecodeError> {
    let Some(at) = text.find('\0') else { return Ok(text) };
    let line = line_of(text.as_bytes(), at);
    text.zeroize();
    Err(TextDecodeError::Nul(line))
}

fn decode_utf8(bytes: Vec<u8>) -> Result<String, TextDecodeError> {
    String::from_utf8(bytes).map_err(|error| {
        let line = line_of(error.as_bytes(), error.utf8_error().valid_up_to());
        error.into_bytes().zeroize();
        TextDecodeError::Encoding(line)
    })
}

fn decode_utf16(bytes: &[u8], unit: fn([u8; 2]) -> u16) -> Result<String, TextDecodeError> {
    let (units, []) = bytes.as_chunks::<2>() else { return Err(TextDecodeError::BrokenUtf16) };
    // A UTF-16 code unit needs at most three bytes in UTF-8.
    let mut text = String::with_capacity(3 * units.len());
    for c in char::decode_utf16(units.iter().copied().map(unit)) {
        let Ok(c) = c else {
            text.zeroize();
            return Err(TextDecodeError::BrokenUtf16);
        };
        text.push(c);
    }
    Ok(text)
}

/// Returns the 1-based line number of the byte at offset `at`.
pub(crate) fn line_of(text: &[u8], at: usize) -> usize {
    1 + text.iter().take(at).filter(|byte| **byte == b'\n').count()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_text_is_rejected_with_the_cause() {
        for (bytes, why) in [
            (&b"one\ntwo \xe4\n"[..], TextDecodeError::Encoding(2)),
            (b"o\0n\0e\0", TextDecodeError::Nul(1)),
            (b"one\n\0", TextDecodeError::Nul(2)),
            (b"\xff\xfea", TextDecodeError::BrokenUtf16),
            (b"\xff\xfe\x00\xd8a\0", TextDecodeError::BrokenUtf16),
            // UTF-32.
            (b"\xff\xfe\0\0a\0\0\0", TextDecodeError::Nul(1)),
            (b"\x30\x82\x01\x90\x30\x82\x01\x36\xa0\x03", TextDecodeError::Binary(BinaryFormat::Certificate)),
        ] {
            assert_eq!(decode(bytes.to_vec()), Err(why), "{bytes:?}");
        }
    }
}
