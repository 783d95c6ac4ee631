//! Benchmarks the resources that a single request can consume: `cargo xtask bench budget`.
//!
//! `work` sends the most expensive requests that the limits allow to the leader of a cluster of single-threaded nodes,
//! while polling the leader's health check. `memory` sends large requests with invalid credentials and measures the
//! node's memory growth. `tenants` measures how one account's load affects another account's alarms.

mod tenants;
mod workloads;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use clap::ValueEnum;
use http::{HeaderValue, Request};
use proto::secrets::v1::CreateSecretRequest;
use proto::secrets::v1::secrets_client::SecretsClient;
use serde_json::json;
use testkit::process::resident;
use testkit::{Cluster, SignedClient, expensive_requests, requests};
use tokio::task::{JoinHandle, JoinSet};
use types::limits;

use crate::output::print_line;
use workloads::Workload;

const NODES: usize = 3;
const USER: &str = "costly";
/// Interval between health checks.
const HEALTH_INTERVAL: Duration = Duration::from_millis(5);
/// Interval between samples of a node's memory.
const SAMPLE_INTERVAL: Duration = Duration::from_millis(5);
/// Upper limits for health check latency and for a node's memory growth in bytes.
const HEALTH_TARGET: Duration = Duration::from_millis(200);
const MEMORY_TARGET: usize = 200_000_000;

/// Measure the impact of expensive requests and how much memory unauthenticated clients can consume.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// The benchmark to run (default: all).
    #[arg(value_enum)]
    what: Option<Benchmark>,
    /// Number of concurrent expensive requests.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    costly: u16,
    /// Number of expensive requests of each kind.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    requests: u16,
    /// Number of secrets that the expensive requests scan.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    secrets: u16,
    /// Number of concurrent large unauthenticated requests.
    #[arg(long, default_value_t = 96, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    strangers: u16,
    /// Duration of each `tenants` workload, in seconds.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=240))]
    seconds: u16,
    /// Run only these `tenants` workloads.
    #[arg(long, value_enum, value_delimiter = ',')]
    only: Vec<Workload>,
    /// Get a quick estimate, with one round of expensive requests and fewer alarms.
    #[arg(long)]
    quick: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Benchmark {
    /// CPU time.
    Work,
    /// Memory use.
    Memory,
    /// Isolation between tenants.
    Tenants,
}

pub(crate) async fn run(args: &Args) -> Result<()> {
    let is_selected = |what| args.what.is_none_or(|selected| selected == what);
    if is_selected(Benchmark::Work) {
        work(args).await?;
    }
    if is_selected(Benchmark::Memory) {
        memory(args).await?;
    }
    if is_selected(Benchmark::Tenants) {
        tenants::run(args).await?;
    }
    Ok(())
}

/// One kind of expensive request.
struct Kind {
    what: &'static str,
    client: SignedClient,
    operation: &'static str,
    body: String,
    user_agent: String,
}

async fn work(args: &Args) -> Result<()> {
    let cluster = Cluster::start(NODES)?;
    let leader = cluster.leader(None).await?;
    let root = cluster.signed(leader)?;
    let names: Vec<String> = (0..args.secrets).map(|number| format!("costly/{number:05}")).collect();
    for name in &names {
        let created = root.call("CreateSecret", &expensive_requests::secret(name)).await?;
        ensure!(created.status.is_success(), "CreateSecret: {}", created.body);
    }
    let user = user(&root).await?;
    let ids: Vec<&String> = names.iter().take(limits::BATCH_SECRETS).collect();
    let agent = "a".repeat(expensive_requests::USER_AGENT_CHARS);
    let kind = |what, client: &SignedClient, operation, body: serde_json::Value, user_agent: &str| Kind {
        what,
        client: client.clone(),
        operation,
        body: body.to_string(),
        user_agent: user_agent.to_owned(),
    };
    let kinds = [
        kind("ListSecrets, filters", &root, "ListSecrets", json!({"Filters": expensive_requests::filters()}), "bench"),
        kind(
            "ListSecrets, filters, by date",
            &root,
            "ListSecrets",
            json!({"Filters": expensive_requests::filters(), "SortBy": "last-changed-date"}),
            "bench",
        ),
        kind(
            "BatchGetSecretValue, filters",
            &root,
            "BatchGetSecretValue",
            json!({"Filters": expensive_requests::filters()}),
            "bench",
        ),
        kind("BatchGetSecretValue, policy", &user, "BatchGetSecretValue", json!({"SecretIdList": ids}), &agent),
    ];
    print_line(format_args!(
        "{} concurrent expensive requests to the leader, {NODES} single-threaded nodes, {} secrets",
        args.costly, args.secrets
    ))?;
    for kind in kinds {
        measure(&cluster, leader, Arc::new(kind), args).await?;
    }
    Ok(())
}

