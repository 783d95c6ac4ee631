//! The commands that the rotator runs on one Redis server.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::time::Instant;

use redis::aio::MultiplexedConnection;
use redis::{AsyncConnectionConfig, FromRedisValue, RedisConnectionInfo, Value};
use rotation::{Failure, Store};
use sha2::{Digest, Sha256};
use tokio::time::timeout;
use types::TlsMode;
use zeroize::Zeroizing;

use super::errors::{failure, handshake_failure, login_error};
use super::peers::{self, Peer, info_field};
use crate::built_in::{Login, LoginError, MASTER_QUERY_FAILED, server_name};
use crate::connection::{CONNECT_TIMEOUT, Socket};
use crate::diagnosis::{Cause, connection_failure, connection_lost};
use crate::relay::{Protocol, Upstream};
use crate::tls::Tls;
use crate::{SESSION_IDLE_LIMIT, STATEMENT_LIMIT};

const CANNOT_SAVE: &str = "the server cannot save its users, because it has neither an ACL file nor a configuration \
     file, so a restart would undo the rotation; give it one, or add \"persist\": false to the secret";
const TOO_LATE: &str = "the step was interrupted: the leader or the server took too long to respond; retry";

pub(crate) struct RedisSession {
    connection: MultiplexedConnection,
}

/// A user, as `ACL GETUSER` reports it.
pub(super) struct User {
    flags: Vec<String>,
    password_hashes: Vec<String>,
}

impl User {
    pub(super) fn is_enabled(&self) -> bool {
        self.flags.iter().any(|flag| flag == "on")
    }

    pub(super) fn accepts_any_password(&self) -> bool {
        self.flags.iter().any(|flag| flag == "nopass")
    }

    pub(super) fn has_any_password(&self) -> bool {
        !self.password_hashes.is_empty()
    }

    pub(super) fn has_password(&self, password: &str) -> bool {
        self.password_hashes.contains(&hash(password))
    }
}

impl RedisSession {
    pub(super) async fn open(address: SocketAddr, tls: &Tls, login: &Login) -> Result<Self, LoginError> {
        let upstream = Upstream { protocol: Protocol::Redis, address, host: server_name(login)?, tls: tls.clone() };
        let socket = connect(&upstream).await.map_err(LoginError::Failed)?;
        // The driver's own login would hide the error code, and could retry as the default user.
        let settings = RedisConnectionInfo::default().set_skip_set_lib_name();
        let config = AsyncConnectionConfig::new().set_response_timeout(Some(STATEMENT_LIMIT));
        let connected = MultiplexedConnection::new_with_config(&settings, socket, config).await;
        let (mut connection, driver) = connected.map_err(|error| login_error(&error))?;
        // The task exits when the connection is dropped.
        tokio::spawn(driver);
        let authenticated =
            redis::cmd("AUTH").arg(login.user()).arg(login.password()).exec_async(&mut connection).await;
        authenticated.map_err(|error| login_error(&error))?;
        Ok(Self { connection })
    }

    pub(super) async fn peers(&mut self) -> Result<Vec<Peer>, Failure> {
        let replication: String = self.run("info", &["replication"]).await?;
        let cluster: String = self.run("info", &["cluster"]).await?;
        let is_cluster = info_field(&cluster, "cluster_enabled") == Some("1");
        let nodes = if is_cluster { self.run("cluster|nodes", &[]).await? } else { String::new() };
        peers::parse(&replication, &nodes)
    }

    pub(super) async fn user(&mut self, name: &str) -> Result<Option<User>, Failure> {
        let fields: Option<HashMap<String, Value>> = self.run("acl|getuser", &[name]).await?;
        let Some(mut fields) = fields else { return Ok(None) };
        let mut list = |name: &str| {
            let list = fields.remove(name).and_then(|list| Vec::from_redis_value(list).ok());
            list.ok_or_else(|| connection_lost(MASTER_QUERY_FAILED))
        };
        Ok(Some(User { flags: list("flags")?, password_hashes: list("passwords")? }))
    }

