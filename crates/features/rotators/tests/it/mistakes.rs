//! Tests that a failure names the cause of each ordinary mistake, and the login that it concerns.

use std::net::TcpListener;

use rotation::{Purpose, Step};
use serde_json::{Value, json};
use testkit::DatabaseKind;
use testkit::databases::{MASTER, foreign_ca};

use crate::fixture::TestDatabase;
use crate::mock_store::Secret;

/// Asserts that a failure has all the `parts`, and reveals nothing from the secret.
#[track_caller]
fn assert_explains(failure: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| failure.contains(part)), "{parts:?}: {failure}");
    assert!(["canary", "127.0.0.1", "AWS"].iter().all(|text| !failure.contains(text)), "{failure}");
}

/// `wrong_password` and `no_privilege` are the codes that the database's manual lists.
async fn explains_mistakes(software: DatabaseKind, wrong_password: &str, no_privilege: &str) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator();
    let valid = served.user("canary", false).await.value(1);
    let with = |key: &str, value: Value| {
        let mut changed = valid.clone();
        changed[key] = value;
        Secret::new(changed, Value::Null)
    };

    let mistyped = with("password", json!("canary-mistyped"));
    let current = ["cannot log in with the current password", "password is wrong", wrong_password];
    assert_explains(&mistyped.refused(&*rotator).await, &current);
    let mut test = mistyped.rotation(1);
    test.purpose = Purpose::Test;
    assert_explains(&test.step(&*rotator, Step::TestSecret).await.unwrap_err().message, &current);
    let new = mistyped.rotation(2).step(&*rotator, Step::TestSecret).await.unwrap_err().message;
    assert_explains(&new, &["cannot log in with the new password"]);

    assert_explains(&with("host", json!("127.0.0.2")).refused(&*rotator).await, &["\"host\"", "--allow-host"]);
    let unused = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().port();
    assert_explains(&with("port", json!(unused)).refused(&*rotator).await, &["refused", "\"port\""]);
    let other_ca = served.rotator_with(|config| config.ca = Some(foreign_ca().unwrap()));
    let untrusted = Secret::new(valid.clone(), Value::Null).refused(&*other_ca).await;
    assert_explains(&untrusted, &["certificate", "trusted CA", "--rotator-ca"]);

    for (secret, rotator, is_rejected) in [
        (mistyped, &rotator, true),
        (with("port", json!(unused)), &rotator, false),
        (with("host", json!("127.0.0.2")), &rotator, false),
        (with("testquery", json!("not a query")), &rotator, false),
        (Secret::new(valid.clone(), Value::Null), &other_ca, false),
    ] {
        let failure = secret.rotation(1).step(&**rotator, Step::TestSecret).await.unwrap_err();
        assert_eq!(failure.is_password_rejected, is_rejected, "{failure}");
    }

    let alternating = served.secret("canary", true).value(1);
    let wrong_master = Secret::new(alternating.clone(), served.server.secret(MASTER, "canary-mistyped"));
    assert_explains(&wrong_master.refused(&*rotator).await, &["cannot log in with the master secret", wrong_password]);
    let weak_master = Secret::new(alternating, served.user("canary_master", false).await.value(1));
    let denied = weak_master.refused(&*rotator).await;
    assert_explains(&denied, &["the master secret's user", "a privilege is missing", no_privilege]);
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn postgres_explains_mistakes() {
    explains_mistakes(DatabaseKind::Postgres, "(SQLSTATE 28P01)", "(SQLSTATE 42501)").await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_explains_mistakes() {
    explains_mistakes(DatabaseKind::MariaDb, "(error 1045)", "(error 1142)").await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn mongodb_explains_mistakes() {
    explains_mistakes(DatabaseKind::MongoDb, "(error 18)", "(error 13)").await;
}
