//! Tests of the secret cache, using an in-memory cluster and virtual time.

use std::time::Duration;

use client::testing::TestCluster;
use client::{Cached, Error, ErrorCode};
use futures_util::future::join_all;
use tokio::time::{advance, sleep, timeout};
use types::RotationStep;
use types::user_agent::Instance;

/// Longer than the longest poll interval.
const WAIT_TIMEOUT: Duration = Duration::from_secs(10 * 60);
/// Long enough for a change to be read and reported.
const SETTLE: Duration = Duration::from_secs(3);

fn text(cached: &Cached) -> Result<String, Error> {
    Ok(cached.current()?.value.expose_str().unwrap().to_owned())
}

/// Waits in virtual time until the condition holds.
async fn until(mut holds: impl FnMut() -> bool) {
    let wait = async {
        while !holds() {
            sleep(Duration::from_millis(100)).await;
        }
    };
    timeout(WAIT_TIMEOUT, wait).await.expect("timed out waiting for the condition");
}

#[tokio::test(start_paused = true)]
async fn cached_value_is_fetched_once_until_changed() {
    let cluster = TestCluster::default();
    cluster.put("prod/db", "one");
    let client = cluster.client();
    let handles = join_all((0..100).map(|_| client.cached("prod/db"))).await;
    let db = handles.into_iter().next().unwrap().unwrap();
    assert_eq!((text(&db).unwrap().as_str(), cluster.reads()), ("one", 1));
    // The watch has started and has no changes to report.
    sleep(Duration::from_secs(60)).await;
    assert!(!db.is_stale() && db.age() <= Duration::from_secs(10), "{:?}", db.age());
    assert_eq!((text(&client.cached("prod/db").await.unwrap()).unwrap().as_str(), cluster.reads()), ("one", 1));

    cluster.put("prod/db", "two");
    timeout(Duration::from_secs(1), db.changed()).await.unwrap();
    assert_eq!((text(&db).unwrap().as_str(), cluster.reads()), ("two", 2));
    assert!(timeout(WAIT_TIMEOUT, db.changed()).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn every_handle_sees_earlier_change() {
    let cluster = TestCluster::default();
    cluster.put("prod/db", "one");
    let client = cluster.client();
    let db = client.cached("prod/db").await.unwrap();
    let other = db.clone();
    cluster.put("prod/db", "two");
    until(|| text(&db).unwrap() == "two").await;
    timeout(WAIT_TIMEOUT, db.changed()).await.unwrap();
    timeout(WAIT_TIMEOUT, other.changed()).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn rejected_value_is_not_served_during_outage() {
    let cluster = TestCluster::default();
    cluster.put("prod/db", "one");
    let db = cluster.client().cached("prod/db").await.unwrap();
    cluster.delete("prod/db");
    until(|| text(&db).is_err()).await;
    assert_eq!(db.current().unwrap_err().code(), Some(ErrorCode::ResourceNotFound));
    cluster.fail(Some(ErrorCode::ServiceUnavailable));
    sleep(WAIT_TIMEOUT).await;
    assert_eq!(db.current().unwrap_err().code(), Some(ErrorCode::ResourceNotFound));

    cluster.put("prod/db", "two");
    cluster.fail(None);
    until(|| text(&db).is_ok_and(|text| text == "two")).await;
    cluster.fail(Some(ErrorCode::AccessDenied));
    until(|| text(&db).is_err()).await;
    assert_eq!(db.current().unwrap_err().code(), Some(ErrorCode::AccessDenied));
}

#[tokio::test(start_paused = true)]
async fn watch_drops_and_restores_unreadable_value() {
    let cluster = TestCluster::default();
    cluster.put("prod/db", "one");
    let db = cluster.client().cached("prod/db").await.unwrap();
    // Let the watch start.
    sleep(Duration::from_secs(1)).await;
    for code in [ErrorCode::AccessDenied, ErrorCode::DecryptionFailure] {
        cluster.refuse_value("prod/db", Some(code));
        let dropped = until(|| db.current().is_err_and(|error| error.code() == Some(code)));
        timeout(Duration::from_secs(1), dropped).await.expect("the value is dropped");
        cluster.refuse_value("prod/db", None);
        let back = until(|| text(&db).is_ok_and(|text| text == "one"));
        timeout(Duration::from_secs(1), back).await.expect("the value comes back");
    }
}

#[tokio::test(start_paused = true)]
async fn unused_value_is_no_longer_polled() {
    let cluster = TestCluster::default();
    cluster.put("prod/db", "one");
    cluster.put("prod/api", "two");
    let client = cluster.client();
    let db = client.cached("prod/db").await.unwrap();
    let api = client.cached("prod/api").await.unwrap();
    drop(db);
    sleep(Duration::from_hours(2)).await;
    // Only the other value is read now, about every five minutes.
    let reads = cluster.reads();
    sleep(Duration::from_mins(30)).await;
    let reads = cluster.reads() - reads;
    assert!((1..=8).contains(&reads), "{reads}");
    drop(api);
    sleep(Duration::from_hours(2)).await;
    let reads = cluster.reads();
    sleep(Duration::from_hours(2)).await;
    assert_eq!(cluster.reads(), reads);

    let db = client.cached("prod/db").await.unwrap();
    assert_eq!((text(&db).unwrap().as_str(), cluster.reads()), ("one", reads + 1));
    cluster.put("prod/db", "three");
    timeout(Duration::from_secs(1), db.changed()).await.unwrap();
    assert_eq!(text(&db).unwrap(), "three");
}

#[tokio::test(start_paused = true)]
async fn outage_serves_last_value_as_stale() {
    let cluster = TestCluster::default();
    cluster.put("prod/db", "one");
    let client = cluster.client();
    let db = client.cached("prod/db").await.unwrap();
    sleep(Duration::from_secs(15)).await;
    cluster.fail(Some(ErrorCode::ServiceUnavailable));
    assert!(!db.is_stale());
    sleep(Duration::from_secs(31)).await;
    assert!(db.is_stale());
    assert_eq!(text(&db).unwrap(), "one");
    assert!(client.cached("prod/api").await.is_err());

    cluster.put("prod/db", "two");
    cluster.fail(None);
    timeout(Duration::from_secs(10), db.changed()).await.unwrap();
    assert!(!db.is_stale() && text(&db).unwrap() == "two");

    cluster.fail(Some(ErrorCode::ServiceUnavailable));
    advance(Duration::from_hours(25)).await;
    assert!(matches!(db.current(), Err(Error::Stale(age)) if age >= Duration::from_hours(25)), "{db:?}");
}

#[tokio::test(start_paused = true)]
async fn refresh_is_coalesced_and_rate_limited() {
    let cluster = TestCluster::default();
    cluster.put("prod/db", "one");
    let db = cluster.client().cached("prod/db").await.unwrap();
    cluster.put("prod/db", "two");
    let fresh = join_all((0..100).map(|_| db.refresh())).await;
    assert!(fresh.into_iter().all(|fresh| fresh.unwrap().value.expose_str() == Some("two")));
    assert!(cluster.reads() <= 3, "{}", cluster.reads());
}

async fn accepted(cached: &Cached) -> Vec<String> {
    cached.accepted().await.unwrap().iter().map(|secret| secret.value.expose_str().unwrap().to_owned()).collect()
}

/// Returns a cluster and a watched handle to its secret `db`, whose value is `one`.
async fn watched() -> (TestCluster, Cached) {
    let cluster = TestCluster::default();
    cluster.put("db", "one");
    let db = cluster.client().cached("db").await.unwrap();
    sleep(SETTLE).await;
    (cluster, db)
}

#[tokio::test(start_paused = true)]
async fn user_agent_says_who_reads_and_why() {
    let cluster = TestCluster::default();
    cluster.put("db", "one");
    let client = cluster.client();
    client.get_secret_value("db").await.unwrap();
    let plain = cluster.last_reader();
    assert_eq!(Instance::in_user_agent(&plain).unwrap().pid, std::process::id());

    client.with_deadline(WAIT_TIMEOUT).cached("db").await.unwrap();
    assert_eq!(cluster.last_reader(), format!("{plain} watching"));
    client.for_rotation().get_secret_value("db").await.unwrap();
    assert!(cluster.last_reader().ends_with(" rotating"));
    cluster.client().get_secret_value("db").await.unwrap();
    assert_ne!(cluster.last_reader(), plain);
}

#[tokio::test(start_paused = true)]
async fn refused_watch_causes_a_plain_read() {
    let cluster = TestCluster::default();
    cluster.put("db", "one");
    cluster.refuse_watches(Some(ErrorCode::AccessDenied));
    let _db = cluster.client().cached("db").await.unwrap();
    sleep(SETTLE).await;
    assert_eq!(cluster.reads(), 2);
    assert!(!cluster.last_read_was_watching());
}

#[tokio::test(start_paused = true)]
async fn reports_cost_no_reads_and_at_most_one_watch_per_second() {
    let (cluster, db) = watched().await;
    assert_eq!(cluster.held_version("db"), cluster.version("db"));
    assert_eq!(cluster.watches(), 1);

    for _ in 0..30 {
        cluster.put("db", "next");
        sleep(Duration::from_millis(100)).await;
        assert!(!db.is_stale());
    }
    sleep(Duration::from_mins(1)).await;
    assert_eq!(cluster.held_version("db"), cluster.version("db"));
    assert_eq!(cluster.reads(), 31);
    assert!(cluster.watches() <= 5, "{}", cluster.watches());
}

#[tokio::test(start_paused = true)]
async fn version_is_reported_once_every_waiting_handle_waits_again() {
    let (cluster, db) = watched().await;
    let first = cluster.version("db");
    let other = db.clone();
    tokio::join!(db.changed(), other.changed(), async { cluster.put("db", "two") });

    timeout(SETTLE, db.changed()).await.unwrap_err();
    assert_eq!(cluster.held_version("db"), first);
    timeout(SETTLE, other.changed()).await.unwrap_err();
    assert_eq!(cluster.held_version("db"), cluster.version("db"));
}

#[tokio::test(start_paused = true)]
async fn handle_that_panics_has_not_applied_the_version() {
    let (cluster, db) = watched().await;
    let first = cluster.version("db");
    let listener = db.clone();
    let task = tokio::spawn(async move {
        listener.changed().await;
        panic!("cannot apply the value");
    });
    sleep(SETTLE).await;
    cluster.put("db", "two");
    task.await.unwrap_err();
    sleep(SETTLE).await;
    assert_eq!(cluster.held_version("db"), first);
}

#[tokio::test(start_paused = true)]
async fn refresh_crosses_the_gap_of_a_rotation() {
    let (cluster, db) = watched().await;
    cluster.rotate_until("db", "two", RotationStep::SetSecret);
    assert_eq!(db.refresh().await.unwrap().value.expose_str(), Some("one"), "the step never finishes");

    let reads = cluster.reads();
    let refresh = async |delay: u64| {
        sleep(Duration::from_millis(10 * delay)).await;
        db.refresh().await.unwrap()
    };
    let (found, ()) = tokio::join!(join_all((0..100).map(refresh)), async {
        sleep(Duration::from_secs(2)).await;
        cluster.rotate_until("db", "two", RotationStep::TestSecret);
    });
    assert!(found.iter().all(|secret| secret.value.expose_str() == Some("two")));
    assert!(cluster.reads() - reads <= 15, "{}", cluster.reads() - reads);
    assert_eq!(text(&db).unwrap(), "one");
    assert_eq!(accepted(&db).await, ["one", "two"]);
    timeout(SETTLE, db.changed()).await.unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn previous_version_is_accepted_until_it_is_retired() {
    let (cluster, db) = watched().await;
    let rotate = async |value| {
        cluster.rotate_until("db", value, RotationStep::FinishSecret);
        cluster.finish_rotation("db");
        sleep(SETTLE).await;
    };
    rotate("two").await;
    assert_eq!(cluster.reads(), 2, "nobody has asked for the previous version");
    assert_eq!(accepted(&db).await, ["two", "one"]);

    rotate("three").await;
    let reads = cluster.reads();
    assert_eq!(accepted(&db).await, ["three", "two"]);
    assert_eq!(cluster.reads(), reads);

    cluster.retire("db");
    sleep(SETTLE).await;
    assert_eq!(accepted(&db).await, ["three"]);
}
