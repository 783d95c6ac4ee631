//! Collects the final observations from each node, after the faults have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use client::ErrorCode;
use proto::cluster::v1::{DigestRequest, node_digest};
use proto::secrets::v1::ListSecretVersionIdsRequest;
use tokio::time::{Instant, sleep};

use super::context::{Context, RETRY_DELAY, Route};
use super::registers::Register;
use super::secret_call::{Api, Returned, SecretCall, Version};
use super::target::{Failure, Node};
use super::watcher::Watcher;
use super::worker::{Observed, Role, Worker, secret_name};
use crate::guarantees::durability::WriteOutcome;
use crate::guarantees::{digest, watch};

/// How long a node may take to serve requests after the last fault.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a watcher may take to catch up. Nodes confirm a stream every ten seconds.
const WATCH_TIMEOUT: Duration = Duration::from_secs(45);
/// How long a confirmation may have been in transit.
const CONFIRMATION_MARGIN: Duration = Duration::from_secs(2);
/// The number of registers that are read again in one pass while a watcher lags behind.
const MAX_REREADS: usize = 10;
const WATCH_INTERVAL: Duration = Duration::from_millis(250);
/// How long the nodes may take to report digests for the same log index.
const DIGEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Waits until the node in `slot` has acknowledged a write and served a read. Returns how long that took.
pub(super) async fn recover(context: &Arc<Context>, slot: usize) -> Result<Duration, String> {
    let started = Instant::now();
    let mut worker = Worker::new(context, slot, Api::Grpc, Role::Writer);
    let register = context.registers.lock().add(false);
    let mut exists = false;
    let mut is_written = false;
    loop {
        let request = match (is_written, exists) {
            (true, _) => SecretCall::Get(None),
            (false, true) => SecretCall::Put(context.new_version()),
            (false, false) => SecretCall::Create(context.new_version()),
        };
        context.pacer.acquire(1).await;
        let is_late = started.elapsed() > RECOVERY_TIMEOUT;
        match worker.perform(&register, request).await {
            Ok(Observed::Done) => is_written = true,
            Ok(Observed::Mismatch { .. }) if is_late => return Err("it rejects every write".to_owned()),
            Ok(Observed::Mismatch { exists: found }) => exists = found,
            Ok(_) => return Ok(started.elapsed()),
            Err(failure) if is_late || !context.is_transient(&failure) => {
                return Err(format!("it still fails after {} s: {failure}", started.elapsed().as_secs()));
            }
            Err(_) => sleep(RETRY_DELAY).await,
        }
    }
}

/// Reads the current version of every register from the node in `slot`.
pub(super) async fn read_current(context: &Arc<Context>, slot: usize) -> Result<BTreeMap<String, Version>, Failure> {
    let registers = context.registers.lock().all();
    let mut current = BTreeMap::new();
    for register in registers {
        current.extend(read(context, slot, &register).await?.map(|version| (secret_name(context, &register), version)));
    }
    Ok(current)
}

async fn read(context: &Arc<Context>, slot: usize, register: &Register) -> Result<Option<Version>, Failure> {
    let attempt = |_| async {
        Worker::new(context, slot, Api::Grpc, Role::Reader).perform(register, SecretCall::Get(None)).await
    };
    Ok(if let Observed::Current(current) = context.retry(attempt).await? { current } else { None })
}

/// Lists the versions that `node` has of each secret that was written.
///
/// Reading every value would take as long as the run, so one acknowledged version per secret is read. It is left out
/// of the result if its value is missing or wrong.
pub(super) async fn read_versions(
    context: &Context,
    node: &Node,
) -> Result<BTreeMap<String, BTreeSet<Version>>, Failure> {
    let mut acknowledged = BTreeMap::<String, Vec<Version>>::new();
    for write in &context.observations().durability.writes {
        let versions = acknowledged.entry(write.secret.clone()).or_default();
        versions.extend((write.outcome == WriteOutcome::Acknowledged).then_some(write.version));
    }
    let mut stored = BTreeMap::new();
    for (secret, acknowledged) in acknowledged {
        let mut versions = list_versions(context, node, &secret).await?;
        if let Some(sample) = fastrand::choice(acknowledged)
            && !has_value(context, node, &secret, sample).await?
        {
            versions.remove(&sample);
        }
        stored.insert(secret, versions);
    }
    Ok(stored)
}

