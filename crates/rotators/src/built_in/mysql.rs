//! MySQL and MariaDB.
//!
//! Their changes of users cannot be taken back together. So an alternate is made with a random password, then gets its
//! rights and settings (`mysql/settings.rs`), and gets its own password last: a client that can log in as the alternate
//! has all its rights. One that cannot have them all is dropped again.
//!
//! A statement has the new password in it. Where others may read it on its way, its place takes the hash that the
//! server keeps; MySQL's users cannot give that to themselves, so there nothing is changed.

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

use super::{Denied, Login, Server, Session, TEST_FAILED, TEST_LIMIT, new_password};
use crate::connection::{ANSWER_BYTES, CONNECT_TIMEOUT, reason};
use crate::relay::{Protocol, Relay, Way};
use crate::tls::Tls;
use crate::{SESSION_IDLE_LIMIT, STATEMENT_LIMIT};
use auth_method::Method;
use errors::{EXPIRED, WANTS_CURRENT_PASSWORD, failure, told};
use quoting::{account, hash, literal};
use settings::{Settings, common_host};

/// The reason why a password is not changed where others could read the statement and the server knows no hash.
const SHOWS_NEW_PASSWORD: &str = "MySQL takes the user's new password only as it is, and others may read it on this \
                                  connection: let the server have TLS with a certificate that --rotator-ca verifies, \
                                  or choose --tls-mode require";

/// Rows of an answer: a user has one for each grant.
const MOST_ROWS: usize = 10_000;

/// MySQL and MariaDB.
#[derive(Debug)]
pub(crate) struct MySql;

impl Server for MySql {
    type Session = MySqlSession;

    const ENGINES: &'static [&'static str] = &["mysql", "aurora-mysql", "mariadb"];
    const EXCLUDED: &'static str = "/@\"'\\";

    fn default_port(_: &str) -> u16 {
        3306
    }

    fn longest_user(engine: &str) -> usize {
        if engine == "mariadb" { 128 } else { 32 }
    }

    fn length_of(user: &str) -> usize {
        user.chars().count()
    }

    async fn log_in(&self, address: SocketAddr, tls: &Tls, login: &Login) -> Result<MySqlSession, Denied> {
        // In this mode literals and names are quoted in one way, whatever the server is set to.
        let limits = format!(
            "SET SESSION sql_mode = '', wait_timeout = {}, lock_wait_timeout = {}",
            SESSION_IDLE_LIMIT.as_secs(),
            STATEMENT_LIMIT.as_secs()
        );
        let failed = |what: &str, error: &dyn std::error::Error| {
            Denied::Failed(Failure::new(format_args!("{what}: {}", reason(error))))
        };
        let host = ServerName::try_from(login.host().to_owned()).map_err(|error| failed("the host is none", &error))?;
        let way = Way { protocol: Protocol::MySql, address, host, tls: tls.clone() };
        let relay = Relay::start(way).await.map_err(|error| failed("the server does not answer", &error))?;
        let options = OptsBuilder::default()
            .socket(Some(relay.socket().display().to_string()))
            .user(Some(login.user()))
            .pass(Some(login.password()))
            // Or it would leave for the server's own Unix socket.
            .prefer_socket(false)
            .stmt_cache_size(0)
            .max_allowed_packet(Some(ANSWER_BYTES))
            // Of the client: nothing is kept for later.
            .wait_timeout(Some(usize::try_from(SESSION_IDLE_LIMIT.as_secs()).unwrap_or(1)))
            .setup(vec![limits]);
        let connected = timeout(CONNECT_TIMEOUT, Conn::new(options)).await;
        let connected = connected.map_err(|_| Denied::Failed(Failure::new("the server does not answer")))?;
        match connected {
            Ok(connection) => {
                Ok(MySqlSession { connection, relay, password: Zeroizing::new(login.password().to_owned()) })
            }
            Err(Error::Server(said)) => Err(Denied::Refused(told(&said))),
            Err(error) => Err(match relay.refusal() {
                // MySQL asks for a random method if it does not know the user.
                Some((ErrorKind::PermissionDenied, refusal)) => Denied::Refused(refusal),
                Some((_, refusal)) => Denied::Failed(Failure::new(format_args!("no login: {refusal}"))),
                None => Denied::Failed(failure("no login", &error)),
            }),
        }
    }
}

/// A session with a logged-in user.
pub(crate) struct MySqlSession {
    connection: Conn,
    relay: Relay,
    /// The password of this login.
    password: Zeroizing<String>,
}

impl Session for MySqlSession {
    async fn try_out(mut self, query: Option<&str>) -> Result<(), Failure> {
        let Some(query) = query else {
            return self.connection.query_drop("SELECT 1").await.map_err(|error| failure("a query failed", &error));
        };
        let limit = if self.is_mariadb().await? {
            format!("max_statement_time = {}", STATEMENT_LIMIT.as_secs())
        } else {
            format!("max_execution_time = {}", STATEMENT_LIMIT.as_millis())
        };
        let tried = timeout(TEST_LIMIT, async {
            self.connection.query_drop(format!("SET SESSION sql_select_limit = 1, {limit}")).await?;
            self.connection.query_drop("START TRANSACTION READ ONLY").await?;
            // A prepared statement is a single one: a second one could end the transaction, and write.
            self.connection.exec_drop(query, ()).await
        });
        tried
            .await
            .map_err(|_| Failure::new(format_args!("{TEST_FAILED}: it takes too long")))?
            .map_err(|error| failure(TEST_FAILED, &error))
    }

