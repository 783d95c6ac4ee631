//! Parsing of the operations on signing and HMAC keys. Errors never quote a message, a signature or a MAC.

use key_service::SignedMessage;
use types::{ApiError, ErrorCode, HmacSpec, MessageType, Namespace, Plaintext, SigningAlgorithm, limits};

use super::{KeyRequest, take_enum, take_grant_tokens, take_key_id};
use crate::kms::messages::{GenerateMacInput, GetPublicKeyInput, SignInput, VerifyInput, VerifyMacInput};
use crate::pipeline::resource_id::KeyTarget;
use crate::pipeline::validate::Constraints;

const SIGNING_ALGORITHMS: &[&str] = &[
    "RSASSA_PSS_SHA_256",
    "RSASSA_PSS_SHA_384",
    "RSASSA_PSS_SHA_512",
    "RSASSA_PKCS1_V1_5_SHA_256",
    "RSASSA_PKCS1_V1_5_SHA_384",
    "RSASSA_PKCS1_V1_5_SHA_512",
    "ECDSA_SHA_256",
    "ECDSA_SHA_384",
    "ECDSA_SHA_512",
    "SM2DSA",
    "ML_DSA_SHAKE_256",
    "ED25519_SHA_512",
    "ED25519_PH_SHA_512",
];
const MESSAGE_TYPES: &[&str] = &["RAW", "DIGEST", "EXTERNAL_MU", "PRE_HASH"];
/// In the order of AWS's error message.
const MAC_ALGORITHMS: [HmacSpec; 4] = [HmacSpec::Sha384, HmacSpec::Sha256, HmacSpec::Sha224, HmacSpec::Sha512];

/// A message to sign or verify. Whether it fits the algorithm is checked after the key.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) algorithm: SigningAlgorithm,
    pub(crate) kind: MessageType,
    /// 1 to 4,096 bytes.
    pub(crate) bytes: Plaintext,
}

impl Message {
    pub(crate) fn borrowed(&self) -> SignedMessage<'_> {
        SignedMessage { algorithm: self.algorithm, kind: self.kind, bytes: self.bytes.expose_secret() }
    }

    /// Copies the message for a worker thread.
    pub(crate) fn duplicate(&self) -> Self {
        Self { bytes: Plaintext::copy_from(self.bytes.expose_secret()), ..*self }
    }
}

#[derive(Debug)]
pub(crate) struct SignRequest {
    pub(crate) key: KeyTarget,
    pub(crate) message: Message,
    pub(crate) dry_run: bool,
}

#[derive(Debug)]
pub(crate) struct VerifyRequest {
    pub(crate) key: KeyTarget,
    pub(crate) message: Message,
    pub(crate) signature: Plaintext,
    pub(crate) dry_run: bool,
}

#[derive(Debug)]
pub(crate) struct GenerateMacRequest {
    pub(crate) key: KeyTarget,
    /// The spec that has the requested algorithm.
    pub(crate) algorithm: HmacSpec,
    pub(crate) message: Plaintext,
    pub(crate) dry_run: bool,
}

#[derive(Debug)]
pub(crate) struct VerifyMacRequest {
    pub(crate) key: KeyTarget,
    /// The spec that has the requested algorithm.
    pub(crate) algorithm: HmacSpec,
    pub(crate) message: Plaintext,
    pub(crate) mac: Plaintext,
    pub(crate) dry_run: bool,
}

pub(crate) fn sign(input: SignInput, namespace: &Namespace) -> Result<SignRequest, ApiError> {
    parse_sign(Constraints::default(), input, namespace)
}

pub(crate) fn verify(input: VerifyInput, namespace: &Namespace) -> Result<VerifyRequest, ApiError> {
    let VerifyInput { key_id, message, message_type, signature, signing_algorithm, grant_tokens, dry_run } = input;
    let mut constraints = Constraints::default();
    let signature = take_bytes(&mut constraints, "signature", signature, limits::SIGNATURE_BYTES);
    let rest = SignInput { key_id, message, message_type, grant_tokens, signing_algorithm, dry_run };
    let SignRequest { key, message, dry_run } = parse_sign(constraints, rest, namespace)?;
    Ok(VerifyRequest { key, message, signature, dry_run })
}

