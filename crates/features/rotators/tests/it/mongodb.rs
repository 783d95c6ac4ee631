//! MongoDB-specific tests: same-named users in several databases, authentication restrictions and replica sets.

use mongodb::bson::{Bson, doc};
use rotation::Step;
use rotators::{Config, Database, Kind, RotatorAllowlist};
use serde_json::{Value, json};
use testkit::databases::{MASTER, MASTER_PASSWORD};
use testkit::{DatabaseKind, DatabaseServer, WAIT_TIMEOUT};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use types::TlsMode;

use crate::application::Application;
use crate::fixture::{TestDatabase, helper};
use crate::mock_store::{MASTER_SECRET, Secret};
use crate::rotations::rotations;

/// Otherwise anyone who can write the pending value could make the master user change a user with the same name in
/// another database.
#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn users_are_scoped_to_their_database() {
    let served = TestDatabase::start(DatabaseKind::MongoDb).await;
    let secret = served.user("app", true).await;
    let twin = served.user("app_clone", false).await;
    let mut value = secret.value(1);
    value["username"] = "app_clone".into();
    value["password"] = "theirs".into();
    value["dbname"] = "other".into();
    secret.put(2, value);
    let rejected = secret.rotation(2).step(&*served.rotator(), Step::SetSecret).await.unwrap_err().to_string();
    assert!(rejected.contains("name a different server or user"), "{rejected}");
    assert!(served.accepts_login(&twin.current().1).await);
}

