//! The UpdateSecret operation.

use std::sync::Arc;

use state::{Applied, Command, EncryptionKey, Secret, SymmetricKey, Version, VersionWrap, VersionWraps};
use types::ApiError;

use super::default_key::{SecretKmsKey, given_alias, kms_key_id, sealing_keys};
use super::encryption::{authorize_key_assignment, may_decrypt, newest_key_version, rewrap_version, seal};
use super::messages::{UpdateSecretInput, UpdateSecretOutput};
use super::put::{must_not_rotate, with_quota_hint, write_condition};
use super::replication::plan_replica_key_change;
use super::validate::{self, UpdateSecretRequest};
use crate::pipeline::authorize::Authorized;
use crate::pipeline::encryption::{VersionRef, cannot_decrypt};
use crate::pipeline::macros::use_case;
use crate::pipeline::secret_keys::key_of;
use crate::pipeline::{Plan, RequestContext, Write, not_on_a_replica};

use_case! {
    /// Updates metadata, creates a version, or does both in one command.
    ///
    /// `apply` checks whether the client request token was already used and, if so, whether it was used with the same
    /// value.
    UpdateSecret(UpdateSecretInput => UpdateSecretRequest) -> UpdateSecretOutput = validate::update_secret;
}

impl Write for UpdateSecret {
    fn plan(request: &Authorized<'_, Self::Request>, ctx: &RequestContext<'_>) -> Result<Plan<Self::Output>, ApiError> {
        let secret = ctx.live_secret(&request.secret)?;
        let requested = request.kms_key_id.as_deref();
        if ctx.state().is_replica(secret) {
            // Only the key can be changed on a replica.
            return match (requested, &request.description, &request.value) {
                (Some(key), None, Ok(None)) if request.expected_current.is_none() => {
                    plan_replica_key_change(secret, key, ctx)
                }
                _ => Err(not_on_a_replica()),
            };
        }
        let value = request.value.as_ref().map_err(ApiError::clone)?;
        if request.refuse_if_rotating && value.is_some() {
            must_not_rotate(secret)?;
        }
        let key = match (requested, value) {
            (Some(_), _) => Some(SecretKmsKey::from_request(requested, &secret.namespace, ctx)?),
            (None, Some(_)) => Some(SecretKmsKey::of(secret, ctx)?),
            // A change that does not involve the key does not require a usable key.
            (None, None) => None,
        };
        let key = match key.map(|key| key.or_create_command(&secret.namespace, ctx)).transpose() {
            Ok(key) => key,
            Err(make) => return Ok(Plan::Prepare(*make)),
        };
        if let Some(key) = key.filter(|_| requested.is_some()) {
            authorize_key_assignment(&key, &secret.arn, ctx)?;
        }
        let keys = key.filter(|_| value.is_some()).map(|key| sealing_keys(key, secret, ctx));
        let keys = match keys.transpose() {
            Ok(keys) => keys,
            Err(make) => return Ok(Plan::Prepare(*make)),
        };
        let rewrap = key.filter(|_| requested.is_some()).map(|key| rewrap(secret, key, ctx));
        let is_other_key = || key.map(|key| key.id) != key_of(secret, ctx.state()).map(|key| key.id);
        if rewrap.is_some()
            && value.is_none()
            && is_other_key()
            && let Some(unusable) = unusable_key(secret, ctx)
        {
            // Otherwise the secret would report a key that its values are not encrypted with.
            return Err(cannot_decrypt(Some(unusable)));
        }
        let namespace = secret.namespace_of_token(&request.token);
        let of = VersionRef { namespace: &namespace, name: &secret.name, arn: &secret.arn, version: &request.token };
        Ok(Plan::Propose(Command::UpdateSecret(state::UpdateSecret {
            target: secret.arn.clone(),
            token: request.token.clone(),
            description: request.description.clone(),
            kms_key_id: key.filter(|_| requested.is_some()).map(|key| {
                // An empty ID means the default key. Responses omit that key, regardless of how the request specified
                // it.
                kms_key_id(&key, requested, &secret.namespace).unwrap_or_else(|| "".into())
            }),
            key_alias: given_alias(requested, &secret.namespace),
            value: match (value, &keys) {
                (Some(value), Some(keys)) => Some(seal(keys, &of, value, ctx)?),
                _ => None,
            },
            rewrap,
            expected_current: write_condition(request.expected_current.clone(), secret, &request.token, ctx)?,
        })))
    }

    fn output(applied: Applied, request: &Self::Request, ctx: &RequestContext<'_>) -> Option<Self::Output> {
        let (arn, name, version_id) = match applied {
            Applied::Written { arn, name, version, .. } => (arn, name, version),
            // A replica's key was changed. The command was applied to the primary, so look up the replica's own ARN.
            Applied::Replicated { name, .. } => (ctx.secret(&request.secret).ok()?.arn.clone(), name, None),
            _ => return None,
        };
        Some(UpdateSecretOutput { arn, name, version_id })
    }

    fn refused(rejection: ApiError, request: &Self::Request, ctx: &RequestContext<'_>) -> ApiError {
        with_quota_hint(rejection, &request.secret, ctx)
    }
}

/// Returns a key that encrypts a labelled version, and that exists but is not enabled.
fn unusable_key<'a>(secret: &Secret, ctx: &'a RequestContext<'_>) -> Option<&'a EncryptionKey> {
    let labelled = secret.versions.iter().map(|entry| &entry.version).filter(|version| secret.is_labelled(&version.id));
    let mut keys = labelled.filter_map(|version| ctx.state().encryption_key(&version.value.as_ref()?.key));
    keys.find(|key| !key.is_enabled()).map(Arc::as_ref)
}

/// Rewraps the data keys of a secret's labelled versions under another key. As on AWS, a version keeps its old key if
/// it cannot be decrypted or the caller may not use that key.
fn rewrap(secret: &Secret, to: SymmetricKey<'_>, ctx: &RequestContext<'_>) -> VersionWraps {
    let by = newest_key_version(to);
    let labelled = secret.versions.iter().map(|entry| &entry.version).filter(|version| secret.is_labelled(&version.id));
    let wrap = |version: &Arc<Version>| {
        let from = version.value.as_ref()?.wrapped_by();
        let arn = ctx.state().sealed_under(secret, version);
        match from == by || may_decrypt(from.key, arn, &version.id, ctx).is_ok() {
            true => rewrap_version(secret, version, to, ctx),
            false => Some(VersionWrap { version: version.id.clone(), from, wrapped_key: None }),
        }
    };
    VersionWraps { by, versions: labelled.filter_map(wrap).collect() }
}
