//! Built-in database rotators, which follow the steps of AWS's rotation functions.
//!
//! A secret with a `masterarn` uses the alternating-users strategy: while `app` is in use, the master secret's user
//! sets a new password for `app_clone`. Without one, a single user changes its own password.
//!
//! Any step can be repeated at any time, even after a partial attempt. Each step therefore checks the database first,
//! and always applies the value of the same version.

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

use rotation::{Answering, Failure, Invocation, Rotator, Step, Store, Which};
use types::{Plaintext, TlsMode};

use crate::STATEMENT_LIMIT;
use crate::allowlist::{CLONE_SUFFIX, Granted};
use crate::config::{Config, Database, Invalid, Kind};
use crate::connection::WRONG_HOST;
use crate::tls::{Authorities, Tls};
use endpoint::{MOST_MEMBERS, Member};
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
const TEST_LIMIT: Duration = STATEMENT_LIMIT.saturating_add(Duration::from_secs(1));

const NO_PRIMARY: &str = "the replica set has no primary, which would take the change";

/// The prefix of rustls's certificate errors.
const BAD_CERTIFICATE: &str = "invalid peer certificate";
const ADVICE: &str = "give the rotator the server's authority with --rotator-ca, or another --tls-mode";
/// The advice for a certificate with a trusted issuer but the wrong host name.
const ADVICE_ON_NAMES: &str = "name a host that the certificate has, or choose --tls-mode verify-ca";

/// The reason why a login failed.
#[derive(Debug)]
pub(crate) enum Denied {
    /// The server rejected the login. The password is not necessarily wrong: servers hide whether a user exists, and
    /// connection poolers have their own error codes.
    Refused(String),
    /// The server is unreachable or untrusted. This says nothing about the credentials.
    Failed(Failure),
    /// The server does not accept writes. Holds the replica set's primary, if there is one.
    Elsewhere(Option<Member>),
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
    fn longest_user(engine: &str) -> usize;

    /// Returns the length of a user name as the server counts it, in bytes or characters.
    fn length_of(user: &str) -> usize {
        user.len()
    }

    /// Returns the database that a user belongs to, on servers where user names are unique only per database.
    fn users_of(_: &Login) -> &str {
        ""
    }

    /// Returns the servers that a secret names: a single one, or the members of a replica set.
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
    ) -> impl Future<Output = Result<Self::Session, Denied>> + Send;
}

/// A database session. At least while it makes changes, the server closes it after [`crate::SESSION_IDLE_LIMIT`] of
/// inactivity.
pub(crate) trait Session: Send {
    /// Runs a trivial query, or the secret's test query ([`Login::test_query`]). The query is read-only and limited to
    /// [`crate::STATEMENT_LIMIT`], and a large result is not read in full.
    fn try_out(self, query: Option<&str>) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Changes the password of the logged-in user.
    fn change_own(self, to: &Login, store: &dyn Store) -> impl Future<Output = Result<(), Failure>> + Send;

    /// Sets another user's password. Creates the user if needed, copies the privileges of `like`, and sets the password
    /// last.
    fn change_other(
        self,
        to: &Login,
        like: &Login,
        store: &dyn Store,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// Creates the rotator for a database.
///
/// # Errors
/// [`Invalid`], as for [`crate::rotator`].
pub(crate) fn rotator(config: &Config) -> Result<Box<dyn Rotator>, Invalid> {
    let Kind::BuiltIn { database, reach, tls_mode } = &config.kind else {
        return Err(Invalid::Nothing("a database"));
    };
    let (granted, authorities) = (Granted::parse(reach)?, Authorities::read(config.ca.as_deref())?);
    Ok(match database {
        Database::Postgres => Box::new(BuiltIn::new(Postgres, granted, authorities, *tls_mode)),
        Database::MySql => Box::new(BuiltIn::new(MySql, granted, authorities, *tls_mode)),
        Database::MongoDb => Box::new(BuiltIn::new(MongoDb, granted, authorities, *tls_mode)),
    })
}

/// The credentials that a rotation replaces.
struct Old {
    which: Which,
    login: Login,
}

/// The database-independent implementation of the rotation steps.
#[derive(Debug)]
pub(crate) struct BuiltIn<S> {
    server: S,
    granted: Granted,
    authorities: Authorities,
    /// The minimum TLS mode. A secret cannot lower it.
    least: Option<TlsMode>,
}

impl<S: Server> Rotator for BuiltIn<S> {
    fn invoke<'a>(&'a self, invocation: &'a Invocation, store: &'a dyn Store) -> Answering<'a, ()> {
        Box::pin(async move {
            match invocation.step {
                Step::CreateSecret => self.create(store).await,
                Step::SetSecret => self.set(store).await,
                Step::TestSecret => self.test(store).await,
                Step::FinishSecret => store.finish().await,
            }
        })
    }
}

