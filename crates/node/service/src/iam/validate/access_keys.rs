//! Parsing of IAM access key operations, and access key generation.

use std::sync::Arc;

use key_service::{Barrier, SealedKind};
use types::{AccessKeyId, ApiError, Namespace, Plaintext};
use zeroize::Zeroizing;

use super::target::{Entity, IdentityRequest};
use super::users::{take_user_or_caller, user_or_caller};
use super::{Constraints, Page, take_page};
use crate::iam::messages::{
    CreateAccessKeyInput, DeleteAccessKeyInput, GetAccessKeyLastUsedInput, ListAccessKeysInput, UpdateAccessKeyInput,
};
use crate::pipeline::validate::Pattern;

/// The allowed length of an access key ID in a request.
pub(crate) const ID_CHARS: std::ops::RangeInclusive<usize> = 16..=128;
pub(crate) const ID: Pattern =
    Pattern { shown: r"[\w]+", matches: |text| text.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') };
/// The prefix of long-term access key IDs.
const PREFIX: &str = "AKIA";
/// The number of random characters after the prefix.
const RANDOM_ID_CHARS: usize = 16;
/// The length of a secret access key. Each character carries six bits.
const SECRET_CHARS: usize = 40;

/// A newly generated access key.
pub(crate) struct NewAccessKey {
    pub(crate) id: AccessKeyId,
    pub(crate) secret: Plaintext,
}

impl std::fmt::Debug for NewAccessKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.id.as_str())
    }
}

/// An access key ID and its requested status.
#[derive(Debug)]
pub(crate) struct AccessKeyParams {
    pub(crate) id: String,
    pub(crate) active: bool,
}

pub(crate) fn create_access_key(
    input: CreateAccessKeyInput,
    _: &Namespace,
) -> Result<IdentityRequest<NewAccessKey>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user_or_caller(&mut constraints, input.user_name);
    constraints.finish()?;
    Ok(IdentityRequest::new(user_or_caller(name)?, NewAccessKey::generate()?))
}

pub(crate) fn list_access_keys(input: ListAccessKeysInput, _: &Namespace) -> Result<IdentityRequest<Page>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user_or_caller(&mut constraints, input.user_name);
    let page = take_page(&mut constraints, input.max_items, input.marker);
    constraints.finish()?;
    Ok(IdentityRequest::new(user_or_caller(name)?, page))
}

pub(crate) fn update_access_key(
    input: UpdateAccessKeyInput,
    _: &Namespace,
) -> Result<IdentityRequest<AccessKeyParams>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user_or_caller(&mut constraints, input.user_name);
    let id = take_id(&mut constraints, input.access_key_id);
    if input.status.is_none() {
        constraints.null("status");
    }
    // AWS's third status, Expired, cannot be set on a key.
    let active = constraints.one_of("status", input.status.as_deref(), &[("Active", true), ("Inactive", false)]);
    constraints.finish()?;
    Ok(IdentityRequest::new(user_or_caller(name)?, AccessKeyParams { id, active: active.unwrap_or(false) }))
}

pub(crate) fn delete_access_key(
    input: DeleteAccessKeyInput,
    _: &Namespace,
) -> Result<IdentityRequest<AccessKeyParams>, ApiError> {
    let mut constraints = Constraints::default();
    let name = take_user_or_caller(&mut constraints, input.user_name);
    let id = take_id(&mut constraints, input.access_key_id);
    constraints.finish()?;
    Ok(IdentityRequest::new(user_or_caller(name)?, AccessKeyParams { id, active: false }))
}

pub(crate) fn get_access_key_last_used(
    input: GetAccessKeyLastUsedInput,
    _: &Namespace,
) -> Result<IdentityRequest<AccessKeyId>, ApiError> {
    let mut constraints = Constraints::default();
    let id = take_id(&mut constraints, input.access_key_id);
    constraints.finish()?;
    let id = AccessKeyId::parse(&id).ok_or_else(|| no_such_key(&id))?;
    Ok(IdentityRequest::new(Entity::HolderOf(id.clone()), id))
}

pub(crate) fn no_such_key(id: &str) -> ApiError {
    ApiError::new(types::ErrorCode::NoSuchEntity, format!("The Access Key with id {id} cannot be found."))
}

fn take_id(constraints: &mut Constraints, given: Option<String>) -> String {
    let id = constraints.required("accessKeyId", given, ID_CHARS);
    constraints.pattern("accessKeyId", &id, &ID);
    id
}

impl NewAccessKey {
    pub(crate) fn generate() -> Result<Self, ApiError> {
        const BASE32: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";
        let random = key_service::random::<RANDOM_ID_CHARS>();
        let digits = random.into_iter().map(|byte| char::from(BASE32[usize::from(byte % 32)]));
        let id = AccessKeyId::parse(&PREFIX.chars().chain(digits).collect::<String>());
        Ok(Self { id: id.ok_or(types::ErrorCode::InternalService)?, secret: generate_secret_access_key() })
    }

    /// Encrypts the secret access key for storage in the state.
    pub(crate) fn seal(&self, barrier: &Barrier) -> Arc<[u8]> {
        barrier.seal(SealedKind::AccessKeySecret, self.id.as_str().as_bytes(), self.secret.expose_secret()).into()
    }
}

/// Generates a secret access key, uniformly distributed over a 64-character alphabet.
pub(crate) fn generate_secret_access_key() -> Plaintext {
    const ALPHABET: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/";
    let random = Zeroizing::new(key_service::random::<SECRET_CHARS>());
    let secret: Zeroizing<Vec<u8>> =
        Zeroizing::new(random.iter().map(|byte| ALPHABET[usize::from(byte % 64)]).collect());
    Plaintext::copy_from(&secret)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn access_keys_are_well_formed_and_unique() {
        let one = NewAccessKey::generate().unwrap();
        let other = NewAccessKey::generate().unwrap();
        for key in [&one, &other] {
            assert!(key.id.as_str().starts_with("AKIA") && key.id.as_str().len() == 20, "{key:?}");
            let secret = key.secret.expose_secret();
            assert!(
                secret.len() == 40 && secret.iter().all(|byte| byte.is_ascii_alphanumeric() || b"+/".contains(byte))
            );
        }
        assert_ne!(one.id, other.id);
        assert_ne!(one.secret.expose_secret(), other.secret.expose_secret());
        assert!(!format!("{one:?}").contains(str::from_utf8(one.secret.expose_secret()).unwrap()));
    }
}
