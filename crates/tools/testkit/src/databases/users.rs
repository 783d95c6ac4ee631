//! Manages and inspects database users through the databases' own drivers, independently of the code under test.

use anyhow::{Context, Result};
use mongodb::bson::{Bson, Document, doc};
use mongodb::error::ErrorKind;
use mongodb::options::{ClientOptions, Credential, ServerAddress};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};
use serde_json::Value;
use tokio_postgres::error::SqlState;
use tokio_postgres::{Client, NoTls, SimpleQueryMessage};

use super::{DatabaseKind, DatabaseServer, MASTER, MASTER_PASSWORD};

/// ER_ACCESS_DENIED_ERROR.
const ACCESS_DENIED: u16 = 1045;
/// The database that holds MongoDB's users.
const ADMIN: &str = "admin";
/// The MongoDB role that allows users to change their own password, which they cannot do by default.
const CHANGE_OWN_PASSWORD_ROLE: &str = "changesItself";

impl DatabaseServer {
    /// Creates a user who may change their own password. The name and password are safely quoted.
    pub async fn create_user(&self, name: &str, password: &str) -> Result<()> {
        match self.software {
            DatabaseKind::Postgres => {
                let name = quoted(name, '"');
                let password = quoted(password, '\'');
                self.query(&format!("CREATE ROLE {name} WITH LOGIN PASSWORD {password}")).await.map(drop)
            }
            DatabaseKind::MariaDb | DatabaseKind::MySql => {
                let name = literal(name);
                let password = literal(password);
                self.query(&format!("CREATE USER {name}@'%' IDENTIFIED BY {password}")).await.map(drop)
            }
            DatabaseKind::MongoDb => self
                .command(doc! {"createUser": name, "pwd": password, "roles": [CHANGE_OWN_PASSWORD_ROLE]})
                .await
                .map(drop),
        }
    }

    pub async fn set_password(&self, name: &str, password: &str) -> Result<()> {
        match self.software {
            DatabaseKind::Postgres => {
                let name = quoted(name, '"');
                let password = quoted(password, '\'');
                self.query(&format!("ALTER ROLE {name} PASSWORD {password}")).await.map(drop)
            }
            DatabaseKind::MariaDb => {
                let name = literal(name);
                let password = literal(password);
                self.query(&format!("SET PASSWORD FOR {name}@'%' = PASSWORD({password})")).await.map(drop)
            }
            DatabaseKind::MySql => {
                let name = literal(name);
                let password = literal(password);
                self.query(&format!("SET PASSWORD FOR {name}@'%' = {password}")).await.map(drop)
            }
            DatabaseKind::MongoDb => self.command(doc! {"updateUser": name, "pwd": password}).await.map(drop),
        }
    }

    /// Grants a user a privilege that users do not have by default.
    pub async fn grant(&self, user: &str) -> Result<()> {
        match self.software {
            DatabaseKind::Postgres => self.query(&format!("GRANT pg_monitor TO {}", quoted(user, '"'))).await.map(drop),
            DatabaseKind::MariaDb | DatabaseKind::MySql => {
                self.query(&format!("GRANT SELECT ON mysql.* TO {}@'%'", literal(user))).await.map(drop)
            }
            DatabaseKind::MongoDb => {
                self.command(doc! {"grantRolesToUser": user, "roles": [granted_role()]}).await.map(drop)
            }
        }
    }

    /// Returns whether a user has the privilege from [`Self::grant`].
    pub async fn is_granted(&self, user: &str) -> Result<bool> {
        match self.software {
            DatabaseKind::Postgres => {
                let has_role = format!("SELECT 1 WHERE pg_has_role({}, 'pg_monitor', 'USAGE')", quoted(user, '\''));
                Ok(!self.query(&has_role).await?.is_empty())
            }
            DatabaseKind::MariaDb | DatabaseKind::MySql => {
                let grants = self.query(&format!("SHOW GRANTS FOR {}@'%'", literal(user))).await?;
                Ok(grants.iter().any(|grant| grant.starts_with("GRANT SELECT ON `mysql`.*")))
            }
            DatabaseKind::MongoDb => {
                let known = self.command(doc! {"usersInfo": user}).await?;
                let user = known.get_array("users")?.first().and_then(|user| user.as_document());
                let roles = user.context("no such user")?.get_array("roles")?;
                Ok(roles.contains(&Bson::from(granted_role())))
            }
        }
    }

