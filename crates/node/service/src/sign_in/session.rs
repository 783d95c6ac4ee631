//! Console sign-in. Every sign-in method yields a cookie that all nodes accept.

use std::fmt;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use api::console::CreateConsoleLinkInput;
use api::{Value, responses};
use consensus::Published;
use state::{Applied, Command, EndSession, Parent, State};
use types::mfa_code::TypedMfaCode;
use types::{AccessKeyId, AccountId, ApiError, ErrorCode, Namespace, Plaintext, Principal, Timestamp, UserName};

use crate::pipeline::audit::OpenRecord;
use crate::pipeline::authenticate::Authenticated;
use crate::pipeline::authenticate::session::{
    Claims, ConsoleAttributes, Derived, Origin, Purpose, Session, SignedInUser,
};
use crate::pipeline::authorize::any_caller::AnyCaller;
use crate::pipeline::authorize::{Action, Authorized, ConsoleAccess, authorize};
use crate::pipeline::caller::{Caller, Credential, SignatureCheck};
use crate::pipeline::macros::use_case;
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, Plan, RequestContext, Write, deadline};
use crate::service::Service;
use crate::sts::mfa;
use crate::sts::validate::MfaCode;

/// Lifetime of a sign-in link.
const LINK_LIFETIME: Duration = Duration::from_secs(60);
/// How long a page waits for a quorum before it identifies its user from this node's state.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(2);
/// Age after which a cookie is renewed on the next request.
const RENEWAL: Duration = Duration::from_secs(5 * 60);
const WRONG_PASSWORD: &str =
    "The account, user name or password is incorrect. After five failed attempts, the user is temporarily locked out.";
const WRONG_KEY: &str = "The access key ID or secret access key is incorrect.";
const USED_LINK: &str =
    "A sign-in link is valid once and expires after 60 seconds. Run `conclave console` to get a new one.";
const NEEDS_CODE: &str = "Enter the six-digit code from your MFA device.";
const NEEDS_NEW: &str = "You must choose a new password.";
const NO_CONSOLE: &str =
    "The console is not enabled on this node. Add a [console] section to its configuration and restart it.";

/// A node's console endpoint, as reported by `conclave console`.
pub struct ConsoleEndpoint {
    /// `https://HOST:PORT`.
    pub url: String,
    /// Returns the console's current certificate in DER, or `None` without TLS.
    pub certificate: Box<dyn Fn() -> Option<Vec<u8>> + Send + Sync>,
    /// The maximum lifetime of a console session, which also applies to password sessions.
    pub session_lifetime: Duration,
}

impl fmt::Debug for ConsoleEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ConsoleEndpoint({})", self.url)
    }
}

/// Console session timeouts.
#[derive(Clone, Copy, Debug)]
pub struct SessionTimeouts {
    /// Maximum lifetime, measured from sign-in.
    pub whole: Duration,
    /// Idle timeout, measured from the last request.
    pub idle: Duration,
}

/// A sign-in method and its credentials.
#[derive(Debug)]
pub enum SignIn {
    /// A user's password.
    Password {
        /// Account ID or name. Empty for the initial account.
        account: String,
        user: String,
        password: Plaintext,
        /// A code from one of the user's MFA devices. May be empty.
        code: Plaintext,
        /// The new password, if the user must change it. May be empty.
        new_password: Plaintext,
    },
    /// An access key, or STS session credentials.
    AccessKey {
        id: String,
        secret: Plaintext,
        /// The session token. May be empty.
        token: Plaintext,
        /// An MFA code. May be empty.
        code: Plaintext,
    },
    /// Credentials for a role assumed by the caller's session. The new session inherits the caller's user and session
    /// expiry.
    Role { id: String, secret: Plaintext, token: Plaintext },
    /// The token from a sign-in link.
    Link(Plaintext),
}

/// The signed-in user, as shown in the page layout.
#[derive(Debug)]
pub struct Visitor {
    pub principal: Principal,
    pub account: AccountId,
    /// `None` for the initial account.
    pub account_name: Option<Arc<str>>,
    /// When the session expires.
    pub expires: Timestamp,
    /// Log index of this node's state.
    pub applied_index: u64,
    /// A cookie with a later idle expiry, if renewal is due.
    pub renewed: Option<Plaintext>,
}

