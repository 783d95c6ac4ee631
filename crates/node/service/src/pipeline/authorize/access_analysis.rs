//! Computes the conditions under which a principal can access a secret, from the same policy layers that
//! [`decide`](super::decide) evaluates.
//!
//! An action that needs the secret's KMS key is also subject to the conditions on that key.
//!
//! Whatever a caller chooses, or that differs between the callers behind one identity, becomes a condition and never a
//! refusal: the version that is read, a session's name and tags, and everything about another account.

use std::collections::BTreeSet;
use std::ptr;

use policy::{
    Access, Context, Distinction, Keys, Layer, Layers, Named, Policy, ResourceLayer, Resources, Rule, Statement,
    Subject, TooComplex,
};
use state::{BuiltInPolicy, KeyManager, PrincipalPolicies};
use types::{Principal, SessionPrincipal, Timestamp};

use super::explain::{may_quote_policy, required_key_uses, shared_keys};
use super::{
    Action, Granted, KeyObject, Object, SecretObject, bypasses_policies, condition_keys, cross_account, is_granted,
    key_via_secrets, layers, named, principal_tags, resource_layer, subject,
};
use crate::pipeline::RequestContext;
use crate::pipeline::secret_keys::{KeyUse, other_version_key_uses};

/// Cost of preparing one evaluation.
const STEPS_PER_EVALUATION: u64 = 1 << 11;
/// Cost of examining a version, a principal or a string of a policy.
const STEPS_PER_ITEM: u64 = 1 << 7;
const USER_ID: &str = "aws:userid";
const USER_NAME: &str = "aws:username";
/// The condition keys that depend on which version is read or written.
const VERSION_KEYS: [&str; 2] = ["secretsmanager:VersionStage", "kms:EncryptionContext:SecretVersionId"];
const OTHER_VERSION: &str = "the request is for a version other than the current one";
const THE_KEY: &str = "the key allows it";
const A_GRANT: &str = "a grant on the key allows it";
const AS_ROOT: &str = "account root user";
const THEIR_ACCOUNT: &str = "its own account allows it too";
const NOT_ANALYZED: &str = "its policies allow it (they exceed the work limit of this analysis)";

/// The conditions under which a principal is allowed.
#[derive(Clone)]
pub(crate) struct AccessConditions {
    /// Conditions that a request must meet. Empty if access is unconditional.
    pub(crate) conditions: Vec<String>,
    /// A description of the statement that allows access.
    pub(crate) reason: String,
    /// When that statement stops applying. Another one may allow access for longer.
    pub(crate) expiration: Option<Timestamp>,
    /// The position of that statement's policy among the principal's identity policies, if it is one of them.
    pub(crate) identity_policy: Option<usize>,
}

/// The callers for which the analyzed principal stands.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Callers {
    /// Only the principal, with the name and tags that it has.
    Itself,
    /// Every session of its role, with any name and tags. The trust policy is no evidence against session tags, because
    /// sessions outlive a change to it.
    AnySession,
    /// Every member of a group, with any name and tags.
    AnyMember,
}

impl Callers {
    /// Returns all the callers behind root, a user or a role.
    pub(crate) const fn behind(principal: &Principal) -> Self {
        if matches!(principal, Principal::Session(_)) { Self::AnySession } else { Self::Itself }
    }
}

/// The analysis of one principal's access. Its methods return `None` if access is never allowed.
pub(crate) struct Analysis<'v> {
    /// The context of the analyzed principal.
    pub(crate) ctx: &'v RequestContext<'v>,
    pub(crate) policies: &'v PrincipalPolicies<'v>,
    pub(crate) callers: Callers,
}

/// The requests that one evaluation covers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Requests {
    /// Those for the current version, by a caller that has only the principal's own tags.
    Typical,
    All,
}