    /// Returns whether the server accepts the user name and password in a secret value.
    ///
    /// # Errors
    /// Fails if the login fails for any reason other than bad credentials.
    pub async fn accepts_login(&self, secret: &Value) -> Result<bool> {
        let text = |name: &str| secret[name].as_str().with_context(|| format!("the secret has no {name}"));
        let user = text("username")?;
        let password = text("password")?;
        match self.software {
            DatabaseKind::Postgres => match self.postgres(user, password).await {
                Err(error) if error.code() == Some(&SqlState::INVALID_PASSWORD) => Ok(false),
                response => Ok(response.map(|_| true)?),
            },
            DatabaseKind::MariaDb | DatabaseKind::MySql => match self.mariadb(user, password).await {
                Err(mysql_async::Error::Server(error)) if error.code == ACCESS_DENIED => Ok(false),
                response => Ok(response?.disconnect().await.map(|()| true)?),
            },
            DatabaseKind::MongoDb => match self.mongodb(Some((user, password)), doc! {"ping": 1}).await {
                Err(error) if matches!(&*error.kind, ErrorKind::Authentication { .. }) => Ok(false),
                response => Ok(response.map(|_| true)?),
            },
        }
    }

    /// Blocks changes to database users. A blocked change waits until the returned guard is released or the change
    /// times out.
    pub async fn block_changes(&self) -> Result<UserChangeLock<'_>> {
        Ok(match self.software {
            DatabaseKind::Postgres => {
                let client = self.postgres(MASTER, MASTER_PASSWORD).await?;
                client.batch_execute("BEGIN; LOCK TABLE pg_authid IN SHARE MODE").await?;
                UserChangeLock::Postgres(client)
            }
            DatabaseKind::MariaDb | DatabaseKind::MySql => {
                let mut connection = self.mariadb(MASTER, MASTER_PASSWORD).await?;
                connection.query_drop("FLUSH TABLES WITH READ LOCK").await?;
                UserChangeLock::MariaDb(connection)
            }
            DatabaseKind::MongoDb => {
                self.command(doc! {"fsync": 1, "lock": true}).await?;
                UserChangeLock::MongoDb(self)
            }
        })
    }

    /// Returns the number of blocked user changes.
    pub async fn waiting_changes(&self) -> Result<usize> {
        let waiting = match self.software {
            DatabaseKind::Postgres => "SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock'",
            DatabaseKind::MariaDb | DatabaseKind::MySql => {
                "SELECT id FROM information_schema.processlist WHERE state LIKE 'Waiting for%lock%'"
            }
            DatabaseKind::MongoDb => {
                let waiting = self.command(doc! {"currentOp": 1, "waitingForLock": true}).await?;
                return Ok(waiting.get_array("inprog")?.len());
            }
        };
        Ok(self.query(waiting).await?.len())
    }

    /// Returns the number of sessions that the server's idle timeout would close. Always 0 for MongoDB, which does not
    /// close idle sessions.
    pub async fn idle_sessions(&self) -> Result<usize> {
        let idle = match self.software {
            DatabaseKind::Postgres => "SELECT pid FROM pg_stat_activity WHERE state LIKE 'idle in transaction%'",
            DatabaseKind::MariaDb | DatabaseKind::MySql => {
                "SELECT id FROM information_schema.processlist WHERE command = 'Sleep'"
            }
            DatabaseKind::MongoDb => return Ok(0),
        };
        Ok(self.query(idle).await?.len())
    }

    /// Creates MongoDB's first user, which any local client is allowed to do. Also creates the role that other users
    /// are given.
    pub(super) async fn create_master(&self) -> Result<()> {
        self.mongodb(None, doc! {"createUser": MASTER, "pwd": MASTER_PASSWORD, "roles": ["root"]}).await?;
        let own_password = doc! {"resource": {"db": ADMIN, "collection": ""}, "actions": ["changeOwnPassword"]};
        self.command(doc! {"createRole": CHANGE_OWN_PASSWORD_ROLE, "privileges": [own_password], "roles": []})
            .await
            .map(drop)
    }

    /// Runs a statement as the superuser and returns the first column of the result.
    pub async fn query(&self, statement: &str) -> Result<Vec<String>> {
        if self.software == DatabaseKind::Postgres {
            let rows = self.postgres(MASTER, MASTER_PASSWORD).await?.simple_query(statement).await?;
            let first = |message| match message {
                SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
                _ => None,
            };
            return Ok(rows.into_iter().filter_map(first).collect());
        }
        let mut connection = self.mariadb(MASTER, MASTER_PASSWORD).await?;
        let rows = connection.query(statement).await?;
        connection.disconnect().await?;
        Ok(rows)
    }

    /// Runs a statement as MySQL's or MariaDB's local root, which unlike the superuser may grant proxies.
    pub async fn query_as_root(&self, statement: &str) -> Result<()> {
        let socket = self.dir.path().join("socket").display().to_string();
        let mut connection = Conn::new(OptsBuilder::default().socket(Some(socket)).user(Some("root"))).await?;
        connection.query_drop(statement).await?;
        Ok(connection.disconnect().await?)
    }

    /// Runs a MongoDB command as the superuser.
    pub async fn command(&self, command: Document) -> Result<Document> {
        Ok(self.mongodb(Some((MASTER, MASTER_PASSWORD)), command).await?)
    }

    async fn postgres(&self, user: &str, password: &str) -> Result<Client, tokio_postgres::Error> {
        let mut config = tokio_postgres::Config::new();
        config.host("127.0.0.1").port(self.port).user(user).password(password).dbname("postgres");
        let (client, connection) = config.connect(NoTls).await?;
        tokio::spawn(connection);
        Ok(client)
    }

    async fn mariadb(&self, user: &str, password: &str) -> mysql_async::Result<Conn> {
        let options = OptsBuilder::default().ip_or_hostname("127.0.0.1").tcp_port(self.port).prefer_socket(false);
        Conn::new(options.user(Some(user)).pass(Some(password))).await
    }

    pub(super) async fn mongodb(
        &self,
        login: Option<(&str, &str)>,
        command: Document,
    ) -> mongodb::error::Result<Document> {
        let address = ServerAddress::Tcp { host: "127.0.0.1".to_owned(), port: Some(self.port) };
        let mut options = ClientOptions::builder().hosts(vec![address]).direct_connection(true).build();
        options.credential = login.map(|(user, password)| {
            let login = Credential::builder().username(user.to_owned()).password(password.to_owned());
            login.source(ADMIN.to_owned()).build()
        });
        let client = mongodb::Client::with_options(options)?;
        let response = client.database(ADMIN).run_command(command).await;
        client.shutdown().await;
        response
    }
}

/// A lock that blocks changes to a server's users.
#[derive(Debug)]
#[must_use]
pub enum UserChangeLock<'a> {
    /// Held by a PostgreSQL session.
    Postgres(Client),
    /// Held by a MariaDB or MySQL session.
    MariaDb(Conn),
    /// Held by the MongoDB server itself.
    MongoDb(&'a DatabaseServer),
}

impl UserChangeLock<'_> {
    /// Releases the lock.
    pub async fn release(self) -> Result<()> {
        match self {
            Self::Postgres(client) => drop(client),
            Self::MariaDb(connection) => connection.disconnect().await?,
            Self::MongoDb(server) => drop(server.command(doc! {"fsyncUnlock": 1}).await?),
        }
        Ok(())
    }
}

/// Returns the role that [`DatabaseServer::grant`] grants to a MongoDB user.
fn granted_role() -> Document {
    doc! {"role": "readWrite", "db": "app"}
}

fn quoted(text: &str, quote: char) -> String {
    format!("{quote}{}{quote}", text.replace(quote, &format!("{quote}{quote}")))
}

/// Quotes `text` as a MariaDB string literal.
fn literal(text: &str) -> String {
    quoted(&text.replace('\\', "\\\\"), '\'')
}
