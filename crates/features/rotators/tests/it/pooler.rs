//! Tests PostgreSQL behind PgBouncer, which handles logins itself and rejects them with its own error code.

use rotation::Step;
use testkit::DatabaseKind;
use testkit::databases::Pooler;

use crate::application::Application;
use crate::fixture::TestDatabase;
use crate::mock_store::Secret;
use crate::rotations::rotations;

#[ignore = "postgres, pgbouncer, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rotates_behind_pooler_under_load() {
    let served = TestDatabase::start(DatabaseKind::Postgres).await;
    let rotator = served.rotator();
    let mut turns = served.user("turns", true).await;
    served.grant_application_role("turns").await;
    for mode in ["session", "transaction"] {
        let pooler = Pooler::start(&served.server, mode).await.unwrap();
        turns.move_to(pooler.port());
        let mut application = Application::start(&turns).await;
        application.survive_rotations(rotations(), &*rotator).await;
        application.end().await;

        let mut single = served.user(&format!("{mode}_single"), false).await;
        single.move_to(pooler.port());
        for _ in 0..rotations() {
            single.rotate(&*rotator).await;
            assert!(served.accepts_login(&single.current().1).await, "{mode}");
        }
        let mut value = single.current().1;
        value["dbname"] = "missing".into();
        let misnamed = Secret::new(value, serde_json::Value::Null);
        let untested = misnamed.rotation(1).step(&*rotator, Step::TestSecret).await.unwrap_err();
        assert!(!untested.is_password_rejected, "{untested}");
        for secret in [single, turns.clone()] {
            let (version, mut value) = secret.current();
            value["password"] = "another".into();
            secret.put(version + 1, value);
            let rejected = secret.rotation(version + 1).step(&*rotator, Step::TestSecret).await.unwrap_err();
            assert!(rejected.message.contains("PgBouncer rejected") && rejected.is_password_rejected, "{rejected:?}");
        }
    }
}
