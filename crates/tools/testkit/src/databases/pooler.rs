//! PgBouncer in front of a PostgreSQL server.

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::process::{Child, Stdio};

use anyhow::{Context, Result};
use rustix::process::Signal;
use tempfile::TempDir;

use super::{Binaries, DatabaseServer, MASTER, MASTER_PASSWORD, chown_for_server, write};
use crate::process::signal;
use crate::wait::{WAIT_TIMEOUT, until_async};

/// A running PgBouncer, which is stopped on drop. It looks up users' passwords on the PostgreSQL server and uses that
/// server's certificate.
#[derive(Debug)]
pub struct Pooler {
    port: u16,
    process: Child,
    _dir: TempDir,
}

impl Pooler {
    /// Starts PgBouncer on 127.0.0.1. `mode` is the pool mode: `session` or `transaction`.
    pub async fn start(server: &DatabaseServer, mode: &str) -> Result<Self> {
        let program = crate::tool("pgbouncer")?;
        let dir = TempDir::with_prefix("conclave-pooler-")?;
        chown_for_server(dir.path())?;
        let port = crate::ports::free_port()?;
        let users = dir.path().join("users");
        let settings = dir.path().join("settings");
        let behind = server.dir.path();
        write(&users, &format!("\"{MASTER}\" \"{MASTER_PASSWORD}\"\n"))?;
        let lines = [
            "[databases]".to_owned(),
            format!("* = host=127.0.0.1 port={} auth_user={MASTER}", server.port),
            "[pgbouncer]".to_owned(),
            format!("listen_addr = 127.0.0.1\nlisten_port = {port}\nunix_socket_dir ="),
            format!("auth_type = scram-sha-256\nauth_file = {}\npool_mode = {mode}", users.display()),
            format!("client_tls_sslmode = allow\nclient_tls_key_file = {}", behind.join("key.pem").display()),
            format!("client_tls_cert_file = {}\n", behind.join("certificate.pem").display()),
        ];
        write(&settings, &lines.join("\n"))?;
        let log = fs::File::create(dir.path().join("log"))?;
        let mut pooler = Binaries::find(server.software)?.command(&program, dir.path());
        pooler.arg(settings).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        let process = pooler.spawn().with_context(|| format!("cannot start {}", program.display()))?;
        let pooler = Self { port, process, _dir: dir };
        let listens = async || Ok(TcpStream::connect((Ipv4Addr::LOCALHOST, port)).is_ok().then_some(()));
        until_async("a pooler to start", WAIT_TIMEOUT, listens).await?;
        Ok(pooler)
    }

    pub const fn port(&self) -> u16 {
        self.port
    }
}

impl Drop for Pooler {
    fn drop(&mut self) {
        signal(self.process.id(), Signal::KILL);
        let _ended = self.process.wait();
    }
}
