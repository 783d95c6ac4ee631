//! Computes the conditions under which a principal can access a secret, from the same policy layers that
//! [`decide`](super::decide) evaluates.
//!
//! An action that needs the secret's KMS key is also subject to the conditions on that key.

use policy::{
    Access, Context, Kind, Layer, Layers, Named, Policy, ResourceLayer, Rule, Subject, SubjectKind, TooComplex,
};
use state::{BuiltInPolicy, KeyManager, PrincipalPolicies};
use types::AccountId;

use super::explain::{may_quote_policy, required_key_uses, shared_keys};
use super::{
    Action, Granted, Grantee, Object, bypasses_policies, condition_keys, cross_account, is_granted, is_granted_to,
    key_via_secrets, layers, named, resource_layer, subject,
};
use crate::pipeline::RequestContext;
use crate::pipeline::secret_keys::KeyUse;

const PARSE_STEPS_PER_BYTE: u64 = 64;
const AS_ROOT: &str = "account root user";
const THEIR_ACCOUNT: &str = "its own account allows it too";
const NOT_ANALYZED: &str = "its policies allow it (they exceed the work limit of this analysis)";

/// The conditions under which a principal is allowed.
pub(crate) struct AccessConditions {
    /// Conditions that a request must meet. Empty if access is unconditional.
    pub(crate) conditions: Vec<String>,
    /// A description of the statement that allows access.
    pub(crate) reason: String,
}

/// The analysis of one principal's access. Its methods return `None` if access is never allowed.
pub(crate) struct Analysis<'v> {
    /// The context of the analyzed principal.
    pub(crate) ctx: &'v RequestContext<'v>,
    pub(crate) policies: &'v PrincipalPolicies<'v>,
}

impl<'v> Analysis<'v> {
    /// Returns the conditions on a secret and its keys. `caller` is the context of whoever requested the analysis.
    pub(crate) fn with_keys(
        &self,
        caller: &RequestContext<'_>,
        action: Action,
        secret: &Object<'_>,
    ) -> Option<AccessConditions> {
        let mut access_conditions = self.on(action, secret)?;
        for used in self.customer_keys(action, secret) {
            access_conditions.add_key(caller, &used, self.on_key(&used)?.conditions);
        }
        Some(access_conditions)
    }

