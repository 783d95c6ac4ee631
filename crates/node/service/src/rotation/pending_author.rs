//! Decides whether the author of a pending version may still write the secret.
//!
//! A rotation function cannot tell its own pending version from one that another client has stored. Applying the value of
//! someone who has left would give them the next password.

use std::sync::Arc;

use state::{Secret, Version};
use types::Principal;

use crate::pipeline::RequestContext;
use crate::pipeline::authorize::access_analysis::{Analysis, Callers};
use crate::pipeline::authorize::{Action, Object, SecretObject};

/// Returns true if a client wrote `version`, and no request of that client could write the secret now.
pub(super) fn has_lost_access(version: &Version, secret: &Arc<Secret>, system: &RequestContext<'_>) -> bool {
    if !version.is_from_client() {
        return false;
    }
    let state = system.state();
    let Some(author) = state.author_of(version, secret.namespace.account) else { return true };
    if author == Principal::Root(secret.namespace.account) {
        return false;
    }
    let policies = state.principal_policies(&author).unwrap_or_default();
    let callers = Callers::behind(&author);
    let ctx = system.as_principal(author, &secret.namespace);
    let object = Object::Secret(SecretObject { arn: secret.arn.as_str().into(), secret: Some(secret), policy: None });
    Analysis { ctx: &ctx, policies: &policies, callers }.on(Action::PutSecretValue, &object).is_none()
}