async fn list_versions(context: &Context, node: &Node, secret: &str) -> Result<BTreeSet<Version>, Failure> {
    let mut request =
        ListSecretVersionIdsRequest { secret_id: secret.to_owned(), include_deprecated: true, ..Default::default() };
    let mut versions = BTreeSet::new();
    loop {
        let page = match context.call_node(node, request.clone()).await {
            Err(failure) if failure.code() == Some(ErrorCode::ResourceNotFound) => return Ok(BTreeSet::new()),
            page => page?,
        };
        for entry in &page.versions {
            let version = Version::from_id(&entry.version_id);
            let created = entry.created_date.and_then(|date| SystemTime::try_from(date).ok());
            versions.extend(version);
            context.observations().dates.created.extend(version.zip(created));
        }
        request.next_token = page.next_token;
        if request.next_token.is_none() {
            return Ok(versions);
        }
    }
}

async fn has_value(context: &Context, node: &Node, secret: &str, version: Version) -> Result<bool, Failure> {
    let request = SecretCall::Get(Some(version));
    match context.retry(|_| context.send(node, Route::Caller(Api::Grpc), secret, request)).await {
        Ok(reply) => Ok(reply.message == Returned::Value(version)),
        Err(failure) if failure.code() == Some(ErrorCode::ResourceNotFound) => Ok(false),
        Err(failure) => Err(failure),
    }
}

/// Waits until a watcher knows the `current` versions, or until its node confirms that nothing more will come.
pub(super) async fn settle_watcher(
    context: &Arc<Context>,
    slot: usize,
    watcher: &Watcher,
    mut current: BTreeMap<String, Version>,
) -> Result<watch::Comparison, String> {
    let deadline = Instant::now() + WATCH_TIMEOUT;
    let mut stable_since = context.now();
    loop {
        let view = watcher.view();
        if let Some(error) = view.error {
            return Err(error);
        }
        let is_confirmed = view.confirmed.is_some_and(|at| at > stable_since + CONFIRMATION_MARGIN);
        let comparison = watch::Comparison { seen: view.versions(), current, changes: view.changes, is_confirmed };
        if comparison.differences().is_empty() {
            return Ok(comparison);
        }
        // A write with an unknown outcome may have taken effect since the last read, so the watcher may be ahead.
        current = reread(context, slot, &comparison).await.map_err(|failure| failure.to_string())?;
        if current != comparison.current {
            stable_since = context.now();
        } else if is_confirmed {
            return Ok(comparison);
        }
        if Instant::now() > deadline {
            return Ok(watch::Comparison { is_confirmed: false, ..comparison });
        }
        sleep(WATCH_INTERVAL).await;
    }
}

async fn reread(
    context: &Arc<Context>,
    slot: usize,
    comparison: &watch::Comparison,
) -> Result<BTreeMap<String, Version>, Failure> {
    let differences = comparison.differences();
    let mut current = comparison.current.clone();
    let mut registers = context.registers.lock().all();
    registers.retain(|register| differences.contains(secret_name(context, register).as_str()));
    for register in registers.iter().take(MAX_REREADS) {
        let name = secret_name(context, register);
        match read(context, slot, register).await? {
            Some(version) => current.insert(name, version),
            None => current.remove(&name),
        };
    }
    Ok(current)
}

/// Requests digests until every member can be compared with the others at some log index.
pub(super) async fn collect_digests(context: &Context) -> digest::Observed {
    let deadline = Instant::now() + DIGEST_TIMEOUT;
    let mut observed = digest::Observed::default();
    loop {
        let nodes = match context.call_any(DigestRequest {}).await {
            Ok(response) => response.nodes,
            Err(failure) => return digest::Observed { obstacle: Some(failure.to_string()), ..observed },
        };
        observed.members = nodes.iter().map(|node| node.id).collect();
        observed.obstacle = None;
        for node in nodes {
            match node.result {
                Some(node_digest::Result::State(state)) => {
                    observed.digests.entry(state.applied).or_default().insert(node.id, hex::encode(state.digest));
                }
                Some(node_digest::Result::Error(error)) => {
                    observed.obstacle = Some(format!("node {}: {error}", node.id))
                }
                None => {}
            }
        }
        if observed.is_conclusive() || Instant::now() > deadline {
            return observed;
        }
        sleep(RETRY_DELAY * 2).await;
    }
}
