//! A write load that tracks the outcome of each write, and helpers to read everything back.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, bail};
use proto::secrets::v1::secrets_client::SecretsClient;
use testkit::oracle::ObservedSecret;
use testkit::outcome::as_rejection;
use testkit::{Cluster, Oracle, Ticks, WAIT_TIMEOUT, WriteFailure, classify_failure, requests, until_async};
use tokio::task::JoinSet;
use tonic::Status;
use tonic::transport::Channel;
use uuid::Uuid;

/// The timeout for one attempt. It exceeds the server's deadline, so that the server's own error arrives first.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(15);
/// The maximum number of versions per secret, which is below the quota for recent versions.
const VERSIONS: usize = 60;
/// The number of attempts per write for writers that retry.
const ATTEMPTS: usize = 30;
/// The delay after a failed attempt, so that writers do not spin on a node that is down.
const RETRY_DELAY: Duration = Duration::from_millis(100);
/// The retryable error from a node without a leader.
const UNAVAILABLE: &str = "ServiceUnavailable";
/// The number of concurrent requests when reading everything back.
const READERS: usize = 16;
/// The number of secrets shared by all writers. Each has capacity for [`SHARED_WRITES`] writes per writer.
const SHARED: usize = 20;
const SHARED_WRITES: usize = 3;
/// One write in N goes to a shared secret.
const SHARED_EVERY: usize = 10;

/// Writers that run until stopped.
pub(crate) struct Load {
    writers: JoinSet<Oracle>,
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
    ticks: Ticks,
    shared: Oracle,
}

impl Load {
    /// Starts `writers` writers, each of which sends to the nodes round-robin. Half of them retry with the same token
    /// when the outcome of a write is unknown; the rest leave it unknown.
    pub(crate) async fn start(cluster: &Cluster, writers: usize) -> Result<Self> {
        let nodes = cluster.ids()?.iter().map(|id| cluster.secrets(*id)).collect::<Result<Vec<_>>>()?;
        let mut load = Self {
            writers: JoinSet::new(),
            stop: Arc::default(),
            acknowledged: Arc::default(),
            ticks: Ticks::default(),
            shared: Oracle::default(),
        };
        for number in 0..SHARED {
            let mut setup = Writer::new(writers, &nodes, &load);
            setup.write(&shared_name(number), true).await;
            load.shared.merge(setup.oracle);
        }
        for id in 0..writers {
            let mut writer = Writer::new(id, &nodes, &load);
            load.writers.spawn(async move {
                while !writer.stop.load(Ordering::Relaxed) {
                    writer.next().await;
                }
                writer.oracle
            });
        }
        Ok(load)
    }

    /// Waits until `count` more writes are acknowledged.
    pub(crate) async fn progress(&self, count: u64) -> Result<()> {
        self.progress_within(count, WAIT_TIMEOUT).await
    }

    /// Like [`Self::progress`], with a custom timeout for large counts.
    pub(crate) async fn progress_within(&self, count: u64, timeout: Duration) -> Result<()> {
        let target = self.acknowledged.load(Ordering::Relaxed) + count;
        until_async(&format!("{count} more acknowledged writes"), timeout, async || {
            Ok((self.acknowledged.load(Ordering::Relaxed) >= target).then_some(()))
        })
        .await
    }

    /// Stops the load and returns the recorded outcomes.
    pub(crate) async fn stop(mut self) -> Result<Oracle> {
        self.stop.store(true, Ordering::Relaxed);
        let mut all = self.shared;
        while let Some(oracle) = self.writers.join_next().await {
            all.merge(oracle?);
        }
        Ok(all)
    }
}

struct Writer {
    id: usize,
    nodes: Vec<SecretsClient<Channel>>,
    stop: Arc<AtomicBool>,
    acknowledged: Arc<AtomicU64>,
    ticks: Ticks,
    oracle: Oracle,
    /// The number of writes so far, which determines the next node, secret and operation.
    count: usize,
    shared_count: usize,
}

impl Writer {
    fn new(id: usize, nodes: &[SecretsClient<Channel>], load: &Load) -> Self {
        Self {
            id,
            nodes: nodes.to_vec(),
            stop: load.stop.clone(),
            acknowledged: load.acknowledged.clone(),
            ticks: load.ticks.clone(),
            oracle: Oracle::default(),
            count: 0,
            shared_count: 0,
        }
    }

    async fn next(&mut self) {
        let name = format!("load/{}/{}", self.id, self.count / VERSIONS);
        let create = self.count.is_multiple_of(VERSIONS);
        let shared = self.count.is_multiple_of(SHARED_EVERY) && self.shared_count < SHARED * SHARED_WRITES;
        if shared && !create {
            let name = shared_name(self.shared_count / SHARED_WRITES);
            self.shared_count += 1;
            self.write(&name, false).await;
        } else {
            self.write(&name, create).await;
        }
        self.count += 1;
    }

