//! Resources and condition keys of KMS requests.
//!
//! Only the AWS KMS condition keys that are meaningful in Conclave are set. The condition keys for grants and for the
//! policy lockout safety check are derived from request parameters.

use std::borrow::Cow;
use std::collections::BTreeMap;

use key_service::BlobHeader;
use types::{AccountId, KeyId};

use super::pagination::owner_of_token;
use super::retired_grant;
use super::validate::{
    AliasRequest, CreateGrantRequest, CreateKeyRequest, DecryptRequest, DeleteAliasRequest, EnableKeyRotationRequest,
    EncryptRequest, GenerateDataKeyRequest, GenerateMacRequest, GenerateRandomRequest, GetKeyPolicyRequest, KeyRequest,
    ListAliasesRequest, ListGrantsRequest, ListKeyPoliciesRequest, ListKeyRotationsRequest, ListKeysRequest,
    ListResourceTagsRequest, ListRetirableGrantsRequest, Message, PutKeyPolicyRequest, ReEncryptRequest,
    RetireGrantRequest, RetiredGrant, RevokeGrantRequest, ScheduleKeyDeletionRequest, SignRequest, TagKeyRequest,
    UntagKeyRequest, UpdateKeyDescriptionRequest, VerifyMacRequest, VerifyRequest,
};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::object::{KeyObject, Object};
use crate::pipeline::authorize::{Conditions, Target};
use crate::pipeline::macros::no_resource;
use crate::pipeline::resource_id::{KeyTarget, alias_arn, key_arn};

/// A request that specifies the key it acts on.
pub(crate) trait NamesKey {
    fn key(&self) -> &KeyTarget;
}

/// Implements `Target` for requests that act on the key in their `key` field.
macro_rules! key_targets {
    ($($request:ty $(: |$given:ident, $keys:ident| $conditions:expr)?;)+) => {
        $(impl NamesKey for $request {
            fn key(&self) -> &KeyTarget {
                &self.key
            }
        }

        impl Target for $request {
            fn resource(&self) -> Option<&str> {
                Some(&self.key.given)
            }

            fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
                Object::Key(KeyObject::of(&self.key, ctx))
            }

            fn owner(&self) -> Option<AccountId> {
                Some(self.key.account)
            }

            $(fn conditions<'v>(&'v self, $keys: &mut Conditions<'_, 'v>, _: &'v RequestContext<'_>) {
                let $given = self;
                $conditions
            })?
        })+
    };
}

key_targets! {
    KeyRequest;
    GetKeyPolicyRequest;
    ListGrantsRequest;
    ListKeyPoliciesRequest;
    ListKeyRotationsRequest;
    ListResourceTagsRequest;
    RevokeGrantRequest;
    UpdateKeyDescriptionRequest;

    EnableKeyRotationRequest: |request, keys| {
        keys.set_some("kms:RotationPeriodInDays", request.period_days.map(|days| days.to_string()));
    };

    ScheduleKeyDeletionRequest: |request, keys| {
        keys.set("kms:ScheduleKeyDeletionPendingWindowInDays", request.window_days.to_string());
    };

    TagKeyRequest: |request, keys| keys.request_tags(&request.tags);

    UntagKeyRequest: |request, keys| keys.set_many("aws:TagKeys", request.keys.iter().map(|key| &**key));

    PutKeyPolicyRequest: |request, keys| {
        keys.flag("kms:BypassPolicyLockoutSafetyCheck", request.bypass_lockout_check);
    };

    SignRequest: |request, keys| set_signing_keys(&request.message, keys);

    VerifyRequest: |request, keys| set_signing_keys(&request.message, keys);

    GenerateMacRequest: |request, keys| keys.set("kms:MacAlgorithm", request.algorithm.algorithm());

    VerifyMacRequest: |request, keys| keys.set("kms:MacAlgorithm", request.algorithm.algorithm());
}

/// The message type is set even if the request omits it, so that omitting it does not evade a Deny.
fn set_signing_keys(message: &Message, keys: &mut Conditions<'_, '_>) {
    keys.set("kms:SigningAlgorithm", message.algorithm.name());
    keys.set("kms:MessageType", message.kind.name());
}

impl Target for CreateGrantRequest {
    fn resource(&self) -> Option<&str> {
        Some(&self.key.given)
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        Object::Key(KeyObject { granting: Some(&self.terms), ..KeyObject::of(&self.key, ctx) })
    }

    fn owner(&self) -> Option<AccountId> {
        Some(self.key.account)
    }

    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, _: &'v RequestContext<'_>) {
        let settings = &self.terms;
        keys.flag("kms:GrantIsForAWSResource", false);
        keys.set_many("kms:GrantOperations", settings.operations.iter().map(|operation| operation.name()));
        keys.set("kms:GranteePrincipal", &*settings.grantee);
        keys.set_some("kms:RetiringPrincipal", settings.retiring.as_deref());
        let kind = match (&settings.constraints.subset, &settings.constraints.equals) {
            (Some(_), _) => Some("EncryptionContextSubset"),
            (None, Some(_)) => Some("EncryptionContextEquals"),
            (None, None) => None,
        };
        keys.set_some("kms:GrantConstraintType", kind);
    }
}

