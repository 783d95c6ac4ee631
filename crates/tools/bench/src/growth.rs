//! Benchmarks how a node's CPU time per call grows with ten times as much data: `cargo xtask bench growth`.
//!
//! Each operation runs alternately against two single-node clusters. The benchmark measures the CPU time of the node's
//! threads, not wall-clock time, so other load on the machine has little effect. Each measured ratio is shown next to
//! the ratio expected from the operation's inherent complexity.
//!
//! The first read of a secret also stores its last-accessed date. Repeated reads are measured after that, and first
//! reads have their own row.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::{Value, json};
use testkit::bulk_calls::{Call, Caller, fill};
use testkit::{Cluster, SignedClient, expensive_requests};
use types::limits;
use uuid::Uuid;

use crate::output::print_line;
use crate::statistics::upper_median;

/// The data set sizes to compare, as multiples of `--size`.
const SCALES: [usize; 2] = [1, 10];
/// Number of secrets per user. Secret listings are longer than user listings.
const SECRETS_PER_USER: usize = 10;
/// Number of secrets with long attributes, for word searches.
const WORDY_SECRETS: usize = 10;
/// A ratio is flagged if it exceeds the expected ratio by more than this factor.
const TOLERANCE: f64 = 1.5;
/// The pause between measurements. CPU time includes the node's background work, so the measurements of a fast
/// operation must span more time than one checkpoint or audit archive run.
const ROUND_PAUSE: Duration = Duration::from_millis(500);
const ALLOW_ALL: &str = r#"{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"*","Resource":"*"}}"#;

/// Measure how CPU time per call grows with ten times as much data.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of users in the smaller cluster.
    ///
    /// The cluster has the same number of grants, MFA devices and so on, and ten times as many secrets.
    #[arg(long, default_value_t = 490, value_parser = clap::value_parser!(u16).range(20..=490))]
    size: u16,
    /// Number of measurements per operation; the median is reported.
    #[arg(long, default_value_t = 9, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    rounds: u16,
    /// Number of calls per measurement.
    #[arg(long, default_value_t = 20, value_parser = clap::value_parser!(u16).range(1..=1_000))]
    calls: u16,
}

pub(crate) async fn run(args: &Args) -> Result<()> {
    let first_reads = (usize::from(args.rounds) + 1) * usize::from(args.calls);
    ensure!(
        first_reads + limits::BATCH_SECRETS <= usize::from(args.size) * SECRETS_PER_USER,
        "there are too few secrets for {first_reads} first reads: increase --size, or use fewer rounds or calls"
    );
    let mut subjects = Vec::new();
    for scale in SCALES {
        print_line(format_args!("creating a cluster with {} users", usize::from(args.size) * scale))?;
        subjects.push(Subject::new(usize::from(args.size), scale).await?);
    }
    print_line(format_args!("{:<54} {:>9} {:>9} {:>6} {:>7}", "CPU ms per call", "1x", "10x", "ratio", "needed"))?;
    let operations = subjects.iter().map(|subject| subject.operations.len()).min().unwrap_or(0);
    for number in 0..operations {
        measure(&mut subjects, number, args).await?;
    }
    Ok(())
}

struct Operation {
    what: &'static str,
    /// The growth ratio expected from the operation's inherent complexity.
    needed: f64,
    caller: usize,
    calls: Calls,
}

enum Calls {
    /// The same calls every time. Usually a single one.
    Repeated(Vec<Call>),
    /// A GetSecretValue call for a secret that has not been read before.
    FirstRead,
}

/// A cluster filled with test data.
struct Subject {
    // Dropping this stops the cluster.
    _cluster: Cluster,
    pid: u32,
    callers: Vec<Caller>,
    operations: Vec<Operation>,
    /// The number of the first secret that has not been read. Repeated reads use the secrets with the highest numbers.
    unread: usize,
}

