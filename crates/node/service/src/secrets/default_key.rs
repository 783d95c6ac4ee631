//! Resolves the KMS key of a secret, including the default key, and formats key names for responses.

use key_service::KeyMaterial;
use state::{
    Command, CreateKey, EncryptionKey, KeyKind, KeyManager, KeyState, KmsKeyId, Secret, State, SymmetricKey, Version,
};
use types::{AliasName, ApiError, ErrorCode, KeyId, Namespace, Reason};

use crate::pipeline::RequestContext;
use crate::pipeline::authorize::Action;
use crate::pipeline::encryption::{SealingKeys, cannot_encrypt};
use crate::pipeline::resource_id::{DEFAULT_ALIAS, KeyName, KeyTarget, key_arn, wrong_usage};
use crate::pipeline::secret_keys::{customer_key, default_key};

/// Prefix that AWS puts before the KMS error message.
const INVALID_KEY: &str = "The operation failed because of an invalid KMS key: ";
const DISABLED_KEY: &str = "The operation failed because the specified KMS key is disabled.";
/// AWS's name for the default key in a version's list of keys.
const DEFAULT_KEY: &str = "DefaultEncryptionKey";
const DEFAULT_KEY_DESCRIPTION: &str = "Default key that protects my Secrets Manager data when no other key is defined";

/// The key that encrypts a secret.
pub(super) enum SecretKmsKey<'a> {
    /// The default key of the account and region.
    Default(SymmetricKey<'a>),
    /// The default key, which has not been created yet.
    Missing,
    /// A customer managed key.
    Customer(SymmetricKey<'a>),
}

impl<'a> SecretKmsKey<'a> {
    /// Resolves the key specified in a request, or the default key if none is specified.
    ///
    /// # Errors
    /// `InvalidParameter` if the key does not exist, cannot encrypt or is disabled, or `PreconditionNotMet` if it is
    /// pending deletion.
    pub(super) fn from_request(
        given: Option<&str>,
        namespace: &Namespace,
        ctx: &'a RequestContext<'_>,
    ) -> Result<Self, ApiError> {
        let Some(given) = given.filter(|given| !given.is_empty()) else { return Self::default_of(namespace, ctx) };
        let found = match own_key(given, namespace) {
            Some(KeyName::Alias(name)) if name.as_str() == DEFAULT_ALIAS => {
                return Self::default_of(namespace, ctx);
            }
            Some(KeyName::Alias(name)) => ctx.state().key_of_alias(namespace, &name),
            Some(KeyName::Id(id)) => ctx.state().encryption_key(&id),
            None => None,
        };
        let key = found.filter(|key| key.is_visible_in(namespace)).ok_or_else(|| no_such_key(given, namespace))?;
        let key = key.as_symmetric().ok_or_else(|| not_for_encryption(key, namespace))?;
        match key.manager {
            KeyManager::Service => Ok(Self::Default(key)),
            KeyManager::Customer if key.is_enabled() => Ok(Self::Customer(key)),
            KeyManager::Customer if matches!(key.state, KeyState::PendingDeletion { .. }) => {
                Err(is_pending_deletion(&key, namespace))
            }
            KeyManager::Customer => {
                Err(ApiError::new(ErrorCode::InvalidParameter, DISABLED_KEY).with_reason(Reason::KeyDisabled))
            }
        }
    }

    /// Returns a secret's key, or fails with `EncryptionFailure` if it is deleted or unusable.
    pub(super) fn of(secret: &Secret, ctx: &'a RequestContext<'_>) -> Result<Self, ApiError> {
        match &secret.kms_key_id {
            None => Self::default_of(&secret.namespace, ctx),
            Some(key) => match customer_key(key, ctx.state()).and_then(|key| key.as_symmetric()) {
                Some(key) if key.is_enabled() => Ok(Self::Customer(key)),
                key => Err(cannot_encrypt(key.as_deref())),
            },
        }
    }

    fn default_of(namespace: &Namespace, ctx: &'a RequestContext<'_>) -> Result<Self, ApiError> {
        ctx.state().cluster().ok_or(ErrorCode::ServiceUnavailable)?;
        Ok(default_key(namespace, ctx.state()).and_then(|key| key.as_symmetric()).map_or(Self::Missing, Self::Default))
    }

    /// Returns the key. If it does not exist yet, returns `Err` with the command that creates it.
    pub(super) fn or_create_command(
        self,
        namespace: &Namespace,
        ctx: &RequestContext<'_>,
    ) -> Result<SymmetricKey<'a>, Box<Command>> {
        match self {
            Self::Default(key) | Self::Customer(key) => Ok(key),
            Self::Missing => Err(Box::new(create_default_key(namespace, ctx))),
        }
    }
}

