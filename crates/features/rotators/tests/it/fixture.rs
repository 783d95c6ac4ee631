//! Test fixtures: a real database server, its rotator, and users with secrets.

use std::sync::Arc;
use std::time::Duration;

use rotation::Rotator;
use rotators::{ChildCommand, Config, Database, Kind, RotatorAllowlist};
use serde_json::Value;
use testkit::databases::{MASTER, MASTER_PASSWORD};
use testkit::{DatabaseKind, DatabaseServer};

use crate::mock_store::{MASTER_SECRET, Secret};

/// Returns the example binary that stands in for a node's own binary as the rotator process. Cargo builds examples
/// along with the tests.
pub(crate) fn helper() -> ChildCommand {
    let tests = std::env::current_exe().unwrap();
    // Cargo puts the test binary several levels below the directory that has the examples.
    let mut programs = tests.ancestors().skip(1).map(|dir| dir.join("examples/rotator_helper"));
    let program = programs.find(|program| program.is_file());
    ChildCommand { program: program.expect("cargo build -p rotators --examples"), arguments: Vec::new() }
}

/// A database server on which tests create users.
#[derive(Debug)]
pub(crate) struct TestDatabase {
    pub(crate) server: DatabaseServer,
    pub(crate) software: DatabaseKind,
}

impl TestDatabase {
    pub(crate) async fn start(software: DatabaseKind) -> Self {
        Self { server: DatabaseServer::start(software).await.unwrap(), software }
    }

    /// Creates a rotator that may change any user on this server, over TLS with the server's CA.
    pub(crate) fn rotator(&self) -> Arc<dyn Rotator> {
        self.rotator_with(|_| {})
    }

    pub(crate) fn rotator_with(&self, change: impl FnOnce(&mut Config)) -> Arc<dyn Rotator> {
        let database = match self.software {
            DatabaseKind::Postgres => Database::Postgres,
            DatabaseKind::MariaDb | DatabaseKind::MySql => Database::MySql,
            DatabaseKind::MongoDb => Database::MongoDb,
        };
        let reach = RotatorAllowlist {
            hosts: Vec::new(),
            cidrs: vec!["127.0.0.1/32".to_owned()],
            users: vec!["*".to_owned()],
            master_secrets: vec![MASTER_SECRET.to_owned()],
        };
        let mut config = Config {
            kind: Kind::BuiltIn { database, reach, tls_mode: None },
            ca: Some(self.server.ca().to_owned()),
            timeout: Duration::from_secs(60),
            at_once: 16,
        };
        change(&mut config);
        rotators::rotator(&config, Some(&helper())).unwrap()
    }

    /// Creates a user and its secret, optionally with the alternating-users strategy.
    pub(crate) async fn user(&self, name: &str, alternating: bool) -> Secret {
        self.server.create_user(name, "the first").await.unwrap();
        self.secret(name, alternating)
    }

    /// Returns the secret of a user whose password is `the first`.
    pub(crate) fn secret(&self, name: &str, alternating: bool) -> Secret {
        let mut value = self.server.secret(name, "the first");
        value["owner"] = "an unknown field".into();
        if alternating {
            value["masterarn"] = MASTER_SECRET.into();
        }
        Secret::new(value, self.server.secret(MASTER, MASTER_PASSWORD))
    }

    pub(crate) async fn accepts_login(&self, value: &Value) -> bool {
        self.server.accepts_login(value).await.unwrap()
    }

    /// Returns whether a login's password appears in the server log. PostgreSQL logs every statement.
    pub(crate) fn has_logged(&self, login: &Value) -> bool {
        self.server.log().unwrap().contains(login["password"].as_str().unwrap())
    }
}