/// Indexes into a subject's `callers`.
const ROOT: usize = 0;
/// A user who has many grants and a policy that allows everything.
const READER: usize = 1;
/// A user with many grants and no policies.
const GRANTED: usize = 2;

impl Subject {
    async fn new(size: usize, scale: usize) -> Result<Self> {
        let cluster = Cluster::start(1)?;
        let id = cluster.leader(None).await?;
        let root = cluster.signed(id)?;
        let count = size * scale;
        let reader = user(&root, "reader").await?;
        let granted = user(&root, "granted").await?;
        let mut caller = Caller::new(&root).await?;
        let everything = [("UserName", "reader"), ("PolicyName", "all"), ("PolicyDocument", ALLOW_ALL)];
        caller.send(&Call::iam("PutUserPolicy", &everything)).await?;
        let key = caller.send(&Call::kms("CreateKey", &json!({}))).await?.json()?;
        let key = key["KeyMetadata"]["KeyId"].as_str().context("CreateKey returned no key ID")?.to_owned();
        caller.send(&Call::iam("CreateGroup", &[("GroupName", "all")])).await?;
        let policy = Call::iam("CreatePolicy", &[("PolicyName", "shared"), ("PolicyDocument", ALLOW_ALL)]);
        let policy = caller.send(&policy).await?.element("Arn")?.to_owned();
        for calls in setup_calls(count, &key, &policy) {
            fill(&root, calls).await?;
        }
        let markers = Markers::find(&mut caller, &policy).await?;
        let operations = operations(count, scale, &key, &policy, &markers);
        let callers = vec![caller, Caller::new(&reader).await?, Caller::new(&granted).await?];
        Ok(Self { pid: cluster.node(id)?.pid, _cluster: cluster, callers, operations, unread: 0 })
    }

    /// Runs an operation `times` times and returns the node's mean CPU time per run.
    async fn cpu_per_call(&mut self, number: usize, times: u16) -> Result<Duration> {
        let operation = self.operations.get(number).context("no such operation")?;
        let caller = self.callers.get_mut(operation.caller).context("no such caller")?;
        let before = cpu_time(self.pid)?;
        match &operation.calls {
            Calls::Repeated(calls) => {
                for call in std::iter::repeat_n(calls, times.into()).flatten() {
                    caller.send(call).await?;
                }
            }
            Calls::FirstRead => {
                for _ in 0..times {
                    caller
                        .send(&Call::secrets("GetSecretValue", &json!({"SecretId": secret_name(self.unread)})))
                        .await?;
                    self.unread += 1;
                }
                // The node may still hold the dates. It stores them before it describes a secret.
                caller
                    .send(&Call::secrets("DescribeSecret", &json!({"SecretId": secret_name(self.unread - 1)})))
                    .await?;
            }
        }
        Ok(cpu_time(self.pid)?.saturating_sub(before) / u32::from(times))
    }
}

fn secret_name(number: usize) -> String {
    format!("secret/{number:06}")
}

async fn user(root: &SignedClient, name: &str) -> Result<SignedClient> {
    let mut caller = Caller::new(root).await?;
    caller.send(&Call::iam("CreateUser", &[("UserName", name)])).await?;
    let key = caller.send(&Call::iam("CreateAccessKey", &[("UserName", name)])).await?;
    Ok(root.with_key(key.element("AccessKeyId")?, key.element("SecretAccessKey")?))
}

