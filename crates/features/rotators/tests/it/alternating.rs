//! Tests alternating users under a running application, which gets its privileges from a role and keeps using the
//! tables that it created earlier.

use testkit::DatabaseKind;

use crate::application::{Application, work};
use crate::fixture::TestDatabase;
use crate::rotations::rotations;

async fn never_loses_access(software: DatabaseKind) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator();
    let secret = served.user("app", true).await;
    served.grant_application_role("app").await;
    // The secret's test query needs the role too.
    let mut value = secret.value(1);
    value["testquery"] = match software {
        DatabaseKind::MongoDb => "shop.orders1".into(),
        _ => "SELECT number FROM shop.orders1".into(),
    };
    secret.put(1, value);
    let mut application = Application::start(&secret).await;
    application.survive_rotations(rotations(), &*rotator).await;
    application.end().await;

    // Only the last two versions are valid.
    let (version, value) = secret.current();
    for dead in 1..version - 1 {
        assert!(!served.accepts_login(&secret.value(dead)).await, "an old password is still accepted");
    }
    assert_eq!(value["owner"], "an unknown field");
    assert!(!served.has_logged(&value), "a password appears in the server log");
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn postgres_application_keeps_access() {
    never_loses_access(DatabaseKind::Postgres).await;
}

#[ignore = "mysql, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mysql_application_keeps_access() {
    never_loses_access(DatabaseKind::MySql).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mariadb_application_keeps_access() {
    never_loses_access(DatabaseKind::MariaDb).await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mongodb_application_keeps_access() {
    never_loses_access(DatabaseKind::MongoDb).await;
}

/// Covers alternates created by AWS's function or by earlier versions of this rotator.
#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn inaccessible_tables_are_detected_before_switching() {
    let served = TestDatabase::start(DatabaseKind::Postgres).await;
    let rotator = served.rotator();
    let secret = served.user("app", true).await;
    served.grant_application_role("app").await;
    served.server.create_user("app_clone", "the first").await.unwrap();
    served.server.query("GRANT app TO app_clone; ALTER ROLE app_clone SET search_path = shop").await.unwrap();
    let mut value = secret.value(1);
    value["username"] = "app_clone".into();
    secret.put(1, value);
    work(&secret.current().1, 1).await.unwrap();

    let rejected = secret.refused(&*rotator).await;
    assert!(rejected.contains("REASSIGN OWNED BY") && !rejected.contains("app"), "{rejected}");
    work(&secret.current().1, 2).await.unwrap();
    served.server.query("REASSIGN OWNED BY app_clone TO app; ALTER ROLE app_clone SET role = 'app'").await.unwrap();
    for tables in 3..6 {
        secret.rotate(&*rotator).await;
        work(&secret.current().1, tables).await.unwrap();
    }
}
