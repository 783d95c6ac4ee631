//! The protocol between the server and the PKCS#11 helper: alternating requests and responses, framed as
//! `length u32 | bytes`.

use std::io::{self, Read, Write};

use zeroize::Zeroizing;

use crate::encoding::{Reader, put_prefixed};
use crate::memory::KEY_BYTES;

/// Maximum frame size, which is less than a pipe's capacity.
const MAX_FRAME_BYTES: usize = 16 << 10;
/// Maximum length of an error message from the helper.
const MAX_TEXT_BYTES: usize = 1 << 10;

#[derive(Debug, PartialEq, Eq)]
pub(super) enum Request<'a> {
    /// Load the module, log in, and find or create the key.
    Open { module: &'a [u8], token: &'a [u8], key: &'a [u8], pin_file: &'a [u8], create: bool },
    /// Encrypt a key. The response is `length u16 | IV | ciphertext`.
    Encrypt { aad: &'a [u8], plaintext: &'a [u8; KEY_BYTES] },
    /// Decrypt a key. The response is the key.
    Decrypt { iv: &'a [u8], aad: &'a [u8], ciphertext: &'a [u8] },
    /// Check that the key works. The response is empty.
    Check,
}

impl<'a> Request<'a> {
    /// # Panics
    /// If a field is 64 KiB or longer, which paths, labels and AADs never are.
    pub(super) fn encode(&self) -> Zeroizing<Vec<u8>> {
        let mut out = Zeroizing::new(Vec::with_capacity(MAX_FRAME_BYTES));
        match *self {
            Self::Open { module, token, key, pin_file, create } => {
                out.extend_from_slice(&[1, u8::from(create)]);
                for text in [module, token, key, pin_file] {
                    put_prefixed(&mut out, text);
                }
            }
            Self::Encrypt { aad, plaintext } => {
                out.push(2);
                put_prefixed(&mut out, aad);
                out.extend_from_slice(plaintext);
            }
            Self::Decrypt { iv, aad, ciphertext } => {
                out.push(3);
                for bytes in [iv, aad, ciphertext] {
                    put_prefixed(&mut out, bytes);
                }
            }
            Self::Check => out.push(4),
        }
        out
    }

    pub(super) fn decode(frame: &'a [u8]) -> Option<Self> {
        let mut reader = Reader::new(frame);
        let request = match reader.u8()? {
            1 => {
                let create = match reader.u8()? {
                    0 => false,
                    1 => true,
                    _ => return None,
                };
                let mut text = || reader.prefixed();
                Self::Open { module: text()?, token: text()?, key: text()?, pin_file: text()?, create }
            }
            2 => Self::Encrypt { aad: reader.prefixed()?, plaintext: reader.array()? },
            3 => Self::Decrypt { iv: reader.prefixed()?, aad: reader.prefixed()?, ciphertext: reader.prefixed()? },
            4 => Self::Check,
            _ => return None,
        };
        reader.rest().is_empty().then_some(request)
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) enum HelperResponse {
    Done(Zeroizing<Vec<u8>>),
    /// The ciphertext failed authentication.
    Refused,
    /// The token rejected the PIN.
    PinRefused,
    /// The token has no key with that label.
    NoKey,
    /// Any other error.
    Failed(String),
}

impl HelperResponse {
    pub(super) fn encode(&self) -> Zeroizing<Vec<u8>> {
        let mut out = Zeroizing::new(Vec::with_capacity(MAX_FRAME_BYTES));
        match self {
            Self::Done(body) => {
                out.push(0);
                out.extend_from_slice(body);
            }
            Self::Refused => out.push(1),
            Self::PinRefused => out.push(2),
            Self::NoKey => out.push(4),
            Self::Failed(why) => {
                out.push(3);
                out.extend(why.bytes().take(MAX_TEXT_BYTES));
            }
        }
        out
    }

