//! A console user's own permissions, which pages consult to omit links and buttons that would be denied.
//!
//! Queries use this node's state, so they need no quorum. They are not audited, because they only predict decisions
//! about the caller, and every operation is still authorized when it is called.

use std::fmt;
use std::sync::{Arc, OnceLock};

use consensus::Published;
use state::{BuiltInPolicy, Owner};
use types::{ApiError, ErrorCode, KeyId, Namespace, Principal, SecretArn, StagingLabel, Steps, UniqueId, limits};

use crate::pipeline::authenticate::Authenticated;
use crate::pipeline::authenticate::session::{Claims, Purpose, Session};
use crate::pipeline::authorize::Action;
use crate::pipeline::authorize::capability::{self, Parameter, Resource, is_capable};
use crate::pipeline::authorize::discovery::{AllowedNames, allowed_names, may_search};
use crate::pipeline::budget::RequestBudget;
use crate::pipeline::caller::Caller;
use crate::pipeline::{RequestContext, deadline};
use crate::service::Service;

/// The step budget that all queries of one page share.
const PAGE_STEPS: u64 = 16 * limits::DECISION_STEPS;

/// The predicted outcome of a request, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Permission {
    Denied,
    /// Denied now, but allowed once the user has entered an MFA code.
    NeedsMfa,
    Allowed,
}

/// A snapshot of a console session's permissions, for use while one page is rendered.
pub struct Permissions {
    service: Service,
    caller: Caller,
    published: Arc<Published>,
    principal: Principal,
    session: Arc<Session>,
    /// The session as it would be after an MFA code. `None` unless the principal is an IAM user.
    with_mfa: OnceLock<Option<Arc<Session>>>,
    work: Arc<RequestBudget>,
}

impl fmt::Debug for Permissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Permissions({})", self.principal)
    }
}

impl Service {
    /// Returns the permissions of the caller's console session in the caller's region.
    ///
    /// # Errors
    /// Authentication errors.
    pub fn permissions(&self, caller: Caller) -> Result<Permissions, ApiError> {
        let published = self.pipeline.replicated.local_state();
        let now = self.pipeline.clock.latest();
        let Authenticated { principal, session } =
            self.pipeline.authenticator.authenticate(&caller.credential, &published.state, now)?;
        let session = session.filter(|session| session.console.is_some()).ok_or(ErrorCode::UnrecognizedClient)?;
        let work = Arc::new(RequestBudget::new(Steps::new(PAGE_STEPS), deadline(&caller)));
        Ok(Permissions {
            service: self.clone(),
            caller,
            published,
            principal,
            session,
            with_mfa: OnceLock::new(),
            work,
        })
    }
}

impl Permissions {
    /// Predicts whether the session could perform `action` on `resource`.
    pub fn check(&self, action: Action, resource: Resource<'_>) -> Permission {
        self.check_with(action, resource, Parameter::Any)
    }

    /// Like [`Self::check`], for a request that has `parameter`.
    pub fn check_with(&self, action: Action, resource: Resource<'_>, parameter: Parameter<'_>) -> Permission {
        self.predict(|ctx| is_capable(ctx, action, resource, parameter))
    }

    /// Returns the reason for a request that [`Self::check_with`] does not allow.
    pub fn denial(&self, action: Action, resource: Resource<'_>, parameter: Parameter<'_>) -> ApiError {
        capability::denial(&self.context(&self.session), action, resource, parameter)
    }

    /// Predicts whether the session could search the secrets that it may describe.
    pub fn check_accessible_search(&self) -> Permission {
        self.predict(|ctx| ctx.work.steps.is_exhausted() || may_search(ctx))
    }

    /// Returns the patterns of the secret names that the session's policies allow it to read or describe.
    pub fn allowed_names(&self) -> Vec<AllowedNames> {
        allowed_names(&self.context(&self.session))
    }

