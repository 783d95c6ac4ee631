//! Passwords of users: IAM's login profiles.
//!
//! A hash takes long, and a plan must not. So a request is proved, its password is replaced by the hash, and then it
//! passes the door like any other write.

use std::sync::Arc;

use api::{RequestInput, answers};
use key_service::password;
use state::{Applied, Command, LoginProfile, NotePassword, Password, PutLoginProfile, User};
use tokio::sync::Semaphore;
use types::{ApiError, ErrorCode, Plaintext, Principal, Timestamp, UserName, limits};

use crate::api::login_profiles::{
    ChangePasswordInput, CreateLoginProfileInput, DeleteLoginProfileInput, GetLoginProfileInput,
    UpdateLoginProfileInput,
};
use crate::authorize::{Action, Authorized, authorize};
use crate::caller::{Answer, Caller};
use crate::declare::{plain_write, use_case};
use crate::door::{Door, Plan, Read, View, Write};
use crate::identity::id_of;
use crate::record::{OpenRecord, Shown};
use crate::replicated::Replicated;
use crate::shape::identity::{IdentityRequest, PasswordAsked, on_login_profile};

/// Hashes that a node computes at once, with 64 MiB each, and those that may wait.
const AT_ONCE: usize = 2;
const WAITING: usize = 32;
const WRONG_OLD: &str = "The old password was incorrect, or too many wrong ones were tried.";

type Asked = IdentityRequest<PasswordAsked>;

use_case! {
    /// Gives a user a first password.
    CreateLoginProfile: CreateLoginProfile, CreateLoginProfileInput
        => |input, _| asked(input.user_name, Some(input.password.unwrap_or_else(unfit)), input.password_reset_required) => Asked => Described;
    /// Gives a user another password, or demands one.
    UpdateLoginProfile: UpdateLoginProfile, UpdateLoginProfileInput
        => |input, _| asked(Some(input.user_name.unwrap_or_default()), input.password, input.password_reset_required) => Asked => ();
    /// Tells whether a user has a password.
    GetLoginProfile: GetLoginProfile, GetLoginProfileInput => |input, _| asked(input.user_name, None, None) => Asked => Described;
    /// Takes a user's password away.
    DeleteLoginProfile: DeleteLoginProfile, DeleteLoginProfileInput => |input, _| asked(input.user_name, None, None) => Asked => ();
}

plain_write! {
    UpdateLoginProfile = |request, view| {
        let (user, known) = existing(request, view)?;
        let hash = request.hash.clone().unwrap_or_else(|| known.password.hash.clone());
        let must_change = request.must_change.unwrap_or(known.password.must_change);
        Ok(Some(put(user, known.changed_at, Some(Password { hash, must_change }))))
    };
    DeleteLoginProfile = |request, view| existing(request, view).map(|(user, known)| Some(put(user, known.changed_at, None)));
}

/// The stand-in for the hash of a password that is too short or too long.
fn unfit() -> Plaintext {
    Plaintext::new(Vec::new())
}

/// Refuses a password that is too short or too long.
pub(super) fn must_fit(typed: &Plaintext) -> Result<(), ApiError> {
    let chars = str::from_utf8(typed.expose_secret()).map_or(0, |text| text.chars().count());
    if limits::LOGIN_PASSWORD_CHARS.contains(&chars) { Ok(()) } else { Err(violation()) }
}

fn violation() -> ApiError {
    let (least, most) = limits::LOGIN_PASSWORD_CHARS.into_inner();
    ApiError::new(ErrorCode::PasswordPolicyViolation, format!("A password has {least} to {most} characters."))
}

fn asked(user_name: Option<String>, hash: Option<Plaintext>, must_change: Option<bool>) -> Result<Asked, ApiError> {
    if hash.as_ref().is_some_and(Plaintext::is_empty) {
        return Err(violation());
    }
    on_login_profile(user_name, PasswordAsked { hash: hash.map(|hash| hash.expose_secret().into()), must_change })
}

