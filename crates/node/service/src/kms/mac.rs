//! Message authentication codes.
//!
//! Each operation is a read: the key is looked up in the state after the read barrier.

use state::{EncryptionKey, KeyKind};
use types::{ApiError, ErrorCode, HmacSpec};

use super::messages::{GenerateMacInput, GenerateMacOutput, VerifyMacInput, VerifyMacOutput};
use super::signer::Signer;
use super::validate::{self as shape, GenerateMacRequest, VerifyMacRequest};
use super::{arn_of, stop_if_dry_run, usable, wrong_algorithm};
use crate::pipeline::authorize::{Action, Authorized};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::{KeyTarget, wrong_usage};
use crate::pipeline::{Read, RequestContext, UseCase};

use_case! {
    GenerateMac(GenerateMacInput => GenerateMacRequest) -> GenerateMacOutput = shape::generate_mac;
}

impl Read for GenerateMac {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let key = hmac_key(&request.key, request.algorithm, Self::ACTION, ctx)?;
        stop_if_dry_run(request.dry_run)?;
        Ok(GenerateMacOutput {
            mac: Signer::of(ctx).mac_key(key, request.algorithm)?.mac(request.message.expose_secret()),
            mac_algorithm: request.algorithm.algorithm(),
            key_id: arn_of(key.id, &ctx.namespace),
        })
    }
}

use_case! {
    /// Verifies a MAC. A mismatch is an error, so that a caller cannot overlook it.
    VerifyMac(VerifyMacInput => VerifyMacRequest) -> VerifyMacOutput = shape::verify_mac;
}

impl Read for VerifyMac {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let VerifyMacRequest { key, algorithm, message, mac, dry_run } = &*request;
        let key = hmac_key(key, *algorithm, Self::ACTION, ctx)?;
        if !Signer::of(ctx).mac_key(key, *algorithm)?.verify(message.expose_secret(), mac.expose_secret()) {
            return Err(ErrorCode::KmsInvalidMac.into());
        }
        stop_if_dry_run(*dry_run)?;
        Ok(VerifyMacOutput { key_id: arn_of(key.id, &ctx.namespace), mac_algorithm: algorithm.algorithm() })
    }
}

/// Resolves a usable HMAC key of the spec `wanted`.
fn hmac_key<'a>(
    target: &KeyTarget,
    wanted: HmacSpec,
    action: Action,
    ctx: &'a RequestContext<'_>,
) -> Result<&'a EncryptionKey, ApiError> {
    let key = usable(target, action, ctx)?;
    match key.kind {
        KeyKind::Hmac(spec) if spec == wanted => Ok(key),
        KeyKind::Hmac(_) => Err(wrong_algorithm(wanted.algorithm(), key.kind.spec())),
        KeyKind::Symmetric | KeyKind::Signing { .. } => Err(wrong_usage(key, action, &ctx.namespace)),
    }
}
