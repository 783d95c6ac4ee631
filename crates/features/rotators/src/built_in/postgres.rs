//! The rotator for PostgreSQL and wire-compatible databases.
//!
//! A new password is sent as the hash that the server stores, so it appears neither in statement logs nor on a
//! connection without TLS.

mod alternating_users;
mod auth_guard;
mod errors;
mod scram;

use std::net::SocketAddr;
use std::time::Duration;

use postgres_protocol::escape::{escape_identifier, escape_literal};
use postgres_protocol::password;
use rotation::{Failure, Store};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_postgres::config::SslMode;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres::{Client, Config, Error, SimpleQueryMessage, SimpleQueryRow};
use tokio_postgres_rustls::MakeRustlsConnect;
use types::TlsMode;

use super::{
    LOGIN_CHECK_FAILED, Login, LoginError, MASTER_CHANGE_FAILED, MASTER_QUERY_FAILED, OWN_CHANGE_FAILED, Server,
    Session, TEST_FAILED, TEST_TIMEOUT, test_timed_out,
};
use crate::connection::{CONNECT_TIMEOUT, MAX_RESPONSE_BYTES, Metered, metered};
use crate::diagnosis::{Cause, connection_failure};
use crate::tls::Tls;
use crate::{SESSION_IDLE_LIMIT, STATEMENT_LIMIT};
use auth_guard::{Connector, Guard};
use errors::{failure, failure_with_privilege_hint, login_error};

/// Maximum session lifetime. A session runs a few statements, each with its own timeout.
const SESSION_LIMIT: Duration = Duration::from_secs(60);
/// PostgreSQL silently truncates longer names.
const MAX_USER_NAME_LEN: usize = 63;
/// The remedy for a master user that lacks a privilege.
const NEEDS_ADMIN: &str = "give the master user CREATEROLE and, from PostgreSQL 16 on, the admin option on both users: \
                           GRANT \"NAME\" TO \"MASTER\" WITH ADMIN OPTION, INHERIT FALSE, SET FALSE";

#[derive(Debug)]
pub(crate) struct Postgres;

impl Server for Postgres {
    type Session = PostgresSession;

    const ENGINES: &'static [&'static str] = &["postgres", "aurora-postgresql", "redshift"];

    fn default_port(engine: &str) -> u16 {
        if engine == "redshift" { 5439 } else { 5432 }
    }

    fn max_user_name_len(_: &str) -> usize {
        MAX_USER_NAME_LEN
    }

    async fn log_in(&self, address: SocketAddr, tls: &Tls, login: &Login) -> Result<PostgresSession, LoginError> {
        let redshift = login.engine() == "redshift";
        let database = login.database().unwrap_or(if redshift { "dev" } else { "postgres" });
        let mut config = Config::new();
        config.user(login.user()).password(login.password()).dbname(database).application_name("conclave");
        config.ssl_mode(match tls.mode {
            TlsMode::Disable => SslMode::Disable,
            // The driver falls back to plaintext only if the server declines TLS, not after any other failure.
            TlsMode::Prefer => SslMode::Prefer,
            TlsMode::Require | TlsMode::VerifyCa | TlsMode::VerifyFull => SslMode::Require,
        });
        let timed_out = |_| LoginError::Failed(Cause::TimedOut.for_database());
        let socket = timeout(CONNECT_TIMEOUT, TcpStream::connect(address)).await.map_err(timed_out)?;
        let socket = socket.map_err(|error| LoginError::Failed(connection_failure(&error)))?;
        let socket = Guard::new(metered(socket, MAX_RESPONSE_BYTES), tls.mode);
        let last_request = socket.last_request();
        let (client, trust) = tls.client().map_err(|error| LoginError::Failed(Failure::internal(error)))?;
        let Ok(tls) = MakeTlsConnect::<Metered>::make_tls_connect(&mut MakeRustlsConnect::new(client), login.host());
        let connected = timeout(CONNECT_TIMEOUT, config.connect_raw(socket, Connector { tls, trust })).await;
        let silent = |_| LoginError::Failed(Cause::Silent.for_database());
        let denied = |error| login_error(&error, last_request.is_scram_challenge());
        let (client, connection) = connected.map_err(silent)?.map_err(denied)?;
        // The task ends when the client is dropped, but needs a timeout because the server may never read the final
        // message.
        tokio::spawn(timeout(SESSION_LIMIT, connection));
        Ok(PostgresSession { client, redshift })
    }
}

pub(crate) struct PostgresSession {
    client: Client,
    redshift: bool,
}