/// Creates a user whose policy is expensive to evaluate.
async fn user(root: &SignedClient) -> Result<SignedClient> {
    let done = |response: testkit::signed_client::AwsResponse| {
        ensure!(response.status.is_success(), "{}", response.body);
        Ok(response)
    };
    done(root.iam("CreateUser", &[("UserName", USER)]).await?)?;
    let policy = expensive_requests::policy().to_string();
    let put = [("UserName", USER), ("PolicyName", "costly"), ("PolicyDocument", policy.as_str())];
    done(root.iam("PutUserPolicy", &put).await?)?;
    let key = done(root.iam("CreateAccessKey", &[("UserName", USER)]).await?)?;
    Ok(root.with_key(key.element("AccessKeyId")?, key.element("SecretAccessKey")?))
}

async fn measure(cluster: &Cluster, leader: u64, kind: Arc<Kind>, args: &Args) -> Result<()> {
    let before = leadership(cluster, leader).await?;
    let pulse = HealthPoller::start(cluster.signed(leader)?);
    let rounds = if args.quick { 1 } else { args.requests.div_ceil(args.costly) };
    let started = Instant::now();
    let mut clients = JoinSet::new();
    for _ in 0..args.costly {
        let kind = kind.clone();
        clients.spawn(async move {
            let mut slowest = Duration::ZERO;
            let mut last = String::new();
            for _ in 0..rounds {
                let mut request = kind.client.request(kind.operation, &kind.body);
                request.headers_mut().insert("user-agent", HeaderValue::from_str(&kind.user_agent)?);
                let request = kind.client.sign(request, SystemTime::now())?;
                let sent_at = Instant::now();
                let response = kind.client.send(request).await?;
                slowest = slowest.max(sent_at.elapsed());
                last = format!("{} {}", response.status.as_u16(), response.error_code());
            }
            anyhow::Ok((slowest, last))
        });
    }
    let mut slowest = Duration::ZERO;
    let mut last = String::new();
    for ended in clients.join_all().await {
        let ended = ended?;
        slowest = slowest.max(ended.0);
        last = ended.1;
    }
    let took = started.elapsed();
    let health = pulse.stop().await?;
    let after = leadership(cluster, leader).await?;
    let meets_target = before == after && health.slowest <= HEALTH_TARGET;
    print_line(format_args!(
        "{:<32} {took:>8.1?}, slowest response {slowest:.1?} ({}); /healthz {} times, median {:.1?}, slowest \
         {:.1?}; leader {} in term {}, previously {} in term {}{}",
        kind.what,
        last.trim(),
        health.count,
        health.median,
        health.slowest,
        after.0,
        after.1,
        before.0,
        before.1,
        if meets_target { "" } else { "  MISSED TARGET" },
    ))
}

/// Returns the current leader's ID and the Raft term on node `leader`.
async fn leadership(cluster: &Cluster, leader: u64) -> Result<(u64, u64)> {
    let now = cluster.leader(None).await?;
    let nodes = cluster.status(None).await?.context("no node is reachable")?;
    let facts = nodes.into_iter().find(|node| node.id == leader).and_then(|node| node.facts);
    Ok((now, facts.context("the leader is unreachable")?.term))
}

/// A background task that polls a node's health check.
struct HealthPoller {
    stop: Arc<AtomicBool>,
    task: JoinHandle<Result<Vec<Duration>>>,
}

struct Health {
    count: usize,
    median: Duration,
    slowest: Duration,
}

impl HealthPoller {
    fn start(node: SignedClient) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let stopped = stop.clone();
        let task = tokio::spawn(async move {
            let mut connection = node.connect().await?;
            let mut times = Vec::new();
            while !stopped.load(Ordering::Relaxed) {
                let request = Request::get("/healthz").header("host", "localhost").body(Bytes::new())?;
                let started = Instant::now();
                let response = connection.send(request).await?;
                times.push(started.elapsed());
                ensure!(response.status.is_success(), "/healthz: {}", response.status);
                tokio::time::sleep(HEALTH_INTERVAL).await;
            }
            Ok(times)
        });
        Self { stop, task }
    }

    async fn stop(self) -> Result<Health> {
        self.stop.store(true, Ordering::Relaxed);
        let mut times = self.task.await??;
        times.sort_unstable();
        let slowest = times.last().copied();
        let median = times.get(times.len() / 2).copied();
        Ok(Health {
            count: times.len(),
            median: median.unwrap_or_default(),
            slowest: slowest.context("no health check completed")?,
        })
    }
}

/// The API that a request is sent to.
#[derive(Clone, Copy, Debug)]
enum Format {
    SecretsManager,
    Kms,
    Iam,
    Sts,
    Grpc,
}

