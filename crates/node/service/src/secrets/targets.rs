//! Resources and condition keys of Secrets Manager requests.
//!
//! Source: "Actions, resources, and condition keys for AWS Secrets Manager" in the service authorization reference.

use std::borrow::Cow;

use state::DeleteMode;
use types::{AccountId, SecretArn, StagingLabel};

use super::validate::{
    BatchGetSecretValueRequest, CreateSecretRequest, CrossAccountReplicaRequest, DeleteResourcePolicyRequest,
    DeleteSecretRequest, DescribeSecretRequest, GetRandomPasswordRequest, GetResourcePolicyRequest,
    GetSecretValueRequest, ListResourcePoliciesRequest, ListSecretVersionIdsRequest, ListSecretsRequest,
    PutResourcePolicyRequest, PutSecretValueRequest, RemoveRegionsFromReplicationRequest,
    ReplicateSecretToRegionsRequest, RequestedReplicas, StopReplicationToReplicaRequest, TagResourceRequest,
    UntagResourceRequest, UpdateSecretRequest, UpdateSecretVersionStageRequest, ValidateResourcePolicyRequest,
};
use crate::pipeline::RequestContext;
use crate::pipeline::authorize::object::{KeyObject, Object, SecretObject};
use crate::pipeline::authorize::{Conditions, Target};
use crate::pipeline::macros::no_resource;
use crate::pipeline::resource_id::{DEFAULT_ALIAS, KeyTarget, SecretTarget};

const VERSION_STAGE: &str = "secretsmanager:VersionStage";

/// Implements `Target` for requests that act on the secret in their `secret` field, with optional condition keys.
macro_rules! secret_targets {
    ($($request:ty $(: |$given:ident, $keys:ident, $ctx:ident| $conditions:expr)?;)+) => {
        $(impl $crate::pipeline::authorize::Target for $request {
            fn resource(&self) -> Option<&str> {
                Some(&self.secret.given)
            }

            fn object<'v>(&'v self, ctx: &'v $crate::pipeline::RequestContext<'_>) -> $crate::pipeline::authorize::Object<'v> {
                $crate::pipeline::authorize::Object::Secret($crate::pipeline::authorize::SecretObject::of(&self.secret, ctx))
            }

            fn owner(&self) -> Option<::types::AccountId> {
                self.secret.owner()
            }

            $(fn conditions<'v>(
                &'v self,
                $keys: &mut $crate::pipeline::authorize::Conditions<'_, 'v>,
                $ctx: &'v $crate::pipeline::RequestContext<'_>,
            ) {
                let $given = self;
                $conditions
            })?
        })+
    };
}

pub(crate) use secret_targets;

secret_targets! {
    CrossAccountReplicaRequest;
    DeleteResourcePolicyRequest;
    DescribeSecretRequest;
    GetResourcePolicyRequest;
    ListResourcePoliciesRequest;
    ListSecretVersionIdsRequest;
    PutSecretValueRequest;
    RemoveRegionsFromReplicationRequest;
    StopReplicationToReplicaRequest;

    GetSecretValueRequest: |request, keys, _ctx| {
        keys.set_some("secretsmanager:VersionId", request.version_id.as_ref().map(|id| id.as_str()));
        // Treat the default stage as if it were specified, so that an "AWSCURRENT only" policy also matches requests
        // that do not specify a label.
        let stage = request.version_stage.as_ref();
        let stage = stage.or(request.version_id.is_none().then_some(&StagingLabel::Current));
        keys.set_some(VERSION_STAGE, stage.map(StagingLabel::as_str));
    };

    UpdateSecretVersionStageRequest: |request, keys, _ctx| keys.set(VERSION_STAGE, request.label.as_str());

    DeleteSecretRequest: |request, keys, _ctx| {
        keys.flag("secretsmanager:ForceDeleteWithoutRecovery", request.mode == DeleteMode::Force);
        if let DeleteMode::Window { days } = request.mode {
            keys.set("secretsmanager:RecoveryWindowInDays", days.to_string());
        }
    };

    PutResourcePolicyRequest: |request, keys, _ctx| {
        keys.flag("secretsmanager:BlockPublicPolicy", request.block_public_policy);
    };

    ReplicateSecretToRegionsRequest: |request, keys, _ctx| replicas(&request.replicas, keys);

    TagResourceRequest: |request, keys, _ctx| keys.request_tags(&request.tags);

    UntagResourceRequest: |request, keys, _ctx| {
        keys.set_many("aws:TagKeys", request.keys.iter().map(|key| &**key));
    };

    UpdateSecretRequest: |request, keys, ctx| {
        keys.set_some("secretsmanager:Description", request.description.as_deref());
        // An empty ID selects the default key. Policies must see that if it takes the secret off a customer managed key.
        let leaves_key = request.kms_key_id.as_deref() == Some("")
            && ctx.secret(&request.secret).is_ok_and(|secret| secret.kms_key_id.is_some());
        key(if leaves_key { Some(DEFAULT_ALIAS) } else { request.kms_key_id.as_deref() }, keys, ctx);
    };
}