impl Service {
    /// Registers this node's console endpoint, which enables `conclave console` and password login.
    pub fn set_console_endpoint(&self, endpoint: ConsoleEndpoint) {
        self.pipeline.extension::<OnceLock<ConsoleEndpoint>>().get_or_init(|| endpoint);
    }

    /// Starts a console session and returns its cookie. The credential in `caller` is used only for [`SignIn::Role`].
    ///
    /// # Errors
    /// UnrecognizedClient for invalid credentials; MissingParameter or PasswordPolicyViolation if the user must enter
    /// an MFA code or a new password; InvalidAuthenticationCode for a wrong MFA code.
    pub async fn sign_in(&self, caller: Caller, method: SignIn, times: SessionTimeouts) -> Result<Plaintext, ApiError> {
        Box::pin(self.pipeline.sign_in(caller, method, times)).await
    }

    /// Identifies the user behind a cookie. Grants no permissions: every operation authenticates the cookie again.
    ///
    /// Some pages call no operation, so this first catches up with the cluster in order to see recent revocations.
    /// Without a quorum it uses this node's state, which keeps the health pages available. It does not wait for a quorum
    /// that is known to be lost: the node probes continuously, and notices within a round that the quorum is back.
    ///
    /// # Errors
    /// Authentication errors.
    pub async fn visitor(&self, caller: &Caller, times: SessionTimeouts) -> Result<Visitor, ApiError> {
        let pipeline = &self.pipeline;
        Box::pin(pipeline.preauthenticate(None, caller)).await?;
        let replica = self.replica();
        let until = deadline(caller).min(Instant::now() + CATCH_UP_TIMEOUT);
        let current = if replica.has_quorum() { Box::pin(replica.read_barrier(until)).await.ok() } else { None };
        let published = current.unwrap_or_else(|| replica.local_state());
        let now = pipeline.clock.latest();
        let Authenticated { principal, session } =
            pipeline.authenticator.authenticate(&caller.credential, &published.state, now)?;
        let found = session.as_ref().and_then(|session| Some((session, session.console?)));
        let (session, attributes) = found.ok_or(ErrorCode::UnrecognizedClient)?;
        let next = ConsoleAttributes { idle_expires: now.plus(times.idle), ..attributes };
        let is_due = next.idle_expires.since(attributes.idle_expires) >= RENEWAL.min(times.idle / 4);
        Ok(Visitor {
            principal,
            account: session.account,
            account_name: published.state.account(&session.account).map(|account| account.name.clone()),
            expires: session.expires,
            applied_index: published.applied_index,
            renewed: is_due
                .then(|| session.ticket(pipeline.barrier(), &published.state, Purpose::Cookie, next))
                .transpose()?,
        })
    }
}

impl<R: Replicated> Pipeline<R> {
    pub(crate) async fn sign_in(
        &self,
        mut caller: Caller,
        method: SignIn,
        times: SessionTimeouts,
    ) -> Result<Plaintext, ApiError> {
        let typed = match &method {
            SignIn::AccessKey { id, secret, token, .. } | SignIn::Role { id, secret, token } => {
                EnteredAccessKey::credential(id, secret, token)
            }
            SignIn::Password { .. } | SignIn::Link(_) => Credential::Nothing,
        };
        let cookie = std::mem::replace(&mut caller.credential, typed);
        let mut record = self.open_record(Action::ConsoleLogin, &caller);
        record.event_name = matches!(method, SignIn::Role { .. }).then_some("SwitchRole");
        let lacks_code = matches!(&method, SignIn::Password { code, .. } if code.is_empty());
        let result = self.sign_in_recorded((&caller, &cookie), method, times, &mut record).await;
        if lacks_code {
            note_mfa_prompt(&mut record, result.as_ref().err());
        }
        record.end(result).await
    }

