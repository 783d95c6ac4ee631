//! An identity provider's signing keys, as a JWKS (RFC 7517).
//!
//! Each key determines its own allowed algorithms. This prevents algorithm confusion: a token cannot select `none`, or
//! a MAC keyed with a public key.

use aws_lc_rs::signature::{
    ECDSA_P256_SHA256_FIXED, ECDSA_P384_SHA384_FIXED, ECDSA_P521_SHA512_FIXED, ED25519, RSA_PKCS1_2048_8192_SHA256,
    RSA_PKCS1_2048_8192_SHA384, RSA_PKCS1_2048_8192_SHA512, RSA_PSS_2048_8192_SHA256, RSA_PSS_2048_8192_SHA384,
    RSA_PSS_2048_8192_SHA512, RsaPublicKeyComponents, UnparsedPublicKey,
};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::Deserialize;
use types::limits;

/// The keys that may sign a token.
#[derive(Debug)]
pub(crate) struct Keys(Vec<Key>);

#[derive(Debug)]
struct Key {
    id: Option<String>,
    /// The algorithm that the provider declares for the key. If none is declared, all algorithms for its key type.
    algorithms: Vec<Algorithm>,
    material: Material,
}

#[derive(Debug)]
enum Material {
    Rsa {
        modulus: Vec<u8>,
        exponent: Vec<u8>,
    },
    /// An uncompressed elliptic-curve point, or an Ed25519 public key.
    Curve(Vec<u8>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Algorithm {
    Rs256,
    Rs384,
    Rs512,
    Ps256,
    Ps384,
    Ps512,
    Es256,
    Es384,
    Es512,
    EdDsa,
}

impl Algorithm {
    /// Parses an `alg` value. Returns `None` for unsupported algorithms.
    pub(super) fn named(name: &str) -> Option<Self> {
        Some(match name {
            "RS256" => Self::Rs256,
            "RS384" => Self::Rs384,
            "RS512" => Self::Rs512,
            "PS256" => Self::Ps256,
            "PS384" => Self::Ps384,
            "PS512" => Self::Ps512,
            "ES256" => Self::Es256,
            "ES384" => Self::Es384,
            "ES512" => Self::Es512,
            "EdDSA" => Self::EdDsa,
            _ => return None,
        })
    }
}

/// The JWK fields that we use.
#[derive(Deserialize)]
struct Jwk {
    kty: Option<String>,
    kid: Option<String>,
    #[serde(rename = "use")]
    usage: Option<String>,
    alg: Option<String>,
    crv: Option<String>,
    n: Option<String>,
    e: Option<String>,
    x: Option<String>,
    y: Option<String>,
    /// The private part of an RSA or elliptic-curve key.
    d: Option<serde::de::IgnoredAny>,
    /// A symmetric key.
    k: Option<serde::de::IgnoredAny>,
}

#[derive(Deserialize)]
struct Jwks {
    keys: Vec<Jwk>,
}

impl Keys {
    /// Parses a JWKS, skipping keys that are unsupported or not meant for signing.
    ///
    /// # Errors
    /// A description of the problem.
    pub(crate) fn parse(text: &[u8]) -> Result<Self, &'static str> {
        if text.len() > limits::IDENTITY_DOCUMENT_BYTES {
            return Err("The JWKS is too large. The limit is 64 KiB.");
        }
        let Jwks { keys } = serde_json::from_slice(text).map_err(|_| "The keys are not a valid JWKS.")?;
        if keys.len() > limits::KEYS_PER_PROVIDER {
            return Err("The JWKS contains too many keys. The limit is 64.");
        }
        let keys: Vec<Key> = keys.into_iter().filter_map(Key::of).collect();
        if keys.is_empty() {
            Err("The JWKS contains no signing key for a supported algorithm, such as RS256, ES256 or EdDSA.")
        } else {
            Ok(Self(keys))
        }
    }

    /// Rejects a JWKS with a private or symmetric key. Stored keys are readable with `GetOpenIDConnectProvider`.
    ///
    /// # Errors
    /// The reason, without any part of the key.
    pub(crate) fn ensure_public(text: &[u8]) -> Result<(), &'static str> {
        let Jwks { keys } = serde_json::from_slice(text).map_err(|_| "The keys are not a valid JWKS.")?;
        if keys.iter().any(|key| key.d.is_some() || key.k.is_some()) {
            return Err("The JWKS contains a private or symmetric key. Pass only the provider's public keys.");
        }
        Ok(())
    }