impl Target for CreateSecretRequest {
    fn resource(&self) -> Option<&str> {
        Some(self.name.as_str())
    }

    /// Returns the secret that will be created.
    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        Object::Secret(SecretObject { arn: Cow::Borrowed(self.arn.as_str()), secret: None, policy: None })
    }

    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, ctx: &'v RequestContext<'_>) {
        keys.set("secretsmanager:Name", self.name.as_str());
        keys.set_some("secretsmanager:Description", self.description.as_deref());
        key(self.kms_key_id.as_deref(), keys, ctx);
        keys.request_tags(&self.tags);
        // A caller that has full access to secrets with a given tag may also create such secrets.
        keys.tags("secretsmanager:ResourceTag/", &self.tags);
        keys.tags("aws:ResourceTag/", &self.tags);
        replicas(&self.replicas, keys);
    }
}

fn replicas<'v>(requested: &'v RequestedReplicas, keys: &mut Conditions<'_, 'v>) {
    keys.set_many(
        "secretsmanager:AddReplicaRegions",
        requested.regions.iter().filter_map(|requested| Some(requested.region.as_ref()?.as_str())),
    );
    keys.flag("secretsmanager:ForceOverwriteReplicaSecret", requested.force);
}

fn key<'v>(given: Option<&'v str>, keys: &mut Conditions<'_, 'v>, ctx: &'v RequestContext<'_>) {
    let Some(given) = given.filter(|given| !given.is_empty()) else { return };
    keys.set("secretsmanager:KmsKeyId", given);
    if let Ok(target) = KeyTarget::parse(given.to_owned(), &ctx.namespace) {
        keys.set("secretsmanager:KmsKeyArn", KeyObject::arn_of(&target, ctx));
    }
}

no_resource!(BatchGetSecretValueRequest, GetRandomPasswordRequest, ListSecretsRequest);

impl Target for ValidateResourcePolicyRequest {
    fn resource(&self) -> Option<&str> {
        self.secret.as_ref().map(|secret| secret.given.as_str())
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        self.secret.as_ref().map_or(Object::Any, |secret| Object::Secret(SecretObject::of(secret, ctx)))
    }

    fn owner(&self) -> Option<AccountId> {
        self.secret.as_ref().and_then(SecretTarget::owner)
    }
}

/// The current value of a secret, read for BatchGetSecretValue.
pub(crate) enum CurrentValue<'r> {
    /// A secret specified in the request.
    Named(&'r SecretTarget),
    /// A secret that the request's filters selected.
    Found(&'r SecretArn),
}

impl Target for CurrentValue<'_> {
    fn resource(&self) -> Option<&str> {
        Some(match self {
            Self::Named(target) => &target.given,
            Self::Found(arn) => arn.as_str(),
        })
    }

    fn object<'v>(&'v self, ctx: &'v RequestContext<'_>) -> Object<'v> {
        Object::Secret(match self {
            Self::Named(target) => SecretObject::of(target, ctx),
            Self::Found(arn) => {
                let secret = ctx.state().secret_by_arn(arn);
                SecretObject { arn: Cow::Borrowed(arn.as_str()), secret, policy: None }
            }
        })
    }

    fn owner(&self) -> Option<AccountId> {
        match self {
            Self::Named(target) => target.owner(),
            // Filters search only the caller's own account.
            Self::Found(_) => None,
        }
    }

    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, _: &'v RequestContext<'_>) {
        keys.set(VERSION_STAGE, StagingLabel::Current.as_str());
    }
}
