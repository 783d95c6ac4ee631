//! A service that keeps its PostgreSQL connections working across password rotations.
//!
//! Run `follow_password SECRET STATUS` with the environment that `conclave dev` writes. SECRET names a secret in AWS's
//! JSON format for database credentials. Until it receives SIGTERM, the service sends a query every 100 ms and appends
//! the result (`ok` or `error: ...`) to the file STATUS.
//!
//! A database only checks the password at login, so the old connections keep working until they are replaced, and no
//! query fails during a rotation.

use std::fs::File;
use std::io::Write;
use std::time::Duration;

use client::{Cached, Client, Secret};
use serde_json::Value;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::interval;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Config, NoTls};

type Failure = Box<dyn std::error::Error + Send + Sync>;

const PAUSE: Duration = Duration::from_millis(100);
const CONNECTIONS: usize = 2;

#[tokio::main]
async fn main() -> Result<(), Failure> {
    let mut arguments = std::env::args().skip(1);
    let (Some(secret), Some(status)) = (arguments.next(), arguments.next()) else {
        return Err("usage: follow_password SECRET STATUS".into());
    };
    let mut status = File::options().create(true).append(true).open(status)?;
    let login = Client::from_env()?.cached(secret).await?;
    let mut pool = Pool::connect(&login).await?;
    let mut is_old = false;
    let mut due = interval(PAUSE);
    let mut end = signal(SignalKind::terminate())?;
    loop {
        tokio::select! {
            _ = end.recv() => return Ok(()),
            // Waiting again tells the cluster that the old password is no longer in use.
            () = login.changed(), if !is_old => is_old = true,
            _ = due.tick() => {
                if (is_old || pool.has_lost_a_connection())
                    && let Ok(new) = Pool::connect(&login).await
                {
                    (pool, is_old) = (new, false);
                }
                match pool.query().await {
                    Ok(()) => writeln!(status, "ok")?,
                    Err(error) => writeln!(status, "error: {error}")?,
                }
            }
        }
    }
}

/// A round-robin pool of connections that were opened with the same password.
struct Pool {
    connections: Vec<tokio_postgres::Client>,
    turn: usize,
}

impl Pool {
    async fn connect(login: &Cached) -> Result<Self, Failure> {
        let secret = login.current()?;
        match Self::log_in(&config(&secret)?).await {
            // A rotation has just changed the password in the database, so the cached secret is outdated.
            Err(error) if error.code() == Some(&SqlState::INVALID_PASSWORD) => {
                let secret = login.refresh().await?;
                Ok(Self::log_in(&config(&secret)?).await?)
            }
            pool => Ok(pool?),
        }
    }

    async fn log_in(config: &Config) -> Result<Self, tokio_postgres::Error> {
        let mut connections = Vec::new();
        for _ in 0..CONNECTIONS {
            let (client, connection) = config.connect(NoTls).await?;
            tokio::spawn(connection);
            connections.push(client);
        }
        Ok(Self { connections, turn: 0 })
    }

    fn has_lost_a_connection(&self) -> bool {
        self.connections.iter().any(tokio_postgres::Client::is_closed)
    }

    async fn query(&mut self) -> Result<(), tokio_postgres::Error> {
        self.turn = (self.turn + 1) % self.connections.len();
        self.connections[self.turn].simple_query("SELECT 1").await.map(drop)
    }
}

/// Builds the connection settings from the secret's JSON fields. `port` may be a number or a string.
fn config(secret: &Secret) -> Result<Config, Failure> {
    let members: Value = serde_json::from_slice(secret.value.expose_bytes())?;
    let text = |name: &str| members[name].as_str().ok_or_else(|| format!("the secret has no {name} field"));
    let port: u16 = match &members["port"] {
        Value::Null => 5432,
        Value::String(port) => port.parse()?,
        port => port.as_u64().ok_or("the port is not a number")?.try_into()?,
    };
    let mut config = Config::new();
    config.host(text("host")?).port(port).user(text("username")?).password(text("password")?);
    config.dbname(text("dbname").unwrap_or("postgres"));
    Ok(config)
}