fn user<'v>(request: &Asked, view: &'v View<'_>) -> Result<&'v Arc<User>, ApiError> {
    view.state().user(&id_of(&request.entity, view)?).ok_or_else(|| ErrorCode::InternalService.into())
}

fn existing<'v>(request: &Asked, view: &'v View<'_>) -> Result<(&'v Arc<User>, &'v Arc<LoginProfile>), ApiError> {
    let user = user(request, view)?;
    let none =
        || ApiError::new(ErrorCode::NoSuchEntity, format!("Login Profile for User {} cannot be found.", user.name));
    Ok((user, view.state().login_profile(&user.id).ok_or_else(none)?))
}

fn put(user: &User, decided_on: u64, password: Option<Password>) -> Command {
    Command::PutLoginProfile(PutLoginProfile { user: user.id, user_changed_at: user.changed_at, decided_on, password })
}

impl Write for CreateLoginProfile {
    fn plan(request: &Authorized<'_, Asked>, view: &View<'_>) -> Result<Plan<Described>, ApiError> {
        let user = user(request, view)?;
        if view.state().login_profile(&user.id).is_some() {
            let text = format!("Login Profile for user {} already exists.", user.name);
            return Err(ApiError::new(ErrorCode::EntityAlreadyExists, text));
        }
        let password = Password {
            hash: request.hash.clone().ok_or_else(violation)?,
            must_change: request.must_change == Some(true),
        };
        Ok(Plan::Propose(put(user, 0, Some(password))))
    }

    fn output(applied: Applied, request: &Asked, view: &View<'_>) -> Option<Described> {
        let profile = Profile {
            user: user(request, view).ok()?.name.clone(),
            created: view.now,
            must_change: request.must_change == Some(true),
        };
        (applied == Applied::Noted).then_some(Described(profile))
    }
}

impl Read for GetLoginProfile {
    async fn act(request: Authorized<'_, Asked>, view: &View<'_>) -> Result<Described, ApiError> {
        let (user, known) = existing(&request, view)?;
        Ok(Described(Profile {
            user: user.name.clone(),
            created: known.created,
            must_change: known.password.must_change,
        }))
    }
}

/// The turns to compute a hash.
pub(crate) struct Hashing {
    running: Arc<Semaphore>,
    places: Semaphore,
}

impl Default for Hashing {
    fn default() -> Self {
        Self { running: Arc::new(Semaphore::new(AT_ONCE)), places: Semaphore::new(AT_ONCE + WAITING) }
    }
}

impl Hashing {
    async fn run<T: Send + 'static>(&self, work: impl FnOnce() -> T + Send + 'static) -> Result<T, ApiError> {
        let busy =
            |_| ApiError::new(ErrorCode::Throttling, "The node checks too many passwords. Try again in a moment.");
        let _place = self.places.try_acquire().map_err(busy)?;
        let turn = self.running.clone().acquire_owned().await.map_err(|_| ErrorCode::InternalService)?;
        // The turn lasts as long as the work, also if the caller has gone.
        let done = tasks::blocking(move || (work(), turn).0).await;
        done.map_err(|_| ErrorCode::InternalService.into())
    }

    /// The hash of a new password; empty if the password breaks the rules.
    async fn hash(&self, typed: Plaintext) -> Result<Plaintext, ApiError> {
        if must_fit(&typed).is_err() {
            return Ok(unfit());
        }
        let hash = self.run(move || password::hash(typed.expose_secret())).await?;
        hash.map(Plaintext::new).ok_or_else(|| ErrorCode::InternalService.into())
    }
}

impl<R: Replicated> Door<R> {
    pub(crate) async fn create_login_profile(
        &self,
        caller: &Caller,
        mut input: CreateLoginProfileInput,
    ) -> Result<Answer<Described>, ApiError> {
        input.password = self.hashed::<CreateLoginProfileInput>(caller, input.password.take()).await?;
        self.write::<CreateLoginProfile>(&caller.arriving_now(), input).await
    }