impl Session for PostgresSession {
    async fn run_test(self, query: Option<&str>) -> Result<(), Failure> {
        let Some(query) = query else {
            return self
                .client
                .simple_query("SELECT 1")
                .await
                .map(drop)
                .map_err(|error| failure(LOGIN_CHECK_FAILED, &error));
        };
        let begin = format!("BEGIN READ ONLY; SET LOCAL statement_timeout = {}", STATEMENT_LIMIT.as_millis());
        // A cursor fetches only one row, however large the result is.
        let cursor = format!("DECLARE test NO SCROLL CURSOR FOR {}", query.trim_end().trim_end_matches(';'));
        let tried = timeout(TEST_TIMEOUT, async {
            self.client.batch_execute(&begin).await?;
            // This call accepts only one statement. A second one could end the transaction and write.
            self.client.query_typed(&cursor, &[]).await?;
            self.client.batch_execute("FETCH 1 FROM test; ROLLBACK").await
        })
        .await;
        tried.map_err(|_| test_timed_out())?.map_err(|error| failure(TEST_FAILED, &error))
    }

    async fn change_own_password(self, to: &Login, store: &dyn Store) -> Result<(), Failure> {
        let hash = self.hash(to).await?;
        self.begin().await?;
        self.commit(&with_password(to, &hash), store, own_failure).await
    }

    async fn change_other_password(self, to: &Login, like: &Login, store: &dyn Store) -> Result<(), Failure> {
        if self.redshift {
            return Err(Failure::new(
                "Redshift does not support alternating users; remove \"masterarn\" from the secret to rotate a single \
                 user",
            ));
        }
        let hash = self.hash(to).await?;
        self.begin().await?;
        self.prepare_alternate(to.user(), like.user()).await?;
        self.commit(&with_password(to, &hash), store, master_failure).await
    }

    async fn reset_other_password(self, to: &Login, _: &Login, store: &dyn Store) -> Result<(), Failure> {
        let hash = self.hash(to).await?;
        self.begin().await?;
        let exists = format!("SELECT 1 FROM pg_roles WHERE rolname = {}", escape_literal(to.user()));
        if self.rows(&exists, MASTER_QUERY_FAILED).await?.is_empty() {
            return Ok(());
        }
        self.commit(&with_password(to, &hash), store, master_failure).await
    }
}

fn with_password(user: &Login, hash: &str) -> String {
    format!("ALTER USER {} WITH PASSWORD {}", escape_identifier(user.user()), escape_literal(hash))
}

impl PostgresSession {
    /// Hashes the password as the server would store it.
    async fn hash(&self, login: &Login) -> Result<String, Failure> {
        let md5 = || password::md5(login.password().as_bytes(), login.user());
        if self.redshift {
            return Ok(md5());
        }
        // `scram_iterations` does not exist before PostgreSQL 16.
        let settings = "SELECT pg_catalog.current_setting('password_encryption'), \
                        pg_catalog.current_setting('scram_iterations', true)";
        let settings = self.rows(settings, "cannot read the database's password settings").await?;
        let setting = |column| settings.first().and_then(|row| text(row, column)).unwrap_or_default();
        if !setting(0).starts_with("scram") {
            return Ok(md5());
        }
        scram::verifier(login.password(), setting(1).parse().unwrap_or(scram::ITERATIONS))
    }

    /// Begins a transaction that the server aborts if it becomes idle. `idle_in_transaction_session_timeout` is
    /// available in older server versions than `idle_session_timeout`, and a transaction-local setting does not leak
    /// when a pooler hands the session to another client.
    ///
    /// The empty search path keeps user-defined functions and operators from running with the master user's privileges.
    async fn begin(&self) -> Result<(), Failure> {
        let idle = SESSION_IDLE_LIMIT.as_millis();
        let statement = STATEMENT_LIMIT.as_millis();
        let mut begin = format!("BEGIN; SET LOCAL statement_timeout = {statement}");
        if !self.redshift {
            begin += &format!("; SET LOCAL idle_in_transaction_session_timeout = {idle}; SET LOCAL search_path = ''");
        }
        self.client
            .batch_execute(&begin)
            .await
            .map_err(|error| failure("cannot start a transaction to change the password", &error))
    }

    async fn commit(&self, change: &str, store: &dyn Store, explain: fn(&Error) -> Failure) -> Result<(), Failure> {
        store.confirm_leadership().await?;
        let changed = self.client.batch_execute(&format!("{change}; COMMIT")).await;
        changed.map_err(|error| explain(&error))
    }

    async fn rows(&self, query: &str, what: &str) -> Result<Vec<SimpleQueryRow>, Failure> {
        let response = self.client.simple_query(query).await.map_err(|error| failure(what, &error))?;
        let row = |message| match message {
            SimpleQueryMessage::Row(row) => Some(row),
            _ => None,
        };
        Ok(response.into_iter().filter_map(row).collect())
    }
}

/// Returns a column's value, or `None` for NULL.
fn text(row: &SimpleQueryRow, column: usize) -> Option<&str> {
    row.try_get(column).ok().flatten()
}

fn own_failure(error: &Error) -> Failure {
    let hint = "remove any setting that switches the user to another role, or use alternating users";
    failure_with_privilege_hint(OWN_CHANGE_FAILED, error, hint)
}

fn master_failure(error: &Error) -> Failure {
    failure_with_privilege_hint(MASTER_CHANGE_FAILED, error, NEEDS_ADMIN)
}
