//! The object of a request, on one state: the resource that policies name, and the policy of its own.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use audit::Resource;
use policy::Policy;
use state::{EncryptionKey, Grant, GrantTerms, Secret, Topic};
use types::{AliasName, Namespace, Tag};

use super::sessions::RoleObject;
use crate::pipeline::RequestContext;
use crate::pipeline::resource_id::{KeyName, KeyTarget, SecretTarget, alias_arn, key_arn};

/// The object of an action, as policies see it.
#[derive(Debug)]
pub(crate) enum Object<'v> {
    /// No resource in particular: only statements on `*` speak of it.
    Any,
    /// A secret. It may not exist.
    Secret(SecretObject<'v>),
    /// A key of KMS, or what would be one.
    Key(KeyObject<'v>),
    /// A role that is to be assumed, or what would be one.
    Role(RoleObject<'v>),
    /// An existing topic.
    Topic {
        /// The ARN.
        arn: &'v str,
        /// The topic.
        topic: &'v Topic,
    },
    /// An alias of a key, an identity, or what else has an ARN and no policy of its own.
    Named {
        /// The ARN.
        arn: Cow<'v, str>,
        /// The tags.
        tags: &'v [Tag],
    },
    /// The request names something that cannot exist. Any authenticated caller may be told so.
    Nothing,
}

impl Object<'_> {
    /// The ARN of the object in policies; `None` for an action without an object of its own.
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

    /// The object as the audit trail shows it. Another account is named as its owner only where it has let the caller
    /// in, since it gets a copy of the record then.
    pub(super) fn recorded(&self, ctx: &RequestContext<'_>, is_allowed: bool) -> Option<Resource> {
        let Self::Secret(SecretObject { secret: Some(secret), .. }) = self else {
            let mut resource = Resource::of_arn(self.arn()?.to_owned());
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

/// A secret as the object of an action.
#[derive(Debug)]
pub(crate) struct SecretObject<'v> {
    /// The ARN. For a name that no secret has, this is the ARN that ends with the name, without a suffix. A policy on
    /// `name-??????` does not match it, so a caller with only that policy does not learn that the secret does not
    /// exist.
    pub(crate) arn: Cow<'v, str>,
    /// The secret; absent if there is none.
    pub(crate) secret: Option<&'v Arc<Secret>>,
    /// A policy that counts in the place of the one that it has.
    pub(crate) policy: Option<&'v Arc<Policy>>,
}

impl<'v> SecretObject<'v> {
    /// The secret that a request names.
    pub(crate) fn of(target: &'v SecretTarget, ctx: &'v RequestContext<'_>) -> Self {
        match ctx.state().find(&ctx.namespace, &target.id) {
            Some(secret) => Self { arn: Cow::Borrowed(secret.arn.as_str()), secret: Some(secret), policy: None },
            None if target.given.starts_with("arn:") => {
                Self { arn: Cow::Borrowed(&target.given), secret: None, policy: None }
            }
            None => Self { arn: Cow::Owned(secret_arn(&ctx.namespace, &target.given)), secret: None, policy: None },
        }
    }
}

/// The ARN of a secret of that name, without a suffix.
pub(crate) fn secret_arn(namespace: &Namespace, name: &str) -> String {
    format!("arn:aws:secretsmanager:{}:{}:secret:{name}", namespace.region, namespace.account)
}

/// A key as the object of an action.
#[derive(Debug)]
pub(crate) struct KeyObject<'v> {
    /// The ARN.
    pub(crate) arn: String,
    /// The key; absent if there is none.
    pub(crate) key: Option<&'v EncryptionKey>,
    /// The alias that the request names it by.
    pub(crate) alias: Option<&'v AliasName>,
    /// The encryption context that is used.
    pub(crate) context: Option<&'v BTreeMap<String, String>>,
    /// The terms of the grant that is to be made.
    pub(crate) granting: Option<&'v GrantTerms>,
    /// The grant that is to be retired.
    pub(crate) retired: Option<&'v Arc<Grant>>,
    /// True if Secrets Manager uses the key for the caller.
    pub(crate) is_via_secrets: bool,
}

impl<'v> KeyObject<'v> {
    /// The key that a request names.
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

    /// A key that was found otherwise.
    pub(crate) fn found(key: &'v EncryptionKey, ctx: &RequestContext<'_>) -> Self {
        let region = key.region.as_ref().unwrap_or(&ctx.namespace.region);
        let namespace = Namespace { account: key.account, region: region.clone() };
        Self::new(key_arn(&namespace, key.id), Some(key))
    }

    /// The ARN of the key that a request names, or, while there is none, that of what it names.
    pub(crate) fn arn_of(target: &KeyTarget, ctx: &RequestContext<'_>) -> String {
        let namespace = target.namespace(&ctx.namespace.region);
        match (crate::pipeline::resource_id::find(target, ctx), &target.name) {
            (Ok(key), _) => key_arn(&namespace, key.id),
            (Err(_), KeyName::Id(id)) => key_arn(&namespace, id),
            (Err(_), KeyName::Alias(name)) => alias_arn(&namespace, name),
        }
    }

    const fn new(arn: String, key: Option<&'v EncryptionKey>) -> Self {
        Self { arn, key, alias: None, context: None, granting: None, retired: None, is_via_secrets: false }
    }

    /// Adds the encryption context of the request.
    pub(crate) fn with_context(self, context: &'v BTreeMap<String, String>) -> Self {
        Self { context: Some(context), ..self }
    }
}
