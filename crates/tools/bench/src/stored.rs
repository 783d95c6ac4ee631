//! Benchmarks the memory and disk overhead of stored data: `cargo xtask bench stored`.
//!
//! `memory` stores an account's maximum number of managed policies, plus long resource policies, and compares the
//! node's memory growth with the size of the policy text. `disk` creates and deletes secrets, waits until the state
//! files shrink or a timeout expires, and compares their size with the state files of an empty cluster.

use std::fs;
use std::io;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use clap::ValueEnum;
use serde_json::json;
use testkit::Cluster;
use testkit::bulk_calls::{Call, Caller, fill};
use testkit::process::resident;
use types::limits;
use uuid::Uuid;

use crate::output::print_line;

/// Maximum memory or disk use, as a multiple of the data size. Higher results are flagged.
const MAX_OVERHEAD: f64 = 2.0;
/// How long to wait for the state files to shrink.
const SHRINK_TIMEOUT: Duration = Duration::from_mins(10);
/// Interval between checks of the state files' size.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Measure the memory used by policies and the disk space left after deleting secrets.
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct Args {
    /// The benchmark to run (default: both).
    #[arg(value_enum)]
    what: Option<Benchmark>,
    /// Number of managed policies, with five versions each.
    #[arg(long, default_value_t = 1_500, value_parser = clap::value_parser!(u16).range(1..=1_500))]
    policies: u16,
    /// Number of secrets with a resource policy of nearly maximum length.
    #[arg(long, default_value_t = 10_000)]
    secrets: u32,
    /// Number of secrets to create and delete.
    #[arg(long, default_value_t = 100_000)]
    deleted: u32,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Benchmark {
    /// Memory used by policies.
    Memory,
    /// Disk space used by the state files.
    Disk,
}

pub(crate) async fn run(args: &Args) -> Result<()> {
    if args.what != Some(Benchmark::Disk) {
        memory(args).await?;
    }
    if args.what != Some(Benchmark::Memory) {
        disk(args).await?;
    }
    Ok(())
}

fn verdict(measurement: usize, allowed: f64) -> &'static str {
    if measurement as f64 <= allowed { "" } else { "  MISSED TARGET" }
}

async fn memory(args: &Args) -> Result<()> {
    let cluster = Cluster::start(1)?;
    let id = cluster.leader(None).await?;
    let root = cluster.signed(id)?;
    let pid = cluster.node(id)?.pid;
    let before = resident(pid)?;

    let managed = |number: u16, version: usize| {
        policy(&format!("policy-{number}-{version}"), limits::MANAGED_POLICY_CHARS, &json!({}))
    };
    let of_secret = |number: u32| {
        let principal = json!({"Principal": {"AWS": "arn:aws:iam::123456789012:root"}});
        policy(&format!("secret-{number}"), limits::RESOURCE_POLICY_CHARS, &principal)
    };
    let mut text = 0;
    let mut first = Vec::new();
    for number in 0..args.policies {
        let document = managed(number, 0);
        text += document.len();
        first.push(Call::iam(
            "CreatePolicy",
            &[("PolicyName", &format!("policy-{number}")), ("PolicyDocument", &document)],
        ));
    }
    fill(&root, first).await?;
    let mut versions = Vec::new();
    for number in 0..args.policies {
        let arn = format!("arn:aws:iam::123456789012:policy/policy-{number}");
        for version in 1..limits::POLICY_VERSIONS {
            let document = managed(number, version);
            text += document.len();
            versions.push(Call::iam("CreatePolicyVersion", &[("PolicyArn", &arn), ("PolicyDocument", &document)]));
        }
    }
    fill(&root, versions).await?;
    fill(&root, (0..args.secrets).map(create).collect()).await?;
    // Work in batches, because these calls take a lot of memory in this process.
    for from in (0..args.secrets).step_by(1_000) {
        let mut calls = Vec::new();
        for number in from..(from + 1_000).min(args.secrets) {
            let document = of_secret(number);
            text += document.len();
            let body = json!({"SecretId": name(number), "ResourcePolicy": document});
            calls.push(Call::secrets("PutResourcePolicy", &body));
        }
        fill(&root, calls).await?;
    }

    let grown = resident(pid)?.saturating_sub(before);
    let allowed = text as f64 * MAX_OVERHEAD;
    print_line(format_args!(
        "{} managed policies with {} versions each and {} secrets with policies: {} MB of policy text; node memory \
         grew by {} MB, {:.2} times the text size{}",
        args.policies,
        limits::POLICY_VERSIONS,
        args.secrets,
        text / 1_000_000,
        grown / 1_000_000,
        grown as f64 / text as f64,
        verdict(grown, allowed)
    ))
}