/// Returns the keys that encrypt a new version of a secret, or the command that creates the first missing key. Replicas
/// with unusable keys are skipped, because they must not block the write.
pub(super) fn sealing_keys<'a>(
    own: SymmetricKey<'a>,
    secret: &Secret,
    ctx: &'a RequestContext<'_>,
) -> Result<SealingKeys<'a>, Box<Command>> {
    let mut replicas = Vec::new();
    for replica in ctx.state().materialized_replicas(secret) {
        if let Ok(key) = SecretKmsKey::of(replica, ctx) {
            let key = key.or_create_command(&replica.namespace, ctx)?;
            replicas.push((replica.namespace.region.clone(), key));
        }
    }
    Ok(SealingKeys { own, replicas })
}

/// Parses a key reference. Returns `None` for another account's key, since a secret can use only its own account's
/// keys.
fn own_key(given: &str, namespace: &Namespace) -> Option<KeyName> {
    let target = KeyTarget::parse(given.to_owned(), namespace).ok()?;
    (target.account == namespace.account).then_some(target.name)
}

/// Returns the customer alias that a request used to specify the key, if any.
pub(super) fn given_alias(given: Option<&str>, namespace: &Namespace) -> Option<AliasName> {
    match own_key(given?, namespace)? {
        // AWS managed aliases always point to the same key.
        KeyName::Alias(name) if !name.is_reserved() => Some(name),
        KeyName::Alias(_) | KeyName::Id(_) => None,
    }
}

/// Builds a secret's `KmsKeyId` from its key and the name given in the request. Returns `None` for the default key,
/// regardless of how it was specified.
pub(super) fn kms_key_id(key: &EncryptionKey, given: Option<&str>, namespace: &Namespace) -> Option<KmsKeyId> {
    let arn = key_arn(namespace, key.id);
    let given = given.filter(|given| *given != arn).map(Into::into);
    (key.manager == KeyManager::Customer).then(|| KmsKeyId { arn: arn.into(), given })
}

/// Returns the display name of the key that decrypts a version in this region, for use in listings. The name remains
/// after the key is deleted.
pub(super) fn listed_id(secret: &Secret, version: &Version, state: &State) -> Option<String> {
    let id = state.used_wrap(secret, version)?.by.key;
    let region = match state.encryption_key(&id) {
        Some(key) if key.manager == KeyManager::Service => return Some(DEFAULT_KEY.to_owned()),
        Some(key) => key.region.clone(),
        None => state.destroyed_key(&id).and_then(|key| key.region.clone()),
    };
    // A borrowed wrapped key belongs to another region.
    let namespace = Namespace { region: region.unwrap_or_else(|| secret.namespace.region.clone()), ..secret.namespace };
    Some(key_arn(&namespace, id))
}

/// Returns the command that creates the default key of an account and region.
pub(super) fn create_default_key(namespace: &Namespace, ctx: &RequestContext<'_>) -> Command {
    let key = KeyId(crate::pipeline::request_id::new_uuid());
    Command::CreateKey(CreateKey {
        namespace: namespace.clone(),
        key,
        material: KeyMaterial::generate(namespace.account, key, 1).seal(ctx.barrier).into(),
        manager: KeyManager::Service,
        kind: KeyKind::Symmetric,
        alias: AliasName::parse(DEFAULT_ALIAS).ok(),
        description: DEFAULT_KEY_DESCRIPTION.into(),
        policy: None,
        tags: Vec::new(),
        rotation_period_days: None,
    })
}

fn is_pending_deletion(key: &EncryptionKey, namespace: &Namespace) -> ApiError {
    let arn = key_arn(namespace, key.id);
    ApiError::new(ErrorCode::PreconditionNotMet, format!("{INVALID_KEY}{arn} is pending deletion."))
        .with_reason(Reason::KeyPendingDeletion)
}

fn not_for_encryption(key: &EncryptionKey, namespace: &Namespace) -> ApiError {
    let cause = wrong_usage(key, Action::GenerateDataKey, namespace).message;
    ApiError::new(ErrorCode::InvalidParameter, format!("{INVALID_KEY}{cause}"))
}

fn no_such_key(given: &str, namespace: &Namespace) -> ApiError {
    let Namespace { account, region } = namespace;
    let arn_prefix = format!("arn:aws:kms:{region}:{account}:");
    let name = given.strip_prefix(&arn_prefix).unwrap_or(given);
    let message = if name.starts_with("alias/") {
        format!("{INVALID_KEY}Alias {arn_prefix}{name} is not found.")
    } else if given.starts_with("arn:") {
        format!("{INVALID_KEY}Key '{given}' does not exist")
    } else {
        format!("{INVALID_KEY}Key '{arn_prefix}key/{name}' does not exist")
    };
    ApiError::new(ErrorCode::InvalidParameter, message)
}
