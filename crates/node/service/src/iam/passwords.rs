//! User passwords (IAM login profiles).
//!
//! Hashing is slow, and planning a write must be fast. A request is therefore authorized first, its password is
//! replaced by the hash, and it then runs like any other write, which authorizes it again.

use std::sync::Arc;

use api::login_profiles::{
    ChangePasswordInput, CreateLoginProfileInput, DeleteLoginProfileInput, GetLoginProfileInput,
    UpdateLoginProfileInput,
};
use api::responses;
use key_service::password;
use state::{Applied, Command, LoginProfile, NotePassword, Password, PutLoginProfile, User};
use tasks::{FairPool, PoolLimits, Source};
use types::{AccountId, ApiError, ErrorCode, Plaintext, Principal, Timestamp, UserName, limits};

use crate::iam::id_of;
use crate::iam::validate::{IdentityRequest, PasswordParams, on_login_profile};
use crate::pipeline::audit::{OpenRecord, RecordableInput};
use crate::pipeline::authorize::{Action, Authorized, authorize};
use crate::pipeline::caller::{Caller, ServiceResponse};
use crate::pipeline::macros::{changes, use_case};
use crate::pipeline::replicated::Replicated;
use crate::pipeline::{Pipeline, Plan, Read, RequestContext, Write};

/// Limits on concurrent and queued password hashes. Each hash uses 64 MiB.
///
/// A hash finishes quickly, so one client may use both slots. Waiters are served round-robin, and the busiest client is
/// evicted from a full queue.
const HASHES: PoolLimits = PoolLimits { capacity: 2, share_percent: 100, waiters: 32 };
const WRONG_OLD: &str = "The old password is incorrect, or there were too many failed attempts.";
const UNCHANGED: &str = "The new password must differ from the one-time password.";

type PasswordRequest = IdentityRequest<PasswordParams>;

use_case! {
    /// Sets a user's first password.
    CreateLoginProfile(CreateLoginProfileInput => PasswordRequest) -> LoginProfileOutput
        = |input, _| parse_login_profile(input.user_name, Some(input.password.unwrap_or_else(invalid_password)), input.password_reset_required);
    /// Returns a user's login profile, if the user has a password.
    GetLoginProfile(GetLoginProfileInput => PasswordRequest) -> LoginProfileOutput = |input, _| parse_login_profile(input.user_name, None, None);
}

changes! {
    type Change = Option<Command>;

    /// Changes a user's password, or requires the user to change it.
    UpdateLoginProfile(UpdateLoginProfileInput => PasswordRequest) -> ()
        = |input, _| parse_login_profile(Some(input.user_name.unwrap_or_default()), input.password, input.password_reset_required),
        change = |request, ctx| {
            let (user, known) = existing(request, ctx)?;
            let hash = request.hash.clone().unwrap_or_else(|| known.password.hash.clone());
            let must_change = request.must_change.unwrap_or(known.password.must_change);
            Ok(Some(put(user, known.changed_at, Some(Password { hash, must_change }))))
        };
    /// Removes a user's password.
    DeleteLoginProfile(DeleteLoginProfileInput => PasswordRequest) -> () = |input, _| parse_login_profile(input.user_name, None, None),
        change = |request, ctx| existing(request, ctx).map(|(user, known)| Some(put(user, known.changed_at, None)));
}

/// Returns the placeholder used instead of a hash when the password's length is invalid.
fn invalid_password() -> Plaintext {
    Plaintext::new(Vec::new())
}

/// Rejects a password that cannot complete a required change. `is_unchanged` says whether it is the one-time password,
/// which its sender has seen.
pub(crate) fn check_required_change(typed: &Plaintext, is_unchanged: bool) -> Result<(), ApiError> {
    if is_unchanged {
        return Err(ApiError::new(ErrorCode::PasswordPolicyViolation, UNCHANGED));
    }
    check_password_length(typed)
}

/// Rejects a password that is too short or too long.
fn check_password_length(typed: &Plaintext) -> Result<(), ApiError> {
    let chars = str::from_utf8(typed.expose_secret()).map_or(0, |text| text.chars().count());
    if limits::LOGIN_PASSWORD_CHARS.contains(&chars) { Ok(()) } else { Err(violation()) }
}

fn violation() -> ApiError {
    let (min, max) = limits::LOGIN_PASSWORD_CHARS.into_inner();
    ApiError::new(ErrorCode::PasswordPolicyViolation, format!("A password must have {min} to {max} characters."))
}

fn parse_login_profile(
    user_name: Option<String>,
    hash: Option<Plaintext>,
    must_change: Option<bool>,
) -> Result<PasswordRequest, ApiError> {
    if hash.as_ref().is_some_and(Plaintext::is_empty) {
        return Err(violation());
    }
    on_login_profile(user_name, PasswordParams { hash: hash.map(|hash| hash.expose_secret().into()), must_change })
}

fn user<'v>(request: &PasswordRequest, ctx: &'v RequestContext<'_>) -> Result<&'v Arc<User>, ApiError> {
    ctx.state().user(&id_of(&request.entity, ctx)?).ok_or_else(|| ErrorCode::InternalService.into())
}

