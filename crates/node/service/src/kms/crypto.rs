//! KMS encryption, decryption and data key generation.
//!
//! Each operation is a read: the key is looked up in the state after the read barrier.

use std::sync::Arc;

use key_service::{BlobHeader, EncryptionContext, KeyMaterial, random_plaintext};
use state::{EncryptionKey, KeyManager, SymmetricKey};
use types::{ApiError, ErrorCode, Plaintext};

use super::messages::{
    DecryptInput, DecryptOutput, EncryptInput, EncryptOutput, GenerateDataKeyInput, GenerateDataKeyOutput,
    GenerateDataKeyWithoutPlaintextInput, GenerateDataKeyWithoutPlaintextOutput, GenerateRandomInput,
    GenerateRandomOutput, ReEncryptInput, ReEncryptOutput,
};
use super::targets::Source;
use super::validate::{
    self as shape, DecryptRequest, EncryptRequest, GenerateDataKeyRequest, GenerateRandomRequest, ReEncryptRequest,
};
use super::{SYMMETRIC_DEFAULT, arn_of, check_usable, material_id, stop_if_dry_run, usable_for_encryption};
use crate::pipeline::authorize::{Action, Authorized, authorize};
use crate::pipeline::macros::use_case;
use crate::pipeline::resource_id::{KeyTarget, find};
use crate::pipeline::{Read, RequestContext, UseCase};

const KEY_IN_OTHER_REGION: &str = "The ciphertext refers to a customer master key that does not exist, does not exist in this \
                           region, or you are not allowed to access.";
const OTHER_KEY: &str = "The key ID in the request does not identify a CMK that can perform this operation.";

use_case! {
    /// Encrypts a small plaintext with a KMS key.
    Encrypt(EncryptInput => EncryptRequest) -> EncryptOutput = shape::encrypt;
}

impl Read for Encrypt {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let key = usable_for_encryption(&request.key, Self::ACTION, ctx)?;
        stop_if_dry_run(request.dry_run)?;
        let (_, material) = newest(key, ctx)?;
        Ok(EncryptOutput {
            ciphertext_blob: encrypt(&material, &request.context.canonical, &request.plaintext)?,
            key_id: arn_of(key.id, &ctx.namespace),
            encryption_algorithm: SYMMETRIC_DEFAULT,
        })
    }
}

use_case! {
    /// Decrypts a ciphertext with the key named in its header.
    Decrypt(DecryptInput => DecryptRequest) -> DecryptOutput = shape::decrypt;
}

impl Read for Decrypt {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let DecryptRequest { key, ciphertext, context, dry_run } = &*request;
        let opened = decrypt(key.as_ref(), ciphertext, &context.canonical, Self::ACTION, ctx)?;
        stop_if_dry_run(*dry_run)?;
        Ok(DecryptOutput {
            key_id: arn_of(opened.key.id, &ctx.namespace),
            plaintext: opened.plaintext,
            encryption_algorithm: SYMMETRIC_DEFAULT,
            key_material_id: material_id(opened.key.id, opened.material),
        })
    }
}

use_case! {
    /// Re-encrypts a ciphertext under another key, or under the newest material of the same key.
    ///
    /// Requires two permissions: `ReEncryptFrom` on the source key and `ReEncryptTo` on the destination key.
    ReEncrypt(ReEncryptInput => ReEncryptRequest) -> ReEncryptOutput = shape::re_encrypt, action = ReEncryptTo;
}

impl Read for ReEncrypt {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        // The two keys may belong to different accounts.
        let home = ctx.in_own_account();
        let from = home.cross_account(Action::ReEncryptFrom, &Source(&request)).unwrap_or(home);
        authorize(&from, Action::ReEncryptFrom, &Source(&request), &mut None)?;
        let source = request.source.as_ref();
        let opened =
            decrypt(source, &request.ciphertext, &request.source_context.canonical, Action::ReEncryptFrom, &from)?;
        let to = usable_for_encryption(&request.destination, Self::ACTION, ctx)?;
        stop_if_dry_run(request.dry_run)?;
        let (number, material) = newest(to, ctx)?;
        Ok(ReEncryptOutput {
            ciphertext_blob: encrypt(&material, &request.destination_context.canonical, &opened.plaintext)?,
            source_key_id: arn_of(opened.key.id, &from.namespace),
            key_id: arn_of(to.id, &ctx.namespace),
            source_encryption_algorithm: SYMMETRIC_DEFAULT,
            destination_encryption_algorithm: SYMMETRIC_DEFAULT,
            source_key_material_id: material_id(opened.key.id, opened.material),
            destination_key_material_id: material_id(to.id, number),
        })
    }
}

use_case! {
    /// Generates a data key and returns it both in plaintext and encrypted.
    GenerateDataKey(GenerateDataKeyInput => GenerateDataKeyRequest) -> GenerateDataKeyOutput = shape::generate_data_key;
}

impl Read for GenerateDataKey {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let created = data_key(&request, Self::ACTION, ctx)?;
        Ok(GenerateDataKeyOutput {
            ciphertext_blob: created.ciphertext,
            plaintext: created.plaintext,
            key_id: arn_of(created.key.id, &ctx.namespace),
            key_material_id: material_id(created.key.id, created.material),
        })
    }
}

