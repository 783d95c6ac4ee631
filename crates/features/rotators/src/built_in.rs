//! Built-in database rotators, which follow the steps of AWS's rotation functions.
//!
//! A secret with a `masterarn` uses the alternating-users strategy: while `app` is in use, the master secret's user
//! sets a new password for `app_clone`. Without a `masterarn`, a single user changes its own password. Redis
//! has steps of its own, because its users can have several passwords.
//!
//! Any step can be repeated at any time, even after a partial attempt. Each step therefore checks the database first,
//! and always applies the value from the same secret version.

mod endpoint;
mod mongodb;
mod mysql;
mod postgres;
mod redis;
mod secret_value;

use std::collections::VecDeque;
use std::fmt;
use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use rotation::{Failure, Invocation, Purpose, RotationFuture, Rotator, SecretStage, Step, Store};
use rustls::pki_types::ServerName;
use types::{Plaintext, TlsMode};

use crate::STATEMENT_LIMIT;
use crate::allowlist::{CLONE_SUFFIX, ParsedAllowlist};
use crate::config::{Config, Database, InvalidConfig, Kind};
use crate::tls::{Tls, TrustAnchors};
use endpoint::{MAX_MEMBERS, Member};
use secret_value::Login;

use mongodb::MongoDb;
use mysql::MySql;
use postgres::Postgres;
use redis::{Redis, RedisRotator};

pub(crate) use mysql::handshake as mysql_login;

/// Generated passwords have only letters and digits, which survive in a URL, a shell and any configuration file. This
/// many of them have 208 bits of entropy, like the 32 characters with punctuation of AWS's functions.
const PASSWORD_CHARS: usize = 35;
const PUNCTUATION: &str = r##"!"#$%&'()*+,-./:;<=>?@[\]^_`{|}~"##;
/// Satisfies a policy that requires special characters, and still needs no escaping.
const SPECIAL_CHARACTER: u8 = b'_';
/// Maximum number of special characters that are added for a policy.
const MAX_SPECIAL_CHARACTERS: usize = 32;

/// The prefix of errors from a secret's test query.
const TEST_FAILED: &str = "the secret's \"testquery\" failed";
/// The client-side timeout for a test query. The server's timeout fires first and gives a better error.
const TEST_TIMEOUT: Duration = STATEMENT_LIMIT.saturating_add(Duration::from_secs(1));

/// The prefix of errors from the trivial query that follows a login.
const LOGIN_CHECK_FAILED: &str = "the login succeeded, but a simple query failed";
/// The prefix of errors from a user's change of its own password.
const OWN_CHANGE_FAILED: &str = "the user cannot change its own password";
/// The prefix of errors from a master user's change of the alternate user.
const MASTER_CHANGE_FAILED: &str = "the master secret's user cannot update the alternate user";
/// The prefix of errors from a master user's queries.
const MASTER_QUERY_FAILED: &str = "the master secret's user cannot read the user's settings";
const MASTER_SECRET: &str = "the master secret";

const NO_PRIMARY: &str = "cannot connect to the database: the replica set has no primary; wait for it to elect one, \
     and check that \"host\" in the secret lists its members";
const UNKNOWN_USER: &str = "cannot copy the user's privileges: the master secret's user cannot find that user in the \
     database; check \"username\" in the secret";
const OTHER_USER: &str = "cannot set the password: the new and current values name a different server or user; store a \
     value with working credentials, which replaces this rotation";
const OTHER_SERVER: &str =
    "cannot use the master secret: it names a different server; use the same \"host\" and \"port\" in both secrets";
const RETIRES_MASTER: &str = "cannot retire the previous credential: the master secret uses it too; give the master \
     secret a user of its own";
const RETIRES_WITHOUT_MASTER: &str = "cannot retire the previous credential: it belongs to another user, and the secret \
     has no \"masterarn\"; add one, or change that user's password in the database";
const INVALID_HOST: &str = "cannot connect to the database: \"host\" in the secret is not a host name or IP address; \
     remove any scheme, port or path from it";

