//! Tests the Redis rotator, with a master that has only the manual's privileges.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::time::Duration;

use rotation::{Failure, Purpose, Rotator, Step};
use rotators::{Config, Database, Kind, RotatorAllowlist};
use serde_json::{Value, json};
use testkit::databases::{MASTER, MASTER_PASSWORD, RedisServer, UserFile};
use types::TlsMode;

use crate::fixture::helper;
use crate::mock_store::{Leadership, MASTER_SECRET, Secret};

fn rotator_with(host: &str, tls_mode: Option<TlsMode>, ca: Option<&str>) -> Arc<dyn Rotator> {
    let reach = RotatorAllowlist {
        hosts: vec![host.to_owned()],
        cidrs: Vec::new(),
        users: vec!["*".to_owned()],
        master_secrets: vec![MASTER_SECRET.to_owned()],
    };
    let kind = Kind::BuiltIn { database: Database::Redis, reach, tls_mode };
    let config = Config { kind, ca: ca.map(str::to_owned), timeout: Duration::from_secs(60), at_once: 16 };
    rotators::rotator(&config, Some(&helper())).unwrap()
}

fn plain_rotator() -> Arc<dyn Rotator> {
    rotator_with("127.0.0.1", Some(TlsMode::Disable), None)
}

/// Returns the application's secret, with the fields of `changes`. A changed host or port applies to the master too.
fn secret_with(server: &RedisServer, changes: &Value) -> Secret {
    let mut value = server.secret(RedisServer::USER, RedisServer::PASSWORD);
    value["masterarn"] = MASTER_SECRET.into();
    value.as_object_mut().unwrap().extend(changes.as_object().unwrap().clone());
    let mut master = server.secret(MASTER, MASTER_PASSWORD);
    for field in ["host", "port"] {
        master[field] = value[field].clone();
    }
    Secret::new(value, master)
}

/// Returns which of the secret's versions the server accepts.
fn accepted(server: &RedisServer, secret: &Secret) -> Vec<u32> {
    (1..=secret.newest()).filter(|version| server.accepts_login(&secret.value(*version)).unwrap()).collect()
}

async fn create_failure(secret: &Secret, rotator: &dyn Rotator) -> Failure {
    secret.rotation(2).step(rotator, Step::CreateSecret).await.unwrap_err()
}

#[ignore = "redis, on-change=rotation"]
#[tokio::test]
async fn redis_rotation_covers_unlisted_servers_and_survives_restart() {
    let mut primary = RedisServer::start(UserFile::Acl).await.unwrap();
    let mut replica = primary.start_replica(UserFile::Configuration).await.unwrap();
    let rotator = plain_rotator();
    let secret = secret_with(&replica, &json!({}));
    primary.command::<()>(&["ACL", "SETUSER", RedisServer::USER, ">another"]).unwrap();

    secret.rotate(&*rotator).await;
    for server in [&primary, &replica] {
        assert_eq!(accepted(server, &secret), [1, 2]);
    }

    // This replica has only the first password.
    let mut added = primary.start_replica(UserFile::Acl).await.unwrap();
    for _ in 0..2 {
        secret.retire(&*rotator).await.unwrap();
    }
    for server in [&mut added, &mut replica, &mut primary] {
        server.restart().await.unwrap();
        assert_eq!(accepted(server, &secret), [2]);
    }
    assert!(primary.accepts_login(&primary.secret(RedisServer::USER, "another")).unwrap());
}

#[ignore = "redis, on-change=rotation"]
#[tokio::test]
async fn redis_cluster_rolls_back_and_keeps_current_password() {
    let nodes = RedisServer::start_cluster().await.unwrap();
    let rotator = plain_rotator();
    let secret = secret_with(&nodes[1], &json!({}));
    let mut rotation = secret.rotation(2);
    for step in [Step::CreateSecret, Step::SetSecret, Step::SetSecret, Step::TestSecret] {
        rotation.step(&*rotator, step).await.unwrap();
    }
    assert_eq!(accepted(&nodes[0], &secret), [1, 2]);

    rotation.purpose = Purpose::RollBack;
    for step in [Step::SetSecret, Step::SetSecret, Step::TestSecret] {
        rotation.step(&*rotator, step).await.unwrap();
    }
    for node in &nodes {
        assert_eq!(accepted(node, &secret), [1]);
    }

    let version = secret.rotate(&*rotator).await;
    secret.put(version, secret.value(1));
    secret.retire(&*rotator).await.unwrap();
    assert!(nodes[0].accepts_login(&secret.value(1)).unwrap());

    let mut chosen = secret.value(1);
    chosen["password"] = "chosen by a writer".into();
    secret.put(version, chosen);
    let failure = secret.retire(&*rotator).await.unwrap_err().message;
    assert!(failure.contains("no server accepts the current one"), "{failure}");
    assert_eq!(accepted(&nodes[0], &secret), [1]);
}

