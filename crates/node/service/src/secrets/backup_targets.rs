//! Authorization targets for secrets that are not in the state: those in a backup, and those that a recovery is about
//! to create.

use std::borrow::Cow;
use std::sync::Arc;

use policy::{Kind, Policy};
use state::{Document, Secret, State, Version};
use types::{ApiError, ErrorCode, StagingLabel};

use crate::pipeline::RequestContext;
use crate::pipeline::authorize::{Conditions, Object, SecretObject, Target};

/// A secret from a backup. Decisions use its own ARN, tags and policy, never those of a live secret with the same name.
pub(crate) struct SavedSecret {
    given: String,
    secret: Arc<Secret>,
    /// Always set, because authorization would otherwise look up the policy in the live state.
    policy: Arc<Policy>,
    current: Option<Arc<Version>>,
}

impl SavedSecret {
    /// Creates a target for a secret from a backup. `given` is the name that the caller used, for denial messages.
    ///
    /// # Errors
    /// See [`no_policy`].
    pub(crate) fn new(
        given: &str,
        secret: Arc<Secret>,
        policy: Option<&Document>,
        current: Option<Arc<Version>>,
    ) -> Result<Self, ApiError> {
        let policy = policy.map_or_else(|| no_policy().map(Arc::new), |policy| Ok(policy.parsed()))?;
        Ok(Self { given: given.to_owned(), secret, policy, current })
    }

    /// Creates a target for an earlier version of a secret that still exists.
    ///
    /// # Errors
    /// See [`no_policy`].
    pub(crate) fn live(
        given: &str,
        secret: Arc<Secret>,
        version: Arc<Version>,
        state: &State,
    ) -> Result<Self, ApiError> {
        let policy = state.resource_policy_of(&secret).map_or_else(|| no_policy().map(Arc::new), Ok)?;
        Ok(Self { given: given.to_owned(), secret, policy, current: Some(version) })
    }

    pub(crate) fn secret(&self) -> &Secret {
        &self.secret
    }

    /// Returns the version that was labelled AWSCURRENT.
    pub(crate) fn current(&self) -> Option<&Version> {
        self.current.as_deref()
    }
}

impl Target for SavedSecret {
    fn resource(&self) -> Option<&str> {
        Some(&self.given)
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        object(&self.secret, &self.policy)
    }

    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, _: &'v RequestContext<'_>) {
        keys.set("secretsmanager:VersionStage", StagingLabel::Current.as_str());
    }
}

/// A secret that does not exist yet. Used to check, before anything is written, that the caller may perform every step
/// of a recovery.
pub(crate) struct PlannedSecret {
    pub(crate) secret: Arc<Secret>,
    pub(crate) policy: Arc<Policy>,
    /// `BlockPublicPolicy`, when authorizing PutResourcePolicy.
    pub(crate) blocks_public_policy: Option<bool>,
}

impl Target for PlannedSecret {
    fn resource(&self) -> Option<&str> {
        Some(self.secret.name.as_str())
    }

    fn object<'v>(&'v self, _: &'v RequestContext<'_>) -> Object<'v> {
        object(&self.secret, &self.policy)
    }

    fn conditions<'v>(&'v self, keys: &mut Conditions<'_, 'v>, _: &'v RequestContext<'_>) {
        keys.set_some("secretsmanager:BlockPublicPolicy", self.blocks_public_policy.map(|blocks| blocks.to_string()));
    }
}

fn object<'v>(secret: &'v Arc<Secret>, policy: &'v Arc<Policy>) -> Object<'v> {
    Object::Secret(SecretObject { arn: Cow::Borrowed(secret.arn.as_str()), secret: Some(secret), policy: Some(policy) })
}

/// Returns a resource policy that neither allows nor denies anything.
///
/// # Errors
/// InternalService if the constant policy text fails to parse.
pub(crate) fn no_policy() -> Result<Policy, ApiError> {
    let text = r#"{"Statement":{"Effect":"Deny","Principal":"*","Action":"none:None","Resource":"*"}}"#;
    Policy::parse(text, Kind::Resource).map_err(|_| ErrorCode::InternalService.into())
}