/// Returns the batches of calls that fill a cluster. Each batch depends on the earlier ones.
fn setup_calls(count: usize, key: &str, policy: &str) -> Vec<Vec<Call>> {
    let users = || (0..count).map(|number| format!("user-{number:05}"));
    let secret = |number: usize| {
        json!({
            "Name": secret_name(number),
            "ClientRequestToken": Uuid::new_v4().to_string(),
            "SecretString": "value",
            "KmsKeyId": key,
        })
    };
    let grant = |grantee: &str, number: usize| {
        json!({
            "KeyId": key,
            "GranteePrincipal": format!("arn:aws:iam::123456789012:user/{grantee}"),
            "Operations": ["Encrypt", "Decrypt"],
            "Constraints": {"EncryptionContextSubset": {"tenant": number.to_string()}},
        })
    };
    let grants = ["reader", "granted"].into_iter().flat_map(|to| (0..count).map(move |number| (to, number)));
    vec![
        users().map(|name| Call::iam("CreateUser", &[("UserName", &name)])).collect(),
        users().map(|name| Call::iam("AddUserToGroup", &[("GroupName", "all"), ("UserName", &name)])).collect(),
        users().map(|name| Call::iam("AttachUserPolicy", &[("PolicyArn", policy), ("UserName", &name)])).collect(),
        users().map(|name| Call::iam("CreateVirtualMFADevice", &[("VirtualMFADeviceName", &name)])).collect(),
        grants.map(|(to, number)| Call::kms("CreateGrant", &grant(to, number))).collect(),
        (0..count * SECRETS_PER_USER).map(|number| Call::secrets("CreateSecret", &secret(number))).collect(),
        (0..WORDY_SECRETS)
            .map(|number| Call::secrets("CreateSecret", &expensive_requests::secret(&format!("wordy/{number}"))))
            .collect(),
    ]
}

/// The pagination markers of each listing's last page.
struct Markers {
    users: Option<String>,
    members: Option<String>,
    holders: Option<String>,
    devices: Option<String>,
}

impl Markers {
    async fn find(caller: &mut Caller, policy: &str) -> Result<Self> {
        Ok(Self {
            users: last_marker(caller, "ListUsers", &[]).await?,
            members: last_marker(caller, "GetGroup", &[("GroupName", "all")]).await?,
            holders: last_marker(caller, "ListEntitiesForPolicy", &[("PolicyArn", policy)]).await?,
            devices: last_marker(caller, "ListVirtualMFADevices", &[]).await?,
        })
    }
}

async fn last_marker(caller: &mut Caller, operation: &'static str, of: &[(&str, &str)]) -> Result<Option<String>> {
    let mut marker: Option<String> = None;
    loop {
        match caller.send(&page(operation, of, marker.as_ref())).await?.element("Marker") {
            Ok(next) => marker = Some(next.to_owned()),
            Err(_) => return Ok(marker),
        }
    }
}

fn page(operation: &'static str, of: &[(&str, &str)], marker: Option<&String>) -> Call {
    let marker = marker.map(|marker| ("Marker", marker.as_str()));
    let parameters: Vec<_> = of.iter().copied().chain([("MaxItems", "100")]).chain(marker).collect();
    Call::iam(operation, &parameters)
}