    async fn change_own(mut self, to: &Login, store: &dyn Store) -> Result<(), Failure> {
        let password = match (self.relay.may_see_passwords(), self.is_mariadb().await?) {
            (true, false) => literal(to.password()),
            (true, true) => format!("PASSWORD({})", literal(to.password())),
            (false, true) => literal(&hash(to.password())),
            (false, false) => return Err(Failure::new(SHOWS_NEW_PASSWORD)),
        };
        let change = format!("SET PASSWORD = {password}");
        match self.try_to_change(&change, store).await? {
            // MariaDB does not ask for it. A server that must not see passwords may only pretend to be one.
            Err(Error::Server(said)) if said.code == WANTS_CURRENT_PASSWORD && self.relay.may_see_passwords() => {
                let proved = format!("{change} REPLACE {}", literal(&self.password));
                self.change(&proved, store).await
            }
            changed => changed.map_err(|error| not_changed(&error)),
        }
    }

    async fn change_other(mut self, to: &Login, like: &Login, store: &dyn Store) -> Result<(), Failure> {
        let (hosts, hosts_of_alternate) = (self.hosts(like.user()).await?, self.hosts(to.user()).await?);
        let host = common_host(&hosts, &hosts_of_alternate)?;
        let method = self.method(like.user(), host).await?;
        let (like, alternate) = (account(like.user(), host), account(to.user(), host));
        let wanted = self.settings(&like, &alternate).await?;
        let is_new = hosts_of_alternate.is_empty();
        if is_new {
            let nobodys = new_password::<MySql>(store).await?;
            let nobodys = method.identified(str::from_utf8(nobodys.expose_secret()).map_err(Failure::new)?);
            // Another node may have made it meanwhile.
            self.change(&format!("CREATE USER IF NOT EXISTS {alternate} {nobodys}"), store).await?;
        }
        let given = self.give(&wanted, &alternate, store).await;
        if given.is_err() && is_new {
            // If that fails too, the account stays, with a password that nobody knows.
            let _dropped = self.change(&format!("DROP USER {alternate}"), store).await;
        }
        given?;
        self.change(&method.change(&alternate, to.password()), store).await
    }
}

impl MySqlSession {
    /// MariaDB hashes passwords in a function that MySQL no longer has, and lets users set their own hashes.
    async fn is_mariadb(&mut self) -> Result<bool, Failure> {
        let version: Result<Option<String>, _> = self.connection.query_first("SELECT VERSION()").await;
        match version {
            Ok(version) => Ok(version.is_some_and(|version| version.contains("MariaDB"))),
            // MySQL lets no user with an expired password come so far. MariaDB does, for a change of the password only.
            Err(Error::Server(said)) if said.code == EXPIRED => Ok(true),
            Err(error) => Err(failure("a query failed", &error)),
        }
    }

    /// The hosts of the accounts with this name. MariaDB's roles are accounts without a host.
    async fn hosts(&mut self, user: &str) -> Result<Vec<String>, Failure> {
        self.column(&format!("SELECT Host FROM mysql.user WHERE User = {} AND Host <> ''", literal(user))).await
    }

    /// The method by which the alternate of an account gets its password.
    async fn method(&mut self, user: &str, host: &str) -> Result<Method, Failure> {
        match (self.relay.may_see_passwords(), self.is_mariadb().await?) {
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
                if has.is_empty() { Err(Failure::new(SHOWS_NEW_PASSWORD)) } else { Ok(Method::Hash) }
            }
        }
    }

    /// The settings of an account, for the account `to`.
    async fn settings(&mut self, of: &str, to: &str) -> Result<Settings, Failure> {
        let grants = self.column(&format!("SHOW GRANTS FOR {of}")).await?;
        let created = self.column(&format!("SHOW CREATE USER {of}")).await?.concat();
        Settings::read(&grants, &created, to)
    }

    /// Gives an account these settings.
    async fn give(&mut self, wanted: &Settings, to: &str, store: &dyn Store) -> Result<(), Failure> {
        let has = self.settings(to, to).await?;
        if has.are_locked() {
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
        store.must_lead().await?;
        Ok(self.connection.query_drop(statement).await)
    }

    async fn column(&mut self, query: &str) -> Result<Vec<String>, Failure> {
        let keep = |mut rows: Vec<String>, row| {
            if rows.len() <= MOST_ROWS {
                rows.push(row);
            }
            rows
        };
        let rows = self.connection.query_fold(query, Vec::new(), keep);
        let rows = rows.await.map_err(|error| failure("a query failed", &error))?;
        if rows.len() > MOST_ROWS { Err(Failure::new("the server answers too much")) } else { Ok(rows) }
    }
}

fn not_changed(error: &Error) -> Failure {
    failure("the user was not changed", error)
}
