//! Built-in database rotators, which follow the steps of AWS's rotation functions.
//!
//! A secret with a `masterarn` uses the alternating-users strategy: while `app` is in use, the master secret's user
//! sets a new password for `app_clone`. Without a `masterarn`, a single user changes its own password.
//!
//! Any step can be repeated at any time, even after a partial attempt. Each step therefore checks the database first,
//! and always applies the value from the same secret version.

mod endpoint;
mod mongodb;
mod mysql;
mod postgres;
mod secret_value;

use std::collections::VecDeque;
use std::fmt;
use std::future::Future;
use std::net::SocketAddr;
use std::time::Duration;

use rotation::{Failure, Invocation, RotationFuture, Rotator, SecretStage, Step, Store};
use types::{Plaintext, TlsMode};

use crate::STATEMENT_LIMIT;
use crate::allowlist::{CLONE_SUFFIX, ParsedAllowlist};
use crate::config::{Config, Database, InvalidConfig, Kind};
use crate::connection::WRONG_HOST;
use crate::tls::{Tls, TrustAnchors};
use endpoint::{MAX_MEMBERS, Member};
use secret_value::Login;

use mongodb::MongoDb;
use mysql::MySql;
use postgres::Postgres;

pub(crate) use mysql::handshake as mysql_login;

/// Length of generated passwords, as in AWS's functions.
const PASSWORD_CHARS: usize = 32;

/// The prefix of errors from a secret's test query.
const TEST_FAILED: &str = "the secret's \"testquery\" has failed";
/// The client-side timeout for a test query. The server's timeout fires first and gives a better error.
const TEST_TIMEOUT: Duration = STATEMENT_LIMIT.saturating_add(Duration::from_secs(1));

const NO_PRIMARY: &str = "the replica set has no primary, which would take the change";

/// The prefix of rustls's certificate errors.
const BAD_CERTIFICATE: &str = "invalid peer certificate";
const CA_ADVICE: &str = "give the rotator the server's authority with --rotator-ca, or another --tls-mode";
/// The hint for a certificate with a trusted issuer but the wrong host name.
const HOST_NAME_ADVICE: &str = "name a host that the certificate has, or choose --tls-mode verify-ca";

/// The reason why a login failed.
#[derive(Debug)]
pub(crate) enum LoginError {
    /// The server rejected the login. The password is not necessarily wrong: servers hide whether a user exists, and
    /// connection poolers have their own error codes.
    Refused(String),
    /// The server is unreachable or untrusted. This says nothing about the credentials.
    Failed(Failure),
    /// The server does not accept writes. Holds the replica set's primary, if there is one.
    NotPrimary(Option<Member>),
}

/// The database-specific part of a rotator.
pub(crate) trait Server: fmt::Debug + Send + Sync + 'static {
    /// An authenticated session.
    type Session: Session;

    /// The values of a secret's `engine` that select this database.
    const ENGINES: &'static [&'static str];
    /// Characters excluded from passwords, as in AWS's function for this database.
    const EXCLUDED: &'static str;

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
}

