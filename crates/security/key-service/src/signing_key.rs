//! Key pairs for ECDSA, Ed25519 and RSA signatures.
//!
//! Encodings follow AWS KMS: ECDSA signatures are DER, a public key is a DER SubjectPublicKeyInfo, and a PSS salt is as
//! long as the digest. Private keys are sealed as PKCS #8.

use std::fmt;

use aws_lc_rs::digest::{self, Digest};
use aws_lc_rs::encoding::{AsDer, Pkcs8V1Der, PublicKeyX509Der};
use aws_lc_rs::error::{KeyRejected, Unspecified};
use aws_lc_rs::rsa::KeySize;
use aws_lc_rs::signature::{
    self, EcdsaKeyPair, EcdsaSigningAlgorithm, Ed25519KeyPair, KeyPair, ParsedPublicKey, RsaEncoding, RsaKeyPair,
    VerificationAlgorithm,
};
use types::{KeySpec, MessageType, SigningAlgorithm, SigningSpec};

use crate::barrier::Barrier;
use crate::committing_aead::DecryptionError;
use crate::sealed_key::KeyIdentity;

/// A private key, in plaintext. AWS-LC zeroizes it on drop.
///
/// With RSA, generating a key takes up to several seconds, and opening one or signing takes milliseconds.
pub struct SigningKey {
    spec: SigningSpec,
    pair: Pair,
}

/// A message to sign or verify.
#[derive(Clone, Copy)]
pub struct SignedMessage<'a> {
    pub algorithm: SigningAlgorithm,
    pub kind: MessageType,
    pub bytes: &'a [u8],
}

/// Why a key could not be generated, opened or used. A signature that does not match is not an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum SigningError {
    #[error(transparent)]
    Sealed(#[from] DecryptionError),
    #[error("the key is malformed")]
    MalformedKey,
    #[error("the algorithm does not fit the key or the message")]
    WrongAlgorithm,
    #[error("the cryptographic library failed")]
    Library,
}

impl SigningKey {
    pub fn generate(spec: SigningSpec) -> Result<Self, SigningError> {
        let pair = match scheme(spec) {
            Scheme::Ecdsa(algorithm) => Pair::Ecdsa(EcdsaKeyPair::generate(algorithm)?),
            Scheme::Ed25519 => Pair::Ed25519(Ed25519KeyPair::generate()?),
            Scheme::Rsa(size) => Pair::Rsa(RsaKeyPair::generate(size)?),
        };
        Ok(Self { spec, pair })
    }

    /// Encrypts the private key under the active barrier key term, for the replicated state.
    ///
    /// # Panics
    /// If the OS random number generator fails.
    pub fn seal(&self, barrier: &Barrier, identity: KeyIdentity) -> Result<Vec<u8>, SigningError> {
        let seal = |pkcs8: &[u8]| identity.seal(KeySpec::Signing(self.spec), pkcs8, barrier);
        Ok(match &self.pair {
            Pair::Ecdsa(pair) => seal(pair.to_pkcs8v1()?.as_ref()),
            Pair::Ed25519(pair) => seal(pair.to_pkcs8v1()?.as_ref()),
            Pair::Rsa(pair) => seal(AsDer::<Pkcs8V1Der<'_>>::as_der(pair)?.as_ref()),
        })
    }

    /// Decrypts a key that was sealed in this cluster with the same identity and spec.
    pub fn open(
        barrier: &Barrier,
        identity: KeyIdentity,
        spec: SigningSpec,
        sealed: &[u8],
    ) -> Result<Self, SigningError> {
        let pkcs8 = identity.open(KeySpec::Signing(spec), sealed, barrier)?;
        let pair = match scheme(spec) {
            Scheme::Ecdsa(algorithm) => Pair::Ecdsa(EcdsaKeyPair::from_pkcs8(algorithm, &pkcs8)?),
            Scheme::Ed25519 => Pair::Ed25519(Ed25519KeyPair::from_pkcs8(&pkcs8)?),
            Scheme::Rsa(_) => Pair::Rsa(RsaKeyPair::from_pkcs8(&pkcs8)?),
        };
        Ok(Self { spec, pair })
    }

    /// Returns the DER-encoded SubjectPublicKeyInfo.
    pub fn public_key(&self) -> Result<Vec<u8>, SigningError> {
        let der: PublicKeyX509Der<'_> = match &self.pair {
            Pair::Ecdsa(pair) => pair.public_key().as_der()?,
            Pair::Ed25519(pair) => pair.public_key().as_der()?,
            Pair::Rsa(pair) => pair.public_key().as_der()?,
        };
        Ok(der.as_ref().to_vec())
    }