pub(crate) fn get_public_key(input: GetPublicKeyInput, namespace: &Namespace) -> Result<KeyRequest, ApiError> {
    let mut constraints = Constraints::default();
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    take_grant_tokens(&mut constraints, input.grant_tokens.as_deref());
    constraints.finish()?;
    Ok(KeyRequest { key: KeyTarget::parse(key_id, namespace)? })
}

pub(crate) fn generate_mac(input: GenerateMacInput, namespace: &Namespace) -> Result<GenerateMacRequest, ApiError> {
    parse_mac(Constraints::default(), input, namespace)
}

pub(crate) fn verify_mac(input: VerifyMacInput, namespace: &Namespace) -> Result<VerifyMacRequest, ApiError> {
    let VerifyMacInput { message, key_id, mac_algorithm, mac, grant_tokens, dry_run } = input;
    let mut constraints = Constraints::default();
    let mac = take_bytes(&mut constraints, "mac", mac, limits::SIGNATURE_BYTES);
    let rest = GenerateMacInput { message, key_id, mac_algorithm, grant_tokens, dry_run };
    let GenerateMacRequest { key, algorithm, message, dry_run } = parse_mac(constraints, rest, namespace)?;
    Ok(VerifyMacRequest { key, algorithm, message, mac, dry_run })
}

fn parse_sign(mut constraints: Constraints, input: SignInput, namespace: &Namespace) -> Result<SignRequest, ApiError> {
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    let bytes = take_bytes(&mut constraints, "message", input.message, limits::SIGNED_MESSAGE_BYTES);
    let kind = take_enum(&mut constraints, "messageType", input.message_type.as_deref(), MESSAGE_TYPES);
    take_grant_tokens(&mut constraints, input.grant_tokens.as_deref());
    if input.signing_algorithm.is_none() {
        constraints.null("signingAlgorithm");
    }
    let algorithm = input.signing_algorithm.as_deref();
    let algorithm = take_enum(&mut constraints, "signingAlgorithm", algorithm, SIGNING_ALGORITHMS).unwrap_or_default();
    constraints.finish()?;

    let key = KeyTarget::parse(key_id, namespace)?;
    let algorithm = SigningAlgorithm::parse(algorithm)
        .ok_or_else(|| ApiError::new(ErrorCode::InvalidKeyUsage, format!("Algorithm {algorithm} is not supported.")))?;
    let kind = kind.unwrap_or(MessageType::Raw.name());
    let kind = MessageType::parse(kind)
        .ok_or_else(|| ApiError::new(ErrorCode::Validation, format!("MessageType {kind} is not supported.")))?;
    Ok(SignRequest { key, message: Message { algorithm, kind, bytes }, dry_run: input.dry_run.unwrap_or(false) })
}

fn parse_mac(
    mut constraints: Constraints,
    input: GenerateMacInput,
    namespace: &Namespace,
) -> Result<GenerateMacRequest, ApiError> {
    let message = take_bytes(&mut constraints, "message", input.message, limits::SIGNED_MESSAGE_BYTES);
    let key_id = take_key_id(&mut constraints, "keyId", input.key_id);
    if input.mac_algorithm.is_none() {
        constraints.null("macAlgorithm");
    }
    let algorithms = MAC_ALGORITHMS.map(|spec| (spec.algorithm(), spec));
    let algorithm = constraints.one_of("macAlgorithm", input.mac_algorithm.as_deref(), &algorithms);
    take_grant_tokens(&mut constraints, input.grant_tokens.as_deref());
    constraints.finish()?;

    let key = KeyTarget::parse(key_id, namespace)?;
    // The constraints above guarantee that the field is present.
    let algorithm = algorithm.ok_or(ErrorCode::InternalService)?;
    Ok(GenerateMacRequest { key, algorithm, message, dry_run: input.dry_run.unwrap_or(false) })
}

fn take_bytes(constraints: &mut Constraints, path: &str, given: Option<Vec<u8>>, max: usize) -> Plaintext {
    if given.is_none() {
        constraints.null(path);
    }
    constraints.sensitive(path, given.as_ref().map(Vec::len), 1..=max);
    Plaintext::new(given.unwrap_or_default())
}
