use std::sync::Arc;

use axum::Router;
use axum::routing::post;
use net::ListenerLimits;
use parking_lot::Mutex;
use serde_json::json;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use super::*;
use crate::audit::sinks::testing::{TestTrail, request_ids, server_tls};

/// A sink, and a collector whose status is a function of the request.
struct Fixture {
    trail: TestTrail,
    sink: HttpsSink,
    feed: Feed,
    accepted: Arc<Mutex<String>>,
}

impl Fixture {
    async fn new(status: impl Fn(&HeaderMap, &str) -> u16 + Clone + Send + Sync + 'static) -> Self {
        let trail = TestTrail::new();
        let (ca, tls) = server_tls();
        let accepted = Arc::<Mutex<String>>::default();
        let store = accepted.clone();
        let collect = move |headers: HeaderMap, body: String| {
            let status = StatusCode::from_u16(status(&headers, &body)).unwrap();
            if status.is_success() {
                store.lock().push_str(&body);
            }
            std::future::ready(status)
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let config = json!({
            "url": format!("https://{}/", listener.local_addr().unwrap()),
            "ca": trail.write("ca.pem", ca.to_pem().0),
            "authorization_file": trail.write("token", "Bearer old\n"),
        });
        let app = Router::new().route("/", post(collect));
        let _server = net::serve(listener, Arc::new(tls), app, ListenerLimits::client(), CancellationToken::new());
        let sink = HttpsSink::new(serde_json::from_value(config).unwrap()).unwrap();
        let feed = trail.feed();
        Self { trail, sink, feed, accepted }
    }

    /// Delivers until the feed is empty or a step fails.
    async fn deliver(&mut self) -> anyhow::Result<()> {
        while self.sink.step(&mut self.feed).await.inspect_err(|_| self.feed.rewind())? != Step::Idle {}
        Ok(())
    }

    fn distinct_ids(&self) -> Vec<String> {
        let mut ids = request_ids(&self.accepted.lock());
        ids.sort();
        ids.dedup();
        ids
    }

    /// Returns the lag and the numbers of skipped and shortened records.
    fn counters(&self) -> [u64; 3] {
        let progress = self.feed.progress();
        [progress.lag(&self.trail.trail), progress.skipped(), progress.shortened()]
    }
}

#[tokio::test]
async fn batches_shrink_to_the_collectors_limit() {
    let mut fixture = Fixture::new(|_, body| if body.len() > 5_000 { 413 } else { 200 }).await;
    let ids = fixture.trail.add_many("a", 60).await;
    fixture.deliver().await.unwrap();
    assert_eq!(request_ids(&fixture.accepted.lock()), ids);
    assert_eq!(fixture.counters(), [0, 0, 0]);

    fixture.trail.add("large", 8_000).await;
    fixture.deliver().await.unwrap();
    assert_eq!(fixture.distinct_ids().last().unwrap(), "large");
    assert_eq!(fixture.counters(), [0, 0, 1]);
}

#[tokio::test]
async fn rejected_records_are_skipped_and_counted() {
    let mut fixture = Fixture::new(|_, body| if body.contains("poison") { 400 } else { 200 }).await;
    let mut valid = Vec::new();
    for prefix in ["a", "b"] {
        fixture.trail.add_many("poison", 2).await;
        valid.extend(fixture.trail.add_many(prefix, 5).await);
    }
    fixture.trail.add("poison", 0).await;
    fixture.deliver().await.unwrap();
    assert_eq!(fixture.distinct_ids(), valid);
    assert_eq!(fixture.counters(), [0, 5, 0]);
}

#[tokio::test]
async fn misconfigured_collector_loses_no_records() {
    let status = Arc::new(Mutex::new(200));
    let current = status.clone();
    let mut fixture = Fixture::new(move |_, _| *current.lock()).await;
    let mut ids = fixture.trail.add_many("a", 1).await;
    fixture.deliver().await.unwrap();
    ids.extend(fixture.trail.add_many("b", 3).await);
    for failure in [301, 400, 401, 403, 404, 405, 413, 415, 422, 429, 500, 503] {
        *status.lock() = failure;
        let error = fixture.deliver().await.unwrap_err().to_string();
        assert!(error.contains(&failure.to_string()), "{error}");
        assert_eq!(fixture.counters(), [3, 0, 0], "{failure}");
    }
    *status.lock() = 204;
    fixture.deliver().await.unwrap();
    assert_eq!(request_ids(&fixture.accepted.lock()), ids);
}

#[tokio::test]
async fn replaced_token_applies_without_restart() {
    let mut fixture = Fixture::new(|headers, _| if headers[AUTHORIZATION] == "Bearer new" { 200 } else { 401 }).await;
    let ids = fixture.trail.add_many("a", 1).await;
    assert!(!format!("{:?}", fixture.deliver().await.unwrap_err()).contains("Bearer"));
    fixture.trail.write("token", "\u{feff}Bearer new\r\n");
    fixture.deliver().await.unwrap();
    assert_eq!(fixture.distinct_ids(), ids);
}
