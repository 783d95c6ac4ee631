//! One client: it reads its secrets, and then watches them. For Conclave, it is the Rust library with a web identity.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, bail};
use client::{Client, WatchEvent, WatchSecrets};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep, timeout};
use types::backoff::{Backoff, jitter};

use super::etcd_client::EtcdClient;
use super::failures::Failure;
use super::sdk::Sdk;
use super::site::Site;
use crate::load::clients::verify_value;
use crate::load::dataset::{FAMILY_SIZE, name};

pub(super) const DEADLINE: Duration = Duration::from_secs(15);
pub(super) const BACKOFF: Backoff = Backoff { initial: Duration::from_millis(50), max: Duration::from_secs(1) };
const WATCH_BACKOFF: Backoff = Backoff { max: Duration::from_secs(5), ..BACKOFF };

/// What the phases observe of a client.
#[derive(Default)]
pub(super) struct PodStatus {
    /// When the latest watch stream was opened.
    pub(super) watch_opened: Option<Instant>,
    pub(super) is_watching: bool,
    /// Whether a call has failed. The client continues anyway, as a restarted program would.
    pub(super) has_failed: bool,
    pub(super) slowest_call: Duration,
}

pub(super) struct Pod {
    pub(super) status: Mutex<PodStatus>,
    pub(super) secrets: Range<usize>,
    pub(super) sdk: Sdk,
    site: Arc<Site>,
    backend: Backend,
}

enum Backend {
    Conclave(Client),
    Etcd(EtcdClient),
}

impl Pod {
    pub(super) fn new(site: &Arc<Site>, number: usize) -> Result<Self> {
        let first = number * FAMILY_SIZE % site.dataset.secrets;
        let backend = match &site.provider {
            Some(provider) => Backend::Conclave(provider.client(&site.clients.addresses, number)?),
            None => Backend::Etcd(EtcdClient::new(site.clients.clone())),
        };
        let secrets = first..first + FAMILY_SIZE;
        Ok(Self { status: Mutex::default(), secrets, sdk: Sdk::new(number), site: site.clone(), backend })
    }

    /// Runs until it is cancelled.
    pub(super) async fn run(self: Arc<Self>) {
        for secret in self.secrets.clone() {
            let began = Instant::now();
            let mut retries = 0;
            while let Err(error) = Box::pin(self.read(secret)).await {
                self.back_off(&error, BACKOFF.delay(retries)).await;
                retries += 1;
            }
            let mut status = self.status.lock();
            status.slowest_call = status.slowest_call.max(began.elapsed());
            status.has_failed |= began.elapsed() > DEADLINE;
        }
        let mut retries = 0;
        while let Err(error) = Box::pin(self.watch()).await {
            if std::mem::take(&mut self.status.lock().is_watching) {
                retries = 0;
            }
            self.back_off(&error, WATCH_BACKOFF.delay(retries)).await;
            retries += 1;
        }
    }

    /// Reads a secret, and verifies its value.
    pub(super) async fn read(&self, secret: usize) -> Result<()> {
        match &self.backend {
            Backend::Conclave(client) => {
                let found = client.get_secret_value(name(secret)).await?;
                verify_value(Some(found.value.expose_bytes()), secret, &self.site.dataset)
            }
            Backend::Etcd(client) => verify_value(client.read(secret).await?.as_deref(), secret, &self.site.dataset),
        }
    }

    /// Doubts the watch, unless it is known to be on another node than those that were killed. A library's watch is
    /// confirmed by its next progress event.
    pub(super) fn notice_kill(&self, nodes: &Range<usize>) {
        let is_spared = matches!(&self.backend, Backend::Etcd(client) if !client.is_connected_to(nodes));
        self.status.lock().is_watching &= is_spared;
    }

    /// Returns when the watch fails. The library resumes it by itself after most failures.
    async fn watch(&self) -> Result<()> {
        let client = match &self.backend {
            Backend::Conclave(client) => client,
            Backend::Etcd(client) => return client.watch(self.secrets.clone(), || self.record_watch()).await,
        };
        let mut watch =
            client.watch(self.secrets.clone().map(name).fold(WatchSecrets::default(), WatchSecrets::secret));
        while let Some(event) = watch.next().await {
            match event? {
                WatchEvent::Synced => self.record_watch(),
                WatchEvent::Progress => self.status.lock().is_watching = true,
                WatchEvent::Interrupted(_) => self.status.lock().is_watching = false,
                _ => {}
            }
        }
        bail!("the watch ended")
    }

    fn record_watch(&self) {
        let mut status = self.status.lock();
        status.watch_opened = Some(Instant::now());
        status.is_watching = true;
    }

    async fn back_off(&self, error: &anyhow::Error, longest: Duration) {
        let failure = self.site.failures.record(error);
        // The library has already retried, whereas the client for etcd relies on this loop.
        self.status.lock().has_failed |= failure == Failure::Fatal || matches!(self.backend, Backend::Conclave(_));
        sleep_up_to(longest).await;
    }
}

pub(super) async fn within<T>(limit: Duration, attempt: impl Future<Output = Result<T>>) -> Result<T> {
    timeout(limit, attempt).await?
}

pub(super) async fn sleep_up_to(longest: Duration) {
    sleep(jitter(Duration::ZERO..=longest, fastrand::u32(..))).await;
}
