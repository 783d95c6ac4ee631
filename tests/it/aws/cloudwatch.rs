//! Alarms notify real receivers: a local webhook and a local mail server that the test starts.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::time::Duration;

use proto::monitoring::v1::SetAlarmStateRequest;
use proto::monitoring::v1::monitoring_client::MonitoringClient;
use serde_json::{Value, json};
use tempfile::TempDir;
use testkit::provision::{Provision, source_root};
use testkit::{Canary, Cluster, Program, WAIT_TIMEOUT, scaled, until, until_async};

use crate::support::server::Running;

/// A marker embedded in names, the webhook URL and messages.
const CANARY: &str = "canary-of-alarms";
/// The number of times that the leader is killed.
const KILLS: u64 = 3;
/// The time allowed for a request to be counted in a data point and for that data point's period to end.
const EVALUATION: Duration = Duration::from_secs(180);
const TOPIC: &str = "arn:aws:sns:us-east-1:123456789012:security";

fn script(name: &str) -> String {
    source_root().join("tests/clients").join(name).display().to_string()
}

struct Receivers {
    directory: TempDir,
    ports: Value,
    _running: Running,
}

impl Receivers {
    fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let python = Program::new(Provision::from_environment().unwrap().python().unwrap(), directory.path());
        let running =
            Running::start(&python.args([script("python/receivers.py")]).args([directory.path()]), directory.path());
        let ports =
            until("the receivers to listen", WAIT_TIMEOUT, || Ok(fs::read(directory.path().join("ports.json")).ok()))
                .unwrap();
        Self { ports: serde_json::from_slice(&ports).unwrap(), directory, _running: running }
    }

    /// Starts a cluster that is allowed to send to these receivers.
    fn cluster(&self, nodes: usize) -> Cluster {
        let ca = self.directory.path().join("ca.pem").display().to_string();
        let key = self.directory.path().join("key");
        fs::write(&key, "0123456789abcdef\n").unwrap();
        fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).unwrap();
        let port = &self.ports["smtp"];
        let sender = "from = 'conclave@example.com', allow_domains = ['example.com']";
        let settings = [
            ("CONCLAVE_NOTIFY_ALLOW_HOSTS", "['localhost']"),
            ("CONCLAVE_NOTIFY_ALLOW_LOOPBACK", "true"),
            ("CONCLAVE_NOTIFY_CA", &ca),
            ("CONCLAVE_NOTIFY_SIGNING_KEY_FILE", key.to_str().unwrap()),
            ("CONCLAVE_NOTIFY_SMTP", &format!("{{ address = 'localhost:{port}', ca = '{ca}', {sender} }}")),
        ];
        Cluster::start_with(nodes, &settings).unwrap()
    }

    fn webhook(&self) -> String {
        format!("https://localhost:{}", self.ports["https"])
    }

    fn received(&self, kind: &str) -> Vec<Value> {
        let lines = fs::read_to_string(self.directory.path().join("received")).unwrap_or_default();
        lines
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok())
            .filter(|one| one["kind"] == kind)
            .collect()
    }

    fn wait_for(&self, kind: &str, count: usize, timeout: Duration) -> Vec<Value> {
        until(kind, timeout, || Ok(Some(self.received(kind)).filter(|all| all.len() >= count))).unwrap()
    }
}

fn parsed(text: &Value) -> Value {
    serde_json::from_str(text.as_str().unwrap()).unwrap()
}

/// Runs shell commands with the AWS CLI on `PATH`.
fn shell(cluster: &Cluster, commands: &str) -> testkit::ProcessOutput {
    let programs = cluster.provision().python().unwrap().with_file_name("");
    let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
    cluster.program("/bin/bash").envs([("PATH", path)]).args(["-ec", commands]).run().unwrap()
}

/// Returns the commands under a heading on the manual's alarms page.
fn commands_under(heading: &str) -> String {
    let page = fs::read_to_string(source_root().join("deploy/docs/guides/alarms.md")).unwrap();
    let (_, section) = page.split_once(&format!("\n## {heading}\n")).unwrap();
    section.split_once("```sh\n").unwrap().1.split_once("```").unwrap().0.to_owned()
}

