//! Reads the secrets of one or more templates.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use client::holdings::HeldVersion;
use client::{Client, SecretValue};
use futures_util::{StreamExt, stream};
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore};

use crate::{MAX_IN_FLIGHT, Source, fetch};

/// Reads secrets for several templates. Each secret keeps the value that was read first, so that a certificate and its
/// key come from the same version even if they are in different files.
#[derive(Clone, Debug)]
pub struct Snapshot(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    client: Client,
    values: Mutex<BTreeMap<Source, Arc<OnceCell<Fetched>>>>,
    /// Limits the concurrent reads of all templates together.
    permits: Semaphore,
    reads: AtomicU64,
}

#[derive(Debug)]
struct Fetched {
    value: SecretValue,
    version: HeldVersion,
}

impl Snapshot {
    pub fn new(client: &Client) -> Self {
        let permits = Semaphore::new(MAX_IN_FLIGHT);
        Self(Arc::new(Shared { client: client.clone(), values: Mutex::default(), permits, reads: AtomicU64::new(0) }))
    }

    /// Returns the number of secrets that have been read.
    pub fn reads(&self) -> u64 {
        self.0.reads.load(Ordering::Relaxed)
    }

    /// Returns the version of a secret that has been read.
    pub(crate) fn version(&self, source: &Source) -> Option<HeldVersion> {
        self.0.values.lock().get(source)?.get().map(|fetched| fetched.version.clone())
    }

    /// Reads concurrently, and returns the results in order. They end with the first error.
    pub(super) async fn read_all(&self, sources: &[Source]) -> Vec<anyhow::Result<SecretValue>> {
        let mut reads = stream::iter(sources).map(|source| Box::pin(self.read(source))).buffered(MAX_IN_FLIGHT);
        let mut results = Vec::new();
        while results.last().is_none_or(Result::is_ok)
            && let Some(result) = reads.next().await
        {
            results.push(result);
        }
        results
    }

    async fn read(&self, source: &Source) -> anyhow::Result<SecretValue> {
        let cell = self.0.values.lock().entry(source.clone()).or_default().clone();
        let Fetched { value, .. } = cell.get_or_try_init(|| self.fetch(source)).await?;
        Ok(value.expose_str().map_or_else(|| SecretValue::binary(value.expose_bytes()), SecretValue::string))
    }

    async fn fetch(&self, source: &Source) -> anyhow::Result<Fetched> {
        let _permit = self.0.permits.acquire().await?;
        let secret = fetch::read(&self.0.client, source).await?;
        self.0.reads.fetch_add(1, Ordering::Relaxed);
        Ok(Fetched { version: HeldVersion::of(&secret), value: secret.value })
    }
}