use_case! {
    /// Generates a data key and returns only its ciphertext.
    GenerateDataKeyWithoutPlaintext(GenerateDataKeyWithoutPlaintextInput => GenerateDataKeyRequest)
        -> GenerateDataKeyWithoutPlaintextOutput = shape::generate_data_key_without_plaintext;
}

impl Read for GenerateDataKeyWithoutPlaintext {
    async fn act(request: Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        let created = data_key(&request, Self::ACTION, ctx)?;
        Ok(GenerateDataKeyWithoutPlaintextOutput {
            ciphertext_blob: created.ciphertext,
            key_id: arn_of(created.key.id, &ctx.namespace),
            key_material_id: material_id(created.key.id, created.material),
        })
    }
}

use_case! {
    GenerateRandom(GenerateRandomInput => GenerateRandomRequest) -> GenerateRandomOutput
        = |input, _| shape::generate_random(input);
}

impl Read for GenerateRandom {
    async fn act(request: Authorized<'_, Self::Request>, _: &RequestContext<'_>) -> Result<Self::Output, ApiError> {
        Ok(GenerateRandomOutput { plaintext: random_plaintext(request.bytes) })
    }
}

/// A plaintext, with the key and material version that decrypted it.
struct Decrypted<'a> {
    key: SymmetricKey<'a>,
    material: u32,
    plaintext: Plaintext,
}

/// Decrypts a ciphertext with the key named in its header. If `given` is set, it must resolve to the same key.
///
/// # Errors
/// * `NotFound` if `given` does not exist, or `IncorrectKey` if it is a different key.
/// * `AccessDenied` if the ciphertext names one of the caller's keys in another region.
/// * `KeyUnavailable`, or any error from [`check_usable`].
/// * `InvalidCiphertext`, which does not reveal whether the key, the context or the bytes were wrong.
fn decrypt<'a>(
    given: Option<&KeyTarget>,
    ciphertext: &[u8],
    context: &EncryptionContext,
    action: Action,
    ctx: &'a RequestContext<'_>,
) -> Result<Decrypted<'a>, ApiError> {
    let given = given.map(|given| find(given, ctx)).transpose()?;
    let header = BlobHeader::parse(ciphertext).map_err(|_| invalid_ciphertext())?;
    let named = ctx.state().encryption_key(&header.key);
    // Data keys wrapped under service-managed keys cannot be decrypted through this API.
    let is_here = |key: &&Arc<EncryptionKey>| {
        key.account == header.account && key.is_visible_in(&ctx.namespace) && key.manager == KeyManager::Customer
    };
    // If the caller owns the key in another region, the request may have been sent to the wrong region. Other callers
    // must not learn that the key exists.
    let is_own =
        |key: &&Arc<EncryptionKey>| key.account == header.account && Some(key.account) == ctx.principal.account();
    let elsewhere = || match named.filter(is_own) {
        Some(_) => ApiError::new(ErrorCode::AccessDenied, KEY_IN_OTHER_REGION),
        None => invalid_ciphertext(),
    };
    let key = named.filter(is_here).ok_or_else(elsewhere)?;
    if given.is_some_and(|given| given.id != key.id) {
        return Err(ApiError::new(ErrorCode::IncorrectKey, OTHER_KEY));
    }
    check_usable(key, action, ctx)?;
    let has_material = |key: &SymmetricKey<'_>| key.material_version(header.material).is_some();
    let key = key.as_symmetric().filter(has_material).ok_or_else(invalid_ciphertext)?;
    let material = ctx.vault.material(key, header.material).ok_or(ErrorCode::KeyUnavailable)?;
    let plaintext = material.decrypt(context, ciphertext).map_err(|_| invalid_ciphertext())?;
    Ok(Decrypted { key, material: header.material, plaintext })
}

struct GeneratedDataKey<'a> {
    key: SymmetricKey<'a>,
    material: u32,
    plaintext: Plaintext,
    ciphertext: Vec<u8>,
}

fn data_key<'a>(
    request: &GenerateDataKeyRequest,
    action: Action,
    ctx: &'a RequestContext<'_>,
) -> Result<GeneratedDataKey<'a>, ApiError> {
    let key = usable_for_encryption(&request.key, action, ctx)?;
    stop_if_dry_run(request.dry_run)?;
    let (number, material) = newest(key, ctx)?;
    let plaintext = random_plaintext(request.bytes);
    let ciphertext = encrypt(&material, &request.context.canonical, &plaintext)?;
    Ok(GeneratedDataKey { key, material: number, plaintext, ciphertext })
}

/// Encrypts `plaintext`. Request validation has already ensured that it is short enough.
fn encrypt(material: &KeyMaterial, context: &EncryptionContext, plaintext: &Plaintext) -> Result<Vec<u8>, ApiError> {
    material.encrypt(context, plaintext).map_err(|_| ErrorCode::InternalService.into())
}

fn newest(key: SymmetricKey<'_>, ctx: &RequestContext<'_>) -> Result<(u32, Arc<KeyMaterial>), ApiError> {
    ctx.vault.newest_usable_material(key).ok_or(ErrorCode::KeyUnavailable.into())
}

fn invalid_ciphertext() -> ApiError {
    ErrorCode::InvalidCiphertext.into()
}
