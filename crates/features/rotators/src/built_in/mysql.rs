//! The rotator for MySQL and MariaDB.
//!
//! Account changes are not transactional. An alternate user is therefore created with a random password, then receives
//! its privileges and settings, and gets its real password last. This way, the alternate has all its privileges before
//! any client can log in as it. It also loses the privileges that the active user does not have.
//!
//! The statements contain the new password. On an insecure connection, the rotator sends the password hash instead.
//! MySQL users cannot set their own hash, so in that case nothing is changed.

mod auth_method;
mod errors;
mod grants;
pub(crate) mod handshake;
mod quoting;
mod settings;

use std::io::ErrorKind;
use std::net::SocketAddr;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, OptsBuilder};
use rotation::{Failure, Store};
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::{
    LOGIN_CHECK_FAILED, Login, LoginError, MASTER_CHANGE_FAILED, MASTER_QUERY_FAILED, OWN_CHANGE_FAILED, Server,
    Session, TEST_FAILED, TEST_TIMEOUT, new_password, server_name, test_timed_out,
};
use crate::connection::{CONNECT_TIMEOUT, MAX_RESPONSE_BYTES};
use crate::diagnosis::Cause;
use crate::relay::{Protocol, Relay, Upstream};
use crate::tls::Tls;
use crate::{SESSION_IDLE_LIMIT, STATEMENT_LIMIT};
use auth_method::Method;
use errors::{
    CANNOT_USER, EXPIRED, INVALID_ROLE, MISSING_CURRENT_PASSWORD, failure, failure_with_privilege_hint,
    is_access_denied, is_already_revoked, login_error,
};
use grants::{Grant, additions, revocations};
use quoting::{account, hash, literal};
use settings::{Settings, common_host};

/// The error for an insecure connection on which the server does not accept a password hash.
const NEW_PASSWORD_EXPOSED: &str = "cannot set the new password: MySQL needs it in cleartext, which the rotator sends \
     only over trusted TLS; enable TLS on the database, and update the rotator with its CA in --rotator-ca or with \
     --tls-mode require";
/// The remedy for a master user that lacks a privilege.
const MASTER_PRIVILEGES: &str = "give the master user CREATE USER, SELECT on mysql.*, the application user's \
     privileges WITH GRANT OPTION, and its roles WITH ADMIN OPTION";
const CANNOT_REVOKE: &str = "cannot switch to the alternate user: it has a privilege or role that the active user does \
     not have, and the master secret's user cannot revoke it; compare SHOW GRANTS for both users, and revoke it";

/// Maximum number of rows in a result. A user has one row per grant.
const MAX_ROWS: usize = 10_000;

#[derive(Debug)]
pub(crate) struct MySql;

impl Server for MySql {
    type Session = MySqlSession;

    const ENGINES: &'static [&'static str] = &["mysql", "aurora-mysql", "mariadb"];

    async fn special_characters(log_in: impl Future<Output = Option<MySqlSession>> + Send) -> Option<usize> {
        let mut session = log_in.await?;
        let count = session.special_characters().await;
        // A connection that is only dropped counts as aborted, and against the user's limit until the server notices.
        let _closed = session.connection.disconnect().await;
        count
    }

    fn default_port(_: &str) -> u16 {
        3306
    }

    fn max_user_name_len(engine: &str) -> usize {
        if engine == "mariadb" { 128 } else { 32 }
    }

    fn user_name_len(user: &str) -> usize {
        user.chars().count()
    }

    async fn log_in(&self, address: SocketAddr, tls: &Tls, login: &Login) -> Result<MySqlSession, LoginError> {
        let server = Upstream { protocol: Protocol::MySql, address, host: server_name(login)?, tls: tls.clone() };
        Self::connect(server, login).await
    }
}