    /// Returns whether a key with this ID exists. Without an ID, returns whether there is exactly one key.
    pub(super) fn has(&self, id: Option<&str>) -> bool {
        self.of(id).is_some()
    }

    /// Verifies a signature with the given key, provided that the key allows `algorithm`.
    pub(super) fn verify(&self, id: Option<&str>, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        let key = self.of(id).filter(|key| key.algorithms.contains(&algorithm));
        key.is_some_and(|key| key.material.verify(algorithm, message, signature))
    }

    fn of(&self, id: Option<&str>) -> Option<&Key> {
        match (id, self.0.as_slice()) {
            (Some(id), keys) => keys.iter().find(|key| key.id.as_deref() == Some(id)),
            (None, [only]) => Some(only),
            (None, _) => None,
        }
    }
}

impl Key {
    fn of(jwk: Jwk) -> Option<Self> {
        if jwk.usage.is_some_and(|usage| usage != "sig") {
            return None;
        }
        let bytes = |text: &Option<String>| URL_SAFE_NO_PAD.decode(text.as_deref()?).ok();
        // Some libraries add a leading zero byte; see RFC 7518, section 6.3.1.1.
        let number = |text: &Option<String>| {
            let bytes = bytes(text)?;
            let first = bytes.iter().position(|byte| *byte != 0)?;
            Some(bytes.into_iter().skip(first).collect())
        };
        let point = |length: usize| {
            let x = bytes(&jwk.x)?;
            let y = bytes(&jwk.y)?;
            (x.len() == length && y.len() == length).then(|| Material::Curve([&[4][..], &x, &y].concat()))
        };
        let (fit, material): (&[Algorithm], Material) = match (jwk.kty.as_deref()?, jwk.crv.as_deref()) {
            ("RSA", _) => (
                &[
                    Algorithm::Rs256,
                    Algorithm::Rs384,
                    Algorithm::Rs512,
                    Algorithm::Ps256,
                    Algorithm::Ps384,
                    Algorithm::Ps512,
                ],
                Material::Rsa { modulus: number(&jwk.n)?, exponent: number(&jwk.e)? },
            ),
            ("EC", Some("P-256")) => (&[Algorithm::Es256], point(32)?),
            ("EC", Some("P-384")) => (&[Algorithm::Es384], point(48)?),
            ("EC", Some("P-521")) => (&[Algorithm::Es512], point(66)?),
            ("OKP", Some("Ed25519")) => (&[Algorithm::EdDsa], Material::Curve(bytes(&jwk.x)?)),
            _ => return None,
        };
        let algorithms = match jwk.alg.as_deref() {
            Some(name) => vec![Algorithm::named(name).filter(|named| fit.contains(named))?],
            None => fit.to_vec(),
        };
        Some(Self { id: jwk.kid, algorithms, material })
    }
}

impl Material {
    fn verify(&self, algorithm: Algorithm, message: &[u8], signature: &[u8]) -> bool {
        let verified = match (self, algorithm) {
            (Self::Rsa { modulus, exponent }, _) => {
                let parameters = match algorithm {
                    Algorithm::Rs256 => &RSA_PKCS1_2048_8192_SHA256,
                    Algorithm::Rs384 => &RSA_PKCS1_2048_8192_SHA384,
                    Algorithm::Rs512 => &RSA_PKCS1_2048_8192_SHA512,
                    Algorithm::Ps256 => &RSA_PSS_2048_8192_SHA256,
                    Algorithm::Ps384 => &RSA_PSS_2048_8192_SHA384,
                    Algorithm::Ps512 => &RSA_PSS_2048_8192_SHA512,
                    Algorithm::Es256 | Algorithm::Es384 | Algorithm::Es512 | Algorithm::EdDsa => return false,
                };
                RsaPublicKeyComponents { n: modulus, e: exponent }.verify(parameters, message, signature)
            }
            (Self::Curve(key), Algorithm::Es256) => {
                UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, key).verify(message, signature)
            }
            (Self::Curve(key), Algorithm::Es384) => {
                UnparsedPublicKey::new(&ECDSA_P384_SHA384_FIXED, key).verify(message, signature)
            }
            (Self::Curve(key), Algorithm::Es512) => {
                UnparsedPublicKey::new(&ECDSA_P521_SHA512_FIXED, key).verify(message, signature)
            }
            (Self::Curve(key), Algorithm::EdDsa) => UnparsedPublicKey::new(&ED25519, key).verify(message, signature),
            (Self::Curve(_), _) => return false,
        };
        verified.is_ok()
    }
}
