//! Tests a leader that is paused just before its statement and resumes after the cluster has moved on.

use rotation::Step;
use testkit::{DatabaseKind, WAIT_TIMEOUT, until_async};

use crate::fixture::TestDatabase;

async fn fences_paused_leader(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator();
    let mut sleepers = Vec::new();
    for (name, alternating) in [("single", false), ("turns", true)] {
        let secret = served.user(name, alternating).await;
        let (resume, late) = secret.paused(&rotator).await;
        sleepers.push((secret, resume, late));
    }

    // After this time, the relay stops forwarding to MongoDB and the other databases close their sessions. The next
    // leader waits even longer.
    tokio::time::sleep(rotators::SESSION_IDLE_LIMIT).await;
    let ended = until_async("the end of the idle sessions", WAIT_TIMEOUT, async || {
        Ok((served.server.idle_sessions().await? == 0).then_some(()))
    });
    ended.await.unwrap();
    for (secret, resume, late) in sleepers {
        let next = secret.rotation(2);
        for step in [Step::SetSecret, Step::TestSecret, Step::FinishSecret] {
            next.step(&*rotator, step).await.unwrap();
        }
        secret.rotate(&*rotator).await;
        secret.rotate(&*rotator).await;

        resume.add_permits(1_000);
        late.await.unwrap().unwrap_err();
        assert!(served.accepts_login(&secret.current().1).await, "the delayed statement locked the application out");
    }
}

#[ignore = "postgres"]
#[tokio::test]
async fn postgres_fences_paused_leader() {
    fences_paused_leader(DatabaseKind::Postgres).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_fences_paused_leader() {
    fences_paused_leader(DatabaseKind::MariaDb).await;
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mysql_fences_paused_leader() {
    fences_paused_leader(DatabaseKind::MySql).await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn mongodb_fences_paused_leader() {
    fences_paused_leader(DatabaseKind::MongoDb).await;
}