fn existing<'v>(
    request: &PasswordRequest,
    ctx: &'v RequestContext<'_>,
) -> Result<(&'v Arc<User>, &'v Arc<LoginProfile>), ApiError> {
    let user = user(request, ctx)?;
    let none =
        || ApiError::new(ErrorCode::NoSuchEntity, format!("Login Profile for User {} cannot be found.", user.name));
    Ok((user, ctx.state().login_profile(&user.id).ok_or_else(none)?))
}

fn put(user: &User, decided_on: u64, password: Option<Password>) -> Command {
    Command::PutLoginProfile(PutLoginProfile { user: user.id, user_changed_at: user.changed_at, decided_on, password })
}

impl Write for CreateLoginProfile {
    fn plan(
        request: &Authorized<'_, PasswordRequest>,
        ctx: &RequestContext<'_>,
    ) -> Result<Plan<LoginProfileOutput>, ApiError> {
        let user = user(request, ctx)?;
        if ctx.state().login_profile(&user.id).is_some() {
            let text = format!("Login Profile for user {} already exists.", user.name);
            return Err(ApiError::new(ErrorCode::EntityAlreadyExists, text));
        }
        let password = Password {
            hash: request.hash.clone().ok_or_else(violation)?,
            must_change: request.must_change == Some(true),
        };
        Ok(Plan::Propose(put(user, 0, Some(password))))
    }

    fn output(applied: Applied, request: &PasswordRequest, ctx: &RequestContext<'_>) -> Option<LoginProfileOutput> {
        let profile = Profile {
            user: user(request, ctx).ok()?.name.clone(),
            created: ctx.now,
            must_change: request.must_change == Some(true),
        };
        (applied == Applied::Noted).then_some(LoginProfileOutput(profile))
    }
}

impl Read for GetLoginProfile {
    async fn act(
        request: Authorized<'_, PasswordRequest>,
        ctx: &RequestContext<'_>,
    ) -> Result<LoginProfileOutput, ApiError> {
        let (user, known) = existing(&request, ctx)?;
        Ok(LoginProfileOutput(Profile {
            user: user.name.clone(),
            created: known.created,
            must_change: known.password.must_change,
        }))
    }
}

/// The slots for computing password hashes.
pub(crate) struct Hashing(FairPool<Client>);

/// The owner of a share of [`Hashing`].
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Client {
    Account(AccountId),
    /// A client that is signing in. The account that it claims has not been verified.
    Unauthenticated(Option<Source>),
}

impl Client {
    fn of(ctx: &RequestContext<'_>) -> Self {
        ctx.principal.account().map_or(Self::Unauthenticated(ctx.caller.peer.map(Source::from)), Self::Account)
    }
}

impl Default for Hashing {
    fn default() -> Self {
        Self(FairPool::new(HASHES))
    }
}

impl Hashing {
    async fn run<T: Send + 'static>(
        &self,
        client: Client,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let busy = |_| {
            ApiError::new(ErrorCode::Throttling, "The node is busy with other password checks. Try again in a moment.")
        };
        let slot = self.0.acquire(client).await.map_err(busy)?;
        // The slot is held as long as the work runs, even if the caller has disconnected.
        let done = tasks::blocking(move || (work(), slot).0).await;
        done.map_err(|_| ErrorCode::InternalService.into())
    }

    /// Hashes a new password. Returns an empty value if the password violates the password policy.
    async fn hash(&self, client: Client, typed: Plaintext) -> Result<Plaintext, ApiError> {
        if check_password_length(&typed).is_err() {
            return Ok(invalid_password());
        }
        let hash = self.run(client, move || password::hash(typed.expose_secret())).await?;
        hash.map(Plaintext::new).ok_or_else(|| ErrorCode::InternalService.into())
    }
}

impl<R: Replicated> Pipeline<R> {
    pub(crate) async fn create_login_profile(
        &self,
        caller: &Caller,
        input: CreateLoginProfileInput,
    ) -> Result<ServiceResponse<LoginProfileOutput>, ApiError> {
        let user_name = input.user_name.clone();
        self.write_hashed::<CreateLoginProfile>(caller, input, user_name, |input| &mut input.password).await
    }

    pub(crate) async fn update_login_profile(
        &self,
        caller: &Caller,
        input: UpdateLoginProfileInput,
    ) -> Result<ServiceResponse<()>, ApiError> {
        let user_name = Some(input.user_name.clone().unwrap_or_default());
        self.write_hashed::<UpdateLoginProfile>(caller, input, user_name, |input| &mut input.password).await
    }

    /// Replaces the password in a write's input with its hash, then runs the write.
    async fn write_hashed<U: Write>(
        &self,
        caller: &Caller,
        mut input: U::Input,
        user_name: Option<String>,
        password: fn(&mut U::Input) -> &mut Option<Plaintext>,
    ) -> Result<ServiceResponse<U::Output>, ApiError> {
        let mut record = self.open_record(U::ACTION, caller);
        input.show(&mut record);
        let write = async {
            if let Some(typed) = password(&mut input).take() {
                let hash = self.hash_if_authorized(caller, U::ACTION, user_name, typed, &mut record).await?;
                *password(&mut input) = Some(hash);
            }
            self.write_within::<U>(&caller.with_fresh_deadline(), input, &mut record).await
        };
        let result = Box::pin(write).await;
        record.end(result).await
    }

