//! Tokens of password and single sign-on sessions, and of the role sessions that are derived from them.
//!
//! Such a token is used like an STS token, but also holds its [`Origin`], so that it is revoked together with the
//! password or the MFA device. It is encrypted under a separate context, so it cannot be taken for a token
//! without an origin.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use key_service::{Barrier, SealedKind};
use state::Lineage;
use zeroize::Zeroizing;

use super::{Claims, Origin, PREFIX, Session, decrypt, epoch_binding};

/// The first byte of the associated data.
const CONTEXT: u8 = 0x20;

/// Encrypts claims and their origin into a token. Returns the token and the size of its plaintext in bytes.
pub(crate) fn seal_with_origin(
    barrier: &Barrier,
    lineage: Option<Lineage>,
    claims: &Claims,
    origin: &Origin,
) -> (String, usize) {
    // The encoded origin is text without NUL characters.
    let bytes = Zeroizing::new([&origin.to_bytes()[..], &[0], &claims.encode()].concat());
    let sealed = barrier.seal(SealedKind::SessionToken, &context(lineage), &bytes);
    (format!("{PREFIX}{}", URL_SAFE_NO_PAD.encode(sealed)), bytes.len())
}

/// Decrypts the ciphertext of a token from [`seal_with_origin`].
pub(super) fn open(barrier: &Barrier, lineage: Option<Lineage>, sealed: &[u8]) -> Option<Session> {
    let (opened, term) = decrypt(barrier, SealedKind::SessionToken, &context(lineage), sealed)?;
    let mut parts = opened.splitn(2, |byte| *byte == 0);
    let origin = Origin::decode(parts.next()?)?;
    let claims = Claims::decode(parts.next()?)?;
    Some(Session { origin: Some(origin), ..Session::of(claims, term, None)? })
}

fn context(lineage: Option<Lineage>) -> Vec<u8> {
    [&[CONTEXT], epoch_binding(lineage.as_ref())].concat()
}
