//! The rotator for MySQL and MariaDB.
//!
//! Account changes are not transactional. An alternate user is therefore created with a random password, then receives
//! its privileges and settings, and gets its real password last. This way, the alternate has all its privileges before
//! any client can log in as it. If they cannot all be granted, a newly created alternate is dropped.
//!
//! The statements contain the new password. On an insecure connection, the rotator sends the password hash instead.
//! MySQL users cannot set their own hash, so in that case nothing is changed.

mod auth_method;
mod errors;
pub(crate) mod handshake;
mod quoting;
mod settings;

use std::io::ErrorKind;
use std::net::SocketAddr;

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, OptsBuilder};
use rotation::{Failure, Store};
use rustls::pki_types::ServerName;
use tokio::time::timeout;
use zeroize::Zeroizing;

use super::{Login, LoginError, Server, Session, TEST_FAILED, TEST_TIMEOUT, new_password};
use crate::connection::{CONNECT_TIMEOUT, MAX_RESPONSE_BYTES, error_chain};
use crate::relay::{Protocol, Relay, Upstream};
use crate::tls::Tls;
use crate::{SESSION_IDLE_LIMIT, STATEMENT_LIMIT};
use auth_method::Method;
use errors::{EXPIRED, MISSING_CURRENT_PASSWORD, describe_error, failure};
use quoting::{account, hash, literal};
use settings::{Settings, common_host};

/// The error for an insecure connection on which the server does not accept a password hash.
const NEW_PASSWORD_EXPOSED: &str = "MySQL takes the user's new password only as it is, and others may read it on this \
                                  connection: let the server have TLS with a certificate that --rotator-ca verifies, \
                                  or choose --tls-mode require";

/// Maximum number of rows in a result. A user has one row per grant.
const MAX_ROWS: usize = 10_000;

#[derive(Debug)]
pub(crate) struct MySql;

impl Server for MySql {
    type Session = MySqlSession;

    const ENGINES: &'static [&'static str] = &["mysql", "aurora-mysql", "mariadb"];
    const EXCLUDED: &'static str = "/@\"'\\";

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
        // An empty `sql_mode` makes quoting independent of the server's configuration.
        let limits = format!(
            "SET SESSION sql_mode = '', wait_timeout = {}, lock_wait_timeout = {}",
            SESSION_IDLE_LIMIT.as_secs(),
            STATEMENT_LIMIT.as_secs()
        );
        let failed = |what: &str, error: &dyn std::error::Error| {
            LoginError::Failed(Failure::new(format_args!("{what}: {}", error_chain(error))))
        };
        let host = ServerName::try_from(login.host().to_owned()).map_err(|error| failed("the host is none", &error))?;
        let way = Upstream { protocol: Protocol::MySql, address, host, tls: tls.clone() };
        let relay = Relay::start(way).await.map_err(|error| failed("the server does not answer", &error))?;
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
        let connected = connected.map_err(|_| LoginError::Failed(Failure::new("the server does not answer")))?;
        match connected {
            Ok(connection) => {
                Ok(MySqlSession { connection, relay, password: Zeroizing::new(login.password().to_owned()) })
            }
            Err(Error::Server(said)) => Err(LoginError::Refused(describe_error(&said))),
            Err(error) => Err(match relay.refusal() {
                // MySQL requests a random authentication plugin for an unknown user.
                Some((ErrorKind::PermissionDenied, refusal)) => LoginError::Refused(refusal),
                Some((_, refusal)) => LoginError::Failed(Failure::new(format_args!("no login: {refusal}"))),
                None => LoginError::Failed(failure("no login", &error)),
            }),
        }
    }
}

pub(crate) struct MySqlSession {
    connection: Conn,
    relay: Relay,
    password: Zeroizing<String>,
}

