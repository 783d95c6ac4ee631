//! Tests that a secret's test query detects a privilege that the new user lacks.

use rotation::Step;
use testkit::DatabaseKind;

use crate::fixture::TestDatabase;

/// The query needs the privilege that [`testkit::DatabaseServer::grant`] grants.
async fn detects_missing_privilege(software: DatabaseKind, query: &str) {
    let served = TestDatabase::start(software).await;
    let rotator = served.rotator();
    let secret = served.user("app", true).await;
    let mut value = secret.value(1);
    value["testquery"] = query.into();
    secret.put(1, value);

    // A rotation does not start if the query already fails.
    let failure = secret.rotation(2).step(&*rotator, Step::CreateSecret).await.unwrap_err().message;
    assert!(failure.contains("\"testquery\"") && !failure.contains(query), "{failure}");
    served.server.grant("app").await.unwrap();
    let version = secret.rotate(&*rotator).await;
    assert_eq!(secret.value(version)["testquery"], query);

    let mut value = served.user("poor", true).await.value(1);
    value["testquery"] = query.into();
    secret.put(version + 1, value);
    let failure = secret.rotation(version + 1).step(&*rotator, Step::TestSecret).await.unwrap_err().message;
    assert!(failure.contains("\"testquery\""), "{failure}");

    // A query that fails for every user does not block a rollback.
    let mut value = secret.value(1);
    value["testquery"] = "no.such.thing".into();
    secret.put(version + 2, value);
    secret.rotation(version + 2).step(&*rotator, Step::TestSecret).await.unwrap();
}

#[ignore = "postgres, on-change=rotation"]
#[tokio::test]
async fn postgres_detects_missing_privilege() {
    // The series shows that only the first row is fetched. In the FROM clause, PostgreSQL would compute it in full.
    let query = "SELECT name, generate_series(1, 999999999) FROM pg_ls_waldir();";
    detects_missing_privilege(DatabaseKind::Postgres, query).await;
}

#[ignore = "mariadb, on-change=rotation"]
#[tokio::test]
async fn mariadb_detects_missing_privilege() {
    detects_missing_privilege(DatabaseKind::MariaDb, "SELECT User FROM mysql.global_priv").await;
}

#[ignore = "mongodb, on-change=rotation"]
#[tokio::test]
async fn mongodb_detects_missing_privilege() {
    detects_missing_privilege(DatabaseKind::MongoDb, "app.orders").await;
}