/// The reason why a login failed.
#[derive(Debug)]
pub(crate) enum LoginError {
    /// The server rejected the login. It may not have checked the password, for example if it has too many connections.
    Refused(Failure),
    /// The server is unreachable or untrusted. This says nothing about the credentials.
    Failed(Failure),
    /// The server does not accept writes. Holds the replica set's primary, if there is one.
    NotPrimary(Option<Member>),
}

/// The database-specific part of a rotator.
pub(crate) trait Server: fmt::Debug + Send + Sync + 'static {
    /// An authenticated session.
    type Session: Send;

    /// The values of a secret's `engine` that select this database.
    const ENGINES: &'static [&'static str];
    /// Whether allowing a user also allows its alternate.
    const CAN_ALTERNATE: bool = true;

    /// Returns the number of special characters that the server's password policy requires, or `None` if it cannot be
    /// read. `log_in` is awaited only if that needs a session.
    fn special_characters(
        _log_in: impl Future<Output = Option<Self::Session>> + Send,
    ) -> impl Future<Output = Option<usize>> + Send {
        async { Some(0) }
    }

    /// Returns the port to use if the secret has none.
    fn default_port(engine: &str) -> u16;

    /// Returns the maximum length of a user name. A server that truncated a longer name would change a different user.
    fn max_user_name_len(engine: &str) -> usize;

    /// Returns the length of a user name as the server counts it, in bytes or characters.
    fn user_name_len(user: &str) -> usize {
        user.len()
    }

    /// Returns the database that a user belongs to, on servers where user names are unique only per database.
    fn auth_database(_: &Login) -> &str {
        ""
    }

    /// Returns the servers listed in a secret: a single server, or the members of a replica set.
    ///
    /// # Errors
    /// Fails if the secret's host has an unsupported format.
    fn members(login: &Login) -> Result<Vec<Member>, Failure> {
        Ok(vec![Member::new(login.host(), login.port().unwrap_or_else(|| Self::default_port(login.engine())))])
    }

    /// Logs in at `address`, a resolved address of the login's host. Never sends a cleartext password over an insecure
    /// connection or to an unverified server, even if the server requests it.
    fn log_in(
        &self,
        address: SocketAddr,
        tls: &Tls,
        login: &Login,
    ) -> impl Future<Output = Result<Self::Session, LoginError>> + Send;
}

/// A database session. The server closes it after [`crate::SESSION_IDLE_LIMIT`] of inactivity, at least while the
/// session is making changes.
pub(crate) trait Session: Send {
    /// Runs a trivial query, or the secret's test query ([`Login::test_query`]). The query is read-only and limited to
    /// [`crate::STATEMENT_LIMIT`], and a large result is not read in full.
    fn run_test(self, query: Option<&str>) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Changes the password of the logged-in user.
    fn change_own_password(self, to: &Login, store: &dyn Store) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Sets another user's password. Creates the user if needed, copies the privileges of `like`, and sets the password
    /// last.
    fn change_other_password(
        self,
        to: &Login,
        like: &Login,
        store: &dyn Store,
    ) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Sets the password of the user that alternates with `other`, and changes nothing else. Does nothing if that user
    /// does not exist.
    fn reset_other_password(
        self,
        to: &Login,
        other: &Login,
        store: &dyn Store,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// Creates the rotator for a database.
///
/// # Errors
/// [`InvalidConfig`], as for [`crate::rotator`].
pub(crate) fn rotator(config: &Config) -> Result<Box<dyn Rotator>, InvalidConfig> {
    let Kind::BuiltIn { database, reach, tls_mode } = &config.kind else {
        return Err(InvalidConfig::Missing("a database"));
    };
    let granted = ParsedAllowlist::parse(reach)?;
    let authorities = TrustAnchors::read(config.ca.as_deref())?;
    Ok(match database {
        Database::Postgres => Box::new(BuiltIn::new(Postgres, granted, authorities, *tls_mode)),
        Database::MySql => Box::new(BuiltIn::new(MySql, granted, authorities, *tls_mode)),
        Database::MongoDb => Box::new(BuiltIn::new(MongoDb, granted, authorities, *tls_mode)),
        Database::Redis => Box::new(RedisRotator(BuiltIn::new(Redis, granted, authorities, *tls_mode))),
    })
}

/// The credentials that a rotation replaces.
struct OldLogin {
    which: SecretStage,
    login: Login,
}

/// The database-independent implementation of the rotation steps.
#[derive(Debug)]
pub(crate) struct BuiltIn<S> {
    server: S,
    granted: ParsedAllowlist,
    authorities: TrustAnchors,
    /// The minimum TLS mode. A secret cannot lower it.
    least: Option<TlsMode>,
}

impl<S: Server<Session: Session>> Rotator for BuiltIn<S> {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> RotationFuture<'a, ()> {
        Box::pin(async move {
            match invocation.step {
                Step::CreateSecret => self.create(store, invocation.purpose).await,
                Step::SetSecret => self.set(store, invocation).await,
                Step::TestSecret => self.test(store, invocation.purpose).await,
                Step::FinishSecret => store.finish().await,
                Step::RetireSecret => self.retire(store, invocation.purpose).await,
            }
        })
    }
}

impl<S: Server<Session: Session>> BuiltIn<S> {
    async fn create(&self, store: &dyn Store, purpose: Purpose) -> Result<(), Failure> {
        if store.value(SecretStage::Pending).await?.is_some() {
            return Ok(());
        }
        let current = self.read(store, SecretStage::Current, purpose).await?;
        let user = match current.master() {
            Some(master) => {
                self.granted.check_master_secret(master)?;
                alternate(current.user())
            }
            None => current.user().to_owned(),
        };
        // The next step reports login failures, and also tries the previous version.
        let special_characters = S::special_characters(async { self.log_in(&current).await.ok() }).await;
        let password = new_password(store, special_characters).await?;
        let value = current.with_credentials(&user, &password)?;
        // Do not store a value that the later steps would reject.
        self.check(&Login::parse(&value)?)?;
        self.test_current(&current).await?;
        store.put_pending(value).await
    }

