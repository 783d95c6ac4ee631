//! Compares GetSecretValue throughput in two scenarios on one three-node cluster: `cargo xtask bench policies` and the
//! second part of `cargo xtask bench crypto`.
//!
//! The scenarios run back to back in pairs, in alternating order, so that background load affects both. The output
//! shows the medians and the median of the per-pair ratios.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;
use client::identity::{
    AttachUserPolicyRequest, BindCertificateRequest, CreatePolicyRequest, CreateUserRequest, Identity,
};
use proto::secrets::v1::secrets_client::SecretsClient;
use serde_json::json;
use testkit::{Cluster, requests};
use tokio::task::JoinSet;
use tonic::transport::Channel;
use uuid::Uuid;

use crate::statistics::upper_median;

const NODES: usize = 3;
/// Number of concurrent requests while creating the secrets.
const WRITERS: usize = 16;
/// The user gets the maximum number of attached policies, with 200 statements in total.
const POLICIES: usize = 10;
const STATEMENTS: usize = 20;
const USER: &str = "reader";
const CERTIFICATE: &str = "spiffe://bench/reader";

/// Compare GetSecretValue throughput in two scenarios.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// What differs between the two scenarios.
    #[arg(long, value_enum, hide = true)]
    of: Subject,
    /// Number of run pairs.
    #[arg(long, default_value_t = 15, value_parser = clap::value_parser!(u64).range(1..=1_000))]
    pairs: u64,
    /// Duration of each run, in seconds.
    #[arg(long, default_value_t = 4, value_parser = clap::value_parser!(u64).range(1..=600))]
    seconds: u64,
    /// Number of concurrent requests.
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u64).range(1..=10_000))]
    clients: u64,
    /// Number of secrets to read in each scenario.
    #[arg(long, default_value_t = 1_000, value_parser = clap::value_parser!(u64).range(1..=1_000_000))]
    secrets: u64,
    /// Size of each secret value, in bytes.
    #[arg(long, default_value_t = 1_024, value_parser = clap::value_parser!(u64).range(1..=65_536))]
    value_bytes: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Subject {
    /// A customer managed key versus the default key.
    Keys,
    /// A user with 200 policy statements versus the account root.
    Policies,
}

struct Scenario {
    what: &'static str,
    /// The name prefix of the scenario's secrets.
    group: &'static str,
    clients: Vec<SecretsClient<Channel>>,
}

/// Two scenarios to compare.
struct Pair {
    usual: Scenario,
    other: Scenario,
    /// Minimum throughput of `other`, as a fraction of `usual`.
    bar: f64,
}

pub(crate) async fn run(args: &Args) -> Result<()> {
    let cluster = Cluster::start(NODES)?;
    let pair = match args.of {
        Subject::Keys => keys(&cluster, args).await?,
        Subject::Policies => policies(&cluster, args).await?,
    };
    for scenario in [&pair.usual, &pair.other] {
        // Warm up, because the first read of each day writes the last-accessed date.
        read_throughput(scenario, args).await?;
    }
    let mut usual = Vec::new();
    let mut other = Vec::new();
    let mut ratios = Vec::new();
    for number in 0..args.pairs {
        let (one, two) = match number % 2 {
            0 => {
                let one = read_throughput(&pair.usual, args).await?;
                (one, read_throughput(&pair.other, args).await?)
            }
            _ => {
                let two = read_throughput(&pair.other, args).await?;
                (read_throughput(&pair.usual, args).await?, two)
            }
        };
        usual.push(one);
        other.push(two);
        ratios.push(two / one);
    }
    let ratio = upper_median(ratios);
    let bar = pair.bar;
    let verdict = if ratio >= bar { "" } else { "  MISSED TARGET" };
    let mut out = std::io::stdout().lock();
    writeln!(
        out,
        "GetSecretValue of {} bytes, {} clients, {NODES} nodes, median of {} pairs of {} s",
        args.value_bytes, args.clients, args.pairs, args.seconds
    )?;
    writeln!(out, "{:<32} {:>8.0} /s", pair.usual.what, upper_median(usual))?;
    writeln!(
        out,
        "{:<32} {:>8.0} /s, {ratio:.3} of baseline (target {bar}){verdict}",
        pair.other.what,
        upper_median(other)
    )?;
    Ok(())
}