    async fn sign_in_recorded(
        &self,
        (caller, cookie): (&Caller, &Credential),
        method: SignIn,
        times: SessionTimeouts,
        record: &mut OpenRecord<'_>,
    ) -> Result<Plaintext, ApiError> {
        let _turn = self.enter(caller)?;
        record.check_recordable()?;
        let published = self.state_for_sign_in(caller).await?;
        let system_context = self.system_view_in_first_account(caller, published.clone())?;
        let by_password = matches!(method, SignIn::Password { .. });
        let mut person = None;
        let (mut claims, origin) = match method {
            SignIn::Link(token) => self.by_link(&system_context, &token, record).await?,
            SignIn::AccessKey { code, .. } => self.by_key(&system_context, published, &code, record).await?,
            SignIn::Role { .. } => {
                let Authenticated { principal, session } =
                    self.authenticator.authenticate(cookie, system_context.state(), system_context.now)?;
                let before = session.ok_or(ErrorCode::UnrecognizedClient)?;
                record.details.push(("SwitchFrom".to_owned(), audit::Value::Text(principal.arn())));
                let origin = before.origin.clone().ok_or(ErrorCode::UnrecognizedClient)?;
                let (claims, of_role) =
                    self.by_key(&system_context, published, &Plaintext::new(Vec::new()), record).await?;
                person = before.console.and_then(|attributes| attributes.person);
                // Both were authenticated at this index, so all their parents were valid until then.
                let origin =
                    of_role.parents.into_iter().fold(Origin { since: system_context.index(), ..origin }, Origin::with);
                let ancestors = before.ancestors.clone().with(before.identities().chain(claims.ancestors.iter()))?;
                (Claims { expires: claims.expires.min(before.expires), ancestors, ..claims }, origin)
            }
            SignIn::Password { account, user, password, code, new_password } => {
                self.by_password(&system_context, (&account, &user), [password, code, new_password], record).await?
            }
        };
        claims.expires = claims.expires.min(system_context.now.plus(times.whole));
        claims.secret = origin.encode(system_context.state())?;
        let person = person.or_else(|| SignedInUser::of(&claims, by_password));
        let attributes = ConsoleAttributes { idle_expires: system_context.now.plus(times.idle), person };
        let cookie = claims.ticket(self.barrier(), system_context.state(), Purpose::Cookie, attributes)?;
        let session = Session::of_ticket(self.barrier(), system_context.state(), Purpose::Cookie, &cookie);
        admit(&system_context, session.ok_or(ErrorCode::InternalService)?, record)?;
        Ok(cookie)
    }

    /// Returns the current state. First creates the sign-out list if it does not exist yet, because new tickets refer
    /// to it.
    pub(super) async fn state_for_sign_in(&self, caller: &Caller) -> Result<Arc<Published>, ApiError> {
        let unavailable = |_| ApiError::from(ErrorCode::ServiceUnavailable);
        let published = self.replicated.read_barrier(deadline(caller)).await.map_err(unavailable)?;
        let system_context = self.system_view_in_first_account(caller, published.clone())?;
        if system_context.state().sign_out_list().is_some() {
            return Ok(published);
        }
        // A conflict means that another request has created the list.
        let _outcome = self.propose(&system_context, Command::EndSession(EndSession::create_list())).await?;
        self.replicated.read_barrier(deadline(caller)).await.map_err(unavailable)
    }