    /// Runs the secret's test query as the current user. A query that already fails would keep the rotation from
    /// finishing.
    async fn test_current(&self, current: &Login) -> Result<(), Failure> {
        let Some(query) = current.test_query() else { return Ok(()) };
        // The next step reports login failures, and also tries the previous version.
        let Ok(session) = self.log_in(current).await else { return Ok(()) };
        session.run_test(Some(query)).await
    }

    async fn set(&self, store: &dyn Store, invocation: &Invocation) -> Result<(), Failure> {
        let purpose = invocation.purpose;
        let pending = self.read(store, SecretStage::Pending, purpose).await?;
        if self.can_log_in(&pending).await? && self.enforces_passwords(&pending, store).await? {
            return Ok(());
        }
        let current = self.read(store, SecretStage::Current, purpose).await?;
        let previous = self.read(store, SecretStage::Previous, purpose).await;
        // Once AWSCURRENT has moved, this step can only be a repair, which uses the previous version's credentials.
        // Otherwise the previous version is only a fallback and need not be valid.
        let (old, older) = if current.same_credentials(&pending) {
            (OldLogin { which: SecretStage::Previous, login: previous? }, None)
        } else {
            (OldLogin { which: SecretStage::Current, login: current }, previous.ok())
        };
        self.apply_login(&pending, &old, older.as_ref(), store, invocation).await
    }

    async fn test(&self, store: &dyn Store, purpose: Purpose) -> Result<(), Failure> {
        let pending = self.read(store, SecretStage::Pending, purpose).await?;
        let name = password_name(SecretStage::Pending, purpose);
        let session = self.log_in(&pending).await.map_err(|denied| denied.into_failure(name))?;
        let Some(query) = pending.test_query() else { return session.run_test(None).await };
        let current = self.read(store, SecretStage::Current, purpose).await?;
        let is_changed = !current.same_credentials(&pending);
        if is_changed && pending.master().is_none() {
            // With a single user, the privileges have not changed. Failing now would lock out the application.
            return session.run_test(None).await;
        }
        let Err(failure) = session.run_test(Some(query)).await else { return Ok(()) };
        // If the other user fails too, the query itself is broken. A rollback must still be able to finish.
        if is_changed
            && let Ok(other) = self.log_in(&current).await
            && other.run_test(Some(query)).await.is_err()
        {
            return Ok(());
        }
        Err(failure)
    }