    pub(crate) async fn update_login_profile(
        &self,
        caller: &Caller,
        mut input: UpdateLoginProfileInput,
    ) -> Result<Answer<()>, ApiError> {
        input.password = self.hashed::<UpdateLoginProfileInput>(caller, input.password.take()).await?;
        self.write::<UpdateLoginProfile>(&caller.arriving_now(), input).await
    }

    async fn hashed<I: RequestInput>(
        &self,
        caller: &Caller,
        typed: Option<Plaintext>,
    ) -> Result<Option<Plaintext>, ApiError> {
        let (operation, Some(typed)) = (&api::OPERATIONS[I::OPERATION], typed) else { return Ok(None) };
        self.prove(Some(operation), caller).await?;
        match self.hashing.hash(typed).await {
            Ok(hash) => Ok(Some(hash)),
            Err(error) => self.refuse(operation, caller, error).await,
        }
    }

    /// Changes the password of the calling user.
    pub(crate) async fn change_password(
        &self,
        caller: &Caller,
        mut input: ChangePasswordInput,
    ) -> Result<Answer<()>, ApiError> {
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
    ) -> Result<Answer<()>, ApiError> {
        let _turn = self.enter(caller)?;
        record.must_be_recordable()?;
        let view = self.view_past_barrier(caller, record).await?;
        self.throttle.charge(&view.principal, caller.arrived)?;
        let request = asked(None, None, None)?;
        authorize(&view, Action::ChangePassword, &request, &mut record.decision)?;
        let (user, known) = existing(&request, &view)?;
        if !self.is_password(&view, Some(known), input.old_password.unwrap_or_else(unfit)).await? {
            return Err(ApiError::new(ErrorCode::AccessDenied, WRONG_OLD));
        }
        let applied_index = self.set_password(&view, user, known, input.new_password.unwrap_or_else(unfit)).await?;
        Ok(Answer { output: (), applied_index, age: None })
    }

    /// Checks a password, and has all nodes count a wrong one. While the user has to wait, none is right.
    pub(super) async fn is_password(
        &self,
        view: &View<'_>,
        known: Option<&Arc<LoginProfile>>,
        typed: Plaintext,
    ) -> Result<bool, ApiError> {
        let hash = known.map(|known| known.password.hash.clone());
        let is_right = self.hashing.run(move || password::verify(typed.expose_secret(), hash.as_deref())).await?;
        let (user, decided_on) = (known.map(|known| known.user), known.map_or(0, |known| known.changed_at));
        let itself = view.as_if_by(Principal::System, &view.namespace);
        let (outcome, _) =
            self.propose(&itself, Command::NotePassword(NotePassword { user, decided_on, is_right })).await?;
        Ok(is_right && outcome.is_ok())
    }

    /// Gives a user the password that the user has chosen, and returns the log index of the change.
    pub(super) async fn set_password(
        &self,
        view: &View<'_>,
        user: &User,
        known: &LoginProfile,
        typed: Plaintext,
    ) -> Result<u64, ApiError> {
        let hash = Some(self.hashing.hash(typed).await?).filter(|hash| !hash.is_empty()).ok_or_else(violation)?;
        let password = Password { hash: hash.expose_secret().into(), must_change: false };
        match self.propose(view, put(user, known.changed_at, Some(password))).await? {
            (Ok(_), index) => Ok(index),
            (Err(_), _) => {
                Err(ApiError::new(ErrorCode::ServiceUnavailable, "The user has changed meanwhile. Try again."))
            }
        }
    }
}

pub(crate) struct Described(Profile);

struct Profile {
    user: UserName,
    created: Timestamp,
    must_change: bool,
}

answers! {
    Described: |described| {
        "LoginProfile": described.0,
    }
    Profile: |profile| {
        "UserName": profile.user,
        "CreateDate": profile.created,
        "PasswordResetRequired": profile.must_change,
    }
}
