//! The border between accounts: a caller sees nothing of another account that does not let it in.
//!
//! A request that names something of another account by its full ARN is decided in that account, by the policies of the
//! caller and by the policy of the object. If both allow it, the request goes on as if the caller were in that account.
//! If not, it goes on in the caller's own account. The object is not there, so the same code answers as for an object
//! that exists nowhere, and the caller learns nothing.
//!
//! Only full ARNs lead to another account, and of KMS only the operations for which AWS has it. A test asks every
//! operation for objects of another account.

use policy::Scope;
use types::{AccountId, ApiError, Principal};

use super::object::{KeyObject, Object, SecretObject};
use super::{Action, Decision, Denied, Effect, Target, decide, refusal};
use crate::pipeline::RequestContext;

const ROOT_ONLY: &str = "because only root may change the certificate authorities or add an unseal provider";

impl RequestContext<'_> {
    /// Returns whether the request is in the account of its caller.
    pub(crate) fn is_at_home(&self) -> bool {
        self.principal.account().is_none_or(|account| account == self.namespace.account)
    }

    /// The view of the account that what the request names belongs to, if it is another one and lets the caller in.
    pub(crate) fn abroad(&self, action: Action, request: &dyn Target) -> Option<Self> {
        let account = request.owner().filter(|account| *account != self.namespace.account)?;
        if !action.crosses_accounts() || !self.state().is_open(account) {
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

    /// The same request in the account of its caller.
    pub(crate) fn at_home(&self) -> Self {
        self.in_account(self.principal.account().unwrap_or(self.namespace.account))
    }

    fn in_account(&self, account: AccountId) -> Self {
        let mut there = self.clone();
        there.namespace.account = account;
        there
    }
}

/// The refusal of actions that no policy can allow: administration of the cluster by a tenant, root-only actions by
/// anyone else, and the use of an object without a policy of its own by another account.
pub(super) fn denied(
    ctx: &RequestContext<'_>,
    action: Action,
    object: &Object<'_>,
    given: Option<&str>,
) -> Option<Denied> {
    let caller = ctx.principal.account();
    let reason = if action.administers() && !caller.is_some_and(|account| ctx.state().is_first_account(account)) {
        "because only the account that the cluster was started with administers it".to_owned()
    } else if action.is_root_only() && !is_root(ctx) {
        ROOT_ONLY.to_owned()
    } else if !ctx.is_at_home() && super::resource_layer(ctx, object).is_none() {
        format!("because no resource-based policy allows the {} action", action.name())
    } else {
        return None;
    };
    Some(whatever_the_policies(ctx, action, given, &reason))
}

/// The refusal of a root-only scope of an action to anyone else.
pub(super) fn denied_in_scope(ctx: &RequestContext<'_>, action: Action, scope: Option<Scope>) -> Option<Denied> {
    let is_denied = scope.is_some_and(Scope::is_root_only) && !is_root(ctx);
    is_denied.then(|| whatever_the_policies(ctx, action, None, ROOT_ONLY))
}

const fn is_root(ctx: &RequestContext<'_>) -> bool {
    matches!(ctx.principal, Principal::Root(_))
}

fn whatever_the_policies(ctx: &RequestContext<'_>, action: Action, given: Option<&str>, reason: &str) -> Denied {
    let decision = Decision::without_policy(Effect::Deny, policy::Layer::Guardrail);
    let error: ApiError = refusal(ctx, action, given, reason);
    Denied { decision, error }
}