impl<'v> Analysis<'v> {
    /// Returns the conditions on a secret and its keys. `caller` is the context of whoever requested the analysis.
    pub(crate) fn with_keys(
        &self,
        caller: &RequestContext<'_>,
        action: Action,
        secret: &Object<'_>,
    ) -> Option<AccessConditions> {
        let add_keys = |mut access: AccessConditions, uses: Vec<KeyUse<'_>>| {
            for used in uses.iter().filter(|used| used.key.manager == KeyManager::Customer) {
                access.add_key(caller, used, self.on_key(used)?.conditions);
            }
            Some(access)
        };
        let of_current = add_keys(self.on(action, secret)?, required_key_uses(self.ctx, action, secret));
        of_current.or_else(|| {
            let mut others = other_versions(self.ctx, action, secret).into_iter();
            others.find_map(|uses| add_keys(self.on_any_request(action, secret)?.and(OTHER_VERSION), uses))
        })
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
        if cross_account::denied(self.ctx, action, object, None).is_some() {
            return None;
        }
        let access = self.on_any_request(action, object)?;
        if access.conditions.is_empty() {
            return Some(access);
        }
        // A condition that a caller meets without doing anything is not worth reporting.
        let granted = is_granted(self.ctx, action, object) == Granted::Yes;
        let typical = self.evaluate(action, object, (&self.ctx.principal.arn(), granted), Requests::Typical);
        typical.filter(|typical| typical.conditions.is_empty()).or(Some(access))
    }

    /// Returns the properties by which the principal's own policies can tell secrets apart.
    pub(crate) fn distinctions(&self) -> Result<BTreeSet<Distinction>, TooComplex> {
        let mut context = shared_keys(self.ctx, Action::GetSecretValue, &Object::Any);
        self.remove_unknown_keys(&mut context, true);
        // This context has no KMS key, so the keys that describe one are unknown as well.
        let is_open = |key: &str| is_kms_key(key) || self.is_open(Action::GetSecretValue, Requests::All, key);
        let keys = Keys { context: &context, is_open: &is_open };
        let mut distinctions = BTreeSet::new();
        for loaded in self.policies.identity.iter().chain(&self.policies.boundary) {
            distinctions.extend(loaded.policy.distinctions(&self.ctx.work.steps, Some(keys))?);
        }
        Ok(distinctions)
    }

    fn on_any_request(&self, action: Action, object: &Object<'_>) -> Option<AccessConditions> {
        let ctx = self.ctx;
        if bypasses_policies(ctx, action, object) {
            return Some(AccessConditions::new(Vec::new(), AS_ROOT));
        }
        let evaluate = |arn: &str, granted| self.evaluate(action, object, (arn, granted), Requests::All);
        let arn = ctx.principal.arn();
        let granted = is_granted(ctx, action, object);
        if let Some(access) = evaluate(&arn, granted == Granted::Yes) {
            return Some(access);
        }
        let sessions = self.any_session().map(session_arn_prefix);
        let has_session_grant = sessions.as_ref().is_some_and(|prefix| has_grantee(ctx, object, prefix));
        let may_be_granted = granted == Granted::Unknown || has_session_grant;
        if may_be_granted && let Some(access) = evaluate(&arn, true) {
            return Some(access.and(A_GRANT));
        }
        let prefix = sessions?;
        let policy = resource_layer(ctx, object)?.policy?;
        let principals = policy.principals_to_resolve();
        ctx.work.steps.take(STEPS_PER_ITEM * principals.len() as u64);
        principals.into_iter().find_map(|arn| {
            let name = arn.strip_prefix(&prefix)?;
            Some(evaluate(arn, may_be_granted || granted == Granted::Yes)?.and(&format!("the session is named {name}")))
        })
    }

    /// Evaluates the policies for the caller with this ARN, which may have a grant on the object.
    fn evaluate(
        &self,
        action: Action,
        object: &Object<'_>,
        (arn, granted): (&str, bool),
        requests: Requests,
    ) -> Option<AccessConditions> {
        let ctx = self.ctx;
        ctx.work.steps.take(STEPS_PER_EVALUATION);
        let subject = subject(&ctx.principal, arn)?;
        let identity = named(&self.policies.identity);
        let resource = resource_layer(ctx, object);
        let layers = Layers { granted, ..layers(&identity, self.policies, resource.as_ref()) };
        let mut context = Context::new();
        // Collecting condition keys costs more than the evaluation, and most policies use none.
        if layers.uses_context() {
            context = shared_keys(ctx, action, object);
            if requests == Requests::All {
                let tests_name = self.any_session().is_some_and(|session| tests_session_name(ctx, &layers, session));
                self.remove_unknown_keys(&mut context, tests_name);
            }
        }
        let keys = Keys { context: &context, is_open: &|key| self.is_open(action, requests, key) };
        analyze(ctx, &subject, (action.name(), object.arn()), keys, &layers)
    }

    fn any_session(&self) -> Option<&SessionPrincipal> {
        match &self.ctx.principal {
            Principal::Session(session) if self.callers == Callers::AnySession => Some(session),
            _ => None,
        }
    }

    /// Removes the keys whose values hold only for a typical request.
    fn remove_unknown_keys(&self, context: &mut Context<'_>, with_session_name: bool) {
        for key in VERSION_KEYS {
            context.remove(key);
        }
        match self.callers {
            Callers::Itself => {}
            Callers::AnyMember => context.remove(USER_NAME),
            Callers::AnySession => {
                for tag in principal_tags(self.ctx) {
                    context.remove(&format!("aws:PrincipalTag/{}", tag.key));
                }
                if with_session_name {
                    context.remove(USER_ID);
                }
            }
        }
    }

    /// Returns whether a request could supply a condition key that the context lacks. It cannot supply resource tags,
    /// nor KMS condition keys when Secrets Manager calls KMS.
    fn is_open(&self, action: Action, requests: Requests, key: &str) -> bool {
        let is = |known: &str| known.eq_ignore_ascii_case(key);
        let lowercase = key.to_ascii_lowercase();
        if lowercase.contains(":principaltag/") {
            requests == Requests::All && self.callers != Callers::Itself
        } else if is(USER_NAME) {
            self.callers == Callers::AnyMember
        } else if is("aws:TagKeys") || is("secretsmanager:ForceDeleteWithoutRecovery") {
            use Action::{AssumeRole, CreateSecret, DeleteSecret, TagResource, UntagResource};
            matches!(action, AssumeRole | CreateSecret | DeleteSecret | TagResource | UntagResource)
        } else {
            VERSION_KEYS.into_iter().any(is) || !(lowercase.contains(":resourcetag/") || is_kms_key(key))
        }
    }
}