    /// Returns the uses of customer managed keys that an action on a secret requires.
    pub(crate) fn customer_keys(&self, action: Action, secret: &Object<'_>) -> impl Iterator<Item = KeyUse<'v>> {
        required_key_uses(self.ctx, action, secret).into_iter().filter(|used| used.key.manager == KeyManager::Customer)
    }

    pub(crate) fn on_key(&self, used: &KeyUse<'_>) -> Option<AccessConditions> {
        self.on(used.action, &key_via_secrets(used.key, &used.context, self.ctx))
    }

    /// Returns the conditions on a single object.
    pub(crate) fn on(&self, action: Action, object: &Object<'_>) -> Option<AccessConditions> {
        let ctx = self.ctx;
        if cross_account::denied(ctx, action, object, None).is_some() {
            return None;
        } else if bypasses_policies(ctx, action, object) {
            return Some(AccessConditions { conditions: Vec::new(), reason: AS_ROOT.to_owned() });
        }
        let arn = ctx.principal.arn();
        let subject = subject(&ctx.principal, &arn)?;
        let identity = named(&self.policies.identity);
        let resource = resource_layer(ctx, object);
        let granted = is_granted(ctx, action, object) == Granted::Yes;
        let layers = Layers { granted, ..layers(&identity, self.policies, resource.as_ref()) };
        let context = shared_keys(ctx, action, object);
        let is_open = match action {
            Action::CreateSecret | Action::DeleteSecret | Action::TagResource | Action::UntagResource => {
                depends_on_request
            }
            _ => |key: &str| depends_on_request(key) && !is_set_by_tagging_or_deleting(key),
        };
        analyze(ctx, &subject, (action.name(), object.arn()), (&context, is_open), &layers)
    }
}

impl AccessConditions {
    /// Adds the conditions for using a key. They quote the key policy, so they are redacted unless the caller may read
    /// it.
    fn add_key(&mut self, caller: &RequestContext<'_>, used: &KeyUse<'_>, mut conditions: Vec<String>) {
        let id = used.key.id;
        let action = used.action.name();
        if !conditions.is_empty() && !may_quote_policy(caller, used) {
            conditions = vec![format!("the request meets the conditions for {action} on KMS key {id}")];
        }
        conditions.extend((!used.key.is_enabled()).then(|| format!("KMS key {id} is enabled again")));
        for condition in conditions {
            if !self.conditions.contains(&condition) {
                self.conditions.push(condition);
            }
        }
    }
}

/// Returns the conditions that a secret's policy imposes on a principal in another account, assuming that the
/// principal's own account allows everything. Nothing is known about that principal, so only time conditions are
/// evaluated.
pub(crate) fn cross_account_conditions(
    ctx: &RequestContext<'_>,
    action: Action,
    (object, policy): (&Object<'_>, &Policy),
    (account, arn): (AccountId, &str),
) -> Option<AccessConditions> {
    let kind = if arn.ends_with(":root") { SubjectKind::Root } else { SubjectKind::User { id: None } };
    let mut context = Context::new();
    condition_keys::add(&mut context, |keys| keys.set_time_keys(ctx.now));
    let everything = [Named { name: "own policies", policy: BuiltInPolicy::AdministratorAccess.policy() }];
    let policy = Some(Named { name: super::RESOURCE_POLICY, policy });
    let resource = Some(ResourceLayer { owner: ctx.namespace.account, rule: Rule::Ordinary, policy });
    let layers = Layers { identity: &everything, resource, ..Layers::default() };
    let subject = Subject { account: Some(account), arn, kind };
    let access = analyze(ctx, &subject, (action.name(), object.arn()), (&context, |_| true), &layers)?;
    let mut access_conditions =
        AccessConditions { conditions: access.conditions, reason: "resource policy".to_owned() };
    for used in required_key_uses(ctx, action, object) {
        access_conditions.add_key(ctx, &used, cross_account_key_conditions(ctx, &used, &subject)?);
    }
    access_conditions.conditions.push(THEIR_ACCOUNT.to_owned());
    Some(access_conditions)
}

/// Returns the conditions under which a principal in another account may use a key, or `None` if access is never
/// allowed, as with the default key.
fn cross_account_key_conditions(
    ctx: &RequestContext<'_>,
    used: &KeyUse<'_>,
    subject: &Subject<'_>,
) -> Option<Vec<String>> {
    let document = used.key.policy.as_ref().filter(|_| used.key.manager == KeyManager::Customer)?;
    // The subject has no ID, so principals are compared by their ARNs.
    ctx.work.steps.take(PARSE_STEPS_PER_BYTE * document.text().len() as u64);
    let written = Policy::parse(document.text(), Kind::Resource).ok()?;
    let key = key_via_secrets(used.key, &used.context, ctx);
    let grantee = || Grantee { names: vec![subject.arn.to_owned()], number: None };
    let policy = Some(Named { name: super::KEY_POLICY, policy: &written });
    let layers = Layers {
        identity: &[Named { name: "own policies", policy: BuiltInPolicy::AdministratorAccess.policy() }],
        resource: Some(ResourceLayer { owner: used.key.account, rule: Rule::KeyPolicy, policy }),
        granted: is_granted_to(ctx, used.action, &key, grantee) == Granted::Yes,
        ..Layers::default()
    };
    let mut context = Context::new();
    condition_keys::add(&mut context, |keys| keys.set_time_keys(ctx.now));
    let access = analyze(ctx, subject, (used.action.name(), key.arn()), (&context, |_| true), &layers)?;
    Some(access.conditions)
}

/// Returns whether a condition key can vary between requests. Resource and principal tags cannot, nor can KMS condition
/// keys when Secrets Manager calls KMS.
fn depends_on_request(key: &str) -> bool {
    let key = key.to_ascii_lowercase();
    !key.contains(":resourcetag/") && !key.contains(":principaltag/") && !key.starts_with("kms:")
}

fn is_set_by_tagging_or_deleting(key: &str) -> bool {
    ["aws:TagKeys", "secretsmanager:ForceDeleteWithoutRecovery"].iter().any(|known| known.eq_ignore_ascii_case(key))
}

/// Runs the analysis. A review must not overlook anyone, so a subject that cannot be analyzed counts as having access.
fn analyze(
    ctx: &RequestContext<'_>,
    subject: &Subject<'_>,
    request: (&str, Option<&str>),
    (context, is_open): (&Context<'_>, fn(&str) -> bool),
    layers: &Layers<'_>,
) -> Option<AccessConditions> {
    match policy::access(&ctx.work.steps, subject, request, policy::Keys { context, is_open: &is_open }, layers) {
        Ok(access) => access.map(describe_access),
        Err(TooComplex) => {
            Some(AccessConditions { conditions: vec![NOT_ANALYZED.to_owned()], reason: "not analyzed".to_owned() })
        }
    }
}

fn describe_access(access: Access<'_>) -> AccessConditions {
    let reason = access.by.map_or_else(
        || AS_ROOT.to_owned(),
        |by| {
            let name = by.statement.policy.rsplit('/').next().unwrap_or_default();
            let policy =
                if by.layer == Layer::Resource { "resource policy".to_owned() } else { format!("policy {name}") };
            format!("{policy}, statement {}, line {}", by.statement.statement + 1, by.position.line)
        },
    );
    AccessConditions { conditions: access.conditions, reason }
}