/// Returns a unique policy of just under `chars` characters.
fn policy(name: &str, chars: usize, members: &serde_json::Value) -> String {
    let mut statement = json!({"Effect": "Allow", "Action": "secretsmanager:GetSecretValue", "Resource": "*"});
    if let (Some(statement), Some(members)) = (statement.as_object_mut(), members.as_object()) {
        statement.extend(members.clone());
    }
    let tenant = |number: usize| format!("{name}-tenant-{number:05}");
    let capacity = chars - statement.to_string().len() - 200;
    let tenants: Vec<_> = (0..capacity / (tenant(0).len() + r#""","#.len())).map(tenant).collect();
    statement["Condition"] = json!({"StringEquals": {"aws:PrincipalTag/tenant": tenants}});
    json!({"Version": "2012-10-17", "Statement": statement}).to_string()
}

fn name(number: u32) -> String {
    format!("stored/{number:06}")
}

fn create(number: u32) -> Call {
    let token = Uuid::new_v4().to_string();
    Call::secrets("CreateSecret", &json!({"Name": name(number), "ClientRequestToken": token, "SecretString": "value"}))
}

async fn disk(args: &Args) -> Result<()> {
    let cluster = Cluster::start(1)?;
    let id = cluster.leader(None).await?;
    let root = cluster.signed(id)?;
    let state = cluster.node(id)?.data_dir.join("state");
    cluster.conclave(["cluster", "snapshot"]).run()?.success()?;
    let empty = size(&state)?;
    let allowed = empty as f64 * MAX_OVERHEAD;
    print_line(format_args!("state files of an empty cluster: {} kB", empty / 1_000))?;

    fill(&root, (0..args.deleted).map(create).collect()).await?;
    cluster.conclave(["cluster", "snapshot"]).run()?.success()?;
    print_line(format_args!("with {} secrets: {} kB", args.deleted, size(&state)? / 1_000))?;
    let delete =
        |number| Call::secrets("DeleteSecret", &json!({"SecretId": name(number), "ForceDeleteWithoutRecovery": true}));
    fill(&root, (0..args.deleted).map(delete).collect()).await?;
    let listed = Caller::new(&root).await?.send(&Call::secrets("ListSecrets", &json!({}))).await?.json()?;
    anyhow::ensure!(listed["SecretList"].as_array().is_some_and(Vec::is_empty), "some secrets were not deleted");

    let deleted = Instant::now();
    let left = loop {
        let left = size(&state)?;
        if left as f64 <= allowed || deleted.elapsed() >= SHRINK_TIMEOUT {
            break left;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    };
    print_line(format_args!(
        "{} s after the last deletion: {} kB, {:.1} times the size in the empty cluster{}",
        deleted.elapsed().as_secs(),
        left / 1_000,
        left as f64 / empty as f64,
        verdict(left, allowed)
    ))
}

/// Returns the disk usage of a directory, in bytes. Scans until two results agree, in case the directory is replaced
/// during a scan.
fn size(dir: &Path) -> Result<usize> {
    let mut seen = size_now(dir)?;
    loop {
        let again = size_now(dir)?;
        if std::mem::replace(&mut seen, again) == again {
            return Ok(again);
        }
    }
}

/// Scans a directory once. Files that disappear during the scan are skipped.
fn size_now(dir: &Path) -> Result<usize> {
    use std::os::unix::fs::MetadataExt;
    let Some(entries) = ignore_not_found(fs::read_dir(dir))? else { return Ok(0) };
    let mut total = 0;
    for entry in entries {
        let entry = entry?;
        total += match ignore_not_found(entry.metadata())? {
            Some(metadata) if metadata.is_dir() => size_now(&entry.path())?,
            Some(metadata) => usize::try_from(metadata.blocks() * 512)?,
            None => 0,
        };
    }
    Ok(total)
}

fn ignore_not_found<T>(found: io::Result<T>) -> io::Result<Option<T>> {
    match found {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map(Some),
    }
}