impl MySql {
    async fn connect(server: Upstream, login: &Login) -> Result<MySqlSession, LoginError> {
        // An empty `sql_mode` makes quoting independent of the server's configuration.
        let limits = format!(
            "SET SESSION sql_mode = '', wait_timeout = {}, lock_wait_timeout = {}",
            SESSION_IDLE_LIMIT.as_secs(),
            STATEMENT_LIMIT.as_secs()
        );
        let relay = Relay::start(server.clone()).await.map_err(LoginError::Failed)?;
        let options = OptsBuilder::default()
            .socket(Some(relay.socket().display().to_string()))
            .user(Some(login.user()))
            .pass(Some(login.password()))
            // Otherwise the driver would switch to the server's own Unix socket.
            .prefer_socket(false)
            .stmt_cache_size(0)
            .max_allowed_packet(Some(MAX_RESPONSE_BYTES))
            // This is the client-side setting. Connections are not kept for reuse.
            .wait_timeout(Some(usize::try_from(SESSION_IDLE_LIMIT.as_secs()).unwrap_or(1)))
            .setup(vec![limits]);
        let connected = timeout(CONNECT_TIMEOUT, Conn::new(options)).await;
        let connected = connected.map_err(|_| LoginError::Failed(Cause::TimedOut.for_database()))?;
        match connected {
            Ok(connection) => {
                Ok(MySqlSession { connection, server, relay, password: Zeroizing::new(login.password().to_owned()) })
            }
            Err(Error::Server(server_error)) => Err(login_error(&server_error)),
            Err(_) => Err(match relay.refusal() {
                // MySQL requests a random authentication plugin for an unknown user.
                Some((ErrorKind::PermissionDenied, refusal)) => LoginError::Refused(refusal),
                Some((_, refusal)) => LoginError::Failed(refusal),
                None => LoginError::Failed(Cause::Unexpected.for_database()),
            }),
        }
    }
}

pub(crate) struct MySqlSession {
    connection: Conn,
    server: Upstream,
    relay: Relay,
    password: Zeroizing<String>,
}

impl Session for MySqlSession {
    async fn run_test(mut self, query: Option<&str>) -> Result<(), Failure> {
        let Some(query) = query else {
            return self.connection.query_drop("SELECT 1").await.map_err(|error| failure(LOGIN_CHECK_FAILED, &error));
        };
        let limit = if self.is_mariadb().await? {
            format!("max_statement_time = {}", STATEMENT_LIMIT.as_secs())
        } else {
            format!("max_execution_time = {}", STATEMENT_LIMIT.as_millis())
        };
        let tried = timeout(TEST_TIMEOUT, async {
            self.connection.query_drop(format!("SET SESSION sql_select_limit = 1, {limit}")).await?;
            self.connection.query_drop("START TRANSACTION READ ONLY").await?;
            // A prepared statement cannot contain a second statement, which could end the transaction and write.
            self.connection.exec_drop(query, ()).await
        });
        tried.await.map_err(|_| test_timed_out())?.map_err(|error| failure(TEST_FAILED, &error))
    }

    async fn change_own_password(mut self, to: &Login, store: &dyn Store) -> Result<(), Failure> {
        let password = match (self.relay.allows_cleartext_password(), self.is_mariadb().await?) {
            (true, false) => literal(to.password()),
            (true, true) => format!("PASSWORD({})", literal(to.password())),
            (false, true) => literal(&hash(to.password())),
            (false, false) => return Err(Failure::new(NEW_PASSWORD_EXPOSED)),
        };
        let change = format!("SET PASSWORD = {password}");
        let changed = match self.try_to_change(&change, store).await? {
            // MariaDB never asks for the current password, but an untrusted server could be posing as MariaDB.
            Err(Error::Server(server_error))
                if server_error.code == MISSING_CURRENT_PASSWORD && self.relay.allows_cleartext_password() =>
            {
                let proved = format!("{change} REPLACE {}", literal(&self.password));
                self.try_to_change(&proved, store).await?
            }
            changed => changed,
        };
        changed.map_err(|error| failure(OWN_CHANGE_FAILED, &error))
    }

    async fn change_other_password(mut self, to: &Login, like: &Login, store: &dyn Store) -> Result<(), Failure> {
        let hosts = self.hosts(like.user()).await?;
        let hosts_of_alternate = self.hosts(to.user()).await?;
        let host = common_host(&hosts, &hosts_of_alternate)?;
        let method = self.method(like.user(), host).await?;
        let alternate = account(to.user(), host);
        let wanted = self.settings(&account(like.user(), host)).await?;
        if hosts_of_alternate.is_empty() {
            let nobodys = method.identified(self.with_random_password(to, store).await?.password());
            // Another node may have created it concurrently.
            self.change(&format!("CREATE USER IF NOT EXISTS {alternate} {nobodys}"), store).await?;
        }
        // On failure, a new account remains, with a password that nobody knows. Dropping it would be unsafe: a former
        // leader's statement could arrive after its successor has made this account the active one.
        let own_change = self.apply_settings(&wanted, &alternate, store).await?;
        self.set_password(&alternate, &method, to, own_change, store).await
    }

    async fn reset_other_password(mut self, to: &Login, other: &Login, store: &dyn Store) -> Result<(), Failure> {
        let hosts = self.hosts(to.user()).await?;
        if hosts.is_empty() {
            return Ok(());
        }
        let host = common_host(&hosts, &self.hosts(other.user()).await?)?;
        let method = self.method(to.user(), host).await?;
        self.set_password(&account(to.user(), host), &method, to, None, store).await
    }
}