#[ignore = "redis, on-change=rotation"]
#[tokio::test]
async fn redis_bad_input_changes_nothing() {
    let primary = RedisServer::start(UserFile::Acl).await.unwrap();
    let replica = primary.start_replica(UserFile::Acl).await.unwrap();
    let rotator = plain_rotator();
    for user in [["partial", "on", ">first"], ["open", "on", "nopass"], ["disabled", "off", ">first"]] {
        primary.command::<()>(&[&["ACL", "SETUSER"], user.as_slice()].concat()).unwrap();
    }
    let users = || [&primary, &replica].map(|server| server.command::<Vec<String>>(&["ACL", "LIST"]).unwrap());
    let before = users();

    for (changes, cause) in [
        (json!({"username": "partial"}), "does not list: the user does not exist"),
        (json!({"username": "open"}), "nopass"),
        (json!({"username": "disabled"}), "is disabled"),
        (json!({"username": RedisServer::SUPERUSER}), "replication logs in as this user"),
        (json!({"masterarn": null}), "without a master secret"),
        (json!({"persist": "never"}), "true or false"),
        (json!({"testquery": "PING"}), "testquery"),
        (json!({"host": "redis://127.0.0.1:1"}), "HOST1:PORT"),
    ] {
        let secret = secret_with(&primary, &changes);
        let failure = create_failure(&secret, &*rotator).await.message;
        assert!(failure.contains(cause), "{changes}: {failure}");
        let mut test = secret.rotation(1);
        test.purpose = Purpose::Test;
        assert_eq!(test.step(&*rotator, Step::TestSecret).await.unwrap_err().message, failure);
    }

    let guessed = secret_with(&primary, &json!({"password": "guessed"})).refused(&*rotator).await;
    assert!(guessed.starts_with("cannot log in with the current password"), "{guessed}");

    let elsewhere = Secret::new(secret_with(&replica, &json!({})).value(1), primary.secret(MASTER, MASTER_PASSWORD));
    assert!(create_failure(&elsewhere, &*rotator).await.message.contains("names a different server"));

    let by_name = rotator_with("localhost", Some(TlsMode::Disable), None);
    let outside = create_failure(&secret_with(&primary, &json!({"host": "localhost"})), &*by_name).await;
    assert!(outside.message.contains("allowlist"), "{outside}");
    assert_eq!(outside.rotator_message.unwrap(), format!("the server is 127.0.0.1:{}", replica.port()));

    let mut deposed = secret_with(&primary, &json!({})).rotation(2);
    deposed.step(&*rotator, Step::CreateSecret).await.unwrap();
    deposed.leads = Leadership::Times(Arc::new(AtomicUsize::new(0)));
    deposed.step(&*rotator, Step::SetSecret).await.unwrap_err();
    assert_eq!(users(), before);

    // The servers report each other by address, which need not be allowed if their names are.
    let hosts = format!("localhost:{},localhost:{}", primary.port(), replica.port());
    secret_with(&primary, &json!({"host": hosts})).rotate(&*by_name).await;
}

#[ignore = "redis, on-change=rotation"]
#[tokio::test]
async fn redis_must_save_unless_persist_is_false() {
    let server = RedisServer::start(UserFile::Acl).await.unwrap();
    let rotator = plain_rotator();
    server.command::<()>(&["ACL", "SETUSER", MASTER, "-acl|save"]).unwrap();
    let failure = create_failure(&secret_with(&server, &json!({})), &*rotator).await.message;
    assert!(failure.contains("+acl|save"), "{failure}");

    let secret = secret_with(&server, &json!({"persist": false}));
    secret.rotate(&*rotator).await;
    secret.retire(&*rotator).await.unwrap();
    assert_eq!(accepted(&server, &secret), [2]);
}

#[ignore = "redis, on-change=rotation"]
#[tokio::test]
async fn redis_password_goes_only_to_a_trusted_server() {
    let server = RedisServer::start(UserFile::Acl).await.unwrap();
    let tls = json!({"port": server.tls_port()});
    for (changes, mode, ca, advice) in [
        (&json!({"ssl": false}), None, None, Some("--tls-mode disable")),
        (&json!({"port": server.tls_port(), "sslmode": "require"}), None, None, Some("--tls-mode require")),
        (&tls, Some(TlsMode::Prefer), None, Some("--rotator-ca")),
        (&tls, Some(TlsMode::Disable), None, Some("without --tls-mode disable")),
        (&tls, Some(TlsMode::Require), None, None),
        (&tls, None, Some(server.ca()), None),
    ] {
        let rotator = rotator_with("127.0.0.1", mode, ca);
        let secret = secret_with(&server, changes);
        if let Some(advice) = advice {
            let failure = create_failure(&secret, &*rotator).await.message;
            assert!(failure.contains(advice), "{changes} {mode:?}: {failure}");
        } else {
            secret.rotate(&*rotator).await;
        }
    }
}

#[ignore = "redis, on-change=rotation"]
#[tokio::test]
async fn redis_fences_paused_leader() {
    let server = RedisServer::start(UserFile::Acl).await.unwrap();
    let secret = secret_with(&server, &json!({}));
    let (resume, late) = secret.paused(&plain_rotator()).await;
    tokio::time::sleep(rotators::SESSION_IDLE_LIMIT).await;
    resume.add_permits(1_000);
    late.await.unwrap().unwrap_err();
    assert_eq!(accepted(&server, &secret), [1]);
}