impl<S: Server> BuiltIn<S> {
    pub(crate) fn new(server: S, granted: Granted, authorities: Authorities, mode: Option<TlsMode>) -> Self {
        // Configuring a CA implies that certificates should be verified.
        let least = mode.or_else(|| authorities.are_given().then_some(TlsMode::VerifyFull));
        Self { server, granted, authorities, least }
    }

    async fn create(&self, store: &dyn Store) -> Result<(), Failure> {
        if store.value(Which::Pending).await?.is_some() {
            return Ok(());
        }
        let current = self.read(store, Which::Current).await?;
        let user = match current.master() {
            Some(master) => {
                self.granted.may_use(master)?;
                alternate(current.user())
            }
            None => current.user().to_owned(),
        };
        let password = new_password::<S>(store).await?;
        let value = current.with(&user, &password)?;
        // Do not store a value that the later steps would reject.
        self.check(&Login::parse(&value)?)?;
        self.test_before(&current).await?;
        store.put_pending(value).await
    }

    /// Runs the secret's test query as the current user. A query that already fails would keep the rotation from
    /// finishing.
    async fn test_before(&self, current: &Login) -> Result<(), Failure> {
        let Some(query) = current.test_query() else { return Ok(()) };
        // The next step reports login failures, and also tries the previous version.
        let Ok(session) = self.log_in(current).await else { return Ok(()) };
        session.try_out(Some(query)).await
    }

    async fn set(&self, store: &dyn Store) -> Result<(), Failure> {
        let pending = self.read(store, Which::Pending).await?;
        if self.logs_in(&pending).await? && self.asks_for_passwords(&pending, store).await? {
            return Ok(());
        }
        let current = self.read(store, Which::Current).await?;
        let previous = self.read(store, Which::Previous).await;
        // Once AWSCURRENT has moved, this step can only be a repair, which uses the previous version's credentials.
        // Otherwise the previous version is only a fallback and need not be valid.
        let (old, older) = if current.is(&pending) {
            (Old { which: Which::Previous, login: previous? }, None)
        } else {
            (Old { which: Which::Current, login: current }, previous.ok())
        };
        self.put_in_place(&pending, &old, older.as_ref(), store).await
    }

    async fn test(&self, store: &dyn Store) -> Result<(), Failure> {
        let pending = self.read(store, Which::Pending).await?;
        let session = self.log_in(&pending).await.map_err(|denied| denied.of(label(Which::Pending)))?;
        let Some(query) = pending.test_query() else { return session.try_out(None).await };
        let current = self.read(store, Which::Current).await?;
        let is_changed = !current.is(&pending);
        if is_changed && pending.master().is_none() {
            // A single user's privileges have not changed. Failing now would lock out the application.
            return session.try_out(None).await;
        }
        let Err(failure) = session.try_out(Some(query)).await else { return Ok(()) };
        // If the other user fails too, the query itself is broken. A rollback must still be able to finish.
        if is_changed
            && let Ok(other) = self.log_in(&current).await
            && other.try_out(Some(query)).await.is_err()
        {
            return Ok(());
        }
        Err(failure)
    }

    /// Applies new credentials to the database, using the old ones to authorize the change.
    async fn put_in_place(
        &self,
        new: &Login,
        old: &Old,
        older: Option<&Login>,
        store: &dyn Store,
    ) -> Result<(), Failure> {
        // Without this check, anyone who can write the pending value could make the rotator change any user on any
        // server.
        let before = &old.login;
        let user = if new.master().is_some() { alternate(before.user()) } else { before.user().to_owned() };
        let is_with_old = |login: &Login| login.is_beside::<S>(before) && S::users_of(login) == S::users_of(before);
        if new.user() != user || !is_with_old(new) {
            return Err(Failure::new(
                "AWSPENDING and AWSCURRENT do not name the same server and user: put a value that can log in",
            ));
        }
        let Some(master) = new.master() else {
            let older = older.filter(|older| older.user() == before.user() && is_with_old(older));
            return self.log_in_as_before(old, older).await?.change_own(new, store).await;
        };

        self.log_in(before).await.map_err(|denied| denied.of(label(old.which)))?.try_out(None).await?;
        self.granted.may_use(master)?;
        let master =
            Login::parse(&store.master(master).await?).map_err(|failure| failure_of("the master secret", &failure))?;
        self.check_server(&master)?;
        if !master.is_beside::<S>(new) {
            return Err(Failure::new("the master secret is of another server"));
        }
        let session = self.log_in(&master).await.map_err(|denied| denied.of("the master secret"))?;
        session.change_other(new, before, store).await
    }

    /// Logs in with the old password. Falls back to the one before, which is still in effect if no rotation has
    /// completed since.
    async fn log_in_as_before(&self, old: &Old, older: Option<&Login>) -> Result<S::Session, Failure> {
        let denied = match self.log_in(&old.login).await {
            Ok(session) => return Ok(session),
            Err(denied) => denied,
        };
        let older = older.filter(|_| matches!(denied, Denied::Refused(_)));
        let first = denied.of(label(old.which));
        let Some(older) = older else { return Err(first) };
        let session = self.log_in(older).await.map_err(|denied| denied.of(label(Which::Previous)));
        session.map_err(|second| Failure::new(format_args!("{first}; {second}")))
    }