impl MySqlSession {
    /// Reads the setting of MySQL's `validate_password` or MariaDB's `simple_password_check`, if one is loaded.
    async fn special_characters(&mut self) -> Option<usize> {
        let query = "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('validate_password.special_char_count', \
                     'validate_password_special_char_count', 'simple_password_check_other_characters')";
        let setting =
            timeout(TEST_TIMEOUT, self.connection.query_first::<mysql_async::Row, _>(query)).await.ok()?.ok()?;
        setting.map_or(Some(0), |row| row.get_opt::<String, _>(1)?.ok()?.parse().ok())
    }

    /// Detects MariaDB, which has a `PASSWORD()` function that MySQL removed, and lets users set their own hashes.
    async fn is_mariadb(&mut self) -> Result<bool, Failure> {
        let version: Result<Option<String>, _> = self.connection.query_first("SELECT VERSION()").await;
        match version {
            Ok(version) => Ok(version.is_some_and(|version| version.contains("MariaDB"))),
            // MySQL rejects an expired password at login. MariaDB admits the user, but only to change the password.
            Err(Error::Server(server_error)) if server_error.code == EXPIRED => Ok(true),
            Err(error) => Err(failure(LOGIN_CHECK_FAILED, &error)),
        }
    }

    /// Returns the hosts of all accounts with this user name. Skips MariaDB roles, which are accounts without a host.
    async fn hosts(&mut self, user: &str) -> Result<Vec<String>, Failure> {
        self.column(&format!("SELECT Host FROM mysql.user WHERE User = {} AND Host <> ''", literal(user))).await
    }

    /// Chooses how to set the password of an account's alternate.
    async fn method(&mut self, user: &str, host: &str) -> Result<Method, Failure> {
        match (self.relay.allows_cleartext_password(), self.is_mariadb().await?) {
            (true, true) => Ok(Method::MariaDb),
            (true, false) => {
                let user = literal(user);
                let host = literal(host);
                let named = format!("SELECT plugin FROM mysql.user WHERE User = {user} AND Host = {host}");
                Ok(Method::MySql(self.column(&named).await?.concat()))
            }
            (false, true) => Ok(Method::Hash),
            (false, false) => {
                let has = "SELECT 1 FROM information_schema.plugins WHERE plugin_name = 'mysql_native_password' AND \
                           plugin_status = 'ACTIVE'";
                let has = self.column(has).await?;
                if has.is_empty() { Err(Failure::new(NEW_PASSWORD_EXPOSED)) } else { Ok(Method::Hash) }
            }
        }
    }

    async fn with_random_password(&mut self, login: &Login, store: &dyn Store) -> Result<Login, Failure> {
        let password = new_password(store, self.special_characters().await).await?;
        Login::parse(&login.with_credentials(login.user(), &password)?)
    }

    /// Sets the password of `account`, after it has run `own_change`.
    ///
    /// On MariaDB, only the account itself can set its default role, or keep a cleartext password out of the binary
    /// log. For that, it logs in with a temporary password.
    async fn set_password(
        mut self,
        account: &str,
        method: &Method,
        to: &Login,
        own_change: Option<String>,
        store: &dyn Store,
    ) -> Result<(), Failure> {
        if own_change.is_none() && self.set_unlogged_password(account, method, to, store).await? {
            return Ok(());
        }
        let temporary = self.with_random_password(to, store).await?;
        if !self.set_unlogged_password(account, method, &temporary, store).await? {
            self.change(&method.change(account, temporary.password()), store).await?;
        }
        let session = MySql::connect(self.server.clone(), &temporary).await;
        let mut session = session.map_err(|denied| denied.into_failure("the alternate user"))?;
        if let Some(statement) = own_change {
            let changed = match session.try_to_change(&statement, store).await? {
                // MariaDB keeps a default role after it has been revoked, without effect.
                Err(Error::Server(server_error)) if server_error.code == INVALID_ROLE => {
                    session.try_to_change("SET DEFAULT ROLE NONE", store).await?
                }
                changed => changed,
            };
            changed.map_err(|error| failure("the alternate user cannot set its default role", &error))?;
        }
        session.change_own_password(to, store).await
    }

