//! Tests of the cache, against an in-memory cluster and in virtual time.

use client::testing::TestCluster;
use client::{ErrorCode, WatchEvent, WatchedSecret};
use futures_util::future::join_all;
use types::RotationStep;

use super::*;

const LIMITS: Limits = Limits {
    max_stale: Duration::from_secs(60),
    poll_interval: Duration::from_secs(60),
    max_entries: 2_000,
    max_bytes: 64 << 20,
};
const SECOND: Duration = Duration::from_secs(1);

fn key(name: &str) -> Key {
    Key::current(name.to_owned())
}

fn text(reading: &Reading) -> String {
    let Item::Value(secret) = &*reading.item else { panic!("not a value") };
    secret.value.expose_str().unwrap().to_owned()
}

async fn read(cache: &Arc<Cache>, name: &str) -> Result<String, ErrorCode> {
    cache.read(key(name)).await.map(|reading| text(&reading)).map_err(|failure| failure.error.code)
}

/// Returns a cache that holds and watches the secret `db`, whose value is `one`.
async fn warm(limits: Limits) -> (TestCluster, Arc<Cache>) {
    let cluster = TestCluster::default();
    cluster.put("db", "one");
    let cache = Cache::start(cluster.client(), limits, &tasks::Supervisor::default().critical());
    assert_eq!(read(&cache, "db").await.unwrap(), "one");
    sleep(SECOND).await;
    (cluster, cache)
}

async fn first_event(client: &Client) -> Box<WatchedSecret> {
    let Some(Ok(WatchEvent::Changed(secret))) = client.watch("db").next().await else { panic!("no event") };
    secret
}

#[tokio::test(start_paused = true)]
async fn reads_cost_one_request_and_a_put_is_served_within_a_second() {
    let (cluster, cache) = warm(LIMITS).await;
    for _ in 0..10_000 {
        assert!(!cache.read(key("db")).await.unwrap().is_stale);
        sleep(Duration::from_millis(20)).await;
    }
    assert_eq!(cluster.reads(), 1);
    cluster.put("db", "two");
    sleep(SECOND).await;
    assert_eq!((read(&cache, "db").await.unwrap().as_str(), cluster.reads()), ("two", 2));
}

#[tokio::test(start_paused = true)]
async fn concurrent_misses_share_one_request() {
    let (cluster, cache) = warm(LIMITS).await;
    cluster.put("cold", "value");
    let values = join_all((0..500).map(|_| read(&cache, "cold"))).await;
    assert!(values.iter().all(|value| value.as_deref() == Ok("value")));
    sleep(SECOND).await;
    assert_eq!(cluster.reads(), 2);
}

#[tokio::test(start_paused = true)]
async fn outage_serves_stale_values_for_a_bounded_time() {
    let (cluster, cache) = warm(LIMITS).await;
    cluster.fail(Some(ErrorCode::ServiceUnavailable));
    for seconds in [20, 40] {
        sleep(20 * SECOND).await;
        let reading = cache.read(key("db")).await.unwrap();
        assert!(reading.is_stale && reading.age >= seconds * SECOND && text(&reading) == "one");
    }
    assert_eq!(cache.refresh(key("db")).await.err().unwrap().error.code, ErrorCode::ServiceUnavailable);
    sleep(20 * SECOND).await;
    for name in ["db", "unknown"] {
        assert_eq!(read(&cache, name).await, Err(ErrorCode::ServiceUnavailable));
    }
    cluster.put("db", "two");
    cluster.fail(None);
    sleep(10 * SECOND).await;
    let requests = cache.request_count();
    let reading = cache.read(key("db")).await.unwrap();
    assert!(!reading.is_stale && text(&reading) == "two" && cache.request_count() == requests);
}