impl AccessConditions {
    /// Stands in for an analysis that exceeds the work limit. A review must not overlook anyone.
    pub(crate) fn not_analyzed() -> Self {
        Self::new(vec![NOT_ANALYZED.to_owned()], "not analyzed")
    }

    fn new(conditions: Vec<String>, reason: &str) -> Self {
        Self { conditions, reason: reason.to_owned(), expiration: None, identity_policy: None }
    }

    fn and(mut self, condition: &str) -> Self {
        self.conditions.push(condition.to_owned());
        self
    }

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

/// Returns the conditions that a secret's policy imposes on the principal `arn` of another account, assuming that the
/// principal's own account allows everything. Nothing is known about that principal, so only time conditions are
/// evaluated.
pub(crate) fn cross_account_conditions(
    ctx: &RequestContext<'_>,
    action: Action,
    (object, policy): (&Object<'_>, &Policy),
    arn: &str,
) -> Option<AccessConditions> {
    let for_replica = match object {
        Object::Secret(SecretObject { secret: Some(secret), .. }) if ctx.state().is_replica(secret) => {
            let primary = ctx.state().primary_region(secret);
            primary.and_then(|primary| policy.for_replica(primary.as_str(), secret.namespace.region.as_str()))
        }
        _ => None,
    };
    let mut context = Context::new();
    condition_keys::add(&mut context, |keys| keys.set_time_keys(ctx.policy_time()));
    let everything = [Named { name: "own policies", policy: BuiltInPolicy::AdministratorAccess.policy() }];
    let policy = Some(Named { name: super::RESOURCE_POLICY, policy: for_replica.as_ref().unwrap_or(policy) });
    let resource = Some(ResourceLayer { owner: ctx.namespace.account, rule: Rule::Ordinary, policy });
    let layers = Layers { identity: &everything, resource, ..Layers::default() };
    let keys = Keys { context: &context, is_open: &|_| true };
    let access = analyze(ctx, &Subject::from_arn(arn)?, (action.name(), object.arn()), keys, &layers)?;
    let mut access = AccessConditions { reason: "resource policy".to_owned(), expiration: None, ..access };

    // Another account can never use a default key. Any other key's policy or grants may name some of its principals.
    let can_be_shared = |uses: &Vec<KeyUse<'_>>| uses.iter().all(|used| used.key.manager == KeyManager::Customer);
    let mut uses = required_key_uses(ctx, action, object);
    if !can_be_shared(&uses) {
        uses = other_versions(ctx, action, object).into_iter().find(can_be_shared)?;
        access = access.and(OTHER_VERSION);
    }
    if !uses.is_empty() {
        access = access.and(THE_KEY);
    }
    Some(access.and(THEIR_ACCOUNT))
}

/// Returns the uses of keys with which `action` could read a version other than the current one.
fn other_versions<'v>(ctx: &'v RequestContext<'_>, action: Action, object: &Object<'_>) -> Vec<Vec<KeyUse<'v>>> {
    match object {
        Object::Secret(SecretObject { secret: Some(secret), .. }) if action == Action::GetSecretValue => {
            ctx.work.steps.take(STEPS_PER_ITEM * secret.versions.len() as u64);
            other_version_key_uses(secret, ctx.state())
        }
        _ => Vec::new(),
    }
}

