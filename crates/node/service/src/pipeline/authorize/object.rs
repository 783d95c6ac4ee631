//! The resource of a request, resolved against one snapshot of the state: its ARN and its resource policy.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use audit::Resource;
use policy::Policy;
use state::{EncryptionKey, Grant, GrantSettings, Secret, Topic};
use types::{AliasName, Namespace, Tag};

use super::sessions::RoleObject;
use crate::pipeline::RequestContext;
use crate::pipeline::resource_id::{KeyName, KeyTarget, SecretTarget, alias_arn, key_arn};

/// Stands for the random suffix that a missing secret would have.
pub(crate) const MISSING_SUFFIX: &str = "-??????";

/// The resource that an action applies to.
#[derive(Debug)]
pub(crate) enum Object<'v> {
    /// No specific resource. Only statements on `*` match.
    Any,
    /// A secret, which may not exist.
    Secret(SecretObject<'v>),
    /// A KMS key, which may not exist.
    Key(KeyObject<'v>),
    /// A role to assume, which may not exist.
    Role(RoleObject<'v>),
    /// An existing topic.
    Topic { arn: &'v str, topic: &'v Topic },
    /// A key alias, an IAM identity, or any other resource with an ARN but no resource policy.
    Named { arn: Cow<'v, str>, tags: &'v [Tag] },
    /// The request refers to something that cannot exist. This may be revealed to any authenticated caller.
    Nothing,
}

impl Object<'_> {
    /// Returns the ARN that policies match against, or `None` if the action has no specific resource.
    pub(super) fn arn(&self) -> Option<&str> {
        match self {
            Self::Any | Self::Nothing => None,
            Self::Secret(secret) => Some(&secret.arn),
            Self::Key(key) => Some(&key.arn),
            Self::Role(role) => Some(&role.arn),
            Self::Topic { arn, .. } => Some(arn),
            Self::Named { arn, .. } => Some(arn),
        }
    }

    /// Returns the resource for the audit trail. Another account is recorded as the owner only if it granted access,
    /// because the owner receives a copy of the audit record.
    pub(super) fn recorded(&self, ctx: &RequestContext<'_>, is_allowed: bool) -> Option<Resource> {
        let Self::Secret(SecretObject { secret: Some(secret), .. }) = self else {
            let arn = self.arn()?;
            let mut resource = Resource::from_arn(arn.strip_suffix(MISSING_SUFFIX).unwrap_or(arn).to_owned());
            let is_let_in = matches!(self, Self::Role(role) if is_allowed && role.role.is_some());
            resource.account = resource.account.filter(|owner| is_let_in || *owner == ctx.namespace.account);
            return Some(resource);
        };
        Some(Resource {
            kind: "AWS::SecretsManager::Secret".to_owned(),
            arn: secret.arn.as_str().to_owned(),
            name: Some(secret.name.as_str().to_owned()),
            account: Some(secret.namespace.account),
        })
    }
}

#[derive(Debug)]
pub(crate) struct SecretObject<'v> {
    /// For a nonexistent secret, the ARN ends with the name and has no suffix. A policy on `name-??????` does not match
    /// it, so a caller with only that policy cannot learn that the secret does not exist. [`missing_arn`] has the one
    /// exception.
    pub(crate) arn: Cow<'v, str>,
    /// `None` if the secret does not exist.
    pub(crate) secret: Option<&'v Arc<Secret>>,
    /// Overrides the secret's stored policy.
    pub(crate) policy: Option<&'v Arc<Policy>>,
}

impl<'v> SecretObject<'v> {
    /// Resolves the secret specified in a request.
    pub(crate) fn of(target: &'v SecretTarget, ctx: &'v RequestContext<'_>) -> Self {
        match ctx.state().find(&ctx.namespace, &target.id) {
            Some(secret) => Self { arn: Cow::Borrowed(secret.arn.as_str()), secret: Some(secret), policy: None },
            None if target.given.starts_with("arn:") => {
                Self { arn: Cow::Borrowed(&target.given), secret: None, policy: None }
            }
            None => Self { arn: Cow::Owned(missing_arn(&ctx.namespace, &target.given)), secret: None, policy: None },
        }
    }
}