    /// Returns a request context for the system principal in the initial account.
    pub(super) fn system_view_in_first_account<'a>(
        &'a self,
        caller: &'a Caller,
        published: Arc<Published>,
    ) -> Result<RequestContext<'a>, ApiError> {
        let account = published.state.cluster().ok_or(ErrorCode::ServiceUnavailable)?.account;
        Ok(self.system_view(caller, published, Namespace { account, region: caller.region.clone() }))
    }

    /// Authenticates the caller's access key, and the MFA code if one was entered.
    async fn by_key(
        &self,
        system_context: &RequestContext<'_>,
        published: Arc<Published>,
        code: &Plaintext,
        record: &mut OpenRecord<'_>,
    ) -> Result<(Claims, Origin), ApiError> {
        let wrong = |error: ApiError| {
            if error.code == ErrorCode::ServiceUnavailable { error } else { unauthenticated_error(WRONG_KEY) }
        };
        let ctx = self.current_view(system_context.caller, published, record).map_err(wrong)?;
        self.throttle.charge(&ctx.principal, system_context.caller.arrived)?;
        // This rejects sessions that may never sign in. `admit` evaluates the policies.
        authorize(&ctx, Action::ConsoleLogin, &AnyCaller(()), &mut record.decision)?;
        let Derived { mut claims, mut origin } = Derived::from_caller(&ctx)?;
        if !code.is_empty() {
            origin.parents.push(self.use_code(&ctx, code).await?);
            claims.mfa = Some(ctx.now);
        }
        Ok((claims, origin))
    }

    async fn by_link(
        &self,
        system_context: &RequestContext<'_>,
        token: &Plaintext,
        record: &mut OpenRecord<'_>,
    ) -> Result<(Claims, Origin), ApiError> {
        let link = Session::of_ticket(self.barrier(), system_context.state(), Purpose::Link, token);
        let authenticated = link.and_then(|link| {
            Authenticated::in_session(
                Arc::new(link),
                system_context.barrier,
                system_context.state(),
                system_context.now,
            )
            .ok()
        });
        let Some(Authenticated { principal, session: Some(link) }) = authenticated else {
            return Err(self.reject_anonymous(system_context.caller.peer, unauthenticated_error(USED_LINK)));
        };
        record.principal = Some(principal.clone());
        record.session = Some(link.clone());
        if !self.consume_ticket(system_context, &link, system_context.now.plus(LINK_LIFETIME)).await? {
            return Err(unauthenticated_error(USED_LINK));
        }
        let mut ctx = system_context.as_principal(principal, &system_context.namespace);
        ctx.session = Some(link);
        Derived::from_caller(&ctx).map(|Derived { claims, origin }| (claims, origin))
    }

    /// Authenticates a user by password and MFA code, unless this client has failed to do so too often.
    pub(super) async fn by_password(
        &self,
        system_context: &RequestContext<'_>,
        names: (&str, &str),
        secrets: [Plaintext; 3],
        record: &mut OpenRecord<'_>,
    ) -> Result<(Claims, Origin), ApiError> {
        // Every spelling of a name signs in as the same user, so all of them share one limit.
        let claim = self.throttle.enter_claim(system_context.caller, &(names.0, names.1.to_ascii_lowercase()))?;
        let result = self.verify_user(system_context, names, secrets, record).await;
        match &result {
            Ok(_) => self.throttle.claim_verified(system_context.caller, claim),
            Err(_) => self.throttle.claim_failed(system_context.caller, claim),
        }
        result
    }

    async fn verify_user(
        &self,
        system_context: &RequestContext<'_>,
        (account, name): (&str, &str),
        [password, code, new_password]: [Plaintext; 3],
        record: &mut OpenRecord<'_>,
    ) -> Result<(Claims, Origin), ApiError> {
        let state = system_context.state();
        let user = account_of(account, state).and_then(|account| {
            let stored = state.stored_spelling(account, types::IdentityKind::User, name)?;
            state.user_named(account, &UserName::parse(stored).ok()?)
        });
        let known = user.and_then(|user| state.login_profile(&user.id));
        // Failed attempts are recorded in the user's own account too.
        record.principal = user.map(|user| user.principal());
        let is_unchanged = password.expose_secret() == new_password.expose_secret();
        let (true, Some(user), Some(known)) =
            (self.verify_password(system_context, known, password).await?, user, known)
        else {
            return Err(unauthenticated_error(WRONG_PASSWORD));
        };
        let ctx = system_context.as_principal(
            user.principal(),
            &Namespace { account: user.account, region: system_context.namespace.region.clone() },
        );
        if known.password.must_change && new_password.is_empty() {
            return Err(ApiError::new(ErrorCode::PasswordPolicyViolation, NEEDS_NEW));
        }
        // Reject an invalid new password before consuming the MFA code.
        if known.password.must_change {
            crate::iam::passwords::check_required_change(&new_password, is_unchanged)?;
        }
        let mut claims = Claims::new(&ctx.principal, system_context.index(), system_context.now)?;
        let mut parents = vec![Parent::User(user.id), Parent::Password(user.id)];
        if state.mfa_devices_of(user.id).next().is_some() {
            parents.push(self.use_code(&ctx, &code).await?);
            claims.mfa = Some(ctx.now);
        }
        if known.password.must_change {
            // The command succeeds only if the user is unchanged, so no revocation can have happened between the two
            // log indexes.
            claims.begun_on = self.set_password(system_context, user, known, new_password).await?;
        }
        let origin = Origin::new(claims.begun_on, parents);
        Ok((claims, origin))
    }

    /// Consumes a code from one of the user's MFA devices, and returns that device.
    pub(super) async fn use_code(&self, ctx: &RequestContext<'_>, typed: &Plaintext) -> Result<Parent, ApiError> {
        if typed.is_empty() {
            return Err(ApiError::new(ErrorCode::MissingParameter, NEEDS_CODE));
        }
        let code = str::from_utf8(typed.expose_secret())
            .ok()
            .and_then(TypedMfaCode::parse)
            .map(TypedMfaCode::number)
            .ok_or_else(|| ApiError::new(ErrorCode::InvalidAuthenticationCode, NEEDS_CODE))?;
        let Principal::User(user) = &ctx.principal else {
            return Err(unauthenticated_error("Only IAM users have MFA devices."));
        };
        let mut plans = Vec::new();
        for device in ctx.state().mfa_devices_of(user.id) {
            let plan = mfa::consume_code::<()>(ctx, &MfaCode { serial: device.serial.clone(), code }, None)?;
            let enabled_at = device.enabled.ok_or(ErrorCode::InternalService)?.at;
            plans.push((plan, Parent::MfaDevice { serial: device.serial.clone(), enabled_at }));
        }
        // A code that is valid for one device does not count as a failure for the others. An invalid code counts
        // against all of them.
        if let Some(right) = plans.iter().position(|(plan, _)| matches!(plan, Plan::Propose(_))) {
            plans = vec![plans.swap_remove(right)];
        }
        for (plan, device) in plans {
            match plan {
                Plan::Propose(command) => match self.propose(ctx, command).await?.0 {
                    Ok(_) => return Ok(device),
                    Err(_) => break,
                },
                Plan::Refuse(command, _) => drop(self.propose(ctx, command).await?),
                Plan::Respond(()) | Plan::Prepare(_) | Plan::Compute(_) => {}
            }
        }
        Err(ApiError::new(
            ErrorCode::InvalidAuthenticationCode,
            "The MFA code is incorrect or was already used. After five failed attempts, the device is temporarily \
             locked.",
        ))
    }
}

