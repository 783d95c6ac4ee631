//! Real PostgreSQL, MariaDB, MySQL, MongoDB and Redis servers for tests. Each has its own directory, TLS and a
//! superuser.
//!
//! If the tests run as root, PostgreSQL and MariaDB run as `nobody`, because they refuse to run as root. Durability is
//! turned off, since no test depends on it.

mod pooler;
mod redis;
mod replica_set;
mod template;
mod users;

use std::fmt::Write as _;
use std::fs::{self, Permissions};
use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::os::unix::fs::{PermissionsExt, chown};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::{Context, Result, bail};
use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, SanType};
use rustix::process::{Signal, geteuid};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::process::signal;
use crate::wait::{WAIT_TIMEOUT, until_async};

pub use pooler::Pooler;
pub use redis::{RedisServer, UserFile};
pub use users::UserChangeLock;

/// The name of the superuser on every server.
pub const MASTER: &str = "master";
pub const MASTER_PASSWORD: &str = "of the master, for tests only";
/// The UID and GID of `nobody` on Linux.
const NOBODY: u32 = 65_534;
/// Number of start attempts. Another process may take the port before the server binds it.
const ATTEMPTS: usize = 5;

/// A database product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DatabaseKind {
    Postgres,
    MariaDb,
    MySql,
    MongoDb,
}

/// A running database server, which is stopped on drop.
#[derive(Debug)]
pub struct DatabaseServer {
    software: DatabaseKind,
    port: u16,
    ca: String,
    process: Child,
    dir: TempDir,
}

impl DatabaseServer {
    /// Starts a server on 127.0.0.1, with a certificate for that address.
    pub async fn start(software: DatabaseKind) -> Result<Self> {
        Self::run(&Binaries::find(software)?).await
    }

    async fn run(programs: &Binaries) -> Result<Self> {
        let software = programs.software;
        let dir = TempDir::with_prefix("conclave-database-")?;
        chown_for_server(dir.path())?;
        let ca = write_certificates(dir.path())?;
        programs.install(dir.path())?;
        for _ in 0..ATTEMPTS {
            let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
            let mut process = programs.serve(dir.path(), port)?;
            let started = until_async("a database to start", WAIT_TIMEOUT, async || {
                Ok(if process.try_wait()?.is_some() {
                    Some(false)
                } else {
                    programs.is_ready(dir.path()).then_some(true)
                })
            });
            if started.await? {
                let server = Self { software, port, ca, process, dir };
                // Replica set members get their users from the first member.
                if software == DatabaseKind::MongoDb && !programs.is_member {
                    server.create_master().await?;
                }
                return Ok(server);
            }
        }
        bail!("{software:?} failed to start: {}", fs::read_to_string(dir.path().join("log")).unwrap_or_default())
    }

    pub const fn port(&self) -> u16 {
        self.port
    }

    /// Returns the PEM certificate of the CA that signed the server's certificate.
    pub fn ca(&self) -> &str {
        &self.ca
    }

    /// Returns the value of `engine` in secrets for this server.
    pub const fn engine(&self) -> &'static str {
        match self.software {
            DatabaseKind::Postgres => "postgres",
            DatabaseKind::MariaDb => "mariadb",
            DatabaseKind::MySql => "mysql",
            DatabaseKind::MongoDb => "mongo",
        }
    }

    /// Returns a secret value in AWS's format for database credentials.
    pub fn secret(&self, user: &str, password: &str) -> Value {
        json!({
            "engine": self.engine(), "host": "127.0.0.1", "port": self.port, "username": user, "password": password,
        })
    }

    /// Returns the PEM certificate of the CA that MySQL generated itself. The server certificate issued by that CA has
    /// no host name.
    pub fn generated_ca(&self) -> Result<String> {
        Ok(fs::read_to_string(self.dir.path().join("data/ca.pem"))?)
    }

    pub fn log(&self) -> Result<String> {
        Ok(fs::read_to_string(self.dir.path().join("log"))?)
    }
}

impl Drop for DatabaseServer {
    fn drop(&mut self) {
        // Stop immediately. PostgreSQL gets SIGQUIT, because SIGKILL would orphan its child processes. The others get
        // SIGKILL, because MariaDB would otherwise flush all its data.
        signal(self.process.id(), if self.software == DatabaseKind::Postgres { Signal::QUIT } else { Signal::KILL });
        let _ended = self.process.wait();
    }
}

struct Binaries {
    software: DatabaseKind,
    directory: PathBuf,
    /// Whether the server is a member of a MongoDB replica set.
    is_member: bool,
}