    /// Gives the previous version's user a password that nobody knows.
    async fn retire(&self, store: &dyn Store, purpose: Purpose) -> Result<(), Failure> {
        let Some(previous) = self.read_if_present(store, SecretStage::Previous, purpose).await? else { return Ok(()) };
        let current = self.read(store, SecretStage::Current, purpose).await?;
        let is_previous_user =
            |login: &Login| login.user() == previous.user() && S::auth_database(login) == S::auth_database(&previous);
        if is_previous_user(&current) {
            return Ok(());
        }
        // After a restore, the user may have a newer password that applications use.
        if matches!(self.log_in(&previous).await, Err(LoginError::Refused(why)) if why.is_password_rejected) {
            return Ok(());
        }
        let location = retirement_location::<S>(&previous, &current);
        let arn = location.master().ok_or_else(|| Failure::new(RETIRES_WITHOUT_MASTER))?;
        let master = self.master(store, arn, location).await?;
        if is_previous_user(&master) {
            return Err(Failure::new(RETIRES_MASTER));
        }
        let special_characters = S::special_characters(async { self.log_in(&master).await.ok() }).await;
        let password = new_password(store, special_characters).await?;
        let retired = Login::parse(&previous.with_credentials(previous.user(), &password)?)?;
        self.log_in_as_master(&master).await?.reset_other_password(&retired, &current, store).await
    }

    /// Applies new credentials to the database, using the old ones to authorize the change.
    async fn apply_login(
        &self,
        new: &Login,
        old: &OldLogin,
        older: Option<&Login>,
        store: &dyn Store,
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        // Without this check, anyone who can write the pending value could make the rotator change any user on any
        // server.
        let before = &old.login;
        let user = if new.master().is_some() { alternate(before.user()) } else { before.user().to_owned() };
        let is_with_old =
            |login: &Login| login.same_servers::<S>(before) && S::auth_database(login) == S::auth_database(before);
        if new.user() != user || !is_with_old(new) {
            return Err(Failure::new(OTHER_USER));
        }
        let name = password_name(old.which, invocation.purpose);
        let Some(master) = new.master() else {
            let older = older.filter(|older| older.user() == before.user() && is_with_old(older));
            let session =
                self.log_in_with_old_password(old, older).await.map_err(|denied| denied.into_failure(name))?;
            return session.change_own_password(new, store).await;
        };

        match self.log_in(before).await {
            Ok(session) => session.run_test(None).await?,
            Err(LoginError::Refused(why))
                if why.is_password_rejected && invocation.may_reset && old.which == SecretStage::Current => {}
            Err(denied) => return Err(denied.into_failure(name)),
        }
        let session = self.log_in_as_master(&self.master(store, master, new).await?).await?;
        if invocation.purpose == Purpose::RollBack {
            // Copying from the abandoned user would undo what has been revoked from the active one since.
            return session.reset_other_password(new, before, store).await;
        }
        session.change_other_password(new, before, store).await
    }

    async fn log_in_as_master(&self, master: &Login) -> Result<S::Session, Failure> {
        self.log_in(master).await.map_err(|denied| match denied {
            LoginError::Failed(failure) => with_context("cannot log in with the master secret", &failure),
            denied => denied.into_failure(MASTER_SECRET),
        })
    }

    /// Logs in with the old password. Falls back to the password before that, which is still in effect if no rotation
    /// has completed since it was set.
    async fn log_in_with_old_password(&self, old: &OldLogin, older: Option<&Login>) -> Result<S::Session, LoginError> {
        match (self.log_in(&old.login).await, older) {
            (Err(LoginError::Refused(why)), Some(older)) => self.log_in(older).await.map_err(|denied| match denied {
                // The fallback is expected to be rejected, so report the first rejection.
                LoginError::Refused(_) => LoginError::Refused(why),
                denied => denied,
            }),
            (result, _) => result,
        }
    }

    /// Returns whether the database rejects a wrong password. If it accepts any password, a successful login does not
    /// prove that the new one was set.
    async fn enforces_passwords(&self, login: &Login, store: &dyn Store) -> Result<bool, Failure> {
        let wrong = login.with_credentials(login.user(), &new_password(store, None).await?)?;
        Ok(!self.can_log_in(&Login::parse(&wrong)?).await?)
    }

