//! Real database servers: PostgreSQL, MariaDB, MySQL and MongoDB, each in a directory of its own, with TLS and a user
//! that may do all.
//!
//! They run as `nobody` if the tests run as root, since most refuse root. They keep nothing: no test is about their
//! disks.

mod pooler;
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
use crate::wait::{PATIENCE, until_async};

pub use pooler::Pooler;
pub use users::Blocked;

/// The user who may do all, in each.
pub const MASTER: &str = "master";
/// The password.
pub const MASTER_PASSWORD: &str = "of the master, for tests only";
/// The numbers of Linux's `nobody` and its group.
const NOBODY: u32 = 65_534;
/// Another program may take the port before the server has it.
const ATTEMPTS: usize = 5;

/// The software of a server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Software {
    /// PostgreSQL.
    Postgres,
    /// MariaDB.
    MariaDb,
    /// MySQL.
    MySql,
    /// MongoDB.
    MongoDb,
}

/// A server that ends with this value.
#[derive(Debug)]
pub struct DatabaseServer {
    software: Software,
    port: u16,
    ca: String,
    process: Child,
    dir: TempDir,
}

impl DatabaseServer {
    /// Starts a server on 127.0.0.1. Its certificate is for that address.
    ///
    /// # Errors
    /// When the software is missing, or does not start.
    pub async fn start(software: Software) -> Result<Self> {
        Self::run(&Programs::find(software)?).await
    }

    async fn run(programs: &Programs) -> Result<Self> {
        let software = programs.software;
        let dir = TempDir::with_prefix("conclave-database-")?;
        own(dir.path())?;
        let ca = write_certificates(dir.path())?;
        programs.install(dir.path())?;
        for _ in 0..ATTEMPTS {
            let port = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?.local_addr()?.port();
            let mut process = programs.serve(dir.path(), port)?;
            let started = until_async("a database to start", PATIENCE, async || {
                Ok(if process.try_wait()?.is_some() {
                    Some(false)
                } else {
                    programs.is_ready(dir.path()).then_some(true)
                })
            });
            if started.await? {
                let server = Self { software, port, ca, process, dir };
                // The members of a replica set get their users from the first.
                if software == Software::MongoDb && !programs.is_member {
                    server.create_master().await?;
                }
                return Ok(server);
            }
        }
        bail!("{software:?} does not start: {}", fs::read_to_string(dir.path().join("log")).unwrap_or_default())
    }

    /// The port on 127.0.0.1.
    pub const fn port(&self) -> u16 {
        self.port
    }

    /// The authority of its certificate, PEM.
    pub fn ca(&self) -> &str {
        &self.ca
    }

    /// The value of `engine` in the server's secrets.
    pub const fn engine(&self) -> &'static str {
        match self.software {
            Software::Postgres => "postgres",
            Software::MariaDb => "mariadb",
            Software::MySql => "mysql",
            Software::MongoDb => "mongo",
        }
    }

    /// The value of a secret in the form that AWS gives it.
    pub fn secret(&self, user: &str, password: &str) -> Value {
        json!({
            "engine": self.engine(), "host": "127.0.0.1", "port": self.port, "username": user, "password": password,
        })
    }

    /// The authority that MySQL has made for itself, PEM, and whose certificate has no host in it.
    ///
    /// # Errors
    /// When there is none.
    pub fn own_ca(&self) -> Result<String> {
        Ok(fs::read_to_string(self.dir.path().join("data/ca.pem"))?)
    }

    /// The server's log.
    ///
    /// # Errors
    /// When that cannot be read.
    pub fn log(&self) -> Result<String> {
        Ok(fs::read_to_string(self.dir.path().join("log"))?)
    }
}

impl Drop for DatabaseServer {
    fn drop(&mut self) {
        // The signal ends the server at once: PostgreSQL would leave its processes behind if it were killed, and
        // MariaDB would write all it has.
        signal(self.process.id(), if self.software == Software::Postgres { Signal::QUIT } else { Signal::KILL });
        let _ended = self.process.wait();
    }
}

struct Programs {
    software: Software,
    directory: PathBuf,
    /// True for a member of a replica set of MongoDB.
    is_member: bool,
}

impl Programs {
    fn find(software: Software) -> Result<Self> {
        let directory = crate::tool(match software {
            Software::Postgres => "postgres",
            Software::MariaDb => "mariadb",
            Software::MySql => "mysql",
            Software::MongoDb => "mongodb",
        })?;
        Ok(Self { software, directory, is_member: false })
    }

    /// Makes an empty database; with the master, if that can be done before the server runs.
    fn install(&self, dir: &Path) -> Result<()> {
        let data = format!("{}/data", dir.display());
        let install = match self.software {
            Software::Postgres => {
                write(&dir.join("password"), MASTER_PASSWORD)?;
                let mut install = self.command(&self.directory.join("initdb"), dir);
                install.args(["--no-sync", "--auth=scram-sha-256", "--encoding=UTF8", "--locale=C"]);
                install.args(["-U", MASTER, "--pwfile"]).arg(dir.join("password")).args(["-D", &data]);
                install
            }
            Software::MariaDb => {
                let mut install = self.command(&self.directory.join("mariadb-install-db"), dir);
                install.args(["--no-defaults", "--skip-test-db", "--skip-name-resolve"]);
                install.args(["--auth-root-authentication-method=normal", &format!("--datadir={data}")]);
                install
            }
            Software::MySql => {
                let mut install = self.command(&self.directory.join("mysqld"), dir);
                install.args(["--no-defaults", "--initialize-insecure", "--user=root"]);
                install.args(["--innodb-doublewrite=0", &format!("--datadir={data}")]);
                install
            }
            Software::MongoDb => return Ok(fs::create_dir(data)?),
        };
        template::make(install, dir).with_context(|| format!("{:?} cannot be set up", self.software))
    }