fn operations(count: usize, scale: usize, key: &str, policy: &str, markers: &Markers) -> Vec<Operation> {
    let one = |what, caller, call| Operation { what, needed: 1.0, caller, calls: Calls::Repeated(vec![call]) };
    let last = count * SECRETS_PER_USER - 1;
    let secret = secret_name(last);
    let batch: Vec<_> = (0..limits::BATCH_SECRETS).map(|number| secret_name(last - number)).collect();
    let context = json!({"tenant": (count - 1).to_string(), "purpose": "growth"});
    let encrypt = json!({"KeyId": key, "Plaintext": "dmFsdWU=", "EncryptionContext": context});
    let sorted = |by: &str| Call::secrets("ListSecrets", &json!({"SortBy": by, "MaxResults": 100}));
    let filters = expensive_requests::filters();
    let values: Vec<&Value> = filters[0]["Values"].as_array().into_iter().flatten().take(scale).collect();
    let wordy = json!({"Filters": [{"Key": "name", "Values": ["wordy/"]}, {"Key": "all", "Values": values}]});
    let put = json!({"SecretId": secret, "Tags": [{"Key": "a", "Value": "b"}]});
    vec![
        Operation {
            what: "ListSecrets, word search with 1 and 10 filter values",
            needed: 10.0,
            caller: ROOT,
            calls: Calls::Repeated(vec![Call::secrets("ListSecrets", &wordy)]),
        },
        one("ListSecrets by last-changed-date", ROOT, sorted("last-changed-date")),
        one("ListSecrets by last-accessed-date", ROOT, sorted("last-accessed-date")),
        one("ListSecrets by name", ROOT, sorted("name")),
        one(
            "GetSecretValue by a user with grants, repeated",
            READER,
            Call::secrets("GetSecretValue", &json!({"SecretId": secret})),
        ),
        one(
            "BatchGetSecretValue of 20 by a user with grants",
            READER,
            Call::secrets("BatchGetSecretValue", &json!({"SecretIdList": batch})),
        ),
        one("Encrypt, allowed by a policy, user has grants", READER, Call::kms("Encrypt", &encrypt)),
        one("Encrypt, allowed by one of the grants", GRANTED, Call::kms("Encrypt", &encrypt)),
        one("TagResource", ROOT, Call::secrets("TagResource", &put)),
        one("ListUsers, last page", ROOT, page("ListUsers", &[], markers.users.as_ref())),
        one("GetGroup, last page", ROOT, page("GetGroup", &[("GroupName", "all")], markers.members.as_ref())),
        one(
            "ListEntitiesForPolicy, last page",
            ROOT,
            page("ListEntitiesForPolicy", &[("PolicyArn", policy)], markers.holders.as_ref()),
        ),
        one("ListVirtualMFADevices, last page", ROOT, page("ListVirtualMFADevices", &[], markers.devices.as_ref())),
        one("GetPolicy of a policy attached to all users", ROOT, Call::iam("GetPolicy", &[("PolicyArn", policy)])),
        one("GetAccountSummary", ROOT, Call::iam("GetAccountSummary", &[])),
        Operation {
            what: "CreateUser and DeleteUser",
            needed: 1.0,
            caller: ROOT,
            calls: Calls::Repeated(
                ["CreateUser", "DeleteUser"].map(|of| Call::iam(of, &[("UserName", "passing")])).to_vec(),
            ),
        },
        Operation {
            what: "GetSecretValue by a user with grants, first read",
            needed: 1.0,
            caller: READER,
            calls: Calls::FirstRead,
        },
    ]
}

async fn measure(subjects: &mut [Subject], number: usize, args: &Args) -> Result<()> {
    let mut times = vec![Vec::new(); subjects.len()];
    // Warm up: the first calls unwrap keys and parse policies.
    for subject in subjects.iter_mut() {
        subject.cpu_per_call(number, args.calls).await?;
    }
    for _ in 0..args.rounds {
        tokio::time::sleep(ROUND_PAUSE).await;
        for (subject, times) in subjects.iter_mut().zip(&mut times) {
            times.push(subject.cpu_per_call(number, args.calls).await?.as_secs_f64() * 1_000.0);
        }
    }
    let medians: Vec<f64> = times.into_iter().map(upper_median).collect();
    let [small, large] = medians[..] else { bail!("expected two clusters") };
    let operation = subjects.first().and_then(|subject| subject.operations.get(number));
    let Operation { what, needed, .. } = operation.context("no such operation")?;
    let ratio = large / small;
    let verdict = if ratio <= needed * TOLERANCE { "" } else { "  GROWS TOO FAST" };
    print_line(format_args!("{what:<54} {small:>9.2} {large:>9.2} {ratio:>6.2} {needed:>7}{verdict}"))
}

/// Returns the total CPU time of a process's threads, with nanosecond resolution.
fn cpu_time(pid: u32) -> Result<Duration> {
    let mut nanoseconds = 0;
    for thread in fs::read_dir(format!("/proc/{pid}/task"))? {
        // Skip threads that have exited since the listing.
        let Ok(times) = fs::read_to_string(thread?.path().join("schedstat")) else { continue };
        nanoseconds += times.split_whitespace().next().context("schedstat is empty")?.parse::<u64>()?;
    }
    Ok(Duration::from_nanos(nanoseconds))
}
