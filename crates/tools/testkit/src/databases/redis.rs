//! Real Redis servers, with replicas or as a cluster.

use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result};
use redis::{Connection, FromRedisValue, RedisResult};
use rustix::process::Signal;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{MASTER, MASTER_PASSWORD, write_certificates};
use crate::ports::free_ports;
use crate::process::signal;
use crate::wait::{WAIT_TIMEOUT, until_async};

/// The privileges that the manual lists for the master.
const MASTER_RULES: &str = "+info +cluster|nodes +config|get +config|rewrite +acl|getuser +acl|setuser +acl|save";

/// A running Redis server on 127.0.0.1, which is stopped on drop.
///
/// Its users are [`MASTER`], with only the privileges that a rotation needs, [`Self::USER`] and [`Self::SUPERUSER`].
#[derive(Debug)]
pub struct RedisServer {
    /// The next two ports are for TLS and the cluster bus.
    port: u16,
    ca: String,
    process: Child,
    dir: TempDir,
}

/// Where a server keeps its users.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UserFile {
    Acl,
    Configuration,
}

impl RedisServer {
    /// The application's user.
    pub const USER: &str = "app";
    /// The user of replication and of [`Self::command`].
    pub const SUPERUSER: &str = "superuser";
    /// The initial password of both.
    pub const PASSWORD: &str = "first";

    pub async fn start(users: UserFile) -> Result<Self> {
        Self::run(users, |_| String::new()).await
    }

    /// Starts a replica, and waits until this server lists it.
    pub async fn start_replica(&self, users: UserFile) -> Result<Self> {
        let replica = Self::run(users, |_| format!("replicaof 127.0.0.1 {}", self.port)).await?;
        self.wait_for_text(&["INFO", "replication"], &format!("port={},", replica.port)).await?;
        Ok(replica)
    }

    /// Starts two nodes of a cluster without slots.
    pub async fn start_cluster() -> Result<[Self; 2]> {
        let settings = |port: u16| format!("cluster-enabled yes\ncluster-port {}", port + 2);
        let first = Self::run(UserFile::Acl, settings).await?;
        let second = Self::run(UserFile::Acl, settings).await?;
        let bus_port = (second.port + 2).to_string();
        first.command::<()>(&["CLUSTER", "MEET", "127.0.0.1", &second.port.to_string(), &bus_port])?;
        second.wait_for_text(&["CLUSTER", "NODES"], &format!("127.0.0.1:{}@", first.port)).await?;
        Ok([first, second])
    }

    async fn run(user_file: UserFile, more_settings: impl FnOnce(u16) -> String) -> Result<Self> {
        let dir = TempDir::with_prefix("conclave-redis-")?;
        let ca = write_certificates(dir.path())?;
        let port = free_ports(3)?;
        let users = [
            "user default off".to_owned(),
            format!("user {} on >{} ~* +@all", Self::SUPERUSER, Self::PASSWORD),
            format!("user {} on >{} ~* +@read +@write +@connection", Self::USER, Self::PASSWORD),
        ];
        let users = users.join("\n") + "\n";
        fs::write(dir.path().join("users.acl"), &users)?;
        let settings = [
            format!("bind 127.0.0.1\nport {port}\nsave \"\"\nrepl-diskless-sync-delay 0"),
            format!("tls-port {}\ntls-auth-clients no\ntls-ca-cert-file ca.pem", port + 1),
            "tls-cert-file certificate.pem\ntls-key-file key.pem".to_owned(),
            format!("masteruser {}\nmasterauth {}", Self::SUPERUSER, Self::PASSWORD),
            more_settings(port),
            if user_file == UserFile::Acl { "aclfile users.acl\n".to_owned() } else { users },
        ];
        fs::write(dir.path().join("redis.conf"), settings.join("\n"))?;
        let server = Self { port, ca, process: spawn(dir.path())?, dir };
        server.wait_for_text(&["PING"], "PONG").await?;
        let password = format!(">{MASTER_PASSWORD}");
        let mut create = vec!["ACL", "SETUSER", MASTER, "on", &password];
        create.extend(MASTER_RULES.split(' '));
        server.command::<()>(&create)?;
        server.command::<()>(if user_file == UserFile::Acl { &["ACL", "SAVE"] } else { &["CONFIG", "REWRITE"] })?;
        Ok(server)
    }

    /// Kills the server and starts it again, with the users that it has saved.
    pub async fn restart(&mut self) -> Result<()> {
        self.kill();
        self.process = spawn(self.dir.path())?;
        self.wait_for_text(&["PING"], "PONG").await
    }

    pub const fn port(&self) -> u16 {
        self.port
    }

    pub const fn tls_port(&self) -> u16 {
        self.port + 1
    }

    /// Returns the PEM certificate of the CA that signed the server's certificate.
    pub fn ca(&self) -> &str {
        &self.ca
    }

    /// Returns a secret value for this server's port without TLS.
    pub fn secret(&self, user: &str, password: &str) -> Value {
        json!({"engine": "redis", "host": "127.0.0.1", "port": self.port, "username": user, "password": password})
    }

    /// Returns whether the server accepts the user name and password in a secret value.
    ///
    /// # Errors
    /// Fails if the login fails for any reason other than bad credentials.
    pub fn accepts_login(&self, secret: &Value) -> Result<bool> {
        let text = |name: &str| secret[name].as_str().with_context(|| format!("the secret has no {name}"));
        match self.log_in(text("username")?, text("password")?) {
            Err(error) if error.code() == Some("WRONGPASS") => Ok(false),
            response => Ok(response.map(|_| true)?),
        }
    }

    /// Runs a command as the superuser.
    pub fn command<T: FromRedisValue>(&self, words: &[&str]) -> Result<T> {
        let mut connection = self.log_in(Self::SUPERUSER, Self::PASSWORD)?;
        Ok(redis::Cmd::new().arg(words).query(&mut connection)?)
    }

    fn log_in(&self, user: &str, password: &str) -> RedisResult<Connection> {
        let mut connection = redis::Client::open(("127.0.0.1", self.port))?.get_connection()?;
        redis::cmd("AUTH").arg(user).arg(password).exec(&mut connection)?;
        Ok(connection)
    }

    async fn wait_for_text(&self, command: &[&str], text: &str) -> Result<()> {
        let has_text = async || Ok(self.command::<String>(command).is_ok_and(|it| it.contains(text)).then_some(()));
        let waited = until_async(&format!("Redis to report {text}"), WAIT_TIMEOUT, has_text).await;
        waited.with_context(|| fs::read_to_string(self.dir.path().join("log")).unwrap_or_default())
    }

    fn kill(&mut self) {
        signal(self.process.id(), Signal::KILL);
        let _exited = self.process.wait();
    }
}

impl Drop for RedisServer {
    fn drop(&mut self) {
        self.kill();
    }
}

fn spawn(dir: &Path) -> Result<Child> {
    let program = crate::tool("redis")?;
    let log = fs::File::create(dir.join("log"))?;
    let mut server = Command::new(&program);
    server.arg(dir.join("redis.conf")).env_clear().current_dir(dir);
    server.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
    server.spawn().with_context(|| format!("cannot start {}", program.display()))
}