#[tokio::test(start_paused = true)]
async fn fetch_that_cannot_start_in_time_is_refused() {
    let (cluster, cache) = warm(LIMITS).await;
    let requests = cache.requests.acquire_many(MAX_REQUESTS.try_into().unwrap()).await.unwrap();
    cluster.put("db", "two");
    cluster.put("cold", "value");
    sleep(SECOND).await;

    let reading = cache.read(key("db")).await.unwrap();
    assert!(reading.is_stale);
    assert_eq!(text(&reading), "one");
    let refusal = cache.read(key("cold")).await.err().unwrap();
    assert!(refusal.error.message.ends_with(BUSY), "{refusal:?}");

    drop(requests);
    sleep(5 * SECOND).await;
    assert_eq!(read(&cache, "db").await.unwrap(), "two");
    assert_eq!(cluster.reads(), 2, "the refused fetch was sent");
}

#[tokio::test(start_paused = true)]
async fn denial_is_immediate_and_outlasts_an_outage() {
    for code in [ErrorCode::AccessDenied, ErrorCode::DecryptionFailure] {
        let (cluster, cache) = warm(LIMITS).await;
        cluster.refuse_value("db", Some(code));
        sleep(SECOND).await;
        cluster.fail(Some(ErrorCode::ServiceUnavailable));
        assert_eq!(read(&cache, "db").await, Err(code));
        cluster.refuse_value("db", None);
        cluster.fail(None);
        assert_eq!(read(&cache, "db").await.unwrap(), "one");
    }
}

#[tokio::test(start_paused = true)]
async fn deleted_secret_is_dropped_and_an_outage_is_not_reported_as_missing() {
    let (cluster, cache) = warm(LIMITS).await;
    cluster.delete("db");
    sleep(SECOND).await;
    assert_eq!(read(&cache, "db").await, Err(ErrorCode::ResourceNotFound));
    cluster.fail(Some(ErrorCode::ServiceUnavailable));
    assert_eq!(read(&cache, "db").await, Err(ErrorCode::ServiceUnavailable));
}

#[tokio::test(start_paused = true)]
async fn loss_of_access_before_the_watch_starts_is_noticed() {
    let (cluster, cache) = warm(LIMITS).await;
    cluster.put("brief", "value");
    read(&cache, "brief").await.unwrap();
    cluster.delete("brief");
    sleep(SECOND).await;
    assert_eq!(read(&cache, "brief").await, Err(ErrorCode::ResourceNotFound));
}

#[tokio::test(start_paused = true)]
async fn revoked_credential_drops_everything() {
    let (cluster, cache) = warm(LIMITS).await;
    cluster.fail(Some(ErrorCode::UnrecognizedClient));
    sleep(SECOND).await;
    cluster.fail(Some(ErrorCode::ServiceUnavailable));
    assert_eq!(read(&cache, "db").await, Err(ErrorCode::AccessDenied));
    cluster.fail(None);
    read(&cache, "db").await.unwrap();
    cluster.put("db", "two");
    // The watch has backed off during the outage.
    sleep(6 * SECOND).await;
    assert_eq!(read(&cache, "db").await.unwrap(), "two");
}