impl Binaries {
    fn find(software: DatabaseKind) -> Result<Self> {
        let directory = crate::tool(match software {
            DatabaseKind::Postgres => "postgres",
            DatabaseKind::MariaDb => "mariadb",
            DatabaseKind::MySql => "mysql",
            DatabaseKind::MongoDb => "mongodb",
        })?;
        Ok(Self { software, directory, is_member: false })
    }

    /// Initializes an empty data directory, including the superuser if that is possible before the server starts.
    fn install(&self, dir: &Path) -> Result<()> {
        let data = format!("{}/data", dir.display());
        let install = match self.software {
            DatabaseKind::Postgres => {
                write(&dir.join("password"), MASTER_PASSWORD)?;
                let mut install = self.command(&self.directory.join("initdb"), dir);
                install.args(["--no-sync", "--auth=scram-sha-256", "--encoding=UTF8", "--locale=C"]);
                install.args(["-U", MASTER, "--pwfile"]).arg(dir.join("password")).args(["-D", &data]);
                install
            }
            DatabaseKind::MariaDb => {
                let mut install = self.command(&self.directory.join("mariadb-install-db"), dir);
                install.args(["--no-defaults", "--skip-test-db", "--skip-name-resolve"]);
                install.args(["--auth-root-authentication-method=normal", &format!("--datadir={data}")]);
                install
            }
            DatabaseKind::MySql => {
                let mut install = self.command(&self.directory.join("mysqld"), dir);
                install.args(["--no-defaults", "--initialize-insecure", "--user=root"]);
                install.args(["--innodb-doublewrite=0", &format!("--datadir={data}")]);
                install
            }
            DatabaseKind::MongoDb => return Ok(fs::create_dir(data)?),
        };
        template::initialize(install, dir).with_context(|| format!("failed to initialize {:?}", self.software))
    }

    fn serve(&self, dir: &Path, port: u16) -> Result<Child> {
        let path = |name: &str| dir.join(name).display().to_string();
        let mut settings = Vec::new();
        let program = match self.software {
            DatabaseKind::Postgres => {
                for (name, value) in [
                    ("port", port.to_string()),
                    ("listen_addresses", "127.0.0.1".to_owned()),
                    ("unix_socket_directories", String::new()),
                    ("ssl", "on".to_owned()),
                    ("ssl_cert_file", path("certificate.pem")),
                    ("ssl_key_file", path("key.pem")),
                    ("fsync", "off".to_owned()),
                    // Log all statements, so that tests can detect a password in one.
                    ("log_statement", "all".to_owned()),
                ] {
                    settings.extend(["-c".to_owned(), format!("{name}={value}")]);
                }
                settings.extend(["-D".to_owned(), path("data")]);
                self.directory.join("postgres")
            }
            DatabaseKind::MariaDb | DatabaseKind::MySql => {
                let mut master = String::new();
                writeln!(master, "CREATE USER IF NOT EXISTS {MASTER}@'%' IDENTIFIED BY '{MASTER_PASSWORD}';")?;
                writeln!(master, "GRANT ALL ON *.* TO {MASTER}@'%' WITH GRANT OPTION;")?;
                write(&dir.join("master.sql"), &master)?;
                settings
                    .extend(["--no-defaults", "--bind-address=127.0.0.1", "--skip-name-resolve"].map(str::to_owned));
                settings
                    .extend(["--innodb-flush-log-at-trx-commit=0", "--innodb-buffer-pool-size=32M"].map(str::to_owned));
                if self.software == DatabaseKind::MySql {
                    settings.extend(["--mysqlx=OFF", "--user=root", "--disable-log-bin"].map(str::to_owned));
                }
                for (name, value) in [
                    ("port", port.to_string()),
                    ("datadir", path("data")),
                    ("socket", path("socket")),
                    ("pid-file", path("pid")),
                    ("init-file", path("master.sql")),
                    ("ssl-cert", path("certificate.pem")),
                    ("ssl-key", path("key.pem")),
                ] {
                    settings.push(format!("--{name}={value}"));
                }
                let servers = match self.software {
                    DatabaseKind::MySql => [self.directory.join("mysqld"), self.directory.join("../sbin/mysqld")],
                    _ => [self.directory.join("mariadbd"), self.directory.join("../sbin/mariadbd")],
                };
                servers.into_iter().find(|program| program.is_file()).context("server binary not found")?
            }
            DatabaseKind::MongoDb => {
                let both = fs::read_to_string(dir.join("certificate.pem"))? + &fs::read_to_string(dir.join("key.pem"))?;
                write(&dir.join("both.pem"), &both)?;
                settings.extend(
                    ["--auth", "--nounixsocket", "--tlsAllowConnectionsWithoutCertificates"].map(str::to_owned),
                );
                for (name, value) in [
                    ("port", port.to_string()),
                    ("bind_ip", "127.0.0.1".to_owned()),
                    ("dbpath", path("data")),
                    // Members connect to each other without TLS, because each has its own CA.
                    ("tlsMode", "allowTLS".to_owned()),
                    ("tlsCertificateKeyFile", path("both.pem")),
                    ("tlsCAFile", path("ca.pem")),
                    ("wiredTigerCacheSizeGB", "0.25".to_owned()),
                    // Use the minimum iteration count to keep logins fast.
                    ("setParameter", "scramSHA256IterationCount=5000".to_owned()),
                ] {
                    settings.push(format!("--{name}={value}"));
                }
                if self.is_member {
                    write(&dir.join("members"), replica_set::KEY)?;
                    settings
                        .extend([format!("--keyFile={}", path("members")), format!("--replSet={}", replica_set::NAME)]);
                }
                self.directory.join("mongod")
            }
        };
        let log = fs::File::create(dir.join("log"))?;
        let mut server = self.command(&program, dir);
        server.args(settings).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        server.spawn().with_context(|| format!("cannot start {}", program.display()))
    }

