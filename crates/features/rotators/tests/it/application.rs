//! A test application that gets its privileges from a role, and whose tables must stay usable across rotations.

use std::error::Error;

use mongodb::bson::{Document, doc};
use mongodb::options::{ClientOptions, Credential, ServerAddress};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, OptsBuilder};
use rotation::Rotator;
use serde_json::Value;
use testkit::DatabaseKind;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_postgres::NoTls;

use crate::fixture::TestDatabase;
use crate::mock_store::Secret;

const HAS_FAILED: &str = "the application has failed";

impl TestDatabase {
    /// Grants the application's role to a user.
    pub(crate) async fn grant_application_role(&self, user: &str) {
        let statements = match self.software {
            DatabaseKind::Postgres => vec![
                "CREATE ROLE seller".to_owned(),
                "CREATE SCHEMA shop".to_owned(),
                "GRANT ALL ON SCHEMA shop TO seller".to_owned(),
                format!("GRANT seller TO {user}"),
                format!("ALTER ROLE {user} SET search_path = shop"),
            ],
            DatabaseKind::MySql | DatabaseKind::MariaDb => vec![
                "CREATE DATABASE shop".to_owned(),
                "CREATE ROLE seller".to_owned(),
                "GRANT SELECT, INSERT, CREATE, ALTER ON shop.* TO seller".to_owned(),
                format!("GRANT seller TO {user}@'%'"),
                match self.software {
                    DatabaseKind::MySql => format!("SET DEFAULT ROLE seller TO {user}@'%'"),
                    _ => format!("SET DEFAULT ROLE seller FOR {user}@'%'"),
                },
            ],
            DatabaseKind::MongoDb => {
                // Inserting the first document creates a collection.
                let rights = doc! {"resource": {"db": "shop", "collection": ""}, "actions": ["find", "insert"]};
                self.server.command(doc! {"createRole": "seller", "privileges": [rights], "roles": []}).await.unwrap();
                self.server.command(doc! {"grantRolesToUser": user, "roles": ["seller"]}).await.unwrap();
                return;
            }
        };
        for statement in statements {
            self.server.query(&statement).await.unwrap();
        }
    }
}

/// An application that repeatedly logs in with its secret's value. A single rejection fails the test.
pub(crate) struct Application {
    secret: Secret,
    /// The secret version used for the last login, and the number of tables.
    seen: watch::Receiver<(u32, usize)>,
    running: JoinHandle<()>,
}

impl Application {
    /// Starts the application and waits for its first successful iteration.
    pub(crate) async fn start(secret: &Secret) -> Self {
        let (sender, seen) = watch::channel((0, 0));
        let running = tokio::spawn(run(secret.clone(), sender));
        let mut application = Self { secret: secret.clone(), seen, running };
        application.wait_for_version(secret.current().0).await;
        application
    }

    /// Rotates the secret `rotations` times. After each rotation, checks that a second client with the previous value
    /// still works.
    pub(crate) async fn survive_rotations(&mut self, rotations: usize, rotator: &dyn Rotator) {
        for _ in 0..rotations {
            let (_, former) = self.secret.current();
            let version = self.secret.rotate(rotator).await;
            let tables = self.wait_for_version(version).await;
            let worked = work(&former, tables).await;
            assert!(worked.is_ok(), "{} is refused, the user before version {version}: {worked:?}", former["username"]);
        }
    }

    /// Waits until the application has used this version, and returns its number of tables.
    async fn wait_for_version(&mut self, version: u32) -> usize {
        let (_, tables) = *self.seen.wait_for(|(seen, _)| *seen == version).await.expect(HAS_FAILED);
        tables
    }

    /// Waits for a successful iteration that started after this call.
    pub(crate) async fn wait_for_progress(&mut self) {
        self.seen.mark_unchanged();
        // The first iteration to finish may have started earlier.
        for _ in 0..2 {
            self.seen.changed().await.expect(HAS_FAILED);
        }
    }

    /// Stops the application after its current iteration.
    pub(crate) async fn end(self) {
        drop(self.seen);
        self.running.await.expect(HAS_FAILED);
    }
}

/// Creates a table for each version of the secret.
async fn run(secret: Secret, seen: watch::Sender<(u32, usize)>) {
    let mut latest = 0;
    let mut tables = 0;
    while !seen.is_closed() {
        let (version, login) = secret.current();
        if version != latest {
            latest = version;
            tables += 1;
        }
        let worked = work(&login, tables).await;
        assert!(worked.is_ok(), "{} is refused, the user of version {version}: {worked:?}", login["username"]);
        seen.send_replace((version, tables));
    }
}

/// Logs in, creates the last of `tables` tables if needed, then alters, writes and reads all of them.
pub(crate) async fn work(login: &Value, tables: usize) -> Result<(), Box<dyn Error + Send + Sync>> {
    match text(login, "engine") {
        "postgres" => {
            let mut config = tokio_postgres::Config::new();
            config.host(text(login, "host")).port(port(login)).dbname("postgres");
            config.user(text(login, "username")).password(text(login, "password"));
            let (client, connection) = config.connect(NoTls).await?;
            tokio::spawn(connection);
            client.batch_execute(&statements(tables).join("; ")).await?;
        }
        "mongo" => work_in_mongodb(login, tables).await?,
        _ => {
            let mut connection = connect_to_mysql(login).await?;
            connection.query_drop("USE shop").await?;
            for statement in statements(tables) {
                connection.query_drop(statement).await?;
            }
            connection.disconnect().await?;
        }
    }
    Ok(())
}

fn statements(tables: usize) -> Vec<String> {
    let mut statements = vec![format!("CREATE TABLE IF NOT EXISTS orders{tables} (number INT)")];
    for table in 1..=tables {
        statements.push(format!("ALTER TABLE orders{table} ALTER COLUMN number SET DEFAULT {tables}"));
        statements.push(format!("INSERT INTO orders{table} VALUES ({tables})"));
        statements.push(format!("SELECT max(number) FROM orders{table}"));
    }
    statements
}

/// Uses the driver as applications do: it discovers the replica set's primary, and retries once after a failover.
async fn work_in_mongodb(login: &Value, tables: usize) -> mongodb::error::Result<()> {
    // For a replica set, the ports are part of the host list.
    let port = login["port"].as_u64().map(|port| format!(":{port}")).unwrap_or_default();
    let hosts = text(login, "host").split(',').map(|host| ServerAddress::parse(format!("{host}{port}")));
    let mut options = ClientOptions::builder().hosts(hosts.collect::<Result<Vec<_>, _>>()?).build();
    let credential = Credential::builder().username(text(login, "username").to_owned());
    options.credential = Some(credential.password(text(login, "password").to_owned()).build());
    let client = mongodb::Client::with_options(options)?;
    for table in 1..=tables {
        let orders = client.database("shop").collection::<Document>(&format!("orders{table}"));
        orders.insert_one(doc! {"number": 1}).await?;
        orders.find_one(doc! {}).await?;
    }
    client.shutdown().await;
    Ok(())
}

pub(crate) async fn connect_to_mysql(login: &Value) -> mysql_async::Result<Conn> {
    let options = OptsBuilder::default().ip_or_hostname(text(login, "host")).tcp_port(port(login));
    let options = options.prefer_socket(false).user(login["username"].as_str()).pass(login["password"].as_str());
    Conn::new(options).await
}

fn text<'a>(login: &'a Value, name: &str) -> &'a str {
    login[name].as_str().unwrap()
}

fn port(login: &Value) -> u16 {
    login["port"].as_u64().unwrap().try_into().unwrap()
}