/// Returns the ARN against which a request for a missing secret is authorized.
///
/// Without a suffix, `shop-backup` would match the pattern `shop-??????`, but only while it does not exist. A policy for
/// `shop` would then reveal which of its neighbours exist.
fn missing_arn(namespace: &Namespace, name: &str) -> String {
    let resembles_suffix = name.bytes().nth_back(MISSING_SUFFIX.len() - 1) == Some(b'-');
    secret_arn(namespace, name) + if resembles_suffix { MISSING_SUFFIX } else { "" }
}

/// Returns the ARN for a secret name, without the random suffix.
pub(crate) fn secret_arn(namespace: &Namespace, name: &str) -> String {
    format!("arn:aws:secretsmanager:{}:{}:secret:{name}", namespace.region, namespace.account)
}

#[derive(Debug)]
pub(crate) struct KeyObject<'v> {
    pub(crate) arn: String,
    /// `None` if the key does not exist.
    pub(crate) key: Option<&'v EncryptionKey>,
    /// Overrides the key's stored policy.
    pub(crate) policy: Option<&'v Arc<Policy>>,
    /// The alias by which the request refers to the key.
    pub(crate) alias: Option<&'v AliasName>,
    /// The encryption context.
    pub(crate) context: Option<&'v BTreeMap<String, String>>,
    /// The grant being created.
    pub(crate) granting: Option<&'v GrantSettings>,
    /// The grant being retired.
    pub(crate) retired: Option<&'v Arc<Grant>>,
    /// True if Secrets Manager uses the key on the caller's behalf.
    pub(crate) is_via_secrets: bool,
}

impl<'v> KeyObject<'v> {
    /// Resolves the key specified in a request.
    pub(crate) fn of(target: &'v KeyTarget, ctx: &'v RequestContext<'_>) -> Self {
        let alias = match &target.name {
            KeyName::Alias(name) => Some(name),
            KeyName::Id(_) => None,
        };
        let object = match crate::pipeline::resource_id::find(target, ctx) {
            Ok(key) => Self::found(key, ctx),
            Err(_) => Self::new(Self::arn_of(target, ctx), None),
        };
        Self { alias, ..object }
    }

    /// Wraps a key that has already been looked up.
    pub(crate) fn found(key: &'v EncryptionKey, ctx: &RequestContext<'_>) -> Self {
        let region = key.region.as_ref().unwrap_or(&ctx.namespace.region);
        let namespace = Namespace { account: key.account, region: region.clone() };
        Self::new(key_arn(&namespace, key.id), Some(key))
    }

    /// Returns the ARN of the key specified in a request. If there is no such key, returns the ARN of the given key ID
    /// or alias.
    pub(crate) fn arn_of(target: &KeyTarget, ctx: &RequestContext<'_>) -> String {
        let namespace = target.namespace(&ctx.namespace.region);
        match (crate::pipeline::resource_id::find(target, ctx), &target.name) {
            (Ok(key), _) => key_arn(&namespace, key.id),
            (Err(_), KeyName::Id(id)) => key_arn(&namespace, id),
            (Err(_), KeyName::Alias(name)) => alias_arn(&namespace, name),
        }
    }

    const fn new(arn: String, key: Option<&'v EncryptionKey>) -> Self {
        Self {
            arn,
            key,
            policy: None,
            alias: None,
            context: None,
            granting: None,
            retired: None,
            is_via_secrets: false,
        }
    }

    pub(crate) fn with_context(self, context: &'v BTreeMap<String, String>) -> Self {
        Self { context: Some(context), ..self }
    }
}
