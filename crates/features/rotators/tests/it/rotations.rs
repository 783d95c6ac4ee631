//! Tests rotation while an application uses the password, and recovery from interrupted or reverted steps.

use std::sync::Arc;
use std::sync::atomic::AtomicUsize;

use rotation::Step;
use testkit::DatabaseKind;
use tokio::sync::watch;

use crate::fixture::TestDatabase;
use crate::mock_store::{Leadership, STEPS, Secret};

/// Default number of rotations per secret.
const ROTATIONS: usize = 3;

pub(crate) fn rotations() -> usize {
    testkit::scaled(ROTATIONS)
}

/// Logs in continuously with the secret's value, and reports the version that it used.
async fn application(served: Arc<TestDatabase>, secret: Secret, seen: watch::Sender<u32>) {
    while !seen.is_closed() {
        let (mut version, value) = secret.current();
        if !served.accepts_login(&value).await {
            // The database changes shortly before the staging label moves, so one more fetch returns the next version.
            let value;
            (version, value) = secret.after(version).await;
            assert!(served.accepts_login(&value).await, "fetching the secret again does not help");
        }
        seen.send_replace(version);
    }
}

async fn rotates_under_load(software: DatabaseKind) {
    let served = Arc::new(TestDatabase::start(software).await);
    let rotator = served.rotator();
    let secret = served.user("app", false).await;
    let (sender, mut seen) = watch::channel(0);
    let application = tokio::spawn(application(served.clone(), secret.clone(), sender));

    for _ in 0..rotations() {
        let version = secret.rotate(&*rotator).await;
        seen.wait_for(|seen| *seen == version).await.unwrap();
        assert!(!served.accepts_login(&secret.value(version - 1)).await, "an old password is still accepted");
    }
    drop(seen);
    application.await.unwrap();
    // The secret's other fields are preserved.
    assert_eq!(secret.current().1["owner"], "an unknown field");
    assert!(!served.has_logged(&secret.current().1), "a password appears in the server log");
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_single_user_rotates_under_load() {
    rotates_under_load(DatabaseKind::Postgres).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mariadb_single_user_rotates_under_load() {
    rotates_under_load(DatabaseKind::MariaDb).await;
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mysql_single_user_rotates_under_load() {
    rotates_under_load(DatabaseKind::MySql).await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mongodb_single_user_rotates_under_load() {
    rotates_under_load(DatabaseKind::MongoDb).await;
}

/// A secret's previous value does not have to be valid credentials.
#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn unused_previous_value_is_ignored() {
    let served = TestDatabase::start(DatabaseKind::Postgres).await;
    let rotator = served.rotator();
    let secret = served.user("app", false).await;
    for former in [serde_json::json!("no login"), served.user("another", false).await.current().1] {
        let version = secret.rotate(&*rotator).await;
        secret.put(version - 1, former);
        secret.rotate(&*rotator).await;
        assert!(served.accepts_login(&secret.current().1).await);
    }
}

/// Loses leadership before each statement in turn.
async fn heals_after_every_statement(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator();
    for alternating in [false, true] {
        for statements in 0.. {
            let name = format!("app{statements}{alternating}");
            let secret = served.user(&name, alternating).await;
            served.server.grant(&name).await.unwrap();
            let mut interrupted = secret.rotation(2);
            interrupted.leads = Leadership::Times(Arc::new(AtomicUsize::new(statements)));
            interrupted.step(&*rotator, Step::CreateSecret).await.unwrap();
            let ended = interrupted.step(&*rotator, Step::SetSecret).await;
            assert!(
                served.accepts_login(&secret.value(1)).await || ended.is_ok(),
                "no version of the secret can log in"
            );

            // Another node resumes the step, then repeats it as if its response had been lost.
            let next = secret.rotation(2);
            for step in [Step::SetSecret, Step::SetSecret, Step::TestSecret, Step::FinishSecret, Step::FinishSecret] {
                next.step(&*rotator, step).await.unwrap();
            }
            assert!(served.accepts_login(&secret.current().1).await);
            if alternating {
                assert!(
                    served.server.is_granted(&format!("{name}_clone")).await.unwrap(),
                    "{name}'s twin has not its rights"
                );
            }
            if ended.is_ok() {
                break;
            }
        }
    }
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn postgres_resumes_interrupted_step() {
    heals_after_every_statement(DatabaseKind::Postgres).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_resumes_interrupted_step() {
    heals_after_every_statement(DatabaseKind::MariaDb).await;
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test]
async fn mysql_resumes_interrupted_step() {
    heals_after_every_statement(DatabaseKind::MySql).await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn mongodb_resumes_interrupted_step() {
    heals_after_every_statement(DatabaseKind::MongoDb).await;
}

/// Repairs the effect of a former leader's late statement, even after the staging label has moved.
async fn repairs_current_login(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator();
    for (name, alternating) in [("single", false), ("turns", true)] {
        let secret = served.user(name, alternating).await;
        let rotation = secret.rotation(2);
        for step in STEPS {
            rotation.step(&*rotator, step).await.unwrap();
        }
        let user = secret.current().1["username"].as_str().unwrap().to_owned();
        served.server.set_password(&user, "the first").await.unwrap();
        rotation.step(&*rotator, Step::TestSecret).await.unwrap_err();
        for step in [Step::SetSecret, Step::TestSecret] {
            let done = rotation.step(&*rotator, step).await;
            assert!(done.is_ok(), "{name}: {done:?}");
        }
        assert!(served.accepts_login(&secret.current().1).await);
    }
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn postgres_repairs_broken_current_login() {
    repairs_current_login(DatabaseKind::Postgres).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_repairs_broken_current_login() {
    repairs_current_login(DatabaseKind::MariaDb).await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn mongodb_repairs_broken_current_login() {
    repairs_current_login(DatabaseKind::MongoDb).await;
}
