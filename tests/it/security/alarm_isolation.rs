//! An account can neither delay nor forge another account's alarms.

use std::fs;

use serde_json::json;
use testkit::provision::source_root;
use testkit::webhook::{REJECTED, Received, SIGNING_KEY, UNRESPONSIVE};
use testkit::{Canary, Cluster, SignedClient, WAIT_TIMEOUT, Webhook, until_async};

struct Fixture {
    cluster: Cluster,
    webhook: Webhook,
    first: SignedClient,
    tenant: SignedClient,
}

impl Fixture {
    async fn start() -> Self {
        let webhook = Webhook::start().await.unwrap();
        let cluster = webhook.cluster(1).unwrap();
        let key = cluster.conclave(["account", "create", "tenant", "--output", "json"]).run().unwrap().json().unwrap();
        let first = cluster.signed(1).unwrap();
        let tenant = first.with_key(key["access_key_id"].as_str().unwrap(), key["secret_access_key"].as_str().unwrap());
        Self { cluster, webhook, first, tenant }
    }

    /// Subscribes a webhook path to a topic, creating the topic if necessary. Returns the topic ARN.
    async fn subscribe(&self, client: &SignedClient, topic: &str, path: &str, attributes: &[(&str, &str)]) -> String {
        client.subscribe(topic, &self.webhook.url(path), attributes).await.unwrap()
    }

    async fn wait_for(&self, prefix: &str, count: usize) -> Vec<Received> {
        let look = async || Ok(Some(self.webhook.received(prefix)).filter(|all| all.len() >= count));
        until_async(prefix, WAIT_TIMEOUT, look).await.unwrap()
    }

    /// Runs the manual's verification example and returns whether it accepts `request` as a message from `topic`.
    fn verifies(&self, request: &Received, topic: &str) -> bool {
        let page = fs::read_to_string(source_root().join("deploy/docs/guides/alarms.md")).unwrap();
        let example = page.split_once("```python\n").unwrap().1.split_once("```").unwrap().0;
        let call = "import json, sys\nkey, topic, headers, body = sys.argv[1:]\n\
                    print(json.dumps(verify(key.encode(), topic, json.loads(headers), body.encode())))";
        let headers = request.headers.iter().map(|(name, value)| (name.to_string(), json!(value.to_str().unwrap())));
        let headers = serde_json::Value::Object(headers.collect()).to_string();
        let python =
            self.cluster.python(&["-c", &format!("{example}\n{call}"), SIGNING_KEY, topic, &headers, &request.body]);
        python.unwrap().run().unwrap().json().unwrap() == true
    }
}