async fn memory(args: &Args) -> Result<()> {
    print_line(format_args!(
        "{} concurrent requests of {} bytes each, with invalid credentials",
        args.strangers,
        limits::REQUEST_BODY_BYTES
    ))?;
    for has_quorum in [true, false] {
        for format in [Format::SecretsManager, Format::Kms, Format::Iam, Format::Sts, Format::Grpc] {
            // Use a fresh cluster for each API, because a process may retain freed memory.
            let grown = peak_growth(format, has_quorum, args).await?;
            let quorum = if has_quorum { "with a quorum" } else { "without a quorum" };
            let verdict = if grown <= MEMORY_TARGET { "" } else { "  MISSED TARGET" };
            print_line(format_args!(
                "{:<16} {quorum:<18} the node grew by {:>4} MB{verdict}",
                format!("{format:?}"),
                grown / 1_000_000
            ))?;
        }
    }
    Ok(())
}

/// Returns a node's peak memory growth, in bytes, under unauthenticated requests.
async fn peak_growth(format: Format, has_quorum: bool, args: &Args) -> Result<usize> {
    let cluster = Cluster::start(NODES)?;
    cluster.settled().await?;
    let target = cluster.leader(None).await?;
    let unauthenticated = (0..args.strangers)
        .map(|_| UnauthenticatedClient::new(&cluster, target, format))
        .collect::<Result<Vec<_>>>()?;
    if !has_quorum {
        for other in cluster.ids()?.into_iter().filter(|id| *id != target) {
            cluster.pause(other)?;
        }
    }
    let pid = cluster.node(target)?.pid;
    let before = resident(pid)?;
    let mut sent = JoinSet::new();
    for outsider in unauthenticated {
        sent.spawn(outsider.send());
    }
    let mut max = before;
    while !sent.is_empty() {
        max = max.max(resident(pid)?);
        // The responses do not matter. Some requests are rejected for lack of capacity.
        while sent.try_join_next().is_some() {}
        tokio::time::sleep(SAMPLE_INTERVAL).await;
    }
    Ok(max - before)
}

/// A client with a large request and invalid credentials.
enum UnauthenticatedClient {
    Signed(Box<(SignedClient, Request<Bytes>)>),
    Certified(Box<SecretsClient<tonic::transport::Channel>>, Box<CreateSecretRequest>),
}

impl UnauthenticatedClient {
    fn new(cluster: &Cluster, node: u64, format: Format) -> Result<Self> {
        let invented = cluster.signed(node)?.with_key("AKIAINVENTEDINVENTED", "invented");
        let capacity = limits::REQUEST_BODY_BYTES;
        let json = |start: &str, end: &str| {
            let entries = (capacity - start.len() - end.len()) / "{},".len();
            format!("{start}{}{{}}{end}", "{},".repeat(entries - 1))
        };
        let (client, request) = match format {
            Format::SecretsManager => {
                let request = invented.request("CreateSecret", &json(r#"{"Name":"s","Tags":["#, "]}"));
                (invented, request)
            }
            Format::Kms => {
                let kms = invented.kms();
                let request = kms.request("CreateKey", &json(r#"{"Tags":["#, "]}"));
                (kms, request)
            }
            Format::Iam => form(&invented.for_iam(), "CreateUser", "2010-05-08"),
            Format::Sts => form(&invented.for_sts(), "AssumeRole", "2011-06-15"),
            Format::Grpc => {
                let channel = cluster.channel_as(node, "spiffe://nobody/at-all")?;
                // Each empty tag takes two bytes on the wire.
                let mut request = requests::create_secret("s", "token", "value");
                request.tags = vec![proto::secrets::v1::Tag::default(); capacity / 2 - 100];
                return Ok(Self::Certified(Box::new(SecretsClient::new(channel)), Box::new(request)));
            }
        };
        let request = client.sign(request, SystemTime::now())?;
        Ok(Self::Signed(Box::new((client, request))))
    }

    async fn send(self) -> Result<()> {
        match self {
            Self::Signed(signed) => {
                let (client, request) = *signed;
                client.send(request).await.map(drop)
            }
            Self::Certified(mut client, request) => Ok(client.create_secret(*request).await.map(drop)?),
        }
    }
}

/// Builds a form with as many long parameters as the limits allow.
fn form(client: &SignedClient, action: &str, version: &str) -> (SignedClient, Request<Bytes>) {
    let mut form = format!("Action={action}&Version={version}");
    let capacity = limits::REQUEST_BODY_BYTES / limits::FORM_PARAMETERS;
    for number in 1.. {
        let name = format!("&Tags.member.{number}.a.b.c.d.e=");
        let parameter = format!("{name}{}", "v".repeat(capacity.saturating_sub(name.len())));
        if form.len() + parameter.len() > limits::REQUEST_BODY_BYTES {
            break;
        }
        form.push_str(&parameter);
    }
    let request = client.form(action, &form);
    (client.clone(), request)
}