    /// Sends one write, either once or with retries until its outcome is known.
    async fn write(&mut self, secret: &str, create: bool) {
        let version = Uuid::new_v4().to_string();
        let value = format!("value of {version}");
        self.oracle.sent(secret, &version, &value, self.ticks.next());
        // Always retry a create, because later writes need the secret.
        let attempts = if create || self.id.is_multiple_of(2) { ATTEMPTS } else { 1 };
        for attempt in 0..attempts {
            let node = self.nodes[(self.count + attempt) % self.nodes.len()].clone();
            match attempt_at(node, secret, &version, &value, create).await {
                Ok(()) => {
                    self.oracle.acknowledged(secret, &version, self.ticks.next());
                    self.acknowledged.fetch_add(1, Ordering::Relaxed);
                    return;
                }
                Err(WriteFailure::Refused(refusal)) => {
                    self.oracle.refused(secret, &version);
                    if refusal.code != UNAVAILABLE {
                        return;
                    }
                }
                Err(WriteFailure::Unknown(_)) => self.oracle.unknown(secret, &version),
            }
            tokio::time::sleep(RETRY_DELAY).await;
        }
    }
}

fn shared_name(number: usize) -> String {
    format!("load/shared/{number}")
}

async fn attempt_at(
    mut node: SecretsClient<Channel>,
    secret: &str,
    version: &str,
    value: &str,
    create: bool,
) -> Result<(), WriteFailure> {
    let attempt = async {
        if create {
            let request = requests::create_secret(secret, version, value);
            node.create_secret(request).await.map(drop)
        } else {
            let request = requests::put_secret_value(secret, version, value);
            node.put_secret_value(request).await.map(drop)
        }
    };
    match tokio::time::timeout(ATTEMPT_TIMEOUT, attempt).await {
        Ok(response) => response.map_err(|status| classify_failure(&status)),
        Err(_) => Err(WriteFailure::Unknown("no response in time".to_owned())),
    }
}

/// Reads every written version and the current version of each secret, spreading the reads over all nodes.
pub(crate) async fn read_all(cluster: &Cluster, oracle: &Oracle) -> Result<BTreeMap<String, ObservedSecret>> {
    let nodes = cluster.ids()?.iter().map(|id| cluster.secrets(*id)).collect::<Result<Vec<_>>>()?;
    let mut work: Vec<(String, Option<String>)> = Vec::new();
    for (secret, versions) in oracle.written() {
        work.push((secret.to_owned(), None));
        work.extend(versions.into_iter().map(|version| (secret.to_owned(), Some(version.to_owned()))));
    }
    let mut readers = JoinSet::new();
    for reader in 0..READERS {
        let share: Vec<_> = work.iter().skip(reader).step_by(READERS).cloned().collect();
        let nodes = nodes.clone();
        readers.spawn(async move {
            let mut found = Vec::new();
            for (number, (secret, version)) in share.into_iter().enumerate() {
                let mut node = nodes[(reader + number) % nodes.len()].clone();
                let response = read(&mut node, &secret, version.as_deref()).await?;
                found.push((secret, version, response));
            }
            anyhow::Ok(found)
        });
    }
    let mut seen: BTreeMap<String, ObservedSecret> = BTreeMap::new();
    while let Some(found) = readers.join_next().await {
        for (secret, version, response) in found?? {
            let Some((id, value)) = response else { continue };
            let seen = seen.entry(secret).or_default();
            match version {
                Some(_) => _ = seen.versions.insert(id, value),
                None => seen.current = Some(id),
            }
        }
    }
    Ok(seen)
}

/// Returns the ID and value of a version, or `None` if it does not exist. Defaults to the current version.
pub(crate) async fn read(
    node: &mut SecretsClient<Channel>,
    secret: &str,
    version: Option<&str>,
) -> Result<Option<(String, String)>> {
    let request = requests::secret_value(secret, version);
    let response = tokio::time::timeout(ATTEMPT_TIMEOUT, node.get_secret_value(request)).await;
    match response.context("no response in time")? {
        Ok(response) => {
            let response = response.get_ref();
            Ok(Some((response.version_id.clone(), response.secret_string.clone().context("not a string")?)))
        }
        Err(status) if is_not_found(&status) => Ok(None),
        Err(status) => bail!("reading {secret}: {status:?}"),
    }
}

fn is_not_found(status: &Status) -> bool {
    as_rejection(status).is_some_and(|rejection| rejection.code == "ResourceNotFoundException")
}