/// Implements `Target` for requests that use their key with an encryption context.
macro_rules! crypto_targets {
    ($($request:ty),+) => {
        $(impl Target for $request {
            fn resource(&self) -> Option<&str> {
                Some(&self.key.given)
            }

            fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
                Object::Key(KeyObject::of(&self.key, ctx).with_context(&self.context.pairs))
            }

            fn owner(&self) -> Option<AccountId> {
                Some(self.key.account)
            }

        })+
    };
}

crypto_targets!(EncryptRequest, GenerateDataKeyRequest);

impl Target for DecryptRequest {
    fn resource(&self) -> Option<&str> {
        self.key.as_ref().map(|key| key.given.as_str())
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        of_ciphertext(&self.ciphertext, self.key.as_ref(), &self.context.pairs, ctx)
    }

    fn owner(&self) -> Option<AccountId> {
        owner_of_ciphertext(&self.ciphertext, self.key.as_ref())
    }
}

impl Target for ReEncryptRequest {
    fn resource(&self) -> Option<&str> {
        Some(&self.destination.given)
    }

    /// Returns the key for ReEncryptTo. ReEncryptFrom is authorized separately, against the ciphertext's key.
    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        Object::Key(KeyObject::of(&self.destination, ctx).with_context(&self.destination_context.pairs))
    }

    fn owner(&self) -> Option<AccountId> {
        Some(self.destination.account)
    }
}

/// The source side of a ReEncrypt request, for authorizing ReEncryptFrom.
pub(crate) struct Source<'r>(pub(crate) &'r ReEncryptRequest);

impl Target for Source<'_> {
    fn resource(&self) -> Option<&str> {
        self.0.source.as_ref().map(|key| key.given.as_str())
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        of_ciphertext(&self.0.ciphertext, self.0.source.as_ref(), &self.0.source_context.pairs, ctx)
    }

    fn owner(&self) -> Option<AccountId> {
        owner_of_ciphertext(&self.0.ciphertext, self.0.source.as_ref())
    }
}

/// Returns the account that owns the key specified in the request, falling back to the key in the ciphertext header.
fn owner_of_ciphertext(ciphertext: &[u8], given: Option<&KeyTarget>) -> Option<AccountId> {
    given.map(|key| key.account).or_else(|| BlobHeader::parse(ciphertext).ok().map(|header| header.account))
}

/// Returns the key in the ciphertext header, falling back to the key specified in the request.
fn of_ciphertext<'v>(
    ciphertext: &[u8],
    given: Option<&'v KeyTarget>,
    context: &'v BTreeMap<String, String>,
    ctx: &'v RequestContext<'_>,
) -> Object<'v> {
    let named = BlobHeader::parse(ciphertext).ok().and_then(|header| ctx.state().encryption_key(&header.key));
    let here = named.filter(|key| key.is_visible_in(&ctx.namespace));
    match (here, given) {
        (Some(key), _) => Object::Key(KeyObject::found(key, ctx).with_context(context)),
        (None, Some(given)) => Object::Key(KeyObject::of(given, ctx).with_context(context)),
        (None, None) => Object::Nothing,
    }
}

impl Target for RetireGrantRequest {
    fn resource(&self) -> Option<&str> {
        match &self.grant {
            RetiredGrant::Token(_) => None,
            RetiredGrant::Named { key, .. } => Some(&key.given),
        }
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        let named = match &self.grant {
            RetiredGrant::Token(_) => None,
            RetiredGrant::Named { key, .. } => Some(KeyObject::of(key, ctx)),
        };
        let found = retired_grant(self, ctx).and_then(|grant| {
            Some(KeyObject { retired: Some(grant), ..KeyObject::found(ctx.state().encryption_key(&grant.key)?, ctx) })
        });
        found.or(named).map_or(Object::Nothing, Object::Key)
    }

    fn owner(&self) -> Option<AccountId> {
        match &self.grant {
            RetiredGrant::Token(token) => owner_of_token(token),
            RetiredGrant::Named { key, .. } => Some(key.account),
        }
    }
}

impl Target for AliasRequest {
    fn resource(&self) -> Option<&str> {
        Some(self.name.as_str())
    }

    /// Returns the alias. Its target key is authorized separately.
    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        Object::Named { arn: Cow::Owned(alias_arn(&ctx.namespace, &self.name)), tags: &[] }
    }
}

impl Target for DeleteAliasRequest {
    fn resource(&self) -> Option<&str> {
        Some(self.name.as_str())
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        Object::Named { arn: Cow::Owned(alias_arn(&ctx.namespace, &self.name)), tags: &[] }
    }
}

impl Target for CreateKeyRequest {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Any
    }

    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, _: &'v RequestContext<'_>) {
        keys.request_tags(&self.tags);
        keys.key_properties(self.spec);
        keys.flag("kms:BypassPolicyLockoutSafetyCheck", self.bypass_lockout_check);
    }
}

/// The key being created by a request, used to authorize tagging it. Policies usually allow tagging on key ARNs, not on
/// all resources.
pub(crate) struct NewKey<'r> {
    pub(crate) request: &'r CreateKeyRequest,
    pub(crate) id: KeyId,
}

impl Target for NewKey<'_> {
    fn resource(&self) -> Option<&str> {
        None
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        Object::Named { arn: Cow::Owned(key_arn(&ctx.namespace, self.id)), tags: &[] }
    }

    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, ctx: &'v RequestContext<'_>) {
        self.request.conditions(keys, ctx);
    }
}

no_resource!(GenerateRandomRequest, ListAliasesRequest, ListKeysRequest, ListRetirableGrantsRequest);
