//! A real server, a rotator for it, and users with their secrets.

use std::sync::Arc;
use std::time::Duration;

use rotation::Rotator;
use rotators::{Config, Database, Helper, Kind, Reach};
use serde_json::Value;
use testkit::databases::{MASTER, MASTER_PASSWORD};
use testkit::{DatabaseServer, Software};

use crate::mock_store::{MASTER_SECRET, Secret};

/// The process that rotators run in, as a node's own program is for it. Cargo builds examples with the tests.
pub(crate) fn helper() -> Helper {
    let tests = std::env::current_exe().unwrap();
    // Beside cargo's `deps`, or beside this program where it was copied.
    let mut programs = tests.ancestors().skip(1).take(2).map(|folder| folder.join("examples/rotator_helper"));
    let program = programs.find(|program| program.is_file());
    Helper { program: program.expect("cargo build -p rotators --examples"), arguments: Vec::new() }
}

/// A server that tests make users on.
#[derive(Debug)]
pub(crate) struct Served {
    pub(crate) server: DatabaseServer,
    pub(crate) software: Software,
}

impl Served {
    pub(crate) async fn start(software: Software) -> Self {
        Self { server: DatabaseServer::start(software).await.unwrap(), software }
    }

    /// A rotator for any user at this address, over TLS with the server's authority.
    pub(crate) fn rotator(&self) -> Arc<dyn Rotator> {
        self.rotator_with(|_| {})
    }

    pub(crate) fn rotator_with(&self, change: impl FnOnce(&mut Config)) -> Arc<dyn Rotator> {
        let database = match self.software {
            Software::Postgres => Database::Postgres,
            Software::MariaDb | Software::MySql => Database::MySql,
            Software::MongoDb => Database::MongoDb,
        };
        let reach = Reach {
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

    /// Makes a user with its secret; with `alternating`, one that takes turns.
    pub(crate) async fn user(&self, name: &str, alternating: bool) -> Secret {
        self.server.create_user(name, "the first").await.unwrap();
        self.secret(name, alternating)
    }

    /// The secret of a user whose password is `the first`.
    pub(crate) fn secret(&self, name: &str, alternating: bool) -> Secret {
        let mut value = self.server.secret(name, "the first");
        value["owner"] = "a member that nobody knows".into();
        if alternating {
            value["masterarn"] = MASTER_SECRET.into();
        }
        Secret::new(value, self.server.secret(MASTER, MASTER_PASSWORD))
    }

    pub(crate) async fn takes(&self, value: &Value) -> bool {
        self.server.takes(value).await.unwrap()
    }

    /// Returns whether the password of a login stands in the server's log. That of PostgreSQL has every statement.
    pub(crate) fn has_logged(&self, login: &Value) -> bool {
        self.server.log().unwrap().contains(login["password"].as_str().unwrap())
    }
}