/// Creates the rotator for a database.
///
/// # Errors
/// [`InvalidConfig`], as for [`crate::rotator`].
pub(crate) fn rotator(config: &Config) -> Result<Box<dyn Rotator>, InvalidConfig> {
    let Kind::BuiltIn { database, reach, tls_mode } = &config.kind else {
        return Err(InvalidConfig::Missing("a database"));
    };
    let (granted, authorities) = (ParsedAllowlist::parse(reach)?, TrustAnchors::read(config.ca.as_deref())?);
    Ok(match database {
        Database::Postgres => Box::new(BuiltIn::new(Postgres, granted, authorities, *tls_mode)),
        Database::MySql => Box::new(BuiltIn::new(MySql, granted, authorities, *tls_mode)),
        Database::MongoDb => Box::new(BuiltIn::new(MongoDb, granted, authorities, *tls_mode)),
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

impl<S: Server> Rotator for BuiltIn<S> {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> RotationFuture<'a, ()> {
        Box::pin(async move {
            match invocation.step {
                Step::CreateSecret => self.create(store).await,
                Step::SetSecret => self.set(store, invocation.may_reset).await,
                Step::TestSecret => self.test(store).await,
                Step::FinishSecret => store.finish().await,
            }
        })
    }
}

impl<S: Server> BuiltIn<S> {
    pub(crate) fn new(server: S, granted: ParsedAllowlist, authorities: TrustAnchors, mode: Option<TlsMode>) -> Self {
        // Configuring a CA implies that certificates should be verified.
        let least = mode.or_else(|| authorities.is_configured().then_some(TlsMode::VerifyFull));
        Self { server, granted, authorities, least }
    }

    async fn create(&self, store: &dyn Store) -> Result<(), Failure> {
        if store.value(SecretStage::Pending).await?.is_some() {
            return Ok(());
        }
        let current = self.read(store, SecretStage::Current).await?;
        let user = match current.master() {
            Some(master) => {
                self.granted.check_master_secret(master)?;
                alternate(current.user())
            }
            None => current.user().to_owned(),
        };
        let password = new_password::<S>(store).await?;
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

    async fn set(&self, store: &dyn Store, may_reset: bool) -> Result<(), Failure> {
        let pending = self.read(store, SecretStage::Pending).await?;
        if self.can_log_in(&pending).await? && self.enforces_passwords(&pending, store).await? {
            return Ok(());
        }
        let current = self.read(store, SecretStage::Current).await?;
        let previous = self.read(store, SecretStage::Previous).await;
        // Once AWSCURRENT has moved, this step can only be a repair, which uses the previous version's credentials.
        // Otherwise the previous version is only a fallback and need not be valid.
        let (old, older) = if current.same_credentials(&pending) {
            (OldLogin { which: SecretStage::Previous, login: previous? }, None)
        } else {
            (OldLogin { which: SecretStage::Current, login: current }, previous.ok())
        };
        self.apply_login(&pending, &old, older.as_ref(), store, may_reset).await
    }

    async fn test(&self, store: &dyn Store) -> Result<(), Failure> {
        let pending = self.read(store, SecretStage::Pending).await?;
        let session = self.log_in(&pending).await.map_err(|denied| denied.into_failure(label(SecretStage::Pending)))?;
        let Some(query) = pending.test_query() else { return session.run_test(None).await };
        let current = self.read(store, SecretStage::Current).await?;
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

    /// Applies new credentials to the database, using the old ones to authorize the change.
    async fn apply_login(
        &self,
        new: &Login,
        old: &OldLogin,
        older: Option<&Login>,
        store: &dyn Store,
        may_reset: bool,
    ) -> Result<(), Failure> {
        // Without this check, anyone who can write the pending value could make the rotator change any user on any
        // server.
        let before = &old.login;
        let user = if new.master().is_some() { alternate(before.user()) } else { before.user().to_owned() };
        let is_with_old =
            |login: &Login| login.same_servers::<S>(before) && S::auth_database(login) == S::auth_database(before);
        if new.user() != user || !is_with_old(new) {
            return Err(Failure::new(
                "AWSPENDING and AWSCURRENT do not name the same server and user: put a value that can log in",
            ));
        }
        let Some(master) = new.master() else {
            let older = older.filter(|older| older.user() == before.user() && is_with_old(older));
            return self.log_in_with_old_password(old, older).await?.change_own_password(new, store).await;
        };

        match self.log_in(before).await {
            Ok(session) => session.run_test(None).await?,
            Err(LoginError::Refused(_)) if may_reset && old.which == SecretStage::Current => {}
            Err(denied) => return Err(denied.into_failure(label(old.which))),
        }
        self.granted.check_master_secret(master)?;
        let master = Login::parse(&store.master(master).await?)
            .map_err(|failure| with_context("the master secret", &failure))?;
        self.check_server(&master)?;
        if !master.same_servers::<S>(new) {
            return Err(Failure::new("the master secret is of another server"));
        }
        let session = self.log_in(&master).await.map_err(|denied| denied.into_failure("the master secret"))?;
        session.change_other_password(new, before, store).await
    }

    /// Logs in with the old password. Falls back to the password before that, which is still in effect if no rotation
    /// has completed since it was set.
    async fn log_in_with_old_password(&self, old: &OldLogin, older: Option<&Login>) -> Result<S::Session, Failure> {
        let denied = match self.log_in(&old.login).await {
            Ok(session) => return Ok(session),
            Err(denied) => denied,
        };
        let older = older.filter(|_| matches!(denied, LoginError::Refused(_)));
        let first = denied.into_failure(label(old.which));
        let Some(older) = older else { return Err(first) };
        let session = self.log_in(older).await.map_err(|denied| denied.into_failure(label(SecretStage::Previous)));
        session.map_err(|second| Failure::new(format_args!("{first}; {second}")))
    }

    /// Returns whether the database rejects a wrong password. If it accepts any password, a successful login does not
    /// prove that the new one was set.
    async fn enforces_passwords(&self, login: &Login, store: &dyn Store) -> Result<bool, Failure> {
        let wrong = login.with_credentials(login.user(), &new_password::<S>(store).await?)?;
        Ok(!self.can_log_in(&Login::parse(&wrong)?).await?)
    }

    async fn can_log_in(&self, login: &Login) -> Result<bool, Failure> {
        match self.log_in(login).await {
            Ok(_) => Ok(true),
            Err(LoginError::Refused(_)) => Ok(false),
            Err(denied) => Err(denied.into_failure("the user")),
        }
    }

    async fn log_in(&self, login: &Login) -> Result<S::Session, LoginError> {
        // `None` orders below every mode, so it imposes no minimum.
        let mode = self.least.max(login.tls_mode().map_err(LoginError::Failed)?).unwrap_or(TlsMode::Prefer);
        let tls = Tls { mode, authorities: self.authorities.clone() };
        let named = S::members(login).map_err(LoginError::Failed)?;
        let (mut left, mut tried) = (VecDeque::from(named.clone()), Vec::new());
        // Keep the most informative failure. An unreachable member is irrelevant if another one responded.
        let mut told = (0, Failure::new("the secret names no server"));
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
                Err(LoginError::Failed(failure)) => (2, with_context("the primary of the replica set", &failure)),
                answer => return answer,
            };
            if failure.0 >= told.0 {
                told = failure;
            }
            tried.push(member);
        }
        Err(LoginError::Failed(told.1))
    }

    async fn log_in_at(&self, member: &Member, tls: &Tls, login: &Login) -> Result<S::Session, LoginError> {
        let login = login.for_member(member);
        let addresses = self.granted.resolve(&member.host, member.port).await.map_err(LoginError::Failed)?;
        let mut denied = LoginError::Failed(Failure::new("the host has no address"));
        for address in addresses {
            denied = match self.server.log_in(address, tls, &login).await {
                Err(LoginError::Failed(failure)) => LoginError::Failed(with_advice(failure)),
                answer => return answer,
            };
        }
        Err(denied)
    }

    async fn read(&self, store: &dyn Store, which: SecretStage) -> Result<Login, Failure> {
        let value = store.value(which).await?;
        let value = value.ok_or_else(|| Failure::new(format_args!("the secret has no value with {}", label(which))))?;
        let login = Login::parse(&value).map_err(|failure| with_context(label(which), &failure))?;
        self.check(&login).map_err(|failure| with_context(label(which), &failure))?;
        Ok(login)
    }

    fn check(&self, login: &Login) -> Result<(), Failure> {
        self.check_server(login)?;
        let (length, longest) = (S::user_name_len(login.user()), S::max_user_name_len(login.engine()));
        if length > longest {
            return Err(Failure::new(format_args!("the user's name is too long: {length}, and the most is {longest}")));
        }
        self.granted.check_user(login.user())
    }

    fn check_server(&self, login: &Login) -> Result<(), Failure> {
        if !S::ENGINES.contains(&login.engine()) {
            return Err(Failure::new(format_args!("the engine has to be one of {}", S::ENGINES.join(", "))));
        }
        S::members(login).map(drop)
    }
}

impl LoginError {
    fn into_failure(self, login: &str) -> Failure {
        match self {
            Self::Refused(why) => Failure::new(format_args!("{login} cannot log in: {why}")),
            Self::Failed(failure) => failure,
            Self::NotPrimary(_) => Failure::new(NO_PRIMARY),
        }
    }
}

async fn new_password<S: Server>(store: &dyn Store) -> Result<Plaintext, Failure> {
    store.random_password(PASSWORD_CHARS, S::EXCLUDED).await
}

/// Appends a configuration hint to a certificate verification failure.
fn with_advice(failure: Failure) -> Failure {
    if !failure.message.contains(BAD_CERTIFICATE) {
        return failure;
    }
    let advice = if failure.message.contains(WRONG_HOST) { HOST_NAME_ADVICE } else { CA_ADVICE };
    Failure::new(format_args!("{failure}: {advice}"))
}

/// Returns the name of the user that alternates with `user`.
fn alternate(user: &str) -> String {
    user.strip_suffix(CLONE_SUFFIX).map_or_else(|| format!("{user}{CLONE_SUFFIX}"), str::to_owned)
}

const fn label(which: SecretStage) -> &'static str {
    match which {
        SecretStage::Current => "AWSCURRENT",
        SecretStage::Pending => "AWSPENDING",
        SecretStage::Previous => "AWSPREVIOUS",
    }
}

fn with_context(what: &str, failure: &Failure) -> Failure {
    Failure::new(format_args!("{what}: {failure}"))
}
