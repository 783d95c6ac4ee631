//! Fuzz targets for session and web identity tokens. `tests/fuzz` drives them, and every test run replays their
//! corpora.

use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::{Barrier, SealedKind};
use types::{ClusterId, Timestamp};

use super::web_identity::Keys;
use super::web_identity::jwt::Token;
use crate::pipeline::authenticate::session::{PREFIX, Session};

/// The public keys of the provider that signed the corpus tokens. The private keys were discarded.
const KEYS: &[u8] = include_bytes!("../../../../../tests/fuzz/corpus/web_identity/keys.json");
/// The time at which the corpus tokens are valid.
const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);

/// Parses and verifies the input as a web identity token, and also parses it as a JWKS.
///
/// # Panics
/// If an invariant is violated.
pub fn web_identity(text: &[u8]) {
    static SIGNERS: LazyLock<Keys> = LazyLock::new(|| Keys::parse(KEYS).expect("the corpus JWKS is valid"));
    let keys = Keys::parse(text);
    for keys in [Some(&*SIGNERS), keys.as_ref().ok()].into_iter().flatten() {
        let verified = Token::parse(text).and_then(|token| token.verify(keys, &["sts.amazonaws.com".into()], NOW));
        match verified {
            // Without the private key, only a token that the provider really signed can pass.
            Ok(verified) => {
                assert_eq!(verified.subject, "system:serviceaccount:app:web");
                assert_eq!(verified.audience, "sts.amazonaws.com");
            }
            Err(error) => assert!(!error.message.is_empty() && error.message.len() < 400),
        }
    }
}

/// Decodes the input twice: as an untrusted session token, and as claims that the encryption barrier has authenticated.
///
/// # Panics
/// If an invariant is violated.
pub fn session(bytes: &[u8]) {
    static BARRIER: LazyLock<Barrier> = LazyLock::new(|| Barrier::ephemeral(ClusterId([1; 16])));
    if let Ok(token) = str::from_utf8(bytes) {
        assert!(Session::open(&BARRIER, None, token).is_none(), "session tokens cannot be forged");
    }
    let sealed = BARRIER.seal(SealedKind::SessionToken, b"", bytes);
    if let Some(session) = Session::open(&BARRIER, None, &format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(sealed))) {
        assert_eq!(*session.encode(), bytes, "the claims encoding is canonical");
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    /// Runs `check` on each corpus file and returns the number of files.
    fn for_each_of(corpus: &str, check: impl Fn(&[u8])) -> usize {
        let dir = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../tests/fuzz/corpus").join(corpus);
        std::fs::read_dir(dir).unwrap().map(|file| check(&std::fs::read(file.unwrap().path()).unwrap())).count()
    }

    #[test]
    fn web_identity_corpus_passes() {
        assert!(for_each_of("web_identity", super::web_identity) >= 5);
    }

    #[test]
    fn session_corpus_passes() {
        assert!(for_each_of("session", super::session) >= 5);
    }
}
