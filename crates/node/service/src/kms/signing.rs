//! Signatures and public keys.
//!
//! Each operation is a read: the key is looked up in the state after the read barrier.

use std::sync::Arc;

use state::{EncryptionKey, KeyKind};
use types::{ApiError, ErrorCode, KeySpec, KeyUsage, MessageType, Plaintext, SigningSpec};

use super::messages::{GetPublicKeyInput, GetPublicKeyOutput, SignInput, SignOutput, VerifyInput, VerifyOutput};
use super::signer::Signer;
use super::validate::{self as shape, KeyRequest, Message, SignRequest, VerifyRequest};
use super::{arn_of, stop_if_dry_run, usable, wrong_algorithm};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::{KeyTarget, wrong_usage};
use crate::pipeline::{Read, RequestContext, UseCase};

use_case! {
    Sign(SignInput => SignRequest) -> SignOutput = shape::sign;
}

impl Read for Sign {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let SignRequest { key, message, dry_run } = &*request;
        let KeyPair { key, spec, .. } = key_pair_for(key, message, Self::ACTION, ctx)?;
        stop_if_dry_run(*dry_run)?;
        let signature = Signer::of(ctx).sign(key, spec, message, ctx).await?;
        Ok(SignOutput {
            key_id: arn_of(key.id, &ctx.namespace),
            signature: Plaintext::new(signature),
            signing_algorithm: message.algorithm.name(),
        })
    }
}

use_case! {
    /// Verifies a signature. A mismatch is an error, so that a caller cannot overlook it.
    Verify(VerifyInput => VerifyRequest) -> VerifyOutput = shape::verify;
}

impl Read for Verify {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let VerifyRequest { key, message, signature, dry_run } = &*request;
        let KeyPair { key, spec, public_key } = key_pair_for(key, message, Self::ACTION, ctx)?;
        if !Signer::of(ctx).verify(spec, public_key, message, signature, ctx).await? {
            return Err(ErrorCode::KmsInvalidSignature.into());
        }
        stop_if_dry_run(*dry_run)?;
        Ok(VerifyOutput { key_id: arn_of(key.id, &ctx.namespace), signing_algorithm: message.algorithm.name() })
    }
}

use_case! {
    GetPublicKey(GetPublicKeyInput => KeyRequest) -> GetPublicKeyOutput = shape::get_public_key;
}

impl Read for GetPublicKey {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let key = usable(&request.key, Self::ACTION, ctx)?;
        let KeyKind::Signing { spec, public_key } = &key.kind else {
            return Err(wrong_usage(key, Self::ACTION, &ctx.namespace).with_code(ErrorCode::UnsupportedOperation));
        };
        Ok(GetPublicKeyOutput {
            key_id: arn_of(key.id, &ctx.namespace),
            public_key: public_key.to_vec(),
            key_spec: spec.name(),
            key_usage: KeyUsage::SignVerify.name(),
            signing_algorithms: algorithm_names(*spec),
        })
    }
}

pub(super) fn algorithm_names(spec: SigningSpec) -> Vec<&'static str> {
    spec.algorithms().iter().map(|algorithm| algorithm.name()).collect()
}

struct KeyPair<'a> {
    key: &'a Arc<EncryptionKey>,
    spec: SigningSpec,
    public_key: &'a Arc<[u8]>,
}

/// Resolves a usable signing key that supports the message's algorithm, and checks the length of a digest.
fn key_pair_for<'a>(
    target: &KeyTarget,
    message: &Message,
    action: Action,
    ctx: &'a RequestContext<'_>,
) -> Result<KeyPair<'a>, ApiError> {
    let key = usable(target, action, ctx)?;
    let algorithm = message.algorithm;
    let KeyKind::Signing { spec, public_key } = &key.kind else {
        return Err(wrong_usage(key, action, &ctx.namespace));
    };
    if !spec.algorithms().contains(&algorithm) {
        return Err(wrong_algorithm(algorithm.name(), KeySpec::Signing(*spec)));
    }
    let problem = match (message.kind, algorithm.digest_bytes()) {
        (MessageType::Digest, None) => "MessageType DIGEST is not supported",
        (MessageType::Digest, Some(length)) if length != message.bytes.len() => "Digest is invalid length",
        _ => return Ok(KeyPair { key, spec: *spec, public_key }),
    };
    Err(ApiError::new(ErrorCode::Validation, format!("{problem} for algorithm {algorithm}.")))
}