    pub fn sign(&self, message: SignedMessage<'_>) -> Result<Vec<u8>, SigningError> {
        match (&self.pair, message.digest(self.spec)?) {
            (Pair::Ecdsa(pair), Some(digest)) => Ok(pair.sign_digest(&digest)?.as_ref().to_vec()),
            (Pair::Ed25519(pair), None) => Ok(pair.try_sign(message.bytes)?.as_ref().to_vec()),
            (Pair::Rsa(pair), Some(digest)) => {
                let mut signature = vec![0; pair.public_modulus_len()];
                pair.sign_digest(rsa_padding(message.algorithm)?, &digest, &mut signature)?;
                Ok(signature)
            }
            _ => Err(SigningError::WrongAlgorithm),
        }
    }
}

/// Returns whether `signature` is valid for a public key from [`SigningKey::public_key`].
pub fn verify_signature(
    spec: SigningSpec,
    public_key: &[u8],
    message: SignedMessage<'_>,
    signature: &[u8],
) -> Result<bool, SigningError> {
    let digest = message.digest(spec)?;
    let key = ParsedPublicKey::new(verification(spec, message.algorithm), public_key)?;
    let verified = match digest {
        Some(digest) => key.verify_digest_sig(&digest, signature),
        None => key.verify_sig(message.bytes, signature),
    };
    Ok(verified.is_ok())
}

impl SignedMessage<'_> {
    /// Returns the digest that a key of `spec` signs, or `None` if it signs the message itself.
    fn digest(&self, spec: SigningSpec) -> Result<Option<Digest>, SigningError> {
        if !spec.algorithms().contains(&self.algorithm) {
            return Err(SigningError::WrongAlgorithm);
        }
        let hashes: [&'static digest::Algorithm; 3] = [&digest::SHA256, &digest::SHA384, &digest::SHA512];
        let hash = hashes.into_iter().find(|hash| Some(hash.output_len()) == self.algorithm.digest_bytes());
        match (hash, self.kind) {
            (Some(hash), MessageType::Raw) => Ok(Some(digest::digest(hash, self.bytes))),
            (Some(hash), MessageType::Digest) => {
                Digest::import_less_safe(self.bytes, hash).map(Some).map_err(|_| SigningError::WrongAlgorithm)
            }
            (None, MessageType::Raw) => Ok(None),
            (None, MessageType::Digest) => Err(SigningError::WrongAlgorithm),
        }
    }
}

enum Pair {
    Ecdsa(EcdsaKeyPair),
    Ed25519(Ed25519KeyPair),
    Rsa(RsaKeyPair),
}

enum Scheme {
    Ecdsa(&'static EcdsaSigningAlgorithm),
    Ed25519,
    Rsa(KeySize),
}

fn scheme(spec: SigningSpec) -> Scheme {
    match spec {
        SigningSpec::P256 => Scheme::Ecdsa(&signature::ECDSA_P256_SHA256_ASN1_SIGNING),
        SigningSpec::P384 => Scheme::Ecdsa(&signature::ECDSA_P384_SHA384_ASN1_SIGNING),
        SigningSpec::P521 => Scheme::Ecdsa(&signature::ECDSA_P521_SHA512_ASN1_SIGNING),
        SigningSpec::Secp256k1 => Scheme::Ecdsa(&signature::ECDSA_P256K1_SHA256_ASN1_SIGNING),
        SigningSpec::Ed25519 => Scheme::Ed25519,
        SigningSpec::Rsa2048 => Scheme::Rsa(KeySize::Rsa2048),
        SigningSpec::Rsa3072 => Scheme::Rsa(KeySize::Rsa3072),
        SigningSpec::Rsa4096 => Scheme::Rsa(KeySize::Rsa4096),
    }
}

fn rsa_padding(algorithm: SigningAlgorithm) -> Result<&'static dyn RsaEncoding, SigningError> {
    use SigningAlgorithm as A;
    Ok(match algorithm {
        A::RsaPssSha256 => &signature::RSA_PSS_SHA256,
        A::RsaPssSha384 => &signature::RSA_PSS_SHA384,
        A::RsaPssSha512 => &signature::RSA_PSS_SHA512,
        A::RsaPkcs1Sha256 => &signature::RSA_PKCS1_SHA256,
        A::RsaPkcs1Sha384 => &signature::RSA_PKCS1_SHA384,
        A::RsaPkcs1Sha512 => &signature::RSA_PKCS1_SHA512,
        A::EcdsaSha256 | A::EcdsaSha384 | A::EcdsaSha512 | A::Ed25519 => return Err(SigningError::WrongAlgorithm),
    })
}