fn is_kms_key(key: &str) -> bool {
    key.get(.."kms:".len()).is_some_and(|start| start.eq_ignore_ascii_case("kms:"))
}

/// Returns the ARN of a session without its name.
fn session_arn_prefix(session: &SessionPrincipal) -> String {
    format!("arn:aws:sts::{}:assumed-role/{}/", session.account, session.role_name)
}

/// Returns whether the object is a key with a grant to an ARN that starts with `prefix`.
fn has_grantee(ctx: &RequestContext<'_>, object: &Object<'_>, prefix: &str) -> bool {
    let Object::Key(KeyObject { key: Some(key), .. }) = object else { return false };
    ctx.state().grantees_with_prefix(&key.id, prefix).next().is_some()
}

/// Returns whether the session's name can matter in `aws:userid`, whose value is `ROLE_ID:NAME`. A condition that
/// names only other identities gives the same result for every session of this role.
fn tests_session_name(ctx: &RequestContext<'_>, layers: &Layers<'_>, session: &SessionPrincipal) -> bool {
    let role = format!("{}:", session.role.as_str());
    let may_match = |value: &String| {
        let literal = value.split(['*', '?', '$']).next().unwrap_or_default().to_ascii_uppercase();
        literal.starts_with(&role) || role.starts_with(&literal)
    };
    let has_variable = |text: &String| {
        ctx.work.steps.take(STEPS_PER_ITEM);
        text.contains("${") && text.to_ascii_lowercase().contains(USER_ID)
    };
    let tests_name = |statement: &Statement| {
        let mut resources = statement.resources.iter().flat_map(|(Resources::Are(all) | Resources::AreNot(all))| all);
        resources.any(|resource| has_variable(&resource.text))
            || statement.conditions.iter().any(|condition| {
                let is_on_id = condition.key.eq_ignore_ascii_case(USER_ID);
                condition.values.iter().any(|value| has_variable(value) || (is_on_id && may_match(value)))
            })
    };
    let of_resource = layers.resource.iter().flat_map(|resource| &resource.policy);
    let policies = layers.identity.iter().chain(&layers.boundary).chain(of_resource);
    policies.flat_map(|named| named.policy.statements()).any(tests_name)
}

fn analyze(
    ctx: &RequestContext<'_>,
    subject: &Subject<'_>,
    request: (&str, Option<&str>),
    keys: Keys<'_>,
    layers: &Layers<'_>,
) -> Option<AccessConditions> {
    match policy::access(&ctx.work.steps, subject, request, keys, layers) {
        Ok(access) => access.map(|access| describe_access(access, layers)),
        Err(TooComplex) => Some(AccessConditions::not_analyzed()),
    }
}

fn describe_access(access: Access<'_>, layers: &Layers<'_>) -> AccessConditions {
    let expiration = access.by.as_ref().and_then(|by| {
        let of_resource = layers.resource.iter().flat_map(|resource| &resource.policy);
        // The inline policies of a user and a group can have the same name.
        let named = layers.identity.iter().chain(of_resource).find(|named| ptr::eq(named.name, by.statement.policy))?;
        named.policy.statements().get(by.statement.statement)?.expiration()
    });
    let identity_policy =
        access.by.as_ref().and_then(|by| layers.identity.iter().position(|it| ptr::eq(it.name, by.statement.policy)));
    let reason = access.by.map_or_else(
        || AS_ROOT.to_owned(),
        |by| {
            let name = by.statement.policy.rsplit('/').next().unwrap_or_default();
            let policy =
                if by.layer == Layer::Resource { "resource policy".to_owned() } else { format!("policy {name}") };
            format!("{policy}, statement {}, line {}", by.statement.statement + 1, by.position.line)
        },
    );
    AccessConditions { conditions: access.conditions, reason, expiration, identity_policy }
}
