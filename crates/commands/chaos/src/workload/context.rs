//! The state that all tasks of a workload share.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use client::raw::{self, Reply};
use client::{Client, ErrorCode};
use parking_lot::{Mutex, MutexGuard};
use proto::Method;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::Options;
use super::availability::Availability;
use super::cleanup::Inventory;
use super::pacer::Pacer;
use super::registers::Registers;
use super::secret_call::{Api, Returned, SecretCall, Version};
use super::setup::{Account, User};
use super::target::{Failure, Node, Target, call};
use crate::guarantees::{Observations, audit};
use crate::history::Recorder;
use crate::progress::Progress;

/// The timeout of a client's request. It is below the server's deadline, so that some responses are lost.
pub(super) const REQUEST_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The timeout of a request that prepares, inspects or removes resources.
pub(super) const CONTROL_TIMEOUT: Duration = Duration::from_secs(8);
/// How long such a request is retried.
pub(super) const RETRY_WINDOW: Duration = Duration::from_secs(30);
/// The pause after a failure, so that a node that is down does not use up the rate limit.
pub(super) const RETRY_DELAY: Duration = Duration::from_millis(100);

pub(super) struct Context {
    pub(super) target: Arc<Target>,
    pub(super) options: Options,
    /// The name of the IAM user, and the first segment of all secret names.
    pub(super) prefix: String,
    pub(super) recorder: Recorder,
    pub(super) progress: Progress,
    pub(super) pacer: Pacer,
    /// Stops the clients. Requests in flight still complete, so that their outcomes are known.
    pub(super) stop: CancellationToken,
    pub(super) account: OnceLock<Account>,
    pub(super) user: OnceLock<User>,
    pub(super) registers: Mutex<Registers>,
    pub(super) inventory: Mutex<Inventory>,
    pub(super) availability: Mutex<Availability>,
    observations: Mutex<Observations>,
    /// The IAM user's clients, by address.
    user_clients: Mutex<HashMap<String, Client>>,
    versions: AtomicU64,
}

/// Who sends a request, and how.
#[derive(Clone, Copy, Debug)]
pub(super) enum Route {
    Caller(Api),
    User(Api),
}

impl Context {
    pub(super) fn new(target: Arc<Target>, options: Options, recorder: Recorder, progress: Progress) -> Self {
        // The prefix does not depend on the seed, because concurrent runs must not share resources.
        let (_, random) = uuid::Uuid::new_v4().as_u64_pair();
        Self {
            target,
            prefix: format!("conclave-chaos-{:012x}", random & 0xffff_ffff_ffff),
            recorder,
            progress,
            pacer: Pacer::new(options.rate),
            stop: CancellationToken::new(),
            account: OnceLock::new(),
            user: OnceLock::new(),
            registers: Mutex::new(Registers::new(options.seed)),
            inventory: Mutex::default(),
            availability: Mutex::default(),
            observations: Mutex::default(),
            user_clients: Mutex::default(),
            versions: AtomicU64::new(1),
            options,
        }
    }

    pub(super) fn now(&self) -> Duration {
        self.recorder.elapsed()
    }