    /// Returns whether the database rejects a wrong password. If it accepts any password, a successful login does not
    /// prove that the new one was set.
    async fn asks_for_passwords(&self, login: &Login, store: &dyn Store) -> Result<bool, Failure> {
        let wrong = login.with(login.user(), &new_password::<S>(store).await?)?;
        Ok(!self.logs_in(&Login::parse(&wrong)?).await?)
    }

    async fn logs_in(&self, login: &Login) -> Result<bool, Failure> {
        match self.log_in(login).await {
            Ok(_) => Ok(true),
            Err(Denied::Refused(_)) => Ok(false),
            Err(denied) => Err(denied.of("the user")),
        }
    }

    async fn log_in(&self, login: &Login) -> Result<S::Session, Denied> {
        // `None` orders below every mode, so it imposes no minimum.
        let mode = self.least.max(login.tls_mode().map_err(Denied::Failed)?).unwrap_or(TlsMode::Prefer);
        let tls = Tls { mode, authorities: self.authorities.clone() };
        let named = S::members(login).map_err(Denied::Failed)?;
        let (mut left, mut tried) = (VecDeque::from(named.clone()), Vec::new());
        // Keep the most informative failure. An unreachable member is irrelevant if another one responded.
        let mut told = (0, Failure::new("the secret names no server"));
        while let Some(member) = left.pop_front().filter(|_| tried.len() < MOST_MEMBERS) {
            if tried.contains(&member) {
                continue;
            }
            let failure = match self.log_in_at(&member, &tls, login).await {
                Err(Denied::Elsewhere(primary)) => {
                    if let Some(primary) = primary {
                        left.push_front(primary);
                    }
                    (1, Failure::new(NO_PRIMARY))
                }
                Err(Denied::Failed(failure)) if named.contains(&member) => (0, failure),
                Err(Denied::Failed(failure)) => (2, failure_of("the primary of the replica set", &failure)),
                answer => return answer,
            };
            if failure.0 >= told.0 {
                told = failure;
            }
            tried.push(member);
        }
        Err(Denied::Failed(told.1))
    }

    async fn log_in_at(&self, member: &Member, tls: &Tls, login: &Login) -> Result<S::Session, Denied> {
        let login = login.at(member);
        let addresses = self.granted.resolve(&member.host, member.port).await.map_err(Denied::Failed)?;
        let mut denied = Denied::Failed(Failure::new("the host has no address"));
        for address in addresses {
            denied = match self.server.log_in(address, tls, &login).await {
                Err(Denied::Failed(failure)) => Denied::Failed(with_advice(failure)),
                answer => return answer,
            };
        }
        Err(denied)
    }

    async fn read(&self, store: &dyn Store, which: Which) -> Result<Login, Failure> {
        let value = store.value(which).await?;
        let value = value.ok_or_else(|| Failure::new(format_args!("the secret has no value with {}", label(which))))?;
        let login = Login::parse(&value).map_err(|failure| failure_of(label(which), &failure))?;
        self.check(&login).map_err(|failure| failure_of(label(which), &failure))?;
        Ok(login)
    }

    fn check(&self, login: &Login) -> Result<(), Failure> {
        self.check_server(login)?;
        let (length, longest) = (S::length_of(login.user()), S::longest_user(login.engine()));
        if length > longest {
            return Err(Failure::new(format_args!("the user's name is too long: {length}, and the most is {longest}")));
        }
        self.granted.may_change(login.user())
    }

    fn check_server(&self, login: &Login) -> Result<(), Failure> {
        if !S::ENGINES.contains(&login.engine()) {
            return Err(Failure::new(format_args!("the engine has to be one of {}", S::ENGINES.join(", "))));
        }
        S::members(login).map(drop)
    }
}

impl Denied {
    fn of(self, login: &str) -> Failure {
        match self {
            Self::Refused(why) => Failure::new(format_args!("{login} cannot log in: {why}")),
            Self::Failed(failure) => failure,
            Self::Elsewhere(_) => Failure::new(NO_PRIMARY),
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
    let advice = if failure.message.contains(WRONG_HOST) { ADVICE_ON_NAMES } else { ADVICE };
    Failure::new(format_args!("{failure}: {advice}"))
}

/// Returns the name of the user that alternates with `user`.
fn alternate(user: &str) -> String {
    user.strip_suffix(CLONE_SUFFIX).map_or_else(|| format!("{user}{CLONE_SUFFIX}"), str::to_owned)
}

const fn label(which: Which) -> &'static str {
    match which {
        Which::Current => "AWSCURRENT",
        Which::Pending => "AWSPENDING",
        Which::Previous => "AWSPREVIOUS",
    }
}

fn failure_of(what: &str, failure: &Failure) -> Failure {
    Failure::new(format_args!("{what}: {failure}"))
}