async fn publish(client: &SignedClient, topic: &str, message: &str) {
    client.sns("Publish", &[("TopicArn", topic), ("Message", message)]).await.unwrap().success().unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unresponsive_receivers_do_not_delay_other_accounts() {
    let fixture = Fixture::start().await;
    let mut topics = Vec::new();
    let mut security = String::new();
    for number in 0..160 {
        let topic = format!("topic-{}", number / 20);
        let path = format!("{UNRESPONSIVE}/{number}");
        topics.push(fixture.subscribe(&fixture.tenant, &topic, &path, &[]).await);
    }
    for number in 0..10 {
        security = fixture.subscribe(&fixture.first, "security", &format!("/healthy/{number}"), &[]).await;
    }
    topics.dedup();
    for topic in &topics {
        publish(&fixture.tenant, topic, "news").await;
    }
    fixture.wait_for(UNRESPONSIVE, 32).await;
    publish(&fixture.first, &security, "alarm").await;
    fixture.wait_for("/healthy", 10).await;
    // With a shared queue, most of the tenant's delivery attempts would have had to time out first.
    assert!(fixture.webhook.received(UNRESPONSIVE).len() < 100);
}

#[ignore = "cluster, python"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raw_message_cannot_impersonate_another_account() {
    let fixture = Fixture::start().await;
    let security = fixture.subscribe(&fixture.first, "security", "/genuine", &[]).await;
    let own = fixture.subscribe(&fixture.tenant, "own", "/raw", &[("RawMessageDelivery", "true")]).await;
    publish(&fixture.first, &security, "alarm").await;
    let genuine = fixture.wait_for("/genuine", 1).await.remove(0);
    publish(&fixture.tenant, &own, &genuine.body).await;
    publish(&fixture.tenant, &own, "plain").await;
    let raw = fixture.wait_for("/raw", 2).await;

    let has_body_signature = |request: &Received| request.headers.contains_key("x-conclave-signature");
    assert_eq!([&genuine, &raw[0], &raw[1]].map(has_body_signature), [true, false, true]);
    assert!(fixture.verifies(&genuine, &security) && fixture.verifies(&raw[0], &own));
    for name in ["x-amz-sns-topic-arn", "x-amz-sns-message-id", "x-conclave-timestamp"] {
        let mut altered = genuine.clone();
        let value = genuine.headers[name].to_str().unwrap();
        altered.headers.insert(name, format!("0{value}").parse().unwrap());
        assert!(!fixture.verifies(&altered, altered.headers["x-amz-sns-topic-arn"].to_str().unwrap()), "{name}");
    }
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn filter_policy_over_budget_delivers_and_is_reported() {
    let fixture = Fixture::start().await;
    let policy =
        json!({ "a": (0..300).map(|number| json!({ "numeric": ["=", number] })).collect::<Vec<_>>() }).to_string();
    let attributes = [("FilterPolicyScope", "MessageBody"), ("FilterPolicy", &policy), ("RawMessageDelivery", "true")];
    let topic = fixture.subscribe(&fixture.tenant, "own", "/filtered", &attributes).await;
    let large = json!({ "a": vec![-1; 20_000] }).to_string();
    for message in [r#"{"a":-1}"#, &large, r#"{"a":7}"#] {
        publish(&fixture.tenant, &topic, message).await;
    }
    let bodies: Vec<_> = fixture.wait_for("/filtered", 2).await.into_iter().map(|request| request.body).collect();
    assert!(bodies == [&large, r#"{"a":7}"#]);
    let reported = until_async("the metric", WAIT_TIMEOUT, async || {
        let listed = fixture.tenant.cloudwatch("ListMetrics", &[("MetricName", "UnfilteredMessages")]).await?;
        Ok(listed.element("MetricName").ok().map(drop))
    });
    reported.await.unwrap();
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn round_robin_evaluation_reaches_every_alarm() {
    let fixture = Fixture::start().await;
    for (client, path) in [(&fixture.first, "/first"), (&fixture.tenant, "/tenant")] {
        let topic = fixture.subscribe(client, "alarms", path, &[]).await;
        let put = async |name: &str, rule: &str| {
            let parameters = [("AlarmName", name), ("AlarmRule", rule), ("AlarmActions.member.1", &topic)];
            client.cloudwatch("PutCompositeAlarm", &parameters).await.unwrap().success().unwrap();
        };
        put("base", "FALSE").await;
        for number in 0..40 {
            put(&format!("parent-{number}"), "ALARM(base)").await;
        }
        put("base", "TRUE").await;
    }
    for path in ["/first", "/tenant"] {
        assert_eq!(fixture.wait_for(path, 41).await.len(), 41);
    }
}

/// Creates an alarm that fires immediately. Its notification contains `description`.
async fn fire(client: &SignedClient, topic: &str, description: &str) {
    let alarm = [
        ("AlarmName", "a"),
        ("AlarmRule", "TRUE"),
        ("AlarmDescription", description),
        ("AlarmActions.member.1", topic),
    ];
    client.cloudwatch("PutCompositeAlarm", &alarm).await.unwrap().success().unwrap();
}

/// Waits until the history reports a failed action and a metric counts it, and returns the summary.
async fn reported_failure(client: &SignedClient, metric: &str) -> String {
    let query = [("HistoryItemType", "Action"), ("AlarmTypes.member.1", "CompositeAlarm")];
    let reported = until_async("the report", WAIT_TIMEOUT, async || {
        let listed = client.cloudwatch("ListMetrics", &[("MetricName", metric)]).await?;
        let history = client.cloudwatch("DescribeAlarmHistory", &query).await?;
        Ok(listed.element("MetricName").and(history.element("HistorySummary")).ok().map(str::to_owned))
    });
    reported.await.unwrap()
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejected_message_is_reported_and_blocks_nothing() {
    let fixture = Fixture::start().await;
    let topic = fixture.subscribe(&fixture.tenant, "alarms", "/picky", &[]).await;
    fire(&fixture.tenant, &topic, REJECTED).await;
    fixture.wait_for("/picky", 1).await;
    publish(&fixture.tenant, &topic, "later").await;
    assert!(fixture.wait_for("/picky", 2).await[1].body.contains("later"));
    let summary = reported_failure(&fixture.tenant, "UndeliveredMessages").await;
    assert!(summary.starts_with("Failed to execute action") && summary.ends_with("400 Bad Request"), "{summary}");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_without_notify_settings_reports_the_failure() {
    let Fixture { mut cluster, webhook, first, .. } = Fixture::start().await;
    let topic = first.subscribe("alarms", &webhook.url("/"), &[]).await.unwrap();
    cluster.terminate().unwrap();
    let restarted = Cluster::start_in(cluster.dir(), &["--nodes", "1"]).unwrap();
    let client = restarted.signed(1).unwrap();
    fire(&client, &topic, "description").await;
    let summary = reported_failure(&client, "DelayedMessages").await;
    assert!(summary.starts_with("Failed to execute action") && summary.contains("[notify]"), "{summary}");
}

#[ignore = "cluster"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn url_password_reaches_only_the_receiver() {
    const PASSWORD: &str = "canary-of-webhooks";
    let Fixture { cluster, webhook, first, .. } = &Fixture::start().await;
    let url = webhook.url("?a=1").replace("://", &format!("://ann:{PASSWORD}@"));
    let topic = first.subscribe("alarms", &url, &[]).await.unwrap();
    for message in [REJECTED, "news"] {
        publish(first, &topic, message).await;
    }
    let request = until_async("the request", WAIT_TIMEOUT, async || Ok(webhook.received("/").into_iter().nth(1)));
    assert_eq!(request.await.unwrap().headers["authorization"], "Basic YW5uOmNhbmFyeS1vZi13ZWJob29rcw==");

    let listed = first.sns("ListSubscriptions", &[]).await.unwrap();
    assert_eq!(listed.element("Endpoint").unwrap(), url.replace(PASSWORD, "****"));
    let arn = [("SubscriptionArn", listed.element("SubscriptionArn").unwrap())];
    let attributes = first.sns("GetSubscriptionAttributes", &arn).await.unwrap().body;
    let trail = cluster.conclave(["audit", "lookup", "--event", "Subscribe", "--output", "json"]).run().unwrap();
    let trail = trail.success().unwrap();
    assert!(attributes.contains("ann:****@") && trail.contains("endpointHost") && !trail.contains(PASSWORD));
    cluster.kill_9(&[1]).unwrap();
    let scan = Canary::new([("password", PASSWORD)]).unwrap().scan([cluster.dir().to_owned()]).unwrap();
    assert!(scan.findings.is_empty(), "{:?}", scan.findings);
}
