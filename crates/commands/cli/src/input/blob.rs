//! Reads ciphertexts and signatures, which are saved as base64.

use std::fs::File;
use std::io;
use std::path::Path;

use anyhow::Context;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use files::read_text_from;
use types::report::Usage;
use types::text::TextDecodeError;

/// Maximum size of the input. Leaves room for line breaks plus a small margin, so that an oversized value is reported
/// by the server.
const MAX_TEXT_BYTES: usize = 16 << 10;

/// Reads a ciphertext from a file, or from stdin if `path` is `None` or `-`.
pub(crate) fn read_ciphertext(path: Option<&Path>) -> anyhow::Result<Vec<u8>> {
    read(path, "ciphertext", "CiphertextBlob")
}

/// Reads a signature from a file, or from stdin if `path` is `-`.
pub(crate) fn read_signature(path: &Path) -> anyhow::Result<Vec<u8>> {
    read(Some(path), "signature", "Signature")
}

/// `field` names the value in the JSON output that users may pass by mistake.
fn read(path: Option<&Path>, what: &str, field: &str) -> anyhow::Result<Vec<u8>> {
    let (text, source) = match path {
        Some(path) if path.as_os_str() != "-" => {
            let file = File::open(path).with_context(|| format!("cannot open {}", path.display()))?;
            (read_text_from(file, MAX_TEXT_BYTES), path.display().to_string())
        }
        Some(_) | None => (read_text_from(io::stdin().lock(), MAX_TEXT_BYTES), "stdin".to_owned()),
    };
    let blob = match text {
        Ok(text) => decode(&text, field).map_err(|cause| Usage(cause).into()),
        Err(error) if error.is::<TextDecodeError>() => {
            Err(anyhow::anyhow!("it is not text. If it is a binary {what}, convert it with `base64`"))
        }
        Err(error) => Err(error),
    };
    blob.with_context(|| format!("cannot read the base64 {what} from {source}"))
}

fn decode(text: &str, field: &str) -> Result<Vec<u8>, String> {
    let is_foreign = |c: char| !(c.is_ascii_alphanumeric() || c.is_whitespace() || "+/=".contains(c));
    let dense: String = text.split_whitespace().collect();
    if dense.is_empty() {
        return Err("it is empty".to_owned());
    }
    if dense.starts_with(['{', '"']) {
        return Err(format!("it is JSON. Pass only the {field}, without quotation marks"));
    }
    if let Some(index) = text.lines().position(|line| line.contains(is_foreign)) {
        return Err(format!("line {} is not base64", index + 1));
    }
    BASE64.decode(dense).map_err(|_| "it is not base64: its length or padding is wrong".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::testing::saved_forms;

    #[test]
    fn ciphertext_input_is_bounded_base64() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("blob");
        let read = |text: &str| {
            std::fs::write(&path, text).unwrap();
            read_ciphertext(Some(&path))
        };
        assert_eq!(read("Zm9v\nYmFy\r\n").unwrap(), b"foobar");
        assert!(format!("{:#}", read("\r\n").unwrap_err()).ends_with("blob: it is empty"));
        assert!(read("Zm9v!").unwrap_err().is::<Usage>());
        assert!(read(&"A".repeat(20 << 10)).is_err());
    }

    #[test]
    fn signature_is_read_as_editors_save_it() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("app.sig");
        let read = |content: &[u8]| {
            std::fs::write(&path, content).unwrap();
            read_signature(&path).map_err(|error| format!("{error:#}"))
        };
        for form in ["Zm9vYmE=", "Zm9vYmE=\n", " Zm9v\r\n YmE=\r\n\r\n"].into_iter().flat_map(saved_forms) {
            assert_eq!(read(&form).unwrap(), b"fooba");
        }
        for (content, cause) in [
            (&b"\x30\x44\x02\x20\xff\x00"[..], "convert it with `base64`"),
            (b"{\"Signature\": \"Zm9v\"}", "Pass only the Signature"),
            (b"Zm9vY", "length or padding"),
        ] {
            let error = read(content).unwrap_err();
            assert!(error.contains("app.sig: ") && error.contains(cause), "{error}");
        }
    }
}