    async fn can_log_in(&self, login: &Login) -> Result<bool, Failure> {
        match self.log_in(login).await {
            Ok(_) => Ok(true),
            Err(LoginError::Refused(_)) => Ok(false),
            Err(LoginError::Failed(failure)) => Err(failure),
            Err(LoginError::NotPrimary(_)) => Err(Failure::new(NO_PRIMARY)),
        }
    }

    async fn log_in(&self, login: &Login) -> Result<S::Session, LoginError> {
        // `None` orders below every mode, so it imposes no minimum.
        let mode = self.least.max(login.tls_mode().map_err(LoginError::Failed)?).unwrap_or(TlsMode::Prefer);
        let tls = Tls { mode, authorities: self.authorities.clone() };
        let named = S::members(login).map_err(LoginError::Failed)?;
        let mut left = VecDeque::from(named.clone());
        let mut tried = Vec::new();
        // Keep the most informative failure. An unreachable member is irrelevant if another one responded.
        let mut message = (0, Failure::new(INVALID_HOST));
        while let Some(member) = left.pop_front().filter(|_| tried.len() < MAX_MEMBERS) {
            if tried.contains(&member) {
                continue;
            }
            let failure = match self.log_in_at(&member, &tls, login).await {
                Err(LoginError::NotPrimary(primary)) => {
                    if let Some(primary) = primary {
                        left.push_front(primary);
                    }
                    (1, Failure::new(NO_PRIMARY))
                }
                Err(LoginError::Failed(failure)) if named.contains(&member) => (0, failure),
                Err(LoginError::Failed(failure)) => (2, with_context("cannot use the replica set's primary", &failure)),
                response => return response,
            };
            if failure.0 >= message.0 {
                message = failure;
            }
            tried.push(member);
        }
        Err(LoginError::Failed(message.1))
    }

    async fn log_in_at(&self, member: &Member, tls: &Tls, login: &Login) -> Result<S::Session, LoginError> {
        let login = login.for_member(member);
        let addresses = self.granted.resolve(&member.host, member.port).await.map_err(LoginError::Failed)?;
        let mut denied = LoginError::Failed(Failure::new(INVALID_HOST));
        for address in addresses {
            denied = match self.server.log_in(address, tls, &login).await {
                Err(failed @ LoginError::Failed(_)) => failed,
                response => return response,
            };
        }
        Err(denied)
    }
}

impl<S: Server> BuiltIn<S> {
    pub(crate) fn new(server: S, granted: ParsedAllowlist, authorities: TrustAnchors, mode: Option<TlsMode>) -> Self {
        // Configuring a CA implies that certificates should be verified.
        let least = mode.or_else(|| authorities.is_configured().then_some(TlsMode::VerifyFull));
        Self { server, granted, authorities, least }
    }

    async fn read(&self, store: &dyn Store, which: SecretStage, purpose: Purpose) -> Result<Login, Failure> {
        let name = value_name(which, purpose);
        let missing = || Failure::new(format_args!("{name} is missing; store the database credentials in the secret"));
        self.read_if_present(store, which, purpose).await?.ok_or_else(missing)
    }

    async fn read_if_present(
        &self,
        store: &dyn Store,
        which: SecretStage,
        purpose: Purpose,
    ) -> Result<Option<Login>, Failure> {
        let Some(value) = store.value(which).await? else { return Ok(None) };
        let invalid = |failure: Failure| with_context(&format!("{} is invalid", value_name(which, purpose)), &failure);
        let login = Login::parse(&value).map_err(invalid)?;
        self.check_server(&login).map_err(invalid)?;
        self.check(&login)?;
        Ok(Some(login))
    }

    /// Reads the master secret of `login`. Both must name the same servers, so that a writer of the secret cannot have
    /// the master's password sent elsewhere.
    async fn master(&self, store: &dyn Store, arn: &str, login: &Login) -> Result<Login, Failure> {
        self.granted.check_master_secret(arn)?;
        let invalid = |failure: Failure| with_context("the master secret is invalid", &failure);
        let master = Login::parse(&store.master(arn).await?).map_err(invalid)?;
        self.check_server(&master).map_err(invalid)?;
        if !master.same_servers::<S>(login) {
            return Err(Failure::new(OTHER_SERVER));
        }
        Ok(master)
    }

