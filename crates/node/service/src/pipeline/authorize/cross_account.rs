//! Account isolation and cross-account access. A caller cannot observe anything in another account unless that account
//! grants access.
//!
//! A request that refers to another account's resource by full ARN is authorized in that account, against both the
//! caller's policies and the resource's policy. If both allow it, the request proceeds in the owner's account.
//! Otherwise it proceeds in the caller's own account, where the resource does not exist. It then takes the same code
//! path as a request for a nonexistent resource, so the caller learns nothing.
//!
//! Cross-account access requires a full ARN, and in KMS it is limited to the operations that support it in AWS. A test
//! calls every operation on another account's resources.

use policy::Scope;
use types::{AccountId, ApiError, Principal};

use super::object::{KeyObject, Object, SecretObject};
use super::{Action, Decision, Denied, Effect, Target, access_denied_error, decide};
use crate::pipeline::RequestContext;

const ROOT_ONLY: &str =
    "because only root may change the certificate authorities, add an unseal provider or reset a key policy";

impl RequestContext<'_> {
    /// Returns whether the request runs in the caller's own account.
    pub(crate) fn is_in_own_account(&self) -> bool {
        self.principal.account().is_none_or(|account| account == self.namespace.account)
    }

    /// Returns a request context for the account that owns the requested resource, if that is another account and it
    /// grants the caller access.
    pub(crate) fn cross_account(&self, action: Action, request: &dyn Target) -> Option<Self> {
        let account = request.owner().filter(|account| *account != self.namespace.account)?;
        if !action.allows_cross_account() || !self.state().is_open(account) {
            return None;
        }
        let there = self.in_account(account);
        let object = request.object(&there);
        let is_there = matches!(
            object,
            Object::Secret(SecretObject { secret: Some(_), .. }) | Object::Key(KeyObject { key: Some(_), .. })
        );
        let is_let_in = is_there
            && decide(&there, action, &object, request.resource(), &|keys| request.conditions(keys, &there)).is_ok();
        drop(object);
        is_let_in.then_some(there)
    }

    /// Returns a copy of this request context for the caller's own account.
    pub(crate) fn in_own_account(&self) -> Self {
        self.in_account(self.principal.account().unwrap_or(self.namespace.account))
    }

    fn in_account(&self, account: AccountId) -> Self {
        let mut there = self.clone();
        there.namespace.account = account;
        there
    }
}

/// Denies actions that no policy can allow: cluster administration by a tenant, root-only actions by anyone but root,
/// and cross-account use of a resource that has no resource policy.
pub(super) fn denied(
    ctx: &RequestContext<'_>,
    action: Action,
    object: &Object<'_>,
    given: Option<&str>,
) -> Option<Denied> {
    let caller = ctx.principal.account();
    let reason = if action.is_cluster_admin() && !caller.is_some_and(|account| ctx.state().is_first_account(account)) {
        "because only the cluster's initial account can administer the cluster".to_owned()
    } else if action.is_root_only() && !is_root(ctx) {
        ROOT_ONLY.to_owned()
    } else if !ctx.is_in_own_account() && super::resource_layer(ctx, object).is_none() {
        format!("because no resource-based policy allows the {} action", action.name())
    } else {
        return None;
    };
    Some(guardrail_denial(ctx, action, given, &reason))
}

/// Denies a root-only scope of an action to anyone but root.
pub(super) fn denied_in_scope(ctx: &RequestContext<'_>, action: Action, scope: Option<Scope>) -> Option<Denied> {
    let is_denied = scope.is_some_and(Scope::is_root_only) && !is_root(ctx);
    is_denied.then(|| guardrail_denial(ctx, action, None, ROOT_ONLY))
}

const fn is_root(ctx: &RequestContext<'_>) -> bool {
    matches!(ctx.principal, Principal::Root(_))
}

fn guardrail_denial(ctx: &RequestContext<'_>, action: Action, given: Option<&str>, reason: &str) -> Denied {
    let decision = Decision::without_policy(Effect::Deny, policy::Layer::Guardrail);
    let error: ApiError = access_denied_error(ctx, action, given, reason);
    Denied { decision, error }
}