    /// Sets a password in a way that keeps it out of the binary log. Returns `false` if MariaDB's password policy
    /// rejects a hash and the connection is secure enough for the cleartext.
    async fn set_unlogged_password(
        &mut self,
        account: &str,
        method: &Method,
        to: &Login,
        store: &dyn Store,
    ) -> Result<bool, Failure> {
        if !matches!(method, Method::MariaDb) {
            return self.change(&method.change(account, to.password()), store).await.map(|()| true);
        }
        match self.try_to_change(&Method::Hash.change(account, to.password()), store).await? {
            Ok(()) => Ok(true),
            Err(Error::Server(server_error)) if server_error.code == CANNOT_USER => Ok(false),
            Err(error) => Err(master_failure(&error)),
        }
    }

    async fn settings(&mut self, account: &str) -> Result<Settings, Failure> {
        let grants = self.column(&format!("SHOW GRANTS FOR {account}")).await?;
        let created = self.column(&format!("SHOW CREATE USER {account}")).await?.concat();
        Settings::read(&grants, &created)
    }

    /// Applies settings to an account. Returns the statement that the account must run itself, if any.
    async fn apply_settings(
        &mut self,
        wanted: &Settings,
        to: &str,
        store: &dyn Store,
    ) -> Result<Option<String>, Failure> {
        let has = self.settings(to).await?;
        if has.is_locked() {
            return Err(Failure::new(
                "cannot switch to the alternate user: its account is locked; run ALTER USER ... ACCOUNT UNLOCK",
            ));
        }
        let mut has = self.grant(&wanted.grants, &has.grants, to, store).await?;
        let surplus = revocations(&wanted.grants, &has.grants, to);
        if !surplus.is_empty() {
            self.revoke(&surplus, &wanted.grants, to, store).await?;
            let remaining = self.settings(to).await?;
            has = self.grant(&wanted.grants, &remaining.grants, to, store).await?;
            if !revocations(&wanted.grants, &has.grants, to).is_empty() {
                return Err(Failure::new(CANNOT_REVOKE));
            }
        }
        for change in wanted.changes(&has, to) {
            self.change(&change, store).await?;
        }
        Ok(wanted.own_change(&has))
    }

    /// Grants an account what it lacks, and returns its new settings.
    async fn grant(
        &mut self,
        wanted: &[Grant],
        present: &[Grant],
        to: &str,
        store: &dyn Store,
    ) -> Result<Settings, Failure> {
        for statement in additions(wanted, present, to) {
            self.change(&statement, store).await?;
        }
        self.settings(to).await
    }

    /// Runs `REVOKE` statements. The master can revoke a privilege that it does not hold only by revoking all of them.
    async fn revoke(
        &mut self,
        surplus: &[String],
        wanted: &[Grant],
        from: &str,
        store: &dyn Store,
    ) -> Result<(), Failure> {
        let mut is_denied = false;
        for statement in surplus {
            match self.try_to_change(statement, store).await? {
                Err(error) if is_access_denied(&error) => is_denied = true,
                Err(error) if !is_already_revoked(&error) => return Err(master_failure(&error)),
                _ => {}
            }
        }
        if !is_denied {
            return Ok(());
        }
        // First prove that the master can grant the rest again.
        for statement in additions(wanted, &[], from) {
            match self.try_to_change(&statement, store).await? {
                Err(error) if is_access_denied(&error) => return Err(Failure::new(CANNOT_REVOKE)),
                granted => granted.map_err(|error| master_failure(&error))?,
            }
        }
        self.change(&format!("REVOKE ALL PRIVILEGES, GRANT OPTION FROM {from}"), store).await
    }

    async fn change(&mut self, statement: &str, store: &dyn Store) -> Result<(), Failure> {
        let changed = self.try_to_change(statement, store).await?;
        changed.map_err(|error| master_failure(&error))
    }

    async fn try_to_change(&mut self, statement: &str, store: &dyn Store) -> Result<Result<(), Error>, Failure> {
        store.confirm_leadership().await?;
        Ok(self.connection.query_drop(statement).await)
    }

    async fn column(&mut self, query: &str) -> Result<Vec<String>, Failure> {
        let keep = |mut rows: Vec<String>, row| {
            if rows.len() <= MAX_ROWS {
                rows.push(row);
            }
            rows
        };
        let rows = self.connection.query_fold(query, Vec::new(), keep);
        let rows =
            rows.await.map_err(|error| failure_with_privilege_hint(MASTER_QUERY_FAILED, &error, MASTER_PRIVILEGES))?;
        if rows.len() > MAX_ROWS {
            return Err(Failure::new(format_args!(
                "cannot copy the user's privileges: it has more than {MAX_ROWS} grants; grant them through a role \
                 instead"
            )));
        }
        Ok(rows)
    }
}

fn master_failure(error: &Error) -> Failure {
    failure_with_privilege_hint(MASTER_CHANGE_FAILED, error, MASTER_PRIVILEGES)
}
