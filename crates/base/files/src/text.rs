//! Reads text files in UTF-8 or UTF-16, with or without a byte-order mark.

use std::fs::File;
use std::io::{self, Read};
use std::path::Path;

use anyhow::Context;
use types::text::decode;
use zeroize::Zeroize;

/// Maximum size of a text file.
const MAX_FILE_BYTES: usize = 16 << 20;

/// Reads and decodes a text file. Errors include the path but never the contents.
pub fn read_text(path: &Path) -> anyhow::Result<String> {
    decode(read_bytes(path)?).with_context(|| format!("cannot read {}", path.display()))
}

/// Reads a file of limited size without decoding it.
pub fn read_bytes(path: &Path) -> anyhow::Result<Vec<u8>> {
    let read = || -> anyhow::Result<Vec<u8>> {
        let file = File::open(path)?;
        let bytes = usize::try_from(file.metadata()?.len()).unwrap_or(MAX_FILE_BYTES);
        // Allocate once, so that reallocation leaves no partial copy of a key in freed memory.
        read_into(Vec::with_capacity(bytes.min(MAX_FILE_BYTES) + 1), file, MAX_FILE_BYTES)
    };
    read().with_context(|| {
        #[cfg(unix)]
        if let Some(rejection) = crate::ownership::explain_denied_access([path], rustix::fs::Access::READ_OK) {
            return format!("cannot read {} ({rejection})", path.display());
        }
        format!("cannot read {}", path.display())
    })
}

/// Reads and decodes at most `max` bytes of text. Not for secrets: the buffer may be reallocated.
pub fn read_text_from(source: impl Read, max: usize) -> anyhow::Result<String> {
    Ok(decode(read_into(Vec::new(), source, max)?)?)
}

fn read_into(mut bytes: Vec<u8>, source: impl Read, max: usize) -> anyhow::Result<Vec<u8>> {
    let read: io::Result<usize> = source.take(max as u64 + 1).read_to_end(&mut bytes);
    if read.is_err() || bytes.len() > max {
        bytes.zeroize();
        read?;
        anyhow::bail!("it exceeds the maximum size of {max} bytes");
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns `text` in the encodings that Windows programs produce.
    fn saved_forms(text: &str) -> [Vec<u8>; 4] {
        let utf16 = |bytes: fn(u16) -> [u8; 2]| -> Vec<u8> {
            ['\u{feff}'].into_iter().chain(text.chars()).collect::<String>().encode_utf16().flat_map(bytes).collect()
        };
        [text.into(), format!("\u{feff}{text}").into(), utf16(u16::to_le_bytes), utf16(u16::to_be_bytes)]
    }

    #[test]
    fn all_encodings_decode_identically() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("text");
        for text in ["", "a\r\nb\n", "Schlüssel 鍵 🔑\n"] {
            for form in saved_forms(text) {
                std::fs::write(&path, &form).unwrap();
                assert_eq!(read_text(&path).unwrap(), text, "{form:?}");
            }
        }
    }

    #[test]
    fn oversized_text_is_rejected() {
        assert_eq!(read_text_from(&b"abc"[..], 3).unwrap(), "abc");
        let long = read_text_from(&b"abcd"[..], 3).unwrap_err();
        assert!(long.to_string().contains("exceeds the maximum size of 3 bytes"), "{long}");
    }

    #[test]
    fn read_error_includes_path() {
        let missing = read_text(Path::new("/no/such/file")).unwrap_err();
        assert!(missing.to_string().contains("/no/such/file"), "{missing:#}");
        assert!(missing.chain().any(|cause| cause.is::<io::Error>()));
    }
}