    pub(super) fn decode(frame: &[u8]) -> Option<Self> {
        let (kind, body) = frame.split_first()?;
        match kind {
            0 => Some(Self::Done(Zeroizing::new(body.to_vec()))),
            1 => body.is_empty().then_some(Self::Refused),
            2 => body.is_empty().then_some(Self::PinRefused),
            4 => body.is_empty().then_some(Self::NoKey),
            3 if body.len() <= MAX_TEXT_BYTES => {
                // Sanitize the text, which appears in error messages and logs.
                let text = String::from_utf8_lossy(body);
                Some(Self::Failed(text.chars().map(|char| if char.is_control() { ' ' } else { char }).collect()))
            }
            _ => None,
        }
    }
}

/// Reads a frame.
///
/// # Errors
/// `UnexpectedEof` at the end of the input, or `InvalidData` if the frame exceeds the size limit.
pub(super) fn read_frame(input: &mut impl Read) -> io::Result<Zeroizing<Vec<u8>>> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let length = u32::from_le_bytes(length);
    let bytes = usize::try_from(length).ok().filter(|bytes| *bytes <= MAX_FRAME_BYTES);
    let bytes = bytes.ok_or_else(|| {
        io::Error::new(io::ErrorKind::InvalidData, format!("a frame of {length} bytes exceeds the size limit"))
    })?;
    let mut frame = Zeroizing::new(vec![0; bytes]);
    input.read_exact(&mut frame)?;
    Ok(frame)
}

/// Writes a frame with a single `write_all`.
///
/// # Errors
/// `InvalidInput` if the frame exceeds the size limit.
pub(super) fn write_frame(output: &mut impl Write, frame: &[u8]) -> io::Result<()> {
    let length = u32::try_from(frame.len()).ok().filter(|_| frame.len() <= MAX_FRAME_BYTES);
    let length = length.ok_or(io::ErrorKind::InvalidInput)?;
    let mut out = Zeroizing::new(Vec::with_capacity(4 + frame.len()));
    out.extend_from_slice(&length.to_le_bytes());
    out.extend_from_slice(frame);
    output.write_all(&out)?;
    output.flush()
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn requests_round_trip() {
        for request in [
            Request::Open { module: b"/lib.so", token: b"t", key: b"k", pin_file: b"/pin", create: true },
            Request::Open { module: b"", token: b"", key: b"", pin_file: b"", create: false },
            Request::Encrypt { aad: b"aad", plaintext: &[7; KEY_BYTES] },
            Request::Decrypt { iv: b"iv", aad: b"aad", ciphertext: b"ciphertext" },
            Request::Check,
        ] {
            let frame = request.encode();
            assert_eq!(Request::decode(&frame).as_ref(), Some(&request));
            for length in 0..frame.len() {
                assert_eq!(Request::decode(&frame[..length]), None, "{length} bytes of {request:?}");
            }
            assert_eq!(Request::decode(&[&frame[..], &[0]].concat()), None);
        }
    }

    #[test]
    fn responses_round_trip_without_control_characters() {
        let key = HelperResponse::Done(Zeroizing::new(vec![1, 2, 3]));
        for response in [
            key,
            HelperResponse::Refused,
            HelperResponse::PinRefused,
            HelperResponse::NoKey,
            HelperResponse::Failed("no token".to_owned()),
        ] {
            assert_eq!(HelperResponse::decode(&response.encode()), Some(response));
        }
        let hostile = HelperResponse::Failed("one\nline\u{1b}[2J".to_owned());
        assert_eq!(HelperResponse::decode(&hostile.encode()), Some(HelperResponse::Failed("one line [2J".to_owned())));
        let long = HelperResponse::Failed("é".repeat(MAX_TEXT_BYTES));
        assert!(matches!(HelperResponse::decode(&long.encode()), Some(HelperResponse::Failed(_))));
    }

    #[test]
    fn oversized_frames_are_rejected() {
        let too_long = vec![0; MAX_FRAME_BYTES + 1];
        let mut written = Vec::new();
        assert_eq!(write_frame(&mut written, &too_long).unwrap_err().kind(), io::ErrorKind::InvalidInput);
        assert!(written.is_empty());
        let announced = [&u32::MAX.to_le_bytes()[..], &too_long].concat();
        assert_eq!(read_frame(&mut announced.as_slice()).unwrap_err().kind(), io::ErrorKind::InvalidData);
    }

    proptest! {
        #[test]
        fn parsers_never_panic(bytes in vec(any::<u8>(), 0..2_048)) {
            if let Some(request) = Request::decode(&bytes) {
                prop_assert_eq!(&request.encode()[..], &bytes[..]);
            }
            let _ = HelperResponse::decode(&bytes);
            let _ = read_frame(&mut bytes.as_slice());
        }

        #[test]
        fn frames_round_trip_in_order(frames in vec(vec(any::<u8>(), 0..300), 0..5)) {
            let mut pipe = Vec::new();
            for frame in frames.iter() {
                write_frame(&mut pipe, frame).unwrap();
            }
            let mut rest = pipe.as_slice();
            for frame in &frames {
                prop_assert_eq!(&read_frame(&mut rest).unwrap()[..], &frame[..]);
            }
            prop_assert_eq!(read_frame(&mut rest).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        }
    }
}
