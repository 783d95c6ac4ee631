//! A boto3 client with the defaults of botocore 1.45: the `standard` retry mode, and a pool of ten connections.

use std::time::Duration;

use anyhow::{Context, Error, Result};
use parking_lot::Mutex;
use tokio::sync::Semaphore;
use types::backoff::{Backoff, jitter};

use super::failures::Failure;
use super::pod::{Link, within};
use super::site::Site;
use crate::load::clients::{AwsClient, HttpError, HttpsConnection, Operation};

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
    pool: Mutex<Vec<AwsClient>>,
    quota: Mutex<u32>,
}

impl Default for Sdk {
    fn default() -> Self {
        Self { threads: Semaphore::new(THREADS), pool: Mutex::default(), quota: Mutex::new(QUOTA) }
    }
}

impl Sdk {
    /// Reads a secret. Returns the number of attempts, and whether the last one succeeded.
    pub(super) async fn read(&self, site: &Site, link: &Link, secret: usize) -> (u32, bool) {
        let mut refund = 1;
        for attempt in 1..=ATTEMPTS {
            let Err(error) = within(TIMEOUT, Box::pin(self.attempt(site, link, secret))).await else {
                let mut quota = self.quota.lock();
                *quota = QUOTA.min(*quota + refund);
                return (attempt, true);
            };
            let (backoff, cost) = match site.failures.record(&error) {
                Failure::Fatal => return (attempt, false),
                Failure::Throttled => (THROTTLING_BACKOFF, THROTTLING_RETRY_COST),
                _ => (BACKOFF, RETRY_COST),
            };
            if attempt == ATTEMPTS || !self.spend(cost) {
                return (attempt, false);
            }
            refund = cost;
            let delay = jitter(Duration::ZERO..=backoff.delay(attempt - 1), fastrand::u32(..));
            tokio::time::sleep(delay.max(retry_after(&error))).await;
        }
        (ATTEMPTS, false)
    }

    async fn attempt(&self, site: &Site, link: &Link, secret: usize) -> Result<()> {
        let pooled = self.pool.lock().pop();
        let mut client = match pooled {
            Some(client) => client,
            None => {
                let open = Box::pin(HttpsConnection::open(&site.clients.addresses[link.node], &site.clients.tls));
                AwsClient::new(open.await?, link.session.as_ref().context("the client has no session")?)?
            }
        };
        let result = client.send(Operation::Get, secret, &site.dataset).await;
        self.pool.lock().push(client);
        result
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