    fn predict(&self, is_allowed: impl Fn(&RequestContext<'_>) -> bool) -> Permission {
        let allows = |session: &Arc<Session>| is_allowed(&self.context(session));
        if allows(&self.session) {
            Permission::Allowed
        } else if self.with_mfa.get_or_init(|| self.hypothetical_mfa_session()).as_ref().is_some_and(allows) {
            Permission::NeedsMfa
        } else {
            Permission::Denied
        }
    }

    /// Returns whether `arn` names a secret, KMS key, user, role, policy or alarm in the session's account and region.
    /// Use it only to omit a link to a page that the user may open, which would reveal the same.
    pub fn resource_exists(&self, arn: &str) -> bool {
        let ["arn", "aws", service, region, account, resource] = arn.splitn(6, ':').collect::<Vec<_>>()[..] else {
            return false;
        };
        let home = Namespace { account: self.session.account, region: self.caller.region.clone() };
        if account != home.account.to_string() || !["", home.region.as_str()].contains(&region) {
            return false;
        }
        // The prediction that the user may open the page was then only a guess.
        if self.work.steps.is_exhausted() {
            return false;
        }
        let state = &self.published.state;
        match (service, resource.split_once([':', '/'])) {
            ("secretsmanager", Some(("secret", _))) => state.secret_by_arn(&SecretArn::from_stored(arn)).is_some(),
            ("kms", Some(("key", id))) => {
                id.parse().ok().and_then(|id| state.encryption_key(&id)).is_some_and(|key| key.account == home.account)
            }
            ("iam", Some(("user" | "role", _))) => state.id_of_arn(arn).is_some(),
            ("iam", Some(("policy", _))) => state.policy_ref(arn).is_some(),
            ("cloudwatch", Some(("alarm", name))) => state.monitoring().alarm(&home, name).is_some(),
            _ => false,
        }
    }

    /// Returns whether `id` is the unique ID of no user or role.
    pub fn is_deleted_principal(&self, id: &UniqueId) -> bool {
        self.published.state.user(id).is_none() && self.published.state.role(id).is_none()
    }

    /// Returns the KMS key that encrypts a version of the secret `arn`, by default the current one. Use it only for a
    /// user who may describe the secret.
    pub fn key_of_version(&self, arn: &str, version: Option<&str>) -> Option<KeyId> {
        let secret = self.published.state.secret_by_arn(&SecretArn::from_stored(arn))?;
        let id = version.or_else(|| Some(secret.version_with_label(&StagingLabel::Current)?.as_str()))?;
        let entry = secret.versions.iter().find(|entry| entry.version.id.as_str() == id)?;
        Some(entry.version.value.as_ref()?.key)
    }

    /// Describes the version in effect of the built-in policy `arn`, which is public. ListPolicies omits it, as in AWS.
    pub fn built_in_description(&self, arn: &str) -> Option<&'static str> {
        let policy = BuiltInPolicy::ALL.iter().find(|policy| policy.arn() == arn)?;
        Some(self.published.state.built_in_version(*policy).description)
    }

    /// Returns whether an MFA code was entered for this session.
    pub fn has_mfa(&self) -> bool {
        self.session.mfa.is_some()
    }

    /// Returns whether the principal is an IAM user with an MFA device.
    pub fn has_mfa_device(&self) -> bool {
        let Principal::User(user) = &self.principal else { return false };
        self.published.state.mfa_devices_of(user.id).next().is_some()
    }

    /// Returns whether the principal is an IAM user with a console password.
    pub fn has_password(&self) -> bool {
        matches!(&self.principal, Principal::User(user) if self.published.state.login_profile(&user.id).is_some())
    }

    /// Returns the number of access keys of an IAM user, or 0 for any other principal.
    pub fn access_key_count(&self) -> usize {
        let Principal::User(user) = &self.principal else { return 0 };
        self.published.state.access_keys_of(&Owner::User(user.id)).count()
    }

    fn context(&self, session: &Arc<Session>) -> RequestContext<'_> {
        let namespace = Namespace { account: session.account, region: self.caller.region.clone() };
        let mut ctx = self.service.pipeline.system_view(&self.caller, self.published.clone(), namespace);
        ctx.principal = self.principal.clone();
        ctx.session = Some(session.clone());
        ctx.work = self.work.clone();
        ctx
    }

    /// Builds the session from a ticket that never leaves this function.
    fn hypothetical_mfa_session(&self) -> Option<Arc<Session>> {
        let Principal::User(_) = self.principal else { return None };
        let pipeline = &self.service.pipeline;
        let state = &self.published.state;
        let now = pipeline.clock.latest();
        let claims = Claims { mfa: Some(now), ..Claims::decode(&self.session.encode())? };
        let ticket = claims.ticket(pipeline.barrier(), state, Purpose::Cookie, self.session.console?).ok()?;
        Session::of_ticket(pipeline.barrier(), state, Purpose::Cookie, &ticket).map(Arc::new)
    }
}