/// Returns a user's roles and authentication restrictions.
async fn rights(served: &TestDatabase, user: &str) -> (Bson, Bson) {
    let known = doc! {"usersInfo": {"user": user, "db": "admin"}, "showAuthenticationRestrictions": true};
    let known = served.server.command(known).await.unwrap();
    let user = known.get_array("users").unwrap()[0].as_document().unwrap().clone();
    (user["roles"].clone(), user["authenticationRestrictions"].clone())
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn alternate_tracks_roles_and_restrictions() {
    let served = TestDatabase::start(DatabaseKind::MongoDb).await;
    let rotator = served.rotator();
    let secret = served.user("app", true).await;
    for restrictions in [vec![doc! {"clientSource": ["127.0.0.1", "10.0.0.0/8"]}], Vec::new()] {
        let (_, value) = secret.current();
        let user = value["username"].as_str().unwrap();
        let roles = vec![format!("read{}", if restrictions.is_empty() { "AnyDatabase" } else { "" })];
        let wanted = doc! {"updateUser": user, "roles": roles, "authenticationRestrictions": &restrictions};
        served.server.command(wanted).await.unwrap();
        let wanted = rights(&served, user).await;
        assert_eq!(wanted.1.as_array().unwrap().len(), restrictions.len());
        for _ in 0..2 {
            secret.rotate(&*rotator).await;
            let (_, value) = secret.current();
            assert_eq!(rights(&served, value["username"].as_str().unwrap()).await, wanted);
        }
    }
}

/// Starts a mock server that implements only the handshake of DocumentDB 4.0.
async fn old_server() -> u16 {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    tokio::spawn(async move {
        while let Ok((mut socket, _)) = listener.accept().await {
            tokio::spawn(async move {
                // The header: length, request ID, response-to ID and opcode.
                let mut head = [0; 16];
                while socket.read_exact(&mut head).await.is_ok() {
                    let request_length = u32::from_le_bytes(head[..4].try_into().unwrap()) as usize - head.len();
                    socket.read_exact(&mut vec![0; request_length]).await.unwrap();
                    let greeting = doc! {
                        "ismaster": true, "minWireVersion": 0, "maxWireVersion": 7, "maxBsonObjectSize": 16_777_216,
                        "maxMessageSizeBytes": 48_000_000, "ok": 1.0,
                    };
                    // The message has no flags and one section of kind 0.
                    let body = [&[0; 5][..], &greeting.to_vec().unwrap()].concat();
                    let length = u32::try_from(head.len() + body.len()).unwrap().to_le_bytes();
                    let response = [&length[..], &[0; 4], &head[4..8], &head[12..], &body].concat();
                    socket.write_all(&response).await.unwrap();
                }
            });
        }
    });
    port
}

#[tokio::test]
async fn outdated_server_is_reported() {
    let value = json!({
        "engine": "mongo", "host": "127.0.0.1", "port": old_server().await, "username": "app", "password": "hunter2",
        "ssl": false,
    });
    let reach = RotatorAllowlist {
        cidrs: vec!["127.0.0.1".to_owned()],
        users: vec!["*".to_owned()],
        ..RotatorAllowlist::default()
    };
    let kind = Kind::BuiltIn { database: Database::MongoDb, reach, tls_mode: None };
    let config = Config { kind, ca: None, timeout: WAIT_TIMEOUT, at_once: 1 };
    let rotator = rotators::rotator(&config, Some(&helper())).unwrap();
    let secret = Secret::new(value, Value::Null);
    let rejected = secret.rotation(1).step(&*rotator, Step::TestSecret).await.unwrap_err().message;
    assert!(rejected.contains("MongoDB 4.4") && rejected.contains("DocumentDB 5.0"), "{rejected}");
}

/// Starts a replica set whose first member is the primary. Also returns the CAs of all members.
async fn replica_set() -> (Vec<TestDatabase>, String) {
    let members = DatabaseServer::start_replica_set().await.unwrap();
    members[0].create_user("app", "the first").await.unwrap();
    let authorities = members.iter().map(DatabaseServer::ca).collect();
    (members.into_iter().map(|server| TestDatabase { server, software: DatabaseKind::MongoDb }).collect(), authorities)
}

/// Returns an alternating-users secret for these hosts.
fn secret_at(hosts: &str) -> Secret {
    let value =
        |user: &str, password: &str| json!({"engine": "mongo", "host": hosts, "username": user, "password": password});
    let mut own = value("app", "the first");
    own["masterarn"] = MASTER_SECRET.into();
    Secret::new(own, value(MASTER, MASTER_PASSWORD))
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotation_and_application_survive_failover() {
    let (mut members, authorities) = replica_set().await;
    members[0].grant_application_role("app").await;
    let hosts: Vec<_> = members.iter().map(|member| member.server.address()).collect();
    let rotator = members[0].rotator_with(|config| config.ca = Some(authorities));
    let secret = secret_at(&hosts.join(","));
    let mut application = Application::start(&secret).await;
    // Run half of the rotations on each primary.
    application.survive_rotations(rotations().div_ceil(2), &*rotator).await;
    drop(members.remove(0));
    application.wait_for_progress().await;
    application.survive_rotations(rotations().div_ceil(2), &*rotator).await;
    application.end().await;

    // One member out of three cannot elect a primary.
    let is_second = members[1].server.is_primary().await.unwrap();
    drop(members.remove(usize::from(is_second)));
    let rejected = secret.rotation(1).step(&*rotator, Step::TestSecret).await.unwrap_err().message;
    assert!(rejected.contains("no primary"), "{rejected}");
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn referral_to_primary_is_followed_if_allowed() {
    let (members, authorities) = replica_set().await;
    let address = members[1].server.address();
    let secret = secret_at(&address);
    let rotator = members[0].rotator_with(|config| config.ca = Some(authorities.clone()));
    for _ in 0..2 {
        secret.rotate(&*rotator).await;
        assert!(members[0].accepts_login(&secret.current().1).await);
    }

    let only_localhost = members[0].rotator_with(|config| {
        config.ca = Some(authorities);
        let Kind::BuiltIn { reach, tls_mode, .. } = &mut config.kind else { unreachable!("not a database") };
        reach.hosts = vec!["localhost".to_owned()];
        reach.cidrs = Vec::new();
        *tls_mode = Some(TlsMode::VerifyCa);
    });
    let secret = secret_at(&address.replace("127.0.0.1", "localhost"));
    let rejected = secret.rotation(1).step(&*only_localhost, Step::TestSecret).await.unwrap_err().message;
    assert!(rejected.contains("the replica set's primary") && rejected.contains("may not connect"), "{rejected}");
}