    /// Returns whether this server logs in as `user` when it is a replica.
    pub(super) async fn replicates_as(&mut self, user: &str) -> Result<bool, Failure> {
        let configured = self.setting("masteruser").await?;
        if !configured.is_empty() {
            return Ok(*configured == user.as_bytes());
        }
        Ok(user == "default" && !self.setting("masterauth").await?.is_empty())
    }

    /// Returns the command that saves this server's users.
    pub(super) async fn save_command(&mut self) -> Result<&'static str, Failure> {
        if !self.setting("aclfile").await?.is_empty() {
            return Ok("acl|save");
        }
        let server: String = self.run("info", &["server"]).await?;
        match info_field(&server, "config_file") {
            Some("") => Err(Failure::new(CANNOT_SAVE)),
            _ => Ok("config|rewrite"),
        }
    }

    /// Saves the users. A late save by a former leader is harmless, because it writes what the server has by then.
    pub(super) async fn save(&mut self, store: &dyn Store) -> Result<(), Failure> {
        let command = self.save_command().await?;
        store.confirm_leadership().await?;
        self.run(command, &[]).await
    }

    /// Adds one password and removes another, atomically. Does nothing if the user is missing or needs no password.
    pub(super) async fn change_passwords(
        &mut self,
        name: &str,
        added: Option<&str>,
        removed: Option<&str>,
        store: &dyn Store,
    ) -> Result<(), Failure> {
        let confirmed_at = Instant::now();
        store.confirm_leadership().await?;
        // Read the user as late as possible: `ACL SETUSER` creates a missing user, and fails on a missing password.
        let Some(user) = self.user(name).await?.filter(|user| !user.accepts_any_password()) else { return Ok(()) };
        let add = added.filter(|password| !user.has_password(password)).map(|password| format!("#{}", hash(password)));
        let remove =
            removed.filter(|password| user.has_password(password)).map(|password| format!("!{}", hash(password)));
        let rules: Vec<&str> = add.iter().chain(&remove).map(String::as_str).collect();
        if rules.is_empty() {
            return Ok(());
        }
        // Redis does not close idle sessions, so a leader that was paused must notice that itself.
        if confirmed_at.elapsed() > SESSION_IDLE_LIMIT {
            return Err(Failure::new(TOO_LATE));
        }
        self.run("acl|setuser", &[&[name], rules.as_slice()].concat()).await
    }

    async fn setting(&mut self, name: &str) -> Result<Zeroizing<Vec<u8>>, Failure> {
        let mut settings: HashMap<String, Option<Vec<u8>>> = self.run("config|get", &[name]).await?;
        let value = settings.remove(name).ok_or_else(|| connection_lost(MASTER_QUERY_FAILED))?;
        Ok(Zeroizing::new(value.unwrap_or_default()))
    }

    /// Runs a command, which is named as in an ACL rule.
    async fn run<T: FromRedisValue>(&mut self, name: &str, arguments: &[&str]) -> Result<T, Failure> {
        let mut command = redis::Cmd::new();
        for word in name.split('|').chain(arguments.iter().copied()) {
            command.arg(word);
        }
        command.query_async(&mut self.connection).await.map_err(|error| failure(name, &error))
    }
}

async fn connect(upstream: &Upstream) -> Result<Box<dyn Socket>, Failure> {
    let connected = timeout(CONNECT_TIMEOUT, upstream.connect_plain()).await;
    let connected = connected.map_err(|_| Cause::TimedOut.for_database())?;
    let (socket, _) = connected.map_err(|error| connection_failure(&error))?;
    if upstream.tls.mode == TlsMode::Disable {
        return Ok(socket);
    }
    let secured = timeout(STATEMENT_LIMIT, upstream.start_tls(socket)).await;
    let secured = secured.map_err(|_| handshake_failure(Cause::TimedOut))?;
    let (socket, _) = secured.map_err(|error| handshake_failure(Cause::of(&error)))?;
    Ok(socket)
}

fn hash(password: &str) -> String {
    hex::encode(Sha256::digest(password))
}