    fn is_ready(&self, dir: &Path) -> bool {
        let has_logged = |line: &str| fs::read_to_string(dir.join("log")).is_ok_and(|log| log.contains(line));
        match self.software {
            // The last line of the file holds the server's status.
            DatabaseKind::Postgres => fs::read_to_string(dir.join("data/postmaster.pid"))
                .is_ok_and(|file| file.lines().last().is_some_and(|state| state.trim() == "ready")),
            DatabaseKind::MariaDb | DatabaseKind::MySql => has_logged("ready for connections"),
            DatabaseKind::MongoDb => has_logged("Waiting for connections"),
        }
    }

    /// Returns a command with a clean environment. If the tests run as root, the command runs as `nobody` where
    /// possible.
    fn command(&self, program: &Path, dir: &Path) -> Command {
        let mut command = Command::new(program);
        command.env_clear().env("PATH", "/usr/bin:/bin:/usr/sbin:/sbin").env("HOME", dir).current_dir(dir);
        // At startup, MariaDB deletes all temporary tables in this directory, including those of other servers.
        command.env("TMPDIR", dir);
        // MongoDB and MySQL are installed under `target/`, which may be accessible only to root.
        if geteuid().is_root() && !matches!(self.software, DatabaseKind::MongoDb | DatabaseKind::MySql) {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }
}

/// Returns the PEM certificate of a CA that no server uses.
pub fn foreign_ca() -> Result<String> {
    Ok(generate_ca()?.1)
}

/// Generates a CA and returns it with its PEM certificate.
fn generate_ca() -> Result<(Issuer<'static, KeyPair>, String)> {
    let mut ca = CertificateParams::default();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate()?;
    let certificate = ca.self_signed(&key)?.pem();
    Ok((Issuer::new(ca, key), certificate))
}

/// Generates a CA and a server certificate for 127.0.0.1, and writes `ca.pem`, `certificate.pem` and `key.pem`.
pub(crate) fn write_certificates(dir: &Path) -> Result<String> {
    let (ca, ca_pem) = generate_ca()?;
    let key = KeyPair::generate()?;
    let mut server = CertificateParams::default();
    server.subject_alt_names = vec![SanType::IpAddress(IpAddr::V4(Ipv4Addr::LOCALHOST))];
    let certificate = server.signed_by(&key, &ca)?;
    write(&dir.join("ca.pem"), &ca_pem)?;
    write(&dir.join("certificate.pem"), &certificate.pem())?;
    write(&dir.join("key.pem"), &key.serialize_pem())?;
    Ok(ca_pem)
}

fn write(path: &Path, content: &str) -> Result<()> {
    fs::write(path, content)?;
    fs::set_permissions(path, Permissions::from_mode(0o600))?;
    chown_for_server(path)
}

/// Changes a file's owner to the user that the server runs as.
fn chown_for_server(path: &Path) -> Result<()> {
    if geteuid().is_root() {
        chown(path, Some(NOBODY), Some(NOBODY))?;
    }
    Ok(())
}