impl Session for MySqlSession {
    async fn run_test(mut self, query: Option<&str>) -> Result<(), Failure> {
        let Some(query) = query else {
            return self.connection.query_drop("SELECT 1").await.map_err(|error| failure("a query failed", &error));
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
        tried
            .await
            .map_err(|_| Failure::new(format_args!("{TEST_FAILED}: it takes too long")))?
            .map_err(|error| failure(TEST_FAILED, &error))
    }

    async fn change_own_password(mut self, to: &Login, store: &dyn Store) -> Result<(), Failure> {
        let password = match (self.relay.allows_cleartext_password(), self.is_mariadb().await?) {
            (true, false) => literal(to.password()),
            (true, true) => format!("PASSWORD({})", literal(to.password())),
            (false, true) => literal(&hash(to.password())),
            (false, false) => return Err(Failure::new(NEW_PASSWORD_EXPOSED)),
        };
        let change = format!("SET PASSWORD = {password}");
        match self.try_to_change(&change, store).await? {
            // MariaDB never asks for the current password, but an untrusted server could be posing as MariaDB.
            Err(Error::Server(said))
                if said.code == MISSING_CURRENT_PASSWORD && self.relay.allows_cleartext_password() =>
            {
                let proved = format!("{change} REPLACE {}", literal(&self.password));
                self.change(&proved, store).await
            }
            changed => changed.map_err(|error| not_changed(&error)),
        }
    }

    async fn change_other_password(mut self, to: &Login, like: &Login, store: &dyn Store) -> Result<(), Failure> {
        let (hosts, hosts_of_alternate) = (self.hosts(like.user()).await?, self.hosts(to.user()).await?);
        let host = common_host(&hosts, &hosts_of_alternate)?;
        let method = self.method(like.user(), host).await?;
        let (like, alternate) = (account(like.user(), host), account(to.user(), host));
        let wanted = self.settings(&like, &alternate).await?;
        let is_new = hosts_of_alternate.is_empty();
        if is_new {
            let nobodys = new_password::<MySql>(store).await?;
            let nobodys = method.identified(str::from_utf8(nobodys.expose_secret()).map_err(Failure::new)?);
            // Another node may have created it concurrently.
            self.change(&format!("CREATE USER IF NOT EXISTS {alternate} {nobodys}"), store).await?;
        }
        let given = self.apply_settings(&wanted, &alternate, store).await;
        if given.is_err() && is_new {
            // If this fails too, the account remains, with a password that nobody knows.
            let _dropped = self.change(&format!("DROP USER {alternate}"), store).await;
        }
        given?;
        self.change(&method.change(&alternate, to.password()), store).await
    }
}

impl MySqlSession {
    /// Detects MariaDB, which has a `PASSWORD()` function that MySQL removed, and lets users set their own hashes.
    async fn is_mariadb(&mut self) -> Result<bool, Failure> {
        let version: Result<Option<String>, _> = self.connection.query_first("SELECT VERSION()").await;
        match version {
            Ok(version) => Ok(version.is_some_and(|version| version.contains("MariaDB"))),
            // MySQL rejects an expired password at login. MariaDB admits the user, but only to change the password.
            Err(Error::Server(said)) if said.code == EXPIRED => Ok(true),
            Err(error) => Err(failure("a query failed", &error)),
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
                let (user, host) = (literal(user), literal(host));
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

    /// Reads the settings of the account `of`, rewritten for the account `to`.
    async fn settings(&mut self, of: &str, to: &str) -> Result<Settings, Failure> {
        let grants = self.column(&format!("SHOW GRANTS FOR {of}")).await?;
        let created = self.column(&format!("SHOW CREATE USER {of}")).await?.concat();
        Settings::read(&grants, &created, to)
    }

    /// Applies settings to an account.
    async fn apply_settings(&mut self, wanted: &Settings, to: &str, store: &dyn Store) -> Result<(), Failure> {
        let has = self.settings(to, to).await?;
        if has.is_locked() {
            return Err(Failure::new(
                "somebody has locked the account whose turn it is: ALTER USER ... ACCOUNT UNLOCK opens it",
            ));
        }
        for change in wanted.changes(&has, to) {
            self.change(&change, store).await?;
        }
        Ok(())
    }

    async fn change(&mut self, statement: &str, store: &dyn Store) -> Result<(), Failure> {
        self.try_to_change(statement, store).await?.map_err(|error| not_changed(&error))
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
        let rows = rows.await.map_err(|error| failure("a query failed", &error))?;
        if rows.len() > MAX_ROWS { Err(Failure::new("the server answers too much")) } else { Ok(rows) }
    }
}

fn not_changed(error: &Error) -> Failure {
    failure("the user was not changed", error)
}
