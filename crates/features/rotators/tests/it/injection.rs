//! Tests with malicious secret values and SQL injection through user names.

use rotation::Step;
use rotators::{Config, Kind, RotatorAllowlist};
use serde_json::{Value, json};
use testkit::DatabaseKind;
use testkit::databases::foreign_ca;

use crate::fixture::TestDatabase;
use crate::mock_store::{MASTER_SECRET, STEPS};

/// Names that try to break out of every kind of quoting.
const NAMES: [&str; 5] = [
    "a\"; DROP ROLE victim; --",
    "a'; DROP USER victim; -- ",
    "a\\'; DROP USER victim; -- ",
    "a`@`%` $1 %s {} /* ",
    "Ünï \n TO victim",
];

async fn quotes_hostile_names(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator();
    let victim = served.user("victim", false).await;
    for name in NAMES {
        // With alternating users, it takes two rotations to change both.
        for (name, alternating, rotations) in [(name.to_owned(), false, 1), (format!("{name}2"), true, 2)] {
            let secret = served.user(&name, alternating).await;
            for _ in 0..rotations {
                secret.rotate(&*rotator).await;
                assert!(served.accepts_login(&secret.current().1).await, "{name:?}");
            }
        }
    }
    assert!(served.accepts_login(&victim.current().1).await);
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn postgres_quotes_hostile_names() {
    quotes_hostile_names(DatabaseKind::Postgres).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_quotes_hostile_names() {
    quotes_hostile_names(DatabaseKind::MariaDb).await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn mongodb_quotes_hostile_names() {
    quotes_hostile_names(DatabaseKind::MongoDb).await;
}

fn reach(config: &mut Config) -> &mut RotatorAllowlist {
    let Kind::BuiltIn { reach, .. } = &mut config.kind else { unreachable!("not a database") };
    reach
}

/// Each case is a value that an attacker writes as AWSPENDING, with the expected error.
async fn cannot_change_other_users(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator_with(|config| reach(config).users = vec!["app*".to_owned(), "victim".to_owned()]);
    let victim = served.user("victim", false).await;
    let secret = served.user("app", false).await;
    let turns = served.user("app_turns", true).await;
    let attempts = [
        (&secret, json!({"username": "victim"}), "name a different server or user"),
        (&turns, json!({"username": "victim"}), "name a different server or user"),
        (&secret, json!({"username": "root"}), "may not change this user"),
        (&secret, json!({"host": "169.254.169.254"}), "may not connect"),
        (&secret, json!({"host": "localhost.example"}), "host"),
        (&secret, json!({"username": "app\u{0}"}), "NUL character"),
        (&secret, json!({"port": "all"}), "port"),
        (&secret, json!({"engine": "oracle"}), "engine"),
        (&turns, json!({"username": "app_turns_clone", "masterarn": format!("{MASTER_SECRET}x")}), "may not use"),
        (&secret, json!({"username": "app".repeat(100)}), "too long"),
    ];
    for (number, (secret, change, expected)) in (2..).zip(attempts) {
        let mut value = secret.current().1;
        value["password"] = "chosen by somebody else".into();
        value.as_object_mut().unwrap().extend(change.as_object().unwrap().clone());
        secret.put(number, value);
        let failure = secret.rotation(number).step(&*rotator, Step::SetSecret).await.unwrap_err();
        assert!(failure.message.contains(expected), "{change}: {failure}");
        assert!(!failure.message.contains("chosen by"), "{failure}");
        // The value's other fields must not leak to callers who can see the rotation status either.
        let written = change.as_object().unwrap().values().filter_map(Value::as_str);
        let mut written = written.filter(|text| text.len() > 4 && !expected.contains(text));
        assert!(written.all(|text| !failure.message.contains(text)), "{change}: {failure}");
    }
    for value in [victim.current().1, secret.current().1, turns.current().1] {
        assert!(served.accepts_login(&value).await, "somebody was changed: {}", value["username"]);
    }
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn postgres_pending_value_cannot_change_other_users() {
    cannot_change_other_users(DatabaseKind::Postgres).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_pending_value_cannot_change_other_users() {
    cannot_change_other_users(DatabaseKind::MariaDb).await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn mongodb_pending_value_cannot_change_other_users() {
    cannot_change_other_users(DatabaseKind::MongoDb).await;
}

async fn certificates_are_checked(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let secret = served.user("app", false).await;
    secret.rotate(&*served.rotator()).await;

    // Configuring a CA enforces verification, even if the secret says otherwise.
    let other_ca = served.rotator_with(|config| config.ca = Some(foreign_ca().unwrap()));
    let mut value: Value = secret.current().1;
    value["ssl"] = false.into();
    secret.put(2, value);
    for step in [Step::SetSecret, Step::TestSecret] {
        let failure = secret.rotation(2).step(&*other_ca, step).await.unwrap_err();
        assert!(failure.message.to_lowercase().contains("certificate"), "{failure}");
    }

    // Without a CA, the secret decides. The default is opportunistic TLS, as in AWS's functions.
    let system = served.rotator_with(|config| config.ca = None);
    secret.rotate(&*system).await;
    let mut value: Value = secret.current().1;
    value["ssl"] = "true".into();
    secret.put(9, value);
    secret.rotation(9).step(&*system, STEPS[2]).await.unwrap_err();
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn postgres_certificate_is_verified() {
    certificates_are_checked(DatabaseKind::Postgres).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_certificate_is_verified() {
    certificates_are_checked(DatabaseKind::MariaDb).await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn mongodb_certificate_is_verified() {
    certificates_are_checked(DatabaseKind::MongoDb).await;
}
