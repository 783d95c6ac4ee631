//! A boto3 client with the defaults of botocore 1.45: the `standard` retry mode, and a pool of ten connections.

use std::time::Duration;

use anyhow::{Context, Error, Result};
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore};
use types::backoff::{Backoff, jitter};

use super::failures::Failure;
use super::pod::within;
use super::site::{Site, session};
use crate::load::clients::grpc::GrpcConnection;
use crate::load::clients::{AwsClient, Credentials, HttpError, HttpsConnection, Operation};
use crate::load::systems::NODES;

/// The program has as many threads as the pool has connections.
pub(super) const THREADS: usize = 10;
const ATTEMPTS: u32 = 3;
const TIMEOUT: Duration = Duration::from_secs(60);
const BACKOFF: Backoff = Backoff { initial: Duration::from_millis(50), max: Duration::from_secs(20) };
const THROTTLING_BACKOFF: Backoff = Backoff { initial: Duration::from_secs(1), ..BACKOFF };
const QUOTA: u32 = 500;
const RETRY_COST: u32 = 14;
const THROTTLING_RETRY_COST: u32 = 5;

pub(super) struct Sdk {
    pub(super) threads: Semaphore,
    /// The number of the client.
    number: usize,
    session: OnceCell<Credentials>,
    pool: Mutex<Vec<AwsClient>>,
    quota: Mutex<u32>,
}

impl Sdk {
    pub(super) fn new(number: usize) -> Self {
        let threads = Semaphore::new(THREADS);
        Self { threads, number, session: OnceCell::new(), pool: Mutex::default(), quota: Mutex::new(QUOTA) }
    }

    /// Reads a secret, and returns whether that succeeded.
    pub(super) async fn read(&self, site: &Site, secret: usize) -> bool {
        let mut refund = 1;
        for attempt in 1..=ATTEMPTS {
            let Err(error) = within(TIMEOUT, Box::pin(self.attempt(site, secret))).await else {
                let mut quota = self.quota.lock();
                *quota = QUOTA.min(*quota + refund);
                return true;
            };
            let (backoff, cost) = match site.failures.record(&error) {
                Failure::Fatal => return false,
                Failure::Throttled => (THROTTLING_BACKOFF, THROTTLING_RETRY_COST),
                _ => (BACKOFF, RETRY_COST),
            };
            if attempt == ATTEMPTS || !self.spend(cost) {
                return false;
            }
            refund = cost;
            let delay = jitter(Duration::ZERO..=backoff.delay(attempt - 1), fastrand::u32(..));
            tokio::time::sleep(delay.max(retry_after(&error))).await;
        }
        false
    }

    async fn attempt(&self, site: &Site, secret: usize) -> Result<()> {
        let pooled = self.pool.lock().pop();
        let mut client = match pooled {
            Some(client) => client,
            None => {
                let address = &site.clients.addresses[self.number % NODES];
                let session = self.session.get_or_try_init(|| Box::pin(self.start_session(site, address))).await?;
                AwsClient::new(Box::pin(HttpsConnection::open(address, &site.clients.tls)).await?, session)?
            }
        };
        let result = client.send(Operation::Get, secret, &site.dataset).await;
        self.pool.lock().push(client);
        result
    }

    async fn start_session(&self, site: &Site, address: &str) -> Result<Credentials> {
        let call = site.provider.as_ref().context("boto3 cannot read from etcd")?.session_call(self.number)?;
        let connection = GrpcConnection::open(address, site.clients.tls.clone()).await?;
        session(&connection.send(call)?.unary().await?)
    }

    fn spend(&self, cost: u32) -> bool {
        let mut quota = self.quota.lock();
        let Some(left) = quota.checked_sub(cost) else { return false };
        *quota = left;
        true
    }
}

fn retry_after(error: &Error) -> Duration {
    error.downcast_ref::<HttpError>().map_or(Duration::ZERO, |error| error.retry_after)
}
