//! Signatures and message authentication codes (MACs).

use proto::keys::v1 as pb;

use super::Keys;
use crate::error::Error;
use crate::retry::RetryPolicy;

/// The message type of a message that the caller has already hashed.
const DIGEST: &str = "DIGEST";

/// Builds a request from values that convert into its fields. The requests implement `Drop` to erase their contents,
/// which rules out the struct update syntax.
macro_rules! request {
    ($name:ident { $($field:ident: $value:expr),+ }) => {{
        let mut request = pb::$name::default();
        $(request.$field = $value.into();)+
        request
    }};
}

/// Signatures and MACs.
impl Keys {
    /// Signs a message or its digest.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn sign(&self, request: Sign) -> Result<Signed, Error> {
        let response = self.cluster.call(RetryPolicy::Read, request.0).await?;
        let pb::SignResponse { key_id, signature, signing_algorithm, applied_index } = response;
        Ok(Signed { signature, signing_algorithm, key_id, applied_index })
    }

    /// Verifies a signature. Returns `Ok` only if it is valid.
    ///
    /// # Errors
    /// A signature that does not match yields KMSInvalidSignatureException. Any other [`Error`] means that the
    /// signature was not checked.
    pub async fn verify(&self, request: Verify) -> Result<Verified, Error> {
        let response = self.cluster.call(RetryPolicy::Read, request.0).await?;
        let pb::VerifyResponse { key_id, signature_valid, applied_index, .. } = response;
        Verified { key_id, applied_index }.only_if(signature_valid, "signature_valid")
    }

    /// Returns the public half of a signing key.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn get_public_key(&self, key_id: impl Into<String>) -> Result<PublicKey, Error> {
        let message = pb::GetPublicKeyRequest { key_id: key_id.into(), ..Default::default() };
        let pb::GetPublicKeyResponse { key_id, public_key, key_spec, key_usage, signing_algorithms, applied_index } =
            self.cluster.call(RetryPolicy::Read, message).await?;
        Ok(PublicKey { public_key, key_id, key_spec, key_usage, signing_algorithms, applied_index })
    }

    /// Computes the MAC of a message.
    ///
    /// # Errors
    /// Returns an [`Error`] if the request fails.
    pub async fn generate_mac(&self, request: GenerateMac) -> Result<GeneratedMac, Error> {
        let response = self.cluster.call(RetryPolicy::Read, request.0).await?;
        let pb::GenerateMacResponse { mac, mac_algorithm, key_id, applied_index } = response;
        Ok(GeneratedMac { mac, mac_algorithm, key_id, applied_index })
    }

    /// Verifies a MAC. Returns `Ok` only if it is valid.
    ///
    /// # Errors
    /// A MAC that does not match yields KMSInvalidMacException. Any other [`Error`] means that the MAC was not checked.
    pub async fn verify_mac(&self, request: VerifyMac) -> Result<Verified, Error> {
        let response = self.cluster.call(RetryPolicy::Read, request.0).await?;
        let pb::VerifyMacResponse { key_id, mac_valid, applied_index, .. } = response;
        Verified { key_id, applied_index }.only_if(mac_valid, "mac_valid")
    }
}

/// A request to sign a message.
#[derive(Debug)]
#[must_use]
pub struct Sign(pb::SignRequest);

impl Sign {
    /// Creates a request to sign 1 to 4096 bytes. The key is identified by its ID, ARN or alias, and `algorithm` is one
    /// of its [`signing_algorithms`](super::KeyMetadata::signing_algorithms).
    pub fn new(key_id: impl Into<String>, algorithm: impl Into<String>, message: impl Into<Vec<u8>>) -> Self {
        Self(request!(SignRequest { key_id: key_id, signing_algorithm: algorithm, message: message }))
    }

    /// Declares that the message is a digest, computed with the algorithm's hash function: 32 bytes for SHA-256, 48 for
    /// SHA-384 and 64 for SHA-512. Use this to sign more than 4096 bytes. Ed25519 keys cannot sign a digest.
    pub fn prehashed(mut self) -> Self {
        self.0.message_type = Some(DIGEST.to_owned());
        self
    }
}

