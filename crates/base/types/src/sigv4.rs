//! The key derivation of AWS Signature Version 4, shared by everything that signs or verifies a request.

use hmac::{Hmac, KeyInit, Mac};
use sha2::Sha256;
use zeroize::Zeroizing;

pub const ALGORITHM: &str = "AWS4-HMAC-SHA256";
/// The last component of a credential scope.
pub const TERMINATOR: &str = "aws4_request";

/// Derives the key that signs requests to one service in one region on `day`, which has the format `YYYYMMDD`.
pub fn signing_key(secret_access_key: &[u8], day: &[u8], region: &str, service: &str) -> Zeroizing<[u8; 32]> {
    let initial = Zeroizing::new([b"AWS4", secret_access_key].concat());
    [region, service, TERMINATOR]
        .iter()
        .fold(hmac_sha256(&initial, day), |key, part| hmac_sha256(&*key, part.as_bytes()))
}

pub fn hmac_sha256(key: &[u8], message: &[u8]) -> Zeroizing<[u8; 32]> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("HMAC accepts keys of any length");
    mac.update(message);
    Zeroizing::new(mac.finalize().into_bytes().into())
}