    fn serve(&self, dir: &Path, port: u16) -> Result<Child> {
        let path = |name: &str| dir.join(name).display().to_string();
        let mut settings = Vec::new();
        let program = match self.software {
            Software::Postgres => {
                for (name, value) in [
                    ("port", port.to_string()),
                    ("listen_addresses", "127.0.0.1".to_owned()),
                    ("unix_socket_directories", String::new()),
                    ("ssl", "on".to_owned()),
                    ("ssl_cert_file", path("certificate.pem")),
                    ("ssl_key_file", path("key.pem")),
                    ("fsync", "off".to_owned()),
                    // A password in a statement would be seen there.
                    ("log_statement", "all".to_owned()),
                ] {
                    settings.extend(["-c".to_owned(), format!("{name}={value}")]);
                }
                settings.extend(["-D".to_owned(), path("data")]);
                self.directory.join("postgres")
            }
            Software::MariaDb | Software::MySql => {
                let mut master = String::new();
                writeln!(master, "CREATE USER IF NOT EXISTS {MASTER}@'%' IDENTIFIED BY '{MASTER_PASSWORD}';")?;
                writeln!(master, "GRANT ALL ON *.* TO {MASTER}@'%' WITH GRANT OPTION;")?;
                write(&dir.join("master.sql"), &master)?;
                settings
                    .extend(["--no-defaults", "--bind-address=127.0.0.1", "--skip-name-resolve"].map(str::to_owned));
                settings
                    .extend(["--innodb-flush-log-at-trx-commit=0", "--innodb-buffer-pool-size=32M"].map(str::to_owned));
                if self.software == Software::MySql {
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
                    Software::MySql => [self.directory.join("mysqld"), self.directory.join("../sbin/mysqld")],
                    _ => [self.directory.join("mariadbd"), self.directory.join("../sbin/mariadbd")],
                };
                servers.into_iter().find(|program| program.is_file()).context("there is no server program")?
            }
            Software::MongoDb => {
                let both = fs::read_to_string(dir.join("certificate.pem"))? + &fs::read_to_string(dir.join("key.pem"))?;
                write(&dir.join("both.pem"), &both)?;
                settings.extend(
                    ["--auth", "--nounixsocket", "--tlsAllowConnectionsWithoutCertificates"].map(str::to_owned),
                );
                for (name, value) in [
                    ("port", port.to_string()),
                    ("bind_ip", "127.0.0.1".to_owned()),
                    ("dbpath", path("data")),
                    // Members speak to each other without TLS, since each has an authority of its own.
                    ("tlsMode", "allowTLS".to_owned()),
                    ("tlsCertificateKeyFile", path("both.pem")),
                    ("tlsCAFile", path("ca.pem")),
                    ("wiredTigerCacheSizeGB", "0.25".to_owned()),
                    // The least there is: a login takes a test long enough.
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
            // The last line of the file is the state of the server.
            Software::Postgres => fs::read_to_string(dir.join("data/postmaster.pid"))
                .is_ok_and(|file| file.lines().last().is_some_and(|state| state.trim() == "ready")),
            Software::MariaDb | Software::MySql => has_logged("ready for connections"),
            Software::MongoDb => has_logged("Waiting for connections"),
        }
    }

    /// A program with the settings of `nobody`, and with its rights if ours are root's.
    fn command(&self, program: &Path, dir: &Path) -> Command {
        let mut command = Command::new(program);
        command.env_clear().env("PATH", "/usr/bin:/bin:/usr/sbin:/sbin").env("HOME", dir).current_dir(dir);
        // Programs under `target/` may be where only root may enter.
        if geteuid().is_root() && !matches!(self.software, Software::MongoDb | Software::MySql) {
            command.uid(NOBODY).gid(NOBODY);
        }
        command
    }
}

/// The certificate of an authority that no server has, PEM.
///
/// # Errors
/// When there are no random numbers.
pub fn foreign_ca() -> Result<String> {
    Ok(authority()?.1)
}

/// A new authority, and its certificate, PEM.
fn authority() -> Result<(Issuer<'static, KeyPair>, String)> {
    let mut ca = CertificateParams::default();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let key = KeyPair::generate()?;
    let certificate = ca.self_signed(&key)?.pem();
    Ok((Issuer::new(ca, key), certificate))
}

/// An authority, and a certificate of it for 127.0.0.1, in the files `ca.pem`, `certificate.pem` and `key.pem`.
pub(crate) fn write_certificates(dir: &Path) -> Result<String> {
    let (ca, ca_pem) = authority()?;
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
    own(path)
}

/// Gives a file to the user that the server runs as.
fn own(path: &Path) -> Result<()> {
    if geteuid().is_root() {
        chown(path, Some(NOBODY), Some(NOBODY))?;
    }
    Ok(())
}