    /// Hashes a password only for a caller who may set it.
    async fn hash_if_authorized(
        &self,
        caller: &Caller,
        action: Action,
        user_name: Option<String>,
        typed: Plaintext,
        record: &mut OpenRecord<'_>,
    ) -> Result<Plaintext, ApiError> {
        let client = {
            let _turn = self.enter(caller)?;
            let ctx = self.linearizable_view(caller, record).await?;
            self.throttle.charge(&ctx.principal, caller.arrived)?;
            authorize(&ctx, action, &parse_login_profile(user_name, None, None)?, &mut record.decision)?;
            Client::of(&ctx)
        };
        self.extension::<Hashing>().hash(client, typed).await
    }

    /// Changes the password of the calling user.
    pub(crate) async fn change_password(
        &self,
        caller: &Caller,
        mut input: ChangePasswordInput,
    ) -> Result<ServiceResponse<()>, ApiError> {
        let mut record = self.open_record(Action::ChangePassword, caller);
        input.show(&mut record);
        let result = self.change_recorded(caller, input, &mut record).await;
        record.end(result).await
    }

    async fn change_recorded(
        &self,
        caller: &Caller,
        input: ChangePasswordInput,
        record: &mut OpenRecord<'_>,
    ) -> Result<ServiceResponse<()>, ApiError> {
        let _turn = self.enter(caller)?;
        record.check_recordable()?;
        let ctx = self.linearizable_view(caller, record).await?;
        self.throttle.charge(&ctx.principal, caller.arrived)?;
        let request = parse_login_profile(None, None, None)?;
        authorize(&ctx, Action::ChangePassword, &request, &mut record.decision)?;
        let (user, known) = existing(&request, &ctx)?;
        let old = input.old_password.unwrap_or_else(invalid_password);
        let new = input.new_password.unwrap_or_else(invalid_password);
        let is_unchanged = old.expose_secret() == new.expose_secret();
        if !self.verify_password(&ctx, Some(known), old).await? {
            return Err(ApiError::new(ErrorCode::AccessDenied, WRONG_OLD));
        }
        if known.password.must_change {
            check_required_change(&new, is_unchanged)?;
        }
        let applied_index = self.set_password(&ctx, user, known, new).await?;
        Ok(ServiceResponse { output: (), applied_index, age: None })
    }

    /// Verifies a password, and replicates the result so that failures are counted cluster-wide. Returns false while
    /// the user is locked out.
    pub(crate) async fn verify_password(
        &self,
        ctx: &RequestContext<'_>,
        known: Option<&Arc<LoginProfile>>,
        typed: Plaintext,
    ) -> Result<bool, ApiError> {
        let hash = known.map(|known| known.password.hash.clone());
        let is_right = self
            .extension::<Hashing>()
            .run(Client::of(ctx), move || password::verify(typed.expose_secret(), hash.as_deref()))
            .await?;
        let user = known.map(|known| known.user);
        let decided_on = known.map_or(0, |known| known.changed_at);
        let itself = ctx.as_principal(Principal::System, &ctx.namespace);
        let (outcome, _) =
            self.propose(&itself, Command::NotePassword(NotePassword { user, decided_on, is_right })).await?;
        Ok(is_right && outcome.is_ok())
    }

    /// Stores a password chosen by the user, and returns the log index of the change.
    pub(crate) async fn set_password(
        &self,
        ctx: &RequestContext<'_>,
        user: &User,
        known: &LoginProfile,
        typed: Plaintext,
    ) -> Result<u64, ApiError> {
        let hash = Some(self.extension::<Hashing>().hash(Client::of(ctx), typed).await?)
            .filter(|hash| !hash.is_empty())
            .ok_or_else(violation)?;
        let password = Password { hash: hash.expose_secret().into(), must_change: false };
        match self.propose(ctx, put(user, known.changed_at, Some(password))).await? {
            (Ok(_), index) => Ok(index),
            (Err(_), _) => {
                Err(ApiError::new(ErrorCode::ServiceUnavailable, "The user was modified concurrently. Try again."))
            }
        }
    }
}

pub(crate) struct LoginProfileOutput(Profile);

struct Profile {
    user: UserName,
    created: Timestamp,
    must_change: bool,
}

responses! {
    LoginProfileOutput: |described| {
        "LoginProfile": described.0,
    }
    Profile: |profile| {
        "UserName": profile.user,
        "CreateDate": profile.created,
        "PasswordResetRequired": profile.must_change,
    }
}

#[cfg(test)]
impl Hashing {
    /// Takes every slot for a client at `address`.
    pub(crate) fn occupy(&self, address: std::net::IpAddr) -> impl Sized + use<> {
        self.0.try_acquire(Client::Unauthenticated(Some(address.into())), HASHES.capacity).unwrap()
    }
}