    pub(super) fn observations(&self) -> MutexGuard<'_, Observations> {
        self.observations.lock()
    }

    pub(super) fn new_version(&self) -> Version {
        Version(self.versions.fetch_add(1, Ordering::Relaxed))
    }

    pub(super) fn secret_name(&self, name: &str) -> String {
        format!("{}/{name}", self.prefix)
    }

    /// Returns whether a fault of this run can cause `failure`. A node with a wrong clock rejects valid credentials.
    pub(super) fn is_transient(&self, failure: &Failure) -> bool {
        use ErrorCode::{ExpiredToken, InvalidSignature, UnrecognizedClient};
        let depends_on_clock = matches!(failure.code(), Some(ExpiredToken | InvalidSignature | UnrecognizedClient));
        failure.is_transient() || (self.options.shifts_clocks && depends_on_clock)
    }

    /// Waits until `count` requests may be sent. Returns false if the clients must stop.
    pub(super) async fn next_turn(&self, count: u32) -> bool {
        self.stop.run_until_cancelled(self.pacer.acquire(count)).await.is_some() && !self.stop.is_cancelled()
    }

    /// Returns a route over `api`, or over gRPC if there is no access key to sign with.
    pub(super) fn route(&self, api: Api) -> Route {
        match api {
            Api::Aws if self.user.get().is_some() => Route::User(api),
            Api::Aws if raw::has_access_key(&self.target.node(0).client) => Route::Caller(api),
            _ => Route::Caller(Api::Grpc),
        }
    }

    /// Sends one request. Every secret that is created and every value that is returned passes through here.
    pub(super) async fn send(
        &self,
        node: &Node,
        route: Route,
        secret: &str,
        request: SecretCall,
    ) -> Result<Reply<Returned>, Failure> {
        let client = match route {
            Route::Caller(_) => node.client.clone(),
            Route::User(_) => self.user_client(node)?,
        };
        let creates = matches!(request, SecretCall::Create(_));
        if creates {
            self.inventory.lock().add_secret(secret);
        }
        let result = match (route.api(), self.account.get()) {
            (Api::Aws, Some(account)) => {
                request.over_aws(&account.aws, (&node.address, &client), secret, REQUEST_TIMEOUT).await
            }
            _ => request.over_grpc(&client, secret, REQUEST_TIMEOUT).await,
        };
        match &result {
            Ok(reply) if reply.message != Returned::Nothing => self.record_value(node.id, reply.request_id.clone()),
            Err(Failure::Unknown(_)) if creates => self.inventory.lock().expect_late_creation(),
            _ => {}
        }
        result
    }

    fn record_value(&self, node: u64, request_id: Option<String>) {
        let value = audit::ReturnedValue { request_id: request_id.unwrap_or_default(), node, at: self.now() };
        self.observations().audit.values.push(value);
    }

    /// Sends an idempotent request to one node after another, until there is a lasting result or time runs out.
    pub(super) async fn call_any<M: Method + Clone>(&self, message: M) -> Result<M::Response, Failure> {
        let first = self.availability.lock().healthiest_slot(&self.target.nodes());
        self.retry(|attempt| {
            let node = self.target.node(first + attempt);
            let message = message.clone();
            async move { Ok(call(&node.client, message, CONTROL_TIMEOUT).await?.message) }
        })
        .await
    }

    /// Like [`Self::call_any`], but on a single node.
    pub(super) async fn call_node<M: Method + Clone>(&self, node: &Node, message: M) -> Result<M::Response, Failure> {
        Ok(self.retry(|_| call(&node.client, message.clone(), CONTROL_TIMEOUT)).await?.message)
    }

    /// Repeats `attempt`, within the rate limit, while it fails for a transient reason.
    pub(super) async fn retry<T, F: Future<Output = Result<T, Failure>>>(
        &self,
        mut attempt: impl FnMut(usize) -> F,
    ) -> Result<T, Failure> {
        let deadline = Instant::now() + RETRY_WINDOW;
        let mut number = 0;
        loop {
            self.pacer.acquire(1).await;
            match attempt(number).await {
                Err(failure) if self.is_transient(&failure) && Instant::now() < deadline => sleep(RETRY_DELAY).await,
                result => return result,
            }
            number += 1;
        }
    }

    fn user_client(&self, node: &Node) -> Result<Client, Failure> {
        let mut clients = self.user_clients.lock();
        if let Some(client) = clients.get(&node.address) {
            return Ok(client.clone());
        }
        let (Some(user), Some(account)) = (self.user.get(), self.account.get()) else {
            return Err(Failure::NotSent("there is no test user".to_owned()));
        };
        let builder = Client::builder().endpoints([&node.address]).ca_pem(&self.target.ca).region(&account.region);
        let builder = builder.access_key(&user.access_key_id, user.secret_access_key.as_str(), None::<String>);
        let client = builder.connect().map_err(|error| Failure::NotSent(error.to_string()))?;
        clients.insert(node.address.clone(), client.clone());
        Ok(client)
    }
}

impl Route {
    pub(super) fn api(self) -> Api {
        match self {
            Self::Caller(api) | Self::User(api) => api,
        }
    }
}