fn verification(spec: SigningSpec, algorithm: SigningAlgorithm) -> &'static dyn VerificationAlgorithm {
    use SigningAlgorithm as A;
    match algorithm {
        A::RsaPssSha256 => &signature::RSA_PSS_2048_8192_SHA256,
        A::RsaPssSha384 => &signature::RSA_PSS_2048_8192_SHA384,
        A::RsaPssSha512 => &signature::RSA_PSS_2048_8192_SHA512,
        A::RsaPkcs1Sha256 => &signature::RSA_PKCS1_2048_8192_SHA256,
        A::RsaPkcs1Sha384 => &signature::RSA_PKCS1_2048_8192_SHA384,
        A::RsaPkcs1Sha512 => &signature::RSA_PKCS1_2048_8192_SHA512,
        A::EcdsaSha256 if spec == SigningSpec::Secp256k1 => &signature::ECDSA_P256K1_SHA256_ASN1,
        A::EcdsaSha256 => &signature::ECDSA_P256_SHA256_ASN1,
        A::EcdsaSha384 => &signature::ECDSA_P384_SHA384_ASN1,
        A::EcdsaSha512 => &signature::ECDSA_P521_SHA512_ASN1,
        A::Ed25519 => &signature::ED25519,
    }
}

impl From<Unspecified> for SigningError {
    fn from(_: Unspecified) -> Self {
        Self::Library
    }
}

impl From<KeyRejected> for SigningError {
    fn from(_: KeyRejected) -> Self {
        Self::MalformedKey
    }
}

impl fmt::Debug for SigningKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SigningKey({})", self.spec)
    }
}

impl fmt::Debug for SignedMessage<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SignedMessage({}, {})", self.algorithm, self.kind)
    }
}

#[cfg(test)]
mod tests {
    use sha2::{Digest as _, Sha256, Sha384, Sha512};

    use super::*;
    use crate::golden::{self, Golden};

    const MESSAGE: &[u8] = b"release 1.0";

    fn raw(algorithm: SigningAlgorithm, bytes: &[u8]) -> SignedMessage<'_> {
        SignedMessage { algorithm, kind: MessageType::Raw, bytes }
    }

    fn digest_of(algorithm: SigningAlgorithm) -> Option<Vec<u8>> {
        match algorithm.name().rsplit_once('_').unwrap() {
            ("ED25519_SHA", _) => None,
            (_, "256") => Some(Sha256::digest(MESSAGE).to_vec()),
            (_, "384") => Some(Sha384::digest(MESSAGE).to_vec()),
            _ => Some(Sha512::digest(MESSAGE).to_vec()),
        }
    }

    #[test]
    fn openssl_signatures_are_verified() {
        let golden = Golden::parse(include_str!("../../../../tests/golden/key-service/openssl-signatures.txt"));
        for &spec in SigningSpec::ALL.iter().filter(|spec| !spec.is_rsa() || **spec == SigningSpec::Rsa2048) {
            for &algorithm in spec.algorithms() {
                let signature = golden.bytes(&format!("{spec}-{algorithm}"));
                let verify = |message, signature| verify_signature(spec, golden.bytes(spec.name()), message, signature);
                assert_eq!(verify(raw(algorithm, MESSAGE), signature), Ok(true), "{spec} {algorithm}");
                assert_eq!(verify(raw(algorithm, b"release 1.1"), signature), Ok(false));
                assert_eq!(verify(raw(algorithm, MESSAGE), &signature[1..]), Ok(false));
            }
        }
    }

    #[test]
    fn reopened_key_signs_messages_and_digests_alike() {
        let barrier = Barrier::ephemeral(golden::CLUSTER);
        let identity = golden::identity();
        for &spec in SigningSpec::ALL {
            let generated = SigningKey::generate(spec).unwrap();
            let sealed = generated.seal(&barrier, identity).unwrap();
            let public_key = generated.public_key().unwrap();
            let key = SigningKey::open(&barrier, identity, spec, &sealed).unwrap();
            assert_eq!(format!("{key:?}"), format!("SigningKey({spec})"));
            for &algorithm in spec.algorithms() {
                let message = raw(algorithm, MESSAGE);
                let digest = digest_of(algorithm);
                let hashed = digest.as_ref().map(|bytes| SignedMessage { algorithm, kind: MessageType::Digest, bytes });
                let forms: Vec<_> = [message].into_iter().chain(hashed).collect();
                for signature in forms.iter().map(|form| key.sign(*form).unwrap()) {
                    for form in &forms {
                        assert_eq!(verify_signature(spec, &public_key, *form, &signature), Ok(true), "{spec} {form:?}");
                    }
                }
            }
        }
    }

    #[test]
    fn mismatched_algorithm_or_digest_is_an_error() {
        let digest = |algorithm, bytes| SignedMessage { algorithm, kind: MessageType::Digest, bytes };
        for (spec, message) in [
            (SigningSpec::P256, raw(SigningAlgorithm::RsaPssSha256, MESSAGE)),
            (SigningSpec::P256, digest(SigningAlgorithm::EcdsaSha256, &[1; 31][..])),
            (SigningSpec::Ed25519, digest(SigningAlgorithm::Ed25519, &[1; 64][..])),
        ] {
            let key = SigningKey::generate(spec).unwrap();
            assert_eq!(key.sign(message), Err(SigningError::WrongAlgorithm));
            let verified = verify_signature(spec, &key.public_key().unwrap(), message, &[1; 64]);
            assert_eq!(verified, Err(SigningError::WrongAlgorithm));
        }
    }
}