#[ignore = "cluster, python, node, aws-cli"]
#[test]
fn clients_drive_metrics_alarms_topics_and_logs() {
    let receivers = Receivers::start();
    let mut cluster = receivers.cluster(1);
    let story = cluster.python(&[&script("python/alarms.py"), &receivers.webhook(), CANARY]).unwrap();
    let names = story.run().unwrap().json().unwrap();
    assert_eq!(names.as_array().unwrap().len(), 3);
    let javascript = cluster.javascript(&[&script("javascript/describe_alarms.cjs")]).unwrap();
    assert_eq!(javascript.run().unwrap().json().unwrap(), names);
    let rust = cluster.program(cluster.provision().sibling_binary("examples/describe_alarms").unwrap());
    assert_eq!(rust.run().unwrap().json().unwrap(), names);
    let cli_2 = cluster.program(cluster.provision().aws_cli().unwrap());
    let cli_2 =
        cli_2.args(["cloudwatch", "describe-alarms", "--page-size", "2", "--query", "MetricAlarms[].AlarmName"]);
    assert_eq!(cli_2.run().unwrap().json().unwrap(), names);
    assert_eq!(
        shell(&cluster, "aws cloudwatch describe-alarms --query 'MetricAlarms[].AlarmName'").json().unwrap(),
        names
    );

    // Messages are delivered in order, so anything sent by an alarm with disabled actions would arrive before this one.
    shell(&cluster, &format!("aws sns publish --topic-arn {} --message last", TOPIC.replace("security", CANARY)))
        .success()
        .unwrap();
    let (all, picky): (Vec<_>, Vec<_>) =
        receivers.wait_for("post", 7, WAIT_TIMEOUT).into_iter().partition(|post| post["path"] != "/picky");
    assert_eq!(picky.iter().map(|post| &post["body"]).collect::<Vec<_>>(), [&json!(format!("{CANARY} 9"))]);
    let messages: Vec<Value> = all.iter().map(|post| parsed(&post["body"])["Message"].clone()).collect();
    assert_eq!((messages.len(), &messages[5]), (6, &json!("last")));
    assert!(messages[2..5].iter().all(|message| parsed(message)["NewStateReason"] == "told"), "{messages:?}");
    let headers = &all[0]["headers"];
    let body = all[0]["body"].as_str().unwrap();
    assert_eq!(headers["x-amz-sns-message-id"], parsed(&all[0]["body"])["MessageId"]);
    let hmac =
        "import hmac, sys; print('sha256=' + hmac.digest(b'0123456789abcdef', sys.argv[1].encode(), 'sha256').hex())";
    assert_eq!(
        headers["x-conclave-signature"],
        cluster.python(&["-c", hmac, body]).unwrap().run().unwrap().success().unwrap().trim()
    );

    let trail = cluster
        .conclave(["audit", "lookup", "--event", "Subscribe", "--output", "json"])
        .run()
        .unwrap()
        .success()
        .unwrap();
    assert!(trail.contains("sns.amazonaws.com") && !trail.contains("token="), "{trail}");
    let dir = cluster.dir().to_owned();
    cluster.kill_9(&[1]).unwrap();
    let scan = Canary::new([("name", CANARY)]).unwrap().scan([dir]).unwrap();
    assert!(scan.findings.is_empty(), "{:?}", scan.findings);
    cluster.terminate().unwrap();
}

#[ignore = "cluster, python, slow"]
#[test]
fn documented_commands_deliver_notifications() {
    let receivers = Receivers::start();
    let cluster = receivers.cluster(1);
    let recipe = commands_under("Alarm on audit events")
        .replace("https://hooks.example.com/conclave", &(receivers.webhook() + "/flaky"));
    shell(&cluster, &(commands_under("Send an email when a request is denied") + &recipe)).success().unwrap();
    let reads = "
        aws secretsmanager create-secret --name old --secret-string value
        aws secretsmanager delete-secret --secret-id old
        ! aws secretsmanager get-secret-value --secret-id old
        aws iam create-user --user-name mallory
        read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY <<< $(aws iam create-access-key --user-name mallory \
            --query 'AccessKey.[AccessKeyId,SecretAccessKey]' --output text)
        ! aws secretsmanager get-secret-value --secret-id old";
    shell(&cluster, reads).success().unwrap();

    let mail = receivers.wait_for("mail", 1, EVALUATION).remove(0);
    assert_eq!((&mail["to"], &mail["tls"]), (&json!("security@example.com"), &json!(true)));
    assert_eq!(mail["subject"], "ALARM: \"denied-reads\" in US East (N. Virginia)");
    assert!(mail["body"].as_str().unwrap().contains("Threshold Crossed: 1 datapoint [1.0 "), "{mail}");
    let post = receivers.wait_for("post", 1, EVALUATION).remove(0);
    assert_eq!(receivers.received("refused")[0]["body"], post["body"]);
    let message = parsed(&parsed(&post["body"])["Message"]);
    assert_eq!((&message["AlarmName"], &message["NewStateValue"]), (&json!("deleted-secret-read"), &json!("ALARM")));
    assert_eq!((receivers.received("mail").len(), receivers.received("post").len()), (1, 1));

    // The counts include one ListSecrets call by `dev`.
    let report = |form| cluster.conclave(["usage", "report", "--by", "principal", "--output", form]).run().unwrap();
    let rows = report("csv").success().unwrap();
    assert!(rows.starts_with("\u{feff}month,"), "{rows}");
    assert!(
        rows.contains(":root,us-east-1,0,0,0,4,0.00002,USD") && rows.contains("/mallory,us-east-1,0,0,0,1,"),
        "{rows}"
    );
    assert_eq!(report("json").json().unwrap()["ResultsByTime"][0]["Total"]["UnblendedCost"]["Amount"], "0.000025");
    assert!(report("table").success().unwrap().ends_with("so far: 0.000025 USD\n"));
}

