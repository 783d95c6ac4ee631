//! Reads bearer tokens and client secrets from files.

use std::path::Path;

use files::read_text;
use types::report::Usage;
use zeroize::Zeroizing;

/// Reads a file that contains a single token and trims surrounding whitespace.
///
/// # Errors
/// The error names the file and the cause, but never quotes the token.
pub fn read_token(path: &Path) -> anyhow::Result<String> {
    let text = Zeroizing::new(read_text(path)?);
    let token = text.trim();
    match problem(token) {
        Some(cause) => Err(Usage(format!("cannot read a token from {}: {cause}", path.display())).into()),
        None => Ok(token.to_owned()),
    }
}

/// Reads a file that contains an OAuth client secret and trims surrounding whitespace. Unlike a token, it may contain
/// any printable ASCII character.
///
/// # Errors
/// The error names the file and the cause, but never quotes the secret.
pub(crate) fn read_client_secret(path: &Path) -> anyhow::Result<String> {
    let text = Zeroizing::new(read_text(path)?);
    let cause = match text.trim() {
        "" => "it is empty",
        secret if secret.contains(['\n', '\r']) => "it has multiple lines. Save only the secret, on one line",
        secret => return Ok(secret.to_owned()),
    };
    Err(Usage(format!("cannot read the client secret from {}: {cause}", path.display())).into())
}

fn problem(token: &str) -> Option<&'static str> {
    Some(match token {
        "" => "it is empty",
        _ if token.starts_with('{') => "it is JSON. Save only the token",
        _ if token.starts_with(['"', '\'']) => "the token is in quotation marks. Remove them",
        _ if token.starts_with("Bearer ") => "it starts with `Bearer`. Save only the token",
        _ if token.contains(['\n', '\r']) => "it has multiple lines. Save only the token, on one line",
        _ if !token.bytes().all(|byte| byte.is_ascii_graphic()) => "it contains a space or a non-ASCII character",
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::input::testing::saved_forms;

    #[test]
    fn client_secret_is_one_trimmed_line() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("secret");
        let read = |content: &str| {
            std::fs::write(&path, content).unwrap();
            read_client_secret(&path).map_err(|error| error.to_string())
        };
        assert_eq!(read("{hunter 2\r\n").unwrap(), "{hunter 2");
        assert!(read("\n").unwrap_err().contains("it is empty"));
        let error = read("id\nhunter2").unwrap_err();
        assert!(error.contains("multiple lines") && !error.contains("hunter2"), "{error}");
    }

    #[test]
    fn token_is_trimmed_and_validated() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("token");
        for form in saved_forms("\n eyJ.hunter2.x \r\n\r\n") {
            std::fs::write(&path, form).unwrap();
            assert_eq!(read_token(&path).unwrap(), "eyJ.hunter2.x");
        }
        for (content, cause) in [
            ("\n", "it is empty"),
            ("\"hunter2\"", "quotation marks"),
            ("Bearer hunter2", "`Bearer`"),
            ("hunter2\nx", "multiple lines"),
            ("{\"token\":\"hunter2\"}", "JSON"),
        ] {
            std::fs::write(&path, content).unwrap();
            let error = read_token(&path).unwrap_err().to_string();
            assert!(error.contains("/token: ") && error.contains(cause) && !error.contains("hunter2"), "{error}");
        }
    }
}