async fn keys(cluster: &Cluster, args: &Args) -> Result<Pair> {
    let clients = cluster.ids()?.iter().map(|id| cluster.secrets(*id)).collect::<Result<Vec<_>>>()?;
    let kms = cluster.signed(*cluster.ids()?.first().context("the cluster has no nodes")?)?.kms();
    let created = kms.call("CreateKey", &json!({})).await?;
    ensure!(created.status.is_success(), "{}", created.body);
    let created = created.json()?;
    let key = created["KeyMetadata"]["KeyId"].as_str().context("CreateKey returned no key ID")?;
    fill(&clients, args, "default", None).await?;
    fill(&clients, args, "customer", Some(key)).await?;
    Ok(Pair {
        usual: Scenario { what: "the default key", group: "default", clients: clients.clone() },
        other: Scenario { what: "a customer managed key", group: "customer", clients },
        bar: 0.95,
    })
}

async fn policies(cluster: &Cluster, args: &Args) -> Result<Pair> {
    let ids = cluster.ids()?;
    let root = ids.iter().map(|id| cluster.secrets(*id)).collect::<Result<Vec<_>>>()?;
    fill(&root, args, "read", None).await?;
    create_reader(&cluster.client()?.identity()).await?;
    let user = ids.iter().map(|id| Ok(SecretsClient::new(cluster.channel_as(*id, CERTIFICATE)?)));
    Ok(Pair {
        usual: Scenario { what: "root", group: "read", clients: root },
        other: Scenario { what: "a user with 200 statements", group: "read", clients: user.collect::<Result<_>>()? },
        bar: 0.9,
    })
}

/// Creates a user whose last policy statement allows the read.
async fn create_reader(identity: &Identity) -> Result<()> {
    let user_name = USER.to_owned();
    identity.create_user(CreateUserRequest { user_name: user_name.clone(), ..Default::default() }).await?;
    for policy in 0..POLICIES {
        let statements: Vec<_> = (0..STATEMENTS)
            .map(|number| {
                let is_last = (policy, number) == (POLICIES - 1, STATEMENTS - 1);
                let group = if is_last { "read".to_owned() } else { format!("team{policy}-{number}") };
                let resource = format!("arn:aws:secretsmanager:*:*:secret:{group}/*");
                json!({"Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": resource})
            })
            .collect();
        let document = json!({"Version": "2012-10-17", "Statement": statements}).to_string();
        let request = CreatePolicyRequest {
            policy_name: format!("policy-{policy}"),
            policy_document: document,
            ..Default::default()
        };
        let created = identity.create_policy(request).await?.policy.context("CreatePolicy returned no policy")?;
        let attach = AttachUserPolicyRequest { user_name: user_name.clone(), policy_arn: created.arn };
        identity.attach_user_policy(attach).await?;
    }
    let certificate_uri = CERTIFICATE.to_owned();
    let bind = BindCertificateRequest { certificate_uri, user_name: Some(user_name), ..Default::default() };
    identity.bind_certificate(bind).await?;
    Ok(())
}

fn name(group: &str, number: u64) -> String {
    format!("{group}/{number}")
}

/// Creates the secrets of a group.
async fn fill(clients: &[SecretsClient<Channel>], args: &Args, group: &'static str, key: Option<&str>) -> Result<()> {
    let value: Arc<str> = "v".repeat(usize::try_from(args.value_bytes)?).into();
    let mut writers = JoinSet::new();
    for (writer, client) in clients.iter().cycle().take(WRITERS).enumerate() {
        let mut client = client.clone();
        let value = value.clone();
        let key = key.map(str::to_owned);
        let numbers = (writer as u64..args.secrets).step_by(WRITERS);
        writers.spawn(async move {
            for number in numbers {
                let token = Uuid::new_v4().to_string();
                let mut request = requests::create_secret(&name(group, number), &token, &value);
                request.kms_key_id.clone_from(&key);
                client.create_secret(request).await?;
            }
            anyhow::Ok(())
        });
    }
    while let Some(ended) = writers.join_next().await {
        ended??;
    }
    Ok(())
}

/// Reads secrets for one run and returns the reads per second.
async fn read_throughput(scenario: &Scenario, args: &Args) -> Result<f64> {
    let run = Duration::from_secs(args.seconds);
    let group = scenario.group;
    let reads = Arc::new(AtomicUsize::new(0));
    let began = Instant::now();
    let mut readers = JoinSet::new();
    for (client, first) in scenario.clients.iter().cycle().zip(0..args.clients) {
        let mut client = client.clone();
        let reads = reads.clone();
        let secrets = args.secrets;
        readers.spawn(async move {
            let mut number = first;
            while began.elapsed() < run {
                number = (number + 97) % secrets;
                client.get_secret_value(requests::secret_value(&name(group, number), None)).await?;
                reads.fetch_add(1, Ordering::Relaxed);
            }
            anyhow::Ok(())
        });
    }
    while let Some(ended) = readers.join_next().await {
        ended??;
    }
    Ok(f64::from(u32::try_from(reads.load(Ordering::Relaxed))?) / began.elapsed().as_secs_f64())
}