#[ignore = "cluster, python"]
#[test]
fn disallowed_receiver_is_never_contacted() {
    let receivers = Receivers::start();
    // The host name is allowed, but resolves to a loopback address.
    let cluster = Cluster::start_with(1, &[("CONCLAVE_NOTIFY_ALLOW_HOSTS", "['localhost']")]).unwrap();
    shell(&cluster, "aws sns create-topic --name security").success().unwrap();
    for endpoint in [receivers.webhook(), receivers.webhook().replace("localhost", "127.0.0.1")] {
        let rejected = shell(
            &cluster,
            &format!("aws sns subscribe --topic-arn {TOPIC} --protocol https --notification-endpoint {endpoint}"),
        );
        assert!(
            rejected.stderr.contains("(InvalidParameter)") && rejected.stderr.contains("notify.allow_hosts"),
            "{}",
            rejected.stderr
        );
    }
    assert_eq!(shell(&cluster, "aws sns list-subscriptions").json().unwrap(), json!({"Subscriptions": []}));
    assert_eq!(receivers.received("connection"), [] as [Value; 0]);
}

#[ignore = "cluster, python"]
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn notification_ids_survive_leader_crashes() {
    let receivers = Receivers::start();
    let cluster = receivers.cluster(3);
    let setup = format!(
        "aws sns create-topic --name security
         aws sns subscribe --topic-arn {TOPIC} --protocol https --notification-endpoint {}
         aws cloudwatch put-metric-alarm --alarm-name flips --namespace Shop --metric-name none --statistic Sum \
             --period 60 --evaluation-periods 1 --threshold 1 --comparison-operator GreaterThanThreshold \
             --treat-missing-data ignore --ok-actions {TOPIC} --alarm-actions {TOPIC}",
        receivers.webhook()
    );
    shell(&cluster, &setup).success().unwrap();
    let kills = scaled(KILLS);
    for round in 0..kills {
        let leader = cluster.leader(None).await.unwrap();
        let request = SetAlarmStateRequest {
            alarm_name: "flips".to_owned(),
            state_value: if round % 2 == 0 { "ALARM" } else { "OK" }.to_owned(),
            state_reason: Some(round.to_string()),
            state_reason_data: None,
        };
        let client = MonitoringClient::new(cluster.channel(leader % 3 + 1).unwrap());
        let set = until_async("the state to be set", WAIT_TIMEOUT, async || {
            Ok(client.clone().set_alarm_state(request.clone()).await.ok())
        });
        // Vary the timing, so that kills land before the change commits, and before, during and after delivery.
        let kill = async {
            tokio::time::sleep(Duration::from_millis(round * 137 % 400)).await;
            cluster.kill_9(&[leader]).unwrap();
        };
        tokio::join!(set, kill).0.unwrap();
        cluster.restart(leader).unwrap();
        cluster.settled().await.unwrap();
    }
    let ids_by_change = || {
        let mut ids: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for envelope in receivers.received("post").iter().map(|post| parsed(&post["body"])) {
            ids.entry(parsed(&envelope["Message"])["NewStateReason"].to_string())
                .or_default()
                .insert(envelope["MessageId"].to_string());
        }
        Ok((ids.len() as u64 == kills).then_some(ids))
    };
    let ids = until("every change to be notified", WAIT_TIMEOUT, ids_by_change).unwrap();
    assert!(ids.values().all(|ids| ids.len() == 1), "{ids:?}");
    let history =
        "aws cloudwatch describe-alarm-history --history-item-type Action --query 'length(AlarmHistoryItems)'";
    assert_eq!(shell(&cluster, history).json().unwrap(), kills);
    cluster.common_digest().await.unwrap();
}