    fn check(&self, login: &Login) -> Result<(), Failure> {
        let longest = S::max_user_name_len(login.engine());
        if S::user_name_len(login.user()) > longest {
            return Err(Failure::new(format_args!(
                "\"username\" is too long: this database allows {longest} characters, including the {CLONE_SUFFIX} \
                 suffix of an alternate user; use a shorter name"
            )));
        }
        self.granted.check_user(login.user(), S::CAN_ALTERNATE)
    }

    fn check_server(&self, login: &Login) -> Result<(), Failure> {
        if !S::ENGINES.contains(&login.engine()) {
            return Err(Failure::new(format_args!(
                "this rotator does not support the \"engine\"; set it to one of {}, or use a rotator for that database",
                S::ENGINES.join(", ")
            )));
        }
        S::members(login).map(drop)
    }
}

impl LoginError {
    fn refused(message: String, is_password_rejected: bool) -> Self {
        Self::Refused(Failure { is_password_rejected, ..Failure::new(message) })
    }

    fn into_failure(self, login: &str) -> Failure {
        match self {
            Self::Refused(why) => Failure { message: format!("cannot log in with {login}: {why}"), ..why },
            Self::Failed(failure) => failure,
            Self::NotPrimary(_) => Failure::new(NO_PRIMARY),
        }
    }
}

/// Returns the version that says where to revoke a credential. That is the current one unless it belongs to other
/// servers with another master, because the hosts or the master may have been corrected since the rotation.
fn retirement_location<'a, S: Server>(previous: &'a Login, current: &'a Login) -> &'a Login {
    let is_same_place = current.master() == previous.master() || current.same_servers::<S>(previous);
    if is_same_place && current.master().is_some() { current } else { previous }
}

/// If the server's policy is unknown, assumes the usual one, which requires one special character.
async fn new_password(store: &dyn Store, special_characters: Option<usize>) -> Result<Plaintext, Failure> {
    let random = store.random_password(PASSWORD_CHARS, PUNCTUATION).await?;
    let suffix = vec![SPECIAL_CHARACTER; special_characters.unwrap_or(1).min(MAX_SPECIAL_CHARACTERS)];
    Ok(Plaintext::new([random.expose_secret(), &suffix].concat()))
}

/// Returns the name that the server's certificate must match.
fn server_name(login: &Login) -> Result<ServerName<'static>, LoginError> {
    ServerName::try_from(login.host().to_owned()).map_err(|_| LoginError::Failed(Failure::new(INVALID_HOST)))
}

fn test_timed_out() -> Failure {
    Failure::new(format_args!("{TEST_FAILED}: it ran for more than {STATEMENT_LIMIT:?}; use a faster query"))
}

/// Returns the name of the user that alternates with `user`.
pub fn alternate(user: &str) -> String {
    user.strip_suffix(CLONE_SUFFIX).map_or_else(|| format!("{user}{CLONE_SUFFIX}"), str::to_owned)
}

/// Names a version's value as the user knows it.
const fn value_name(which: SecretStage, purpose: Purpose) -> &'static str {
    match (which, purpose) {
        (SecretStage::Pending, Purpose::Rotate) | (SecretStage::Current, Purpose::RollBack) => "the secret's new value",
        (SecretStage::Pending | SecretStage::Current, _) => "the secret's current value",
        (SecretStage::Previous, _) => "the secret's previous value",
    }
}

/// Names a version's password as the user knows it.
const fn password_name(which: SecretStage, purpose: Purpose) -> &'static str {
    match (which, purpose) {
        (SecretStage::Pending, Purpose::Rotate) => "the new password",
        // A rollback tries the abandoned password only after the current one was rejected.
        (SecretStage::Current, Purpose::RollBack) => "the current password or the new one",
        (SecretStage::Pending | SecretStage::Current, _) => "the current password",
        (SecretStage::Previous, _) => "the previous password",
    }
}

fn with_context(what: &str, failure: &Failure) -> Failure {
    Failure::new(format_args!("{what}: {failure}"))
}