#[tokio::test(start_paused = true)]
async fn server_errors_do_not_drop_values() {
    for code in [ErrorCode::InternalService, ErrorCode::Throttling, ErrorCode::IdentityProviderUnreachable] {
        let (cluster, cache) = warm(LIMITS).await;
        cluster.fail(Some(code));
        sleep(40 * SECOND).await;
        assert!(cache.read(key("db")).await.unwrap().is_stale, "{code:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn late_response_does_not_undo_a_watch_event() {
    let cluster = TestCluster::default();
    let client = cluster.client();
    let now = Instant::now();
    let db = key("db");
    for event in ["put", "denial", "deletion", "revoked credential"] {
        cluster.delete("db");
        cluster.put("db", "one");
        let mut store = Store::new(LIMITS, client.holdings().clone());
        store.insert(&db, store.ticket(now), db.fetch(&client).await.unwrap(), now).unwrap();
        store.begin_sync(0);
        store.changed(0, &*first_event(&client).await, now);

        let ticket = store.ticket(now);
        let late = db.fetch(&client).await.unwrap();
        let arn = late.arn().to_owned();
        match event {
            "put" => cluster.put("db", "two"),
            "denial" => cluster.refuse_value("db", Some(ErrorCode::AccessDenied)),
            "deletion" => store.gone(0, &arn, now),
            _ => {
                let failure = Failure { error: ErrorCode::AccessDenied.into(), kind: FailureKind::Unauthenticated };
                store.record_failure(&key("other"), &failure, now);
            }
        }
        if matches!(event, "put" | "denial") {
            store.changed(0, &*first_event(&client).await, now);
        }
        store.insert(&db, ticket, late, now);
        store.confirm(0, now);
        assert!(store.lookup(&db, now).is_none(), "{event}");
        let fallback = store.fallback(&db, now).and_then(Result::ok);
        assert_eq!(fallback.map(|reading| reading.is_stale), (event == "put").then_some(true), "{event}");
    }
}

#[tokio::test(start_paused = true)]
async fn least_recently_used_entries_are_evicted() {
    for limits in [Limits { max_entries: 3, ..LIMITS }, Limits { max_bytes: 30_000, ..LIMITS }] {
        let (cluster, cache) = warm(limits).await;
        for number in 0..20 {
            cluster.put(number.to_string(), "x".repeat(10_000));
            read(&cache, &number.to_string()).await.unwrap();
            sleep(SECOND).await;
            read(&cache, "db").await.unwrap();
            let stats = cache.stats();
            assert!(stats.entries <= limits.max_entries && stats.bytes <= limits.max_bytes);
        }
        assert_eq!(cluster.reads(), 21);
    }
}

#[tokio::test(start_paused = true)]
async fn repeated_requests_for_statistics_share_one_scan() {
    let (cluster, cache) = warm(LIMITS).await;
    assert_eq!(cache.stats().entries, 1);
    cluster.put("other", "two");
    read(&cache, "other").await.unwrap();
    assert_eq!(cache.stats().entries, 1);
    sleep(SECOND).await;
    assert_eq!(cache.stats().entries, 2);
}

#[tokio::test(start_paused = true)]
async fn unused_entries_expire() {
    let (_cluster, cache) = warm(LIMITS).await;
    sleep(Duration::from_hours(25)).await;
    assert_eq!(cache.stats().entries, 0);
}

#[tokio::test(start_paused = true)]
async fn more_secrets_than_one_watch_holds_are_followed() {
    let cluster = TestCluster::default();
    let names: Vec<String> = (0..1_010).map(|number| number.to_string()).collect();
    for name in names.iter() {
        cluster.put(name, "one");
    }
    let cache = Cache::start(cluster.client(), LIMITS, &tasks::Supervisor::default().critical());
    join_all(names.iter().map(|name| read(&cache, name))).await;
    sleep(SECOND).await;
    for name in names.iter() {
        cluster.put(name, "two");
    }
    sleep(SECOND).await;
    assert_eq!(cluster.reads(), 2 * names.len());
}

#[tokio::test(start_paused = true)]
async fn refusal_by_name_drops_the_value_that_is_cached_by_arn() {
    let cluster = TestCluster::default();
    cluster.put("db", "one");
    let client = cluster.client();
    let now = Instant::now();
    let name = key("db");
    let arn = key(name.fetch(&client).await.unwrap().arn());
    let stage = Selector::Value { version_id: None, version_stage: Some("AWSCURRENT".to_owned()) };
    let stage = Key::new("db".to_owned(), stage).unwrap();
    for (refused, code, is_retained) in [
        (&name, ErrorCode::AccessDenied, false),
        (&name, ErrorCode::ResourceNotFound, false),
        (&stage, ErrorCode::DecryptionFailure, false),
        (&stage, ErrorCode::ResourceNotFound, true),
    ] {
        let mut store = Store::new(LIMITS, client.holdings().clone());
        for key in [refused, &arn] {
            store.insert(key, store.ticket(now), key.fetch(&client).await.unwrap(), now).unwrap();
        }
        let ticket = store.ticket(now);
        let late = arn.fetch(&client).await.unwrap();
        store.record_failure(refused, &Failure { error: code.into(), kind: FailureKind::Refused }, now);
        assert_eq!(store.fallback(&arn, now).is_some(), is_retained, "{code:?}");
        assert_eq!(store.insert(&arn, ticket, late, now).is_some(), is_retained, "{code:?}");
        assert!(store.is_due(&arn, now));
    }
}

#[tokio::test(start_paused = true)]
async fn revoked_session_that_cannot_be_renewed_drops_all_values() {
    for renewal in [ErrorCode::ServiceUnavailable, ErrorCode::IdentityProviderUnreachable, ErrorCode::AccessDenied] {
        let cluster = TestCluster::default();
        cluster.put("db", "one");
        let client = cluster.client().in_role(client::sessions::AssumeRoleRequest::default()).unwrap();
        let cache = Cache::start(
            client,
            Limits { max_stale: Duration::from_hours(24), ..LIMITS },
            &tasks::Supervisor::default().critical(),
        );
        read(&cache, "db").await.unwrap();
        sleep(SECOND).await;
        cluster.refuse_sessions(Some(renewal));
        cluster.end_sessions();
        sleep(90 * SECOND).await;
        assert_eq!(read(&cache, "db").await, Err(ErrorCode::AccessDenied), "{renewal:?}");
        cluster.refuse_sessions(None);
        sleep(90 * SECOND).await;
        assert_eq!(read(&cache, "db").await.unwrap(), "one");
    }
}

#[tokio::test(start_paused = true)]
async fn secret_is_not_reported_after_its_previous_version_was_served() {
    let (cluster, cache) = warm(LIMITS).await;
    assert!(cluster.last_read_was_watching());
    assert_eq!(cluster.held_version("db"), cluster.version("db"));

    // A program may keep the value for longer than the agent does.
    sleep(Duration::from_hours(25)).await;
    cluster.put("db", "two");
    sleep(2 * SECOND).await;
    assert_eq!(cluster.held_version("db"), None);

    cache.load(key("db")).await.unwrap();
    cluster.put("db", "three");
    sleep(2 * SECOND).await;
    assert_eq!(cluster.held_version("db"), cluster.version("db"));
}

#[tokio::test(start_paused = true)]
async fn reads_are_plain_once_the_watch_is_refused() {
    let cluster = TestCluster::default();
    cluster.put("db", "one");
    cluster.refuse_watches(Some(ErrorCode::Validation));
    let cache = Cache::start(cluster.client(), LIMITS, &tasks::Supervisor::default().critical());
    read(&cache, "db").await.unwrap();
    sleep(2 * SECOND).await;
    assert_eq!(cluster.reads(), 2);
    assert!(!cluster.last_read_was_watching());
}

#[tokio::test(start_paused = true)]
async fn refresh_waits_for_the_target_and_returns_the_pending_version() {
    let (cluster, cache) = warm(LIMITS).await;
    cluster.rotate_until("db", "two", RotationStep::SetSecret);
    let refresh = async |delay| {
        sleep(Duration::from_millis(delay)).await;
        text(&cache.refresh(key("db")).await.unwrap())
    };
    let (found, polls) = tokio::join!(join_all((0..100).map(refresh)), async {
        sleep(SECOND).await;
        let reads = cluster.reads();
        sleep(SECOND).await;
        cluster.rotate_until("db", "two", RotationStep::TestSecret);
        cluster.reads() - reads
    });
    assert!(found.iter().all(|text| text == "two"), "{found:?}");
    assert!(polls <= 12, "{polls}");
    assert_eq!(read(&cache, "db").await.unwrap(), "one");
}
