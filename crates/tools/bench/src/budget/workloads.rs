//! The most expensive workloads that a tenant can run within the documented limits.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::SystemTime;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::ValueEnum;
use http::{HeaderValue, Request, Response};
use http_body_util::{BodyExt, Full};
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use proto::secrets::v1::secrets_client::SecretsClient;
use proto::secrets::v1::{WatchSecretsRequest, WatchSecretsResponse};
use serde_json::json;
use testkit::webhook::UNRESPONSIVE;
use testkit::{Cluster, SignedClient, Webhook};
use tokio::net::TcpStream;
use tonic::Streaming;
use tonic::transport::Channel;
use types::limits;

const ACCOUNT: &str = "210987654321";
/// A tenant may bind only certificate URIs that contain its account ID.
const CERTIFICATE_URI: &str = "spiffe://bench/210987654321/watcher";
/// Maximum number of watches that the benchmark keeps open.
const WATCHES: usize = 400;

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Workload {
    /// Watches on 1,000 long names each, opened by a user without permissions.
    Watches,
    /// Messages with 131,000 values, sent to 20 subscriptions with maximum-size filter policies.
    FilterPolicies,
    /// A gzip body of 800,000 empty blocks.
    Gzip,
    /// TestMetricFilter with 146 wildcards on a list of 500,000 numbers.
    FilterPattern,
    /// SetAlarmState on an alarm that a chain of 995 composite alarms depends on, each with a 10 KB rule.
    CompositeAlarms,
    /// Reviewing an edit with 520,000 line breaks in the console.
    ConsoleEditor,
    /// Messages to 400 subscriptions whose receivers never respond.
    DeadReceivers,
}