/// A request to verify a signature.
#[derive(Debug)]
#[must_use]
pub struct Verify(pb::VerifyRequest);

impl Verify {
    /// Creates a request. See [`Sign::new`] for the arguments.
    pub fn new(
        key_id: impl Into<String>,
        algorithm: impl Into<String>,
        message: impl Into<Vec<u8>>,
        signature: impl Into<Vec<u8>>,
    ) -> Self {
        Self(request!(VerifyRequest {
            key_id: key_id,
            signing_algorithm: algorithm,
            message: message,
            signature: signature
        }))
    }

    /// Declares that the message is a digest. It does not matter whether the signer sent the message or its digest.
    pub fn prehashed(mut self) -> Self {
        self.0.message_type = Some(DIGEST.to_owned());
        self
    }
}

/// A request to compute a MAC.
#[derive(Debug)]
#[must_use]
pub struct GenerateMac(pb::GenerateMacRequest);

impl GenerateMac {
    /// Creates a request for the MAC of 1 to 4096 bytes. The key is identified by its ID, ARN or alias, and `algorithm`
    /// is one of its [`mac_algorithms`](super::KeyMetadata::mac_algorithms).
    pub fn new(key_id: impl Into<String>, algorithm: impl Into<String>, message: impl Into<Vec<u8>>) -> Self {
        Self(request!(GenerateMacRequest { key_id: key_id, mac_algorithm: algorithm, message: message }))
    }
}

/// A request to verify a MAC.
#[derive(Debug)]
#[must_use]
pub struct VerifyMac(pb::VerifyMacRequest);

impl VerifyMac {
    /// Creates a request. See [`GenerateMac::new`] for the arguments.
    pub fn new(
        key_id: impl Into<String>,
        algorithm: impl Into<String>,
        message: impl Into<Vec<u8>>,
        mac: impl Into<Vec<u8>>,
    ) -> Self {
        Self(request!(VerifyMacRequest { key_id: key_id, mac_algorithm: algorithm, message: message, mac: mac }))
    }
}

/// The result of signing.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Signed {
    /// The signature, which is DER-encoded for ECDSA.
    pub signature: Vec<u8>,
    /// The algorithm that produced the signature.
    pub signing_algorithm: String,
    /// The key's ARN.
    pub key_id: String,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

/// Confirmation that a signature or MAC is valid.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Verified {
    /// The key's ARN.
    pub key_id: String,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

impl Verified {
    /// The cluster reports a mismatch as an error, so a response that does not set `field` is malformed.
    fn only_if(self, is_valid: bool, field: &'static str) -> Result<Self, Error> {
        if is_valid { Ok(self) } else { Err(Error::Incomplete(field)) }
    }
}

/// The public half of a signing key.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PublicKey {
    /// The key as a DER-encoded X.509 SubjectPublicKeyInfo.
    pub public_key: Vec<u8>,
    /// The key's ARN.
    pub key_id: String,
    /// The key type, such as `ECC_NIST_P256`.
    pub key_spec: String,
    /// The key usage: `SIGN_VERIFY`.
    pub key_usage: String,
    /// The algorithms that the key supports.
    pub signing_algorithms: Vec<String>,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

/// The result of computing a MAC.
///
/// It cannot be compared, because `==` does not run in constant time. Use [`Keys::verify_mac`].
#[derive(Clone)]
#[non_exhaustive]
pub struct GeneratedMac {
    /// The MAC. It is omitted from `Debug` output, because MACs often serve as bearer tokens.
    pub mac: Vec<u8>,
    /// The algorithm that produced the MAC.
    pub mac_algorithm: String,
    /// The key's ARN.
    pub key_id: String,
    /// The log index of the state that was read, or a later index.
    pub applied_index: u64,
}

impl std::fmt::Debug for GeneratedMac {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GeneratedMac").field("key_id", &self.key_id).finish_non_exhaustive()
    }
}