/// Authorizes the sign-in as if the new session had made the request, so that policy conditions see its MFA state.
/// Also records the session's ID.
pub(super) fn admit(
    system_context: &RequestContext<'_>,
    session: Session,
    record: &mut OpenRecord<'_>,
) -> Result<(), ApiError> {
    let session = Arc::new(session);
    let Authenticated { principal, .. } =
        Authenticated::in_session(session.clone(), system_context.barrier, system_context.state(), system_context.now)?;
    let namespace = Namespace { account: session.account, region: system_context.namespace.region.clone() };
    let mut ctx = system_context.as_principal(principal, &namespace);
    ctx.session = Some(session.clone());
    authorize(&ctx, Action::ConsoleLogin, &ConsoleAccess, &mut record.decision)?;
    record.capture_response(&SignedIn(SessionId(session.access_key.clone())), system_context.index());
    record.session = Some(session);
    Ok(())
}

/// Renames the event of a sign-in without an MFA code if it only prompts for one, so that it does not count as failed.
pub(super) fn note_mfa_prompt(record: &mut OpenRecord<'_>, error: Option<&ApiError>) {
    if error.is_some_and(|error| error.code == ErrorCode::MissingParameter) {
        record.event_name = Some("CheckMfa");
    }
}

fn unauthenticated_error(text: &'static str) -> ApiError {
    ApiError::new(ErrorCode::UnrecognizedClient, text)
}