/// A tenant account and the node that it sends requests to.
pub(crate) struct Tenant<'a> {
    cluster: &'a Cluster,
    node: u64,
    client: SignedClient,
    key: [(&'static str, String); 2],
}

/// A request that can be sent repeatedly.
pub(crate) enum Prepared {
    /// Signed requests, sent round-robin.
    Signed {
        client: Box<SignedClient>,
        requests: Vec<Request<Bytes>>,
        sent: AtomicU64,
    },
    Watch {
        channel: Channel,
        open: Mutex<Vec<Streaming<WatchSecretsResponse>>>,
        sent: AtomicU64,
    },
    Console {
        host: String,
        path: String,
        cookie: String,
        form: Bytes,
    },
}

impl<'a> Tenant<'a> {
    pub(crate) fn create(cluster: &'a Cluster, node: u64) -> Result<Self> {
        let created = cluster
            .conclave(["account", "create", "tenant", "--account-id", ACCOUNT, "--output", "json"])
            .run()?
            .json()?;
        let field = |name: &str| {
            created[name].as_str().with_context(|| format!("the account creation output is missing the {name} field"))
        };
        let id = field("access_key_id")?;
        let secret = field("secret_access_key")?;
        let key = [("AWS_ACCESS_KEY_ID", id.to_owned()), ("AWS_SECRET_ACCESS_KEY", secret.to_owned())];
        Ok(Self { cluster, node, client: cluster.signed(node)?.with_key(id, secret), key })
    }

    /// Runs a `conclave` command as the tenant's root user, and returns its output.
    fn conclave(&self, arguments: &[&str]) -> Result<String> {
        let mut command = self.cluster.conclave(arguments).command();
        command.env_remove("CONCLAVE_CERT").env_remove("CONCLAVE_KEY").envs(self.key.clone());
        let output = command.env("CONCLAVE_ENDPOINTS", self.cluster.node(self.node)?.client_addr).output()?;
        ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        Ok(String::from_utf8(output.stdout)?)
    }
}

impl Workload {
    /// Creates the resources that the workload needs. With `quick`, creates only a tenth of the alarms.
    pub(crate) async fn prepare(self, tenant: &Tenant<'_>, webhook: &Webhook, quick: bool) -> Result<Prepared> {
        let client = &tenant.client;
        match self {
            Self::Watches => watches(tenant).await,
            Self::FilterPolicies => filter_policies(client, webhook).await,
            Self::Gzip => gzip(client),
            Self::FilterPattern => filter_pattern(client),
            Self::CompositeAlarms => composite_alarms(client, if quick { 100 } else { 995 }).await,
            Self::ConsoleEditor => console_editor(tenant).await,
            Self::DeadReceivers => dead_receivers(client, webhook).await,
        }
    }
}

impl Prepared {
    /// Signs the requests once. A signature stays valid for longer than any run.
    fn signed(client: SignedClient, requests: impl IntoIterator<Item = Request<Bytes>>) -> Result<Self> {
        let requests =
            requests.into_iter().map(|request| client.sign(request, SystemTime::now())).collect::<Result<_>>()?;
        Ok(Self::Signed { client: Box::new(client), requests, sent: AtomicU64::new(0) })
    }

    /// Sends the request, and fails if the node rejects it.
    pub(crate) async fn send(&self) -> Result<()> {
        match self {
            Self::Signed { client, requests, sent } => {
                let next = usize::try_from(sent.fetch_add(1, Ordering::Relaxed))? % requests.len();
                client.send(requests[next].clone()).await?.success().map(drop)
            }
            Self::Watch { channel, open, sent } => {
                let number = sent.fetch_add(1, Ordering::Relaxed);
                let secret_ids = (0..1_000).map(|name| format!("{:n<512}", format!("{number}-{name}-"))).collect();
                let request = WatchSecretsRequest { secret_ids, ..Default::default() };
                let mut stream = SecretsClient::new(channel.clone()).watch_secrets(request).await?.into_inner();
                stream.message().await?;
                let mut open = open.lock();
                open.truncate(WATCHES - 1);
                open.push(stream);
                Ok(())
            }
            Self::Console { host, path, cookie, form } => {
                let status = post(host, path, cookie, form.clone()).await?.status();
                ensure!(status.is_success(), "the console responded with {status}");
                Ok(())
            }
        }
    }
}

async fn watches(tenant: &Tenant<'_>) -> Result<Prepared> {
    tenant.client.iam("CreateUser", &[("UserName", "watcher")]).await?.success()?;
    let bind = ["iam", "bind-certificate", "--certificate-uri", CERTIFICATE_URI, "--user-name", "watcher"];
    tenant.conclave(&bind)?;
    let channel = tenant.cluster.channel_as(tenant.node, CERTIFICATE_URI)?;
    Ok(Prepared::Watch { channel, open: Mutex::default(), sent: AtomicU64::new(0) })
}

async fn filter_policies(client: &SignedClient, webhook: &Webhook) -> Result<Prepared> {
    let ranges: Vec<_> = (3..360).map(|number| json!({ "numeric": ["=", number] })).collect();
    let policies = [json!({ "a": vec![1; 4_000] }).to_string(), json!({ "a": ranges }).to_string()];
    let mut topic = String::new();
    for (number, policy) in policies.iter().cycle().take(limits::SUBSCRIPTIONS_PER_TOPIC).enumerate() {
        let attributes = [("FilterPolicyScope", "MessageBody"), ("FilterPolicy", policy)];
        topic = client.subscribe("filtered", &webhook.url(&format!("/filtered/{number}")), &attributes).await?;
    }
    let message = json!({ "a": vec![2; 131_000] }).to_string();
    Prepared::signed(
        client.for_sns(),
        [client.for_sns().query_request("Publish", &[("TopicArn", &topic), ("Message", &message)])],
    )
}

fn gzip(client: &SignedClient) -> Result<Prepared> {
    let header = b"\x1f\x8b\x08\0\0\0\0\0\0\x03";
    let four_empty_blocks = b"\x02\x08\x20\x80\x00";
    let body = [header, &four_empty_blocks.repeat(200_000)[..], b"\x03\x00", &[0; 8]].concat();
    let mut request = client.form("PutMetricData", "").map(|_| Bytes::from(body));
    request.headers_mut().insert("content-encoding", HeaderValue::from_static("gzip"));
    Prepared::signed(client.for_cloudwatch(), [request])
}

fn filter_pattern(client: &SignedClient) -> Result<Prepared> {
    let logs = client.for_logs();
    let pattern = format!("{{{}}}", ["$.*=a"; 146].join("||"));
    let body = json!({ "filterPattern": pattern, "logEventMessages": [json!(vec![1; 500_000]).to_string()] });
    let request = logs.request("TestMetricFilter", &body.to_string());
    Prepared::signed(logs, [request])
}

async fn composite_alarms(client: &SignedClient, count: usize) -> Result<Prepared> {
    let put = async |name: &str, rule: &str| {
        client.cloudwatch("PutCompositeAlarm", &[("AlarmName", name), ("AlarmRule", rule)]).await?.success()
    };
    put("b", "FALSE").await?;
    put("c", "TRUE").await?;
    // Each alarm refers to the next one in name order, so that a traversal from the first alarm visits all of them.
    let mut next = "b".to_owned();
    for name in (0..count).rev().map(|number| format!("n{number:03}")) {
        put(&name, &format!("ALARM(b)OR ALARM({next}){}", "OR OK(c)".repeat(1_275))).await?;
        next = name;
    }
    let set = |state| {
        client
            .for_cloudwatch()
            .query_request("SetAlarmState", &[("AlarmName", "b"), ("StateValue", state), ("StateReason", "-")])
    };
    Prepared::signed(client.for_cloudwatch(), ["ALARM", "OK"].map(set))
}

async fn dead_receivers(client: &SignedClient, webhook: &Webhook) -> Result<Prepared> {
    let mut topics = Vec::new();
    for number in 0..400 {
        let topic = format!("topic-{}", number / limits::SUBSCRIPTIONS_PER_TOPIC);
        topics.push(client.subscribe(&topic, &webhook.url(&format!("{UNRESPONSIVE}/{number}")), &[]).await?);
    }
    topics.dedup();
    let publish =
        |topic: &String| client.for_sns().query_request("Publish", &[("TopicArn", topic), ("Message", "news")]);
    Prepared::signed(client.for_sns(), topics.iter().map(publish))
}

async fn console_editor(tenant: &Tenant<'_>) -> Result<Prepared> {
    let secret = json!({ "Name": "edited", "SecretString": "value", "ClientRequestToken": "0".repeat(32) });
    tenant.client.call("CreateSecret", &secret).await?.success()?;
    let link = tenant.conclave(&["console", "--print"])?;
    let host =
        link.strip_prefix("http://").and_then(|rest| rest.split('/').next()).context("no console link was printed")?;
    let (_, query) = link.trim().split_once('?').context("the link has no token")?;
    let signed_in = post(host, "/sign-in", "", format!("do=link&{query}").into()).await?;
    let cookie = signed_in.headers().get("set-cookie").context("the console did not set a cookie")?.to_str()?;
    Ok(Prepared::Console {
        host: host.to_owned(),
        path: format!("/{}/secret?name=edited&tab=value", tenant.cluster.variable("AWS_REGION")?),
        cookie: cookie.split(';').next().unwrap_or_default().to_owned(),
        form: format!("do=review&base={}&text={}", "0".repeat(32), "\n".repeat(520_000)).into(),
    })
}

/// Submits a form to the console, and reads the whole response.
async fn post(host: &str, path: &str, cookie: &str, form: Bytes) -> Result<Response<()>> {
    let (mut sender, connection) = http1::handshake(TokioIo::new(TcpStream::connect(host).await?)).await?;
    tokio::spawn(connection);
    let request = Request::post(path)
        .header("host", host)
        .header("origin", format!("http://{host}"))
        .header("sec-fetch-site", "same-origin")
        .header("content-type", "application/x-www-form-urlencoded")
        .header("cookie", cookie);
    let (head, mut body) = sender.send_request(request.body(Full::new(form))?).await?.into_parts();
    while body.frame().await.transpose()?.is_some() {}
    Ok(Response::from_parts(head, ()))
}
