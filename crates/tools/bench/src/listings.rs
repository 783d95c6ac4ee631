//! Benchmarks `access list FOLDER/`, and `secret list` by a caller that has only a grant: `cargo xtask bench listings`.
//!
//! Both run with a tenth of the secrets and then with all of them. The identities stay the same.

use std::ops::Range;
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use testkit::bulk_calls::{Call, fill};
use testkit::process::cpu_ticks;
use testkit::{Cluster, Program, SignedClient};
use uuid::Uuid;

use crate::output::{print_line, verdict};

/// The number of subfolders, and of values of the `team` tag.
const TEAMS: u32 = 20;
/// Clock ticks per second in Linux's /proc.
const TICKS: f64 = 100.0;
/// Upper limits: the growth of the CPU time for ten times the secrets, and the seconds of one listing.
const GROWTH_TARGET: f64 = 15.0;
const SECONDS_TARGET: f64 = 2.0;

/// Measure how the listings of a folder's access and of a developer's secrets scale.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// Number of secrets in the folder.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u32).range(200..=100_000))]
    secrets: u32,
    /// Number of users and roles.
    #[arg(long, default_value_t = 500, value_parser = clap::value_parser!(u32).range(5..=2_000))]
    identities: u32,
    /// Number of runs of each listing at each size.
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1_000))]
    runs: u32,
}

/// The mean cost of one listing, in seconds.
struct Cost {
    node_cpu: f64,
    elapsed: f64,
}

pub(crate) async fn run(args: &Args) -> Result<()> {
    let cluster = Cluster::start(1)?;
    let node = cluster.leader(None).await?;
    let root = cluster.signed(node)?;
    create_identities(&root, args.identities).await?;
    let access_list = cluster.conclave(["access", "list", "prod/"]);
    let secret_list = as_developer(&cluster, cluster.conclave(["secret", "list", "prod/"]))?;
    let pid = cluster.node(node)?.pid;

    let mut costs = Vec::new();
    for added in [0..args.secrets / 10, args.secrets / 10..args.secrets] {
        let secrets = usize::try_from(added.end)?;
        create_secrets(&root, added).await?;
        let is_analyzed = |output: &str| output.contains("user/developer") && !output.contains("not analyzed");
        let of_access = measure(&access_list, pid, args.runs, is_analyzed)?;
        let of_secrets = measure(&secret_list, pid, args.runs, |output| output.lines().count() == secrets)?;
        costs.push([of_access, of_secrets]);
    }

    for (index, name) in ["access list prod/", "secret list prod/, with only a grant"].into_iter().enumerate() {
        let small = &costs[0][index];
        let large = &costs[1][index];
        print_line(format_args!("{name} ({} identities)", args.identities))?;
        for (secrets, Cost { node_cpu, elapsed }) in [(args.secrets / 10, small), (args.secrets, large)] {
            let verdict = verdict(*elapsed <= SECONDS_TARGET);
            print_line(format_args!(
                "  {secrets} secrets: {node_cpu:.3} s of node CPU, {elapsed:.2} s elapsed{verdict}"
            ))?;
        }
        let growth = large.node_cpu / small.node_cpu;
        print_line(format_args!("  {growth:.1} times the CPU{}", verdict(growth <= GROWTH_TARGET)))?;
    }
    Ok(())
}

fn measure(listing: &Program, pid: u32, runs: u32, is_complete: impl Fn(&str) -> bool) -> Result<Cost> {
    let ticks = cpu_ticks(pid)?;
    let began = Instant::now();
    for _ in 0..runs {
        let output = tokio::task::block_in_place(|| listing.run())?.success()?;
        ensure!(is_complete(&output), "a listing is incomplete");
    }
    let elapsed = began.elapsed().as_secs_f64() / f64::from(runs);
    Ok(Cost { node_cpu: (cpu_ticks(pid)? - ticks) as f64 / TICKS / f64::from(runs), elapsed })
}

/// Creates a user with only a grant of the folder, and makes `command` run as that user.
fn as_developer(cluster: &Cluster, command: Program) -> Result<Program> {
    cluster.conclave(["iam", "create-user", "developer"]).run()?.success()?;
    cluster.conclave(["access", "grant", "prod/", "--to", "developer"]).run()?.success()?;
    let created = cluster.conclave(["iam", "create-access-key", "developer", "--output", "json"]).run()?.json()?;
    let field = |name: &str| created["AccessKey"][name].as_str().context("no access key was returned");
    Ok(command.envs([
        ("CONCLAVE_CERT", ""),
        ("CONCLAVE_KEY", ""),
        ("AWS_ACCESS_KEY_ID", field("AccessKeyId")?),
        ("AWS_SECRET_ACCESS_KEY", field("SecretAccessKey")?),
    ]))
}

async fn create_secrets(root: &SignedClient, numbers: Range<u32>) -> Result<()> {
    let create = |number: u32| {
        let team = format!("team{}", number % TEAMS);
        let body = json!({
            "Name": format!("prod/{team}/{number}"),
            "ClientRequestToken": Uuid::new_v4().to_string(),
            "SecretString": "value",
            "Tags": [{"Key": "team", "Value": team}, {"Key": "serial", "Value": number.to_string()}],
        });
        Call::secrets("CreateSecret", &body)
    };
    fill(root, numbers.map(create).collect()).await
}

/// Creates users and roles in turn. None has access to the whole folder, which would end its analysis at once.
async fn create_identities(root: &SignedClient, count: u32) -> Result<()> {
    let principal = json!({"AWS": "*"});
    let trust = document(&json!({"Effect": "Deny", "Principal": principal, "Action": "sts:AssumeRole"}));
    let mut identities = Vec::new();
    let mut policies = Vec::new();
    for number in 0..count {
        let name = format!("identity{number}");
        let policy = document(&statements(number));
        let inline = |key| [(key, name.as_str()), ("PolicyName", "own"), ("PolicyDocument", policy.as_str())];
        if number % 2 == 0 {
            identities.push(Call::iam("CreateUser", &[("UserName", &name)]));
            policies.push(Call::iam("PutUserPolicy", &inline("UserName")));
        } else {
            identities.push(Call::iam("CreateRole", &[("RoleName", &name), ("AssumeRolePolicyDocument", &trust)]));
            policies.push(Call::iam("PutRolePolicy", &inline("RoleName")));
        }
    }
    fill(root, identities).await?;
    fill(root, policies).await
}

/// Returns one of five common policies.
fn statements(number: u32) -> Value {
    let arn = |names: &str| format!("arn:aws:secretsmanager:*:*:secret:{names}");
    let reads =
        |names: &str| json!({"Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": arn(names)});
    let same_team = json!({"StringEquals": {"aws:ResourceTag/team": "${aws:PrincipalTag/team}"}});
    match number % 5 {
        0 => json!([
            {"Effect": "Allow", "Action": "secretsmanager:*", "Resource": "*"},
            {"Effect": "Deny", "Action": "secretsmanager:*", "Resource": arn("prod/*")},
        ]),
        1 => json!({"Effect": "Allow", "Action": "secretsmanager:*", "Resource": "*", "Condition": same_team}),
        2 => reads(&format!("prod/team{}/*", number / 5 % TEAMS)),
        3 => reads(&format!("prod/team{}/{number}-??????", number % TEAMS)),
        _ => reads("dev/*"),
    }
}

fn document(statements: &Value) -> String {
    json!({"Version": "2012-10-17", "Statement": statements}).to_string()
}