/// Resolves an account ID, or an unambiguous account name, to an open account. Empty means the first account.
pub(super) fn account_of(given: &str, state: &State) -> Option<AccountId> {
    let mut named = state.accounts_after(None).filter(|account| *account.name == *given && state.is_open(account.id));
    match (given.parse(), named.next(), named.next()) {
        _ if given.is_empty() => state.cluster().map(|cluster| cluster.account),
        (Ok(id), ..) => Some(id).filter(|id| state.is_open(*id)),
        (_, Some(account), None) => Some(account.id),
        _ => None,
    }
}

/// An access key entered in the sign-in form. There is no signature, so the secret is compared directly.
struct EnteredAccessKey {
    id: AccessKeyId,
    secret: Plaintext,
    token: Plaintext,
}

impl EnteredAccessKey {
    fn credential(id: &str, secret: &Plaintext, token: &Plaintext) -> Credential {
        let [secret, token] = [secret, token].map(|text| Plaintext::copy_from(text.expose_secret()));
        AccessKeyId::parse(id)
            .map_or(Credential::Nothing, |id| Credential::Signature(Arc::new(Self { id, secret, token })))
    }
}

impl SignatureCheck for EnteredAccessKey {
    fn access_key_id(&self) -> &AccessKeyId {
        &self.id
    }

    fn service(&self) -> &'static str {
        "signin"
    }

    fn verify(&self, secret: Option<(&[u8], u64)>) -> Result<(), ApiError> {
        let (known, _) = secret.ok_or(ErrorCode::UnrecognizedClient)?;
        let same = aws_lc_rs::constant_time::verify_slices_are_equal(known, self.secret.expose_secret());
        same.map_err(|_| ErrorCode::InvalidSignature.into())
    }

    fn session_token(&self) -> Option<&str> {
        str::from_utf8(self.token.expose_secret()).ok().filter(|token| !token.is_empty())
    }
}

use_case! {
    /// Creates a single-use sign-in link for the caller.
    CreateConsoleLink(CreateConsoleLinkInput => ConsoleAccess) -> Link = |_, _| Ok(ConsoleAccess);
}

impl Write for CreateConsoleLink {
    fn plan(_: &Authorized<'_, ConsoleAccess>, ctx: &RequestContext<'_>) -> Result<Plan<Link>, ApiError> {
        let console = ctx
            .extension::<OnceLock<ConsoleEndpoint>>()
            .get()
            .ok_or_else(|| ApiError::new(ErrorCode::InvalidRequest, NO_CONSOLE))?;
        if ctx.state().sign_out_list().is_none() {
            return Ok(Plan::Prepare(Command::EndSession(EndSession::create_list())));
        }
        let Derived { claims, origin } = Derived::from_caller(ctx)?;
        let claims = Claims { secret: origin.encode(ctx.state())?, ..claims };
        let attributes = ConsoleAttributes { idle_expires: ctx.now.plus(LINK_LIFETIME), person: None };
        let fingerprint = (console.certificate)().map(|der| {
            let digest = aws_lc_rs::digest::digest(&aws_lc_rs::digest::SHA256, &der);
            digest.as_ref().iter().map(|byte| format!("{byte:02X}")).collect::<Vec<_>>().join(":")
        });
        Ok(Plan::Respond(Link {
            url: console.url.clone(),
            token: claims.ticket(ctx.barrier, ctx.state(), Purpose::Link, attributes)?,
            fingerprint,
        }))
    }

    fn output(_: Applied, _: &ConsoleAccess, _: &RequestContext<'_>) -> Option<Link> {
        None
    }
}

pub(crate) struct Link {
    url: String,
    pub(crate) token: Plaintext,
    fingerprint: Option<String>,
}

/// The response elements of a `ConsoleLogin` audit record, in the form that STS uses for new sessions.
struct SignedIn(SessionId);

struct SessionId(AccessKeyId);

responses! {
    SignedIn: |signed_in| {
        "Credentials": signed_in.0,
    }
    SessionId: |id| {
        "AccessKeyId": id.0.as_str(),
    }
    Link: |link| {
        "Url": link.url,
        "Token": Value::SecretText(&link.token),
        "Fingerprint": link.fingerprint,
    }
}
